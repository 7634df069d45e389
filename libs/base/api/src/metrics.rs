//! TraceQL metrics. The server writes these responses as bytes, and its tests read them as these
//! types.

use serde::{Deserialize, Serialize};

use crate::stats::{ExplainedQuery, QueryStats};
use crate::{Double, Int64, KeyValue, PartialNotice};

/// Series over time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct MetricsRangeResponse {
    pub series: Vec<RangeSeries>,
    #[serde(default)]
    pub metrics: QueryStats,
    #[serde(flatten)]
    pub partial: PartialNotice,
    /// Set if `estimate` was given, and the values are estimates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimated: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explain: Option<ExplainedQuery>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct RangeSeries {
    pub labels: Vec<KeyValue>,
    pub samples: Vec<SeriesSample>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exemplars: Vec<SeriesExemplar>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct SeriesSample {
    pub timestamp_ms: Int64,
    pub value: Double,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct SeriesExemplar {
    pub labels: Vec<KeyValue>,
    pub value: Double,
    pub timestamp_ms: Int64,
}

/// One value for each series.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct MetricsInstantResponse {
    pub series: Vec<InstantSeries>,
    #[serde(default)]
    pub metrics: QueryStats,
    #[serde(flatten)]
    pub partial: PartialNotice,
    /// Set if `estimate` was given, and the values are estimates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimated: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explain: Option<ExplainedQuery>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct InstantSeries {
    pub labels: Vec<KeyValue>,
    pub value: Double,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<MetricsRangeResponse>();
    api.body::<MetricsInstantResponse>();
}
