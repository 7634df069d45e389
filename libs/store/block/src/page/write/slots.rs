//! Relates the columns of a page to its rows, and finds the values that many traces have.

use std::ops::Range;

use super::open_page::{FieldColumnBuffer, OpenPage, SHARED};
use crate::page::shapes::SpanShapes;
use crate::page::value_dictionary::{ValueDictionaryWriter, value_hash};
use crate::page::values::SmallDictionary;

/// Numbers the values of a page row by row. The number of a value is its *slot*.
pub(super) struct PageSlots {
    /// The slots of each field's values.
    fields: Vec<Vec<u32>>,
    /// The first slot of each row, and the number of slots.
    row_starts: Vec<u32>,
    /// The slot after the last one of each trace.
    trace_ends: Vec<u32>,
}

impl PageSlots {
    pub(super) fn new(page: &OpenPage, shapes: &SpanShapes) -> PageSlots {
        let room = |column: &FieldColumnBuffer| Vec::with_capacity(column.len());
        let (mut fields, mut slot) = (Vec::from_iter(page.columns.iter().map(room)), 0);
        let mut row_starts = Vec::with_capacity(page.rows.len() + 1);
        for row in &page.rows {
            row_starts.push(slot);
            for field in shapes.shape(row.shape).unwrap_or_default().iter().map(|at| *at as usize) {
                if page.columns.get(field).is_some_and(|it| !matches!(it, FieldColumnBuffer::Empty))
                {
                    fields[field].push(slot);
                    slot += 1;
                }
            }
        }
        row_starts.push(slot);
        let mut rows = 0;
        let trace_ends = page.parts.iter().map(|part| {
            rows += part.rows.len();
            row_starts[rows]
        });
        PageSlots { fields, trace_ends: trace_ends.collect(), row_starts }
    }

    pub(super) fn len(&self) -> usize {
        self.row_starts.last().map_or(0, |end| *end as usize)
    }

    pub(super) fn of_field(&self, field: u32) -> &[u32] {
        self.fields.get(field as usize).map_or(&[], Vec::as_slice)
    }

    pub(super) fn of_row(&self, row: usize) -> Range<usize> {
        self.row_starts[row] as usize..self.row_starts[row + 1] as usize
    }

    /// The row of each value of a field.
    pub(super) fn rows(&self, field: u32) -> impl Iterator<Item = usize> {
        positions(self.of_field(field), &self.row_starts[1..])
    }
}

/// For each of the ascending slots, the position of the first of the ascending `ends` above it.
fn positions(slots: &[u32], ends: &[u32]) -> impl Iterator<Item = usize> {
    let mut at = 0;
    slots.iter().map(move |slot| {
        while ends[at] <= *slot {
            at += 1;
        }
        at
    })
}

/// The distinct values of a field in a page. It is empty for those that vary too much to be shared.
#[derive(Debug, Default)]
pub(super) struct DistinctValues {
    pub(super) hashes: Vec<u64>,
    /// The ordinals of those that the value dictionary had when they were counted.
    ordinals: Vec<Option<u32>>,
    /// For a column of numbers: the distinct ones, and the position of each value among them.
    ints: (Vec<i64>, Vec<u32>),
}

impl DistinctValues {
    /// Tells the dictionary how many traces of the page have each value.
    pub(super) fn count(
        page: &OpenPage,
        slots: &PageSlots,
        field: u32,
        column: &FieldColumnBuffer,
        may_be_constant: bool,
        dictionary: &mut ValueDictionaryWriter,
    ) -> DistinctValues {
        let mut values = DistinctValues::default();
        let distinct = match column {
            FieldColumnBuffer::Bytes(column) => column.distinct.len(),
            FieldColumnBuffer::Ints(ints) if may_be_constant && !ints.is_empty() => {
                values.ints =
                    SmallDictionary::assign_ordinals(ints, ints.len()).unwrap_or_default();
                values.ints.0.len()
            }
            FieldColumnBuffer::Ints(_) | FieldColumnBuffer::Empty => 0,
        };
        if distinct == 0 {
            return values;
        }
        // The number of traces with each value, and the last of them.
        let mut traces = vec![(0u8, usize::MAX); distinct];
        let of_slots = positions(slots.of_field(field), &slots.trace_ends);
        for (number, trace) in values.numbers(page, field).iter().zip(of_slots) {
            if *number < SHARED {
                let (count, last) = &mut traces[*number as usize];
                *count = count.saturating_add(u8::from(std::mem::replace(last, trace) != trace));
            }
        }
        let count = |(number, (traces, _))| {
            values.with_bytes(page, field, number, |bytes| {
                let hash = value_hash(field, bytes);
                let ordinal = dictionary.find(field, hash, bytes);
                if ordinal.is_none() {
                    dictionary.count(hash, traces);
                }
                (hash, ordinal)
            })
        };
        (values.hashes, values.ordinals) = (0..).zip(traces).map(count).collect();
        values
    }

    /// The position of each value among the distinct ones.
    pub(super) fn numbers<'a>(&'a self, page: &'a OpenPage, field: u32) -> &'a [u32] {
        match page.columns.get(field as usize) {
            Some(FieldColumnBuffer::Bytes(column)) => &column.numbers,
            _ => &self.ints.1,
        }
    }

    fn with_bytes<R>(
        &self,
        page: &OpenPage,
        field: u32,
        number: u32,
        read: impl FnOnce(&[u8]) -> R,
    ) -> R {
        match &page.columns[field as usize] {
            FieldColumnBuffer::Bytes(column) => read(column.value(&page.bytes, number)),
            _ => read(&self.ints.0[number as usize].to_le_bytes()),
        }
    }

    /// The ordinal of each distinct value in the dictionary, to which the common ones are added. Numbers
    /// only go there as constants.
    pub(super) fn share(
        &self,
        page: &OpenPage,
        field: u32,
        is_constant: bool,
        dictionary: &mut ValueDictionaryWriter,
    ) -> Vec<Option<u32>> {
        if !is_constant && !self.ints.0.is_empty() {
            return Vec::new();
        }
        let share = |(number, (hash, known)): (u32, (&u64, &Option<u32>))| {
            // Another page of the sample may have added it since.
            let share = |bytes: &[u8]| dictionary.share(field, *hash, bytes);
            known.or_else(|| self.with_bytes(page, field, number, share))
        };
        (0..).zip(self.hashes.iter().zip(&self.ordinals)).map(share).collect()
    }
}
