//! What each key of Tempo's configuration becomes. The first rule whose pattern matches the start
//! of the path counts, so exceptions come before the general rule. The keys come from Tempo's
//! documentation of versions 2 and 3, including the old flat limits.

use clew_config::yaml;
use clew_model::time::parse_duration;
use clew_runtime::units::HumanDuration;
use serde_json::Value;

use self::MigrationRule::Skipped;

/// What becomes of the keys that a pattern fits.
pub(super) enum MigrationRule {
    /// A setting of Clew.
    Set {
        key: &'static str,
        /// Its value from Tempo's scalar as written, or why there is none.
        convert: fn(&Value) -> Result<Value, String>,
        /// What differs.
        note: &'static str,
    },
    /// No setting, for this reason.
    Skipped(&'static str),
}

const fn set(
    key: &'static str,
    convert: fn(&Value) -> Result<Value, String>,
    note: &'static str,
) -> MigrationRule {
    MigrationRule::Set { key, convert, note }
}

const RATE: &str = "limits each distributor separately, like Tempo's strategy `local`";
const TRACE_BYTES: &str = "limits reading only; larger traces are still stored";
const RETENTION: &str = "counted from when a span arrives";
const NO_GOSSIP: &str = "nodes find each other through metastore.members, not by gossip";
const NO_RING: &str = "the metastore places data, there is no ring to configure";
const NO_CACHE: &str = "queriers cache in their own memory (querier.cache_bytes)";
const NO_QUEUE: &str = "ingesters replicate the log themselves, there is no queue";
const BLOCKS: &str = "there is one block format, which indexes every attribute";
const OWN_FLUSH: &str = "see ingester.flush";
const OWN_METRICS: &str = "Clew always makes span metrics and the service graph, and serves them at \
                           /prometheus/api/v1";
const PROCESSOR: &str =
    "of the processors' settings, Clew has only dimensions and histogram_buckets";
const ACTIVE_SERIES: &str = "series are limited by size (querier.remote_write.memory_max)";
const NO_WAL: &str = "remote write needs no log of its own: it reads the stored metrics";
const RECEIVER: &str = "Clew has no such receiver: put a collector with it in front";
const RECEIVER_OPTION: &str = "of this receiver, only the protocols and their endpoints are \
                               carried over; for certificates, see server.tls";
const COMPACTION: &str = "see compactor in the output of `clew config`";
const TRANSPORT: &str = "these limits are fixed";
const PUBLIC_TLS: &str = "one certificate for the query API and both OTLP ports";
pub(super) const PER_TENANT: &str =
    "set these for each tenant with clew tenant set and clew tenant limit";
const HEDGE: &str = "slow reads are repeated once, at most one read in ten";
const NO_FRONTEND: &str = "queriers run whole queries, there are no jobs to size";

/// By the beginning of a path; the first match applies.
const RULES: &[(&str, MigrationRule)] = &[
    ("multitenancy_enabled", set("multitenancy_enabled", boolean, "")),
    ("http_api_prefix", set("querier.http_api_prefix", text, "")),
    ("target", Skipped("choose roles with --role; by default, one process runs all of them")),
    ("stream_over_http_enabled", Skipped("searches are always streamed over gRPC, on http_addr")),
    ("autocomplete_filtering_enabled", Skipped("always on")),
    ("shutdown_delay", set("shutdown_delay", duration, "")),
    ("server.log_level", set("telemetry.log_level", word, "")),
    ("server.log_format", set("telemetry.log_format", log_format, "")),
    ("server.http_tls_config.cert_file", set("server.tls.cert_file", text, PUBLIC_TLS)),
    ("server.http_tls_config.key_file", set("server.tls.key_file", text, PUBLIC_TLS)),
    ("server.http_tls_config.client_ca_file", set("server.tls.client_ca_file", text, PUBLIC_TLS)),
    ("server.http_tls_config", Skipped("see server.tls")),
    ("server.grpc_tls_config", Skipped("see rpc.tls for the certificates of the internal port")),
    ("server", Skipped(TRANSPORT)),
    ("internal_server", Skipped("/ready and /metrics are on http_addr")),
    ("distributor.receivers.otlp.protocols.http.cors", Skipped("see distributor.cors_origins")),
    (
        "distributor.receivers.otlp.protocols.grpc.tls.cert_file",
        set("server.tls.cert_file", text, PUBLIC_TLS),
    ),
    (
        "distributor.receivers.otlp.protocols.grpc.tls.key_file",
        set("server.tls.key_file", text, PUBLIC_TLS),
    ),
    (
        "distributor.receivers.otlp.protocols.grpc.tls.client_ca_file",
        set("server.tls.client_ca_file", text, PUBLIC_TLS),
    ),
    (
        "distributor.receivers.otlp.protocols.http.tls.cert_file",
        set("server.tls.cert_file", text, PUBLIC_TLS),
    ),
    (
        "distributor.receivers.otlp.protocols.http.tls.key_file",
        set("server.tls.key_file", text, PUBLIC_TLS),
    ),
    (
        "distributor.receivers.otlp.protocols.http.tls.client_ca_file",
        set("server.tls.client_ca_file", text, PUBLIC_TLS),
    ),
    (
        "distributor.receivers.otlp",
        Skipped("OTLP is always accepted; see distributor for its limits"),
    ),
    ("distributor.receivers.jaeger", Skipped(RECEIVER_OPTION)),
    ("distributor.receivers.zipkin", Skipped(RECEIVER_OPTION)),
    ("distributor.receivers", Skipped(RECEIVER)),
    (
        "distributor.max_attribute_bytes",
        Skipped("attributes are never truncated; see distributor.span_bytes_max"),
    ),
    ("distributor.retry_after_on_resource_exhausted", set("distributor.retry_after", duration, "")),
    ("distributor.ring", Skipped(NO_RING)),
    ("distributor.kafka", Skipped(NO_QUEUE)),
    ("distributor", Skipped("Clew does not log received spans; /metrics counts them")),
    ("ingester.lifecycler", Skipped(NO_RING)),
    ("ingester_client", Skipped("calls between nodes have no settings")),
    ("ingester", Skipped(OWN_FLUSH)),
    ("live_store_client", Skipped(NO_QUEUE)),
    ("live_store", Skipped(OWN_FLUSH)),
    ("block_builder", Skipped(OWN_FLUSH)),
    ("ingest", Skipped(NO_QUEUE)),
    ("partition_ring", Skipped(NO_RING)),
    ("memberlist", Skipped(NO_GOSSIP)),
    ("metrics_generator_client", Skipped(OWN_METRICS)),
    ("metrics_generator.ring", Skipped(NO_RING)),
    ("metrics_generator.processor.local_blocks", Skipped("TraceQL metrics always work")),
    ("metrics_generator.processor", Skipped(PROCESSOR)),
    (
        "metrics_generator.registry.inject_tenant_id_as",
        set("querier.remote_write.tenant_label", text, ""),
    ),
    ("metrics_generator.registry.collection_interval", Skipped("metrics are sent every minute")),
    (
        "metrics_generator.storage.remote_write_add_org_id_header",
        Skipped(
            "with multitenancy, X-Scope-OrgID names the tenant unless \
             querier.remote_write.headers sets it",
        ),
    ),
    ("metrics_generator.storage", Skipped(NO_WAL)),
    ("metrics_generator", Skipped(OWN_METRICS)),
    ("query_frontend.search.default_result_limit", set("querier.query.default_limit", count, "")),
    ("query_frontend.search.max_result_limit", set("querier.query.limit_max", count, "")),
    ("query_frontend.search.max_duration", set("querier.query.search_range_max", duration, "")),
    (
        "query_frontend.search.max_spans_per_span_set",
        set("querier.query.spans_per_spanset_max", count, ""),
    ),
    (
        "query_frontend.search.default_spans_per_span_set",
        set("querier.query.default_spans_per_spanset", count, ""),
    ),
    (
        "query_frontend.max_query_expression_size_bytes",
        set("querier.query.expression_bytes_max", bytes, ""),
    ),
    ("query_frontend.api_timeout", set("querier.query_timeout", duration, "")),
    (
        "query_frontend.multi_tenant_queries_enabled",
        set("querier.multi_tenant_queries_enabled", boolean, ""),
    ),
    (
        "query_frontend.max_outstanding_per_tenant",
        set("querier.queued_queries_max", count, "applies to all tenants of a querier together"),
    ),
    ("query_frontend.metrics", Skipped("see querier for the limits of metrics queries")),
    ("query_frontend.query_end_cutoff", Skipped("queries always include the newest data")),
    ("query_frontend", Skipped(NO_FRONTEND)),
    ("querier.max_concurrent_queries", set("querier.concurrent_queries_max", count, "")),
    ("querier.search.query_timeout", set("querier.query_timeout", duration, "")),
    ("querier", Skipped(NO_FRONTEND)),
    ("compactor.compaction.block_retention", set("compactor.retention.age", retention, RETENTION)),
    ("compactor", Skipped(COMPACTION)),
    (
        "backend_scheduler.provider.compaction.compaction.block_retention",
        set("compactor.retention.age", retention, RETENTION),
    ),
    (
        "backend_worker.compaction.block_retention",
        set("compactor.retention.age", retention, RETENTION),
    ),
    ("backend_scheduler_client", Skipped(COMPACTION)),
    ("backend_scheduler", Skipped(COMPACTION)),
    ("backend_worker", Skipped(COMPACTION)),
    ("storage.trace.block", Skipped(BLOCKS)),
    ("storage.trace.wal", Skipped("the log is kept in data_dir")),
    ("storage.trace.cache", Skipped(NO_CACHE)),
    ("storage.trace.memcached", Skipped(NO_CACHE)),
    ("storage.trace.redis", Skipped(NO_CACHE)),
    ("storage.trace.background_cache", Skipped(NO_CACHE)),
    ("storage.trace.search", Skipped(BLOCKS)),
    ("storage.trace.pool", Skipped("see querier.concurrent_reads_max")),
    (
        "storage.trace.blocklist_poll",
        Skipped("the metastore knows every object, so nothing is polled"),
    ),
    ("storage.trace.empty_tenant_deletion", Skipped("tenants have no directories")),
    ("storage.trace.s3.hedge_requests_at", set("bucket.hedge_after", duration, HEDGE)),
    ("storage.trace.gcs.hedge_requests_at", set("bucket.hedge_after", duration, HEDGE)),
    ("storage.trace.azure.hedge_requests_at", set("bucket.hedge_after", duration, HEDGE)),
    ("storage.trace.s3.hedge_requests_up_to", Skipped(HEDGE)),
    ("storage.trace.gcs.hedge_requests_up_to", Skipped(HEDGE)),
    ("storage.trace.azure.hedge_requests_up_to", Skipped(HEDGE)),
    ("storage", Skipped("failed requests to the bucket are repeated by fixed rules")),
    ("cache", Skipped(NO_CACHE)),
    (
        "overrides.defaults.ingestion.rate_limit_bytes",
        set("distributor.tenant_rate_bytes", rate, RATE),
    ),
    (
        "overrides.defaults.ingestion.burst_size_bytes",
        set("distributor.tenant_burst_bytes", rate, RATE),
    ),
    (
        "overrides.defaults.ingestion.max_traces_per_user",
        Skipped("traces in memory are limited by size (ingester.head_bytes_max)"),
    ),
    (
        "overrides.defaults.global.max_bytes_per_trace",
        set("querier.query.trace_bytes_max", bytes, TRACE_BYTES),
    ),
    (
        "overrides.defaults.read.max_bytes_per_tag_values_query",
        set("querier.query.tag_values_bytes_max", tag_values, ""),
    ),
    (
        "overrides.defaults.read.max_search_duration",
        set("querier.query.search_range_max", duration_override, ""),
    ),
    (
        "overrides.defaults.compaction.block_retention",
        set("compactor.retention.age", duration_override, RETENTION),
    ),
    ("overrides.defaults.compaction", Skipped(COMPACTION)),
    ("overrides.defaults.metrics_generator.max_active_series", Skipped(ACTIVE_SERIES)),
    ("overrides.defaults.metrics_generator.processor", Skipped(PROCESSOR)),
    ("overrides.defaults.metrics_generator", Skipped(OWN_METRICS)),
    ("overrides.defaults.storage", Skipped(BLOCKS)),
    ("overrides.ingestion_rate_limit_bytes", set("distributor.tenant_rate_bytes", rate, RATE)),
    ("overrides.ingestion_burst_size_bytes", set("distributor.tenant_burst_bytes", rate, RATE)),
    ("overrides.max_bytes_per_trace", set("querier.query.trace_bytes_max", bytes, TRACE_BYTES)),
    (
        "overrides.max_bytes_per_tag_values_query",
        set("querier.query.tag_values_bytes_max", tag_values, ""),
    ),
    ("overrides.max_search_duration", set("querier.query.search_range_max", duration_override, "")),
    ("overrides.block_retention", set("compactor.retention.age", duration_override, RETENTION)),
    ("overrides.metrics_generator_max_active_series", Skipped(ACTIVE_SERIES)),
    ("overrides.metrics_generator_processor", Skipped(PROCESSOR)),
    ("overrides.metrics_generator", Skipped(OWN_METRICS)),
    ("overrides.per_tenant_override", Skipped(PER_TENANT)),
    ("overrides.user_configurable_overrides", Skipped(PER_TENANT)),
    ("overrides", Skipped("Clew has no such limit")),
    ("usage_report", Skipped("Clew reports no usage data")),
    ("tracing", Skipped("set telemetry.otlp_endpoint to trace Clew itself")),
];

/// The rule for a key.
pub(super) fn find(path: &str) -> Option<&'static MigrationRule> {
    let fits = |pattern: &str| {
        path.strip_prefix(pattern)
            // A family of keys that begin alike, as per_tenant_override_config and …_period.
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('.') || rest.starts_with('_'))
    };
    RULES.iter().find(|(pattern, _)| fits(pattern)).map(|(_, rule)| rule)
}

fn boolean(value: &Value) -> Result<Value, String> {
    let truth = value.as_str().and_then(yaml::as_bool);
    truth.map(Value::from).ok_or_else(|| format!("invalid value {value}: use true or false"))
}

fn text(value: &Value) -> Result<Value, String> {
    value.as_str().map(Value::from).ok_or_else(|| format!("invalid value {value}"))
}

/// A word of a fixed list.
fn word(value: &Value) -> Result<Value, String> {
    Ok(text(value)?.as_str().unwrap_or_default().to_lowercase().into())
}

fn parse_u64(value: &Value) -> Result<u64, String> {
    let number = value.as_str().and_then(yaml::as_number);
    let whole = number.and_then(|number| number.as_u64());
    whole.ok_or_else(|| format!("invalid number {value}"))
}

fn count(value: &Value) -> Result<Value, String> {
    match parse_u64(value)? {
        number if u32::try_from(number).is_ok() => Ok(number.into()),
        number => Err(format!("{number} is too large")),
    }
}

fn bytes(value: &Value) -> Result<Value, String> {
    parse_u64(value).map(Value::from)
}

/// A rate of zero refuses everything in Tempo, and nothing in Clew.
fn rate(value: &Value) -> Result<Value, String> {
    match parse_u64(value)? {
        0 => Err("0 refuses all spans in Tempo, and means no limit in Clew".to_owned()),
        rate => Ok(rate.into()),
    }
}

fn tag_values(value: &Value) -> Result<Value, String> {
    match parse_u64(value)? {
        0 => Err("Clew always limits this, see querier.query.tag_values_bytes_max".to_owned()),
        bytes => Ok(bytes.into()),
    }
}

/// A duration as Go's and Prometheus's libraries write it: `336h0m0s`, `2w`, `1y`.
fn duration(value: &Value) -> Result<Value, String> {
    let duration = parse_duration(value.as_str().unwrap_or_default());
    Ok(HumanDuration(duration.map_err(|error| error.to_string())?).to_string().into())
}

/// In an override, zero means that nothing is overridden.
fn duration_override(value: &Value) -> Result<Value, String> {
    match duration(value)? {
        zero if zero == "0s" => Err("0 overrides nothing".to_owned()),
        duration => Ok(duration),
    }
}

fn retention(value: &Value) -> Result<Value, String> {
    match duration(value)? {
        zero if zero == "0s" => {
            Err("0 deletes every block at once in Tempo, and keeps them forever in Clew: set \
                 compactor.retention.age yourself"
                .to_owned())
        }
        duration => Ok(duration),
    }
}

fn log_format(value: &Value) -> Result<Value, String> {
    match word(value)?.as_str() {
        Some("json") => Ok("json".into()),
        Some("logfmt") => Ok("text".into()),
        _ => Err(format!("invalid value {value}: use json or text")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn specific_rules_precede_general_ones() {
        for (n, (pattern, _)) in RULES.iter().enumerate() {
            let hidden = RULES[..n].iter().find(|(before, _)| {
                pattern.strip_prefix(before).is_some_and(|rest| rest.starts_with(['.', '_']))
            });
            // A family's rule may only be followed by names that are not of the family.
            assert!(hidden.is_none(), "{pattern} is hidden by {:?}", hidden.map(|(p, _)| p));
        }
    }

    #[test]
    fn every_setting_that_rules_name_exists() {
        let known = clew_config::redact_tree(&clew_wiring::Config::default()).unwrap();
        for (pattern, rule) in RULES {
            if let MigrationRule::Set { key, .. } = rule {
                let found = key.split('.').try_fold(&known, |tree, part| tree.get(part));
                assert!(found.is_some(), "{pattern}: there is no setting {key}");
            }
        }
    }

    #[test]
    fn values_are_converted_or_refused() {
        for (text, expected) in [("336h0m0s", "14d"), ("0", "0s"), ("1y2w", "379d"), ("1y", "365d")]
        {
            assert_eq!(duration(&json!(text)), Ok(json!(expected)));
        }
        assert_eq!(bytes(&json!("1.5e+07")), Ok(json!(15_000_000)));
        assert_eq!(boolean(&json!("on")), Ok(json!(true)));
        assert!(bytes(&json!("1.5")).is_err() && bytes(&json!("-1")).is_err());
        assert!(duration(&json!("1 moon")).is_err() && count(&json!("5000000000")).is_err());
    }
}
