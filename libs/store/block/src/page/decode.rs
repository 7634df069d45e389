//! A decoded page. Its spans are assembled on demand.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_model::TraceId;
use clew_model::otlp::view::messages;
use clew_model::otlp::{AnyValueView, KeyValueView};
use clew_model::trace::{SpanRecord, Trace};

use super::assemble::{AttributeSelection, PageTraceRows, missing_value_error};
use super::event_times::EventClock;
use super::fields::{FieldSelection, PageFields};
use super::read_values::{FieldValues, IntColumnReader, StringColumnReader};
use super::row_shapes::RowShapes;
use super::shapes::{FieldEncoding, SpanShapes};
use super::{BlockRecords, PAGE};
use crate::columns::ColumnChunk;
use crate::encoding::codec::to_u32;
use crate::error::BlockError;
use crate::format::footer::FormatVersion;
use crate::format::page_entry::PageEntry;
use crate::index::{IndexPartContent, OpenIndexPart};
use crate::rowset::row_set::RowSet;

/// Attributes of an OTLP `Span`.
const SPAN_ATTRIBUTES: u32 = 9;

/// A decoded page.
#[derive(Debug, Clone)]
pub struct SpanPage {
    pub(super) first_row: u32,
    traces: Vec<PageTraceRows>,
    shapes: RowShapes,
    pub(super) scopes: IntColumnReader,
    pub(super) columns: Vec<FieldValues>,
    pub(super) chunk: ColumnChunk,
    memory_bytes: usize,
}

/// A position in a page, for sequential reads.
#[derive(Debug, Clone, Default)]
pub(crate) struct PageCursor {
    /// The first row of the page.
    page: Option<u32>,
    /// The number of rows of the page before the cursor.
    pub(super) row_offset: usize,
    /// The next value of each field.
    pub(super) next: Vec<usize>,
}

impl SpanPage {
    /// Verifies and decodes the bytes of a page and of its columns.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when they are not what the directory describes.
    pub fn decode(
        packed: &[u8],
        columns: &Bytes,
        entry: &PageEntry,
        records: &BlockRecords,
    ) -> Result<SpanPage, BlockError> {
        let PageFields { traces, shapes, scopes, columns: mut fields, stream_bytes } =
            PageFields::read(packed, entry, records, FieldSelection::All)?;
        let chunk = ColumnChunk::parse(columns, entry)?;
        if entry.version >= FormatVersion::V4
            && let Some(field) = records.shapes.event_time_field()
            && let FieldValues::Ints(stored) = &mut fields[field as usize]
        {
            let (mut clock, mut times) = (EventClock::default(), Vec::new());
            shapes.visit_positions(field, &records.shapes, |row, position| {
                let both = chunk.durations().get(row).zip(stored.get(position as usize));
                times.extend(both.map(|(duration, stored)| clock.decode(row, duration, stored)));
            });
            *stored = IntColumnReader::All(times);
        }
        let column_bytes = |values: &FieldValues| match values {
            FieldValues::Empty => 0,
            FieldValues::Bytes(strings) => strings.memory_bytes(),
            FieldValues::Ints(values) => values.memory_bytes(),
        };
        let field_bytes: usize = fields.iter().map(column_bytes).sum();
        Ok(SpanPage {
            first_row: entry.first_row,
            traces,
            shapes,
            scopes,
            columns: fields,
            memory_bytes: stream_bytes + field_bytes + chunk.memory_bytes(),
            chunk,
        })
    }

    /// The columns of the page as a part of the index, which then need not be read again.
    pub fn columns_part(&self) -> OpenIndexPart {
        OpenIndexPart(IndexPartContent::Columns(Arc::new(self.chunk.clone())))
    }

    #[inline]
    pub(super) fn strings(&self, field: u32) -> Result<&StringColumnReader, BlockError> {
        match self.columns.get(field as usize) {
            Some(FieldValues::Bytes(strings)) => Ok(strings),
            _ => Err(missing_value_error()),
        }
    }

    #[inline]
    pub(super) fn ints(&self, field: u32) -> Result<&IntColumnReader, BlockError> {
        match self.columns.get(field as usize) {
            Some(FieldValues::Ints(ints)) => Ok(ints),
            _ => Err(missing_value_error()),
        }
    }

    /// The position of each field's first value from a row of the page on.
    fn cursors_at(&self, row: u32, shapes: &SpanShapes) -> Vec<usize> {
        self.shapes.values_before((row - self.first_row) as usize, shapes)
    }

    /// Moves a cursor to a page-relative row. Seeking forward is cheap.
    pub(super) fn seek(&self, cursor: &mut PageCursor, row_offset: usize, shapes: &SpanShapes) {
        if cursor.page != Some(self.first_row) || cursor.row_offset > row_offset {
            cursor.page = Some(self.first_row);
            cursor.row_offset = 0;
            cursor.next.clear();
            cursor.next.resize(shapes.fields().len(), 0);
        }
        for at in cursor.row_offset..row_offset {
            let shape = self.shapes.get(at).and_then(|shape| shapes.shape(shape));
            for field in shape.unwrap_or_default() {
                cursor.next[*field as usize] += 1;
            }
        }
        cursor.row_offset = row_offset;
    }

    /// The shape ordinal of a page-relative row.
    #[inline]
    pub(super) fn shape_at(&self, at: usize) -> Option<u32> {
        self.shapes.get(at)
    }

    /// The trace at this index in the page.
    pub(super) fn part(&self, number: usize) -> Option<&PageTraceRows> {
        self.traces.get(number)
    }

    /// The number of rows in this page of the trace at this index.
    pub(crate) fn part_len(&self, number: usize) -> usize {
        self.traces.get(number).map_or(0, |part| part.rows.len())
    }

    /// The rows of a part, counted from the page's first.
    pub(super) fn part_rows(&self, part: &PageTraceRows) -> Range<usize> {
        let at = |row: u32| (row - self.first_row) as usize;
        at(part.rows.start)..at(part.rows.end)
    }

    /// The spans of the trace at this index in the page, or none if it is out of range. Fastest in
    /// ascending order with the same cursor.
    pub(crate) fn trace_part(
        &self,
        number: usize,
        cursor: &mut PageCursor,
        records: &BlockRecords,
    ) -> Result<Vec<SpanRecord>, BlockError> {
        let Some(part) = self.traces.get(number) else { return Ok(Vec::new()) };
        let rows = self.part_rows(part);
        self.seek(cursor, rows.start, &records.shapes);
        cursor.row_offset = rows.end;
        self.assemble_spans(part, &mut cursor.next, records, AttributeSelection::All)
    }

    /// The traces of the page with their rows in it. A trace larger than a page continues in the
    /// next one.
    pub fn traces(&self) -> impl ExactSizeIterator<Item = (TraceId, Range<u32>)> + '_ {
        self.traces.iter().map(|trace| (trace.id, trace.rows.clone()))
    }

    /// The position of a trace among those of the page.
    pub fn trace_position(&self, id: &TraceId) -> Option<usize> {
        let at = self.traces.partition_point(|trace| trace.id < *id);
        self.traces.get(at).is_some_and(|trace| trace.id == *id).then_some(at)
    }

    /// The rows of the page.
    pub fn rows(&self) -> Range<u32> {
        self.first_row..self.first_row + to_u32(self.shapes.len())
    }

    /// The ascending rows whose span attribute `name` equals the string `value`.
    pub fn rows_with_text(&self, name: &str, value: &str, records: &BlockRecords) -> Vec<u32> {
        let mut rows = Vec::new();
        if let Some((field, strings)) = self.string_column(FieldEncoding::Text, name, records) {
            let positions = strings.positions(value.as_bytes());
            let mut next = positions.iter().peekable();
            if !positions.is_empty() {
                self.visit_positions(field, records, |row, position| {
                    if next.next_if(|at| **at == position).is_some() {
                        rows.push(row);
                    }
                });
            }
        }
        self.visit_raw_texts(name, records, |row, text| {
            if text == value {
                rows.push(row);
            }
        });
        rows.sort_unstable();
        rows.dedup();
        rows
    }

    /// Calls `visit` with every text under the attribute `name` of the rows in `within`.
    pub fn visit_texts(
        &self,
        name: &str,
        within: &RowSet,
        records: &BlockRecords,
        mut visit: impl FnMut(&str),
    ) {
        if let Some((field, strings)) = self.string_column(FieldEncoding::Text, name, records) {
            let mut text = Vec::new();
            self.visit_positions(field, records, |row, position| {
                text.clear();
                if within.contains(row)
                    && strings.append(position as usize, &mut text)
                    && let Ok(text) = std::str::from_utf8(&text)
                {
                    visit(text);
                }
            });
        }
        self.visit_raw_texts(name, records, |row, text| {
            if within.contains(row) {
                visit(text);
            }
        });
    }

    /// Calls `visit` with every text under the attribute `name` that is kept as raw bytes: it was
    /// encoded in an unusual way, or the block has reached its limit of fields or shapes.
    fn visit_raw_texts(
        &self,
        name: &str,
        records: &BlockRecords,
        mut visit: impl FnMut(u32, &str),
    ) {
        let Some((field, strings)) = self.string_column(FieldEncoding::Raw, "", records) else {
            return;
        };
        let mut raw = Vec::new();
        self.visit_positions(field, records, |row, position| {
            raw.clear();
            if !strings.append(position as usize, &mut raw) {
                return;
            }
            // The raw value is one tagged field of the span, or the whole span.
            for pair in messages(&raw, SPAN_ATTRIBUTES).map_while(Result::ok) {
                if let Ok(KeyValueView { key, value: AnyValueView::String(text) }) =
                    KeyValueView::parse(pair)
                    && key == name
                {
                    visit(row, text);
                }
            }
        });
    }

    fn string_column(
        &self,
        encoding: FieldEncoding,
        name: &str,
        records: &BlockRecords,
    ) -> Option<(u32, &StringColumnReader)> {
        let field = records.shapes.attribute(encoding, false, name.as_bytes())?;
        Some((field, self.strings(field).ok()?))
    }

    /// Calls `visit` with each row that has the field and the position of its value, as often as
    /// the row has it.
    fn visit_positions(&self, field: u32, records: &BlockRecords, mut visit: impl FnMut(u32, u32)) {
        let first = self.first_row;
        self.shapes.visit_positions(field, &records.shapes, |at, value| visit(first + at, value));
    }

    /// The span at a row of the page.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when it refers to a resource or scope that is not there.
    pub fn span(&self, row: u32, records: &BlockRecords) -> Result<Option<SpanRecord>, BlockError> {
        if !self.rows().contains(&row) {
            return Ok(None);
        }
        self.assemble_row(row, &mut self.cursors_at(row, &records.shapes), records).map(Some)
    }

    /// The spans at these rows. If the rows are in ascending order, this passes over the page once.
    ///
    /// # Errors
    /// As [`SpanPage::span`], and if a row is not in the page.
    pub fn spans(
        &self,
        rows: impl Iterator<Item = u32>,
        records: &BlockRecords,
    ) -> Result<Vec<SpanRecord>, BlockError> {
        let mut cursor = PageCursor::default();
        let assemble = |row: u32| {
            let offset = self.rows().contains(&row).then(|| (row - self.first_row) as usize);
            self.seek(&mut cursor, offset.ok_or_else(missing_value_error)?, &records.shapes);
            cursor.row_offset += 1;
            self.assemble_row(row, &mut cursor.next, records)
        };
        rows.map(assemble).collect()
    }

    /// Assembles the span whose values begin at `cursors`, and advances these.
    fn assemble_row(
        &self,
        row: u32,
        cursors: &mut [usize],
        records: &BlockRecords,
    ) -> Result<SpanRecord, BlockError> {
        let trace = self.traces.get(self.traces.partition_point(|trace| trace.rows.end <= row));
        let trace = trace.ok_or_else(missing_value_error)?;
        let part = PageTraceRows { rows: row..row + 1, ..trace.clone() };
        let span = self.assemble_spans(&part, cursors, records, AttributeSelection::All)?.pop();
        span.ok_or_else(missing_value_error)
    }

    /// The spans of a trace in this page, in the order of their rows; none if it is not here. They
    /// share one buffer of their own.
    ///
    /// # Errors
    /// As [`SpanPage::span`].
    pub fn trace(&self, id: &TraceId, records: &BlockRecords) -> Result<Trace, BlockError> {
        self.project_trace(id, records, AttributeSelection::All)
    }

    /// Like [`SpanPage::trace`], with only some attributes.
    ///
    /// # Errors
    /// As [`SpanPage::span`].
    pub fn project_trace(
        &self,
        id: &TraceId,
        records: &BlockRecords,
        attributes: AttributeSelection<'_>,
    ) -> Result<Trace, BlockError> {
        let mut spans = Vec::new();
        let from = self.traces.partition_point(|trace| trace.id < *id);
        for part in self.traces[from..].iter().take_while(|trace| trace.id == *id) {
            let cursors = &mut self.cursors_at(part.rows.start, &records.shapes);
            spans.append(&mut self.assemble_spans(part, cursors, records, attributes)?);
        }
        Ok(Trace { id: *id, spans })
    }

    /// All traces of the page, ascending, each with its spans in this page. Cheaper than fetching
    /// them one by one.
    ///
    /// # Errors
    /// As [`SpanPage::span`].
    pub fn all_traces(&self, records: &BlockRecords) -> Result<Vec<Trace>, BlockError> {
        let cursors = &mut self.cursors_at(self.first_row, &records.shapes);
        let mut traces: Vec<Trace> = Vec::with_capacity(self.traces.len());
        for part in &self.traces {
            let spans = self.assemble_spans(part, cursors, records, AttributeSelection::All)?;
            traces.push(Trace { id: part.id, spans });
        }
        Ok(traces)
    }

    /// Assembles the spans of a trace whose values begin at `cursors`, and advances these.
    fn assemble_spans(
        &self,
        part: &PageTraceRows,
        cursors: &mut [usize],
        records: &BlockRecords,
        attributes: AttributeSelection<'_>,
    ) -> Result<Vec<SpanRecord>, BlockError> {
        records.require_resources()?;
        let mut bytes = Vec::new();
        let mut ends = Vec::with_capacity(part.rows.len());
        for row in part.rows.clone() {
            self.append_span(&mut bytes, part, row, cursors, &records.shapes, attributes)?;
            ends.push(bytes.len());
        }
        let bytes = Bytes::from(bytes);
        let mut start = 0;
        let mut spans = Vec::with_capacity(ends.len());
        for (row, end) in part.rows.clone().zip(ends) {
            let missing = || BlockError::corrupt(PAGE, "a span has no resource or scope");
            let resource = self.chunk.resource(row).ok_or_else(missing)?;
            let scope = self.scopes.get((row - self.first_row) as usize);
            let scope = scope.and_then(|scope| usize::try_from(scope).ok()).ok_or_else(missing)?;
            spans.push(SpanRecord {
                resource: Arc::clone(records.resources.get(resource as usize).ok_or_else(missing)?),
                scope: Arc::clone(records.scopes.get(scope).ok_or_else(missing)?),
                bytes: bytes.slice(start..end),
            });
            start = end;
        }
        Ok(spans)
    }

    /// The approximate memory use in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes + self.shapes.len() * 10 + self.traces.len() * 40
    }
}
