//! Shreds the spans of a block into columns, page by page.

mod interned;

use clew_model::TraceId;
use clew_model::wire::put_varint;
use hashbrown::HashTable;

use self::interned::ShapeMapping;
use super::PageSections;
use super::assemble::PageTraceRows;
use super::interned::StoredSpan;
use super::shapes::{ColumnType, ShapeField, SpanShapes, SpanShapesBuilder};
use super::shred::{ColumnarFields, ShreddedSpan, ShreddedValue};
use super::value_dictionary::ValueDictionaryWriter;
use super::values::{PageStreams, StringColumnWriter, write_ints};
use crate::columns::{ColumnRow, ColumnsWriter, ParentLocation};
use crate::encoding::codec::{DECOMPRESSED_BYTES_MAX, to_u32};
use crate::encoding::compare::bytes_equal;
use crate::encoding::hash::table_hash;
use crate::error::BlockError;
use crate::format::footer::FormatVersion;
use crate::format::page_entry::PageEntry;
use crate::term::store::TermOrdinal;
use crate::writer::BlockOptions;

/// The maximum size of a page's spans as OTLP, unless a single span is larger.
pub(crate) const PAGE_BYTES_MAX: usize = 16 << 20;

/// A span to be written to a page.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PageSpan<'a> {
    pub(crate) stored: StoredSpan<'a>,
    /// The index of the span table that it comes from.
    pub(crate) table: u32,
    /// All zero for a root span.
    pub(crate) parent_id: [u8; 8],
    pub(crate) scope: u32,
    pub(crate) columns: ColumnRow,
}

/// What the spans of a trace have in common.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PageTrace {
    pub(crate) id: TraceId,
    /// The trace's ordinal in the trace table.
    pub(crate) ordinal: u32,
    /// The earliest start of its spans.
    pub(crate) start: u64,
    /// The row of its first span.
    pub(crate) first_row: u32,
}

/// The values of one field in the current page.
#[derive(Debug)]
enum FieldColumnBuffer {
    Empty,
    Bytes(StringColumnWriter),
    Ints(Vec<i64>),
}

/// The current page.
#[derive(Debug, Default)]
struct OpenPage {
    /// First trace, row and trace ordinal; none while the page is empty.
    first: Option<(TraceId, u32, u32)>,
    raw_length: usize,
    parts: Vec<PageTraceRows>,
    /// Each row's shape and scope.
    shapes: Vec<u32>,
    scopes: Vec<i64>,
    /// By field ordinal.
    columns: Vec<FieldColumnBuffer>,
    /// The bytes of distinct values, and where to find them.
    bytes: Vec<u8>,
    index: HashTable<(u64, u32, u32)>,
}

pub(crate) struct PagesWriter {
    compressor: zstd::bulk::Compressor<'static>,
    target: usize,
    seed: u64,
    shapes: SpanShapesBuilder,
    dictionary: ValueDictionaryWriter,
    open: OpenPage,
    fixed: ColumnsWriter,
    streams: PageStreams,
    pages: Vec<u8>,
    columns: Vec<u8>,
    entries: Vec<PageEntry>,
    /// For each term, the last page that had its value, and the value's ordinal in that page's
    /// dictionary.
    term_numbers: Vec<(u32, u32)>,
    /// For each span table.
    mappings: Vec<ShapeMapping>,
}

impl PagesWriter {
    pub(crate) fn new(options: &BlockOptions, seed: u64) -> Result<PagesWriter, BlockError> {
        Ok(PagesWriter {
            compressor: zstd::bulk::Compressor::new(options.page_level)
                .map_err(BlockError::engine("starting a compressor"))?,
            target: options.page_bytes.clamp(1, PAGE_BYTES_MAX),
            seed,
            shapes: SpanShapesBuilder::new(seed),
            dictionary: ValueDictionaryWriter::default(),
            open: OpenPage::default(),
            fixed: ColumnsWriter::new(options.span_sizes),
            streams: PageStreams::default(),
            pages: Vec::new(),
            columns: Vec::new(),
            entries: Vec::new(),
            term_numbers: Vec::new(),
            mappings: Vec::new(),
        })
    }

    /// The fields and shapes so far, to add to.
    pub(super) const fn shapes_mut(&mut self) -> &mut SpanShapesBuilder {
        &mut self.shapes
    }

    /// Whether a trace of this many bytes has room in one page.
    pub(crate) const fn has_room_for(&self, size: usize) -> bool {
        size <= self.target
    }

    /// Begins a trace, on a new page if `size` bytes do not fit, and returns its page. Add its rows
    /// with [`PagesWriter::add_row`].
    pub(super) fn open_trace(
        &mut self,
        trace: &PageTrace,
        size: usize,
        rows: usize,
    ) -> Result<u32, BlockError> {
        if self.open.first.is_some() && self.open.raw_length + size > self.target {
            self.flush()?;
        }
        self.open.first.get_or_insert((trace.id, trace.first_row, trace.ordinal));
        let rows = trace.first_row..trace.first_row + to_u32(rows);
        self.open.parts.push(PageTraceRows { id: trace.id, start: trace.start, rows });
        self.open.raw_length += size;
        Ok(to_u32(self.entries.len()))
    }

    /// Adds a row to the current trace. The values of its shape's fields are put separately.
    pub(super) fn add_row(&mut self, row: u32, shape: u32, scope: u32, columns: &ColumnRow) {
        self.open.shapes.push(shape);
        self.open.scopes.push(i64::from(scope));
        self.fixed.push(row, columns);
    }

    /// Puts a number of the current row.
    #[inline]
    pub(super) fn put_int(&mut self, field: u32, value: i64) {
        if let FieldColumnBuffer::Ints(column) = self.open.column(self.shapes.shapes(), field) {
            column.push(value);
        }
    }

    /// Puts a byte string of the current row, and returns its number in the column.
    #[inline]
    pub(super) fn put_bytes(&mut self, field: u32, value: &[u8]) -> u32 {
        self.open.column(self.shapes.shapes(), field);
        let OpenPage { columns, index, bytes, .. } = &mut self.open;
        let FieldColumnBuffer::Bytes(column) = &mut columns[field as usize] else { return 0 };
        let number = intern_value(self.seed, index, bytes, field, column, value);
        column.numbers.push(number);
        number
    }

    /// Like [`PagesWriter::put_bytes`], but caches the ordinal by `term`, which must identify the
    /// value within its field.
    #[inline]
    pub(super) fn put_term<'v>(
        &mut self,
        field: u32,
        term: TermOrdinal,
        value: impl FnOnce() -> &'v [u8],
    ) {
        let page = to_u32(self.entries.len());
        let at = term as usize;
        if self.term_numbers.len() <= at {
            self.term_numbers.resize(at + at / 4 + 1, (u32::MAX, 0));
        }
        let (cached_page, number) = self.term_numbers[at];
        if cached_page == page
            && let FieldColumnBuffer::Bytes(column) = self.open.column(self.shapes.shapes(), field)
        {
            column.numbers.push(number);
            return;
        }
        let number = self.put_bytes(field, value());
        self.term_numbers[at] = (page, number);
    }

    /// Appends a trace; returns its first page. A trace larger than a page has pages of its own.
    pub(crate) fn add(
        &mut self,
        trace: &PageTrace,
        spans: &[PageSpan<'_>],
    ) -> Result<u32, BlockError> {
        let size = otlp_length(spans);
        if self.has_room_for(size) {
            return self.append_spans(trace, spans, size);
        }
        self.flush()?;
        let page = to_u32(self.entries.len());
        let (mut row, mut rest) = (trace.first_row, spans);
        while !rest.is_empty() {
            let mut part_size = 0;
            let fitting = rest.iter().take_while(|span| {
                part_size += span.stored.length();
                part_size <= self.target
            });
            let (part, others) = rest.split_at(fitting.count().max(1));
            self.append_spans(&PageTrace { first_row: row, ..*trace }, part, otlp_length(part))?;
            self.flush()?;
            row += to_u32(part.len());
            rest = others;
        }
        Ok(page)
    }

    /// Adds spans of one trace, which have `size` bytes, to one page, and returns that.
    fn append_spans(
        &mut self,
        trace: &PageTrace,
        spans: &[PageSpan<'_>],
        size: usize,
    ) -> Result<u32, BlockError> {
        let page = self.open_trace(trace, size, spans.len())?;
        let mut shredded = ShreddedSpan::default();
        for (row, span) in (trace.first_row..).zip(spans) {
            let columns = &span.columns;
            let parent = match columns.parent {
                ParentLocation::Row(parent) => parent.checked_sub(trace.first_row),
                ParentLocation::Root | ParentLocation::Elsewhere => None,
            };
            let parent = parent.and_then(|at| spans.get(at as usize));
            let start = trace.start.saturating_add(columns.start_in_trace);
            let columnar = ColumnarFields {
                trace_id: trace.id.0,
                span_id: columns.span_id,
                parent: parent.map(|parent| parent.columns.span_id),
                start,
                end: start.saturating_add(columns.duration),
                kind: columns.kind,
                status: columns.status,
            };
            let shape = match &span.stored {
                StoredSpan::Encoded(bytes) => self.put_encoded(&mut shredded, bytes, &columnar)?,
                StoredSpan::Interned(interned) => self.put_interned(interned, span, &columnar)?,
            };
            self.add_row(row, shape, span.scope, columns);
        }
        Ok(page)
    }

    /// Shreds a span, puts its values, and returns its shape.
    fn put_encoded<'a>(
        &mut self,
        shredded: &mut ShreddedSpan<'a>,
        span: &'a [u8],
        columnar: &ColumnarFields,
    ) -> Result<u32, BlockError> {
        let shape = shredded.shred(&mut self.shapes, span, columnar)?;
        let shape = shape.ok_or(BlockError::Limit { what: "shapes in a block", limit: 0 })?;
        for (field, item) in shredded.steps.iter().zip(&shredded.items) {
            match *item {
                ShreddedValue::Empty => {}
                ShreddedValue::Int(value) => self.put_int(*field, value),
                ShreddedValue::Bytes(value) => {
                    self.put_bytes(*field, value);
                }
            }
        }
        Ok(shape)
    }

    fn flush(&mut self) -> Result<(), BlockError> {
        let Some((first_trace, first_row, first_ordinal)) = self.open.first.take() else {
            return Ok(());
        };
        if self.open.raw_length > DECOMPRESSED_BYTES_MAX {
            let limit = DECOMPRESSED_BYTES_MAX as u64;
            return Err(BlockError::Limit { what: "bytes in a span", limit });
        }
        // Many blocks have a single page, and should not pay for counting its values.
        let dictionary = (!self.entries.is_empty()).then_some(&mut self.dictionary);
        self.open.write(self.shapes.shapes(), dictionary, &mut self.streams);
        let start = self.pages.len();
        self.put_streams()?;
        let columns_start = self.columns.len();
        self.fixed.finish(&mut self.columns)?;
        self.entries.push(PageEntry {
            first_trace,
            first_row,
            rows: to_u32(self.open.shapes.len()),
            first_ordinal,
            bytes: start as u64..self.pages.len() as u64,
            columns: columns_start as u64..self.columns.len() as u64,
            raw_length: to_u32(self.open.raw_length),
            version: FormatVersion::V3,
            crc32c: crc32c::crc32c(&self.pages[start..]),
            columns_crc32c: crc32c::crc32c(&self.columns[columns_start..]),
        });
        self.open.clear();
        Ok(())
    }

    /// The lengths of the three streams, then the streams, the first two compressed.
    fn put_streams(&mut self) -> Result<(), BlockError> {
        let failed = BlockError::engine("compression");
        let codes = self.compressor.compress(&self.streams.codes).map_err(&failed)?;
        let text = self.compressor.compress(&self.streams.text).map_err(failed)?;
        let out = &mut self.pages;
        put_varint(out, self.streams.codes.len() as u64);
        put_varint(out, codes.len() as u64);
        put_varint(out, self.streams.text.len() as u64);
        put_varint(out, text.len() as u64);
        out.extend_from_slice(&codes);
        out.extend_from_slice(&text);
        out.extend_from_slice(&self.streams.plain);
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<PageSections, BlockError> {
        self.flush()?;
        Ok(PageSections {
            directory: super::put_directory(&self.entries),
            shapes: self.shapes.shapes().to_bytes(),
            values: self.dictionary.finish(),
            pages: self.pages,
            columns: self.columns,
            entries: self.entries,
        })
    }
}

impl OpenPage {
    /// The column of a field.
    #[inline]
    fn column(&mut self, shapes: &SpanShapes, field: u32) -> &mut FieldColumnBuffer {
        while self.columns.len() <= field as usize {
            let field = shapes.fields().get(self.columns.len());
            let content = |field: &ShapeField| field.encoding.column_type();
            self.columns.push(match field.map_or(ColumnType::Empty, content) {
                ColumnType::Empty => FieldColumnBuffer::Empty,
                ColumnType::Bytes => FieldColumnBuffer::Bytes(StringColumnWriter::default()),
                ColumnType::Ints => FieldColumnBuffer::Ints(Vec::new()),
            });
        }
        &mut self.columns[field as usize]
    }

    /// Writes the page into the streams.
    fn write(
        &self,
        shapes: &SpanShapes,
        mut dictionary: Option<&mut ValueDictionaryWriter>,
        out: &mut PageStreams,
    ) {
        out.clear();
        let base = self.parts.iter().map(|part| part.start).min().unwrap_or(0);
        out.codes.extend_from_slice(&base.to_le_bytes());
        put_varint(&mut out.codes, self.parts.len() as u64);
        for part in &self.parts {
            out.plain.extend_from_slice(&part.id.0);
            put_varint(&mut out.codes, part.start - base);
            put_varint(&mut out.codes, part.rows.len() as u64);
        }
        let rows: Vec<i64> = self.shapes.iter().map(|shape| i64::from(*shape)).collect();
        write_ints(&rows, out);
        write_ints(&self.scopes, out);
        debug_assert!(self.columns.len() <= shapes.fields().len(), "a field without definition");
        for (field, column) in (0..).zip(&self.columns) {
            match column {
                FieldColumnBuffer::Bytes(column) if !column.numbers.is_empty() => {
                    column.write(
                        &self.bytes,
                        |value| dictionary.as_mut()?.record(field, value),
                        out,
                    );
                }
                FieldColumnBuffer::Ints(values) => write_ints(values, out),
                FieldColumnBuffer::Empty | FieldColumnBuffer::Bytes(_) => {}
            }
        }
    }

    fn clear(&mut self) {
        self.raw_length = 0;
        self.parts.clear();
        self.shapes.clear();
        self.scopes.clear();
        self.bytes.clear();
        self.index.clear();
        for column in &mut self.columns {
            match column {
                FieldColumnBuffer::Empty => {}
                FieldColumnBuffer::Bytes(column) => column.clear(),
                FieldColumnBuffer::Ints(values) => values.clear(),
            }
        }
    }
}

fn otlp_length(spans: &[PageSpan<'_>]) -> usize {
    spans.iter().map(|span| span.stored.length()).sum()
}

/// Interns a value in its column's dictionary, and returns its ordinal.
#[inline]
fn intern_value(
    seed: u64,
    index: &mut HashTable<(u64, u32, u32)>,
    bytes: &mut Vec<u8>,
    field: u32,
    column: &mut StringColumnWriter,
    value: &[u8],
) -> u32 {
    let is_value = |number: u32| bytes_equal(column.value(bytes, number), value);
    // Consecutive values are often equal.
    if let Some(&last) = column.numbers.last()
        && is_value(last)
    {
        return last;
    }
    let hash = table_hash(seed ^ u64::from(field), value);
    let existing = index.find(hash, |(stored_hash, stored_field, number)| {
        *stored_hash == hash && *stored_field == field && is_value(*number)
    });
    if let Some((_, _, number)) = existing {
        return *number;
    }
    let number = to_u32(column.distinct.len());
    column.distinct.push((to_u32(bytes.len()), to_u32(value.len())));
    bytes.extend_from_slice(value);
    index.insert_unique(hash, (hash, field, number), |(hash, _, _)| *hash);
    number
}
