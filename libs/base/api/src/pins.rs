//! `/api/pins`: the traces and incidents that are kept beyond retention.

use serde::{Deserialize, Serialize};

use crate::Uint64;

pub const PINS_PATH: &str = "/api/pins";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "lowercase")]
pub enum PinKind {
    Trace,
    Incident,
}

/// A trace or an incident that is kept beyond retention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct PinSummary {
    pub kind: PinKind,
    pub id: String,
    /// The root of the trace, or the verdict of the incident. Only the list of all pins has it.
    pub title: String,
    pub pinned_unix_nano: Uint64,
    /// The number of traces that it keeps.
    pub traces: u64,
    /// What it takes of the quota.
    pub bytes: u64,
}

/// Pins, the latest first, and the quota of their tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct PinList {
    pub pins: Vec<PinSummary>,
    /// The size of all pins of the tenant.
    pub used_bytes: u64,
    /// 0 if nothing can be pinned.
    pub quota_bytes: u64,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<PinList>();
}
