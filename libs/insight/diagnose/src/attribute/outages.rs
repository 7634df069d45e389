//! Finds the service that has stopped behind some failures. It sends no spans, so only its callers
//! show it: their calls fail or, once a proxy has dropped its routes, they fail without a call.

use crate::detect::CauseCandidate;
use crate::diagnosis::CauseKind;
use crate::stats::{largest, ratio};
use crate::table::{DiagnosisTable, FaultSite, SeriesTotals};
use crate::thresholds::{BRIEF_STEPS, CLEAR_SCORE, REMAINING_MAX};

/// Gives failures the service that has stopped behind them.
pub(super) fn mark_stopped(table: &DiagnosisTable<'_>, candidates: &mut [CauseCandidate]) {
    let mut unrouted = Vec::new();
    for failing in candidates.iter_mut().filter(|of| of.kind == CauseKind::Error) {
        failing.stopped = find_stopped(table, failing);
        if let Some(stopped) = failing.stopped.filter(|_| !failing.site.is_call) {
            unrouted
                .push((FaultSite::calls(failing.culprit, stopped), failing.period.steps.clone()));
        }
    }
    // Calls only fail until their proxy gives up, but the outage goes on.
    for (site, outage) in unrouted {
        for failing in
            candidates.iter_mut().filter(|of| (of.kind, of.site) == (CauseKind::Error, site))
        {
            let steps = &mut failing.period.steps;
            if steps.start < outage.end && outage.start < steps.end + BRIEF_STEPS {
                (steps.end, failing.stopped) = (steps.end.max(outage.end), Some(site.service));
            }
        }
    }
}

/// The service without visits that some failing calls are meant for, or that is the only one without
/// visits behind a failing proxy.
fn find_stopped(table: &DiagnosisTable<'_>, failing: &CauseCandidate) -> Option<usize> {
    let FaultSite { service, caller, is_call } = failing.site;
    let has_stopped = |server: &usize| has_stopped(table, failing, *server);
    if is_call {
        return caller.and(Some(service)).filter(has_stopped);
    }
    // Any other service may well fail before it makes its calls.
    let servers = || table.services[service].calls.keys().copied();
    let calls = servers().flat_map(|server| table.calls(FaultSite::calls(service, server)));
    let [calls, _] = failing.period.totals(calls.flat_map(|calls| calls.sent()));
    let [visits, _] = failing.period.totals(table.cells(failing.site));
    let is_proxy = calls.count <= visits.count + visits.count.sqrt()
        && table.services[service].callers.iter().all(|caller| !table.is_traced(*caller));
    let mut stopped = servers().filter(|server| is_proxy && has_stopped(server));
    stopped.next().filter(|_| stopped.next().is_none())
}

fn has_stopped(table: &DiagnosisTable<'_>, failing: &CauseCandidate, server: usize) -> bool {
    let (timeline, period, caller) = (&table.timeline, &failing.period, failing.site.observer());
    let Some(calls) = table.calls(FaultSite::calls(caller, server)) else { return false };
    if !table.is_traced(server) || calls.is_messaging {
        return false;
    }
    let visits = table.site_totals(FaultSite::visits(server));
    let steps = Vec::from_iter(period.steps.clone());
    let runs = steps.chunk_by(|a, b| (visits[*a].count > 0.0) == (visits[*b].count > 0.0));
    let silent = runs.filter(|run| visits[run[0]].count == 0.0).filter(|run| {
        // In the last step alone, its spans may still be on their way.
        run[0] + 1 < timeline.len()
            && (timeline.is_over(period) || run.contains(&(period.steps.end - 1)))
    });
    let Some(silent) = largest(silent, |run| run.len() as f64) else { return false };
    let during = |totals: &[SeriesTotals]| SeriesTotals::sum(silent.iter().map(|at| &totals[*at]));
    let (own, sent) =
        (table.site_totals(FaultSite::visits(caller)), timeline.by_step(calls.sent()));
    let per_visit = ratio(period.sum_steps(&sent)[0].count, period.sum_steps(&own)[0].count);
    let expected = per_visit.min(1.0) * during(&own).count;
    let failed = during(&own).unsuccessful().errors + during(&sent).unsuccessful().errors;
    // Visits that take minutes have not ended yet.
    let last = timeline.by_step(table.served(server))[silent[0].saturating_sub(1)];
    let is_waiting = 2.0 * last.mean_ms() > 60_000.0 * timeline.count_minutes(silent.to_vec());
    expected >= CLEAR_SCORE * during(&own).mean_weight()
        && failed >= REMAINING_MAX * expected
        && !is_waiting
}
