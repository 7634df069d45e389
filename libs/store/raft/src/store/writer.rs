//! The writer thread: puts the waiting writes of all groups into one batch with one sync, so that
//! the cost of a sync is shared by every group of the process.

use clew_runtime::{Clock, CpuPhase, CpuTime, Deps};
use parking_lot::RwLock;
use prometheus::{Histogram, IntCounter};
use tokio::sync::{mpsc, oneshot, watch};

use super::disk::KeyValueStore;
use super::write_op::{SyncMode, WriteOp};
use crate::error::RaftGroupError;

/// The size at which a batch is closed, which bounds memory and latency.
const BATCH_BYTES_MAX: usize = 32 << 20;

/// An atomic write, and the channel for its result.
pub(super) struct WriteJob {
    pub(super) ops: Vec<WriteOp>,
    pub(super) sync: SyncMode,
    pub(super) done: Option<oneshot::Sender<Result<(), RaftGroupError>>>,
}

impl WriteJob {
    fn bytes(&self) -> usize {
        self.ops.iter().map(WriteOp::bytes).sum()
    }
}

/// Collects the queued jobs into a batch, and returns it with its size in bytes.
fn gather_batch(
    first: WriteJob,
    jobs: &mut mpsc::UnboundedReceiver<WriteJob>,
) -> (Vec<WriteJob>, usize) {
    let mut bytes = first.bytes();
    let mut batch = vec![first];
    while bytes < BATCH_BYTES_MAX
        && let Ok(next) = jobs.try_recv()
    {
        bytes += next.bytes();
        batch.push(next);
    }
    (batch, bytes)
}

pub(super) struct LogWriterMetrics {
    clock: Clock,
    cpu: CpuTime,
    syncs: Histogram,
    jobs: IntCounter,
    bytes: IntCounter,
}

impl LogWriterMetrics {
    pub(super) fn new(deps: &Deps) -> LogWriterMetrics {
        let metrics = &deps.metrics;
        LogWriterMetrics {
            clock: deps.clock.clone(),
            cpu: deps.cpu.clone(),
            syncs: metrics.seconds(
                "clew_raft_log_sync_seconds",
                "Duration of a synced write to the log database, which all waiting shards share.",
            ),
            jobs: metrics.counter(
                "clew_raft_log_writes_total",
                "Writes to the log database, before they are combined into batches.",
            ),
            bytes: metrics
                .counter("clew_raft_log_written_bytes_total", "Bytes written to the log database."),
        }
    }
}

/// The write side of the log database, shared by the [`LogStore`](super::LogStore) and its thread.
pub(super) struct LogWriter {
    /// `None` once closed, so that the directory's lock is free when `close` returns.
    pub(super) disk: RwLock<Option<Box<dyn KeyValueStore>>>,
    pub(super) failed: watch::Sender<Option<String>>,
    pub(super) meters: LogWriterMetrics,
    #[cfg(test)]
    pub(super) fail_next_write: std::sync::atomic::AtomicBool,
}

impl LogWriter {
    /// Works until the queue is closed and empty.
    #[cfg(feature = "rocksdb")]
    pub(super) fn run(&self, jobs: &mut mpsc::UnboundedReceiver<WriteJob>) {
        while let Some(first) = jobs.blocking_recv() {
            let (batch, bytes) = gather_batch(first, jobs);
            self.commit_and_notify(batch, bytes);
        }
    }

    /// The writer as a task on a simulated disk. A crash during a sync may or may not keep the
    /// batch.
    #[cfg(feature = "test-support")]
    pub(super) async fn run_simulated(
        &self,
        mut jobs: mpsc::UnboundedReceiver<WriteJob>,
        disk: super::simulated::OpenSimulatedDisk,
        clock: Clock,
    ) {
        while let Some(first) = jobs.recv().await {
            let (batch, bytes) = gather_batch(first, &mut jobs);
            if batch.iter().any(|job| job.sync == SyncMode::Yes) {
                // Errors come again when the batch is committed.
                let _ = disk.write(&mut batch.iter().flat_map(|job| &job.ops), false);
                clock.sleep(disk.sync_time()).await;
            }
            self.commit_and_notify(batch, bytes);
        }
    }

    fn commit_and_notify(&self, batch: Vec<WriteJob>, bytes: usize) {
        let result = self.commit(&batch, bytes);
        for done in batch.into_iter().filter_map(|job| job.done) {
            // The caller may have been cancelled.
            let _ = done.send(result.clone());
        }
    }

    fn commit(&self, jobs: &[WriteJob], bytes: usize) -> Result<(), RaftGroupError> {
        if let Some(reason) = self.failed.borrow().as_ref() {
            return Err(RaftGroupError::StoreFailed(reason.clone()));
        }
        let _cpu = self.meters.cpu.measure(CpuPhase::Log);
        let sync = jobs.iter().any(|job| job.sync == SyncMode::Yes);
        let started = self.meters.clock.monotonic();
        if let Err(error) = self.write(jobs, sync) {
            return Err(self.fail(&error));
        }
        if sync {
            let took = self.meters.clock.monotonic().saturating_sub(started);
            self.meters.syncs.observe(took.as_secs_f64());
        }
        self.meters.jobs.inc_by(jobs.len() as u64);
        self.meters.bytes.inc_by(bytes as u64);
        Ok(())
    }

    fn write(&self, jobs: &[WriteJob], sync: bool) -> Result<(), RaftGroupError> {
        #[cfg(test)]
        if self.fail_next_write.swap(false, std::sync::atomic::Ordering::SeqCst) {
            return Err(RaftGroupError::Database("injected failure".to_owned()));
        }
        // A test makes the disk slow.
        fail::fail_point!("log::write");
        let disk = self.disk.read();
        let disk = disk.as_ref().ok_or(RaftGroupError::Closed)?;
        disk.write(&mut jobs.iter().flat_map(|job| &job.ops), sync)
    }

    /// Latches the store as failed; the first reason stays.
    pub(super) fn fail(&self, error: &RaftGroupError) -> RaftGroupError {
        let reason = error.to_string();
        self.failed.send_if_modified(|failed| {
            let first = failed.is_none();
            if first {
                tracing::error!(%reason, "the log failed: the process has to exit");
                *failed = Some(reason.clone());
            }
            first
        });
        RaftGroupError::StoreFailed(reason)
    }
}
