//! Turns durations into rates. A fault may slow down all requests a little, or a few of them a lot,
//! so there is a rate for each *level*: the slowest three quarters, half, quarter, eighth and so on.

use clew_rollup::DurationHistogram;

use super::{count_traces, repetition_growth, shows_correlation};
use crate::stats::{
    ChangePoint, ChangePointSearch, FaultPeriod, Proportion, dispersion, to_count, to_f64,
};
use crate::table::{SeriesTotals, StepStats, durations};
use crate::thresholds::{DRASTIC_TRACES_MIN, JITTER_MS};

/// Above this dispersion, the samples of a trace are taken to be slow together.
const INDEPENDENT_DISPERSION_MAX: f64 = 1.25;

const SLOWEST_HALF: usize = 2;

/// It has enough samples to show bursts.
const SLOWEST_EIGHTH: usize = 4;

/// A change point at one level.
#[derive(Clone)]
pub(super) struct TailChange {
    pub(super) level: usize,
    pub(super) period: FaultPeriod,
    pub(super) score: f64,
    /// The number of traces that have such slow samples.
    pub(super) traces: f64,
}

/// For each level and step, the samples that are that slow. Level 0 has all.
#[derive(Default)]
pub(super) struct TailCounts(Vec<Vec<Proportion>>);

impl TailCounts {
    /// Counts in multiples of `unit_weight`.
    pub(super) fn new(cells: &[StepStats<'_>], steps: usize, unit_weight: f64) -> TailCounts {
        let histograms = cells.iter().map(|cell| &cell.stats.durations);
        let (first, last) = DurationHistogram::bucket_extent(histograms).unwrap_or_default();
        let mut sums = vec![0f64; usize::from(last - first) + 1];
        for StepStats { stats, weight, .. } in cells {
            stats.durations.for_each(|bucket, count| {
                sums[usize::from(bucket - first)] += weight * to_f64(count);
            });
        }
        // Most series use few of the buckets between their extremes.
        let used = Vec::from_iter((0..sums.len()).filter(|at| sums[*at] > 0.0));
        let total: f64 = used.iter().map(|at| sums[*at]).sum();
        let (mut above, mut levels) = (0.0, vec![0; sums.len()]);
        for &at in used.iter().rev() {
            // Equal durations share their middle rank.
            let share: f64 = (above + sums[at] / 2.0) / total;
            let halvings = to_count(share.recip().floor()).max(1).ilog2();
            levels[at] = usize::from(share <= 0.75) + halvings as usize;
            above += sums[at];
        }
        let highest = used.iter().map(|at| levels[*at]).max().unwrap_or(0);
        let mut counts = vec![vec![Proportion::default(); steps]; highest + 1];
        for cell in cells {
            let weight = cell.weight / unit_weight;
            cell.stats.durations.for_each(|bucket, count| {
                counts[levels[usize::from(bucket - first)]][cell.step].hits +=
                    weight * to_f64(count);
            });
        }
        for at in 0..steps {
            (0..highest)
                .rev()
                .for_each(|level| counts[level][at].hits += counts[level + 1][at].hits);
            let trials = counts[0][at].hits;
            counts.iter_mut().for_each(|level| level[at].trials = trials);
        }
        TailCounts(counts)
    }

    pub(super) fn merge(&mut self, mut other: TailCounts) {
        if self.0.len() < other.0.len() {
            std::mem::swap(self, &mut other);
        }
        let Some(all) = other.0.first() else { return };
        for (level, sums) in self.0.iter_mut().enumerate() {
            for (at, sum) in sums.iter_mut().enumerate() {
                sum.hits += other.0.get(level).map_or(0.0, |counts| counts[at].hits);
                sum.trials += all[at].trials;
            }
        }
    }

    pub(super) fn level(&self, level: usize) -> Option<&[Proportion]> {
        self.0.get(level).map(Vec::as_slice)
    }

    fn dispersion(&self, level: usize, period: &FaultPeriod) -> f64 {
        self.level(level).map_or(1.0, |counts| dispersion(counts, period))
    }

    /// Each level, with the score of its rise in a period.
    pub(super) fn score_levels(&self, period: &FaultPeriod) -> impl Iterator<Item = (usize, f64)> {
        self.0.iter().enumerate().skip(1).map(|(level, counts)| {
            let [before, now] = period.split(counts);
            (level, now.score_over(before, 0.0))
        })
    }

    /// These are the counts of `cells`, which are all or a part of those of `site`.
    pub(super) fn search<'a>(
        &self,
        search: &ChangePointSearch<'_>,
        cells: impl Iterator<Item = &'a StepStats<'a>> + Clone,
        totals: &[SeriesTotals],
        site: &TailCounts,
    ) -> Vec<TailChange> {
        let mut found = Vec::new();
        for (level, counts) in self.0.iter().enumerate().skip(1) {
            if Proportion::sum(counts).hits < DRASTIC_TRACES_MIN {
                break;
            }
            let bursts = |period: &FaultPeriod| {
                let common = self.dispersion(SLOWEST_EIGHTH, period);
                // If the samples of a trace are slow together, they are worth no more than one. The
                // whole site shows that best, and one large trace cannot fill its slowest half.
                let is_correlated = common.max(site.dispersion(SLOWEST_HALF, period))
                    > INDEPENDENT_DISPERSION_MAX
                    || !shows_correlation(totals, period);
                let together =
                    if is_correlated { period.sum_steps(totals)[1].design_effect() } else { 1.0 };
                // Rare samples do not show their own bursts, so they get those of the common ones.
                // But the further they are from all that was usual, the less can a burst explain.
                let mut unseen = if level > SLOWEST_EIGHTH { common } else { 1.0 };
                if unseen > together {
                    let (from, to) =
                        typical_ms(cells.clone(), period, period.split(counts)[1].rate());
                    unseen /= ((to + JITTER_MS) / (from + JITTER_MS)).max(1.0).powi(2);
                }
                unseen.max(together).max(repetition_growth(totals, period))
            };
            // Without bursts in the baseline, the calls of a fan-out are slow one at a time.
            found.extend(search.run(counts, bursts).into_iter().map(
                |ChangePoint { period, score }| {
                    let traces = count_traces(counts, totals, &period, 2.0 * bursts(&period));
                    TailChange { level, period, score, traces }
                },
            ));
        }
        found
    }
}

/// The time of a typical one among the slowest `share` of some samples, before and during a fault.
pub(super) fn typical_ms<'a>(
    cells: impl IntoIterator<Item = &'a StepStats<'a>>,
    period: &FaultPeriod,
    share: f64,
) -> (f64, f64) {
    let quantile = |cells| durations(cells).quantile_ms(1.0 - share / 2.0).unwrap_or(0.0);
    period.cells(cells).map(quantile).into()
}
