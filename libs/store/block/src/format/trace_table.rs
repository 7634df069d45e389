//! The trace table: one entry per trace of a block with the fields that a search returns without
//! reading spans.
//!
//! Raw form: number of traces (varint), the IDs in ascending order (16 bytes each), the texts
//! (count, then each with its length), then column by column, one number per trace, all varints:
//! span count, page minus the page before, start minus the block's earliest start, duration, root
//! service and root name (0 for no root, else text ordinal + 1), error count, flags (bit 0: split),
//! weight (4 bytes, a float), number of services; then per service entry text ordinal, span count,
//! error count.

mod write;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use clew_model::trace::{ServiceStats, TraceSummary};
use clew_model::{TraceId, UnixNanos};

pub(crate) use self::write::{TraceTableInput, TraceTableWriter};
use crate::encoding::bitpacking::PackedList;
use crate::encoding::codec::{SectionReader, to_u32};
use crate::error::BlockError;
use crate::rowset::row_set::count_below;

const SECTION: &str = "trace table";
const FLAG_SPLIT: u64 = 1;

/// The time range and span count of the fragment of a trace in one source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceExtent {
    pub id: TraceId,
    /// The earliest start, nanoseconds since the epoch.
    pub start: u64,
    /// The latest end, nanoseconds since the epoch.
    pub end: u64,
    /// The number of spans. In a span table, this includes duplicates.
    pub spans: u32,
}

/// A row of the trace table. It describes only the spans in this block.
#[derive(Debug, Clone, Copy)]
pub struct TraceEntry<'a> {
    table: &'a TraceTable,
    /// Less than the number of traces.
    at: usize,
}

impl<'a> TraceEntry<'a> {
    #[inline]
    pub fn id(self) -> TraceId {
        self.table.ids[self.at]
    }

    #[inline]
    pub fn rows(self) -> Range<u32> {
        let ends = &self.table.row_ends;
        self.at.checked_sub(1).map_or(0, |before| ends[before])..ends[self.at]
    }

    /// The earliest start, in nanoseconds since the epoch.
    #[inline]
    pub fn start(self) -> u64 {
        self.table.earliest.saturating_add(self.table.starts.get(self.at))
    }

    /// Nanoseconds from the earliest start to the latest end.
    #[inline]
    pub fn duration(self) -> u64 {
        self.table.durations.get(self.at)
    }

    #[inline]
    pub fn end(self) -> u64 {
        self.start().saturating_add(self.duration())
    }

    #[inline]
    pub fn extent(self) -> TraceExtent {
        let spans = to_u32(self.rows().len());
        TraceExtent { id: self.id(), start: self.start(), end: self.end(), spans }
    }

    /// Service and name of the root span, if the root is here.
    pub fn root(self) -> Option<(&'a Arc<str>, &'a Arc<str>)> {
        let TraceTable { texts, root_services, root_names, .. } = self.table;
        let text = |column: &PackedList| texts.get(to_usize(column.get(self.at)).checked_sub(1)?);
        text(root_services).zip(text(root_names))
    }

    /// Number of spans with the status error.
    pub fn errors(self) -> u32 {
        saturating_u32(self.table.errors.get(self.at))
    }

    /// Sorted by service name.
    fn services(self) -> Vec<ServiceStats> {
        let (table, ends) = (self.table, &self.table.service_ends);
        let first = self.at.checked_sub(1).map_or(0, |before| ends.get(before));
        let [names, spans, errors] = &table.services;
        let stats = |at| ServiceStats {
            name: Arc::clone(&table.texts[to_usize(names.get(at))]),
            spans: saturating_u32(spans.get(at)),
            errors: saturating_u32(errors.get(at)),
        };
        (to_usize(first)..to_usize(ends.get(self.at))).map(stats).collect()
    }

    /// Whether spans of the trace may be stored elsewhere.
    pub fn is_split(self) -> bool {
        self.table.flags.get(self.at) & FLAG_SPLIT != 0
    }

    /// The sampling weight: how many traces this one represents, or 1 if it was not sampled.
    pub fn weight(self) -> f32 {
        self.table.weights.get(self.at).copied().unwrap_or(1.0)
    }

    pub fn summary(self) -> TraceSummary {
        let (root_service, root_name) = self.root().unzip();
        TraceSummary {
            id: self.id(),
            start: UnixNanos(self.start()),
            end: UnixNanos(self.end()),
            root_service: root_service.cloned(),
            root_name: root_name.cloned(),
            span_count: to_u32(self.rows().len()),
            error_count: self.errors(),
            services: self.services(),
        }
    }
}

/// The traces of a block, ascending by ID. Nearly every query needs this table, so it is kept in
/// packed columns: the tables of many blocks fit into a small cache.
#[derive(Debug, Clone, Default)]
pub struct TraceTable {
    ids: Vec<TraceId>,
    row_ends: Vec<u32>,
    /// The base of `starts`.
    earliest: u64,
    starts: PackedList,
    /// Sorted on first use, because only searches need it.
    ordinals_by_start: OnceLock<Vec<u32>>,
    durations: PackedList,
    texts: Vec<Arc<str>>,
    root_services: PackedList,
    root_names: PackedList,
    errors: PackedList,
    flags: PackedList,
    /// Empty if all weights are 1.
    weights: Vec<f32>,
    /// Where the entries of each trace end in `services`.
    service_ends: PackedList,
    /// One entry per service of a trace, in three columns: the index of its name in `texts`, its
    /// span count and its error count.
    services: [PackedList; 3],
}

impl TraceTable {
    /// Reads the raw table of a block whose earliest start is `earliest`.
    pub(crate) fn parse(raw: &[u8], earliest: u64) -> Result<TraceTable, BlockError> {
        let ids = TraceTable::ids(raw)?;
        let mut reader = SectionReader::new(SECTION, raw);
        reader.short_varint()?;
        reader.take(ids.len() * 16)?;
        if !ids.is_sorted_by(|a, b| id_sort_key(a) < id_sort_key(b)) {
            return Err(reader.corrupt("its traces are not sorted"));
        }
        let text_count = reader.count(1)?;
        let texts: Vec<Arc<str>> =
            (0..text_count).map(|_| reader.text().map(Arc::from)).collect::<Result<_, _>>()?;
        let mut columns = ColumnReader { reader, traces: ids.len(), values: Vec::new() };
        let row_ends = columns.read_running_totals()?;
        // Skips the column of pages, which the page directory also has.
        columns.read_running_totals()?;
        let starts = columns.read_packed(u64::MAX - earliest)?;
        let durations = columns.read_packed(u64::MAX - earliest)?;
        let root_services = columns.read_packed(text_count as u64)?;
        let root_names = columns.read_packed(text_count as u64)?;
        let errors = columns.read_packed(u32::MAX.into())?;
        let flags = columns.read_packed(u64::MAX)?;
        let weights = columns.read_weights()?;
        let service_ends = columns.read_running_totals()?;
        let services = columns.services(service_ends.last().copied().unwrap_or(0), text_count)?;
        let service_ends = PackedList::new(service_ends.iter().copied().map(u64::from));
        Ok(TraceTable {
            ids,
            row_ends,
            earliest,
            starts,
            ordinals_by_start: OnceLock::new(),
            durations,
            texts,
            root_services,
            root_names,
            errors,
            flags,
            weights,
            service_ends,
            services,
        })
    }

    /// The IDs in a raw table, ascending.
    pub(crate) fn ids(raw: &[u8]) -> Result<Vec<TraceId>, BlockError> {
        let mut reader = SectionReader::new(SECTION, raw);
        let count = reader.count(16)?;
        Ok(reader.take(count * 16)?.as_chunks().0.iter().copied().map(TraceId).collect())
    }

    /// All traces, ascending by ID. The position is the trace's ordinal.
    pub fn entries(&self) -> impl ExactSizeIterator<Item = TraceEntry<'_>> {
        (0..self.ids.len()).map(|at| TraceEntry { table: self, at })
    }

    /// The ordinals of all traces, from the earliest start to the latest.
    pub fn ordinals_by_start(&self) -> &[u32] {
        self.ordinals_by_start.get_or_init(|| {
            let mut ordinals = Vec::from_iter(0..to_u32(self.ids.len()));
            ordinals.sort_by_cached_key(|ordinal| self.starts.get(*ordinal as usize));
            ordinals
        })
    }

    /// The ordinal of a trace.
    pub fn find(&self, id: &TraceId) -> Option<u32> {
        self.ids.binary_search_by_key(&id_sort_key(id), id_sort_key).ok().map(to_u32)
    }

    /// Returns the subset of the ascending `ids` that is in the table.
    pub fn filter_present(&self, ids: &[TraceId]) -> Vec<TraceId> {
        let (few, mut many) =
            if ids.len() < self.ids.len() { (ids, &*self.ids) } else { (&*self.ids, ids) };
        let is_in_both = |id: &TraceId| {
            let (is_before, mut reach) =
                (|other: &TraceId| id_sort_key(other) < id_sort_key(id), 8);
            while many.get(reach).is_some_and(is_before) {
                reach *= 2;
            }
            many = &many[many[..reach.min(many.len())].partition_point(is_before)..];
            many.first() == Some(id)
        };
        few.iter().copied().filter(is_in_both).collect()
    }

    /// A trace by its ordinal.
    #[inline]
    pub fn get(&self, ordinal: u32) -> Option<TraceEntry<'_>> {
        let at = ordinal as usize;
        (at < self.ids.len()).then_some(TraceEntry { table: self, at })
    }

    /// Whether any trace has a sampling weight above 1.
    pub const fn has_weights(&self) -> bool {
        !self.weights.is_empty()
    }

    /// The sampling weight of the trace with this ordinal.
    pub fn weight(&self, ordinal: u32) -> u64 {
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a whole number, unless it is damaged"
        )]
        self.get(ordinal).map_or(1, |trace| trace.weight().max(1.0) as u64)
    }

    /// The ordinal of the trace that a row belongs to.
    #[inline]
    pub fn trace_of_row(&self, row: u32) -> Option<u32> {
        let at = self.row_ends.partition_point(|end| *end <= row);
        (at < self.row_ends.len()).then(|| to_u32(at))
    }

    /// The distinct ordinals of the traces of ascending rows, in ascending order.
    pub fn traces_of_rows(&self, rows: impl Iterator<Item = u32>) -> Vec<u32> {
        let mut ordinals = Vec::new();
        let (mut at, mut end) = (0, 0);
        for row in rows {
            if row < end {
                continue;
            }
            at = self.seek_trace(at, row);
            let Some(next) = self.row_ends.get(at) else { break };
            end = *next;
            ordinals.push(to_u32(at));
            at += 1;
        }
        ordinals
    }

    /// Finds the trace of `row`, starting at the ordinal `at`.
    #[inline]
    pub(crate) fn seek_trace(&self, mut at: usize, row: u32) -> usize {
        if self.row_ends.get(at).is_none_or(|end| row < *end) {
            return at;
        }
        // The trace is usually close, so use an exponential search.
        let mut step = 1;
        while self.row_ends.get(at + step).is_some_and(|end| *end <= row) {
            at += step;
            step *= 2;
        }
        let within = self.row_ends.get(at..).unwrap_or_default();
        let within = &within[..within.len().min(step + 1)];
        at + within.partition_point(|end| *end <= row)
    }

    /// Groups ascending rows by trace, and calls `visit` with each trace and its rows.
    pub(crate) fn for_each_run(
        &self,
        rows: &[u32],
        mut visit: impl FnMut(u32, TraceEntry<'_>, &[u32]),
    ) {
        let (mut rows, mut at) = (rows, 0);
        while let Some(row) = rows.first() {
            at = self.seek_trace(at, *row);
            let Some(end) = self.row_ends.get(at) else { return };
            let (run, rest) = rows.split_at(count_below(rows, *end));
            visit(to_u32(at), TraceEntry { table: self, at }, run);
            (rows, at) = (rest, at + 1);
        }
    }

    pub fn row_count(&self) -> u32 {
        self.row_ends.last().copied().unwrap_or(0)
    }

    /// The approximate memory use in bytes. A cache only asks once, so this always includes
    /// [`TraceTable::ordinals_by_start`].
    pub fn memory_bytes(&self) -> usize {
        let Self { starts, durations, root_services, root_names, errors, flags, .. } = self;
        let columns =
            [starts, durations, root_services, root_names, errors, flags, &self.service_ends];
        let packed = columns.into_iter().chain(&self.services).map(PackedList::memory_bytes);
        let texts = self.texts.iter().map(|text| 2 * size_of::<Arc<str>>() + text.len());
        size_of::<TraceTable>()
            + size_of_val(&*self.ids)
            + size_of_val(&*self.row_ends)
            + self.ids.len() * size_of::<u32>()
            + size_of_val(&*self.weights)
            + packed.chain(texts).sum::<usize>()
    }
}

/// The order of IDs, in a form that is quick to compare.
const fn id_sort_key(id: &TraceId) -> u128 {
    u128::from_be_bytes(id.0)
}

#[inline]
fn saturating_u32(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

#[inline]
fn to_usize(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// Reads the columns of a raw table, one after the other.
struct ColumnReader<'a> {
    reader: SectionReader<'a>,
    traces: usize,
    /// The numbers that were read last.
    values: Vec<u64>,
}

impl ColumnReader<'_> {
    fn read(&mut self, count: usize, max: u64) -> Result<&[u64], BlockError> {
        if count > self.reader.remaining() {
            return Err(self.reader.corrupt("it ends too early"));
        }
        self.values.resize(count, 0);
        self.reader.varints(&mut self.values)?;
        if self.values.iter().any(|value| *value > max) {
            return Err(too_large_error());
        }
        Ok(&self.values)
    }

    fn read_packed(&mut self, max: u64) -> Result<PackedList, BlockError> {
        Ok(PackedList::new(self.read(self.traces, max)?.iter().copied()))
    }

    /// The running totals of a column of lengths.
    fn read_running_totals(&mut self) -> Result<Vec<u32>, BlockError> {
        let (mut ends, mut end) = (Vec::with_capacity(self.traces), 0u32);
        for _ in 0..self.traces {
            end = end.checked_add(self.reader.varint_u32()?).ok_or_else(too_large_error)?;
            ends.push(end);
        }
        Ok(ends)
    }

    fn read_weights(&mut self) -> Result<Vec<f32>, BlockError> {
        let stored = self.reader.take(self.traces * 4)?.as_chunks().0;
        let weights = stored.iter().copied().map(f32::from_le_bytes);
        Ok(if weights.clone().any(|weight| weight > 1.0) { weights.collect() } else { Vec::new() })
    }

    fn services(&mut self, count: u32, texts: usize) -> Result<[PackedList; 3], BlockError> {
        let values = self.read((count as usize).saturating_mul(3), u32::MAX.into())?;
        let entries = values.as_chunks::<3>().0;
        if entries.iter().any(|[name, ..]| to_usize(*name) >= texts) {
            return Err(BlockError::corrupt(SECTION, "a string is missing"));
        }
        Ok(std::array::from_fn(|at| PackedList::new(entries.iter().map(|entry| entry[at]))))
    }
}

const fn too_large_error() -> BlockError {
    BlockError::corrupt(SECTION, "a number is too large")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn rows_map_to_their_traces(
            lengths in proptest::collection::vec(1u32..6, 0..200),
            rows in proptest::collection::btree_set(0u32..1_000, 0..300),
        ) {
            let mut end = 0;
            let row_ends = lengths.iter().map(|length| { end += length; end }).collect();
            let ids = vec![TraceId([0; 16]); lengths.len()];
            let table = TraceTable { row_ends, ids, ..TraceTable::default() };
            let mut runs = Vec::new();
            let all: Vec<u32> = rows.iter().copied().collect();
            table.for_each_run(&all, |trace, _, rows| {
                runs.extend(rows.iter().map(|row| (*row, Some(trace))));
            });
            let traces = all.iter().map(|row| (*row, table.trace_of_row(*row)));
            let traces: Vec<_> = traces.filter(|(_, trace)| trace.is_some()).collect();
            prop_assert_eq!(runs, traces);
            let expected: BTreeSet<u32> =
                rows.iter().filter_map(|row| table.trace_of_row(*row)).collect();
            let found = table.traces_of_rows(rows.into_iter());
            prop_assert_eq!(found, expected.into_iter().collect::<Vec<_>>());
        }
    }
}
