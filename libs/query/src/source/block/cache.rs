//! Caches decoded parts of blocks in memory: footers, trace tables, indexes and pages. All queries
//! share it, and its size is limited.

mod store;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use clew_block::{Block, BlockSearcher, IndexPart, OpenIndexPart, SpanPage, TraceTable};
use clew_model::TraceId;
use clew_rollup::SpanTrees;
use futures::lock::Mutex as WaitingMutex;
use parking_lot::{Mutex, RwLock};

use self::store::{CachePriority, CacheStore};
use super::verified::VerifiedRows;
use crate::metrics::CountedSpanIds;
use crate::rollup::SourceSpanTrees;
use crate::{QueryError, SplitSet};

/// Approximate overhead of an entry.
const ENTRY_BYTES: usize = 256;

/// One step of a query may replace one part in this many of a full cache.
const SCAN_SHARE: u64 = 16;

/// Which part of a block an entry contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum CachedPartKind {
    Block,
    Traces,
    Search,
    Index(IndexPart),
    /// A page by its number.
    Page(u32),
    Rollup,
    /// The span IDs of some traces, by a hash of their IDs.
    Told(u64),
    /// The same for their skeletons.
    Skeletons(u64),
    /// The block's stored skeletons that queries have asked for.
    OpenSkeletons,
    /// The rows of a rare text, by a hash of it and its attribute.
    Text(u64),
}

impl CachedPartKind {
    /// What a byte of this part saves, compared with other parts: how much work it takes to read
    /// it again, and how many queries need it.
    const fn priority(self) -> CachePriority {
        let factor = match self {
            CachedPartKind::Index(IndexPart::Columns(_) | IndexPart::Numbers) => 1,
            CachedPartKind::Page(_)
            | CachedPartKind::Skeletons(_)
            | CachedPartKind::OpenSkeletons
            | CachedPartKind::Rollup
            | CachedPartKind::Index(
                IndexPart::Postings(_) | IndexPart::RowResources | IndexPart::RoughDurations,
            ) => 8,
            CachedPartKind::Search
            | CachedPartKind::Traces
            | CachedPartKind::Told(_)
            | CachedPartKind::Text(_)
            | CachedPartKind::Index(_) => 64,
            CachedPartKind::Block => 256,
        };
        // A query that decodes many pages must not evict the indexes that all searches need.
        CachePriority {
            factor,
            is_expendable: matches!(
                self,
                CachedPartKind::Page(_)
                    | CachedPartKind::Skeletons(_)
                    | CachedPartKind::OpenSkeletons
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

/// A decoded part of a block.
#[derive(Debug, Clone)]
pub(super) enum CachedPart {
    Block(Arc<Block>),
    Traces(Arc<TraceTable>),
    Search(Arc<BlockSearcher>),
    Index(OpenIndexPart),
    Page(Arc<SpanPage>),
    /// Decompressed, but not parsed.
    Section(Bytes),
    Told(Arc<[TraceId]>, CountedSpanIds),
    Text(VerifiedRows),
    OpenSkeletons(SplitSet, Arc<SpanTrees>),
    Skeletons(Arc<[TraceId]>, SourceSpanTrees),
}

/// An entry with its size, which is fixed once it is created.
#[derive(Debug, Clone)]
pub(super) struct BlockCacheEntry {
    pub(super) cached: CachedPart,
    pub(super) bytes: usize,
}

/// The result for a part that is being created. Whoever holds the lock creates it.
type SingleFlightResult = Arc<WaitingMutex<Option<Result<BlockCacheEntry, QueryError>>>>;

/// The block cache of a process. Cheap to clone.
#[derive(Clone)]
pub struct BlockCache {
    store: Arc<RwLock<CacheStore<BlockCacheKey, CachedPart>>>,
    /// Parts that are being created.
    making: Arc<Mutex<HashMap<BlockCacheKey, SingleFlightResult>>>,
}

/// One of the tasks that wait for a part. The last one to finish removes the entry from `making`.
struct SingleFlightGuard<'a> {
    cache: &'a BlockCache,
    key: &'a BlockCacheKey,
    made: SingleFlightResult,
}

impl<'a> SingleFlightGuard<'a> {
    fn begin(cache: &'a BlockCache, key: &'a BlockCacheKey) -> SingleFlightGuard<'a> {
        let made = Arc::clone(cache.making.lock().entry(key.clone()).or_default());
        SingleFlightGuard { cache, key, made }
    }
}

impl Drop for SingleFlightGuard<'_> {
    fn drop(&mut self) {
        let mut making = self.cache.making.lock();
        let is_ours = making.get(self.key).is_some_and(|made| Arc::ptr_eq(made, &self.made));
        // One reference is ours and one is in the map. New ones can only come from the map, which
        // is locked.
        if is_ours && Arc::strong_count(&self.made) == 2 {
            making.remove(self.key);
        }
    }
}

impl BlockCache {
    /// A cache for approximately `bytes_max` bytes.
    pub fn new(bytes_max: u64) -> BlockCache {
        BlockCache {
            store: Arc::new(RwLock::new(CacheStore::new(bytes_max))),
            making: Arc::default(),
        }
    }

    /// Approximate size in bytes.
    pub fn bytes(&self) -> u64 {
        self.store.read().bytes()
    }

    /// Whether one more small part of `bytes` is worth caching. `added` counts those of one query. A
    /// scan that does not fit would only replace its own parts, and pay for copying them.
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
        let (bytes, worth) = (entry.bytes.saturating_add(ENTRY_BYTES) as u64, key.part.priority());
        let evicted = self.store.write().insert(key, entry.cached, bytes, worth);
        // Freeing takes time, so it happens after the lock was released.
        drop(evicted);
    }

    /// Like [`BlockCache::insert`], but first removes any entry with this key.
    pub(super) fn replace(&self, key: BlockCacheKey, entry: BlockCacheEntry) {
        let replaced = self.store.write().remove(&key);
        drop(replaced);
        self.insert(key, entry);
    }

    /// Returns the entry, or creates it with `make`. Others that need it in the meantime wait and
    /// share the result, even if it is an error. If the task that creates it is cancelled, the next
    /// one takes over.
    pub(super) async fn get_or_make(
        &self,
        key: BlockCacheKey,
        make: impl Future<Output = Result<BlockCacheEntry, QueryError>> + Send,
    ) -> Result<CachedPart, QueryError> {
        if let Some(cached) = self.get(&key) {
            return Ok(cached);
        }
        let wanting = SingleFlightGuard::begin(self, &key);
        let mut made = wanting.made.lock().await;
        if let Some(result) = &*made {
            return result.clone().map(|entry| entry.cached);
        }
        let result = make.await;
        if let Ok(entry) = &result {
            self.insert(key.clone(), entry.clone());
        }
        // From now on, others find it in the cache, or try again.
        self.making.lock().remove(&key);
        made.insert(result).clone().map(|entry| entry.cached)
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

    use clew_block::{BlockMeta, BlockOptions, BlockOrigin, BlockWriter, CompactionMeta};
    use clew_model::TenantId;
    use futures::future::{join, pending};

    use super::*;

    fn key() -> BlockCacheKey {
        BlockCacheKey { object: "some".into(), offset: 0, part: CachedPartKind::Block }
    }

    fn entry() -> BlockCacheEntry {
        let meta = BlockMeta {
            tenant: TenantId::parse("some").unwrap(),
            origin: BlockOrigin::default(),
            lineage: Vec::new(),
            compaction_meta: CompactionMeta::default(),
        };
        let writer = BlockWriter::new(&BlockOptions::default(), meta, 1).unwrap();
        let block = Block::open(&writer.finish().unwrap().into()).unwrap();
        BlockCacheEntry { cached: CachedPart::Block(Arc::new(block)), bytes: 1 }
    }

    /// Lets other tasks run first, and counts the calls.
    async fn make(
        count: &AtomicUsize,
        result: Result<BlockCacheEntry, QueryError>,
    ) -> Result<BlockCacheEntry, QueryError> {
        count.fetch_add(1, Ordering::Relaxed);
        tokio::task::yield_now().await;
        result
    }

    #[tokio::test]
    async fn who_wants_a_part_meanwhile_shares_what_comes_of_it() {
        let error = QueryError::bad_request("query", "for a test");
        for result in [Ok(entry()), Err(error)] {
            let (cache, count) = (BlockCache::new(1 << 20), AtomicUsize::new(0));
            let want = || cache.get_or_make(key(), make(&count, result.clone()));
            let (one, other) = join(want(), want()).await;
            assert_eq!((one.is_ok(), other.is_ok()), (result.is_ok(), result.is_ok()));
            assert_eq!(count.load(Ordering::Relaxed), 1);
            assert!(cache.making.lock().is_empty());
            // A cached entry is not created again, and an error is not cached.
            assert_eq!(want().await.is_ok(), result.is_ok());
            assert_eq!(count.load(Ordering::Relaxed), if result.is_ok() { 1 } else { 2 });
        }
    }

    #[tokio::test]
    async fn if_the_maker_goes_away_the_next_one_makes_it() {
        let (cache, count) = (BlockCache::new(1 << 20), AtomicUsize::new(0));
        let mut gone = Box::pin(cache.get_or_make(key(), pending()));
        assert!(futures::poll!(gone.as_mut()).is_pending());
        let mut waits = Box::pin(cache.get_or_make(key(), make(&count, Ok(entry()))));
        assert!(futures::poll!(waits.as_mut()).is_pending());
        drop(gone);
        assert!(waits.await.is_ok());
        assert_eq!(count.load(Ordering::Relaxed), 1);
        let mut alone =
            Box::pin(cache.get_or_make(BlockCacheKey { offset: 1, ..key() }, pending()));
        assert!(futures::poll!(alone.as_mut()).is_pending());
        drop(alone);
        assert!(cache.making.lock().is_empty());
    }
}
