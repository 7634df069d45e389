//! `clew check-rollback`: the pre-rollback hook of the Helm chart. A rollback renders no templates,
//! so only a hook can compare the running revision with the one to go back to.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use clew_config::{read_text_file, yaml};

use crate::cli::CheckRollbackArgs;

/// Runs `clew check-rollback` and returns what to print.
///
/// # Errors
/// A message with the values that differ, or with why the file cannot be read.
pub fn check(args: &CheckRollbackArgs) -> Result<String, String> {
    let path = args.current.display();
    let text = match read_text_file(&args.current) {
        Ok(text) => text,
        // Older charts do not write it.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return Ok(format!("{path} does not exist, so there is nothing to compare\n"));
        }
        Err(error) => return Err(format!("{path}: {error}")),
    };
    let document = yaml::read(&text).map_err(|error| format!("{path}: {error}"))?;
    let current: BTreeMap<String, String> = serde_json::from_value(document.root.to_json())
        .map_err(|error| format!("{path}: {error}"))?;
    let mut differences = String::new();
    for (key, then) in &args.targets {
        if let Some(now) = current.get(key).filter(|now| *now != then) {
            let _ = writeln!(differences, "{key} is {now:?} now, and {then:?} in that revision");
        }
    }
    if differences.is_empty() {
        return Ok("the rollback keeps the release with its data\n".to_owned());
    }
    Err(differences
        + "a rollback cannot change this safely: see \"Roll back\" in \
           docs/operations/kubernetes-upgrades.md")
}

/// Parses `KEY=VALUE`.
pub(crate) fn target(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("use KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_of_both_revisions_are_compared() {
        let directory = tempfile::tempdir().unwrap();
        let current = directory.path().join("current.yaml");
        let run = |targets: &[&str]| {
            let targets = targets.iter().map(|text| target(text).unwrap()).collect();
            check(&CheckRollbackArgs { current: current.clone(), targets })
        };
        run(&["mode=single"]).unwrap();
        std::fs::write(&current, "{mode: distributed, bucket: '', labels: 'a=b, c=d'}").unwrap();
        run(&["bucket=", "labels=a=b, c=d", "other=1"]).unwrap();
        let error = run(&["mode=single", "bucket=s3://old", "labels=a=b, c=d"]).unwrap_err();
        let expected = "mode is \"distributed\" now, and \"single\" in that revision\n\
                        bucket is \"\" now, and \"s3://old\" in that revision\na rollback";
        assert!(error.starts_with(expected), "{error}");
        std::fs::write(&current, "[not, a, map]").unwrap();
        assert!(run(&["mode=single"]).unwrap_err().contains("current.yaml"));
    }
}
