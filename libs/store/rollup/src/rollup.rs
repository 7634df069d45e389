//! The stats of series by minute.

use std::borrow::Cow;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use crate::cells::{PositionTable, SeriesCells};
use crate::families::SeriesFamily;
use crate::histogram::{DurationHistogram, HistogramCoarsener};
use crate::identity::{ServiceScope, split_qualifier};
use crate::ids::stored_pattern;
use crate::interner::Interner;
use crate::keys::{SeriesKey, SeriesKeys, SeriesNames, SeriesShape};
use crate::minute::Minute;
use crate::projection::{NameCache, SeriesProjector};
use crate::selection::{RollupSelection, ServiceSet};
use crate::series::{CallSide, RollupSeries};
use crate::stats::SeriesStats;

/// Most series occur in many minutes, so their names are stored once.
#[derive(Debug, Clone, Default)]
pub struct Rollup {
    /// Each has stats in some minute.
    pub(crate) keys: SeriesKeys,
    pub(crate) minutes: BTreeMap<Minute, SeriesCells>,
    /// Whether IDs in the names of operations were replaced with `*`.
    pub(crate) without_ids: bool,
}

impl Rollup {
    /// The stats of a series in a minute, created if necessary.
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
        let (numbers, mut scratch) = (self.keys.import_all(&other.keys), PositionTable::default());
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
                    known.merge(cells, &mut scratch);
                }
            }
        }
    }

    /// Adds a rollup of usage. Unlike [`Rollup::merge`], it never changes the names of operations.
    pub fn add_usage(&mut self, usage: Rollup) {
        self.merge(Rollup { without_ids: self.without_ids, ..usage });
    }

    /// Replaces the key of each series, or removes the series. Those that become equal are added up.
    pub(crate) fn remap(
        &mut self,
        replace: impl FnMut(SeriesKey, &mut SeriesNames) -> Option<SeriesKey>,
    ) {
        let Some(numbers) = self.keys.remap(replace) else { return };
        let mut positions = vec![None; self.keys.all().len()];
        self.minutes.values_mut().for_each(|cells| cells.remap(&numbers, &mut positions));
        self.minutes.retain(|_, cells| !cells.is_empty());
        self.keys.shrink();
    }

    /// Replaces IDs in the names of operations with `*`, and adds up series that become equal. The
    /// same happens to everything that is added later.
    pub fn replace_ids(&mut self) {
        if !std::mem::replace(&mut self.without_ids, true) {
            self.remap(|key, names| Some(replace_ids_in(key, names, |_| true)));
        }
    }

    /// Whether IDs were [replaced](Rollup::replace_ids) in the names of all services.
    pub const fn is_without_ids(&self) -> bool {
        self.without_ids
    }

    /// Keeps the selected series, and adds up those that differ only in what is not selected.
    /// Minutes stay as they are.
    pub fn project(&mut self, selection: &RollupSelection) {
        let mut projection = SeriesProjector::new(selection);
        self.remap(|key, names| projection.apply(key, names));
    }

    /// Keeps the series whose service, or either end of whose edge, may be in a scope.
    pub fn retain_scope(&mut self, scope: &ServiceScope) {
        let mut admitted = NameCache::default();
        self.remap(|key, names| {
            let mut qualifiers = key.shape.qualifiers().iter().map(|at| key.names[*at]);
            let is_inside = qualifiers
                .any(|name| admitted.get(name, || scope.admits(split_qualifier(&names[name]))));
            (is_inside || key.service().is_none()).then_some(key)
        });
    }

    /// Removes all other minutes, and the series that only they have.
    pub fn retain_minutes(&mut self, minutes: &Range<Minute>) {
        self.minutes.retain(|minute, _| minutes.contains(minute));
        self.forget_unused();
        self.keys.shrink();
    }

    /// Moves the minutes from `start` on into another rollup.
    #[must_use]
    pub fn split_off(&mut self, start: Minute) -> Rollup {
        let (keys, minutes) = (self.keys.clone(), self.minutes.split_off(&start));
        let mut later = Rollup { keys, minutes, without_ids: self.without_ids };
        self.forget_unused();
        later.forget_unused();
        later
    }

    /// A copy of some minutes and series.
    #[must_use]
    pub fn subset(
        &self,
        minutes: &Range<Minute>,
        is_wanted: impl Fn(&RollupSeries) -> bool,
    ) -> Rollup {
        let mut subset = Rollup { without_ids: self.without_ids, ..Rollup::default() };
        let numbers = Vec::from_iter(
            self.series()
                .iter()
                .map(|series| is_wanted(series).then(|| subset.keys.intern(series))),
        );
        for (minute, cells) in self.indexed().filter(|(minute, _)| minutes.contains(minute)) {
            let copies = subset.minutes.entry(minute).or_default();
            for (number, stats) in cells.filter_map(|(at, stats)| Some((numbers[at]?, stats))) {
                copies.add(number, stats.clone());
            }
        }
        subset.forget_unused();
        subset
    }

    /// The cells of a family, by ascending minute.
    pub(crate) fn family_cells(
        &self,
        family: SeriesFamily,
    ) -> impl Iterator<Item = (Minute, u32, &SeriesStats)> {
        let families = self.keys.families();
        let all = self.minutes.iter().flat_map(|(minute, cells)| {
            cells.iter().map(|(series, stats)| (*minute, series, stats))
        });
        all.filter(move |(_, series, _)| families[*series as usize] == family)
    }

    /// The stats of a family, with this many minutes combined into one. Series keep their numbers, so
    /// the result has some without stats.
    pub(crate) fn downsample(&self, family: SeriesFamily, step: u32) -> Rollup {
        let mut minutes: BTreeMap<Minute, SeriesCells> = BTreeMap::new();
        for (minute, series, stats) in self.family_cells(family) {
            minutes
                .entry(minute - minute % step.max(1))
                .or_default()
                .stats_mut(series)
                .merge(stats);
        }
        Rollup { keys: self.keys.clone(), minutes, without_ids: self.without_ids }
    }

    /// A copy of what is selected, like the result of decoding this rollup.
    #[must_use]
    pub fn select(&self, selection: &RollupSelection) -> Rollup {
        let mut projection = SeriesProjector::new(selection);
        let mut names = Interner::from_distinct(self.keys.names().to_vec());
        let (mut keys, mut minutes) = (Interner::default(), BTreeMap::<_, SeriesCells>::new());
        let number = |key: &SeriesKey| {
            let has_histogram = selection.histograms.contains(key.shape.family());
            Some((keys.intern(projection.apply(*key, &mut names)?), has_histogram))
        };
        let numbers = Vec::from_iter(self.keys.all().iter().map(number));
        for (minute, cells) in self.indexed() {
            let Some(minute) = selection.aligned_minute(minute) else { continue };
            let sums = minutes.entry(minute).or_default();
            for (series, stats) in cells {
                match numbers[series] {
                    Some((series, true)) => sums.stats_mut(series).merge(stats),
                    Some((series, false)) => sums.stats_mut(series).merge_counts(stats),
                    None => {}
                }
            }
        }
        let keys = SeriesKeys::from_interners(names, keys);
        let mut selected = Rollup { keys, minutes, without_ids: self.without_ids };
        selected.forget_unused();
        selected.keys.shrink();
        selected
    }

    /// Drops the histograms of calls, except those of the time that messages waited.
    pub fn remove_call_histograms(&mut self) {
        let is_dropped = Vec::from_iter(self.keys.all().iter().map(
            |key| matches!(key.shape, SeriesShape::Call { side, .. } if side != CallSide::Queue),
        ));
        self.remove_histograms(&is_dropped);
    }

    /// Drops the histograms of visits and gaps, except those of some services.
    pub fn retain_site_histograms(&mut self, services: &ServiceSet) {
        let (names, mut contained) = (self.keys.names(), NameCache::default());
        let is_dropped = Vec::from_iter(self.keys.all().iter().map(|key| {
            let is_kept = |name| contained.get(name, || services.contains(&names[name as usize]));
            matches!(key.shape, SeriesShape::Own(_) | SeriesShape::Gap(_))
                && !key.service().is_some_and(is_kept)
        }));
        self.remove_histograms(&is_dropped);
    }

    fn remove_histograms(&mut self, is_dropped: &[bool]) {
        for (series, stats) in self.minutes.values_mut().flat_map(SeriesCells::iter_mut) {
            if is_dropped[series as usize] {
                stats.durations = DurationHistogram::count_only(stats.count);
            }
        }
    }

    /// Keeps what it takes to screen sites for changes, in a fraction of the memory: histograms get buckets
    /// that are about a tenth wide, and messages lose their second count by queue.
    pub fn coarsen(&mut self) {
        let mut coarsener = HistogramCoarsener::new();
        self.remap(|key, _| match key.shape {
            SeriesShape::Call { side, .. } if side.is_by_queue() => None,
            _ => Some(key),
        });
        let keys = self.keys.all();
        for (series, stats) in self.minutes.values_mut().flat_map(SeriesCells::iter_mut) {
            if matches!(keys[series as usize].shape, SeriesShape::Own(_) | SeriesShape::Gap(_)) {
                coarsener.coarsen(&mut stats.durations);
            }
        }
    }

    /// Replaces each series, and adds up those that become equal.
    pub fn rename(&mut self, rename: impl Fn(&RollupSeries) -> RollupSeries) {
        let mut renamed = Vec::from_iter(self.series().iter().map(rename)).into_iter();
        self.remap(|_, names| {
            Some(SeriesKey::from_series(&renamed.next()?, |name| names.intern(name.clone())))
        });
    }

    /// Removes the references to spans, once these are gone.
    pub fn remove_exemplars(&mut self) {
        for stats in self.minutes.values_mut().flat_map(SeriesCells::all_stats_mut) {
            stats.exemplars = crate::FailureExemplars::default();
        }
    }

    /// Number of pairs of a series and a minute.
    pub fn cell_count(&self) -> usize {
        self.minutes.values().map(SeriesCells::len).sum()
    }

    /// Removes minutes and series without stats.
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
        self.family_cells(family).map(|(.., stats)| stats.count).fold(0, u64::saturating_add)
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

/// Replaces IDs in the operations of the selected services, which are given by the numbers of their
/// names.
pub(crate) fn replace_ids_in(
    mut key: SeriesKey,
    names: &mut SeriesNames,
    is_selected: impl Fn(u32) -> bool,
) -> SeriesKey {
    for (operation, service) in key.shape.operations() {
        if is_selected(key.names[*service]) {
            if let Cow::Owned(pattern) = stored_pattern(&names[key.names[*operation]]) {
                key.names[*operation] = names.intern(Arc::from(pattern));
            }
            key.mark_pattern(names.all());
        }
    }
    key
}
