//! Finds out why requests got slower or fail, from the [rollups](clew_rollup) of a time range.
//!
//! 1. The time of requests is broken down into components: the time in a service, or in transit
//!    between two. Whole spans are not compared, because a slow callee makes all its callers slow.
//! 2. Each is searched for a [change point](change_point) in its [durations](slowdown), its
//!    [failures] and its [number of calls](volume). So every fault has its own onset.
//! 3. Changes that merely [follow from others](consequences) are removed, and the rest become
//!    [causes], the largest first.
//!
//! A few minutes do not show how much durations usually vary. Services are then ranked by the
//! evidence from all their components together ([`latency`]), with thresholds that were tuned on
//! recordings of two real systems. `loadtest/diagnose/` measures the accuracy.

mod affected;
mod blame;
mod causes;
mod change_point;
pub mod changes;
mod completion;
mod component;
mod consequences;
mod counts;
mod diagnosis;
pub mod errors;
mod evidence;
mod failure_suspect;
mod failures;
mod growth;
mod latency;
mod period;
mod queue_lag;
mod series_index;
mod signals;
mod slots;
mod slowdown;
mod summary;
mod sums;
mod table;
mod timeline;
mod traffic_drop;
mod volume;
mod votes;

use std::ops::Range;

use clew_rollup::{FamilySet, Minute, Rollup, RollupSelection, SeriesFamily};

use crate::causes::{CauseCandidate, SymptomCauses};
use crate::change_point::{FaultPeriod, score_needed};
use crate::consequences::DetectedAnomalies;
use crate::table::DiagnosisTable;
use crate::timeline::{DiagnosisTimeline, failure_share};

pub use affected::{AffectedRequests, RequestMetric, RequestMetricSeries};
pub use completion::{RequestOverview, RollupCoverage};
pub use diagnosis::{Cause, CauseKind, CauseUnit, Diagnosis, RequestChange, Symptom};
pub use evidence::{
    AttributeOwner, DistinguishingAttribute, EvidenceSample, SpanEvidence, SpanLocation,
    SpanObservation, add_evidence, candidate_query, observe, suspect_query,
};
pub use failure_suspect::FailureSuspect;
pub use queue_lag::{LagHistory, QueueEdge};

/// The probability that chance alone makes the failures of all requests look like a change.
const FAILURES_SIGNIFICANCE: f64 = 0.001;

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
    diagnose_with_suspects(rollup, query).0
}

/// Also returns the rises in failures that only spans can [confirm](Diagnosis::confirm).
pub fn diagnose_with_suspects(
    rollup: &Rollup,
    query: &DiagnosisQuery,
) -> (Diagnosis, Vec<FailureSuspect>) {
    let mut table = DiagnosisTable::new(rollup, query.service.as_deref());
    let timeline = DiagnosisTimeline::new(&table, query);
    if timeline.is_short() {
        table.add_votes();
    }
    let (table, timeline) = (&table, &timeline);
    let ([first, second], suspects) = find_causes(table, timeline, query);
    let (about, period) = match first.findings.first() {
        Some(CauseCandidate { cause, period, .. }) => (cause.about(), period.clone()),
        None => unexplained_change(timeline, query.about),
    };
    let with_minutes = |CauseCandidate { cause, period, .. }| Cause {
        minutes: timeline.minutes_of(&period),
        ..cause
    };
    let diagnosis = Diagnosis {
        changed: RequestChange::new(table, timeline, about, query.quantile, &period),
        causes: first.findings.into_iter().chain(second.findings).map(with_minutes).collect(),
        explained: first.explained,
        overview: RequestOverview::default(),
    };
    (diagnosis, suspects)
}

/// The causes of both symptoms, the better lead first.
fn find_causes(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    query: &DiagnosisQuery,
) -> ([SymptomCauses; 2], Vec<FailureSuspect>) {
    let (mut found, mut suspects) = (DetectedAnomalies::default(), Vec::new());
    if timeline.window_start == timeline.len() {
        return Default::default();
    }
    let is_wanted = |symptom: Symptom| query.about.is_none_or(|about| about == symptom);
    if is_wanted(Symptom::Errors) {
        (found.failures, suspects) = failures::find_failures(table, timeline);
    }
    let mut slow = Vec::new();
    if is_wanted(Symptom::Latency) {
        // What follows from failures can only be told edge by edge.
        if timeline.is_short() && found.failures.is_empty() {
            slow = latency::compare_few_minutes(table, timeline, query.window.len());
        } else {
            found.slowdowns = slowdown::find_slowdowns(table, timeline);
        }
        found.traffic = volume::find_traffic_increases(table, timeline);
    }
    found.remove_consequences(table, timeline);
    slow.extend(causes::slow_services(table, &found.slowdowns));
    let latency = causes::latency_causes(table, timeline, slow, &found.traffic);
    let errors = causes::failure_causes(table, timeline, &found.failures);
    let is_latency_first = match (errors.findings.first(), latency.findings.first()) {
        (Some(failing), Some(slow)) => {
            let is_lead = failing.cause.service == slow.cause.service
                && match slow.cause.kind {
                    // If the retries succeed, users only notice that they take time.
                    CauseKind::MoreCalls => unexplained_change(timeline, None).0 != Symptom::Errors,
                    // Calls time out because the service is slow.
                    _ => !failing.cause.caller.is_empty(),
                };
            is_lead || timeline.is_over(&failing.period) && !timeline.is_over(&slow.period)
        }
        (failing, _) => failing.is_none(),
    };
    (if is_latency_first { [latency, errors] } else { [errors, latency] }, suspects)
}

/// What to report if there is no cause.
fn unexplained_change(
    timeline: &DiagnosisTimeline,
    about: Option<Symptom>,
) -> (Symptom, FaultPeriod) {
    let failures = Vec::from_iter(timeline.requests().iter().map(failure_share));
    let risen = timeline.search(score_needed(1, FAILURES_SIGNIFICANCE)).run(&failures, |_| 1.0);
    match (about, risen) {
        (None | Some(Symptom::Errors), Some(risen)) => (Symptom::Errors, risen.period),
        _ => (about.unwrap_or(Symptom::Latency), timeline.default_period()),
    }
}

#[cfg(test)]
mod tests;
