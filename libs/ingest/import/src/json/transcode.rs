//! Turns OTLP as JSON into protobuf, for the formats that are converted by way of it.

use bytes::Bytes;
use clew_model::ModelError;
use clew_model::otlp::json_to_protobuf;

use crate::collector::NO_SCAN_LIMITS;

pub(crate) fn transcode_request(json: &str) -> Result<Bytes, String> {
    json_to_protobuf(json.as_bytes(), &NO_SCAN_LIMITS).map(Bytes::from).map_err(describe_error)
}

/// Restores the leading zeros of a hexadecimal ID.
pub(crate) fn pad_id(id: &str, digits: usize) -> String {
    let is_hex = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_hex { format!("{id:0>digits$}") } else { id.to_owned() }
}

/// The message without its position, which is not that in the file.
pub(super) fn describe_error(error: ModelError) -> String {
    match error {
        ModelError::Json { message, .. } => message,
        other => other.to_string(),
    }
}
