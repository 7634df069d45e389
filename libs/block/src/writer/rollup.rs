//! Computes the rollup and the skeletons of a block from its columns and from the terms of its
//! index, so that no span is read again.

use bytes::Bytes;
use clew_model::trace::ResourceRecord;
use clew_rollup::{
    LinkedSpan, PEER_ATTRIBUTES, Rollup, RollupBuilder, RollupParent, RollupSelection, RollupSpan,
    SERIES_MAX, ServiceId, SpanTrees, StringId, UninstrumentedPeer,
};

use super::assemble::BlockAssembler;
use super::{BlockMeta, BlockOptions};
use crate::columns::{self, ColumnChunk, ColumnRow, UnpackedRows};
use crate::error::BlockError;
use crate::format::records::RecordInterner;
use crate::format::trace_table::TraceTableInput;
use crate::index::MappedTermStore;
use crate::page::PageEntry;
use crate::term::store::{KeyEntry, TermStore};
use crate::term::{KeyScope, STRING_BYTES_MAX, code, intrinsic};

/// With more figures than this, which take as many hundred bytes of memory, a block has no rollup
/// and is counted whenever somebody asks. That takes spans of several days.
const FIGURES_MAX: usize = 1 << 20;

/// The minutes that count as one: as they are, by the hour, and by the day.
pub(super) const STEPS: [u32; 3] = [1, 60, 24 * 60];

/// The same where a rollup is all that is left.
const STEPS_ALONE: [u32; 2] = [60, 24 * 60];

/// Writes a block that has a rollup and no spans: what stays of spans between two times, in
/// nanoseconds since the epoch, when they go.
///
/// # Errors
/// [`BlockError::Engine`] when the index or the compressor fails.
pub fn write_rollup(
    rollup: &Rollup,
    (start, end): (u64, u64),
    meta: BlockMeta,
) -> Result<Vec<u8>, BlockError> {
    let mut assembler = BlockAssembler::new(&BlockOptions::default(), meta, 0)?;
    assembler.keep_rollup(rollup.encode(&STEPS_ALONE), start, end);
    assembler.finish(&[])
}

/// What a block is made of.
pub(super) struct BlockRollupInput<'a> {
    pub(super) stores: &'a [MappedTermStore<'a>],
    pub(super) resources: &'a RecordInterner<ResourceRecord>,
    pub(super) traces: &'a [TraceTableInput],
    pub(super) pages: &'a [PageEntry],
    /// The section of columns.
    pub(super) columns: &'a Bytes,
}

/// What is known of rows beside their columns, an entry for each.
struct RowNames {
    services: Vec<ServiceId>,
    names: Vec<StringId>,
    /// Empty if no span has an attribute that names one.
    peers: Vec<Option<UninstrumentedPeer>>,
}

/// The ID of a span, and that of its parent if that is elsewhere.
type SpanIdPair = (u64, u64);

#[derive(Default)]
struct UnpackedPage {
    rows: UnpackedRows,
    /// The row after its last.
    end: u32,
    /// The mean size of its spans.
    span_bytes: u64,
}

impl BlockRollupInput<'_> {
    /// The content of the section; `None` if there is no span, or too many figures.
    pub(super) fn rollup(&self, replaces_ids: bool) -> Result<Option<Vec<u8>>, BlockError> {
        let mut counter = RollupBuilder::new(RollupSelection::ALL).replacing_ids(replaces_ids);
        let names = self.names(&mut counter);
        self.visit_traces(&names, 0..self.traces.len(), |_, spans, _| {
            counter.add_trace(spans);
            counter.len() <= FIGURES_MAX
        })?;
        if counter.len() > FIGURES_MAX {
            return Ok(None);
        }
        let mut rollup = counter.take();
        rollup.bound(SERIES_MAX);
        Ok((!rollup.is_empty()).then(|| rollup.encode(&STEPS)))
    }

    /// The section with the skeletons of some traces, or `None` if there are none. Unlike the
    /// rollup, they always keep the IDs in names.
    pub(super) fn span_trees(&self, ordinals: &[usize]) -> Result<Option<Vec<u8>>, BlockError> {
        if ordinals.is_empty() {
            return Ok(None);
        }
        let (mut counter, mut traces) = (RollupBuilder::new(RollupSelection::ALL), Vec::new());
        let names = self.names(&mut counter);
        self.visit_traces(&names, ordinals.iter().copied(), |trace, spans, links| {
            let linked = |(span, (id, parent_id)): (&RollupSpan, &SpanIdPair)| LinkedSpan {
                span: RollupSpan { peer: span.peer.filter(|_| span.is_call()), ..*span },
                id: *id,
                parent_id: *parent_id,
            };
            traces.push((trace.id, spans.iter().zip(links).map(linked).collect()));
            true
        })?;
        Ok(Some(SpanTrees::new(counter, traces).encode()))
    }

    /// Visits the spans of traces, given by ascending ordinals, as long as `visit` returns true.
    fn visit_traces(
        &self,
        names: &RowNames,
        ordinals: impl Iterator<Item = usize>,
        mut visit: impl FnMut(&TraceTableInput, &[RollupSpan], &[SpanIdPair]) -> bool,
    ) -> Result<(), BlockError> {
        let (mut spans, mut links, mut page) = (Vec::new(), Vec::new(), UnpackedPage::default());
        let (mut next, mut first_row) = (0, 0);
        for ordinal in ordinals {
            first_row += self.traces[next..ordinal].iter().map(|trace| trace.spans).sum::<u32>();
            let trace = &self.traces[ordinal];
            next = ordinal;
            spans.clear();
            links.clear();
            for row in first_row..first_row + trace.spans {
                if row >= page.end {
                    self.unpack(row, &mut page)?;
                }
                let Some(columns) = page.rows.row(row) else { break };
                spans.push(names.span(row, &columns, trace.start, first_row, page.span_bytes));
                let parent_id = columns.absent_parent.map_or(0, u64::from_be_bytes);
                links.push((u64::from_be_bytes(columns.span_id), parent_id));
            }
            if !visit(trace, &spans, &links) {
                break;
            }
        }
        Ok(())
    }

    /// Unpacks the columns of the page that has a row.
    fn unpack(&self, row: u32, into: &mut UnpackedPage) -> Result<(), BlockError> {
        let end = |page: &PageEntry| page.first_row.saturating_add(page.rows);
        let Some(page) = self.pages.get(self.pages.partition_point(|page| end(page) <= row)) else {
            return Ok(());
        };
        let begin = self.pages[0].columns.start;
        let place = |at: u64| usize::try_from(at - begin).unwrap_or(usize::MAX);
        let chunk = self.columns.slice(place(page.columns.start)..place(page.columns.end));
        ColumnChunk::parse(&chunk, page)?.unpack(&mut into.rows);
        (into.end, into.span_bytes) = (end(page), u64::from(page.raw_length / page.rows.max(1)));
        Ok(())
    }

    fn names(&self, counter: &mut RollupBuilder) -> RowNames {
        let rows = self.traces.iter().map(|trace| trace.spans as usize).sum();
        let records = self.resources.entries().iter();
        let services = records.map(|entry| counter.service_of_resource(&entry.record.bytes));
        let services = services.collect();
        let mut names = vec![counter.intern_text(""); rows];
        for store in self.stores {
            let Some(key) = store.terms.keys().get(intrinsic::NAME as usize) else { continue };
            let number = |text: &str| counter.operation(text);
            for_each_text(store, key, number, |row, name| names[row] = name);
        }
        let mut peers = Vec::new();
        // What comes first in the list has the last word.
        for (key, connection) in PEER_ATTRIBUTES.into_iter().rev() {
            for store in self.stores {
                let Some(key) = store.terms.find_key(KeyScope::Span, key.as_bytes()) else {
                    continue;
                };
                peers.resize(rows, None);
                let key = &store.terms.keys()[key as usize];
                for_each_text(
                    store,
                    key,
                    |text| counter.intern_text(text),
                    |row, name| {
                        peers[row] = Some(UninstrumentedPeer { connection, name });
                    },
                );
            }
        }
        RowNames { services, names, peers }
    }
}

impl RowNames {
    fn span(
        &self,
        row: u32,
        columns: &ColumnRow,
        trace_start: u64,
        first_row: u32,
        bytes: u64,
    ) -> RollupSpan {
        let at = row as usize;
        RollupSpan {
            service: self.services[columns.resource as usize],
            name: self.names[at],
            kind: columns.kind,
            status: columns.status,
            start: trace_start.saturating_add(columns.start_in_trace),
            nanos: columns.duration,
            bytes,
            parent: match columns.parent {
                columns::ParentLocation::Root => RollupParent::Root,
                columns::ParentLocation::Elsewhere => RollupParent::Missing,
                columns::ParentLocation::Row(parent) => {
                    RollupParent::Span(parent.wrapping_sub(first_row))
                }
            },
            peer: self.peers.get(at).copied().flatten(),
        }
    }
}

/// Calls `visit` with every row of the block that has a text under a key, and the `number` of the
/// text; the least text last, if a row has several. Empty ones are left out.
fn for_each_text(
    store: &MappedTermStore<'_>,
    key: &KeyEntry,
    mut number: impl FnMut(&str) -> StringId,
    mut visit: impl FnMut(usize, StringId),
) {
    let text = |term: &u32| Some((term_text(store.terms, *term)?, *term));
    let mut texts: Vec<(&str, u32)> = key.terms.iter().filter_map(text).collect();
    if key.repeated {
        texts.sort_unstable();
        texts.reverse();
    }
    for (text, term) in texts.into_iter().filter(|(text, _)| !text.is_empty()) {
        let text = number(text);
        let rows = store.terms.term(term).rows(store.rows_max).iter();
        rows.filter_map(|row| store.block_row(*row)).for_each(|row| visit(row as usize, text));
    }
}

/// The text that a term stands for, or its beginning.
fn term_text(store: &TermStore, term: u32) -> Option<&str> {
    let entry = store.term(term);
    let value = store.value(entry);
    let text = match entry.code {
        code::STRING => value,
        code::LONG_STRING => value.get(..STRING_BYTES_MAX)?,
        _ => return None,
    };
    match std::str::from_utf8(text) {
        Ok(text) => Some(text),
        // It was cut within a character.
        Err(error) => std::str::from_utf8(&text[..error.valid_up_to()]).ok(),
    }
}
