//! Decides which trace indexes of a tenant in a shard to write, to merge and to keep.
//!
//! The blocks of each compaction window form a group, and so do the flushes. Within a group, each
//! index is more than twice as large as all smaller ones together. So there are few, and an entry
//! is rewritten a few times. Once the next window has begun, they become one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_block::TRACE_INDEX_BLOCKS_MAX;
use clew_catalog::{ObjectKey, ObjectMeta, TenantBlock, TraceIndexKey};

use crate::CompactorConfig;
use crate::config::nanos;

/// Maximum number of traces in an index, which is then about 450 MB.
const INDEX_TRACES_MAX: u64 = 128 << 20;

/// Maximum number of traces that one job reads from blocks. Each takes 16 bytes of memory.
const NEW_TRACES_MAX: u64 = 4 << 20;

/// This many merged blocks are indexed even if they are small parts of shared objects.
const UNINDEXED_BLOCKS_MAX: usize = 64;

/// A tenant with no more blocks in a shard needs no index there.
pub(super) fn few_blocks(config: &CompactorConfig) -> usize {
    config.fan_in as usize
}

/// An index in the bucket.
#[derive(Debug, Clone)]
pub(super) struct StoredIndex {
    pub(super) key: TraceIndexKey,
    pub(super) size: u64,
    /// The digests of the blocks that it covers.
    pub(super) blocks: Arc<[u64]>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct LiveBlock<'a> {
    pub(super) object: &'a ObjectMeta,
    pub(super) block: &'a TenantBlock,
}

impl LiveBlock<'_> {
    pub(super) fn digest(&self) -> u64 {
        TraceIndexKey::block_digest(self.object.key, self.block)
    }
}

/// An index with the live blocks for which it is needed.
pub(super) type UsedIndex<'a> = (&'a StoredIndex, Vec<LiveBlock<'a>>);

/// The inputs of a new index.
#[derive(Default)]
pub(super) struct IndexJob<'a> {
    pub(super) blocks: Vec<LiveBlock<'a>>,
    pub(super) indexes: Vec<UsedIndex<'a>>,
}

pub(super) struct IndexPlan<'a> {
    pub(super) jobs: Vec<IndexJob<'a>>,
    /// The indexes that are still needed. Jobs delete those that they replace.
    pub(super) used: BTreeSet<TraceIndexKey>,
}

pub(super) fn count_traces(blocks: &[LiveBlock<'_>]) -> u64 {
    blocks.iter().map(|live| live.block.traces).fold(0, u64::saturating_add)
}

impl<'a> IndexPlan<'a> {
    pub(super) fn new(
        config: &CompactorConfig,
        blocks: impl Iterator<Item = (&'a Arc<ObjectMeta>, &'a TenantBlock)>,
        stored: impl Iterator<Item = &'a StoredIndex>,
    ) -> IndexPlan<'a> {
        let blocks = blocks.filter(|(_, block)| block.spans > 0);
        let blocks = blocks.map(|(object, block)| LiveBlock { object, block });
        let mut unindexed: BTreeMap<u64, _> = blocks.map(|live| (live.digest(), live)).collect();
        let is_needed = unindexed.len() > few_blocks(config);
        let window = |live: &LiveBlock<'_>| match live.object.key {
            ObjectKey::Flush(_) => None,
            ObjectKey::Compacted(_) => Some(live.object.data_at.0 / nanos(config.window).max(1)),
        };
        // The largest first, so that an index wins over those that were merged into it.
        let mut stored: Vec<_> = stored.collect();
        let live_count = |index: &StoredIndex| {
            index.blocks.iter().filter(|digest| unindexed.contains_key(digest)).count()
        };
        stored.sort_by_cached_key(|index| (Reverse(live_count(index)), index.key));
        let mut groups: BTreeMap<Option<u64>, IndexJob<'a>> = BTreeMap::new();
        let mut used = BTreeSet::new();
        for index in stored {
            let own: Vec<_> = index.blocks.iter().filter_map(|d| unindexed.remove(d)).collect();
            if let Some(first) = own.first() {
                used.insert(index.key);
                groups.entry(window(first)).or_default().indexes.push((index, own));
            }
        }
        for live in unindexed.into_values() {
            groups.entry(window(&live)).or_default().blocks.push(live);
        }
        let newest = groups.keys().next_back().copied();
        // The newest first, because recent traces are looked up most.
        let groups = groups.into_iter().rev().filter(|_| is_needed);
        let jobs = groups.filter_map(|(window, group)| {
            let is_closed = window.is_some() && Some(window) != newest;
            group.select_inputs(config, is_closed, window.is_some())
        });
        IndexPlan { jobs: jobs.collect(), used }
    }
}

impl<'a> IndexJob<'a> {
    /// Selects the inputs of a job from all indexes and all unindexed blocks of a group.
    fn select_inputs(
        mut self,
        config: &CompactorConfig,
        is_closed: bool,
        is_merged: bool,
    ) -> Option<IndexJob<'a>> {
        // Blocks count by their share of their objects, so more tenants do not mean more uploads.
        let share =
            |live: &LiveBlock<'_>| live.block.length as f64 / live.object.size.max(1) as f64;
        let objects: f64 = self.blocks.iter().map(share).sum();
        let is_due = objects >= f64::from(config.fan_in) / 4.0
            || is_merged && self.blocks.len() >= UNINDEXED_BLOCKS_MAX
            || is_closed && self.blocks.len() + self.indexes.len() >= 2;
        if !is_due {
            return None;
        }
        self.blocks.sort_by_key(|live| live.object.key);
        let mut traces = 0u64;
        let fitting = self.blocks.iter().take(TRACE_INDEX_BLOCKS_MAX).take_while(|live| {
            let has_room = traces < NEW_TRACES_MAX;
            traces = traces.saturating_add(live.block.traces);
            has_room
        });
        let mut job = IndexJob { blocks: fitting.copied().collect(), indexes: Vec::new() };
        let is_last = is_closed && job.blocks.len() == self.blocks.len();
        let (mut traces, mut blocks) = (count_traces(&job.blocks), job.blocks.len());
        self.indexes.sort_by_key(|(index, own)| (own.len(), index.key));
        for (index, own) in self.indexes {
            let sum = traces.saturating_add(count_traces(&own));
            let fits = sum <= INDEX_TRACES_MAX && blocks + own.len() <= TRACE_INDEX_BLOCKS_MAX;
            if fits && (is_last || own.len() <= 2 * blocks) {
                (traces, blocks) = (sum, blocks + own.len());
                job.indexes.push((index, own));
            }
        }
        (job.blocks.len() + job.indexes.len() >= 2).then_some(job)
    }
}
