//! Unpacks a page into its rows and the value columns of its fields, and looks up values in these.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_model::TraceId;

use super::field_column::{FieldColumn, ValueLocation};
use super::read_values::{
    FieldValues, IntColumnReader, StoredString, StreamReaders, StringColumnReader, StringCursor,
};
use super::rows::PageRows;
use super::shapes::{ColumnType, FieldEncoding, SpanShapes};
use super::value_dictionary::FieldDictionary;
use super::{BlockRecords, PAGE};
use crate::encoding::codec::{Decompressor, SectionReader, verify_checksum};
use crate::error::BlockError;
use crate::format::footer::FormatVersion;
use crate::format::page_entry::PageEntry;

pub(super) const fn missing_value_error() -> BlockError {
    BlockError::corrupt(PAGE, "a value is missing")
}

/// A trace, or the part of it that is in one page.
#[derive(Debug, Clone)]
pub(super) struct PageTraceRows {
    pub(super) id: TraceId,
    pub(super) start: u64,
    pub(super) rows: Range<u32>,
}

/// The content of a page, without what the columns section has.
#[derive(Debug, Clone)]
pub(super) struct PageFields {
    pub(super) traces: Vec<PageTraceRows>,
    pub(super) rows: PageRows,
    /// Those of the fields that were read, by their ordinals.
    pub(super) columns: Vec<FieldColumn>,
    /// The value dictionary of the block, by field.
    shared: Arc<[FieldDictionary]>,
    /// The size of the unpacked streams, which the columns share.
    stream_bytes: usize,
}

/// Which values of a page are read.
#[derive(Debug, Clone, Copy)]
pub(super) enum FieldSelection<'a> {
    All,
    Fields(&'a [u32]),
    /// The own values of all fields, without their rows. Raw fields are read in full.
    OwnValues,
}

/// Reads many strings of one field.
pub(super) struct FieldStrings<'a> {
    shared: Option<&'a FieldDictionary>,
    own: Option<StringCursor<'a>>,
}

impl FieldStrings<'_> {
    #[inline]
    pub(super) fn get(&mut self, location: ValueLocation) -> Option<&[u8]> {
        match location {
            ValueLocation::Shared(ordinal) => self.shared?.get(ordinal as usize),
            ValueLocation::Own(at) => self.own.as_mut()?.get(at as usize),
        }
    }
}

impl PageFields {
    /// Verifies a page, and reads some of its values. The streams have no offsets, so a
    /// field can only be found by passing those before it.
    pub(super) fn read(
        packed: &[u8],
        entry: &PageEntry,
        records: &BlockRecords,
        selection: FieldSelection<'_>,
    ) -> Result<PageFields, BlockError> {
        records.require_resources()?;
        verify_checksum(PAGE, packed, entry.crc32c)?;
        let mut reader = SectionReader::new(PAGE, packed);
        let codes = read_stream_lengths(&mut reader)?;
        let text = read_stream_lengths(&mut reader)?;
        let mut zstd = Decompressor::default();
        let (common, shapes) = (records.values.open()?, &*records.shapes);
        let codes = zstd.decompress_with(&common.codes, PAGE, reader.take(codes.1)?, codes.0)?;
        let text = zstd.decompress_with(&common.text, PAGE, reader.take(text.1)?, text.0)?;
        let plain = Bytes::copy_from_slice(reader.take(reader.remaining())?);
        let mut from = StreamReaders::new(PAGE, &codes, &text, &plain);
        let traces = read_traces(&mut from, entry)?;
        let has_types = entry.version >= FormatVersion::V4;
        let rows = match has_types {
            true => PageRows::read_typed(&mut from, entry, shapes, &common.types)?,
            false => PageRows::read_untyped(&mut from, entry, shapes)?,
        };
        let mut counts = vec![0; shapes.fields().len()];
        rows.count_open(0..rows.all().len(), shapes, &mut counts);
        if let FieldSelection::Fields(wanted) = selection {
            counts.truncate(wanted.iter().max().map_or(0, |last| *last as usize + 1));
        }
        let mut columns = Vec::with_capacity(counts.len());
        for ((ordinal, field), open) in (0u32..).zip(shapes.fields()).zip(counts) {
            columns.push(match field.encoding.column_type() {
                _ if open == 0 => FieldColumn::default(),
                ColumnType::Empty => FieldColumn::default(),
                ColumnType::Ints => {
                    FieldValues::Ints(IntColumnReader::read(&mut from, open)?).into()
                }
                ColumnType::Bytes if has_types => {
                    let is_located = match selection {
                        FieldSelection::All => true,
                        FieldSelection::Fields(wanted) => wanted.contains(&ordinal),
                        FieldSelection::OwnValues => field.encoding == FieldEncoding::Raw,
                    };
                    FieldColumn::read_strings(&mut from, open, is_located)?
                }
                ColumnType::Bytes => {
                    let shared = common.fields.get(ordinal as usize);
                    FieldValues::Bytes(StringColumnReader::read(&mut from, open, shared)?).into()
                }
            });
        }
        if columns.len() == shapes.fields().len() {
            from.codes.finish()?;
            from.text.finish()?;
            from.plain.finish()?;
        }
        let stream_bytes = codes.len() + text.len() + plain.len() + from.copied_bytes;
        Ok(PageFields { traces, rows, columns, shared: Arc::clone(&common.fields), stream_bytes })
    }

    #[inline]
    pub(super) fn string(&self, field: u32, location: ValueLocation) -> Option<StoredString<'_>> {
        match location {
            ValueLocation::Shared(ordinal) => {
                self.shared.get(field as usize)?.get(ordinal as usize).map(StoredString::Bytes)
            }
            ValueLocation::Own(at) => self.columns.get(field as usize)?.strings()?.get(at as usize),
        }
    }

    pub(super) fn strings(&self, field: u32) -> FieldStrings<'_> {
        let own = self.columns.get(field as usize).and_then(FieldColumn::strings);
        FieldStrings {
            shared: self.shared.get(field as usize),
            own: own.map(StringColumnReader::cursor),
        }
    }

    #[inline]
    pub(super) fn int(&self, field: u32, location: ValueLocation) -> Option<i64> {
        match location {
            ValueLocation::Shared(ordinal) => {
                let bytes = self.shared.get(field as usize)?.get(ordinal as usize)?;
                bytes.try_into().ok().map(i64::from_le_bytes)
            }
            ValueLocation::Own(at) => self.columns.get(field as usize)?.ints()?.get(at as usize),
        }
    }

    /// Calls `visit` with each value of a field that was read, and its row, counted from the page's first.
    pub(super) fn visit_values(
        &self,
        field: u32,
        shapes: &SpanShapes,
        mut visit: impl FnMut(u32, ValueLocation),
    ) {
        let Some(column) = self.columns.get(field as usize) else { return };
        let mut open = (0..).map(|at| column.locate(at));
        for (offset, row) in (0..).zip(self.rows.all()) {
            let fields = shapes.value_fields(row.shape);
            if !fields.contains(&field) {
                continue;
            }
            let (mut slots, mut passed) = (self.rows.slots(row), 0);
            for at in (0..fields.len()).filter(|at| fields[*at] == field) {
                slots.skip(at - std::mem::replace(&mut passed, at + 1));
                let constant = slots.next_constant().map(ValueLocation::Shared);
                if let Some(location) = constant.or_else(|| open.next()?) {
                    visit(offset, location);
                }
            }
        }
    }

    /// The approximate memory use in bytes.
    pub(super) fn memory_bytes(&self) -> usize {
        self.stream_bytes
            + size_of_val(&*self.traces)
            + self.rows.memory_bytes()
            + self.columns.iter().map(FieldColumn::memory_bytes).sum::<usize>()
    }
}

fn read_traces(
    from: &mut StreamReaders<'_>,
    entry: &PageEntry,
) -> Result<Vec<PageTraceRows>, BlockError> {
    let has_column = entry.version >= FormatVersion::V4;
    let base = if has_column { 0 } else { from.codes.u64()? };
    let count = from.codes.count(1)?;
    let ids = from.plain.take(count.saturating_mul(size_of::<TraceId>()))?.as_chunks().0;
    let starts = has_column.then(|| IntColumnReader::read(from, count)).transpose()?;
    let (mut traces, mut row) = (Vec::new(), entry.first_row);
    for (at, id) in ids.iter().copied().map(TraceId).enumerate() {
        let start = match &starts {
            Some(starts) => starts.get(at).ok_or_else(missing_value_error)?.cast_unsigned(),
            None => base.saturating_add(from.codes.short_varint()?),
        };
        let end = row.checked_add(from.codes.varint_u32()?);
        let end = end.ok_or_else(|| from.codes.corrupt("it has too many rows"))?;
        traces.push(PageTraceRows { id, start, rows: row..end });
        row = end;
    }
    if row - entry.first_row != entry.rows {
        return Err(from.codes.corrupt("it has a different number of rows than stated"));
    }
    Ok(traces)
}

/// The raw and the packed length of a stream.
fn read_stream_lengths(reader: &mut SectionReader<'_>) -> Result<(usize, usize), BlockError> {
    let number = |value: u64| usize::try_from(value).unwrap_or(usize::MAX);
    Ok((number(reader.short_varint()?), number(reader.short_varint()?)))
}
