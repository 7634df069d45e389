//! `clew token`: makes credentials for the public ports.

use std::io::Write as _;
use std::path::Path;

use clew_access::{ApiToken, CredentialEntry};
use clew_config::read_text;
use clew_model::UnixNanos;
use clew_model::time::format_rfc3339;
use clew_runtime::{Clock, Rng};
use clew_wiring::access_file::{format_entry, parse_entries};

use crate::cli::{self, NewTokenArgs, TokenCommand};

/// Runs `clew token` and returns what to print: the token.
pub fn run(token: cli::TokenArgs) -> Result<String, String> {
    match token.command {
        TokenCommand::New(new) => create(&new),
        TokenCommand::Admin(settings) => {
            let token = settings.settings()?.admin_token().map_err(|error| {
                format!("{error}. Give this command the --config or --data-dir of the server")
            })?;
            Ok(format!("{token}\n"))
        }
    }
}

fn create(new: &NewTokenArgs) -> Result<String, String> {
    let (token, entry) = generate_token(new, &Rng::from_os(), Clock::system().now_unix());
    let entry = format_entry(&entry)?;
    match &new.file {
        Some(file) => {
            add(file, &entry).map_err(|error| format!("{}: {error}", file.display()))?;
        }
        None => {
            // Validate now, or an error would only show when the file is loaded.
            parse_entries(&entry)?;
            eprint!("add this to the file that access.file names:\n\n{entry}\n");
        }
    }
    Ok(format!("{}\n", token.reveal()))
}

fn generate_token(new: &NewTokenArgs, rng: &Rng, now: UnixNanos) -> (ApiToken, CredentialEntry) {
    let token = clew_wiring::generate_token(rng);
    let end = |lasts: std::time::Duration| {
        let nanos = u64::try_from(lasts.as_nanos()).unwrap_or(u64::MAX);
        format_rfc3339(UnixNanos(now.0.saturating_add(nanos)))
    };
    let entry = CredentialEntry {
        name: new.name.clone(),
        hash: Some(token.hash()),
        certificate: None,
        rights: new.rights.clone(),
        tenants: new.tenants.clone(),
        expires: new.expires_in.map(end),
    };
    (token, entry)
}

/// Appends an entry to a file, which is left alone if it would not be valid then.
fn add(file: &Path, entry: &str) -> Result<(), String> {
    let unreadable = |error: std::io::Error| format!("cannot read it: {error}");
    let bytes = match std::fs::read(file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
        read => read.map_err(unreadable)?,
    };
    let parse = |bytes: &[u8]| parse_entries(&read_text(bytes).map_err(unreadable)?);
    let gap = if bytes.is_empty() || bytes.ends_with(b"\n") { "" } else { "\n" };
    let known = parse(&bytes)?;
    // This also fails for a file in UTF-16, because the entry is UTF-8.
    let after = parse(&[bytes.as_slice(), gap.as_bytes(), entry.as_bytes()].concat());
    if after.map_or(0, |after| after.len()) != known.len() + 1 {
        return Err(format!("cannot extend a list that is written like this, add:\n\n{entry}"));
    }
    let opened = std::fs::OpenOptions::new().create(true).append(true).open(file);
    let written = opened.and_then(|mut file| file.write_all(format!("{gap}{entry}").as_bytes()));
    written.map_err(|error| format!("cannot write it: {error}"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use clew_access::{Credentials, Permission};

    use super::*;

    fn new(name: &str) -> NewTokenArgs {
        NewTokenArgs {
            name: name.to_owned(),
            rights: vec![Permission::Read],
            tenants: Vec::new(),
            expires_in: Some(Duration::from_secs(60)),
            file: None,
        }
    }

    #[test]
    fn tokens_are_added_to_a_file_that_stays_valid() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("access.yaml");
        let (rng, now) = (Rng::seeded(1), UnixNanos::from_seconds(1_800_000_000));
        let add = |name: &str| {
            add(&path, &format_entry(&generate_token(&new(name), &rng, now).1).unwrap())
        };
        add("a").unwrap();
        add("b").unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!(Credentials::new(&parse_entries(&text).unwrap(), false).unwrap().len(), 2);
        assert!(text.contains("expires: 2027-01-15T08:01:00Z"), "{text}");
        let utf16 =
            Vec::from_iter(format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes));
        std::fs::write(&path, &utf16).unwrap();
        assert!(add("c").unwrap_err().contains("name: c"));
        assert_eq!(std::fs::read(&path).unwrap(), utf16);
        for odd in ["[]", "a: 1", "- {", "[{name: a, hash: 1}]"] {
            std::fs::write(&path, odd).unwrap();
            add("c").unwrap_err();
            assert_eq!(std::fs::read_to_string(&path).unwrap(), odd);
        }
    }
}
