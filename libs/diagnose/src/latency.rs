//! Finds the services that got slower if there are only a few minutes to compare with, and describes
//! how a service is slow.

use clew_rollup::ServiceIdentity;

use crate::blame::{ComponentGrowth, SuspectService, compare_components, rank_suspects};
use crate::causes::{CAUSES_MAX, CauseCandidate};
use crate::change_point::MINUTES_ENOUGH;
use crate::diagnosis::{Cause, CauseKind};
use crate::period::{PeriodSplit, find_split};
use crate::slowdown::EVIDENCE_MIN;
use crate::sums::Summand;
use crate::table::{DiagnosisTable, PeriodStats};
use crate::timeline::DiagnosisTimeline;

/// The evidence needed if individual samples are compared.
const EVIDENCE_MIN_OF_SAMPLES: f64 = 1.6;

/// Windows of up to this many minutes need this much evidence, because a single outlier minute is
/// common.
const EVIDENCE_MIN_OF_SHORT: (usize, f64) = (2, 5.0);

/// The number of requests, before and now, that are needed to compare individual samples.
const REQUESTS_MIN: (u64, u64) = (100, 50);

/// If a service itself is slow, it accounts for at least this share of the added time. One that is
/// short of CPU is also slow to accept and to make calls.
const OWN_SHARE_MIN: f64 = 0.2;

/// With more samples than this, even a few minutes show where something changed. The other
/// components are then compared only if those reveal no cause.
const TIMES_MAX: u64 = 100_000;

fn is_busy(before: &PeriodStats, now: &PeriodStats) -> bool {
    now.times.total().plus(before.times.total()) > TIMES_MAX
}

/// Whether individual samples have to distinguish a change from chance, because the baseline is too
/// short for [votes](crate::votes).
fn relies_on_samples(before: &PeriodStats, now: &PeriodStats) -> bool {
    before.minutes.len() < MINUTES_ENOUGH
        && before.all_requests().count >= REQUESTS_MIN.0
        && now.all_requests().count >= REQUESTS_MIN.1
}

/// The strongest evidence against any service.
fn evidence(table: &DiagnosisTable<'_>, before: &PeriodStats, now: &PeriodStats) -> f64 {
    let by_samples = relies_on_samples(before, now);
    let everywhere = by_samples && !is_busy(before, now);
    let grown = compare_components(table, before, now, by_samples, everywhere);
    rank_suspects(table, &grown, by_samples).first().map_or(0.0, |suspect| suspect.evidence)
}

/// The slow services, by descending evidence. The window is `window_minutes` long.
pub(crate) fn compare_few_minutes(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    window_minutes: usize,
) -> Vec<CauseCandidate> {
    let is_outlier = |now: &PeriodStats, evidence: f64| {
        let is_part = now.minutes.len() < timeline.len() - timeline.window_start;
        is_part && now.minutes.len() == 1 && evidence < EVIDENCE_MIN_OF_SHORT.1
    };
    let PeriodSplit { period, before, now, .. } = find_split(table, timeline, |before, now| {
        Some(evidence(table, before, now)).filter(|found| !is_outlier(now, *found)).unwrap_or(0.0)
    });
    let by_samples = relies_on_samples(&before, &now);
    let needed = match by_samples {
        _ if window_minutes <= EVIDENCE_MIN_OF_SHORT.0 => EVIDENCE_MIN_OF_SHORT.1,
        true => EVIDENCE_MIN_OF_SAMPLES,
        false => EVIDENCE_MIN,
    };
    let compare = |everywhere| {
        let grown = compare_components(table, &before, &now, by_samples, everywhere);
        name_suspects(table, grown, by_samples, needed)
    };
    let obvious = (by_samples && is_busy(&before, &now)).then(|| compare(false));
    let causes = obvious.filter(|causes| !causes.is_empty()).unwrap_or_else(|| compare(by_samples));
    let finding = |cause: Cause| CauseCandidate {
        per_request: cause.ms_per_request,
        cause,
        period: period.clone(),
        impact: 0.0,
    };
    causes.into_iter().map(finding).collect()
}

/// The services to report. Each component counts against one of them, so the other end of a slow
/// call is not a separate cause.
fn name_suspects(
    table: &DiagnosisTable<'_>,
    mut grown: Vec<ComponentGrowth>,
    by_samples: bool,
    needed: f64,
) -> Vec<Cause> {
    let mut causes = Vec::<Cause>::new();
    while causes.len() < CAUSES_MAX {
        let first = rank_suspects(table, &grown, by_samples).into_iter().next();
        let Some(SuspectService { service, evidence }) = first.filter(|of| of.evidence >= needed)
        else {
            break;
        };
        let evidence = causes.last().map_or(evidence, |last| last.evidence.min(evidence));
        causes.push(slow_service_cause(table, &grown, &service, evidence));
        grown.retain(|grown| !table.components[grown.component as usize].implicates(&service));
    }
    causes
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
pub(crate) fn slow_service_cause(
    table: &DiagnosisTable<'_>,
    grown: &[ComponentGrowth],
    service: &ServiceIdentity,
    evidence: f64,
) -> Cause {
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
        evidence,
        ..Cause::new(kind, service.name.clone())
    }
}
