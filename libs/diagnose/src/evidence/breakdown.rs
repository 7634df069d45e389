//! Finds where in a visit or a call the added time lies: in a child span, or in the gaps before the
//! calls to one service.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::SpanId;
use clew_model::otlp::SpanView;
use clew_model::otlp::view::kind;
use clew_model::semconv::{PeerAttributes, PeerRole};
use clew_rollup::without_ids;

use super::observation::SpanObservation;
use super::sample::SampleGroups;
use super::tree::SpanTree;
use crate::diagnosis::{Cause, CauseKind};
use crate::stats::to_f64;

/// Maximum number of places that are kept of a visit, the longest first.
const SLICES_MAX: usize = 16;

/// A place is named if it has this share of the added time.
const ADDED_SHARE_MIN: f64 = 0.6;

/// A gap has grown like another if it has grown by at least this fraction of the other's growth.
const SIMILAR_GROWTH: f64 = 0.25;

/// A busy host makes all gaps two or three times as long. Those of a wait grow by more than this factor.
const WAIT_GROWTH_MIN: f64 = 3.0;

/// Minimum number of requests in each group.
const REQUESTS_MIN: usize = 3;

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
    place: TimePlace,
    nanos: u64,
    /// The number of spans or gaps.
    count: u64,
    /// The longest span or the call after the longest gap, with that duration.
    longest: (u64, SpanId),
    /// The service that is called next, or an empty string.
    callee: Arc<str>,
    /// Whether the place is a gap before a database whose clients pool their connections.
    precedes_database: bool,
    /// Whether it is a span that gets a connection.
    is_connect: bool,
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
        if span.is_call() || !(span.children.is_empty() || span.is_connect) {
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
        sums.add(
            TimePlace::Span(without_ids(span.name()).into()),
            nanos,
            span.id(),
            callee(next),
        )
        .is_connect |= span.is_connect;
    }
    for (number, ((_, _, call), free)) in gaps.iter().zip(free).enumerate() {
        let place = match (call, number) {
            (None, _) => TimePlace::Elsewhere,
            (Some(_), 0) => TimePlace::BeforeFirstCall(callee(*call).into()),
            (Some(_), _) => TimePlace::BeforeLaterCall(callee(*call).into()),
        };
        sums.add(place, free, tree.spans[call.unwrap_or(entry)].id(), callee(*call));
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
    let later = tree.visit(call).iter().filter(|at| **at >= call && tree.spans[**at].is_call());
    let callee = later.map(|at| tree.call_target(*at).0).find(|callee| !callee.is_empty());
    let (mut sums, mut rest) = (SliceSums::default(), total);
    for step in steps {
        let nanos = step.period.nanos().min(rest);
        let place = TimePlace::Span(without_ids(step.name()).into());
        sums.add(place, nanos, step.id(), callee.unwrap_or_default());
        rest -= nanos;
    }
    if let Some(server) = tree.servers(call).find(is_awaited) {
        // A difference between the two clocks is the same in normal calls, and cancels out.
        let lead = tree.spans[server].period.start.saturating_sub(tree.spans[call].period.start);
        let nanos = lead.saturating_sub(total - rest).min(rest);
        sums.add(TimePlace::BeforeServer, nanos, tree.spans[call].id(), "");
        rest -= nanos;
    }
    sums.add(TimePlace::Elsewhere, rest, tree.spans[call].id(), "");
    (total, sums.into_longest())
}

/// How the time in a place has grown, in nanoseconds.
#[derive(Debug, Clone, Copy, Default)]
struct PlaceGrowth {
    per_visit: f64,
    per_occurrence: f64,
    /// How long an occurrence usually takes.
    usual: f64,
    /// Whether most of it is because the spans or gaps got longer, and not because there are more.
    is_longer: bool,
}

fn growth_by_place<'a>(
    affected: &[&'a SpanObservation],
    normal: &[&'a SpanObservation],
) -> BTreeMap<&'a TimePlace, PlaceGrowth> {
    let mut sums: BTreeMap<&TimePlace, [(f64, f64); 2]> = BTreeMap::new();
    for (side, group) in [affected, normal].into_iter().enumerate() {
        for slice in group.iter().flat_map(|observation| &observation.slices) {
            let (nanos, count) = &mut sums.entry(&slice.place).or_default()[side];
            (*nanos, *count) = (*nanos + to_f64(slice.nanos), *count + to_f64(slice.count));
        }
    }
    let visits = [affected, normal].map(|group| to_f64(group.len() as u64));
    let growth = |[now, before]: [(f64, f64); 2]| {
        let per_visit = now.0 / visits[0] - before.0 / visits[1];
        let usual = before.0 / before.1.max(1.0);
        let per_occurrence = now.0 / now.1.max(1.0) - usual;
        let is_longer = per_occurrence * now.1 / visits[0] >= per_visit / 2.0;
        PlaceGrowth { per_visit, per_occurrence, usual, is_longer }
    };
    sums.into_iter().map(|(place, sums)| (place, growth(sums))).collect()
}

/// The place of most of the added time.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum AddedTime {
    /// With the service that is called next, or an empty string.
    InSpan {
        name: Arc<str>,
        callee: Arc<str>,
        is_connect: bool,
    },
    BeforeServer,
    BeforeEachCall(Arc<str>),
    /// The database is called first and only once, so the time may be spent computing or waiting.
    BeforeOnlyCall(Arc<str>),
}

pub(super) fn locate_added_time(groups: &SampleGroups<'_>) -> Option<AddedTime> {
    // A slow case that has only become more frequent has the same gaps as it had in the baseline.
    let mut normal = groups.comparable_normal();
    normal.extend(groups.comparable(groups.baseline_affected.iter().copied()));
    if groups.affected.len() < REQUESTS_MIN || normal.len() < REQUESTS_MIN {
        return None;
    }
    let growth = growth_by_place(&groups.affected, &normal);
    let needed = ADDED_SHARE_MIN * growth.values().map(|of| of.per_visit.max(0.0)).sum::<f64>();
    let (&place, most) = growth.iter().max_by(|a, b| a.1.per_visit.total_cmp(&b.1.per_visit))?;
    let callee = match place {
        _ if most.per_visit <= 0.0 || !most.is_longer => return None,
        TimePlace::Elsewhere => return None,
        TimePlace::BeforeServer => {
            return (most.per_visit >= needed).then_some(AddedTime::BeforeServer);
        }
        TimePlace::Span(name) => {
            let slices = groups.affected.iter().flat_map(|observation| &observation.slices);
            let longest = slices.filter(|slice| slice.place == *place).max_by_key(|of| of.nanos)?;
            let (name, callee) = (name.clone(), longest.callee.clone());
            let is_connect = longest.is_connect || acquires_connection(&name);
            return (most.per_visit >= needed).then_some(AddedTime::InSpan {
                name,
                callee,
                is_connect,
            });
        }
        TimePlace::BeforeFirstCall(callee) | TimePlace::BeforeLaterCall(callee) => callee,
    };
    let own =
        [TimePlace::BeforeFirstCall(callee.clone()), TimePlace::BeforeLaterCall(callee.clone())];
    let gaps = || own.iter().filter_map(|place| growth.get(place));
    let has_grown = |gap: &PlaceGrowth| gap.per_occurrence >= SIMILAR_GROWTH * most.per_occurrence;
    // A service that is short of CPU is slower between all of its calls, and after the last.
    let mut others = growth.iter().filter(|(place, _)| !own.contains(place));
    let is_everywhere = others.any(|(_, gap)| has_grown(gap) && gap.per_visit >= needed / 50.0);
    let added: f64 = gaps().map(|gap| gap.per_visit).sum();
    let is_slight = most.usual + most.per_occurrence <= WAIT_GROWTH_MIN * most.usual;
    if callee.is_empty() || is_everywhere || is_slight || added < needed || !gaps().all(has_grown) {
        return None;
    }
    if growth.contains_key(&own[1]) {
        return Some(AddedTime::BeforeEachCall(callee.clone()));
    }
    let mut slices = groups.affected.iter().flat_map(|observation| &observation.slices);
    let is_database = slices.any(|slice| slice.place == *place && slice.precedes_database);
    is_database.then(|| AddedTime::BeforeOnlyCall(callee.clone()))
}

/// Whether a span of this name takes a connection from a pool, as in `HikariDataSource.getConnection`,
/// `pg-pool.connect` or `pool.acquire`.
fn acquires_connection(name: &str) -> bool {
    let name = name.to_lowercase();
    let has = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
    let takes = has(&["acquire", "get", "wait", "checkout", "borrow", "obtain", "lease"]);
    let is_other_pool = has(&["thread", "worker", "spool"]);
    match (has(&["conn"]), has(&["pool"]) && !is_other_pool) {
        (true, true) => true,
        (false, false) => false,
        // The name of an HTTP request, such as `GET /connections`.
        _ => takes && !name.contains('/') && !name.starts_with("select "),
    }
}

impl AddedTime {
    /// The span to look at in a visit or call, if it has such a place.
    pub(super) fn span_in(&self, observation: &SpanObservation) -> Option<SpanId> {
        let is_here = |slice: &&TimeSlice| match (self, &slice.place) {
            (AddedTime::InSpan { name, .. }, TimePlace::Span(span)) => name == span,
            (
                AddedTime::BeforeEachCall(callee) | AddedTime::BeforeOnlyCall(callee),
                TimePlace::BeforeFirstCall(called) | TimePlace::BeforeLaterCall(called),
            ) => callee == called,
            _ => false,
        };
        observation.slices.iter().filter(is_here).map(|slice| slice.longest).max().map(|(_, id)| id)
    }

    /// `namespace` is that of the measured spans.
    pub(super) fn apply_to(self, cause: &mut Cause, namespace: &Arc<str>) {
        match self {
            AddedTime::BeforeServer => cause.found.waits_for_server = !cause.caller.is_empty(),
            AddedTime::BeforeOnlyCall(callee) => cause.callee = callee,
            AddedTime::BeforeEachCall(callee) => {
                (cause.kind, cause.callee) = (CauseKind::Wait, callee)
            }
            AddedTime::InSpan { name, callee, is_connect } => {
                if is_connect && !callee.is_empty() {
                    // Rollups take a client span of a pool that they do not know for a call.
                    if !cause.caller.is_empty() {
                        cause.blame_caller(namespace);
                    }
                    (cause.kind, cause.callee) = (CauseKind::Wait, callee);
                }
                cause.found.slow_span = Some(name);
            }
        }
    }
}
