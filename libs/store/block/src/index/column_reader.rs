//! Reads the values of rows anywhere in a block, from the chunks of their pages or from narrow
//! columns.

use std::ops::{Range, RangeInclusive};

use crate::columns::narrow::{NarrowColumn, entry_or_max};
use crate::columns::quantized_duration::QuantizedDuration;
use crate::columns::start_seconds::StartSecondsColumn;
use crate::columns::step_grid::{NO_STEP, StepGrid};
use crate::columns::{CallColumn, ColumnChunk, ParentLocation};
use crate::encoding::bitpacking::PackedColumn;
use crate::index::LoadedIndexParts;
use crate::page::PageDirectory;
use crate::rowset::row_set::{RowSet, count_below};

/// A column is unpacked as a whole if at least one in this many of its values is read.
const UNPACKED_SHARE: usize = 4;

/// All columns are about this many times as large as the narrow ones.
const NARROW_SIZE_RATIO: usize = 16;

/// The columns of a block, as far as they are loaded.
#[derive(Debug, Clone, Copy)]
pub struct BlockColumns<'a> {
    pages: &'a PageDirectory,
    parts: &'a LoadedIndexParts,
}

impl<'a> BlockColumns<'a> {
    pub(crate) const fn new(
        pages: &'a PageDirectory,
        parts: &'a LoadedIndexParts,
    ) -> BlockColumns<'a> {
        BlockColumns { pages, parts }
    }

    fn chunk(&self, row: u32) -> Option<&'a ColumnChunk> {
        self.parts.chunk(self.pages.page_of_row(row)?)
    }

    /// Requests the column chunks of ascending rows, without reading a value.
    pub fn require(&self, mut rows: &[u32]) {
        while let Some(number) = rows.first().and_then(|row| self.pages.page_of_row(*row)) {
            self.parts.chunk(number);
            let page = &self.pages.entries()[number];
            let end = page.first_row.saturating_add(page.rows);
            rows = &rows[count_below(rows, end).max(1)..];
        }
    }

    pub fn span_id(&self, row: u32) -> Option<[u8; 8]> {
        self.chunk(row)?.span_id(row)
    }

    /// Nanoseconds from the start of the row's trace to the start of its span.
    pub fn start_in_trace(&self, row: u32) -> Option<u64> {
        self.chunk(row)?.start_in_trace(row)
    }

    /// How long the row's span lasts, in nanoseconds.
    pub fn duration(&self, row: u32) -> Option<u64> {
        self.chunk(row)?.duration(row)
    }

    /// The ordinal of the row's resource.
    pub fn resource(&self, row: u32) -> Option<u32> {
        self.chunk(row)?.resource(row)
    }

    /// The row's span kind as OTLP numbers it; unknown kinds are 0.
    pub fn kind(&self, row: u32) -> Option<u8> {
        self.chunk(row)?.kind(row)
    }

    /// The row's status code as OTLP numbers it; unknown codes are 0.
    pub fn status(&self, row: u32) -> Option<u8> {
        self.chunk(row)?.status(row)
    }

    /// Where the row's parent is. A server span that shares its ID with a client span has the
    /// client span as its parent.
    pub fn parent(&self, row: u32) -> Option<ParentLocation> {
        self.chunk(row)?.parent(row)
    }

    /// Like [`BlockColumns::parent`], for adjacent rows.
    pub fn parents(
        &self,
        rows: Range<u32>,
    ) -> impl Iterator<Item = Option<ParentLocation>> + use<'a> {
        let mut chunk = self.chunks();
        rows.map(move |row| chunk(row)?.parent(row))
    }

    /// The ID of the row's parent if it is outside the block. `None` otherwise, or if an earlier
    /// release wrote the block.
    pub fn absent_parent(&self, row: u32) -> Option<[u8; 8]> {
        self.chunk(row)?.absent_parent(row)
    }

    /// Returns a function that finds a row's chunk. It caches the last one, so nearby rows are cheap.
    pub(crate) fn chunks(self) -> impl FnMut(u32) -> Option<&'a ColumnChunk> {
        let (mut rows, mut chunk) = (0..0, None);
        move |row| {
            if !rows.contains(&row) {
                let number = self.pages.page_of_row(row)?;
                let page = &self.pages.entries()[number];
                rows = page.first_row..page.first_row.saturating_add(page.rows);
                chunk = self.parts.chunk(number);
            }
            chunk
        }
    }

    /// Like [`BlockColumns::start_in_trace`], for many rows that are close to each other.
    pub(crate) fn starts_in_traces(&self) -> impl FnMut(u32) -> u64 {
        let mut chunk = self.chunks();
        move |row| chunk(row).and_then(|chunk| chunk.start_in_trace(row)).unwrap_or(0)
    }

    /// The values of a column for ascending rows.
    fn read_values<T>(
        &self,
        rows: &[u32],
        column: fn(&ColumnChunk) -> &PackedColumn,
        value: impl Fn(u64) -> T,
    ) -> Vec<T> {
        let (mut rows, mut values) = (rows, Vec::with_capacity(rows.len()));
        let mut unpacked = Vec::new();
        while let Some(first) = rows.first() {
            let number = self.pages.page_of_row(*first).unwrap_or(0);
            let page = self.pages.entries().get(number);
            let end = page.map_or(u32::MAX, |page| page.first_row.saturating_add(page.rows));
            let (page_rows, rest) = rows.split_at(count_below(rows, end).max(1));
            rows = rest;
            let Some(chunk) = self.parts.chunk(number) else {
                // Placeholders: the caller loads the missing chunk and repeats the read.
                values.extend(page_rows.iter().map(|_| value(0)));
                continue;
            };
            let column = column(chunk);
            if page_rows.len() == column.len() {
                column.for_each_block(|block| values.extend(block.iter().map(|each| value(*each))));
            } else if page_rows.len() * UNPACKED_SHARE >= column.len() {
                unpacked.clear();
                column.unpack(&mut unpacked);
                let at = |row: &u32| unpacked.get((row - chunk.first_row) as usize).copied();
                values.extend(page_rows.iter().map(|row| value(at(row).unwrap_or(0))));
            } else {
                let at = |row: &u32| column.get(row - chunk.first_row).unwrap_or(0);
                values.extend(page_rows.iter().map(|row| value(at(row))));
            }
        }
        values
    }

    /// Whether reading one narrow column for the whole block takes fewer bytes than reading all
    /// columns of the pages with these rows.
    fn prefers_narrow(&self, rows: &[u32]) -> bool {
        self.parts.has_narrow_columns && rows.len() > self.pages.entries().len() / NARROW_SIZE_RATIO
    }

    /// The steps of ascending rows, or `None` if their exact starts have to be read.
    pub(crate) fn steps(&self, rows: &[u32], grid: &StepGrid) -> Option<Vec<u32>> {
        let grid =
            StartSecondsColumn::grid_in_seconds(grid).filter(|_| self.prefers_narrow(rows))?;
        Some(match self.parts.seconds() {
            Some(seconds) => seconds.steps(rows, &grid),
            None => vec![NO_STEP; rows.len()],
        })
    }

    /// A range that includes the steps of the rows, or `None` if their exact starts have to be
    /// read.
    pub(crate) fn step_range(&self, rows: &[u32], grid: &StepGrid) -> Option<Range<u32>> {
        let grid =
            StartSecondsColumn::grid_in_seconds(grid).filter(|_| self.prefers_narrow(rows))?;
        Some(self.parts.seconds()?.step_range(&grid))
    }

    /// Durations in nanoseconds of ascending rows.
    pub(crate) fn durations(&self, rows: &[u32]) -> Vec<u64> {
        self.read_values(rows, ColumnChunk::durations, |value| value)
    }

    /// Quantized durations of ascending rows.
    pub(crate) fn quantized_durations(&self, rows: &[u32]) -> Vec<QuantizedDuration> {
        if !self.prefers_narrow(rows) {
            return self.read_values(rows, ColumnChunk::durations, QuantizedDuration::from_nanos);
        }
        #[allow(clippy::cast_possible_truncation, reason = "15 bits were stored")]
        narrow_values(self.parts.quantized_durations(), rows, |number| {
            QuantizedDuration(number as u16)
        })
    }

    /// Those of the ascending rows whose duration is in a range. Exact durations are only read if
    /// they are close to one of its ends.
    pub(crate) fn filter_by_duration(&self, rows: &[u32], range: &RangeInclusive<u64>) -> Vec<u32> {
        let [low, high] = [*range.start(), *range.end()].map(QuantizedDuration::from_nanos);
        let durations = self.quantized_durations(rows);
        if self.parts.has_missing() {
            return Vec::new();
        }
        let is_inside = |(row, quantized): &(&u32, QuantizedDuration)| {
            let exactly = || self.duration(**row).is_some_and(|nanos| range.contains(&nanos));
            (low..=high).contains(quantized) && (![low, high].contains(quantized) || exactly())
        };
        rows.iter().zip(durations).filter(is_inside).map(|(row, _)| *row).collect()
    }

    /// The rows whose span ID is `id`. `rows` must be in ascending order.
    pub(crate) fn filter_by_span_id(&self, rows: impl Iterator<Item = u32>, id: [u8; 8]) -> RowSet {
        let mut chunk = self.chunks();
        rows.filter(|row| chunk(*row).and_then(|chunk| chunk.span_id(*row)) == Some(id)).collect()
    }

    /// Ordinals of the resources of ascending rows.
    pub(crate) fn resources(&self, rows: &[u32]) -> Vec<u32> {
        if self.prefers_narrow(rows) {
            return narrow_values(self.parts.row_resources(), rows, u32::from);
        }
        self.read_values(
            rows,
            |chunk| chunk.calls(CallColumn::Resources),
            |value| u32::try_from(value).unwrap_or(u32::MAX),
        )
    }

    /// Uses the resource ordinal of each row as an index into `entries`, like [`entry_or_max`].
    pub(crate) fn map_by_resource(&self, rows: &[u32], entries: &[u32]) -> Vec<u32> {
        match self.prefers_narrow(rows).then(|| self.parts.row_resources()).flatten() {
            Some(column) => column.entries(rows, entries),
            None => self
                .resources(rows)
                .into_iter()
                .map(|resource| entry_or_max(entries, resource))
                .collect(),
        }
    }

    /// Kinds of ascending rows.
    pub(crate) fn kinds(&self, rows: &[u32]) -> Vec<u32> {
        self.read_values(
            rows,
            |chunk| chunk.calls(CallColumn::Kinds),
            |value| u32::try_from(value).unwrap_or(0),
        )
    }

    /// Status codes of ascending rows.
    pub(crate) fn statuses(&self, rows: &[u32]) -> Vec<u32> {
        self.read_values(
            rows,
            |chunk| chunk.calls(CallColumn::Statuses),
            |value| u32::try_from(value).unwrap_or(0),
        )
    }

    /// The OTLP sizes of the spans of ascending rows.
    pub(crate) fn sizes(&self, rows: &[u32]) -> Vec<u64> {
        let mut chunk = self.chunks();
        rows.iter().map(|row| chunk(*row).and_then(|chunk| chunk.size(*row)).unwrap_or(0)).collect()
    }
}

/// Reads a narrow column, or returns zeros if it is not loaded.
fn narrow_values<T: Clone>(
    column: Option<&NarrowColumn>,
    rows: &[u32],
    value: impl Fn(u32) -> T,
) -> Vec<T> {
    column.map_or_else(|| vec![value(0); rows.len()], |column| column.map_rows(rows, &value))
}
