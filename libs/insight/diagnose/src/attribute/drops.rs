//! Decides whether a drop in a service's traffic begins there, by what its callers did meanwhile.

use std::collections::BTreeMap;

use crate::detect::CauseCandidate;
use crate::detect::traffic::SystemActivity;
use crate::diagnosis::{CauseKind, TrafficLoss};
use crate::stats::{FaultPeriod, largest, poisson_deviance, ratio, score_needed, top};
use crate::table::{DiagnosisTable, FaultSite, SeriesTotals, StepStats};
use crate::thresholds::{BRIEF_STEPS, REMAINING_MAX, SIGNIFICANCE, TRACES_MIN};

/// Calls are new if they have multiplied by this.
const NEW_CALLS_GROWTH: f64 = 4.0;

/// A service is the main caller of another if its missing calls are this share of that one's visits.
const MAIN_CALLER_SHARE_MIN: f64 = 0.4;

/// The called service is as busy as ever if it has lost fewer visits than this per missing call.
const STILL_BUSY_LOSS_MAX: f64 = 0.4;

/// A service works without spans if this share of its calls succeeds without one.
const SPANLESS_SHARE_MIN: f64 = 0.25;

/// This share of the missing visits explains a drop. It is less than half because both are estimates.
const EXPLAINED_SHARE_MIN: f64 = 0.4;

/// Fewer calls without a span of their server may be late ones.
const SPANLESS_CALLS_MIN: f64 = 10.0;

/// Where the calls went that a service did not get.
#[derive(Debug, Default)]
struct MissingCalls {
    /// Those that were not made because the callers had less to do.
    idle: f64,
    /// Those that went to other services instead.
    redirected: f64,
    /// Those that succeeded, and have no span of any server.
    unmatched: f64,
    /// Those that failed, and were meant for the service.
    refused: f64,
    /// Additional failures in the callers, and in their other calls.
    other_failures: f64,
    by_caller: Vec<(usize, f64)>,
    /// Messages that were sent, but not consumed.
    by_queue: Vec<(usize, f64)>,
}

impl MissingCalls {
    /// The queues with messages that were not consumed, the fullest first, if together they `explain`
    /// a drop.
    fn waiting_queues(&self, explain: impl Fn(f64) -> bool) -> Vec<usize> {
        let mut sums = BTreeMap::<usize, f64>::new();
        self.by_queue.iter().for_each(|(queue, count)| *sums.entry(*queue).or_default() += count);
        let fullest = sums.values().copied().fold(0.0, f64::max);
        sums.retain(|_, count| *count >= fullest.min(TRACES_MIN));
        let count = if explain(sums.values().sum()) { sums.len() } else { 0 };
        top(sums, count).collect()
    }
}

/// Whether an address, such as `cart.shop:80`, refers to a service.
pub(super) fn mentions(text: &str, service: &str) -> bool {
    let (text, service) = (text.to_lowercase(), service.to_lowercase());
    text.match_indices(&service).any(|(at, _)| {
        let (before, after) = (text[..at].chars().next_back(), text[at + service.len()..].chars());
        !before.into_iter().chain(after.take(1)).any(char::is_alphanumeric)
    })
}

/// Compares the series around one service during a drop with its baseline.
struct DropComparison<'a> {
    table: &'a DiagnosisTable<'a>,
    service: usize,
    period: &'a FaultPeriod,
    scale: f64,
}

impl<'a> DropComparison<'a> {
    /// The count that the baseline predicts for the time of the drop, and the actual one.
    fn counts(&self, cells: impl IntoIterator<Item = &'a StepStats<'a>>) -> (f64, f64) {
        let [before, now] = self.period.totals(cells);
        (before.count * self.scale, now.count)
    }

    fn visits(&self, service: usize) -> (f64, f64) {
        self.counts(self.table.cells(FaultSite::visits(service)))
    }

    fn added_errors(&self, cells: impl IntoIterator<Item = &'a StepStats<'a>>) -> f64 {
        let [before, now] = self.period.totals(cells).map(SeriesTotals::unsuccessful);
        (now.errors - before.errors * self.scale).max(0.0)
    }

    fn missing_calls(&self) -> MissingCalls {
        let DropComparison { table, service, .. } = *self;
        // Calls also count if only the client has a span, and it names the service.
        let arrived = ratio(self.visits(service).1, self.counts(table.served(service)).1).min(1.0);
        let mut missing = MissingCalls::default();
        for &caller in table.services[service].callers.iter().filter(|at| **at != service) {
            let Some(calls) = table.calls(FaultSite::calls(caller, service)) else { continue };
            // A queue is as busy as its producers. Nothing tells how busy users are.
            let is_traced = table.is_traced(caller);
            let load =
                if is_traced { self.visits(caller) } else { self.counts(table.served(caller)) };
            let (usual, sent) = self.counts(&calls.served);
            let expected = if load.0 > 0.0 { usual * (load.1 / load.0).min(1.0) } else { usual };
            missing.idle += usual - expected;
            let lost = expected - sent * arrived;
            if lost > 0.0 && is_traced {
                missing.by_caller.push((caller, lost));
                missing.unmatched -= sent * arrived;
                self.add_other_calls(caller, &mut missing);
            } else if calls.is_messaging && load.1 > 0.0 {
                missing.by_queue.push((caller, lost));
            }
        }
        missing
    }

    /// Looks for the missing calls among the other calls of a caller.
    fn add_other_calls(&self, caller: usize, missing: &mut MissingCalls) {
        let DropComparison { table, service, .. } = *self;
        missing.other_failures += self.added_errors(table.cells(FaultSite::visits(caller)));
        for (&server, calls) in &table.services[caller].calls {
            let ((usual, now), failed) =
                (self.counts(&calls.served), self.added_errors(&calls.served));
            let is_other = server != service && table.is_traced(server);
            if !is_other && mentions(&table.identity(server).name, &table.identity(service).name) {
                missing.refused += failed;
            } else {
                missing.other_failures += failed;
            }
            let is_new = now > NEW_CALLS_GROWTH * usual;
            if is_new && is_other {
                missing.redirected += now - usual;
            } else if is_new && calls.is_messaging {
                // A message without a consumer's span counts as a call to its queue.
                missing.by_queue.push((server, now - usual));
            } else if is_new || server == service {
                missing.unmatched += now - failed;
            }
        }
    }

    /// Whether the services that it mainly calls are as busy as ever, although nobody else is seen to
    /// call them more.
    fn keeps_callees_busy(&self) -> bool {
        let DropComparison { table, service, .. } = *self;
        let calls = table.services[service].calls.iter();
        let callees = calls.filter(|(to, of)| table.is_traced(**to) && !of.is_messaging);
        let mut verdicts = callees.filter_map(|(&callee, calls)| {
            let ((usual, now), (usual_visits, visits)) =
                (self.counts(&calls.answered), self.visits(callee));
            let callers = table.services[callee].callers.iter().filter(|at| table.is_traced(**at));
            let edges = callers.filter_map(|at| table.calls(FaultSite::calls(*at, callee)));
            let (usual_calls, all_calls) = self.counts(edges.flat_map(|of| &of.answered));
            let missing = usual - now;
            (missing >= MAIN_CALLER_SHARE_MIN * usual_visits && missing > 0.0).then_some(
                usual_visits - visits < STILL_BUSY_LOSS_MAX * missing
                    && usual_calls - all_calls > REMAINING_MAX * missing,
            )
        });
        verdicts.next().is_some_and(|first| first && verdicts.all(|is_busy| is_busy))
    }

    /// The number of visits that are missing because whole requests are.
    fn missing_requests(&self) -> f64 {
        let classes = self.table.cells_by_class(FaultSite::visits(self.service)).into_iter();
        let missing = classes.map(|(class, visits)| {
            let [before, now] = self.table.class_requests(self.service, class, self.period);
            self.period.totals(&visits)[0].count * (self.scale - ratio(now.count, before.count))
        });
        missing.sum()
    }

    /// The minutes at the end of the data whose spans have usually not ended yet.
    fn unfinished_minutes(&self) -> f64 {
        let classes = self.table.classes.iter().filter(|class| class.service == self.service);
        let cells =
            classes.flat_map(|class| &class.requests).chain(self.table.served(self.service));
        (2.0 * self.period.totals(cells)[0].mean_ms() / 60_000.0).round()
    }
}

/// Adds the caller or the queue to a drop. Returns whether the drop begins here. If the query names
/// the service, its callers are not examined, so they explain nothing.
pub(super) fn locate(
    table: &DiagnosisTable<'_>,
    activity: &SystemActivity,
    drop: &mut CauseCandidate,
) -> bool {
    let (service, period) = (drop.culprit, &drop.period);
    let comparison = DropComparison { table, service, period, scale: activity.scale(period) };
    let (mut missing, (usual, now)) = (comparison.missing_calls(), comparison.visits(service));
    // A service that answers calls without spans also takes its messages without them.
    let served = comparison.counts(table.served(service)).1;
    if missing.unmatched >= f64::max(SPANLESS_CALLS_MIN, SPANLESS_SHARE_MIN * served) {
        missing.unmatched += missing.by_queue.drain(..).map(|(_, count)| count).sum::<f64>();
    }
    let expected = usual - missing.idle;
    // If its callers are nearly idle, a service may get no requests at all by chance.
    let [before, _] = period.totals(table.cells(drop.site));
    let score =
        poisson_deviance(now, expected) / 2.0 / before.design_effect() / before.mean_weight();
    let is_own =
        now < REMAINING_MAX * expected && score >= score_needed(table.services.len(), SIGNIFICANCE);
    let explains = |count: f64| count >= EXPLAINED_SHARE_MIN * (expected - now) && count > 0.0;
    let caller = largest(&missing.by_caller, |of| of.1).map(|of| of.0);
    let queues = missing.waiting_queues(explains);
    let queue = queues.first();
    let is_reporting = table.cells(drop.site).any(|cell| cell.step + 1 == period.steps.end);
    // Spans may merely be late, the more likely so the less the callers have noticed.
    let minutes_needed = match queue {
        _ if explains(missing.refused) => 0,
        Some(_) => BRIEF_STEPS,
        None if explains(missing.other_failures) || explains(missing.redirected) => return false,
        None if explains(missing.unmatched) => BRIEF_STEPS + 1,
        None if caller.is_some() || is_reporting => 1,
        None => BRIEF_STEPS,
    };
    let unfinished =
        if table.timeline.is_over(period) { 0.0 } else { comparison.unfinished_minutes() };
    let has_lasted = activity.complete_minutes(period) >= minutes_needed as f64 + unfinished;
    drop.impact = ratio(comparison.missing_requests(), usual - now);
    drop.site.caller = caller;
    drop.loss = match () {
        () if explains(missing.refused) => TrafficLoss::Refused,
        () if explains(missing.unmatched) && queue.is_none() => TrafficLoss::SpansMissing,
        () if table.services[service].callers.iter().any(|at| table.is_traced(*at)) => {
            TrafficLoss::NotCalled
        }
        () if comparison.keeps_callees_busy() => TrafficLoss::SpansMissing,
        () => TrafficLoss::Unexplained,
    };
    if queue.is_some() {
        // These messages have been waiting for minutes.
        (drop.kind, drop.harm) = (CauseKind::Queue, drop.affected);
    }
    drop.queues = queues;
    has_lasted && (is_own || table.is_named(service))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_words_mention_a_service() {
        assert!(mentions("cart.shop.svc:80", "cart") && mentions("shop.Cart/Get", "cart"));
        assert!(!mentions("carts", "cart") && !mentions("GET /load", "ad"));
    }
}
