//! The rows of a block's index, for the evaluation of queries.

use std::ops::Range;

use clew_block::{BlockError, BlockSearcher, LookupResult, ParentLocation, RowColumns, RowSet};
use clew_model::TraceId;
use clew_traceql::plan::{AnyFieldCondition, FieldCondition, Intrinsic, Prefilter, ScopedField};

use super::verified::VerifiedRowsCache;
use crate::eval::structure::SpanParent;
use crate::logs::JoinedLogs;
use crate::select::candidate_trace::CandidateTrace;
use crate::select::{FilterRows, RowIndex, TraceRows};
use crate::split::split_set::SplitSet;

/// The index of a block, as one operation sees it.
pub(super) struct BlockIndex<'a> {
    pub(super) index: &'a BlockSearcher,
    /// What the pages have shown about rare strings and regular expressions.
    known: Option<&'a VerifiedRowsCache>,
    /// Deleted traces, which must stay hidden, in ascending order.
    deleted: &'a [TraceId],
    /// Outside of the range of a query, only the fragments of a few split traces matter.
    is_in_range: bool,
}

impl<'a> BlockIndex<'a> {
    /// The index as it is stored, including deleted traces.
    pub(super) const fn stored(index: &'a BlockSearcher) -> BlockIndex<'a> {
        BlockIndex { index, known: None, deleted: &[], is_in_range: true }
    }

    pub(super) const fn verified(
        index: &'a BlockSearcher,
        known: &'a VerifiedRowsCache,
        deleted: &'a [TraceId],
    ) -> BlockIndex<'a> {
        BlockIndex { index, known: Some(known), deleted, is_in_range: true }
    }

    pub(super) const fn with_overlap(self, is_in_range: bool) -> BlockIndex<'a> {
        BlockIndex { is_in_range, ..self }
    }

    fn is_deleted(&self, id: &TraceId) -> bool {
        self.deleted.binary_search(id).is_ok()
    }
}

impl RowIndex for BlockIndex<'_> {
    fn lookup(&self, condition: &FieldCondition) -> Result<LookupResult, BlockError> {
        // This lookup would read the columns of every page.
        if !self.is_in_range && condition.field == ScopedField::Intrinsic(Intrinsic::SpanId) {
            return Ok(LookupResult {
                rows: RowSet::from_range(0..self.row_count()),
                exact: false,
            });
        }
        match self.known {
            Some(known) => known.lookup(self.index, condition),
            None => self.index.lookup(condition),
        }
    }

    fn lookup_any_field(&self, condition: &AnyFieldCondition) -> Result<LookupResult, BlockError> {
        match self.known {
            Some(known) => known.lookup_any_field(self.index, condition),
            None => self.index.lookup_any_field(condition),
        }
    }

    fn lookup_resources(&self, conditions: &[&Prefilter]) -> Result<LookupResult, BlockError> {
        self.index.lookup_resources(conditions)
    }

    fn rows_with_several_events(&self) -> Result<RowSet, BlockError> {
        self.index.rows_with_several_events()
    }

    fn logs(&self) -> Option<&JoinedLogs> {
        self.known?.logs.as_deref()
    }

    fn filter(&self, condition: &FieldCondition, rows: &mut RowSet) -> Option<bool> {
        self.index.filter(condition, rows)
    }

    fn has_zipkin_spans(&self) -> bool {
        self.index.has_zipkin_spans()
    }

    fn trace_count(&self) -> u32 {
        u32::try_from(self.index.traces().entries().len()).unwrap_or(u32::MAX)
    }

    fn traces_with_rows(&self, rows: &RowSet) -> RowSet {
        // Without a match, the trace table need not be read.
        if rows.is_empty() {
            return RowSet::new();
        }
        RowSet::from_ascending(&self.index.traces().traces_of_rows(rows.to_vec().into_iter()))
    }

    fn candidate(&self, ordinal: u32) -> Option<CandidateTrace> {
        let candidate = CandidateTrace::new(ordinal, &self.index.traces().get(ordinal)?.extent());
        (!self.is_deleted(&candidate.id)).then_some(candidate)
    }

    fn add_rows(&self, ordinal: u32, rows: &mut RowSet) {
        if let Some(trace) = self.index.traces().get(ordinal) {
            rows.insert_range(trace.rows());
        }
    }

    fn rows_of_traces(&self, ordinals: &RowSet) -> RowSet {
        RowSet::from_ascending(&list_rows(self.index, ordinals))
    }

    fn has_row(&self, ordinal: u32, rows: &RowSet) -> bool {
        let trace = self.index.traces().get(ordinal);
        trace.is_some_and(|trace| rows.range(trace.rows()).next().is_some())
    }

    fn ordinals_by_start(&self) -> Option<&[u32]> {
        Some(self.index.traces().ordinals_by_start())
    }

    fn find(&self, id: &TraceId) -> Option<u32> {
        if self.is_deleted(id) { None } else { self.index.traces().find(id) }
    }

    /// Most split traces are in other blocks, so the two sorted lists of IDs are intersected first.
    fn find_all(&self, split: &SplitSet) -> Vec<u32> {
        if split.is_empty() {
            return Vec::new();
        }
        let present = self.index.traces().filter_present(split.ids());
        present.iter().filter_map(|id| self.find(id)).collect()
    }

    fn hidden(&self) -> Vec<u32> {
        self.deleted.iter().filter_map(|id| self.index.traces().find(id)).collect()
    }

    fn columns(&self) -> Box<dyn RowColumns + '_> {
        Box::new(self.index)
    }

    /// A block contains every span once, in canonical order.
    fn trace_rows(&self, ordinal: u32) -> Option<Box<dyn TraceRows + '_>> {
        let rows = self.index.traces().get(ordinal)?.rows();
        Some(Box::new(BlockTrace { index: self.index, rows }))
    }

    fn require(&self, rows: &[u32]) {
        self.index.columns().require(rows);
    }

    fn require_traces(&self, ordinals: &RowSet) {
        self.require(&list_rows(self.index, ordinals));
    }

    fn is_missing_index_parts(&self) -> bool {
        self.index.is_missing_parts()
    }

    fn duration(&self, row: u32) -> Option<u64> {
        self.index.columns().duration(row)
    }

    fn span_id(&self, row: u32) -> Option<[u8; 8]> {
        self.index.columns().span_id(row)
    }

    fn start_end(&self, row: u32) -> Option<(u64, u64)> {
        self.index.row_start_end(row)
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
        self.locate(self.index.columns().parent(self.row(position)))
    }

    fn parents(&self) -> Vec<SpanParent> {
        let parents = self.index.columns().parents(self.rows.clone());
        parents.map(|parent| self.locate(parent)).collect()
    }

    fn span_id(&self, position: u32) -> Option<[u8; 8]> {
        self.index.columns().span_id(self.row(position))
    }

    fn absent_parent(&self, position: u32) -> Option<[u8; 8]> {
        self.index.columns().absent_parent(self.row(position))
    }
}
