//! Measures how far a cause reaches: in time, in requests and in endpoints.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::affected::affected_endpoints;
use crate::detect::CauseCandidate;
use crate::diagnosis::{CauseExtent, CauseKind, CauseUnit};
use crate::stats::ratio;
use crate::table::{DiagnosisTable, FaultSite, SeriesTotals};
use crate::thresholds::MINOR_SHARE;

pub(super) fn measure_extent(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> CauseExtent {
    let [_, all] = cause.period.sum_steps(&table.requests(cause.culprit).by_step);
    let requests = match cause.kind {
        // Messages and requests that never came are not among those that were counted.
        CauseKind::Queue | CauseKind::Traffic => cause.requests,
        _ if all.count > 0.0 => cause.requests.min(all.count),
        _ => cause.requests,
    };
    let steps = bad_steps(table, cause).into_iter();
    CauseExtent {
        bad_minutes: steps.flat_map(|step| table.timeline.steps[step].clone()).collect(),
        requests,
        request_share: ratio(requests, all.count).min(1.0),
        endpoints: affected_endpoints(table, cause),
        upstream: upstream(table, cause.culprit),
    }
}

fn upstream(table: &DiagnosisTable<'_>, culprit: usize) -> Vec<Arc<str>> {
    let (mut reached, mut next) = (BTreeSet::new(), vec![culprit]);
    while let Some(service) = next.pop() {
        if reached.insert(service) {
            next.extend(&table.services[service].callers);
        }
    }
    reached.into_iter().map(|service| Arc::clone(&table.identity(service).name)).collect()
}

/// The steps that show a fair part of the fault's average effect.
fn bad_steps(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> Vec<usize> {
    let (timeline, period) = (&table.timeline, &cause.period);
    let steps = period.steps.clone();
    if let Some(backlog) = &cause.backlog {
        return steps.filter(|at| timeline.steps[*at].start < backlog.minutes.end).collect();
    }
    if matches!(cause.unit, CauseUnit::PerMinute | CauseUnit::Share) {
        return steps.collect();
    }
    let own = match table.sites.get(&cause.site).and_then(|of| of.get(&cause.operation)) {
        Some(cells) => timeline.by_step(cells),
        None => table.site_totals(cause.site),
    };
    let base = match cause.unit {
        CauseUnit::Ms => own.clone(),
        // Failed calls may have a name of their own, under which all fail.
        CauseUnit::Rate if period.sum_steps(&own)[0].failures().rate() < 1.0 => own.clone(),
        _ => table.site_totals(FaultSite::visits(cause.site.observer())),
    };
    let value = |own: SeriesTotals, base: SeriesTotals| match cause.unit {
        CauseUnit::Ms => ratio(own.ms, base.count),
        CauseUnit::Rate => ratio(own.errors, base.count),
        _ => ratio(own.count, base.count),
    };
    let [before, now] =
        [0, 1].map(|side| value(period.sum_steps(&own)[side], period.sum_steps(&base)[side]));
    // Outliers in the baseline may hide a fault from the mean.
    let limit = if now > before { before + MINOR_SHARE * (now - before) } else { 0.0 };
    steps.filter(|at| value(own[*at], base[*at]) > limit).collect()
}
