//! Per-tenant ingest and query limits. They are part of the topology, so a new limit applies at
//! once in every process.

use std::time::Duration;

/// Maximum number of tenants with limit overrides. Every process keeps all of them in memory.
pub const LIMITED_TENANTS_MAX: usize = 10_000;

/// The limit overrides of a tenant. Unset fields use the settings; zero means no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TenantLimits {
    /// OTLP bytes per second, for each distributor.
    pub rate_bytes: Option<u64>,
    /// The burst size in OTLP bytes. Never zero.
    pub burst_bytes: Option<u64>,
    /// Spans per second, for each distributor.
    pub rate_spans: Option<u64>,
    /// The burst size in spans. Never zero.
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
