//! Shreds an encoded span into fields and values, so that reassembly gives exactly the same bytes.
//!
//! A field is recognised only if it is encoded in the one canonical way (tags and lengths of least
//! size, the members of a message in the usual order); anything else is kept as raw bytes. Since
//! the canonical encoding of given members has a known length, comparing lengths is enough.

use clew_model::TimeInterval;
use clew_model::otlp::SpanView;
use clew_model::otlp::view::{ScalarValueView, parse_short_key_value, parse_short_scalar};
use clew_model::wire::{ProtobufReader, WireError, WireValue, bytes_field_len, varint_len};

use super::shapes::{FieldEncoding, SpanShapesBuilder};
use crate::term::{kind_byte, status_byte};

/// The fields of a span that the columns section stores, and that the page therefore omits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ColumnarFields {
    pub(crate) trace_id: [u8; 16],
    pub(crate) span_id: [u8; 8],
    /// The span ID of the parent's row, if that row is in the same page.
    pub(crate) parent: Option<[u8; 8]>,
    pub(crate) start: u64,
    /// Never before the start.
    pub(crate) end: u64,
    pub(crate) kind: u8,
    pub(crate) status: u8,
}

/// What a span table needs to know of a span apart from its values.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpanOutline {
    /// With the ID of the parent, wherever that is.
    pub(crate) columnar: ColumnarFields,
    pub(crate) kind: i32,
    pub(crate) status: i32,
}

impl SpanOutline {
    /// `None` if the span is damaged or lacks an ID.
    #[inline]
    pub(crate) fn parse(raw: &[u8]) -> Option<SpanOutline> {
        // Unlike `parse`, this is inlined, which saves copying the view.
        let view = SpanView::parse_with(raw, |_| Ok(())).ok()?;
        let period = view.period();
        let columnar = ColumnarFields {
            trace_id: view.trace()?.0,
            span_id: view.span()?.0,
            parent: view.parent().map(|parent| parent.0),
            start: period.start,
            end: period.end,
            kind: kind_byte(view.kind),
            status: status_byte(view.status_code),
        };
        Some(SpanOutline { columnar, kind: view.kind, status: view.status_code })
    }

    pub(crate) const fn period(&self) -> TimeInterval {
        TimeInterval { start: self.columnar.start, end: self.columnar.end }
    }
}

/// The value of one field.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum ShreddedValue<'a> {
    Empty,
    Bytes(&'a [u8]),
    Int(i64),
}

/// The fields of the current span with their values, and its shape.
#[derive(Debug, Default)]
pub(crate) struct ShreddedSpan<'a> {
    /// Field ordinals, in order.
    pub(crate) steps: Vec<u32>,
    pub(crate) items: Vec<ShreddedValue<'a>>,
    before: u32,
}

/// The encoding of a field, its key if it is an attribute, and its value.
type RecognisedField<'a> = (FieldEncoding, &'a [u8], ShreddedValue<'a>);

impl<'a> ShreddedSpan<'a> {
    /// Shreds `span`, and returns the ordinal of its shape.
    ///
    /// # Errors
    /// [`WireError`] when the bytes are not a protobuf message.
    pub(crate) fn shred(
        &mut self,
        shapes: &mut SpanShapesBuilder,
        span: &'a [u8],
        columnar: &ColumnarFields,
    ) -> Result<Option<u32>, WireError> {
        self.steps.clear();
        self.items.clear();
        self.before = 0;
        let mut reader = ProtobufReader::new(span);
        loop {
            let rest = reader.rest();
            let Some(field) = reader.next_field()? else { break };
            let raw = &rest[..rest.len() - reader.rest().len()];
            match (field.number, field.value) {
                (9, WireValue::Bytes(pair)) if is_canonical(raw, 9, pair) => {
                    self.push_field(shapes, recognise_attribute(pair), false, raw);
                }
                (11, WireValue::Bytes(event)) if is_canonical(raw, 11, event) => {
                    self.push_event(shapes, raw, event, columnar);
                }
                (number, value) => {
                    let recognised = recognise_plain_field(number, value, raw, columnar);
                    self.push_field(shapes, recognised, false, raw);
                }
            }
        }
        let recognised = shapes.shape(&self.steps);
        if recognised.is_some() {
            return Ok(recognised);
        }
        self.steps.clear();
        self.items.clear();
        self.push_field(shapes, None, false, span);
        Ok(shapes.shape(&self.steps))
    }

    /// Records a field, as raw bytes if it was not recognised or there are too many fields.
    #[inline(always)]
    fn push_field(
        &mut self,
        shapes: &mut SpanShapesBuilder,
        recognised: Option<RecognisedField<'a>>,
        in_event: bool,
        raw: &'a [u8],
    ) {
        let in_event = in_event && recognised.is_some();
        let (encoding, name, item) =
            recognised.unwrap_or((FieldEncoding::Raw, &[], ShreddedValue::Bytes(raw)));
        match shapes.field(self.before, encoding, in_event, name) {
            Some(field) => {
                self.before = field;
                self.steps.push(field);
                self.items.push(item);
            }
            None => {
                self.before = 0;
                self.steps.push(0);
                self.items.push(ShreddedValue::Bytes(raw));
            }
        }
    }

    /// Shreds an event, or records all of it as raw bytes if it does not parse.
    fn push_event(
        &mut self,
        shapes: &mut SpanShapesBuilder,
        raw: &'a [u8],
        event: &'a [u8],
        columnar: &ColumnarFields,
    ) {
        let (steps, before) = (self.steps.len(), self.before);
        self.push_field(shapes, empty_field(FieldEncoding::Event), true, &[]);
        if self.push_event_fields(shapes, event, columnar).is_none() {
            self.steps.truncate(steps);
            self.items.truncate(steps);
            self.before = before;
            self.push_field(shapes, None, false, raw);
            return;
        }
        self.push_field(shapes, empty_field(FieldEncoding::EventEnd), true, &[]);
    }

    fn push_event_fields(
        &mut self,
        shapes: &mut SpanShapesBuilder,
        event: &'a [u8],
        columnar: &ColumnarFields,
    ) -> Option<()> {
        let mut reader = ProtobufReader::new(event);
        loop {
            let rest = reader.rest();
            let Some(field) = reader.next_field().ok()? else { return Some(()) };
            let raw = &rest[..rest.len() - reader.rest().len()];
            let recognised = match (field.number, field.value) {
                (1, WireValue::Fixed64(time)) if raw.len() == 9 => {
                    int_field(FieldEncoding::EventTime, time.wrapping_sub(columnar.start))
                }
                (2, WireValue::Bytes(name)) if is_canonical(raw, 2, name) => {
                    bytes_field(FieldEncoding::EventName, name)
                }
                (3, WireValue::Bytes(pair)) if is_canonical(raw, 3, pair) => {
                    recognise_attribute(pair)
                }
                (4, WireValue::Varint(count)) if raw.len() == 1 + varint_len(count) => {
                    int_field(FieldEncoding::DroppedAttributes, count)
                }
                _ => None,
            };
            self.push_field(shapes, recognised, true, raw);
        }
    }
}

const fn empty_field<'a>(encoding: FieldEncoding) -> Option<RecognisedField<'a>> {
    Some((encoding, &[], ShreddedValue::Empty))
}

const fn int_field<'a>(encoding: FieldEncoding, value: u64) -> Option<RecognisedField<'a>> {
    Some((encoding, &[], ShreddedValue::Int(value.cast_signed())))
}

const fn bytes_field(encoding: FieldEncoding, value: &[u8]) -> Option<RecognisedField<'_>> {
    Some((encoding, &[], ShreddedValue::Bytes(value)))
}

#[inline]
fn is_canonical(raw: &[u8], number: u32, content: &[u8]) -> bool {
    raw.len() == bytes_field_len(number, content.len())
}

/// A field that is neither an attribute nor an event.
fn recognise_plain_field<'a>(
    number: u32,
    value: WireValue<'a>,
    raw: &'a [u8],
    columnar: &ColumnarFields,
) -> Option<RecognisedField<'a>> {
    match (number, value) {
        (1, WireValue::Bytes(id)) if raw.len() == 18 && *id == columnar.trace_id => {
            empty_field(FieldEncoding::TraceId)
        }
        (2, WireValue::Bytes(id)) if raw.len() == 10 && *id == columnar.span_id => {
            empty_field(FieldEncoding::SpanId)
        }
        (4, WireValue::Bytes(id)) if raw.len() == 10 => {
            match (<[u8; 8]>::try_from(id), columnar.parent) {
                (Ok(id), Some(parent)) if id == parent => empty_field(FieldEncoding::Parent),
                (Ok(id), _) => int_field(FieldEncoding::ParentElsewhere, u64::from_le_bytes(id)),
                (Err(_), _) => None,
            }
        }
        (5, WireValue::Bytes(name)) if is_canonical(raw, 5, name) => {
            bytes_field(FieldEncoding::Name, name)
        }
        (6, WireValue::Varint(kind)) if raw.len() == 2 && kind == u64::from(columnar.kind) => {
            empty_field(FieldEncoding::Kind)
        }
        (7, WireValue::Fixed64(start)) if raw.len() == 9 && start == columnar.start => {
            empty_field(FieldEncoding::Start)
        }
        (8, WireValue::Fixed64(end)) if raw.len() == 9 => {
            if end == columnar.end {
                empty_field(FieldEncoding::End)
            } else {
                int_field(FieldEncoding::EarlyEnd, end)
            }
        }
        (3, WireValue::Bytes(state)) if is_canonical(raw, 3, state) => {
            bytes_field(FieldEncoding::TraceState, state)
        }
        (10 | 12 | 14, WireValue::Varint(count)) if raw.len() == 1 + varint_len(count) => {
            let encoding = match number {
                10 => FieldEncoding::DroppedAttributes,
                12 => FieldEncoding::DroppedEvents,
                _ => FieldEncoding::DroppedLinks,
            };
            int_field(encoding, count)
        }
        (15, WireValue::Bytes(status)) if is_canonical(raw, 15, status) => {
            recognise_status(status, columnar)
        }
        (16, WireValue::Fixed32(flags)) if raw.len() == 6 => {
            int_field(FieldEncoding::Flags, u64::from(flags))
        }
        _ => None,
    }
}

/// Recognises a status with a code and an optional message.
fn recognise_status<'a>(
    status: &'a [u8],
    columnar: &ColumnarFields,
) -> Option<RecognisedField<'a>> {
    let mut reader = ProtobufReader::new(status);
    let mut field = reader.next_field().ok()??;
    let mut recognised = empty_field(FieldEncoding::Status);
    let mut length = 2;
    if let (2, WireValue::Bytes(message)) = (field.number, field.value) {
        recognised = bytes_field(FieldEncoding::StatusMessage, message);
        length += bytes_field_len(2, message.len());
        field = reader.next_field().ok()??;
    }
    let code_fits =
        (field.number, field.value) == (3, WireValue::Varint(u64::from(columnar.status)));
    recognised.filter(|_| code_fits && status.len() == length)
}

/// Recognises an attribute, with a fast path for short scalars.
#[inline(always)]
fn recognise_attribute(pair: &[u8]) -> Option<RecognisedField<'_>> {
    if let Some((key, value)) = parse_short_key_value(pair)
        && let Some(value) = parse_short_scalar(value)
    {
        return Some(match value {
            ScalarValueView::Text(text) => (FieldEncoding::Text, key, ShreddedValue::Bytes(text)),
            ScalarValueView::Bool(true) => (FieldEncoding::True, key, ShreddedValue::Empty),
            ScalarValueView::Bool(false) => (FieldEncoding::False, key, ShreddedValue::Empty),
            ScalarValueView::Int(number) => (FieldEncoding::Int, key, ShreddedValue::Int(number)),
            ScalarValueView::Double(bits) => {
                (FieldEncoding::Double, key, ShreddedValue::Int(bits.cast_signed()))
            }
        });
    }
    recognise_any_attribute(pair)
}

/// The general path of [`recognise_attribute`].
fn recognise_any_attribute(pair: &[u8]) -> Option<RecognisedField<'_>> {
    let mut reader = ProtobufReader::new(pair);
    let mut next_bytes = |number: u32| {
        reader.next_field().ok()?.filter(|field| field.number == number)?.bytes().ok()
    };
    let (key, value) = (next_bytes(1)?, next_bytes(2)?);
    if pair.len() != bytes_field_len(1, key.len()) + bytes_field_len(2, value.len()) {
        return None;
    }
    let first = ProtobufReader::new(value).next_field().ok().flatten();
    let (encoding, item) = match first.map(|field| (field.number, field.value)) {
        Some((1, WireValue::Bytes(text))) if is_canonical(value, 1, text) => {
            (FieldEncoding::Text, ShreddedValue::Bytes(text))
        }
        Some((2, WireValue::Varint(1))) if value.len() == 2 => {
            (FieldEncoding::True, ShreddedValue::Empty)
        }
        Some((2, WireValue::Varint(0))) if value.len() == 2 => {
            (FieldEncoding::False, ShreddedValue::Empty)
        }
        Some((3, WireValue::Varint(number))) if value.len() == 1 + varint_len(number) => {
            (FieldEncoding::Int, ShreddedValue::Int(number.cast_signed()))
        }
        Some((4, WireValue::Fixed64(bits))) if value.len() == 9 => {
            (FieldEncoding::Double, ShreddedValue::Int(bits.cast_signed()))
        }
        _ => (FieldEncoding::Other, ShreddedValue::Bytes(value)),
    };
    Some((encoding, key, item))
}
