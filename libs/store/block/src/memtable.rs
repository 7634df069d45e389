//! The append-only, indexed table of spans in memory. A shard leader serves recent reads from it,
//! and flushes it to a block.
//!
//! Spans are shredded on arrival, and refer to the terms of the index for their strings. A span costs
//! one [`SpanTableRow`], its postings, a few bytes per field and the bytes of new values. Rows are numbered in arrival order,
//! and every read has a row limit, so a query sees the same prefix on every leader.
//!
//! Readers take `&self`. The owner either locks the table or seals it.

mod batch_layout;
mod logs;
mod read;
mod span_batch;
mod usage;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use clew_model::otlp::view::kind;
use clew_model::trace::{ResourceRecord, ScopeRecord, may_be_parts};
use clew_model::{TimeInterval, TraceId};
use hashbrown::HashTable;

use self::batch_layout::ResourceScopeRef;
pub(crate) use self::batch_layout::read_batch_layout;
use self::logs::LogAdmission;
pub use self::read::RowSummary;
pub(crate) use self::read::TableView;
use self::span_batch::BatchBody;
pub use self::span_batch::SpanBatch;
pub use self::usage::FilteredLogUsage;
use self::usage::ReceivedRowSizes;
use crate::columns::quantized_duration::QuantizedDuration;
use crate::columns::start_seconds::to_second;
use crate::encoding::codec::to_u32;
use crate::encoding::hash::table_hash;
use crate::error::BlockError;
use crate::format::records::RecordInterner;
use crate::format::services::ServiceDictionaryBuilder;
use crate::page::{AttributeSelection, ColumnarFields, SpanInterner, SpanScratch, StoredSpan};
use crate::term::store::{TermStore, shorten_hash, widen_hash};
use crate::term::{kind_byte, status_byte};

/// Marks the end of a trace's chain of rows.
const NO_ROW: u32 = u32::MAX;

/// The maximum number of rows of one table.
pub const ROWS_MAX: u64 = 1 << 31;

/// The maximum size of a batch. Offsets within its interned form then fit into 32 bits.
const BATCH_BYTES_MAX: usize = 1 << 30;

/// The number of consecutive traces that share one entry of [`SpanTable::newest_starts`].
pub const TRACES_PER_START_BOUND: u32 = 128;

/// The result of one [`SpanTable::push`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TablePushStats {
    /// The rows of the new spans.
    pub rows: Range<u32>,
    /// Ordinals of the traces that are new to this table.
    pub new_traces: Range<u32>,
    /// Spans that were left out because their bytes are damaged. Validated input has none.
    pub rejected: u32,
}

/// The fixed fields of a span, and where its remaining fields are stored. The status is only in
/// [`MetricsColumns`], because adding it here would grow the struct from 56 to 64 bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpanTableRow {
    pub(crate) period: TimeInterval,
    pub(crate) span_id: [u8; 8],
    /// All zero for a root span.
    pub(crate) parent_id: [u8; 8],
    pub(crate) kind: i32,
    pub(crate) resource: u32,
    pub(crate) scope: u32,
    chunk: u32,
    offset: u32,
    /// Its size as OTLP.
    pub(crate) length: u32,
}

/// The fields that metrics queries scan, since a column takes far less memory to read than all rows.
/// [`SpanTableRow`] duplicates most of them, so that reading a single span touches few cache lines.
#[derive(Debug, Default)]
pub(crate) struct MetricsColumns {
    /// The starts in seconds, rounded up. Zero if the span has no times, or this overflows.
    pub(crate) seconds: Vec<u32>,
    /// Whether any of them is zero.
    pub(crate) lacks_seconds: bool,
    pub(crate) durations: Vec<u64>,
    pub(crate) quantized_durations: Vec<u16>,
    pub(crate) resources: Vec<u32>,
    pub(crate) kinds: Vec<u8>,
    pub(crate) statuses: Vec<u8>,
}

impl MetricsColumns {
    const ROW_BYTES: usize = 4 + 8 + 2 + 4 + 1 + 1;

    fn push(&mut self, period: TimeInterval, resource: u32, kind: i32, status: i32) {
        let second = u32::try_from(to_second(period.start)).unwrap_or(0);
        self.seconds.push(second);
        self.lacks_seconds |= second == 0;
        self.durations.push(period.nanos());
        self.quantized_durations.push(QuantizedDuration::from_nanos(period.nanos()).0);
        self.resources.push(resource);
        self.kinds.push(kind_byte(kind));
        self.statuses.push(status_byte(status));
    }
}

/// The state of a trace in a span table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpanTableTrace {
    pub(crate) id: TraceId,
    first: u32,
    last: u32,
    /// The time range and the number of all its rows.
    period: TimeInterval,
    rows: u32,
    pub(crate) split: bool,
    /// Whether it has a duplicate span.
    pub(crate) repeated: bool,
}

/// An append-only, indexed table of spans in memory.
#[derive(Debug)]
pub struct SpanTable {
    seed: u64,
    /// The output of `interner`, for each batch.
    chunks: Vec<Box<[u8]>>,
    /// The size of the batches as OTLP, or as chunks where that is more.
    batch_bytes: usize,
    rows: Vec<SpanTableRow>,
    metrics_columns: MetricsColumns,
    /// The trace of each row. This is a separate column because a search reads it for every match.
    row_traces: Vec<u32>,
    /// The next row of the same trace. Kept outside of [`SpanTableRow`], so walking a trace loads
    /// no rows.
    next_rows: Vec<u32>,
    traces: Vec<SpanTableTrace>,
    /// See [`SpanTable::newest_starts`].
    newest_starts: Vec<u64>,
    /// The traces that are marked as split.
    split: Vec<u32>,
    /// The traces without a root span.
    rootless: BTreeSet<u32>,
    trace_index: HashTable<u32>,
    /// The first row of every span, by the hash of its identity.
    identities: HashTable<(u32, u32)>,
    /// The traces with a duplicate span.
    repeated: Vec<u32>,
    /// Those of them whose duplicates may be parts of a Zipkin span.
    with_span_parts: BTreeSet<u32>,
    /// In a table of carriers, the traces that have reached their cap.
    capped_traces: BTreeMap<u32, logs::CappedTrace>,
    resources: RecordInterner<ResourceRecord>,
    services: ServiceDictionaryBuilder,
    scopes: RecordInterner<ScopeRecord>,
    terms: TermStore,
    interner: SpanInterner,
    received: ReceivedRowSizes,
    /// The earliest start and the latest end of all rows.
    bounds: Option<(u64, u64)>,
}

impl SpanTable {
    /// Creates an empty table. `seed` randomises its hash tables, and should not be guessable by
    /// senders. It does not affect any result.
    pub fn new(seed: u64) -> SpanTable {
        SpanTable {
            seed,
            chunks: Vec::new(),
            batch_bytes: 0,
            rows: Vec::new(),
            metrics_columns: MetricsColumns::default(),
            row_traces: Vec::new(),
            next_rows: Vec::new(),
            traces: Vec::new(),
            newest_starts: Vec::new(),
            split: Vec::new(),
            rootless: BTreeSet::new(),
            trace_index: HashTable::new(),
            identities: HashTable::new(),
            repeated: Vec::new(),
            with_span_parts: BTreeSet::new(),
            capped_traces: BTreeMap::new(),
            resources: RecordInterner::new(seed),
            services: ServiceDictionaryBuilder::default(),
            scopes: RecordInterner::new(seed),
            terms: TermStore::new(seed),
            interner: SpanInterner::new(seed),
            received: ReceivedRowSizes::default(),
            bounds: None,
        }
    }

    /// Appends the spans of an encoded, uncompressed OTLP `TracesData` in their order.
    ///
    /// # Errors
    /// [`BlockError::NotOtlp`] when the bytes cannot be split into spans and [`BlockError::Limit`]
    /// when the table is full; the table is then unchanged. A span whose own bytes are damaged is
    /// left out and counted.
    pub fn push(&mut self, traces_data: &Bytes) -> Result<TablePushStats, BlockError> {
        self.push_batch(&SpanBatch::parse(traces_data)?)
    }

    /// Appends the spans of a batch in their order.
    ///
    /// # Errors
    /// As [`SpanTable::push`].
    pub fn push_batch(&mut self, batch: &SpanBatch<'_>) -> Result<TablePushStats, BlockError> {
        self.push_admitted(batch, None)
    }

    /// With `logs`, the batch has carriers, and only what that admits of them is appended.
    fn push_admitted(
        &mut self,
        batch: &SpanBatch<'_>,
        mut logs: Option<&mut LogAdmission>,
    ) -> Result<TablePushStats, BlockError> {
        self.check_capacity(batch.bytes, batch.spans.len())?;
        let (first_row, first_trace) = (self.row_count(), self.trace_count());
        let mut rejected = 0;
        let mut at = usize::MAX;
        let (mut resource, mut scope) = (0, 0);
        let mut scratch = SpanScratch::default();
        let mut chunk = Vec::with_capacity(batch.bytes / 4);
        for span in &batch.spans {
            let row = to_u32(self.rows.len());
            let (offset, mut length) = (to_u32(chunk.len()), span.length);
            let outline = match (batch.body, &mut logs) {
                (BatchBody::Typed(typed), None) => {
                    let span = typed.span(span.at);
                    self.interner.add_typed(span, row, &mut self.terms, &mut scratch, &mut chunk)
                }
                (BatchBody::Otlp(body), None) => self.interner.add(
                    span.bytes(body),
                    row,
                    &mut self.terms,
                    &mut scratch,
                    &mut chunk,
                ),
                (BatchBody::Otlp(body), Some(logs)) => {
                    let Some(raw) = logs.admit(self, span.bytes(body)) else { continue };
                    length = raw.len();
                    let (interner, terms) = (&mut self.interner, &mut self.terms);
                    match &raw {
                        Cow::Borrowed(raw) => {
                            interner.add(raw, row, terms, &mut scratch, &mut chunk)
                        }
                        // The scratch of the batch can only refer to its bytes.
                        Cow::Owned(raw) => {
                            interner.add(raw, row, terms, &mut SpanScratch::default(), &mut chunk)
                        }
                    }
                }
                // Carriers are never typed.
                (BatchBody::Typed(_), Some(_)) => None,
            };
            let Some(outline) = outline else {
                rejected += 1;
                continue;
            };
            if span.frame != at {
                at = span.frame;
                let frame: &ResourceScopeRef<'_> = &batch.frames[at];
                let mut intern = || {
                    let resource =
                        self.resources.intern(&frame.resource, frame.resource_schema_url);
                    [resource, self.scopes.intern(&frame.scope, frame.scope_schema_url)]
                };
                [resource, scope] = match batch.body {
                    BatchBody::Typed(typed) => self.interner.records(typed, at, intern),
                    BatchBody::Otlp(_) => intern(),
                };
                if let Some(new) = self.resources.entries().get(self.services.len()) {
                    self.services.push(&new.record);
                }
            }
            self.resources.add_row(resource, row);
            self.scopes.add_row(scope, row);
            let (period, ColumnarFields { trace_id, span_id, parent, .. }) =
                (outline.period(), outline.columnar);
            let trace = self.link_to_trace(TraceId(trace_id), row, period);
            if parent.is_none() {
                self.rootless.remove(&trace);
            }
            let TimeInterval { start, end } = period;
            let (first, last) = self.bounds.unwrap_or((start, end));
            self.bounds = Some((first.min(start), last.max(end)));
            self.received.add(row, span, logs.is_some());
            self.row_traces.push(trace);
            self.next_rows.push(NO_ROW);
            self.metrics_columns.push(period, resource, outline.kind, outline.status);
            self.rows.push(SpanTableRow {
                period,
                span_id,
                parent_id: parent.unwrap_or_default(),
                kind: outline.kind,
                resource,
                scope,
                chunk: to_u32(self.chunks.len()),
                offset,
                length: to_u32(length),
            });
            if logs.is_some() {
                // The next record is only admitted if it is not a copy of this one.
                self.mark_if_duplicate(row);
            }
        }
        if logs.is_none() {
            // In a loop of their own, the cache misses of several lookups overlap.
            (first_row..self.row_count()).for_each(|row| self.mark_if_duplicate(row));
        }
        if !batch.has_received_sizes {
            self.received.restart_at(self.row_count());
        }
        let pushed = TablePushStats {
            rows: first_row..self.row_count(),
            new_traces: first_trace..self.trace_count(),
            rejected,
        };
        if !pushed.rows.is_empty() {
            self.received.add_filtered_logs(first_row, &batch.filtered_logs);
            self.batch_bytes += batch.bytes.max(chunk.len());
            self.chunks.push(chunk.as_slice().into());
        }
        Ok(pushed)
    }

    fn check_capacity(&self, bytes: usize, spans: usize) -> Result<(), BlockError> {
        if (self.rows.len() + spans) as u64 > ROWS_MAX {
            return Err(BlockError::Limit { what: "rows in a table", limit: ROWS_MAX });
        }
        if bytes > BATCH_BYTES_MAX {
            return Err(BlockError::Limit { what: "bytes at once", limit: BATCH_BYTES_MAX as u64 });
        }
        self.terms.reserve(bytes)
    }

    /// The ordinal of the row's trace; links the row to the trace's other rows.
    fn link_to_trace(&mut self, id: TraceId, row: u32, period: TimeInterval) -> u32 {
        if let Some(ordinal) = self.find(&id) {
            let trace = &mut self.traces[ordinal as usize];
            self.next_rows[trace.last as usize] = row;
            trace.last = row;
            let had_times = trace.period.is_known();
            trace.period = trace.period.covering(period);
            trace.rows += 1;
            if !had_times {
                self.record_start(ordinal, period.start);
            }
            return ordinal;
        }
        let ordinal = to_u32(self.traces.len());
        self.record_start(ordinal, period.start);
        self.rootless.insert(ordinal);
        let (first, last) = (row, row);
        let (rows, split, repeated) = (1, false, false);
        self.traces.push(SpanTableTrace { id, first, last, period, rows, split, repeated });
        let (seed, traces) = (self.seed, &self.traces);
        self.trace_index.insert_unique(table_hash(seed, &id.0), ordinal, |other| {
            table_hash(seed, &traces[*other as usize].id.0)
        });
        ordinal
    }

    /// Records the first known start of a trace. Later spans can only move it earlier.
    fn record_start(&mut self, trace: u32, start: u64) {
        match self.newest_starts.get_mut((trace / TRACES_PER_START_BOUND) as usize) {
            Some(newest) => *newest = start.max(*newest),
            None => self.newest_starts.push(start),
        }
    }

    fn identity_hash(&self, trace: u32, id: [u8; 8]) -> u32 {
        shorten_hash(table_hash(self.seed ^ u64::from(trace), &id))
    }

    /// Marks the trace if it already has another version or another part of this span.
    fn mark_if_duplicate(&mut self, row: u32) {
        let SpanTableRow { span_id: id, kind, scope, .. } = self.rows[row as usize];
        let trace = self.row_traces[row as usize];
        let hash = self.identity_hash(trace, id);
        let is_zipkin = || self.scopes.entries()[scope as usize].record.is_zipkin();
        let (mut is_version, mut is_part) = (false, false);
        for (stored_hash, other) in self.identities.iter_hash(widen_hash(hash)) {
            let at = *other as usize;
            if *stored_hash == hash && self.row_traces[at] == trace && self.rows[at].span_id == id {
                is_version |= self.rows[at].kind == kind;
                is_part |= is_zipkin() && may_be_parts(self.rows[at].kind, kind);
            }
        }
        if !is_version {
            self.identities
                .insert_unique(widen_hash(hash), (hash, row), |(hash, _)| widen_hash(*hash));
        }
        if is_part {
            self.with_span_parts.insert(trace);
        }
        if (is_version || is_part) && !self.traces[trace as usize].repeated {
            self.traces[trace as usize].repeated = true;
            self.repeated.push(trace);
        }
    }

    /// Whether the row is a server span that shares its ID with a client span below `rows_max`.
    pub(crate) fn is_shared_id_server_span(&self, row: u32, rows_max: u32) -> bool {
        let (Some(span), Some(trace)) = (self.rows.get(row as usize), self.trace_of_row(row))
        else {
            return false;
        };
        let hash = self.identity_hash(trace, span.span_id);
        let is_client = |(stored_hash, other): &(u32, u32)| {
            let (at, other) = (*other as usize, *other);
            *stored_hash == hash
                && other < rows_max
                && self.row_traces[at] == trace
                && self.rows[at].span_id == span.span_id
                && self.rows[at].kind == kind::CLIENT
        };
        span.kind == kind::SERVER && self.identities.find(widen_hash(hash), is_client).is_some()
    }

    /// The ordinals of the traces with a duplicate span, in no particular order.
    pub fn repeated_traces(&self) -> &[u32] {
        &self.repeated
    }

    /// The ordinals of the traces in which several rows may be parts of one span. They are also
    /// [repeated](SpanTable::repeated_traces).
    pub const fn traces_with_span_parts(&self) -> &BTreeSet<u32> {
        &self.with_span_parts
    }

    /// The ordinals of the traces that have rows below `rows_max`, but no root among them.
    pub fn rootless_traces(&self, rows_max: u32) -> BTreeSet<u32> {
        let is_root = |row: &u32| self.rows[*row as usize].parent_id == [0; 8];
        let later_roots = (rows_max..self.row_count()).filter(is_root);
        let rooted_later = later_roots
            .map(|row| self.row_traces[row as usize])
            .filter(|trace| !self.rows_of_trace(*trace, rows_max).any(|row| is_root(&row)));
        let traces = self.rootless.iter().copied().chain(rooted_later);
        traces.filter(|trace| self.traces[*trace as usize].first < rows_max).collect()
    }

    /// Whether any row may be a part of a span.
    pub fn has_zipkin_spans(&self) -> bool {
        self.scopes.entries().iter().any(|entry| entry.record.is_zipkin())
    }

    /// The ordinal of a trace, if the table has a span of it.
    pub fn find(&self, id: &TraceId) -> Option<u32> {
        self.trace_index
            .find(table_hash(self.seed, &id.0), |trace| self.traces[*trace as usize].id == *id)
            .copied()
    }

    /// Whether a trace has a row below `rows_max`.
    pub fn has_trace(&self, id: &TraceId, rows_max: u32) -> bool {
        self.find(id).is_some_and(|trace| self.traces[trace as usize].first < rows_max)
    }

    /// Marks a trace as split: it may have spans in other sources. Unknown ordinals are ignored.
    pub fn mark_split(&mut self, trace: u32) {
        if let Some(entry) = self.traces.get_mut(trace as usize)
            && !entry.split
        {
            entry.split = true;
            self.split.push(trace);
        }
    }

    /// Whether the trace is one of [`SpanTable::repeated_traces`].
    pub fn is_repeated(&self, trace: u32) -> bool {
        self.traces.get(trace as usize).is_some_and(|trace| trace.repeated)
    }

    /// Whether the trace was marked.
    pub fn is_split(&self, trace: u32) -> bool {
        self.traces.get(trace as usize).is_some_and(|trace| trace.split)
    }

    /// The ordinals of the marked traces, in no particular order.
    pub fn split_traces(&self) -> &[u32] {
        &self.split
    }

    pub fn trace_id(&self, trace: u32) -> Option<TraceId> {
        self.traces.get(trace as usize).map(|trace| trace.id)
    }

    /// The number of spans. Rows are numbered from zero.
    pub fn row_count(&self) -> u32 {
        to_u32(self.rows.len())
    }

    /// The number of traces. Their ordinals count from zero in order of first appearance.
    pub fn trace_count(&self) -> u32 {
        to_u32(self.traces.len())
    }

    /// For each group of [`TRACES_PER_START_BOUND`] consecutive traces, an upper bound of their start times,
    /// in nanoseconds since the epoch.
    pub fn newest_starts(&self) -> &[u64] {
        &self.newest_starts
    }

    /// An upper estimate of the table's memory. Spans count with their size as OTLP, so that a limit
    /// on this also bounds the block that is written from them.
    pub fn memory_bytes(&self) -> usize {
        self.batch_bytes
            + self.rows.capacity() * (size_of::<SpanTableRow>() + MetricsColumns::ROW_BYTES + 4 + 4)
            + self.traces.capacity() * size_of::<SpanTableTrace>()
            + self.rootless.len() * 10
            + self.trace_index.capacity() * 5
            + self.identities.capacity() * 9
            + self.resources.memory_bytes()
            + self.services.memory_bytes()
            + self.scopes.memory_bytes()
            + self.terms.memory_bytes()
            + self.interner.memory_bytes()
            + self.received.memory_bytes()
    }

    pub(crate) const fn seed(&self) -> u64 {
        self.seed
    }

    pub(crate) fn rows(&self) -> &[SpanTableRow] {
        &self.rows
    }

    /// The [`status_byte`] of a row that exists.
    #[inline]
    pub(crate) fn status(&self, row: u32) -> u8 {
        self.metrics_columns.statuses[row as usize]
    }

    pub(crate) fn metrics_columns(&self) -> &MetricsColumns {
        &self.metrics_columns
    }

    pub(crate) fn traces(&self) -> &[SpanTableTrace] {
        &self.traces
    }

    pub(crate) fn terms(&self) -> &TermStore {
        &self.terms
    }

    pub(crate) fn resources(&self) -> &RecordInterner<ResourceRecord> {
        &self.resources
    }

    pub(crate) fn scopes(&self) -> &RecordInterner<ScopeRecord> {
        &self.scopes
    }

    #[inline]
    pub(crate) fn stored_span(&self, row: &SpanTableRow) -> StoredSpan<'_> {
        let bytes = &self.chunks[row.chunk as usize][row.offset as usize..];
        StoredSpan::new(bytes, row.length, self.interner.shapes(), &self.terms)
    }

    /// The span of a row, exactly as it was sent.
    pub(crate) fn span_bytes(&self, at: u32) -> Option<Cow<'_, [u8]>> {
        self.projected_bytes(at, AttributeSelection::All)
    }

    fn projected_bytes(
        &self,
        at: u32,
        attributes: AttributeSelection<'_>,
    ) -> Option<Cow<'_, [u8]>> {
        let row = self.rows.get(at as usize)?;
        let interned = match self.stored_span(row) {
            StoredSpan::Encoded(bytes) => return Some(Cow::Borrowed(bytes)),
            StoredSpan::Interned(interned) => interned,
        };
        let columnar = ColumnarFields {
            trace_id: self.trace_id(self.trace_of_row(at)?)?.0,
            span_id: row.span_id,
            parent: Some(row.parent_id),
            start: row.period.start,
            end: row.period.end,
            kind: kind_byte(row.kind),
            status: self.status(at),
        };
        interned.project(&columnar, attributes).ok().map(Cow::Owned)
    }

    /// The rows of a trace below `rows_max`, ascending.
    pub fn rows_of_trace(&self, trace: u32, rows_max: u32) -> impl Iterator<Item = u32> + '_ {
        let mut next = self.traces.get(trace as usize).map_or(NO_ROW, |trace| trace.first);
        std::iter::from_fn(move || {
            let row = next;
            if row >= rows_max {
                return None;
            }
            next = *self.next_rows.get(row as usize)?;
            Some(row)
        })
    }
}
