//! Recognises changes in the measurement, as opposed to the system.

use super::{accounts_for, failed_calls};
use crate::detect::CauseCandidate;
use crate::diagnosis::CauseKind;
use crate::stats::{length, ratio};
use crate::table::{DiagnosisTable, FaultSite, added_ms};
use crate::thresholds::{BRIEF_STEPS, CLEAR_SCORE, GROWTH_MIN, MINOR_SHARE, SHORT_WINDOW_STEPS};

pub(super) fn is_artifact(table: &DiagnosisTable<'_>, candidate: &CauseCandidate) -> bool {
    is_recounted(table, candidate)
        || match candidate.kind {
            CauseKind::OwnTime => has_only_moved(table, candidate),
            CauseKind::MoreCalls => {
                has_only_moved(table, candidate) || awaits_consumers(table, candidate)
            }
            CauseKind::Call => awaits_spans(table, candidate),
            _ => false,
        }
}

/// An upgrade renames peers and endpoints, and counts some calls differently.
fn is_recounted(table: &DiagnosisTable<'_>, candidate: &CauseCandidate) -> bool {
    let (Some(upgrade), period) = (table.upgrade, &candidate.period) else { return false };
    let is_new = |step: usize| table.timeline.steps[step].start > upgrade;
    if period.baseline().filter(|step| is_new(*step)).count() > BRIEF_STEPS {
        return false;
    }
    let has_cells = |is_wanted: &dyn Fn(usize) -> bool| {
        let calls = table.calls(candidate.site).into_iter().flat_map(|calls| &calls.served);
        table.cells(candidate.site).chain(calls).any(|cell| is_wanted(cell.step))
    };
    let is_renamed = !has_cells(&|step| period.is_baseline(step) && !is_new(step))
        || (is_new(table.timeline.len() - 1) && !has_cells(&is_new));
    let old_steps =
        (period.steps.start..table.timeline.len()).filter(|step| !is_new(*step)).count();
    let is_a_count =
        matches!(candidate.kind, CauseKind::MoreCalls | CauseKind::Mix | CauseKind::Traffic);
    is_renamed || (is_a_count && old_steps <= SHORT_WINDOW_STEPS)
}

/// Until the server's span arrives, the whole call counts as time in transit.
fn awaits_spans(table: &DiagnosisTable<'_>, slow: &CauseCandidate) -> bool {
    let Some(calls) = table.calls(slow.site) else { return false };
    let [answered, unanswered] =
        [&calls.answered, &calls.unanswered].map(|of| slow.period.totals(of));
    slow.period.steps.start + BRIEF_STEPS >= table.timeline.len()
        && answered[0].count > unanswered[0].count
        && accounts_for(unanswered[1].count, slow.affected)
}

/// Until the consumer's span arrives, a message counts as a call to its queue, and is missing from
/// the calls to the consumer.
fn awaits_consumers(table: &DiagnosisTable<'_>, more_calls: &CauseCandidate) -> bool {
    let CauseCandidate { site, ref period, affected, .. } = *more_calls;
    if table.is_traced(site.service) || !table.calls(site).is_some_and(|calls| calls.is_messaging) {
        return false;
    }
    let visits = period.totals(table.cells(FaultSite::visits(site.observer())));
    let calls = table.services[site.observer()].calls.iter();
    let delivered = calls.filter(|(to, calls)| calls.is_messaging && table.is_traced(**to));
    let missing = delivered.map(|(_, calls)| {
        let [before, now] = period.totals(calls.sent());
        (ratio(before.count, visits[0].count) * visits[1].count - now.count).max(0.0)
    });
    accounts_for(missing.sum(), affected)
}

/// Whether whole visits, including their calls, clearly did not take the added time. If a call has
/// no client span, clock skew moves its time into the caller's own. Calls may also replace others.
fn has_only_moved(table: &DiagnosisTable<'_>, candidate: &CauseCandidate) -> bool {
    let (service, period) = (candidate.site.observer(), &candidate.period);
    let served = table.timeline.by_step(table.served(service));
    let [before, now] = period.sum_steps(&served);
    let [_, visits] = period.totals(table.cells(FaultSite::visits(service)));
    let steps = Vec::from_iter(period.baseline().map(|at| served[at]).filter(|of| of.count > 0.0));
    if steps.len() <= BRIEF_STEPS
        || GROWTH_MIN * now.count < visits.count
        || table.services[service].calls.is_empty()
        || failed_calls(table, service, period) >= 1.0
    {
        return false;
    }
    let squares = steps.iter().map(|of| of.count * (of.mean_ms() - before.mean_ms()).powi(2));
    let variance = squares.sum::<f64>() / (length(&steps) - 1.0)
        * now.count
        * (1.0 + now.count / before.count);
    let grown = added_ms([before, now]);
    grown < MINOR_SHARE * candidate.added_ms
        && (candidate.added_ms - grown).powi(2) > 2.0 * CLEAR_SCORE * variance
}
