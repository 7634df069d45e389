//! Redaction of secrets, and of passwords in URLs.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{ConfigError, to_tree};

/// A text that is never printed.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// The secret in plain text.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Secret {
        Secret(text)
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.0.is_empty() { "" } else { "<secret>" })
    }
}

impl Serialize for Secret {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(if self.0.is_empty() { "" } else { "<secret>" })
    }
}

/// `url` without the password in it, if it has one: `scheme://user:<secret>@host`.
pub fn hide_password(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let authority = &rest[..rest.find(['/', '?', '#']).unwrap_or(rest.len())];
    match authority
        .rsplit_once('@')
        .and_then(|(user, _)| user.split_once(':').map(|(u, p)| (u, p.len())))
    {
        Some((user, password)) => {
            let after = &rest[user.len() + 1 + password..];
            format!("{scheme}://{user}:<secret>{after}")
        }
        None => url.to_owned(),
    }
}

/// The tree of settings as it may be shown: no text in it carries a password.
pub fn redact_tree<T: Serialize>(config: &T) -> Result<Value, ConfigError> {
    fn redact_in_place(tree: &mut Value) {
        match tree {
            Value::String(text) => *text = hide_password(text),
            Value::Array(items) => items.iter_mut().for_each(redact_in_place),
            Value::Object(map) => map.values_mut().for_each(redact_in_place),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    let mut tree = to_tree(config)?;
    redact_in_place(&mut tree);
    Ok(tree)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_not_printed() {
        let secret = Secret::from("canary".to_owned());
        assert_eq!(secret.reveal(), "canary");
        let shown = format!("{secret:?} {}", serde_json::to_string(&secret).unwrap());
        assert!(!shown.contains("canary"), "{shown}");
    }

    #[test]
    fn passwords_in_urls_are_hidden() {
        for (url, shown) in [
            ("s3://user:pa:ss@bucket/a", "s3://user:<secret>@bucket/a"),
            ("https://:p@host", "https://:<secret>@host"),
            ("https://user@host/a:b@c", "https://user@host/a:b@c"),
            ("https://host:80/x", "https://host:80/x"),
            ("/a/folder:x@y", "/a/folder:x@y"),
            ("://", "://"),
        ] {
            assert_eq!(hide_password(url), shown);
        }
    }
}
