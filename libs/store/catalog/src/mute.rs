//! The rules that mute incidents. The catalog keeps them as documents, which only queriers parse.

use clew_model::{TenantId, UnixNanos};

/// Stores a mute rule of a tenant, or removes it if the document is empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetMute {
    pub tenant: TenantId,
    pub id: u64,
    pub document: String,
    /// When the catalog forgets it.
    pub expires_at: UnixNanos,
}
