//! `/api/slos`: service level objectives and their state.

use serde::{Deserialize, Serialize};

use crate::figure::format_percentage;
use crate::{ApiQuery, NumberOrText, PartialNotice, ScopeLabels, ScopeQuery};

/// Get the state of all SLOs
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct SlosQuery {
    #[serde(flatten)]
    pub scope: ScopeQuery,
}

impl ApiQuery for SlosQuery {
    const PATH: &str = "/api/slos";
    type Response = SlosResponse;
}

/// The SLOs from files and those set by API.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct SlosResponse {
    pub slos: Vec<SloReport>,
    #[serde(flatten)]
    pub partial: PartialNotice,
    /// Why SLOs cannot be read. Their last version stays in effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, ts(as = "Option<_>"))]
    pub warnings: Vec<String>,
}

/// The current state of an SLO.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct SloReport {
    pub name: String,
    pub service: String,
    #[serde(flatten)]
    pub scope: ScopeLabels,
    pub description: String,
    /// A ratio.
    pub target: f64,
    pub window_seconds: u64,
    /// Unix time of the earliest requests that count.
    #[cfg_attr(test, ts(optional = false))]
    pub since: Option<u64>,
    pub source: SloSource,
    pub good: u64,
    pub total: u64,
    #[cfg_attr(test, ts(optional = false))]
    pub sli: Option<f64>,
    /// The share of the error budget that is left, or below 0.
    pub budget_left: f64,
    pub health: SloHealth,
    pub page: bool,
    pub ticket: bool,
    /// Whether the requests have stopped.
    #[serde(default)]
    pub absent: bool,
    /// Whether requests are missing from the counts.
    #[serde(default)]
    pub incomplete: bool,
    pub windows: Vec<SloWindow>,
    pub query: SloFilters,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recorded_since: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backfilling: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub absent_since: Option<u64>,
    /// Only if it differs from the written one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effective_threshold_seconds: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub note: Option<Option<String>>,
}

/// How an SLO is doing: the first of these that applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum SloHealth {
    /// The alert with the severity `page` fires.
    BurnsFast,
    /// Its requests have stopped.
    Silent,
    /// The alert with the severity `ticket` fires.
    BurnsSlowly,
    /// The error budget is used up.
    Missed,
    /// Some requests could not be counted.
    Unknown,
    /// There was no request in its window.
    NoRequests,
    /// There was none in the last 30 minutes, which may be a usual pause.
    Idle,
    Fine,
}

/// Says how much of an error budget is left, given as a share that is negative if it is overspent.
pub fn describe_budget(left: f64, decimals: usize) -> String {
    match left {
        0.0.. => format!("{} % of the error budget is left", format_percentage(left, decimals)),
        -1.0.. => "the error budget is used up".to_owned(),
        _ => format!("the error budget is used up {:.1} times over", 1.0 - left),
    }
}

/// What the requests of an SLO are counted from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum SloSource {
    Rollups,
    Spans,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct SloWindow {
    /// `5m`, `30m`, `1h`, `2h`, `6h`, `1d`, `3d` or `30d`.
    pub window: String,
    pub good: u64,
    pub total: u64,
    pub burn_rate: f64,
}

/// TraceQL filters for all requests, the good ones, and the others.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct SloFilters {
    pub total: String,
    pub good: String,
    pub bad: String,
}

/// The body of `/api/slos/{name}`, with the same keys as in a file of SLOs.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct SloDefinition {
    /// If given, it must equal the name in the path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Counts only spans of this deployment environment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    /// `*` stands for any text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operation: Option<String>,
    /// A TraceQL filter that selects the requests instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// A TraceQL filter for the good requests. By default, those that did not fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub good: Option<String>,
    /// A TraceQL filter for the bad requests, instead of `good`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bad: Option<String>,
    /// The longest duration of a good request, such as `500ms`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub faster_than: Option<String>,
    /// The percentage of good requests. A number below 1 is a ratio.
    pub target: NumberOrText,
    /// A duration of up to `90d`; by default, `30d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window: Option<String>,
    /// No alert fires with fewer requests in its long window. By default, 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_min: Option<NumberOrText>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(extend("readOnly" = true)), ts(as = "Option<_>"))]
    pub warnings: Vec<String>,
}

/// Show how an SLO would have done lately, without saving it
///
/// The parameters are those of an SLO's definition. The preview covers seven days, or an hour if
/// rollups lack a field of the filter.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct SloPreviewQuery {
    /// The service whose server and consumer spans count.
    pub service: Option<String>,
    /// Its namespace.
    pub namespace: Option<String>,
    /// Counts only spans of this deployment environment.
    pub environment: Option<String>,
    /// The name of the spans. `*` stands for any text.
    pub operation: Option<String>,
    /// A TraceQL filter that selects the requests instead.
    pub filter: Option<String>,
    /// A TraceQL filter for the good requests. By default, those that did not fail.
    pub good: Option<String>,
    /// A TraceQL filter for the bad requests, instead of `good`.
    pub bad: Option<String>,
    /// The longest duration of a good request, such as `500ms`.
    pub faster_than: Option<String>,
    /// The percentage of good requests.
    pub target: String,
}

impl ApiQuery for SloPreviewQuery {
    const PATH: &str = "/api/slo-preview";
    type Response = SloPreview;
}

/// The requests of an SLO in each step. The last step is not over yet.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct SloPreview {
    /// A ratio.
    pub target: f64,
    /// The Unix time at which the first step begins.
    pub start: u64,
    pub step_seconds: u32,
    pub good: Vec<f64>,
    pub total: Vec<f64>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<SlosQuery>("listSlos", "SLOs");
    api.query::<SloPreviewQuery>("previewSlo", "SLOs");
    api.body::<SloDefinition>();
}
