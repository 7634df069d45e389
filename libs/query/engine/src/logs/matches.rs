//! The log records that a query has found in a source. [`super::join`] finds them.

use clew_block::{LookupResult, RowSet};
use clew_model::TraceId;
use clew_traceql::plan::{Prefilter, ScopedField};
use clew_traceql::value::Static;

/// What the index of log records has for a query. Its rows are those of relevant records.
#[derive(Debug, Clone, Default)]
pub(crate) struct LogMatches {
    pub(super) lookups: Vec<(Prefilter, LookupResult)>,
    pub(super) values: Vec<LogRecordValues>,
    /// The trace, the span and the row of each record, in ascending order.
    pub(super) records: Vec<(TraceId, [u8; 8], u32)>,
    pub(super) row_count: u32,
}

#[derive(Debug, Clone)]
pub(super) struct LogRecordValues {
    pub(super) field: ScopedField,
    pub(super) rows: Vec<(Static, Vec<u32>)>,
    /// The records whose value is not in the index.
    pub(super) unknown: RowSet,
}

/// The records that a query depends on, by the rows of their spans.
#[derive(Debug, Default)]
pub(crate) struct JoinedLogs {
    pub(super) matches: LogMatches,
    /// By the row of the record.
    pub(super) span_rows: Vec<u32>,
    /// Records that may belong to several rows, each with the ordinal of its trace.
    pub(super) ambiguous: Vec<(u32, u32)>,
    /// The ordinals of the traces with such records.
    pub(crate) traces: RowSet,
    /// Those with a record whose span is not in this source.
    pub(crate) with_unmatched: Vec<TraceId>,
}
