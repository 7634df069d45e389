//! Finds out what made requests slower.

use std::collections::BTreeMap;

use crate::blame::{ComponentGrowth, SuspectService, compare_components, mean_ms, rank_suspects};
use crate::component::LatencyComponent;
use crate::diagnosis::{Cause, CauseKind, CauseUnit};
use crate::sums::Summand;
use crate::table::{DiagnosisTable, PeriodStats};
use crate::volume::{TrafficIncrease, TrafficKind, traffic_increases};

/// Maximum number of causes in a result.
const CAUSES_MAX: usize = 5;

/// A further suspect is reported if it has this much evidence that earlier suspects do not explain,
/// or this share of the evidence against the first.
const OTHER_SUSPECT_EVIDENCE: (f64, f64) = (1.0, 0.5);

/// If a service itself is slow, it accounts for at least this share of the added time. One that is
/// short of CPU is also slow to accept and to make calls.
const OWN_SHARE_MIN: f64 = 0.2;

/// With more samples than this, even a few minutes show where something changed. The other
/// components are then compared only if those reveal no cause.
const TIMES_MAX: u64 = 100_000;

fn is_busy(before: &PeriodStats, now: &PeriodStats) -> bool {
    now.times.total().plus(before.times.total()) > TIMES_MAX
}

/// The strongest evidence for any cause of higher latency.
pub(crate) fn evidence(table: &DiagnosisTable<'_>, before: &PeriodStats, now: &PeriodStats) -> f64 {
    if before.minutes.is_empty() || now.minutes.is_empty() {
        return 0.0;
    }
    let risen = now.votes.risen_since(&before.votes);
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
    let risen = now.votes.risen_since(&before.votes);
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

    let traffic_ms: f64 = volume.iter().map(|more| more.ms_per_request).sum();
    let slow = |is_named: &dyn Fn(&LatencyComponent) -> bool| -> f64 {
        let slow = grown.iter().filter(|grown| grown.is_clear());
        let slow = slow.filter(|grown| is_named(&table.components[grown.component as usize]));
        slow.map(|grown| grown.ms_per_request).sum()
    };
    let named_ms =
        slow(&|component| named.iter().any(|named| component.implicates(&named.service)));
    // If calls are concurrent, a request waits only for the longest. So the calls may have added
    // more time than the request.
    let request = mean_ms(&now.all_requests()) - mean_ms(&before.all_requests());
    let added = request.max(slow(&|_| true) + traffic_ms).max(f64::MIN_POSITIVE);
    for cause in &mut causes {
        cause.share = (cause.ms_per_request / added).clamp(0.0, 1.0);
    }
    (causes, ((named_ms + traffic_ms) / added).clamp(0.0, 1.0))
}

/// The services to report. The other end of a slow call is not a separate cause, unless there is
/// comparable evidence against it.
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
            let component = &table.components[grown.component as usize];
            !named.iter().any(|named| component.implicates(&named.service))
        };
        let evidence = unexplained.get_or_insert_with(|| {
            let others = rank_suspects(table, grown.iter().filter(is_open)).into_iter();
            BTreeMap::from_iter(others.map(|other| (other.service, other.evidence)))
        });
        if evidence
            .get(&suspect.service)
            .is_some_and(|evidence| *evidence >= OTHER_SUSPECT_EVIDENCE.0)
            || suspect.evidence >= OTHER_SUSPECT_EVIDENCE.1 * first.evidence
        {
            named.push(suspect.clone());
            unexplained = None;
        }
    }
    named
}

/// The latency added by some components, and the largest contributor.
struct TimeAttribution<'a> {
    ms: f64,
    most: Option<&'a ComponentGrowth>,
}

impl<'a> TimeAttribution<'a> {
    fn at(components: impl Iterator<Item = &'a ComponentGrowth>) -> TimeAttribution<'a> {
        let components: Vec<&ComponentGrowth> =
            components.filter(|grown| grown.evidence > 0.0).collect();
        let weight = |grown: &ComponentGrowth| grown.ms_per_request * grown.evidence;
        TimeAttribution {
            ms: components.iter().map(|grown| grown.ms_per_request).sum(),
            most: components.into_iter().max_by(|a, b| weight(a).total_cmp(&weight(b))),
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
    let component = |grown: &ComponentGrowth| &table.components[grown.component as usize];
    let own = TimeAttribution::at(grown.iter().filter(|grown| {
        let component = component(grown);
        component.service == *service && component.caller.is_none()
    }));
    let to = TimeAttribution::at(grown.iter().filter(|grown| {
        let component = component(grown);
        component.service == *service && component.caller.is_some()
    }));
    let from = TimeAttribution::at(grown.iter().filter(|grown| {
        let component = component(grown);
        component.service != *service && component.caller.as_ref() == Some(service)
    }));
    let all = own.ms + to.ms + from.ms;
    let is_own = own.most.is_some_and(ComponentGrowth::is_clear) && own.ms >= OWN_SHARE_MIN * all;
    let (kind, most) = if is_own {
        (CauseKind::OwnTime, own.most)
    } else {
        (CauseKind::Call, if to.ms * 2.0 >= from.ms { to.most } else { from.most })
    };
    let at = most.or(own.most).or(to.most).or(from.most).map(component);
    Cause {
        is_traced: table.is_traced(service),
        operation: at.map(|at| at.operation.clone()).unwrap_or_default(),
        // If all outgoing calls of a service are slow, no other caller is to blame.
        caller: at
            .filter(|_| kind == CauseKind::Call)
            .and_then(|at| at.caller.as_ref())
            .filter(|caller| *caller != service)
            .map(|caller| caller.name.clone())
            .unwrap_or_default(),
        ms_per_request: all,
        each: most.map_or((0.0, 0.0), |most| most.each),
        evidence: *evidence,
        ..Cause::new(kind, service.name.clone())
    }
}

/// Describes an increase in the number of calls or requests.
fn traffic_cause(table: &DiagnosisTable<'_>, more: &TrafficIncrease) -> Cause {
    let (kind, service, operation, caller, unit) = match more.what {
        TrafficKind::Calls(component) => {
            let component = &table.components[component as usize];
            let caller = component.caller.as_ref().map(|caller| caller.name.clone());
            let (service, operation) =
                (component.service.name.clone(), component.operation.clone());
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
        operation,
        caller,
        ms_per_request: more.ms_per_request,
        each: more.each,
        unit,
        evidence: more.evidence,
        ..Cause::new(kind, service)
    }
}
