//! The rows of a block's index, for the evaluation of queries.

use std::ops::Range;

use clew_block::{BlockError, BlockSearcher, LookupResult, ParentLocation, RowColumns, RowSet};
use clew_model::TraceId;
use clew_traceql::plan::{AnyFieldCondition, FieldCondition, Prefilter};

use crate::eval::structure::SpanParent;
use crate::select::candidate_trace::CandidateTrace;
use crate::select::{FilterRows, RowIndex, TraceRows};
use crate::split::split_set::SplitSet;

impl RowIndex for BlockSearcher {
    fn lookup(&self, condition: &FieldCondition) -> Result<LookupResult, BlockError> {
        BlockSearcher::lookup(self, condition)
    }

    fn lookup_any_field(&self, condition: &AnyFieldCondition) -> Result<LookupResult, BlockError> {
        BlockSearcher::lookup_any_field(self, condition)
    }

    fn lookup_resources(&self, conditions: &[&Prefilter]) -> Result<LookupResult, BlockError> {
        BlockSearcher::lookup_resources(self, conditions)
    }

    fn rows_with_several_events(&self) -> Result<RowSet, BlockError> {
        BlockSearcher::rows_with_several_events(self)
    }

    fn filter(&self, condition: &FieldCondition, rows: &mut RowSet) -> Option<bool> {
        BlockSearcher::filter(self, condition, rows)
    }

    fn has_zipkin_spans(&self) -> bool {
        BlockSearcher::has_zipkin_spans(self)
    }

    fn trace_count(&self) -> u32 {
        u32::try_from(self.traces().entries().len()).unwrap_or(u32::MAX)
    }

    fn traces_with_rows(&self, rows: &RowSet) -> RowSet {
        // Without a match, the trace table need not be read.
        if rows.is_empty() {
            return RowSet::new();
        }
        RowSet::from_ascending(&self.traces().traces_of_rows(rows.to_vec().into_iter()))
    }

    fn candidate(&self, ordinal: u32) -> Option<CandidateTrace> {
        Some(CandidateTrace::new(ordinal, &self.traces().get(ordinal)?.extent()))
    }

    fn add_rows(&self, ordinal: u32, rows: &mut RowSet) {
        if let Some(trace) = self.traces().get(ordinal) {
            rows.insert_range(trace.rows());
        }
    }

    fn rows_of_traces(&self, ordinals: &RowSet) -> RowSet {
        RowSet::from_ascending(&list_rows(self, ordinals))
    }

    fn has_row(&self, ordinal: u32, rows: &RowSet) -> bool {
        let trace = self.traces().get(ordinal);
        trace.is_some_and(|trace| rows.range(trace.rows()).next().is_some())
    }

    fn ordinals_by_start(&self) -> Option<&[u32]> {
        Some(self.traces().ordinals_by_start())
    }

    fn find(&self, id: &TraceId) -> Option<u32> {
        self.traces().find(id)
    }

    /// Most split traces are in other blocks, so the two sorted lists of IDs are intersected first.
    fn find_all(&self, split: &SplitSet) -> Vec<u32> {
        if split.is_empty() {
            return Vec::new();
        }
        let traces = self.traces();
        traces.filter_present(split.ids()).iter().filter_map(|id| traces.find(id)).collect()
    }

    fn columns(&self) -> Box<dyn RowColumns + '_> {
        Box::new(self)
    }

    /// A block contains every span once, in canonical order.
    fn trace_rows(&self, ordinal: u32) -> Option<Box<dyn TraceRows + '_>> {
        let rows = self.traces().get(ordinal)?.rows();
        Some(Box::new(BlockTrace { index: self, rows }))
    }

    fn require(&self, rows: &[u32]) {
        BlockSearcher::columns(self).require(rows);
    }

    fn require_traces(&self, ordinals: &RowSet) {
        RowIndex::require(self, &list_rows(self, ordinals));
    }

    fn is_missing_index_parts(&self) -> bool {
        BlockSearcher::is_missing_parts(self)
    }

    fn duration(&self, row: u32) -> Option<u64> {
        BlockSearcher::columns(self).duration(row)
    }

    fn span_id(&self, row: u32) -> Option<[u8; 8]> {
        BlockSearcher::columns(self).span_id(row)
    }

    fn start_end(&self, row: u32) -> Option<(u64, u64)> {
        self.row_start_end(row)
    }
}

/// The rows of some traces, in ascending order.
fn list_rows(index: &BlockSearcher, ordinals: &RowSet) -> Vec<u32> {
    let mut rows = Vec::new();
    let traces = ordinals.iter().filter_map(|ordinal| index.traces().get(ordinal));
    traces.for_each(|trace| rows.extend(trace.rows()));
    rows
}

/// A trace of a block, whose rows are contiguous.
struct BlockTrace<'a> {
    index: &'a BlockSearcher,
    rows: Range<u32>,
}

impl BlockTrace<'_> {
    fn locate(&self, parent: Option<ParentLocation>) -> SpanParent {
        match parent {
            Some(ParentLocation::Root) => SpanParent::Root,
            // A damaged column must not lead to rows of another trace.
            Some(ParentLocation::Row(row)) if self.rows.contains(&row) => {
                SpanParent::Span(row - self.rows.start)
            }
            _ => SpanParent::Missing,
        }
    }
}

impl TraceRows for BlockTrace<'_> {
    fn count(&self) -> u32 {
        self.rows.end.saturating_sub(self.rows.start)
    }

    fn row(&self, position: u32) -> u32 {
        self.rows.start.saturating_add(position)
    }

    fn matching_positions(&self, rows: &FilterRows) -> Vec<u32> {
        rows.range(self.rows.clone()).map(|row| row - self.rows.start).collect()
    }

    fn parent(&self, position: u32) -> SpanParent {
        self.locate(BlockSearcher::columns(self.index).parent(self.row(position)))
    }

    fn parents(&self) -> Vec<SpanParent> {
        let parents = BlockSearcher::columns(self.index).parents(self.rows.clone());
        parents.map(|parent| self.locate(parent)).collect()
    }

    fn span_id(&self, position: u32) -> Option<[u8; 8]> {
        BlockSearcher::columns(self.index).span_id(self.row(position))
    }

    fn absent_parent(&self, position: u32) -> Option<[u8; 8]> {
        BlockSearcher::columns(self.index).absent_parent(self.row(position))
    }
}
