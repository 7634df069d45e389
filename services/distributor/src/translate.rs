//! Requests in other protocols than OTLP. After decompression, they are translated to OTLP, and
//! then take the same path: the same limits, redaction and metrics.

use std::sync::Arc;

use axum::body::Body;
use http::{Request, Response, StatusCode};

use crate::context::IngestContext;
use crate::error::PushError;
use crate::http::{error_response, receive, text_response};
use crate::push::BodyFormat;
use crate::response;
use crate::translator::SpanTranslator;

/// Handles an HTTP request, or refuses it if it has no translator. Success is a 202, whose text
/// tells about rejected spans; errors are plain text, too.
pub(crate) async fn accept_http(
    ingest: &Arc<IngestContext>,
    request: Request<Body>,
    translator: Result<SpanTranslator, PushError>,
) -> Response<Body> {
    let protocol = translator.as_ref().map_or("http", |translator| translator.protocol);
    let format = translator.map(BodyFormat::Translated);
    receive(ingest, request, protocol, format, |result| match result {
        Ok(outcome) => text_response(StatusCode::ACCEPTED, response::message(outcome)),
        Err(refusal) => error_response(None, refusal),
    })
    .await
}
