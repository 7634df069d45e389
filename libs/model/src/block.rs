//! The location and summary of a block. Writers register it in the catalog, and readers get it from
//! there.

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
}

impl TenantBlock {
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
