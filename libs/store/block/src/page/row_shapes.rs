//! The shape of each row of a page, which says to which rows the values of a field belong.

use hashbrown::HashMap;

use super::PAGE;
use super::read_values::{IntColumnReader, StreamReaders};
use super::shapes::SpanShapes;
use crate::encoding::codec::to_u32;
use crate::error::BlockError;

#[derive(Debug, Clone, Default)]
pub(super) struct RowShapes {
    /// The shape of each row, as an index into `used`.
    indexes: Vec<u16>,
    /// The shapes that occur, by their ordinals in the block.
    used: Vec<u32>,
}

/// Replaces each ordinal by its position among the distinct ones, and returns these.
pub(super) fn renumber(ordinals: &mut [u32]) -> Vec<u32> {
    let (mut distinct, mut positions) = (Vec::new(), HashMap::with_capacity(ordinals.len()));
    for ordinal in ordinals {
        let original = *ordinal;
        *ordinal = *positions.entry(original).or_insert_with(|| {
            distinct.push(original);
            to_u32(distinct.len() - 1)
        });
    }
    distinct
}

impl RowShapes {
    /// From the ordinal of each row's shape.
    pub(super) fn from_ordinals(mut rows: Vec<u32>) -> Result<RowShapes, BlockError> {
        let used = renumber(&mut rows);
        let indexes = rows.into_iter().map(u16::try_from).collect::<Result<_, _>>();
        let indexes = indexes.map_err(|_| BlockError::corrupt(PAGE, "it has too many shapes"))?;
        Ok(RowShapes { indexes, used })
    }

    /// Reads the shapes of so many rows, before format 4.
    pub(super) fn read(
        from: &mut StreamReaders<'_>,
        rows: usize,
        shapes: &SpanShapes,
    ) -> Result<RowShapes, BlockError> {
        let column = IntColumnReader::read(from, rows)?;
        let mut used: Vec<i64> = match column.distinct_count() {
            _ if rows == 0 => Vec::new(),
            Some(count) => (0..count).filter_map(|at| column.distinct_at(at)).collect(),
            None => (0..rows).filter_map(|at| column.get(at)).collect(),
        };
        let indexes: Option<Vec<usize>> = if column.distinct_count().is_some() {
            (0..rows).map(|at| column.ordinal_at(at).filter(|at| *at < used.len())).collect()
        } else {
            used.sort_unstable();
            used.dedup();
            (0..rows).map(|at| used.binary_search(&column.get(at)?).ok()).collect()
        };
        let indexes = indexes.ok_or_else(|| from.codes.corrupt("a value is missing"))?;
        let indexes = indexes.into_iter().map(u16::try_from).collect::<Result<_, _>>();
        let known = |ordinal| u32::try_from(ordinal).ok().filter(|at| shapes.shape(*at).is_some());
        let used: Option<Vec<u32>> = used.into_iter().map(known).collect();
        Ok(RowShapes {
            used: used.ok_or_else(|| from.codes.corrupt("a shape is missing"))?,
            indexes: indexes.map_err(|_| from.codes.corrupt("it has too many shapes"))?,
        })
    }

    /// The number of rows.
    pub(super) fn len(&self) -> usize {
        self.indexes.len()
    }

    /// The shape ordinal of a page-relative row.
    #[inline]
    pub(super) fn get(&self, at: usize) -> Option<u32> {
        self.used.get(usize::from(*self.indexes.get(at)?)).copied()
    }

    /// The number of values of each field in the first `rows` rows.
    pub(super) fn values_before(&self, rows: usize, shapes: &SpanShapes) -> Vec<usize> {
        let mut by_shape = vec![0usize; self.used.len()];
        for index in self.indexes.iter().take(rows) {
            by_shape[usize::from(*index)] += 1;
        }
        let mut counts = vec![0usize; shapes.fields().len()];
        for (ordinal, count) in self.used.iter().zip(by_shape).filter(|(_, count)| *count > 0) {
            for field in shapes.shape(*ordinal).unwrap_or_default() {
                let field_count = &mut counts[*field as usize];
                *field_count = field_count.saturating_add(count);
            }
        }
        counts
    }

    /// Calls `visit` with each page-relative row that has the field and the position of its value,
    /// as often as the row has it.
    pub(super) fn visit_positions(
        &self,
        field: u32,
        shapes: &SpanShapes,
        mut visit: impl FnMut(u32, u32),
    ) {
        let count = |ordinal: &u32| {
            let steps = shapes.shape(*ordinal).unwrap_or_default();
            steps.iter().filter(|step| **step == field).count()
        };
        let counts: Vec<usize> = self.used.iter().map(count).collect();
        let mut position = 0;
        for (row, index) in (0..).zip(&self.indexes) {
            for _ in 0..counts[usize::from(*index)] {
                visit(row, position);
                position += 1;
            }
        }
    }
}
