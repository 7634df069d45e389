//! Writes Zipkin's spans as an OTLP request.

use std::collections::BTreeMap;

use clew_model::TraceId;
use clew_model::otlp::view::{kind, status};
use clew_model::otlp::writer::{
    OtlpRequest, SpanList, SpanWriter, encode_resource, encode_scope, put_resource_spans,
};
use clew_model::otlp::{RejectReason, Rejections};
use clew_model::semconv::SERVICE_NAME;
use clew_model::translated::zipkin::SCHEMA_URL;
use clew_model::wire::WireError;
use serde_json::Value;

use crate::annotation::parse_event;
use crate::keys::{self, EndpointKeys};
use crate::span::{KINDS, PARTS_MAX, ZipkinAnnotation, ZipkinEndpoint, ZipkinSpan};

/// An upper bound of the tags and lengths around a resource and a scope.
const GROUP_OVERHEAD_BYTES: usize = 128;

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
    groups: BTreeMap<SpanOrigin, SpanList>,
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
            SpanList::default()
        });
        // With room to spare, so that the buffer does not double right after a huge text.
        let text_bytes = span.text_bytes();
        out.reserve(text_bytes + text_bytes / 16);
        self.bytes +=
            out.push(ids.trace.0, ids.span.to_be_bytes(), |out| put_span(out, ids.parent, span));
        if self.is_too_large() { Err(ZipkinError::TooLarge) } else { Ok(()) }
    }

    pub(crate) fn finish(self) -> OtlpRequest {
        let mut bytes = Vec::with_capacity(self.bytes);
        for (origin, spans) in self.groups {
            let service = (!origin.service.is_empty()).then_some((SERVICE_NAME, origin.service));
            let scope = encode_scope(origin.scope_name, origin.scope_version);
            put_resource_spans(&mut bytes, &encode_resource(service), [(scope, spans)], SCHEMA_URL);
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

fn put_span(out: &mut SpanWriter, parent: u64, mut span: ZipkinSpan) {
    out.parent(parent.to_be_bytes()).name(span.name.as_deref().unwrap_or_default());
    let named = span.kind.as_deref().unwrap_or_default();
    let known = KINDS.iter().find(|(name, _)| name.eq_ignore_ascii_case(named));
    out.kind(known.map_or(kind::INTERNAL, |kind| kind.1));
    // Without any time, no search would find the span.
    let times = span.annotations.iter().map(|annotation| annotation.timestamp);
    let start = match span.timestamp {
        0 => times.filter(|time| *time != 0).min().unwrap_or(0),
        start => start,
    };
    // An end without a start would put the span into 1970.
    let end = if start == 0 { 0 } else { start.saturating_add(span.duration) };
    out.times(to_nanos(start), to_nanos(end));
    if span.timestamp == 0 && (start, span.duration) != (0, 0) {
        span.tags.remove(keys::DURATION);
        let micros = i64::try_from(span.duration).unwrap_or(i64::MAX);
        out.attribute(keys::DURATION, Value::from(micros));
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
            out.attribute(key, Value::Bool(true));
        }
    }
    out.attributes(span.tags);
    for ZipkinAnnotation { timestamp, value } in span.annotations {
        let (name, attributes) = parse_event(&value).unwrap_or((value, serde_json::Map::new()));
        out.event(to_nanos(timestamp), name, attributes);
    }
    if code != status::UNSET {
        out.status(code, message);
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
    out: &mut SpanWriter,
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
    out: &mut SpanWriter,
    tags: &BTreeMap<String, String>,
    key: &str,
    value: Option<Value>,
) {
    if tags.contains_key(key) {
        let value = value.unwrap_or_else(|| "".into());
        out.attribute(keys::displaced(key), value);
    } else if let Some(value) = value.filter(|value| value != "") {
        out.attribute(key, value);
    }
}

fn to_nanos(micros: u64) -> u64 {
    micros.saturating_mul(1_000)
}
