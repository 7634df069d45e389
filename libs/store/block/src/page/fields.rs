//! Unpacks a page into the value columns of its fields.

use bytes::Bytes;
use clew_model::TraceId;

use super::assemble::{PageTraceRows, missing_value_error};
use super::read_values::{FieldValues, IntColumnReader, StreamReaders, StringColumnReader};
use super::row_shapes::RowShapes;
use super::shapes::{ColumnType, FieldEncoding, ShapeField};
use super::type_projection::TypeProjection;
use super::typed_columns::{TypeSource, TypedRows};
use super::{BlockRecords, PAGE};
use crate::encoding::codec::{Decompressor, SectionReader, to_u32, verify_checksum};
use crate::error::BlockError;
use crate::format::footer::FormatVersion;
use crate::format::page_entry::PageEntry;

/// A read parses all types of a block at once if it has at least this many rows for each.
const ROWS_PER_TYPE_MIN: u64 = 2;

/// Limits the memory for the parsed types of a block, by their total number of fields. Above it,
/// types are parsed page by page.
const BLOCK_STEPS_MAX: usize = 4 << 20;

/// The content of a page, without what the columns section has.
pub(super) struct PageFields {
    pub(super) traces: Vec<PageTraceRows>,
    pub(super) shapes: RowShapes,
    pub(super) scopes: IntColumnReader,
    /// The values of each field that was read, by its ordinal.
    pub(super) columns: Vec<FieldValues>,
    /// The size of the unpacked streams, which the columns share.
    pub(super) stream_bytes: usize,
}

/// Which values of a page are read.
#[derive(Debug, Clone, Copy)]
pub(super) enum FieldSelection<'a> {
    All,
    Fields(&'a FieldProjection),
    /// From format 4 on, only those that are not in the value dictionary, and then without their rows. Raw
    /// fields are read in full.
    OwnValues,
}

/// Some fields of a block, prepared for reading them from many pages.
#[derive(Debug)]
pub struct FieldProjection {
    /// An entry for each field.
    wanted: Vec<bool>,
    /// All types of the block, if that is less work than parsing those of each page.
    types: Option<TypeProjection>,
}

impl FieldProjection {
    /// `rows` is the total row count of the pages that the caller will read.
    pub(super) fn new(
        fields: impl Iterator<Item = u32>,
        records: &BlockRecords,
        rows: u64,
    ) -> Result<FieldProjection, BlockError> {
        records.require_resources()?;
        let mut wanted = vec![false; records.shapes.fields().len()];
        fields.for_each(|field| wanted[field as usize] = true);
        let count = to_u32(records.values.open()?.types.len());
        let types = (rows >= ROWS_PER_TYPE_MIN * u64::from(count.max(1)))
            .then(|| TypeProjection::new(0..count, records, &wanted, BLOCK_STEPS_MAX).ok());
        Ok(FieldProjection { wanted, types: types.flatten() })
    }

    /// The approximate memory use in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.wanted.len() + self.types.as_ref().map_or(0, TypeProjection::memory_bytes)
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
        let common = records.values.open()?;
        let codes = zstd.decompress_with(&common.codes, PAGE, reader.take(codes.1)?, codes.0)?;
        let text = zstd.decompress_with(&common.text, PAGE, reader.take(text.1)?, text.0)?;
        let plain = Bytes::copy_from_slice(reader.take(reader.remaining())?);
        let mut from = StreamReaders::new(PAGE, &codes, &text, &plain);
        let traces = read_traces(&mut from, entry)?;
        let definitions = records.shapes.fields();
        let is_own_wanted = |field: &ShapeField| {
            matches!(selection, FieldSelection::All) || field.encoding == FieldEncoding::Raw
        };
        let own_wanted;
        let (fields, types) = match selection {
            FieldSelection::Fields(FieldProjection { wanted, types }) => (
                wanted.iter().rposition(|is_wanted| *is_wanted).map_or(0, |last| last + 1),
                types.as_ref().map_or(TypeSource::Page(wanted), TypeSource::Block),
            ),
            FieldSelection::All | FieldSelection::OwnValues => {
                own_wanted = Vec::from_iter(definitions.iter().map(is_own_wanted));
                (definitions.len(), TypeSource::Page(&own_wanted))
            }
        };
        let (shapes, scopes, columns) = if entry.version >= FormatVersion::V4 {
            let mut rows = TypedRows::read(&mut from, entry, records, types)?;
            let columns = (0..fields).map(|field| rows.read_field(&mut from, field, records));
            let columns = columns.collect::<Result<_, _>>()?;
            (rows.shapes, rows.scopes, columns)
        } else {
            read_untyped(&mut from, entry, records, fields)?
        };
        if fields == definitions.len() {
            from.codes.finish()?;
            from.text.finish()?;
            from.plain.finish()?;
        }
        let stream_bytes = codes.len() + text.len() + plain.len() + from.copied_bytes;
        Ok(PageFields { traces, shapes, scopes, columns, stream_bytes })
    }
}

/// Reads the shapes, the scopes and the first `fields` fields of a page of format 2 or 3.
fn read_untyped(
    from: &mut StreamReaders<'_>,
    entry: &PageEntry,
    records: &BlockRecords,
    fields: usize,
) -> Result<(RowShapes, IntColumnReader, Vec<FieldValues>), BlockError> {
    let shapes = &records.shapes;
    let row_shapes = RowShapes::read(from, entry.rows as usize, shapes)?;
    let scopes = IntColumnReader::read(from, entry.rows as usize)?;
    let counts = row_shapes.values_before(row_shapes.len(), shapes);
    // Every field takes at least one byte of its span.
    let all = counts.iter().fold(0u64, |sum, count| sum.saturating_add(*count as u64));
    if all > u64::from(entry.raw_length) {
        return Err(from.codes.corrupt("it has more values than bytes"));
    }
    let mut columns = Vec::with_capacity(fields);
    for (count, field) in counts.into_iter().zip(shapes.fields()).take(fields) {
        columns.push(match field.encoding.column_type() {
            _ if count == 0 => FieldValues::Empty,
            ColumnType::Empty => FieldValues::Empty,
            ColumnType::Bytes => {
                let dictionary = records.values.open()?.field(columns.len()).map(|it| &**it);
                FieldValues::Bytes(StringColumnReader::read(from, count, dictionary)?)
            }
            ColumnType::Ints => FieldValues::Ints(IntColumnReader::read(from, count)?),
        });
    }
    Ok((row_shapes, scopes, columns))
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
