//! `GET /api/operation-tree`: where the requests to an endpoint spend their time.

use serde::{Deserialize, Serialize};

use crate::{ApiQuery, ComparisonQuery, PartialNotice, ScopeQuery};

/// The share of the requests that count as the slowest.
pub const SLOWEST_SHARE: f64 = 0.05;

/// Show where the requests to an endpoint spend their time
///
/// All figures are those of a sample of at most 200 traces from each period.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct OperationTreeQuery {
    #[serde(flatten)]
    pub comparison: ComparisonQuery,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// The service that handles the requests. `<none>` selects the spans without one.
    pub service: String,
    /// The name of its spans. By default, that of the requests which take most time in all.
    pub operation: Option<String>,
    /// Only the slowest 5 % of the requests of each period.
    pub slowest: Option<bool>,
    /// Whether to add the period of the same length before. A baseline implies this.
    pub compare: Option<bool>,
}

impl ApiQuery for OperationTreeQuery {
    const PATH: &str = "/api/operation-tree";
    type Response = OperationTreeResponse;
}

/// The operations of an endpoint.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct OperationTreeResponse {
    pub service: String,
    pub operation: String,
    pub sample: RequestSample,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub baseline: Option<RequestSample>,
    /// Depth first, and siblings in the order in which they usually start.
    pub nodes: Vec<OperationNode>,
    /// True if there were too many operations, so that the time of some counts for their parents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub truncated: Option<bool>,
    /// What may have been meant, if there are no such requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<String>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// The requests that were read from one period.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct RequestSample {
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: String,
    /// Their number.
    pub requests: u64,
    /// The number of all requests to the endpoint in the period.
    pub total_requests: u64,
    pub mean_ms: f64,
    /// The least duration of a request that counts among the slowest, if only those were read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_ms: Option<f64>,
}

/// The spans with the same service and name, below the same operations.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct OperationNode {
    /// 0 for the endpoint.
    pub depth: usize,
    pub service: String,
    /// `*` stands for IDs.
    pub operation: String,
    /// Where these spans call, if they do. Their own time is then spent on the way, or in a server
    /// that sends no spans.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub callee: Option<String>,
    #[serde(flatten)]
    pub figures: OperationFigures,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub baseline: Option<OperationFigures>,
}

/// Means over the requests of a sample.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct OperationFigures {
    pub calls_per_request: f64,
    /// The mean duration of one of these spans.
    pub mean_ms: f64,
    /// The share of these spans that failed.
    pub error_rate: f64,
    /// The time for which a request waits for these spans themselves, and not for those below.
    pub critical_ms: f64,
    /// The same as a share of the time of the requests. Those of all nodes add up to 1.
    pub critical_share: f64,
    /// Their share of the critical path together with the spans below them.
    pub subtree_share: f64,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<OperationTreeQuery>("getOperationTree", "Metrics");
}
