//! Settings of the distributor, with their defaults and validation.

use clew_config::Secret;
use clew_model::TenantId;
use clew_model::logs::Severity;
use clew_model::otlp::ScanLimits;
use clew_model::otlp::request::VALUE_DEPTH_MAX;
use clew_redaction::{RedactionRuleError, RedactionRuleSet};
use clew_runtime::units::{ByteSize, HumanDuration};
use serde::{Deserialize, Serialize};

/// Maximum size of a body. Positions of spans in a body are 32 bits wide.
const BODY_BYTES_ALLOWED: u64 = u32::MAX as u64;

/// Settings of the distributor. Past a limit of a span, the span is rejected; past a limit of a
/// request, the request is refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DistributorConfig {
    /// Maximum size of a request body as sent.
    pub body_bytes_max: ByteSize,
    /// Maximum size of a request body after decompression.
    pub decompressed_bytes_max: ByteSize,
    /// How long a client may take to send a request body.
    pub body_timeout: HumanDuration,
    /// How long a request body may stall, or arrive too slowly to be complete within
    /// `body_timeout`.
    pub body_stall_max: HumanDuration,
    /// Approximate age at which connections are closed after their current requests, so that
    /// clients reconnect and also reach new distributors. 0: never.
    pub connection_age_max: HumanDuration,
    /// Maximum number of spans in a request.
    pub spans_max: usize,
    /// Maximum size of an encoded span.
    pub span_bytes_max: ByteSize,
    /// Maximum number of attributes of a span, resource or scope; also of events and of links of a
    /// span.
    pub span_parts_max: usize,
    /// How deeply attribute values may be nested. A plain value has depth 1.
    pub value_depth_max: u32,
    /// Maximum number of requests processed at the same time.
    pub requests_in_flight_max: usize,
    /// Maximum memory used by the requests processed at the same time.
    pub bytes_in_flight_max: ByteSize,
    /// How long a request should wait for earlier ones at most. New requests are refused while more
    /// bytes are in flight than were recently processed in this time.
    pub queue_wait_max: HumanDuration,
    /// Decompressed OTLP bytes per second that a tenant may send to this process. 0: no limit.
    /// `clew tenant limit` sets other limits for single tenants, here and below.
    pub tenant_rate_bytes: ByteSize,
    /// Decompressed OTLP bytes that a tenant may send at once, above its rate.
    pub tenant_burst_bytes: ByteSize,
    /// Spans per second that a tenant may send to this process. 0: no limit.
    pub tenant_rate_spans: u64,
    /// Spans that a tenant may send at once, above its rate.
    pub tenant_burst_spans: u64,
    /// Maximum uncompressed size of a batch of spans for one shard. Requests with more are split; a
    /// larger span is sent alone.
    pub batch_bytes_max: ByteSize,
    /// How long a small request may wait for concurrent ones of its tenant, so that they share
    /// batches. This makes many shards cheaper. A request that arrives alone never waits. 0:
    /// requests are not combined.
    pub linger_max: HumanDuration,
    /// How batches reach the replicas of their shards: `log` sends them there, and `bucket`
    /// [uploads them](../design/payloads.md), which saves the traffic between zones but delays
    /// acknowledgements by about 0.2 s. `auto` uses a remote bucket where that is cheaper. Use `log` if
    /// the bucket lives in one zone.
    pub payloads: PayloadMode,
    /// How long the shards may take to acknowledge a request.
    pub append_timeout: HumanDuration,
    /// How long to wait for the election of a leader if a shard has none. Counts towards
    /// `append_timeout`.
    pub leader_wait: HumanDuration,
    /// How long clients are told to wait before they retry after a temporary failure.
    pub retry_after: HumanDuration,
    /// Origins of web pages that may send spans: `*` for all, or origins such as
    /// `https://shop.example`, in which one `*` matches any text. Empty: none.
    pub cors_origins: Vec<String>,
    /// What is removed from spans before they are stored.
    pub redaction: RedactionConfig,
    /// The log records of traces.
    pub logs: LogsConfig,
}

/// How batches reach the replicas of their shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PayloadMode {
    /// Through a remote bucket, while that is cheaper and holds no sender back.
    Auto,
    /// In the entries of the logs.
    Log,
    /// Through the bucket, while that works.
    Bucket,
}

/// The log records of traces. They count towards none of the rates and none of the memory of spans.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LogsConfig {
    /// Whether OTLP [logs](../guides/logs.md) are accepted. Unset: they are in a new cluster. An
    /// [upgrade](../operations/upgrade.md#data-of-earlier-releases) never turns them on.
    #[serde(deserialize_with = "clew_config::deserialize_optional_bool")]
    pub enabled: Option<bool>,
    /// The lowest severity that is kept: `trace`, `debug`, `info`, `warn`, `error` or `fatal`.
    /// Records without a severity are always kept.
    pub severity_min: String,
    /// Decompressed bytes of logs per second that a tenant may send to this process. 0: no limit.
    pub tenant_rate_bytes: ByteSize,
    /// Decompressed bytes of logs that a tenant may send at once, above its rate.
    pub tenant_burst_bytes: ByteSize,
    /// Maximum memory used by requests with logs. One request may be a sixth as large.
    pub bytes_in_flight_max: ByteSize,
}

impl Default for LogsConfig {
    fn default() -> LogsConfig {
        LogsConfig {
            enabled: None,
            severity_min: "trace".to_owned(),
            tenant_rate_bytes: ByteSize::mebi(16),
            tenant_burst_bytes: ByteSize::mebi(64),
            bytes_in_flight_max: ByteSize::mebi(192),
        }
    }
}

impl LogsConfig {
    pub(crate) fn parse_severity_min(&self) -> Result<Severity, DistributorBuildError> {
        Severity::from_name(self.severity_min.as_bytes()).ok_or_else(|| {
            DistributorBuildError::Setting {
                key: "logs.severity_min",
                allowed: "use trace, debug, info, warn, error or fatal".to_owned(),
                given: self.severity_min.clone(),
            }
        })
    }

    /// Leaves room for the copies that translation, redaction and packing make of a request.
    pub(crate) fn request_bytes_max(&self) -> usize {
        self.bytes_in_flight_max.as_usize() / 6
    }

    fn validate(&self) -> Result<(), DistributorBuildError> {
        self.parse_severity_min()?;
        let (rate, burst) = (self.tenant_rate_bytes, self.tenant_burst_bytes);
        let allowed = "use 1 byte or more when logs.tenant_rate_bytes is set";
        check(rate.0 == 0 || burst.0 > 0, "logs.tenant_burst_bytes", &allowed, &burst)?;
        let memory = self.bytes_in_flight_max;
        check(
            memory >= ByteSize::mebi(48),
            "logs.bytes_in_flight_max",
            &"use 48MiB or more",
            &memory,
        )
    }
}

/// What is removed from spans before they are stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RedactionConfig {
    /// Replaces tokens, session cookies, and passwords in URLs and connection strings with `***`,
    /// as the rules `mask tokens` and `mask url-passwords` do.
    pub mask_secrets: bool,
    /// More rules that remove secrets and personal data from spans before they are stored, like
    /// `hash user.email` or `drop http.request.header.* for shop`. See
    /// [security](../operations/security.md#secrets-in-spans).
    pub rules: Vec<String>,
    /// YAML file with a list of more such rules. Changes take effect within seconds.
    pub file: String,
    /// Secret key of the hashes that rules like `hash user.email` store: a long random text, the
    /// same on every distributor.
    pub hash_key: Secret,
}

impl Default for RedactionConfig {
    fn default() -> RedactionConfig {
        RedactionConfig {
            mask_secrets: true,
            rules: Vec::new(),
            file: String::new(),
            hash_key: Secret::default(),
        }
    }
}

impl RedactionConfig {
    /// The tenants that have `rules` of their own.
    pub fn tenants(&self) -> Vec<TenantId> {
        let rules = RedactionRuleSet::parse(&self.rules, self.hash_key.reveal());
        rules.unwrap_or_default().tenants().cloned().collect()
    }

    fn validate(&self) -> Result<(), DistributorBuildError> {
        RedactionRuleSet::parse(&self.rules, self.hash_key.reveal())?;
        Ok(())
    }
}

impl Default for DistributorConfig {
    fn default() -> DistributorConfig {
        DistributorConfig {
            body_bytes_max: ByteSize::mebi(32),
            decompressed_bytes_max: ByteSize::mebi(64),
            body_timeout: HumanDuration::seconds(60),
            body_stall_max: HumanDuration::seconds(10),
            connection_age_max: HumanDuration::seconds(300),
            spans_max: 500_000,
            span_bytes_max: ByteSize::mebi(16),
            span_parts_max: 10_000,
            value_depth_max: 32,
            requests_in_flight_max: 2_000,
            bytes_in_flight_max: ByteSize::mebi(384),
            queue_wait_max: HumanDuration::seconds(2),
            tenant_rate_bytes: ByteSize(0),
            tenant_burst_bytes: ByteSize::mebi(64),
            tenant_rate_spans: 0,
            tenant_burst_spans: 100_000,
            batch_bytes_max: ByteSize::mebi(4),
            linger_max: HumanDuration::millis(200),
            payloads: PayloadMode::Auto,
            append_timeout: HumanDuration::seconds(10),
            leader_wait: HumanDuration::seconds(6),
            retry_after: HumanDuration::seconds(1),
            cors_origins: crate::http::cors::loopback_origins(),
            redaction: RedactionConfig::default(),
            logs: LogsConfig::default(),
        }
    }
}

/// Why a distributor cannot be built from its settings.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DistributorBuildError {
    /// A setting's value is not allowed.
    #[error("config key distributor.{key}: invalid value {given}: {allowed}")]
    Setting {
        /// The key below `distributor`.
        key: &'static str,
        allowed: String,
        given: String,
    },
    /// The rules for redaction are wrong.
    #[error("config key distributor.redaction.rules: {0}")]
    Redaction(#[from] RedactionRuleError),
    /// The file of rules cannot be used.
    #[error("{0}")]
    File(String),
}

impl DistributorConfig {
    /// Checks every setting.
    ///
    /// # Errors
    /// [`DistributorBuildError::Setting`] for the first one that is not allowed.
    pub fn validate(&self) -> Result<(), DistributorBuildError> {
        let body = |key, bytes: ByteSize| {
            let fits = (1..=BODY_BYTES_ALLOWED).contains(&bytes.0);
            check(fits, key, &"use 1 byte to 4GiB", &bytes)
        };
        body("body_bytes_max", self.body_bytes_max)?;
        body("decompressed_bytes_max", self.decompressed_bytes_max)?;
        body("span_bytes_max", self.span_bytes_max)?;
        body("batch_bytes_max", self.batch_bytes_max)?;
        let positive = |key, value: usize| check(value > 0, key, &"use 1 or more", &value);
        positive("spans_max", self.spans_max)?;
        positive("span_parts_max", self.span_parts_max)?;
        positive("requests_in_flight_max", self.requests_in_flight_max)?;
        let depth = self.value_depth_max;
        let allowed = format!("use 1 to {VALUE_DEPTH_MAX}");
        check((1..=VALUE_DEPTH_MAX).contains(&depth), "value_depth_max", &allowed, &depth)?;
        // Otherwise the largest allowed request could never be accepted, but would be told to
        // retry.
        let least = ByteSize(self.body_bytes_max.0 + 4 * self.decompressed_bytes_max.0);
        let (key, given) = ("bytes_in_flight_max", self.bytes_in_flight_max);
        let allowed = format!("use body_bytes_max + 4 * decompressed_bytes_max ({least})");
        check(given >= least, key, &format!("{allowed} or more"), &given)?;
        let limited = self.tenant_rate_bytes.0 > 0;
        let burst = self.tenant_burst_bytes;
        let allowed = "use 1 byte or more when tenant_rate_bytes is set";
        check(!limited || burst.0 > 0, "tenant_burst_bytes", &allowed, &burst)?;
        let (rate, burst) = (self.tenant_rate_spans, self.tenant_burst_spans);
        let allowed = "use 1 or more when tenant_rate_spans is set";
        check(rate == 0 || burst > 0, "tenant_burst_spans", &allowed, &burst)?;
        for (key, span) in [
            ("body_timeout", self.body_timeout),
            ("body_stall_max", self.body_stall_max),
            ("append_timeout", self.append_timeout),
            ("queue_wait_max", self.queue_wait_max),
            ("retry_after", self.retry_after),
        ] {
            check(!span.0.is_zero(), key, &"use more than 0s", &span)?;
        }
        self.redaction.validate()?;
        self.logs.validate()?;
        self.cors_origins.iter().try_for_each(|origin| {
            let fits = origin.is_ascii()
                && !origin.contains(|c: char| c.is_ascii_control() || c == ' ' || c == ',')
                && (origin == "*" || origin.contains("://"))
                && origin.matches('*').count() <= 1;
            check(fits, "cors_origins", &"use * or a form like https://*.example.com", origin)
        })
    }

    /// Maximum total size of the batches of one request, before compression.
    /// Resources are repeated for each shard, so one request could fill memory many times over.
    pub(crate) fn batches_bytes_max(&self) -> usize {
        self.decompressed_bytes_max.as_usize().saturating_mul(2)
    }

    /// `linger_max`, shortened so that most of `append_timeout` is left for the shards.
    pub(crate) fn linger_limit(&self) -> std::time::Duration {
        self.linger_max.0.min(self.append_timeout.0 / 10)
    }

    /// The limits of a request that its scan checks.
    pub(crate) fn scan_limits(&self) -> ScanLimits {
        ScanLimits {
            request_bytes_max: self.decompressed_bytes_max.as_usize(),
            span_bytes_max: self.span_bytes_max.as_usize(),
            attributes_max: self.span_parts_max,
            events_max: self.span_parts_max,
            links_max: self.span_parts_max,
            depth_max: self.value_depth_max,
        }
    }
}

fn check(
    fits: bool,
    key: &'static str,
    allowed: &dyn std::fmt::Display,
    given: &dyn std::fmt::Display,
) -> Result<(), DistributorBuildError> {
    let error = || DistributorBuildError::Setting {
        key,
        allowed: allowed.to_string(),
        given: given.to_string(),
    };
    if fits { Ok(()) } else { Err(error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(change: impl FnOnce(&mut DistributorConfig)) -> String {
        let mut config = DistributorConfig::default();
        change(&mut config);
        config.validate().unwrap_err().to_string()
    }

    #[test]
    fn the_defaults_are_allowed() {
        assert_eq!(DistributorConfig::default().validate(), Ok(()));
    }

    #[test]
    fn errors_name_the_key_the_value_and_what_is_allowed() {
        assert_eq!(
            refused(|config| config.value_depth_max = 65),
            "config key distributor.value_depth_max: invalid value 65: use 1 to 64"
        );
        assert_eq!(
            refused(|config| config.bytes_in_flight_max = ByteSize::mebi(287)),
            "config key distributor.bytes_in_flight_max: invalid value 287MiB: use body_bytes_max + \
             4 * decompressed_bytes_max (288MiB) or more"
        );
        for (key, message) in [
            ("body_bytes_max", refused(|config| config.body_bytes_max = ByteSize(0))),
            ("spans_max", refused(|config| config.spans_max = 0)),
            ("append_timeout", refused(|config| config.append_timeout = HumanDuration::seconds(0))),
            (
                "redaction.rules",
                refused(|config| config.redaction.rules = vec!["hash x".to_owned()]),
            ),
            ("cors_origins", refused(|config| config.cors_origins = vec!["a b".to_owned()])),
            ("cors_origins", refused(|config| config.cors_origins = vec!["*://*".to_owned()])),
            (
                "tenant_burst_bytes",
                refused(|config| {
                    config.tenant_rate_bytes = ByteSize(1);
                    config.tenant_burst_bytes = ByteSize(0);
                }),
            ),
            (
                "tenant_burst_spans",
                refused(|config| (config.tenant_rate_spans, config.tenant_burst_spans) = (1, 0)),
            ),
        ] {
            assert!(message.contains(&format!("distributor.{key}:")), "{message}");
        }
    }
}
