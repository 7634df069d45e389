//! Writes Zipkin's spans as an OTLP request.

use std::collections::BTreeMap;

use clew_model::TraceId;
use clew_model::otlp::view::{kind, status};
use clew_model::otlp::{RejectReason, Rejections};
use clew_model::trace::SERVICE_NAME;
use clew_model::translated::zipkin::SCHEMA_URL;
use clew_model::wire::{
    WireError, begin_message, end_message, put_bytes_field, put_fixed64_field, put_varint_field,
};
use serde_json::Value;

use crate::annotation::parse_event;
use crate::keys::{self, EndpointKeys};
use crate::span::{KINDS, PARTS_MAX, ZipkinAnnotation, ZipkinEndpoint, ZipkinSpan};

const SPAN_ATTRIBUTES: u32 = 9;

/// An upper bound of the tags and lengths around a resource and a scope.
const GROUP_OVERHEAD_BYTES: usize = 128;

/// The result of a translation.
#[derive(Debug)]
pub struct OtlpRequest {
    /// An encoded `ExportTraceServiceRequest`.
    pub bytes: Vec<u8>,
    /// The spans that are left out.
    pub rejected: Rejections,
}

/// Why a list of spans cannot be translated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ZipkinError {
    #[error("the spans are too large as OTLP")]
    TooLarge,
    #[error("not a list of Zipkin v2 spans: {0}")]
    Malformed(String),
}

impl From<WireError> for ZipkinError {
    fn from(error: WireError) -> ZipkinError {
        ZipkinError::Malformed(error.to_string())
    }
}

/// What the spans of one `ResourceSpans` share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SpanOrigin {
    service: String,
    scope_name: String,
    scope_version: String,
}

pub(crate) struct RequestBuilder {
    /// The encoded `spans` fields of each `ScopeSpans`.
    groups: BTreeMap<SpanOrigin, Vec<u8>>,
    rejected: Rejections,
    bytes: usize,
    bytes_max: usize,
}

impl RequestBuilder {
    pub(crate) fn new(bytes_max: usize) -> RequestBuilder {
        let (groups, rejected) = Default::default();
        RequestBuilder { groups, rejected, bytes: 0, bytes_max }
    }

    pub(crate) fn is_too_large(&self) -> bool {
        self.bytes > self.bytes_max
    }

    /// How much larger the request may become.
    pub(crate) fn bytes_left(&self) -> usize {
        self.bytes_max.saturating_sub(self.bytes)
    }

    /// Adds a span, or counts it as rejected.
    pub(crate) fn add(&mut self, mut span: ZipkinSpan) -> Result<(), ZipkinError> {
        let ids = match check_span(&span) {
            Ok(ids) => ids,
            Err((reason, detail)) => {
                self.rejected.add(reason, &detail);
                return Ok(());
            }
        };
        let out = self.groups.entry(take_origin(&mut span)).or_insert_with_key(|origin| {
            let SpanOrigin { service, scope_name, scope_version } = origin;
            self.bytes +=
                GROUP_OVERHEAD_BYTES + service.len() + scope_name.len() + scope_version.len();
            Vec::new()
        });
        let before = out.len();
        // With room to spare, so that the buffer does not double right after a huge text.
        let text_bytes = span.text_bytes();
        out.reserve(text_bytes + text_bytes / 16);
        put_message(out, 2, |out| put_span(out, &ids, span));
        self.bytes += out.len() - before;
        if self.is_too_large() { Err(ZipkinError::TooLarge) } else { Ok(()) }
    }

    pub(crate) fn finish(self) -> OtlpRequest {
        let mut bytes = Vec::with_capacity(self.bytes);
        for (origin, spans) in self.groups {
            put_message(&mut bytes, 1, |out| {
                if !origin.service.is_empty() {
                    let service = Value::String(origin.service);
                    put_message(out, 1, |out| put_attribute(out, 1, SERVICE_NAME, &service));
                }
                put_message(out, 2, |out| {
                    put_message(out, 1, |out| {
                        put_text(out, 1, &origin.scope_name);
                        put_text(out, 2, &origin.scope_version);
                    });
                    out.extend_from_slice(&spans);
                    put_text(out, 3, SCHEMA_URL);
                });
            });
        }
        OtlpRequest { bytes, rejected: self.rejected }
    }
}

struct SpanIds {
    trace: TraceId,
    span: u64,
    /// 0 for a root.
    parent: u64,
}

fn check_span(span: &ZipkinSpan) -> Result<SpanIds, (RejectReason, &'static str)> {
    if span.tags.len().max(span.annotations.len()) > PARTS_MAX {
        return Err((RejectReason::TooMany, "a span has too many tags or annotations"));
    }
    let parse = |text: &Option<String>| match text.as_deref().unwrap_or_default() {
        "" => Some(0),
        text => TraceId::parse_padded(text).ok().map(|id| u128::from_be_bytes(id.0)),
    };
    let parse_short = |text| parse(text).and_then(|id| u64::try_from(id).ok());
    let trace = parse(&span.trace_id).filter(|id| *id != 0).ok_or((
        RejectReason::InvalidTraceId,
        "invalid traceId: it must have up to 32 hexadecimal digits that are not all zero",
    ))?;
    let id = parse_short(&span.id).filter(|id| *id != 0).ok_or((
        RejectReason::InvalidSpanId,
        "invalid id: it must have up to 16 hexadecimal digits that are not all zero",
    ))?;
    let parent = parse_short(&span.parent_id).ok_or((
        RejectReason::InvalidSpanId,
        "invalid parentId: it must have up to 16 hexadecimal digits",
    ))?;
    // Some clients make a root its own parent.
    let parent = if parent == id { 0 } else { parent };
    Ok(SpanIds { trace: TraceId(trace.to_be_bytes()), span: id, parent })
}

fn take_origin(span: &mut ZipkinSpan) -> SpanOrigin {
    let service = span.local_endpoint.as_mut().and_then(|local| local.service_name.take());
    let mut take = |key, older| {
        span.tags.remove(key).or_else(|| span.tags.get(older).cloned()).unwrap_or_default()
    };
    SpanOrigin {
        service: service.unwrap_or_default(),
        scope_name: take(keys::SCOPE_NAME, keys::LIBRARY_NAME),
        scope_version: take(keys::SCOPE_VERSION, keys::LIBRARY_VERSION),
    }
}

fn put_span(out: &mut Vec<u8>, ids: &SpanIds, mut span: ZipkinSpan) {
    put_bytes_field(out, 1, &ids.trace.0);
    put_bytes_field(out, 2, &ids.span.to_be_bytes());
    if ids.parent != 0 {
        put_bytes_field(out, 4, &ids.parent.to_be_bytes());
    }
    put_text(out, 5, span.name.as_deref().unwrap_or_default());
    let named = span.kind.as_deref().unwrap_or_default();
    let known = KINDS.iter().find(|(name, _)| name.eq_ignore_ascii_case(named));
    put_varint_field(out, 6, known.map_or(kind::INTERNAL, |kind| kind.1).unsigned_abs().into());
    // Without any time, no search would find the span.
    let times = span.annotations.iter().map(|annotation| annotation.timestamp);
    let start = match span.timestamp {
        0 => times.filter(|time| *time != 0).min().unwrap_or(0),
        start => start,
    };
    put_fixed64_field(out, 7, to_nanos(start));
    // An end without a start would put the span into 1970.
    let end = if start == 0 { 0 } else { start.saturating_add(span.duration) };
    put_fixed64_field(out, 8, to_nanos(end));
    if span.timestamp == 0 && (start, span.duration) != (0, 0) {
        span.tags.remove(keys::DURATION);
        let micros = i64::try_from(span.duration).unwrap_or(i64::MAX);
        put_attribute(out, SPAN_ATTRIBUTES, keys::DURATION, &micros.into());
    }
    let (code, message) = take_status(&mut span.tags);
    let mut remote = span.remote_endpoint.unwrap_or_default();
    let peer = remote.service_name.take().map(Value::String);
    put_endpoint_field(out, &span.tags, keys::PEER_SERVICE, peer);
    put_endpoint(out, &span.tags, &keys::REMOTE, remote);
    put_endpoint(out, &span.tags, &keys::LOCAL, span.local_endpoint.unwrap_or_default());
    for (key, flag) in [(keys::SHARED, span.shared), (keys::DEBUG, span.debug)] {
        if flag == Some(true) {
            span.tags.remove(key);
            put_attribute(out, SPAN_ATTRIBUTES, key, &Value::Bool(true));
        }
    }
    for (key, value) in span.tags {
        put_attribute(out, SPAN_ATTRIBUTES, &key, &Value::String(value));
    }
    for annotation in span.annotations {
        put_message(out, 11, |out| put_event(out, annotation));
    }
    if code != status::UNSET {
        put_message(out, 15, |out| {
            put_text(out, 2, &message);
            put_varint_field(out, 3, code.unsigned_abs().into());
        });
    }
}

fn take_status(tags: &mut BTreeMap<String, String>) -> (i32, String) {
    if let Some(message) = tags.remove(keys::ERROR) {
        return (status::ERROR, message);
    }
    match tags.get(keys::STATUS_CODE).map(|code| code.trim_start_matches("STATUS_CODE_")) {
        Some("OK") => (status::OK, String::new()),
        Some("ERROR") => {
            (status::ERROR, tags.get(keys::STATUS_DESCRIPTION).cloned().unwrap_or_default())
        }
        _ => (status::UNSET, String::new()),
    }
}

fn put_endpoint(
    out: &mut Vec<u8>,
    tags: &BTreeMap<String, String>,
    keys: &EndpointKeys,
    ZipkinEndpoint { ipv4, ipv6, port, .. }: ZipkinEndpoint,
) {
    let mut addresses = [ipv4, ipv6].into_iter().flatten().filter(|text| !text.is_empty());
    put_endpoint_field(out, tags, keys.address, addresses.next().map(Value::String));
    put_endpoint_field(out, tags, keys.ipv6, addresses.next().map(Value::String));
    put_endpoint_field(out, tags, keys.port, (port != 0).then(|| port.into()));
}

fn put_endpoint_field(
    out: &mut Vec<u8>,
    tags: &BTreeMap<String, String>,
    key: &str,
    value: Option<Value>,
) {
    if tags.contains_key(key) {
        let value = value.unwrap_or_else(|| "".into());
        put_attribute(out, SPAN_ATTRIBUTES, &keys::displaced(key), &value);
    } else if let Some(value) = value.filter(|value| value != "") {
        put_attribute(out, SPAN_ATTRIBUTES, key, &value);
    }
}

fn put_event(out: &mut Vec<u8>, ZipkinAnnotation { timestamp, value }: ZipkinAnnotation) {
    put_fixed64_field(out, 1, to_nanos(timestamp));
    let (name, attributes) = parse_event(&value).unwrap_or((value, serde_json::Map::new()));
    put_text(out, 2, &name);
    for (key, value) in &attributes {
        put_attribute(out, 3, key, value);
    }
}

fn to_nanos(micros: u64) -> u64 {
    micros.saturating_mul(1_000)
}

/// Writes a `KeyValue`.
fn put_attribute(out: &mut Vec<u8>, number: u32, key: &str, value: &Value) {
    put_message(out, number, |out| {
        put_text(out, 1, key);
        put_value(out, 2, value);
    });
}

fn put_value(out: &mut Vec<u8>, number: u32, value: &Value) {
    put_message(out, number, |out| match (value, value.as_i64(), value.as_f64()) {
        (Value::String(text), ..) => put_bytes_field(out, 1, text.as_bytes()),
        (Value::Bool(flag), ..) => put_varint_field(out, 2, u64::from(*flag)),
        (_, Some(integer), _) => put_varint_field(out, 3, integer.cast_unsigned()),
        (_, _, Some(float)) => put_fixed64_field(out, 4, float.to_bits()),
        (Value::Array(elements), ..) => put_message(out, 5, |out| {
            elements.iter().for_each(|element| put_value(out, 1, element));
        }),
        (Value::Object(members), ..) => put_message(out, 6, |out| {
            members.iter().for_each(|(key, member)| put_attribute(out, 1, key, member));
        }),
        _ => {}
    });
}

fn put_text(out: &mut Vec<u8>, number: u32, text: &str) {
    if !text.is_empty() {
        put_bytes_field(out, number, text.as_bytes());
    }
}

fn put_message(out: &mut Vec<u8>, number: u32, put_fields: impl FnOnce(&mut Vec<u8>)) {
    let start = begin_message(out, number);
    put_fields(out);
    end_message(out, start);
}
