//! Rules out blocks for a look-up by ID with the trace indexes that compactors write.
//!
//! An index only ever removes blocks that it names, and blocks never change. So if an index is
//! old, missing or damaged, more filters are read, and the response is the same.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_block::{BlockError, TraceIndexEntry, TraceIndexLayout, TraceIndexPage};
use clew_catalog::{FeatureLevel, ShardId, TraceIndexKey};
use clew_model::{TraceId, inject_bug};
use clew_runtime::{Clock, Deps};
use clew_storage::{Bucket, BucketError};
use futures::TryStreamExt;
use futures::future::join_all;
use moka::sync::Cache;
use parking_lot::Mutex;
use prometheus::IntCounterVec;

use crate::fanout::context::QueryContext;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

/// How long the list of the indexes of a tenant in a shard is used.
const LISTING_AGE_MAX: Duration = Duration::from_secs(10);

/// The cache of pages gets the process's memory divided by this.
const CACHE_SHARE: u64 = 128;

/// Up to this many filters are read at once, so an index would only add round trips.
const FILTERS_MAX: usize = 64;

/// The filters for one look-up may take the size of their cache divided by this.
const FILTER_CACHE_SHARE: u64 = 16;

/// The approximate size of a cached filter.
const FILTER_BYTES_PER_TRACE: u64 = 2;
const FILTER_BYTES_MIN: u64 = 160;

/// Indexes with their sizes.
type TraceIndexListing = Arc<[(TraceIndexKey, u64)]>;

pub(crate) struct TraceIndexReader {
    bucket: Bucket,
    clock: Clock,
    /// By shard and seed, with the time at which they were listed.
    listings: Mutex<BTreeMap<(ShardId, u64), (Duration, TraceIndexListing)>>,
    pages: Cache<(TraceIndexKey, u32), Arc<TraceIndexPage>>,
    reads: IntCounterVec,
}

/// Why there is no page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PageFailure {
    Replaced,
    Damaged,
    Unavailable,
}

impl TraceIndexReader {
    /// Those of `blocks` that may contain the trace.
    pub(crate) async fn blocks_with_trace(
        &self,
        context: &QueryContext,
        snapshot: &TenantSnapshot,
        blocks: &[BlockRef],
        id: TraceId,
    ) -> Vec<BlockRef> {
        let blocks = context.blocks.candidate_blocks(blocks, &[id]);
        let filter_bytes = |block: &BlockRef| {
            block.block.traces.saturating_mul(FILTER_BYTES_PER_TRACE).max(FILTER_BYTES_MIN)
        };
        let bytes = blocks.iter().map(filter_bytes).fold(0, u64::saturating_add);
        let is_cheap = blocks.len() <= FILTERS_MAX
            && bytes <= context.config.filter_cache_bytes.0 / FILTER_CACHE_SHARE;
        let is_supported = context.router.feature_level() >= FeatureLevel::TRACE_INDEX;
        let Some(cluster) = snapshot.cluster().filter(|_| is_supported && !is_cheap) else {
            return blocks;
        };
        let seed = TraceIndexKey::tenant_seed(cluster, &snapshot.tenant);
        let mut by_shard: BTreeMap<ShardId, Vec<BlockRef>> = BTreeMap::new();
        for block in blocks {
            by_shard.entry(block.object.shard()).or_default().push(block);
        }
        let narrow = |(shard, blocks)| self.narrow(shard, seed, blocks, id);
        join_all(by_shard.into_iter().map(narrow)).await.into_iter().flatten().collect()
    }

    pub(crate) fn new(bucket: Bucket, deps: &Deps) -> TraceIndexReader {
        let weigh = |_: &_, page: &Arc<TraceIndexPage>| {
            u32::try_from(page.memory_bytes()).unwrap_or(u32::MAX)
        };
        let reads = deps.metrics.counters(
            "clew_querier_trace_index_reads_total",
            "Pages of trace indexes that were read from the bucket, by outcome.",
            &["outcome"],
        );
        TraceIndexReader {
            bucket,
            clock: deps.clock.clone(),
            listings: Mutex::default(),
            pages: Cache::builder().max_capacity(deps.memory / CACHE_SHARE).weigher(weigh).build(),
            reads,
        }
    }

    /// Removes the blocks of a shard that its indexes rule out.
    async fn narrow(
        &self,
        shard: ShardId,
        seed: u64,
        mut blocks: Vec<BlockRef>,
        id: TraceId,
    ) -> Vec<BlockRef> {
        blocks.sort_unstable_by_key(|block| block.object.job_number());
        // If an index has been merged into another, a second listing shows that one.
        for _ in 0..2 {
            let in_range = |key: &TraceIndexKey| {
                let start = blocks.partition_point(|b| b.object.job_number() < key.first_job);
                start..blocks.partition_point(|b| b.object.job_number() <= key.last_job)
            };
            let listing = self.listing(shard, seed).await;
            let mut reads = Vec::new();
            for (key, size) in listing.iter().copied() {
                let range = in_range(&key);
                if !range.is_empty() {
                    reads.push(async move { (key, range, self.page(key, size, id).await) });
                }
            }
            let (mut is_ruled_out, mut is_stale) = (vec![false; blocks.len()], false);
            for (key, range, page) in join_all(reads).await {
                is_stale |= matches!(page, Err(PageFailure::Replaced));
                let Ok(page) = page else { continue };
                let hash = layout(key).hash_id(&id);
                for at in range {
                    let block = TraceIndexKey::block_digest(blocks[at].object, &blocks[at].block);
                    is_ruled_out[at] |= page.rules_out(TraceIndexEntry { hash, block });
                    inject_bug!(
                        "bug::index_covers_all",
                        is_ruled_out[at] |= !page.blocks().contains(&block)
                    );
                }
            }
            let mut is_ruled_out = is_ruled_out.into_iter();
            blocks.retain(|_| is_ruled_out.next() == Some(false));
            if !is_stale {
                break;
            }
            self.listings.lock().remove(&(shard, seed));
        }
        blocks
    }

    /// Empty if the bucket cannot be listed.
    async fn listing(&self, shard: ShardId, seed: u64) -> TraceIndexListing {
        let now = self.clock.monotonic();
        let is_recent = |listed_at: &Duration| now.saturating_sub(*listed_at) < LISTING_AGE_MAX;
        let cached = self.listings.lock().get(&(shard, seed)).cloned();
        if let Some((_, listing)) = cached.filter(|(listed_at, _)| is_recent(listed_at)) {
            return listing;
        }
        let listed = self.bucket.list(&TraceIndexKey::tenant_directory(shard, seed));
        let listed: Vec<_> = listed.try_collect().await.unwrap_or_else(|error| {
            tracing::warn!(problem = %error, "cannot list trace indexes, reading filters instead");
            Vec::new()
        });
        let parsed = listed.iter().filter_map(|o| Some((TraceIndexKey::parse(&o.key)?, o.size)));
        let listing: TraceIndexListing = parsed.collect();
        let mut listings = self.listings.lock();
        listings.retain(|_, (listed_at, _)| is_recent(listed_at));
        listings.insert((shard, seed), (now, Arc::clone(&listing)));
        listing
    }

    /// The page for a trace. A damaged index is deleted, so that a compactor writes it again.
    async fn page(
        &self,
        key: TraceIndexKey,
        size: u64,
        id: TraceId,
    ) -> Result<Arc<TraceIndexPage>, PageFailure> {
        let number = layout(key).page_for_hash(layout(key).hash_id(&id));
        if let Some(page) = self.pages.get(&(key, number)) {
            return Ok(page);
        }
        let mut read = self.read_page(key, size, number).await;
        // A single transfer may be faulty.
        if matches!(read, Err(PageFailure::Damaged)) {
            read = self.read_page(key, size, number).await;
        }
        let outcome = match &read {
            Ok(page) => {
                self.pages.insert((key, number), Arc::clone(page));
                "ok"
            }
            Err(PageFailure::Damaged) => {
                tracing::warn!(%key, "deleting a damaged trace index");
                // If this fails, the next look-up tries again.
                self.bucket.delete(&key.to_string()).await.ok();
                "damaged"
            }
            Err(PageFailure::Replaced) => "replaced",
            Err(PageFailure::Unavailable) => "unavailable",
        };
        self.reads.with_label_values(&[outcome]).inc();
        read
    }

    async fn read_page(
        &self,
        key: TraceIndexKey,
        size: u64,
        number: u32,
    ) -> Result<Arc<TraceIndexPage>, PageFailure> {
        let range = layout(key).page_range(number, size);
        let bytes = match self.bucket.get_range(&key.to_string(), range).await {
            Ok(bytes) => bytes,
            Err(BucketError::NotFound { .. }) => return Err(PageFailure::Replaced),
            Err(_) => return Err(PageFailure::Unavailable),
        };
        match TraceIndexPage::parse(layout(key), number, &bytes) {
            Ok(page) => Ok(Arc::new(page)),
            Err(BlockError::UnsupportedVersion { .. }) => Err(PageFailure::Unavailable),
            Err(_) => Err(PageFailure::Damaged),
        }
    }
}

fn layout(key: TraceIndexKey) -> TraceIndexLayout {
    TraceIndexLayout { seed: key.seed, pages: key.pages }
}
