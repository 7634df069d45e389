//! Redaction of secrets, and of passwords and tokens in URLs.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::variables::escape_variables;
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

/// `url` without its password and the values of its query, any of which may be a token:
/// `scheme://user:<secret>@host?token=<secret>`.
pub fn hide_password(url: &str) -> String {
    hide_query(&hide_user_password(url))
}

fn hide_query(url: &str) -> String {
    let is_scheme = |text: &str| text.trim().chars().all(|c| c.is_ascii_alphanumeric());
    let is_url = url.split_once("://").is_some_and(|(scheme, _)| is_scheme(scheme));
    // A URL with placeholders is the pattern of a link, which the web UI hands to every user.
    let Some((base, query)) = url.split_once('?').filter(|_| is_url && !url.contains('{')) else {
        return url.to_owned();
    };
    let hidden = query.split('&').map(|parameter| match parameter.split_once('=') {
        Some((name, value)) if !value.trim_matches('=').is_empty() => format!("{name}=<secret>"),
        _ if parameter.is_empty() => String::new(),
        _ => "<secret>".to_owned(),
    });
    format!("{base}?{}", Vec::from_iter(hidden).join("&"))
}

fn hide_user_password(url: &str) -> String {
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

/// The tree of settings as it may be shown: no text in it carries a password, and each is written
/// as in a file of settings.
pub fn redact_tree<T: Serialize>(config: &T) -> Result<Value, ConfigError> {
    fn redact_in_place(tree: &mut Value) {
        match tree {
            Value::String(text) => *text = escape_variables(&hide_password(text)),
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
            ("https://u:p@h/a?token=t&b=c", "https://u:<secret>@h/a?token=<secret>&b=<secret>"),
            ("https://h?token&dG9rZW4=", "https://h?<secret>&<secret>"),
            ("https://h/logs?q={traceId}", "https://h/logs?q={traceId}"),
            ("mask https?://h?a=b", "mask https?://h?a=b"),
        ] {
            assert_eq!(hide_password(url), shown);
        }
    }
}
