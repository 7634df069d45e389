//! Decides when the checkpoint of each tenant is updated, tells compaction how far flushes are summed,
//! and deletes what no checkpoint needs.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{FeatureLevel, Lease, ObjectKey};
use clew_model::{TenantId, TimeRange, UnixNanos};
use clew_proto::query::v1::RollupCheckpoint;
use clew_rollup::Minute;
use clew_runtime::{ServiceError, StopToken};
use futures::future::{Either, select};
use prost::Message;

use super::head_sums::HeadSumsWriter;
use super::keys::{ManifestId, manifests_prefix, run_key};
use super::runs::RunHistory;
use super::update::CheckpointUpdate;
use crate::fanout::context::QueryContext;
use crate::fanout::scope::QueryScope;
use crate::lease::TaskLease;
use crate::rollup_cache::RollupCacheWriter;
use crate::rollup_cache::merged::period::time_range;
use crate::rollup_cache::store::{RollupStore, merge_error};
use crate::snapshot::tenant::TenantSnapshot;

/// The pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_secs(2);

/// Flushes are summed at this second of each minute. The watcher of incidents reads the minute ten
/// seconds later, and then has little left to decode and join.
const UPDATE_SECOND: u64 = 5;

/// They are also summed when there are this many, or when no further one has come for up to this
/// long. Fewer at a time would repeat the same series in more runs.
const UNSUMMED_BLOCKS_MAX: usize = 8;
const QUIET_MAX: Duration = Duration::from_secs(15);

/// If this querier dies, merges wait for so long.
const LEASE_TIME: Duration = Duration::from_secs(30);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

/// An object is deleted once two sweeps in a row have found it unused, so running queries can read it.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// After this many failures in a row, merges no longer wait for a tenant.
const AWAITED_FAILURES_MAX: u32 = 3;

/// The pause after a failure doubles up to this many times.
const BACKOFF_DOUBLINGS_MAX: u32 = 7;

pub(crate) struct RollupCheckpointer<'a> {
    writer: &'a RollupCacheWriter<'a>,
    tenants: BTreeMap<TenantId, TenantCheckpoints>,
    /// Its progress tells compaction how far flushes are summed.
    lease: TaskLease,
    /// The watermarks when the progress last included all flushes.
    reported: Vec<u64>,
    swept_at: Duration,
    /// What the last sweep found unused.
    unused: BTreeSet<String>,
}

/// The state of the checkpoints of one tenant.
#[derive(Default)]
struct TenantCheckpoints {
    latest: Option<(ManifestId, Arc<RollupCheckpoint>)>,
    /// That of the latest manifest in the bucket, once it was listed.
    sequence: Option<u64>,
    /// The revision of the catalog up to which flushes are summed.
    revision: u64,
    /// Number of blocks that wait, and when that last changed.
    unsummed: (usize, Duration),
    updated_at: Duration,
    history: RunHistory,
    head_sums: HeadSumsWriter,
    failures: u32,
    retry_at: Duration,
}

impl<'a> RollupCheckpointer<'a> {
    pub(crate) fn new(writer: &'a RollupCacheWriter<'a>) -> RollupCheckpointer<'a> {
        RollupCheckpointer {
            writer,
            tenants: BTreeMap::new(),
            lease: TaskLease::new(
                writer.context,
                writer.catalog,
                Lease::ROLLUP_CHECKPOINTS,
                LEASE_TIME,
                RENEWAL_INTERVAL,
            ),
            reported: Vec::new(),
            swept_at: writer.context.clock.monotonic(),
            unused: BTreeSet::new(),
        }
    }

    pub(crate) async fn run(mut self, stop: StopToken) {
        let QueryContext { clock, metrics, .. } = self.writer.context;
        while stop.run_until_stopped(clock.sleep(ROUND_INTERVAL)).await.is_some() {
            match stop.run_until_stopped(Box::pin(self.round())).await {
                Some(Ok(())) => {
                    let unsummed: usize =
                        self.tenants.values().map(|tenant| tenant.unsummed.0).sum();
                    metrics.unsummed_blocks.set(i64::try_from(unsummed).unwrap_or(i64::MAX));
                    metrics.checkpoint_rounds.inc();
                }
                Some(Err(error)) => tracing::debug!(problem = %error, "cannot sum rollups"),
                None => return,
            }
        }
    }

    async fn round(&mut self) -> Result<(), ServiceError> {
        let context = self.writer.context;
        let is_supported = context.router.feature_level() >= FeatureLevel::ROLLUP_CHECKPOINTS;
        let Some(view) = self.writer.view_for_sums().await?.filter(|_| is_supported) else {
            *self = RollupCheckpointer::new(self.writer);
            self.writer.store.head_sums.set_tenants(std::iter::empty());
            return Ok(());
        };
        let snapshots = view.tenants().map(|tenant| TenantSnapshot::without_heads(&view, tenant));
        let with_start = |snapshot: TenantSnapshot| {
            Some((snapshot.tenant.clone(), (context.checkpoint_start(&snapshot)?, snapshot)))
        };
        let wanted: BTreeMap<_, _> = snapshots.filter_map(with_start).collect();
        self.tenants.retain(|tenant, _| wanted.contains_key(tenant));
        self.writer.store.head_sums.set_tenants(wanted.keys());
        if !wanted.is_empty() {
            renew_lease(context, &mut self.lease, 0).await?;
            let updates = async {
                for (tenant, (start, snapshot)) in &wanted {
                    let scope = QueryScope::new(
                        context,
                        snapshot,
                        time_range(&(*start..Minute::MAX)),
                        true,
                    );
                    let state = self.tenants.entry(tenant.clone()).or_default();
                    state.attempt(self.writer, scope, *start).await;
                    if let Some((_, manifest)) = &state.latest
                        && let Err(error) =
                            state.head_sums.update(self.writer, tenant, manifest).await
                    {
                        tracing::debug!(%tenant, problem = %error, "cannot sum the heads");
                    }
                }
            };
            let mut updates = Box::pin(updates);
            // They may take longer than the lease lasts.
            loop {
                let renewal = pin!(async {
                    context.clock.sleep(ROUND_INTERVAL).await;
                    renew_lease(context, &mut self.lease, 0).await.ok();
                });
                if let Either::Left(_) = select(&mut updates, renewal).await {
                    break;
                }
            }
            drop(updates);
            let awaited =
                self.tenants.values().filter(|tenant| tenant.failures < AWAITED_FAILURES_MAX);
            let summed = awaited.map(|tenant| tenant.revision).min().unwrap_or(view.revision);
            // A renewal is a revision itself, so progress is only news if it includes a flush.
            let flushed = Vec::from_iter(view.shards.values().map(|shard| shard.watermark.index));
            if flushed != self.reported {
                renew_lease(context, &mut self.lease, summed).await?;
                if summed == view.revision {
                    self.reported = flushed;
                }
            }
        }
        self.sweep().await
    }

    async fn sweep(&mut self) -> Result<(), ServiceError> {
        let (store, now) = (self.writer.store, self.writer.context.clock.monotonic());
        if now < self.swept_at + SWEEP_INTERVAL {
            return Ok(());
        }
        self.swept_at = now;
        let prefix = ObjectKey::ROLLUP_CHECKPOINTS_PREFIX.trim_end_matches('/');
        let mut unused = BTreeSet::from_iter(store.list(prefix).await?.into_keys());
        for (tenant, state) in &mut self.tenants {
            let Some((id, manifest)) = &state.latest else { continue };
            let mut keys =
                manifest.runs.iter().map(|run| run_key(tenant, run)).chain([id.key(tenant)]);
            if !keys.all(|key| unused.remove(&key)) {
                self.writer.context.metrics.checkpoint_restarts.inc();
                (state.latest, state.revision) = (None, 0);
            }
            let head_sums = store.head_sums.latest(tenant);
            for run in head_sums.iter().flat_map(|(sums, _)| &sums.runs) {
                unused.remove(&run_key(tenant, run));
            }
        }
        for key in unused.intersection(&self.unused) {
            store.delete(key).await?;
        }
        self.unused = unused;
        Ok(())
    }
}

/// Fails if another querier has the lease.
async fn renew_lease(
    context: &QueryContext,
    lease: &mut TaskLease,
    progress: u64,
) -> Result<(), ServiceError> {
    let held = context.clock.timeout(RENEWAL_INTERVAL, lease.hold(progress)).await.transpose()?;
    held.flatten().map(drop).ok_or_else(|| merge_error("the lease is not available"))
}

impl TenantCheckpoints {
    async fn attempt(
        &mut self,
        writer: &RollupCacheWriter<'_>,
        scope: QueryScope<'_>,
        start: Minute,
    ) {
        let (clock, tenant) = (&scope.context.clock, &scope.snapshot.tenant);
        let is_current = self.revision == scope.snapshot.view.revision && self.unsummed.0 == 0;
        if is_current || clock.monotonic() < self.retry_at {
            return;
        }
        match Box::pin(self.update(writer, scope, start)).await {
            Ok(()) => self.failures = 0,
            Err(error) => {
                tracing::warn!(%tenant, problem = %error, "cannot sum rollups");
                self.retry_at = clock.monotonic()
                    + ROUND_INTERVAL * (1 << self.failures.min(BACKOFF_DOUBLINGS_MAX));
                self.failures += 1;
            }
        }
    }

    /// Continues from the latest manifest in the bucket, and returns its sequence number.
    async fn load(&mut self, store: &RollupStore, tenant: &TenantId) -> Result<u64, ServiceError> {
        if self.sequence.is_none()
            && let Some(&id) =
                ManifestId::from_listing(&store.list(&manifests_prefix(tenant)).await?).first()
        {
            self.latest = id.read(store, tenant).await.ok().map(|manifest| (id, manifest));
            self.sequence = Some(id.sequence);
        }
        Ok(*self.sequence.get_or_insert(0))
    }

    async fn update(
        &mut self,
        writer: &RollupCacheWriter<'_>,
        scope: QueryScope<'_>,
        start: Minute,
    ) -> Result<(), ServiceError> {
        let QueryScope { context, snapshot, .. } = scope;
        let (options, now) = (&context.rollup_options(), context.clock.monotonic());
        let (sequence, manifest) = (
            self.load(writer.store, &snapshot.tenant).await?.saturating_add(1),
            scope.new_manifest(options),
        );
        let previous = match &self.latest {
            Some((_, latest)) => scope.match_checkpoint(Arc::clone(latest), options).await?,
            None => None,
        };
        let count = |of: &TenantSnapshot, range| of.select_blocks(range, |_| true).len();
        let unsummed = previous.as_ref().map_or(manifest.blocks.len(), |of| {
            of.sources.with_summed(false).blocks_with_spans_or_logs(TimeRange::ALL).len()
        });
        if unsummed != self.unsummed.0 {
            self.unsummed = (unsummed, now);
        }
        match previous.as_ref().filter(|previous| previous.from <= start) {
            Some(previous) if previous.manifest.blocks == manifest.blocks => {
                self.revision = manifest.revision;
                return Ok(());
            }
            Some(_) if !self.is_due(now, context.clock.now_unix()) => return Ok(()),
            _ if previous.is_none() && self.latest.take().is_some() => {
                context.metrics.checkpoint_restarts.inc()
            }
            _ => {}
        }
        let update = CheckpointUpdate { writer, scope, start, manifest, history: &self.history };
        let manifest = Box::pin(update.run(previous.as_ref())).await?;
        self.sequence = Some(sequence);
        let bytes = manifest.encode_to_vec();
        let id = ManifestId::new(sequence, &bytes);
        writer.store.put(&id.key(&snapshot.tenant), bytes).await?;
        let earlier = start..manifest.from_minute;
        self.unsummed.0 =
            if earlier.is_empty() { 0 } else { count(snapshot, time_range(&earlier)) };
        (self.revision, self.updated_at) = (manifest.revision, now);
        self.latest = Some((id, Arc::new(manifest)));
        Ok(())
    }

    fn is_due(&self, now: Duration, now_unix: UnixNanos) -> bool {
        let (blocks, changed_at) = self.unsummed;
        let pace = changed_at
            .saturating_sub(self.updated_at)
            .checked_div(u32::try_from(blocks).unwrap_or(u32::MAX));
        let is_quiet = pace.is_none_or(|pace| now >= changed_at + QUIET_MAX.min(2 * pace));
        let scheduled =
            now_unix.as_seconds().saturating_sub(UPDATE_SECOND) / 60 * 60 + UPDATE_SECOND;
        let is_scheduled =
            now > self.updated_at + now_unix.since(UnixNanos::from_seconds(scheduled));
        is_quiet || blocks >= UNSUMMED_BLOCKS_MAX || is_scheduled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_flushes_are_summed_once_a_minute() {
        let is_due = |updated_at, now| {
            let [updated_at, now] = [updated_at, now].map(Duration::from_secs);
            let state = TenantCheckpoints { updated_at, unsummed: (1, now), ..Default::default() };
            state.is_due(now, UnixNanos::from_seconds(6_000 + now.as_secs()))
        };
        assert_eq!([64, 65, 90].map(|now| is_due(40, now)), [false, true, true]);
        assert_eq!([67, 124, 125].map(|now| is_due(65, now)), [false, false, true]);
    }
}
