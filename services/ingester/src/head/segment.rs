//! A log range in memory: one indexed table per tenant, and what its flush needs to know.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clew_block::{SpanBatch, SpanTable};
use clew_engine::{SettledRollup, TableRows, TableSource};
use clew_model::{TenantId, TraceId};
use clew_raft::LogId;
use clew_runtime::{CpuTime, TaskSpawner};
use parking_lot::{Mutex, RwLock};

use super::drain::{DrainLimits, SegmentDrain};
use crate::moved::MovedTraces;

/// A trace has probably ended after this time without a span, because SDKs export every five seconds.
const SETTLING_TIME: Duration = Duration::from_secs(6);

/// The bounds of [`TenantTable::is_minor`]: the memory of about 2,000 spans, and the tenants of the segment.
const MINOR_BYTES_MAX: usize = 2 << 20;
const MINOR_TENANTS_MIN: usize = 16;

/// The log entries after `from`, up to the last one applied.
#[derive(Debug, Default)]
pub(crate) struct HeadSegment {
    /// The log index before its first entry.
    pub(crate) from: u64,
    tenants: RwLock<BTreeMap<TenantId, Arc<TenantTable>>>,
    progress: RwLock<SegmentProgress>,
    /// The sum over all tenants. It is needed after every entry, most of which concern only one.
    totals: Mutex<TableSizes>,
    /// The memory of the settled rollups of all tenants.
    rollup_bytes: Arc<AtomicUsize>,
}

/// The rows and the memory of the tables of one or more tenants.
#[derive(Debug, Default, Clone, Copy)]
struct TableSizes {
    spans: u64,
    span_bytes: usize,
    logs: u64,
    log_bytes: usize,
}

impl TableSizes {
    /// Updates a sum, one of whose parts has changed.
    fn replace_part(&mut self, before: TableSizes, after: TableSizes) {
        self.spans = self.spans - before.spans + after.spans;
        self.span_bytes = self.span_bytes - before.span_bytes + after.span_bytes;
        self.logs = self.logs - before.logs + after.logs;
        self.log_bytes = self.log_bytes - before.log_bytes + after.log_bytes;
    }
}

#[derive(Debug, Default, Clone, Copy)]
struct SegmentProgress {
    last_entry: Option<LogId>,
    /// When the first entry was applied, on the monotonic clock.
    first_at: Option<Duration>,
    drain: Option<SegmentDrain>,
    /// The last entry from which it got spans while it drained.
    drained_through: u64,
}

/// One tenant's spans of a segment.
#[derive(Debug)]
pub(crate) struct TenantTable {
    pub(crate) table: Arc<RwLock<SpanTable>>,
    /// The carriers of its log records, once it has any. Never locked before `table`.
    pub(crate) logs: OnceLock<Arc<RwLock<SpanTable>>>,
    /// The ends of the entries that added rows, in order.
    boundaries: RwLock<Vec<EntryBoundary>>,
    /// Its part of the segment's totals.
    recorded: Mutex<TableSizes>,
    is_minor: AtomicBool,
    rollup: Arc<SettledRollup>,
    /// Its [late traces](crate::late). Never locked before `table`.
    late: RwLock<BTreeSet<TraceId>>,
    /// Never locked before `table`.
    pub(crate) moved: RwLock<MovedTraces>,
}

#[derive(Debug, Clone, Copy)]
struct EntryBoundary {
    index: u64,
    /// When the entry was applied, on the monotonic clock.
    applied_at: Duration,
    /// Including those of the entry.
    rows: TableRows,
}

impl HeadSegment {
    pub(crate) fn new(from: u64) -> HeadSegment {
        HeadSegment { from, ..HeadSegment::default() }
    }

    pub(crate) fn tenant(&self, tenant: &TenantId) -> Option<Arc<TenantTable>> {
        self.tenants.read().get(tenant).cloned()
    }

    /// All tenants' tables, in the order of their ids.
    pub(crate) fn tables(&self) -> Vec<(TenantId, Arc<TenantTable>)> {
        let tenants = self.tenants.read();
        tenants.iter().map(|(tenant, table)| (tenant.clone(), table.clone())).collect()
    }

    pub(super) fn tenant_or_new(&self, tenant: &TenantId, hash_seed: u64) -> Arc<TenantTable> {
        if let Some(table) = self.tenant(tenant) {
            return table;
        }
        let mut tenants = self.tenants.write();
        let table = tenants.entry(tenant.clone()).or_insert_with(|| {
            Arc::new(TenantTable {
                table: Arc::new(RwLock::new(SpanTable::new(hash_seed))),
                logs: OnceLock::new(),
                boundaries: RwLock::default(),
                recorded: Mutex::default(),
                is_minor: AtomicBool::new(false),
                rollup: Arc::new(SettledRollup::new(Arc::clone(&self.rollup_bytes))),
                late: RwLock::default(),
                moved: RwLock::default(),
            })
        });
        table.clone()
    }

    /// Records that the entry at `index` has pushed a batch to one of this segment's tables.
    pub(super) fn record_batch(&self, table: &TenantTable, index: u64, now: Duration) {
        table.extend_entry(index, now);
        let sizes = table.sizes();
        let before = std::mem::replace(&mut *table.recorded.lock(), sizes);
        self.totals.lock().replace_part(before, sizes);
        let is_minor = sizes.span_bytes + sizes.log_bytes < MINOR_BYTES_MAX
            && self.tenant_count() >= MINOR_TENANTS_MIN;
        table.is_minor.store(is_minor, Ordering::Relaxed);
    }

    /// Makes an entry the last one of this segment.
    pub(super) fn close_entry(&self, log_id: LogId, now: Duration) {
        let mut progress = self.progress.write();
        progress.last_entry = Some(log_id);
        progress.first_at.get_or_insert(now);
    }

    pub(super) fn start_drain(&self, limits: DrainLimits) {
        let drain = SegmentDrain::new(limits, self.rows());
        self.progress.write().drain = Some(drain);
    }

    pub(super) fn end_drain(&self) {
        self.progress.write().drain = None;
    }

    pub(super) fn is_draining(&self) -> bool {
        self.progress.read().drain.is_some()
    }

    pub(super) fn is_drain_due(&self, now: Duration) -> bool {
        let drain = self.progress.read().drain;
        drain.is_some_and(|drain| drain.is_due(now, self.size()))
    }

    /// Marks the end of an entry of the active segment, which got `rows_elsewhere` from it.
    pub(super) fn close_later_entry(&self, index: u64, rows_elsewhere: u64) {
        let rows = self.rows();
        let mut progress = self.progress.write();
        if progress.drain.as_mut().is_some_and(|drain| drain.record_entry(rows, rows_elsewhere)) {
            progress.drained_through = index;
        }
    }

    pub(crate) fn drained_through(&self) -> u64 {
        self.progress.read().drained_through
    }

    /// Whether it has spans of entries after its last one.
    pub(crate) fn has_later_spans(&self) -> bool {
        self.drained_through() > self.through()
    }

    /// The last entry with data; `None` for an empty segment.
    pub(crate) fn last_entry(&self) -> Option<LogId> {
        self.progress.read().last_entry
    }

    /// The index of its last entry, or `from` if it has none.
    pub(crate) fn through(&self) -> u64 {
        self.last_entry().map_or(self.from, |last| last.index)
    }

    /// When the first entry was applied.
    pub(crate) fn first_at(&self) -> Option<Duration> {
        self.progress.read().first_at
    }

    pub(crate) fn holds(&self, tenant: &TenantId, trace: &TraceId) -> bool {
        self.tenant(tenant).is_some_and(|table| table.table.read().find(trace).is_some())
    }

    pub(crate) fn holds_logs(&self, tenant: &TenantId, trace: &TraceId) -> bool {
        self.tenant(tenant).is_some_and(|table| {
            table.logs.get().is_some_and(|logs| logs.read().find(trace).is_some())
        })
    }

    pub(crate) fn tenant_count(&self) -> usize {
        self.tenants.read().len()
    }

    /// The number of its spans and log records.
    pub(crate) fn rows(&self) -> u64 {
        let totals = self.totals.lock();
        totals.spans + totals.logs
    }

    /// The rows and bytes of its spans or of its log records, whichever are more. If their sum
    /// counted for the size of a flush, logs would make blocks of spans smaller, and queries
    /// slower.
    pub(crate) fn size(&self) -> (u64, usize) {
        let totals = self.totals.lock();
        (totals.spans.max(totals.logs), totals.span_bytes.max(totals.log_bytes))
    }

    /// Its [size](HeadSegment::size) for each tenant, and so for each block of its flush.
    pub(crate) fn mean_tenant_size(&self) -> (u64, usize) {
        let ((rows, bytes), tenants) = (self.size(), self.tenant_count().max(1));
        (rows / tenants as u64, bytes / tenants)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let totals = self.totals.lock();
        totals.span_bytes + totals.log_bytes + self.rollup_bytes.load(Ordering::Relaxed)
    }
}

impl TenantTable {
    /// Its first `rows`, as the query engine reads them at the monotonic time `now`.
    pub(crate) fn source(
        &self,
        name: &str,
        rows: TableRows,
        now: Duration,
        tasks: &TaskSpawner,
        cpu: &CpuTime,
    ) -> TableSource {
        let prefix =
            |table, rows| TableSource::active(name, Arc::clone(table), rows, tasks.clone());
        let mut source = prefix(&self.table, rows.spans);
        if let Some(logs) = self.logs.get() {
            source = source.with_logs(prefix(logs, rows.logs));
        }
        if self.is_minor() {
            return source;
        }
        let settled = self.rows_while(|entry| entry.applied_at + SETTLING_TIME <= now);
        source.with_settled_rollup(Arc::clone(&self.rollup), settled, cpu.clone())
    }

    /// Whether it was a small table among many after its latest batch. Reading all its spans is quick,
    /// so a settled rollup or a text index saves little, and hundreds of them are expensive.
    pub(crate) fn is_minor(&self) -> bool {
        self.is_minor.load(Ordering::Relaxed)
    }

    pub(crate) fn rows(&self) -> TableRows {
        let spans = self.table.read().row_count();
        TableRows { spans, logs: self.logs.get().map_or(0, |logs| logs.read().row_count()) }
    }

    /// Moves what belongs to its traces into a batch of its own. Records usually precede their
    /// spans, so they count as the start of a trace.
    pub(super) fn extract_own<'a>(&self, batch: &mut SpanBatch<'a>) -> SpanBatch<'a> {
        let (spans, logs) = (self.table.read(), self.logs.get().map(|logs| logs.read()));
        batch.extract_traces(|id| spans.find(&id).or_else(|| logs.as_ref()?.find(&id)).is_some())
    }

    fn sizes(&self) -> TableSizes {
        let rows = self.rows();
        // The nodes of a B-tree are at least half full.
        let late = self.late.read().len() * 2 * size_of::<TraceId>();
        let moved = self.moved.read().memory_bytes();
        let span_bytes = self.table.read().memory_bytes() + late + moved;
        let log_bytes = self.logs.get().map_or(0, |logs| logs.read().memory_bytes());
        TableSizes { spans: rows.spans.into(), span_bytes, logs: rows.logs.into(), log_bytes }
    }

    /// Returns whether the trace was not late before.
    pub(super) fn add_late_trace(&self, id: TraceId) -> bool {
        self.late.write().insert(id)
    }

    pub(crate) fn has_late_traces(&self) -> bool {
        !self.late.read().is_empty()
    }

    pub(crate) fn late_traces(&self) -> Vec<TraceId> {
        self.late.read().iter().copied().collect()
    }

    /// The late and moved traces that may yet be marked. Until then, they count as split.
    pub(crate) fn undecided_traces(&self) -> Vec<TraceId> {
        let mut ids = self.late_traces();
        ids.extend(self.moved.read().undecided());
        ids
    }

    /// Assigns all new rows to the entry at `index`. Queries only read it once it is complete.
    fn extend_entry(&self, index: u64, applied_at: Duration) {
        let rows = self.rows();
        let mut boundaries = self.boundaries.write();
        match boundaries.last_mut() {
            Some(last) if last.index == index || last.rows == rows => last.rows = rows,
            _ => boundaries.push(EntryBoundary { index, applied_at, rows }),
        }
    }

    /// The traces with spans or records in the log after `index`.
    pub(crate) fn traces_after(&self, index: u64) -> Vec<TraceId> {
        let first = self.rows_through(index);
        let logs = self.logs.get().map(|logs| (logs, first.logs));
        let mut ids = BTreeSet::new();
        for (table, first) in [(&self.table, first.spans)].into_iter().chain(logs) {
            let table = table.read();
            let traces = table.traces_of_rows(first..table.row_count());
            ids.extend(traces.into_iter().filter_map(|trace| table.trace_id(trace)));
        }
        ids.into_iter().collect()
    }

    /// How many rows belong to the log up to and including `index`.
    pub(crate) fn rows_through(&self, index: u64) -> TableRows {
        self.rows_while(|entry| entry.index <= index)
    }

    fn rows_while(&self, is_included: impl Fn(&EntryBoundary) -> bool) -> TableRows {
        let boundaries = self.boundaries.read();
        let included = &boundaries[..boundaries.partition_point(is_included)];
        included.last().map(|entry| entry.rows).unwrap_or_default()
    }
}
