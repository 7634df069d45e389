//! Finds the spans in which the failures of a trace began.

use clew_model::semconv::CONNECTION_STEP_NAMES;

use super::RollupBuilder;
use super::calls::NormalizedTrace;
use crate::failures::FailedSpan;
use crate::span::{CONSUMER, INTERNAL, RollupSpan, SERVER, parent_of};

/// Node rounds the start of a span down to this, which moves its end as well.
const CLOCK_STEP_NANOS: u64 = 1_000_000;

/// A failed call may end this long after a parallel one that was cancelled because of it.
const CANCELLATION_SLACK_NANOS: u64 = 10_000_000;

impl RollupBuilder {
    /// The failed spans that no other one explains.
    pub(super) fn find_origins<'a>(
        &self,
        spans: &[RollupSpan],
        failed: &'a [FailedSpan],
        trace: &NormalizedTrace,
    ) -> Vec<&'a FailedSpan> {
        let mut origins = Vec::from_iter(failed.iter().filter(|span| span.position < spans.len()));
        let mut is_repeated = vec![false; spans.len()];
        for (outer, inner) in trace.duplicates.iter().chain(&trace.transports) {
            is_repeated[*outer] = spans[*inner].failed();
        }
        // The end and the start of the last failed call directly below each span.
        let mut last_call = vec![None; spans.len()];
        for at in origins.iter().map(|span| span.position).filter(|at| spans[*at].is_call()) {
            if let Some(parent) = parent_of(spans, at) {
                last_call[parent] = last_call[parent].max(Some((spans[at].end(), spans[at].start)));
            }
        }
        origins.retain(|failed| {
            let (at, parent) = (failed.position, parent_of(spans, failed.position));
            let is_echo =
                |parent: usize| self.is_echo(&spans[at], failed, &spans[parent], last_call[parent]);
            !is_repeated[at] && !parent.is_some_and(is_echo)
        });
        let is_explained = mark_ancestors(spans, origins.iter().map(|span| span.position));
        origins.retain(|span| !is_explained[span.position]);
        remove_cancelled(spans, &mut origins);
        origins
    }

    /// Whether an internal span only repeats the failure of its parent, or of a call beside it.
    fn is_echo(
        &self,
        span: &RollupSpan,
        failed: &FailedSpan,
        parent: &RollupSpan,
        call: Option<(u64, u64)>,
    ) -> bool {
        if span.kind > INTERNAL || span.service != parent.service {
            return false;
        }
        if CONNECTION_STEP_NAMES.contains(&&**self.resolve_text(span.name)) {
            return call.is_some() || parent.is_call() && parent.failed();
        }
        // The span of a handler is not always the parent of the calls that it makes.
        let encloses = |(end, start): (u64, u64)| {
            span.nanos > end - start
                && span.start <= start
                && end <= span.end().saturating_add(CLOCK_STEP_NANOS)
        };
        parent.kind == SERVER
            && parent.failed()
            && (failed.error.is_response || call.is_some_and(encloses))
    }
}

/// Removes the spans that were cancelled because another one failed while they ran.
fn remove_cancelled(spans: &[RollupSpan], origins: &mut Vec<&FailedSpan>) {
    let causes = origins.iter().filter(|origin| !origin.error.is_cancelled);
    let mut ends = Vec::from_iter(causes.map(|origin| spans[origin.position].end()));
    ends.sort_unstable();
    origins.retain(|origin| {
        let span = &spans[origin.position];
        let next = ends.get(ends.partition_point(|end| *end < span.start));
        !origin.error.is_cancelled
            || next.is_none_or(|end| *end > span.end().saturating_add(CANCELLATION_SLACK_NANOS))
    });
}

/// For each span, whether one of these failures reaches it from below.
///
/// A failure passes through spans that are not marked as failed, because many wrappers set no
/// status. It ends at a server that answered successfully, and at the consumer of a message.
fn mark_ancestors(spans: &[RollupSpan], failed: impl Iterator<Item = usize>) -> Vec<bool> {
    let mut is_reached = vec![false; spans.len()];
    for start in failed {
        let mut at = start;
        while let Some(parent) = parent_of(spans, at) {
            let is_contained =
                spans[at].kind == CONSUMER || spans[at].kind == SERVER && !spans[at].failed();
            // Each span is passed once, so this is linear, and ends if parents form a cycle.
            if is_contained || parent == start || std::mem::replace(&mut is_reached[parent], true) {
                break;
            }
            at = parent;
        }
    }
    is_reached
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::span::{ERROR, RollupParent};

    /// Spans of which each is the child of the one before, given their kinds and whether they
    /// failed.
    fn chain(spans: &[(u8, bool)]) -> Vec<RollupSpan> {
        let span = |(at, &(kind, failed)): (u32, _)| RollupSpan {
            kind,
            status: if failed { ERROR } else { 0 },
            parent: at.checked_sub(1).map_or(RollupParent::Root, RollupParent::Span),
            ..RollupSpan::default()
        };
        (0..).zip(spans).map(span).collect()
    }

    fn origins(spans: &[RollupSpan]) -> Vec<usize> {
        let failed = (0..spans.len()).filter(|at| spans[*at].failed());
        let is_explained = mark_ancestors(spans, failed.clone());
        failed.filter(|at| !is_explained[*at]).collect()
    }

    #[test]
    fn a_failure_counts_where_it_began() {
        let origins = |spans: &[_]| origins(&chain(spans));
        assert_eq!(
            origins(&[(SERVER, true), (INTERNAL, true), (SERVER, true), (INTERNAL, false)]),
            [2]
        );
        assert_eq!(origins(&[(SERVER, true), (INTERNAL, false), (INTERNAL, true)]), [2]);
        assert_eq!(origins(&[(SERVER, true), (SERVER, false), (INTERNAL, true)]), [0, 2]);
        assert_eq!(origins(&[(SERVER, true), (INTERNAL, false), (CONSUMER, true)]), [0, 2]);
    }

    #[test]
    fn cycles_and_deep_traces_end() {
        let mut cycle = chain(&[(INTERNAL, false), (INTERNAL, true), (INTERNAL, false)]);
        cycle[0].parent = RollupParent::Span(2);
        assert_eq!(origins(&cycle), [1]);
        assert_eq!(origins(&chain(&vec![(INTERNAL, true); 200_000])), [199_999]);
    }
}
