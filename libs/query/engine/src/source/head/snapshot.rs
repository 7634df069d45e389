//! The index of a span table, up to some row.

use clew_block::{BlockError, LookupResult, RowColumns, RowSet, RowSummary, SpanTable};
use clew_model::TraceId;
use clew_model::trace::SpanRecord;
use clew_traceql::plan::{AnyFieldCondition, FieldCondition, Prefilter};

use crate::eval::pipeline::needs_whole_span;
use crate::eval::structure::{ParentLink, SpanParent, parents};
use crate::logs::{JoinedLogs, LogMatches};
use crate::select::candidate_trace::CandidateTrace;
use crate::select::{FilterRows, RowIndex, TraceRows};

/// A table up to some row.
pub(super) struct TableSnapshot<'a> {
    pub(super) table: &'a SpanTable,
    pub(super) rows_max: u32,
    logs: Option<JoinedLogs>,
}

impl<'a> TableSnapshot<'a> {
    pub(super) const fn new(table: &'a SpanTable, rows_max: u32) -> Self {
        TableSnapshot { table, rows_max, logs: None }
    }

    pub(super) fn with_logs(self, matches: Option<LogMatches>) -> Self {
        TableSnapshot { logs: matches.map(|matches| matches.join(&self)), ..self }
    }

    fn read_trace_rows(&self, ordinal: u32, is_ordered: bool) -> Option<Box<dyn TraceRows + '_>> {
        let table = self.table;
        if table.traces_with_span_parts().contains(&ordinal) {
            return None;
        }
        let entry = |row| {
            let RowSummary { span_id, kind, .. } = table.row_summary(row)?;
            Some(RowSortKey { id: u64::from_be_bytes(span_id), kind, row })
        };
        let count = table.trace_extent(ordinal, u32::MAX).map_or(0, |trace| trace.spans);
        let mut rows = Vec::with_capacity(count as usize);
        rows.extend(table.rows_of_trace(ordinal, self.rows_max).filter_map(entry));
        rows.sort_unstable_by_key(|row| (row.id, row.kind));
        let same_id = |pair: &[RowSortKey]| pair[0].id == pair[1].id;
        if !is_ordered && !rows.windows(2).any(same_id) {
            return Some(Box::new(TableTrace { table, rows, parents: None }));
        }
        if rows.windows(2).any(|pair| same_id(pair) && pair[0].kind == pair[1].kind) {
            return None;
        }
        // If both sides of a call have the same ID, the canonical span order decides which one is
        // the parent.
        let summary = |row: &RowSortKey| table.row_summary(row.row);
        rows.sort_by_cached_key(|row| {
            (summary(row).map(|summary| summary.start), row.id, row.kind)
        });
        let summaries: Vec<RowSummary> = rows.iter().map(summary).collect::<Option<_>>()?;
        let link = |summary: &RowSummary| ParentLink {
            id: summary.span_id,
            parent: summary.parent_id,
            kind: summary.kind,
        };
        let links: Vec<ParentLink> = summaries.iter().map(link).collect();
        let parents = Some(parents(&links, |a, b| summaries[a].resource == summaries[b].resource));
        Some(Box::new(TableTrace { table, rows, parents }))
    }

    /// A Zipkin span can arrive in parts, and each part may match a different condition. So if one row
    /// of such a trace matches, all its rows are added. The trace is then decoded and checked exactly.
    fn add_span_parts(&self, mut found: LookupResult, always: bool) -> LookupResult {
        let traces = self.table.traces_with_span_parts().iter();
        let traces = traces.filter(|trace| always || self.has_row(**trace, &found.rows));
        let mut rows: Vec<u32> =
            traces.flat_map(|trace| self.table.rows_of_trace(*trace, self.rows_max)).collect();
        if !rows.is_empty() {
            rows.sort_unstable();
            found.rows.union_with(&RowSet::from_ascending(&rows));
        }
        found
    }
}

impl RowIndex for TableSnapshot<'_> {
    fn lookup(&self, condition: &FieldCondition) -> Result<LookupResult, BlockError> {
        let found = self.table.lookup(condition, self.rows_max)?;
        Ok(self.add_span_parts(found, needs_whole_span(condition)))
    }

    fn lookup_any_field(&self, condition: &AnyFieldCondition) -> Result<LookupResult, BlockError> {
        Ok(self.add_span_parts(self.table.lookup_any_field(condition, self.rows_max)?, false))
    }

    fn lookup_resources(&self, conditions: &[&Prefilter]) -> Result<LookupResult, BlockError> {
        self.table.lookup_resources(conditions, self.rows_max)
    }

    fn rows_with_several_events(&self) -> Result<RowSet, BlockError> {
        self.table.rows_with_several_events(self.rows_max)
    }

    fn logs(&self) -> Option<&JoinedLogs> {
        self.logs.as_ref()
    }

    fn filter(&self, condition: &FieldCondition, rows: &mut RowSet) -> Option<bool> {
        if !self.table.traces_with_span_parts().is_empty() {
            return None;
        }
        self.table.filter(condition, rows)
    }

    fn has_zipkin_spans(&self) -> bool {
        self.table.has_zipkin_spans()
    }

    fn trace_count(&self) -> u32 {
        self.table.trace_count()
    }

    fn traces_with_rows(&self, rows: &RowSet) -> RowSet {
        RowSet::from_ascending(&self.table.traces_of_rows(rows.iter()))
    }

    fn candidate(&self, ordinal: u32) -> Option<CandidateTrace> {
        let trace = CandidateTrace::new(ordinal, &self.table.trace_extent(ordinal, self.rows_max)?);
        Some(CandidateTrace { has_duplicates: self.table.is_repeated(ordinal), ..trace })
    }

    fn add_rows(&self, ordinal: u32, rows: &mut RowSet) {
        self.table.rows_of_trace(ordinal, self.rows_max).for_each(|row| rows.insert(row));
    }

    fn rows_of_traces(&self, ordinals: &RowSet) -> RowSet {
        let rows =
            ordinals.iter().flat_map(|ordinal| self.table.rows_of_trace(ordinal, self.rows_max));
        let mut rows = Vec::from_iter(rows);
        rows.sort_unstable();
        RowSet::from_ascending(&rows)
    }

    fn has_row(&self, ordinal: u32, rows: &RowSet) -> bool {
        self.table.rows_of_trace(ordinal, self.rows_max).any(|row| rows.contains(row))
    }

    fn newest_starts(&self) -> &[u64] {
        self.table.newest_starts()
    }

    fn find(&self, id: &TraceId) -> Option<u32> {
        let ordinal = self.table.find(id)?;
        self.table.trace_extent(ordinal, self.rows_max).map(|_| ordinal)
    }

    /// The spans of a trace arrive in several batches, with those of other traces in between.
    fn is_scattered(&self) -> bool {
        true
    }

    fn columns(&self) -> Box<dyn RowColumns + '_> {
        Box::new(self.table.columns(self.rows_max))
    }

    fn repeated(&self) -> &[u32] {
        self.table.repeated_traces()
    }

    fn trace_rows(&self, ordinal: u32) -> Option<Box<dyn TraceRows + '_>> {
        self.read_trace_rows(ordinal, false)
    }

    fn ordered_trace_rows(&self, ordinal: u32) -> Option<Box<dyn TraceRows + '_>> {
        self.read_trace_rows(ordinal, true)
    }

    fn span(&self, row: u32) -> Option<SpanRecord> {
        self.table.span(row)
    }

    fn duration(&self, row: u32) -> Option<u64> {
        self.table.row_start_end(row).map(|(start, end)| end.saturating_sub(start))
    }

    fn span_id(&self, row: u32) -> Option<[u8; 8]> {
        self.table.row_summary(row).map(|summary| summary.span_id)
    }

    fn start_end(&self, row: u32) -> Option<(u64, u64)> {
        self.table.row_start_end(row)
    }
}

/// What the rows of a trace are sorted by. Small, because sorting takes up most of the time of
/// evaluating a trace.
#[derive(Clone, Copy)]
struct RowSortKey {
    /// The span ID as a number.
    id: u64,
    kind: i32,
    row: u32,
}

/// A trace of a table: sorted by span ID, or in canonical order with precomputed parents.
struct TableTrace<'a> {
    table: &'a SpanTable,
    rows: Vec<RowSortKey>,
    parents: Option<Vec<SpanParent>>,
}

impl TableTrace<'_> {
    fn row_summary_at(&self, position: u32) -> Option<RowSummary> {
        self.table.row_summary(self.rows.get(position as usize)?.row)
    }
}

impl TraceRows for TableTrace<'_> {
    fn count(&self) -> u32 {
        u32::try_from(self.rows.len()).unwrap_or(u32::MAX)
    }

    fn row(&self, position: u32) -> u32 {
        self.rows.get(position as usize).map_or(u32::MAX, |row| row.row)
    }

    fn matching_positions(&self, rows: &FilterRows) -> Vec<u32> {
        let passes = |(at, row): (u32, &RowSortKey)| rows.contains(row.row).then_some(at);
        (0u32..).zip(&self.rows).filter_map(passes).collect()
    }

    fn parent(&self, position: u32) -> SpanParent {
        if let Some(parents) = &self.parents {
            return parents.get(position as usize).copied().unwrap_or(SpanParent::Missing);
        }
        let Some(summary) = self.row_summary_at(position) else { return SpanParent::Missing };
        if summary.is_root {
            return SpanParent::Root;
        }
        if summary.parent_id == summary.span_id {
            return SpanParent::Missing;
        }
        let parent = u64::from_be_bytes(summary.parent_id);
        let found = self.rows.binary_search_by_key(&parent, |row| row.id);
        found
            .ok()
            .and_then(|at| u32::try_from(at).ok())
            .map_or(SpanParent::Missing, SpanParent::Span)
    }

    fn span_id(&self, position: u32) -> Option<[u8; 8]> {
        self.rows.get(position as usize).map(|row| row.id.to_be_bytes())
    }

    fn absent_parent(&self, position: u32) -> Option<[u8; 8]> {
        self.row_summary_at(position).map(|summary| summary.parent_id)
    }
}
