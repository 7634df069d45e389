//! The partial result of a metrics query for some spans.

use super::accumulator::SeriesAccumulator;
use super::compare::{PendingComparisons, is_overflow_group, prune};
use super::exemplars::ExemplarSampler;
use super::plan::MetricsPlan;
use crate::QueryError;

/// Beyond this size, the pending counts of a comparison are added up.
const PENDING_BYTES_MAX: usize = 16 << 20;

/// Aggregated spans and their exemplars.
#[derive(Debug, Clone)]
pub(super) struct SpanAggregates {
    pub(super) accumulator: SeriesAccumulator,
    /// Counts of a comparison that are not in the accumulator yet.
    pub(super) pending: PendingComparisons,
    pub(super) exemplars: ExemplarSampler,
}

impl SpanAggregates {
    pub(super) fn empty(plan: &MetricsPlan) -> SpanAggregates {
        SpanAggregates {
            accumulator: plan.new_accumulator(),
            pending: PendingComparisons::default(),
            exemplars: ExemplarSampler::default(),
        }
    }

    pub(super) fn merge(
        &mut self,
        plan: &MetricsPlan,
        other: SpanAggregates,
    ) -> Result<(), QueryError> {
        self.exemplars.merge(other.exemplars);
        self.accumulator.merge(other.accumulator)?;
        self.pending.merge(other.pending);
        if self.pending.bytes() > PENDING_BYTES_MAX {
            return self.add_pending(plan);
        }
        self.prune(plan);
        Ok(())
    }

    /// Moves all pending counts into the accumulator.
    pub(super) fn add_pending(&mut self, plan: &MetricsPlan) -> Result<(), QueryError> {
        for source in std::mem::take(&mut self.pending).into_sources() {
            source.add_to(&mut self.accumulator)?;
            self.prune(plan);
        }
        Ok(())
    }

    /// Moves the counts by `offset` steps, to those of `plan`.
    pub(super) fn shift(&mut self, plan: &MetricsPlan, offset: u32) {
        let is_comparison = plan.compare_selection().is_some();
        self.accumulator.bounds.steps = plan.grid().count();
        self.accumulator.shift(offset, |group| !(is_comparison && is_overflow_group(group)));
        self.pending.shift(offset);
        for exemplar in std::mem::take(&mut self.exemplars).into_exemplars() {
            self.exemplars.offer(plan, &exemplar);
        }
    }

    /// Lets every span count `factor` times. Above 1, this makes the result an estimate.
    pub(super) fn scale(&mut self, plan: &MetricsPlan, factor: u32) -> Result<(), QueryError> {
        if factor > 1 {
            self.add_pending(plan)?;
            self.accumulator.scale(|_| factor.into())?;
        }
        Ok(())
    }

    fn prune(&mut self, plan: &MetricsPlan) {
        if plan.compare_selection().is_some() {
            self.accumulator =
                prune(std::mem::replace(&mut self.accumulator, plan.new_accumulator()));
        }
    }

    /// Approximate size in memory.
    pub(super) fn bytes(&self) -> usize {
        self.accumulator.bytes() + self.pending.bytes()
    }
}
