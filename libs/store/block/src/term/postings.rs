//! The rows of a term in memory.
//!
//! Many terms occur once, so a list is only allocated for the second row. But most rows belong to a
//! few frequent terms, such as a method or a status, and these take far less memory as bitmaps.

use std::borrow::Cow;

use crate::rowset::bitmap::RowBitmap;
use crate::rowset::row_set::{RowSet, ValueRows};

/// A shorter list never becomes a bitmap.
const BITMAP_ROWS_MIN: usize = 256;

/// A list becomes a bitmap if it has one in this many rows. Both then have the same size.
const DENSE_SPACING: usize = 32;

/// A bitmap becomes a list again if it has less than one in this many rows.
const SPARSE_SPACING: usize = 2 * DENSE_SPACING;

/// Ascending rows, at least one.
#[derive(Debug)]
pub(crate) struct TermPostings {
    /// Stored inline, because the end of the list is rarely in the CPU cache when the next row
    /// arrives.
    last: u32,
    rows: PostingsForm,
}

#[derive(Debug)]
enum PostingsForm {
    /// Empty as long as there is only one row.
    List(Vec<u32>),
    Bitmap(Box<RowBitmap>),
}

impl TermPostings {
    pub(super) const fn new(row: u32) -> TermPostings {
        TermPostings { last: row, rows: PostingsForm::List(Vec::new()) }
    }

    /// Adds a row unless it is already the last one. Returns whether it was new.
    #[inline]
    pub(super) fn add(&mut self, row: u32) -> bool {
        if self.last == row {
            return false;
        }
        match &mut self.rows {
            PostingsForm::List(list) if list.len() < list.capacity() => list.push(row),
            PostingsForm::Bitmap(bits) if bits.len() >= row as usize / SPARSE_SPACING => {
                bits.push(row)
            }
            _ => self.grow(row),
        }
        self.last = row;
        true
    }

    /// Adds a row for which there is no room, in the form that is smaller by now.
    #[inline(never)]
    fn grow(&mut self, row: u32) {
        let mut list = match &mut self.rows {
            PostingsForm::List(list) => std::mem::take(list),
            PostingsForm::Bitmap(bits) => bits.to_vec(),
        };
        if list.is_empty() {
            list.push(self.last);
        }
        list.push(row);
        self.rows = if list.len() >= BITMAP_ROWS_MIN.max(row as usize / DENSE_SPACING) {
            let mut bits = Box::<RowBitmap>::default();
            list.into_iter().for_each(|row| bits.push(row));
            PostingsForm::Bitmap(bits)
        } else {
            PostingsForm::List(list)
        };
    }

    /// The rows below `rows_max`.
    #[inline]
    pub(crate) fn rows(&self, rows_max: u32) -> Cow<'_, [u32]> {
        let rows = match &self.rows {
            PostingsForm::Bitmap(bits) => return bits.below(rows_max).to_vec().into(),
            PostingsForm::List(list) if list.is_empty() => std::slice::from_ref(&self.last),
            PostingsForm::List(list) => list,
        };
        if self.last < rows_max {
            return rows.into();
        }
        rows[..rows.partition_point(|row| *row < rows_max)].into()
    }

    /// Passes the rows below `rows_max` to `visit`, in the form in which they are stored.
    pub(crate) fn visit(&self, rows_max: u32, visit: impl FnOnce(ValueRows<'_>)) {
        match &self.rows {
            PostingsForm::Bitmap(bits) => visit(ValueRows::Bits(&bits.below(rows_max))),
            PostingsForm::List(_) => visit(ValueRows::List(&self.rows(rows_max))),
        }
    }

    /// The number of rows below `rows_max`.
    pub(crate) fn count(&self, rows_max: u32) -> usize {
        match &self.rows {
            PostingsForm::Bitmap(bits) => bits.below(rows_max).len(),
            PostingsForm::List(_) => self.rows(rows_max).len(),
        }
    }

    /// Adds the rows below `rows_max` to a set.
    pub(crate) fn add_to(&self, set: &mut RowSet, rows_max: u32) {
        match &self.rows {
            PostingsForm::Bitmap(bits) => set.extend_bits(&bits.below(rows_max)),
            PostingsForm::List(_) => set.extend_sorted(&self.rows(rows_max)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_a_frequent_term_is_a_bitmap() {
        let mut postings = TermPostings::new(0);
        let is_bitmap = [1..100, 100..1_000, 900_000..900_001, 900_001..999_000].map(|rows| {
            rows.for_each(|row| assert!(postings.add(row) && !postings.add(row)));
            matches!(postings.rows, PostingsForm::Bitmap(_))
        });
        assert_eq!(is_bitmap, [false, true, false, true]);
    }

    proptest! {
        #[test]
        fn every_form_has_the_rows_that_were_added(
            runs in prop::collection::vec((prop::sample::select(vec![1u32, 3, 16, 40, 500]), 0..5_000usize), 0..4),
            cut: prop::sample::Index,
        ) {
            let (mut postings, mut all) = (TermPostings::new(5), vec![5]);
            for gap in runs.into_iter().flat_map(|(gap, count)| std::iter::repeat_n(gap, count)) {
                all.push(postings.last + gap);
                postings.add(postings.last + gap);
            }
            for rows_max in [0, *cut.get(&all), postings.last, postings.last + 1, u32::MAX] {
                let expected = &all[..all.partition_point(|row| *row < rows_max)];
                let (mut visited, mut set) = (Vec::new(), RowSet::new());
                postings.visit(rows_max, |rows| rows.for_each(|row| visited.push(row)));
                postings.add_to(&mut set, rows_max);
                prop_assert_eq!(&*postings.rows(rows_max), expected);
                prop_assert_eq!(postings.count(rows_max), expected.len());
                prop_assert_eq!(visited, expected);
                prop_assert_eq!(set, RowSet::from_ascending(expected));
            }
        }
    }
}
