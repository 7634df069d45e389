//! Turns significant changes into causes: decides who is to blame, and what comes first.

use std::collections::BTreeMap;

use crate::change_point::FaultPeriod;
use crate::diagnosis::{Cause, CauseKind, CauseUnit};
use crate::failures::FailureIncrease;
use crate::latency::slow_service_cause;
use crate::slowdown::EdgeSlowdown;
use crate::table::{DiagnosisTable, ServiceEdge};
use crate::timeline::{DiagnosisTimeline, split_totals};
use crate::volume::{TrafficIncrease, TrafficKind};

/// Maximum number of causes of one symptom.
pub(crate) const CAUSES_MAX: usize = 5;

/// If both ends of a call explain nearly the same, the called service is to blame.
const CALLER_WEIGHT: f64 = 0.8;

/// A fault that is over counts this much, compared with one that lasts.
const RECOVERED_WEIGHT: f64 = 0.1;

/// A further cause of latency is reported if it adds this share of what the first one does.
const FURTHER_SHARE_MIN: f64 = 0.2;

/// It is also reported if it makes some class of requests this much slower.
const FURTHER_IMPACT_MIN: f64 = 0.5;

/// A cause, and the periods that show it.
#[derive(Debug, Clone)]
pub(crate) struct CauseCandidate {
    pub(crate) cause: Cause,
    pub(crate) period: FaultPeriod,
    /// What it adds to a request: milliseconds, or failures.
    pub(crate) per_request: f64,
    /// The added time relative to the usual duration, in the class of requests that suffers most.
    pub(crate) impact: f64,
}

/// The causes of one symptom.
#[derive(Debug, Default)]
pub(crate) struct SymptomCauses {
    pub(crate) findings: Vec<CauseCandidate>,
    /// The share of the change that they explain.
    pub(crate) explained: f64,
}

/// Covers the changed edges with few services, greedily by the size of the changes. Returns each
/// service with the positions of its edges, the largest first.
///
/// A caller is only a suspect if several of its edges changed. One call is the called service's.
fn assign_blame(changes: &[(&ServiceEdge, f64)]) -> Vec<(u32, Vec<usize>)> {
    let (mut open, mut blamed) = (Vec::from_iter(0..changes.len()), Vec::new());
    open.sort_by(|a, b| changes[*b].1.total_cmp(&changes[*a].1));
    loop {
        let mut calls = BTreeMap::<u32, usize>::new();
        for (edge, _) in open.iter().map(|at| changes[*at]) {
            for end in edge.caller.into_iter().flat_map(|caller| [caller, edge.service]) {
                *calls.entry(end).or_default() += 1;
            }
        }
        let suspect_caller = |edge: &ServiceEdge| edge.caller.filter(|caller| calls[caller] > 1);
        let mut weights = BTreeMap::<u32, f64>::new();
        for (edge, size) in open.iter().map(|at| changes[*at]) {
            *weights.entry(edge.service).or_default() += size;
            if let Some(caller) = suspect_caller(edge) {
                *weights.entry(caller).or_default() += CALLER_WEIGHT * size;
            }
        }
        let Some((service, _)) = weights.into_iter().max_by(|a, b| a.1.total_cmp(&b.1)) else {
            return blamed;
        };
        let is_own = |at: &usize| {
            changes[*at].0.service == service || suspect_caller(changes[*at].0) == Some(service)
        };
        let own;
        (own, open) = open.iter().partition(|at| is_own(at));
        blamed.push((service, own));
    }
}

fn weight(timeline: &DiagnosisTimeline, finding: &CauseCandidate) -> f64 {
    finding.per_request * if timeline.is_over(&finding.period) { RECOVERED_WEIGHT } else { 1.0 }
}

/// The services in which most new failures originate.
pub(crate) fn failure_causes(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    failures: &[FailureIncrease],
) -> SymptomCauses {
    let all: f64 = failures.iter().map(|failing| failing.per_request).sum();
    let sizes = Vec::from_iter(failures.iter().map(|of| (&of.edge, of.per_request)));
    let describe = |(service, own): (u32, Vec<usize>)| {
        let most = &failures[own[0]];
        let per_request: f64 = own.iter().map(|at| failures[*at].per_request).sum();
        let (component, service) =
            (&table.components[most.component as usize], &table.services[service as usize]);
        let caller = component.caller.as_ref().filter(|caller| *caller != service);
        let cause = Cause {
            is_traced: table.is_traced(service),
            operation: component.operation.clone(),
            caller: caller.map(|caller| caller.name.clone()).unwrap_or_default(),
            share: (per_request / all).clamp(0.0, 1.0),
            each: most.rates,
            unit: CauseUnit::Rate,
            evidence: most.evidence,
            ..Cause::new(CauseKind::Error, service.name.clone())
        };
        CauseCandidate { cause, period: most.period.clone(), per_request, impact: 0.0 }
    };
    let mut findings = Vec::from_iter(assign_blame(&sizes).into_iter().map(describe));
    findings.sort_by(|a, b| weight(timeline, b).total_cmp(&weight(timeline, a)));
    findings.truncate(CAUSES_MAX);
    let explained = findings.iter().map(|finding| finding.cause.share).sum::<f64>().min(1.0);
    SymptomCauses { findings, explained }
}

/// The services that are slower, by the time that they add.
pub(crate) fn slow_services(
    table: &DiagnosisTable<'_>,
    slowdowns: &[EdgeSlowdown],
) -> Vec<CauseCandidate> {
    let sizes = Vec::from_iter(slowdowns.iter().map(|of| (&of.edge, of.ms_per_request)));
    let describe = |(service, own): (u32, Vec<usize>)| {
        let own = Vec::from_iter(own.iter().map(|at| &slowdowns[*at]));
        let grown = Vec::from_iter(own.iter().flat_map(|slow| slow.components.iter().copied()));
        let service = &table.services[service as usize];
        let cause = slow_service_cause(table, &grown, service, own[0].evidence);
        let impact = own.iter().map(|slow| slow.impact).sum();
        CauseCandidate {
            per_request: cause.ms_per_request,
            cause,
            period: own[0].period.clone(),
            impact,
        }
    };
    assign_blame(&sizes).into_iter().map(describe).collect()
}

/// Describes an increase in the number of calls or requests.
fn traffic_finding(table: &DiagnosisTable<'_>, more: &TrafficIncrease) -> CauseCandidate {
    let cause = match more.what {
        TrafficKind::Calls(_, component) => {
            let component = &table.components[component as usize];
            Cause {
                is_traced: table.is_traced(&component.service),
                operation: component.operation.clone(),
                caller: component.caller.as_ref().map(|of| of.name.clone()).unwrap_or_default(),
                unit: CauseUnit::Calls,
                ..Cause::new(CauseKind::MoreCalls, component.service.name.clone())
            }
        }
        TrafficKind::Class(class) => {
            let class = &table.classes[class as usize];
            let (operation, unit) = (class.operation.clone(), CauseUnit::Share);
            Cause { operation, unit, ..Cause::new(CauseKind::Mix, class.service.clone()) }
        }
    };
    let TrafficIncrease { ms_per_request, each, evidence, impact, .. } = *more;
    let cause = Cause { ms_per_request, each, evidence, ..cause };
    CauseCandidate { cause, period: more.period.clone(), per_request: ms_per_request, impact }
}

/// Ranks slow services and increases in traffic by the time that they add, and leaves out what
/// hardly matters beside the first.
pub(crate) fn latency_causes(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    mut findings: Vec<CauseCandidate>,
    traffic: &[TrafficIncrease],
) -> SymptomCauses {
    findings.extend(traffic.iter().map(|more| traffic_finding(table, more)));
    let all_ms: f64 = findings.iter().map(|finding| finding.per_request).sum();
    if timeline.is_short() {
        // In a few minutes, a single outlier may add the most time.
        findings.sort_by(|a, b| b.cause.evidence.total_cmp(&a.cause.evidence));
    } else {
        findings.sort_by(|a, b| weight(timeline, b).total_cmp(&weight(timeline, a)));
    }
    let Some(first) = findings.first() else { return SymptomCauses::default() };
    let [before, now] = split_totals(timeline.requests(), &first.period);
    let weight_min = FURTHER_SHARE_MIN * weight(timeline, first);
    findings.retain(|finding| {
        weight(timeline, finding) >= weight_min
            || finding.impact >= FURTHER_IMPACT_MIN && !timeline.is_over(&finding.period)
    });
    findings.truncate(CAUSES_MAX);
    // If calls are concurrent, a request waits only for the longest. So the calls may have added
    // more time than the request.
    let added = (now.mean_ms() - before.mean_ms()).max(all_ms).max(f64::MIN_POSITIVE);
    for CauseCandidate { cause, .. } in &mut findings {
        cause.share = (cause.ms_per_request / added).clamp(0.0, 1.0);
    }
    let explained = findings.iter().map(|finding| finding.cause.share).sum::<f64>().min(1.0);
    SymptomCauses { findings, explained }
}
