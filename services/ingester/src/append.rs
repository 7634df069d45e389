//! Group commit: waiting batches become one log entry, with one proposal in flight per shard.
//!
//! openraft appends one write at a time per group, so everything that arrives during a sync becomes
//! the next entry. The queue is limited by bytes; a caller that does not fit is told to retry. The
//! log stays close to the head: what the head cannot add soon waits here, where it is not
//! acknowledged yet.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_model::inject_bug;
use clew_proto::shard::v1::{Batch, LogEntry};
use clew_raft::{Leadership, LogId, ShardGroup};
use clew_runtime::{CpuPhase, Deps};
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::{Mutex as AsyncMutex, Notify, oneshot, watch};

use crate::IngesterError;
use crate::head::HeadMemory;
use crate::metrics::IngesterMetrics;
use crate::type_epoch::{NO_EPOCH, TypeEpoch, TypeEpochs};

/// Log bytes that may be committed and not yet in the head. A read waits for them, and a full segment still
/// takes them, because they come before the end of its type epoch.
const APPLY_LAG_BYTES_MAX: usize = 1 << 20;

/// The maximum decompressed size of an entry, unless a single batch is larger, because the head
/// applies an entry as a whole.
const ENTRY_RAW_BYTES_MAX: u64 = 64 << 20;

/// The size of a batch in an entry, in addition to its spans and the name of its tenant.
const BATCH_OVERHEAD_BYTES: usize = 32;

/// The batches that wait to be appended to one shard's log.
pub(crate) struct AppendQueue {
    waiting: Mutex<PendingBatches>,
    arrived: Notify,
    bytes_max: usize,
    entry_bytes_max: usize,
    retry_after: Duration,
}

#[derive(Default)]
struct PendingBatches {
    batches: VecDeque<(Batch, oneshot::Sender<AppendResult>)>,
    bytes: usize,
    closed: bool,
}

/// Where an acknowledged batch is in the log.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct AppendReceipt {
    pub(crate) index: u64,
    pub(crate) type_epoch: u64,
}

/// Errors are shared by all batches of an entry.
type AppendResult = Result<AppendReceipt, AppendFailure>;

#[derive(Clone)]
enum AppendFailure {
    Log(clew_raft::RaftGroupError),
    HeadFull { bytes: usize, bytes_max: usize },
    TypeEpochEnded,
}

/// How far the log is ahead of the head.
pub(crate) struct ApplyLag {
    consumed: watch::Receiver<u64>,
    budget: Arc<HeadMemory>,
    leadership: watch::Receiver<Leadership>,
    /// Entries not seen in the head yet: (log index, bytes).
    entries: VecDeque<(u64, usize)>,
    bytes: usize,
}

impl ApplyLag {
    /// `consumed` is the head's progress, and `budget` the memory of all heads.
    pub(crate) fn new(
        consumed: watch::Receiver<u64>,
        budget: Arc<HeadMemory>,
        leadership: watch::Receiver<Leadership>,
    ) -> ApplyLag {
        ApplyLag { consumed, budget, leadership, entries: VecDeque::new(), bytes: 0 }
    }

    /// Resets the lag on a follower, which has no head to wait for.
    fn follow_leadership(&mut self) {
        if !self.leadership.borrow_and_update().is_leader {
            self.entries.clear();
            self.bytes = 0;
        }
    }

    fn push(&mut self, index: u64, bytes: usize) {
        self.entries.push_back((index, bytes));
        self.bytes += bytes;
    }

    /// Drops the entries that the head has consumed, and returns whether the lag is still too
    /// large.
    fn exceeds_limit(&mut self) -> bool {
        let consumed = *self.consumed.borrow_and_update();
        while let Some(&(index, bytes)) = self.entries.front()
            && index <= consumed
        {
            self.entries.pop_front();
            self.bytes -= bytes;
        }
        self.bytes >= APPLY_LAG_BYTES_MAX
    }
}

impl AppendQueue {
    pub(crate) fn new(
        bytes_max: usize,
        entry_bytes_max: usize,
        retry_after: Duration,
    ) -> AppendQueue {
        AppendQueue {
            waiting: Mutex::default(),
            arrived: Notify::new(),
            bytes_max,
            entry_bytes_max,
            retry_after,
        }
    }

    /// Appends one batch; completes when it is committed.
    ///
    /// Dropping the future does not cancel the append.
    pub(crate) async fn append(&self, batch: Batch) -> Result<AppendReceipt, IngesterError> {
        let committed = {
            let mut waiting = self.waiting.lock();
            if waiting.closed {
                return Err(IngesterError::Stopping);
            }
            let bytes = waiting.bytes + batch_bytes(&batch);
            // Log records leave half of the queue to spans.
            let bytes_max = if batch.logs { self.bytes_max / 2 } else { self.bytes_max };
            // A single batch above the bound still gets through an empty queue.
            if bytes > bytes_max && !waiting.batches.is_empty() {
                let (bytes, retry_after) = (waiting.bytes, self.retry_after);
                return Err(IngesterError::QueueFull { bytes, retry_after });
            }
            waiting.bytes = bytes;
            let (done, committed) = oneshot::channel();
            waiting.batches.push_back((batch, done));
            committed
        };
        self.arrived.notify_one();
        match committed.await {
            Ok(Ok(receipt)) => Ok(receipt),
            Ok(Err(AppendFailure::TypeEpochEnded)) => Err(IngesterError::TypeEpochEnded),
            Ok(Err(AppendFailure::Log(error))) => Err(IngesterError::Raft(error)),
            Ok(Err(AppendFailure::HeadFull { bytes, bytes_max })) => {
                let retry_after = self.retry_after;
                Err(IngesterError::HeadFull { bytes, bytes_max, retry_after })
            }
            Err(_) => Err(IngesterError::Stopping),
        }
    }

    /// Refuses new batches; queued ones are still appended.
    pub(crate) fn close(&self) {
        self.waiting.lock().closed = true;
        self.arrived.notify_one();
    }

    /// Moves batches from the queue into the log until the queue is closed and empty.
    pub(crate) async fn run(
        &self,
        group: &ShardGroup,
        mut head: ApplyLag,
        epochs: &AsyncMutex<TypeEpochs>,
        deps: &Deps,
        timeout: Duration,
        metrics: &IngesterMetrics,
    ) {
        loop {
            self.wait_for_head(&mut head).await;
            let mut taken = self.take();
            if taken.is_empty() {
                if self.waiting.lock().closed {
                    return;
                }
                self.arrived.notified().await;
                continue;
            }
            let mut epochs = epochs.lock().await;
            let term = head.leadership.borrow().term;
            let epoch = epochs.next(term, taken.iter().map(|(batch, _)| batch));
            let type_epoch = epoch.map_or(NO_EPOCH, |epoch| epoch.id);
            refuse_other_epochs(&mut taken, type_epoch);
            if taken.is_empty() {
                continue;
            }
            let (batches, mut callers): (Vec<_>, Vec<_>) = taken.into_iter().unzip();
            inject_bug!("bug::ack_before_commit", {
                for caller in callers.drain(..) {
                    let _ = caller.send(Ok(AppendReceipt::default()));
                }
                // The responses go out before the test ends the process.
                deps.clock.sleep(Duration::from_millis(500)).await;
            });
            let outcome = match head.budget.exceeded() {
                Some((bytes, bytes_max)) => Err(AppendFailure::HeadFull { bytes, bytes_max }),
                None => {
                    let entry = {
                        let _cpu = deps.cpu.measure(CpuPhase::Log);
                        let entry = LogEntry { batches, type_epoch, ..LogEntry::default() };
                        Bytes::from(entry.encode_to_vec())
                    };
                    let bytes = entry.len();
                    metrics.entry_bytes.inc_by(bytes as u64);
                    crash_point("append::before_log");
                    let started = deps.clock.monotonic();
                    let outcome =
                        deps.cpu.measure_future(CpuPhase::Log, group.append(entry, timeout)).await;
                    let taken = deps.clock.monotonic().saturating_sub(started);
                    metrics.append_seconds.observe(taken.as_secs_f64());
                    crash_point("append::after_log");
                    if let Ok(log_id) = &outcome {
                        head.push(log_id.index, bytes);
                    }
                    outcome.map_err(AppendFailure::Log).and_then(|log_id| receipt(log_id, epoch))
                }
            };
            for caller in callers {
                // A caller that went away needs no response, but its batch is in the log all the
                // same.
                let _ = caller.send(outcome.clone());
            }
        }
    }

    /// Completes when the apply lag is small enough, or the queue is closed. In that case, queued
    /// batches still go into the log, and are replayed at the next start.
    async fn wait_for_head(&self, head: &mut ApplyLag) {
        head.follow_leadership();
        while head.exceeds_limit() && !self.waiting.lock().closed {
            tokio::select! {
                lost = head.leadership.wait_for(|now| !now.is_leader) => {
                    if lost.is_err() {
                        return;
                    }
                    head.entries.clear();
                    head.bytes = 0;
                }
                changed = head.consumed.changed() => {
                    // The sender lives as long as the head.
                    if changed.is_err() {
                        return;
                    }
                }
                () = self.arrived.notified() => {}
            }
        }
    }

    /// Dequeues the batches of the next entry: at least one, and up to the size limits of an entry.
    fn take(&self) -> Vec<(Batch, oneshot::Sender<AppendResult>)> {
        let mut waiting = self.waiting.lock();
        let mut taken = Vec::new();
        let (mut bytes, mut raw_bytes) = (0, 0u64);
        while let Some((batch, _)) = waiting.batches.front() {
            let size = batch_bytes(batch);
            bytes += size;
            raw_bytes = raw_bytes.saturating_add(batch.raw_bytes);
            let is_full = bytes > self.entry_bytes_max || raw_bytes > ENTRY_RAW_BYTES_MAX;
            if is_full && !taken.is_empty() {
                break;
            }
            waiting.bytes -= size;
            taken.extend(waiting.batches.pop_front());
        }
        taken
    }
}

/// Refuses the batches that need the definitions of another epoch than `type_epoch`.
fn refuse_other_epochs(taken: &mut Vec<(Batch, oneshot::Sender<AppendResult>)>, type_epoch: u64) {
    inject_bug!("bug::accept_ended_type_epoch", return);
    let is_stale = |batch: &Batch| ![NO_EPOCH, type_epoch].contains(&batch.type_epoch);
    for (_, caller) in taken.extract_if(.., |(batch, _)| is_stale(batch)) {
        let _ = caller.send(Err(AppendFailure::TypeEpochEnded));
    }
}

fn receipt(log_id: LogId, epoch: Option<TypeEpoch>) -> AppendResult {
    match epoch {
        Some(epoch) if !epoch.covers(log_id) => Err(AppendFailure::TypeEpochEnded),
        _ => Ok(AppendReceipt {
            index: log_id.index,
            type_epoch: epoch.map_or(NO_EPOCH, |it| it.id),
        }),
    }
}

/// The size of a batch in the queue and in an entry.
fn batch_bytes(batch: &Batch) -> usize {
    let sizes = batch.received_sizes.as_ref().map_or(0, prost::Message::encoded_len);
    batch.traces.len() + batch.typed.len() + batch.tenant.len() + sizes + BATCH_OVERHEAD_BYTES
}

/// A failpoint at which tests can abort the process. It does nothing unless failpoints are compiled
/// in.
pub(crate) fn crash_point(name: &str) {
    fail::fail_point!(name, |_| std::process::abort());
    let _ = name;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(bytes: usize) -> Batch {
        Batch { traces: Bytes::from(vec![0; bytes]), ..Batch::default() }
    }

    fn push(queue: &AppendQueue, bytes: usize) {
        let mut waiting = queue.waiting.lock();
        let batch = batch(bytes - BATCH_OVERHEAD_BYTES);
        waiting.bytes += bytes;
        waiting.batches.push_back((batch, oneshot::channel().0));
    }

    #[test]
    fn an_entry_is_filled_up_to_its_size_limit() {
        let queue = AppendQueue::new(1000, 100, Duration::from_secs(1));
        for bytes in [40, 50, 60, 500] {
            push(&queue, bytes);
        }
        assert_eq!(queue.take().len(), 2);
        assert_eq!(queue.take().len(), 1);
        assert_eq!(queue.take().len(), 1, "a batch above the size goes alone");
        assert!(queue.take().is_empty());
        assert_eq!(queue.waiting.lock().bytes, 0);
    }

    #[test]
    fn an_entry_is_bounded_by_what_it_decompresses_to() {
        let queue = AppendQueue::new(1000, 1000, Duration::from_secs(1));
        for raw_bytes in [ENTRY_RAW_BYTES_MAX - 1, 1, 1, u64::MAX] {
            push(&queue, 40);
            queue.waiting.lock().batches.back_mut().unwrap().0.raw_bytes = raw_bytes;
        }
        assert_eq!([queue.take().len(), queue.take().len(), queue.take().len()], [2, 1, 1]);
    }

    #[test]
    fn apply_lag_counts_unconsumed_entries() {
        let consumed = watch::Sender::new(4);
        let leads = watch::Sender::new(Leadership { is_leader: true, ..Leadership::default() });
        let budget = Arc::new(HeadMemory::new(1));
        let mut head = ApplyLag::new(consumed.subscribe(), budget, leads.subscribe());
        head.push(5, APPLY_LAG_BYTES_MAX - 1);
        assert!(!head.exceeds_limit());
        head.push(7, 1);
        assert!(head.exceeds_limit());
        consumed.send_replace(6);
        assert!(!head.exceeds_limit());
        // Rebuilding a head moves its index back.
        consumed.send_replace(4);
        assert!(!head.exceeds_limit());
        consumed.send_replace(7);
        assert!(!head.exceeds_limit());
        assert_eq!(head.bytes, 0);
        head.push(9, APPLY_LAG_BYTES_MAX);
        assert!(head.exceeds_limit());
        leads.send_replace(Leadership::default());
        head.follow_leadership();
        assert!(!head.exceeds_limit(), "a follower has no head to wait for");
    }

    #[test]
    fn log_records_leave_half_of_the_queue_to_spans() {
        use futures::FutureExt as _;

        let queue = AppendQueue::new(1_000, 1_000, Duration::ZERO);
        push(&queue, 450);
        let logs = queue.append(Batch { logs: true, ..batch(100) }).now_or_never();
        assert!(matches!(logs, Some(Err(IngesterError::QueueFull { .. }))), "{logs:?}");
        assert!(queue.append(batch(100)).now_or_never().is_none(), "spans wait for the log");
    }

    #[tokio::test]
    async fn a_full_queue_answers_with_a_hint() {
        let queue = AppendQueue::new(100, 100, Duration::from_secs(3));
        push(&queue, 90);
        match queue.append(batch(20)).await {
            Err(IngesterError::QueueFull { retry_after, .. }) => {
                assert_eq!(retry_after, Duration::from_secs(3));
            }
            other => panic!("{other:?}"),
        }
        queue.close();
        assert!(matches!(queue.append(batch(1)).await, Err(IngesterError::Stopping)));
    }
}
