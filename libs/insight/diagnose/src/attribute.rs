//! The second stage: decides which changes are causes, and whose.

mod artifacts;
mod blame;
mod consequences;
mod drops;
mod outages;

use crate::detect::CauseCandidate;
use crate::detect::traffic::SystemActivity;
use crate::diagnosis::{CauseKind, Symptom, TrafficLoss};
use crate::stats::FaultPeriod;
use crate::table::{CallCells, DiagnosisTable, added_failures};

/// Two estimates of the same number may differ by this factor, apart from chance.
const ESTIMATE_BIAS_MAX: f64 = 1.25;

/// Only so many changes, the most harmful, are compared with each other.
const CANDIDATES_MAX: usize = 200;

pub(crate) fn attribute(
    table: &DiagnosisTable<'_>,
    mut candidates: Vec<CauseCandidate>,
) -> Vec<CauseCandidate> {
    let activity = SystemActivity::new(table);
    // Whoever asks about one symptom wants its cause, even if that follows from another. But lost
    // traffic would be blamed on the wrong service.
    let is_wanted = |of: &CauseCandidate| table.query.is_about(of.kind.symptom());
    let needs_all = table.query.is_about(Symptom::Traffic);
    candidates.retain_mut(|candidate| {
        !artifacts::is_artifact(table, candidate)
            && (candidate.kind != CauseKind::Traffic
                || candidate.loss == TrafficLoss::IdleEndpoint
                || drops::locate(table, &activity, candidate))
            && (needs_all || is_wanted(candidate))
    });
    candidates.sort_by(|a, b| b.harm.total_cmp(&a.harm));
    candidates.truncate(CANDIDATES_MAX);
    let faults = Vec::from_iter(candidates.iter().map(|of| of.period.clone()));
    candidates.retain(|of| !faults.iter().any(|fault| artifacts::is_recovery(&of.period, fault)));
    outages::mark_stopped(table, &mut candidates);
    consequences::remove_consequences(table, &mut candidates);
    candidates.retain(is_wanted);
    blame::group_by_culprit(table, candidates)
}

/// Whether `count` events can account for `affected` ones. Both are estimates, so this allows for a
/// bias and for two standard deviations.
fn accounts_for(count: f64, affected: f64) -> bool {
    count >= 1.0 && affected <= ESTIMATE_BIAS_MAX * count + 2.0 * count.sqrt()
}

/// Number of additional failures among the calls that a service makes.
fn failed_calls(table: &DiagnosisTable<'_>, caller: usize, period: &FaultPeriod) -> f64 {
    added_failures(period.totals(table.services[caller].calls.values().flat_map(CallCells::sent)))
}
