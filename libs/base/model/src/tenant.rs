//! Tenant identifiers and the federated form `a|b` of the `X-Scope-OrgID` header.

use std::sync::Arc;

/// The tenant everything belongs to when multitenancy is off.
pub const SINGLE_TENANT: &str = "single-tenant";

/// The header that names the tenant of a request, or several as `a|b`.
pub const TENANT_HEADER: &str = "x-scope-orgid";

/// The longest tenant ID, in bytes.
pub const TENANT_ID_BYTES_MAX: usize = 150;

/// Why a tenant ID was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TenantError {
    /// The header was missing or empty.
    #[error("no org id")]
    Missing,
    /// A character outside letters, digits and `! - _ . * ' ( )`.
    #[error("tenant ID '{id}' contains unsupported character '{character}'")]
    UnsupportedCharacter {
        /// The refused ID.
        id: String,
        /// Its first unsupported character.
        character: char,
    },
    /// More than [`TENANT_ID_BYTES_MAX`] bytes.
    #[error("tenant ID is too long: max 150 characters")]
    TooLong,
    /// `.` or `..`, which have a special meaning in paths.
    #[error("tenant ID is '.' or '..'")]
    Unsafe,
    /// More than one tenant where only one makes sense.
    #[error("multiple org IDs present")]
    Several,
}

/// A rule is for a tenant that cannot have data, so it would silently do nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "a rule is for the tenant {0}, but multitenancy_enabled is off: turn it on, or remove `for {0}`"
)]
pub struct RuleTenantError(TenantId);

/// Checks the tenants that redaction or sampling rules are for.
///
/// # Errors
/// [`RuleTenantError`] if multitenancy is off, and one is not the single tenant.
pub fn check_rule_tenants<'a>(
    tenants: impl IntoIterator<Item = &'a TenantId>,
    multitenancy_enabled: bool,
) -> Result<(), RuleTenantError> {
    match tenants.into_iter().find(|tenant| tenant.as_str() != SINGLE_TENANT) {
        Some(other) if !multitenancy_enabled => Err(RuleTenantError(other.clone())),
        _ => Ok(()),
    }
}

/// A checked tenant ID, cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TenantId(Arc<str>);

impl TenantId {
    /// Checks and wraps one tenant ID.
    ///
    /// # Errors
    /// [`TenantError`] with the same reason as the Tempo API.
    pub fn parse(id: &str) -> Result<TenantId, TenantError> {
        if id.is_empty() {
            return Err(TenantError::Missing);
        }
        if let Some(character) = id.chars().find(|c| !is_allowed(*c)) {
            return Err(TenantError::UnsupportedCharacter { id: id.to_owned(), character });
        }
        if id.len() > TENANT_ID_BYTES_MAX {
            return Err(TenantError::TooLong);
        }
        if id == "." || id == ".." {
            return Err(TenantError::Unsafe);
        }
        Ok(TenantId(Arc::from(id)))
    }

    /// The tenants of a federated read: parts separated by `|`, sorted and unique.
    ///
    /// # Errors
    /// The first [`TenantError`] of any part; an empty part is [`TenantError::Missing`].
    pub fn parse_federated(ids: &str) -> Result<Vec<TenantId>, TenantError> {
        let mut tenants = ids.split('|').map(TenantId::parse).collect::<Result<Vec<_>, _>>()?;
        tenants.sort();
        tenants.dedup();
        Ok(tenants)
    }

    /// The tenant of a process without multitenancy.
    pub fn single() -> TenantId {
        TenantId(Arc::from(SINGLE_TENANT))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

fn is_allowed(character: char) -> bool {
    character.is_ascii_alphanumeric() || "!-_.*'()".contains(character)
}

impl std::fmt::Display for TenantId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_for_other_tenants_need_multitenancy() {
        let tenants = [TenantId::single(), TenantId::parse("shop").unwrap()];
        assert_eq!(check_rule_tenants(&tenants, true), Ok(()));
        assert_eq!(check_rule_tenants(&tenants[..1], false), Ok(()));
        let error = check_rule_tenants(&tenants, false).unwrap_err().to_string();
        assert!(error.ends_with("remove `for shop`"), "{error}");
    }

    #[test]
    fn hostile_ids_are_refused() {
        for id in ["a/b", "a\\b", "a\0b", "é", "a|b", "a b", "%2e%2e"] {
            assert!(
                matches!(TenantId::parse(id), Err(TenantError::UnsupportedCharacter { .. })),
                "{id}"
            );
        }
        assert_eq!(TenantId::parse("."), Err(TenantError::Unsafe));
        assert_eq!(TenantId::parse(".."), Err(TenantError::Unsafe));
        assert_eq!(TenantId::parse(""), Err(TenantError::Missing));
        assert_eq!(TenantId::parse(&"a".repeat(151)), Err(TenantError::TooLong));
        assert!(TenantId::parse(&"a".repeat(150)).is_ok());
    }

    #[test]
    fn federated_ids_are_sorted_and_unique() {
        let tenants = TenantId::parse_federated("b|a|b").unwrap();
        assert_eq!(tenants.iter().map(TenantId::as_str).collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(TenantId::parse_federated("a||b"), Err(TenantError::Missing));
    }
}
