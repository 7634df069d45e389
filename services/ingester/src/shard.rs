//! One shard, as long as this node has a replica of it: follows the leadership, feeds the head from
//! the committed log, and decides when to flush.

pub(crate) mod condition;
mod flush_request;
mod gaps;
mod sealing;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clew_bucket::Bucket;
use clew_catalog::{Incarnation, LogPosition, ShardPlacement, SharedTopology};
use clew_cluster_client::{MetastoreClient, ShardClient};
use clew_raft::{CommittedEntry, LogId, ReplicaId, ShardGroup};
use clew_ring::ShardId;
use clew_runtime::{CpuPhase, Deps, RateLimitedLog, StopToken, TaskSpawner};
use parking_lot::Mutex;
use prometheus::IntGauge;
use tokio::sync::{Mutex as AsyncMutex, Notify, watch};

pub(crate) use self::flush_request::FlushDependency;
use self::flush_request::UploadFailure;
use self::sealing::{UnflushedSince, is_full};
use crate::append::{AppendQueue, AppendReceipt, IncomingBatch, crash_point};
use crate::apply_lag::ApplyLag;
use crate::head::{Head, HeadEpoch, HeadMemory, HeadSegment, IntakeContext};
use crate::metrics::IngesterMetrics;
use crate::moved::MapHistoryCache;
use crate::payloads::ShardPayloads;
use crate::replay::ReplayFilter;
use crate::segment_size::SegmentSizeBackoff;
use crate::split::RecentFlushes;
use crate::type_epoch::TypeEpochs;
use crate::{IngesterConfig, IngesterError};

/// Log bytes read at once on the way into the head.
pub(crate) const CONSUME_BYTES_MAX: usize = 8 << 20;

/// How often an idle head checks its age.
const AGE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The pause before leading again, so that a failing step is not repeated in a tight loop.
const LEAD_PAUSE: Duration = Duration::from_millis(100);

/// What all shards of a process share.
#[derive(Clone)]
pub(crate) struct ShardDeps {
    pub(crate) config: Arc<IngesterConfig>,
    pub(crate) deps: Deps,
    pub(crate) bucket: Bucket,
    pub(crate) metastore: MetastoreClient,
    pub(crate) peers: ShardClient,
    pub(crate) map_history: Arc<MapHistoryCache>,
    pub(crate) budget: Arc<HeadMemory>,
    pub(crate) flush_tasks: TaskSpawner,
    pub(crate) metrics: Arc<IngesterMetrics>,
    pub(crate) topology: watch::Receiver<SharedTopology>,
}

/// The local replica of a shard.
pub(crate) struct Shard {
    pub(crate) shard: ShardId,
    pub(crate) incarnation: Incarnation,
    pub(crate) group: ShardGroup,
    pub(crate) config: Arc<IngesterConfig>,
    pub(crate) deps: Deps,
    pub(crate) bucket: Bucket,
    pub(crate) metastore: MetastoreClient,
    pub(crate) peers: ShardClient,
    pub(crate) map_history: Arc<MapHistoryCache>,
    pub(crate) head: Arc<Head>,
    pub(crate) recent: Arc<RecentFlushes>,
    pub(crate) metrics: Arc<IngesterMetrics>,
    pub(crate) topology: watch::Receiver<SharedTopology>,
    pub(crate) log_limiter: RateLimitedLog,
    /// Builds blocks. That takes seconds, and shards fill up together, so on shared threads it would
    /// hold up all queries.
    pub(crate) flush_tasks: TaskSpawner,
    pub(crate) payloads: ShardPayloads,
    pub(crate) budget: Arc<HeadMemory>,
    queue: AppendQueue,
    pub(crate) type_epochs: AsyncMutex<TypeEpochs>,
    /// Whether this node leads and its head has caught up with the log.
    leading: watch::Sender<bool>,
    /// A random ID that changes whenever the head is rebuilt; never 0 while the head is readable.
    epoch: AtomicU64,
    pub(crate) sealed: Notify,
    pub(crate) flush_requested: Notify,
    flush_dependency: Mutex<FlushDependency>,
    /// Why the upload in progress failed last.
    upload_failure: watch::Sender<Option<UploadFailure>>,
    rebuild: Notify,
    pub(crate) gauges: ShardGauges,
    waiting: Mutex<UnflushedSince>,
    pub(crate) segment_size: SegmentSizeBackoff,
}

pub(crate) struct ShardGauges {
    watermark: IntGauge,
    consumed: IntGauge,
    leading: IntGauge,
    unflushed_age: IntGauge,
    pub(crate) stalled: IntGauge,
}

/// Why a period of leadership ended.
pub(crate) enum LeadershipEnd {
    /// The leadership was lost, or the catalog's watermark moved: start over.
    Restart,
    /// The replica or the process stops.
    Stopped,
}

impl Shard {
    pub(crate) fn new(
        placement: &ShardPlacement,
        group: ShardGroup,
        parts: ShardDeps,
    ) -> Arc<Shard> {
        let ShardPlacement { shard, incarnation, .. } = *placement;
        let ShardDeps { config, deps, bucket, metastore, budget, metrics, .. } = parts;
        let label = shard.0.to_string();
        let gauges = ShardGauges {
            watermark: metrics.watermark.with_label_values(&[&label]),
            consumed: metrics.consumed.with_label_values(&[&label]),
            leading: metrics.leading.with_label_values(&[&label]),
            unflushed_age: metrics.unflushed_age.with_label_values(&[&label]),
            stalled: metrics.payload_stalled.with_label_values(&[&label]),
        };
        let queue = AppendQueue::new(
            config.append_queue_bytes_max.as_usize(),
            config.entry_bytes_max.as_usize(),
            config.retry_after.0,
        );
        let head = Arc::new(Head::new(budget.clone(), deps.rng.next_u64()));
        let (own_head, spans_max) = (head.clone(), config.flush_limits().spans_max);
        Arc::new(Shard {
            type_epochs: TypeEpochs::new(move || own_head.active(), deps.rng.clone(), spans_max)
                .into(),
            head,
            recent: Arc::new(RecentFlushes::new(config.trace_horizon.0)),
            log_limiter: RateLimitedLog::new(&deps.clock),
            leading: watch::Sender::new(false),
            epoch: AtomicU64::new(0),
            sealed: Notify::new(),
            flush_dependency: Mutex::new(FlushDependency::Log),
            flush_requested: Notify::new(),
            upload_failure: watch::Sender::new(None),
            rebuild: Notify::new(),
            shard,
            incarnation,
            group,
            config,
            deps,
            bucket,
            metastore,
            metrics,
            peers: parts.peers,
            flush_tasks: parts.flush_tasks,
            map_history: parts.map_history,
            topology: parts.topology,
            budget,
            queue,
            gauges,
            waiting: Mutex::default(),
            payloads: ShardPayloads::default(),
            segment_size: SegmentSizeBackoff::default(),
        })
    }

    /// Appends one batch to the shard's log; completes when it is committed.
    pub(crate) async fn append(
        &self,
        incoming: IncomingBatch,
    ) -> Result<AppendReceipt, IngesterError> {
        self.check_leads()?;
        let exceeded = if incoming.batch.logs {
            self.budget.exceeded_for_logs()
        } else {
            self.budget.exceeded()
        };
        if let Some((bytes, bytes_max)) = exceeded {
            let retry_after = self.config.retry_after.0;
            return Err(IngesterError::HeadFull { bytes, bytes_max, retry_after });
        }
        self.queue.append(incoming).await
    }

    /// Completes once this node leads the shard with its head ready.
    pub(crate) async fn wait_until_leading(&self) -> Result<(), IngesterError> {
        let mut leading = self.leading.subscribe();
        let led = leading.wait_for(|leading| *leading).await;
        led.map(|_| ()).map_err(|_| IngesterError::Stopping)
    }

    /// Completes once this node leads with its head ready, or another one leads. A head that waits for
    /// the bucket does not hold this up, because its shard takes new spans.
    pub(crate) async fn wait_until_serving(&self) -> Result<(), IngesterError> {
        tokio::select! {
            biased;
            led = self.wait_until_leading() => led,
            other = self.wait_until_led_elsewhere() => other,
            _ = self.payloads.stalled() => Ok(()),
        }
    }

    /// `wait_for` returns a read lock, which must end here. A caller that still had it and read the
    /// leadership again would deadlock with a change that waits in between.
    async fn wait_until_led_elsewhere(&self) -> Result<(), IngesterError> {
        let mut leadership = self.group.leadership();
        let elsewhere = leadership.wait_for(|now| now.leader.is_some() && !now.is_leader).await;
        elsewhere.map(drop).map_err(|_| IngesterError::Stopping)
    }

    /// As [`Shard::wait_until_leading`], for as long as a read may wait; at once if another node
    /// leads, or the head is stalled.
    pub(crate) async fn ready(&self) -> Result<(), IngesterError> {
        if self.is_leading() {
            return Ok(());
        }
        let led = async {
            tokio::select! {
                biased;
                led = self.wait_until_leading() => led,
                _ = self.wait_until_led_elsewhere() => Err(self.not_leading()),
                error = self.payloads.stalled() => Err(error.into()),
            }
        };
        let led = self.deps.clock.timeout(self.config.read_timeout.0, led).await;
        led.unwrap_or(Err(IngesterError::TimedOut("the leader of the shard")))
    }

    /// Fails if another node is known to lead.
    fn check_leads(&self) -> Result<(), IngesterError> {
        let leadership = *self.group.leadership().borrow();
        match leadership.leader {
            Some(_) if !leadership.is_leader => Err(self.not_leading()),
            _ => Ok(()),
        }
    }

    fn not_leading(&self) -> IngesterError {
        let leader = self.group.leadership().borrow().leader;
        let members = self.group.members().voters;
        let leader = leader.and_then(|id| Some((id, members.get(&id)?.clone())));
        clew_raft::RaftGroupError::NotLeader { group: self.group.id(), leader }.into()
    }

    /// Identifies the current build of the head; another one may have other segment boundaries.
    pub(crate) fn head_epoch(&self) -> u64 {
        self.epoch.load(Ordering::Acquire)
    }

    /// Whether this node leads the shard with its head ready.
    pub(crate) fn is_leading(&self) -> bool {
        *self.leading.borrow()
    }

    /// Completes once the head has consumed the log up to `index`.
    pub(crate) async fn consumed(&self, index: u64) -> Result<(), IngesterError> {
        let mut consumed = self.head.consumed();
        let reached = consumed.wait_for(|at| *at >= index);
        tokio::select! {
            biased;
            reached = self.wait_for_read("the head to catch up", reached) => reached,
            error = self.payloads.stalled() => Err(error.into()),
        }
    }

    /// Waits for a watch channel, for as long as a read may wait.
    pub(crate) async fn wait_for_read<T>(
        &self,
        what: &'static str,
        reached: impl Future<Output = Result<T, watch::error::RecvError>>,
    ) -> Result<(), IngesterError> {
        let reached = self.deps.clock.timeout(self.config.read_timeout.0, reached).await;
        reached.ok_or(IngesterError::TimedOut(what))?.map(drop).map_err(|_| IngesterError::Stopping)
    }

    /// Refuses new batches; queued ones are still appended.
    pub(crate) fn close(&self) {
        self.queue.close();
    }

    /// Moves batches into the log until closed.
    pub(crate) async fn run_appends(self: Arc<Shard>) {
        let lag = ApplyLag::new(
            self.head.consumed(),
            self.group.leadership(),
            self.payloads.wait.subscribe(),
        );
        self.queue.run(&self, lag).await;
    }

    /// Completes once this replica is the leader of its group. Returns false if it stops before.
    pub(crate) async fn wait_until_elected(&self, stop: &StopToken) -> bool {
        let mut leadership = self.group.leadership();
        let elected = stop.run_until_stopped(leadership.wait_for(|now| now.is_leader)).await;
        matches!(elected, Some(Ok(_)))
    }

    /// Leads the shard whenever this replica is its leader, until `stop`.
    pub(crate) async fn run_head(self: Arc<Shard>, stop: StopToken) {
        while self.wait_until_elected(&stop).await {
            let ended = stop.run_until_stopped(Box::pin(self.lead())).await;
            self.leading.send_replace(false);
            self.gauges.leading.set(0);
            self.end_payload_wait();
            if !self.group.leadership().borrow().is_leader {
                // A follower keeps the log and nothing else.
                self.head.reset(self.group.watermark().map_or(0, |id| id.index));
                *self.waiting.lock() = UnflushedSince::default();
                *self.payloads.proposed.lock() = Default::default();
                self.gauges.unflushed_age.set(0);
                self.release_segments();
            }
            match ended {
                Some(Ok(LeadershipEnd::Restart)) => {}
                Some(Ok(LeadershipEnd::Stopped)) => {
                    // Stop accepting writes, because nothing reads or purges the log any more.
                    self.close();
                    return;
                }
                None => return,
                Some(Err(IngesterError::Raft(
                    error @ clew_raft::RaftGroupError::NotLeader { .. },
                ))) => {
                    tracing::debug!(shard = self.shard.0, %error, "the leadership was lost again");
                }
                Some(Err(error)) => {
                    tracing::warn!(shard = self.shard.0, %error, "cannot lead the shard, trying \
                                                                  again");
                }
            }
            if stop.run_until_stopped(self.deps.clock.sleep(LEAD_PAUSE)).await.is_none() {
                return;
            }
        }
    }

    /// Asks for the head to be rebuilt from the catalog's watermark.
    pub(crate) fn rebuild(&self) {
        self.rebuild.notify_one();
    }

    /// One period of leading the shard: catches up with the catalog, then feeds and flushes the
    /// head.
    async fn lead(&self) -> Result<LeadershipEnd, IngesterError> {
        let term = self.group.leadership().borrow().term;
        // After this, all earlier commits are applied here, including the entry at the watermark.
        self.group.read_index().await?;
        let watermark = match self.reconcile().await? {
            Ok(watermark) => watermark,
            Err(ended) => return Ok(ended),
        };
        self.recent.reset();
        self.epoch.store(self.deps.rng.next_u64().max(1), Ordering::Release);
        let epoch = self.head.reset(watermark);
        self.gauges.watermark.set(as_gauge(watermark));
        let end = self.group.read_index().await?;
        tracing::info!(
            shard = self.shard.0,
            incarnation = self.incarnation.0,
            watermark,
            end,
            "leading the shard"
        );
        let mut leadership = self.group.leadership();
        tokio::select! {
            biased;
            lost = leadership.wait_for(|state| !state.is_leader || state.term != term) => {
                Ok(if lost.is_ok() { LeadershipEnd::Restart } else { LeadershipEnd::Stopped })
            }
            () = self.rebuild.notified() => Ok(LeadershipEnd::Restart),
            ended = self.run_feed_loop(epoch, end) => ended,
            ended = self.run_flush_loop(watermark) => ended,
            never = self.run_probe_loop() => match never {},
        }
    }

    /// Feeds the head; announces it as ready once it has everything up to `end`.
    async fn run_feed_loop(
        &self,
        epoch: HeadEpoch,
        end: u64,
    ) -> Result<LeadershipEnd, IngesterError> {
        let replay_filter = Arc::new(self.read_replay_filter(self.head.active().from, end).await?);
        let mut committed = self.group.committed();
        loop {
            if let Some(ended) = self.feed(epoch, &replay_filter).await? {
                return Ok(ended);
            }
            if *self.head.consumed().borrow() >= end && !self.is_leading() {
                self.leading.send_replace(true);
                self.gauges.leading.set(1);
            }
            self.seal_if_due().await;
            if let Some(Err(_)) =
                self.deps.clock.timeout(AGE_CHECK_INTERVAL, committed.changed()).await
            {
                return Ok(LeadershipEnd::Stopped);
            }
        }
    }

    /// Applies the committed entries that the head does not have yet.
    async fn feed(
        &self,
        epoch: HeadEpoch,
        replay_filter: &Arc<ReplayFilter>,
    ) -> Result<Option<LeadershipEnd>, IngesterError> {
        // The head may stop before the last of these, and their payloads must not be read twice.
        let mut resolved: Vec<CommittedEntry> = Vec::new();
        loop {
            let from = *self.head.consumed().borrow();
            if *self.group.committed().borrow() <= from {
                return Ok(None);
            }
            self.wait_for_room().await;
            resolved.retain(|entry| entry.log_id.index > from);
            if resolved.is_empty() {
                resolved = match self.group.read_committed(from, CONSUME_BYTES_MAX).await {
                    Ok(entries) => self.resolve_references(entries).await,
                    // The log is purged only after a registered flush, so start again from there.
                    Err(clew_raft::RaftGroupError::Purged { .. }) => {
                        return Ok(Some(LeadershipEnd::Restart));
                    }
                    Err(clew_raft::RaftGroupError::Stopped { .. }) => {
                        return Ok(Some(LeadershipEnd::Stopped));
                    }
                    Err(error) => return Err(error.into()),
                };
            }
            if resolved.is_empty() {
                return Ok(None);
            }
            let entries = resolved.clone();
            let (head, limits) =
                (self.head.clone(), self.segment_size.limits(&self.config.flush_limits()));
            let intake = IntakeContext {
                recent: self.recent.clone(),
                now: self.deps.clock.monotonic(),
                now_unix: self.deps.clock.now_unix(),
                moved: self.moved_trace_detector(),
                replay_filter: Arc::clone(replay_filter),
                log_cap: self.config.log_cap,
                retry_window: self.config.retry_window.0,
                metrics: self.metrics.clone(),
            };
            let is_full = move |active: &HeadSegment| is_full(active, &limits);
            // The task may outlive this future; the epoch keeps it from touching a rebuilt head.
            let cpu = self.deps.cpu.clone();
            let work = move || {
                crash_point("head::consume");
                let _cpu = cpu.measure(CpuPhase::Index);
                head.consume(epoch, entries, &intake, is_full);
            };
            self.deps.tasks.urgent().compute(work).await?;
            if let Err(error) = self.record_gaps().await {
                tracing::warn!(shard = self.shard.0, %error, "cannot record a gap yet");
            }
            self.gauges.consumed.set(as_gauge(*self.head.consumed().borrow()));
            self.metrics.head_bytes.set(i64::try_from(self.budget.used()).unwrap_or(i64::MAX));
            self.seal_if_due().await;
        }
    }

    /// Waits for a flush if memory is exhausted, so that a log larger than memory is replayed only
    /// as fast as it can be flushed.
    async fn wait_for_room(&self) {
        let mut flushed = self.head.flushed();
        while self.head.sealed_count() > 0 && self.budget.exhausted() {
            self.update_unflushed_age();
            self.release_segments();
            // The sender lives as long as the head.
            if let Some(Err(_)) =
                self.deps.clock.timeout(AGE_CHECK_INTERVAL, flushed.changed()).await
            {
                return;
            }
        }
    }

    /// Reports that the shard registers no more flushes until an operator steps in.
    pub(crate) fn report_stopped(&self, reason: &str) {
        self.metrics.registering_stopped.inc();
        tracing::error!(
            shard = self.shard.0,
            incarnation = self.incarnation.0,
            reason,
            "the shard has stopped"
        );
    }

    pub(crate) fn update_watermark(&self, watermark: u64) {
        self.gauges.watermark.set(as_gauge(watermark));
        self.metrics.head_bytes.set(i64::try_from(self.budget.used()).unwrap_or(i64::MAX));
    }
}

fn as_gauge(index: u64) -> i64 {
    i64::try_from(index).unwrap_or(i64::MAX)
}

/// Converts the catalog's log position to raft's.
pub(crate) fn log_id(point: LogPosition) -> LogId {
    LogId { term: point.term, replica: ReplicaId(point.leader), index: point.index }
}

/// Converts raft's log position to the catalog's.
pub(crate) fn log_position(id: LogId) -> LogPosition {
    LogPosition { term: id.term, leader: id.replica.0, index: id.index }
}
