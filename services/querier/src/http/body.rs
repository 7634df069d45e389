//! Receives the bodies of requests, and parses the documents in them.

use std::fmt::Display;
use std::io;
use std::sync::Arc;

use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use clew_config::yaml;
use clew_model::utf8;
use futures::stream::{self, StreamExt as _};
use http::StatusCode;
use serde_json::Value;

use super::error::ApiError;
use crate::state::QuerierState;

/// No route takes more. Each has its own limit, and refuses a larger body in its own format.
const RECEIVED_BYTES_MAX: usize = 2 << 20;

/// Maximum size of a document. The stored form is smaller, without comments and whitespace.
const BODY_BYTES_MAX: usize = 64 << 10;

/// Maximum memory of its parsed values. Only YAML aliases can make a body of that size need more.
const VALUE_BYTES_MAX: usize = 64 * BODY_BYTES_MAX;

/// A middleware that receives the body before its request is admitted, so that a slow client never
/// holds the permit of a query.
pub(crate) async fn receive_body(
    State(api): State<Arc<QuerierState>>,
    request: Request,
    next: Next,
) -> Response {
    if request.body().is_end_stream() {
        return next.run(request).await;
    }
    let ((head, body), timeout) = (request.into_parts(), api.config.query_timeout);
    match api.deps.clock.timeout(timeout.0, buffer_body(body)).await {
        Some(body) => next.run(Request::from_parts(head, body)).await,
        None => {
            let message = format!("the body of the request did not arrive within {timeout}");
            ApiError::new(StatusCode::REQUEST_TIMEOUT, message).into_response()
        }
    }
}

/// The same body in memory. If it is incomplete, it ends with an error.
async fn buffer_body(body: Body) -> Body {
    let (mut chunks, mut received) = (body.into_data_stream(), Vec::new());
    let error = loop {
        match chunks.next().await {
            None => return received.into(),
            Some(Ok(chunk)) => received.extend_from_slice(&chunk),
            Some(Err(error)) => break io::Error::other(error),
        }
        if received.len() > RECEIVED_BYTES_MAX {
            break io::Error::other("the body is too large");
        }
    };
    Body::from_stream(stream::iter([Ok(received), Err(error)]))
}

/// Parses the body as YAML or JSON with a single document. `what` begins the error for one that is
/// too large, such as `the SLO is`.
pub(crate) fn parse_document(body: &[u8], what: &str) -> Result<Value, ApiError> {
    if body.len() > BODY_BYTES_MAX {
        let message = format!("{what} too long: at most {BODY_BYTES_MAX} bytes");
        return Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, message));
    }
    let invalid = |error: &dyn Display| ApiError::bad_request(format!("invalid body: {error}"));
    let text = utf8::decode(body).map_err(|error| invalid(&error))?;
    // JSON is also valid YAML, but the YAML reader returns numbers as strings.
    if let Ok(value) = serde_json::from_str(&text) {
        return Ok(value);
    }
    let read = yaml::read_limited(&text, VALUE_BYTES_MAX).map_err(|error| invalid(&error))?;
    Ok(read.root.to_json())
}
