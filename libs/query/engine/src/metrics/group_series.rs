//! The counts and values of one group, by step.

use std::ops::Range;
use std::sync::Arc;

use clew_traceql::series::LabelValue;

use super::count_scaler::CountScaler;
use super::sketch::QuantileSketch;

/// The values of the fields that a query groups by.
pub(super) type GroupKey = Arc<[LabelValue]>;

/// How values of the same step are combined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FoldOp {
    /// Only their number matters.
    Count,
    Min,
    Max,
    Sum,
    /// A distribution, for quantiles.
    Sketch,
}

impl FoldOp {
    /// The neutral element of the operation.
    pub(super) const fn identity(self) -> f64 {
        match self {
            FoldOp::Min => f64::INFINITY,
            FoldOp::Max => f64::NEG_INFINITY,
            FoldOp::Count | FoldOp::Sum | FoldOp::Sketch => 0.0,
        }
    }

    #[inline]
    pub(super) fn join(self, left: f64, right: f64) -> f64 {
        match self {
            FoldOp::Min => left.min(right),
            FoldOp::Max => left.max(right),
            FoldOp::Sum => left + right,
            FoldOp::Count | FoldOp::Sketch => 0.0,
        }
    }

    /// The result of folding the same value `times` times.
    #[inline]
    #[allow(clippy::cast_precision_loss, reason = "series are doubles")]
    pub(super) fn repeat(self, value: f64, times: u64) -> f64 {
        if self == FoldOp::Sum { value * times as f64 } else { value }
    }

    pub(super) const fn has_values(self) -> bool {
        matches!(self, FoldOp::Min | FoldOp::Max | FoldOp::Sum)
    }
}

/// One group: a count for each step from the first one on, and for some functions a value.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct GroupSeries {
    pub(super) first: u32,
    pub(super) counts: Vec<u64>,
    pub(super) values: Vec<f64>,
    pub(super) sketch: QuantileSketch,
}

impl GroupSeries {
    /// The index of a step in the lists, which grow if necessary.
    fn step_index(&mut self, step: u32, fold: FoldOp) -> usize {
        if self.counts.is_empty() {
            self.first = step;
        }
        if step < self.first {
            let more = (self.first - step) as usize;
            self.counts.splice(0..0, std::iter::repeat_n(0, more));
            if fold.has_values() {
                self.values.splice(0..0, std::iter::repeat_n(fold.identity(), more));
            }
            self.first = step;
        }
        let at = (step - self.first) as usize;
        if at >= self.counts.len() {
            self.counts.resize(at + 1, 0);
            if fold.has_values() {
                self.values.resize(at + 1, fold.identity());
            }
        }
        at
    }

    pub(super) fn add(&mut self, step: u32, count: u64, value: f64, fold: FoldOp) {
        let at = self.step_index(step, fold);
        self.counts[at] = self.counts[at].saturating_add(count);
        if fold.has_values() {
            self.values[at] = fold.join(self.values[at], value);
        }
    }

    /// Adds the `used` entries of lists that begin with the step `first`.
    pub(super) fn add_steps(
        &mut self,
        first: u32,
        used: Range<usize>,
        counts: &[u64],
        values: &[f64],
        fold: FoldOp,
    ) {
        if used.is_empty() {
            return;
        }
        let step = |at: usize| first.saturating_add(u32::try_from(at).unwrap_or(u32::MAX));
        if self.counts.is_empty() {
            self.counts.reserve_exact(used.len());
        }
        let begin = self.step_index(step(used.start), fold);
        self.step_index(step(used.end - 1), fold);
        for (existing, count) in self.counts[begin..].iter_mut().zip(&counts[used.start..]) {
            *existing = existing.saturating_add(*count);
        }
        for (existing, value) in
            self.values.iter_mut().skip(begin).zip(values.iter().skip(used.start))
        {
            *existing = fold.join(*existing, *value);
        }
    }

    pub(super) fn merge(&mut self, other: GroupSeries, fold: FoldOp) {
        if self.cells() == 0 {
            *self = other;
            return;
        }
        self.add_steps(other.first, 0..other.counts.len(), &other.counts, &other.values, fold);
        other.sketch.into_steps().for_each(|(step, more)| self.sketch.add(step, more));
    }

    /// Adds to the count of a series that has no values.
    #[inline]
    pub(super) fn count(&mut self, step: u32, count: u64) {
        match self.counts.get_mut(step.wrapping_sub(self.first) as usize) {
            Some(existing) => *existing = existing.saturating_add(count),
            None => self.add(step, count, 0.0, FoldOp::Count),
        }
    }

    #[allow(clippy::cast_precision_loss, reason = "series are doubles")]
    pub(super) fn scale(&mut self, factor: impl Fn(u32) -> f64, fold: FoldOp) {
        let mut scaler = CountScaler::default();
        for (step, (at, count)) in (self.first..).zip(self.counts.iter_mut().enumerate()) {
            let scaled = scaler.scale(*count, factor(step));
            if fold == FoldOp::Sum && *count > 0 {
                // By the rounded count, so that the mean stays the same.
                self.values[at] *= scaled as f64 / *count as f64;
            }
            *count = scaled;
        }
        self.sketch.scale(factor);
    }

    /// Moves all values by `offset` steps, which wraps around.
    pub(super) fn shift(&mut self, offset: u32) {
        if !self.counts.is_empty() {
            self.first = self.first.wrapping_add(offset);
        }
        self.sketch.shift(offset);
    }

    /// The number of spans in some steps.
    pub(super) fn spans_by_step(&self) -> impl Iterator<Item = (u32, u64)> {
        (self.first..).zip(self.counts.iter().copied()).chain(self.sketch.spans_by_step())
    }

    pub(super) fn cells(&self) -> usize {
        self.counts.len() + self.values.len() + self.sketch.cells()
    }
}
