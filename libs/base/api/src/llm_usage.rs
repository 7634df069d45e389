//! `GET /api/llm-usage`: the tokens and the cost of calls to language models.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::params::TimeRangeParams;
use crate::{ApiQuery, PartialNotice, ScopeQuery};

/// Count the tokens and the cost of calls to language models
///
/// Each call counts once, however many spans report it.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct LlmUsageQuery {
    #[serde(flatten)]
    pub range: TimeRangeParams,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// Only the calls that this service makes, passes on or leads to.
    pub service: Option<String>,
    /// Only the calls in this trace. It needs no time range.
    pub trace_id: Option<String>,
    /// Only the calls at or below the spans that match this TraceQL filter.
    pub q: Option<String>,
    /// Up to five keys or fields, with commas, such as `model,customer.id`. By default, `model`.
    pub by: Option<String>,
}

impl ApiQuery for LlmUsageQuery {
    const PATH: &str = "/api/llm-usage";
    type Response = LlmUsageResponse;
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct LlmUsageResponse {
    /// The fields of the groups, in TraceQL.
    pub by: Vec<String>,
    pub total: LlmUsage,
    /// Those with the most tokens first.
    #[cfg_attr(test, schemars(length(max = 1000)))]
    pub groups: Vec<LlmUsageGroup>,
    /// The length of `groups` before it was cut.
    pub groups_total: usize,
    /// TraceQL that finds one span for each call.
    pub query: String,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct LlmUsageGroup {
    /// One for each field in `by`. Null where the calls have none.
    pub values: Vec<Option<String>>,
    #[serde(flatten)]
    pub usage: LlmUsage,
}

/// What some calls to language models have used.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct LlmUsage {
    pub calls: u64,
    pub input_tokens: u64,
    pub output_tokens: u64,
    /// Both together, and those of calls that only report a total.
    pub tokens: u64,
    /// The sum of what the senders report, in their currency. Null if no call has a cost.
    pub cost: Option<f64>,
    pub calls_without_cost: u64,
}

/// What a version has used, in up to an hour of the time in which it is compared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct VersionUsage {
    #[serde(flatten)]
    pub usage: LlmUsage,
    /// The number of requests that called a model. If there are none, the number of calls.
    pub requests: u64,
    /// The tokens of its largest call.
    pub call_tokens_max: u64,
}

impl VersionUsage {
    pub fn tokens_per_request(&self) -> f64 {
        self.usage.tokens as f64 / self.requests.max(1) as f64
    }
}

impl fmt::Display for LlmUsage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LlmUsage { calls, input_tokens, output_tokens, cost, calls_without_cost, .. } = self;
        write!(f, "{calls} calls, {input_tokens} input and {output_tokens} output tokens")?;
        match (cost, calls_without_cost) {
            (None, _) => write!(f, ", no cost reported"),
            (Some(cost), 0) => write!(f, ", cost {cost:.6}"),
            (Some(cost), lacking) => {
                write!(f, ", cost {cost:.6} (calls without cost: {lacking})")
            }
        }
    }
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<LlmUsageQuery>("getLlmUsage", "Metrics");
}
