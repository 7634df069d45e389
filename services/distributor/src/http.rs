//! OTLP/HTTP: exports in protobuf or JSON, with the response in the encoding of the request.

pub(crate) mod cors;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use clew_model::logs::FILTERED_RECORDS_HEADER;
use clew_model::otlp::Signal;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};

use crate::body::IncomingBody;
use crate::content_encoding::ContentEncoding;
use crate::context::IngestContext;
use crate::error::{PushError, shorten};
use crate::push::{BodyFormat, PushOutcome};
use crate::receive::IncomingRequest;
use crate::response;
use crate::translator::SpanTranslator;

/// The longest content type shown to the client, in bytes.
const TYPE_BYTES_MAX: usize = 128;

/// Handles a POST to [`Signal::path`].
pub(crate) async fn export(
    signal: Signal,
    State(ingest): State<Arc<IngestContext>>,
    request: Request<Body>,
) -> Response<Body> {
    let format = parse_content_type(signal, request.headers());
    let known = format.as_ref().ok().copied();
    let protocol = match known {
        _ if signal == Signal::Logs => "http_logs",
        Some(BodyFormat::Json(_)) => "http_json",
        Some(_) => "http_protobuf",
        None => "http",
    };
    receive(&ingest, request, protocol, format, |result| match result {
        Ok(outcome) => success(known, outcome),
        Err(refusal) => error_response(known, refusal),
    })
    .await
}

/// Handles a request in another protocol than OTLP, or refuses it if it has no translator. Success
/// is a 202, whose text tells about rejected spans; errors are plain text, too.
pub(crate) async fn accept_translated(
    ingest: &Arc<IngestContext>,
    request: Request<Body>,
    translator: Result<SpanTranslator, PushError>,
) -> Response<Body> {
    let protocol = translator.as_ref().map_or("http", |translator| translator.protocol);
    let format = translator.map(BodyFormat::Translated);
    receive(ingest, request, protocol, format, |result| match result {
        Ok(outcome) => {
            let line = response::message(outcome).map(|message| message + "\n");
            respond(StatusCode::ACCEPTED, TEXT, line.unwrap_or_default().into())
        }
        Err(refusal) => error_response(None, refusal),
    })
    .await
}

/// Ingests the body of a request, unless `format` is a refusal, and counts the request.
async fn receive(
    ingest: &Arc<IngestContext>,
    request: Request<Body>,
    protocol: &str,
    format: Result<BodyFormat, PushError>,
    build_response: impl FnOnce(&Result<PushOutcome, PushError>) -> Response<Body>,
) -> Response<Body> {
    let started = ingest.deps.clock.monotonic();
    let (head, body) = request.into_parts();
    let mut upload = IncomingBody::new(&head, body);
    let response = build_response(&match format {
        Ok(format) => {
            let request = IncomingRequest {
                head: &head,
                upload: &mut upload,
                format,
                coding: parse_content_encoding(&head.headers),
                deadline: None,
                framing_bytes: 0,
                unframe: |body, coding| Ok((coding, body)),
            };
            request.accept(ingest).await
        }
        Err(refusal) => {
            ingest.metrics.record_refused(None, refusal.reason());
            Err(refusal)
        }
    });
    upload.drain(&ingest.deps.clock).await;
    let elapsed = ingest.deps.clock.monotonic() - started;
    ingest.metrics.record_request(protocol, response.status().as_str(), elapsed);
    response
}

/// Whether the content type is one of `known`; parameters such as a charset do not matter.
pub(crate) fn has_media_type(headers: &HeaderMap, known: &[&str]) -> bool {
    let media_type = content_type(headers).split(';').next().unwrap_or_default().trim();
    known.iter().any(|known| media_type.eq_ignore_ascii_case(known))
}

/// The content type, as it is shown to the client.
pub(crate) fn quote_content_type(headers: &HeaderMap) -> String {
    shorten(content_type(headers).to_owned(), TYPE_BYTES_MAX)
}

fn content_type(headers: &HeaderMap) -> &str {
    headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or("none")
}

/// The format that the content type names.
pub(crate) fn parse_content_type(
    signal: Signal,
    headers: &HeaderMap,
) -> Result<BodyFormat, PushError> {
    if has_media_type(headers, &["application/x-protobuf", "application/protobuf"]) {
        Ok(BodyFormat::Protobuf(signal))
    } else if has_media_type(
        headers,
        &["application/json", "application/x-ndjson", "application/jsonl"],
    ) {
        Ok(BodyFormat::Json(signal))
    } else {
        Err(PushError::UnknownType(quote_content_type(headers)))
    }
}

fn parse_content_encoding(headers: &HeaderMap) -> Result<ContentEncoding, PushError> {
    let mut codings = headers.get_all(CONTENT_ENCODING).iter().map(HeaderValue::as_bytes);
    match (codings.next(), codings.next()) {
        (None, _) => Ok(ContentEncoding::Identity),
        (Some(name), None) => ContentEncoding::from_name(name),
        // The same as a list in one header, which is not a valid name either.
        (Some(name), Some(more)) => ContentEncoding::from_name(&[name, more].join(&b", "[..])),
    }
}

fn success(format: Option<BodyFormat>, outcome: &PushOutcome) -> Response<Body> {
    let (content_type, body) = match format {
        Some(BodyFormat::Json(_)) => (JSON, response::success_json(outcome).to_string().into()),
        _ => (PROTOBUF, response::success_protobuf(outcome)),
    };
    let mut response = respond(StatusCode::OK, content_type, body);
    if !outcome.filtered.is_empty() {
        response.headers_mut().insert(FILTERED_RECORDS_HEADER, outcome.filtered.total().into());
    }
    response
}

/// A refusal in the encoding of the request, or as plain text where that is not known.
pub(crate) fn error_response(format: Option<BodyFormat>, refusal: &PushError) -> Response<Body> {
    let (content_type, body) = match format {
        Some(BodyFormat::Protobuf(_)) => (PROTOBUF, response::status_protobuf(refusal)),
        Some(BodyFormat::Json(_)) => (JSON, response::status_json(refusal).to_string().into()),
        Some(BodyFormat::Translated(_)) | None => (TEXT, format!("{}\n", refusal.message()).into()),
    };
    with_hints(respond(refusal.http_status(), content_type, body), refusal)
}

const PROTOBUF: HeaderValue = HeaderValue::from_static("application/x-protobuf");
const JSON: HeaderValue = HeaderValue::from_static("application/json");
const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

fn respond(status: StatusCode, content_type: HeaderValue, body: Vec<u8>) -> Response<Body> {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

fn with_hints(mut response: Response<Body>, refusal: &PushError) -> Response<Body> {
    let headers = response.headers_mut();
    if let Some(delay) = refusal.retry_after() {
        headers.insert(RETRY_AFTER, HeaderValue::from(ceil_seconds(delay)));
    }
    if matches!(refusal, PushError::UnknownCoding(_)) {
        // RFC 9110 section 12.5.3: what the client may send instead.
        headers.insert(ACCEPT_ENCODING, HeaderValue::from_static(ContentEncoding::OFFERED));
    }
    response
}

/// `Retry-After` counts whole seconds. Rounds up, because an early retry would be refused again.
fn ceil_seconds(delay: Duration) -> u64 {
    delay.as_secs().saturating_add(u64::from(delay.subsec_nanos() > 0)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_rounded_up() {
        for (millis, seconds) in [(0, 1), (1, 1), (1_000, 1), (1_001, 2), (59_999, 60)] {
            assert_eq!(ceil_seconds(Duration::from_millis(millis)), seconds);
        }
    }

    #[test]
    fn content_types_are_read_generously() {
        let format = |value: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(value));
            parse_content_type(Signal::Traces, &headers)
        };
        assert_eq!(format("Application/JSON; charset=utf-8"), Ok(BodyFormat::Json(Signal::Traces)));
        assert_eq!(format("application/x-protobuf"), Ok(BodyFormat::Protobuf(Signal::Traces)));
        assert!(matches!(format("text/plain"), Err(PushError::UnknownType(_))));
        assert!(matches!(
            parse_content_type(Signal::Traces, &HeaderMap::new()),
            Err(PushError::UnknownType(_))
        ));
    }
}
