//! Reassembles a span from its shape and values: the inverse of [`super::shred`].

use std::ops::Range;

use clew_model::TraceId;
use clew_model::wire::{
    bytes_field_len, put_fixed32_field, put_fixed64_field, put_len_header, put_varint,
    put_varint_field, varint_len,
};

use super::PAGE;
use super::read_values::{FieldValues, StringColumnReader, put_length_delimited};
use super::shapes::{FieldEncoding, ShapeField};
use crate::columns::{ColumnChunk, ParentLocation};
use crate::error::BlockError;

/// A trace, or the part of it that is in one page.
#[derive(Debug, Clone)]
pub(super) struct PageTraceRows {
    pub(super) id: TraceId,
    pub(super) start: u64,
    pub(super) rows: Range<u32>,
}

/// Appends spans of one trace, row by row.
pub(super) struct SpanAssembler<'a> {
    columns: &'a [FieldValues],
    /// The next value of each field.
    cursors: Vec<usize>,
    chunk: &'a ColumnChunk,
    trace: &'a PageTraceRows,
    out: Vec<u8>,
    /// The current event, whose length must be known before it is written.
    event: Vec<u8>,
}

#[derive(Debug, Clone, Copy)]
struct AssembledRow {
    row: u32,
    start: u64,
    end: u64,
    status: u8,
}

/// A reference to a value that is known to exist in a string column.
struct StringSlice<'a> {
    strings: &'a StringColumnReader,
    at: usize,
    length: usize,
}

impl StringSlice<'_> {
    #[inline]
    fn append_to(&self, out: &mut Vec<u8>) {
        // This cannot fail, since its length was found.
        let _ = self.strings.append(self.at, out);
    }

    #[inline]
    fn put_length_delimited(&self, out: &mut Vec<u8>, tag: u8) {
        out.push(tag);
        put_varint(out, self.length as u64);
        self.append_to(out);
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
        SpanAssembler { columns, cursors, chunk, trace, out: Vec::new(), event: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.out.len()
    }

    /// The spans, and where each field's next value is.
    pub(super) fn into_parts(self) -> (Vec<u8>, Vec<usize>) {
        (self.out, self.cursors)
    }

    /// Appends the span of a row.
    pub(super) fn append_span(
        &mut self,
        row: u32,
        steps: &[u32],
        fields: &[ShapeField],
    ) -> Result<(), BlockError> {
        let start_in_trace = self.chunk.start_in_trace(row).ok_or_else(missing_value_error)?;
        let start = self.trace.start.saturating_add(start_in_trace);
        let duration = self.chunk.duration(row).ok_or_else(missing_value_error)?;
        let at = AssembledRow {
            row,
            start,
            end: start.saturating_add(duration),
            status: self.chunk.status(row).ok_or_else(missing_value_error)?,
        };
        let mut out = std::mem::take(&mut self.out);
        let mut event = std::mem::take(&mut self.event);
        let mut in_event = false;
        for step in steps {
            let field = fields.get(*step as usize).ok_or_else(missing_value_error)?;
            match field.encoding {
                FieldEncoding::Event => {
                    event.clear();
                    in_event = true;
                }
                FieldEncoding::EventEnd => {
                    put_length_delimited(&mut out, 11 << 3 | 2, &event);
                    in_event = false;
                }
                _ => {
                    let into = if in_event { &mut event } else { &mut out };
                    self.append_field(into, *step, field, &at, in_event)?;
                }
            }
        }
        (self.out, self.event) = (out, event);
        Ok(())
    }

    fn append_field(
        &mut self,
        out: &mut Vec<u8>,
        step: u32,
        field: &ShapeField,
        at: &AssembledRow,
        in_event: bool,
    ) -> Result<(), BlockError> {
        match field.encoding {
            FieldEncoding::Text => {
                let text = self.next_string(step)?;
                put_attribute(out, in_event, &field.name, bytes_field_len(1, text.length));
                text.put_length_delimited(out, 1 << 3 | 2);
            }
            FieldEncoding::Int => {
                let number = self.next_int(step)?.cast_unsigned();
                put_attribute(out, in_event, &field.name, 1 + varint_len(number));
                put_varint_field(out, 3, number);
            }
            FieldEncoding::True | FieldEncoding::False => {
                put_attribute(out, in_event, &field.name, 2);
                put_varint_field(out, 2, u64::from(field.encoding == FieldEncoding::True));
            }
            FieldEncoding::Double => {
                let bits = self.next_int(step)?.cast_unsigned();
                put_attribute(out, in_event, &field.name, 9);
                put_fixed64_field(out, 4, bits);
            }
            FieldEncoding::Other => {
                let value = self.next_string(step)?;
                put_attribute(out, in_event, &field.name, value.length);
                value.append_to(out);
            }
            FieldEncoding::Raw => self.next_string(step)?.append_to(out),
            FieldEncoding::TraceId => put_length_delimited(out, 1 << 3 | 2, &self.trace.id.0),
            FieldEncoding::SpanId => put_length_delimited(out, 2 << 3 | 2, &self.span_id(at.row)?),
            FieldEncoding::Parent => {
                let Some(ParentLocation::Row(parent)) = self.chunk.parent(at.row) else {
                    return Err(missing_value_error());
                };
                put_length_delimited(out, 4 << 3 | 2, &self.span_id(parent)?);
            }
            FieldEncoding::ParentElsewhere => {
                put_length_delimited(out, 4 << 3 | 2, &self.next_int(step)?.to_le_bytes());
            }
            FieldEncoding::Name => self.next_string(step)?.put_length_delimited(out, 5 << 3 | 2),
            FieldEncoding::Kind => {
                let kind = self.chunk.kind(at.row).ok_or_else(missing_value_error)?;
                put_varint_field(out, 6, u64::from(kind));
            }
            FieldEncoding::Start => put_fixed64_field(out, 7, at.start),
            FieldEncoding::End => put_fixed64_field(out, 8, at.end),
            FieldEncoding::EarlyEnd => {
                put_fixed64_field(out, 8, self.next_int(step)?.cast_unsigned())
            }
            FieldEncoding::Status => {
                put_len_header(out, 15, 2);
                put_varint_field(out, 3, u64::from(at.status));
            }
            FieldEncoding::StatusMessage => {
                let message = self.next_string(step)?;
                put_len_header(out, 15, bytes_field_len(2, message.length) + 2);
                message.put_length_delimited(out, 2 << 3 | 2);
                put_varint_field(out, 3, u64::from(at.status));
            }
            FieldEncoding::TraceState => {
                self.next_string(step)?.put_length_delimited(out, 3 << 3 | 2)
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
                put_varint_field(out, number, self.next_int(step)?.cast_unsigned());
            }
            FieldEncoding::Flags => {
                let flags =
                    u32::try_from(self.next_int(step)?).map_err(|_| missing_value_error())?;
                put_fixed32_field(out, 16, flags);
            }
            FieldEncoding::EventTime => {
                let time = at.start.wrapping_add_signed(self.next_int(step)?);
                put_fixed64_field(out, 1, time);
            }
            FieldEncoding::EventName => {
                self.next_string(step)?.put_length_delimited(out, 2 << 3 | 2)
            }
            // The caller handles event boundaries.
            FieldEncoding::Event | FieldEncoding::EventEnd => {}
        }
        Ok(())
    }

    #[inline]
    fn advance_cursor(&mut self, step: u32) -> Result<usize, BlockError> {
        let cursor = self.cursors.get_mut(step as usize).ok_or_else(missing_value_error)?;
        *cursor += 1;
        Ok(*cursor - 1)
    }

    #[inline]
    fn next_string(&mut self, step: u32) -> Result<StringSlice<'a>, BlockError> {
        let at = self.advance_cursor(step)?;
        match self.columns.get(step as usize) {
            Some(FieldValues::Bytes(strings)) => {
                let length = strings.length(at).ok_or_else(missing_value_error)?;
                Ok(StringSlice { strings, at, length })
            }
            _ => Err(missing_value_error()),
        }
    }

    #[inline]
    fn next_int(&mut self, step: u32) -> Result<i64, BlockError> {
        let at = self.advance_cursor(step)?;
        match self.columns.get(step as usize) {
            Some(FieldValues::Ints(values)) => values.get(at).ok_or_else(missing_value_error),
            _ => Err(missing_value_error()),
        }
    }

    fn span_id(&self, row: u32) -> Result<[u8; 8], BlockError> {
        self.chunk.span_id(row).ok_or_else(missing_value_error)
    }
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
