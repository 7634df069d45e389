//! The most frequent values of one attribute in one source.
//!
//! Each side has its own ranking: a value that is rare overall may be the most frequent one among
//! the selected spans.

use std::cmp::Reverse;
use std::ops::Range;

use clew_block::BorrowedValue;

use super::counter::{CellCounts, CompareCellId};
use super::value::{BufferedValue, CompareValue};
use super::{SIDES, VALUES_MAX, is_countable, is_too_long};

/// If there are too many values to keep all, this many are kept for each one that is shown.
const KEPT_PER_SHOWN: usize = 10;

#[derive(Debug, Default)]
pub(super) struct AttributeCounts {
    /// Counts of all spans that have the attribute.
    pub(super) all: Vec<(CompareCellId, u32)>,
    rankings: [TopValues; SIDES],
    /// The counts of all values, concatenated.
    counts: Vec<(CompareCellId, u32)>,
    /// The strings of all values, concatenated.
    texts: String,
    /// Number of values per side that are kept once there are too many.
    kept: usize,
    pub(super) has_too_many: bool,
}

#[derive(Debug, Default)]
struct TopValues {
    /// Each value with its number of spans on this side, and its range in `counts`.
    values: Vec<(u64, BufferedValue, Range<usize>)>,
    /// Values on this many spans or fewer are no longer kept.
    least: u64,
}

impl TopValues {
    fn keep_top(&mut self, count: usize) {
        if self.values.len() > count {
            let most_first = |(spans, ..): &(u64, _, _)| Reverse(*spans);
            self.least = self.values.select_nth_unstable_by_key(count, most_first).1.0;
            self.values.truncate(count);
        }
    }
}

impl AttributeCounts {
    /// `shown` is the number of values in the response.
    pub(super) fn new(shown: usize) -> AttributeCounts {
        let kept = shown.saturating_mul(KEPT_PER_SHOWN).min(VALUES_MAX);
        AttributeCounts { kept, ..AttributeCounts::default() }
    }

    /// Whether a value on this many spans of a side may be among those that are kept.
    #[inline]
    pub(super) const fn may_keep(&self, side: usize, spans: u64) -> bool {
        spans > self.rankings[side].least
    }

    /// Adds a value if it has enough spans on either side. Other values are not decoded.
    pub(super) fn add<'a>(
        &mut self,
        value: &dyn Fn() -> Option<BorrowedValue<'a>>,
        spans: [u64; SIDES],
        counts: &CellCounts,
    ) {
        let is_wanted = (0..SIDES).any(|side| self.may_keep(side, spans[side]));
        let value = is_wanted.then(value).flatten();
        self.has_too_many |= value.as_ref().is_some_and(is_too_long);
        let Some(value) = value.filter(is_countable) else { return };
        let value = BufferedValue::new(value, &mut self.texts);
        let count_range = self.counts.len()..self.counts.len() + counts.len();
        self.counts.extend_from_slice(counts);
        for (ranking, spans) in self.rankings.iter_mut().zip(spans) {
            if spans > ranking.least {
                ranking.values.push((spans, value.clone(), count_range.clone()));
                self.has_too_many |= ranking.values.len() > VALUES_MAX;
                if self.has_too_many && ranking.values.len() >= 2 * self.kept {
                    ranking.keep_top(self.kept);
                }
            }
        }
    }

    /// Returns the retained values and resets `self`, whose buffers are reused for the next
    /// attribute. `all` has the counts of all spans with this attribute.
    pub(super) fn take(&mut self, all: Vec<(CompareCellId, u32)>) -> AttributeCounts {
        let has_too_many = std::mem::take(&mut self.has_too_many);
        let mut taken = AttributeCounts { all, has_too_many, ..AttributeCounts::default() };
        for (ranking, copy) in self.rankings.iter_mut().zip(&mut taken.rankings) {
            if has_too_many {
                ranking.keep_top(self.kept);
            }
            copy.values.append(&mut ranking.values);
            ranking.least = 0;
        }
        if has_too_many {
            taken.copy_kept(self);
        } else {
            (taken.counts, taken.texts) = (self.counts.clone(), self.texts.clone());
        }
        self.counts.clear();
        self.texts.clear();
        taken
    }

    /// Copies the counts and texts that the rankings refer to.
    fn copy_kept(&mut self, from: &AttributeCounts) {
        let values = self.rankings.iter().flat_map(|ranking| &ranking.values);
        self.counts.reserve_exact(values.map(|(.., count_range)| count_range.len()).sum());
        for (_, value, count_range) in
            self.rankings.iter_mut().flat_map(|ranking| &mut ranking.values)
        {
            value.move_text(&from.texts, &mut self.texts);
            let begin = self.counts.len();
            self.counts.extend_from_slice(&from.counts[count_range.clone()]);
            *count_range = begin..self.counts.len();
        }
    }

    /// The values of a side. Each has its total on that side, and its cell counts for both sides.
    pub(super) fn values(
        &self,
        side: usize,
    ) -> impl ExactSizeIterator<Item = (CompareValue<'_>, u64, &CellCounts)> {
        let values = self.rankings[side].values.iter();
        values.map(|(spans, value, count_range)| {
            (value.get(&self.texts), *spans, &self.counts[count_range.clone()])
        })
    }

    /// Approximate size in memory.
    pub(super) fn bytes(&self) -> usize {
        let values = self.rankings.iter().map(|ranking| size_of_val(&*ranking.values));
        let counts = size_of_val(&*self.all) + size_of_val(&*self.counts);
        size_of::<AttributeCounts>() + counts + self.texts.len() + values.sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use clew_traceql::value::Static;

    use super::*;

    #[test]
    fn a_value_of_few_selected_spans_is_kept_among_many_frequent_ones() {
        let mut attribute = AttributeCounts::new(10);
        for user in 0..5_000 {
            let counts = [(0, 10 + user), (1, if user == 7 { 3 } else { 0 })];
            let spans = counts.map(|(_, count)| u64::from(count));
            attribute.add(&|| Some(BorrowedValue::Other(Static::Int(user.into()))), spans, &counts);
        }
        let (attribute, next) = (attribute.take(Vec::new()), attribute);
        assert!(next.may_keep(0, 1) && next.values(0).len() == 0 && !next.has_too_many);
        let counts = |side, user| {
            let found =
                attribute.values(side).find(|(value, ..)| value.to_static() == Static::Int(user));
            found.map(|(_, spans, counts)| (spans, counts.to_vec()))
        };
        assert_eq!(counts(1, 7), Some((3, vec![(0, 17), (1, 3)])));
        assert_eq!(counts(0, 7), None);
        assert_eq!(counts(0, 4_999), Some((5_009, vec![(0, 5_009), (1, 0)])));
        assert!(attribute.has_too_many);
        assert_eq!([0, 1].map(|side| attribute.values(side).count()), [100, 1]);
    }
}
