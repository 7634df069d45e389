//! Sends the metrics of the Prometheus API to a receiver by remote write. For each tenant, one
//! querier at a time does this.
//!
//! A receiver expects counters that never decrease, one sample per minute, a single sender for each
//! series, and no changes to samples that it already has. So:
//!
//! - The sender holds the tenant's lease in the catalog. Each renewal records the last minute that
//!   the receiver has confirmed, and the next holder continues from there. If two believe that they
//!   hold the lease, the receiver rejects the second copy of a minute. A request has a single minute,
//!   so nothing else is rejected with it.
//! - Rollups are the queue, and there is no write-ahead log of samples. If a minute stays partial,
//!   it is sent as it is, and the missing spans later count like late ones.
//! - Requests are repeated, except after a 4xx other than 429, which the specification forbids.
//! - Counters are only in memory. A new sender starts each series with a zero, one millisecond after
//!   the last confirmed sample. Without it, `rate` would not notice the restart if the new value is
//!   higher than the old one.
//!
//! Counters in the catalog would send megabytes per minute through the log of the metastore. Counters
//! that are computed from all rollups would decrease with retention and deletions, and receivers
//! would take that for a restart and count everything again.

mod batch;
mod counters;
mod exemplars;
mod message;
mod outbox;
mod receiver;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use clew_coordinator::TaskLease;
use clew_model::TenantId;
use clew_model::time::MINUTE_SECONDS;
use clew_rollup::Minute;
use clew_runtime::{Backoff, ServiceError, StopToken};
use futures::future::join_all;
use parking_lot::Mutex;

use self::batch::WriteBatch;
use self::receiver::{RemoteWriteClient, WriteOutcome};
use self::source::MetricsSource;
use crate::ruler::Ruler;

/// A querier that does not renew its lease for this long loses it.
const LEASE_DURATION: Duration = Duration::from_secs(45);

/// How often a querier renews its lease.
const RENEW_INTERVAL: Duration = Duration::from_secs(15);

/// How long after the end of a minute it is sent. Most spans have arrived by then.
const SEND_DELAY: Duration = Duration::from_secs(30);

/// Delays after failures.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), RENEW_INTERVAL);

/// The longest `Retry-After` that is honoured.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

/// By default, the series may use `read_memory_max` divided by this.
const MEMORY_SHARE: u64 = 4;

const CONFLICT_ADVICE: &str = ", because another sender writes the same series: set \
    querier.remote_write.external_labels for each cluster, or querier.remote_write.tenant_label";

/// The lag in seconds and the memory in bytes of each tenant that this querier sends.
type SenderStats = Mutex<BTreeMap<TenantId, (u64, usize)>>;

/// Sends metrics until `stop`, if there is a receiver.
pub(crate) async fn run(ruler: &Arc<Ruler>, stop: &StopToken) {
    let config = &ruler.config.remote_write;
    if !ruler.can_post() || config.url.is_empty() {
        return;
    }
    let tenants: BTreeSet<TenantId> = match ruler.config.multitenancy_enabled {
        false => BTreeSet::from([TenantId::single()]),
        // The names were validated with the settings.
        true => config.tenants.iter().filter_map(|name| TenantId::parse(name).ok()).collect(),
    };
    let memory_max = config.memory_max.bytes_or(ruler.deps.reads.limit() / MEMORY_SHARE);
    // Equal shares, so that the series of one tenant cannot displace those of another.
    let bytes_max = usize::try_from(memory_max).unwrap_or(usize::MAX) / tenants.len().max(1);
    let stats = SenderStats::default();
    let senders = tenants.into_iter().map(|tenant| {
        let mut external_labels = config.external_labels.clone();
        if !config.tenant_label.is_empty() {
            external_labels.insert(config.tenant_label.clone(), tenant.to_string());
        }
        let sender = RemoteWriter {
            ruler: Arc::clone(ruler),
            receiver: RemoteWriteClient::new(ruler, &tenant),
            lease: ruler.coordinator.lease(
                &format!("remote-write/{tenant}"),
                LEASE_DURATION,
                RENEW_INTERVAL,
            ),
            tenant,
            external_labels,
            bytes_max,
            state: None,
            failures: 0,
            retry_at: Duration::ZERO,
        };
        sender.run(&stats, stop)
    });
    join_all(senders).await;
}

/// Sends the metrics of one tenant while it holds the lease.
struct RemoteWriter {
    ruler: Arc<Ruler>,
    receiver: RemoteWriteClient,
    tenant: TenantId,
    external_labels: BTreeMap<String, String>,
    /// Memory for the tenant's series.
    bytes_max: usize,
    lease: TaskLease,
    state: Option<LeaseState>,
    /// Number of consecutive failures.
    failures: u32,
    /// When to retry after the last failure, on the monotonic clock.
    retry_at: Duration,
}

/// The state while this querier holds the lease.
struct LeaseState {
    /// The next minute to send.
    next: Minute,
    /// Whether the previous querier may have sent some of that minute.
    is_handover: bool,
    source: MetricsSource,
    /// That minute, once it has been read.
    batch: Option<WriteBatch>,
    /// Whether the last request failed, and may have arrived all the same.
    is_retry: bool,
    /// Whether a refusal of that minute was logged.
    is_refusal_logged: bool,
}

impl RemoteWriter {
    async fn run(mut self, stats: &SenderStats, stop: &StopToken) {
        while !stop.is_stopped() {
            let pause = self.step().await.unwrap_or_else(|error| self.back_off(&error));
            self.update_gauges(stats);
            if stop.run_until_stopped(self.ruler.deps.clock.sleep(pause)).await.is_none() {
                break;
            }
        }
        self.lease.release(self.state.as_ref().map_or(0, progress)).await;
    }

    /// Logs a failure, and returns how long to wait.
    fn back_off(&mut self, error: &ServiceError) -> Duration {
        let (tenant, failures) = (&self.tenant, self.failures);
        if failures.is_power_of_two() || failures == 0 {
            tracing::warn!(%tenant, failures, reason = %error.message, "remote write failed, trying again later");
        }
        let retry_after = error.retry_after.unwrap_or_default().min(RETRY_AFTER_MAX);
        let pause = BACKOFF.delay(failures).max(retry_after);
        self.failures = failures.saturating_add(1);
        self.retry_at = self.ruler.deps.clock.monotonic() + pause;
        // The lease has to be renewed in between.
        pause.min(RENEW_INTERVAL)
    }

    fn update_gauges(&self, stats: &SenderStats) {
        let own = self.state.as_ref().map_or((0, 0), |state| {
            (self.now().saturating_sub(send_time(state.next)).as_secs(), state.source.bytes())
        });
        let mut stats = stats.lock();
        stats.insert(self.tenant.clone(), own);
        let lag = stats.values().map(|(lag, _)| *lag).max().unwrap_or(0);
        let bytes: usize = stats.values().map(|(_, bytes)| bytes).sum();
        self.ruler.metrics.remote_write_lag.set(i64::try_from(lag).unwrap_or(i64::MAX));
        self.ruler.metrics.remote_write_memory.set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    /// The time since 1970.
    fn now(&self) -> Duration {
        Duration::from_nanos(self.ruler.deps.clock.now_unix().0)
    }

    /// Takes the next step, and returns how long to wait after it.
    async fn step(&mut self) -> Result<Duration, ServiceError> {
        if !self.hold_lease().await? {
            self.failures = 0;
            return Ok(RENEW_INTERVAL);
        }
        let pause = self.retry_at.saturating_sub(self.ruler.deps.clock.monotonic());
        if !pause.is_zero() {
            return Ok(pause.min(RENEW_INTERVAL));
        }
        let Some(mut state) = self.state.take() else { return Ok(RENEW_INTERVAL) };
        let step = self.send(&mut state).await;
        self.state = Some(state);
        step.inspect(|_| self.failures = 0)
    }

    /// Acquires or renews the lease. Returns whether this querier holds it.
    async fn hold_lease(&mut self) -> Result<bool, ServiceError> {
        let known = self.state.as_ref().map_or(0, progress);
        let Some(known) = self.lease.hold(known).await? else {
            self.state = None;
            return Ok(false);
        };
        // While this querier was paused, another one may have sent further minutes.
        self.state.take_if(|state| progress(state) < known);
        if self.state.is_some() {
            return Ok(true);
        }
        tracing::info!(tenant = %self.tenant, "this node now sends the tenant's metrics by remote write");
        // If no querier has sent metrics before, the catalog has no progress yet.
        let is_handover = known != 0;
        let next = if is_handover { known } else { self.now().as_secs() / MINUTE_SECONDS };
        self.state = Some(LeaseState {
            next: Minute::try_from(next).unwrap_or(Minute::MAX),
            is_handover,
            source: MetricsSource::new(&self.ruler, &self.tenant, self.bytes_max),
            batch: None,
            is_retry: false,
            is_refusal_logged: false,
        });
        Ok(true)
    }

    /// Sends one request, or waits for the end of the next minute.
    async fn send(&self, state: &mut LeaseState) -> Result<Duration, ServiceError> {
        let pause = send_time(state.next).saturating_sub(self.now());
        if !pause.is_zero() {
            return Ok(pause.min(RENEW_INTERVAL));
        }
        let batch = match state.batch.take() {
            Some(batch) => batch,
            None => Box::pin(state.source.read(state.next)).await?,
        };
        let batch = state.batch.insert(batch);
        let Some(body) = batch.encode_next(&self.external_labels) else {
            if batch.outbox.overlaps() {
                // Some series still end with the previous querier's totals, and need a zero sample
                // to reset them.
                state.source.reset();
            }
            state.next = state.next.saturating_add(1);
            (state.batch, state.is_handover, state.is_refusal_logged) = (None, false, false);
            // The progress has to be stored in the catalog before another querier takes over.
            return Ok(Duration::ZERO);
        };
        let is_retry = std::mem::replace(&mut state.is_retry, true);
        let outcome = self.receiver.write(body).await?;
        state.is_retry = false;
        let (reason, advice) = match outcome {
            // The previous querier sent some of the minute, and stopped before it reported that.
            WriteOutcome::Conflict(_) if state.is_handover => {
                batch.outbox.mark_conflict();
                return Ok(Duration::ZERO);
            }
            WriteOutcome::Conflict(reason) if !is_retry => (Some(reason), CONFLICT_ADVICE),
            WriteOutcome::Refused(reason) => (Some(reason), ""),
            WriteOutcome::Accepted | WriteOutcome::Conflict(_) => (None, ""),
        };
        batch.outbox.mark_done();
        if let Some(reason) = reason.filter(|_| !state.is_refusal_logged) {
            tracing::warn!(tenant = %self.tenant, reason, "the receiver of remote write rejected samples, which are now lost{advice}");
            state.is_refusal_logged = true;
        }
        Ok(Duration::ZERO)
    }
}

/// When a minute is sent, as the time since 1970.
fn send_time(minute: Minute) -> Duration {
    Duration::from_secs((u64::from(minute) + 1) * MINUTE_SECONDS) + SEND_DELAY
}

/// The first minute that has not been sent. In the catalog, 0 means that no querier has held the
/// lease yet.
fn progress(state: &LeaseState) -> u64 {
    u64::from(state.next)
}
