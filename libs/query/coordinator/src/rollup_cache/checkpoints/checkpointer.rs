//! Runs the updates of the checkpoints and head sums of all tenants side by side, tells compaction how far
//! flushes are summed, and deletes what no checkpoint needs.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{CatalogView, Lease, ObjectKey};
use clew_model::TenantId;
use clew_rollup::Minute;
use clew_runtime::{ServiceError, StopToken};
use futures::future::{BoxFuture, Either, select};
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::Semaphore;

use super::head_sums_writer::HeadSumsWriter;
use super::keys::{run_key, tenant_prefix};
use super::tenant::TenantCheckpoints;
use crate::fanout::context::QueryContext;
use crate::lease::TaskLease;
use crate::rollup_cache::RollupCacheWriter;
use crate::rollup_cache::store::merge_error;
use crate::snapshot::tenant::TenantSnapshot;

/// The pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_secs(2);

/// So many updates of checkpoints run at a time, and as many of head sums. A tenant has one of each, so a
/// large one leaves the other slots to the rest. These take their turns in the order in which they came.
const UPDATES_AT_ONCE: usize = 4;

/// If this querier dies, merges wait for so long.
const LEASE_TIME: Duration = Duration::from_secs(30);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

/// An object is deleted once two sweeps in a row have found it unused, so running queries can read it.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// After this many failures in a row, merges no longer wait for a tenant.
const AWAITED_FAILURES_MAX: u32 = 3;

pub(crate) struct RollupCheckpointer<'a> {
    writer: &'a RollupCacheWriter<'a>,
    tenants: BTreeMap<TenantId, SummedTenant>,
    updates: RunningUpdates<'a>,
    checkpoint_slots: Arc<Semaphore>,
    head_sum_slots: Arc<Semaphore>,
    /// Its progress tells compaction how far flushes are summed.
    lease: TaskLease,
    /// The watermarks when the progress last included all flushes.
    reported: Vec<u64>,
    /// The start of the round that is counted next, once every tenant has been checked since then.
    uncounted_round: Option<Duration>,
    swept_at: Duration,
    /// What the last sweep found unused.
    unused: BTreeSet<String>,
}

/// Times are on the monotonic clock.
#[derive(Default)]
struct SummedTenant {
    /// As of the last update that has ended.
    checkpoints: TenantCheckpoints,
    /// The start of the last round whose flushes were checked.
    checked_at: Duration,
    /// The starts of the rounds whose updates are waiting or running.
    checkpoint_since: Option<Duration>,
    head_sums_since: Option<Duration>,
    /// Whether the running update of the checkpoint builds on runs that are gone.
    has_lost_runs: bool,
    /// An update takes it along.
    head_sums: Box<HeadSumsWriter>,
}

impl SummedTenant {
    /// Gives up the checkpoint, so that everything is summed again.
    fn restart(&mut self) {
        (self.checkpoints.latest, self.checkpoints.revision) = (None, 0);
        self.has_lost_runs = self.checkpoint_since.is_some();
    }

    fn updating_since(&self) -> Option<Duration> {
        self.checkpoint_since.into_iter().chain(self.head_sums_since).min()
    }
}

enum FinishedUpdate {
    Checkpoint(TenantId, TenantCheckpoints),
    HeadSums(TenantId, Box<HeadSumsWriter>),
}

#[derive(Default)]
struct RunningUpdates<'a> {
    running: FuturesUnordered<BoxFuture<'a, FinishedUpdate>>,
    finished: Vec<FinishedUpdate>,
}

impl RunningUpdates<'_> {
    /// Lets the updates go on until `other` completes.
    async fn run_during<T>(&mut self, other: impl Future<Output = T>) -> T {
        let mut other = pin!(other);
        loop {
            match select(other.as_mut(), self.running.next()).await {
                Either::Left((output, _)) => return output,
                Either::Right((Some(finished), _)) => self.finished.push(finished),
                Either::Right((None, other)) => return other.await,
            }
        }
    }

    async fn run_all(&mut self) {
        while let Some(finished) = self.running.next().await {
            self.finished.push(finished);
        }
    }
}

impl<'a> RollupCheckpointer<'a> {
    pub(crate) fn new(writer: &'a RollupCacheWriter<'a>) -> RollupCheckpointer<'a> {
        RollupCheckpointer {
            writer,
            tenants: BTreeMap::new(),
            updates: RunningUpdates::default(),
            checkpoint_slots: Arc::new(Semaphore::new(UPDATES_AT_ONCE)),
            head_sum_slots: Arc::new(Semaphore::new(UPDATES_AT_ONCE)),
            lease: TaskLease::new(
                writer.context,
                writer.catalog,
                Lease::ROLLUP_CHECKPOINTS,
                LEASE_TIME,
                RENEWAL_INTERVAL,
            ),
            reported: Vec::new(),
            uncounted_round: None,
            swept_at: writer.context.clock.monotonic(),
            unused: BTreeSet::new(),
        }
    }

    pub(crate) async fn run(mut self, stop: StopToken) {
        let clock = &self.writer.context.clock;
        let rounds = async {
            loop {
                self.updates.run_during(clock.sleep(ROUND_INTERVAL)).await;
                self.writer.store.subtotals.remove_expired();
                if let Err(error) = Box::pin(self.round()).await {
                    // Other tasks report a metastore or a bucket that is down.
                    tracing::debug!(problem = %error, "cannot plan sums of rollups");
                }
            }
        };
        let _: Option<()> = stop.run_until_stopped(Box::pin(rounds)).await;
    }

    async fn round(&mut self) -> Result<(), ServiceError> {
        let (writer, context) = (self.writer, self.writer.context);
        let began = context.clock.monotonic();
        let view = self.updates.run_during(Box::pin(writer.view_for_sums())).await?;
        let Some(view) = view else {
            *self = RollupCheckpointer::new(writer);
            writer.store.head_sums.set_tenants(std::iter::empty());
            self.count_round(began);
            return Ok(());
        };
        let snapshots = view.tenants().map(|tenant| TenantSnapshot::without_heads(&view, tenant));
        let with_start = |snapshot: TenantSnapshot| {
            Some((snapshot.tenant.clone(), (context.checkpoint_start(&snapshot)?, snapshot)))
        };
        let wanted: BTreeMap<_, _> = snapshots.filter_map(with_start).collect();
        self.collect_updates();
        self.tenants.retain(|tenant, state| {
            wanted.contains_key(tenant) || state.updating_since().is_some()
        });
        writer.store.head_sums.set_tenants(wanted.keys());
        if !wanted.is_empty() {
            self.renew_lease(0).await?;
            for (start, snapshot) in wanted.into_values() {
                self.start_updates(snapshot, start, began);
            }
            // Most updates are quick, and compaction should hear of them in the same round.
            context.clock.timeout(ROUND_INTERVAL, self.updates.run_all()).await;
            self.collect_updates();
            self.report_progress(&view).await?;
        }
        self.sweep().await?;
        self.count_round(began);
        Ok(())
    }

    /// Queues those updates of a tenant that may be due, and are not running.
    fn start_updates(&mut self, snapshot: TenantSnapshot, start: Minute, round: Duration) {
        let (writer, tenant) = (self.writer, snapshot.tenant.clone());
        let state = self.tenants.entry(tenant.clone()).or_default();
        let directory = &writer.store.head_sums;
        let has_head_sums =
            directory.demand(&tenant, round).is_some() || directory.latest(&tenant).is_some();
        match state.checkpoints.latest.as_ref().filter(|_| has_head_sums) {
            None => state.head_sums.close_cuts(),
            Some(_) if state.head_sums_since.is_some() => {}
            Some((_, manifest)) => {
                let (slots, manifest) = (Arc::clone(&self.head_sum_slots), Arc::clone(manifest));
                let (tenant, mut sums) = (tenant.clone(), std::mem::take(&mut state.head_sums));
                state.head_sums_since = Some(round);
                self.updates.running.push(Box::pin(async move {
                    let _slot = slots.acquire().await;
                    sums.attempt(writer, &tenant, &manifest).await;
                    FinishedUpdate::HeadSums(tenant, sums)
                }));
            }
        }
        if state.checkpoint_since.is_some() {
            return;
        }
        if !state.checkpoints.needs_attempt(snapshot.view.revision, round) {
            state.checked_at = round;
            return;
        }
        let (slots, mut checkpoints) =
            (Arc::clone(&self.checkpoint_slots), state.checkpoints.clone());
        state.checkpoint_since = Some(round);
        self.updates.running.push(Box::pin(async move {
            let _slot = slots.acquire().await;
            checkpoints.attempt(writer, &snapshot, start).await;
            FinishedUpdate::Checkpoint(tenant, checkpoints)
        }));
    }

    fn collect_updates(&mut self) {
        for finished in self.updates.finished.drain(..) {
            match finished {
                FinishedUpdate::Checkpoint(tenant, checkpoints) => {
                    let state = self.tenants.entry(tenant).or_default();
                    state.checked_at = state.checkpoint_since.take().unwrap_or_default();
                    state.checkpoints = checkpoints;
                    if state.has_lost_runs {
                        state.restart();
                    }
                }
                FinishedUpdate::HeadSums(tenant, sums) => {
                    let state = self.tenants.entry(tenant).or_default();
                    (state.head_sums, state.head_sums_since) = (sums, None);
                }
            }
        }
    }

    /// So two further rounds in the metrics mean that every tenant was checked since.
    fn count_round(&mut self, began: Duration) {
        let QueryContext { metrics, .. } = self.writer.context;
        let unsummed: usize = self.tenants.values().map(|of| of.checkpoints.unsummed.0).sum();
        metrics.unsummed_blocks.set(i64::try_from(unsummed).unwrap_or(i64::MAX));
        let since = *self.uncounted_round.get_or_insert(began);
        if self.tenants.values().all(|state| state.checked_at >= since) {
            metrics.checkpoint_rounds.inc();
            self.uncounted_round = None;
        }
    }

    async fn report_progress(&mut self, view: &CatalogView) -> Result<(), ServiceError> {
        let all = self.tenants.values().map(|state| &state.checkpoints);
        let awaited = all.filter(|tenant| tenant.failures < AWAITED_FAILURES_MAX);
        let summed = awaited.map(|tenant| tenant.revision).min().unwrap_or(view.revision);
        // A renewal is a revision itself, so progress is only news if it includes a flush.
        let flushed = Vec::from_iter(view.shards.values().map(|shard| shard.watermark.index));
        if flushed != self.reported {
            self.renew_lease(summed).await?;
            if summed == view.revision {
                self.reported = flushed;
            }
        }
        Ok(())
    }

    /// Fails if another querier has the lease.
    async fn renew_lease(&mut self, progress: u64) -> Result<(), ServiceError> {
        let renewal =
            self.writer.context.clock.timeout(RENEWAL_INTERVAL, self.lease.hold(progress));
        let held = self.updates.run_during(Box::pin(renewal)).await.transpose()?;
        held.flatten().map(drop).ok_or_else(|| merge_error("the lease is not available"))
    }

    async fn sweep(&mut self) -> Result<(), ServiceError> {
        let (store, clock) = (self.writer.store, &self.writer.context.clock);
        if clock.monotonic() < self.swept_at + SWEEP_INTERVAL {
            return Ok(());
        }
        let last_sweep = std::mem::replace(&mut self.swept_at, clock.monotonic());
        // The listing has the objects of all updates that were collected before it.
        let prefix = ObjectKey::ROLLUP_CHECKPOINTS_PREFIX.trim_end_matches('/');
        let published = Vec::from_iter(self.tenants.keys().map(|of| store.head_sums.latest(of)));
        let listing = self.updates.run_during(Box::pin(store.list(prefix))).await?;
        let to_erase = store.to_erase.lock().clone();
        let is_usable = |key: String| listing.contains_key(&key) && !to_erase.contains(&key);
        for (tenant, sums) in self.tenants.keys().zip(published) {
            // Increments would build on a lost run for ever.
            let mut runs = sums.iter().flat_map(|(sums, _)| &sums.runs);
            if !runs.all(|run| is_usable(run_key(tenant, run))) {
                store.head_sums.publish(tenant, None);
            }
        }
        let mut unused = BTreeSet::from_iter(listing.into_keys());
        for (tenant, state) in &mut self.tenants {
            // What an update has written is in no manifest until it ends.
            if state.updating_since().is_some_and(|since| since <= last_sweep) {
                let own = tenant_prefix(tenant);
                self.unused.retain(|key| !key.starts_with(&own));
            }
            let Some((id, manifest)) = &state.checkpoints.latest else { continue };
            let mut keys =
                manifest.runs.iter().map(|run| run_key(tenant, run)).chain([id.key(tenant)]);
            if !keys.all(|key| !to_erase.contains(&key) && unused.remove(&key)) {
                self.writer.context.metrics.checkpoint_restarts.inc();
                state.restart();
            }
            let head_sums = store.head_sums.latest(tenant);
            for run in head_sums.iter().flat_map(|(sums, _)| &sums.runs) {
                unused.remove(&run_key(tenant, run));
            }
        }
        for key in unused.intersection(&self.unused) {
            self.updates.run_during(Box::pin(store.delete(key))).await?;
        }
        self.unused = unused;
        Ok(())
    }
}
