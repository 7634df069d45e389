//! The stats of one minute, by the numbers of their series.

use crate::interner::Interner;
use crate::stats::SeriesStats;

/// Entering this many cells in a [`PositionTable`] costs about as much as one lookup by hash.
const TABLE_CELLS_PER_LOOKUP: usize = 16;

const ABSENT: u32 = u32::MAX;

/// Scratch space for merges: the position of each series among the cells of one minute.
#[derive(Default)]
pub(crate) struct PositionTable(Vec<u32>);

/// Two parallel lists. Series are only hashed once they arrive out of order, which those of a stored
/// rollup rarely do.
#[derive(Debug, Clone, Default)]
pub(crate) struct SeriesCells {
    series: Interner<u32>,
    stats: Vec<SeriesStats>,
    is_unsorted: bool,
}

impl SeriesCells {
    pub(crate) fn with_capacity(cells: usize) -> SeriesCells {
        SeriesCells {
            series: Interner::from_distinct(Vec::with_capacity(cells)),
            stats: Vec::with_capacity(cells),
            is_unsorted: false,
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.stats.len()
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.stats.is_empty()
    }

    pub(crate) fn series(&self) -> &[u32] {
        self.series.all()
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (u32, &SeriesStats)> {
        self.series().iter().copied().zip(&self.stats)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (u32, &mut SeriesStats)> {
        self.series.all().iter().copied().zip(&mut self.stats)
    }

    pub(crate) fn all_stats_mut(&mut self) -> &mut [SeriesStats] {
        &mut self.stats
    }

    pub(crate) fn get_mut(&mut self, series: u32) -> Option<&mut SeriesStats> {
        self.stats.get_mut(self.series.find(&series)? as usize)
    }

    /// The position of a series. If that is new, the caller has to push its stats.
    #[inline]
    fn position(&mut self, series: u32) -> usize {
        if !self.is_unsorted {
            if self.series().last().is_none_or(|last| *last < series) {
                return self.series.add(series) as usize;
            }
            match self.series().binary_search(&series) {
                Ok(at) => return at,
                Err(_) => self.is_unsorted = true,
            }
        }
        self.series.intern(series) as usize
    }

    fn set_series(&mut self, series: Vec<u32>) {
        self.is_unsorted = !series.is_sorted();
        self.series = Interner::from_distinct(series);
    }

    /// The stats of a series, created if necessary.
    #[inline]
    pub(crate) fn stats_mut(&mut self, series: u32) -> &mut SeriesStats {
        let at = self.position(series);
        if at == self.stats.len() {
            self.stats.push(SeriesStats::default());
        }
        &mut self.stats[at]
    }

    /// Adds a series that is known to be new.
    #[inline]
    pub(crate) fn push(&mut self, series: u32, stats: SeriesStats) -> &mut SeriesStats {
        self.is_unsorted |= self.series().last().is_some_and(|last| *last > series);
        self.stats.push(stats);
        &mut self.stats[self.series.add(series) as usize]
    }

    /// Adds all stats of other cells, whose series have the same numbers.
    pub(crate) fn merge(&mut self, other: SeriesCells, scratch: &mut PositionTable) {
        let positions = match self.len() <= other.len() * TABLE_CELLS_PER_LOOKUP {
            true => self.positions_by_table(other.series(), scratch),
            // In a loop of their own, the cache misses of several lookups overlap.
            false => other.series().iter().map(|series| self.position(*series)).collect(),
        };
        self.stats.reserve(self.series.all().len() - self.stats.len());
        for (at, stats) in positions.into_iter().zip(other.stats) {
            match self.stats.get_mut(at) {
                Some(known) => known.merge(&stats),
                None => self.stats.push(stats),
            }
        }
    }

    /// Like [`Self::position`] for many series, without hashing.
    fn positions_by_table(&mut self, wanted: &[u32], scratch: &mut PositionTable) -> Vec<usize> {
        let PositionTable(table) = scratch;
        let highest = self.series().iter().chain(wanted).copied().max().unwrap_or(0);
        table.resize(table.len().max(highest as usize + 1), ABSENT);
        self.series().iter().zip(0..).for_each(|(series, at)| table[*series as usize] = at);
        let position = |series: &u32| {
            let at = &mut table[*series as usize];
            if *at == ABSENT {
                self.is_unsorted |= self.series().last().is_some_and(|last| last > series);
                *at = self.series.add(*series);
            }
            *at as usize
        };
        let positions = wanted.iter().map(position).collect();
        self.series().iter().for_each(|series| table[*series as usize] = ABSENT);
        positions
    }

    #[inline]
    pub(crate) fn add(&mut self, series: u32, stats: SeriesStats) {
        let at = self.position(series);
        match self.stats.get_mut(at) {
            Some(known) => known.merge(&stats),
            None => self.stats.push(stats),
        }
    }

    /// Removes the series whose count is zero.
    pub(crate) fn remove_empty(&mut self) {
        let counted = self.iter().filter(|(_, stats)| stats.count > 0);
        self.set_series(counted.map(|(series, _)| series).collect());
        self.stats.retain(|stats| stats.count > 0);
        // Often few are left, and caches only account for those.
        self.stats.shrink_to_fit();
    }

    /// Gives the series other numbers, which must differ from each other.
    pub(crate) fn renumber(&mut self, numbers: &[u32]) {
        let renumbered = std::mem::take(&mut self.series).into_all().into_iter();
        self.set_series(renumbered.map(|old| numbers[old as usize]).collect());
    }

    /// Gives the series other numbers or removes them, and adds up those that get the same one.
    /// `positions` is scratch space, with `None` for each new number.
    pub(crate) fn remap(&mut self, numbers: &[Option<u32>], positions: &mut [Option<usize>]) {
        let mut kept = Vec::new();
        for (at, old) in std::mem::take(&mut self.series).into_all().into_iter().enumerate() {
            let Some(new) = numbers[old as usize] else { continue };
            let position = *positions[new as usize].get_or_insert(kept.len());
            if position == kept.len() {
                if position < at {
                    self.stats.swap(position, at);
                }
                kept.push(new);
            } else {
                let stats = std::mem::take(&mut self.stats[at]);
                self.stats[position].merge(&stats);
            }
        }
        kept.iter().for_each(|new| positions[*new as usize] = None);
        self.stats.truncate(kept.len());
        self.stats.shrink_to_fit();
        self.set_series(kept);
    }

    /// Approximate size in memory.
    pub(crate) fn bytes(&self) -> usize {
        let histograms =
            self.stats.iter().map(|stats| stats.durations.bytes() + stats.exemplars.bytes());
        self.len() * size_of::<(u64, SeriesStats)>() + histograms.sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Sorted and unsorted lists. Short ones are merged by lookups, and long ones with the table.
    fn lists() -> impl Strategy<Value = Vec<Vec<u32>>> {
        let list = (prop_oneof![vec(0u32..99, 0..3), vec(0u32..99, 50..80)], any::<bool>());
        let sort = |(mut list, is_sorted): (Vec<u32>, bool)| {
            if is_sorted {
                list.sort_unstable();
            }
            list
        };
        vec(list.prop_map(sort), 1..6)
    }

    proptest! {
        #[test]
        fn each_series_has_one_cell_in_whichever_order_they_arrive(lists in lists()) {
            let (mut sum, mut scratch) = (SeriesCells::default(), PositionTable::default());
            let mut expected = BTreeMap::<u32, u64>::new();
            for list in lists {
                let mut cells = SeriesCells::default();
                for series in list {
                    cells.stats_mut(series).count += 1;
                    *expected.entry(series).or_default() += 1;
                }
                sum.merge(cells, &mut scratch);
            }
            let mut found = Vec::from_iter(sum.iter().map(|(series, stats)| (series, stats.count)));
            found.sort_unstable();
            prop_assert_eq!(found, Vec::from_iter(expected));
        }
    }
}
