//! Encodes responses in the format that the client accepts.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use clew_coordinator::MissingSources;
use http::{HeaderMap, HeaderValue, StatusCode, header};

use super::error::ApiError;

/// The header of a partial response. Its value says what is missing.
const PARTIAL_HEADER: &str = "x-clew-partial";

/// Maximum length of its value in bytes.
const PARTIAL_HEADER_BYTES_MAX: usize = 1_024;

/// The header with the sampling weight of a trace: the number of traces that it stands for.
const WEIGHT_HEADER: &str = "x-clew-weight";

const PROTOBUF: &str = "application/protobuf";
const JSON: &str = "application/json";

/// Whether the client asks for protobuf.
pub(crate) fn wants_protobuf(headers: &HeaderMap) -> bool {
    let mut accepted = headers.get_all(header::ACCEPT).iter();
    accepted.any(|value| value.to_str().is_ok_and(|text| text.contains(PROTOBUF)))
}

pub(crate) fn protobuf(body: impl Into<Body>) -> Response {
    let content_type = [(header::CONTENT_TYPE, PROTOBUF)];
    (StatusCode::OK, content_type, body.into()).into_response()
}

pub(crate) fn json(body: impl Into<Body>) -> Response {
    (StatusCode::OK, [(header::CONTENT_TYPE, JSON)], body.into()).into_response()
}

pub(crate) fn serialize_json(shape: &impl serde::Serialize) -> Result<Response, ApiError> {
    serde_json::to_vec(shape).map(json).map_err(|error| encoding_error(&error))
}

pub(crate) fn encoding_error(error: &dyn std::error::Error) -> ApiError {
    let message = format!("cannot encode the response: {error}");
    ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
}

/// Adds the header with a trace's sampling weight, unless that is 1.
pub(crate) fn with_weight_header(mut response: Response, weight: u64) -> Response {
    if weight > 1 {
        response.headers_mut().insert(WEIGHT_HEADER, HeaderValue::from(weight));
    }
    response
}

/// Marks a partial response: with a header, and with an extension for the
/// [policy](super::partial::PartialResponsePolicy) of its request.
pub(crate) fn with_partial_header(mut response: Response, missing: &MissingSources) -> Response {
    if let Some(message) = missing.message() {
        response.extensions_mut().insert(missing.clone());
        let plain = |c: char| if c.is_ascii_graphic() || c == ' ' { c } else { '?' };
        let text: String = message.chars().map(plain).take(PARTIAL_HEADER_BYTES_MAX).collect();
        if let Ok(value) = HeaderValue::try_from(text) {
            response.headers_mut().insert(PARTIAL_HEADER, value);
        }
    }
    response
}
