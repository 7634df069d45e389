//! The claims of a JSON Web Token, in the forms that identity providers write them.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::{Map, Value};

/// The longest name of a credential, in bytes.
pub(crate) const NAME_BYTES_MAX: usize = 100;

/// The claims that name the owner of a token. The first one present is used.
const NAME_CLAIMS: [&str; 6] =
    ["email", "preferred_username", "upn", "cognito:username", "client_id", "sub"];

/// Claims whose text is a list with spaces between its items (RFC 6749, section 3.3).
const SCOPE_CLAIMS: [&str; 2] = ["scope", "scp"];

/// The payload of a token.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub(crate) struct JwtClaims(Map<String, Value>);

impl JwtClaims {
    /// The claim at a path such as `resource_access.clew.roles`.
    pub(crate) fn get(&self, path: &str) -> Option<&Value> {
        find_claim(&self.0, path)
    }

    /// The owner of the token, for logs and messages.
    pub(crate) fn owner(&self) -> String {
        let name = NAME_CLAIMS.iter().find_map(|claim| self.0.get(*claim)?.as_str());
        let name = name.unwrap_or("somebody").chars();
        name.map(|c| if c.is_control() { ' ' } else { c }).take(NAME_BYTES_MAX).collect()
    }

    /// The permissions or tenants in a claim; `None` if the token does not have it. A text may list
    /// several, because some providers (Cognito) have no custom claims of another type.
    pub(crate) fn words(&self, path: &str) -> Option<Vec<Cow<'_, str>>> {
        Some(match self.get(path)? {
            Value::String(text) => split_list(text).map(Cow::Borrowed).collect(),
            other => scalars(other).collect(),
        })
    }

    /// Whether a claim is `value`, or a list with it. Only scopes are split at spaces: a member of
    /// `Former Admins` is not one of `Admins`.
    pub(crate) fn contains(&self, path: &str, value: &str) -> bool {
        match self.get(path) {
            Some(Value::String(scopes)) if SCOPE_CLAIMS.contains(&path) => {
                scopes.split_whitespace().any(|scope| scope == value)
            }
            Some(claim) => scalars(claim).any(|item| item == value),
            None => false,
        }
    }

    /// Whether the provider says that the claim exists, but left it out of the token. Entra ID does
    /// that for people in many groups (OpenID Connect Core, section 5.6.2).
    pub(crate) fn is_distributed(&self, path: &str) -> bool {
        let is_listed = self.0.get("_claim_names").is_some_and(|names| names.get(path).is_some());
        let has_groups = path == "groups" && self.contains("hasgroups", "true");
        self.get(path).is_none() && (is_listed || has_groups)
    }
}

/// The items of a list that is written with commas or spaces.
pub(crate) fn split_list(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c == ',' || c.is_whitespace()).filter(|item| !item.is_empty())
}

/// Any dot in `path` may be part of a key, as in `kubernetes.io.namespace`. Longer keys are tried
/// first.
fn find_claim<'a>(object: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    object.get(path).or_else(|| {
        path.rmatch_indices('.')
            .find_map(|(at, _)| find_claim(object.get(&path[..at])?.as_object()?, &path[at + 1..]))
    })
}

/// A single value or the items of a list, as text.
fn scalars(claim: &Value) -> impl Iterator<Item = Cow<'_, str>> {
    let items = claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice);
    items.iter().filter_map(|item| match item {
        Value::String(text) => Some(Cow::Borrowed(text.as_str())),
        Value::Number(_) | Value::Bool(_) => Some(Cow::Owned(item.to_string())),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    })
}
