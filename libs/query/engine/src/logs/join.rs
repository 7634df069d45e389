//! Joins the log records of a source to its spans, by the columns of both indexes.

use clew_block::{BlockError, LookupResult, RowSet};
use clew_traceql::plan::{Prefilter, ScopedField};
use clew_traceql::value::Static;

use super::matches::{JoinedLogs, LogMatches, LogRecordValues};
use super::plan::{LogPlan, record_lookup};
use crate::eval::structure::SpanParent;
use crate::select::RowIndex;
use crate::select::events::{combine_lookups, look_up};

/// Stands for the row of a span that is not in the source.
const NO_ROW: u32 = u32::MAX;

impl LogMatches {
    /// `parent` returns the parent ID of a carrier.
    pub(crate) fn find(
        index: &impl RowIndex,
        plan: &LogPlan,
        parent: impl Fn(u32) -> Option<[u8; 8]>,
    ) -> Result<LogMatches, BlockError> {
        let mut found = LogMatches { row_count: index.row_count(), ..LogMatches::default() };
        for lookup in &plan.lookups {
            found.lookups.push((lookup.clone(), look_up(index, lookup)?));
        }
        let relevant = found.matching_records(&plan.relevant)?.rows;
        found.lookups.iter_mut().for_each(|(_, of)| of.rows.intersect(&relevant));
        if relevant.is_empty() {
            return Ok(found);
        }
        let (rows, columns) = (relevant.to_vec(), index.columns());
        index.require(&rows);
        for field in &plan.value_fields {
            let mut rows = Vec::new();
            let unknown = columns.values(field, None, &mut |value, of_value| {
                let mut list = Vec::new();
                of_value.for_each(|row| list.push(row));
                rows.push((value.clone(), list));
            })?;
            found.values.push(LogRecordValues { field: field.clone(), rows, unknown });
        }
        let traces = columns.traces(&rows);
        if !index.is_missing_index_parts() {
            let record = |(row, trace)| {
                Some((index.candidate(trace)?.id, parent(row).unwrap_or_default(), row))
            };
            found.records = rows.into_iter().zip(traces).filter_map(record).collect();
            found.records.sort_unstable();
        }
        Ok(found)
    }

    fn matching_records(&self, condition: &Prefilter) -> Result<LookupResult, BlockError> {
        combine_lookups(condition, &|single| {
            let lookup = record_lookup(single);
            let found = self.lookups.iter().find(|(known, _)| Some(known) == lookup.as_ref());
            let rows = || RowSet::from_range(0..if single.is_all() { self.row_count } else { 0 });
            Ok(found.map_or_else(
                || LookupResult { rows: rows(), exact: true },
                |(_, found)| found.clone(),
            ))
        })
    }

    /// Finds the span of each record, as [`Trace::append_logs`](clew_model::Trace::append_logs)
    /// does.
    pub(crate) fn join(&self, spans: &impl RowIndex) -> JoinedLogs {
        let (lookups, values) = (self.lookups.clone(), self.values.clone());
        let matches =
            LogMatches { lookups, values, records: Vec::new(), row_count: self.row_count };
        let mut joined = JoinedLogs { matches, ..JoinedLogs::default() };
        let mut ids = Vec::new();
        for records in self.records.chunk_by(|a, b| a.0 == b.0) {
            let Some(trace) = spans.find(&records[0].0) else { continue };
            joined.traces.insert(trace);
            joined.span_rows.resize(self.row_count as usize, NO_ROW);
            let mut rows = RowSet::new();
            spans.add_rows(trace, &mut rows);
            ids.clear();
            ids.extend(rows.iter().filter_map(|row| Some((spans.span_id(row)?, row))));
            ids.sort_unstable();
            let mut root = None;
            for (_, id, record) in records {
                let row = match &ids[ids.partition_point(|(other, _)| other < id)..] {
                    [_, (second, _), ..] if second == id => None,
                    [(first, row), ..] if first == id => Some(*row),
                    _ => *root.get_or_insert_with(|| root_row(spans, trace)),
                };
                match row {
                    Some(row) => joined.span_rows[*record as usize] = row,
                    None => joined.ambiguous.push((*record, trace)),
                }
            }
            joined.with_unmatched.extend(root.map(|_| records[0].0));
        }
        joined
    }
}

/// The span that gets the records without one. `None` if only the decoded trace can tell.
fn root_row(spans: &impl RowIndex, trace: u32) -> Option<u32> {
    let rows = spans.trace_rows(trace).filter(|_| !spans.has_zipkin_spans())?;
    let mut roots = (0..rows.count()).filter(|at| matches!(rows.parent(*at), SpanParent::Root));
    if let Some(root) = roots.next() {
        return roots.next().is_none().then(|| rows.row(root));
    }
    let ranks = (0..rows.count()).map(|at| {
        // A span without timestamps is indexed at the start of its trace, but ranks last.
        let (start, _) = spans.start_end(rows.row(at)).filter(|(start, end)| start < end)?;
        Some((start, rows.span_id(at)?, rows.row(at)))
    });
    ranks.min()?.map(|(.., row)| row)
}

impl JoinedLogs {
    /// The spans with a record that passes a phrase, or conditions on one event.
    pub(crate) fn matching_spans(
        &self,
        spans: &impl RowIndex,
        condition: &Prefilter,
    ) -> Result<LookupResult, BlockError> {
        let records = self.matches.matching_records(condition)?;
        let mut found = self.spans_of(spans, &records.rows);
        found.exact &= records.exact || found.rows.is_empty();
        Ok(found)
    }

    fn span_row(&self, record: u32) -> Option<u32> {
        self.span_rows.get(record as usize).copied().filter(|row| *row != NO_ROW)
    }

    fn spans_of(&self, spans: &impl RowIndex, records: &RowSet) -> LookupResult {
        let mut rows = Vec::from_iter(records.iter().filter_map(|record| self.span_row(record)));
        rows.sort_unstable();
        rows.dedup();
        let mut found = LookupResult { rows: RowSet::from_ascending(&rows), exact: true };
        let ambiguous = self.ambiguous.iter().filter(|(record, _)| records.contains(*record));
        for trace in RowSet::from_iter(ambiguous.map(|(_, trace)| *trace)).iter() {
            spans.add_rows(trace, &mut found.rows);
            // A trace with duplicates is decoded in any case.
            found.exact &= spans.candidate(trace).is_none_or(|trace| trace.has_duplicates);
        }
        found
    }

    /// Visits the values that records have in a field, each with the rows of their spans.
    pub(crate) fn visit_values(
        &self,
        field: &ScopedField,
        mut visit: impl FnMut(&Static, &mut dyn Iterator<Item = u32>),
    ) {
        let values = self.matches.values.iter().find(|values| values.field == *field);
        for (value, records) in values.iter().flat_map(|values| &values.rows) {
            visit(value, &mut records.iter().filter_map(|record| self.span_row(*record)));
        }
    }

    /// The spans for which [`JoinedLogs::visit_values`] is not complete.
    pub(crate) fn spans_with_unknown_values(&self, spans: &impl RowIndex) -> RowSet {
        let mut records = RowSet::new();
        for values in &self.matches.values {
            records.union_with(&values.unknown);
            self.ambiguous.iter().for_each(|(record, _)| records.insert(*record));
        }
        self.spans_of(spans, &records).rows
    }
}
