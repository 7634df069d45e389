//! The one log database of a process: every group's entries, votes and markers on one
//! [`KeyValueStore`] with one write-ahead log, so that what was written earlier is never newer than
//! what was written later. The disk is RocksDB's (`rocks`), or one in memory that a simulation can
//! crash (`simulated`).
//!
//! A single thread (`writer`) writes the waiting data of all groups in one batch with one sync. The
//! first write or sync that fails stops the store for good, because the kernel may report the next
//! sync as successful although data is lost. The process must exit and recover from what is on
//! disk.

mod disk;
pub(crate) mod keys;
mod options;
mod removed;
#[cfg(feature = "rocksdb")]
pub(crate) mod repair;
#[cfg(feature = "rocksdb")]
mod rocks;
mod seed_group;
#[cfg(feature = "test-support")]
mod simulated;
pub(crate) mod snapshots;
#[cfg(feature = "rocksdb")]
mod wal_file;
mod write_op;
mod writer;

#[cfg(feature = "rocksdb")]
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::thread::JoinHandle;

use bytes::Bytes;
use clew_model::inject_bug;
use clew_runtime::Deps;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{mpsc, oneshot, watch};

pub(crate) use self::disk::KeyValueStore;
use self::keys::MetaKey;
pub use self::options::LogOptions;
pub(crate) use self::removed::RemovedReplica;
#[cfg(feature = "test-support")]
pub use self::simulated::SimulatedDisk;
pub(crate) use self::write_op::{SyncMode, WriteOp};
use self::writer::{LogWriter, LogWriterMetrics, WriteJob};
use crate::error::RaftGroupError;
use crate::ids::{GroupId, ReplicaId};
use crate::runtime;

/// The log database. One per process.
pub struct LogStore {
    inner: Arc<LogWriter>,
    queue: Mutex<Option<mpsc::UnboundedSender<WriteJob>>>,
    writer: Mutex<Option<JoinHandle<()>>>,
    /// The number of groups whose log is open, which share the memory for their newest entries.
    pub(crate) open_logs: AtomicUsize,
    /// Held during an erasure.
    erasing: Mutex<()>,
}

impl LogStore {
    /// Opens the database in `path`, or makes it, and starts its writer.
    ///
    /// # Errors
    /// [`RaftGroupError::Corrupt`] if synced data is damaged, [`RaftGroupError::Database`] if it
    /// cannot be opened (it may be open in another process).
    #[cfg(feature = "rocksdb")]
    pub fn open(
        path: &Path,
        options: &LogOptions,
        deps: &Deps,
    ) -> Result<Arc<LogStore>, RaftGroupError> {
        let (store, mut jobs) =
            LogStore::with_disk(Box::new(rocks::RocksDbStore::open(path, options)?), deps);
        let worker = Arc::clone(&store.inner);
        let thread = runtime::start_thread("clew-raft-log", move || worker.run(&mut jobs))?;
        *store.writer.lock() = Some(thread);
        Ok(store)
    }

    /// Opens a disk of a simulation. Its writer is a task of the simulated process.
    #[cfg(feature = "test-support")]
    pub fn simulated(disk: &SimulatedDisk, deps: &Deps) -> Arc<LogStore> {
        let opened = disk.open();
        let (store, jobs) = LogStore::with_disk(Box::new(opened.clone()), deps);
        let (worker, clock) = (Arc::clone(&store.inner), deps.clock.clone());
        deps.tasks.spawn(async move { worker.run_simulated(jobs, opened, clock).await });
        store
    }

    fn with_disk(
        disk: Box<dyn KeyValueStore>,
        deps: &Deps,
    ) -> (Arc<LogStore>, mpsc::UnboundedReceiver<WriteJob>) {
        let inner = Arc::new(LogWriter {
            disk: RwLock::new(Some(disk)),
            failed: watch::Sender::new(None),
            meters: LogWriterMetrics::new(deps),
            #[cfg(test)]
            fail_next_write: std::sync::atomic::AtomicBool::new(false),
        });
        // Unbounded, because each group has only a few writes in flight and waits for them.
        let (queue, jobs) = mpsc::unbounded_channel();
        let queue = Mutex::new(Some(queue));
        let (writer, open_logs) = (Mutex::new(None), AtomicUsize::new(0));
        let erasing = Mutex::new(());
        (Arc::new(LogStore { inner, queue, writer, open_logs, erasing }), jobs)
    }

    /// The groups that have a replica on this disk.
    ///
    /// # Errors
    /// [`RaftGroupError::Database`], [`RaftGroupError::Corrupt`], or [`RaftGroupError::Closed`].
    pub fn groups_on_disk(&self) -> Result<Vec<(GroupId, ReplicaId)>, RaftGroupError> {
        self.read(|disk| {
            let mut found = Vec::new();
            let (start, end) = keys::full_range();
            disk.scan(keys::META, &start, &end, &mut |key, value| {
                if let Some(group) = keys::record_group(key, MetaKey::Replica) {
                    found.push((group, replica_from_bytes(value)?));
                }
                Ok(true)
            })?;
            Ok(found)
        })
    }

    /// Why the store failed, once it has. The process should end then.
    pub fn failed(&self) -> watch::Receiver<Option<String>> {
        self.inner.failed.subscribe()
    }

    /// Removes every byte of the entries that were purged, and of replaced snapshots and removed
    /// replicas. This rewrites all that is left.
    ///
    /// # Errors
    /// [`RaftGroupError::Database`] if some may be left, or [`RaftGroupError::Closed`].
    pub async fn erase_deleted(self: &Arc<Self>) -> Result<(), RaftGroupError> {
        inject_bug!("bug::erasure_spares_log", return Ok(()));
        let store = Arc::clone(self);
        runtime::blocking(move || {
            let _erasing = store.erasing.lock();
            store.read(|disk| disk.erase_deleted())
        })
        .await
    }

    /// The last entry of a group whose purge is written.
    ///
    /// # Errors
    /// [`RaftGroupError::Database`], [`RaftGroupError::Corrupt`], or [`RaftGroupError::Closed`].
    pub fn purged_index(&self, group: GroupId) -> Result<u64, RaftGroupError> {
        Ok(crate::log::purged(self, group)?.map_or(0, |id| id.index))
    }

    /// Writes what is queued, stops the writer and closes the database. Groups should be shut down
    /// before; their calls fail from here on. Blocks for the last sync.
    pub fn close(&self) {
        drop(self.queue.lock().take());
        if let Some(writer) = self.writer.lock().take() {
            // A panic of the writer has failed the queued jobs; there is nothing else to do.
            let _ = writer.join();
        }
        drop(self.inner.disk.write().take());
    }

    /// Reads from the database.
    pub(crate) fn read<T>(
        &self,
        work: impl FnOnce(&dyn KeyValueStore) -> Result<T, RaftGroupError>,
    ) -> Result<T, RaftGroupError> {
        work(self.inner.disk.read().as_deref().ok_or(RaftGroupError::Closed)?)
    }

    /// Queues a write and waits until it is done (and on disk, if synced).
    pub(crate) async fn write(
        &self,
        ops: Vec<WriteOp>,
        sync: SyncMode,
    ) -> Result<(), RaftGroupError> {
        let (done, written) = oneshot::channel();
        self.submit(WriteJob { ops, sync, done: Some(done) })?;
        written.await.map_err(|_| RaftGroupError::Closed)?
    }

    /// Queues a write that nobody waits for and a crash may lose. It is ordered before every write
    /// queued later.
    pub(crate) fn write_unsynced(&self, ops: Vec<WriteOp>) -> Result<(), RaftGroupError> {
        self.submit(WriteJob { ops, sync: SyncMode::No, done: None })
    }

    fn submit(&self, job: WriteJob) -> Result<(), RaftGroupError> {
        if let Some(reason) = self.inner.failed.borrow().as_ref() {
            return Err(RaftGroupError::StoreFailed(reason.clone()));
        }
        let queue = self.queue.lock();
        let queue = queue.as_ref().ok_or(RaftGroupError::Closed)?;
        queue.send(job).map_err(|_| RaftGroupError::Closed)
    }

    /// The value of one of a group's records.
    pub(crate) fn record(
        &self,
        group: GroupId,
        record: MetaKey,
    ) -> Result<Option<Bytes>, RaftGroupError> {
        self.read(|disk| disk.get(keys::META, &keys::meta_key(group, record)))
    }

    /// Atomically deletes all data of a closed group, and writes the records in `kept`.
    async fn drop_group(&self, group: GroupId, kept: Vec<WriteOp>) -> Result<(), RaftGroupError> {
        let (start, end) = keys::group_range(group);
        let ranges = keys::FAMILIES.map(|family| WriteOp::DeleteRange {
            family,
            start: start.clone(),
            end: end.clone(),
        });
        self.write(ranges.into_iter().chain(kept).collect(), SyncMode::Yes).await?;
        self.drop_files(start, end)
    }

    /// Deletes the files of the log that are inside a deleted range, so that compactions need not
    /// read them again. The deletion must be synced first, because a file is gone at once. Unlike
    /// the end of a deletion, `last` belongs to the range: a file that ends with it is deleted.
    pub(crate) fn drop_files(&self, start: Vec<u8>, last: Vec<u8>) -> Result<(), RaftGroupError> {
        let dropped = self.read(|disk| disk.drop_files(keys::LOG, &start, &last));
        if let Err(error) = &dropped
            && *error != RaftGroupError::Closed
        {
            self.inner.fail(error);
        }
        dropped
    }

    /// Makes the next write fail as a broken disk would.
    #[cfg(test)]
    pub(crate) fn fail_next_write(&self) {
        self.inner.fail_next_write.store(true, std::sync::atomic::Ordering::SeqCst);
    }
}

impl Drop for LogStore {
    fn drop(&mut self) {
        self.close();
    }
}

impl std::fmt::Debug for LogStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LogStore")
    }
}

fn replica_from_bytes(bytes: &[u8]) -> Result<ReplicaId, RaftGroupError> {
    let bytes =
        bytes.try_into().map_err(|_| RaftGroupError::corrupt("replica id", "not 8 bytes"))?;
    Ok(ReplicaId(u64::from_be_bytes(bytes)))
}

#[cfg(test)]
mod tests;
