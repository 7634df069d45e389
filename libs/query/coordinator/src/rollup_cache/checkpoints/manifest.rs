//! Describes the blocks of a checkpoint, and compares them with those of a later snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_block::BlockFooter;
use clew_catalog::{ObjectKey, ShardId, ShardView};
use clew_model::hash::hash;
use clew_model::time::HOUR_NANOS;
use clew_model::{UnixNanos, inject_bug};
use clew_proto::query::v1::RollupCheckpoint;
use clew_proto::query::v1::rollup_checkpoint::{Block, Watermark};
use clew_rollup::{Minute, RollupOptions, to_minute};
use clew_runtime::ServiceError;
use futures::stream::{self, StreamExt};

use crate::fanout::context::QueryContext;
use crate::fanout::scope::QueryScope;
use crate::rollup_cache::merged::period::time_range;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

/// A checkpoint is written far more often than a merged rollup, so it takes this many times more data.
const BYTES_MIN_FACTOR: u64 = 8;

/// Number of footers that are read concurrently.
const FOOTERS_AT_ONCE: usize = 128;

/// A checkpoint as it applies to one snapshot.
pub(crate) struct MatchedCheckpoint {
    pub(crate) manifest: Arc<RollupCheckpoint>,
    /// The first minute for which its sums still hold.
    pub(crate) from: Minute,
    /// The sources of the snapshot, which say whether they are summed.
    pub(super) sources: TenantSnapshot,
}

impl QueryContext {
    /// The first minute that the checkpoints of a tenant should have. `None` if it should have none.
    pub(crate) fn checkpoint_start(&self, snapshot: &TenantSnapshot) -> Option<Minute> {
        let bytes_min = self.config.merge_rollups_above.0.saturating_mul(BYTES_MIN_FACTOR);
        if bytes_min == 0 {
            return None;
        }
        // Twice as long as it takes until an hour can be merged.
        let length = self.horizon().saturating_add(HOUR_NANOS).saturating_mul(2);
        let start = to_minute(self.clock.now_unix().0.saturating_sub(length));
        snapshot.has_block_bytes(time_range(&(start..Minute::MAX)), bytes_min).then_some(start)
    }
}

impl QueryScope<'_> {
    /// A manifest of the blocks of the scope, without any sums yet.
    pub(super) fn new_manifest(self, options: &RollupOptions) -> RollupCheckpoint {
        let describe = |of: &BlockRef| Block {
            key: of.object.random(),
            min_unix_nanos: of.block.min_time.0,
            max_unix_nanos: of.block.time_bound().0,
        };
        let mut blocks = Vec::from_iter(
            self.snapshot.blocks_with_spans_or_logs(self.reach()).iter().map(describe),
        );
        blocks.sort_unstable_by_key(|block| block.key);
        let watermark = |of: &ShardView| Watermark {
            shard: of.shard.0,
            incarnation: of.incarnation.0,
            index: of.watermark.index,
        };
        RollupCheckpoint {
            fingerprint: self.fingerprint(options),
            revision: self.snapshot.view.revision,
            watermarks: self.snapshot.view.shards.values().map(watermark).collect(),
            blocks,
            from_minute: Minute::MAX,
            ..RollupCheckpoint::default()
        }
    }

    pub(super) fn fingerprint(self, options: &RollupOptions) -> u64 {
        let TenantSnapshot { tenant, view, .. } = self.snapshot;
        let mut bytes =
            format!("{tenant}\0{}\0{}\0", self.context.horizon(), view.incarnation).into_bytes();
        bytes.extend(view.cluster.into_iter().flat_map(|cluster| cluster.0));
        options.encode(&mut bytes);
        bytes
            .extend(view.quarantined(tenant).flat_map(|block| block.object.random().to_le_bytes()));
        hash(0, &bytes)
    }

    /// Whether the snapshot has everything that the checkpoint has, and counts it the same way.
    fn follows(self, manifest: &RollupCheckpoint, options: &RollupOptions) -> bool {
        let TenantSnapshot { tenant, view, .. } = self.snapshot;
        let is_reached = |known: &Watermark| {
            let shard = view.shards.get(&ShardId(known.shard));
            shard.is_some_and(|shard| {
                shard.incarnation.0 == known.incarnation && shard.watermark.index >= known.index
            })
        };
        let has_deletion = view.first_deletion(tenant, manifest.revision).is_some();
        inject_bug!("bug::checkpoint_of_deleted", let has_deletion = false);
        !has_deletion
            && manifest.fingerprint == self.fingerprint(options)
            && manifest.watermarks.iter().all(is_reached)
    }

    /// `None` if the checkpoint is of no use for the scope. Fails if a footer cannot be read.
    pub(super) async fn match_checkpoint(
        self,
        manifest: Arc<RollupCheckpoint>,
        options: &RollupOptions,
    ) -> Result<Option<MatchedCheckpoint>, ServiceError> {
        let mut range = self.range;
        range.start = range.start.max(time_range(&(manifest.from_minute..Minute::MAX)).start);
        if range.start >= range.end || !self.follows(&manifest, options) {
            return Ok(None);
        }
        let reach = self.with_range(range).reach();
        let (mut blocks, mut merged) = (self.snapshot.blocks_with_spans_or_logs(reach), Vec::new());
        // The listed blocks whose spans are still stored, and the end of those that are not.
        let (mut found, mut removed_until) = (BTreeSet::new(), 0);
        for block in &mut blocks {
            let key = block.object.random();
            block.is_summed =
                manifest.blocks.binary_search_by_key(&key, |listed| listed.key).is_ok();
            match block.object {
                _ if block.is_summed => drop(found.insert(key)),
                ObjectKey::Compacted(_) => merged.push(Box::pin(async move {
                    (self.context.blocks.footer(block).await, block)
                })),
                ObjectKey::Flush(_) if is_summed(&manifest, block.object) == Some(false) => {}
                ObjectKey::Flush(_) => return Ok(None),
            }
        }
        let mut footers = stream::iter(merged).buffer_unordered(FOOTERS_AT_ONCE);
        while let Some((footer, block)) = footers.next().await {
            let footer = footer?;
            let Some((inputs, are_summed)) = merge_inputs(&manifest, &footer) else {
                return Ok(None);
            };
            block.is_summed = are_summed;
            // Traces that are gone, or that now count differently, could not be retracted.
            let meta = &footer.compaction_meta;
            if are_summed && meta.is_recounted && meta.last_deletion > 0 {
                // The deletion has erased names that must not stay in runs, even unread.
                return Ok(None);
            }
            if are_summed && (block.is_rollup_only || meta.is_downsampled || meta.is_recounted) {
                removed_until = removed_until.max(block.block.max_time.0);
            } else {
                found.extend(inputs.iter().map(ObjectKey::random));
            }
        }
        drop(footers);
        let is_removed = |listed: &&Block| {
            reach.overlaps(UnixNanos(listed.min_unix_nanos), UnixNanos(listed.max_unix_nanos))
                && !found.contains(&listed.key)
        };
        let removed = manifest.blocks.iter().filter(is_removed).map(|listed| listed.max_unix_nanos);
        let from = manifest
            .from_minute
            .max(to_minute(removed.fold(removed_until, u64::max)).saturating_add(1));
        let sources = self.snapshot.with_sources(blocks, |_| true);
        Ok((from <= to_minute(range.end.0)).then_some(MatchedCheckpoint {
            manifest,
            from,
            sources,
        }))
    }
}

/// Whether the spans of an object were flushed before the checkpoint, if its key tells.
fn is_summed(manifest: &RollupCheckpoint, object: ObjectKey) -> Option<bool> {
    match object {
        ObjectKey::Compacted(key) => (key.job.0 <= manifest.revision).then_some(true),
        ObjectKey::Flush(key) => {
            let watermark = manifest.watermarks.iter().find(|known| known.shard == key.shard.0);
            Some(watermark.is_some_and(|known| {
                key.incarnation.0 != known.incarnation || key.through <= known.index
            }))
        }
    }
}

/// The inputs of a merged block, and whether they are summed. `None` unless all or none of them are,
/// or if the merge has deleted spans that are in the sums.
fn merge_inputs(
    manifest: &RollupCheckpoint,
    footer: &BlockFooter,
) -> Option<(Vec<ObjectKey>, bool)> {
    let inputs: Vec<ObjectKey> =
        footer.lineage.iter().map(|key| ObjectKey::parse(key).ok()).collect::<Option<_>>()?;
    let are_summed = is_summed(manifest, *inputs.first()?)?;
    let are_alike = inputs.iter().all(|input| is_summed(manifest, *input) == Some(are_summed));
    (are_alike && footer.compaction_meta.last_deletion <= manifest.revision)
        .then_some((inputs, are_summed))
}
