//! Documents in the bodies of requests.

use clew_config::yaml;
use http::StatusCode;
use serde_json::Value;

use super::error::ApiError;

/// Maximum size of a body. The stored form is smaller, without comments and whitespace.
const BODY_BYTES_MAX: usize = 64 << 10;

/// Maximum memory of its parsed values. Only YAML aliases can make a body of that size need more.
const VALUE_BYTES_MAX: usize = 64 * BODY_BYTES_MAX;

/// Parses the body as YAML or JSON with a single document. `what` begins the error for one that is
/// too large, such as `the SLO is`.
pub(crate) fn parse_document(body: &[u8], what: &str) -> Result<Value, ApiError> {
    if body.len() > BODY_BYTES_MAX {
        let message = format!("{what} too long: at most {BODY_BYTES_MAX} bytes");
        return Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, message));
    }
    // JSON is also valid YAML, but the YAML reader returns numbers as strings.
    if let Ok(value) = serde_json::from_slice(body) {
        return Ok(value);
    }
    let read = yaml::read_limited(body, VALUE_BYTES_MAX);
    let read = read.map_err(|error| ApiError::bad_request(format!("invalid body: {error}")))?;
    Ok(read.root.to_json())
}
