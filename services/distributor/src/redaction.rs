//! The rules that remove secrets: those in the settings, and those in a file that can change while
//! the process runs.

use std::sync::Arc;

use clew_config::watched_file::WatchedFile;
use clew_config::yaml::{self, YamlValue};
use clew_redaction::RedactionRuleSet;
use clew_runtime::{Clock, MetricsRegistry, StopToken};
use parking_lot::Mutex;

use crate::config::{DistributorBuildError, RedactionConfig};

/// The rules in effect.
pub(crate) enum RedactionSource {
    Fixed(Arc<RedactionRuleSet>),
    File(WatchedFile<RedactionRuleSet>),
}

impl RedactionSource {
    /// # Errors
    /// [`DistributorBuildError`] naming the first rule that is wrong, or why the file cannot be
    /// read.
    pub(crate) fn new(
        config: &RedactionConfig,
        metrics: &MetricsRegistry,
    ) -> Result<RedactionSource, DistributorBuildError> {
        let fixed = config.rules()?;
        if config.file.is_empty() {
            return Ok(RedactionSource::Fixed(Arc::new(fixed)));
        }
        let failed = metrics.gauge(
            "clew_distributor_redaction_file_failed",
            "Whether the changed file of redaction rules cannot be used, so that the old ones still count.",
        );
        let settings = config.clone();
        let in_effect = Mutex::new(Vec::new());
        let parse = move |text: &str| reload(&settings, text, &mut in_effect.lock());
        let file = WatchedFile::open("distributor.redaction.file", &config.file, failed, parse);
        Ok(RedactionSource::File(
            file.map_err(|error| DistributorBuildError::File(error.to_string()))?,
        ))
    }

    pub(crate) fn current(&self) -> Arc<RedactionRuleSet> {
        match self {
            RedactionSource::Fixed(rules) => Arc::clone(rules),
            RedactionSource::File(file) => file.current(),
        }
    }

    /// Reloads the file when it changes, until `stop`.
    pub(crate) async fn watch(&self, clock: &Clock, stop: &StopToken) {
        if let RedactionSource::File(file) = self {
            file.watch(clock, stop).await;
        }
    }
}

/// Parses the rules of the settings and of the file's new `text`. `in_effect` holds the file's
/// previous rules, and is updated.
fn reload(
    settings: &RedactionConfig,
    text: &str,
    in_effect: &mut Vec<String>,
) -> Result<RedactionRuleSet, String> {
    let rules = match parse_rules(text)? {
        Some(rules) => rules,
        // A file looks like this while it is rewritten, or after its disk has run full.
        None if !in_effect.is_empty() => {
            return Err("the file is empty: write `[]` to remove all of its rules".to_owned());
        }
        None => {
            tracing::warn!(path = settings.file, "the file of redaction rules is empty");
            Vec::new()
        }
    };
    let all = RedactionRuleSet::parse(
        &[&settings.rules[..], &rules].concat(),
        settings.hash_key.reveal(),
    );
    let all = all.map_err(|error| error.to_string())?;
    // A file that was cut between two rules is valid, so only the log can show what happened.
    let removed = removed_rules(in_effect, &rules);
    if !removed.is_empty() {
        tracing::warn!(
            path = settings.file,
            ?removed,
            "redaction rules were removed from the file"
        );
    }
    *in_effect = rules;
    Ok(all)
}

/// The rules that are gone, without their regular expressions, which may spell out a secret.
fn removed_rules(before: &[String], now: &[String]) -> Vec<String> {
    let removed = before.iter().filter(|rule| !now.contains(rule));
    let for_log = |rule: &String| match rule.split_once('/') {
        Some((verb, _)) if verb.trim() == "mask" => "mask /…/".to_owned(),
        _ => rule.clone(),
    };
    removed.map(for_log).collect()
}

/// The texts in a YAML list, or `None` if there are only blanks and comments.
fn parse_rules(text: &str) -> Result<Option<Vec<String>>, String> {
    let items = match yaml::read(text.as_bytes()).map_err(|error| error.to_string())?.root.content {
        YamlValue::List(items) => items,
        YamlValue::Null => return Ok(None),
        _ => return Err("not a list of rules, such as `- mask tokens`".to_owned()),
    };
    let rules = items.into_iter().map(|item| match item.content {
        YamlValue::Text(rule) => Ok(rule),
        _ => Err(format!("line {}: not a rule: put it in quotes", item.line)),
    });
    rules.collect::<Result<_, _>>().map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_rules_are_named_without_their_expressions() {
        let before =
            ["mask tokens", "drop a/b", "mask /jo@example.org/", "drop c"].map(String::from);
        assert_eq!(removed_rules(&before, &before[..1]), ["drop a/b", "mask /…/", "drop c"]);
    }

    #[test]
    fn rules_are_a_list_of_texts() {
        let rules = parse_rules("# ours\n- mask tokens\n- 'drop a: b'\n").unwrap().unwrap();
        assert_eq!(rules, ["mask tokens", "drop a: b"]);
        assert_eq!(parse_rules("# none\n"), Ok(None));
        assert_eq!(parse_rules("[]"), Ok(Some(Vec::new())));
        for (wrong, word) in [
            ("mask tokens", "not a list"),
            ("- mask tokens\n- drop a: b", "line 2"),
            ("- [", "line"),
        ] {
            let error = parse_rules(wrong).unwrap_err();
            assert!(error.contains(word), "{error}");
        }
    }
}
