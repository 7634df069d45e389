//! Recognises changes in the measurement, as opposed to the system.

use std::ops::Range;

use super::{accounts_for, failed_calls};
use crate::account::lacks_time;
use crate::detect::CauseCandidate;
use crate::diagnosis::CauseKind;
use crate::stats::{FaultPeriod, ratio};
use crate::table::{BadOutcome, DiagnosisTable, FaultSite, SeriesTotals, added_failures, added_ms};
use crate::thresholds::{BRIEF_STEPS, SHORT_WINDOW_STEPS};

/// A baseline was idle if it has less than this share of the present traffic.
const IDLE_SHARE_MAX: f64 = 0.25;

/// Calls had a dip if they were fewer by this factor just before they rose.
const DIP_DEPTH_MIN: f64 = 1.5;

/// They are only back if they exceed their first level by no more than this factor.
const RESTORED_GROWTH_MAX: f64 = 1.25;

/// Lost spans of servers explain slow calls if they are this share of them.
const LOST_ANSWERS_SHARE_MIN: f64 = 0.4;

/// Whole calls have not changed if they have less than this share of the added time or failures.
const WHOLE_CHANGE_SHARE_MAX: f64 = 0.4;

/// Nor do they fail more often than for this share of the slow ones.
const WHOLE_FAILURES_SHARE_MAX: f64 = 0.25;

/// A call without an answer hangs if its delay is this many times a usual call.
const HANG_GROWTH_MIN: f64 = 4.0;

/// The calls to a service show its whole visits unless these are more by this factor.
const UNSEEN_VISITS_FACTOR_MAX: f64 = 1.25;

pub(super) fn is_artifact(table: &DiagnosisTable<'_>, candidate: &CauseCandidate) -> bool {
    is_recounted(table, candidate)
        || candidate.is_slowdown() && was_idle(table, candidate)
        || match candidate.kind {
            CauseKind::OwnTime => has_only_moved(table, candidate),
            CauseKind::MoreCalls => {
                has_only_moved(table, candidate)
                    || awaits_consumers(table, candidate)
                    || is_starting_up(table, candidate)
                    || ends_dip(table, candidate)
            }
            CauseKind::Call => lacks_server_spans(table, candidate),
            CauseKind::Error => hides_server_failures(table, candidate),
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
        matches!(candidate.kind, CauseKind::MoreCalls | CauseKind::Mix | CauseKind::Traffic)
            || candidate.outcome == BadOutcome::Rejected;
    is_renamed || (is_a_count && old_steps <= SHORT_WINDOW_STEPS)
}

/// Whether traffic has only come back: the mean did not grow, and the baseline has just the few visits
/// or calls that got through an outage.
fn was_idle(table: &DiagnosisTable<'_>, slow: &CauseCandidate) -> bool {
    let CauseCandidate { site, ref period, each: (from_ms, to_ms), .. } = *slow;
    let [before, now] = period.totals(table.cells(site));
    let usual_per_step = ratio(before.count, period.baseline().count() as f64);
    to_ms <= from_ms
        && usual_per_step < IDLE_SHARE_MAX * ratio(now.count, period.steps.len() as f64)
}

/// While a system starts, its proxies and gateways answer without the services behind them.
fn is_starting_up(table: &DiagnosisTable<'_>, more_calls: &CauseCandidate) -> bool {
    table.timeline.begins_late && more_calls.period.baseline().count() <= SHORT_WINDOW_STEPS + 1
}

/// Whether calls are only back from a dip, at the level with which the baseline began.
fn ends_dip(table: &DiagnosisTable<'_>, more_calls: &CauseCandidate) -> bool {
    let CauseCandidate { site, ref period, .. } = *more_calls;
    let [calls, visits] =
        [site, FaultSite::visits(site.observer())].map(|of| table.site_totals(of));
    let per_visit = |steps: Range<usize>| {
        ratio(
            SeriesTotals::sum(&calls[steps.clone()]).count,
            SeriesTotals::sum(&visits[steps]).count,
        )
    };
    let (first, onset) = (table.timeline.baseline_start, period.steps.start);
    let length = onset.saturating_sub(first) / 3;
    let now = per_visit(period.steps.clone());
    // The step before the onset may have some of the additional calls.
    length >= BRIEF_STEPS
        && DIP_DEPTH_MIN * per_visit(onset - 1 - BRIEF_STEPS..onset - 1) <= now
        && RESTORED_GROWTH_MAX * per_visit(first..first + length) >= now
}

/// Whether a change begins as a fault ends, and is only one if that fault is taken for normal: the
/// calls that failing requests did not make are back.
pub(super) fn is_recovery(change: &FaultPeriod, fault: &FaultPeriod) -> bool {
    let during = change.baseline().filter(|step| fault.steps.contains(step)).count();
    fault.steps.end.abs_diff(change.steps.start) <= BRIEF_STEPS
        && fault.baseline().count() > BRIEF_STEPS
        && fault.baseline().filter(|step| change.is_baseline(*step)).count()
            < during.min(BRIEF_STEPS)
}

/// Without the server's span, the whole call counts as time on the way, although it is no longer.
fn lacks_server_spans(table: &DiagnosisTable<'_>, slow: &CauseCandidate) -> bool {
    let Some(calls) = table.calls(slow.site) else { return false };
    let [answered, unanswered] =
        [&calls.answered, &calls.unanswered].map(|of| slow.period.totals(of));
    let whole = slow.period.totals(calls.sent());
    // Messages on the same edge are never answered, so there only the loss of answers tells.
    let visits = slow.period.totals(table.cells(FaultSite::visits(slow.site.observer())));
    let lost = ratio(answered[0].count, visits[0].count) * visits[1].count - answered[1].count;
    let is_explained = accounts_for(lost, LOST_ANSWERS_SHARE_MIN * slow.affected);
    // Only the slowest of the calls without an answer may count as affected.
    let delay_ms = ratio(slow.added_ms, slow.affected.max(lost.min(unanswered[1].count)));
    (answered[0].count > unanswered[0].count || calls.is_messaging && is_explained)
        && accounts_for(unanswered[1].count, slow.affected)
        && (added_ms(whole) < WHOLE_CHANGE_SHARE_MAX * slow.added_ms
            && added_failures(whole) < WHOLE_FAILURES_SHARE_MAX * slow.affected
            || delay_ms < HANG_GROWTH_MIN * whole[0].mean_ms())
}

/// Without the server's span, its usual failures seem to begin on the way, although no more calls fail.
fn hides_server_failures(table: &DiagnosisTable<'_>, failing: &CauseCandidate) -> bool {
    table.calls(failing.site).is_some_and(|calls| {
        let [answered, unanswered] =
            [&calls.answered, &calls.unanswered].map(|of| failing.period.totals(of));
        let succeeded = unanswered[1].count - unanswered[1].unsuccessful().errors;
        answered[0].count > unanswered[0].count
            && succeeded > failing.affected
            && added_failures(failing.period.totals(calls.sent()))
                < WHOLE_CHANGE_SHARE_MAX * failing.affected
    })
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
    let [_, visits] = period.totals(table.cells(FaultSite::visits(service)));
    UNSEEN_VISITS_FACTOR_MAX * period.sum_steps(&served)[1].count >= visits.count
        && !table.services[service].calls.is_empty()
        && failed_calls(table, service, period) < 1.0
        && lacks_time(&served, period, candidate.added_ms)
}
