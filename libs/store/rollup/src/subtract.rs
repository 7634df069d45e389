//! Subtracts traces from a stored rollup, because they were deleted or are counted elsewhere.

use hashbrown::{HashMap, HashSet};

use crate::cardinality::{coarser_keys, detail_level, without_details, without_dimensions};
use crate::cells::SeriesCells;
use crate::keys::{SeriesKey, SeriesKeys, SeriesShape};
use crate::rollup::Rollup;
use crate::stats::{SeriesStats, StatsImbalance};

impl Rollup {
    /// Removes the cells that are the same in both rollups, which leaves their difference as it is.
    pub fn cancel_equal_cells(&mut self, other: &mut Rollup) {
        let keys = self.keys.translate(&other.keys);
        let same: Vec<Option<u32>> = keys.iter().map(|key| self.keys.find(key)).collect();
        for (minute, cells) in &mut other.minutes {
            let Some(own) = self.minutes.get_mut(minute) else { continue };
            for (series, stats) in cells.iter_mut() {
                let known = same[series as usize].and_then(|same| own.get_mut(same));
                if let Some(known) = known.filter(|known| **known == *stats)
                    && known.exemplars.as_slice() == stats.exemplars.as_slice()
                {
                    (known.count, stats.count) = (0, 0);
                }
            }
            own.remove_empty();
            cells.remove_empty();
        }
        self.forget_unused();
        other.forget_unused();
    }

    /// Subtracts a rollup that is part of this one, and was counted with the same options. Where
    /// this one has [lost detail](Rollup::limit_cardinality), the coarser series is reduced
    /// instead. The part must have all of its detail.
    pub fn subtract(&mut self, mut part: Rollup) {
        self.cancel(&mut part);
    }

    /// Like [`Rollup::subtract`], for a part that may have lost detail which this rollup still has.
    /// The series that it may stand for then lose theirs, too, so that totals stay exact.
    pub fn subtract_limited(&mut self, mut part: Rollup) {
        self.cancel(&mut part);
        for degrade in [without_dimensions, without_details] {
            part.forget_unused();
            if part.keys.all().is_empty() {
                return;
            }
            part.remap(|key, names| Some(degrade(key, names)));
            let remaining: HashSet<_> = self.keys.translate(&part.keys).into_iter().collect();
            self.remap(|key, names| {
                let coarse = degrade(key, names);
                Some(if remaining.contains(&coarse) { coarse } else { key })
            });
            self.cancel(&mut part);
        }
    }

    /// Subtracts what it can, and leaves the rest in `part`.
    fn cancel(&mut self, part: &mut Rollup) {
        if self.without_ids {
            part.replace_ids();
        }
        let keys = self.keys.translate(&part.keys);
        let same: Vec<Option<u32>> = keys.iter().map(|key| self.keys.find(key)).collect();
        let mut coarser: HashMap<u32, Vec<u32>> = HashMap::new();
        for (minute, cells) in &mut part.minutes {
            let Some(own) = self.minutes.get_mut(minute) else { continue };
            let (mut renamed, mut imbalances) = (Vec::new(), Vec::new());
            for (series, rest) in cells.iter_mut() {
                let (key, mut imbalance) = (&keys[series as usize], StatsImbalance::default());
                if let Some(stats) = same[series as usize].and_then(|same| own.get_mut(same)) {
                    stats.cancel(rest, &mut imbalance);
                }
                if rest.count > 0 {
                    let candidates = coarser.entry(series).or_insert_with(|| {
                        let keys = coarser_keys(*key, self.keys.names_mut());
                        keys.iter().filter_map(|key| self.keys.find(key)).collect()
                    });
                    for candidate in candidates {
                        if let Some(stats) = own.get_mut(*candidate) {
                            stats.cancel(rest, &mut imbalance);
                        }
                    }
                }
                if imbalance != StatsImbalance::default() {
                    imbalances.push((*key, imbalance));
                }
                if rest.count > 0 && matches!(key.shape, SeriesShape::Failure(_)) {
                    renamed.push((key, rest));
                }
            }
            for (key, rest) in renamed {
                cancel_at_site(own, self.keys.all(), key, rest);
            }
            if !imbalances.is_empty() {
                rebalance(own, &mut self.keys, imbalances);
            }
            own.remove_empty();
            cells.remove_empty();
        }
        self.forget_unused();
    }
}

/// In a sum, some events of a series may have lost their detail while others kept it. So a successful
/// call can cancel a failed one. The difference goes to other series of the same service or edge,
/// which keeps their totals exact.
fn rebalance(
    cells: &mut SeriesCells,
    keys: &mut SeriesKeys,
    imbalances: Vec<(SeriesKey, StatsImbalance)>,
) {
    let owner = |key: &SeriesKey| (key.shape.family(), key.service(), key.server());
    let owners: HashSet<_> = imbalances.iter().map(|(key, _)| owner(key)).collect();
    let mut totals: HashMap<SeriesKey, StatsImbalance> = HashMap::new();
    for (key, imbalance) in imbalances {
        let total = totals.entry(without_details(key, keys.names_mut())).or_default();
        total.errors += imbalance.errors;
        total.nanos += imbalance.nanos;
    }
    let mut candidates = Vec::new();
    for (at, series) in cells.series().iter().enumerate() {
        let key = keys.all()[*series as usize];
        if owners.contains(&owner(&key)) {
            let total = without_details(key, keys.names_mut());
            candidates.push((detail_level(key, keys.names_mut()), at, total));
        }
    }
    // The coarsest series come first, because they have the events that were meant.
    candidates.sort_unstable_by_key(|(detail, at, _)| (*detail, *at));
    for (_, at, total) in candidates {
        if let Some(imbalance) = totals.get_mut(&total) {
            cells.all_stats_mut()[at].absorb(imbalance);
        }
    }
}

/// A failure has another fingerprint than it was counted with if its log records are no longer at
/// hand. It is then taken from the failures of the same site, so that totals stay exact.
fn cancel_at_site(
    cells: &mut SeriesCells,
    keys: &[SeriesKey],
    key: &SeriesKey,
    rest: &mut SeriesStats,
) {
    let of_site =
        cells.iter().filter(|(series, _)| keys[*series as usize].differs_only_in_error(key));
    let mut likeliest = Vec::from_iter(of_site.map(|(series, stats)| {
        let is_example =
            rest.exemplars.as_slice().iter().any(|of| stats.exemplars.as_slice().contains(of));
        (is_example, stats.count, series)
    }));
    likeliest.sort_unstable();
    let mut imbalance = StatsImbalance::default();
    for (.., series) in likeliest.into_iter().rev() {
        cells.get_mut(series).into_iter().for_each(|stats| stats.cancel(rest, &mut imbalance));
    }
}
