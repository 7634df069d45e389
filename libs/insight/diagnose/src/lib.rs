//! Finds out why requests got slower or fail. `docs/design/diagnose.md` explains the design.
//!
//! A diagnosis is one pipeline: [`detect`] changes in [rollups](clew_rollup), [`attribute`] them,
//! [`rank`] the causes by their harm, find [`evidence`] in a sample of traces, and [`report`].
//! Detectors decide whether a change is real, and the [`account`] of the requests says where it is.
//! This crate reads nothing itself. [`find_suspects`] tells its caller what is worth reading.

mod account;
mod attribute;
pub mod changes;
mod detect;
mod diagnosis;
mod earlier_days;
pub mod encode;
pub mod errors;
mod evidence;
mod harm;
mod input;
pub mod operation_tree;
mod parallel;
mod rank;
mod report;
mod segments;
mod stats;
mod suspects;
mod table;
pub mod thresholds;
mod watch;

use clew_rollup::ServiceSet;
pub use detect::backlog::QueueBacklog;
pub use diagnosis::{
    AffectedRequests, Cause, CauseExtent, CauseKind, CauseUnit, Diagnosis, EndpointName,
    FailureRule, HarmLevel, RequestChange, RequestMetric, RequestMetricSeries, RequestOverview,
    Symptom, TrafficLoss, UserEffect, UserImpact,
};
pub use earlier_days::choose_earlier_days;
pub use evidence::{
    AttributeOwner, DistinguishingAttribute, EvidenceSample, SpanEvidence, SpanLocation,
    SpanObservation, add_evidence, candidate_query, note_shared_hosts, observe, suspect_query,
};
pub use harm::{HarmSortKey, UserHarm, delay_harm, lag_harm};
pub use input::{DiagnosisInput, DiagnosisQuery, LagHistory, QueueEdge, SegmentRollup};
pub use report::headline_of;
pub use report::requests::pattern_condition;
pub use segments::{COARSE_STEPS_MAX, TimeSegment};
pub use stats::is_significant_rise;
pub use suspects::{DiagnosisSuspects, LastingFailure, UndatedChange, find_suspects};
pub use table::requests::is_background;
pub use watch::{VisitsByMinute, count_visits, find_linked_queues, screen};

use crate::table::DiagnosisTable;

/// Runs all stages that need no spans. Failures and delays are only looked for in the visits and
/// calls of the `examined` services. The causes lack their [evidence](add_evidence).
pub fn diagnose(
    input: &DiagnosisInput,
    query: &DiagnosisQuery,
    examined: &ServiceSet,
) -> Diagnosis {
    let table = &DiagnosisTable::new(input, query);
    let mut candidates = detect::detect(table, input, |site| table.is_observed_by(site, examined));
    // A watcher leaves these out: it cannot tell from history whether an endpoint is usually idle.
    if input.now.is_some() && !table.timeline.window().steps.is_empty() {
        candidates.extend(detect::traffic::find_idle_endpoints(table, &candidates));
    }
    let (causes, left_out) = rank::rank(table, attribute::attribute(table, candidates));
    let mut diagnosis = report::report(table, input, &causes);
    diagnosis.overview.causes_left_out = left_out;
    diagnosis
}

#[cfg(test)]
mod tests;
