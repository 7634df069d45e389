//! Removes the changes that merely follow from others, or from the way in which time is measured.

use std::collections::BTreeSet;

use crate::change_point::FaultPeriod;
use crate::failures::FailureIncrease;
use crate::growth::to_f64;
use crate::slowdown::EdgeSlowdown;
use crate::sums::SeriesTotals;
use crate::table::{DiagnosisTable, ServiceEdge};
use crate::timeline::{DiagnosisTimeline, failure_share, split_totals};
use crate::volume::{TrafficIncrease, TrafficKind};

/// Only so many changes of each kind, the largest, are compared with each other.
const CHANGES_MAX: usize = 200;

/// The spans of a trace may still be arriving for this many minutes.
const ARRIVAL_MINUTES: usize = 2;

/// Retries that multiply the calls to a service by this factor are a storm.
const STORM_FACTOR: f64 = 2.0;

/// Up to this share of additional calls may fail without a fault of their own.
const REPEATED_FAILURES_MAX: f64 = 0.05;

/// All significant changes.
#[derive(Debug, Default)]
pub(crate) struct DetectedAnomalies {
    pub(crate) failures: Vec<FailureIncrease>,
    pub(crate) slowdowns: Vec<EdgeSlowdown>,
    pub(crate) traffic: Vec<TrafficIncrease>,
}

/// Whether `count` events can account for `affected` ones. Both are estimates.
fn accounts_for(count: f64, affected: f64) -> bool {
    count >= 1.0 && affected <= 1.3 * count + 2.0 * count.sqrt()
}

impl DetectedAnomalies {
    pub(crate) fn remove_consequences(
        &mut self,
        table: &DiagnosisTable<'_>,
        timeline: &DiagnosisTimeline,
    ) {
        let DetectedAnomalies { failures, slowdowns, traffic } = self;
        failures.sort_by(|a, b| b.affected.total_cmp(&a.affected));
        slowdowns.sort_by(|a, b| b.ms_per_request.total_cmp(&a.ms_per_request));
        traffic.sort_by(|a, b| b.ms_per_request.total_cmp(&a.ms_per_request));
        failures.truncate(CHANGES_MAX);
        slowdowns.truncate(CHANGES_MAX);
        traffic.truncate(CHANGES_MAX);
        let graph = CallGraph { table, timeline };

        slowdowns.retain(|slow| !graph.is_artifact(slow));
        let has_failures =
            |period: &FaultPeriod| failures.iter().any(|failing| failing.period.overlaps(period));
        // Each retry or fallback follows a failed call. A storm of retries is still reported, because
        // it names no other service.
        traffic.retain(|more| {
            let TrafficKind::Calls(ServiceEdge { service, caller: Some(caller), .. }, _) =
                more.what
            else {
                return true;
            };
            let failed = graph.failed_calls(caller, &more.period);
            let added_ms = more.ms_per_request * timeline.request_count(&more.period);
            let is_retry = has_failures(&more.period) && accounts_for(failed, more.affected);
            let is_storm = more.each.1 >= STORM_FACTOR * more.each.0
                && failures.iter().any(|failing| failing.edge.service == service);
            (!is_retry || is_storm)
                && (failed >= 1.0 || !graph.is_as_fast(caller, &more.period, added_ms))
        });
        // A request that makes many calls repeats their usual failures, and all that these lead to.
        for more in traffic.iter() {
            let TrafficKind::Calls(ServiceEdge { service, .. }, _) = more.what else { continue };
            let downstream = graph.downstream(service);
            failures.retain(|failing| {
                !downstream.contains(&failing.edge.service)
                    || !failing.period.overlaps(&more.period)
                    || failing.period.minutes.start + 1 < more.period.minutes.start
                    || failing.affected > REPEATED_FAILURES_MAX * more.affected
            });
        }
        let has_failures =
            |period: &FaultPeriod| failures.iter().any(|failing| failing.period.overlaps(period));
        // It takes time to fail, and to back off before a retry.
        let follows_failures = |slow: &EdgeSlowdown| {
            let own = timeline.totals(table.times_in(slow.edge.components.clone()));
            let mut failed = more_failures(&own, &slow.period);
            if slow.edge.caller.is_none() {
                failed += graph.failed_calls(slow.edge.service, &slow.period);
            }
            has_failures(&slow.period) && accounts_for(failed, slow.affected)
        };
        let (following, mut independent): (Vec<_>, Vec<_>) =
            std::mem::take(slowdowns).into_iter().partition(follows_failures);
        // A call that times out is not the fault of a service that waits for another.
        failures.retain(|failing| {
            let downstream = graph.downstream_of_slow_calls(failing);
            let explains = |slow: &EdgeSlowdown, is_reported: bool| {
                let ServiceEdge { service, caller, .. } = slow.edge;
                let is_same_service = service == failing.edge.service;
                downstream.contains(&caller.unwrap_or(service))
                    && !(is_same_service && is_reported)
                    && slow.period.overlaps(&failing.period)
                    && slow.affected >= failing.affected / 4.0
            };
            let is_elsewhere = |slow: &&EdgeSlowdown| {
                slow.edge.service != failing.edge.service
                    || graph.failed_calls(slow.edge.service, &slow.period) >= slow.affected / 2.0
            };
            !independent.iter().any(|slow| explains(slow, true))
                && !following.iter().filter(is_elsewhere).any(|slow| explains(slow, false))
        });
        // It takes time to make more calls, and to process their results.
        independent.retain(|slow| {
            !traffic.iter().any(|more| {
                matches!(&more.what, TrafficKind::Calls(edge, _) if edge.caller == Some(slow.edge.service))
                    && slow.edge.caller.is_none()
                    && more.period.overlaps(&slow.period)
                    && more.ms_per_request >= slow.ms_per_request / 2.0
            })
        });
        *slowdowns = independent;
    }
}

fn more_failures(totals: &[SeriesTotals], period: &FaultPeriod) -> f64 {
    let [before, now] = split_totals(totals, period).map(|totals| failure_share(&totals));
    now.excess_over(before).max(0.0)
}

/// Whole calls between services, as opposed to the components of their time.
struct CallGraph<'a> {
    table: &'a DiagnosisTable<'a>,
    timeline: &'a DiagnosisTimeline,
}

impl CallGraph<'_> {
    /// Number of additional failures among the calls that a service makes.
    fn failed_calls(&self, caller: u32, period: &FaultPeriod) -> f64 {
        let calls = self.timeline.stats(self.table).map(|stats| stats.calls_from(caller));
        more_failures(&Vec::from_iter(calls), period)
    }

    /// Whether time has only moved from one component to another.
    fn is_artifact(&self, slow: &EdgeSlowdown) -> bool {
        let EdgeSlowdown { edge, period, .. } = slow;
        if edge.caller.is_none() {
            // If a call has no client span, clock skew moves its time into the caller's own.
            let added_ms = slow.ms_per_request * self.timeline.request_count(period);
            return self.table.callees(edge.service).next().is_some()
                && self.failed_calls(edge.service, period) < 1.0
                && self.is_as_fast(edge.service, period, added_ms);
        }
        // Until the server's span arrives, the whole call counts as time in transit.
        let [answered, unanswered] = [true, false].map(|is_answered| {
            let calls = self.timeline.stats(self.table).map(|of| of.calls_on(edge, is_answered));
            split_totals(&Vec::from_iter(calls), period)
        });
        period.minutes.start + ARRIVAL_MINUTES >= self.timeline.len()
            && answered[0].count > unanswered[0].count
            && accounts_for(to_f64(unanswered[1].count), slow.affected)
    }

    /// Whether the visits of a service, including their calls, clearly did not take `added_ms`
    /// longer in all.
    fn is_as_fast(&self, service: u32, period: &FaultPeriod, added_ms: f64) -> bool {
        let served = self.timeline.stats(self.table).map(|stats| stats.served.get(&service));
        let served = Vec::from_iter(served.map(|totals| totals.copied().unwrap_or_default()));
        let [before, now] = split_totals(&served, period);
        let visits = split_totals(&self.timeline.totals(self.table.visits(service)), period)[1];
        let minutes =
            Vec::from_iter(served[..period.baseline_end].iter().filter(|of| of.count > 0));
        if minutes.len() < 2 || to_f64(now.count) < 0.9 * to_f64(visits.count) {
            return false;
        }
        let squares =
            |of: &&SeriesTotals| to_f64(of.count) * (of.mean_ms() - before.mean_ms()).powi(2);
        let variance = minutes.iter().map(squares).sum::<f64>() / to_f64(minutes.len() as u64 - 1);
        let count = to_f64(now.count);
        let error = (variance * count * (1.0 + count / to_f64(before.count))).sqrt();
        let grown = (now.mean_ms() - before.mean_ms()) * count;
        grown < added_ms / 3.0 && grown + 3.0 * error < added_ms
    }

    /// If failing calls also got slower: the called service and all that it depends on.
    fn downstream_of_slow_calls(&self, failing: &FailureIncrease) -> BTreeSet<u32> {
        let calls = self.table.call_totals(self.timeline, &failing.edge);
        let [before, now] = split_totals(&calls, &failing.period);
        let is_slower = before.count > 0 && now.mean_ms() > 1.1 * before.mean_ms();
        if is_slower { self.downstream(failing.edge.service) } else { BTreeSet::new() }
    }

    /// A service and all that it depends on.
    fn downstream(&self, service: u32) -> BTreeSet<u32> {
        let (mut reached, mut next) = (BTreeSet::new(), vec![service]);
        while let Some(service) = next.pop() {
            if reached.insert(service) {
                next.extend(self.table.callees(service));
            }
        }
        reached
    }
}
