//! The cost of each step of a search, for requests that ask for an explanation.

use clew_proto::query::v1::Inspected;

/// The cost of one step of a query, summed over all sources.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct StepCost {
    pub step: &'static str,
    /// Number of blocks, heads or traces that it read.
    pub sources: u64,
    /// Number of traces that it kept.
    pub kept: u64,
    /// How much data it read.
    pub inspected: Inspected,
    /// Its duration. Steps may run concurrently.
    pub nanos: u64,
}

impl StepCost {
    pub(crate) fn new(step: &'static str, sources: usize) -> StepCost {
        StepCost { step, sources: sources as u64, ..StepCost::default() }
    }

    /// Adds the cost that a response reports.
    pub(crate) fn add(&mut self, kept: usize, inspected: Option<&Inspected>) {
        self.kept = self.kept.saturating_add(kept as u64);
        let Some(more) = inspected else { return };
        let sum = &mut self.inspected;
        for (sum, more) in [
            (&mut sum.traces, more.traces),
            (&mut sum.spans, more.spans),
            (&mut sum.bytes, more.bytes),
            (&mut sum.reads, more.reads),
            (&mut sum.read_bytes, more.read_bytes),
            (&mut sum.candidates, more.candidates),
        ] {
            *sum = sum.saturating_add(more);
        }
    }
}

/// Collects the costs of steps, in the order in which they end.
#[derive(Debug, Default)]
pub(crate) struct StepCosts(parking_lot::Mutex<Vec<StepCost>>);

impl StepCosts {
    pub(crate) fn push(&self, cost: StepCost) {
        self.0.lock().push(cost);
    }

    pub(crate) fn into_steps(self) -> Vec<StepCost> {
        self.0.into_inner()
    }
}
