//! `GET /api/usage`: who sends how much, and whose instrumentation is broken.

use serde::{Deserialize, Serialize};

use crate::params::{LimitBounds, TimeRangeParams};
use crate::{ApiQuery, PartialNotice, ScopeLabels, ScopeQuery, SpanReference};

/// The length of each list in a response.
pub const USAGE_LIMIT: LimitBounds = LimitBounds { default: 100, max: 10_000 };

/// Show the spans, logs and bytes that services send, and their broken instrumentation
///
/// Bytes are those of the accepted spans and log records as uncompressed OTLP protobuf, after
/// redaction, with their resources and scopes each time that these were sent. The time range is widened
/// to whole minutes.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct UsageQuery {
    #[serde(flatten)]
    pub range: TimeRangeParams,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// Only this service. `<none>` selects the spans without one.
    pub service: Option<String>,
    /// The maximum length of each list.
    #[cfg_attr(test, schemars(range(min = 1, max = USAGE_LIMIT.max), extend("default" = USAGE_LIMIT.default)))]
    pub limit: Option<usize>,
    /// If the range has many spans, inspects only a small sample, and does not look for rare services.
    pub quick: Option<bool>,
}

impl ApiQuery for UsageQuery {
    const PATH: &str = "/api/usage";
    type Response = UsageResponse;
}

/// Services, operations and attributes are listed with the most bytes first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct UsageResponse {
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: String,
    /// Steps begin at multiples of this since 1970, so the range may cut the first and the last one.
    pub step_seconds: u32,
    pub spans: u64,
    pub logs: u64,
    /// About so many more records were dropped, for lack of a trace ID or for their severity.
    #[serde(default)]
    pub filtered_logs: u64,
    /// Of all services, including those beyond `limit`.
    #[serde(flatten)]
    pub volume: UsageVolume,
    pub stored: StoredUsage,
    /// Absent if there are no requests of a known kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests: Option<RequestUsage>,
    pub services: Vec<ServiceUsage>,
    pub services_total: usize,
    pub operations: Vec<OperationUsage>,
    pub attributes: Vec<AttributeUsage>,
    /// The first of each kind of fault come first, so that `limit` hides no kind.
    pub findings: Vec<InstrumentationFinding>,
    pub findings_total: usize,
    /// How many of the spans were read to find them.
    pub inspected_spans: u64,
    /// Set if more would be read without the parameter `quick`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quick: Option<bool>,
    /// What to try instead, if the service, the scope or the tenant has no spans at all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<String>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// The compressed bytes of blocks in the bucket. Spans that are not flushed yet have none.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct StoredUsage {
    /// Of all services and all times. Only this number is exact.
    pub total_bytes: u64,
    /// Of the selected services in the range, by their share of the received bytes.
    pub bytes: u64,
    /// What these services add in a day at the rate of the range, before sampling. Absent until the
    /// first flush.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_day: Option<u64>,
    /// Absent if spans never expire by age, for several tenants, or if the metastore does not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_seconds: Option<u64>,
    /// Where that growth levels off without sampling, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_at_retention: Option<u64>,
}

/// The requests to the endpoints of the selected services, including those that senders left out by sampling.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct RequestUsage {
    pub total: u64,
    /// Health checks and polling.
    pub background: u64,
}

/// Received bytes and their trend.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct UsageVolume {
    pub bytes: u64,
    /// Whether the bytes are an estimate. Those of attributes always are.
    pub estimated: bool,
    /// The bytes in each step.
    pub series: Vec<u64>,
    /// The bytes in a range of the same length just before, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous_bytes: Option<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ServiceUsage {
    pub service: String,
    #[serde(flatten)]
    pub scope: ScopeLabels,
    pub spans: u64,
    pub logs: u64,
    /// About so many more records were dropped, for lack of a trace ID or for their severity.
    #[serde(default)]
    pub filtered_logs: u64,
    #[serde(flatten)]
    pub volume: UsageVolume,
    /// The part of `bytes` that is the spans themselves, without their resources and scopes.
    pub span_bytes: u64,
    /// The part that is log records, with their resources and scopes.
    pub log_bytes: u64,
    /// An estimate of its part of `stored.bytes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<SuggestedRule>,
}

/// The spans of one name, without their resources, scopes and log records.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct OperationUsage {
    pub service: String,
    #[serde(flatten)]
    pub scope: ScopeLabels,
    /// With `*` for IDs.
    pub operation: String,
    pub spans: u64,
    #[serde(flatten)]
    pub volume: UsageVolume,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<SuggestedRule>,
}

/// The keys and values of one attribute.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct AttributeUsage {
    /// `resource`, `span`, `event`, `link` or `log`. The body of a log record is its `message`.
    pub scope: String,
    pub key: String,
    /// About how often it was sent.
    pub count: u64,
    #[serde(flatten)]
    pub volume: UsageVolume,
    /// Up to three services that each send at least a tenth of its bytes.
    pub services: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<SuggestedRule>,
}

/// A sampling or redaction rule.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct SuggestedRule {
    /// The list in the configuration to add it to.
    pub setting: String,
    pub text: String,
    /// A configuration with nothing but this rule.
    pub yaml: String,
    /// What the rule does.
    pub effect: String,
}

/// A fault in the instrumentation of a service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct InstrumentationFinding {
    pub service: String,
    #[serde(flatten)]
    pub scope: ScopeLabels,
    pub kind: InstrumentationFault,
    /// It names operations, libraries and attributes, but never their values.
    pub summary: String,
    pub remedy: String,
    /// The number of spans with the fault.
    pub spans: u64,
    /// Whether only a sample of the service's spans was read, so that there may be more.
    pub sampled: bool,
    pub example: SpanReference,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<SuggestedRule>,
}

/// From the most to the least urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum InstrumentationFault {
    Secret,
    MissingErrorStatus,
    SpanIdConflict,
    LostContext,
    MissingServerSpan,
    MissingParent,
    UnknownService,
    ClockSkew,
    IdsInNames,
    TracedTwice,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<UsageQuery>("getUsage", "Metrics");
}
