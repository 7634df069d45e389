//! What single tenants may send and ask for. Every process of a cluster follows it with the
//! topology, so a new limit applies at once and everywhere.

use std::time::Duration;

/// The most tenants with limits of their own: every process keeps all of them in memory.
pub const LIMITED_TENANTS_MAX: usize = 10_000;

/// The limits of a tenant. The settings apply to what is missing; zero means no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TenantLimits {
    /// OTLP bytes per second, for each distributor.
    pub rate_bytes: Option<u64>,
    /// OTLP bytes at once, above the rate. Never zero.
    pub burst_bytes: Option<u64>,
    /// Spans per second, for each distributor.
    pub rate_spans: Option<u64>,
    /// Spans at once, above the rate. Never zero.
    pub burst_spans: Option<u64>,
    /// The longest time range of a search.
    pub search_range_max: Option<Duration>,
    /// The longest time range of a metrics query.
    pub metrics_range_max: Option<Duration>,
    /// Series of a metrics query. It can only be lower than the setting.
    pub series_max: Option<u64>,
    /// The share of the queries that run at the same time, and of their memory, in percent.
    pub queries_percent: Option<u32>,
}
