//! Sends the metrics of the Prometheus API to a receiver by remote write. For each tenant, one
//! querier at a time does this. See `docs/design/remote-write.md`.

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

use crate::Ruler;
use clew_model::TenantId;
use clew_rollup::Minute;
use clew_runtime::{Backoff, ServiceError, StopToken};
use futures::future::join_all;
use parking_lot::Mutex;

use self::batch::WriteBatch;
use self::receiver::{RemoteWriteClient, WriteOutcome};
use self::source::MetricsSource;
use crate::http_client::HttpClient;

/// A querier that is silent for this long loses the duty.
const HELD_FOR: Duration = Duration::from_secs(45);

/// How often a querier renews its duty.
const HELD_AGAIN: Duration = Duration::from_secs(15);

/// How long after the end of a minute it is sent. Most spans have arrived by then.
const SETTLED: Duration = Duration::from_secs(30);

/// Delays after failures.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), HELD_AGAIN);

/// The longest `Retry-After` that is honoured.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

/// Unless a setting says otherwise, series may take one part in so many of `read_memory_max`.
const MEMORY_SHARE: u64 = 4;

const CONFLICT_ADVICE: &str = ", because another sender writes the same series: set \
    querier.remote_write.external_labels for each cluster, or querier.remote_write.tenant_label";

const MINUTE_SECONDS: u64 = 60;

/// The lag in seconds and the memory in bytes of each tenant that this querier sends.
type SenderStats = Mutex<BTreeMap<TenantId, (u64, usize)>>;

/// Sends metrics until `stop`, if there is a receiver.
pub(crate) async fn run(
    ruler: &Arc<Ruler>,
    http_client: Option<Arc<dyn HttpClient>>,
    stop: &StopToken,
) {
    let config = &ruler.config.remote_write;
    let Some(http_client) = http_client.filter(|_| !config.url.is_empty()) else { return };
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
            receiver: RemoteWriteClient::new(ruler, &http_client, &tenant),
            duty: format!("remote-write/{tenant}"),
            tenant,
            external_labels,
            bytes_max,
            turn: None,
            failures: 0,
            retry_at: Duration::ZERO,
        };
        sender.run(&stats, stop)
    });
    join_all(senders).await;
}

/// Sends the metrics of one tenant while it has the duty.
struct RemoteWriter {
    ruler: Arc<Ruler>,
    receiver: RemoteWriteClient,
    tenant: TenantId,
    external_labels: BTreeMap<String, String>,
    /// Memory for the tenant's series.
    bytes_max: usize,
    duty: String,
    turn: Option<LeaseState>,
    /// In a row.
    failures: u32,
    /// When to go on after the last failure, on the monotonic clock.
    retry_at: Duration,
}

/// The state while this querier has the duty.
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
    /// When the duty was last renewed, on the monotonic clock.
    held_at: Duration,
    /// Whether the catalog knows the next minute.
    is_told: bool,
}

impl RemoteWriter {
    async fn run(mut self, stats: &SenderStats, stop: &StopToken) {
        while !stop.is_stopped() {
            let pause = self.step().await.unwrap_or_else(|problem| self.back_off(&problem));
            self.update_gauges(stats);
            if stop.run_until_stopped(self.ruler.deps.clock.sleep(pause)).await.is_none() {
                break;
            }
        }
        if let Some(turn) = &self.turn {
            // Release the duty, so that another querier can continue immediately.
            let _ = self
                .ruler
                .coordinator
                .acquire_lease(&self.duty, Duration::ZERO, progress(turn))
                .await;
        }
    }

    /// Logs a failure, and returns how long to wait.
    fn back_off(&mut self, problem: &ServiceError) -> Duration {
        let (tenant, failures) = (&self.tenant, self.failures);
        if failures.is_power_of_two() || failures == 0 {
            tracing::warn!(%tenant, failures, reason = %problem.message, "remote write failed, trying again later");
        }
        let retry_after = problem.retry_after.unwrap_or_default().min(RETRY_AFTER_MAX);
        let pause = BACKOFF.delay(failures).max(retry_after);
        self.failures = failures.saturating_add(1);
        self.retry_at = self.ruler.deps.clock.monotonic() + pause;
        // The duty has to be renewed in between.
        pause.min(HELD_AGAIN)
    }

    fn update_gauges(&self, stats: &SenderStats) {
        let own = self.turn.as_ref().map_or((0, 0), |turn| {
            (self.now().saturating_sub(due(turn.next)).as_secs(), turn.source.bytes())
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
        if !self.has_duty().await? {
            self.failures = 0;
            return Ok(HELD_AGAIN);
        }
        let pause = self.retry_at.saturating_sub(self.ruler.deps.clock.monotonic());
        if !pause.is_zero() {
            return Ok(pause.min(HELD_AGAIN));
        }
        let Some(mut turn) = self.turn.take() else { return Ok(HELD_AGAIN) };
        let step = self.send(&mut turn).await;
        self.turn = Some(turn);
        step.inspect(|_| self.failures = 0)
    }

    /// Takes or renews the duty.
    async fn has_duty(&mut self) -> Result<bool, ServiceError> {
        let now = self.ruler.deps.clock.monotonic();
        let is_held =
            |turn: &LeaseState| turn.is_told && now.saturating_sub(turn.held_at) < HELD_AGAIN;
        if self.turn.as_ref().is_some_and(is_held) {
            return Ok(true);
        }
        let known = self.turn.as_ref().map_or(0, progress);
        let Some(known) = self.ruler.coordinator.acquire_lease(&self.duty, HELD_FOR, known).await?
        else {
            self.turn = None;
            return Ok(false);
        };
        // While this querier was paused, another one may have sent further minutes.
        self.turn.take_if(|turn| progress(turn) < known);
        if let Some(turn) = &mut self.turn {
            (turn.held_at, turn.is_told) = (now, true);
            return Ok(true);
        }
        tracing::info!(tenant = %self.tenant, "this node now sends the tenant's metrics by remote write");
        // If nobody has sent metrics before, the catalog does not know the first minute yet.
        let is_handover = known != 0;
        let next = if is_handover { known } else { self.now().as_secs() / MINUTE_SECONDS };
        self.turn = Some(LeaseState {
            next: Minute::try_from(next).unwrap_or(Minute::MAX),
            is_handover,
            source: MetricsSource::new(&self.ruler, &self.tenant, self.bytes_max),
            batch: None,
            is_retry: false,
            is_refusal_logged: false,
            held_at: now,
            is_told: is_handover,
        });
        Ok(true)
    }

    /// Sends one request, or waits for the end of the next minute.
    async fn send(&self, turn: &mut LeaseState) -> Result<Duration, ServiceError> {
        let pause = due(turn.next).saturating_sub(self.now());
        if !pause.is_zero() {
            return Ok(pause.min(HELD_AGAIN));
        }
        let batch = match turn.batch.take() {
            Some(batch) => batch,
            None => Box::pin(turn.source.read(turn.next)).await?,
        };
        let batch = turn.batch.insert(batch);
        let Some(body) = batch.encode_next(&self.external_labels) else {
            if batch.outbox.overlaps() {
                // Some series still end with the counters of the previous querier, and need their
                // zero.
                turn.source.reset();
            }
            turn.next = turn.next.saturating_add(1);
            (turn.batch, turn.is_handover, turn.is_refusal_logged) = (None, false, false);
            // The catalog has to know the progress before another querier takes over.
            turn.is_told = false;
            return Ok(Duration::ZERO);
        };
        let is_retry = std::mem::replace(&mut turn.is_retry, true);
        let outcome = self.receiver.write(body).await?;
        turn.is_retry = false;
        let (reason, advice) = match outcome {
            // The previous querier sent some of the minute, and stopped before it reported that.
            WriteOutcome::Conflict(_) if turn.is_handover => {
                batch.outbox.known();
                return Ok(Duration::ZERO);
            }
            WriteOutcome::Conflict(reason) if !is_retry => (Some(reason), CONFLICT_ADVICE),
            WriteOutcome::Refused(reason) => (Some(reason), ""),
            WriteOutcome::Accepted | WriteOutcome::Conflict(_) => (None, ""),
        };
        batch.outbox.done();
        if let Some(reason) = reason.filter(|_| !turn.is_refusal_logged) {
            tracing::warn!(tenant = %self.tenant, reason, "the receiver of remote write rejected samples, which are now lost{advice}");
            turn.is_refusal_logged = true;
        }
        Ok(Duration::ZERO)
    }
}

/// When a minute is sent, as the time since 1970.
fn due(minute: Minute) -> Duration {
    Duration::from_secs((u64::from(minute) + 1) * MINUTE_SECONDS) + SETTLED
}

/// The first minute that has not been sent. 0 means that nobody has had the duty yet.
fn progress(turn: &LeaseState) -> u64 {
    u64::from(turn.next)
}
