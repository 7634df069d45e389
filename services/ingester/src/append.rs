//! Group commit: waiting batches become one log entry, with one proposal in flight per shard.
//!
//! openraft appends one write at a time per group, so everything that arrives during a sync becomes
//! the next entry. The queue is limited by bytes; a caller that does not fit is told to retry. Batches
//! also wait here while the head [lags behind](ApplyLag).

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use clew_model::inject_bug;
use clew_proto::shard::v1::{Batch, LogEntry};
use clew_raft::LogId;
use clew_runtime::CpuPhase;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::{Notify, oneshot};

use crate::IngesterError;
use crate::apply_lag::ApplyLag;
use crate::payloads::ReferencedBatch;
use crate::shard::{CONSUME_BYTES_MAX, Shard};
use crate::type_epoch::{NO_EPOCH, TypeEpoch};

/// The maximum decompressed size of an entry, unless a single batch is larger, because the head
/// applies an entry as a whole.
const ENTRY_RAW_BYTES_MAX: u64 = 64 << 20;

/// The size of a batch in an entry, in addition to its spans and the name of its tenant.
const BATCH_OVERHEAD_BYTES: usize = 32;

/// A batch that a distributor has sent.
#[derive(Debug)]
pub(crate) struct IncomingBatch {
    pub(crate) batch: Batch,
    /// Set if it was read from the bucket. The log then only gets the reference.
    pub(crate) stored: Option<ReferencedBatch>,
}

type WaitingBatch = (IncomingBatch, oneshot::Sender<AppendResult>);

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
    batches: VecDeque<WaitingBatch>,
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
    PayloadFenced,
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
    pub(crate) async fn append(
        &self,
        incoming: IncomingBatch,
    ) -> Result<AppendReceipt, IngesterError> {
        let committed = {
            let mut waiting = self.waiting.lock();
            if waiting.closed {
                return Err(IngesterError::Stopping);
            }
            let bytes = waiting.bytes + batch_bytes(&incoming.batch);
            // Log records leave half of the queue to spans.
            let bytes_max = if incoming.batch.logs { self.bytes_max / 2 } else { self.bytes_max };
            // A single batch above the bound still gets through an empty queue.
            if bytes > bytes_max && !waiting.batches.is_empty() {
                let (bytes, retry_after) = (waiting.bytes, self.retry_after);
                return Err(IngesterError::QueueFull { bytes, retry_after });
            }
            waiting.bytes = bytes;
            let (done, committed) = oneshot::channel();
            waiting.batches.push_back((incoming, done));
            committed
        };
        self.arrived.notify_one();
        match committed.await {
            Ok(Ok(receipt)) => Ok(receipt),
            Ok(Err(AppendFailure::TypeEpochEnded)) => Err(IngesterError::TypeEpochEnded),
            Ok(Err(AppendFailure::PayloadFenced)) => Err(IngesterError::PayloadFenced),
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
    pub(crate) async fn run(&self, shard: &Shard, mut lag: ApplyLag) {
        loop {
            self.wait_for_head(&mut lag).await;
            let mut taken = self.take();
            if taken.is_empty() {
                if self.waiting.lock().closed {
                    return;
                }
                self.arrived.notified().await;
                continue;
            }
            let mut epochs = shard.type_epochs.lock().await;
            let term = shard.group.leadership().borrow().term;
            let fence = *shard.payloads.fence.lock();
            refuse(&mut taken, AppendFailure::PayloadFenced, |it| {
                it.stored.as_ref().is_some_and(|stored| !fence.admits(term, &stored.reference))
            });
            let epoch = epochs.next(term, taken.iter().map(|(it, _)| &it.batch));
            refuse(&mut taken, AppendFailure::TypeEpochEnded, |it| {
                needs_other_epoch(&it.batch, epoch)
            });
            if taken.is_empty() {
                continue;
            }
            let (batches, mut callers): (Vec<_>, Vec<_>) = taken.into_iter().unzip();
            inject_bug!("bug::ack_before_commit", {
                for caller in callers.drain(..) {
                    let _ = caller.send(Ok(AppendReceipt::default()));
                }
                // The responses go out before the test ends the process.
                shard.deps.clock.sleep(Duration::from_millis(500)).await;
            });
            let outcome = propose(shard, batches, term, epoch, &mut lag).await;
            for caller in callers {
                // A caller that went away needs no response, but its batch is in the log all the
                // same.
                let _ = caller.send(outcome.clone());
            }
        }
    }

    /// Completes when the apply lag is small enough, or the queue is closed. In that case, queued
    /// batches still go into the log, and are replayed at the next start.
    async fn wait_for_head(&self, lag: &mut ApplyLag) {
        while lag.exceeds_limit() && !self.waiting.lock().closed {
            tokio::select! {
                is_running = lag.changed() => {
                    if !is_running {
                        return;
                    }
                }
                () = self.arrived.notified() => {}
            }
        }
    }

    /// Dequeues the batches of the next entry: at least one, and up to the size limits of an entry.
    fn take(&self) -> Vec<WaitingBatch> {
        let mut waiting = self.waiting.lock();
        let mut taken = Vec::new();
        let (mut bytes, mut raw_bytes) = (0, 0u64);
        while let Some((IncomingBatch { batch, .. }, _)) = waiting.batches.front() {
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

fn refuse(
    taken: &mut Vec<WaitingBatch>,
    failure: AppendFailure,
    applies: impl Fn(&IncomingBatch) -> bool,
) {
    for (_, caller) in taken.extract_if(.., |(incoming, _)| applies(incoming)) {
        let _ = caller.send(Err(failure.clone()));
    }
}

/// Whether the batch leaves out the definitions of another epoch than the current one.
fn needs_other_epoch(batch: &Batch, epoch: Option<TypeEpoch>) -> bool {
    inject_bug!("bug::accept_ended_type_epoch", return false);
    batch.type_epoch != NO_EPOCH && epoch.is_none_or(|epoch| epoch.id != batch.type_epoch)
}

/// Appends one entry with batches that were checked in `term`.
async fn propose(
    shard: &Shard,
    batches: Vec<IncomingBatch>,
    term: u64,
    epoch: Option<TypeEpoch>,
    lag: &mut ApplyLag,
) -> AppendResult {
    let Shard { deps, metrics, .. } = shard;
    if let Some((bytes, bytes_max)) = shard.budget.exceeded() {
        return Err(AppendFailure::HeadFull { bytes, bytes_max });
    }
    let (entry, referenced) = {
        let _cpu = deps.cpu.measure(CpuPhase::Log);
        encode_entry(batches, term, epoch)
    };
    let has_references = !referenced.is_empty();
    let bytes = entry.len() + referenced.iter().map(|batch| batch.bytes.len()).sum::<usize>();
    shard.payloads.proposed.lock().extend(referenced, CONSUME_BYTES_MAX);
    metrics.entry_bytes.inc_by(entry.len() as u64);
    crash_point("append::before_log");
    let (started, append) =
        (deps.clock.monotonic(), shard.group.append(entry, shard.config.append_timeout.0));
    let outcome = deps.cpu.measure_future(CpuPhase::Log, append).await;
    metrics.append_seconds.observe(deps.clock.monotonic().saturating_sub(started).as_secs_f64());
    crash_point("append::after_log");
    let log_id = outcome.map_err(AppendFailure::Log)?;
    lag.push(log_id.index, bytes);
    // In between, another leader may have raised the fence. No head reads these references.
    if has_references && log_id.term != term {
        return Err(AppendFailure::PayloadFenced);
    }
    receipt(log_id, epoch)
}

/// The entry, and the batches that it only refers to.
fn encode_entry(
    batches: Vec<IncomingBatch>,
    term: u64,
    epoch: Option<TypeEpoch>,
) -> (Bytes, Vec<ReferencedBatch>) {
    let mut entry =
        LogEntry { type_epoch: epoch.map_or(NO_EPOCH, |it| it.id), ..LogEntry::default() };
    let mut referenced = Vec::new();
    for IncomingBatch { batch, stored } in batches {
        match stored {
            None => entry.batches.push(batch),
            Some(stored) => {
                entry.checked_term = term;
                entry.references.push(stored.reference);
                referenced.push(stored);
            }
        }
    }
    (entry.encode_to_vec().into(), referenced)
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

    fn batch(bytes: usize) -> IncomingBatch {
        let batch = Batch { traces: Bytes::from(vec![0; bytes]), ..Batch::default() };
        IncomingBatch { batch, stored: None }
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
            queue.waiting.lock().batches.back_mut().unwrap().0.batch.raw_bytes = raw_bytes;
        }
        assert_eq!([queue.take().len(), queue.take().len(), queue.take().len()], [2, 1, 1]);
    }

    #[test]
    fn log_records_leave_half_of_the_queue_to_spans() {
        use futures::FutureExt as _;

        let queue = AppendQueue::new(1_000, 1_000, Duration::ZERO);
        push(&queue, 450);
        let mut logs = batch(100);
        logs.batch.logs = true;
        let logs = queue.append(logs).now_or_never();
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
