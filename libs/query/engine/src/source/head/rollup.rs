//! The rollup of the settled traces of a head, so that queries and the flush do not count them again.
//!
//! A query treats it like the rollup of a block: it subtracts the traces that are split or have
//! changed since, and counts the rest from the index. So a wrong guess about which traces have
//! settled only costs time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use clew_block::{BlockError, RowSet, SpanTable};
use clew_model::{Trace, inject_bug};
use clew_rollup::{FamilySet, Rollup, RollupOptions, RollupSelection};
use clew_runtime::{CpuPhase, CpuTime};
use tokio::sync::Mutex;

use super::TableSource;
use crate::QueryError;
use crate::rollup::{IndexRollup, RollupPlan, add_traces, roll_up, roll_up_traces};
use crate::select::IndexReader;

/// Settled traces are added once they have the spans of the table divided by this, because each
/// addition visits all series.
const ADDITION_DIVISOR: u64 = 32;

/// Beyond this size, no further traces are added, and the flush counts by itself.
const CELLS_MAX: usize = 1 << 20;

/// Number of traces that are decoded at a time.
const DECODED_AT_ONCE: usize = 64;

/// The number of rows in the two tables of a tenant.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TableRows {
    pub spans: u32,
    pub logs: u32,
}

impl TableRows {
    pub fn total(self) -> u64 {
        u64::from(self.spans) + u64::from(self.logs)
    }
}

/// The sums that belong to one table. They are empty until a query asks for rollups.
#[derive(Debug, Default)]
pub struct SettledRollup {
    counted: Arc<Mutex<CountedTraces>>,
    bytes: AtomicUsize,
    total_bytes: Arc<AtomicUsize>,
}

/// The traces of a source that have no rows beyond `rows`, and where their sums are kept.
#[derive(Clone)]
pub(super) struct SettledTraces {
    sums: Arc<SettledRollup>,
    rows: TableRows,
    cpu: CpuTime,
}

#[derive(Debug, Default)]
struct CountedTraces {
    /// With all details, apart from usage.
    rollup: Rollup,
    options: RollupOptions,
    /// Their ordinals.
    traces: RowSet,
    /// They were counted with their spans and log records in these rows.
    rows: TableRows,
}

impl SettledRollup {
    /// Its size in memory is included in `total_bytes`, which several rollups may share.
    pub fn new(total_bytes: Arc<AtomicUsize>) -> SettledRollup {
        SettledRollup { total_bytes, ..SettledRollup::default() }
    }

    fn set_bytes(&self, bytes: usize) {
        self.total_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.total_bytes.fetch_sub(self.bytes.swap(bytes, Ordering::Relaxed), Ordering::Relaxed);
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }
}

impl TableSource {
    /// Lets queries keep and use sums of the traces that have no rows beyond the `settled` ones.
    /// Adding to them is work that the flush is spared, so `cpu` counts it as building a block.
    #[must_use]
    pub fn with_settled_rollup(
        self,
        sums: Arc<SettledRollup>,
        settled: TableRows,
        cpu: CpuTime,
    ) -> TableSource {
        TableSource { settled: Some(SettledTraces { sums, rows: settled, cpu }), ..self }
    }

    /// Makes rollups only count the traces that have changed since the `summed` rows, and retract what
    /// these traces were then.
    #[must_use]
    pub fn with_summed_rows(self, summed: TableRows) -> TableSource {
        TableSource { summed: Some(summed), ..self }
    }

    /// The rollup of all traces, for a flush. `None` if queries have counted none with these options.
    ///
    /// # Errors
    /// [`QueryError`] if the table cannot be read.
    pub async fn finish_rollup(
        &self,
        options: &RollupOptions,
    ) -> Result<Option<Rollup>, QueryError> {
        let Some(SettledTraces { sums, cpu, .. }) = self.settled.clone() else { return Ok(None) };
        let mut counted = std::mem::take(&mut *sums.counted.lock().await);
        sums.set_bytes(0);
        if counted.traces.is_empty() || counted.options != *options {
            return Ok(None);
        }
        let source = self.clone();
        let finish = move || {
            let _cpu = cpu.measure(CpuPhase::Build);
            let all = RowSet::from_range(0..source.table.read(SpanTable::trace_count));
            let is_complete = counted.add(&source, all, source.rows())?;
            Ok(is_complete.then_some(counted.rollup))
        };
        self.tasks.compute(finish).await?.map_err(QueryError::block(&self.info.name))
    }

    /// Counts all families but usage.
    pub(super) async fn count_traces(&self, plan: &RollupPlan) -> Result<IndexRollup, QueryError> {
        let (source, plan) = (self.clone(), plan.clone());
        let has_sums = plan.selection().families.iter().any(|of| FamilySet::OF_TRACES.contains(of));
        let counted = match (self.summed, self.settled.clone().filter(|_| has_sums)) {
            (Some(summed), _) => {
                self.tasks.compute(move || source.count_changes(summed, &plan)).await?
            }
            (None, None) => self.tasks.compute(move || roll_up(&source, &plan)).await?,
            (None, Some(SettledTraces { sums, rows: settled, cpu })) => {
                let mut counted = Arc::clone(&sums.counted).lock_owned().await;
                let count = move || {
                    if counted.traces.is_empty() {
                        counted.options = plan.options().clone();
                    } else if counted.options != *plan.options() {
                        return roll_up(&source, &plan);
                    }
                    let building = cpu.measure(CpuPhase::Build);
                    if counted.settle(&source, settled)? {
                        sums.set_bytes(counted.rollup.bytes());
                    }
                    drop(building);
                    let (rollup, rest) = counted.select(&source, &plan)?;
                    drop(counted);
                    let mut found = roll_up_traces(&source, &plan, rest.iter())?;
                    found.spans = source.rows_max as usize;
                    found.rollup = add(rollup, found.rollup);
                    Ok(found)
                };
                self.tasks.compute(count).await?
            }
        };
        counted.map_err(QueryError::block(&self.info.name))
    }

    fn count_changes(
        &self,
        summed: TableRows,
        plan: &RollupPlan,
    ) -> Result<IndexRollup, BlockError> {
        let changed = self.traces_between(summed, self.rows());
        let retracted = self.count_at(summed, plan, &changed)?;
        inject_bug!("bug::changes_without_retractions", let retracted = Rollup::default());
        Ok(IndexRollup { retracted, ..roll_up_traces(self, plan, changed.iter())? })
    }

    fn rows(&self) -> TableRows {
        TableRows { spans: self.rows_max, logs: self.logs.as_ref().map_or(0, |logs| logs.rows_max) }
    }

    /// The traces with a span or a log record between two states of the tables, in either order.
    fn traces_between(&self, one: TableRows, other: TableRows) -> RowSet {
        let traces = |table: &SpanTable, [one, other]: [u32; 2]| {
            table.traces_of_rows(one.min(other)..one.max(other).min(table.row_count()))
        };
        let logged = self.logs.as_ref().map_or_else(Vec::new, |logs| {
            logs.table.read(|table| {
                let ordinals = traces(table, [one.logs, other.logs]).into_iter();
                ordinals.filter_map(|trace| table.trace_id(trace)).collect()
            })
        });
        self.table.read(|table| {
            let mut changed = RowSet::from_ascending(&traces(table, [one.spans, other.spans]));
            logged.iter().filter_map(|id| table.find(id)).for_each(|trace| changed.insert(trace));
            changed
        })
    }

    /// Counts some traces as they were with this many `rows`.
    fn count_at(
        &self,
        rows: TableRows,
        plan: &RollupPlan,
        traces: &RowSet,
    ) -> Result<Rollup, BlockError> {
        let logs =
            self.logs.as_deref().map(|logs| TableSource { rows_max: rows.logs, ..logs.clone() });
        let source = TableSource { rows_max: rows.spans, logs: logs.map(Arc::new), ..self.clone() };
        let IndexRollup { rollup, undecided, .. } = roll_up_traces(&source, plan, traces.iter())?;
        let mut builder = plan.new_builder();
        for ordinals in undecided.chunks(DECODED_AT_ONCE) {
            let traces: Vec<Trace> = self.table.read(|table| {
                let decode = |trace: &u32| Trace::merge(table.fetch(*trace, rows.spans));
                ordinals.iter().filter_map(decode).collect()
            });
            let logs =
                Vec::from_iter(traces.iter().filter_map(|trace| source.log_carriers(&trace.id)));
            add_traces(&traces, &logs, &mut builder)?;
        }
        Ok(add(rollup, builder.take()))
    }
}

fn add(mut sum: Rollup, part: Rollup) -> Rollup {
    sum.merge(part);
    sum
}

impl CountedTraces {
    /// Adds the traces that have settled, if these are enough. Returns whether they were.
    fn settle(&mut self, source: &TableSource, settled: TableRows) -> Result<bool, BlockError> {
        if settled.spans <= self.rows.spans || self.rollup.cell_count() > CELLS_MAX {
            return Ok(false);
        }
        let all = TableRows { spans: u32::MAX, logs: u32::MAX };
        let mut traces = RowSet::from_range(0..source.table.read(SpanTable::trace_count));
        traces.subtract(&source.traces_between(settled, all));
        let new_spans: u64 = source.table.read(|table| {
            // Every query would have to subtract these.
            traces.subtract(&table.split_traces().iter().copied().collect());
            let new = traces.iter().filter(|trace| !self.traces.contains(*trace));
            let extents = new.filter_map(|trace| table.trace_extent(trace, settled.spans));
            extents.map(|extent| u64::from(extent.spans)).sum()
        });
        let is_due = new_spans * ADDITION_DIVISOR >= u64::from(settled.spans);
        if is_due {
            self.add(source, traces, settled)?;
        }
        Ok(is_due)
    }

    /// Moves on to this many `rows`: drops the traces that have changed, and adds `traces`. Returns
    /// `false` if the rollup has become too large.
    fn add(
        &mut self,
        source: &TableSource,
        mut traces: RowSet,
        rows: TableRows,
    ) -> Result<bool, BlockError> {
        let selection =
            RollupSelection { families: FamilySet::OF_TRACES, ..RollupSelection::STORED };
        let plan = RollupPlan::new(selection).with_options(self.options.clone());
        let changed = source.traces_between(self.rows, rows).intersection(&self.traces);
        if !changed.is_empty() {
            self.rollup.subtract_limited(source.count_at(self.rows, &plan, &changed)?);
            self.traces.subtract(&changed);
        }
        self.rows = rows;
        traces.subtract(&self.traces);
        self.rollup.merge(source.count_at(rows, &plan, &traces)?);
        self.rollup.limit_cardinality();
        self.traces.union_with(&traces);
        Ok(self.rollup.cell_count() <= CELLS_MAX)
    }

    /// What the plan selects of the traces that still count as they did, and the other traces.
    fn select(
        &self,
        source: &TableSource,
        plan: &RollupPlan,
    ) -> Result<(Rollup, RowSet), BlockError> {
        let mut outdated = source.traces_between(self.rows, source.rows());
        let mut rest = source.table.read(|table| {
            let split = plan.split().ids().iter().filter_map(|id| table.find(id));
            split.for_each(|trace| outdated.insert(trace));
            RowSet::from_range(0..table.trace_count())
        });
        outdated.intersect(&self.traces);
        let mut rollup = self.rollup.select(plan.selection());
        inject_bug!("bug::settled_for_ever", let outdated = RowSet::new());
        if !outdated.is_empty() {
            rollup.subtract_limited(source.count_at(self.rows, &plan.with_split([]), &outdated)?);
        }
        rest.subtract(&self.traces);
        rest.union_with(&outdated);
        Ok((rollup, rest))
    }
}
