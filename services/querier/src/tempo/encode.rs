//! Encodes responses for Tempo's clients: as JSON in the form that Grafana reads, and as protobuf
//! (`tempopb`).
//!
//! The JSON is protobuf-JSON, so 64-bit integers are strings, and zero values are left out. Zeros
//! are only kept in fields that Grafana's decoders require, which is also valid protobuf-JSON.

mod diff;
mod explain;
mod metrics;
mod outline;
mod raw_json;
mod search;
mod tags;
mod trace;
mod value;

pub(crate) use diff::{DiffSide, attribute_changes, diff_json, value_json};
pub(crate) use explain::explanation_json;
pub(crate) use metrics::{instant_json, range_json};
pub(crate) use outline::outline_json;
pub(crate) use search::{SearchJson, put_found_trace};
pub(crate) use tags::{
    INTRINSIC_NAMES, TagNamesJson, TagNamesV2Json, TagValuesJson, TagValuesV2Json,
};
pub(crate) use trace::{trace_v1_json, trace_v2_json, trace_v2_protobuf};
pub(crate) use value::non_finite_name;

/// The status of a partial response.
pub(crate) const PARTIAL: &str = "PARTIAL";
