//! Decides which querier watches, and which tenants it evaluates when. A cluster without anything to
//! watch takes no lease, so its catalog stays at rest.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;

use clew_incident::{TenantWatcher, WatchSchedule};
use clew_model::TenantId;
use clew_rollup::{Minute, to_minute};
use clew_runtime::{ServiceError, StopToken};
use futures::future::{BoxFuture, Either, select};
use futures::stream::{FuturesUnordered, StreamExt};

use super::evaluation::TenantEvaluator;
use super::source::{TIMEOUT, WatcherReader};
use crate::ruler::Ruler;

const LEASE: &str = "incidents";
const LEASE_DURATION: Duration = Duration::from_secs(30);

/// How often the lease is asked for.
const LEASE_INTERVAL: Duration = Duration::from_secs(10);

/// How often the shards are asked for arrivals.
const ROUND_INTERVAL: Duration = Duration::from_secs(2);

/// So that a tenant that catches up on its history does not hold up the others.
const CONCURRENT_TENANTS: usize = 4;

/// The pause after a failure grows by this much with each.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);

/// The sums of all tenants get the process's memory divided by this, like the caches of rollups.
const MEMORY_SHARE: u64 = 32;

/// After this many failures in a row, a missing shard is no longer waited for.
const STRICT_ATTEMPTS: u32 = 3;

/// Minutes that cannot be judged are given up when they are this old.
const PENDING_MINUTES_MAX: u32 = 120;

/// After repeated timeouts, only so many of them are judged.
const CATCH_UP_MINUTES: u32 = 5;

/// If a tenant's live traffic ended earlier than this, the previous watcher had time to judge that.
const LIVE_AGE_MINUTES_MAX: u32 = 7;

/// Watches until `stop`, whenever this querier holds the lease.
pub(crate) async fn run(ruler: &Ruler, stop: &StopToken) {
    if !ruler.config.incidents.enabled {
        return;
    }
    let mut lease = ruler.coordinator.lease(LEASE, LEASE_DURATION, Duration::ZERO);
    let terms = async {
        loop {
            wait_for_work(ruler).await;
            while !matches!(lease.hold(0).await, Ok(Some(_))) {
                ruler.deps.clock.sleep(LEASE_INTERVAL).await;
            }
            let mut watcher = ClusterWatcher {
                ruler,
                tenants: BTreeMap::new(),
                running: FuturesUnordered::new(),
            };
            // Writes are compare-and-set, so it is safe to go on after the lease may have expired.
            select(Box::pin(watcher.run()), Box::pin(lease.keep())).await;
            watcher.tenants.clear();
            watcher.report();
        }
    };
    stop.run_until_stopped(Box::pin(terms)).await;
    ruler.deps.clock.timeout(ROUND_INTERVAL, lease.release(0)).await;
}

/// Returns when there are spans that no watcher has taken, or something to follow.
async fn wait_for_work(ruler: &Ruler) {
    let (clock, mut listed_at) = (&ruler.deps.clock, None);
    loop {
        clock.sleep(ROUND_INTERVAL).await;
        if ruler.coordinator.arrivals(false).await.values().any(WatchSchedule::is_worth_watching) {
            return;
        }
        if listed_at.is_none_or(|at| clock.monotonic() >= at + LEASE_DURATION) {
            listed_at = Some(clock.monotonic());
            if ruler.followed_tenants().await.is_ok_and(|tenants| !tenants.is_empty()) {
                return;
            }
            // If the watcher fails and the traffic stops, no arrivals will tell that there is work.
            if !live_tenants(ruler).await.is_empty() {
                return;
            }
        }
        ruler.metrics.watch.rounds.inc();
    }
}

/// The tenants that a watcher has lately been expecting spans from, each with the minutes in which
/// these arrived in real time.
async fn live_tenants(ruler: &Ruler) -> Vec<(TenantId, BTreeSet<Minute>)> {
    let arrivals = Box::pin(ruler.coordinator.live_arrivals()).await;
    let first = to_minute(ruler.deps.clock.now_unix().0).saturating_sub(LIVE_AGE_MINUTES_MAX);
    let watched = arrivals.into_iter().filter(|(_, spans)| {
        WatchSchedule::is_worth_watching(spans) && spans.range(first..).next().is_some()
    });
    watched.map(|(tenant, spans)| (tenant, spans.into_keys().collect())).collect()
}

#[derive(Default)]
struct WatchedTenant {
    schedule: WatchSchedule,
    /// The minutes with live traffic before this watcher took over.
    live_minutes: BTreeSet<Minute>,
    /// `None` before its first evaluation, and during one.
    evaluator: Option<TenantEvaluator>,
    bytes: usize,
    open_incidents: usize,
    /// Whether its spans have been arriving, so that their absence means something.
    expects_spans: bool,
    /// The minute from which it has to be judged, even if no spans arrive.
    due_at: Option<Minute>,
    pending: Option<PendingMinutes>,
}

/// Minutes that are due. Times are on the monotonic clock.
#[derive(Default)]
struct PendingMinutes {
    minutes: Range<Minute>,
    since: Duration,
    is_running: bool,
    failures: u32,
    retry_at: Duration,
}

impl PendingMinutes {
    fn record_failure(&mut self, reason: &str, now: Duration) {
        (self.is_running, self.failures) = (false, self.failures + 1);
        // Each attempt starts over, so one that takes too long would never catch up.
        if reason == TIMEOUT && self.failures > 1 {
            let Range { start, end } = &mut self.minutes;
            *start = end.saturating_sub(CATCH_UP_MINUTES).max(*start);
        }
        self.retry_at = now + (RETRY_PAUSE * self.failures).min(RETRY_PAUSE_MAX);
    }
}

type FinishedEvaluation = (TenantId, TenantEvaluator, Result<usize, ServiceError>);

struct ClusterWatcher<'a> {
    ruler: &'a Ruler,
    tenants: BTreeMap<TenantId, WatchedTenant>,
    running: FuturesUnordered<BoxFuture<'a, FinishedEvaluation>>,
}

impl ClusterWatcher<'_> {
    /// Returns when there is nothing left to watch.
    async fn run(&mut self) {
        let Ruler { coordinator, deps, metrics, .. } = self.ruler;
        let Ok(followed) = self.ruler.followed_tenants().await else { return };
        for tenant in followed {
            self.tenants.entry(tenant).or_default().due_at = Some(0);
        }
        for (tenant, minutes) in live_tenants(self.ruler).await {
            let watched = self.tenants.entry(tenant).or_default();
            (watched.due_at, watched.live_minutes) = (Some(0), minutes);
            // Otherwise it would count as idle at once, and be taken over again and again.
            watched.schedule.add_arrivals(&BTreeMap::new(), deps.clock.now_unix());
        }
        loop {
            let arrivals = self.evaluate_during(Box::pin(coordinator.arrivals(true))).await;
            self.plan(arrivals);
            self.report();
            metrics.watch.rounds.inc();
            if self.tenants.is_empty() {
                return;
            }
            self.evaluate_during(deps.clock.sleep(ROUND_INTERVAL)).await;
        }
    }

    fn plan(&mut self, arrivals: BTreeMap<TenantId, BTreeMap<Minute, u64>>) {
        let (now, since) = (self.ruler.deps.clock.now_unix(), self.ruler.deps.clock.monotonic());
        for (tenant, spans) in arrivals {
            self.tenants.entry(tenant).or_default().schedule.add_arrivals(&spans, now);
        }
        self.tenants.retain(
            |_, WatchedTenant { schedule, open_incidents, expects_spans, due_at, pending, .. }| {
                let is_due = due_at.is_some_and(|minute| minute <= to_minute(now.0));
                let needs_every_minute = *open_incidents > 0 || *expects_spans || is_due;
                if pending.as_ref().is_none_or(|pending| !pending.is_running)
                    && let Some(due) = schedule.take_due(now, needs_every_minute)
                {
                    let new =
                        PendingMinutes { minutes: due.clone(), since, ..PendingMinutes::default() };
                    let minutes = &mut pending.get_or_insert(new).minutes;
                    *minutes = minutes
                        .start
                        .min(due.start)
                        .max(due.end.saturating_sub(PENDING_MINUTES_MAX))
                        ..due.end;
                }
                let is_busy = pending.as_ref().is_some_and(|of| of.is_running || of.failures == 0);
                is_busy || needs_every_minute || due_at.is_some() || !schedule.is_idle(now)
            },
        );
    }

    /// Runs evaluations until `other` completes.
    async fn evaluate_during<T>(&mut self, other: impl Future<Output = T>) -> T {
        let mut other = pin!(other);
        loop {
            self.start_evaluations();
            match select(other.as_mut(), self.running.next()).await {
                Either::Left((output, _)) => return output,
                Either::Right((Some(finished), _)) => self.finish(finished),
                Either::Right((None, other)) => return other.await,
            }
        }
    }

    /// Starts with the tenants that have waited longest.
    fn start_evaluations(&mut self) {
        let (ruler, now, bytes_max) =
            (self.ruler, self.ruler.deps.clock.monotonic(), self.bytes_max());
        while self.running.len() < CONCURRENT_TENANTS {
            let waiting = self.tenants.iter_mut().filter_map(|(tenant, watched)| {
                let pending =
                    watched.pending.as_mut().filter(|of| !of.is_running && of.retry_at <= now)?;
                let live_minutes = &mut watched.live_minutes;
                Some((pending, tenant, &mut watched.evaluator, &watched.schedule, live_minutes))
            });
            let Some((pending, tenant, evaluator, schedule, live_minutes)) =
                waiting.min_by_key(|(of, ..)| of.since.max(of.retry_at))
            else {
                return;
            };
            let mut evaluator = evaluator.take().unwrap_or_else(|| {
                // The rest is for baselines and other tenants.
                let mut watcher =
                    TenantWatcher::new(schedule.spans_per_minute(), bytes_max / 4 * 3);
                watcher.inherit_live_minutes(std::mem::take(live_minutes));
                TenantEvaluator::new(watcher, ruler.deps.clock.now_unix())
            });
            pending.is_running = true;
            let (tenant, minutes) = (tenant.clone(), pending.minutes.clone());
            let allows_partial = pending.failures >= STRICT_ATTEMPTS;
            self.running.push(Box::pin(async move {
                let source =
                    WatcherReader { ruler, tenant: &tenant, allows_partial, sampling: None };
                let result = evaluator.evaluate(&source, minutes).await;
                (tenant, evaluator, result)
            }));
        }
    }

    fn finish(&mut self, (tenant, mut evaluator, result): FinishedEvaluation) {
        let (used, bytes_max) = (self.bytes(), self.bytes_max());
        let Some(watched) = self.tenants.get_mut(&tenant) else { return };
        let bytes = evaluator.watcher.bytes();
        if used - watched.bytes + bytes > bytes_max {
            evaluator.watcher.forget_sums();
            watched.bytes = 0;
        } else {
            watched.bytes = bytes;
        }
        watched.expects_spans = result.is_ok() && evaluator.watcher.expects_spans();
        if result.is_ok() {
            watched.due_at = evaluator.next_due();
        }
        watched.evaluator = Some(evaluator);
        let outcome = if result.is_ok() { "done" } else { "failed" };
        self.ruler.metrics.watch.evaluations.with_label_values(&[outcome]).inc();
        match result {
            Ok(open_incidents) => {
                (watched.open_incidents, watched.pending) = (open_incidents, None)
            }
            Err(error) => {
                let pending = watched.pending.get_or_insert_default();
                pending.record_failure(&error.reason, self.ruler.deps.clock.monotonic());
                match pending.failures > STRICT_ATTEMPTS {
                    true => {
                        tracing::warn!(%tenant, reason = error.message, "cannot watch for incidents")
                    }
                    false => {
                        tracing::debug!(%tenant, reason = error.message, "cannot watch for incidents")
                    }
                }
            }
        }
    }

    fn bytes(&self) -> usize {
        self.tenants.values().map(|tenant| tenant.bytes).sum()
    }

    fn bytes_max(&self) -> usize {
        usize::try_from(self.ruler.deps.memory / MEMORY_SHARE).unwrap_or(usize::MAX)
    }

    fn report(&self) {
        let (metrics, now) = (&self.ruler.metrics.watch, self.ruler.deps.clock.monotonic());
        let since = self.tenants.values().filter_map(|of| Some(of.pending.as_ref()?.since)).min();
        let open: usize = self.tenants.values().map(|tenant| tenant.open_incidents).sum();
        for (gauge, value) in [
            (&metrics.lag, since.map_or(0, |since| now.saturating_sub(since).as_secs() + 1)),
            (&metrics.memory, self.bytes() as u64),
            (&metrics.open_incidents, open as u64),
        ] {
            gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_timeouts_skip_minutes() {
        let after = |reasons: &[&str]| {
            let mut pending = PendingMinutes { minutes: 40..100, ..PendingMinutes::default() };
            reasons.iter().for_each(|reason| pending.record_failure(reason, Duration::ZERO));
            pending.minutes
        };
        assert_eq!(after(&[TIMEOUT]), 40..100);
        assert_eq!(after(&["partial"; 5]), 40..100);
        assert_eq!(after(&[TIMEOUT; 2]), 95..100);
    }
}
