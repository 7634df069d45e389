//! The head of a shard: its recent spans in memory, ordered by log index, so that a query can read
//! them up to any index.
//!
//! The head consumes the committed log, starting after the watermark. It consists of segments: at
//! most one is active and gets new traces; the older ones are sealed, and either [drain] or are
//! being written to the bucket. In each segment, every tenant has one indexed table, and knows which
//! rows belong to the log up to an index.

mod arrivals;
mod drain;
mod intake;
mod leases;
mod memory;
mod retries;
mod segment;
mod type_stores;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clew_engine::TableRows;
use clew_model::logs::TraceLogCap;
use clew_model::{TenantId, UnixNanos, inject_bug};
use clew_proto::shard::v1::{ArrivalsResponse, CutLease};
use clew_raft::{CommittedEntry, LogId};
use clew_runtime::MetricsRegistry;
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use self::arrivals::ArrivalCounts;
pub(crate) use self::drain::DrainLimits;
use self::intake::EntryDestination;
use self::leases::LeasedSegments;
pub(crate) use self::memory::HeadMemory;
use self::retries::RetryFilter;
pub(crate) use self::segment::{HeadSegment, TenantTable};
use self::type_stores::TypeStores;
use crate::metrics::IngesterMetrics;
use crate::moved::MovedTraceDetector;
use crate::replay::ReplayFilter;
use crate::split::RecentFlushes;
use crate::type_epoch::NO_EPOCH;

/// The unflushed spans of a shard, in segments.
#[derive(Debug)]
pub(crate) struct Head {
    segments: RwLock<HeadSegments>,
    /// Held while an entry is applied, so that a segment ends between two entries. Locked before
    /// `segments`.
    current_epoch: Mutex<HeadEpoch>,
    /// Locked after `current_epoch`.
    types: Mutex<TypeStores>,
    /// The epoch and the size of `types`, for those who cannot wait until an entry is applied.
    type_epoch: AtomicU64,
    type_bytes: AtomicUsize,
    /// Locked after `segments`.
    leased: Mutex<LeasedSegments>,
    /// Locked last.
    arrivals: Mutex<ArrivalCounts>,
    /// Locked last.
    retries: Mutex<RetryFilter>,
    /// The entries that could not be read, until the catalog has their gaps. Locked last.
    pub(crate) damaged: Mutex<BTreeSet<u64>>,
    consumed: watch::Sender<u64>,
    flushed: watch::Sender<u64>,
    budget: Arc<HeadMemory>,
    /// This head's part of the budget's usage.
    charged: AtomicUsize,
    /// The part of `charged` that is in the active segment.
    charged_active: AtomicUsize,
    /// Seeds the hash tables, so that senders cannot provoke collisions.
    hash_seed: u64,
    /// Whether the feature level lets dropped log records leave a mark.
    marks_dropped_logs: AtomicBool,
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
    /// `None` unless shards were added.
    pub(crate) moved: Option<MovedTraceDetector>,
    pub(crate) replay_filter: Arc<ReplayFilter>,
    pub(crate) log_cap: TraceLogCap,
    pub(crate) retry_window: Duration,
    pub(crate) metrics: Arc<IngesterMetrics>,
}

impl IntakeContext {
    /// For a head without a shard, which knows nothing of earlier flushes.
    fn standalone(retry_window: Duration) -> IntakeContext {
        IntakeContext {
            recent: Arc::new(RecentFlushes::new(Duration::ZERO)),
            now: Duration::ZERO,
            now_unix: UnixNanos(0),
            moved: None,
            replay_filter: Arc::default(),
            log_cap: TraceLogCap::default(),
            retry_window,
            metrics: Arc::new(IngesterMetrics::new(&MetricsRegistry::new())),
        }
    }
}

/// The result of reading the log range (W, U] from the head.
#[derive(Debug)]
pub(crate) enum HeadSlice {
    /// One tenant's tables, each with the number of visible rows.
    Tables(Vec<(Arc<TenantTable>, TableRows)>),
    /// W is older than the head, which has been flushed up to this index.
    FlushedThrough(u64),
    /// W is in the middle of a segment, because the catalog continued without this head, which has
    /// to be rebuilt.
    Misaligned,
    /// W covers a segment that has spans beyond its last entry, and whose flush has not ended. If the
    /// registered object is another leader's, it may lack these spans.
    Unconfirmed,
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
            types: Mutex::default(),
            type_epoch: AtomicU64::new(NO_EPOCH),
            type_bytes: AtomicUsize::new(0),
            leased: Mutex::default(),
            arrivals: Mutex::default(),
            retries: Mutex::default(),
            damaged: Mutex::default(),
            budget,
            charged: AtomicUsize::new(0),
            charged_active: AtomicUsize::new(0),
            hash_seed,
            marks_dropped_logs: AtomicBool::new(false),
        }
    }

    pub(crate) fn set_feature_level(&self, level: clew_catalog::FeatureLevel) {
        let is_supported = level >= clew_catalog::FeatureLevel::DROPPED_LOG_MARKS;
        self.marks_dropped_logs.store(is_supported, Ordering::Relaxed);
    }

    /// Drops everything and restarts after `watermark`. May block while an entry is applied.
    pub(crate) fn reset(&self, watermark: u64) -> HeadEpoch {
        let mut current_epoch = self.current_epoch.lock();
        current_epoch.0 += 1;
        self.change_types(|types| *types = TypeStores::default());
        let mut segments = self.segments.write();
        segments.from = watermark;
        segments.sealed.clear();
        *self.leased.lock() = LeasedSegments::default();
        *self.retries.lock() = RetryFilter::default();
        segments.active = Arc::new(HeadSegment::new(watermark));
        self.charge(&segments);
        // Published under the lock: a reader that finds the new segments must not find the old
        // index.
        self.consumed.send_replace(watermark);
        self.flushed.send_replace(watermark);
        *current_epoch
    }

    fn change_types(&self, change: impl FnOnce(&mut TypeStores)) {
        let mut types = self.types.lock();
        change(&mut types);
        self.type_epoch.store(types.epoch().unwrap_or(NO_EPOCH), Ordering::Release);
        self.type_bytes.store(types.memory_bytes(), Ordering::Relaxed);
    }

    /// The [type epoch](crate::type_epoch) that the consumed log ends in, if any.
    pub(crate) fn type_epoch(&self) -> Option<u64> {
        Some(self.type_epoch.load(Ordering::Acquire)).filter(|epoch| *epoch != NO_EPOCH)
    }

    /// Whether a replay could begin after the last consumed entry.
    fn can_end_segment(&self) -> bool {
        inject_bug!("bug::seal_in_type_epoch", return true);
        self.type_epoch().is_none()
    }

    /// The log index up to which everything is in blocks or here.
    pub(crate) fn consumed(&self) -> watch::Receiver<u64> {
        self.consumed.subscribe()
    }

    /// The log index up to which everything has left the head for registered blocks.
    pub(crate) fn flushed(&self) -> watch::Receiver<u64> {
        self.flushed.subscribe()
    }

    /// The spans that have arrived since the last call with `take`.
    pub(crate) fn arrivals(&self, take: bool, now: UnixNanos) -> ArrivalsResponse {
        self.arrivals.lock().report(take, now)
    }

    /// Applies committed entries in order, until the active segment `is_full` and can end, a type
    /// epoch has ended, a drain is due to end, or the head has left `epoch`. Entries without data only advance the index.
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
            let could_end = self.can_end_segment();
            let active = self.apply_entry(entry, intake);
            drop(current_epoch);
            if (self.can_end_segment() && (!could_end || is_full(&active)))
                || self.is_drain_due(intake.now)
            {
                break;
            }
        }
        self.charge(&self.segments.read());
    }

    fn apply_entry(&self, entry: CommittedEntry, intake: &IntakeContext) -> Arc<HeadSegment> {
        let (active, sealed) = {
            let segments = self.segments.read();
            (segments.active.clone(), segments.sealed.iter().cloned().collect::<Vec<_>>())
        };
        let log_id = entry.log_id;
        if let Some(data) = entry.data {
            let rows_before = active.rows();
            let marks_dropped_logs = self.marks_dropped_logs.load(Ordering::Relaxed);
            let (active, sealed) = (&*active, &*sealed);
            let destination =
                EntryDestination { head: self, log_id, marks_dropped_logs, active, sealed, intake };
            self.change_types(|types| destination.apply(data, types));
            let rows = active.rows();
            for segment in sealed {
                segment.close_later_entry(log_id.index, rows - rows_before);
            }
            if rows > 0 {
                active.close_entry(log_id, intake.now);
            } else if let Some(newest) = sealed.last().filter(|segment| segment.is_draining())
                && self.can_end_segment()
            {
                // There is no empty object, so only that segment can free this entry.
                let mut segments = self.segments.write();
                newest.close_entry(log_id, intake.now);
                segments.active = Arc::new(HeadSegment::new(log_id.index));
            }
        }
        self.consumed.send_replace(log_id.index);
        active
    }

    /// Makes everything ready to be flushed. Returns the last entry of the active segment, or `None`
    /// if that is empty or in a type epoch. May block while an entry is applied.
    pub(crate) fn seal(&self) -> Option<LogId> {
        self.seal_and_drain(None)
    }

    /// Seals the active segment at its last entry and starts a new one. Within `limits`, it goes on
    /// taking the spans of its traces.
    pub(crate) fn seal_and_drain(&self, limits: Option<DrainLimits>) -> Option<LogId> {
        let _epoch = self.current_epoch.lock();
        let mut segments = self.segments.write();
        if limits.is_none() {
            segments.sealed.iter().for_each(|segment| segment.end_drain());
            // A deletion may follow, after which the same spans are new.
            *self.retries.lock() = RetryFilter::default();
        }
        let through = segments.active.last_entry().filter(|_| self.can_end_segment())?;
        let sealed =
            std::mem::replace(&mut segments.active, Arc::new(HeadSegment::new(through.index)));
        if let Some(limits) = limits {
            sealed.start_drain(limits);
        }
        segments.sealed.push_back(sealed);
        self.budget.resize_active(&self.charged_active, 0);
        Some(through)
    }

    fn is_drain_due(&self, now: Duration) -> bool {
        self.segments.read().sealed.iter().any(|segment| segment.is_drain_due(now))
    }

    /// Ends the drains that are due, and all older ones, because segments are flushed in order.
    /// Returns whether there were any. May block while an entry is applied.
    pub(crate) fn end_due_drains(&self, now: Duration) -> bool {
        let _epoch = self.current_epoch.lock();
        let segments = self.segments.read();
        // While an older segment is being flushed, ending a drain would free nothing.
        let is_flush_idle = segments.sealed.front().is_some_and(|oldest| oldest.is_draining());
        let is_memory_short = is_flush_idle && self.budget.used() >= self.budget.soft_limit();
        let draining = segments.sealed.iter().rev().filter(|segment| segment.is_draining());
        let mut is_due = false;
        for (newer, segment) in draining.enumerate() {
            is_due |= is_memory_short || newer >= drain::SEGMENTS_MAX || segment.is_drain_due(now);
            if is_due {
                segment.end_drain();
            }
        }
        is_due
    }

    /// Whether the active segment should be flushed early, because the active segments of all heads
    /// fill half of the budget and this is one of the larger ones. Many shards would
    /// otherwise reach the limit together, and refuse spans until all of them are flushed.
    pub(crate) fn should_make_room(&self) -> bool {
        let active = self.budget.active.lock();
        let own = self.charged_active.load(Ordering::Relaxed);
        active.bytes >= self.budget.active_limit()
            && own.saturating_mul(active.count) >= active.bytes
    }

    /// The next segment to be flushed, unless it still drains.
    pub(crate) fn oldest_sealed(&self) -> Option<Arc<HeadSegment>> {
        self.segments.read().sealed.front().filter(|oldest| !oldest.is_draining()).cloned()
    }

    /// The log index before the oldest segment, and the time of its first entry.
    pub(crate) fn oldest(&self) -> (u64, Option<Duration>) {
        let segments = self.segments.read();
        let oldest = segments.sealed.front().unwrap_or(&segments.active);
        (oldest.from, oldest.first_at())
    }

    /// The sealed segments and the active one.
    pub(crate) fn unflushed(&self) -> Vec<Arc<HeadSegment>> {
        let segments = self.segments.read();
        segments.sealed.iter().chain([&segments.active]).cloned().collect()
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

    /// Frees the fingerprints of spans, also if no more arrive.
    pub(crate) fn expire_retries(&self, now: Duration, window: Duration) {
        self.retries.lock().expire(now, window);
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
                if segment.is_draining() {
                    return HeadSlice::Misaligned;
                }
                if segment.has_later_spans() {
                    return HeadSlice::Unconfirmed;
                }
                continue;
            }
            if segment.from < watermark {
                return HeadSlice::Misaligned;
            }
            if let Some(table) = segment.tenant(tenant) {
                let rows = table.rows_through(upto);
                if rows.total() > 0 {
                    tables.push((table, rows));
                }
            }
        }
        HeadSlice::Tables(tables)
    }

    /// Updates the budget with the current size of the segments.
    fn charge(&self, segments: &HeadSegments) {
        let active = segments.active.memory_bytes() + self.type_bytes.load(Ordering::Relaxed);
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
    let head = Head::new(Arc::new(HeadMemory::new(usize::MAX)), 0);
    let log_id = LogId { term: 1, replica: clew_raft::ReplicaId(1), index: 1 };
    let entry = CommittedEntry { log_id, data: Some(data.clone()) };
    let intake = IntakeContext::standalone(Duration::MAX);
    head.consume(head.reset(0), vec![entry], &intake, |_| false);
    (intake.metrics.consumed_spans.get(), intake.metrics.damaged_batches.get())
}

#[cfg(test)]
mod tests;
