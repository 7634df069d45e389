//! Finds out what made requests slower.

use std::collections::BTreeMap;

use crate::blame::{ComponentGrowth, SuspectService, compare_components, mean_ms, rank_suspects};
use crate::diagnosis::{Cause, CauseKind, CauseUnit, SpanEvidence};
use crate::sums::Summand;
use crate::table::{DiagnosisTable, LatencyComponent, PeriodStats};
use crate::volume::{TrafficIncrease, TrafficKind, traffic_increases};

/// Maximum number of causes in a result.
const CAUSES_MAX: usize = 5;

/// Another suspect is named if there is this much evidence that the first ones do not explain, or
/// this share of the evidence against the first.
const OTHERS: (f64, f64) = (1.0, 0.5);

/// If a service itself is slow, it accounts for at least this share of the added time. One that is
/// short of CPU is also slow to accept and to make calls.
const OWN_SHARE_MIN: f64 = 0.2;

/// With more visits and calls, even a few minutes show where something has changed. Then other
/// places are only compared if these reveal no cause.
const TIMES_MAX: u64 = 100_000;

fn is_busy(before: &PeriodStats, now: &PeriodStats) -> bool {
    now.times.total().plus(before.times.total()) > TIMES_MAX
}

/// The evidence that requests became slower for a reason.
pub(crate) fn evidence(table: &DiagnosisTable<'_>, before: &PeriodStats, now: &PeriodStats) -> f64 {
    if before.minutes.is_empty() || now.minutes.is_empty() {
        return 0.0;
    }
    let risen = now.poll.risen_since(&before.poll);
    let grown = compare_components(
        table,
        before,
        now,
        &risen,
        table.has_few_minutes && !is_busy(before, now),
    );
    let slow = rank_suspects(table, &grown).first().map_or(0.0, |suspect| suspect.evidence);
    traffic_increases(table, before, now, &risen)
        .first()
        .map_or(slow, |more| slow.max(more.evidence))
}

/// The causes with the strongest evidence, if it is strong enough, and the share of the added time
/// that they explain.
pub(crate) fn causes(
    table: &DiagnosisTable<'_>,
    before: &PeriodStats,
    now: &PeriodStats,
    needed: f64,
) -> (Vec<Cause>, f64) {
    if before.minutes.is_empty() || now.minutes.is_empty() {
        return (Vec::new(), 0.0);
    }
    let risen = now.poll.risen_since(&before.poll);
    let compare = |everywhere| {
        let grown = compare_components(table, before, now, &risen, everywhere);
        (slow_services(table, &grown, needed), grown)
    };
    let obvious = (table.has_few_minutes && is_busy(before, now)).then(|| compare(false));
    let obvious = obvious.filter(|(named, _)| !named.is_empty());
    let (named, grown) = obvious.unwrap_or_else(|| compare(table.has_few_minutes));
    let mut causes: Vec<Cause> =
        named.iter().map(|suspect| slow_service_cause(table, &grown, suspect)).collect();
    let volume = traffic_increases(table, before, now, &risen);
    causes.extend(volume.iter().map(|more| traffic_cause(table, more)));
    causes.sort_by(|a, b| b.evidence.total_cmp(&a.evidence));
    causes.truncate(CAUSES_MAX);

    let of_volume: f64 = volume.iter().map(|more| more.ms_per_request).sum();
    let slow = |is_named: &dyn Fn(&LatencyComponent) -> bool| -> f64 {
        let slow = grown.iter().filter(|grown| grown.is_clear());
        let slow = slow.filter(|grown| is_named(&table.places[grown.place as usize]));
        slow.map(|grown| grown.ms_per_request).sum()
    };
    let of_named = slow(&|place| named.iter().any(|named| place.implicates(&named.service)));
    // If calls are concurrent, a request waits only for the longest. So the calls may have added
    // more time than the request.
    let request = mean_ms(&now.all_requests()) - mean_ms(&before.all_requests());
    let added = request.max(slow(&|_| true) + of_volume).max(f64::MIN_POSITIVE);
    for cause in &mut causes {
        cause.share = (cause.ms_per_request / added).clamp(0.0, 1.0);
    }
    (causes, ((of_named + of_volume) / added).clamp(0.0, 1.0))
}

/// The services to name. The other end of a slow call is not a separate cause, unless there is as
/// much evidence against it.
fn slow_services(
    table: &DiagnosisTable<'_>,
    grown: &[ComponentGrowth],
    needed: f64,
) -> Vec<SuspectService> {
    let all = rank_suspects(table, grown);
    let Some(first) = all.first().filter(|first| first.evidence >= needed) else {
        return Vec::new();
    };
    let mut named = vec![first.clone()];
    // The evidence that the named services do not explain. It only changes when one is added.
    let mut unexplained = None;
    for suspect in &all[1..] {
        if named.len() == CAUSES_MAX {
            break;
        }
        let is_open = |grown: &&ComponentGrowth| {
            let place = &table.places[grown.place as usize];
            !named.iter().any(|named| place.implicates(&named.service))
        };
        let evidence = unexplained.get_or_insert_with(|| {
            let others = rank_suspects(table, grown.iter().filter(is_open)).into_iter();
            BTreeMap::from_iter(others.map(|other| (other.service, other.evidence)))
        });
        if evidence.get(&suspect.service).is_some_and(|evidence| *evidence >= OTHERS.0)
            || suspect.evidence >= OTHERS.1 * first.evidence
        {
            named.push(suspect.clone());
            unexplained = None;
        }
    }
    named
}

/// The time spent at some places, and the place with most of it.
struct TimeAttribution<'a> {
    ms: f64,
    most: Option<&'a ComponentGrowth>,
}

impl<'a> TimeAttribution<'a> {
    fn at(places: impl Iterator<Item = &'a ComponentGrowth>) -> TimeAttribution<'a> {
        let places: Vec<&ComponentGrowth> = places.filter(|grown| grown.evidence > 0.0).collect();
        let weight = |grown: &ComponentGrowth| grown.ms_per_request * grown.evidence;
        TimeAttribution {
            ms: places.iter().map(|grown| grown.ms_per_request).sum(),
            most: places.into_iter().max_by(|a, b| weight(a).total_cmp(&weight(b))),
        }
    }
}

/// Describes how a service is slow.
fn slow_service_cause(
    table: &DiagnosisTable<'_>,
    grown: &[ComponentGrowth],
    suspect: &SuspectService,
) -> Cause {
    let SuspectService { service, evidence } = suspect;
    let place = |grown: &ComponentGrowth| &table.places[grown.place as usize];
    let own = TimeAttribution::at(grown.iter().filter(|grown| {
        let place = place(grown);
        place.service == *service && place.caller.is_none()
    }));
    let to = TimeAttribution::at(grown.iter().filter(|grown| {
        let place = place(grown);
        place.service == *service && place.caller.is_some()
    }));
    let from = TimeAttribution::at(grown.iter().filter(|grown| {
        let place = place(grown);
        place.service != *service && place.caller.as_ref() == Some(service)
    }));
    let all = own.ms + to.ms + from.ms;
    let is_own = own.most.is_some_and(ComponentGrowth::is_clear) && own.ms >= OWN_SHARE_MIN * all;
    let (kind, most) = if is_own {
        (CauseKind::OwnTime, own.most)
    } else {
        (CauseKind::Call, if to.ms * 2.0 >= from.ms { to.most } else { from.most })
    };
    let at = most.or(own.most).or(to.most).or(from.most).map(place);
    Cause {
        service: service.name.clone(),
        is_traced: table.is_traced(service),
        kind,
        operation: at.map(|at| at.operation.clone()).unwrap_or_default(),
        // If everything that a service calls is slow to reach, no other caller is to blame.
        caller: at
            .filter(|_| kind == CauseKind::Call)
            .and_then(|at| at.caller.as_ref())
            .filter(|caller| *caller != service)
            .map(|caller| caller.name.clone())
            .unwrap_or_default(),
        ms_per_request: all,
        share: 0.0,
        each: most.map_or((0.0, 0.0), |most| most.each),
        unit: CauseUnit::Ms,
        evidence: *evidence,
        found: SpanEvidence::default(),
    }
}

/// Describes an increase in the number of calls or requests.
fn traffic_cause(table: &DiagnosisTable<'_>, more: &TrafficIncrease) -> Cause {
    let (kind, service, operation, caller, unit) = match more.what {
        TrafficKind::Calls(place) => {
            let place = &table.places[place as usize];
            let caller = place.caller.as_ref().map(|caller| caller.name.clone());
            let (service, operation) = (place.service.name.clone(), place.operation.clone());
            (CauseKind::MoreCalls, service, operation, caller.unwrap_or_default(), CauseUnit::Calls)
        }
        TrafficKind::Class(class) => {
            let class = &table.classes[class as usize];
            (
                CauseKind::Mix,
                class.service.clone(),
                class.operation.clone(),
                "".into(),
                CauseUnit::Share,
            )
        }
    };
    Cause {
        service,
        // A service that is called more often has a known time, so it sends spans.
        is_traced: true,
        kind,
        operation,
        caller,
        ms_per_request: more.ms_per_request,
        share: 0.0,
        each: more.each,
        unit,
        evidence: more.evidence,
        found: SpanEvidence::default(),
    }
}
