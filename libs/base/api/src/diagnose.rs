//! `GET /api/diagnose`: why requests are slow, or fail.

use serde::{Deserialize, Serialize};

use crate::changes::Release;
use crate::figure::LinkedCount;
use crate::{ApiQuery, ComparisonQuery, PartialNotice, ScopeLabels, ScopeQuery, SpanReference};

pub const DEFAULT_QUANTILE: f64 = 0.99;

/// Find out why requests are slow or fail
///
/// A range of more than six hours is compared in steps of several minutes.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct DiagnoseQuery {
    #[serde(flatten)]
    pub comparison: ComparisonQuery,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// Only calls of this service, and what they lead to.
    pub service: Option<String>,
    /// A TraceQL filter for the affected requests, instead of `service`.
    pub q: Option<String>,
    /// The name of an SLO, to explain its bad requests. `service` then selects among SLOs of this
    /// name.
    pub slo: Option<String>,
    /// By default, whatever got worse.
    pub about: Option<Symptom>,
    /// The quantile of the durations in `changed`: more than 0, and less than 1.
    #[cfg_attr(test, schemars(extend("default" = DEFAULT_QUANTILE)))]
    pub quantile: Option<f64>,
    /// If the time range has many spans, reads about a fifth as many traces for each cause. It may then
    /// miss an attribute that the affected requests share.
    pub quick: Option<bool>,
}

impl ApiQuery for DiagnoseQuery {
    const PATH: &str = "/api/diagnose";
    type Response = DiagnoseResponse;
}

/// What changed, and why.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct DiagnoseResponse {
    #[serde(default)]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    #[serde(default)]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: String,
    pub changed: RequestChange,
    /// The most harmful first, and those that are over last. Empty if nothing stands out.
    pub causes: Vec<CauseReport>,
    /// The number of lesser causes that `causes` has no room for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub causes_left_out: Option<usize>,
    /// The share of the change that the causes explain.
    pub explained: f64,
    /// The result as an engineer would say it, in at most 100 characters.
    #[serde(default)]
    pub headline: String,
    /// The result in one sentence, with its most telling details and a second fault.
    pub verdict: String,
    /// Where the change in `changed` is, if requests got slower or failed more often.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub breakdown: Option<ChangeBreakdown>,
    /// The one that `verdict` and `changed` are about, if there are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    /// What may have been meant, if the service, the scope or the tenant has no spans.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<String>,
    /// True if counts are estimates, because senders sample.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimated: Option<bool>,
    /// That of the first cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affected: Option<CauseImpact>,
    /// That of the first cause or, without causes, of all requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub series: Option<FigureSeries>,
    /// Only if all traffic has stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub silent_since: Option<String>,
    /// The latest markers from half an hour before `start` to `end`, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, ts(as = "Option<_>"))]
    pub markers: Vec<crate::markers::MarkerReport>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// Divides the added time or failures of requests among services. Unlike a cause, a share need not be
/// significant.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ChangeBreakdown {
    /// The largest first.
    pub services: Vec<ServiceShare>,
    /// The share that none of them has.
    pub unplaced: f64,
}

/// The share of a change that is in a service, or on the way to it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceShare {
    pub service: String,
    pub share: f64,
}

/// The symptom to explain.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum Symptom {
    /// Requests are slow.
    #[default]
    Latency,
    /// Requests fail.
    Errors,
    /// Requests no longer arrive.
    Traffic,
    /// Requests use more tokens of language models. Only a cause has this symptom.
    Tokens,
}

/// How requests changed. It has the pair of `from_` and `to_` that fits `about`, with null for a
/// time without requests.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct RequestChange {
    pub about: Symptom,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub since: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub until: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub from_ms: Option<Option<f64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub to_ms: Option<Option<f64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub from_rate: Option<Option<f64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub to_rate: Option<Option<f64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub from_per_minute: Option<Option<f64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub to_per_minute: Option<Option<f64>>,
    pub quantile: f64,
    pub requests: u64,
}

/// A cause with its evidence. One pair of `from_` and `to_` has the value before and now, where it
/// is worst.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct CauseReport {
    pub service: String,
    #[serde(flatten)]
    pub scope: ScopeLabels,
    pub kind: CauseKind,
    pub operation: String,
    /// The caller if calls are the problem, or the producer of a queue. Otherwise empty.
    pub caller: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub about: Option<Symptom>,
    #[serde(default)]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub since: String,
    #[serde(default)]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub until: String,
    /// True if it ended at `until`, before the end of the time range.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended: Option<bool>,
    /// Only in a diagnosis: true if a rule mutes it, or if it is a routine. Nobody is notified of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected: Option<bool>,
    /// This cause in at most 100 characters.
    #[serde(default)]
    pub headline: String,
    /// This cause and its evidence in one sentence.
    #[serde(default)]
    pub summary: String,
    /// Where to look for the reason, such as `its exporter and the collector`, if the evidence tells.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// For `wait`, the service whose calls are waited for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub callee: Option<String>,
    /// For `queue`, its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
    /// The mean time that the cause adds to a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ms_per_request: Option<f64>,
    /// The part of `ms_per_request` that belongs to no other cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exclusive_ms_per_request: Option<f64>,
    /// An estimate of the requests that were slower, failed, late or missing because of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_hit: Option<u64>,
    /// For `traffic`, true if the calls to the service still succeed, and only its spans are missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spans_missing: Option<bool>,
    /// For `error`, true if the service rejects requests: with a 4xx, or the like in gRPC, Connect or JSON-RPC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejected: Option<bool>,
    /// Set if the `from_` and `to_` figures are only those of the requests to this endpoint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The share of the total change.
    pub share: f64,
    /// The part of `share` that belongs to no other cause. Those of one `about` add up to at most
    /// 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exclusive_share: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affected: Option<CauseImpact>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub series: Option<FigureSeries>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_calls: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to_calls: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_share: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to_share: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_rate: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to_rate: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_per_minute: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to_per_minute: Option<f64>,
    /// The pair of `from_` and `to_` as text.
    pub change: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<Release>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exception: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    /// The message of the exception in a typical failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The innermost exception that `exception` wraps, with its message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub root_cause: Option<String>,
    /// Where that failure began: the top frame of the application, with its file and line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frame: Option<String>,
    /// Whether the calls are repeated after they have failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retried: Option<bool>,
    /// The duration after which the failed spans give up, if they time out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<f64>,
    /// The name of a span within the visit or call that has most of the added time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slow_span: Option<String>,
    /// The database query that has most of the added time, calls or failures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub statement: Option<String>,
    /// For `call`, true if the added time passes before the service starts on a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits_for_server: Option<bool>,
    pub only: Vec<DistinctiveValue>,
    /// Whether the first two values of `only` are needed together.
    #[serde(default)]
    pub combination: bool,
    /// TraceQL that finds the affected spans.
    #[serde(default)]
    pub query: String,
    /// These spans, from the second at which the cause began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spans: Option<LinkedCount>,
    /// The failed, rejected or slow requests whose share `headline` gives to this cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub harmed_requests: Option<LinkedCount>,
    #[serde(default)]
    pub examples: CauseExamples,
    pub slow_traces: Vec<String>,
    pub normal_traces: Vec<String>,
}

/// How a cause made requests slower, or fail.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum CauseKind {
    /// The service itself is slower.
    #[default]
    OwnTime,
    /// Calls take longer outside of the called service: in the network, in queues, or while waiting
    /// for a connection.
    Call,
    /// The service is called more often per visit of its caller.
    MoreCalls,
    /// A larger share of the requests is of an expensive kind.
    Mix,
    /// Failures start here, or far more requests are rejected than usual.
    Error,
    /// Messages wait in `queue` for the service, which consumes them.
    Queue,
    /// The service waits before its calls to `callee`, as with an exhausted pool.
    Wait,
    /// The service or one of its endpoints gets fewer requests, or has vanished.
    Traffic,
    /// A release uses far more tokens of language models for each request.
    MoreTokens,
}

impl CauseKind {
    pub const fn symptom(self) -> Symptom {
        match self {
            CauseKind::Error => Symptom::Errors,
            CauseKind::Traffic => Symptom::Traffic,
            CauseKind::MoreTokens => Symptom::Tokens,
            _ => Symptom::Latency,
        }
    }
}

/// The requests that suffer most from a cause, and a figure of theirs that moved.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct CauseImpact {
    /// The service in which they enter or, if no whole request shows the cause, the cause's
    /// service.
    pub service: String,
    /// Empty for all requests of the service.
    pub operation: String,
    pub figure: RequestMetric,
    pub unit: CauseUnit,
    pub from: f64,
    pub to: f64,
    /// Their number while the cause lasted, including those that went well.
    pub requests: u64,
    /// For `error_rate`, how many of them failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub failed: Option<u64>,
    /// The spans of which `to` is the figure. Absent if no query selects them, as in a sample.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub spans: Option<LinkedCount>,
    /// For a rate, those of them that failed or were rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub bad_spans: Option<LinkedCount>,
}

/// A number that describes requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum RequestMetric {
    P50,
    P90,
    P99,
    Mean,
    ErrorRate,
    /// The share of requests that got a 4xx, or the like in gRPC, Connect or JSON-RPC, and did not fail.
    RejectedRate,
    /// How long messages wait for their consumer.
    Lag,
    /// The number of requests per minute.
    PerMinute,
}

impl RequestMetric {
    pub const fn unit(self) -> CauseUnit {
        match self {
            RequestMetric::ErrorRate | RequestMetric::RejectedRate => CauseUnit::Rate,
            RequestMetric::PerMinute => CauseUnit::PerMinute,
            _ => CauseUnit::Ms,
        }
    }
}

/// The unit of a figure that has changed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum CauseUnit {
    /// Milliseconds per visit or call.
    #[default]
    Ms,
    /// Calls per visit of the caller.
    Calls,
    /// Share of the requests.
    Share,
    /// Share of the visits or calls that fail.
    Rate,
    /// Requests per minute.
    PerMinute,
    /// Tokens per request.
    Tokens,
}

/// A figure over time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct FigureSeries {
    pub figure: RequestMetric,
    pub unit: CauseUnit,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    pub step_seconds: u64,
    /// Null where there is no data.
    pub values: Vec<Option<f64>>,
    /// The normal value.
    pub baseline: f64,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub onset: Option<String>,
}

/// An attribute value that affected requests have, and others don't.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct DistinctiveValue {
    pub attribute: String,
    pub value: String,
    /// Its share of the affected requests, minus its share of the others.
    pub lift: f64,
    #[serde(default)]
    pub on: AttributeOwner,
    /// The service of the span that has it.
    #[serde(default)]
    pub service: String,
    /// Its share of the requests in the baseline. Absent unless that has changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_share: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to_share: Option<f64>,
    /// The affected spans that go with this value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spans: Option<LinkedCount>,
}

/// Which span of an affected request has an attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum AttributeOwner {
    /// The slow or failed span, or its resource.
    #[default]
    Span,
    /// The root span, or its resource.
    Request,
    /// Another span nearby, such as a look-up in a cache.
    Trace,
}

/// An affected and a normal request of the same kind, each with the span to look at.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct CauseExamples {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bad: Option<SpanReference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub normal: Option<SpanReference>,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<DiagnoseQuery>("diagnose", "Metrics");
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the fields of the first release that had this route.
    const OLDEST: &str = r#"{
        "changed": {
            "about": "latency", "since": "2026-01-01T02:00:00Z", "until": "2026-01-01T02:05:00Z",
            "from_ms": null, "to_ms": 400.0, "quantile": 0.99, "requests": 300
        },
        "causes": [{
            "service": "cart", "kind": "own_time", "operation": "add", "caller": "",
            "ms_per_request": 380.0, "share": 1.0, "from_ms": 20.0, "to_ms": 400.0,
            "change": "20 ms -> 400 ms", "slow_traces": ["a1"], "normal_traces": [],
            "only": [{"attribute": "span.pod", "value": "b", "lift": 0.9}]
        }],
        "explained": 1.0, "verdict": "cart itself got slower"
    }"#;

    #[test]
    fn a_number_that_an_older_server_lacks_is_unknown() {
        let response: DiagnoseResponse = serde_json::from_str(OLDEST).unwrap();
        assert_eq!((response.causes[0].share, response.causes[0].exclusive_share), (1.0, None));
    }

    #[test]
    fn a_missing_count_is_an_error() {
        let renamed = OLDEST.replace("requests", "calls");
        let error = serde_json::from_str::<DiagnoseResponse>(&renamed).unwrap_err().to_string();
        assert!(error.starts_with("missing field `requests`"), "{error}");
    }
}
