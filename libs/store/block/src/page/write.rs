//! Shreds the spans of a block into columns, page by page.

mod constant_fields;
mod interned;
mod open_page;
mod packed;
mod slots;
mod term_numbers;
mod typed;
mod v3;

use clew_model::TraceId;

use self::interned::ShapeMapping;
use self::open_page::{FieldColumnBuffer, OpenPage, PageRow};
use self::packed::PackedPages;
use self::term_numbers::TermNumbers;
use self::typed::TypedEncoder;
use self::v3::V3Encoder;
use super::PageSections;
use super::fields::PageTraceRows;
use super::interned::StoredSpan;
use super::shapes::SpanShapesBuilder;
use super::shred::{ColumnarFields, ShreddedSpan, ShreddedValue};
use super::value_dictionary::ValueDictionaryWriter;
use crate::columns::{ColumnRow, ColumnsWriter, ParentLocation};
use crate::encoding::codec::{DECOMPRESSED_BYTES_MAX, to_u32};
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

/// Encodes full pages.
enum PageEncoder {
    V3(V3Encoder),
    V4(Box<TypedEncoder>),
}

pub(crate) struct PagesWriter {
    version: FormatVersion,
    target: usize,
    seed: u64,
    shapes: SpanShapesBuilder,
    dictionary: ValueDictionaryWriter,
    open: OpenPage,
    fixed: ColumnsWriter,
    encoder: PageEncoder,
    pages: PackedPages,
    columns: Vec<u8>,
    /// They get the places and checksums of their pages at the end, because the encoder holds some back.
    entries: Vec<PageEntry>,
    term_numbers: TermNumbers,
    /// For each span table.
    mappings: Vec<ShapeMapping>,
}

impl PagesWriter {
    pub(crate) fn new(options: &BlockOptions, seed: u64) -> Result<PagesWriter, BlockError> {
        let version = options.version();
        Ok(PagesWriter {
            version,
            target: options.page_bytes.clamp(1, PAGE_BYTES_MAX),
            seed,
            shapes: SpanShapesBuilder::new(seed),
            dictionary: ValueDictionaryWriter::default(),
            open: OpenPage::default(),
            fixed: ColumnsWriter::new(version, options.span_sizes),
            encoder: match options.span_types {
                true => PageEncoder::V4(Box::new(TypedEncoder::new(seed))),
                false => PageEncoder::V3(V3Encoder::default()),
            },
            pages: PackedPages::new(options.page_level)?,
            columns: Vec::new(),
            entries: Vec::new(),
            term_numbers: TermNumbers::default(),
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
        let kind_and_status = [columns.kind, columns.status];
        self.open.rows.push(PageRow { shape, scope, kind_and_status });
        self.open.durations.push(columns.duration);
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
        self.open.put_bytes(self.shapes.shapes(), self.seed, field, value)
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
        if let Some(number) = self.term_numbers.get(term)
            && let FieldColumnBuffer::Bytes(column) = self.open.column(self.shapes.shapes(), field)
        {
            column.numbers.push(number);
            return;
        }
        let number = self.put_bytes(field, value());
        self.term_numbers.set(term, field, number);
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
        let columns_start = self.columns.len();
        self.fixed.finish(&mut self.columns)?;
        self.entries.push(PageEntry {
            first_trace,
            first_row,
            rows: to_u32(self.open.rows.len()),
            first_ordinal,
            bytes: 0..0,
            columns: columns_start as u64..self.columns.len() as u64,
            raw_length: to_u32(self.open.raw_length),
            version: self.version,
            crc32c: 0,
            columns_crc32c: crc32c::crc32c(&self.columns[columns_start..]),
        });
        let PagesWriter { open, shapes, dictionary, pages, .. } = self;
        let shared = match &mut self.encoder {
            PageEncoder::V3(encoder) => {
                encoder.add(open, dictionary, pages).map(|()| Vec::new())?
            }
            PageEncoder::V4(encoder) => encoder.add(open, shapes.shapes(), dictionary, pages)?,
        };
        self.term_numbers.end_page(&shared);
        self.open.clear();
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<PageSections, BlockError> {
        self.flush()?;
        let (shapes, mut start) = (self.shapes.shapes(), 0);
        let (values, row_types) = match self.encoder {
            PageEncoder::V3(_) => (self.dictionary.finish(), None),
            PageEncoder::V4(encoder) => {
                let (values, row_types) =
                    encoder.finish(shapes, self.dictionary, &mut self.pages)?;
                (values, Some(row_types))
            }
        };
        for (entry, end) in self.entries.iter_mut().zip(self.pages.ends) {
            entry.bytes = start as u64..end as u64;
            entry.crc32c = crc32c::crc32c(&self.pages.bytes[start..end]);
            start = end;
        }
        Ok(PageSections {
            directory: super::put_directory(&self.entries),
            shapes: shapes.to_bytes(),
            values,
            row_types,
            pages: self.pages.bytes,
            columns: self.columns,
            entries: self.entries,
        })
    }
}

fn otlp_length(spans: &[PageSpan<'_>]) -> usize {
    spans.iter().map(|span| span.stored.length()).sum()
}
