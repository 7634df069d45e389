//! The critical path: for each moment of a request, the span that it waited for. The operation tree and
//! the page of a trace both show this one.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use clew_api::trace::OutlinePath;
use clew_model::Trace;
use clew_model::otlp::view::kind;
use clew_rollup::RollupOptions;

use crate::evidence::tree::{SpanNode, SpanTree};

/// Times that are this close count as the same. Node rounds the start of each span to a millisecond, so
/// a span may seem to outlive its parent, or to overlap the one that waited for it.
const HANDOVER_NANOS: u64 = 2_000_000;

/// A span is waited for by one of this many ancestors.
const MOVED_LEVELS_MAX: usize = 64;

/// A span that another may have waited for, with its times by the clock of that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct AwaitedSpan {
    end: u64,
    start: u64,
    at: usize,
}

/// A time in which a request waited for a span itself, by the clock of that span.
pub(super) struct CriticalPart {
    pub(super) span: usize,
    pub(super) period: Range<u64>,
    /// Nanoseconds since the start of the request.
    since_start: u64,
}

/// The critical path of the longest root among the spans at these `places` of a trace. It refers to
/// spans by their indices in `places`. The time of other spans counts for those above them.
pub fn outline_path(trace: &Trace, places: &[usize]) -> OutlinePath {
    let tree = SpanTree::new(trace, &RollupOptions::DEFAULT);
    let records = places.iter().map(|place| std::ptr::from_ref(&trace.spans[*place]));
    let by_record = BTreeMap::from_iter(records.zip(0u32..));
    let row = |span: &SpanNode<'_>| by_record.get(&std::ptr::from_ref(span.record)).copied();
    let rows = Vec::from_iter(tree.spans.iter().map(row));
    let is_shown = |at: usize| rows[at].is_some();
    let roots =
        (0..rows.len()).filter(|at| is_shown(*at) && !tree.spans[*at].parent.is_some_and(is_shown));
    let mut path = OutlinePath::default();
    let Some(root) = roots.min_by_key(|at| Reverse(tree.spans[*at].period.nanos())) else {
        return path;
    };
    let mut parts = critical_parts(&tree, root, is_shown);
    parts.sort_unstable_by_key(|part| part.since_start);
    for CriticalPart { span, period, .. } in parts {
        let Some(row) = rows[span] else { continue };
        path.span.push(row);
        path.offset.push(period.start.saturating_sub(tree.spans[span].period.start));
        path.duration.push(period.end - period.start);
    }
    path
}

/// The parts of the critical path of a `request`, which add up to its duration.
///
/// The path leads back from the end of a span, each time to a child that was running then, or else to
/// the one that ended last. Children that ended first have priority, because they let the next begin.
pub(super) fn critical_parts(
    tree: &SpanTree<'_>,
    request: usize,
    is_shown: impl Fn(usize) -> bool,
) -> Vec<CriticalPart> {
    let (mut parts, period) = (Vec::new(), tree.spans[request].period);
    let mut awaited = awaited_spans(tree, request, is_shown);
    // Each span with the part of it that is on the path, by its own clock, and when that begins.
    let mut pending = vec![(request, period.start, period.start + period.nanos(), 0)];
    while let Some((at, start, mut until, since_start)) = pending.pop() {
        let mut add_part = |period: Range<u64>| {
            if !period.is_empty() {
                let since_start = since_start + (period.start - start);
                parts.push(CriticalPart { span: at, period, since_start });
            }
        };
        let mut children = std::mem::take(&mut awaited[at]);
        children.sort_unstable_by_key(|child| Reverse(*child));
        for (number, child) in children.iter().enumerate() {
            let (from, to) = (child.start.max(start), child.end.min(until));
            // One that runs on is only waited for if none ends at about this time.
            let runs_on = child.end > until.saturating_add(HANDOVER_NANOS);
            let has_rival = children.get(number + 1).is_some_and(|next| {
                next.end.saturating_add(HANDOVER_NANOS) >= until && next.end > start
            });
            if from >= to || runs_on && has_rival {
                continue;
            }
            add_part(to..until);
            let SpanNode { period, awaited, .. } = &tree.spans[child.at];
            let own_start = awaited.as_ref().map_or(period.start, |wait| wait.start);
            let [own_from, own_to] = [from, to].map(|time| own_start + (time - child.start));
            pending.push((child.at, own_from, own_to, since_start + (from - start)));
            until = from;
        }
        add_part(start..until);
    }
    parts
}

/// For each span, those that it may have waited for. A handler that outlives the span of its middleware,
/// and a task that outlives the span of its producer, are waited for further up in the same visit.
fn awaited_spans(
    tree: &SpanTree<'_>,
    request: usize,
    is_shown: impl Fn(usize) -> bool,
) -> Vec<Vec<AwaitedSpan>> {
    // In Zipkin's model, a server's span has the ID and the parent of its client's.
    let clients = (0..tree.spans.len()).filter(|at| tree.spans[*at].view.kind == kind::CLIENT);
    let clients = BTreeMap::from_iter(clients.map(|at| (tree.spans[at].id, at)));
    let mut awaited = vec![Vec::new(); tree.spans.len()];
    for (at, span) in tree.spans.iter().enumerate() {
        let client = clients.get(&span.id).copied().filter(|_| span.view.kind == kind::SERVER);
        let Some(parent) = client.or(span.parent).filter(|_| at != request && is_shown(at)) else {
            continue;
        };
        let (start, end) = match &span.awaited {
            Some(wait) => (wait.start, wait.end),
            None if span.view.kind == kind::CONSUMER => continue,
            None => {
                let start = aligned_start(tree, parent, at);
                (start, start.saturating_add(span.period.nanos()))
            }
        };
        let may_move = span.awaited.is_some() || !tree.is_entry(at) && !tree.spans[parent].is_call;
        let above = tree.ancestors(at).take(if may_move { MOVED_LEVELS_MAX } else { 0 });
        let mut above = above.take_while(|of| tree.spans[*of].entry == tree.spans[parent].entry);
        // The span of a producer has not waited, however short the task is.
        let slack = if span.awaited.is_some() { 0 } else { HANDOVER_NANOS };
        let waiting = above
            .find(|of| *of == request || tree.spans[*of].period.end.saturating_add(slack) >= end);
        awaited[waiting.unwrap_or(parent)].push(AwaitedSpan { end, start, at });
    }
    for parent in (0..tree.spans.len()).filter(|at| !tree.spans[*at].children.is_empty()) {
        nest_in_wrappers(tree, parent, &mut awaited);
    }
    awaited
}

/// Some spans lie beside the calls that they wait for, because their library does not make them the
/// current span: that of a handler, and that of a library which repeats a query.
fn nest_in_wrappers(tree: &SpanTree<'_>, parent: usize, awaited: &mut [Vec<AwaitedSpan>]) {
    let is_wrapper = |child: &AwaitedSpan| {
        let (span, above) = (&tree.spans[child.at], &tree.spans[parent]);
        let ends_request = above.view.kind == kind::SERVER
            && child.end.saturating_add(HANDOVER_NANOS) >= above.period.end;
        let repeats_call = span.view.kind == kind::CLIENT && !span.is_connect;
        span.children.is_empty()
            && !span.is_call
            && !tree.is_entry(child.at)
            && (ends_request || repeats_call)
    };
    if !awaited[parent].iter().any(is_wrapper) {
        return;
    }
    let mut children = std::mem::take(&mut awaited[parent]);
    children.sort_unstable_by_key(|child| (child.start, !is_wrapper(child), Reverse(child.end)));
    let mut open: Vec<AwaitedSpan> = Vec::new();
    for child in children {
        while open.last().is_some_and(|wrapper| wrapper.end <= child.start) {
            open.pop();
        }
        let wrapper = open.last().filter(|of| child.end <= of.end.saturating_add(HANDOVER_NANOS));
        awaited[wrapper.map_or(parent, |wrapper| wrapper.at)].push(child);
        if is_wrapper(&child) {
            open.push(child);
        }
    }
}

/// The start of a span by the clock of its parent. A server that lies outside of a call although it
/// is shorter has another clock, and is taken to have run in the middle of it.
fn aligned_start(tree: &SpanTree<'_>, parent: usize, child: usize) -> u64 {
    let (outer, inner) = (tree.spans[parent].period, tree.spans[child].period);
    let is_outside = inner.start < outer.start || inner.end > outer.end;
    match outer.nanos().checked_sub(inner.nanos()) {
        Some(spare) if is_outside && tree.spans[parent].is_call && tree.is_entry(child) => {
            outer.start + spare / 2
        }
        _ => inner.start,
    }
}
