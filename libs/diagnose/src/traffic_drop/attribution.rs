//! Decides whether a drop in a service's traffic begins there, or follows from something else.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_rollup::{ConnectionType, RollupSeries, without_ids};

use super::{REMAINING_MAX, TrafficDrop};
use crate::counts::poisson_deviance;
use crate::diagnosis::{Cause, CauseKind, CauseUnit, Symptom};
use crate::growth::to_f64;
use crate::series_index::SeriesIndex;
use crate::sums::SeriesTotals;

/// Something explains a drop if it accounts for this share of the missing requests.
const EXPLAINED_SHARE: f64 = 0.4;

/// The minimum deviance of the part of a drop that the traffic of callers does not explain.
const DEVIANCE_MIN: f64 = 20.0;

/// A kind of call is new if it has become this many times as frequent.
const NEW_CALL_GROWTH: f64 = 5.0;

/// The complete minutes for which an ongoing drop must last if spans may merely be late: if nothing
/// tells, and if callers report calls that succeeded.
const LATE_MINUTES: (usize, usize) = (2, 3);

/// Onsets that differ by at most this many minutes may be the same.
const ONSET_MARGIN_MINUTES: u32 = 2;

const NANOS_PER_MINUTE: f64 = 6e10;

/// What the callers of a service did during its drop.
#[derive(Debug, Default)]
struct CallerActivity<'a> {
    /// The calls that the service would have got at the callers' current traffic.
    expected: f64,
    /// The same at their usual traffic.
    usual: f64,
    /// Calls that went to other services instead.
    redirected: f64,
    /// Calls that succeeded, and have no span of any server.
    unmatched: f64,
    /// Calls that failed, and were meant for the service.
    refused: f64,
    /// Additional failures in the callers, and in their other calls.
    other_failures: f64,
    /// The caller with most of the missing calls, and their number.
    main: Option<(&'a str, f64)>,
    /// The queue with most messages that were not consumed, and their number.
    queue: Option<(&'a str, f64)>,
}

fn keep_larger<'a>(largest: &mut Option<(&'a str, f64)>, name: &'a str, amount: f64) {
    if amount > largest.map_or(0.0, |(_, amount)| amount) {
        *largest = Some((name, amount));
    }
}

/// Whether an address or the name of a span, such as `cart.shop:80`, refers to a service.
fn mentions(text: &str, service: &str) -> bool {
    let (text, service) = (text.to_lowercase(), service.to_lowercase());
    text.match_indices(&service).any(|(at, _)| {
        let (before, after) = (text[..at].chars().next_back(), text[at + service.len()..].chars());
        !before.into_iter().chain(after.take(1)).any(char::is_alphanumeric)
    })
}

/// Compares the series around one service during a drop with its baseline.
struct DropComparison<'a> {
    index: &'a SeriesIndex<'a>,
    service: &'a str,
    drop: &'a TrafficDrop,
}

impl<'a> DropComparison<'a> {
    /// The amount that the baseline predicts for the time of the drop, and the actual one.
    fn compare(&self, series: &[usize], amount: fn(SeriesTotals) -> u64) -> (f64, f64) {
        let TrafficDrop { minutes, baseline, exposure, .. } = self.drop;
        let [before, now] =
            [baseline, minutes].map(|period| to_f64(amount(self.index.totals(series, period))));
        (before * exposure.1 / exposure.0, now)
    }

    fn counts(&self, series: &[usize]) -> (f64, f64) {
        self.compare(series, |totals| totals.count)
    }

    fn added_errors(&self, series: &[usize]) -> f64 {
        let (usual, now) = self.compare(series, |totals| totals.errors);
        (now - usual).max(0.0)
    }

    fn is_messaging(&self, call: usize) -> bool {
        let series = &self.index.series[call];
        matches!(series, RollupSeries::Call { connection: ConnectionType::Messaging, .. })
    }

    fn callers(&self) -> CallerActivity<'a> {
        let index = self.index;
        let mut by_caller = BTreeMap::<&str, Vec<usize>>::new();
        for call in &index.service(self.service).incoming_calls {
            by_caller.entry(index.endpoints(*call).0).or_default().push(*call);
        }
        by_caller.remove(self.service);
        // Calls also count if only the client has a span, and it names the service.
        let own = index.service(self.service);
        let (visits, calls) = (self.counts(&own.visits).1, self.counts(&own.incoming_calls).1);
        let arrived = (visits / calls.max(1.0)).min(1.0);
        let mut activity = CallerActivity::default();
        for (name, calls) in by_caller {
            let (caller, is_traced) = (index.service(name), index.is_traced(name));
            // A queue is as busy as its producers. Nothing tells how busy users are.
            let load = self.counts(if is_traced { &caller.visits } else { &caller.incoming_calls });
            let (usual, sent) = self.counts(&calls);
            let served = sent * arrived;
            let expected = if load.0 > 0.0 { usual * (load.1 / load.0).min(1.0) } else { usual };
            activity.usual += usual;
            activity.expected += expected;
            if expected <= served {
                continue;
            }
            if is_traced {
                keep_larger(&mut activity.main, name, expected - served);
                self.add_other_calls(name, &mut activity);
                activity.unmatched -= served;
            }
            if calls.iter().any(|call| self.is_messaging(*call)) {
                self.add_unconsumed(name, served, usual, &mut activity);
            }
        }
        activity
    }

    /// Looks for the missing calls among the other calls of a caller.
    fn add_other_calls(&self, caller: &str, activity: &mut CallerActivity<'a>) {
        let series = self.index.service(caller);
        activity.other_failures += self.added_errors(&series.visits);
        let mut groups = BTreeMap::<(&str, String), Vec<usize>>::new();
        for at in &series.outgoing_gaps {
            if let RollupSeries::Gap { server, operation, .. } = &self.index.series[*at] {
                groups.entry((&server.name, without_ids(operation).into())).or_default().push(*at);
            }
        }
        for ((server, operation), gaps) in groups {
            let ((usual, now), failed) = (self.counts(&gaps), self.added_errors(&gaps));
            let is_other = server != self.service && self.index.is_traced(server);
            let is_new = now > NEW_CALL_GROWTH * usual;
            if !is_other && (mentions(server, self.service) || mentions(&operation, self.service)) {
                activity.refused += failed;
            } else {
                activity.other_failures += failed;
            }
            match (is_new, is_other) {
                (true, true) => activity.redirected += now - usual,
                (true, false) => activity.unmatched += now - failed,
                (false, _) if server == self.service => activity.unmatched += now - failed,
                (false, _) => {}
            }
        }
        // Failures further down reach the caller through its calls.
        let others = series.outgoing_calls.iter().filter(|call| {
            let server = self.index.endpoints(**call).1;
            server != self.service && self.index.is_traced(server)
        });
        activity.other_failures += self.added_errors(&Vec::from_iter(others.copied()));
    }

    /// Finds the queue in which messages pile up. `source` is that queue, or their producer.
    fn add_unconsumed(
        &self,
        source: &'a str,
        served: f64,
        usual: f64,
        activity: &mut CallerActivity<'a>,
    ) {
        let series = self.index.service(source);
        if !self.index.is_traced(source) {
            let (usually_sent, sent) = self.counts(&series.incoming_calls);
            let unconsumed = usual * (sent / usually_sent.max(f64::MIN_POSITIVE)).min(1.0) - served;
            return keep_larger(&mut activity.queue, source, unconsumed);
        }
        // A message without a consumer's span counts as a call to its queue.
        for call in series.outgoing_calls.iter().filter(|call| self.is_messaging(**call)) {
            let (usual, now) = self.counts(&[*call]);
            if now > NEW_CALL_GROWTH * usual {
                keep_larger(&mut activity.queue, self.index.endpoints(*call).1, now - usual);
            }
        }
    }

    /// Whether the service is visited as often as ever by the kinds of request that still arrive.
    fn follows_requests(&self) -> bool {
        let visits = &self.index.service(self.service).visits;
        let mut by_class = BTreeMap::<_, Vec<usize>>::new();
        for at in visits {
            if let RollupSeries::Own { class, .. } = &self.index.series[*at] {
                by_class.entry(class).or_default().push(*at);
            }
        }
        let expected = by_class.into_iter().map(|(class, visits)| {
            let mut requests = self.index.service(&class.service).requests.iter();
            let request = requests.find(
                |at| matches!(&self.index.series[**at], RollupSeries::Request(of) if of == class),
            );
            let (usual, now) = self.counts(request.map_or(&[][..], std::slice::from_ref));
            self.counts(&visits).0 * if usual > 0.0 { now / usual } else { 1.0 }
        });
        self.counts(visits).1 >= REMAINING_MAX * expected.sum::<f64>()
    }

    /// The minutes at the end of the data whose spans have usually not ended yet.
    fn unfinished_minutes(&self) -> f64 {
        let series = self.index.service(self.service);
        let means = [&series.requests, &series.incoming_calls].map(|series| {
            let totals = self.index.totals(series, &self.drop.baseline);
            to_f64(totals.nanos) / to_f64(totals.count.max(1))
        });
        (2.0 * means[0].max(means[1]) / NANOS_PER_MINUTE).round()
    }

    /// The operation that lost most requests.
    fn operation(&self) -> Arc<str> {
        let mut lost = BTreeMap::<Arc<str>, f64>::new();
        for at in &self.index.service(self.service).visits {
            if let RollupSeries::Own { operation, .. } = &self.index.series[*at] {
                let (usual, now) = self.counts(&[*at]);
                *lost.entry(without_ids(operation).into()).or_default() += usual - now;
            }
        }
        lost.into_iter().max_by(|a, b| a.1.total_cmp(&b.1)).map(|of| of.0).unwrap_or_default()
    }
}

/// The cause for a drop, unless it follows from something else. If the query selects the service,
/// its callers are not examined, so they explain nothing.
pub(super) fn attribute_drop(
    index: &SeriesIndex<'_>,
    service: &str,
    drop: &TrafficDrop,
    is_selected: bool,
    others: &[Cause],
) -> Option<Cause> {
    let comparison = DropComparison { index, service, drop };
    let callers = comparison.callers();
    let (usual, now) = comparison.counts(&index.service(service).visits);
    // Requests that begin in the service and do not come from users have no caller.
    let expected = callers.expected + (usual - callers.usual).max(0.0);
    // If its callers are nearly idle, a service may get no requests at all by chance.
    let unexplained = (poisson_deviance(now, expected) / poisson_deviance(now, usual)).min(1.0);
    let is_own = now < REMAINING_MAX * expected && unexplained * drop.deviance >= DEVIANCE_MIN;
    if !is_selected && !is_own {
        return None;
    }
    let explains = |count: f64| count >= EXPLAINED_SHARE * (expected - now) && count > 0.0;
    let is_refused = explains(callers.refused);
    let queue = callers.queue.filter(|(_, unconsumed)| explains(*unconsumed));
    let is_elsewhere = explains(callers.other_failures) || explains(callers.redirected);
    if is_elsewhere && !is_refused && queue.is_none() {
        return None;
    }
    let last_minute = drop.minutes.end - 1..drop.minutes.end;
    let is_reporting = index.totals(&index.service(service).visits, &last_minute).count > 0;
    let minutes_needed = match callers.main {
        _ if is_refused => 0,
        _ if queue.is_some() => LATE_MINUTES.0,
        _ if explains(callers.unmatched) => LATE_MINUTES.1,
        Some(_) => 1,
        None if is_reporting => 1,
        None => LATE_MINUTES.0,
    };
    let late = if drop.is_ongoing { comparison.unfinished_minutes() } else { 0.0 };
    if to_f64(drop.complete_minutes as u64) < to_f64(minutes_needed as u64) + late {
        return None;
    }
    // A request that fails early does not make its later calls, however far down they are.
    let is_cut_off = |of: &Cause| {
        let failing = if of.caller.is_empty() { &of.service } else { &of.caller };
        of.kind == CauseKind::Error
            && *of.service != *service
            && of.each.1 - of.each.0 >= EXPLAINED_SHARE * (1.0 - REMAINING_MAX)
            && of.minutes.start.abs_diff(drop.minutes.start) <= ONSET_MARGIN_MINUTES
            && index.downstream_of(failing).contains(service)
    };
    if !is_selected && !is_refused && queue.is_none() && others.iter().any(is_cut_off) {
        return None;
    }
    // Users who wait for slow or failed requests send fewer, and a shifted mix has its own cause.
    let is_concurrent =
        |of: &&Cause| of.minutes.start < drop.minutes.end && drop.minutes.start < of.minutes.end;
    let has_vanished = drop.rates.1 == 0.0;
    let mut concurrent = others.iter().filter(is_concurrent).peekable();
    if concurrent.peek().is_some() && !has_vanished && queue.is_none() && !is_refused {
        let downstream = index.downstream_of(callers.main.map_or(service, |(caller, _)| caller));
        let is_related = |of: &Cause| match of.about() {
            Symptom::Traffic => false,
            _ => downstream.contains(&*of.service),
        };
        if concurrent.any(is_related) && comparison.follows_requests() {
            return None;
        }
    }
    let kind = if queue.is_some() { CauseKind::Queue } else { CauseKind::Traffic };
    Some(Cause {
        operation: comparison.operation(),
        caller: callers.main.map(|(caller, _)| caller.into()).unwrap_or_default(),
        queue: queue.map(|(queue, _)| queue.into()).unwrap_or_default(),
        minutes: drop.minutes.clone(),
        each: drop.rates,
        unit: CauseUnit::PerMinute,
        evidence: drop.deviance.sqrt(),
        ..Cause::new(kind, service.into())
    })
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
