//! Divides the time of one visit or call among its child spans and the gaps between its calls.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::SpanId;
use clew_model::otlp::SpanView;
use clew_model::otlp::view::kind;
use clew_model::semconv::{PeerAttributes, PeerRole};
use clew_rollup::without_ids;

use super::tree::SpanTree;

/// Maximum number of places that are kept of a visit, the longest first.
const SLICES_MAX: usize = 16;

/// Where a visit or call spends time that is not spent in other services.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TimePlace {
    /// In spans of this name that have no children.
    Span(Arc<str>),
    /// In no such span, before the first call of the visit, which goes to this service.
    BeforeFirstCall(Arc<str>),
    /// The same before the other calls.
    BeforeLaterCall(Arc<str>),
    /// Between the start of a call and that of its server.
    BeforeServer,
    /// After the last call of a visit, or on the way of a call.
    Elsewhere,
}

/// The time that one visit or call spends in a place.
#[derive(Debug, Clone)]
pub(super) struct TimeSlice {
    pub(super) place: TimePlace,
    pub(super) nanos: u64,
    /// The number of spans or gaps.
    pub(super) count: u64,
    /// The longest span or the call after the longest gap, with that duration.
    pub(super) longest: (u64, SpanId),
    /// The service that is called next, or an empty string.
    pub(super) callee: Arc<str>,
    /// Whether the place is a gap before a database whose clients pool their connections.
    pub(super) precedes_database: bool,
    /// Whether it is a span that gets a connection.
    pub(super) is_connect: bool,
}

#[derive(Default)]
struct SliceSums(BTreeMap<TimePlace, TimeSlice>);

impl SliceSums {
    fn add(&mut self, place: TimePlace, nanos: u64, span: SpanId, callee: &str) -> &mut TimeSlice {
        let slice = self.0.entry(place.clone()).or_insert_with(|| TimeSlice {
            place,
            nanos: 0,
            count: 0,
            longest: (nanos, span),
            callee: callee.into(),
            precedes_database: false,
            is_connect: false,
        });
        (slice.nanos, slice.count) = (slice.nanos.saturating_add(nanos), slice.count + 1);
        if nanos > slice.longest.0 {
            (slice.longest, slice.callee) = ((nanos, span), callee.into());
        }
        slice
    }

    fn into_longest(self) -> Vec<TimeSlice> {
        let mut slices = Vec::from_iter(self.0.into_values());
        slices.sort_by_key(|slice| std::cmp::Reverse(slice.nanos));
        slices.truncate(SLICES_MAX);
        slices
    }
}

/// The own time of a visit in nanoseconds, and its places.
pub(super) fn own_time_slices(tree: &SpanTree<'_>, entry: usize) -> (u64, Vec<TimeSlice>) {
    let period = tree.spans[entry].period;
    // Each gap has its start, its end, and the call that ends it.
    let (mut gaps, mut until) = (Vec::new(), period.start);
    let range = |at: usize| (at, tree.spans[at].period.start..tree.spans[at].period.end);
    let mut waits =
        Vec::from_iter(tree.waits(entry).into_iter().map(range).chain(tree.awaited_tasks(entry)));
    waits.sort_by_key(|(_, wait)| wait.start);
    for (wait, call) in waits {
        if (gaps.is_empty() || call.start >= until) && call.start < period.end {
            gaps.push((until, call.start.max(until), Some(wait)));
        }
        until = until.max(call.end);
    }
    gaps.push((until.min(period.end), period.end, None));
    let mut free = Vec::from_iter(gaps.iter().map(|(start, end, _)| end - start));
    let total = free.iter().sum();
    let callee = |call: Option<usize>| call.map_or("", |call| tree.wait_target(call).0);
    let mut sums = SliceSums::default();
    for span in tree.visit(entry).iter().filter(|at| **at != entry).map(|at| &tree.spans[*at]) {
        if span.is_call || !(span.children.is_empty() || span.is_connect) {
            continue;
        }
        let first = gaps.partition_point(|(_, end, _)| *end <= span.period.start);
        let (mut nanos, mut next) = (0, None);
        for ((start, end, call), free) in gaps[first..].iter().zip(&mut free[first..]) {
            if *start >= span.period.end {
                break;
            }
            let overlap = span.period.end.min(*end).saturating_sub(span.period.start.max(*start));
            let overlap = overlap.min(*free);
            (nanos, *free, next) = (nanos + overlap, *free - overlap, *call);
        }
        let place = TimePlace::Span(without_ids(span.name()).into());
        sums.add(place, nanos, span.id, callee(next)).is_connect |= span.is_connect;
    }
    for (number, ((_, _, call), free)) in gaps.iter().zip(free).enumerate() {
        let place = match (call, number) {
            (None, _) => TimePlace::Elsewhere,
            (Some(_), 0) => TimePlace::BeforeFirstCall(callee(*call).into()),
            (Some(_), _) => TimePlace::BeforeLaterCall(callee(*call).into()),
        };
        sums.add(place, free, tree.spans[call.unwrap_or(entry)].id, callee(*call));
    }
    if let Some(&(_, _, Some(call))) = gaps.first()
        && let Some(slice) = sums.0.get_mut(&TimePlace::BeforeFirstCall(callee(Some(call)).into()))
    {
        slice.precedes_database = is_database_call(&tree.spans[call].view);
    }
    (total, sums.into_longest())
}

/// Caches do not count: their clients rarely run out of connections.
fn is_database_call(span: &SpanView<'_>) -> bool {
    PeerAttributes::read(span)
        .values(PeerRole::DatabaseSystem)
        .any(|system| !matches!(system, "redis" | "valkey" | "memcached"))
}

/// The time of a call outside of its server in nanoseconds, and its places.
pub(super) fn transit_slices(tree: &SpanTree<'_>, call: usize) -> (u64, Vec<TimeSlice>) {
    let is_awaited = |at: &usize| tree.spans[*at].view.kind != kind::CONSUMER;
    let (mut served, mut steps, mut pending) = (0u64, Vec::new(), vec![call]);
    while let Some(at) = pending.pop() {
        let span = &tree.spans[at];
        let servers = tree.servers(at).filter(is_awaited);
        served = servers.fold(served, |sum, at| sum.saturating_add(tree.spans[at].period.nanos()));
        steps.extend(span.children.is_empty().then_some(span));
        pending.extend(span.children.iter().filter(|child| !tree.is_entry(**child)));
    }
    let total = tree.spans[call].period.nanos().saturating_sub(served);
    // The span in which a connection is acquired may not say what for.
    let later = tree.visit(call).iter().filter(|at| **at >= call && tree.spans[**at].is_call);
    let callee = later.map(|at| tree.call_target(*at).0).find(|callee| !callee.is_empty());
    let (mut sums, mut rest) = (SliceSums::default(), total);
    for step in steps {
        let nanos = step.period.nanos().min(rest);
        let place = TimePlace::Span(without_ids(step.name()).into());
        sums.add(place, nanos, step.id, callee.unwrap_or_default());
        rest -= nanos;
    }
    if let Some(server) = tree.servers(call).find(is_awaited) {
        // A difference between the two clocks is the same in normal calls, and cancels out.
        let lead = tree.spans[server].period.start.saturating_sub(tree.spans[call].period.start);
        let nanos = lead.saturating_sub(total - rest).min(rest);
        sums.add(TimePlace::BeforeServer, nanos, tree.spans[call].id, "");
        rest -= nanos;
    }
    sums.add(TimePlace::Elsewhere, rest, tree.spans[call].id, "");
    (total, sums.into_longest())
}
