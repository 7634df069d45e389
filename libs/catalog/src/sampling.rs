//! Sampling rules that were set by API, for single tenants.

use std::time::Duration;

/// The rules of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TenantSampling {
    /// As people wrote them, in order.
    pub rules: Vec<String>,
    /// The ages at which they remove traces, ascending.
    pub ages: Vec<Duration>,
    /// What may stay of a day in the bucket, if rules leave shares to that.
    pub bytes_per_day: Option<u64>,
}

/// The rules of a tenant, and the revision since which they hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VersionedSampling {
    pub(crate) sampling: TenantSampling,
    pub(crate) since: u64,
}
