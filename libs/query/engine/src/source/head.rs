//! A head as a source: a span table in memory, up to some row.

mod logs;
pub(crate) mod rollup;
mod search_results;
mod snapshot;

use std::ops::ControlFlow;
use std::sync::Arc;

use async_trait::async_trait;
use clew_block::{AttributeSelection, BlockError, RowSet, SpanTable};
use clew_model::{Trace, TraceId, UnixNanos};
use clew_proto::query::v1::FoundTrace;
use clew_rollup::RollupOptions;
use clew_runtime::TaskSpawner;
use clew_traceql::plan::AttributeScope;
use clew_traceql::value::Static;
use parking_lot::RwLock;

use self::rollup::{SettledTraces, TableRows};
use self::snapshot::TableSnapshot;
use super::info::SourceInfo;
use crate::metrics::{CountedSpanIds, MetricsPlan, SourceMetrics, StoredColumn, aggregate_source};
use crate::plan::SearchPlan;
use crate::projection::Projection;
use crate::rollup::{IndexRollup, RollupPlan, RollupSum, SourceSpanTrees, find_span_trees};
use crate::search::evaluate_traces;
use crate::select::candidate_trace::CandidateTrace;
use crate::select::candidates::{SelectedTraces, TraceSelection, TraceTest};
use crate::select::{IndexReader, RowIndex, exact_rows, select};
use crate::source::SpanSource;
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
    settled: Option<SettledTraces>,
    /// The rows whose rollup the caller has already.
    summed: Option<TableRows>,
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
                spans: u64::from(table.row_count().min(rows_max)),
                traces: u64::from(table.trace_count()),
                bytes: table.memory_bytes() as u64,
                min_time: UnixNanos(min_time),
                max_time: UnixNanos(max_time),
            }
        });
        let (logs, spans, settled, summed) = (None, None, None, None);
        TableSource { info, table, rows_max, tasks, logs, spans, settled, summed }
    }

    async fn read_traces(
        &self,
        ordinals: &[u32],
        projection: Option<Arc<Projection>>,
    ) -> Result<Vec<Trace>, QueryError> {
        let ordinals = ordinals.to_vec();
        self.compute(move |table, rows_max| {
            let has_span_parts = table.has_zipkin_spans();
            let read = |ordinal: &u32| {
                // Merging the versions or the parts of a span takes all its fields.
                let projection =
                    projection.as_ref().filter(|_| !has_span_parts && !table.is_repeated(*ordinal));
                let attributes =
                    projection.map_or(AttributeSelection::All, |of| of.attribute_selection());
                Trace::merge_marking_conflicts([table.project(*ordinal, rows_max, attributes)?])
            };
            Ok(ordinals.iter().filter_map(read).collect())
        })
        .await
    }

    async fn query<R: Send + 'static>(
        &self,
        work: impl FnOnce(TableSnapshot<'_>) -> Result<R, BlockError> + Send + 'static,
    ) -> Result<R, QueryError> {
        self.compute(move |table, rows_max| work(TableSnapshot::new(table, rows_max))).await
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

impl IndexReader for TableSource {
    fn read<R>(&self, step: impl FnOnce(&dyn RowIndex) -> R) -> R {
        self.table.read(|table| step(&TableSnapshot::new(table, self.rows_max)))
    }

    fn log_carriers(&self, trace: &TraceId) -> Option<Trace> {
        let logs = self.logs.as_ref()?;
        logs.table.read(|table| Trace::merge(table.fetch(table.find(trace)?, logs.rows_max)))
    }
}

#[async_trait]
impl SpanSource for TableSource {
    fn info(&self) -> &SourceInfo {
        &self.info
    }

    async fn select(&self, selection: &Arc<TraceSelection>) -> Result<SelectedTraces, QueryError> {
        let (logs, selection) = (self.match_logs(selection).await?, Arc::clone(selection));
        self.query(move |snapshot| select(&snapshot.with_logs(logs), &selection)).await
    }

    async fn fetch(&self, ordinals: &[u32]) -> Result<Vec<Trace>, QueryError> {
        self.read_traces(ordinals, None).await
    }

    async fn project(
        &self,
        ordinals: &[u32],
        projection: &Arc<Projection>,
    ) -> Result<Vec<Trace>, QueryError> {
        self.read_traces(ordinals, Some(Arc::clone(projection))).await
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
                let snapshot = TableSnapshot::new(table, rows_max);
                let (entries, undecided) =
                    search_results::build_results(snapshot, &plan, &matches, &ordinals)?;
                let fetch = |ordinal: &u32| Trace::merge([table.fetch(*ordinal, rows_max)?]);
                let traces: Vec<Trace> = undecided.iter().filter_map(fetch).collect();
                Ok((entries, evaluate_traces(&traces, &plan, &name)))
            })
            .await?;
        let (mut entries, evaluated) = done;
        entries.append(&mut evaluated?);
        Ok(entries)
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
        let mut counted = self.count_traces(plan).await?;
        if plan.counts_usage() {
            let summed = self.summed.unwrap_or_default();
            let sources = [self].into_iter().chain(self.logs.as_deref());
            for (source, first_row) in sources.zip([summed.spans, summed.logs]) {
                let selection = plan.selection().clone();
                let add = move |table: &SpanTable, rows_max| {
                    counted.rollup.add_usage(table.usage(first_row..rows_max, &selection));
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
        self.query(move |snapshot| find_span_trees(&snapshot, ids.ids(), &options)).await
    }

    async fn find(&self, ids: &[TraceId]) -> Result<Vec<Option<u32>>, QueryError> {
        let ids = ids.to_vec();
        self.query(move |snapshot| Ok(ids.iter().map(|id| snapshot.find(id)).collect())).await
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
        let list = |snapshot: TableSnapshot<'_>| {
            let split = snapshot.table.split_traces().iter();
            let mut ids = Vec::from_iter(split.filter_map(|at| Some(snapshot.candidate(*at)?.id)));
            ids.sort_unstable();
            Ok(ids)
        };
        urgent.query(list).await
    }

    async fn rootless_traces(
        &self,
        is_wanted: TraceTest,
    ) -> Result<Vec<CandidateTrace>, QueryError> {
        self.compute(move |table, rows_max| {
            let snapshot = TableSnapshot::new(table, rows_max);
            let ordinals = table.rootless_traces(rows_max).into_iter();
            let traces = ordinals.filter_map(|ordinal| snapshot.candidate(ordinal));
            Ok(traces.filter(|trace| is_wanted(trace)).collect())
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

#[cfg(test)]
mod tests;
