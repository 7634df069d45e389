//! Caches sections of blocks on local disk, below the cache in memory. So a restarted process does
//! not read everything from the bucket again, and neither does one whose memory is too small for
//! its indexes.
//!
//! - Only bytes that the checksums of the block have verified are written, so damage in the bucket
//!   never gets in here. The cache has its own checksums as well: a file damaged on disk counts as
//!   a miss.
//! - `moka` (TinyLFU) decides which sections to keep, so a search over everything does not evict
//!   what is read often. A section counts with the space that its file takes up.
//! - Nothing depends on this cache. If the disk is full, slow or broken, sections are read from the
//!   bucket.
//! - Old sections are removed, so that expired spans do not stay here. A deletion removes the sections
//!   of the objects that it has replaced.
//! - The disk is accessed only by blocking tasks, whose number is limited.

mod files;

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clew_model::UnixNanos;
use clew_runtime::{Clock, Deps, MetricsRegistry, StopToken, TaskSpawner};
use moka::notification::RemovalCause;
use moka::sync::Cache;
use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec, IntGauge};

use self::files::{
    CacheDirectory, CacheReadError, RecoveredFile, file_bytes, file_name, object_key,
};

/// Number of concurrent reads from disk.
const READS_AT_ONCE: usize = 8;

/// Number of concurrent writes.
const WRITES_AT_ONCE: usize = 2;

/// If a read takes longer, the bucket would have been faster.
const READ_TIME_MAX: Duration = Duration::from_secs(1);

/// Maximum number of bytes waiting to be written. Sections beyond it are not cached.
const WAITING_BYTES_MAX: u64 = 32 << 20;

/// How long the disk is not used after it failed or was too slow.
const PAUSE: Duration = Duration::from_secs(60);

/// How often old sections are removed.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(300);

/// File systems allocate space in units of this many bytes.
const DISK_BLOCK_BYTES: u64 = 4_096;

/// Approximate maximum number of files. Small files count as larger ones to enforce it, which
/// limits the memory for the list of files.
const FILES_MAX: u64 = 500_000;

/// Maximum number of consecutive eviction passes.
const PASSES_MAX: usize = 1_000;

/// A section may take up at most 1/n of the cache.
const SECTION_SHARE: u64 = 8;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskCacheOptions {
    /// The cache directory, which no other process uses.
    pub directory: PathBuf,
    /// Maximum total size of the files.
    pub bytes_max: u64,
    /// How long a section is kept after it was read from the bucket.
    pub age_max: Duration,
}

/// The disk cache of a process. Cheap to clone.
#[derive(Clone)]
pub struct DiskCache(Arc<DiskCacheInner>);

struct DiskCacheInner {
    options: DiskCacheOptions,
    files: CacheDirectory,
    /// The cached sections by file name. A name is added before its file is written, and removed
    /// before its file is removed.
    index: Cache<Arc<str>, DiskCacheEntry>,
    /// Names that were evicted, and whose files have to be removed.
    evicted_files: Arc<Mutex<Vec<Arc<str>>>>,
    reads: TaskSpawner,
    writes: TaskSpawner,
    clock: Clock,
    waiting: AtomicU64,
    paused_until: Mutex<Duration>,
    metrics: DiskCacheMetrics,
}

#[derive(Debug, Clone, Copy)]
struct DiskCacheEntry {
    weight: u32,
    written_at: UnixNanos,
}

struct DiskCacheMetrics {
    reads: IntCounterVec,
    read_bytes: IntCounter,
    written_bytes: IntCounter,
    unwritten: IntCounterVec,
    bytes: IntGauge,
    files: IntGauge,
}

impl DiskCacheMetrics {
    fn new(metrics: &MetricsRegistry) -> DiskCacheMetrics {
        DiskCacheMetrics {
            reads: metrics.counters(
                "clew_querier_disk_cache_reads_total",
                "Lookups of block sections in the disk cache, by outcome.",
                &["outcome"],
            ),
            read_bytes: metrics.counter(
                "clew_querier_disk_cache_read_bytes_total",
                "Bytes read from the disk cache instead of the bucket.",
            ),
            written_bytes: metrics.counter(
                "clew_querier_disk_cache_written_bytes_total",
                "Bytes written to the disk cache.",
            ),
            unwritten: metrics.counters(
                "clew_querier_disk_cache_unwritten_total",
                "Block sections that were not written to the disk cache, by reason.",
                &["reason"],
            ),
            bytes: metrics
                .gauge("clew_querier_disk_cache_bytes", "Size of the disk cache in bytes."),
            files: metrics
                .gauge("clew_querier_disk_cache_files", "Block sections in the disk cache."),
        }
    }

    fn read(&self, outcome: &'static str) {
        self.reads.with_label_values(&[outcome]).inc();
    }

    fn count_skipped_write(&self, reason: &'static str) {
        self.unwritten.with_label_values(&[reason]).inc();
    }
}

impl DiskCache {
    /// Opens the directory and lists the files in it. This reads from disk, so call it at start-up.
    ///
    /// # Errors
    /// Errors of the file system, or if another process uses the directory.
    pub fn open(options: DiskCacheOptions, deps: &Deps) -> io::Result<DiskCache> {
        let files = CacheDirectory::open(&options.directory)?;
        let evicted_files = Arc::<Mutex<Vec<Arc<str>>>>::default();
        let on_eviction = {
            let evicted_files = Arc::clone(&evicted_files);
            move |name: Arc<Arc<str>>, _: DiskCacheEntry, cause: RemovalCause| {
                // A section that is written again has the same file name.
                if cause != RemovalCause::Replaced {
                    evicted_files.lock().push((*name).clone());
                }
            }
        };
        let index = Cache::builder()
            .max_capacity(options.bytes_max)
            .weigher(|_: &Arc<str>, entry: &DiskCacheEntry| entry.weight)
            .eviction_listener(on_eviction)
            .build();
        let inner = DiskCacheInner {
            files,
            index,
            evicted_files,
            reads: deps.tasks.limited(READS_AT_ONCE),
            writes: deps.tasks.limited(WRITES_AT_ONCE),
            clock: deps.clock.clone(),
            waiting: AtomicU64::new(0),
            paused_until: Mutex::new(Duration::ZERO),
            metrics: DiskCacheMetrics::new(&deps.metrics),
            options,
        };
        inner.load()?;
        Ok(DiskCache(Arc::new(inner)))
    }

    /// Removes old sections until `stop`.
    pub async fn run(&self, stop: StopToken) {
        while stop.run_until_stopped(self.0.clock.sleep(UPKEEP_INTERVAL)).await.is_some() {
            let inner = Arc::clone(&self.0);
            if let Err(error) = self.0.writes.compute(move || inner.remove_old()).await {
                tracing::error!(%error, "failed to remove old sections from the disk cache");
            }
        }
    }

    /// The keys of the objects of which sections are cached.
    pub fn objects(&self) -> BTreeSet<String> {
        self.0.index.iter().map(|(name, _)| object_key(&name)).collect()
    }

    /// Removes all sections of these objects from the disk.
    ///
    /// # Errors
    /// Errors of the file system.
    pub async fn remove_objects(&self, objects: BTreeSet<String>) -> io::Result<()> {
        let inner = Arc::clone(&self.0);
        let remove = move || {
            for (name, _) in &inner.index {
                if objects.contains(&object_key(&name)) {
                    // The file first, so that another attempt finds it after an error.
                    inner.files.remove(&name)?;
                    inner.index.invalidate(&*name);
                }
            }
            inner.evict();
            Ok(())
        };
        self.0.writes.compute(remove).await.map_err(io::Error::other)?
    }

    /// The bytes in `range` of an object, if they are cached and intact.
    pub(super) async fn get(&self, object: &str, range: &Range<u64>) -> Option<Bytes> {
        let inner = &self.0;
        let name = file_name(object, range)?;
        if inner.is_paused() {
            inner.metrics.read("paused");
            return None;
        }
        let entry = inner.index.get(&name).filter(|entry| !inner.is_old(entry));
        if entry.is_none() {
            inner.metrics.read("miss");
            return None;
        }
        let read = {
            let inner = Arc::clone(inner);
            self.0.reads.compute(move || inner.read(&name))
        };
        let (bytes, outcome) = match inner.clock.timeout(READ_TIME_MAX, read).await {
            Some(Ok(Ok(bytes))) => (Some(bytes), "hit"),
            Some(Ok(Err(outcome))) => (None, outcome),
            Some(Err(_)) => (None, "failed"),
            None => {
                tracing::warn!(
                    section = ?range,
                    object,
                    "the disk cache is too slow, pausing its use"
                );
                (None, "slow")
            }
        };
        if matches!(outcome, "failed" | "slow") {
            inner.pause();
        }
        inner.metrics.read(outcome);
        inner.metrics.read_bytes.inc_by(bytes.as_ref().map_or(0, |bytes| bytes.len() as u64));
        bytes
    }

    /// Caches verified bytes of an object. They are written in the background, and may be dropped.
    pub(super) fn put(&self, object: &str, range: &Range<u64>, bytes: Bytes) {
        let inner = &self.0;
        let Some(name) = file_name(object, range) else { return };
        let length = bytes.len() as u64;
        if inner.entry_size(&name) > inner.options.bytes_max / SECTION_SHARE {
            return inner.metrics.count_skipped_write("large");
        }
        if inner.is_paused() {
            return inner.metrics.count_skipped_write("paused");
        }
        if inner.waiting.fetch_add(length, Ordering::Relaxed) > WAITING_BYTES_MAX {
            inner.waiting.fetch_sub(length, Ordering::Relaxed);
            return inner.metrics.count_skipped_write("busy");
        }
        let cache = self.clone();
        self.0.writes.spawn(async move {
            let inner = Arc::clone(&cache.0);
            let written = cache.0.writes.compute(move || inner.write(&name, &bytes)).await;
            cache.0.waiting.fetch_sub(length, Ordering::Relaxed);
            if let Err(error) = written {
                tracing::error!(%error, "failed to write a section to the disk cache");
            }
        });
    }
}

/// These functions run on threads for blocking work.
impl DiskCacheInner {
    fn load(&self) -> io::Result<()> {
        self.files.scan(&mut |RecoveredFile { name, written_at }| {
            let weight = u32::try_from(self.entry_size(&name)).unwrap_or(u32::MAX);
            self.index.insert(name, DiskCacheEntry { weight, written_at });
        })?;
        self.remove_old();
        Ok(())
    }

    fn read(&self, name: &Arc<str>) -> Result<Bytes, &'static str> {
        let unread = match self.files.read(name) {
            Ok(bytes) => return Ok(bytes),
            Err(unread) => unread,
        };
        self.index.invalidate(name);
        self.evict();
        Err(match unread {
            CacheReadError::Gone => "miss",
            CacheReadError::Damaged => {
                tracing::warn!(section = %name, "a section in the disk cache is damaged");
                "damaged"
            }
            CacheReadError::Failed(error) => {
                tracing::warn!(
                    section = %name,
                    %error,
                    "failed to read a section from the disk cache, pausing its use"
                );
                "failed"
            }
        })
    }

    fn write(&self, name: &Arc<str>, bytes: &Bytes) {
        let weight = u32::try_from(self.entry_size(name)).unwrap_or(u32::MAX);
        let written_at = self.clock.now_unix();
        self.index.insert(Arc::clone(name), DiskCacheEntry { weight, written_at });
        // Free up space before using it. An entry that is not admitted needs none.
        self.evict();
        if !self.index.contains_key(name) {
            return self.metrics.count_skipped_write("rejected");
        }
        match self.files.write(name, bytes) {
            Ok(()) => self.metrics.written_bytes.inc_by(bytes.len() as u64),
            Err(error) => {
                self.index.invalidate(name);
                self.pause();
                self.metrics.count_skipped_write("failed");
                tracing::warn!(
                    %error,
                    "failed to write a section to the disk cache, pausing its use"
                );
            }
        }
        // The entry may have been evicted, and its file removed, before the file was written.
        if !self.index.contains_key(name) {
            self.evicted_files.lock().push(Arc::clone(name));
        }
        self.evict();
    }

    fn remove_old(&self) {
        let old = self.index.iter().filter(|(_, entry)| self.is_old(entry));
        let old: Vec<Arc<str>> = old.map(|(name, _)| (*name).clone()).collect();
        old.iter().for_each(|name| self.index.invalidate(name));
        self.evict();
    }

    /// Evicts entries that exceed the limits, and removes the files of evicted entries.
    fn evict(&self) {
        self.index.run_pending_tasks();
        // Each call evicts a limited number of entries.
        for _ in 0..PASSES_MAX {
            if self.index.weighted_size() <= self.options.bytes_max {
                break;
            }
            self.index.run_pending_tasks();
        }
        let evicted_files = std::mem::take(&mut *self.evicted_files.lock());
        // If the section has been added again, the file belongs to the new entry.
        for name in evicted_files.iter().filter(|name| !self.index.contains_key(*name)) {
            if let Err(error) = self.files.remove(name) {
                tracing::warn!(
                    section = %name,
                    %error,
                    "failed to remove a section from the disk cache"
                );
            }
        }
        let (bytes, files) = (self.index.weighted_size(), self.index.entry_count());
        self.metrics.bytes.set(i64::try_from(bytes).unwrap_or(i64::MAX));
        self.metrics.files.set(i64::try_from(files).unwrap_or(i64::MAX));
    }

    fn pause(&self) {
        *self.paused_until.lock() = self.clock.monotonic().saturating_add(PAUSE);
    }

    fn is_paused(&self) -> bool {
        self.clock.monotonic() < *self.paused_until.lock()
    }

    fn entry_size(&self, name: &str) -> u64 {
        let blocks = file_bytes(name).div_ceil(DISK_BLOCK_BYTES).saturating_mul(DISK_BLOCK_BYTES);
        blocks.max(self.options.bytes_max / FILES_MAX)
    }

    fn is_old(&self, entry: &DiskCacheEntry) -> bool {
        let age = self.clock.now_unix().0.saturating_sub(entry.written_at.0);
        Duration::from_nanos(age) > self.options.age_max
    }
}

impl std::fmt::Debug for DiskCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DiskCache").field("options", &self.0.options).finish()
    }
}

#[cfg(test)]
mod tests;
