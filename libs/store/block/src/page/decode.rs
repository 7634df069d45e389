//! A decoded page. Its spans are assembled on demand.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_model::TraceId;
use clew_model::otlp::view::messages;
use clew_model::otlp::{AnyValueView, KeyValueView};
use clew_model::trace::{SpanRecord, Trace};

use super::assemble::{AttributeSelection, assemble_span};
use super::fields::{FieldSelection, PageFields, PageTraceRows, missing_value_error};
use super::row_values::RowValues;
use super::shapes::{FieldEncoding, SpanShapes};
use super::shred::ColumnarFields;
use super::{BlockRecords, PAGE};
use crate::columns::{ColumnChunk, ParentLocation};
use crate::encoding::codec::to_u32;
use crate::error::BlockError;
use crate::format::footer::FormatVersion;
use crate::format::page_entry::PageEntry;
use crate::index::{IndexPartContent, OpenIndexPart};
use crate::rowset::row_set::RowSet;

/// Attributes of an OTLP `Span`.
const SPAN_ATTRIBUTES: u32 = 9;

/// The spans of a trace get at most so much room before they are assembled.
const RESERVED_BYTES_MAX: u64 = 1 << 20;

/// A decoded page.
#[derive(Debug, Clone)]
pub struct SpanPage {
    pub(super) first_row: u32,
    pub(super) fields: PageFields,
    pub(super) chunk: ColumnChunk,
    /// The field with the times of events, if these are stored as [distances](super::event_times).
    event_times: Option<u32>,
}

/// A position in a page, for sequential reads.
#[derive(Debug, Clone, Default)]
pub(crate) struct PageCursor {
    /// The first row of the page.
    page: Option<u32>,
    /// The number of rows of the page before the cursor.
    pub(super) row_offset: usize,
    /// The next open value of each field.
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
        let has_distances = entry.version >= FormatVersion::V4;
        Ok(SpanPage {
            first_row: entry.first_row,
            fields: PageFields::read(packed, entry, records, FieldSelection::All)?,
            chunk: ColumnChunk::parse(columns, entry)?,
            event_times: records.shapes.event_time_field().filter(|_| has_distances),
        })
    }

    /// The columns of the page as a part of the index, which then need not be read again.
    pub fn columns_part(&self) -> OpenIndexPart {
        OpenIndexPart(IndexPartContent::Columns(Arc::new(self.chunk.clone())))
    }

    /// Moves a cursor to a page-relative row. Seeking forward is cheap.
    pub(super) fn seek(&self, cursor: &mut PageCursor, row_offset: usize, shapes: &SpanShapes) {
        if cursor.page != Some(self.first_row) || cursor.row_offset > row_offset {
            cursor.page = Some(self.first_row);
            cursor.row_offset = 0;
            cursor.next.clear();
            cursor.next.resize(shapes.fields().len(), 0);
        }
        self.fields.rows.count_open(cursor.row_offset..row_offset, shapes, &mut cursor.next);
        cursor.row_offset = row_offset;
    }

    /// The values of the row at the cursor. Reading all of them moves the cursor to the next row.
    pub(super) fn row_values<'a>(
        &'a self,
        cursor: &'a mut PageCursor,
    ) -> Result<RowValues<'a>, BlockError> {
        let row = self.fields.rows.all().get(cursor.row_offset);
        let duration = self.chunk.durations().get(to_u32(cursor.row_offset));
        let (row, duration) = row.zip(duration).ok_or_else(missing_value_error)?;
        cursor.row_offset += 1;
        Ok(RowValues::new(&self.fields, row, &mut cursor.next, self.event_times, duration))
    }

    /// The trace at this index in the page.
    pub(super) fn part(&self, number: usize) -> Option<&PageTraceRows> {
        self.fields.traces.get(number)
    }

    /// The number of rows in this page of the trace at this index.
    pub(crate) fn part_len(&self, number: usize) -> usize {
        self.fields.traces.get(number).map_or(0, |part| part.rows.len())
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
        let Some(part) = self.part(number) else { return Ok(Vec::new()) };
        self.assemble_spans(part, cursor, records, AttributeSelection::All)
    }

    /// The traces of the page with their rows in it. A trace larger than a page continues in the
    /// next one.
    pub fn traces(&self) -> impl ExactSizeIterator<Item = (TraceId, Range<u32>)> + '_ {
        self.fields.traces.iter().map(|trace| (trace.id, trace.rows.clone()))
    }

    /// The position of a trace among those of the page.
    pub fn trace_position(&self, id: &TraceId) -> Option<usize> {
        let at = self.fields.traces.partition_point(|trace| trace.id < *id);
        self.fields.traces.get(at).is_some_and(|trace| trace.id == *id).then_some(at)
    }

    /// The rows of the page.
    pub fn rows(&self) -> Range<u32> {
        self.first_row..self.first_row + to_u32(self.fields.rows.all().len())
    }

    /// The ascending rows whose span attribute `name` equals the string `value`.
    pub fn rows_with_text(&self, name: &str, value: &str, records: &BlockRecords) -> Vec<u32> {
        let mut rows = Vec::new();
        self.visit_attribute(name, records, |row, text| {
            if text == value.as_bytes() {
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
        self.visit_attribute(name, records, |row, text| {
            if within.contains(row)
                && let Ok(text) = str::from_utf8(text)
            {
                visit(text);
            }
        });
    }

    /// Calls `visit` with every text under the attribute `name`, and its row. That includes those in raw
    /// bytes: they were encoded in an unusual way, or the block has reached its limit of fields or shapes.
    fn visit_attribute(
        &self,
        name: &str,
        records: &BlockRecords,
        mut visit: impl FnMut(u32, &[u8]),
    ) {
        self.visit_strings(FieldEncoding::Text, name, records, &mut visit);
        self.visit_strings(FieldEncoding::Raw, "", records, |row, raw| {
            // The raw value is one tagged field of the span, or the whole span.
            for pair in messages(raw, SPAN_ATTRIBUTES).map_while(Result::ok) {
                if let Ok(KeyValueView { key, value: AnyValueView::String(text) }) =
                    KeyValueView::parse(pair)
                    && key == name
                {
                    visit(row, text.as_bytes());
                }
            }
        });
    }

    fn visit_strings(
        &self,
        encoding: FieldEncoding,
        name: &str,
        records: &BlockRecords,
        mut visit: impl FnMut(u32, &[u8]),
    ) {
        let Some(field) = records.shapes.attribute(encoding, false, name.as_bytes()) else {
            return;
        };
        let mut strings = self.fields.strings(field);
        self.fields.visit_values(field, &records.shapes, |offset, location| {
            if let Some(bytes) = strings.get(location) {
                visit(self.first_row + offset, bytes);
            }
        });
    }

    /// The spans at these rows. If the rows are in ascending order, this passes over the page once.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when a row is not in the page, or refers to something that is not there.
    pub fn spans(
        &self,
        rows: impl IntoIterator<Item = u32>,
        records: &BlockRecords,
    ) -> Result<Vec<SpanRecord>, BlockError> {
        let (traces, mut cursor) = (&self.fields.traces, PageCursor::default());
        let mut spans = Vec::new();
        for row in rows {
            let trace = traces.get(traces.partition_point(|trace| trace.rows.end <= row));
            let trace = trace.filter(|trace| trace.rows.contains(&row));
            let part =
                PageTraceRows { rows: row..row + 1, ..*trace.ok_or_else(missing_value_error)? };
            spans.extend(self.assemble_spans(
                &part,
                &mut cursor,
                records,
                AttributeSelection::All,
            )?);
        }
        Ok(spans)
    }

    /// The spans of a trace in this page, in the order of their rows; none if it is not here. They
    /// share one buffer of their own.
    ///
    /// # Errors
    /// As [`SpanPage::spans`].
    pub fn trace(&self, id: &TraceId, records: &BlockRecords) -> Result<Trace, BlockError> {
        self.project_trace(id, records, AttributeSelection::All)
    }

    /// Like [`SpanPage::trace`], with only some attributes.
    ///
    /// # Errors
    /// As [`SpanPage::spans`].
    pub fn project_trace(
        &self,
        id: &TraceId,
        records: &BlockRecords,
        attributes: AttributeSelection<'_>,
    ) -> Result<Trace, BlockError> {
        let (mut spans, mut cursor) = (Vec::new(), PageCursor::default());
        let from = self.fields.traces.partition_point(|trace| trace.id < *id);
        for part in self.fields.traces[from..].iter().take_while(|trace| trace.id == *id) {
            spans.append(&mut self.assemble_spans(part, &mut cursor, records, attributes)?);
        }
        Ok(Trace { id: *id, spans })
    }

    /// All traces of the page, ascending, each with its spans in this page. Cheaper than fetching
    /// them one by one.
    ///
    /// # Errors
    /// As [`SpanPage::spans`].
    pub fn all_traces(&self, records: &BlockRecords) -> Result<Vec<Trace>, BlockError> {
        let mut cursor = PageCursor::default();
        let trace = |part: &PageTraceRows| {
            let spans = self.assemble_spans(part, &mut cursor, records, AttributeSelection::All)?;
            Ok(Trace { id: part.id, spans })
        };
        self.fields.traces.iter().map(trace).collect()
    }

    /// Assembles the spans of a trace, and moves the cursor past them.
    fn assemble_spans(
        &self,
        part: &PageTraceRows,
        cursor: &mut PageCursor,
        records: &BlockRecords,
        attributes: AttributeSelection<'_>,
    ) -> Result<Vec<SpanRecord>, BlockError> {
        records.require_resources()?;
        self.seek(cursor, self.part_rows(part).start, &records.shapes);
        let mut bytes = Vec::new();
        if matches!(attributes, AttributeSelection::All) {
            let sizes = part.rows.clone().filter_map(|row| self.chunk.size(row));
            let size = sizes.fold(0, u64::saturating_add).min(RESERVED_BYTES_MAX);
            bytes.reserve_exact(usize::try_from(size).unwrap_or_default());
        }
        let mut ends = Vec::with_capacity(part.rows.len());
        for _ in part.rows.clone() {
            self.append_span(&mut bytes, part, cursor, &records.shapes, attributes)?;
            ends.push(bytes.len());
        }
        let bytes = Bytes::from(bytes);
        let mut start = 0;
        let mut spans = Vec::with_capacity(ends.len());
        for (row, end) in part.rows.clone().zip(ends) {
            let missing = || BlockError::corrupt(PAGE, "a span has no resource or scope");
            let resource = self.chunk.resource(row).ok_or_else(missing)?;
            let scope = self.fields.rows.all()[(row - self.first_row) as usize].scope as usize;
            spans.push(SpanRecord {
                resource: Arc::clone(records.resources.get(resource as usize).ok_or_else(missing)?),
                scope: Arc::clone(records.scopes.get(scope).ok_or_else(missing)?),
                bytes: bytes.slice(start..end),
            });
            start = end;
        }
        Ok(spans)
    }

    /// Appends the span at the cursor, which belongs to `trace`, and moves the cursor past it.
    pub(super) fn append_span(
        &self,
        out: &mut Vec<u8>,
        trace: &PageTraceRows,
        cursor: &mut PageCursor,
        shapes: &SpanShapes,
        attributes: AttributeSelection<'_>,
    ) -> Result<(), BlockError> {
        let columnar = self.columnar_fields(trace, self.first_row + to_u32(cursor.row_offset));
        let columnar = columnar.ok_or_else(missing_value_error)?;
        let mut values = self.row_values(cursor)?;
        let steps = shapes.shape(values.row.shape).unwrap_or_default();
        assemble_span(out, steps, shapes.fields(), attributes, &columnar, &mut values)
    }

    fn columnar_fields(&self, trace: &PageTraceRows, row: u32) -> Option<ColumnarFields> {
        let chunk = &self.chunk;
        let start = trace.start.saturating_add(chunk.start_in_trace(row)?);
        Some(ColumnarFields {
            trace_id: trace.id.0,
            span_id: chunk.span_id(row)?,
            parent: match chunk.parent(row) {
                Some(ParentLocation::Row(parent)) => chunk.span_id(parent),
                _ => None,
            },
            start,
            end: start.saturating_add(chunk.duration(row)?),
            kind: chunk.kind(row)?,
            status: chunk.status(row)?,
        })
    }

    /// The approximate memory use in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.fields.memory_bytes() + self.chunk.memory_bytes()
    }
}
