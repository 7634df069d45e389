//! The page that is being filled: its rows, and a column of values for each field.

use clew_model::TraceId;
use hashbrown::HashTable;

use crate::encoding::codec::to_u32;
use crate::encoding::compare::bytes_equal;
use crate::encoding::hash::table_hash;
use crate::page::fields::PageTraceRows;
use crate::page::shapes::{ColumnType, ShapeField, SpanShapes};

/// Marks a number that is an ordinal in the value dictionary. Only format 4 has such numbers.
pub(super) const SHARED: u32 = 1 << 31;

/// A column of byte strings, as its distinct values and the number of each value among them.
#[derive(Debug, Default)]
pub(super) struct StringColumnBuffer {
    /// Where the distinct values lie in the page's buffer, in the order of their first use.
    pub(super) distinct: Vec<(u32, u32)>,
    /// A value that is known to be [`SHARED`] need not be among the distinct ones.
    pub(super) numbers: Vec<u32>,
}

impl StringColumnBuffer {
    /// `bytes` is the page's buffer.
    #[inline]
    pub(super) fn value<'b>(&self, bytes: &'b [u8], number: u32) -> &'b [u8] {
        let (start, length) = self.distinct[number as usize];
        &bytes[start as usize..][..length as usize]
    }
}

/// The values of one field.
#[derive(Debug)]
pub(super) enum FieldColumnBuffer {
    Empty,
    Bytes(StringColumnBuffer),
    Ints(Vec<i64>),
}

impl FieldColumnBuffer {
    pub(super) const fn len(&self) -> usize {
        match self {
            FieldColumnBuffer::Empty => 0,
            FieldColumnBuffer::Bytes(column) => column.numbers.len(),
            FieldColumnBuffer::Ints(values) => values.len(),
        }
    }

    /// Whether it has many strings, and hardly any of them twice.
    pub(super) const fn is_unique(&self) -> bool {
        let FieldColumnBuffer::Bytes(column) = self else { return false };
        column.distinct.len() >= 32 && column.distinct.len() * 10 >= column.numbers.len() * 9
    }
}

/// What a page knows of a row apart from its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct PageRow {
    pub(super) shape: u32,
    pub(super) scope: u32,
    pub(super) kind_and_status: [u8; 2],
}

#[derive(Debug, Default)]
pub(super) struct OpenPage {
    /// First trace, row and trace ordinal; none while the page is empty.
    pub(super) first: Option<(TraceId, u32, u32)>,
    pub(super) raw_length: usize,
    pub(super) parts: Vec<PageTraceRows>,
    pub(super) rows: Vec<PageRow>,
    /// The duration of each row.
    pub(super) durations: Vec<u64>,
    /// By field ordinal.
    pub(super) columns: Vec<FieldColumnBuffer>,
    /// The bytes of distinct values, and where to find them.
    pub(super) bytes: Vec<u8>,
    index: HashTable<(u64, u32, u32)>,
}

impl OpenPage {
    /// The column of a field.
    #[inline]
    pub(super) fn column(&mut self, shapes: &SpanShapes, field: u32) -> &mut FieldColumnBuffer {
        while self.columns.len() <= field as usize {
            let field = shapes.fields().get(self.columns.len());
            let content = |field: &ShapeField| field.encoding.column_type();
            self.columns.push(match field.map_or(ColumnType::Empty, content) {
                ColumnType::Empty => FieldColumnBuffer::Empty,
                ColumnType::Bytes => FieldColumnBuffer::Bytes(StringColumnBuffer::default()),
                ColumnType::Ints => FieldColumnBuffer::Ints(Vec::new()),
            });
        }
        &mut self.columns[field as usize]
    }

    /// Appends a byte string to the column of a field, and returns its number there.
    #[inline]
    pub(super) fn put_bytes(
        &mut self,
        shapes: &SpanShapes,
        seed: u64,
        field: u32,
        value: &[u8],
    ) -> u32 {
        self.column(shapes, field);
        let OpenPage { columns, index, bytes, .. } = self;
        let FieldColumnBuffer::Bytes(column) = &mut columns[field as usize] else { return 0 };
        let number = intern_value(seed, index, bytes, field, column, value);
        column.numbers.push(number);
        number
    }

    pub(super) fn clear(&mut self) {
        self.raw_length = 0;
        self.parts.clear();
        self.rows.clear();
        self.durations.clear();
        self.bytes.clear();
        self.index.clear();
        for column in &mut self.columns {
            match column {
                FieldColumnBuffer::Empty => {}
                FieldColumnBuffer::Bytes(column) => {
                    column.distinct.clear();
                    column.numbers.clear();
                }
                FieldColumnBuffer::Ints(values) => values.clear(),
            }
        }
    }
}

/// Interns a value in its column's dictionary, and returns its ordinal.
#[inline]
fn intern_value(
    seed: u64,
    index: &mut HashTable<(u64, u32, u32)>,
    bytes: &mut Vec<u8>,
    field: u32,
    column: &mut StringColumnBuffer,
    value: &[u8],
) -> u32 {
    let is_value = |number: u32| bytes_equal(column.value(bytes, number), value);
    // Consecutive values are often equal.
    if let Some(&last) = column.numbers.last()
        && last < SHARED
        && is_value(last)
    {
        return last;
    }
    let hash = table_hash(seed ^ u64::from(field), value);
    let existing = index.find(hash, |(stored_hash, stored_field, number)| {
        *stored_hash == hash && *stored_field == field && is_value(*number)
    });
    if let Some((_, _, number)) = existing {
        return *number;
    }
    let number = to_u32(column.distinct.len());
    column.distinct.push((to_u32(bytes.len()), to_u32(value.len())));
    bytes.extend_from_slice(value);
    index.insert_unique(hash, (hash, field, number), |(hash, _, _)| *hash);
    number
}
