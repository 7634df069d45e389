//! Finds where in a visit or a call the added time lies: in a child span, or in the gaps before the
//! calls to one service.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::SpanId;

use super::observation::SpanObservation;
use super::sample::SampleGroups;
use super::slices::{TimePlace, TimeSlice};
use crate::diagnosis::{Cause, CauseKind};
use crate::stats::to_f64;

/// A place is named if it has this share of the added time.
const ADDED_SHARE_MIN: f64 = 0.6;

/// A gap has grown like another if it has grown by at least this fraction of the other's growth.
const SIMILAR_GROWTH: f64 = 0.25;

/// A busy host makes all gaps two or three times as long. Those of a wait grow by more than this factor.
const WAIT_GROWTH_MIN: f64 = 3.0;

/// Minimum number of requests in each group.
const REQUESTS_MIN: usize = 3;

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
