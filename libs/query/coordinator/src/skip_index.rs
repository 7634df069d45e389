//! Rules out blocks with the trace and value indexes that compactors write.
//!
//! An index only ever removes blocks that it names, and blocks never change. So if an index is
//! old, missing or damaged, more blocks are read, and the response is the same.

mod look_up;
mod tags;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_block::{BlockError, SkipIndexPage, TagDirectory};
use clew_bucket::{Bucket, BucketError};
use clew_catalog::{
    ListedSkipIndex, ShardId, SkipIndexKey, SkipIndexKind, SkipIndexListing, SkipIndexPart,
};
use clew_runtime::{Clock, Deps};
use futures::stream::{self, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use prometheus::IntCounterVec;

pub(crate) use self::look_up::ValueCandidates;
pub(crate) use self::tags::{SummarisedTags, TagSelection};
use crate::cache::{CacheBudget, CacheKind, MemoryCache};
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

/// How long the list of the indexes of a tenant in a shard is used.
const LISTING_AGE_MAX: Duration = Duration::from_secs(10);

/// Numbers of shards, and of indexes in each, that one query reads concurrently.
const SHARDS_AT_ONCE: usize = 32;
const INDEXES_AT_ONCE: usize = 32;

/// Listing value indexes is not worth a request for fewer blocks of a shard, unless they are large.
const INDEXED_BLOCKS_MIN: usize = 3;
const INDEXED_BYTES_MIN: u64 = 4 << 20;

/// The indexes of one kind that a tenant has in a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct IndexDirectory {
    kind: SkipIndexKind,
    shard: ShardId,
    seed: u64,
}

type SharedListing = Arc<[Arc<ListedSkipIndex>]>;

pub(crate) struct SkipIndexReader {
    bucket: Bucket,
    clock: Clock,
    /// With the time at which they were listed.
    listings: Mutex<BTreeMap<IndexDirectory, (Duration, SharedListing)>>,
    pages: MemoryCache<(SkipIndexKey, u32), Arc<SkipIndexPage>>,
    directories: MemoryCache<SkipIndexKey, Arc<TagDirectory>>,
    trace_reads: IntCounterVec,
    value_reads: IntCounterVec,
}

/// Why an index could not be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum IndexFailure {
    Replaced,
    Damaged,
    Unavailable,
}

impl From<BlockError> for IndexFailure {
    fn from(error: BlockError) -> IndexFailure {
        match error {
            BlockError::UnsupportedVersion { .. } => IndexFailure::Unavailable,
            _ => IndexFailure::Damaged,
        }
    }
}

/// Blocks of one shard, in the order of their positions in indexes.
struct ShardBlocks {
    /// `None` if no index is read for them.
    directory: Option<IndexDirectory>,
    blocks: Vec<BlockRef>,
}

impl ShardBlocks {
    fn divide(
        snapshot: &TenantSnapshot,
        kind: SkipIndexKind,
        blocks: Vec<BlockRef>,
    ) -> Vec<ShardBlocks> {
        let seed = snapshot
            .view
            .cluster
            .map(|cluster| SkipIndexKey::tenant_seed(cluster, &snapshot.tenant));
        let mut by_shard: BTreeMap<ShardId, Vec<BlockRef>> = BTreeMap::new();
        for block in blocks {
            by_shard.entry(block.object.shard()).or_default().push(block);
        }
        let of_shard = |(shard, mut blocks): (ShardId, Vec<BlockRef>)| {
            blocks.sort_unstable_by_key(|block| kind.position(block.object, &block.block));
            let is_worth_it = blocks.len() >= INDEXED_BLOCKS_MIN
                || kind == SkipIndexKind::Traces
                || blocks.iter().map(|block| block.block.length).sum::<u64>() >= INDEXED_BYTES_MIN;
            let directory =
                seed.filter(|_| is_worth_it).map(|seed| IndexDirectory { kind, shard, seed });
            ShardBlocks { directory, blocks }
        };
        by_shard.into_iter().map(of_shard).collect()
    }

    /// The blocks that an index may cover.
    fn in_range(&self, key: SkipIndexKey) -> Range<usize> {
        let position = |block: &BlockRef| key.kind.position(block.object, &block.block);
        let start = self.blocks.partition_point(|block| position(block) < key.first);
        start..self.blocks.partition_point(|block| position(block) <= key.last).max(start)
    }

    /// Removes the blocks that are marked.
    fn remove(&mut self, is_marked: Vec<bool>) {
        let mut is_marked = is_marked.into_iter();
        self.blocks.retain(|_| is_marked.next() == Some(false));
    }
}

impl SkipIndexReader {
    pub(crate) fn new(bucket: Bucket, deps: &Deps, caches: &CacheBudget) -> SkipIndexReader {
        SkipIndexReader {
            bucket,
            clock: deps.clock.clone(),
            listings: Mutex::default(),
            pages: caches.cache(CacheKind::IndexPages),
            directories: caches.cache(CacheKind::TagDirectories),
            trace_reads: deps.metrics.counters(
                "clew_querier_trace_index_reads_total",
                "Pages of trace indexes that were read from the bucket, by outcome.",
                &["outcome"],
            ),
            value_reads: deps.metrics.counters(
                "clew_querier_value_index_reads_total",
                "Pages and tag summaries of value indexes that were read from the bucket, by outcome.",
                &["outcome"],
            ),
        }
    }

    /// Runs `read` on the indexes that may cover some of the blocks, with the range of these. Leaves out
    /// the indexes that fail.
    async fn read_indexes<T, F: Future<Output = Result<T, IndexFailure>>>(
        &self,
        shard: &ShardBlocks,
        read: impl Fn(Arc<ListedSkipIndex>, Range<usize>) -> F,
    ) -> Vec<T> {
        let (mut results, mut tried) = (Vec::new(), BTreeSet::new());
        let Some(directory) = shard.directory.filter(|_| !shard.blocks.is_empty()) else {
            return results;
        };
        // If an index has been merged into another, a second listing shows that one.
        for _ in 0..2 {
            let mut reads = Vec::new();
            for index in self.listing(directory).await.iter() {
                let range = shard.in_range(index.key);
                if !range.is_empty() && tried.insert(index.key) {
                    reads.push(read(Arc::clone(index), range));
                }
            }
            let outcomes: Vec<_> = stream::iter(reads).buffered(INDEXES_AT_ONCE).collect().await;
            let is_stale = outcomes.iter().any(|it| matches!(it, Err(IndexFailure::Replaced)));
            results.extend(outcomes.into_iter().flatten());
            if !is_stale {
                break;
            }
            self.listings.lock().remove(&directory);
        }
        results
    }

    /// Empty if the bucket cannot be listed.
    async fn listing(&self, directory: IndexDirectory) -> SharedListing {
        let now = self.clock.monotonic();
        let is_recent = |listed_at: &Duration| now.saturating_sub(*listed_at) < LISTING_AGE_MAX;
        let cached = self.listings.lock().get(&directory).cloned();
        if let Some((_, listing)) = cached.filter(|(listed_at, _)| is_recent(listed_at)) {
            return listing;
        }
        let IndexDirectory { kind, shard, seed } = directory;
        let listed = self.bucket.list(&kind.tenant_directory(shard, seed));
        let listed: Vec<_> = listed.try_collect().await.unwrap_or_else(|error| {
            tracing::warn!(?kind, problem = %error, "cannot list indexes, reading blocks instead");
            Vec::new()
        });
        let listing =
            SkipIndexListing::new(listed.iter().map(|object| (&*object.key, object.size)));
        let listing: SharedListing = listing.complete.into_iter().map(Arc::new).collect();
        let mut listings = self.listings.lock();
        listings.retain(|_, (listed_at, _)| is_recent(listed_at));
        listings.insert(directory, (now, Arc::clone(&listing)));
        listing
    }

    /// Reads and parses some bytes of an index. A damaged one is deleted, so that a compactor writes it again.
    async fn read<T>(
        &self,
        (key, part): (SkipIndexKey, SkipIndexPart),
        range: Range<u64>,
        parse: impl Fn(Bytes) -> Result<T, BlockError>,
    ) -> Result<T, IndexFailure> {
        let object = key.object(part);
        let mut read = Err(IndexFailure::Damaged);
        // A single transfer may be faulty.
        for _ in 0..2 {
            if matches!(read, Err(IndexFailure::Damaged)) {
                read = match self.bucket.get_range(&object, range.clone()).await {
                    Ok(bytes) => parse(bytes).map_err(IndexFailure::from),
                    Err(BucketError::NotFound { .. }) => Err(IndexFailure::Replaced),
                    Err(BucketError::TooShort { .. }) => Err(IndexFailure::Damaged),
                    Err(_) => Err(IndexFailure::Unavailable),
                };
            }
        }
        let outcome = match read.as_ref().err().copied() {
            None => "ok",
            Some(IndexFailure::Damaged) => {
                tracing::warn!(%object, "deleting a damaged index");
                // If this fails, the next query tries again.
                self.bucket.delete(&object).await.ok();
                "damaged"
            }
            Some(IndexFailure::Replaced) => "replaced",
            Some(IndexFailure::Unavailable) => "unavailable",
        };
        let reads = match key.kind {
            SkipIndexKind::Traces => &self.trace_reads,
            SkipIndexKind::Values => &self.value_reads,
        };
        reads.with_label_values(&[outcome]).inc();
        read
    }
}
