//! Adds the spans of a log entry to the segments of a head, and marks the traces that may be split.

use std::cell::RefCell;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::FilteredLogUsage;
use clew_block::{SpanBatch, SpanTable};
use clew_model::{TenantId, TimeInterval, TraceId};
use clew_proto::shard::v1::{Batch, LogEntry};
use clew_raft::LogId;
use clew_rollup::{ServiceIdentity, truncate_text};
use prost::Message as _;
use zstd::bulk::Decompressor;

use super::type_stores::TypeStores;
use super::{Head, HeadSegment, IntakeContext, TenantTable};
use crate::IngesterError;
use crate::late::LateSpanDetector;
use crate::split::RecentFlushes;

/// The largest batch after decompression; the distributor sends far smaller ones.
const BATCH_BYTES_MAX: u64 = 256 << 20;

thread_local! {
    /// Creating a zstd context costs as much as decompressing a small batch. One per head would
    /// take memory for every shard.
    static DECOMPRESSOR: RefCell<Option<Decompressor<'static>>> = const { RefCell::new(None) };
}

fn decompress(frame: &[u8], capacity: usize) -> std::io::Result<Vec<u8>> {
    DECOMPRESSOR.with_borrow_mut(|decompressor| match decompressor {
        Some(decompressor) => decompressor.decompress(frame, capacity),
        None => decompressor.insert(Decompressor::new()?).decompress(frame, capacity),
    })
}

/// The segments that receive the spans of one entry.
pub(super) struct EntryDestination<'a> {
    pub(super) head: &'a Head,
    pub(super) log_id: LogId,
    pub(super) marks_dropped_logs: bool,
    pub(super) active: &'a HeadSegment,
    /// Oldest first.
    pub(super) sealed: &'a [Arc<HeadSegment>],
    pub(super) intake: &'a IntakeContext,
}

impl EntryDestination<'_> {
    pub(super) fn apply(&self, data: Bytes, types: &mut TypeStores) {
        let damaged = |reason: String| self.note_damage(&reason);
        match LogEntry::decode(data) {
            Ok(entry) => {
                types.follow(&entry);
                for batch in &entry.batches {
                    self.apply_batch(batch, types)
                        .unwrap_or_else(|error| damaged(error.to_string()));
                }
            }
            Err(error) => damaged(error.to_string()),
        }
    }

    fn apply_batch(&self, batch: &Batch, types: &mut TypeStores) -> Result<(), IngesterError> {
        let decode = |reason: String| IngesterError::Decode { what: "a batch of the log", reason };
        fail::fail_point!("head::damaged", |_| Err(decode("a test has damaged it".to_owned())));
        let tenant = TenantId::parse(&batch.tenant).map_err(|error| decode(error.to_string()))?;
        if !batch.typed.is_empty() {
            return types.with_store(&tenant, self.head.hash_seed, |store| {
                self.apply_spans(
                    batch,
                    &tenant,
                    SpanBatch::from_typed(&store.decode(&batch.typed)?),
                )
            });
        }
        if batch.raw_bytes > BATCH_BYTES_MAX {
            return Err(decode(format!("{} bytes decompressed", batch.raw_bytes)));
        }
        let capacity = usize::try_from(batch.raw_bytes).unwrap_or(usize::MAX);
        let raw = decompress(&batch.traces, capacity).map_err(|error| decode(error.to_string()))?;
        self.apply_spans(batch, &tenant, SpanBatch::parse(&raw)?)
    }

    fn apply_spans(
        &self,
        batch: &Batch,
        tenant: &TenantId,
        mut spans: SpanBatch<'_>,
    ) -> Result<(), IngesterError> {
        if let Some(sizes) = &batch.received_sizes {
            let envelopes =
                sizes.envelope_spans.iter().copied().zip(sizes.envelope_bytes.iter().copied());
            spans.set_received_sizes(envelopes, &sizes.record_bytes);
            spans.set_filtered_logs(sizes.filtered_logs.iter().map(|of| {
                let [name, namespace, environment] =
                    [&of.service, &of.namespace, &of.environment].map(|name| truncate_text(name));
                let service = ServiceIdentity::new(name, namespace, environment);
                FilteredLogUsage { service, records: of.records, bytes: of.bytes }
            }));
        }
        self.intake.replay_filter.remove_flushed(&batch.tenant, self.log_id.index, &mut spans);
        self.remove_retries(batch, &mut spans);
        let push = |segment: &HeadSegment, table: &TenantTable, rows: &SpanBatch<'_>, older| {
            let pushed = match batch.logs {
                true => self.push_logs(table, rows),
                false => self.push(tenant, table, rows, older, batch.fallback),
            };
            segment.record_batch(table, self.log_id.index, self.intake.now);
            pushed
        };
        for (at, segment) in self.sealed.iter().enumerate().filter(|(_, it)| it.is_draining()) {
            let Some(table) = segment.tenant(tenant) else { continue };
            let own = table.extract_own(&mut spans);
            if !own.is_empty() {
                push(segment, &table, &own, &self.sealed[..at])?;
            }
        }
        if !spans.is_empty() {
            let table = self.active.tenant_or_new(tenant, self.head.hash_seed);
            push(self.active, &table, &spans, self.sealed)?;
        }
        Ok(())
    }

    fn remove_retries(&self, batch: &Batch, spans: &mut SpanBatch<'_>) {
        let IntakeContext { now, retry_window, metrics, .. } = self.intake;
        if batch.logs || retry_window.is_zero() {
            return;
        }
        // A fallback has to mark its traces. And an empty segment is not flushed, so the entry would
        // stay in the log, from where a later leader would bring deleted spans back.
        let may_remove = !batch.fallback && self.active.last_entry().is_some();
        let mut filter = self.head.retries.lock();
        filter.expire(*now, *retry_window);
        let is_retry = |fingerprint| !filter.insert(fingerprint) && may_remove;
        let removed =
            spans.remove_by_fingerprint(self.head.hash_seed, &batch.tenant, is_retry) as u64;
        metrics.consumed_spans.inc_by(removed);
        metrics.duplicate_spans.inc_by(removed);
    }

    /// Records need no marks: those without a span in their own segment count as detached.
    fn push_logs(&self, table: &TenantTable, batch: &SpanBatch<'_>) -> Result<(), IngesterError> {
        let IntakeContext { log_cap, metrics, .. } = self.intake;
        let logs = table.logs.get_or_init(|| Arc::new(SpanTable::new(self.head.hash_seed).into()));
        let (pushed, dropped) = logs.write().push_logs(batch, *log_cap, self.marks_dropped_logs)?;
        metrics.log_records.inc_by(pushed.rows.len() as u64);
        metrics.capped_log_records.inc_by(dropped);
        if pushed.rejected > 0 {
            self.note_damage("damaged log records");
        }
        Ok(())
    }

    fn push(
        &self,
        tenant: &TenantId,
        table: &TenantTable,
        batch: &SpanBatch<'_>,
        older: &[Arc<HeadSegment>],
        is_fallback: bool,
    ) -> Result<(), IngesterError> {
        let IntakeContext { recent, now_unix, moved, metrics, .. } = self.intake;
        let mut spans = table.table.write();
        let pushed = spans.push_batch(batch)?;
        metrics.consumed_spans.inc_by(pushed.rows.len() as u64);
        let starts = pushed.rows.clone().filter_map(|row| Some(spans.row_start_end(row)?.0));
        self.head.arrivals.lock().add(tenant, starts, *now_unix);
        for trace in pushed.new_traces {
            let Some(id) = spans.trace_id(trace) else { continue };
            if is_fallback || may_be_split(tenant, &id, older, recent) {
                spans.mark_split(trace);
                metrics.split_traces.inc();
            }
        }
        if let Some(detector) = moved {
            let rows = pushed.rows.clone();
            let marked = detector.inspect_rows(tenant, &mut spans, rows, &mut table.moved.write());
            metrics.split_traces.inc_by(marked);
        }
        // After the filters, so that a flush that stops being recent in between is seen at least once.
        if let Some(detector) = LateSpanDetector::new(recent, tenant, *now_unix) {
            let late = late_traces(&spans, pushed.rows, &detector);
            metrics.late_traces.inc_by(late.map(|id| u64::from(table.add_late_trace(id))).sum());
        }
        if pushed.rejected > 0 {
            self.note_damage(&format!("{} damaged spans", pushed.rejected));
        }
        Ok(())
    }

    /// Committed entries were checked before they were proposed, so this is a bug or a bad disk.
    fn note_damage(&self, reason: &str) {
        self.intake.metrics.damaged_batches.inc();
        self.head.damaged.lock().insert(self.log_id.index);
        tracing::error!(index = self.log_id.index, reason, "cannot read a committed batch");
    }
}

/// The traces of the late spans among `rows`, unless they are marked as split.
fn late_traces(
    spans: &SpanTable,
    rows: Range<u32>,
    detector: &LateSpanDetector,
) -> impl Iterator<Item = TraceId> {
    let is_late = |row: &u32| {
        spans
            .row_start_end(*row)
            .is_some_and(|(start, end)| detector.is_late(TimeInterval { start, end }))
    };
    let traces = rows.filter(is_late).filter_map(|row| spans.trace_of_row(row));
    traces.filter(|trace| !spans.is_split(*trace)).filter_map(|trace| spans.trace_id(trace))
}

/// Whether the trace may have spans in a sealed segment or an earlier flush.
///
/// Sealed segments are looked at first: a flush adds its filter before its segment is dropped, so a
/// trace that moves from one to the other in between is seen in at least one of them.
fn may_be_split(
    tenant: &TenantId,
    id: &TraceId,
    older: &[Arc<HeadSegment>],
    recent: &RecentFlushes,
) -> bool {
    older.iter().any(|segment| segment.holds(tenant, id)) || recent.may_hold(tenant, id)
}
