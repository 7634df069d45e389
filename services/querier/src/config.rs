//! The querier's settings: data only, with limits for everything a client can ask for.

mod link_patterns;
mod receivers;
mod warnings;

use std::fmt::Display;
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

use crate::mcp::origin::parse_origin;

const URL: &str = "an http:// or https:// URL";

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
        ErrorKind::Invalid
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
        self.validate_addresses()?;
        self.validate_limits()?;
        self.validate_receivers()
    }

    fn validate_addresses(&self) -> Result<(), QuerierBuildError> {
        let is_url = |url: &String| url.starts_with("http://") || url.starts_with("https://");
        let origins = &self.mcp_allowed_origins;
        let are_origins = origins.iter().all(|origin| parse_origin(origin).is_some());
        let allowed = "http:// or https:// URLs without wildcards";
        require(are_origins, "mcp_allowed_origins", origins.join(", "), allowed)?;
        for (key, url) in [
            ("import_otlp_url", &self.import_otlp_url),
            ("logs_url", &self.logs_url),
            ("slo.ui_url", &self.slo.ui_url),
        ] {
            require(url.is_empty() || is_url(url), key, url, URL)?;
        }
        let urls = &self.slo.alertmanagers;
        let shown = Vec::from_iter(urls.iter().map(|url| hide_password(url))).join(",");
        require(urls.iter().all(is_url), "slo.alertmanagers", shown, "http:// or https:// URLs")?;

        let RemoteWriteConfig { url, tenants, .. } = &self.remote_write;
        require(url.is_empty() || is_url(url), "remote_write.url", hide_password(url), URL)?;
        if !url.is_empty() && self.multitenancy_enabled {
            let are_valid = tenants.iter().all(|name| TenantId::parse(name).is_ok());
            let allowed = "the names of tenants, at least one with multitenancy_enabled";
            require(
                are_valid && !tenants.is_empty(),
                "remote_write.tenants",
                tenants.join(","),
                allowed,
            )?;
        }

        let prefix = self.http_api_prefix.as_str();
        let plain = |c: char| c.is_ascii_alphanumeric() || "/-_.~".contains(c);
        let is_path = prefix.is_empty()
            || prefix.starts_with('/') && !prefix.ends_with('/') && prefix.chars().all(plain);
        require(is_path, "http_api_prefix", format!("{prefix:?}"), "a path such as /tempo")
    }

    fn validate_limits(&self) -> Result<(), QuerierBuildError> {
        let positive = |key, count: usize| require(count > 0, key, count, "at least 1");
        let lasting =
            |key, time: HumanDuration| require(!time.0.is_zero(), key, time, "more than 0s");

        let (queries, percent) = (self.concurrent_queries_max, self.tenant_queries_percent);
        positive("tenants_per_query_max", self.tenants_per_query_max)?;
        require(
            (1..=1 << 20).contains(&queries),
            "concurrent_queries_max",
            queries,
            "1 to 1048576",
        )?;
        require((1..=100).contains(&percent), "tenant_queries_percent", percent, "1 to 100")?;
        positive("concurrent_reads_max", self.concurrent_reads_max)?;
        lasting("query_timeout", self.query_timeout)?;

        let disk = &self.disk_cache;
        let is_enough = disk.path.is_empty() || disk.bytes >= ByteSize::mebi(64);
        require(is_enough, "disk_cache.bytes", disk.bytes, "64MiB and more")?;
        lasting("disk_cache.age_max", disk.age_max)?;

        let QueryConfig { default_limit, limit_max, expression_bytes_max, .. } = self.query;
        let fits = default_limit > 0 && (limit_max == 0 || default_limit <= limit_max);
        require(fits, "query.default_limit", default_limit, "1 to query.limit_max")?;
        let fits = (1..=128 << 10).contains(&expression_bytes_max.0);
        require(fits, "query.expression_bytes_max", expression_bytes_max, "1 to 128KiB")?;
        require(self.query.series_max != Some(0), "query.series_max", 0, "at least 1")?;
        positive("query.samples_max", self.query.samples_max)
    }
}

/// Refuses the `value` of a setting unless it `is_valid`.
fn require(
    is_valid: bool,
    key: &'static str,
    value: impl Display,
    allowed: &'static str,
) -> Result<(), QuerierBuildError> {
    match is_valid {
        true => Ok(()),
        false => Err(QuerierBuildError::Setting { key, value: value.to_string(), allowed }),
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
