//! The checks a span, resource or scope passes before it is stored: every field known to the schema
//! has the right wire type, every string is UTF-8, IDs have the right lengths, and counts are
//! within their limits.

use std::fmt::{Display, Formatter};

use super::{RejectReason, ScanLimits, VALUE_DEPTH_MAX};
use crate::TraceId;
use crate::otlp::schema::{FieldKind, KEY_VALUE, MessageDef, SPAN, span_field};
use crate::otlp::view::{ScalarValueView, is_utf8, parse_short_key_value, parse_short_scalar};
use crate::wire::{ProtobufField, ProtobufReader, WireError, WireValue};

/// What is wrong with a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SpanDefect {
    /// The trace ID has the wrong length or is all zero.
    TraceId { bytes: usize },
    /// The span ID has the wrong length or is all zero.
    SpanId { bytes: usize },
    /// A parent ID that is neither absent nor 8 bytes.
    ParentId { bytes: usize },
    /// A link has an ID of the wrong length.
    LinkId { bytes: usize },
    /// Too many attributes, events or links.
    TooMany { message: &'static str, parts: &'static str, parts_max: usize },
    /// More bytes than allowed.
    TooLarge { bytes: usize, bytes_max: usize },
    /// The bytes do not parse as the message.
    Message { message: &'static str, error: WireError },
}

impl SpanDefect {
    /// The class this defect is counted in.
    pub(super) fn reason(&self) -> RejectReason {
        match self {
            SpanDefect::TraceId { .. } => RejectReason::InvalidTraceId,
            SpanDefect::SpanId { .. } | SpanDefect::ParentId { .. } => RejectReason::InvalidSpanId,
            SpanDefect::LinkId { .. } => RejectReason::InvalidLink,
            SpanDefect::TooMany { .. } => RejectReason::TooMany,
            SpanDefect::TooLarge { .. } => RejectReason::TooLarge,
            SpanDefect::Message { error: WireError::TooDeep, .. } => RejectReason::TooDeep,
            SpanDefect::Message { error: WireError::NotUtf8(_), .. } => RejectReason::NotUtf8,
            SpanDefect::Message { .. } => RejectReason::Malformed,
        }
    }
}

impl Display for SpanDefect {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match *self {
            SpanDefect::TraceId { bytes } => {
                write!(
                    f,
                    "invalid trace ID with {bytes} bytes: it must have 16 bytes that are not all \
                     zero"
                )
            }
            SpanDefect::SpanId { bytes } => {
                write!(
                    f,
                    "invalid span ID with {bytes} bytes: it must have 8 bytes that are not all zero"
                )
            }
            SpanDefect::ParentId { bytes } => {
                write!(
                    f,
                    "invalid parent span ID with {bytes} bytes: it must have 8 bytes or be absent"
                )
            }
            SpanDefect::LinkId { bytes } => {
                write!(
                    f,
                    "invalid ID of a link with {bytes} bytes: trace IDs have 16 bytes and span IDs \
                     8"
                )
            }
            SpanDefect::TooMany { message, parts, parts_max } => {
                write!(f, "{message} has too many {parts}: the limit is {parts_max}")
            }
            SpanDefect::TooLarge { bytes, bytes_max } => {
                write!(f, "a span is too large: {bytes} bytes, the limit is {bytes_max}")
            }
            SpanDefect::Message { message, error } => write!(f, "{message}: {error}"),
        }
    }
}

/// Checks an encoded span and returns its trace ID.
pub(super) fn check_span(raw: &[u8], limits: &ScanLimits) -> Result<TraceId, SpanDefect> {
    if raw.len() > limits.span_bytes_max {
        return Err(SpanDefect::TooLarge { bytes: raw.len(), bytes_max: limits.span_bytes_max });
    }
    let checker = SpanValidator { outer: SPAN.name, limits };
    let (mut trace_id, mut span_id): (&[u8], &[u8]) = (&[], &[]);
    let (mut attributes, mut events, mut links) = (0usize, 0usize, 0usize);
    let mut reader = ProtobufReader::new(raw);
    while let Some(field) = reader.next_field().map_err(|error| checker.wire_defect(error))? {
        match field.number {
            span_field::TRACE_ID => trace_id = field.bytes().map_err(|e| checker.wire_defect(e))?,
            span_field::SPAN_ID => span_id = field.bytes().map_err(|e| checker.wire_defect(e))?,
            span_field::PARENT_SPAN_ID => {
                let bytes = field.bytes().map_err(|e| checker.wire_defect(e))?.len();
                if bytes != 0 && bytes != 8 {
                    return Err(SpanDefect::ParentId { bytes });
                }
            }
            span_field::ATTRIBUTES if is_plain_attribute(&field) && checker.depth() > 0 => {
                attributes += 1;
            }
            number => {
                attributes += usize::from(number == span_field::ATTRIBUTES);
                events += usize::from(number == span_field::EVENTS);
                links += usize::from(number == span_field::LINKS);
                checker.check_field(&field, &SPAN, checker.depth())?;
            }
        }
    }
    let id = TraceId::from_wire(trace_id).ok_or(SpanDefect::TraceId { bytes: trace_id.len() })?;
    if crate::SpanId::from_wire(span_id).is_none() {
        return Err(SpanDefect::SpanId { bytes: span_id.len() });
    }
    checker.count(attributes, "attributes", limits.attributes_max)?;
    checker.count(events, "events", limits.events_max)?;
    checker.count(links, "links", limits.links_max)?;
    Ok(id)
}

/// The fast path: whether the field is a valid scalar attribute in its usual encoding, which needs
/// no further checks.
#[inline(always)]
fn is_plain_attribute(field: &ProtobufField<'_>) -> bool {
    let WireValue::Bytes(raw) = field.value else { return false };
    let Some((key, value)) = parse_short_key_value(raw) else { return false };
    match parse_short_scalar(value) {
        // The tags and lengths around the key and the text are ASCII, so one check covers both.
        Some(ScalarValueView::Text(_)) => is_utf8(raw),
        Some(_) => is_utf8(key),
        None => false,
    }
}

/// Checks an encoded resource or scope (`def` says which) and its schema URL.
pub(super) fn check_resource_or_scope(
    raw: &[u8],
    schema_url: &[u8],
    def: &'static MessageDef,
    limits: &ScanLimits,
) -> Result<(), SpanDefect> {
    let checker = SpanValidator { outer: def.name, limits };
    if std::str::from_utf8(schema_url).is_err() {
        return Err(checker.wire_defect(WireError::NotUtf8(3)));
    }
    let attributes_number = def.field_by_name("attributes").map_or(0, |field| field.number);
    let mut attributes = 0;
    let mut reader = ProtobufReader::new(raw);
    while let Some(field) = reader.next_field().map_err(|error| checker.wire_defect(error))? {
        attributes += usize::from(field.number == attributes_number);
        checker.check_field(&field, def, checker.depth())?;
    }
    checker.count(attributes, "attributes", limits.attributes_max)
}

struct SpanValidator<'l> {
    /// The name of the outermost message, for the error text.
    outer: &'static str,
    limits: &'l ScanLimits,
}

impl SpanValidator<'_> {
    fn wire_defect(&self, error: WireError) -> SpanDefect {
        SpanDefect::Message { message: self.outer, error }
    }

    /// How deeply values may be nested.
    fn depth(&self) -> u32 {
        self.limits.depth_max.min(VALUE_DEPTH_MAX)
    }

    fn count(&self, found: usize, parts: &'static str, parts_max: usize) -> Result<(), SpanDefect> {
        if found > parts_max {
            return Err(SpanDefect::TooMany { message: self.outer, parts, parts_max });
        }
        Ok(())
    }

    /// Checks a message that is not the outermost. Recursion ends after `depth_left` values.
    fn check_message(
        &self,
        raw: &[u8],
        def: &'static MessageDef,
        depth_left: u32,
    ) -> Result<(), SpanDefect> {
        let depth_left = match (def.any_value, depth_left.checked_sub(1)) {
            (true, None) => return Err(self.wire_defect(WireError::TooDeep)),
            (true, Some(left)) => left,
            (false, _) => depth_left,
        };
        let mut reader = ProtobufReader::new(raw);
        while let Some(field) = reader.next_field().map_err(|error| self.wire_defect(error))? {
            self.check_field(&field, def, depth_left)?;
        }
        Ok(())
    }

    fn check_field(
        &self,
        field: &ProtobufField<'_>,
        def: &'static MessageDef,
        depth_left: u32,
    ) -> Result<(), SpanDefect> {
        let Some((_, known)) = def.field(field.number) else { return Ok(()) };
        if let (FieldKind::Message(inner), WireValue::Bytes(raw)) = (known.kind, field.value) {
            if std::ptr::eq(inner, &KEY_VALUE) && depth_left > 0 && is_plain_attribute(field) {
                return Ok(());
            }
            return self.check_message(raw, inner, depth_left);
        }
        let checked = match known.kind {
            FieldKind::Text if field.bytes().is_ok_and(is_utf8) => Ok(()),
            FieldKind::Text => field.text().map(drop),
            FieldKind::TraceId => return self.check_link_id(field, 16),
            FieldKind::SpanId => return self.check_link_id(field, 8),
            FieldKind::Bytes | FieldKind::Message(_) => field.bytes().map(drop),
            FieldKind::Bool | FieldKind::Int64 | FieldKind::Uint32 | FieldKind::Enum(_) => {
                field.varint().map(drop)
            }
            FieldKind::Fixed32 => field.fixed32().map(drop),
            FieldKind::Fixed64 | FieldKind::Double => field.fixed64().map(drop),
        };
        checked.map_err(|error| self.wire_defect(error))
    }

    /// [`check_span`] handles the IDs of the span itself, so these belong to a link.
    fn check_link_id(&self, field: &ProtobufField<'_>, length: usize) -> Result<(), SpanDefect> {
        let bytes = field.bytes().map_err(|error| self.wire_defect(error))?.len();
        if bytes != 0 && bytes != length {
            return Err(SpanDefect::LinkId { bytes });
        }
        Ok(())
    }
}
