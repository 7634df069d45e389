//! `GET /api/changes`: releases, and what appeared or vanished.

use serde::{Deserialize, Serialize};

use crate::figure::LinkedCount;
use crate::llm_usage::VersionUsage;
use crate::{ApiQuery, ComparisonQuery, PartialNotice, ScopeLabels, ScopeQuery};

/// List releases, and what appeared or vanished
///
/// The time range and the baseline can each be up to 31 days long.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ChangesQuery {
    #[serde(flatten)]
    pub comparison: ComparisonQuery,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// Only this service, and its dependencies in both directions.
    pub service: Option<String>,
    /// Leaves the other lists empty, which is much quicker.
    pub releases_only: Option<bool>,
    /// Compares whole hours, which is much quicker for a long range.
    pub hourly: Option<bool>,
}

impl ApiQuery for ChangesQuery {
    const PATH: &str = "/api/changes";
    type Response = ChangesResponse;
}

/// The changes within a time range. Each `_total` is the length of a list before it was cut.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ChangesResponse {
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub baseline_start: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub baseline_end: String,
    pub step_seconds: u32,
    /// The newest first. One that began before the range is listed while it is a canary, or is worse.
    #[cfg_attr(test, schemars(length(max = 100)))]
    pub releases: Vec<ComparedRelease>,
    pub releases_total: usize,
    #[cfg_attr(test, schemars(length(max = 200)))]
    pub services: Vec<PresenceEvent>,
    pub services_total: usize,
    #[cfg_attr(test, schemars(length(max = 200)))]
    pub dependencies: Vec<PresenceEvent>,
    pub dependencies_total: usize,
    #[cfg_attr(test, schemars(length(max = 200)))]
    pub operations: Vec<PresenceEvent>,
    pub operations_total: usize,
    /// Whether some figures are extrapolated from sampling weights.
    #[serde(default)]
    pub estimated: bool,
    /// Set if the service, namespace, environment or tenant has no spans: what may have been meant.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub suggestion: Option<String>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// A version that began to get traffic.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct Release {
    pub service: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub namespace: Option<String>,
    /// Empty if the spans name none.
    pub environment: String,
    pub version: String,
    /// The version that it replaced. Empty if the spans had no version before.
    pub previous_version: String,
    /// The attribute with the version, in TraceQL syntax.
    pub attribute: String,
    /// Whether the version was seen before the previous one.
    pub rollback: bool,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub since: String,
}

impl Release {
    pub fn scope(&self) -> ScopeLabels {
        ScopeLabels::new(self.namespace.as_deref().unwrap_or_default(), &self.environment)
    }
}

/// A release, with the new version compared to the old one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ComparedRelease {
    #[serde(flatten)]
    pub release: Release,
    /// Its share of the latest traffic of the service in this environment.
    pub share: f64,
    /// Its share in each step from `start`. Null without traffic.
    pub series: Vec<Option<f64>>,
    pub verdict: ReleaseVerdict,
    /// The verdict in words, such as `no clear difference`.
    #[serde(default)]
    pub verdict_text: String,
    /// Those that differ first, then the busiest.
    #[cfg_attr(test, schemars(length(max = 50)))]
    pub operations: Vec<ComparedOperation>,
    pub operations_total: usize,
    /// Only if the new version calls language models.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub llm_usage: Option<ComparedUsage>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ComparedUsage {
    pub old: VersionUsage,
    pub new: VersionUsage,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ComparedOperation {
    pub operation: String,
    pub verdict: ReleaseVerdict,
    pub old: VersionStats,
    pub new: VersionStats,
    /// The requests of the new version. Absent if it had none, or if no query can find them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub spans: Option<LinkedCount>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum ReleaseVerdict {
    MoreErrors,
    Slower,
    MoreTokens,
    FewerErrors,
    Faster,
    Same,
    TooFewRequests,
}

impl ReleaseVerdict {
    pub const fn is_worse(self) -> bool {
        matches!(self, Self::MoreErrors | Self::Slower | Self::MoreTokens)
    }

    /// The words for it, on pages and on the command line.
    pub const fn text(self) -> &'static str {
        match self {
            ReleaseVerdict::MoreErrors => "more errors",
            ReleaseVerdict::Slower => "slower",
            ReleaseVerdict::MoreTokens => "far more tokens",
            ReleaseVerdict::FewerErrors => "fewer errors",
            ReleaseVerdict::Faster => "faster",
            ReleaseVerdict::Same => "no clear difference",
            ReleaseVerdict::TooFewRequests => "too few requests to compare",
        }
    }
}

/// The requests that one version handled.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct VersionStats {
    pub requests: u64,
    pub errors: u64,
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
}

/// A service, dependency or operation that appeared or vanished. The busiest come first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct PresenceEvent {
    /// Only for dependencies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caller: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caller_namespace: Option<String>,
    pub service: String,
    #[serde(flatten)]
    pub scope: ScopeLabels,
    /// Only for operations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operation: Option<String>,
    pub change: PresenceTransition,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub at: String,
    /// Its rate while it was there.
    pub per_minute: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum PresenceTransition {
    Appeared,
    Vanished,
}

/// Check whether a version is worse than another
///
/// It compares the errors and the latency of each operation that both versions have served: at the
/// same time if they run side by side, and otherwise one after the other.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ReleaseCheckQuery {
    /// The name of the service.
    pub service: String,
    /// The version to check. It must have requests in the time range.
    pub version: String,
    /// The version to compare with; by default, the one that it has replaced, or else the busiest other one.
    pub against: Option<String>,
    /// To pass, both versions need so many requests to the same operations. By default, 100.
    pub requests_min: Option<u64>,
    #[serde(flatten)]
    pub comparison: ComparisonQuery,
    #[serde(flatten)]
    pub scope: ScopeQuery,
}

impl ApiQuery for ReleaseCheckQuery {
    const PATH: &str = "/api/release-check";
    type Response = ReleaseCheck;
}

/// The verdict on a version.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ReleaseCheck {
    pub result: ReleaseCheckResult,
    /// Why, in one sentence.
    pub reason: String,
    /// One for each environment and namespace in which the version runs.
    pub releases: Vec<ComparedRelease>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum ReleaseCheckResult {
    /// It has more errors, is slower, or uses far more tokens.
    Failed,
    /// There are too few requests, or some could not be read.
    Unknown,
    Passed,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<ReleaseCheckQuery>("checkRelease", "Metrics");
    api.query::<ChangesQuery>("listChanges", "Metrics");
}
