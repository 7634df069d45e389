//! The figures of series by minute.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};

use crate::cells::SeriesCells;
use crate::keys::SeriesKeys;
use crate::{Minute, RollupSeries, SeriesFamily, SeriesStats};

/// Most series occur in many minutes, so their names are stored once.
#[derive(Debug, Clone, Default)]
pub struct Rollup {
    /// Each has figures in some minute.
    pub(crate) keys: SeriesKeys,
    pub(crate) minutes: BTreeMap<Minute, SeriesCells>,
    /// Whether IDs in the names of operations were replaced with `*`.
    pub(crate) without_ids: bool,
}

impl Rollup {
    /// The figures of a series in a minute, created if necessary.
    pub fn stats_mut(&mut self, minute: Minute, series: &RollupSeries) -> &mut SeriesStats {
        self.minutes.entry(minute).or_default().stats_mut(self.keys.intern(series))
    }

    pub fn merge(&mut self, mut other: Rollup) {
        if self.without_ids != other.without_ids {
            self.replace_ids();
            other.replace_ids();
        }
        if self.is_empty() {
            *self = other;
            return;
        }
        if other.is_empty() {
            return;
        }
        let numbers = self.keys.import_all(&other.keys);
        for (minute, mut cells) in other.minutes {
            cells.renumber(&numbers);
            match self.minutes.entry(minute) {
                Entry::Vacant(place) => drop(place.insert(cells)),
                Entry::Occupied(known) => {
                    let known = known.into_mut();
                    // It is less work to add the smaller to the larger.
                    if cells.len() > known.len() {
                        std::mem::swap(known, &mut cells);
                    }
                    known.merge(cells);
                }
            }
        }
    }

    /// Subtracts a rollup that is part of this one. Whatever exceeded the [limit](Rollup::bound) is
    /// subtracted from the sum of the others.
    pub fn subtract(&mut self, part: &Rollup) {
        if self.without_ids && !part.without_ids {
            let mut part = part.clone();
            part.replace_ids();
            return self.subtract(&part);
        }
        let numbers = self.keys.find_all(&part.keys);
        for (minute, cells) in &part.minutes {
            let Some(known) = self.minutes.get_mut(minute) else { continue };
            for (series, stats) in cells.iter() {
                let own = numbers[series as usize].filter(|own| known.get_mut(*own).is_some());
                let family = || part.keys.all()[series as usize].shape.family();
                let from = own.or_else(|| self.keys.find_other(family()));
                if let Some(left) = from.and_then(|from| known.get_mut(from)) {
                    left.subtract(stats);
                }
            }
            known.remove_empty();
        }
        self.forget_unused();
    }

    /// Removes minutes and series without figures.
    pub(crate) fn forget_unused(&mut self) {
        self.minutes.retain(|_, cells| !cells.is_empty());
        let mut is_used = vec![false; self.keys.all().len()];
        let numbers = self.minutes.values().flat_map(SeriesCells::series);
        numbers.for_each(|number| is_used[*number as usize] = true);
        if is_used.contains(&false) {
            let numbers = self.keys.retain(&is_used);
            self.minutes.values_mut().for_each(|cells| cells.renumber(&numbers));
        }
    }

    /// All series, in no particular order.
    pub fn series(&self) -> &[RollupSeries] {
        self.keys.series()
    }

    /// All minutes in ascending order. Their series are not sorted.
    pub fn minutes(
        &self,
    ) -> impl Iterator<Item = (Minute, impl ExactSizeIterator<Item = (&RollupSeries, &SeriesStats)>)>
    {
        let series = self.series();
        let named = move |(at, stats): (usize, _)| (&series[at], stats);
        self.indexed().map(move |(minute, cells)| (minute, cells.map(named)))
    }

    /// The same with positions in [`Rollup::series`], to look up what depends only on the series.
    pub fn indexed(
        &self,
    ) -> impl Iterator<Item = (Minute, impl ExactSizeIterator<Item = (usize, &SeriesStats)>)> {
        self.minutes.iter().map(|(minute, cells)| {
            (*minute, cells.iter().map(|(number, stats)| (number as usize, stats)))
        })
    }

    /// The count of all series of a family.
    pub fn count(&self, family: SeriesFamily) -> u64 {
        let (keys, all) = (self.keys.all(), self.minutes.values().flat_map(SeriesCells::iter));
        let own = all.filter(|(series, _)| keys[*series as usize].shape.family() == family);
        own.map(|(_, stats)| stats.count).fold(0, u64::saturating_add)
    }

    pub fn is_empty(&self) -> bool {
        self.minutes.is_empty()
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        self.keys.bytes() + self.minutes.values().map(SeriesCells::bytes).sum::<usize>()
    }
}

/// The numbers of series do not matter.
impl PartialEq for Rollup {
    fn eq(&self, other: &Rollup) -> bool {
        let [own, others] = [self, other].map(|rollup| {
            rollup.minutes().map(|(minute, cells)| (minute, cells.collect::<HashMap<_, _>>()))
        });
        self.without_ids == other.without_ids && own.eq(others)
    }
}
