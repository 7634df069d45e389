//! `GET /api/errors`: what is failing.

use serde::{Deserialize, Serialize};

use crate::figure::LinkedCount;
use crate::mutes::MuteReport;
use crate::params::LimitBounds;
use crate::{ApiQuery, ComparisonQuery, PartialNotice, ScopeLabels, ScopeQuery, SpanReference};

/// The number of groups in a response.
pub const GROUPS_LIMIT: LimitBounds = LimitBounds { default: 100, max: 1_000 };

/// List failures, grouped by where they began
///
/// The time range and the baseline can each be up to 31 days long.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ErrorsQuery {
    #[serde(flatten)]
    pub comparison: ComparisonQuery,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// Only failures that began in this service.
    pub service: Option<String>,
    /// Only failed calls to this database, host or queue.
    pub peer: Option<String>,
    /// Only failures in traces that match this TraceQL filter.
    pub q: Option<String>,
    /// The maximum number of groups.
    #[cfg_attr(test, schemars(range(min = 1, max = GROUPS_LIMIT.max), extend("default" = GROUPS_LIMIT.default)))]
    pub limit: Option<usize>,
    /// Counts whole hours, which is much quicker for a long range.
    pub hourly: Option<bool>,
    /// Leaves out the versions and entry points of groups, which is quicker.
    pub brief: Option<bool>,
    /// Lists only the groups that are new or rising. The totals still count all.
    pub growing_only: Option<bool>,
}

impl ApiQuery for ErrorsQuery {
    const PATH: &str = "/api/errors";
    type Response = ErrorsResponse;
}

/// The failures within a time range.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ErrorsResponse {
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub baseline_start: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub baseline_end: String,
    pub step_seconds: u32,
    /// The failures in all groups, including those beyond `limit`.
    pub total: u64,
    pub groups_total: usize,
    /// Whether some counts are estimates, because not all failures could be read.
    pub sampled: bool,
    /// Whether counts use the weights of senders that sample.
    #[serde(default)]
    pub estimated: bool,
    /// What to try instead, if the service, the scope or the tenant has no spans at all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<String>,
    /// New and rising groups first, then the most frequent, then ordinary and muted ones.
    pub groups: Vec<ErrorGroupSummary>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// Failures that began in the same operation, with the same exception, frames and message.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ErrorGroupSummary {
    /// The same in every response.
    pub id: String,
    pub service: String,
    #[serde(flatten)]
    pub scope: ScopeLabels,
    pub operation: String,
    /// Empty if the spans have none.
    pub exception_type: String,
    /// The start of the message, with `*` for the parts that vary.
    pub message: String,
    /// The message of the first example, up to 1,000 characters.
    pub example_message: String,
    /// The top frames of the application, the innermost first.
    #[serde(default)]
    pub frames: Vec<String>,
    /// Whether the type and the message are unknown, because no span of the group could be read.
    #[serde(default)]
    pub unavailable: bool,
    pub count: u64,
    pub baseline_count: u64,
    /// Whether the counts of this group are estimates.
    pub sampled: bool,
    /// Not seen for a week or, if the request chose a baseline, not seen in that.
    pub new: bool,
    pub trend: ErrorTrend,
    /// The count in each step, from `start`.
    pub series: Vec<u64>,
    /// In the time range or the baseline.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub first_seen: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub last_seen: String,
    /// The ten most frequent.
    pub versions: Vec<VersionCount>,
    /// The ten most frequent endpoints of the requests that had the failures.
    pub entry_points: Vec<EntryPointCount>,
    /// The newest failures from up to three traces.
    pub examples: Vec<SpanReference>,
    /// TraceQL that finds the failed spans.
    pub query: String,
    /// Those of them that `count` has: in the time range, and not only passing a failure on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spans: Option<LinkedCount>,
    /// The server without spans that the failed call went to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// True for occasional rejections, such as 404s, that only the client takes for failures, and that are
    /// neither new nor rising.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ordinary: Option<bool>,
    /// The rule that mutes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mute: Option<MuteReport>,
}

/// How the frequency of a group has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum ErrorTrend {
    New,
    Rising,
    Steady,
    Falling,
    /// Not seen before the time range, but too few to tell whether it is new.
    Rare,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct VersionCount {
    pub version: String,
    pub count: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct EntryPointCount {
    pub service: String,
    #[serde(flatten)]
    pub scope: ScopeLabels,
    pub operation: String,
    pub count: u64,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<ErrorsQuery>("listErrors", "Metrics");
}
