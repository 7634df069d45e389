//! Finds the blocks that may have some traces, by their cached filters and by trace indexes.

use std::collections::BTreeMap;

use clew_catalog::ShardId;
use clew_model::TraceId;

use crate::fanout::scope::QueryScope;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

/// Up to this many filters are read at once, so an index would only add round trips.
const FILTERS_MAX: usize = 64;

/// The filters for one look-up may take the size of their cache divided by this.
const FILTER_CACHE_SHARE: u64 = 16;

/// The approximate size of a cached filter.
const FILTER_BYTES_PER_TRACE: u64 = 2;
const FILTER_BYTES_MIN: u64 = 160;

impl QueryScope<'_> {
    /// Those of `blocks` that may have one of the traces. This reads no block.
    pub(crate) async fn blocks_with_traces(
        self,
        blocks: &[BlockRef],
        ids: &[TraceId],
    ) -> Vec<BlockRef> {
        let QueryScope { context, snapshot, .. } = self;
        let mut blocks = context.blocks.candidate_blocks(blocks, ids);
        if has_cheap_filters(&blocks, context.config.filter_cache_bytes.0) {
            return blocks;
        }
        let by_shard = self.traces_by_shard(ids);
        let of_shard = |shard| match &by_shard {
            Some(by_shard) => by_shard.get(&shard).map_or(&[][..], Vec::as_slice),
            None => ids,
        };
        blocks.retain(|block| !of_shard(block.object.shard()).is_empty());
        context.indexes.look_up_traces(snapshot, blocks, of_shard).await
    }

    /// The traces that may have spans in each shard. `None` if any shard may have any.
    pub(crate) fn traces_by_shard(
        self,
        ids: &[TraceId],
    ) -> Option<BTreeMap<ShardId, Vec<TraceId>>> {
        let TenantSnapshot { tenant, view, .. } = self.snapshot;
        let mut by_shard = BTreeMap::<_, Vec<_>>::new();
        for &id in ids {
            let own = self.context.snapshots.rings.candidate_shards(&view.generations, tenant, id);
            // A restored catalog may not know earlier shard maps.
            for shard in own.filter(|_| !view.map_guessed)? {
                by_shard.entry(shard).or_default().push(id);
            }
        }
        Some(by_shard)
    }
}

fn has_cheap_filters(blocks: &[BlockRef], cache_bytes: u64) -> bool {
    let filter_bytes = |block: &BlockRef| {
        block.block.traces.saturating_mul(FILTER_BYTES_PER_TRACE).max(FILTER_BYTES_MIN)
    };
    let bytes = blocks.iter().map(filter_bytes).fold(0, u64::saturating_add);
    blocks.len() <= FILTERS_MAX && bytes <= cache_bytes / FILTER_CACHE_SHARE
}
