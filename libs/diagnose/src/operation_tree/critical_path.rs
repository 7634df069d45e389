//! The critical path: for each moment of a request, the span that it waited for.

use std::cmp::Reverse;

use clew_model::otlp::view::kind;

use crate::evidence::tree::SpanTree;

/// A span that begins within this time after a sibling has ended was waiting for that.
const HANDOVER_NANOS: u64 = 2_000_000;

/// For each span of a trace, the nanoseconds for which a `request` waited for that span itself. They
/// add up to the duration of the request.
///
/// The path leads back from the end of a span, each time to a child that was running then, or else to
/// the one that ended last. Children that ended first have priority, because they let the next begin.
pub(super) fn critical_nanos(tree: &SpanTree<'_>, request: usize) -> Vec<u64> {
    let mut critical = vec![0; tree.spans.len()];
    let period = tree.spans[request].period;
    // Each span with the part of it that is on the path, by its own clock.
    let mut pending = vec![(request, period.start, period.start + period.nanos())];
    while let Some((at, start, mut until)) = pending.pop() {
        let awaited = tree.spans[at]
            .children
            .iter()
            .filter(|of| tree.spans[**of].view.kind != kind::CONSUMER);
        let mut children = Vec::from_iter(awaited.map(|child| {
            let start = aligned_start(tree, at, *child);
            (start.saturating_add(tree.spans[*child].period.nanos()), start, *child)
        }));
        children.sort_unstable_by_key(|child| Reverse(*child));
        for (number, &(child_end, child_start, child)) in children.iter().enumerate() {
            let (from, to) = (child_start.max(start), child_end.min(until));
            // One that runs on is only waited for if none ends at about this time.
            let has_rival = children.get(number + 1).is_some_and(|(end, ..)| {
                child_end > until && end.saturating_add(HANDOVER_NANOS) >= until && *end > start
            });
            if from >= to || has_rival {
                continue;
            }
            critical[at] += until - to;
            let own_start = tree.spans[child].period.start;
            pending.push((child, own_start + (from - child_start), own_start + (to - child_start)));
            until = from;
        }
        critical[at] += until - start;
    }
    critical
}

/// The start of a span by the clock of its parent. A server that lies outside of a call although it
/// is shorter has another clock, and is taken to have run in the middle of it.
fn aligned_start(tree: &SpanTree<'_>, parent: usize, child: usize) -> u64 {
    let (outer, inner) = (tree.spans[parent].period, tree.spans[child].period);
    let is_outside = inner.start < outer.start || inner.end > outer.end;
    match outer.nanos().checked_sub(inner.nanos()) {
        Some(spare) if is_outside && tree.spans[parent].is_call() && tree.is_entry(child) => {
            outer.start + spare / 2
        }
        _ => inner.start,
    }
}
