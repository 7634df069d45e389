//! Shreds an encoded span into fields and values, so that reassembly gives exactly the same bytes.
//!
//! A field is recognised only if it is encoded in the one canonical way (tags and lengths of least
//! size, the members of a message in the usual order); anything else is kept as raw bytes. Since
//! the canonical encoding of given members has a known length, comparing lengths is enough.

use clew_model::otlp::view::{ScalarValueView, parse_short_key_value, parse_short_scalar};
use clew_model::wire::{ProtobufReader, WireError, WireValue, bytes_field_len, varint_len};

use super::shapes::{FieldEncoding, SpanShapesBuilder};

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
                    self.push_attribute(shapes, raw, pair, false);
                }
                (11, WireValue::Bytes(event)) if is_canonical(raw, 11, event) => {
                    self.push_event(shapes, raw, event, columnar);
                }
                (number, value) => {
                    let (encoding, name, item) =
                        recognise_plain_field(number, value, raw, columnar).unwrap_or((
                            FieldEncoding::Raw,
                            &[],
                            ShreddedValue::Bytes(raw),
                        ));
                    self.push_field(shapes, encoding, false, name, item, raw);
                }
            }
        }
        let recognised = shapes.shape(&self.steps);
        if recognised.is_some() {
            return Ok(recognised);
        }
        self.steps.clear();
        self.items.clear();
        self.push_field(shapes, FieldEncoding::Raw, false, &[], ShreddedValue::Bytes(span), span);
        Ok(shapes.shape(&self.steps))
    }

    /// Records a field, as raw bytes if there are too many fields.
    #[inline(always)]
    fn push_field(
        &mut self,
        shapes: &mut SpanShapesBuilder,
        encoding: FieldEncoding,
        in_event: bool,
        name: &[u8],
        item: ShreddedValue<'a>,
        raw: &'a [u8],
    ) {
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

    #[inline(always)]
    fn push_attribute(
        &mut self,
        shapes: &mut SpanShapesBuilder,
        raw: &'a [u8],
        pair: &'a [u8],
        in_event: bool,
    ) {
        let (encoding, name, item) = recognise_attribute(pair).unwrap_or((
            FieldEncoding::Raw,
            &[],
            ShreddedValue::Bytes(raw),
        ));
        self.push_field(
            shapes,
            encoding,
            in_event && encoding != FieldEncoding::Raw,
            name,
            item,
            raw,
        );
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
        self.push_field(shapes, FieldEncoding::Event, true, &[], ShreddedValue::Empty, &[]);
        if self.push_event_fields(shapes, event, columnar).is_none() {
            self.steps.truncate(steps);
            self.items.truncate(steps);
            self.before = before;
            self.push_field(shapes, FieldEncoding::Raw, false, &[], ShreddedValue::Bytes(raw), raw);
            return;
        }
        self.push_field(shapes, FieldEncoding::EventEnd, true, &[], ShreddedValue::Empty, &[]);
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
            match (field.number, field.value) {
                (1, WireValue::Fixed64(time)) if raw.len() == 9 => {
                    let since = time.wrapping_sub(columnar.start).cast_signed();
                    self.push_field(
                        shapes,
                        FieldEncoding::EventTime,
                        true,
                        &[],
                        ShreddedValue::Int(since),
                        raw,
                    );
                }
                (2, WireValue::Bytes(name)) if is_canonical(raw, 2, name) => {
                    self.push_field(
                        shapes,
                        FieldEncoding::EventName,
                        true,
                        &[],
                        ShreddedValue::Bytes(name),
                        raw,
                    );
                }
                (3, WireValue::Bytes(pair)) if is_canonical(raw, 3, pair) => {
                    self.push_attribute(shapes, raw, pair, true);
                }
                (4, WireValue::Varint(count)) if raw.len() == 1 + varint_len(count) => {
                    let item = ShreddedValue::Int(count.cast_signed());
                    self.push_field(shapes, FieldEncoding::DroppedAttributes, true, &[], item, raw);
                }
                _ => self.push_field(
                    shapes,
                    FieldEncoding::Raw,
                    false,
                    &[],
                    ShreddedValue::Bytes(raw),
                    raw,
                ),
            }
        }
    }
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
    let nothing = |encoding: FieldEncoding| Some((encoding, &[][..], ShreddedValue::Empty));
    let int = |encoding: FieldEncoding, value: u64| {
        Some((encoding, &[][..], ShreddedValue::Int(value.cast_signed())))
    };
    match (number, value) {
        (1, WireValue::Bytes(id)) if raw.len() == 18 && *id == columnar.trace_id => {
            nothing(FieldEncoding::TraceId)
        }
        (2, WireValue::Bytes(id)) if raw.len() == 10 && *id == columnar.span_id => {
            nothing(FieldEncoding::SpanId)
        }
        (4, WireValue::Bytes(id)) if raw.len() == 10 => {
            match (<[u8; 8]>::try_from(id), columnar.parent) {
                (Ok(id), Some(parent)) if id == parent => nothing(FieldEncoding::Parent),
                (Ok(id), _) => int(FieldEncoding::ParentElsewhere, u64::from_le_bytes(id)),
                (Err(_), _) => None,
            }
        }
        (5, WireValue::Bytes(name)) if is_canonical(raw, 5, name) => {
            Some((FieldEncoding::Name, &[], ShreddedValue::Bytes(name)))
        }
        (6, WireValue::Varint(kind)) if raw.len() == 2 && kind == u64::from(columnar.kind) => {
            nothing(FieldEncoding::Kind)
        }
        (7, WireValue::Fixed64(start)) if raw.len() == 9 && start == columnar.start => {
            nothing(FieldEncoding::Start)
        }
        (8, WireValue::Fixed64(end)) if raw.len() == 9 => {
            if end == columnar.end {
                nothing(FieldEncoding::End)
            } else {
                int(FieldEncoding::EarlyEnd, end)
            }
        }
        (3, WireValue::Bytes(state)) if is_canonical(raw, 3, state) => {
            Some((FieldEncoding::TraceState, &[], ShreddedValue::Bytes(state)))
        }
        (10 | 12 | 14, WireValue::Varint(count)) if raw.len() == 1 + varint_len(count) => {
            let encoding = match number {
                10 => FieldEncoding::DroppedAttributes,
                12 => FieldEncoding::DroppedEvents,
                _ => FieldEncoding::DroppedLinks,
            };
            int(encoding, count)
        }
        (15, WireValue::Bytes(status)) if is_canonical(raw, 15, status) => {
            recognise_status(status, columnar)
        }
        (16, WireValue::Fixed32(flags)) if raw.len() == 6 => {
            int(FieldEncoding::Flags, u64::from(flags))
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
    let mut recognised: RecognisedField<'a> = (FieldEncoding::Status, &[], ShreddedValue::Empty);
    let mut length = 2;
    if let (2, WireValue::Bytes(message)) = (field.number, field.value) {
        recognised = (FieldEncoding::StatusMessage, &[], ShreddedValue::Bytes(message));
        length += bytes_field_len(2, message.len());
        field = reader.next_field().ok()??;
    }
    let code_fits =
        (field.number, field.value) == (3, WireValue::Varint(u64::from(columnar.status)));
    (code_fits && status.len() == length).then_some(recognised)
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
    let key = match reader.next_field().ok()?? {
        field if field.number == 1 => field.bytes().ok()?,
        _ => return None,
    };
    let value = match reader.next_field().ok()?? {
        field if field.number == 2 => field.bytes().ok()?,
        _ => return None,
    };
    if pair.len() != bytes_field_len(1, key.len()) + bytes_field_len(2, value.len()) {
        return None;
    }
    let mut reader = ProtobufReader::new(value);
    let recognised = match reader.next_field() {
        Ok(Some(field)) => match (field.number, field.value) {
            (1, WireValue::Bytes(text)) if value.len() == bytes_field_len(1, text.len()) => {
                (FieldEncoding::Text, key, ShreddedValue::Bytes(text))
            }
            (2, WireValue::Varint(1)) if value.len() == 2 => {
                (FieldEncoding::True, key, ShreddedValue::Empty)
            }
            (2, WireValue::Varint(0)) if value.len() == 2 => {
                (FieldEncoding::False, key, ShreddedValue::Empty)
            }
            (3, WireValue::Varint(number)) if value.len() == 1 + varint_len(number) => {
                (FieldEncoding::Int, key, ShreddedValue::Int(number.cast_signed()))
            }
            (4, WireValue::Fixed64(bits)) if value.len() == 9 => {
                (FieldEncoding::Double, key, ShreddedValue::Int(bits.cast_signed()))
            }
            _ => (FieldEncoding::Other, key, ShreddedValue::Bytes(value)),
        },
        _ => (FieldEncoding::Other, key, ShreddedValue::Bytes(value)),
    };
    Some(recognised)
}
