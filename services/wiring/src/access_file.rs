//! The access file as YAML, for `clew token` and for the server.

use clew_access::CredentialEntry;
use clew_config::yaml::{self, DuplicateKey};

/// Parses the entries of an access file.
///
/// # Errors
/// What is wrong with the file, and where.
pub fn parse_entries(text: &str) -> Result<Vec<CredentialEntry>, String> {
    let document = yaml::read(text).map_err(|error| format!("invalid YAML: {error}"))?;
    // Elsewhere the later key wins. Here, that could give a token the permissions of the next
    // entry.
    if let Some(DuplicateKey { key, first, second }) = document.repeated.first() {
        return Err(format!(
            "{key:?} is set on line {first} and again on line {second}: begin each entry with `- `"
        ));
    }
    CredentialEntry::parse_all(document.root.to_json()).map_err(|error| error.to_string())
}

/// Formats an entry as an item of the list.
///
/// # Errors
/// Serialization cannot fail for the fields of an entry.
pub fn format_entry(entry: &CredentialEntry) -> Result<String, String> {
    serde_yaml_ng::to_string(&[entry]).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use clew_access::{Permission, TokenHash};

    use super::*;

    fn entry(name: &str, tenants: &[&str]) -> CredentialEntry {
        CredentialEntry {
            name: name.to_owned(),
            hash: Some(TokenHash::from_token("abc")),
            certificate: None,
            rights: vec![Permission::Read, Permission::Write],
            tenants: tenants.iter().map(ToString::to_string).collect(),
            expires: None,
        }
    }

    fn parse(text: &str) -> Result<Vec<CredentialEntry>, String> {
        let file = text.replace("HASH", &TokenHash::from_token("abc").to_string());
        parse_entries(&clew_config::read_text(file.as_bytes()).unwrap())
    }

    #[test]
    fn entries_round_trip() {
        for name in ["grafana", "null", "~", "007", "1e3", "on", "*", "<<", "# a", " é ", "a'\"b"]
        {
            let entry = entry(name, &[name]);
            assert_eq!(parse(&format_entry(&entry).unwrap()), Ok(vec![entry]), "{name}");
        }
    }

    #[test]
    fn spellings_mean_the_same() {
        for text in [
            "- name: a\n  hash: HASH\n  rights:\n  - read\n  - write\n",
            "\u{feff}---\r\n- name: a # b\r\n  hash: 'HASH'\r\n  rights: [read, write]\r\n...\r\n",
            "- name: a\n  hash: HASH\n  rights: [read, write]\n  tenants:\n  expires: ~\n",
            "- {name: !!str a, hash: \"HASH\", rights: [read, write], certificate: null}",
            "[{\"name\":\"a\",\"hash\":\"HASH\",\"rights\":[\"read\",\"write\"],\"tenants\":[]}]",
            "- name: a\n  hash: >\n    HASH\n  rights: Read, WRITE\n",
            "- {<<: {rights: [read, write]}, name: a, hash: HASH}\n---\n",
        ] {
            assert_eq!(parse(text), Ok(vec![entry("a", &[])]), "{text}");
        }
        let numbers = parse("- {name: 7, hash: HASH, rights: [read, write], tenants: [007, 1.10]}");
        assert_eq!(numbers, Ok(vec![entry("7", &["007", "1.10"])]));
        for nobody in ["", "# nobody yet\n", "[]", "\u{feff}", "---\n"] {
            assert_eq!(parse(nobody), Ok(Vec::new()), "{nobody:?}");
        }
    }

    #[test]
    fn mistakes_are_explained() {
        for (text, expected) in [
            ("[", "invalid YAML: line 1"),
            ("- name: a\n\thash: HASH\n", "line 2: indented with a tab"),
            (
                "- name: a\n  hash: HASH\n  rights: [read]\n  name: b\n  rights: [delete]\n",
                "line 1 and again on line 4",
            ),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
