//! The entries of the access file, which people and `clew token new` write.

use std::collections::BTreeSet;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::TokenHash;
use crate::claims::split_list;

/// How names of certificates begin, as `openssl x509 -text` prints them.
const CERTIFICATE_NAMES: [&str; 3] = ["DNS:", "URI:", "CN="];

/// Something that a credential may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Permission {
    /// Send spans.
    Write,
    /// Query.
    Read,
    /// Delete traces, or a whole tenant.
    Delete,
    /// Mute incidents, error groups and services.
    Mute,
    /// Change boards, markers and notes.
    Annotate,
    /// Set the SLOs, alert rules and sampling rules of tenants, and flush. Includes
    /// [`Permission::Monitor`], [`Permission::Mute`] and [`Permission::Annotate`].
    Operate,
    /// Read the metrics and the status of the cluster.
    Monitor,
}

impl Permission {
    /// All permissions.
    pub const ALL: [Permission; 7] = [
        Permission::Write,
        Permission::Read,
        Permission::Delete,
        Permission::Mute,
        Permission::Annotate,
        Permission::Operate,
        Permission::Monitor,
    ];

    /// The name in the file.
    pub const fn as_str(self) -> &'static str {
        match self {
            Permission::Write => "write",
            Permission::Read => "read",
            Permission::Delete => "delete",
            Permission::Mute => "mute",
            Permission::Annotate => "annotate",
            Permission::Operate => "operate",
            Permission::Monitor => "monitor",
        }
    }

    /// Whether whoever has this permission also has the other.
    pub fn includes(self, other: Permission) -> bool {
        self == other
            || self == Permission::Operate
                && matches!(other, Permission::Monitor | Permission::Mute | Permission::Annotate)
    }

    /// Whether an entry with this permission has to list tenants.
    pub(crate) const fn requires_tenants(self) -> bool {
        !matches!(self, Permission::Operate | Permission::Monitor)
    }

    /// Parses a list of names.
    pub(crate) fn parse_all<'a>(
        names: impl Iterator<Item = &'a str>,
    ) -> Result<BTreeSet<Permission>, String> {
        names.map(str::parse).collect()
    }
}

impl FromStr for Permission {
    type Err = String;

    fn from_str(text: &str) -> Result<Permission, String> {
        let found = Permission::ALL
            .into_iter()
            .find(|permission| text.eq_ignore_ascii_case(permission.as_str()));
        found.ok_or_else(|| {
            format!(
                "unknown permission {text:?}: use write, read, delete, mute, annotate, operate or monitor"
            )
        })
    }
}

/// One credential as it is written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CredentialEntry {
    /// Who it is for. Several may have the same name, so that a token can be rotated without
    /// downtime.
    pub name: String,
    /// The hash of the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hash: Option<TokenHash>,
    /// Instead of a token: a name in the certificate of the client, such as
    /// `DNS:collector.internal`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// What it may do.
    #[serde(deserialize_with = "deserialize_list")]
    pub rights: Vec<Permission>,
    /// The tenants it is for; `*` stands for all.
    #[serde(default, deserialize_with = "deserialize_list", skip_serializing_if = "Vec::is_empty")]
    pub tenants: Vec<String>,
    /// The expiry time, in RFC 3339 format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<String>,
}

/// Reads a list, which may also be left empty or written as one text: `read, write`.
fn deserialize_list<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: FromStr<Err: std::fmt::Display>,
{
    let parse = |item: &str| item.parse().map_err(D::Error::custom);
    let not_names = || D::Error::custom("use a list of names, such as [a, b]");
    match Value::deserialize(deserializer)? {
        Value::Null => Ok(Vec::new()),
        Value::String(text) => split_list(&text).map(parse).collect(),
        Value::Array(items) => {
            items.iter().map(|item| parse(item.as_str().ok_or_else(not_names)?)).collect()
        }
        _ => Err(not_names()),
    }
}

/// How a client authenticates.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum AuthMethod {
    Token(TokenHash),
    /// A name in their certificate.
    Certificate(String),
}

/// An error in the access file.
#[derive(Debug, thiserror::Error)]
pub enum AccessFileError {
    /// The document is not a list.
    #[error("not a list of credentials: `clew token new NAME --file FILE` adds one")]
    NotAList,
    /// A credential is wrong.
    #[error("credential {number}{name}: {message}")]
    Entry {
        /// Its position in the list, from 1.
        number: usize,
        /// Its name in parentheses, if it has one.
        name: String,
        /// What is wrong, and what to do.
        message: String,
    },
}

impl AccessFileError {
    pub(crate) fn for_entry(
        number: usize,
        name: &str,
        message: impl std::fmt::Display,
    ) -> AccessFileError {
        let name = if name.is_empty() { String::new() } else { format!(" ({name})") };
        AccessFileError::Entry { number, name, message: message.to_string() }
    }
}

impl CredentialEntry {
    /// Parses the entries of an access file. An empty file is valid and grants no access.
    ///
    /// # Errors
    /// [`AccessFileError`]. It never shows values, as somebody may have put a token in the file.
    pub fn parse_all(document: Value) -> Result<Vec<CredentialEntry>, AccessFileError> {
        let items = match document {
            Value::Array(items) => items,
            Value::Null => Vec::new(),
            _ => return Err(AccessFileError::NotAList),
        };
        let entries = items.into_iter().enumerate().map(|(at, item)| {
            if !item.is_object() {
                return Err(AccessFileError::for_entry(
                    at + 1,
                    "",
                    "use name, hash, rights and tenants",
                ));
            }
            let name = item.get("name").and_then(Value::as_str).unwrap_or_default().to_owned();
            serde_json::from_value(item)
                .map_err(|error| AccessFileError::for_entry(at + 1, &name, error))
        });
        entries.collect()
    }

    /// The token hash or certificate name that identifies this entry.
    pub(crate) fn auth_method(&self) -> Result<AuthMethod, &'static str> {
        match (&self.hash, &self.certificate) {
            (Some(hash), None) => Ok(AuthMethod::Token(*hash)),
            (None, Some(name)) => {
                let kind = CERTIFICATE_NAMES.iter().find(|kind| name.starts_with(*kind));
                let kind = kind.filter(|kind| name.len() > kind.len());
                let kind = kind.ok_or(
                    "invalid certificate: use a name in it, as DNS:collector.internal, \
                     URI:spiffe://internal/collector or CN=collector",
                )?;
                let rest = &name[kind.len()..];
                // The names of hosts have no letter case.
                let lower = (*kind == "DNS:").then(|| rest.to_ascii_lowercase());
                let rest = lower.as_deref().unwrap_or(rest);
                Ok(AuthMethod::Certificate(format!("{kind}{rest}")))
            }
            _ => Err("set exactly one of `hash` (printed by `clew token new`) and `certificate`"),
        }
    }
}
