//! A stored trace in the JSON of Jaeger's query API.
//!
//! Every span repeats its scope, so the JSON can be thousands of times larger than the trace. Spans,
//! logs and processes are therefore translated one at a time, while they are serialised.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clew_model::id::to_hex;
use clew_model::otlp::view::{LINK_TO_PARENT, LINK_TYPE, ScopeView, resource_attributes, status};
use clew_model::otlp::{AnyValueView, EventView, KeyValueView, SpanView, plain_json};
use clew_model::semconv::SERVICE_NAME;
use clew_model::trace::SpanRecord;
use clew_model::wire::{ProtobufReader, WireError};
use clew_model::{Trace, TraceId};
use serde::ser::{Error as _, SerializeSeq as _, SerializeStruct as _};
use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::{ReferenceType, tags};

/// Jaeger writes integers beyond this as strings, because JavaScript would round them.
const SAFE_INTEGER_MAX: u64 = (1 << 53) - 1;

/// One element of `data` in a response of Jaeger's query API.
/// Serialising it fails if a span is damaged.
#[derive(Debug, Clone)]
pub struct JaegerTrace {
    trace: Trace,
    pub warnings: Vec<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JaegerSpan<'a> {
    #[serde(rename = "traceID", serialize_with = "serialize_trace_id")]
    trace_id: TraceId,
    #[serde(rename = "spanID")]
    span_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    flags: Option<u32>,
    operation_name: String,
    references: Vec<JaegerReference>,
    /// Microseconds since 1970.
    start_time: u64,
    /// Microseconds.
    duration: u64,
    tags: Vec<JaegerTag>,
    #[serde(serialize_with = "serialize_logs")]
    logs: SpanView<'a>,
    #[serde(rename = "processID")]
    process_id: String,
    /// They are not stored.
    warnings: (),
}

#[derive(Serialize)]
struct JaegerReference {
    #[serde(rename = "refType")]
    ref_type: ReferenceType,
    #[serde(rename = "traceID", serialize_with = "serialize_trace_id")]
    trace_id: TraceId,
    #[serde(rename = "spanID")]
    span_id: String,
}

#[derive(Serialize)]
struct JaegerLog {
    /// Microseconds since 1970.
    timestamp: u64,
    fields: Vec<JaegerTag>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JaegerProcess {
    service_name: String,
    tags: Vec<JaegerTag>,
}

#[derive(Serialize)]
struct JaegerTag {
    key: String,
    /// `string`, `bool`, `int64`, `float64` or `binary`.
    #[serde(rename = "type")]
    value_type: &'static str,
    value: Value,
}

/// A trace ID as Jaeger writes it: 16 hex digits if it has only 64 bits, otherwise 32.
pub fn format_trace_id(id: TraceId) -> String {
    to_hex(id.0.strip_prefix(&[0; 8]).unwrap_or(&id.0))
}

impl JaegerTrace {
    /// Translates a stored trace. A server span that shares its ID with a client span gets its own.
    pub fn from_otlp(trace: &Trace) -> JaegerTrace {
        let mut trace = trace.clone();
        trace.unshare_span_ids();
        JaegerTrace { trace, warnings: Vec::new() }
    }
}

impl Serialize for JaegerTrace {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let JaegerTrace { trace, warnings } = self;
        // Spans share their resources, so few contents have to be compared.
        let (mut by_address, mut by_content) = (BTreeMap::new(), BTreeMap::new());
        let spans = Vec::from_iter(trace.spans.iter().map(|record| {
            let process = *by_address.entry(Arc::as_ptr(&record.resource)).or_insert_with(|| {
                let next = by_content.len() + 1;
                *by_content.entry(&record.resource.bytes[..]).or_insert(next)
            });
            LazyTranslation(move || translate_span(trace.id, record, format!("p{process}")))
        }));
        let processes = BTreeMap::from_iter(by_content.into_iter().map(|(resource, process)| {
            (format!("p{process}"), LazyTranslation(move || translate_resource(resource)))
        }));
        let mut object = serializer.serialize_struct("JaegerTrace", 4)?;
        object.serialize_field("traceID", &format_trace_id(trace.id))?;
        object.serialize_field("spans", &spans)?;
        object.serialize_field("processes", &processes)?;
        // Jaeger writes `null` if there are none.
        object.serialize_field("warnings", &(!warnings.is_empty()).then_some(warnings))?;
        object.end()
    }
}

/// A value that only exists while it is serialised.
struct LazyTranslation<F>(F);

impl<T: Serialize, F: Fn() -> Result<T, WireError>> Serialize for LazyTranslation<F> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let damaged = |error| S::Error::custom(format_args!("stored spans are damaged: {error}"));
        self.0().map_err(damaged)?.serialize(serializer)
    }
}

fn translate_resource(resource: &[u8]) -> Result<JaegerProcess, WireError> {
    let (mut service_name, mut process_tags) = (None, Vec::new());
    for attribute in resource_attributes(resource) {
        let KeyValueView { key, value } = attribute?;
        match (key, value) {
            (SERVICE_NAME, AnyValueView::String(name)) if service_name.is_none() => {
                service_name = Some(name);
            }
            (tags::SHADOWED_SERVICE_NAME, _) => process_tags.push(build_tag(SERVICE_NAME, value)?),
            _ => process_tags.push(build_tag(key, value)?),
        }
    }
    let service_name = service_name.filter(|name| !name.is_empty());
    let service_name = service_name.unwrap_or(tags::NO_SERVICE_NAME).to_owned();
    Ok(JaegerProcess { service_name, tags: process_tags })
}

fn translate_span(
    trace_id: TraceId,
    record: &SpanRecord,
    process_id: String,
) -> Result<JaegerSpan<'_>, WireError> {
    let span = SpanView::parse(&record.bytes)?;
    let mut span_tags = translate_tags(&span, &ScopeView::parse(&record.scope.bytes)?)?;
    let mut flags = 0;
    for field in ProtobufReader::new(span.raw) {
        let field = field?;
        let dropped = tags::DROPPED_COUNTS.iter().find(|(_, number)| *number == field.number);
        if field.number == 16 {
            flags = field.fixed32().unwrap_or(0) & tags::SAMPLED_FLAG;
        } else if let (Some((key, _)), Ok(count @ 1..)) = (dropped, field.varint()) {
            span_tags.push(build_tag(key, AnyValueView::Int(count.cast_signed()))?);
        }
    }
    Ok(JaegerSpan {
        trace_id,
        span_id: to_hex(span.span_id),
        flags: (flags != 0).then_some(flags),
        operation_name: span.name.to_owned(),
        references: translate_references(trace_id, &span)?,
        start_time: span.start_unix_nanos / 1_000,
        duration: span.duration_nanos() / 1_000,
        tags: span_tags,
        logs: span,
        process_id,
        warnings: (),
    })
}

/// The attributes of the span and its scope, and then the fields that Jaeger has as tags.
fn translate_tags(span: &SpanView<'_>, scope: &ScopeView<'_>) -> Result<Vec<JaegerTag>, WireError> {
    let mut all = translate_attributes(span.attributes().chain(scope.attributes()))?;
    let status_code = match span.status_code {
        status::OK => "OK",
        status::ERROR => "ERROR",
        _ => "",
    };
    for (key, text) in [
        (tags::SPAN_KIND, tags::span_kind_name(span.kind).unwrap_or_default()),
        (tags::STATUS_CODE, status_code),
        (tags::STATUS_DESCRIPTION, span.status_message),
        (tags::SCOPE_NAME, scope.name),
        (tags::SCOPE_VERSION, scope.version),
        (tags::TRACE_STATE, span.trace_state),
    ] {
        if !text.is_empty() && !all.iter().any(|tag| tag.key == key && tag.value == text) {
            all.push(build_tag(key, AnyValueView::String(text))?);
        }
    }
    let says_error =
        |tag: &JaegerTag| tag.key == tags::ERROR && (tag.value == true || tag.value == "true");
    if span.status_code == status::ERROR && !all.iter().any(says_error) {
        all.push(build_tag(tags::ERROR, AnyValueView::Bool(true))?);
    }
    Ok(all)
}

/// The parent comes first, because that is where Jaeger's UI looks for it.
fn translate_references(
    trace_id: TraceId,
    span: &SpanView<'_>,
) -> Result<Vec<JaegerReference>, WireError> {
    let (mut references, mut to_parent) = (Vec::new(), Vec::new());
    let mut is_parent_typed = false;
    for link in span.links() {
        let link = link?;
        // Jaeger has no reference without IDs.
        let Some(linked) = TraceId::from_wire(link.trace_id) else { continue };
        if link.span_id.iter().all(|byte| *byte == 0) {
            continue;
        }
        let declared = link.attributes().map_while(Result::ok).find(|pair| pair.key == LINK_TYPE);
        let ref_type = match declared.as_ref().map(|pair| pair.value) {
            Some(AnyValueView::String(LINK_TO_PARENT)) => ReferenceType::ChildOf,
            _ => ReferenceType::FollowsFrom,
        };
        let reference =
            JaegerReference { ref_type, trace_id: linked, span_id: to_hex(link.span_id) };
        if linked == trace_id && link.span_id == span.parent_span_id {
            is_parent_typed |= declared.is_some();
            to_parent.push(reference);
        } else {
            references.push(reference);
        }
    }
    let parent = span.parent().filter(|_| !is_parent_typed).map(|parent| JaegerReference {
        ref_type: ReferenceType::ChildOf,
        trace_id,
        span_id: to_hex(&parent.0),
    });
    Ok(parent.into_iter().chain(to_parent).chain(references).collect())
}

fn translate_event(event: &EventView<'_>) -> Result<JaegerLog, WireError> {
    let mut fields = translate_attributes(event.attributes())?;
    let has_name = |field: &JaegerTag| {
        field.key == tags::EVENT || (field.key == tags::MESSAGE && field.value == event.name)
    };
    if !event.name.is_empty() && !fields.iter().any(has_name) {
        fields.insert(0, build_tag(tags::EVENT, AnyValueView::String(event.name))?);
    }
    Ok(JaegerLog { timestamp: event.time_unix_nanos / 1_000, fields })
}

fn translate_attributes<'a>(
    attributes: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
) -> Result<Vec<JaegerTag>, WireError> {
    attributes.map(|pair| pair.and_then(|pair| build_tag(pair.key, pair.value))).collect()
}

fn build_tag(key: &str, value: AnyValueView<'_>) -> Result<JaegerTag, WireError> {
    let (value_type, value) = match value {
        AnyValueView::Empty => ("string", "".into()),
        AnyValueView::String(text) => ("string", text.into()),
        AnyValueView::Bool(value) => ("bool", value.into()),
        AnyValueView::Int(value) if value.unsigned_abs() <= SAFE_INTEGER_MAX => {
            ("int64", value.into())
        }
        AnyValueView::Int(value) => ("int64", value.to_string().into()),
        AnyValueView::Double(value) if value.is_finite() => ("float64", value.into()),
        // JSON has no number for these, and clients expect one with the type `float64`.
        AnyValueView::Double(value) => ("string", value.to_string().into()),
        AnyValueView::Bytes(bytes) => ("binary", STANDARD.encode(bytes).into()),
        AnyValueView::Array(_) | AnyValueView::KeyValueList(_) => {
            ("string", plain_json::format_value(value)?.into())
        }
    };
    Ok(JaegerTag { key: key.to_owned(), value_type, value })
}

fn serialize_trace_id<S: Serializer>(id: &TraceId, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&format_trace_id(*id))
}

fn serialize_logs<S: Serializer>(span: &SpanView<'_>, serializer: S) -> Result<S::Ok, S::Error> {
    let mut logs = serializer.serialize_seq(None)?;
    for event in span.events() {
        logs.serialize_element(&LazyTranslation(|| translate_event(&event?)))?;
    }
    logs.end()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_and_maps_are_strings_of_plain_json() {
        let array = AnyValueView::Array(b"\x0a\x03\x0a\x01a\x0a\x02\x18\x07");
        let map = AnyValueView::KeyValueList(b"\x0a\x07\x0a\x01k\x12\x02\x10\x01");
        for (value, text) in [(array, r#"["a",7]"#), (map, r#"{"k":true}"#)] {
            let tag = build_tag("key", value).unwrap();
            assert_eq!((tag.value_type, tag.value), ("string", text.into()));
        }
    }
}
