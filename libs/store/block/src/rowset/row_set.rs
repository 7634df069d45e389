//! Sets of rows, which lookups return and queries combine.

use std::ops::Range;

use roaring::RoaringBitmap;

use super::bitmap::{ARRAY_MAX, COOKIE, RowBitmap};

/// From this length on, it is faster to write a list in roaring's portable format and load that.
const LONG_LIST: usize = 64;

/// A set of rows of one span table or of one block.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RowSet(pub(crate) RoaringBitmap);

impl RowSet {
    pub fn new() -> RowSet {
        RowSet(RoaringBitmap::new())
    }

    /// The rows in `range`.
    pub fn from_range(range: Range<u32>) -> RowSet {
        let mut rows = RoaringBitmap::new();
        rows.insert_range(range);
        RowSet(rows)
    }

    /// Creates a set from ascending rows.
    pub fn from_ascending(rows: &[u32]) -> RowSet {
        let mut set = RowSet::new();
        set.extend_sorted(rows);
        set
    }

    pub fn len(&self) -> u64 {
        self.0.len()
    }

    /// The approximate memory use in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.0.serialized_size()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, row: u32) -> bool {
        self.0.contains(row)
    }

    pub fn insert(&mut self, row: u32) {
        self.0.insert(row);
    }

    /// Adds the rows in `range`.
    pub fn insert_range(&mut self, range: Range<u32>) {
        self.0.insert_range(range);
    }

    /// Keeps the rows that are also in `other`.
    pub fn intersect(&mut self, other: &RowSet) {
        self.0 &= &other.0;
    }

    /// The rows that are also in `within`, or all without it.
    pub(crate) fn restricted_to(mut self, within: Option<&RowSet>) -> RowSet {
        if let Some(within) = within {
            self.intersect(within);
        }
        self
    }

    /// Adds the rows of `other`.
    pub fn union_with(&mut self, other: &RowSet) {
        self.0 |= &other.0;
    }

    /// The same without copying them.
    pub(crate) fn unite(&mut self, other: RowSet) {
        self.0 |= other.0;
    }

    /// Removes the rows of `other`.
    pub fn subtract(&mut self, other: &RowSet) {
        self.0 -= &other.0;
    }

    #[must_use]
    pub fn intersection(&self, other: &RowSet) -> RowSet {
        RowSet(&self.0 & &other.0)
    }

    /// How many rows are in both sets.
    pub fn intersection_len(&self, other: &RowSet) -> u64 {
        self.0.intersection_len(&other.0)
    }

    /// The rows, ascending.
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        self.0.iter()
    }

    /// The rows as an ascending list.
    pub fn to_vec(&self) -> Vec<u32> {
        let mut all = Vec::with_capacity(usize::try_from(self.len()).unwrap_or(0));
        ValueRows::Set(self).for_each_batch(&mut |rows| all.extend_from_slice(rows));
        all
    }

    /// The rows within `range`, ascending.
    pub fn range(&self, range: Range<u32>) -> impl Iterator<Item = u32> + '_ {
        self.0.range(range)
    }

    /// The range from the first row to the last.
    pub fn extent(&self) -> Range<u32> {
        self.0.min().unwrap_or(0)..self.0.max().map_or(0, |last| last.saturating_add(1))
    }

    /// The smallest row at or after `row`.
    pub fn first_at_or_after(&self, row: u32) -> Option<u32> {
        self.0.range(row..).next()
    }

    fn fills_a_container(&self) -> bool {
        let mut firsts = (0..=self.0.max().unwrap_or(0)).step_by(1 << 16);
        firsts.any(|first| self.0.contains_range(first..=first | 0xffff))
    }

    pub(crate) fn extend_bits(&mut self, rows: &RowBitmap) {
        let bytes = Vec::from_iter(rows.words.iter().map(|word| word.to_le_bytes()));
        self.0 |= RoaringBitmap::from_lsb0_bytes(0, bytes.as_flattened());
    }

    /// Adds ascending rows, which may interleave with the existing ones.
    pub(crate) fn extend_sorted(&mut self, rows: &[u32]) {
        match from_long_list(rows) {
            Some(more) if self.is_empty() => return self.0 = more,
            Some(more) => return self.0 |= more,
            None if self.0.append(rows.iter().copied()).is_ok() => return,
            None => {}
        }
        // Inserting a row may move thousands of others. A union moves each of them once.
        match (rows.len() > 32).then(|| RoaringBitmap::from_sorted_iter(rows.iter().copied())) {
            Some(Ok(more)) => self.0 |= more,
            _ => self.0.extend(rows.iter().copied()),
        }
    }
}

/// Builds a bitmap from a long, strictly ascending list. Appending the rows takes several times as
/// long.
#[allow(clippy::cast_possible_truncation, reason = "the format stores halves of rows")]
fn from_long_list(rows: &[u32]) -> Option<RoaringBitmap> {
    if rows.len() < LONG_LIST || !is_strictly_ascending(rows) {
        return None;
    }
    let (mut containers, mut rest) = (Vec::new(), rows);
    while let Some(first) = rest.first() {
        containers.push(rest.split_off(..rest.partition_point(|row| row >> 16 == first >> 16))?);
    }
    let mut bytes = [COOKIE, containers.len() as u32].map(u32::to_le_bytes).concat();
    for rows in &containers {
        bytes.extend((rows[0] >> 16 | (rows.len() as u32 - 1) << 16).to_le_bytes());
    }
    // The offsets of the containers, which the reader skips.
    bytes.resize(bytes.len() + 4 * containers.len(), 0);
    for rows in containers {
        let begin = bytes.len();
        bytes.resize(begin + 2 * rows.len().min(ARRAY_MAX), 0);
        let (container, lows) = (&mut bytes[begin..], rows.iter().map(|row| *row as u16));
        if rows.len() <= ARRAY_MAX {
            let array = container.as_chunks_mut().0.iter_mut();
            array.zip(lows).for_each(|(entry, low)| *entry = low.to_le_bytes());
        } else {
            lows.for_each(|low| container[usize::from(low / 8)] |= 1 << (low % 8));
        }
    }
    RoaringBitmap::deserialize_unchecked_from(&*bytes).ok()
}

/// Whether the rows are strictly ascending. There is no early exit, so the loop is vectorised.
pub(crate) fn is_strictly_ascending(rows: &[u32]) -> bool {
    let later = rows.get(1..).unwrap_or_default();
    rows.iter().zip(later).fold(true, |all, (row, next)| all & (row < next))
}

impl From<&RowSet> for RowBitmap {
    fn from(rows: &RowSet) -> RowBitmap {
        let mut words = vec![0; rows.0.max().map_or(0, |last| last as usize / 64 + 1)];
        ValueRows::Set(rows).for_each(|row| words[row as usize / 64] |= 1 << (row % 64));
        RowBitmap { words, len: usize::try_from(rows.len()).unwrap_or(usize::MAX) }
    }
}

impl FromIterator<u32> for RowSet {
    fn from_iter<I: IntoIterator<Item = u32>>(rows: I) -> RowSet {
        RowSet(rows.into_iter().collect())
    }
}

/// How many of the rows, which ascend strictly, are below `end`. Quick if there are no gaps.
#[inline]
pub(crate) fn count_below(rows: &[u32], end: u32) -> usize {
    let most = rows.first().map_or(0, |first| end.saturating_sub(*first));
    let near = &rows[..rows.len().min(most as usize)];
    match near.last() {
        Some(last) if *last >= end => near.partition_point(|row| *row < end),
        _ => near.len(),
    }
}

/// The entries of a column for strictly ascending rows, if these are adjacent.
pub(crate) fn contiguous_entries<'a, T>(column: &'a [T], rows: &[u32]) -> Option<&'a [T]> {
    let part = column.get(*rows.first()? as usize..=*rows.last()? as usize)?;
    (part.len() == rows.len()).then_some(part)
}

/// The rows that have a value.
#[derive(Debug, Clone, Copy)]
pub enum ValueRows<'a> {
    /// A Roaring bitmap.
    Set(&'a RowSet),
    /// A plain bitmap.
    Bits(&'a RowBitmap),
    /// An ascending list.
    List(&'a [u32]),
    One(u32),
}

impl ValueRows<'_> {
    pub fn is_empty(&self) -> bool {
        match self {
            ValueRows::Set(rows) => rows.is_empty(),
            ValueRows::Bits(rows) => rows.is_empty(),
            ValueRows::List(rows) => rows.is_empty(),
            ValueRows::One(_) => false,
        }
    }

    /// Trims a list to the rows in a range. Other forms are returned unchanged.
    #[must_use]
    pub fn trim_to_range(self, range: &Range<u32>) -> Self {
        let ValueRows::List(rows) = self else { return self };
        let rows = &rows[rows.partition_point(|row| *row < range.start)..];
        ValueRows::List(&rows[..rows.partition_point(|row| *row < range.end)])
    }

    #[inline]
    pub fn for_each(&self, mut visit: impl FnMut(u32)) {
        self.for_each_batch(&mut |rows| rows.iter().copied().for_each(&mut visit));
    }

    /// Calls `visit` with the rows, in batches.
    pub fn for_each_batch(&self, visit: &mut dyn FnMut(&[u32])) {
        match self {
            // `next_many` of roaring 0.12 overflows on a run that fills a whole container.
            ValueRows::Set(rows) if rows.fills_a_container() => visit(&Vec::from_iter(rows.iter())),
            ValueRows::Set(rows) => {
                let (mut rows, mut batch) = (rows.0.iter(), [0; 1024]);
                while let some @ [_, ..] = rows.next_many(&mut batch) {
                    visit(some);
                }
            }
            ValueRows::Bits(rows) => rows.for_each_batch(visit),
            ValueRows::List(rows) => visit(rows),
            ValueRows::One(row) => visit(&[*row]),
        }
    }
}

/// The rows that a lookup found, and whether they match exactly.
#[derive(Debug, Clone, PartialEq)]
pub struct LookupResult {
    /// A superset of the rows that match the condition.
    pub rows: RowSet,
    /// Whether all of the rows match.
    pub exact: bool,
}

impl LookupResult {
    pub(crate) fn from_exact(rows: RowSet) -> LookupResult {
        LookupResult { rows, exact: true }
    }

    pub(crate) fn from_superset(rows: RowSet) -> LookupResult {
        LookupResult { rows, exact: false }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn long_runs_of_rows_are_visited() {
        for range in [0..65_535, 1..65_536, 0..65_536, 5..200_000] {
            let (mut set, mut visited) = (RowSet::from_range(range.clone()), Vec::new());
            set.0.optimize();
            ValueRows::Set(&set).for_each(|row| visited.push(row));
            assert!(visited.into_iter().eq(range));
        }
    }

    #[test]
    fn lists_are_shortened_to_the_extent_of_a_set() {
        let near = |set: &[u32]| {
            let (extent, mut rows) = (RowSet::from_ascending(set).extent(), Vec::new());
            ValueRows::List(&[1, 3, 5, 7, 9]).trim_to_range(&extent).for_each(|row| rows.push(row));
            rows
        };
        assert_eq!(near(&[3, 7]), [3, 5, 7]);
        assert_eq!(near(&[4, 6]), [5]);
        assert!(near(&[]).is_empty() && near(&[10]).is_empty());
    }

    proptest! {
        #[test]
        fn long_lists_equal_inserted_rows(
            first in prop::sample::select(vec![0, 65_000, 3 << 16, u32::MAX - 9_000]),
            count in prop::sample::select(vec![64usize, 4_095, 4_096, 4_097, 9_001]),
            stride in prop_oneof![1usize..20, Just(70_000)],
            before: Option<u32>,
        ) {
            let rows: Vec<u32> = (first..=u32::MAX).step_by(stride).take(count).collect();
            let mut extended = RowSet::from_iter(before);
            extended.extend_sorted(&rows);
            prop_assert_eq!(extended, rows.into_iter().chain(before).collect::<RowSet>());
        }

        #[test]
        fn extending_equals_inserting(parts: Vec<BTreeSet<u32>>) {
            let mut extended = RowSet::new();
            let mut model = BTreeSet::new();
            for part in parts {
                extended.extend_sorted(&part.iter().copied().collect::<Vec<_>>());
                model.extend(part);
            }
            prop_assert_eq!(extended.iter().collect::<Vec<_>>(), model.into_iter().collect::<Vec<_>>());
        }
    }
}
