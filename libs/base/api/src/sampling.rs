//! `/api/sampling`: the rules by which a tenant's traces are downsampled with age.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::{NumberOrText, PartialNotice};

pub const FORECAST_PATH: &str = "/api/sampling/forecast";

/// The percentages of the stored bytes for which rules can be proposed.
pub const TARGET_PERCENTS: RangeInclusive<u32> = 1..=99;

/// The rules of a tenant, with the same keys as in the settings.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct SamplingRules {
    /// Each is `keep SHARE [after AGE] [when QUERY]`. The first that applies decides.
    pub rules: Vec<String>,
    /// The budget for rules with `keep some`, such as `50GiB`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_day: Option<NumberOrText>,
    /// Ignored in requests, so that a response can be edited and sent back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(extend("readOnly" = true)), ts(as = "Option<_>"))]
    pub warnings: Vec<String>,
}

/// What sampling rules would keep, judged by a uniform sample of the traces of a time range.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct SamplingForecast {
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: String,
    pub current: CurrentSamplingRules,
    /// The rules that were tried: the current, the given or the proposed ones.
    pub rules: Vec<String>,
    /// Whether they keep every trace with an error. This follows from the rules, not from the sample.
    pub keeps_failed_traces: bool,
    /// All spans of the range.
    pub spans: u64,
    pub sample: TraceCounts,
    /// One for each age at which the rules remove traces, ascending.
    pub stages: Vec<SamplingStage>,
    /// Up to ten services that lose the most spans of the sample.
    pub services: Vec<ServiceSpans>,
    /// About how many bytes the range has in the bucket now.
    pub stored_bytes: u64,
    /// About how many of them stay at the highest age.
    pub kept_bytes: u64,
    /// Absent if spans never expire by age, or if the metastore does not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_seconds: Option<u64>,
    /// An estimate of the bytes at which the bucket levels off without sampling, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_at_retention: Option<u64>,
    /// The same with these rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_bytes_at_retention: Option<u64>,
    pub warnings: Vec<String>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// The rules that apply to a tenant now.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct CurrentSamplingRules {
    pub source: SamplingRulesSource,
    pub rules: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_day: Option<NumberOrText>,
    /// For rules that were set by API: their version, for `If-Match`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
    /// For rules that were set by API: those in the settings, which apply again once they are removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overridden_rules: Option<Vec<String>>,
}

/// Rules that were set by API take the place of those in the settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum SamplingRulesSource {
    Api,
    Settings,
}

/// Some traces of a sample.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct TraceCounts {
    pub traces: u64,
    pub spans: u64,
    /// Of their spans and log records as uncompressed OTLP, without resources and scopes.
    pub bytes: u64,
    /// Those with a failed span.
    pub failed_traces: u64,
    /// Those that took longer than the 95th percentile of their endpoint.
    pub slow_traces: u64,
    /// Those of endpoints with fewer than ten traces in the sample.
    pub rare_traces: u64,
    /// Health checks and polling, which count as neither slow nor rare.
    pub background_traces: u64,
}

/// What stays from some age on.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct SamplingStage {
    pub after_seconds: u64,
    pub kept: TraceCounts,
    /// An estimate of the share of the bytes in the bucket, from 0 to 1.
    pub stored_share: f64,
}

/// The spans of a service in a sample.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ServiceSpans {
    pub service: String,
    pub spans: u64,
    /// Those that stay at the highest age.
    pub kept_spans: u64,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<SamplingRules>();
    api.body::<SamplingForecast>();
}
