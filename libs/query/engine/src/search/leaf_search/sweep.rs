//! Evaluates candidates in the order in which they are stored, once a search has turned into a
//! scan. In the order of the results, nearly every trace is in another page than the one before.

use std::cmp::Reverse;

use super::{BATCH_BYTES_MAX, LeafSearch};
use crate::QueryError;

/// Number of traces that a search decodes in the order of its results before it may sweep.
const DECODED_TRACES_MIN: u64 = 256;

/// Fetching a trace on its own costs about as much as this many traces in a sweep.
const RANDOM_ACCESS_COST: u64 = 16;

impl LeafSearch<'_> {
    /// Whether it is cheaper to evaluate all waiting candidates than to go on until there are enough
    /// matches, at the rate so far.
    pub(super) fn should_sweep(&self) -> bool {
        let decoded = self.meter.decoded_traces();
        let (found, limit) = (self.ranked.len() as u64, self.plan.limit() as u64);
        let expected = decoded.saturating_mul(limit.saturating_sub(found)) / found.max(1);
        decoded >= DECODED_TRACES_MIN
            && expected.saturating_mul(RANDOM_ACCESS_COST) > self.waiting.len() as u64
            && self.waiting.peek().is_some_and(|Reverse(next)| !next.is_decided)
    }

    /// Evaluates all waiting candidates that can still get into the response.
    pub(super) async fn sweep(&mut self) -> Result<(), QueryError> {
        let mut rest = std::mem::take(&mut self.waiting).into_vec();
        let mut reservation = clew_runtime::memory_budget::new_reservation();
        // The search releases its own reservation for the candidates first.
        self.reserve_memory(0).await?;
        reservation.grow(size_of_val(rest.as_slice()) as u64).await?;
        rest.sort_unstable_by_key(|Reverse(waiting)| (waiting.source, waiting.ordinal));
        let (limits, mut rest) = (&self.engine.limits, rest.into_iter().peekable());
        while rest.peek().is_some() {
            let threshold = self.threshold_rank();
            let (mut batch, mut spans, mut bytes) = (Vec::new(), 0u64, 0u64);
            while batch.len() < limits.batch_traces_max.max(1)
                && spans < limits.batch_spans_max.max(1)
                && bytes < BATCH_BYTES_MAX
                && let Some(Reverse(next)) = rest.next()
            {
                let is_beaten = threshold.as_ref().is_some_and(|last| next.rank() >= *last);
                if !is_beaten && !self.failed.contains_key(&next.source) {
                    spans += u64::from(next.spans);
                    bytes = bytes.saturating_add(self.candidate_bytes(&next));
                    batch.push(next);
                }
            }
            self.evaluate_candidates(batch).await?;
        }
        Ok(())
    }
}
