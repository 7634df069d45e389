//! Encodes responses for Tempo's clients: as JSON in the form that Grafana reads, and as protobuf
//! (`tempopb`).
//!
//! The JSON is protobuf-JSON, so 64-bit integers are strings, and zero values are left out. Zeros
//! are only kept in fields that Grafana's decoders require, which is also valid protobuf-JSON.

mod diff;
mod explain;
mod metrics;
mod raw_json;
mod search;
mod tags;
mod trace;
mod value;

pub(crate) use diff::{DiffSide, attribute_changes, diff_json, kind_name, status_name, value_json};
pub(crate) use explain::explain_query;
pub(crate) use metrics::{instant_json, range_json};
pub(crate) use search::{SearchJson, put_found_trace};
pub(crate) use tags::{INTRINSIC_NAMES, names_v1, names_v2, values_v1, values_v2};
pub(crate) use trace::{trace_v1_json, trace_v2_json, trace_v2_protobuf};

/// The status of a partial response.
const PARTIAL: &str = "PARTIAL";

/// Checks that the type which clients read has exactly the fields that an encoder wrote.
#[cfg(test)]
fn assert_reads_as<T: serde::Serialize + serde::de::DeserializeOwned>(json: &[u8]) {
    let typed: T = serde_json::from_slice(json).unwrap();
    let written: serde_json::Value = serde_json::from_slice(json).unwrap();
    assert_eq!(serde_json::to_value(typed).unwrap(), written);
}
