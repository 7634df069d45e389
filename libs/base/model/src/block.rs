//! The location and summary of a block. Writers register it in the catalog, and readers get it from
//! there.

use std::time::Duration;

use crate::{TenantId, TimeInterval, TraceId, UnixNanos};

/// One tenant's block inside an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TenantBlock {
    pub tenant: TenantId,
    /// Where the block begins in the object, in bytes.
    pub offset: u64,
    /// How long it is, in bytes, with its footer.
    pub length: u64,
    /// How many bytes at its end are read to open it.
    pub tail_length: u32,
    /// The earliest start of its spans.
    pub min_time: UnixNanos,
    /// The latest end of its spans. Some clients send spans that end before they start, so the
    /// catalog raises it to `min_time` if necessary.
    pub max_time: UnixNanos,
    /// How many spans it holds.
    pub spans: u64,
    /// How many traces it holds spans of.
    pub traces: u64,
    /// The number of split traces, which may have spans in other sources.
    pub splits: u64,
    /// The lowest and the highest trace ID, if a compaction divided the traces of the tenant into
    /// several blocks. Flushed blocks can have any trace ID, so they have no range.
    pub ids: Option<(TraceId, TraceId)>,
    /// The block with its log records, which is nested in it. The other fields only describe spans.
    pub logs: Option<Box<LogBlockMeta>>,
}

/// The location and summary of a block of [carriers](crate::logs).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogBlockMeta {
    /// Where it begins in the enclosing block.
    pub offset: u64,
    pub length: u64,
    pub tail_length: u32,
    pub min_time: UnixNanos,
    pub max_time: UnixNanos,
    pub records: u64,
    pub traces: u64,
    /// The number of its traces that have no span in the enclosing block.
    pub detached: u64,
    /// The latest search for their spans. Only the catalog records it.
    pub orphan_check: Option<OrphanCheck>,
}

/// A compactor's search for the spans of detached log records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OrphanCheck {
    /// How old the records were.
    pub age: Duration,
    /// Whether every shard and block could be read, and no trace without spans was still logging.
    pub is_complete: bool,
}

impl LogBlockMeta {
    /// Whether it lies inside a block of that length. It cannot be at the very start, because
    /// blocks are told apart by their offsets.
    pub fn fits_into(&self, length: u64) -> bool {
        self.offset > 0
            && self.offset.checked_add(self.length).is_some_and(|end| end <= length)
            && u64::from(self.tail_length) <= self.length
    }
}

impl TenantBlock {
    /// Its log records as a block of their own, whose split traces are the detached ones.
    pub fn log_block(&self) -> Option<TenantBlock> {
        self.logs.as_deref().map(|logs| TenantBlock {
            tenant: self.tenant.clone(),
            offset: self.offset.saturating_add(logs.offset),
            length: logs.length,
            tail_length: logs.tail_length,
            min_time: logs.min_time,
            max_time: logs.max_time,
            spans: logs.records,
            traces: logs.traces,
            splits: logs.detached,
            ids: self.ids,
            logs: None,
        })
    }

    /// Whether it has neither spans nor the rollup of removed ones.
    pub const fn has_only_logs(&self) -> bool {
        self.logs.is_some() && self.spans == 0 && self.max_time.0 == 0
    }

    /// The earliest and the latest time of its spans and log records.
    pub fn times_with_logs(&self) -> (UnixNanos, UnixNanos) {
        match &self.logs {
            None => (self.min_time, self.max_time),
            Some(logs) if self.has_only_logs() => (logs.min_time, logs.max_time),
            Some(logs) => (self.min_time.min(logs.min_time), self.max_time.max(logs.max_time)),
        }
    }

    /// The latest time that its spans can belong to. Spans without timestamps take their time from
    /// the rest of their trace, so a block that has no others matters at any time.
    pub const fn time_bound(&self) -> UnixNanos {
        if self.max_time.0 == 0 && self.spans > 0 { UnixNanos(u64::MAX) } else { self.max_time }
    }

    /// The period of its spans up to `arrived`, when the last of them arrived (0 if unknown). So one
    /// span from the future does not extend it over the present.
    pub fn period_until(&self, arrived: u64) -> TimeInterval {
        let end = if arrived == 0 { self.max_time.0 } else { self.max_time.0.min(arrived) };
        TimeInterval { start: self.min_time.0.max(1).min(end), end }
    }

    /// Whether the ID is within the block's range of trace IDs, if it has one.
    pub fn may_hold(&self, id: &TraceId) -> bool {
        self.ids.is_none_or(|(lowest, highest)| lowest <= *id && *id <= highest)
    }
}
