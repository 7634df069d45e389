//! What a search needs from the index of a source.

use clew_block::{BlockError, LookupResult, RowBitmap, RowColumns, RowSet};
use clew_model::trace::SpanRecord;
use clew_model::{Trace, TraceId};
use clew_traceql::plan::{AnyFieldCondition, FieldCondition, Prefilter};

use super::candidate_trace::CandidateTrace;
use crate::eval::structure::{SpanParent, TraceStructure};
use crate::logs::JoinedLogs;
use crate::split::split_set::SplitSet;

/// The index of a source, as searches and metrics queries use it.
pub(crate) trait RowIndex {
    /// The rows that may match a condition.
    fn lookup(&self, condition: &FieldCondition) -> Result<LookupResult, BlockError>;

    /// The rows whose resource may pass all of some conditions on its attributes.
    fn lookup_resources(&self, conditions: &[&Prefilter]) -> Result<LookupResult, BlockError>;

    /// The rows that may match a phrase or a wildcard.
    fn lookup_any_field(&self, condition: &AnyFieldCondition) -> Result<LookupResult, BlockError>;

    /// The rows that may have more than one event of their own.
    fn rows_with_several_events(&self) -> Result<RowSet, BlockError>;

    /// The log records that the query depends on. The other methods know nothing of them.
    fn logs(&self) -> Option<&JoinedLogs> {
        None
    }

    /// Removes rows that do not match a condition, and returns whether the remaining ones all
    /// match. `None` if a lookup is just as cheap.
    fn filter(&self, condition: &FieldCondition, rows: &mut RowSet) -> Option<bool>;

    /// Number of trace ordinals.
    fn trace_count(&self) -> u32;

    /// The ordinals of the traces with any of the rows.
    fn traces_with_rows(&self, rows: &RowSet) -> RowSet;

    /// The trace with an ordinal, or `None` if this query sees no span of it.
    fn candidate(&self, ordinal: u32) -> Option<CandidateTrace>;

    fn add_rows(&self, ordinal: u32, rows: &mut RowSet);

    /// All rows of the traces with these ordinals.
    fn rows_of_traces(&self, ordinals: &RowSet) -> RowSet {
        let mut rows = RowSet::new();
        ordinals.iter().for_each(|ordinal| self.add_rows(ordinal, &mut rows));
        rows
    }

    fn has_row(&self, ordinal: u32, rows: &RowSet) -> bool;

    /// For each group of [`clew_block::TRACES_PER_START_BOUND`] traces, in ordinal order, the
    /// latest start in nanoseconds since the epoch. Empty if ordinals do not follow time.
    fn newest_starts(&self) -> &[u64] {
        &[]
    }

    /// All ordinals, from the earliest start to the latest. `None` if starts are not final.
    fn ordinals_by_start(&self) -> Option<&[u32]> {
        None
    }

    fn find(&self, id: &TraceId) -> Option<u32>;

    /// The ordinals of the split traces that are in this source, sorted by trace ID.
    fn find_all(&self, split: &SplitSet) -> Vec<u32> {
        split.ids().iter().filter_map(|id| self.find(id)).collect()
    }

    /// Whether the rows of a trace are far apart.
    fn is_scattered(&self) -> bool {
        false
    }

    fn row_count(&self) -> u32 {
        self.columns().row_count()
    }

    fn columns(&self) -> Box<dyn RowColumns + '_>;

    /// Declares that the columns of these rows, in ascending order, will be needed.
    fn require(&self, _rows: &[u32]) {}

    /// The same for all rows of these traces.
    fn require_traces(&self, _ordinals: &RowSet) {}

    /// Whether a part of the index has to be loaded first. The current result will be discarded, so
    /// the only useful work is to [declare](RowIndex::require) what else is needed.
    fn is_missing_index_parts(&self) -> bool {
        false
    }

    /// The ordinals of deleted traces.
    fn hidden(&self) -> Vec<u32> {
        Vec::new()
    }

    /// Traces with spans that are stored more than once.
    fn repeated(&self) -> &[u32] {
        &[]
    }

    /// Whether rows may be parts of spans whose other parts are in other sources.
    fn has_zipkin_spans(&self) -> bool {
        false
    }

    /// The spans of a trace, or `None` if they have to be decoded.
    fn trace_rows(&self, ordinal: u32) -> Option<Box<dyn TraceRows + '_>>;

    /// The same in canonical order: by start, span ID and kind.
    fn ordered_trace_rows(&self, ordinal: u32) -> Option<Box<dyn TraceRows + '_>> {
        self.trace_rows(ordinal)
    }

    /// The whole span of a row, if it is in memory.
    fn span(&self, _row: u32) -> Option<SpanRecord> {
        None
    }

    /// In nanoseconds.
    fn duration(&self, row: u32) -> Option<u64>;

    fn span_id(&self, row: u32) -> Option<[u8; 8]>;

    /// The IDs of the trace and the span.
    fn identity(&self, row: u32) -> Option<(TraceId, [u8; 8])> {
        let trace = self.candidate(*self.columns().traces(&[row]).first()?)?;
        Some((trace.id, self.span_id(row)?))
    }

    /// The start and end of a span, in nanoseconds since the epoch.
    fn start_end(&self, row: u32) -> Option<(u64, u64)>;
}

/// The distinct spans of one trace in an index, in a fixed order.
pub(crate) trait TraceRows {
    fn count(&self) -> u32;

    fn row(&self, position: u32) -> u32;

    /// The positions of the spans with any of the rows, in ascending order.
    fn matching_positions(&self, rows: &FilterRows) -> Vec<u32>;

    fn span_id(&self, position: u32) -> Option<[u8; 8]>;

    fn parent(&self, position: u32) -> SpanParent;

    /// The ID of a missing parent, if the index has it.
    fn absent_parent(&self, position: u32) -> Option<[u8; 8]>;

    /// The parent of each span.
    fn parents(&self) -> Vec<SpanParent> {
        (0..self.count()).map(|at| self.parent(at)).collect()
    }

    fn structure(&self) -> TraceStructure {
        TraceStructure::from_parents(&self.parents())
    }
}

/// The rows that match a filter, for many small lookups. If the rows of a trace are scattered,
/// there is also a bitmap, because a lookup in a sparse set is a search.
pub(crate) struct FilterRows {
    rows: RowSet,
    bits: Option<RowBitmap>,
}

impl FilterRows {
    pub(super) fn new(rows: RowSet, index: &impl RowIndex) -> FilterRows {
        let bits = index.is_scattered().then(|| RowBitmap::from(&rows));
        FilterRows { rows, bits }
    }

    pub(crate) fn contains(&self, row: u32) -> bool {
        self.bits.as_ref().map_or_else(|| self.rows.contains(row), |bits| bits.contains(row))
    }

    /// The matching rows in a range, in ascending order.
    pub(crate) fn range(&self, rows: std::ops::Range<u32>) -> impl Iterator<Item = u32> + '_ {
        self.rows.range(rows)
    }
}

/// Reads an index in steps. On a head, each step holds the table's read lock, which blocks indexing
/// and so delays new queries of the shard. Long scans must therefore take many short steps.
pub(crate) trait IndexReader {
    fn read<R>(&self, step: impl FnOnce(&dyn RowIndex) -> R) -> R;

    /// The carriers of a trace's log records. Required of an index that has [spans](RowIndex::span).
    fn log_carriers(&self, _trace: &TraceId) -> Option<Trace> {
        None
    }
}

impl<T: RowIndex> IndexReader for T {
    fn read<R>(&self, step: impl FnOnce(&dyn RowIndex) -> R) -> R {
        step(self)
    }
}
