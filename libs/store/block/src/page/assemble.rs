//! Reassembles a span from its shape and values: the inverse of [`super::shred`].

use std::ops::Range;
use std::sync::Arc;

use clew_model::TraceId;
use clew_model::wire::{
    bytes_field_len, put_fixed32_field, put_fixed64_field, put_len_header, put_varint,
    put_varint_field, varint_len,
};

use super::PAGE;
use super::read_values::{FieldValues, StringColumnReader, put_length_delimited};
use super::shapes::{ColumnType, FieldEncoding, ShapeField};
use super::shred::ColumnarFields;
use crate::columns::{ColumnChunk, ParentLocation};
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

/// A trace, or the part of it that is in one page.
#[derive(Debug, Clone)]
pub(super) struct PageTraceRows {
    pub(super) id: TraceId,
    pub(super) start: u64,
    pub(super) rows: Range<u32>,
}

/// A byte string that may not be contiguous in memory.
pub(super) trait ByteString {
    fn length(&self) -> usize;

    fn append_to(&self, out: &mut Vec<u8>);

    #[inline]
    fn put_length_delimited(&self, out: &mut Vec<u8>, tag: u8) {
        out.push(tag);
        put_varint(out, self.length() as u64);
        self.append_to(out);
    }
}

/// Yields the values of a span, in the order of its shape's fields.
pub(super) trait FieldValueSource {
    type String: ByteString;

    fn next_string(&mut self, field: u32) -> Result<Self::String, BlockError>;

    fn next_int(&mut self, field: u32) -> Result<i64, BlockError>;
}

/// Appends the spans of one trace of a page, row by row.
pub(super) struct SpanAssembler<'a> {
    values: ColumnCursors<'a>,
    chunk: &'a ColumnChunk,
    trace: &'a PageTraceRows,
    out: Vec<u8>,
}

/// The columns of a page, and the position of the next value in each.
struct ColumnCursors<'a> {
    columns: &'a [FieldValues],
    cursors: Vec<usize>,
}

/// A reference to a value that is known to exist in a string column.
struct StringSlice<'a> {
    strings: &'a StringColumnReader,
    at: usize,
    length: usize,
}

impl ByteString for StringSlice<'_> {
    #[inline]
    fn length(&self) -> usize {
        self.length
    }

    #[inline]
    fn append_to(&self, out: &mut Vec<u8>) {
        // This cannot fail, since its length was found.
        let _ = self.strings.append(self.at, out);
    }
}

pub(super) const fn missing_value_error() -> BlockError {
    BlockError::corrupt(PAGE, "a value is missing")
}

impl<'a> SpanAssembler<'a> {
    /// Continues with the values that `cursors` point at.
    pub(super) fn new(
        columns: &'a [FieldValues],
        cursors: Vec<usize>,
        chunk: &'a ColumnChunk,
        trace: &'a PageTraceRows,
    ) -> SpanAssembler<'a> {
        SpanAssembler { values: ColumnCursors { columns, cursors }, chunk, trace, out: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.out.len()
    }

    /// The spans, and where each field's next value is.
    pub(super) fn into_parts(self) -> (Vec<u8>, Vec<usize>) {
        (self.out, self.values.cursors)
    }

    /// Appends the span of a row.
    pub(super) fn append_span(
        &mut self,
        row: u32,
        steps: &[u32],
        fields: &[ShapeField],
        attributes: AttributeSelection<'_>,
    ) -> Result<(), BlockError> {
        let columnar = self.columnar_fields(row).ok_or_else(missing_value_error)?;
        assemble_span(&mut self.out, steps, fields, attributes, &columnar, &mut self.values)
    }

    fn columnar_fields(&self, row: u32) -> Option<ColumnarFields> {
        let chunk = self.chunk;
        let start = self.trace.start.saturating_add(chunk.start_in_trace(row)?);
        Some(ColumnarFields {
            trace_id: self.trace.id.0,
            span_id: chunk.span_id(row)?,
            parent: match chunk.parent(row) {
                Some(ParentLocation::Row(parent)) => chunk.span_id(parent),
                _ => None,
            },
            start,
            end: start.saturating_add(chunk.duration(row)?),
            kind: chunk.kind(row)?,
            status: chunk.status(row)?,
        })
    }
}

impl ColumnCursors<'_> {
    #[inline]
    fn advance(&mut self, field: u32) -> Result<usize, BlockError> {
        let cursor = self.cursors.get_mut(field as usize).ok_or_else(missing_value_error)?;
        *cursor += 1;
        Ok(*cursor - 1)
    }
}

impl<'a> FieldValueSource for ColumnCursors<'a> {
    type String = StringSlice<'a>;

    #[inline]
    fn next_string(&mut self, field: u32) -> Result<StringSlice<'a>, BlockError> {
        let at = self.advance(field)?;
        match self.columns.get(field as usize) {
            Some(FieldValues::Bytes(strings)) => {
                let length = strings.length(at).ok_or_else(missing_value_error)?;
                Ok(StringSlice { strings, at, length })
            }
            _ => Err(missing_value_error()),
        }
    }

    #[inline]
    fn next_int(&mut self, field: u32) -> Result<i64, BlockError> {
        let at = self.advance(field)?;
        match self.columns.get(field as usize) {
            Some(FieldValues::Ints(values)) => values.get(at).ok_or_else(missing_value_error),
            _ => Err(missing_value_error()),
        }
    }
}

/// Appends the span whose shape has the fields `steps`.
pub(super) fn assemble_span(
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
                put_length_delimited(out, 11 << 3 | 2, &event);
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
            text.put_length_delimited(out, 1 << 3 | 2);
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
        FieldEncoding::TraceId => put_length_delimited(out, 1 << 3 | 2, &columnar.trace_id),
        FieldEncoding::SpanId => put_length_delimited(out, 2 << 3 | 2, &columnar.span_id),
        FieldEncoding::Parent => {
            let parent = columnar.parent.ok_or_else(missing_value_error)?;
            put_length_delimited(out, 4 << 3 | 2, &parent);
        }
        FieldEncoding::ParentElsewhere => {
            put_length_delimited(out, 4 << 3 | 2, &values.next_int(step)?.to_le_bytes());
        }
        FieldEncoding::Name => values.next_string(step)?.put_length_delimited(out, 5 << 3 | 2),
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
            message.put_length_delimited(out, 2 << 3 | 2);
            put_varint_field(out, 3, u64::from(columnar.status));
        }
        FieldEncoding::TraceState => {
            values.next_string(step)?.put_length_delimited(out, 3 << 3 | 2)
        }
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
        FieldEncoding::EventName => values.next_string(step)?.put_length_delimited(out, 2 << 3 | 2),
        // The caller handles event boundaries.
        FieldEncoding::Event | FieldEncoding::EventEnd => {}
    }
    Ok(())
}

/// Appends an attribute's header and key, and the tag and length of its value.
#[inline]
fn put_attribute(out: &mut Vec<u8>, in_event: bool, key: &[u8], value: usize) {
    let number = if in_event { 3 } else { 9 };
    out.push(number << 3 | 2);
    put_varint(out, (bytes_field_len(1, key.len()) + bytes_field_len(2, value)) as u64);
    put_length_delimited(out, 1 << 3 | 2, key);
    out.push(2 << 3 | 2);
    put_varint(out, value as u64);
}
