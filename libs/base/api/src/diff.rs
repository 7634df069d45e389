//! `POST /api/v2/traces/diff`: what changed from one trace to another, in Tempo's format.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::NumberOrText;

/// The only supported format.
pub const PATCH_FORMAT: &str = "trace-patch-v0";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct DiffRequest {
    pub base: DiffTarget,
    pub compare: DiffTarget,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("const" = PATCH_FORMAT)))]
    pub format: Option<String>,
}

/// A trace. The time range is validated, and otherwise ignored.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct DiffTarget {
    pub trace_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<NumberOrText>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<NumberOrText>,
}

/// The changes that turn `base` into `compare`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct TracePatch {
    #[cfg_attr(test, schemars(extend("const" = PATCH_FORMAT)))]
    pub version: String,
    pub base: PatchTrace,
    pub compare: PatchTrace,
    pub modified: Vec<ModifiedSpan>,
    pub added: Vec<AddedOrRemovedSpan>,
    pub removed: Vec<AddedOrRemovedSpan>,
    pub stats: PatchStats,
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct PatchTrace {
    pub trace_id: String,
    pub span_count: usize,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct PatchStats {
    pub span_count_a: usize,
    pub span_count_b: usize,
    pub matched_spans: usize,
    pub modified_spans: usize,
    pub added_spans: usize,
    pub removed_spans: usize,
    pub field_changes: usize,
    pub attribute_changes: usize,
    pub event_changes: usize,
    pub truncated: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct PatchSpan {
    /// The position of each ancestor and of the span among its siblings.
    pub path: Vec<usize>,
    pub service: String,
    pub name: String,
    pub kind: String,
    /// Only for added and removed spans.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration_nanos: Option<u64>,
    /// Only for added and removed spans.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
}

/// What a change applies to.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct PatchTarget {
    #[serde(rename = "type")]
    pub kind: PatchTargetKind,
    /// For a removed span.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<Vec<usize>>,
    /// For an added span.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent_path: Option<Vec<usize>>,
    /// For an added span, its position among its siblings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<usize>,
    /// For a field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// For an attribute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    /// For an attribute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum PatchTargetKind {
    #[default]
    Span,
    Field,
    Attribute,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct PatchChange {
    pub op: PatchOperation,
    pub target: PatchTarget,
    #[cfg_attr(test, ts(type = "unknown"))]
    pub before: Value,
    #[cfg_attr(test, ts(type = "unknown"))]
    pub after: Value,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum PatchOperation {
    Add,
    Remove,
    Modify,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ModifiedSpan {
    pub span: PatchSpan,
    pub changes: Vec<PatchChange>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct AddedOrRemovedSpan {
    pub target: PatchTarget,
    pub span: PatchSpan,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<DiffRequest>();
    api.body::<TracePatch>();
}
