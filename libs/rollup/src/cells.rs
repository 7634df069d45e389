//! The stats of one minute, by the numbers of their series.

use crate::interner::Interner;
use crate::stats::SeriesStats;

/// Two parallel lists. Cells that are only read in order are never hashed.
#[derive(Debug, Clone, Default)]
pub(crate) struct SeriesCells {
    series: Interner<u32>,
    stats: Vec<SeriesStats>,
}

impl SeriesCells {
    pub(crate) fn with_capacity(cells: usize) -> SeriesCells {
        SeriesCells {
            series: Interner::from_distinct(Vec::with_capacity(cells)),
            stats: Vec::with_capacity(cells),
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

    pub(crate) fn all_stats_mut(&mut self) -> &mut [SeriesStats] {
        &mut self.stats
    }

    pub(crate) fn get_mut(&mut self, series: u32) -> Option<&mut SeriesStats> {
        self.stats.get_mut(self.series.find(&series)? as usize)
    }

    /// The stats of a series, created if necessary.
    pub(crate) fn stats_mut(&mut self, series: u32) -> &mut SeriesStats {
        let at = self.series.intern(series) as usize;
        if at == self.stats.len() {
            self.stats.push(SeriesStats::default());
        }
        &mut self.stats[at]
    }

    /// Adds a series that is known to be new.
    #[inline]
    pub(crate) fn push(&mut self, series: u32, stats: SeriesStats) -> &mut SeriesStats {
        self.stats.push(stats);
        &mut self.stats[self.series.add(series) as usize]
    }

    /// Adds all stats of other cells, whose series have the same numbers.
    pub(crate) fn merge(&mut self, other: SeriesCells) {
        // In a loop of their own, the cache misses of several lookups overlap.
        let positions =
            other.series.into_all().into_iter().map(|series| self.series.intern(series));
        let positions = Vec::from_iter(positions);
        self.stats.reserve(self.series.all().len() - self.stats.len());
        for (at, stats) in positions.into_iter().zip(other.stats) {
            match self.stats.get_mut(at as usize) {
                Some(known) => known.merge(&stats),
                None => self.stats.push(stats),
            }
        }
    }

    #[inline]
    pub(crate) fn add(&mut self, series: u32, stats: SeriesStats) {
        match self.stats.get_mut(self.series.intern(series) as usize) {
            Some(known) => known.merge(&stats),
            None => self.stats.push(stats),
        }
    }

    /// Removes the series whose count is zero.
    pub(crate) fn remove_empty(&mut self) {
        let counted = self.iter().filter(|(_, stats)| stats.count > 0);
        self.series = Interner::from_distinct(counted.map(|(series, _)| series).collect());
        self.stats.retain(|stats| stats.count > 0);
        // Often few are left, and caches only account for those.
        self.stats.shrink_to_fit();
    }

    /// Gives the series other numbers, which must differ from each other.
    pub(crate) fn renumber(&mut self, numbers: &[u32]) {
        let renumbered = std::mem::take(&mut self.series).into_all().into_iter();
        self.series =
            Interner::from_distinct(renumbered.map(|old| numbers[old as usize]).collect());
    }

    /// Gives the series other numbers or removes them, and adds up those that get the same one.
    /// `positions` is scratch space, with `None` for each new number.
    pub(crate) fn remap(&mut self, numbers: &[Option<u32>], positions: &mut [Option<usize>]) {
        let mut kept = Vec::new();
        for (at, old) in std::mem::take(&mut self.series).into_all().into_iter().enumerate() {
            let Some(new) = numbers[old as usize] else { continue };
            let stats = std::mem::take(&mut self.stats[at]);
            let position = *positions[new as usize].get_or_insert(kept.len());
            if position == kept.len() {
                self.stats[position] = stats;
                kept.push(new);
            } else {
                self.stats[position].merge(&stats);
            }
        }
        kept.iter().for_each(|new| positions[*new as usize] = None);
        self.stats.truncate(kept.len());
        self.stats.shrink_to_fit();
        self.series = Interner::from_distinct(kept);
    }

    /// Approximate size in memory.
    pub(crate) fn bytes(&self) -> usize {
        let histograms =
            self.stats.iter().map(|stats| stats.durations.bytes() + stats.exemplars.bytes());
        self.len() * size_of::<(u64, SeriesStats)>() + histograms.sum::<usize>()
    }
}
