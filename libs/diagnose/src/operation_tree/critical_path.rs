//! The critical path: for each moment of a request, the span that it waited for.

use std::cmp::Reverse;

use clew_model::otlp::view::kind;

use crate::evidence::tree::{SpanNode, SpanTree};

/// A span that begins within this time after a sibling has ended was waiting for that.
const HANDOVER_NANOS: u64 = 2_000_000;

/// A span is waited for by one of this many ancestors.
const MOVED_LEVELS_MAX: usize = 64;

/// For each span of a trace, the nanoseconds for which a `request` waited for that span itself. They
/// add up to the duration of the request.
///
/// The path leads back from the end of a span, each time to a child that was running then, or else to
/// the one that ended last. Children that ended first have priority, because they let the next begin.
pub(super) fn critical_nanos(tree: &SpanTree<'_>, request: usize) -> Vec<u64> {
    let mut critical = vec![0; tree.spans.len()];
    let period = tree.spans[request].period;
    let mut awaited = awaited_spans(tree, request);
    // Each span with the part of it that is on the path, by its own clock.
    let mut pending = vec![(request, period.start, period.start + period.nanos())];
    while let Some((at, start, mut until)) = pending.pop() {
        let mut children = std::mem::take(&mut awaited[at]);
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
            let SpanNode { period, awaited, .. } = &tree.spans[child];
            let own_start = awaited.as_ref().map_or(period.start, |wait| wait.start);
            pending.push((child, own_start + (from - child_start), own_start + (to - child_start)));
            until = from;
        }
        critical[at] += until - start;
    }
    critical
}

/// For each span, those that it may have waited for: their ends and starts by its clock, and their
/// positions. A handler that outlives the span of its middleware, and a task that outlives the span of
/// its producer, are waited for further up in the same visit.
fn awaited_spans(tree: &SpanTree<'_>, request: usize) -> Vec<Vec<(u64, u64, usize)>> {
    let mut awaited = vec![Vec::new(); tree.spans.len()];
    for (at, span) in tree.spans.iter().enumerate() {
        let Some(parent) = span.parent.filter(|_| at != request) else { continue };
        let (start, end) = match &span.awaited {
            Some(wait) => (wait.start, wait.end),
            None if span.view.kind == kind::CONSUMER => continue,
            None => {
                let start = aligned_start(tree, parent, at);
                (start, start.saturating_add(span.period.nanos()))
            }
        };
        let may_move =
            span.awaited.is_some() || !tree.is_entry(at) && !tree.spans[parent].is_call();
        let above = tree.ancestors(at).take(if may_move { MOVED_LEVELS_MAX } else { 0 });
        let mut above = above.take_while(|of| tree.spans[*of].entry == tree.spans[parent].entry);
        let waiting = above.find(|of| *of == request || tree.spans[*of].period.end >= end);
        awaited[waiting.unwrap_or(parent)].push((end, start, at));
    }
    awaited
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
