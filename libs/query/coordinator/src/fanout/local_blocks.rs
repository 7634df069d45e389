//! Blocks that this process reads, as sources of a query.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::{BlockFooter, TraceFilter};
use clew_bucket::Bucket;
use clew_catalog::ObjectKey;
use clew_engine::{
    BlockCache, BlockReader, DiskCache, LeafOutcome, QueryEngine, QueryLimits, SourceFailure,
    SpanSource,
};
use clew_model::TraceId;
use clew_proto::query::v1::BlockFailure;
use clew_runtime::{Deps, ServiceError};

use super::leaf_query::LeafQuery;
use crate::cache::{CacheBudget, CacheKind, MemoryCache};
use crate::config::CoordinatorConfig;
use crate::snapshot::block_ref::BlockRef;

/// By default, the cache gets the process's memory divided by this.
const CACHE_SHARE: u64 = 8;

/// The minimum default size of the cache.
const CACHE_BYTES_MIN: u64 = 128 << 20;

/// The blocks that a query reads at once get its memory divided by this.
const CONCURRENT_READS_SHARE: u64 = 4;
/// Approximate overhead of a cached filter.
const FILTER_ENTRY_BYTES: usize = 160;

/// Runs leaf queries on blocks in this process, and owns their caches.
pub(crate) struct BlockExecutor {
    reader: BlockReader,
    cache: BlockCache,
    /// A look-up by ID concerns thousands of blocks. Nearly all of them can be excluded by their trace
    /// ID filter, without opening them or creating a source.
    filters: MemoryCache<(ObjectKey, u64), Arc<TraceFilter>>,
    engine: QueryEngine,
}

impl BlockExecutor {
    pub(crate) fn new(
        bucket: Bucket,
        disk: Option<DiskCache>,
        deps: &Deps,
        config: &CoordinatorConfig,
        caches: &CacheBudget,
    ) -> BlockExecutor {
        let query = &config.query;
        let limits = QueryLimits {
            inspected_bytes_max: query.inspected_bytes_max.0,
            inspected_spans_max: query.inspected_spans_max,
            fetched_bytes_max: query.fetched_bytes_max.0,
            sources_at_once: config.concurrent_reads_max,
            concurrent_bytes_max: deps.reads.query_limit() / CONCURRENT_READS_SHARE,
            tags_bytes_max: query.tag_values_bytes_max.0,
            samples_max: query.samples_max,
            ..QueryLimits::default()
        };
        let share = (deps.memory / CACHE_SHARE).max(CACHE_BYTES_MIN);
        let cache = BlockCache::new(config.cache_bytes.bytes_or(share));
        let tasks = deps.tasks.clone();
        let reader = BlockReader::new(bucket, cache.clone(), tasks.clone())
            .with_disk_cache(disk)
            .with_read_memory(deps.reads.limit());
        let engine = QueryEngine::new(tasks, limits).with_clock(deps.clock.clone());
        let filters = caches.cache(CacheKind::TraceFilters);
        BlockExecutor { reader, cache, filters, engine }
    }

    /// Runs a leaf query on `blocks`.
    pub(crate) async fn execute<Q: LeafQuery>(
        &self,
        blocks: &[BlockRef],
        query: &Q,
    ) -> Result<BlockResults<Q::Response>, ServiceError> {
        let candidates = query.traces().map(|traces| self.candidate_blocks(blocks, traces));
        let sources = self.sources(candidates.as_deref().unwrap_or(blocks));
        let outcome = query.execute(&self.engine, &sources).await;
        if let Some(candidates) = &candidates {
            self.cache_filters(candidates);
        }
        let LeafOutcome { response, failed } = outcome?;
        Ok(BlockResults { value: response, failed: block_failures(failed, blocks) })
    }

    pub(crate) fn engine(&self) -> &QueryEngine {
        &self.engine
    }

    /// The blocks as sources. This does not read anything yet.
    pub(crate) fn sources(&self, blocks: &[BlockRef]) -> Vec<Arc<dyn SpanSource>> {
        let sources = self.reader.sources(blocks.iter().map(block_location));
        sources.map(|source| Arc::new(source) as Arc<dyn SpanSource>).collect()
    }

    pub(crate) async fn footer(&self, block: &BlockRef) -> Result<BlockFooter, ServiceError> {
        Ok(self.reader.source(block_location(block)).footer().await?)
    }

    /// The blocks that may contain one of the traces, as far as that is known without reading.
    pub(crate) fn candidate_blocks(&self, blocks: &[BlockRef], ids: &[TraceId]) -> Vec<BlockRef> {
        let may_hold = |block: &&BlockRef| {
            ids.iter().any(|id| block.block.may_hold(id))
                && self
                    .filters
                    .get(&filter_key(block))
                    .is_none_or(|filter| ids.iter().any(|id| filter.contains(id)))
        };
        blocks.iter().filter(may_hold).cloned().collect()
    }

    /// Caches the filters of blocks that were just opened.
    pub(crate) fn cache_filters(&self, blocks: &[BlockRef]) {
        for block in blocks.iter().filter(|block| !self.filters.contains(&filter_key(block))) {
            if let Some(filter) = self.reader.source(block_location(block)).cached_filter() {
                let bytes = filter.memory_bytes().saturating_add(FILTER_ENTRY_BYTES);
                self.filters.insert(filter_key(block), filter, bytes as u64);
            }
        }
    }

    /// Size of the block cache in memory.
    pub(crate) fn cached_bytes(&self) -> u64 {
        self.cache.bytes()
    }
}

/// The result from some blocks.
#[derive(Debug)]
pub(crate) struct BlockResults<T> {
    pub(crate) value: T,
    /// The blocks that could not be read.
    pub(crate) failed: Vec<BlockFailure>,
}

/// The blocks that failed, each with its index in `blocks`.
pub(crate) fn block_failures(failed: Vec<SourceFailure>, blocks: &[BlockRef]) -> Vec<BlockFailure> {
    if failed.is_empty() {
        return Vec::new();
    }
    let by_name: BTreeMap<String, u32> = blocks.iter().map(source_name).zip(0..).collect();
    let failure = |SourceFailure { source, error }| BlockFailure {
        block: by_name.get(source.as_ref()).copied().unwrap_or(u32::MAX),
        kind: error.kind().as_str().to_owned(),
        message: error.to_string(),
    };
    failed.into_iter().map(failure).collect()
}

/// The name that the engine uses for a block.
fn source_name(block: &BlockRef) -> String {
    format!("{}@{}", block.object, block.block.offset)
}

fn filter_key(block: &BlockRef) -> (ObjectKey, u64) {
    (block.object, block.block.offset)
}

fn block_location(block: &BlockRef) -> clew_engine::BlockLocation {
    clew_engine::BlockLocation {
        object: Arc::from(block.object.to_string()),
        place: block.block.clone(),
        shard: u64::from(block.object.shard().0),
        flush: block.object.flushed().map(|(incarnation, through)| (incarnation.0, through)),
        deleted: Arc::clone(&block.deleted),
        deleted_names: block.deleted_names.clone(),
    }
}
