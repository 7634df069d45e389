//! Flushed segments that stay in memory for the queries that took their cut before the flush.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_proto::shard::v1::CutLease;

use super::{HeadMemory, HeadSegment};

/// The leases on a head, and the flushed segments that they cover.
#[derive(Debug, Default)]
pub(super) struct LeasedSegments {
    leases: BTreeMap<u64, QuerierLease>,
    /// Oldest first, possibly with gaps.
    segments: VecDeque<FlushedSegment>,
}

#[derive(Debug, Default)]
struct QuerierLease {
    sequence: u64,
    /// From the lowest watermark to the highest last index of the querier's open cuts.
    range: Range<u64>,
    expires: Duration,
}

/// Counts against the memory of heads until it is dropped.
#[derive(Debug)]
struct FlushedSegment {
    segment: Arc<HeadSegment>,
    bytes: usize,
    budget: Arc<HeadMemory>,
}

impl Drop for FlushedSegment {
    fn drop(&mut self) {
        self.budget.remove_leased(self.bytes);
    }
}

impl QuerierLease {
    fn covers(&self, segment: &HeadSegment) -> bool {
        self.range.start < segment.through() && segment.from < self.range.end
    }
}

impl LeasedSegments {
    /// Records the lease that came with a cut up to `upto`.
    pub(super) fn renew(&mut self, lease: &CutLease, upto: u64, now: Duration) {
        let known = self.leases.entry(lease.querier).or_default();
        if lease.sequence >= known.sequence {
            (known.sequence, known.range.start) = (lease.sequence, lease.watermark);
        }
        known.range.end = known.range.end.max(upto);
        known.expires = now.saturating_add(Duration::from_millis(lease.timeout_millis));
    }

    /// Keeps a segment that was just flushed, if a lease covers it.
    pub(super) fn keep_if_leased(&mut self, segment: Arc<HeadSegment>, budget: &Arc<HeadMemory>) {
        if self.leases.values().any(|lease| lease.covers(&segment)) {
            let bytes = segment.memory_bytes();
            budget.add_leased(bytes);
            self.segments.push_back(FlushedSegment { segment, bytes, budget: Arc::clone(budget) });
        }
    }

    /// Drops what no lease covers any more, and then the oldest segments while memory is short: a
    /// query can start again, which is better than refusing spans.
    pub(super) fn evict(&mut self, now: Duration) {
        let LeasedSegments { leases, segments } = self;
        leases.retain(|_, lease| now < lease.expires);
        segments.retain(|flushed| leases.values().any(|lease| lease.covers(&flushed.segment)));
        while segments.front().is_some_and(|oldest| oldest.budget.exceeded_with_leases()) {
            segments.pop_front();
        }
    }

    /// The segments with the entries in (from, upto], if all of them are here.
    pub(super) fn covering(&self, mut from: u64, upto: u64) -> Option<Vec<Arc<HeadSegment>>> {
        let mut covering = Vec::new();
        for FlushedSegment { segment, .. } in &self.segments {
            if segment.from == from && from < upto {
                from = segment.through();
                covering.push(Arc::clone(segment));
            }
        }
        (from >= upto).then_some(covering)
    }
}
