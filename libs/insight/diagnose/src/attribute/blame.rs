//! Combines the sites that changed together into one cause for each service. A service that is
//! short of CPU is slow itself, and also slow to accept and to make calls.

use std::collections::BTreeMap;

use crate::detect::CauseCandidate;
use crate::diagnosis::CauseKind;
use crate::stats::largest;
use crate::table::{DiagnosisTable, FaultSite};
use crate::thresholds::{JITTER_MS, TRACES_ENOUGH, VISIBLE_GROWTH};

/// Another call is slow in the same way if it has this share of the delay.
const ALIKE_DELAY_SHARE_MIN: f64 = 0.25;

/// The caller is blamed for slow calls if it explains more harm than their server by this factor.
const CALLER_HARM_FACTOR_MIN: f64 = 1.25;

/// Whether calls between other services got slower at the same time, by a comparable delay.
pub(super) fn is_alike(slow: &CauseCandidate, other: &CauseCandidate) -> bool {
    // One slow query shares the name of its operation with quick ones, which lower the mean.
    let delay_ms = slow.main_delay_ms.max(slow.each.1 - slow.each.0);
    other.kind == CauseKind::Call
        && other.site != slow.site
        && other.period.overlaps(&slow.period)
        && other.each.1 - other.each.0 >= ALIKE_DELAY_SHARE_MIN * delay_ms
}

/// Covers the changes with few services, greedily by their harm.
pub(super) fn group_by_culprit(
    table: &DiagnosisTable<'_>,
    candidates: Vec<CauseCandidate>,
) -> Vec<CauseCandidate> {
    let (slow, others): (Vec<_>, Vec<_>) =
        candidates.into_iter().partition(CauseCandidate::is_slowdown);
    let (failing, mut causes): (Vec<_>, Vec<_>) =
        others.into_iter().partition(|of| of.kind == CauseKind::Error);
    for mut open in [failing, slow] {
        while let Some(cause) = take_worst(table, &mut open) {
            causes.push(cause);
        }
    }
    causes
}

/// A slow call is the called service's, unless other calls of its caller are slow as well.
fn suspect_caller(
    table: &DiagnosisTable<'_>,
    slow: &CauseCandidate,
    all: &[CauseCandidate],
) -> Option<usize> {
    let caller =
        slow.site.caller.filter(|at| slow.is_slowdown() && table.services[*at].is_selected)?;
    let mut others =
        all.iter().filter(|of| of.site.caller == Some(caller) || of.site.service == caller);
    let is_together = |other: &CauseCandidate| other.period.begins_with(&slow.period);
    let is_suspect = others.any(|other| is_alike(slow, other) && is_together(other));
    (is_suspect && !has_quick_calls(table, caller, slow)).then_some(caller)
}

/// Whether the calls to some other server clearly lack a delay. Then it is not their caller's.
fn has_quick_calls(table: &DiagnosisTable<'_>, caller: usize, slow: &CauseCandidate) -> bool {
    let servers = table.services[caller].calls.iter().filter(|(_, calls)| !calls.is_messaging);
    servers.map(|(server, _)| FaultSite::calls(caller, *server)).any(|site| {
        let [before, now] = slow.period.totals(table.cells(site));
        before.samples.min(now.samples) >= TRACES_ENOUGH
            && now.mean_ms() < VISIBLE_GROWTH * before.mean_ms() + JITTER_MS
            && now.mean_ms() - before.mean_ms()
                < ALIKE_DELAY_SHARE_MIN.powi(2) * (slow.each.1 - slow.each.0)
    })
}

fn take_worst(
    table: &DiagnosisTable<'_>,
    open: &mut Vec<CauseCandidate>,
) -> Option<CauseCandidate> {
    let period = &largest(&*open, |candidate| candidate.harm)?.period;
    let mut suspects = BTreeMap::<usize, (f64, Vec<usize>)>::new();
    for (at, candidate) in open.iter().enumerate() {
        let [own, worst] = [&candidate.period, period].map(|of| table.timeline.is_over(of));
        if !candidate.period.overlaps(period) || own != worst {
            continue;
        }
        let caller = suspect_caller(table, candidate, open).filter(|of| *of != candidate.culprit);
        // If both ends of slow calls explain nearly the same, the called service is to blame.
        for (service, weight) in caller
            .map(|of| (of, 1.0 / CALLER_HARM_FACTOR_MIN))
            .into_iter()
            .chain([(candidate.culprit, 1.0)])
        {
            let (harm, members) = suspects.entry(service).or_default();
            *harm += weight * candidate.harm;
            members.push(at);
        }
    }
    let (culprit, (_, members)) = largest(suspects, |(_, (harm, _))| *harm)?;
    let members = Vec::from_iter(members.into_iter().rev().map(|at| open.remove(at)));
    let sum = |amount: fn(&CauseCandidate) -> f64| members.iter().map(amount).sum::<f64>();
    let most = largest(&members, |of| of.harm)?;
    Some(CauseCandidate {
        culprit,
        // A request may be delayed in several places, but fails in one.
        requests: match most.kind {
            CauseKind::Error => sum(|of| of.requests),
            _ => largest(&members, |of| of.requests)?.requests,
        },
        is_faint: members.iter().all(|of| of.is_faint),
        affected: sum(|of| of.affected),
        added_ms: sum(|of| of.added_ms),
        impact: sum(|of| of.impact),
        harm: sum(|of| of.harm),
        stopped: members.iter().find_map(|of| of.stopped),
        symptoms: members.iter().flat_map(|of| of.symptoms.clone()).collect(),
        ..most.clone()
    })
}
