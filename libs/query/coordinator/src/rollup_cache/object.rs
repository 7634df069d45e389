//! Identifies the objects with sums, and the rollups in them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_model::TenantId;
use clew_model::hash::hash;

pub(crate) fn tenant_hash(tenant: &TenantId) -> u64 {
    hash(0, tenant.as_str().as_bytes())
}

/// Where a rollup is stored. The bytes are part of the keys of caches, because a deleted object may be
/// written again with another layout.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct StoredRollup {
    pub(crate) object: Arc<str>,
    pub(crate) bytes: Range<u64>,
}

/// The keys of some objects, with their sizes.
pub(super) type ObjectListing = BTreeMap<String, u64>;
