//! Finds out why requests got slower or fail, from the [rollups](clew_rollup) of a time range.
//!
//! 1. Each latency component (the time in a service, or in transit between two) is compared with a
//!    baseline of earlier minutes, within the same request class. Whole spans are not compared,
//!    because a slow callee also makes all its callers slow.
//! 2. The [start and end of the fault](period) are searched around the window that the caller gave.
//! 3. Services are ranked by the evidence against them ([`blame`]). Besides slow components, the
//!    cause may be [more calls or more expensive requests](volume), or [failures].
//! 4. If a change is within [the usual variation between minutes](votes), or there is too little
//!    evidence, no service is blamed.
//!
//! The thresholds were tuned on recordings of two real systems with synthetic faults added.
//! `loadtest/diagnose/score.py` measures the accuracy.

mod affected;
mod blame;
pub mod changes;
mod completion;
mod component;
mod counts;
mod diagnosis;
pub mod errors;
mod evidence;
mod failures;
mod growth;
mod latency;
mod period;
mod queue_lag;
mod series_index;
mod signals;
mod slots;
mod summary;
mod sums;
mod table;
mod traffic_drop;
mod volume;
mod votes;

use std::ops::Range;

use clew_rollup::{FamilySet, Minute, Rollup, RollupSelection, SeriesFamily};

use crate::period::{ChangePointSearch, PeriodSplit};
use crate::table::{DiagnosisTable, PeriodStats};

pub use affected::{AffectedRequests, Figure, FigureSeries};
pub use completion::{RequestOverview, RollupCoverage};
pub use diagnosis::{Cause, CauseKind, CauseUnit, Diagnosis, RequestChange, Symptom};
pub use evidence::{AttributeOwner, DistinguishingAttribute, SpanEvidence, SpanLocation};
pub use queue_lag::{LagHistory, QueueEdge};

/// With less evidence, no service is blamed.
const EVIDENCE_MIN: f64 = 2.0;

/// The threshold if the baseline has only a few minutes.
const EVIDENCE_MIN_OF_FEW: f64 = 1.6;

/// Windows of up to this many minutes need this much evidence, because a single outlier minute is
/// common.
const EVIDENCE_MIN_OF_SHORT: (usize, f64) = (2, 5.0);

/// Number of baseline minutes needed to estimate the variation between minutes.
const MINUTES_ENOUGH: usize = 12;

/// With a shorter baseline, the number of requests needed in the baseline and in the window.
const REQUESTS_MIN: (u64, u64) = (100, 50);

/// What to diagnose.
#[derive(Debug, Clone, PartialEq)]
pub struct DiagnosisQuery {
    /// The approximate minutes of the fault.
    pub window: Range<Minute>,
    /// The minutes to compare with. Defaults to all minutes of the rollup before the window.
    pub baseline: Option<Range<Minute>>,
    /// What to explain. By default, whatever got worse.
    pub about: Option<Symptom>,
    /// The quantile by which request latency is reported.
    pub quantile: f64,
    /// If set, only calls to this service and everything downstream of it count.
    pub service: Option<String>,
}

/// The rollup data that a diagnosis needs. Histograms of calls are only needed if it is restricted
/// to one service.
pub fn rollup_selection(minutes: Range<Minute>, has_service: bool) -> RollupSelection {
    let families = FamilySet::ALL.without(SeriesFamily::Operations);
    let histograms = if has_service { families } else { families.without(SeriesFamily::Calls) };
    RollupSelection { minutes, step: 1, families, histograms, ..RollupSelection::ALL }
}

/// Diagnoses a fault from the rollup of its window and of the minutes before it.
pub fn diagnose(rollup: &Rollup, query: &DiagnosisQuery) -> Diagnosis {
    let mut table = DiagnosisTable::new(rollup, query.service.as_deref());
    let baseline = query.baseline.clone().unwrap_or(0..query.window.start);
    let has_enough = |range: &Range<Minute>, requests: u64| {
        table.minutes_in(range).iter().map(|(_, period)| period.all_requests().count).sum::<u64>()
            >= requests
    };
    table.has_few_minutes = table.minutes_in(&baseline).len() < MINUTES_ENOUGH
        && has_enough(&baseline, REQUESTS_MIN.0)
        && has_enough(&query.window, REQUESTS_MIN.1);
    let (base, window) = (table.minutes_in(&baseline), table.minutes_in(&query.window));
    let (start, is_base_fixed) = (query.window.start, query.baseline.is_some());
    let search = ChangePointSearch::new(base, window, start, is_base_fixed);
    let is_short = query.window.len() <= EVIDENCE_MIN_OF_SHORT.0;
    let needed = match table.has_few_minutes {
        _ if is_short => EVIDENCE_MIN_OF_SHORT.1,
        true => EVIDENCE_MIN_OF_FEW,
        false => EVIDENCE_MIN,
    };
    let diagnose_symptom = |about: Symptom| {
        let evaluate = |before: &PeriodStats, now: &PeriodStats| match about {
            Symptom::Latency | Symptom::Traffic => latency::evidence(&table, before, now),
            Symptom::Errors => diagnosis::failure_evidence(before, now),
        };
        let split = search.as_ref().and_then(|search| search.run(&evaluate));
        let PeriodSplit { before, now, range, .. } = split.unwrap_or_default();
        let (mut causes, explained) = match about {
            Symptom::Latency | Symptom::Traffic => latency::causes(&table, &before, &now, needed),
            Symptom::Errors => diagnosis::failure_causes(&table, &before, &now, needed),
        };
        causes.iter_mut().for_each(|cause| cause.minutes = range.0..range.1);
        let changed = RequestChange::new(&table, about, query.quantile, range, &before, &now);
        Diagnosis { changed, causes, explained, overview: RequestOverview::default() }
    };
    if let Some(about) = query.about {
        return diagnose_symptom(about);
    }
    // Usually failures have not risen, which the request counts alone show cheaply.
    let [base, window] = [base, window].map(|minutes| {
        Vec::from_iter(minutes.iter().map(|(minute, period)| (*minute, period.only_requests())))
    });
    let split = ChangePointSearch::new(&base, &window, start, is_base_fixed)
        .and_then(|search| search.run(&diagnosis::failure_evidence));
    if split.is_none_or(|split| split.evidence < needed) {
        return diagnose_symptom(Symptom::Latency);
    }
    // Callers of a failing service are often slow as well, so failures are the better lead.
    let failures = diagnose_symptom(Symptom::Errors);
    let latency = failures.causes.is_empty().then(|| diagnose_symptom(Symptom::Latency));
    latency.filter(|latency| !latency.causes.is_empty()).unwrap_or(failures)
}

#[cfg(test)]
mod tests;
