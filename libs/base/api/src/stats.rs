//! What a query read, and how it ran.

use serde::{Deserialize, Serialize};

use crate::Uint64;

/// How much a query read. Zeros are left out.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct QueryStats {
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub inspected_traces: u32,
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub total_blocks: u32,
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub completed_jobs: u32,
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub total_jobs: u32,
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub inspected_bytes: Uint64,
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub total_block_bytes: Uint64,
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub inspected_spans: Uint64,
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub backend_reads: Uint64,
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub backend_bytes: Uint64,
}

/// The plan of a query, and the cost of each step.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ExplainedQuery {
    /// The query as it was parsed.
    pub query: String,
    pub plan: Vec<String>,
    pub steps: Vec<ExplainedStep>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct ExplainedStep {
    pub step: String,
    /// The number of sources (heads or blocks) that were read.
    pub places: u64,
    pub candidates: u64,
    pub kept: u64,
    pub inspected_traces: u64,
    pub inspected_spans: u64,
    pub inspected_bytes: u64,
    pub reads: u64,
    pub read_bytes: u64,
    pub micros: u64,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<QueryStats>();
    api.body::<ExplainedQuery>();
}
