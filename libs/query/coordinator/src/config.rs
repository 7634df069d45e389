//! The settings of the coordinator. Users set them in the section `querier`.

use std::time::Duration;

use clew_model::logs::TraceLogCap;
use clew_rollup::RollupOptions;
use clew_runtime::units::{AutoBytes, ByteSize, HumanDuration};
use serde::{Deserialize, Serialize};

/// The settings of a querier that concern running queries. The querier's configuration documents
/// and validates them.
#[derive(Debug, Clone)]
pub struct CoordinatorConfig {
    pub query: QueryConfig,
    pub concurrent_queries_max: usize,
    pub concurrent_reads_max: usize,
    pub query_timeout: HumanDuration,
    pub leader_wait: HumanDuration,
    pub hedge_after: HumanDuration,
    pub view_age_max: HumanDuration,
    pub cached_objects_max: usize,
    pub cache_bytes: AutoBytes,
    pub filter_cache_bytes: ByteSize,
    pub trace_horizon: HumanDuration,
    pub log_cap: TraceLogCap,
    pub merge_rollups_above: ByteSize,
    pub estimate_above_spans: u64,
    pub split_set_max: u64,
    pub pinned_bytes_max: ByteSize,
    pub rollups: RollupOptions,
    /// The bounds of the Prometheus histograms of spans and of calls. Empty for the defaults.
    pub span_buckets: Vec<Duration>,
    pub call_buckets: Vec<Duration>,
}

/// Limits of one request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QueryConfig {
    /// Number of traces that a search returns if it sets no `limit`.
    pub default_limit: u32,
    /// Highest `limit` of a search. 0: unlimited.
    pub limit_max: u32,
    /// Number of spans shown per spanset if a search sets no `spss`.
    pub default_spans_per_spanset: u32,
    /// Highest `spss` of a search. 0: unlimited.
    pub spans_per_spanset_max: u32,
    /// Longest time range of a search, from `start` to `end`, unless it needs an ID or another value of an
    /// attribute. 0: unlimited.
    pub search_range_max: HumanDuration,
    /// Maximum length of a TraceQL query.
    pub expression_bytes_max: ByteSize,
    /// Maximum size of a trace in a response. 0: unlimited.
    pub trace_bytes_max: ByteSize,
    /// Maximum size of the tag values in a response. Further values are left out.
    pub tag_values_bytes_max: ByteSize,
    /// Maximum size of the spans that a search may decode.
    pub inspected_bytes_max: ByteSize,
    /// Maximum number of spans that a search may decode.
    pub inspected_spans_max: u64,
    /// Maximum size of the traces that a search fetches by ID in one step.
    pub fetched_bytes_max: ByteSize,
    /// Longest time range of a metrics query, from `start` to `end`. 0: unlimited.
    pub metrics_range_max: HumanDuration,
    /// Maximum number of series in a metrics query: for TraceQL after `topk`, for PromQL before it.
    /// By default, 10,000 for TraceQL, and 250,000 for PromQL, where a service map has one per edge.
    #[serde(deserialize_with = "clew_config::deserialize_optional_number")]
    pub series_max: Option<u32>,
    /// The tenant's own limit, which can only be lower.
    #[serde(skip)]
    pub tenant_series_max: Option<u32>,
    /// The tenant's own limit on the range of a search, which also holds for a search for an ID.
    #[serde(skip)]
    pub tenant_search_range_max: Option<HumanDuration>,
    /// Maximum number of values in all series of a metrics query. Each takes up to 16 bytes of
    /// memory.
    pub samples_max: usize,
    /// The attribute of spans or resources in which sampling senders say how many spans one stands
    /// for, such as `SampleRate`, or which share they keep, as with Tempo's `span_multiplier_key`.
    /// Empty: none. Thresholds in `tracestate` always count. See [sampling](../guides/sampling.md).
    pub weight_attribute: String,
}

impl QueryConfig {
    pub fn traceql_series_max(&self) -> u32 {
        self.series_max_or(10_000)
    }

    pub fn promql_series_max(&self) -> u32 {
        self.series_max_or(250_000)
    }

    fn series_max_or(&self, default: u32) -> u32 {
        self.series_max.unwrap_or(default).min(self.tenant_series_max.unwrap_or(u32::MAX))
    }
}

impl Default for QueryConfig {
    fn default() -> Self {
        QueryConfig {
            default_limit: 20,
            limit_max: 262_144,
            default_spans_per_spanset: 3,
            spans_per_spanset_max: 100,
            search_range_max: HumanDuration::seconds(168 * 3_600),
            expression_bytes_max: ByteSize(128 << 10),
            trace_bytes_max: ByteSize::mebi(64),
            tag_values_bytes_max: ByteSize(1_000_000),
            inspected_bytes_max: ByteSize(16 << 30),
            inspected_spans_max: 50_000_000,
            fetched_bytes_max: ByteSize::mebi(256),
            metrics_range_max: HumanDuration::seconds(0),
            series_max: None,
            tenant_series_max: None,
            tenant_search_range_max: None,
            samples_max: 10_000_000,
            weight_attribute: String::new(),
        }
    }
}
