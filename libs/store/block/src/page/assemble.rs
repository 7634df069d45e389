//! Reassembles a span from its shape and values: the inverse of [`super::shred`].

use std::sync::Arc;

use clew_model::wire::{
    bytes_field_len, put_bytes_field, put_fixed32_field, put_fixed64_field, put_len_header,
    put_varint_field, varint_len,
};

use super::fields::missing_value_error;
use super::read_values::StoredString;
use super::shapes::{ColumnType, FieldEncoding, ShapeField};
use super::shred::ColumnarFields;
use crate::error::BlockError;

/// Room for an event is reserved at once, so that its buffer rarely grows.
const EVENT_BYTES_TYPICAL: usize = 256;

/// Which attributes of spans and of their events are read. Spans with an unusual encoding keep all.
#[derive(Debug, Clone, Copy)]
pub enum AttributeSelection<'a> {
    All,
    Named(&'a [Arc<str>]),
}

impl AttributeSelection<'_> {
    #[inline]
    fn includes(self, field: &ShapeField) -> bool {
        let AttributeSelection::Named(names) = self else { return true };
        !field.encoding.is_attribute() || names.iter().any(|name| *name.as_bytes() == *field.name)
    }
}

/// A byte string that may not be contiguous in memory.
pub(crate) trait ByteString {
    fn length(&self) -> usize;

    fn append_to(&self, out: &mut Vec<u8>);

    #[inline]
    fn put_field(&self, out: &mut Vec<u8>, number: u32) {
        put_len_header(out, number, self.length());
        self.append_to(out);
    }
}

/// Yields the values of a span, in the order of its shape's fields.
pub(crate) trait FieldValueSource {
    type String: ByteString;

    fn next_string(&mut self, field: u32) -> Result<Self::String, BlockError>;

    fn next_int(&mut self, field: u32) -> Result<i64, BlockError>;
}

impl ByteString for StoredString<'_> {
    #[inline]
    fn length(&self) -> usize {
        self.len()
    }

    #[inline]
    fn append_to(&self, out: &mut Vec<u8>) {
        self.append(out);
    }
}

/// Appends the span whose shape has the fields `steps`.
pub(crate) fn assemble_span(
    out: &mut Vec<u8>,
    steps: &[u32],
    fields: &[ShapeField],
    attributes: AttributeSelection<'_>,
    columnar: &ColumnarFields,
    values: &mut impl FieldValueSource,
) -> Result<(), BlockError> {
    // The length of an event must be known before it is written.
    let (mut event, mut in_event) = (Vec::new(), false);
    for step in steps {
        let field = fields.get(*step as usize).ok_or_else(missing_value_error)?;
        match field.encoding {
            FieldEncoding::Event => {
                event.clear();
                event.reserve(EVENT_BYTES_TYPICAL);
                in_event = true;
            }
            FieldEncoding::EventEnd => {
                put_bytes_field(out, 11, &event);
                in_event = false;
            }
            encoding if !attributes.includes(field) => match encoding.column_type() {
                ColumnType::Empty => {}
                ColumnType::Bytes => drop(values.next_string(*step)?),
                ColumnType::Ints => drop(values.next_int(*step)?),
            },
            _ => {
                let into = if in_event { &mut event } else { &mut *out };
                append_field(into, *step, field, columnar, in_event, values)?;
            }
        }
    }
    Ok(())
}

#[inline]
fn append_field(
    out: &mut Vec<u8>,
    step: u32,
    field: &ShapeField,
    columnar: &ColumnarFields,
    in_event: bool,
    values: &mut impl FieldValueSource,
) -> Result<(), BlockError> {
    match field.encoding {
        FieldEncoding::Text => {
            let text = values.next_string(step)?;
            put_attribute(out, in_event, &field.name, bytes_field_len(1, text.length()));
            text.put_field(out, 1);
        }
        FieldEncoding::Int => {
            let number = values.next_int(step)?.cast_unsigned();
            put_attribute(out, in_event, &field.name, 1 + varint_len(number));
            put_varint_field(out, 3, number);
        }
        FieldEncoding::True | FieldEncoding::False => {
            put_attribute(out, in_event, &field.name, 2);
            put_varint_field(out, 2, u64::from(field.encoding == FieldEncoding::True));
        }
        FieldEncoding::Double => {
            let bits = values.next_int(step)?.cast_unsigned();
            put_attribute(out, in_event, &field.name, 9);
            put_fixed64_field(out, 4, bits);
        }
        FieldEncoding::Other => {
            let value = values.next_string(step)?;
            put_attribute(out, in_event, &field.name, value.length());
            value.append_to(out);
        }
        FieldEncoding::Raw => values.next_string(step)?.append_to(out),
        FieldEncoding::TraceId => put_bytes_field(out, 1, &columnar.trace_id),
        FieldEncoding::SpanId => put_bytes_field(out, 2, &columnar.span_id),
        FieldEncoding::Parent => {
            let parent = columnar.parent.ok_or_else(missing_value_error)?;
            put_bytes_field(out, 4, &parent);
        }
        FieldEncoding::ParentElsewhere => {
            put_bytes_field(out, 4, &values.next_int(step)?.to_le_bytes());
        }
        FieldEncoding::Name => values.next_string(step)?.put_field(out, 5),
        FieldEncoding::Kind => put_varint_field(out, 6, u64::from(columnar.kind)),
        FieldEncoding::Start => put_fixed64_field(out, 7, columnar.start),
        FieldEncoding::End => put_fixed64_field(out, 8, columnar.end),
        FieldEncoding::EarlyEnd => {
            put_fixed64_field(out, 8, values.next_int(step)?.cast_unsigned())
        }
        FieldEncoding::Status => {
            put_len_header(out, 15, 2);
            put_varint_field(out, 3, u64::from(columnar.status));
        }
        FieldEncoding::StatusMessage => {
            let message = values.next_string(step)?;
            put_len_header(out, 15, bytes_field_len(2, message.length()) + 2);
            message.put_field(out, 2);
            put_varint_field(out, 3, u64::from(columnar.status));
        }
        FieldEncoding::TraceState => values.next_string(step)?.put_field(out, 3),
        FieldEncoding::DroppedAttributes
        | FieldEncoding::DroppedEvents
        | FieldEncoding::DroppedLinks => {
            let number = match field.encoding {
                FieldEncoding::DroppedAttributes if in_event => 4,
                FieldEncoding::DroppedAttributes => 10,
                FieldEncoding::DroppedEvents => 12,
                _ => 14,
            };
            put_varint_field(out, number, values.next_int(step)?.cast_unsigned());
        }
        FieldEncoding::Flags => {
            let flags = u32::try_from(values.next_int(step)?).map_err(|_| missing_value_error())?;
            put_fixed32_field(out, 16, flags);
        }
        FieldEncoding::EventTime => {
            let time = columnar.start.wrapping_add_signed(values.next_int(step)?);
            put_fixed64_field(out, 1, time);
        }
        FieldEncoding::EventName => values.next_string(step)?.put_field(out, 2),
        // The caller handles event boundaries.
        FieldEncoding::Event | FieldEncoding::EventEnd => {}
    }
    Ok(())
}

/// Appends an attribute's header and key, and the tag and length of its value.
#[inline]
fn put_attribute(out: &mut Vec<u8>, in_event: bool, key: &[u8], value: usize) {
    let number = if in_event { 3 } else { 9 };
    put_len_header(out, number, bytes_field_len(1, key.len()) + bytes_field_len(2, value));
    put_bytes_field(out, 1, key);
    put_len_header(out, 2, value);
}
