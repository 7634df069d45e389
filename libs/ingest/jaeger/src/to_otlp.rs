//! Writes Jaeger's spans as an OTLP request, grouped by process and instrumentation scope.

use std::collections::BTreeMap;

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::{LINK_TO_PARENT, LINK_TYPE, status};
use clew_model::otlp::writer::{
    EncodeValue, OtlpRequest, RawString, SpanList, SpanWriter, encode_resource, encode_scope,
    put_resource_spans,
};
use clew_model::otlp::{RejectReason, Rejections};
use clew_model::semconv::SERVICE_NAME;
use clew_model::translated::jaeger::SCHEMA_URL;

use crate::model::{
    DecodedLog, DecodedProcess, DecodedReference, DecodedSpan, DecodedTag, ReferenceType, TagValue,
};
use crate::{JaegerError, tags};

/// An upper bound for the field headers around a resource or a scope, and their entry in a map.
const GROUP_OVERHEAD: usize = 32;

/// A process that was added to an [`OtlpBuilder`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct ProcessIndex(usize);

pub(crate) struct OtlpBuilder {
    /// By encoded `Resource`.
    processes: BTreeMap<Vec<u8>, ProcessIndex>,
    /// For each process, the spans by encoded `InstrumentationScope`.
    scopes: Vec<BTreeMap<Vec<u8>, SpanList>>,
    rejected: Rejections,
    bytes: usize,
    bytes_max: usize,
}

impl OtlpBuilder {
    pub(crate) fn new(bytes_max: usize) -> OtlpBuilder {
        let (processes, scopes, rejected) = Default::default();
        OtlpBuilder { processes, scopes, rejected, bytes: 0, bytes_max }
    }

    /// Equal processes get the same index.
    pub(crate) fn add_process(
        &mut self,
        process: &DecodedProcess<'_>,
    ) -> Result<ProcessIndex, JaegerError> {
        let resource = encode_process(process);
        if let Some(index) = self.processes.get(&resource) {
            return Ok(*index);
        }
        self.grow(resource.len() + GROUP_OVERHEAD)?;
        let index = ProcessIndex(self.scopes.len());
        self.scopes.push(BTreeMap::new());
        self.processes.insert(resource, index);
        Ok(index)
    }

    /// Adds the span, or counts it as rejected.
    pub(crate) fn add_span(
        &mut self,
        process: ProcessIndex,
        span: &DecodedSpan<'_>,
    ) -> Result<(), JaegerError> {
        let (start, end) = match check_span(span) {
            Ok(times) => times,
            Err((reason, cause)) => {
                self.reject(reason, cause);
                return Ok(());
            }
        };
        let fields = SpanFields::from_tags(&span.tags);
        let scope = encode_scope(fields.scope_name, fields.scope_version);
        let is_new = !self.scopes[process.0].contains_key(&scope);
        let scope_bytes = if is_new { scope.len() + SCHEMA_URL.len() + GROUP_OVERHEAD } else { 0 };
        let spans = self.scopes[process.0].entry(scope).or_default();
        let span_bytes =
            spans.push(span.trace_id.to_be_bytes(), span.span_id.to_be_bytes(), |out| {
                put_span(out, span, &fields, start, end);
            });
        self.grow(scope_bytes + span_bytes)
    }

    pub(crate) fn reject(&mut self, reason: RejectReason, cause: &str) {
        self.rejected.add(reason, &cause);
    }

    fn grow(&mut self, bytes: usize) -> Result<(), JaegerError> {
        self.bytes += bytes;
        if self.bytes > self.bytes_max {
            return Err(JaegerError::TooLarge { bytes_max: self.bytes_max });
        }
        Ok(())
    }

    pub(crate) fn finish(mut self) -> OtlpRequest {
        let mut bytes = Vec::with_capacity(self.bytes);
        for (resource, index) in self.processes {
            let scopes = std::mem::take(&mut self.scopes[index.0]);
            if !scopes.is_empty() {
                put_resource_spans(&mut bytes, &resource, scopes, SCHEMA_URL);
            }
        }
        OtlpRequest { bytes, rejected: self.rejected }
    }
}

/// The start and the end of a valid span.
fn check_span(span: &DecodedSpan<'_>) -> Result<(u64, u64), (RejectReason, &'static str)> {
    if span.trace_id == 0 {
        return Err((RejectReason::InvalidTraceId, "the trace ID is missing, zero or malformed"));
    }
    if span.span_id == 0 {
        return Err((RejectReason::InvalidSpanId, "the span ID is missing, zero or malformed"));
    }
    let end = span.start_nanos.saturating_add(span.duration_nanos);
    u64::try_from(span.start_nanos).ok().zip(u64::try_from(end).ok()).ok_or((
        RejectReason::Malformed,
        "the start time or the duration is out of range: check their unit",
    ))
}

/// The tags of a span, divided into the fields of OTLP and the remaining attributes.
#[derive(Default)]
struct SpanFields<'a> {
    kind: i32,
    status_code: i32,
    status_message: &'a [u8],
    trace_state: &'a [u8],
    scope_name: &'a [u8],
    scope_version: &'a [u8],
    dropped_counts: [u32; tags::DROPPED_COUNTS.len()],
    attributes: Vec<&'a DecodedTag<'a>>,
}

impl<'a> SpanFields<'a> {
    fn from_tags(all: &'a [DecodedTag<'a>]) -> SpanFields<'a> {
        let mut fields = SpanFields::default();
        for tag in all {
            if !fields.absorb(tag) {
                fields.attributes.push(tag);
            }
        }
        fields
    }

    /// Sets the field that the tag stands for. Returns whether that field restores the tag.
    fn absorb(&mut self, tag: &'a DecodedTag<'a>) -> bool {
        let Ok(key) = str::from_utf8(tag.key) else { return false };
        let text = tag.value.as_string().unwrap_or_default();
        let is = |word: &str| text.eq_ignore_ascii_case(word.as_bytes());
        match (key, &tag.value) {
            (tags::ERROR, TagValue::Bool(true)) => self.status_code = status::ERROR,
            (tags::ERROR, _) if is("true") => {
                self.status_code = status::ERROR;
                return false;
            }
            (_, TagValue::Int(count)) => {
                let at = tags::DROPPED_COUNTS.iter().position(|(known, _)| *known == key);
                let (Some(at), Ok(count @ 1..)) = (at, u32::try_from(*count)) else { return false };
                self.dropped_counts[at] = count;
            }
            _ if text.is_empty() => return false,
            (tags::SPAN_KIND, _) => match str::from_utf8(text).map(tags::parse_span_kind) {
                Ok(Some(kind)) => self.kind = kind,
                _ => return false,
            },
            (tags::STATUS_CODE, _) if is("error") => self.status_code = status::ERROR,
            // The tag `error` wins, whether it comes before or after.
            (tags::STATUS_CODE, _) if is("ok") => {
                self.status_code = self.status_code.max(status::OK);
            }
            (tags::STATUS_DESCRIPTION, _) => self.status_message = text,
            (tags::TRACE_STATE, _) => self.trace_state = text,
            (tags::SCOPE_NAME, _) => self.scope_name = text,
            (tags::SCOPE_VERSION, _) => self.scope_version = text,
            (tags::LIBRARY_NAME, _) if self.scope_name.is_empty() => {
                self.scope_name = text;
                return false;
            }
            (tags::LIBRARY_VERSION, _) if self.scope_version.is_empty() => {
                self.scope_version = text;
                return false;
            }
            _ => return false,
        }
        true
    }
}

fn encode_process(process: &DecodedProcess<'_>) -> Vec<u8> {
    let name = process.service_name;
    let has_name = !name.is_empty() && name != tags::NO_SERVICE_NAME.as_bytes();
    let others = process.tags.iter().filter_map(|DecodedTag { key, value }| {
        if !has_name || *key != SERVICE_NAME.as_bytes() {
            return Some((*key, value));
        }
        (value.as_string() != Some(name)).then_some((tags::SHADOWED_SERVICE_NAME.as_bytes(), value))
    });
    let service = TagValue::String(name.into());
    encode_resource(
        has_name.then_some((SERVICE_NAME.as_bytes(), &service)).into_iter().chain(others),
    )
}

fn put_span(
    out: &mut SpanWriter,
    span: &DecodedSpan<'_>,
    fields: &SpanFields<'_>,
    start: u64,
    end: u64,
) {
    let parent = find_parent(span);
    out.trace_state(fields.trace_state)
        .parent(parent.unwrap_or(0).to_be_bytes())
        .name(span.operation_name)
        .kind(fields.kind)
        .times(start, end)
        .attributes(fields.attributes.iter().map(|tag| (tag.key, &tag.value)));
    for log in &span.logs {
        put_event(out, log);
    }
    put_links(out, span, parent);
    out.dropped_counts(fields.dropped_counts);
    if fields.status_code != status::UNSET || !fields.status_message.is_empty() {
        out.status(fields.status_code, fields.status_message);
    }
    if span.flags & u64::from(tags::SAMPLED_FLAG) != 0 {
        out.flags(tags::SAMPLED_FLAG);
    }
}

/// As in Jaeger: the parent's own field, or else the first `CHILD_OF` reference within the trace,
/// or else the first `FOLLOWS_FROM`.
fn find_parent(span: &DecodedSpan<'_>) -> Option<u64> {
    if span.parent_span_id != 0 {
        return Some(span.parent_span_id);
    }
    let find = |ref_type| {
        span.references.iter().find(|reference| {
            reference.ref_type == ref_type
                && reference.trace_id == span.trace_id
                && reference.span_id != 0
        })
    };
    let parent = find(ReferenceType::ChildOf).or_else(|| find(ReferenceType::FollowsFrom));
    parent.map(|reference| reference.span_id)
}

/// Every reference becomes a link, unless the parent's ID says all that it does.
fn put_links(out: &mut SpanWriter, span: &DecodedSpan<'_>, parent: Option<u64>) {
    let is_to_parent = |reference: &DecodedReference| {
        reference.trace_id == span.trace_id && Some(reference.span_id) == parent
    };
    let follows_parent = span.references.iter().any(|reference| {
        is_to_parent(reference) && reference.ref_type == ReferenceType::FollowsFrom
    });
    for reference in &span.references {
        // Some clients give a root span a reference to the ID zero.
        if reference.span_id == 0 || (is_to_parent(reference) && !follows_parent) {
            continue;
        }
        let ref_type = match reference.ref_type {
            ReferenceType::ChildOf => LINK_TO_PARENT,
            ReferenceType::FollowsFrom => tags::FOLLOWS_FROM,
        };
        out.link(
            reference.trace_id.to_be_bytes(),
            reference.span_id.to_be_bytes(),
            [(LINK_TYPE, ref_type)],
        );
    }
}

/// The field `event` becomes the name. Without one, `message` does, and also stays an attribute.
fn put_event(out: &mut SpanWriter, log: &DecodedLog<'_>) {
    let find = |key: &str| {
        let at = log.fields.iter().position(|field| field.key == key.as_bytes())?;
        Some((at, log.fields[at].value.as_string().filter(|text| !text.is_empty())?))
    };
    let (event, message) = (find(tags::EVENT), find(tags::MESSAGE));
    let time = u64::try_from(log.time_nanos.max(0)).unwrap_or(u64::MAX);
    let name = event.or(message).map(|(_, name)| name).unwrap_or_default();
    // A name that equals the message would not tell that there was a field `event`.
    let absorbed = event.filter(|(_, name)| message.is_none_or(|(_, text)| text != *name));
    let kept = log
        .fields
        .iter()
        .enumerate()
        .filter(|(at, _)| absorbed.is_none_or(|(event_at, _)| event_at != *at));
    out.event(time, name, kept.map(|(_, field)| (field.key, &field.value)));
}

impl EncodeValue for TagValue<'_> {
    fn encode_value(&self, out: &mut Vec<u8>) {
        match self {
            TagValue::String(text) => RawString(text).encode_value(out),
            TagValue::Bool(truth) => AnyValueView::Bool(*truth).encode_value(out),
            TagValue::Int(number) => AnyValueView::Int(*number).encode_value(out),
            TagValue::Double(number) => AnyValueView::Double(*number).encode_value(out),
            TagValue::Binary(bytes) => AnyValueView::Bytes(bytes).encode_value(out),
        }
    }
}
