//! The querier's settings: data only, with limits for everything a client can ask for.

mod link_patterns;
mod receivers;
mod warnings;

use std::time::Duration;

use clew_analysis::usage::RetentionPolicy;
use clew_api::status::LinkPattern;
use clew_config::hide_password;
use clew_coordinator::{CoordinatorConfig, QueryConfig};
use clew_model::logs::TraceLogCap;
use clew_model::{ErrorKind, TenantId};
use clew_rollup::RollupOptions;
use clew_ruler::{IncidentsConfig, RemoteWriteConfig, RulerConfig, SloConfig};
use clew_runtime::units::{AutoBytes, ByteSize, HumanDuration};
use serde::{Deserialize, Serialize};

/// Settings of the querier.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuerierConfig {
    /// Whether the tenant is taken from `X-Scope-OrgID`. Otherwise there is a single tenant.
    #[serde(skip)]
    pub multitenancy_enabled: bool,
    /// Allow queries over several tenants, with `X-Scope-OrgID: a|b`.
    pub multi_tenant_queries_enabled: bool,
    /// Maximum number of tenants in a query.
    pub tenants_per_query_max: usize,
    /// Allow traces and tenants to be deleted over the API, also by sampling rules that are set
    /// there. Rules that are already stored stay in effect.
    pub deletions_enabled: bool,
    /// Return the traces that were found if a search cannot read a shard or a block. Otherwise the
    /// search fails and says what is missing. The request header `X-Clew-Allow-Partial` overrides
    /// this.
    pub partial_search_enabled: bool,
    /// Prefix of the API's paths, such as `/tempo`.
    pub http_api_prefix: String,
    /// The URL to which the web UI links for the logs of a span, with the placeholders `{traceId}`,
    /// `{spanId}`, `{service}`, `{from}` and `{to}`. Empty: no link.
    pub logs_url: String,
    /// [Links](../guides/ui.md#links-to-other-tools) that the web UI shows at attributes and stack
    /// frames, each with `type`, `key` or `prefix`, `url` and `text`.
    pub link_patterns: Vec<LinkPattern>,
    /// Whether files of traces may be imported through the API port (`/api/import`).
    pub import_enabled: bool,
    /// Address of the distributors' OTLP/HTTP port, such as `http://distributor:4318`, to which a
    /// process without the distributor role sends [imported files](../guides/import.md).
    pub import_otlp_url: String,
    /// Values of the header `Origin` that `/api/mcp` accepts, such as `https://clew.example`, in
    /// addition to that of `slo.ui_url`.
    pub mcp_allowed_origins: Vec<String>,
    /// Limits of one request.
    pub query: QueryConfig,
    /// Maximum number of queries that run at the same time.
    pub concurrent_queries_max: usize,
    /// Percentage of `concurrent_queries_max` and of `read_memory_max` that the queries of one
    /// tenant may use. Further ones are queued, or are refused for lack of memory. `clew tenant
    /// limit` changes this for a single tenant, as well as the limits on the time range and the
    /// series of its queries.
    pub tenant_queries_percent: u32,
    /// Maximum number of queued queries. Further ones are refused with status 429.
    pub queued_queries_max: usize,
    /// Number of blocks whose spans or columns a query reads at the same time. Eight times as many may
    /// be opened, or probed by a search, and up to 32 times as many as far as its memory allows.
    pub concurrent_reads_max: usize,
    /// How long a query may take, including its time in the queue.
    pub query_timeout: HumanDuration,
    /// How long a query waits while a shard or the metastore has no leader.
    pub leader_wait: HumanDuration,
    /// How long to wait for blocks that another querier reads before reading them here as well.
    pub hedge_after: HumanDuration,
    /// How long queries may use the last known catalog while the metastore is unavailable.
    pub view_age_max: HumanDuration,
    /// Size of the catalog cache, as a number of objects.
    pub cached_objects_max: usize,
    /// Memory for cached parts of blocks: a quarter for spans, the rest for indexes. `auto` is an
    /// eighth of the memory that the process may use, and at least 128MiB.
    pub cache_bytes: AutoBytes,
    /// Local disk for sections of blocks.
    pub disk_cache: DiskCacheConfig,
    /// Memory for the trace ID filters of blocks. They take just over two bytes per trace in the
    /// bucket.
    pub filter_cache_bytes: ByteSize,
    /// The rollups of an hour or a day are merged across blocks and shards if its blocks have at
    /// least this size, and recent minutes are summed from eight times as much. The results are
    /// cached in the bucket. 0: never.
    pub merge_rollups_above: ByteSize,
    /// If the blocks of a time range have more spans than this, the first view of a page comes from span
    /// metrics or from a sample, and a diagnosis may compare steps of several minutes. It also
    /// sizes the sample of `with(sample)`.
    pub estimate_above_spans: u64,
    /// A query that meets more split traces than this is evaluated shard by shard, by all queriers.
    /// With eight times as many in one shard, it also reads a few hours at a time.
    pub split_set_max: u64,
    /// From `trace_horizon`.
    #[serde(skip, default = "default_trace_horizon")]
    pub trace_horizon: HumanDuration,
    /// From `trace_logs_max`.
    #[serde(skip)]
    pub log_cap: TraceLogCap,
    /// Metrics from spans for another system.
    pub remote_write: RemoteWriteConfig,
    /// Service level objectives (SLOs) of the services that send spans.
    pub slo: SloConfig,
    /// Incidents in the services that send spans, and who is notified of them.
    pub incidents: IncidentsConfig,
    /// How spans are counted in rollups. This and the buckets come from other sections.
    #[serde(skip)]
    pub rollups: RollupOptions,
    #[serde(skip)]
    pub span_buckets: Vec<Duration>,
    #[serde(skip)]
    pub call_buckets: Vec<Duration>,
    #[serde(skip)]
    pub compactor: CompactorSettings,
}

fn default_trace_horizon() -> HumanDuration {
    HumanDuration::seconds(3_600)
}

/// What usage and forecasts need of the section `compactor`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CompactorSettings {
    pub retention: RetentionPolicy,
    pub sampling_rules: Vec<String>,
    pub bytes_per_day: u64,
}

impl QuerierConfig {
    /// The lowest age at which rules may remove traces, in whole seconds as they need it.
    pub(crate) fn sampling_age_min(&self) -> Duration {
        let age = self.trace_horizon.0.saturating_mul(2);
        Duration::from_secs(age.as_secs().saturating_add((age.subsec_nanos() > 0).into()))
    }
}

/// Local disk for sections of blocks, below the cache in memory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiskCacheConfig {
    /// Directory for a cache on local disk, used by this process alone. Its contents may be lost.
    /// Empty: no cache.
    pub path: String,
    /// Maximum size of the cache on disk.
    pub bytes: ByteSize,
    /// How long data stays in the cache after it was read from the bucket. This is also how long
    /// deleted data may remain there.
    pub age_max: HumanDuration,
}

impl Default for QuerierConfig {
    fn default() -> Self {
        QuerierConfig {
            multitenancy_enabled: false,
            multi_tenant_queries_enabled: true,
            tenants_per_query_max: 100,
            deletions_enabled: true,
            partial_search_enabled: true,
            http_api_prefix: String::new(),
            logs_url: String::new(),
            link_patterns: Vec::new(),
            import_enabled: true,
            mcp_allowed_origins: Vec::new(),
            import_otlp_url: String::new(),
            query: QueryConfig::default(),
            concurrent_queries_max: 64,
            tenant_queries_percent: 100,
            queued_queries_max: 2_000,
            concurrent_reads_max: 8,
            query_timeout: HumanDuration::seconds(60),
            leader_wait: HumanDuration::seconds(3),
            hedge_after: HumanDuration(Duration::from_millis(500)),
            view_age_max: HumanDuration::seconds(1_800),
            cached_objects_max: 250_000,
            cache_bytes: AutoBytes::Auto,
            disk_cache: DiskCacheConfig::default(),
            filter_cache_bytes: ByteSize::mebi(128),
            merge_rollups_above: ByteSize::mebi(1),
            estimate_above_spans: 1_000_000,
            split_set_max: 16_384,
            log_cap: TraceLogCap::default(),
            trace_horizon: default_trace_horizon(),
            remote_write: RemoteWriteConfig::default(),
            slo: SloConfig::default(),
            incidents: IncidentsConfig::default(),
            rollups: RollupOptions::DEFAULT,
            span_buckets: Vec::new(),
            call_buckets: Vec::new(),
            compactor: CompactorSettings::default(),
        }
    }
}

impl Default for DiskCacheConfig {
    fn default() -> Self {
        DiskCacheConfig {
            path: String::new(),
            bytes: ByteSize::mebi(10 << 10),
            age_max: HumanDuration::seconds(24 * 3_600),
        }
    }
}

/// Why a querier could not be built.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QuerierBuildError {
    /// An invalid setting.
    #[error("config key querier.{key}: invalid value {value}: use {allowed}")]
    Setting {
        /// The key within the querier's section.
        key: &'static str,
        value: String,
        allowed: &'static str,
    },
    /// The directory of the disk cache cannot be used.
    #[error("config key querier.disk_cache.path: cannot use {path}: {message}")]
    DiskCache { path: String, message: String },
}

impl QuerierBuildError {
    pub const fn kind(&self) -> ErrorKind {
        match self {
            QuerierBuildError::Setting { .. } | QuerierBuildError::DiskCache { .. } => {
                ErrorKind::Invalid
            }
        }
    }
}

impl QuerierConfig {
    pub(crate) fn coordinator_config(&self) -> CoordinatorConfig {
        CoordinatorConfig {
            query: self.query.clone(),
            concurrent_queries_max: self.concurrent_queries_max,
            concurrent_reads_max: self.concurrent_reads_max,
            query_timeout: self.query_timeout,
            leader_wait: self.leader_wait,
            hedge_after: self.hedge_after,
            view_age_max: self.view_age_max,
            cached_objects_max: self.cached_objects_max,
            cache_bytes: self.cache_bytes,
            filter_cache_bytes: self.filter_cache_bytes,
            merge_rollups_above: self.merge_rollups_above,
            estimate_above_spans: self.estimate_above_spans,
            split_set_max: self.split_set_max,
            pinned_bytes_max: self.incidents.pinned_bytes_max,
            trace_horizon: self.trace_horizon,
            log_cap: self.log_cap,
            rollups: self.rollups.clone(),
            span_buckets: self.span_buckets.clone(),
            call_buckets: self.call_buckets.clone(),
        }
    }

    pub(crate) fn ruler_config(&self, version: &str) -> RulerConfig {
        RulerConfig {
            multitenancy_enabled: self.multitenancy_enabled,
            slo: self.slo.clone(),
            incidents: self.incidents.clone(),
            remote_write: self.remote_write.clone(),
            version: version.to_owned(),
        }
    }

    /// Checks constraints that the types do not express.
    ///
    /// # Errors
    /// [`QuerierBuildError::Setting`] for the first invalid setting.
    pub fn validate(&self) -> Result<(), QuerierBuildError> {
        link_patterns::validate(&self.link_patterns)?;
        let prefix = self.http_api_prefix.as_str();
        let plain = |c: char| c.is_ascii_alphanumeric() || "/-_.~".contains(c);
        let prefix_fits = prefix.is_empty()
            || prefix.starts_with('/') && !prefix.ends_with('/') && prefix.chars().all(plain);
        let query = &self.query;
        let at_least_one = "at least 1";
        let disk = &self.disk_cache;
        let receiver = &self.remote_write;
        let is_address = |url: &str| url.starts_with("http://") || url.starts_with("https://");
        let is_off = receiver.url.is_empty();
        let checks: [(&'static str, bool, String, &'static str); 19] = [
            (
                "mcp_allowed_origins",
                self.mcp_allowed_origins
                    .iter()
                    .all(|origin| crate::mcp::origin::parse_origin(origin).is_some()),
                self.mcp_allowed_origins.join(", "),
                "http:// or https:// URLs without wildcards",
            ),
            (
                "import_otlp_url",
                self.import_otlp_url.is_empty() || is_address(&self.import_otlp_url),
                self.import_otlp_url.clone(),
                "an http:// or https:// URL",
            ),
            (
                "logs_url",
                self.logs_url.is_empty() || is_address(&self.logs_url),
                self.logs_url.clone(),
                "an http:// or https:// URL",
            ),
            (
                "slo.ui_url",
                self.slo.ui_url.is_empty() || is_address(&self.slo.ui_url),
                self.slo.ui_url.clone(),
                "an http:// or https:// URL",
            ),
            (
                "slo.alertmanagers",
                self.slo.alertmanagers.iter().all(|url| is_address(url)),
                self.slo
                    .alertmanagers
                    .iter()
                    .map(|url| hide_password(url))
                    .collect::<Vec<_>>()
                    .join(","),
                "http:// or https:// URLs",
            ),
            (
                "remote_write.url",
                is_off || is_address(&receiver.url),
                hide_password(&receiver.url),
                "an http:// or https:// URL",
            ),
            (
                "remote_write.tenants",
                is_off
                    || !self.multitenancy_enabled
                    || !receiver.tenants.is_empty()
                        && receiver.tenants.iter().all(|name| TenantId::parse(name).is_ok()),
                receiver.tenants.join(","),
                "the names of tenants, at least one with multitenancy_enabled",
            ),
            ("http_api_prefix", prefix_fits, format!("{prefix:?}"), "a path such as /tempo"),
            (
                "tenants_per_query_max",
                self.tenants_per_query_max > 0,
                self.tenants_per_query_max.to_string(),
                at_least_one,
            ),
            (
                "concurrent_queries_max",
                (1..=1 << 20).contains(&self.concurrent_queries_max),
                self.concurrent_queries_max.to_string(),
                "1 to 1048576",
            ),
            (
                "tenant_queries_percent",
                (1..=100).contains(&self.tenant_queries_percent),
                self.tenant_queries_percent.to_string(),
                "1 to 100",
            ),
            (
                "concurrent_reads_max",
                self.concurrent_reads_max > 0,
                self.concurrent_reads_max.to_string(),
                at_least_one,
            ),
            (
                "query_timeout",
                !self.query_timeout.0.is_zero(),
                self.query_timeout.to_string(),
                "more than 0s",
            ),
            (
                "disk_cache.bytes",
                disk.path.is_empty() || disk.bytes >= ByteSize::mebi(64),
                disk.bytes.to_string(),
                "64MiB and more",
            ),
            (
                "disk_cache.age_max",
                !disk.age_max.0.is_zero(),
                disk.age_max.to_string(),
                "more than 0s",
            ),
            (
                "query.default_limit",
                query.default_limit > 0
                    && (query.limit_max == 0 || query.default_limit <= query.limit_max),
                query.default_limit.to_string(),
                "1 to query.limit_max",
            ),
            (
                "query.expression_bytes_max",
                (1..=128 << 10).contains(&query.expression_bytes_max.0),
                query.expression_bytes_max.to_string(),
                "1 to 128KiB",
            ),
            (
                "query.series_max",
                query.series_max != Some(0),
                query.traceql_series_max().to_string(),
                at_least_one,
            ),
            (
                "query.samples_max",
                query.samples_max > 0,
                query.samples_max.to_string(),
                at_least_one,
            ),
        ];
        match checks.into_iter().find(|(_, fits, _, _)| !fits) {
            Some((key, _, value, allowed)) => {
                Err(QuerierBuildError::Setting { key, value, allowed })
            }
            None => self.validate_receivers(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid_and_survive_serde() {
        let config = QuerierConfig::default();
        assert_eq!(config.validate(), Ok(()));
        let text = serde_json::to_string(&config).unwrap();
        assert_eq!(serde_json::from_str::<QuerierConfig>(&text).unwrap(), config);
        assert!(serde_json::from_str::<QuerierConfig>("{\"no_such_key\":1}").is_err());
    }

    #[test]
    fn bad_settings_name_their_key() {
        type Change = fn(&mut QuerierConfig);
        let cases: [(Change, &str); 8] = [
            (|c| c.logs_url = "logs.example/{traceId}".to_owned(), "logs_url"),
            (|c| c.http_api_prefix = "tempo".to_owned(), "http_api_prefix"),
            (|c| c.http_api_prefix = "/{x}".to_owned(), "http_api_prefix"),
            (|c| c.concurrent_queries_max = 0, "concurrent_queries_max"),
            (|c| c.query.default_limit = 300_000, "query.default_limit"),
            (|c| c.disk_cache.age_max = HumanDuration::seconds(0), "disk_cache.age_max"),
            (
                |c| {
                    let path = "cache".to_owned();
                    let bytes = ByteSize::mebi(63);
                    c.disk_cache = DiskCacheConfig { path, bytes, ..DiskCacheConfig::default() };
                },
                "disk_cache.bytes",
            ),
            (|c| c.query.expression_bytes_max = ByteSize(1 << 20), "query.expression_bytes_max"),
        ];
        for (change, key) in cases {
            let mut config = QuerierConfig::default();
            change(&mut config);
            let error = config.validate().unwrap_err();
            assert!(error.to_string().contains(&format!("querier.{key}:")), "{error}");
            assert_eq!(error.kind(), ErrorKind::Invalid);
        }
    }
}
