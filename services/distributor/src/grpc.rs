//! OTLP/gRPC: the unary calls `TraceService/Export` and `LogsService/Export`.
//!
//! The framing is decoded here rather than by tonic. So the message stays in the bytes in which it
//! arrived, and decompression is limited, counted, and off the async threads. (Protocol:
//! <https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>.)

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use bytes::{BufMut, Bytes, BytesMut};
use clew_model::otlp::Signal;
use clew_runtime::error::retry_info_details;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Request, Response};
use hyper::body::Frame;
use tonic::{Code, Status};

use crate::body::IncomingBody;
use crate::content_encoding::ContentEncoding;
use crate::context::IngestContext;
use crate::error::PushError;
use crate::push::{BodyFormat, PushOutcome};
use crate::receive::IncomingRequest;
use crate::response;

pub(crate) const fn path(signal: Signal) -> &'static str {
    match signal {
        Signal::Traces => "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
        Signal::Logs => "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
    }
}

/// Bytes before a message: whether it is compressed, and its length.
const FRAMING: usize = 5;

const GRPC: HeaderValue = HeaderValue::from_static("application/grpc");
const ACCEPTED: HeaderValue = HeaderValue::from_static(ContentEncoding::OFFERED_GRPC);

/// Handles `Export`. The content type must be gRPC.
pub(crate) async fn export(
    signal: Signal,
    State(ingest): State<Arc<IngestContext>>,
    request: Request<Body>,
) -> Response<Body> {
    let protocol = match signal {
        Signal::Traces => "grpc",
        Signal::Logs => "grpc_logs",
    };
    receive(&ingest, request, protocol, BodyFormat::Protobuf(signal), response::success_protobuf)
        .await
}

/// Ingests the message of a unary call, and counts the call.
pub(crate) async fn receive(
    ingest: &Arc<IngestContext>,
    request: Request<Body>,
    protocol: &str,
    format: BodyFormat,
    encode_response: fn(&PushOutcome) -> Vec<u8>,
) -> Response<Body> {
    let started = ingest.deps.clock.monotonic();
    let (head, body) = request.into_parts();
    let coding = head.headers.get("grpc-encoding").map(HeaderValue::as_bytes);
    let request = IncomingRequest {
        head: &head,
        upload: &mut IncomingBody::new(&head, body),
        format,
        coding: ContentEncoding::from_name(coding.unwrap_or_default()),
        deadline: parse_timeout(&head.headers).map(|timeout| started.saturating_add(timeout)),
        framing_bytes: FRAMING,
        unframe,
    };
    let taken = request.accept(ingest).await;
    let code = taken.as_ref().map_or_else(PushError::grpc_code, |_| Code::Ok);
    let elapsed = ingest.deps.clock.monotonic() - started;
    ingest.metrics.record_request(protocol, &format!("{code:?}"), elapsed);
    match taken {
        Ok(outcome) => success(&encode_response(&outcome)),
        Err(refusal) => error_response(&refusal),
    }
}

pub(crate) fn error_response(refusal: &PushError) -> Response<Body> {
    status(refusal).into_http()
}

/// gRPC with protobuf messages. gRPC-Web has another framing, `+json` other messages.
pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let Some(content_type) = headers.get(CONTENT_TYPE) else { return false };
    let media_type = content_type.as_bytes().split(|byte| *byte == b';').next();
    let media_type = media_type.unwrap_or_default().trim_ascii();
    media_type.eq_ignore_ascii_case(b"application/grpc")
        || media_type.eq_ignore_ascii_case(b"application/grpc+proto")
}

/// Extracts the only message of a unary call, and its actual encoding.
fn unframe(framed: Bytes, coding: ContentEncoding) -> Result<(ContentEncoding, Bytes), PushError> {
    let Some((&[compressed, a, b, c, d], message)) = framed.split_first_chunk::<FRAMING>() else {
        return Err(PushError::Framing("the request message is missing"));
    };
    let length = usize::try_from(u32::from_be_bytes([a, b, c, d])).unwrap_or(usize::MAX);
    if message.len() < length {
        return Err(PushError::Framing("the request message is truncated"));
    }
    if message.len() > length {
        return Err(PushError::Framing("there is more than one request message"));
    }
    let coding = match (compressed, coding) {
        (0, _) => ContentEncoding::Identity,
        (1, ContentEncoding::Identity) => {
            return Err(PushError::Framing(
                "the message is compressed but grpc-encoding is not set",
            ));
        }
        (1, coding) => coding,
        _ => return Err(PushError::Framing("the compressed flag is neither 0 nor 1")),
    };
    Ok((coding, framed.slice(FRAMING..)))
}

/// The client's timeout: up to eight digits and a unit. An invalid one is ignored, as in other
/// servers.
fn parse_timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let number: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(number * 3_600)),
        "M" => Some(Duration::from_secs(number * 60)),
        "S" => Some(Duration::from_secs(number)),
        "m" => Some(Duration::from_millis(number)),
        "u" => Some(Duration::from_micros(number)),
        "n" => Some(Duration::from_nanos(number)),
        _ => None,
    }
}

fn success(message: &[u8]) -> Response<Body> {
    let mut framed = BytesMut::with_capacity(FRAMING + message.len());
    framed.put_u8(0);
    // The message is limited to a few kilobytes.
    framed.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
    framed.put_slice(message);
    let mut trailers = HeaderMap::new();
    trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("0"));
    let frames = [Frame::data(framed.freeze()), Frame::trailers(trailers)].map(Ok::<_, Infallible>);
    let body = http_body_util::StreamBody::new(futures::stream::iter(frames));
    let mut response = Response::new(Body::new(body));
    response.headers_mut().insert(CONTENT_TYPE, GRPC);
    response.headers_mut().insert("grpc-accept-encoding", ACCEPTED);
    response
}

fn status(refusal: &PushError) -> Status {
    let (code, message) = (refusal.grpc_code(), refusal.message());
    let details = match refusal.retry_after() {
        Some(delay) => retry_info_details(code, &message, delay).into(),
        None => Bytes::new(),
    };
    let mut status = Status::with_details(code, message, details);
    if matches!(refusal, PushError::UnknownCoding(_)) {
        let accepted = tonic::metadata::MetadataValue::from_static(ContentEncoding::OFFERED_GRPC);
        status.metadata_mut().insert("grpc-accept-encoding", accepted);
    }
    status
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(name: &str, value: &str) -> HeaderMap {
        HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())])
    }

    #[test]
    fn frames_are_checked() {
        let frame =
            |bytes: &'static [u8]| unframe(Bytes::from_static(bytes), ContentEncoding::Gzip);
        assert_eq!(
            frame(b"\0\0\0\0\x02ab").unwrap(),
            (ContentEncoding::Identity, Bytes::from("ab"))
        );
        assert_eq!(frame(b"\x01\0\0\0\x02ab").unwrap(), (ContentEncoding::Gzip, Bytes::from("ab")));
        assert_eq!(frame(b"\0\0\0\0\0").unwrap(), (ContentEncoding::Identity, Bytes::new()));
        for bad in [
            &b""[..],
            b"\0\0\0\0",
            b"\0\0\0\0\x03ab",
            b"\0\0\0\0\x01ab",
            b"\x02\0\0\0\x02ab",
            b"\0\xff\xff\xff\xffab",
        ] {
            assert!(matches!(frame(bad), Err(PushError::Framing(_))), "{bad:?}");
        }
        let unnamed = unframe(Bytes::from_static(b"\x01\0\0\0\0"), ContentEncoding::Identity);
        assert!(matches!(unnamed, Err(PushError::Framing(_))));
    }

    #[test]
    fn only_grpc_with_protobuf_is_taken() {
        let is = |text| is_grpc(&header("content-type", text));
        assert!(is("application/grpc") && is("Application/gRPC+proto; charset=utf-8"));
        for other in ["application/grpc-web", "application/grpc-web+proto", "application/grpc+json"]
        {
            assert!(!is(other), "{other}");
        }
    }

    #[test]
    fn timeouts_are_read() {
        let timeout = |text| parse_timeout(&header("grpc-timeout", text));
        assert_eq!(timeout("10S"), Some(Duration::from_secs(10)));
        assert_eq!(timeout("250m"), Some(Duration::from_millis(250)));
        assert_eq!(timeout("99999999H"), Some(Duration::from_secs(359_999_996_400)));
        for bad in ["", "S", "10", "10s", "123456789S", "-1S", "+1S", "1 S"] {
            assert_eq!(timeout(bad), None, "{bad}");
        }
    }
}
