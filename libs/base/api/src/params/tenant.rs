//! The tenants whose data a request reads.

use clew_model::{TenantError, TenantId};

/// How many tenants a request may name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TenantPolicy {
    /// Multitenancy is off, so what a request names is ignored.
    Disabled,
    One,
    /// Up to `max` tenants, as `a|b`.
    Federated {
        max: usize,
    },
}

/// Why the tenants of a request were refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TenantsError {
    #[error(transparent)]
    Tenant(#[from] TenantError),
    #[error("tenant ID contains unsupported characters")]
    NotAscii,
    #[error("tenant ID has an empty part between '|'")]
    EmptyPart,
    #[error("too many tenant IDs: at most {max}")]
    TooMany { max: usize },
}

/// Parses the value of the tenant header, which is empty if there is none. The result is sorted,
/// and has at least one tenant and no duplicates.
///
/// # Errors
/// If a tenant is missing or malformed, or there are more than `policy` allows.
pub fn parse_tenants(header: &[u8], policy: TenantPolicy) -> Result<Vec<TenantId>, TenantsError> {
    if policy == TenantPolicy::Disabled {
        return Ok(vec![TenantId::single()]);
    }
    let text = str::from_utf8(header).ok().filter(|text| text.is_ascii());
    let text = text.ok_or(TenantsError::NotAscii)?;
    match policy {
        TenantPolicy::Federated { max } if !text.is_empty() => {
            if text.split('|').any(str::is_empty) {
                return Err(TenantsError::EmptyPart);
            }
            if text.split('|').count() > max {
                return Err(TenantsError::TooMany { max });
            }
            Ok(TenantId::parse_federated(text)?)
        }
        _ => Ok(vec![TenantId::parse(text)?]),
    }
}
