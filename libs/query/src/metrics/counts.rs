//! The partial result of a metrics query for some spans.

use super::compare::{Pending, prune};
use super::examples::Examples;
use super::plan::MetricsPlan;
use super::tally::Tally;
use crate::QueryError;

/// Beyond this size, the pending counts of a comparison are added up.
const PENDING_BYTES_MAX: usize = 16 << 20;

/// Aggregated spans, with some of them as examples.
#[derive(Debug, Clone)]
pub(super) struct Counts {
    pub(super) tally: Tally,
    /// Counts of a comparison that are not in the tally yet.
    pub(super) pending: Pending,
    pub(super) examples: Examples,
}

impl Counts {
    pub(super) fn none(plan: &MetricsPlan) -> Counts {
        Counts { tally: plan.tally(), pending: Pending::default(), examples: Examples::none() }
    }

    pub(super) fn absorb(&mut self, plan: &MetricsPlan, other: Counts) -> Result<(), QueryError> {
        self.examples.absorb(other.examples);
        self.tally.absorb(other.tally)?;
        self.pending.absorb(other.pending);
        if self.pending.bytes() > PENDING_BYTES_MAX {
            return self.add_pending(plan);
        }
        self.prune(plan);
        Ok(())
    }

    /// Moves all pending counts into the tally.
    pub(super) fn add_pending(&mut self, plan: &MetricsPlan) -> Result<(), QueryError> {
        for source in std::mem::take(&mut self.pending).into_sources() {
            source.put(&mut self.tally)?;
            self.prune(plan);
        }
        Ok(())
    }

    fn prune(&mut self, plan: &MetricsPlan) {
        if plan.selected().is_some() {
            self.tally = prune(std::mem::replace(&mut self.tally, plan.tally()));
        }
    }

    /// Approximate size in memory.
    pub(super) fn bytes(&self) -> usize {
        self.tally.bytes() + self.pending.bytes()
    }
}
