//! Where a block is stored, and what is needed to read it.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use bytes::Bytes;
use clew_block::{BlockError, BlockIdentity};
use clew_bucket::Bucket;
use clew_model::{TenantBlock, TraceId};
use clew_runtime::TaskSpawner;
use futures::TryFutureExt;
use parking_lot::Mutex;

use super::cache::{BlockCache, BlockCacheEntry, BlockCacheKey, CachedPartKind};
use super::disk_cache::DiskCache;
use super::page_budget::PageBudget;
use super::read_ahead::{AccessPattern, PageWindows};
use crate::QueryError;
use crate::source::info::SourceInfo;

/// Where the block of a tenant is stored, as listed in the catalog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockLocation {
    pub object: Arc<str>,
    pub place: TenantBlock,
    /// The shard in the object's key.
    pub shard: u64,
    /// The incarnation and the last log index in the key of a flushed object.
    pub flush: Option<(u64, u64)>,
    /// Deleted traces that are still in the block, in ascending order. They are hidden from
    /// queries.
    pub deleted: Arc<[TraceId]>,
    /// Deleted names that may still be in its rollup. They are hidden as well.
    pub deleted_names: crate::DeletedNames,
}

impl BlockLocation {
    pub(super) fn identity(&self) -> BlockIdentity<'_> {
        BlockIdentity { block: &self.place, shard: self.shard, flush: self.flush }
    }
}

/// Opens the blocks of a bucket. All readers share its cache. Cheap to clone.
#[derive(Debug, Clone)]
pub struct BlockReader {
    pub(super) bucket: Bucket,
    pub(super) cache: BlockCache,
    pub(super) disk: Option<DiskCache>,
    pub(super) tasks: TaskSpawner,
    /// Indexes of up to this many bytes are read as a whole.
    pub(super) whole_max: u64,
    /// The memory budget for all reads of the process, in bytes.
    read_memory: u64,
}

/// It takes longer to read a small index in parts than as a whole.
const WHOLE_MAX: u64 = 1 << 20;

impl BlockReader {
    /// A reader that runs CPU-heavy work on `tasks`.
    pub fn new(bucket: Bucket, cache: BlockCache, tasks: TaskSpawner) -> BlockReader {
        BlockReader {
            bucket,
            cache,
            disk: None,
            tasks,
            whole_max: WHOLE_MAX,
            read_memory: u64::MAX,
        }
    }

    /// Sets the memory budget for all reads of the process, which bounds how much a query reads at
    /// once.
    #[must_use]
    pub fn with_read_memory(self, read_memory: u64) -> BlockReader {
        BlockReader { read_memory, ..self }
    }

    /// Sets the size above which indexes are read in parts.
    #[must_use]
    pub fn with_parts_above(self, whole_max: u64) -> BlockReader {
        BlockReader { whole_max, ..self }
    }

    /// Adds a cache on disk below the one in memory.
    #[must_use]
    pub fn with_disk_cache(self, disk: Option<DiskCache>) -> BlockReader {
        BlockReader { disk, ..self }
    }

    /// The blocks of one step of a query, which share its part of the cache and of the memory.
    pub fn sources(
        &self,
        blocks: impl Iterator<Item = BlockLocation>,
    ) -> impl Iterator<Item = BlockSource> {
        let step = self.new_step();
        blocks.map(move |block| self.source_in_step(block, Arc::clone(&step)))
    }

    /// The block as a source. This does not read anything yet.
    pub fn source(&self, block: BlockLocation) -> BlockSource {
        self.source_in_step(block, self.new_step())
    }

    fn new_step(&self) -> Arc<QueryStep> {
        Arc::new(QueryStep {
            added: AtomicU64::new(0),
            has_empty_scan: AtomicBool::new(false),
            page_budget: PageBudget::new(self.read_memory),
            windows: PageWindows::default(),
        })
    }

    fn source_in_step(&self, block: BlockLocation, step: Arc<QueryStep>) -> BlockSource {
        let info = SourceInfo {
            name: Arc::from(format!("{}@{}", block.object, block.place.offset)),
            spans: block.place.spans,
            traces: block.place.traces,
            bytes: block.place.length,
            min_time: block.place.min_time,
            max_time: block.place.time_bound(),
        };
        BlockSource {
            reader: self.clone(),
            info,
            block,
            step,
            access: Mutex::default(),
            reads: Arc::default(),
            read_bytes: Arc::default(),
        }
    }
}

/// What the blocks of one step of a query share.
#[derive(Debug)]
pub(super) struct QueryStep {
    /// Bytes that the step has added to a full cache.
    added: AtomicU64,
    /// Whether a block was scanned without any match, so that others need not be sampled.
    pub(super) has_empty_scan: AtomicBool,
    pub(super) page_budget: PageBudget,
    pub(super) windows: PageWindows,
}

#[derive(Debug)]
pub struct BlockSource {
    pub(super) reader: BlockReader,
    pub(super) info: SourceInfo,
    pub(super) block: BlockLocation,
    pub(super) step: Arc<QueryStep>,
    pub(super) access: Mutex<AccessPattern>,
    /// These two include what is read of its log records.
    pub(super) reads: Arc<AtomicU64>,
    pub(super) read_bytes: Arc<AtomicU64>,
}

impl BlockSource {
    /// See [`SpanSource::logs`](crate::SpanSource::logs). This does not read anything yet.
    pub fn log_source(&self) -> Option<BlockSource> {
        let logs = BlockLocation { place: self.block.place.log_block()?, ..self.block.clone() };
        let (reads, read_bytes) = (Arc::clone(&self.reads), Arc::clone(&self.read_bytes));
        Some(BlockSource {
            reads,
            read_bytes,
            ..self.reader.source_in_step(logs, Arc::clone(&self.step))
        })
    }

    /// Runs CPU-heavy work (over half a millisecond) off the async threads.
    pub(super) async fn compute<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<R, BlockError> + Send + 'static,
    ) -> Result<R, QueryError> {
        self.reader.tasks.compute(work).await?.map_err(QueryError::block(&self.info.name))
    }

    pub(super) fn key(&self, part: CachedPartKind) -> BlockCacheKey {
        BlockCacheKey {
            object: Arc::clone(&self.block.object),
            offset: self.block.place.offset,
            part,
        }
    }

    pub(super) fn is_cached(&self, part: CachedPartKind) -> bool {
        self.reader.cache.get(&self.key(part)).is_some()
    }

    pub(super) fn cached<T: Any + Send + Sync>(&self, part: CachedPartKind) -> Option<Arc<T>> {
        self.reader.cache.get(&self.key(part))?.downcast().ok()
    }

    pub(super) fn admits(&self, bytes: usize) -> bool {
        self.reader.cache.admits(bytes, &self.step.added)
    }

    pub(super) fn cache_part<T: Any + Send + Sync>(
        &self,
        part: CachedPartKind,
        value: Arc<T>,
        bytes: usize,
    ) {
        self.reader.cache.insert(self.key(part), BlockCacheEntry { cached: value, bytes });
    }

    /// Caches bytes that are verified, but not parsed.
    pub(super) fn cache_section(&self, part: CachedPartKind, section: Bytes) {
        let bytes = section.len();
        self.cache_part(part, Arc::new(section), bytes);
    }

    /// Returns a part from the cache, or else from `load`, which also returns its size. Queries that
    /// need it in the meantime wait for the result. The future is boxed, because loads are large.
    pub(super) fn get_or_load_part<T: Any + Send + Sync>(
        &self,
        part: CachedPartKind,
        load: impl Future<Output = Result<(T, usize), QueryError>> + Send,
    ) -> Pin<Box<impl Future<Output = Result<Arc<T>, QueryError>>>> {
        let load = load.map_ok(|(value, bytes)| BlockCacheEntry::new(value, bytes));
        Box::pin(async move {
            let cached = self.reader.cache.get_or_load(self.key(part), load).await?;
            cached.downcast().map_err(|_| self.wrong_part_error())
        })
    }

    pub(crate) fn is_deleted(&self, id: &TraceId) -> bool {
        self.block.deleted.binary_search(id).is_ok()
    }

    /// The error for a cache entry of the wrong kind. Unreachable, because each part has its own
    /// key.
    pub(super) fn wrong_part_error(&self) -> QueryError {
        self.corrupt("cache", "the wrong part was cached under this key")
    }

    pub(super) fn corrupt(&self, section: &'static str, reason: &'static str) -> QueryError {
        QueryError::block(&self.info.name)(BlockError::Corrupt { section, reason })
    }
}
