//! OTLP/HTTP: exports in protobuf or JSON, with the response in the encoding of the request.

pub(crate) mod cors;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use clew_model::TenantId;
use clew_model::logs::FILTERED_RECORDS_HEADER;
use clew_model::otlp::Signal;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE, RETRY_AFTER};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};

use crate::body::IncomingBody;
use crate::content_encoding::ContentEncoding;
use crate::context::IngestContext;
use crate::error::{PushError, shorten};
use crate::push::{BodyFormat, PushOutcome, PushRequest};
use crate::uploads::UploadSender;
use crate::{response, tenant};

/// The longest content type shown to the client, in bytes.
pub(crate) const TYPE_BYTES_MAX: usize = 128;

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

/// Ingests the body of a request, unless `format` is a refusal, and counts the request.
pub(crate) async fn receive(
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
        Ok(format) => accept_request(ingest, format, &head, &mut upload).await,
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

async fn accept_request(
    ingest: &Arc<IngestContext>,
    format: BodyFormat,
    head: &Parts,
    upload: &mut IncomingBody,
) -> Result<PushOutcome, PushError> {
    let tenant = tenant::from_headers(&head.headers, ingest.multitenancy_enabled);
    let known = tenant.clone().ok();
    let taken = match tenant {
        Ok(tenant) => push_for_tenant(ingest, tenant, format, head, upload).await,
        Err(error) => Err(PushError::Tenant(error)),
    };
    if let Err(refusal) = &taken {
        ingest.record_refused_export(format.signal(), known.as_ref(), refusal);
    }
    taken
}

async fn push_for_tenant(
    ingest: &Arc<IngestContext>,
    tenant: TenantId,
    format: BodyFormat,
    head: &Parts,
    upload: &mut IncomingBody,
) -> Result<PushOutcome, PushError> {
    let coding = parse_content_encoding(&head.headers)?;
    let (mut permit, eviction) = ingest
        .admission(format.signal())?
        .admit_upload(UploadSender::from_extensions(&tenant, &head.extensions))?;
    let (clock, limits) = (&ingest.deps.clock, ingest.body_limits(format.signal(), 0));
    let raw = upload.read(limits, clock, &mut permit, eviction).await?;
    ingest.ingest(PushRequest { tenant, raw, coding, format, deadline: None, permit }).await
}

/// The format that the content type names; parameters such as a charset do not matter.
pub(crate) fn parse_content_type(
    signal: Signal,
    headers: &HeaderMap,
) -> Result<BodyFormat, PushError> {
    let text = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or("none");
    let media_type = text.split(';').next().unwrap_or_default().trim();
    let is = |known: &str| media_type.eq_ignore_ascii_case(known);
    if is("application/x-protobuf") || is("application/protobuf") {
        Ok(BodyFormat::Protobuf(signal))
    } else if is("application/json") || is("application/x-ndjson") || is("application/jsonl") {
        Ok(BodyFormat::Json(signal))
    } else {
        Err(PushError::UnknownType(shorten(text.to_owned(), TYPE_BYTES_MAX)))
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

/// A response with a line of text, or an empty one.
pub(crate) fn text_response(status: StatusCode, line: Option<String>) -> Response<Body> {
    respond(status, TEXT, line.map(|line| line + "\n").unwrap_or_default().into())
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
