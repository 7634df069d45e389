//! `GET /api/search`. The server writes these responses as bytes, and its tests read them as these
//! types.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::params::TimeRangeParams;
use crate::stats::{ExplainedQuery, QueryStats};
use crate::{ApiQuery, KeyValue, PartialNotice, Uint64};

/// The attribute of a span in a result that says where phrases matched its other attributes. It is for
/// programs that mark these places, and was never sent with the span.
pub const HIGHLIGHT_ATTRIBUTE: &str = "clew.highlight";

/// What the message of a search that ran out of time names as missing.
pub const UNSEARCHED_TRACES: &str = "older traces";

/// The traces that match a query.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct SearchResponse {
    pub traces: Vec<MatchedTrace>,
    #[serde(default)]
    pub metrics: QueryStats,
    /// Where the next page starts, if the request has `sort`, `order` or `cursor`, and more traces
    /// match. Also where a search that ran out of time goes on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
    /// If the search ran out of time: it has covered the traces that start after this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub searched_after_unix_nano: Option<Uint64>,
    #[serde(flatten)]
    pub partial: PartialNotice,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explain: Option<ExplainedQuery>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct MatchedTrace {
    /// Hexadecimal; leading zeros may be missing.
    #[serde(rename = "traceID")]
    pub trace_id: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[cfg_attr(test, ts(as = "Option<_>"))]
    pub root_service_name: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[cfg_attr(test, ts(as = "Option<_>"))]
    pub root_trace_name: String,
    pub start_time_unix_nano: Uint64,
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    #[cfg_attr(test, ts(as = "Option<_>"))]
    pub duration_ms: u32,
    /// The first of `spanSets`, for older clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub span_set: Option<MatchedSpanSet>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, ts(as = "Option<_>"))]
    pub span_sets: Vec<MatchedSpanSet>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(test, ts(as = "Option<_>"))]
    pub service_stats: BTreeMap<String, ServiceSpanCounts>,
    /// Only for sampled traces: how many traces this one stands for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct ServiceSpanCounts {
    pub span_count: u32,
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub error_count: u32,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct MatchedSpanSet {
    pub spans: Vec<MatchedSpan>,
    pub matched: u32,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attributes: Vec<KeyValue>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct MatchedSpan {
    #[serde(rename = "spanID")]
    pub span_id: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    pub start_time_unix_nano: Uint64,
    #[serde(default)]
    pub duration_nanos: Uint64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attributes: Vec<KeyValue>,
}

/// The event `error`, which ends the stream of a search that has failed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct SearchErrorEvent {
    /// An HTTP status code.
    pub status: u16,
    pub message: String,
}

/// Translate the search syntax to TraceQL
///
/// TraceQL is returned as it is, unchecked. The time range decides which attributes a key in `by (…)` or
/// `select(…)` stands for, and what is suggested.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct TranslateQuery {
    /// Words, phrases and conditions, such as `timeout service=cart -status=4xx`.
    pub q: Option<String>,
    #[serde(flatten)]
    pub range: TimeRangeParams,
    /// Whether to look for reasons why the search finds nothing.
    pub suggest: Option<bool>,
}

impl ApiQuery for TranslateQuery {
    const PATH: &str = "/api/search/translate";
    type Response = TranslateResponse;
}

/// What a text in the search syntax means.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct TranslateResponse {
    /// The whole text in TraceQL.
    pub query: String,
    /// The parts of the text that must all hold. Empty for TraceQL.
    pub clauses: Vec<SearchClause>,
    /// The stages after the clauses, from the `|` on, in TraceQL.
    pub stages: String,
    /// If the text is a single key, such as `service`: the field to group by or to select.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// Says what was left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// With `suggest`: the keys, services and environments that no span has, and similar ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggestions: Option<Vec<String>>,
    /// The trace that the text names, or may name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<PastedTrace>,
    /// If the text is the ID of a span, or may be one: its 16 hexadecimal digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub span_id: Option<String>,
}

/// A trace ID in a pasted text, such as a `traceparent`, a link or a line of a log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct PastedTrace {
    /// 32 hexadecimal digits.
    pub trace_id: String,
    /// The span that the text names along with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub span_id: Option<String>,
    /// False if it may just as well be another ID, such as that of a request.
    pub is_certain: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct SearchClause {
    /// As it was written. Alternatives get parentheses, so that clauses can be joined with spaces.
    pub text: String,
    /// In TraceQL, as an operand of `&&`.
    pub expression: String,
    /// For `key=value`: its most likely reading.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub condition: Option<SearchCondition>,
}

/// The parts of a comparison in TraceQL.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct SearchCondition {
    pub field: String,
    pub operator: String,
    pub value: String,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<SearchResponse>();
    api.body::<SearchErrorEvent>();
    api.query::<TranslateQuery>("translateSearch", "Search");
}
