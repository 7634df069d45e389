//! Decides which skip indexes of a tenant in a shard to write, to merge and to keep.
//!
//! The blocks of each compaction window form a group. For trace indexes, the flushes form one of their
//! own. Within a group, each index is more than twice as large as all smaller ones together. So there
//! are few, and an entry is rewritten a few times. Once the next window has begun, they become one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use clew_block::{IndexedBlock, SKIP_INDEX_BLOCKS_MAX};
use clew_catalog::{
    ListedSkipIndex, ObjectKey, ObjectMeta, SkipIndexKey, SkipIndexKind, TenantBlock,
};
use clew_model::UnixNanos;

use crate::CompactorConfig;
use crate::config::nanos;

/// Maximum number of traces in a trace index, which is then about 450 MB.
const INDEX_TRACES_MAX: u64 = 128 << 20;

/// Maximum number of traces that one job reads from blocks. Each takes 16 bytes of memory.
const NEW_TRACES_MAX: u64 = 4 << 20;

/// The same for the bytes of blocks whose values it reads.
const NEW_BYTES_MAX: u64 = 128 << 20;

/// This many merged blocks are indexed even if they are small parts of shared objects.
const UNINDEXED_BLOCKS_MAX: usize = 64;

/// The values of this many bytes of blocks are indexed at once, because a phrase would scan them.
const UNINDEXED_BYTES_MAX: u64 = 4 << 20;

/// A tenant with this many bytes in a shard gets value indexes, however few blocks it has.
const INDEXED_TENANT_BYTES_MIN: u64 = 32 << 20;

/// While the blocks of a past window are replaced, its value index is only rewritten once one in this
/// many is gone. It is twelve times as large as a trace index.
const REPLACED_SHARE: usize = 8;

/// An index in the bucket.
#[derive(Debug, Clone)]
pub(super) struct StoredIndex {
    pub(super) listed: ListedSkipIndex,
    pub(super) blocks: Vec<IndexedBlock>,
    /// Estimated from its first page.
    pub(super) entries: u64,
}

impl StoredIndex {
    pub(super) const fn key(&self) -> SkipIndexKey {
        self.listed.key
    }
}

#[derive(Debug)]
pub(super) struct LiveBlock<'a> {
    pub(super) object: &'a ObjectMeta,
    pub(super) block: TenantBlock,
}

impl LiveBlock<'_> {
    pub(super) fn digest(&self) -> u64 {
        SkipIndexKey::block_digest(self.object.key, &self.block)
    }
}

/// An index with the live blocks for which it is needed.
pub(super) struct NeededSkipIndex<'a> {
    pub(super) stored: &'a StoredIndex,
    pub(super) own: Vec<(IndexedBlock, &'a LiveBlock<'a>)>,
}

impl NeededSkipIndex<'_> {
    /// The number of its blocks that are gone, or that another index covers.
    fn replaced(&self) -> usize {
        self.stored.blocks.len() - self.own.len()
    }
}

/// The inputs of a new index.
#[derive(Default)]
pub(super) struct IndexJob<'a> {
    pub(super) blocks: Vec<&'a LiveBlock<'a>>,
    pub(super) indexes: Vec<NeededSkipIndex<'a>>,
}

pub(super) struct IndexPlan<'a> {
    pub(super) jobs: Vec<IndexJob<'a>>,
    /// The indexes that are still needed. Jobs delete those that they replace.
    pub(super) used: BTreeSet<SkipIndexKey>,
    /// Whether one of these must be rewritten, because it may have deleted values.
    pub(super) must_purge: bool,
}

#[derive(Clone, Copy)]
pub(super) struct IndexPlanner<'a> {
    pub(super) config: &'a CompactorConfig,
    pub(super) kind: SkipIndexKind,
    pub(super) now: UnixNanos,
    /// Whether a deletion of the tenant is in progress.
    pub(super) has_deletion: bool,
}

fn total(numbers: impl Iterator<Item = u64>) -> u64 {
    numbers.fold(0, u64::saturating_add)
}

impl IndexPlanner<'_> {
    /// Whether a tenant with these blocks in a shard needs indexes there.
    pub(super) fn needs_index<'b>(self, blocks: impl Iterator<Item = &'b TenantBlock>) -> bool {
        let mut bytes = 0u64;
        blocks.enumerate().any(|(before, block)| {
            bytes = bytes.saturating_add(block.length);
            before >= self.config.fan_in as usize
                || self.kind == SkipIndexKind::Values && bytes >= INDEXED_TENANT_BYTES_MIN
        })
    }

    pub(super) fn plan<'a>(
        self,
        blocks: &'a [LiveBlock<'a>],
        stored: impl Iterator<Item = &'a StoredIndex>,
    ) -> IndexPlan<'a> {
        let is_needed = self.needs_index(blocks.iter().map(|live| &live.block));
        let mut unindexed = BTreeMap::from_iter(blocks.iter().map(|live| (live.digest(), live)));
        let window = |live: &LiveBlock<'_>| match (self.kind, live.object.key) {
            (SkipIndexKind::Traces, ObjectKey::Flush(_)) => None,
            _ => Some(live.object.data_at.0 / nanos(self.config.window.0).max(1)),
        };
        // The largest first, so that an index wins over those that were merged into it. Of two with the
        // same live blocks, the one without the values of others wins.
        let mut stored: Vec<_> = stored.collect();
        let live_count = |index: &StoredIndex| {
            index.blocks.iter().filter(|block| unindexed.contains_key(&block.digest)).count()
        };
        stored.sort_by_cached_key(|it| (Reverse(live_count(it)), it.blocks.len(), it.key()));
        let mut groups: BTreeMap<Option<u64>, IndexJob<'a>> = BTreeMap::new();
        let mut used = BTreeSet::new();
        for stored in stored {
            let take = |block: &IndexedBlock| Some((*block, unindexed.remove(&block.digest)?));
            let index =
                NeededSkipIndex { stored, own: stored.blocks.iter().filter_map(take).collect() };
            if let Some((_, first)) = index.own.first()
                && (is_needed || !self.must_be_purged(&index))
            {
                used.insert(stored.key());
                groups.entry(window(first)).or_default().indexes.push(index);
            }
        }
        for live in unindexed.into_values() {
            groups.entry(window(live)).or_default().blocks.push(live);
        }
        let mut indexes = groups.values().flat_map(|group| &group.indexes);
        let must_purge = indexes.any(|index| self.must_be_purged(index));
        let newest = groups.keys().next_back().copied();
        // The newest first, because recent traces are looked up most.
        let groups = groups.into_iter().rev().filter(|_| is_needed);
        let jobs = groups.filter_map(|(window, group)| {
            let is_closed = window.is_some() && Some(window) != newest;
            self.select_inputs(group, is_closed, window.is_some())
        });
        IndexPlan { jobs: jobs.collect(), used, must_purge }
    }

    /// Whether the index must be rewritten because it has values of replaced blocks, which may be deleted data.
    /// This is due after half the grace period during a deletion, and otherwise after one window.
    fn must_be_purged(self, index: &NeededSkipIndex<'_>) -> bool {
        let age_min =
            if self.has_deletion { self.config.grace.0 / 2 } else { self.config.window.0 };
        // An index from a clock that was ahead must not wait for its time.
        let age = self.now.as_seconds().abs_diff(index.stored.key().written);
        self.kind == SkipIndexKind::Values && index.replaced() > 0 && age >= age_min.as_secs()
    }

    /// Selects the inputs of a job from all indexes and all unindexed blocks of a group.
    fn select_inputs(
        self,
        mut group: IndexJob<'_>,
        is_closed: bool,
        has_window: bool,
    ) -> Option<IndexJob<'_>> {
        let of_values = self.kind == SkipIndexKind::Values;
        let is_urgent = group.indexes.iter().any(|index| self.must_be_purged(index))
            || of_values
                && total(group.blocks.iter().map(|it| it.block.length)) >= UNINDEXED_BYTES_MAX;
        // Blocks count by their share of their objects, so more tenants do not mean more uploads.
        let share = |it: &&LiveBlock<'_>| it.block.length as f64 / it.object.size.max(1) as f64;
        let objects: f64 = group.blocks.iter().map(share).sum();
        let is_due = objects >= f64::from(self.config.fan_in) / 4.0
            || has_window && group.blocks.len() >= UNINDEXED_BLOCKS_MAX
            || is_closed;
        if !is_due && !is_urgent {
            return None;
        }
        let position = |it: &LiveBlock<'_>| self.kind.position(it.object.key, &it.block);
        group.blocks.sort_by_key(|live| (Reverse(position(live)), live.object.key));
        let mut read = 0u64;
        let fitting = group.blocks.iter().take(SKIP_INDEX_BLOCKS_MAX).take_while(|live| {
            let has_room = read < if of_values { NEW_BYTES_MAX } else { NEW_TRACES_MAX };
            read =
                read.saturating_add(if of_values { live.block.length } else { live.block.traces });
            has_room
        });
        let mut job = IndexJob { blocks: fitting.copied().collect(), indexes: Vec::new() };
        let is_last = is_closed && job.blocks.len() == group.blocks.len();
        let mut traces = total(job.blocks.iter().map(|live| live.block.traces));
        let mut blocks = job.blocks.len();
        group.indexes.sort_by_key(|index| (index.own.len(), index.stored.key()));
        for index in group.indexes {
            let own = index.own.iter().map(|(_, live)| live.block.traces);
            let sum = traces.saturating_add(total(own));
            let fits = (of_values || sum <= INDEX_TRACES_MAX)
                && blocks + index.own.len() <= SKIP_INDEX_BLOCKS_MAX;
            let is_being_replaced = of_values
                && (1..index.stored.blocks.len() / REPLACED_SHARE).contains(&index.replaced());
            let is_wanted = is_last && !is_being_replaced
                || index.own.len() <= 2 * blocks
                || self.must_be_purged(&index);
            if fits && is_wanted {
                (traces, blocks) = (sum, blocks + index.own.len());
                job.indexes.push(index);
            }
        }
        // The filter of a single block is as good as a trace index.
        let is_useful =
            job.blocks.len() + job.indexes.len() >= 2 || of_values && !job.blocks.is_empty();
        (is_urgent || is_useful).then_some(job)
    }
}

#[cfg(test)]
mod tests {
    use clew_catalog::{Incarnation, LogPosition, ShardId, SkipIndexListing};
    use clew_model::TenantId;
    use clew_model::time::HOUR_NANOS;

    use super::*;

    const DAY_NANOS: u64 = 24 * HOUR_NANOS;

    /// A flush of 30 MB. Each day has 100.
    fn flush(number: u64) -> ObjectMeta {
        let at = UnixNanos(number * DAY_NANOS / 100);
        let block = TenantBlock {
            tenant: TenantId::single(),
            offset: 0,
            length: 30 << 20,
            tail_length: 10,
            min_time: at,
            max_time: at,
            spans: 1,
            traces: 1,
            splits: 0,
            ids: None,
            logs: None,
        };
        ObjectMeta {
            key: ObjectKey::flush(ShardId(0), Incarnation(1), number + 1, 1),
            size: block.length,
            from: number,
            through: LogPosition { term: 1, leader: 1, index: number + 1 },
            level: 0,
            created_at: at,
            data_at: at,
            revision: number,
            tenants: vec![block],
        }
    }

    /// A value index that was written just after its last block.
    fn index(numbers: std::ops::Range<u64>) -> StoredIndex {
        let written = flush(numbers.end).data_at.as_seconds();
        let name = format!("trace-index/values/00000/{0:016x}/0-0-1-{0:016x}-{written}-1", 0);
        let objects = ["0", "tags"].map(|part| format!("{name}-{part}"));
        let listed = SkipIndexListing::new(objects.iter().map(|it| (&**it, 1))).complete.remove(0);
        let digest =
            |object: ObjectMeta| SkipIndexKey::block_digest(object.key, &object.tenants[0]);
        let blocks = numbers.map(flush).map(digest).map(IndexedBlock::new).collect();
        StoredIndex { listed, blocks, entries: 1 }
    }

    /// The numbers of new blocks, and of blocks from other indexes, in each job.
    fn jobs(
        live: impl Iterator<Item = u64>,
        stored: &[StoredIndex],
        (now, has_deletion): (u64, bool),
    ) -> Vec<(usize, usize)> {
        let (objects, config) = (Vec::from_iter(live.map(flush)), &CompactorConfig::default());
        let live =
            objects.iter().map(|object| LiveBlock { object, block: object.tenants[0].clone() });
        let (live, now) = (Vec::from_iter(live), flush(now).data_at);
        let planner = IndexPlanner { config, kind: SkipIndexKind::Values, now, has_deletion };
        let sizes = |job: &IndexJob<'_>| {
            (job.blocks.len(), job.indexes.iter().map(|it| it.own.len()).sum())
        };
        planner.plan(&live, stored.iter()).jobs.iter().map(sizes).collect()
    }

    #[test]
    fn large_blocks_are_indexed_at_once_and_a_backlog_in_steps() {
        assert_eq!(jobs(0..51, &[index(0..50)], (51, false)), [(1, 0)]);
        assert_eq!(jobs(0..200, &[], (200, false)), [(5, 0), (5, 0)]);
    }

    #[test]
    fn the_indexes_of_a_past_day_become_one() {
        let stored = [index(0..90), index(90..100), index(100..101)];
        assert_eq!(jobs(0..101, &stored, (101, false)), [(0, 100)]);
        // Sampling has begun to replace its blocks.
        assert_eq!(jobs(5..101, &stored, (101, false)), []);
        assert_eq!(jobs(20..101, &stored, (101, false)), [(0, 80)]);
    }

    #[test]
    fn the_values_of_replaced_blocks_leave_with_a_deletion_or_within_a_day() {
        let stored = [index(0..50)];
        assert_eq!(jobs(1..50, &stored, (60, false)), []);
        assert_eq!(jobs(1..50, &stored, (60, true)), [(0, 49)]);
        assert_eq!(jobs(0..50, &stored, (60, true)), []);
        assert_eq!(jobs(1..50, &stored, (150, false)), [(0, 49)]);
    }
}
