//! The head of a shard: its recent spans in memory, ordered by log index, so that a query can read
//! them up to any index.
//!
//! The head consumes the committed log, starting after the watermark. It consists of segments: at
//! most one is active and gets new entries; the older ones are sealed and being written to the
//! bucket. In each segment, every tenant has one indexed table, and knows which rows belong to the
//! log up to an index.

mod leases;
mod memory;
mod segment;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clew_block::SpanTable;
use clew_model::{TenantId, TimeInterval, TraceId, UnixNanos, inject_bug};
use clew_proto::shard::v1::{Batch, CutLease, LogEntry};
use clew_raft::{CommittedEntry, LogId};
use parking_lot::{Mutex, RwLock};
use prost::Message as _;
use tokio::sync::watch;
use zstd::bulk::Decompressor;

use self::leases::LeasedSegments;
pub(crate) use self::memory::HeadMemory;
pub(crate) use self::segment::{HeadSegment, TenantTable};
use crate::IngesterError;
use crate::late::LateSpanDetector;
use crate::metrics::ShardMetrics;
use crate::split::RecentFlushes;

/// The largest batch after decompression; the distributor sends far smaller ones.
const BATCH_BYTES_MAX: u64 = 256 << 20;

/// The unflushed spans of a shard, in segments.
#[derive(Debug)]
pub(crate) struct Head {
    segments: RwLock<HeadSegments>,
    /// Held while an entry is applied, so that a segment ends between two entries. Locked before
    /// `segments`.
    current_epoch: Mutex<HeadEpoch>,
    /// Locked after `segments`.
    leased: Mutex<LeasedSegments>,
    consumed: watch::Sender<u64>,
    flushed: watch::Sender<u64>,
    budget: Arc<HeadMemory>,
    /// This head's part of the budget's usage.
    charged: AtomicUsize,
    /// The part of `charged` that is in the active segment.
    charged_active: AtomicUsize,
    /// Seeds the hash tables, so that senders cannot provoke collisions.
    hash_seed: u64,
}

/// Identifies the time between two resets of a head. Work that began before a reset may still run
/// afterwards, and must not touch newer data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct HeadEpoch(u64);

#[derive(Debug)]
struct HeadSegments {
    /// Everything up to here was in registered blocks when the oldest segment began.
    from: u64,
    sealed: VecDeque<Arc<HeadSegment>>,
    active: Arc<HeadSegment>,
}

/// What the head needs to apply entries.
#[derive(Debug, Clone)]
pub(crate) struct IntakeContext {
    /// Tells which traces may have spans in earlier flushes.
    pub(crate) recent: Arc<RecentFlushes>,
    /// The time on the monotonic clock.
    pub(crate) now: Duration,
    /// The time on the wall clock, which the timestamps of spans are compared with.
    pub(crate) now_unix: UnixNanos,
    /// Until when spans may have gone to other shards than they do now.
    pub(crate) resharded_until: Option<UnixNanos>,
    pub(crate) metrics: ShardMetrics,
}

/// The result of reading the log range (W, U] from the head.
#[derive(Debug)]
pub(crate) enum HeadSlice {
    /// One tenant's tables, each with the number of visible rows.
    Tables(Vec<(Arc<TenantTable>, u32)>),
    /// W is older than the head, which has been flushed up to this index.
    FlushedThrough(u64),
    /// W is in the middle of a segment, because the catalog continued without this head, which has
    /// to be rebuilt.
    Misaligned,
    /// The head has not consumed the log up to U yet, or was rebuilt and has not caught up.
    Behind,
}

impl Head {
    pub(crate) fn new(budget: Arc<HeadMemory>, hash_seed: u64) -> Head {
        Head {
            segments: RwLock::new(HeadSegments {
                from: 0,
                sealed: VecDeque::new(),
                active: Arc::new(HeadSegment::new(0)),
            }),
            consumed: watch::Sender::new(0),
            flushed: watch::Sender::new(0),
            current_epoch: Mutex::default(),
            leased: Mutex::default(),
            budget,
            charged: AtomicUsize::new(0),
            charged_active: AtomicUsize::new(0),
            hash_seed,
        }
    }

    /// Drops everything and restarts after `watermark`. May block while an entry is applied.
    pub(crate) fn reset(&self, watermark: u64) -> HeadEpoch {
        let mut current_epoch = self.current_epoch.lock();
        current_epoch.0 += 1;
        let mut segments = self.segments.write();
        segments.from = watermark;
        segments.sealed.clear();
        *self.leased.lock() = LeasedSegments::default();
        segments.active = Arc::new(HeadSegment::new(watermark));
        self.charge(&segments);
        // Published under the lock: a reader that finds the new segments must not find the old
        // index.
        self.consumed.send_replace(watermark);
        self.flushed.send_replace(watermark);
        *current_epoch
    }

    /// The log index up to which everything is in blocks or here.
    pub(crate) fn consumed(&self) -> watch::Receiver<u64> {
        self.consumed.subscribe()
    }

    /// The log index up to which everything has left the head for registered blocks.
    pub(crate) fn flushed(&self) -> watch::Receiver<u64> {
        self.flushed.subscribe()
    }

    /// Applies committed entries in order, until the active segment `is_full` or the head has left
    /// `epoch`. Entries without data only advance the index.
    pub(crate) fn consume(
        &self,
        epoch: HeadEpoch,
        entries: Vec<CommittedEntry>,
        intake: &IntakeContext,
        is_full: impl Fn(&HeadSegment) -> bool,
    ) {
        for entry in entries {
            let current_epoch = self.current_epoch.lock();
            if *current_epoch != epoch {
                return;
            }
            let active = self.apply_entry(entry, intake);
            drop(current_epoch);
            if is_full(&active) {
                break;
            }
        }
        self.charge(&self.segments.read());
    }

    fn apply_entry(&self, entry: CommittedEntry, intake: &IntakeContext) -> Arc<HeadSegment> {
        let (active, older) = {
            let segments = self.segments.read();
            (segments.active.clone(), segments.sealed.iter().cloned().collect::<Vec<_>>())
        };
        let log_id = entry.log_id;
        if let Some(data) = entry.data {
            match LogEntry::decode(data) {
                Ok(decoded) => {
                    for batch in decoded.batches {
                        let destination = BatchDestination {
                            hash_seed: self.hash_seed,
                            active: &active,
                            older: &older,
                            intake,
                        };
                        let taken = apply_batch(&destination, &batch);
                        record_outcome(taken, log_id, &intake.metrics);
                    }
                }
                Err(error) => record_damaged_batch(log_id, &error.to_string(), &intake.metrics),
            }
            active.close_entry(log_id, intake.now);
        }
        self.consumed.send_replace(log_id.index);
        active
    }

    /// Seals the active segment at its last entry and starts a new one; `None` if it is empty. May
    /// block while an entry is applied.
    pub(crate) fn seal(&self) -> Option<LogId> {
        let _epoch = self.current_epoch.lock();
        let mut segments = self.segments.write();
        let through = segments.active.last_entry()?;
        let sealed =
            std::mem::replace(&mut segments.active, Arc::new(HeadSegment::new(through.index)));
        segments.sealed.push_back(sealed);
        self.budget.resize_active(&self.charged_active, 0);
        Some(through)
    }

    /// Whether the active segment should be flushed early, because the active segments of all heads
    /// fill three quarters of the budget and this is one of the larger ones. Many shards would
    /// otherwise reach the limit together, and refuse spans until all of them are flushed.
    pub(crate) fn should_make_room(&self) -> bool {
        let active = self.budget.active.lock();
        let own = self.charged_active.load(Ordering::Relaxed);
        active.bytes >= self.budget.soft_limit() && own.saturating_mul(active.count) >= active.bytes
    }

    /// The oldest sealed segment: the next to be flushed.
    pub(crate) fn oldest_sealed(&self) -> Option<Arc<HeadSegment>> {
        self.segments.read().sealed.front().cloned()
    }

    /// The log index before the oldest segment, and the time of its first entry.
    pub(crate) fn oldest(&self) -> (u64, Option<Duration>) {
        let segments = self.segments.read();
        let oldest = segments.sealed.front().unwrap_or(&segments.active);
        (oldest.from, oldest.first_at())
    }

    pub(crate) fn sealed_count(&self) -> usize {
        self.segments.read().sealed.len()
    }

    pub(crate) fn active(&self) -> Arc<HeadSegment> {
        self.segments.read().active.clone()
    }

    /// Drops the sealed segments that end at or below `through`: they are in registered blocks.
    pub(crate) fn drop_through(&self, through: u64) {
        let mut segments = self.segments.write();
        while let Some(oldest) = segments.sealed.front() {
            match oldest.last_entry() {
                Some(last) if last.index <= through => {
                    self.leased.lock().keep_if_leased(Arc::clone(oldest), &self.budget);
                    segments.from = last.index;
                    segments.sealed.pop_front();
                }
                _ => break,
            }
        }
        let from = segments.from;
        self.charge(&segments);
        drop(segments);
        self.flushed.send_replace(from);
    }

    /// Keeps the entries up to `upto` readable for a querier, also after their flush.
    pub(crate) fn renew_lease(&self, lease: &CutLease, upto: u64, now: Duration) {
        self.leased.lock().renew(lease, upto, now);
    }

    /// Frees the flushed segments that are no longer leased, or whose memory is needed.
    pub(crate) fn evict_flushed(&self, now: Duration) {
        self.leased.lock().evict(now);
    }

    /// What the head holds of a tenant in (watermark, upto].
    pub(crate) fn slice(&self, tenant: &TenantId, watermark: u64, upto: u64) -> HeadSlice {
        let segments = self.segments.read();
        if *self.consumed.borrow() < upto {
            return HeadSlice::Behind;
        }
        let Some(flushed) = self.leased.lock().covering(watermark, upto.min(segments.from)) else {
            return HeadSlice::FlushedThrough(segments.from);
        };
        inject_bug!("bug::cut_without_flushed", let flushed = Vec::new());
        let mut tables = Vec::new();
        for segment in flushed.iter().chain(&segments.sealed).chain([&segments.active]) {
            if segment.last_entry().is_none_or(|last| last.index <= watermark) {
                continue;
            }
            if segment.from < watermark {
                return HeadSlice::Misaligned;
            }
            if let Some(table) = segment.tenant(tenant) {
                let rows = table.rows_through(upto);
                if rows > 0 {
                    tables.push((table, rows));
                }
            }
        }
        HeadSlice::Tables(tables)
    }

    /// Updates the budget with the current size of the segments.
    fn charge(&self, segments: &HeadSegments) {
        let active = segments.active.memory_bytes();
        self.budget.resize_active(&self.charged_active, active);
        let sealed: usize = segments.sealed.iter().map(|segment| segment.memory_bytes()).sum();
        let bytes = sealed + active;
        let before = self.charged.swap(bytes, Ordering::Relaxed);
        if bytes >= before {
            self.budget.used.fetch_add(bytes - before, Ordering::Relaxed);
        } else {
            self.budget.used.fetch_sub(before - bytes, Ordering::Relaxed);
        }
    }
}

impl Drop for Head {
    fn drop(&mut self) {
        self.budget.resize_active(&self.charged_active, 0);
        self.budget.used.fetch_sub(self.charged.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}

/// Reads a log entry like a head would, into separate tables, and returns the numbers of spans and
/// of damaged batches. It never fails: whatever is wrong with a committed entry, the log after it
/// has to be read.
pub fn read_entry(data: &Bytes) -> (u64, u64) {
    let metrics = crate::metrics::IngesterMetrics::new(&clew_runtime::MetricsRegistry::new()).shard;
    let head = Head::new(Arc::new(HeadMemory::new(usize::MAX)), 0);
    let recent = Arc::new(RecentFlushes::new(Duration::ZERO));
    let log_id = LogId { term: 1, replica: clew_raft::ReplicaId(1), index: 1 };
    let entry = CommittedEntry { log_id, data: Some(data.clone()) };
    let (now, now_unix) = (Duration::ZERO, UnixNanos(0));
    let intake =
        IntakeContext { recent, now, now_unix, resharded_until: None, metrics: metrics.clone() };
    head.consume(head.reset(0), vec![entry], &intake, |_| false);
    (metrics.consumed_spans.get(), metrics.damaged_batches.get())
}

thread_local! {
    /// Creating a zstd context costs as much as decompressing a small batch. One per head would
    /// take memory for every shard.
    static DECOMPRESSOR: RefCell<Option<Decompressor<'static>>> = const { RefCell::new(None) };
}

fn decompress(frame: &[u8], capacity: usize) -> std::io::Result<Vec<u8>> {
    DECOMPRESSOR.with_borrow_mut(|decompressor| match decompressor {
        Some(decompressor) => decompressor.decompress(frame, capacity),
        None => decompressor.insert(Decompressor::new()?).decompress(frame, capacity),
    })
}

/// The segment that receives a batch, and the older data that may hold its traces.
struct BatchDestination<'a> {
    hash_seed: u64,
    active: &'a HeadSegment,
    older: &'a [Arc<HeadSegment>],
    intake: &'a IntakeContext,
}

/// The counts of one applied batch.
struct BatchOutcome {
    spans: u64,
    split: u64,
    late: u64,
    rejected: u32,
}

fn apply_batch(
    destination: &BatchDestination<'_>,
    batch: &Batch,
) -> Result<BatchOutcome, IngesterError> {
    let decode = |reason: String| IngesterError::Decode { what: "a batch of the log", reason };
    let tenant = TenantId::parse(&batch.tenant).map_err(|error| decode(error.to_string()))?;
    if batch.raw_bytes > BATCH_BYTES_MAX {
        return Err(decode(format!("{} bytes decompressed", batch.raw_bytes)));
    }
    let capacity = usize::try_from(batch.raw_bytes).unwrap_or(usize::MAX);
    let raw = decompress(&batch.traces, capacity).map_err(|error| decode(error.to_string()))?;
    let table = destination.active.tenant_or_new(&tenant, destination.hash_seed);
    let mut spans = table.table.write();
    let pushed = spans.push(&Bytes::from(raw))?;
    let IntakeContext { recent, now_unix, resharded_until, .. } = destination.intake;
    let mut split = 0;
    for trace in pushed.new_traces {
        let Some(id) = spans.trace_id(trace) else { continue };
        if batch.fallback || may_be_split(&tenant, &id, destination.older, recent) {
            spans.mark_split(trace);
            split += 1;
        }
    }
    // After the filters, so that a flush that stops being recent in between is seen at least once.
    let detector = LateSpanDetector::new(recent, &tenant, *now_unix, *resharded_until);
    let late = detector.map_or(0, |detector| {
        let late = late_traces(&spans, pushed.rows.clone(), &detector);
        late.map(|id| u64::from(table.add_late_trace(id))).sum()
    });
    Ok(BatchOutcome {
        spans: u64::from(pushed.rows.end - pushed.rows.start),
        split,
        late,
        rejected: pushed.rejected,
    })
}

/// The traces of the late spans among `rows`, unless they are marked as split.
fn late_traces(
    spans: &SpanTable,
    rows: Range<u32>,
    detector: &LateSpanDetector,
) -> impl Iterator<Item = TraceId> {
    let is_late = |row: &u32| {
        spans
            .row_start_end(*row)
            .is_some_and(|(start, end)| detector.is_late(TimeInterval { start, end }))
    };
    let traces = rows.filter(is_late).filter_map(|row| spans.trace_of_row(row));
    traces.filter(|trace| !spans.is_split(*trace)).filter_map(|trace| spans.trace_id(trace))
}

/// Whether the trace may have spans in a sealed segment or an earlier flush.
///
/// Sealed segments are looked at first: a flush adds its filter before its segment is dropped, so a
/// trace that moves from one to the other in between is seen in at least one of them.
fn may_be_split(
    tenant: &TenantId,
    id: &TraceId,
    older: &[Arc<HeadSegment>],
    recent: &RecentFlushes,
) -> bool {
    older.iter().any(|segment| segment.holds(tenant, id)) || recent.may_hold(tenant, id)
}

fn record_outcome(
    taken: Result<BatchOutcome, IngesterError>,
    log_id: LogId,
    metrics: &ShardMetrics,
) {
    match taken {
        Ok(taken) => {
            metrics.consumed_spans.inc_by(taken.spans);
            metrics.split_traces.inc_by(taken.split);
            metrics.late_traces.inc_by(taken.late);
            if taken.rejected > 0 {
                record_damaged_batch(log_id, &format!("{} damaged spans", taken.rejected), metrics);
            }
        }
        Err(error) => record_damaged_batch(log_id, &error.to_string(), metrics),
    }
}

/// Committed entries were checked before they were proposed, so this is a bug or a bad disk.
fn record_damaged_batch(log_id: LogId, reason: &str, metrics: &ShardMetrics) {
    metrics.damaged_batches.inc();
    tracing::error!(index = log_id.index, reason, "cannot read a committed batch");
}

#[cfg(test)]
mod tests;
