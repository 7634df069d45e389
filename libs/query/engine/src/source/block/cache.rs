//! Caches decoded parts of blocks in memory: footers, trace tables, indexes and pages. All queries
//! share it, and its size is limited.

mod resource_pool;
mod store;

use std::any::Any;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use clew_block::IndexPart;
use clew_model::trace::ResourceRecord;
use futures::lock::Mutex as WaitingMutex;
use parking_lot::{Mutex, RwLock};

use self::resource_pool::ResourcePool;
pub(super) use self::resource_pool::resource_bytes;
use self::store::{CachePriority, CacheStore};
use crate::QueryError;

/// Approximate overhead of an entry.
const ENTRY_BYTES: usize = 256;

/// One step of a query may replace at most 1/n of a full cache.
const SCAN_SHARE: u64 = 16;

/// Shared resources may take 1/n of the cache.
const RESOURCE_SHARE: u64 = 4;

/// Which part of a block an entry contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum CachedPartKind {
    Block,
    /// The end of the tail, for a block that was not opened.
    TraceIds,
    Resources,
    /// The stored resources, which were read with the tail, until they are decoded.
    PackedResources,
    Traces,
    Search,
    Index(IndexPart),
    /// A page by its number.
    Page(u32),
    /// The stored bytes of a page that was scanned.
    PackedPage(u32),
    /// A rollup in the legacy format.
    Rollup,
    RollupDirectory,
    /// Chunks of a rollup, by their byte range in it.
    RollupChunks(u64, u64),
    /// The span IDs of the split traces that queries have asked for.
    FragmentSpanIds,
    /// The same for all their columns.
    FragmentColumns,
    RootlessTraces,
    TagNames,
    /// The span trees of some traces, by a hash of their IDs.
    SpanTrees(u64),
    /// The result of a metrics query, by a hash of what it depends on.
    Metrics(u64),
    /// The rows of a rare string, by a hash of it and its attribute.
    Text(u64),
}

impl CachedPartKind {
    /// The value of caching a byte of this part, from the cost of reloading it and how many queries
    /// need it.
    const fn priority(self) -> CachePriority {
        let factor = match self {
            CachedPartKind::Index(IndexPart::Columns(_) | IndexPart::Numbers)
            | CachedPartKind::PackedResources
            | CachedPartKind::PackedPage(_) => 1,
            CachedPartKind::Page(_)
            | CachedPartKind::SpanTrees(_)
            | CachedPartKind::Rollup
            | CachedPartKind::RollupChunks(..)
            | CachedPartKind::Metrics(_)
            | CachedPartKind::Index(
                IndexPart::Postings(_)
                | IndexPart::TextChunk(_)
                | IndexPart::RowResources
                | IndexPart::RowTypes
                | IndexPart::QuantizedDurations,
            ) => 8,
            CachedPartKind::Search
            | CachedPartKind::Resources
            | CachedPartKind::Traces
            | CachedPartKind::RollupDirectory
            | CachedPartKind::FragmentSpanIds
            | CachedPartKind::FragmentColumns
            | CachedPartKind::RootlessTraces
            | CachedPartKind::TagNames
            | CachedPartKind::Text(_)
            | CachedPartKind::Index(_) => 64,
            CachedPartKind::Block | CachedPartKind::TraceIds => 256,
        };
        // A query that decodes many pages must not evict the indexes that all searches need.
        CachePriority {
            factor,
            is_expendable: matches!(
                self,
                CachedPartKind::Page(_)
                    | CachedPartKind::PackedPage(_)
                    | CachedPartKind::PackedResources
                    | CachedPartKind::SpanTrees(_)
                    | CachedPartKind::Metrics(_)
            ),
        }
    }
}

/// The key of an entry. Objects never change, so an entry is never stale.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct BlockCacheKey {
    pub(super) object: Arc<str>,
    pub(super) offset: u64,
    pub(super) part: CachedPartKind,
}

/// A decoded part of a block. Its type follows from the [`CachedPartKind`] of its key.
pub(super) type CachedPart = Arc<dyn Any + Send + Sync>;

/// An entry with its size, which is fixed once it is created.
#[derive(Debug, Clone)]
pub(super) struct BlockCacheEntry {
    pub(super) cached: CachedPart,
    pub(super) bytes: usize,
}

impl BlockCacheEntry {
    pub(super) fn new(part: impl Any + Send + Sync, bytes: usize) -> BlockCacheEntry {
        BlockCacheEntry { cached: Arc::new(part), bytes }
    }
}

/// The result of a load in flight. The holder of the lock performs the load.
type SingleFlightResult = Arc<WaitingMutex<Option<Result<BlockCacheEntry, QueryError>>>>;

/// The block cache of a process. Cheap to clone.
#[derive(Clone)]
pub struct BlockCache {
    store: Arc<RwLock<CacheStore<BlockCacheKey, CachedPart>>>,
    /// Locked before `store`.
    resources: Arc<Mutex<ResourcePool>>,
    /// Parts that are being loaded.
    in_flight: Arc<Mutex<HashMap<BlockCacheKey, SingleFlightResult>>>,
}

/// One of the tasks that wait for a part. The last one to finish removes the entry from
/// `in_flight`.
struct SingleFlightGuard<'a> {
    cache: &'a BlockCache,
    key: &'a BlockCacheKey,
    shared_result: SingleFlightResult,
}

impl<'a> SingleFlightGuard<'a> {
    fn begin(cache: &'a BlockCache, key: &'a BlockCacheKey) -> SingleFlightGuard<'a> {
        let shared_result = Arc::clone(cache.in_flight.lock().entry(key.clone()).or_default());
        SingleFlightGuard { cache, key, shared_result }
    }
}

impl Drop for SingleFlightGuard<'_> {
    fn drop(&mut self) {
        let mut in_flight = self.cache.in_flight.lock();
        let is_ours = in_flight
            .get(self.key)
            .is_some_and(|shared_result| Arc::ptr_eq(shared_result, &self.shared_result));
        // One reference is ours and one is in the map. New ones can only come from the map, which
        // is locked.
        if is_ours && Arc::strong_count(&self.shared_result) == 2 {
            in_flight.remove(self.key);
        }
    }
}

impl BlockCache {
    /// A cache for approximately `bytes_max` bytes.
    pub fn new(bytes_max: u64) -> BlockCache {
        let pool_bytes = usize::try_from(bytes_max / RESOURCE_SHARE).unwrap_or(usize::MAX);
        BlockCache {
            resources: Arc::new(Mutex::new(ResourcePool::new(pool_bytes))),
            store: Arc::new(RwLock::new(CacheStore::new(bytes_max))),
            in_flight: Arc::default(),
        }
    }

    /// Approximate size in bytes.
    pub fn bytes(&self) -> u64 {
        self.store.read().bytes()
    }

    /// Whether one more small part of `bytes` is worth caching. `added` counts those of one query.
    /// A scan that does not fit would only replace its own parts, and pay for copying them.
    pub(super) fn admits(&self, bytes: usize, added: &AtomicU64) -> bool {
        let (store, bytes) = (self.store.read(), bytes.saturating_add(ENTRY_BYTES) as u64);
        let free = store.bytes_max() - store.bytes();
        free >= store.bytes_max() / SCAN_SHARE
            || added.fetch_add(bytes, Relaxed) < store.bytes_max() / SCAN_SHARE
    }

    pub(super) fn get(&self, key: &BlockCacheKey) -> Option<CachedPart> {
        self.store.read().get(key).cloned()
    }

    /// Adds an entry, unless it is too large.
    pub(super) fn insert(&self, key: BlockCacheKey, entry: BlockCacheEntry) {
        let (bytes, priority) =
            (entry.bytes.saturating_add(ENTRY_BYTES) as u64, key.part.priority());
        let evicted = self.store.write().insert(key, entry.cached, bytes, priority);
        // Freeing takes time, so it happens after the lock was released.
        drop(evicted);
    }

    pub(super) fn remove(&self, key: &BlockCacheKey) -> Option<CachedPart> {
        self.store.write().remove(key)
    }

    /// Replaces resources by equal ones that all blocks share. Returns the size of those for which
    /// there is no room, which the caller has to account for.
    pub(super) fn share_resources(&self, resources: &mut [Arc<ResourceRecord>]) -> usize {
        let mut pool = self.resources.lock();
        let unshared = resources.iter_mut().map(|resource| pool.share(resource)).sum();
        let evicted = self.store.write().reserve(pool.bytes() as u64);
        drop((pool, evicted));
        unshared
    }

    /// Lets `update` replace an entry, or return `None` to keep it. Concurrent callers take turns, so
    /// each sees what the one before has loaded.
    pub(super) async fn update<T, F>(
        &self,
        key: BlockCacheKey,
        update: impl FnOnce(Option<CachedPart>) -> F,
    ) -> Result<T, QueryError>
    where
        F: Future<Output = Result<(T, Option<BlockCacheEntry>), QueryError>>,
    {
        let guard = SingleFlightGuard::begin(self, &key);
        let _turn = guard.shared_result.lock().await;
        let (value, entry) = update(self.get(&key)).await?;
        if let Some(entry) = entry {
            self.remove(&key);
            self.insert(key.clone(), entry);
        }
        Ok(value)
    }

    /// Returns the entry, or loads it with `load`. Concurrent callers wait and share the result,
    /// even if it is an error. If the loading task is cancelled, the next one takes over.
    pub(super) async fn get_or_load(
        &self,
        key: BlockCacheKey,
        load: impl Future<Output = Result<BlockCacheEntry, QueryError>> + Send,
    ) -> Result<CachedPart, QueryError> {
        if let Some(cached) = self.get(&key) {
            return Ok(cached);
        }
        let guard = SingleFlightGuard::begin(self, &key);
        let mut shared_result = guard.shared_result.lock().await;
        if let Some(result) = &*shared_result {
            return result.clone().map(|entry| entry.cached);
        }
        let result = load.await;
        if let Ok(entry) = &result {
            self.insert(key.clone(), entry.clone());
        }
        // From now on, others find it in the cache, or try again.
        self.in_flight.lock().remove(&key);
        shared_result.insert(result).clone().map(|entry| entry.cached)
    }
}

impl std::fmt::Debug for BlockCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BlockCache").field("bytes", &self.bytes()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::future::{join, pending};

    use super::*;

    fn key() -> BlockCacheKey {
        BlockCacheKey { object: "some".into(), offset: 0, part: CachedPartKind::Block }
    }

    fn entry() -> BlockCacheEntry {
        BlockCacheEntry::new("a part", 1)
    }

    /// Lets other tasks run first, and counts the calls.
    async fn load(
        count: &AtomicUsize,
        result: Result<BlockCacheEntry, QueryError>,
    ) -> Result<BlockCacheEntry, QueryError> {
        count.fetch_add(1, Ordering::Relaxed);
        tokio::task::yield_now().await;
        result
    }

    #[tokio::test]
    async fn concurrent_loads_of_a_part_share_one_result() {
        let error = QueryError::bad_request("query", "for a test");
        for result in [Ok(entry()), Err(error)] {
            let (cache, count) = (BlockCache::new(1 << 20), AtomicUsize::new(0));
            let get = || cache.get_or_load(key(), load(&count, result.clone()));
            let (one, other) = join(get(), get()).await;
            assert_eq!((one.is_ok(), other.is_ok()), (result.is_ok(), result.is_ok()));
            assert_eq!(count.load(Ordering::Relaxed), 1);
            assert!(cache.in_flight.lock().is_empty());
            // A cached entry is not created again, and an error is not cached.
            assert_eq!(get().await.is_ok(), result.is_ok());
            assert_eq!(count.load(Ordering::Relaxed), if result.is_ok() { 1 } else { 2 });
        }
    }

    #[tokio::test]
    async fn a_waiter_takes_over_a_cancelled_load() {
        let (cache, count) = (BlockCache::new(1 << 20), AtomicUsize::new(0));
        let mut gone = Box::pin(cache.get_or_load(key(), pending()));
        assert!(futures::poll!(gone.as_mut()).is_pending());
        let mut waits = Box::pin(cache.get_or_load(key(), load(&count, Ok(entry()))));
        assert!(futures::poll!(waits.as_mut()).is_pending());
        drop(gone);
        assert!(waits.await.is_ok());
        assert_eq!(count.load(Ordering::Relaxed), 1);
        let mut alone =
            Box::pin(cache.get_or_load(BlockCacheKey { offset: 1, ..key() }, pending()));
        assert!(futures::poll!(alone.as_mut()).is_pending());
        drop(alone);
        assert!(cache.in_flight.lock().is_empty());
    }
}
