//! Decides when the checkpoint of one tenant is due, and stores its manifests.

use std::sync::Arc;
use std::time::Duration;

use clew_model::{TenantId, TimeRange, UnixNanos};
use clew_proto::query::v1::RollupCheckpoint;
use clew_rollup::Minute;
use clew_runtime::ServiceError;
use prost::Message;

use super::keys::manifests_prefix;
use super::manifest_id::ManifestId;
use super::runs::RunHistory;
use super::update::CheckpointUpdate;
use crate::fanout::scope::QueryScope;
use crate::rollup_cache::RollupCacheWriter;
use crate::rollup_cache::merged::period::time_range;
use crate::rollup_cache::store::RollupStore;
use crate::snapshot::tenant::TenantSnapshot;

/// Flushes are summed at this second of each minute. The watcher of incidents reads the minute ten
/// seconds later, and then has little left to decode and join.
const UPDATE_SECOND: u64 = 5;

/// They are also summed when there are this many, or when no further one has come for up to this
/// long. Fewer at a time would repeat the same series in more runs.
const UNSUMMED_BLOCKS_MAX: usize = 8;
const QUIET_MAX: Duration = Duration::from_secs(15);

/// Exponential backoff after failures: the first pause, and the maximum number of doublings.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
const BACKOFF_DOUBLINGS_MAX: u32 = 7;

/// The state of the checkpoints of one tenant.
#[derive(Default, Clone)]
pub(super) struct TenantCheckpoints {
    pub(super) latest: Option<(ManifestId, Arc<RollupCheckpoint>)>,
    /// That of the latest manifest in the bucket, once it was listed.
    sequence: Option<u64>,
    /// The revision of the catalog up to which flushes are summed.
    pub(super) revision: u64,
    /// Number of blocks that wait, and when that last changed.
    pub(super) unsummed: (usize, Duration),
    updated_at: Duration,
    history: Arc<RunHistory>,
    pub(super) failures: u32,
    retry_at: Duration,
}

impl TenantCheckpoints {
    /// Whether [`Self::attempt`] may have something to do, as of a revision of the catalog.
    pub(super) fn needs_attempt(&self, revision: u64, now: Duration) -> bool {
        (self.revision != revision || self.unsummed.0 > 0) && now >= self.retry_at
    }

    pub(super) async fn attempt(
        &mut self,
        writer: &RollupCacheWriter<'_>,
        snapshot: &TenantSnapshot,
        start: Minute,
    ) {
        let (clock, tenant) = (&writer.context.clock, &snapshot.tenant);
        let scope =
            QueryScope::new(writer.context, snapshot, time_range(&(start..Minute::MAX)), true);
        match Box::pin(self.update(writer, scope, start)).await {
            Ok(()) => self.failures = 0,
            Err(error) => {
                tracing::warn!(%tenant, problem = %error, "cannot sum rollups");
                self.retry_at = clock.monotonic()
                    + RETRY_PAUSE * (1 << self.failures.min(BACKOFF_DOUBLINGS_MAX));
                self.failures += 1;
                writer.context.metrics.sum_failures.with_label_values(&["checkpoint"]).inc();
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
        // Each update of head sums would add up the same flushes again.
        let has_head_sums = writer.store.head_sums.demand(&snapshot.tenant, now).is_some();
        match previous.as_ref().filter(|previous| previous.from <= start) {
            Some(previous) if previous.manifest.blocks == manifest.blocks => {
                self.revision = manifest.revision;
                return Ok(());
            }
            Some(_) if !has_head_sums && !self.is_due(now, context.clock.now_unix()) => {
                return Ok(());
            }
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
