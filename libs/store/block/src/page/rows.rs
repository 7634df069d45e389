//! The rows of a page: the shape of each, and which of its values are constants of its type.
//!
//! A page has nearly as many types as rows, and most reads need only a few rows or fields. So the slots
//! of a type stay encoded until its row is read. Before format 4, rows have no types, and all values are open.

use std::ops::Range;

use super::PAGE;
use super::read_values::{IntColumnReader, StreamReaders};
use super::shapes::SpanShapes;
use super::types::{OPEN, SpanTypes};
use crate::encoding::codec::{SectionReader, to_u32};
use crate::error::BlockError;
use crate::format::page_entry::PageEntry;

/// The size of the longest varint in a type.
const NUMBER_BYTES_MAX: usize = 5;

const fn corrupt(reason: &'static str) -> BlockError {
    BlockError::corrupt(PAGE, reason)
}

#[derive(Debug, Clone)]
pub(super) struct PageRow {
    pub(super) shape: u32,
    pub(super) scope: u32,
    /// In [`PageRows::types`].
    slots: Range<u32>,
    /// In [`PageRows::open_fields`].
    open_fields: Range<u32>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct PageRows {
    rows: Vec<PageRow>,
    /// The stored type of each row.
    types: Vec<u8>,
    /// The field of each open slot in these.
    open_fields: Vec<u32>,
}

/// The slots of a row, one for each field of its shape that has a value.
#[derive(Debug)]
pub(super) struct RowSlots<'a>(SectionReader<'a>);

impl RowSlots<'_> {
    /// The ordinal of the next constant, or `None` if that value is open. A malformed slot names a
    /// constant that does not exist.
    #[inline]
    pub(super) fn next_constant(&mut self) -> Option<u32> {
        let slot = match self.0.remaining() {
            0 => OPEN,
            _ => self.0.varint_u32().unwrap_or(u32::MAX),
        };
        slot.checked_sub(1)
    }
}

impl PageRows {
    /// Reads the type of each row.
    pub(super) fn read_typed(
        from: &mut StreamReaders<'_>,
        entry: &PageEntry,
        shapes: &SpanShapes,
        types: &SpanTypes,
    ) -> Result<PageRows, BlockError> {
        let mut stored = Vec::with_capacity(from.codes.remaining().min(entry.rows as usize));
        for _ in 0..entry.rows {
            stored.push(types.get(from.codes.varint_u32()?).ok_or(corrupt("a type is missing"))?);
        }
        let numbers_max = entry.raw_length as usize + 2 * stored.len();
        if stored.iter().map(|of| of.len()).sum::<usize>() > NUMBER_BYTES_MAX * numbers_max {
            return Err(corrupt("it has more values than bytes"));
        }
        // The types of a page are spread over the table. In a short loop, their cache misses overlap.
        let types = stored.concat();
        // Only an open slot has a zero byte. The loop below writes one entry ahead.
        let mut open_fields = vec![0; types.iter().filter(|byte| **byte == 0).count() + 1];
        let (mut rows, mut end, mut open) = (Vec::with_capacity(stored.len()), 0, 0);
        for length in stored.iter().map(|of| of.len()) {
            let mut reader = SectionReader::new(PAGE, &types[end..end + length]);
            let (shape, scope) = (reader.varint_u32()?, reader.varint_u32()?);
            end += length;
            let (start, first_open) = (end - reader.remaining(), open);
            let (fields, mut slot) = (shapes.value_fields(shape), 0);
            // Branches on the slots could not be predicted.
            for byte in &types[start..end] {
                open_fields[open] = *fields.get(slot).ok_or(corrupt("a type is too long"))?;
                open += usize::from(*byte == 0);
                slot += usize::from(*byte < 0x80);
            }
            if slot != fields.len() {
                return Err(corrupt("a type is too short"));
            }
            let (slots, open_fields) =
                (to_u32(start)..to_u32(end), to_u32(first_open)..to_u32(open));
            rows.push(PageRow { shape, scope, slots, open_fields });
        }
        PageRows { rows, types, open_fields }.checked(entry, shapes)
    }

    /// Reads the shape and the scope of each row, before format 4.
    pub(super) fn read_untyped(
        from: &mut StreamReaders<'_>,
        entry: &PageEntry,
        shapes: &SpanShapes,
    ) -> Result<PageRows, BlockError> {
        let count = entry.rows as usize;
        let columns = [IntColumnReader::read(from, count)?, IntColumnReader::read(from, count)?];
        let row = |at| {
            let [shape, scope] = columns.each_ref().map(|of| u32::try_from(of.get(at)?).ok());
            Some(PageRow { shape: shape?, scope: scope?, slots: 0..0, open_fields: 0..0 })
        };
        let rows = (0..count).map(row).collect::<Option<_>>();
        let rows = rows.ok_or(corrupt("a value is missing"))?;
        PageRows { rows, ..PageRows::default() }.checked(entry, shapes)
    }

    fn checked(self, entry: &PageEntry, shapes: &SpanShapes) -> Result<PageRows, BlockError> {
        let steps = self.rows.iter().map(|row| Some(shapes.shape(row.shape)?.len() as u64));
        match steps.sum::<Option<u64>>() {
            None => Err(corrupt("a shape is missing")),
            // Every field takes at least one byte of its span.
            Some(steps) if steps > entry.raw_length.into() => {
                Err(corrupt("it has more values than bytes"))
            }
            Some(_) => Ok(self),
        }
    }

    #[inline]
    pub(super) fn all(&self) -> &[PageRow] {
        &self.rows
    }

    #[inline]
    pub(super) fn slots(&self, row: &PageRow) -> RowSlots<'_> {
        let slots = &self.types[row.slots.start as usize..row.slots.end as usize];
        RowSlots(SectionReader::new(PAGE, slots))
    }

    /// The field of each value of a row that the page stores.
    #[inline]
    pub(super) fn open_fields<'a>(&'a self, row: &PageRow, shapes: &'a SpanShapes) -> &'a [u32] {
        match row.slots.is_empty() {
            true => shapes.value_fields(row.shape),
            false => {
                &self.open_fields[row.open_fields.start as usize..row.open_fields.end as usize]
            }
        }
    }

    /// Adds the open values of some rows to the count of each field.
    pub(super) fn count_open(&self, rows: Range<usize>, shapes: &SpanShapes, counts: &mut [usize]) {
        let mut count = |fields: &[u32]| fields.iter().for_each(|of| counts[*of as usize] += 1);
        let rows = self.rows.get(rows).unwrap_or_default();
        match rows {
            [first, .., last] if !self.types.is_empty() => count(
                &self.open_fields[first.open_fields.start as usize..last.open_fields.end as usize],
            ),
            _ => rows.iter().for_each(|row| count(self.open_fields(row, shapes))),
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.rows) + self.types.len() + size_of_val(&*self.open_fields)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use clew_model::TraceId;

    use super::super::shapes::{FieldEncoding, SpanShapesBuilder};
    use super::super::types::{SpanType, SpanTypesBuilder};
    use super::*;
    use crate::format::footer::FormatVersion;

    /// A page with a row for each list of slots. All have one shape, whose fields with values are returned.
    fn read(rows: &[&[u32]]) -> (Result<PageRows, BlockError>, SpanShapes, [u32; 3]) {
        let mut shapes = SpanShapesBuilder::new(0);
        let mut field = |encoding, name: &[u8]| shapes.field(0, encoding, false, name).unwrap();
        let [a, b, c] = [b"a", b"b", b"c"].map(|name| field(FieldEncoding::Text, name));
        let without_value = field(FieldEncoding::True, b"d");
        let shape = shapes.shape(&[a, without_value, b, c]).unwrap();
        let mut types = SpanTypesBuilder::new(0);
        let intern = |slots: &&[u32]| {
            let ordinal =
                types.intern(SpanType { shape, scope: 0, kind_and_status: [0; 2], slots });
            u8::try_from(ordinal.unwrap()).unwrap()
        };
        let (codes, empty) = (Bytes::from_iter(rows.iter().map(intern)), Bytes::new());
        let entry = PageEntry {
            first_trace: TraceId([1; 16]),
            first_row: 0,
            rows: to_u32(rows.len()),
            first_ordinal: 0,
            bytes: 0..0,
            columns: 0..0,
            raw_length: 1_000,
            version: FormatVersion::V4,
            crc32c: 0,
            columns_crc32c: 0,
        };
        let (from, shapes) =
            (&mut StreamReaders::new(PAGE, &codes, &empty, &empty), shapes.shapes());
        (PageRows::read_typed(from, &entry, shapes, types.types()), shapes.clone(), [a, b, c])
    }

    #[test]
    fn open_slots_are_found_between_constants_of_any_length() {
        let (rows, shapes, [a, b, c]) =
            read(&[&[128, OPEN, 1 << 14], &[1, 2, 3], &[OPEN, 256, OPEN]]);
        let rows = rows.unwrap();
        let open = rows.all().iter().map(|row| rows.open_fields(row, &shapes));
        assert_eq!(Vec::from_iter(open), [&[b][..], &[], &[a, c]]);
        let mut slots = rows.slots(&rows.all()[0]);
        assert_eq!([(); 3].map(|()| slots.next_constant()), [Some(127), None, Some((1 << 14) - 1)]);
        let mut counts = vec![0; shapes.fields().len()];
        rows.count_open(1..3, &shapes, &mut counts);
        assert_eq!([a, b, c].map(|field| counts[field as usize]), [1, 0, 1]);
    }

    #[test]
    fn a_type_that_does_not_fit_its_shape_is_damage() {
        for slots in [&[1, OPEN][..], &[1, OPEN, 2, OPEN]] {
            assert!(matches!(read(&[slots]).0, Err(BlockError::Corrupt { .. })), "{slots:?}");
        }
    }
}
