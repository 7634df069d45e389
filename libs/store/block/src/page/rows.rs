//! The rows of a page: the shape of each, and which of its values are constants of its type.
//!
//! A page has nearly as many types as rows, and most reads need only a few rows or fields. So the slots
//! of a type stay encoded until its row is read. Before format 4, rows have no types, and all values are open.

use std::ops::Range;

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u8x64};

use super::PAGE;
use super::read_values::{IntColumnReader, StreamReaders};
use super::shapes::SpanShapes;
use super::types::{OPEN, SpanTypes};
use crate::encoding::codec::{SectionReader, to_u32};
use crate::error::BlockError;
use crate::format::page_entry::PageEntry;

/// The size of the longest varint in a type.
const NUMBER_BYTES_MAX: usize = 5;

/// The bit that all but the last byte of a varint have.
const MORE_BYTES: u8 = 0x80;

/// So many bytes of slots are tested at once.
const LANES: usize = 64;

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
    /// The stored type of each row, and then [`LANES`] bytes of padding.
    types: Vec<u8>,
    /// The field of each open slot in these.
    open_fields: Vec<u32>,
}

/// The slots of a row, one for each field of its shape that has a value.
#[derive(Debug)]
pub(super) struct RowSlots<'a>(&'a [u8]);

impl RowSlots<'_> {
    /// The ordinal of the next constant, or `None` if that value is open. A malformed slot names a
    /// constant that does not exist.
    #[inline]
    pub(super) fn next_constant(&mut self) -> Option<u32> {
        let mut reader = SectionReader::new(PAGE, self.0);
        let slot = if self.0.is_empty() { OPEN } else { reader.varint_u32().unwrap_or(u32::MAX) };
        self.0 = &self.0[self.0.len() - reader.remaining()..];
        slot.checked_sub(1)
    }

    /// Passes some slots without decoding them.
    #[inline]
    pub(super) fn skip(&mut self, mut count: usize) {
        while count > 0
            && let Some(byte) = self.0.split_off_first()
        {
            count -= usize::from(*byte < MORE_BYTES);
        }
    }
}

/// Appends the field of each open slot of a row. `padded` begins with the slots, which take `length` bytes, and
/// has [`LANES`] more. `None` unless there is one slot for each of the `fields`.
#[inline(always)]
fn find_open_fields(
    simd: impl Simd,
    (padded, length): (&[u8], usize),
    fields: &[u32],
    open_fields: &mut Vec<u32>,
) -> Option<()> {
    let mut slot = 0;
    for start in (0..length).step_by(LANES) {
        let bytes = u8x64::load_array_ref(simd, padded[start..].first_chunk()?);
        let within = u64::MAX >> (LANES - LANES.min(length - start));
        let last_bytes = bytes.simd_lt(MORE_BYTES).to_bitmask() & within;
        // Only an open slot has a zero byte.
        let mut open = bytes.simd_eq(0u8).to_bitmask() & within;
        while open != 0 {
            let earlier = last_bytes & ((1 << open.trailing_zeros()) - 1);
            open_fields.push(*fields.get(slot + earlier.count_ones() as usize)?);
            open &= open - 1;
        }
        slot += last_bytes.count_ones() as usize;
    }
    (slot == fields.len()).then_some(())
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
        stored.push(&[0; LANES]);
        let types = stored.concat();
        stored.pop();
        let rows = Vec::with_capacity(stored.len());
        let mut read = PageRows { rows, types, open_fields: Vec::new() };
        dispatch!(Level::new(), simd => read.parse_types(simd, &stored, shapes))?;
        read.checked(entry, shapes)
    }

    /// Adds a row for each of the `stored` types, which have been copied to `self.types`.
    #[inline(always)]
    fn parse_types(
        &mut self,
        simd: impl Simd,
        stored: &[&[u8]],
        shapes: &SpanShapes,
    ) -> Result<(), BlockError> {
        let PageRows { rows, types, open_fields } = self;
        let mut end = 0;
        for length in stored.iter().map(|of| of.len()) {
            let mut reader = SectionReader::new(PAGE, &types[end..end + length]);
            let (shape, scope) = (reader.varint_u32()?, reader.varint_u32()?);
            end += length;
            let (start, first_open) = (end - reader.remaining(), to_u32(open_fields.len()));
            let slots = (&types[start..], end - start);
            find_open_fields(simd, slots, shapes.value_fields(shape), open_fields)
                .ok_or(corrupt("a type does not fit its shape"))?;
            let (slots, open_fields) =
                (to_u32(start)..to_u32(end), first_open..to_u32(open_fields.len()));
            rows.push(PageRow { shape, scope, slots, open_fields });
        }
        Ok(())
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
        RowSlots(&self.types[row.slots.start as usize..row.slots.end as usize])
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
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::super::shapes::{FieldEncoding, SpanShapesBuilder};
    use super::super::types::{SpanType, SpanTypesBuilder};
    use super::*;
    use crate::format::footer::FormatVersion;

    /// A page with a row for each list of slots. All have one shape with so many values, whose fields are returned.
    fn read(values: u8, rows: &[&[u32]]) -> (Result<PageRows, BlockError>, SpanShapes, Vec<u32>) {
        let mut shapes = SpanShapesBuilder::new(0);
        let mut field = |encoding, name: u8| shapes.field(0, encoding, false, &[name]).unwrap();
        let fields = Vec::from_iter((0..values).map(|name| field(FieldEncoding::Text, name)));
        let without_value = field(FieldEncoding::True, 0);
        let shape = shapes.shape(&[&[without_value], &fields[..]].concat()).unwrap();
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
        (PageRows::read_typed(from, &entry, shapes, types.types()), shapes.clone(), fields)
    }

    proptest! {
        #[test]
        fn open_slots_are_found_between_constants_of_any_length(
            types in vec(vec(prop_oneof![Just(OPEN), 127..130u32, (0..32u32).prop_map(|bit| 1 << bit)], 70), 1..5),
            skipped in 0..70usize,
        ) {
            let (rows, shapes, fields) = read(70, &Vec::from_iter(types.iter().map(Vec::as_slice)));
            let (rows, mut counts) = (rows.unwrap(), vec![0; shapes.fields().len()]);
            for (row, slots) in rows.all().iter().zip(&types) {
                let open = fields.iter().zip(slots).filter(|(_, slot)| **slot == OPEN);
                prop_assert!(open.map(|(field, _)| field).eq(rows.open_fields(row, &shapes)));
                let mut read = rows.slots(row);
                read.skip(skipped);
                for slot in &slots[skipped..] {
                    prop_assert_eq!(read.next_constant(), slot.checked_sub(1));
                }
            }
            rows.count_open(1..types.len(), &shapes, &mut counts);
            for (at, field) in fields.iter().enumerate() {
                let open = types[1..].iter().filter(|slots| slots[at] == OPEN);
                prop_assert_eq!(counts[*field as usize], open.count());
            }
        }
    }

    #[test]
    fn a_type_that_does_not_fit_its_shape_is_damage() {
        for slots in [&[1, OPEN][..], &[1, OPEN, 2, OPEN]] {
            assert!(matches!(read(3, &[slots]).0, Err(BlockError::Corrupt { .. })), "{slots:?}");
        }
    }
}
