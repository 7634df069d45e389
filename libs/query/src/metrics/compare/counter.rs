//! Counts the rows of one value by cell. A comparison does this for every value of every attribute,
//! so most of its time is spent here.

use clew_block::{RowSet, ValueRows};

/// Adjacent rows are mostly in the same cell. If they take turns among this many counts, an
/// increment does not have to wait for the previous one.
const LANES: usize = 4;

pub(super) struct CellCounter {
    /// The cell of every row of the source. It is out of range if the row does not count.
    of_rows: Vec<u32>,
    /// The number of rows in each cell.
    totals: Vec<u32>,
    /// Only used during a count. Otherwise, all are zero.
    lanes: Vec<[u32; LANES]>,
    /// The first `used` entries are the result: cells, and their counts.
    counts: Vec<(u32, u32)>,
    used: usize,
}

impl CellCounter {
    pub(super) fn new(of_rows: Vec<u32>, cells: usize) -> CellCounter {
        let mut totals = vec![0; cells];
        for same in of_rows.chunk_by(|a, b| a == b) {
            if let Some(total) = totals.get_mut(same[0] as usize) {
                *total += u32::try_from(same.len()).unwrap_or(0);
            }
        }
        let (lanes, counts) = (vec![[0; LANES]; cells], vec![(0, 0); cells + 1]);
        CellCounter { of_rows, totals, lanes, counts, used: 0 }
    }

    /// The result of the last count: each cell that is not empty, with its number of rows.
    pub(super) fn counts(&self) -> impl ExactSizeIterator<Item = (usize, u64)> {
        self.counts[..self.used].iter().map(|(cell, count)| (*cell as usize, u64::from(*count)))
    }

    pub(super) fn count(&mut self, rows: ValueRows<'_>) {
        let all = u32::try_from(self.of_rows.len()).unwrap_or(u32::MAX);
        match rows {
            ValueRows::One(row) => self.count_few(&[row]),
            ValueRows::List(rows) if rows.len() <= self.lanes.len() => self.count_few(rows),
            ValueRows::Set(rows) if rows.len() <= self.lanes.len() as u64 => {
                self.count_few(&rows.to_vec());
            }
            ValueRows::Set(rows) if rows.len() > u64::from(all / 2) => {
                let mut others = RowSet::from_range(0..all);
                others.subtract(rows);
                self.count_many(ValueRows::Set(&others), |total, others| total - others);
            }
            _ => self.count_many(rows, |_, count| count),
        }
    }

    /// The work does not depend on the number of cells.
    fn count_few(&mut self, rows: &[u32]) {
        let (lanes, counts, mut used) = (&mut *self.lanes, &mut *self.counts, 0);
        for cell in rows.iter().filter_map(|row| self.of_rows.get(*row as usize)) {
            // Written without a branch on the count, because it would be unpredictable.
            if let Some([count, ..]) = lanes.get_mut(*cell as usize) {
                counts[used].0 = *cell;
                used = used.wrapping_add(usize::from(*count == 0));
                *count = count.wrapping_add(1);
            }
        }
        for (cell, count) in &mut counts[..used] {
            *count = std::mem::take(&mut lanes[*cell as usize][0]);
        }
        self.used = used;
    }

    /// `result` computes the count of a cell from its total and from how many of `rows` it has.
    fn count_many(&mut self, rows: ValueRows<'_>, result: impl Fn(u32, u32) -> u32) {
        rows.for_each_batch(&mut |rows| add_rows(rows, &self.of_rows, &mut self.lanes));
        self.used = 0;
        for ((cell, lanes), total) in (0..).zip(&mut self.lanes).zip(&self.totals) {
            let count = result(*total, std::mem::take(lanes).into_iter().sum());
            self.counts[self.used] = (cell, count);
            self.used += usize::from(count > 0);
        }
    }
}

#[inline(never)]
fn add_rows(rows: &[u32], of_rows: &[u32], lanes: &mut [[u32; LANES]]) {
    let mut add = |lane: usize, row: u32| {
        let cell = of_rows.get(row as usize);
        if let Some(counts) = cell.and_then(|cell| lanes.get_mut(*cell as usize)) {
            counts[lane] = counts[lane].wrapping_add(1);
        }
    };
    let (turns, rest) = rows.as_chunks::<LANES>();
    for turn in turns {
        (0..LANES).for_each(|lane| add(lane, turn[lane]));
    }
    rest.iter().for_each(|row| add(0, *row));
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn few_many_and_most_rows_are_counted_alike(
            of_rows in vec(0u32..8, 30..40),
            values in vec(btree_set(0u32..45, 0..35), 1..5),
        ) {
            let mut counter = CellCounter::new(of_rows.clone(), 6);
            for rows in values {
                let (rows, mut right) = (Vec::from_iter(rows), BTreeMap::new());
                let cells = rows.iter().filter_map(|row| of_rows.get(*row as usize));
                for cell in cells.filter(|cell| **cell < 6) {
                    *right.entry(*cell as usize).or_default() += 1;
                }
                for rows in [ValueRows::List(&rows), ValueRows::Set(&RowSet::from_ascending(&rows))] {
                    counter.count(rows);
                    prop_assert_eq!(counter.counts().len(), right.len());
                    prop_assert_eq!(&counter.counts().collect::<BTreeMap<_, _>>(), &right);
                }
            }
        }
    }
}
