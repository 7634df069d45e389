//! The partial result of a metrics query for some spans.

use super::compare::prune;
use super::examples::Examples;
use super::plan::MetricsPlan;
use super::tally::Tally;
use crate::QueryError;

/// Aggregated spans, with some of them as examples.
#[derive(Debug, Clone)]
pub(super) struct Counts {
    pub(super) tally: Tally,
    pub(super) examples: Examples,
}

impl Counts {
    pub(super) fn none(plan: &MetricsPlan) -> Counts {
        Counts { tally: plan.tally(), examples: Examples::none() }
    }

    pub(super) fn absorb(&mut self, plan: &MetricsPlan, other: Counts) -> Result<(), QueryError> {
        self.examples.absorb(other.examples);
        self.tally.absorb(other.tally)?;
        if plan.selected().is_some() {
            let tally = std::mem::replace(&mut self.tally, plan.tally());
            self.tally = prune(tally);
        }
        Ok(())
    }
}
