//! `/api/deletions` and `/api/tenant`: deleting traces, series and tenants.

use serde::{Deserialize, Serialize};

use crate::params::TimeRangeParams;
use crate::{ScopeQuery, Uint64};

/// The parameters of a deletion, which is of traces or of series.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub enum DeletionForm {
    /// Either by their IDs, or by TraceQL with an optional scope, `start` and `end`.
    Traces {
        #[serde(rename = "traceID")]
        trace_ids: Vec<String>,
        q: Option<String>,
        #[serde(flatten)]
        scope: ScopeQuery,
        #[serde(flatten)]
        range: TimeRangeParams,
        dry_run: bool,
    },
    /// By the names of spans, services, namespaces or servers.
    Series { series: Vec<String>, with_traces: bool, dry_run: bool },
}

/// What was deleted or, in a dry run, would be.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct DeletionResponse {
    pub dry_run: bool,
    pub traces: u64,
    /// Whether more traces match than `traces` says.
    pub more: bool,
    /// Some of the traces.
    #[serde(rename = "traceIDs")]
    pub trace_ids: Vec<String>,
    /// The IDs of the deletions that were recorded.
    pub deletions: Vec<u64>,
    /// Only in a dry run for `series`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub series: Option<u64>,
    /// Whether there may be more series.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub more_series: Option<bool>,
    /// The sampling rules, mute rules and documents that still contain a deleted value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, ts(as = "Option<_>"))]
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct DeletionList {
    pub deletions: Vec<DeletionStatus>,
}

/// A pending or finished deletion.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct DeletionStatus {
    pub id: u64,
    /// The query with `?` in place of its values.
    pub query: String,
    pub whole_tenant: bool,
    pub traces_named: u64,
    /// 0 unless it deletes series.
    #[serde(default)]
    pub series_names: u64,
    pub requested_unix_nano: Uint64,
    pub done: bool,
    pub done_unix_nano: Uint64,
    pub traces_removed: u64,
    pub spans_removed: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct TenantDeletion {
    pub tenant: String,
    pub deletions: Vec<u64>,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<DeletionResponse>();
    api.body::<DeletionList>();
    api.body::<TenantDeletion>();
}
