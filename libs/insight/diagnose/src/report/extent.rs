//! Measures how far a cause reaches: in time, in requests and in endpoints.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_rollup::OVERFLOW_NAME;

use super::affected::{affected_endpoints, endpoint_harm};
use crate::detect::CauseCandidate;
use crate::diagnosis::{CauseExtent, CauseKind, CauseUnit, HarmLevel};
use crate::stats::{median, ratio};
use crate::table::{DiagnosisTable, FaultSite, SeriesTotals, added_failures};
use crate::thresholds::{NOTICEABLE_MS, TRACES_MIN};

/// An operation is affected if its failure rate or its mean has grown by this factor.
const OPERATION_GROWTH_MIN: f64 = 1.5;

/// A step is bad if it has this share of the fault's average effect.
const BAD_STEP_SHARE_MIN: f64 = 0.25;

/// The median of so many steps is the present state of a fault. One outlier does not move it.
const LATEST_STEPS: usize = 3;

pub(super) fn measure_extent(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> CauseExtent {
    let [_, all] = cause.period.sum_steps(&table.requests(cause.culprit).by_step);
    let requests = match cause.kind {
        // Messages and requests that never came are not among those that were counted.
        CauseKind::Queue | CauseKind::Traffic => cause.requests,
        _ if all.count > 0.0 => cause.requests.min(all.count),
        _ => cause.requests,
    };
    let steps = bad_steps(table, cause);
    let latest = median(steps.iter().rev().take(LATEST_STEPS).map(|(_, strength)| *strength));
    let name = |service: usize| Arc::clone(&table.identity(service).name);
    CauseExtent {
        bad_minutes: steps.iter().flat_map(|(at, _)| table.timeline.steps[*at].clone()).collect(),
        downstream: table.downstream([cause.culprit]).into_iter().map(name).collect(),
        harm: HarmLevel {
            per_minute: latest * cause.harm
                / table.timeline.count_minutes(cause.period.steps.clone()),
            per_request: latest * cause.harm / all.count.max(requests).max(1.0),
            per_endpoint_request: (latest * endpoint_harm(table, cause)).min(1.0),
        },
        requests,
        request_share: ratio(requests, all.count).min(1.0),
        endpoints: affected_endpoints(table, cause),
        upstream: upstream(table, cause.culprit),
        has_endpoints: table.cells(cause.site).any(|cell| cell.class.is_some()),
        operations: affected_operations(table, cause),
    }
}

fn affected_operations(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> Vec<Arc<str>> {
    let only = |totals: [SeriesTotals; 2]| totals.map(|of| of.only(cause.outcome));
    let is_affected = |totals @ [before, now]: [SeriesTotals; 2]| match cause.unit {
        CauseUnit::Rate => {
            added_failures(totals) >= TRACES_MIN * now.mean_weight()
                && now.failures().rate() >= OPERATION_GROWTH_MIN * before.failures().rate()
        }
        CauseUnit::Ms => {
            before.samples.min(now.samples) >= TRACES_MIN
                && now.mean_ms() >= OPERATION_GROWTH_MIN * before.mean_ms() + NOTICEABLE_MS
        }
        _ => false,
    };
    let named = table.operations(cause.site).filter(|(name, _)| ***name != *OVERFLOW_NAME);
    let affected = named.filter(|(_, cells)| is_affected(only(cause.period.totals(*cells))));
    affected.map(|(name, _)| Arc::clone(name)).collect()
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

/// The steps that show a fair part of the fault's average effect, each with that part.
fn bad_steps(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> Vec<(usize, f64)> {
    let (timeline, period) = (&table.timeline, &cause.period);
    let steps = period.steps.clone();
    if let Some(backlog) = &cause.backlog {
        let late = steps.filter(|at| timeline.steps[*at].start < backlog.minutes.end);
        return late.map(|at| (at, 1.0)).collect();
    }
    if matches!(cause.unit, CauseUnit::PerMinute | CauseUnit::Share) {
        return steps.map(|at| (at, 1.0)).collect();
    }
    let own = match table.sites.get(&cause.site).and_then(|of| of.get(&cause.operation)) {
        Some(cells) => timeline.by_step(cells),
        None => table.site_totals(cause.site),
    };
    let own = Vec::from_iter(own.into_iter().map(|of| of.only(cause.outcome)));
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
    let limit = if now > before { before + BAD_STEP_SHARE_MIN * (now - before) } else { 0.0 };
    let strength = |value: f64| if now > before { (value - before) / (now - before) } else { 1.0 };
    let values = steps.map(|at| (at, value(own[at], base[at])));
    values.filter(|(_, value)| *value > limit).map(|(at, value)| (at, strength(value))).collect()
}
