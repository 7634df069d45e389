//! Sampling rules that were set by API, for single tenants.

use std::time::Duration;

/// The rules of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TenantSampling {
    /// The text of each rule, in order.
    pub rules: Vec<String>,
    /// The ages at which they remove traces, ascending.
    pub ages: Vec<Duration>,
    /// The daily storage budget, for rules that do not fix their share.
    pub bytes_per_day: Option<u64>,
}

/// The rules of a tenant, and the revision at which they were set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VersionedSampling {
    pub(crate) sampling: TenantSampling,
    pub(crate) since: u64,
}
