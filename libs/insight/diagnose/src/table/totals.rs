//! Cells of rollups, and their sums with the senders' sampling weights.

use clew_rollup::SeriesStats;

use crate::stats::{FaultPeriod, NANOS_PER_MS, Proportion, WeightedDurations, ratio, to_f64};
use crate::thresholds::TRACES_MIN;

/// The stats of a series in one step.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StepStats<'a> {
    /// The ordinal of the class of requests, if the series has one.
    pub(crate) class: Option<u32>,
    pub(crate) step: usize,
    pub(crate) weight: f64,
    /// Whether its rejections are among its errors.
    pub(crate) is_call: bool,
    pub(crate) stats: &'a SeriesStats,
}

/// How a visit or a call may go wrong.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum BadOutcome {
    #[default]
    Failed,
    /// With a status of 4xx, or the same in an RPC.
    Rejected,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct SeriesTotals {
    pub(crate) count: f64,
    /// Without the rejected ones.
    pub(crate) errors: f64,
    pub(crate) rejected: f64,
    /// A large trace can have hundreds of slow visits, which count as one here.
    pub(crate) traces: f64,
    pub(crate) ms: f64,
    /// `count` without weights.
    pub(crate) samples: f64,
    /// `errors` without weights.
    pub(crate) failed_samples: f64,
    pub(crate) rejected_samples: f64,
}

impl SeriesTotals {
    pub(crate) fn add(&mut self, &StepStats { weight, stats, is_call, .. }: &StepStats<'_>) {
        let errors = to_f64(stats.errors.saturating_sub(if is_call { stats.rejected } else { 0 }));
        self.count += weight * to_f64(stats.count);
        self.errors += weight * errors;
        self.rejected += weight * to_f64(stats.rejected);
        self.traces += weight * to_f64(stats.count.saturating_sub(stats.repeated));
        self.ms += weight * to_f64(stats.nanos) / NANOS_PER_MS;
        self.samples += to_f64(stats.count);
        self.failed_samples += errors;
        self.rejected_samples += to_f64(stats.rejected);
    }

    pub(crate) fn of<'a>(cells: impl IntoIterator<Item = &'a StepStats<'a>>) -> SeriesTotals {
        let mut sum = SeriesTotals::default();
        cells.into_iter().for_each(|cell| sum.add(cell));
        sum
    }

    pub(crate) fn sum<'a>(all: impl IntoIterator<Item = &'a SeriesTotals>) -> SeriesTotals {
        all.into_iter().fold(SeriesTotals::default(), |sum, more| SeriesTotals {
            count: sum.count + more.count,
            errors: sum.errors + more.errors,
            traces: sum.traces + more.traces,
            ms: sum.ms + more.ms,
            samples: sum.samples + more.samples,
            failed_samples: sum.failed_samples + more.failed_samples,
            rejected: sum.rejected + more.rejected,
            rejected_samples: sum.rejected_samples + more.rejected_samples,
        })
    }

    /// The same totals, in which only this outcome is an error.
    pub(crate) fn only(self, outcome: BadOutcome) -> SeriesTotals {
        let (errors, failed_samples) = match outcome {
            BadOutcome::Failed => (self.errors, self.failed_samples),
            BadOutcome::Rejected => (self.rejected, self.rejected_samples),
        };
        SeriesTotals { errors, failed_samples, rejected: 0.0, rejected_samples: 0.0, ..self }
    }

    /// The same totals, in which both outcomes are errors.
    pub(crate) fn unsuccessful(self) -> SeriesTotals {
        SeriesTotals {
            errors: self.errors + self.rejected,
            failed_samples: self.failed_samples + self.rejected_samples,
            ..self.only(BadOutcome::Failed)
        }
    }

    pub(crate) fn mean_ms(&self) -> f64 {
        ratio(self.ms, self.count)
    }

    pub(crate) fn mean_weight(&self) -> f64 {
        ratio(self.count, self.samples).max(1.0)
    }

    pub(crate) const fn failures(&self) -> Proportion {
        Proportion { hits: self.errors, trials: self.count }
    }

    /// Number of samples in a trace that has any.
    pub(crate) fn per_trace(&self) -> f64 {
        self.count.max(1.0) / self.traces.max(1.0)
    }

    /// An estimate of the traces that have some `affected` samples, if these are spread at random.
    pub(crate) fn traces_with(&self, affected: f64) -> f64 {
        let spared = (1.0 - ratio(affected, self.count)).max(0.0).powf(self.per_trace());
        (self.traces * (1.0 - spared)).min(affected)
    }

    /// How many times more variance the samples have than independent ones, if those of a trace are
    /// alike. Their number is taken to be distributed geometrically.
    pub(crate) fn design_effect(&self) -> f64 {
        2.0 * self.per_trace() - 1.0
    }
}

/// The weight by which counts become numbers of samples in a test. It is the highest of any time, or
/// else the few samples after a change of the sampling rate would seem to be many.
pub(crate) fn test_weight(steps: impl DoubleEndedIterator<Item = (f64, f64)>) -> f64 {
    let (mut highest, mut run) = (None::<f64>, (0.0, 0.0));
    for (weighted, samples) in steps.rev() {
        run = (run.0 + weighted, run.1 + samples);
        // One rare sample may have a very high weight.
        if run.1 >= TRACES_MIN {
            (highest, run) = (Some(highest.unwrap_or(0.0).max(run.0 / run.1)), (0.0, 0.0));
        }
    }
    highest.unwrap_or_else(|| ratio(run.0, run.1)).max(1.0)
}

/// The [`test_weight`] of all samples in some steps.
pub(crate) fn sample_weight(steps: &[SeriesTotals]) -> f64 {
    test_weight(steps.iter().map(|step| (step.count, step.samples)))
}

pub(crate) fn durations<'a>(
    cells: impl IntoIterator<Item = &'a StepStats<'a>>,
) -> WeightedDurations {
    WeightedDurations::new(cells.into_iter().map(|cell| (&cell.stats.durations, cell.weight)))
}

/// Each of these has a value for the baseline, and one for the fault.
impl FaultPeriod {
    pub(crate) fn cells<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a StepStats<'a>>,
    ) -> [Vec<&'a StepStats<'a>>; 2] {
        let mut sides = [Vec::new(), Vec::new()];
        for cell in cells {
            if let Some(side) = self.side(cell.step) {
                sides[side].push(cell);
            }
        }
        sides
    }

    pub(crate) fn totals<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a StepStats<'a>>,
    ) -> [SeriesTotals; 2] {
        let mut sides = [SeriesTotals::default(); 2];
        for cell in cells {
            if let Some(side) = self.side(cell.step) {
                sides[side].add(cell);
            }
        }
        sides
    }

    pub(crate) fn sum_steps(&self, by_step: &[SeriesTotals]) -> [SeriesTotals; 2] {
        let before = SeriesTotals::sum(self.baseline().map(|step| &by_step[step]));
        [before, SeriesTotals::sum(&by_step[self.steps.clone()])]
    }
}

/// The failures and the rejections beyond their earlier rates.
pub(crate) fn added_failures(totals: [SeriesTotals; 2]) -> f64 {
    let added = |outcome| {
        let [before, now] = totals.map(|of| of.only(outcome).failures());
        now.excess_over(before).max(0.0)
    };
    added(BadOutcome::Failed) + added(BadOutcome::Rejected)
}

/// The time beyond the earlier mean.
pub(crate) fn added_ms([before, now]: [SeriesTotals; 2]) -> f64 {
    (now.ms - before.mean_ms() * now.count).max(0.0)
}
