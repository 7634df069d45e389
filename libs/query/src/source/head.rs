//! A head as a source: a span table in memory, up to some row.

mod logs;
mod search_results;

use std::ops::ControlFlow;
use std::sync::Arc;

use async_trait::async_trait;
use clew_block::{BlockError, LookupResult, RowColumns, RowSet, RowSummary, SpanTable};
use clew_model::{Trace, TraceId, UnixNanos};
use clew_proto::query::v1::FoundTrace;
use clew_rollup::RollupOptions;
use clew_runtime::TaskSpawner;
use clew_traceql::plan::{AnyFieldCondition, AttributeScope, FieldCondition, Prefilter};
use clew_traceql::value::Static;
use parking_lot::RwLock;

use crate::eval::pipeline::needs_whole_span;
use crate::eval::structure::{ParentLink, SpanParent, parents};
use crate::logs::{JoinedLogs, LogMatches};
use crate::metrics::{CountedSpanIds, MetricsPlan, SourceMetrics, StoredColumn, aggregate_source};
use crate::plan::SearchPlan;
use crate::rollup::{
    IndexRollup, RollupPlan, RollupSum, SourceSpanTrees, find_span_trees, roll_up,
};
use crate::search::evaluate_traces;
use crate::select::candidates::{CandidateTrace, SelectedTraces, TraceSelection};
use crate::select::{FilterRows, RowIndex, TraceRows, build_drafts, exact_rows, select};
use crate::source::{PartialMatches, SourceInfo, SourceKind, SpanSource};
use crate::tags::{TagField, collect_long_values};
use crate::{QueryError, SplitSet};

/// The rows of a span table below a limit. A trace can be in several tables of a shard; the
/// ingester marks it as split in each.
#[derive(Clone)]
pub struct TableSource {
    info: SourceInfo,
    table: TableHandle,
    rows_max: u32,
    tasks: TaskSpawner,
    logs: Option<Arc<TableSource>>,
    /// If this source has log records, the one with their spans.
    spans: Option<Arc<TableSource>>,
}

#[derive(Clone)]
enum TableHandle {
    Sealed(Arc<SpanTable>),
    Active(Arc<RwLock<SpanTable>>),
}

impl TableHandle {
    fn read<R>(&self, read: impl FnOnce(&SpanTable) -> R) -> R {
        match self {
            TableHandle::Sealed(table) => read(table),
            TableHandle::Active(table) => read(&table.read()),
        }
    }

    /// For short reads on async threads. They bypass a writer that is waiting for a long query.
    fn peek<R>(&self, read: impl FnOnce(&SpanTable) -> R) -> R {
        match self {
            TableHandle::Sealed(table) => read(table),
            TableHandle::Active(table) => read(&table.read_recursive()),
        }
    }
}

impl TableSource {
    /// A table that no longer grows.
    pub fn sealed(
        name: &str,
        table: Arc<SpanTable>,
        rows_max: u32,
        tasks: TaskSpawner,
    ) -> TableSource {
        TableSource::new(name, TableHandle::Sealed(table), rows_max, tasks)
    }

    /// A table that grows while it is read. Each step of a query blocks its writer.
    pub fn active(
        name: &str,
        table: Arc<RwLock<SpanTable>>,
        rows_max: u32,
        tasks: TaskSpawner,
    ) -> TableSource {
        TableSource::new(name, TableHandle::Active(table), rows_max, tasks)
    }

    fn new(name: &str, table: TableHandle, rows_max: u32, tasks: TaskSpawner) -> TableSource {
        let info = table.peek(|table| {
            // Spans without timestamps can belong to any time.
            let (min_time, max_time) =
                table.start_end().filter(|(_, end)| *end > 0).unwrap_or((0, u64::MAX));
            SourceInfo {
                name: Arc::from(name),
                kind: SourceKind::Head,
                spans: u64::from(table.row_count().min(rows_max)),
                traces: u64::from(table.trace_count()),
                bytes: table.memory_bytes() as u64,
                min_time: UnixNanos(min_time),
                max_time: UnixNanos(max_time),
            }
        });
        TableSource { info, table, rows_max, tasks, logs: None, spans: None }
    }

    async fn compute<R: Send + 'static>(
        &self,
        work: impl FnOnce(&SpanTable, u32) -> Result<R, BlockError> + Send + 'static,
    ) -> Result<R, QueryError> {
        let (table, rows_max) = (self.table.clone(), self.rows_max);
        let done = self.tasks.compute(move || table.read(|table| work(table, rows_max))).await?;
        done.map_err(QueryError::block(&self.info.name))
    }
}

/// A table up to some row.
struct TableSnapshot<'a> {
    table: &'a SpanTable,
    rows_max: u32,
    logs: Option<JoinedLogs>,
}

impl<'a> TableSnapshot<'a> {
    const fn new(table: &'a SpanTable, rows_max: u32) -> Self {
        TableSnapshot { table, rows_max, logs: None }
    }

    fn with_logs(self, matches: Option<LogMatches>) -> Self {
        TableSnapshot { logs: matches.map(|matches| matches.join(&self)), ..self }
    }

    /// Each condition may hold for another part of a span. So if a trace with parts has one of the
    /// rows, all its rows are added. Such a trace is always decoded, so the result stays exact.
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
        if !rows.windows(2).any(same_id) {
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

#[async_trait]
impl SpanSource for TableSource {
    fn info(&self) -> &SourceInfo {
        &self.info
    }

    async fn select(&self, selection: &Arc<TraceSelection>) -> Result<SelectedTraces, QueryError> {
        let (logs, selection) = (self.match_logs(selection).await?, Arc::clone(selection));
        self.compute(move |table, rows_max| {
            select(&TableSnapshot::new(table, rows_max).with_logs(logs), &selection)
        })
        .await
    }

    async fn fetch(&self, ordinals: &[u32]) -> Result<Vec<Trace>, QueryError> {
        let ordinals = ordinals.to_vec();
        self.compute(move |table, rows_max| {
            let fetched = ordinals.iter().filter_map(|ordinal| table.fetch(*ordinal, rows_max));
            Ok(fetched.filter_map(|trace| Trace::merge([trace])).collect())
        })
        .await
    }

    async fn build_results(
        &self,
        plan: &SearchPlan,
        matches: &Arc<RowSet>,
        ordinals: &[u32],
    ) -> Result<Vec<FoundTrace>, QueryError> {
        let (plan, matches, ordinals) = (plan.clone(), Arc::clone(matches), ordinals.to_vec());
        let name = Arc::clone(&self.info.name);
        let done = self
            .compute(move |table, rows_max| {
                let results =
                    search_results::build_results(table, rows_max, &plan, &matches, &ordinals)?;
                let fetch = |ordinal: &u32| Trace::merge([table.fetch(*ordinal, rows_max)?]);
                let traces: Vec<Trace> = results.with_duplicates.iter().filter_map(fetch).collect();
                Ok((results.entries, evaluate_traces(&traces, &plan, &name)))
            })
            .await?;
        let (mut entries, evaluated) = done;
        entries.append(&mut evaluated?);
        Ok(entries)
    }

    async fn partial_matches(
        &self,
        plan: &SearchPlan,
        ids: &[TraceId],
    ) -> Result<PartialMatches, QueryError> {
        let (plan, ids) = (plan.clone(), ids.to_vec());
        self.compute(move |table, rows_max| {
            let snapshot = build_drafts(&TableSnapshot::new(table, rows_max), &plan, &ids)?;
            let pieces =
                search_results::build_partial_matches(table, rows_max, &plan, snapshot.pieces)?;
            Ok(PartialMatches { pieces, unjudged: snapshot.unjudged })
        })
        .await
    }

    async fn aggregate_metrics(&self, plan: &MetricsPlan) -> Result<SourceMetrics, QueryError> {
        let (logs, plan) = (self.match_logs(plan.selection()).await?, plan.clone());
        self.compute(move |table, rows_max| {
            let snapshot = TableSnapshot::new(table, rows_max).with_logs(logs);
            let counted_spans =
                CountedSpanIds::from_source(&snapshot, plan.reported_traces().ids());
            let missing = match aggregate_source(&snapshot, &plan, counted_spans.clone(), None)? {
                Ok(metrics) if !metrics.missing.is_empty() => metrics.missing,
                done => return Ok(done),
            };
            let columns = missing.into_iter().map(|missing| {
                let mut column = StoredColumn::new(&plan, missing.attribute.clone());
                let mut push = |row, value| column.push(row, value);
                // If the column fills up, the remaining traces are decoded.
                let _ = table.visit_attribute(&missing.attribute, &missing.rows, &mut push);
                column
            });
            aggregate_source(&snapshot, &plan, counted_spans, Some(&Vec::from_iter(columns)))
        })
        .await?
    }

    async fn roll_up(&self, plan: &RollupPlan, _: &RollupSum) -> Result<IndexRollup, QueryError> {
        let own = plan.clone();
        let count =
            move |table: &SpanTable, rows_max| roll_up(&TableSnapshot::new(table, rows_max), &own);
        let mut counted = self.compute(count).await?;
        if plan.counts_usage() {
            for source in [self].into_iter().chain(self.logs.as_deref()) {
                let selection = plan.selection().clone();
                let add = move |table: &SpanTable, rows_max| {
                    counted.rollup.add_usage(table.usage(rows_max, &selection));
                    Ok(counted)
                };
                counted = source.compute(add).await?;
            }
        }
        Ok(counted)
    }

    async fn span_trees(
        &self,
        ids: &SplitSet,
        options: &RollupOptions,
    ) -> Result<SourceSpanTrees, QueryError> {
        let (ids, options) = (ids.clone(), options.clone());
        self.compute(move |table, rows_max| {
            find_span_trees(&TableSnapshot::new(table, rows_max), ids.ids(), &options)
        })
        .await
    }

    async fn find(&self, ids: &[TraceId]) -> Result<Vec<Option<u32>>, QueryError> {
        let ids = ids.to_vec();
        self.compute(move |table, rows_max| {
            let snapshot = TableSnapshot::new(table, rows_max);
            Ok(ids.iter().map(|id| snapshot.find(id)).collect())
        })
        .await
    }

    async fn has_span_parts(&self) -> Result<bool, QueryError> {
        self.compute(|table, _| Ok(table.has_zipkin_spans())).await
    }

    fn logs(&self) -> Option<Arc<dyn SpanSource>> {
        Some(self.logs.clone()?)
    }

    async fn split_ids(&self) -> Result<Vec<TraceId>, QueryError> {
        if let Some(spans) = &self.spans {
            return self.detached_ids(spans).await;
        }
        // This is part of a cut, for which the root has a short timeout.
        let urgent = TableSource { tasks: self.tasks.urgent(), ..self.clone() };
        urgent
            .compute(|table, rows_max| {
                let snapshot = TableSnapshot::new(table, rows_max);
                let mut ids: Vec<TraceId> = table
                    .split_traces()
                    .iter()
                    .filter_map(|ordinal| snapshot.candidate(*ordinal))
                    .map(|candidate| candidate.id)
                    .collect();
                ids.sort_unstable();
                Ok(ids)
            })
            .await
    }

    async fn tag_names(
        &self,
        scope: Option<AttributeScope>,
    ) -> Result<Vec<(AttributeScope, Arc<str>)>, QueryError> {
        self.compute(move |table, rows_max| {
            let names = table.tag_names(scope, rows_max)?.into_iter();
            Ok(names.map(|name| (name.scope, name.name)).collect())
        })
        .await
    }

    async fn tag_values(
        &self,
        field: &TagField,
        within: Option<&Arc<TraceSelection>>,
    ) -> Result<Option<Vec<Static>>, QueryError> {
        let (fields, within) = (field.fields(), within.cloned());
        self.compute(move |table, rows_max| {
            let rows = match within {
                None => None,
                Some(selection) => {
                    let index = TableSnapshot::new(table, rows_max);
                    let with_parts = table.traces_with_span_parts();
                    let has_no_parts =
                        |rows: &RowSet| !with_parts.iter().any(|trace| index.has_row(*trace, rows));
                    match exact_rows(&index, &selection)?.filter(has_no_parts) {
                        None => return Ok(None),
                        rows => rows,
                    }
                }
            };
            let mut values = Vec::new();
            for field in &fields {
                let end = table.tag_values(field, rows_max, rows.as_ref(), &mut |found| {
                    values.push(found.value);
                    ControlFlow::Continue(())
                })?;
                for row in end.long_values.iter() {
                    let id = table.trace_of_row(row).and_then(|trace| table.trace_id(trace));
                    if let (Some(span), Some(id)) = (table.span(row), id) {
                        collect_long_values(&Trace { id, spans: vec![span] }, field, &mut values);
                    }
                }
            }
            Ok(Some(values))
        })
        .await
    }
}
