//! Trace pages: the spans, sorted by trace, shredded into columns and compressed in pages of
//! bounded size. The page directory maps traces to pages.
//!
//! The fields in the columns section (IDs, times, resource, kind, status, parent) are not repeated
//! in the page. The fields that a span has and their order, its *shape*, is kept once per block, and so
//! is its [type](types): the shape with the values that many spans repeat. A page holds the type of each
//! row and, field by field, the other values. Reassembling a span gives exactly the bytes that were sent.
//!
//! Stored form: raw and packed length of the codes, raw and packed length of the text (varints),
//! codes and text (zstd, each with a dictionary of the block), plain bytes. In the order
//! of writing: the number of traces (varint, codes); their IDs (16 bytes each, plain); their starts, as a
//! column of numbers; the number of rows that each has here and the type of each row (varints, codes); then
//! every field's [open values](open_values) in the order of fields. A trace larger than a page has pages of
//! its own; the parts repeat its ID.
//!
//! Before format 4, a page begins with the smallest start (8 bytes, codes), and each trace has its start
//! minus that before its number of rows. The rows' shapes and scopes stand in place of the types, as columns
//! of numbers. All values of every field follow, as in [`values`].

mod all_values;
mod assemble;
mod attribute;
mod copy;
mod decode;
mod event_times;
mod field_column;
mod fields;
mod interned;
mod interner;
mod open_values;
mod read_values;
mod row_values;
mod rows;
mod scan;
mod shapes;
mod shred;
mod types;
mod value_dictionary;
mod values;
mod write;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use clew_model::TraceId;
use clew_model::trace::{ResourceRecord, ScopeRecord};
use clew_model::wire::put_varint;

pub(crate) use self::all_values::{
    FieldValueSink, visit_attributes, visit_page_values, visit_shared_values,
};
pub use self::assemble::AttributeSelection;
pub(crate) use self::assemble::{FieldValueSource, assemble_span};
pub use self::attribute::{AttributePage, PageAttributeReader};
pub(crate) use self::copy::{CopiedRow, RowCopier};
pub(crate) use self::decode::PageCursor;
pub use self::decode::SpanPage;
pub(crate) use self::interned::{InternedSpan, InternedValue, StoredSpan};
pub(crate) use self::interner::{SpanInterner, SpanScratch};
pub use self::scan::PageScanner;
pub(crate) use self::shapes::{
    ColumnType, FieldEncoding, ShapeField, SpanShapes, SpanShapesBuilder,
};
pub(crate) use self::shred::{ColumnarFields, ShreddedSpan, ShreddedValue, SpanOutline};
pub use self::value_dictionary::ValueDictionary;
pub(crate) use self::values::PageStreams;
pub(crate) use self::write::{PageSpan, PageTrace, PagesWriter};
use crate::encoding::codec::SectionReader;
use crate::error::BlockError;
use crate::format::footer::FormatVersion;
use crate::format::page_entry::PageEntry;
use crate::format::services::ServiceDictionary;

const PAGE: &str = "page";
const DIRECTORY: &str = "page directory";

/// The output of [`PagesWriter`].
pub(crate) struct PageSections {
    pub(crate) pages: Vec<u8>,
    pub(crate) columns: Vec<u8>,
    /// The raw directory.
    pub(crate) directory: Vec<u8>,
    /// The raw shapes.
    pub(crate) shapes: Vec<u8>,
    /// The raw value dictionary, with the types.
    pub(crate) values: Vec<u8>,
    /// The span type of each row. `None` in format 3.
    pub(crate) row_types: Option<Vec<u32>>,
    pub(crate) entries: Vec<PageEntry>,
}

/// Encodes the page directory: number of pages; per page first trace ID (16 bytes), rows, first
/// trace ordinal minus that of the page before, length, length of the columns, length of the spans
/// (varints), CRC-32C of the page and of its columns (4 bytes each).
fn put_directory(entries: &[PageEntry]) -> Vec<u8> {
    let mut out = Vec::new();
    put_varint(&mut out, entries.len() as u64);
    let mut ordinal = 0;
    for entry in entries {
        out.extend_from_slice(&entry.first_trace.0);
        put_varint(&mut out, u64::from(entry.rows));
        put_varint(&mut out, u64::from(entry.first_ordinal - ordinal));
        put_varint(&mut out, entry.bytes.end - entry.bytes.start);
        put_varint(&mut out, entry.columns.end - entry.columns.start);
        put_varint(&mut out, u64::from(entry.raw_length));
        out.extend_from_slice(&entry.crc32c.to_le_bytes());
        out.extend_from_slice(&entry.columns_crc32c.to_le_bytes());
        ordinal = entry.first_ordinal;
    }
    out
}

/// Maps traces and rows to pages.
#[derive(Debug, Clone)]
pub struct PageDirectory {
    entries: Vec<PageEntry>,
    /// A copy that is quicker to search.
    first_rows: Vec<u32>,
}

impl PageDirectory {
    /// Parses the directory. `pages` and `columns` are the byte ranges of those sections in the
    /// block.
    pub(crate) fn parse(
        raw: &[u8],
        pages: Range<u64>,
        columns: Range<u64>,
        version: FormatVersion,
    ) -> Result<PageDirectory, BlockError> {
        let mut reader = SectionReader::new(DIRECTORY, raw);
        let count = reader.count(29)?;
        let mut entries: Vec<PageEntry> = Vec::with_capacity(count);
        let (mut at, mut columns_at) = (pages.start, columns.start);
        let (mut row, mut ordinal) = (0u32, 0u32);
        for _ in 0..count {
            let first_trace = TraceId(reader.array()?);
            let rows = reader.varint_u32()?;
            let too_large = reader.corrupt("a number is too large");
            ordinal = ordinal.checked_add(reader.varint_u32()?).ok_or(too_large)?;
            let (length, columns_length) = (reader.short_varint()?, reader.short_varint()?);
            let raw_length = reader.varint_u32()?;
            let (crc32c, columns_crc32c) = (reader.u32()?, reader.u32()?);
            let within = |at: u64, length: u64, all: &Range<u64>| {
                at.checked_add(length).filter(|end| *end <= all.end)
            };
            let ends = within(at, length, &pages).zip(within(columns_at, columns_length, &columns));
            let (end, columns_end) =
                ends.ok_or_else(|| reader.corrupt("a page is outside the section"))?;
            if entries.last().is_some_and(|last| last.first_trace > first_trace) {
                return Err(reader.corrupt("its traces are not sorted"));
            }
            entries.push(PageEntry {
                first_trace,
                first_row: row,
                rows,
                first_ordinal: ordinal,
                bytes: at..end,
                columns: columns_at..columns_end,
                raw_length,
                version,
                crc32c,
                columns_crc32c,
            });
            let too_large = reader.corrupt("a number is too large");
            row = row.checked_add(rows).ok_or(too_large)?;
            (at, columns_at) = (end, columns_end);
        }
        reader.finish()?;
        Ok(PageDirectory {
            first_rows: entries.iter().map(|entry| entry.first_row).collect(),
            entries,
        })
    }

    /// All pages in the order of their traces.
    pub fn entries(&self) -> &[PageEntry] {
        &self.entries
    }

    /// The pages that hold a trace, if the block has it: consecutive indices into
    /// [`PageDirectory::entries`].
    pub fn pages_for_trace(&self, id: &TraceId) -> Range<usize> {
        let from = self.entries.partition_point(|entry| entry.first_trace < *id);
        let to = self.entries.partition_point(|entry| entry.first_trace <= *id);
        if from < to { from..to } else { from.saturating_sub(1)..to }
    }

    /// The page that holds a row.
    pub fn page_of_row(&self, row: u32) -> Option<usize> {
        self.first_rows.partition_point(|first| *first <= row).checked_sub(1)
    }
}

/// The block-wide tables that pages index into: resources, scopes, values and span shapes.
#[derive(Debug, Clone, Default)]
pub struct BlockRecords {
    /// The resources; empty in a block that was [opened without](crate::Block::open_without_resources).
    pub resources: Vec<Arc<ResourceRecord>>,
    pub(crate) has_resources: bool,
    /// Is stored and loaded with the resources.
    pub(crate) values: Arc<ValueDictionary>,
    /// The instrumentation scopes.
    pub scopes: Vec<Arc<ScopeRecord>>,
    pub(crate) shapes: Arc<SpanShapes>,
    pub(crate) services: OnceLock<Option<ServiceDictionary>>,
}

impl BlockRecords {
    pub(crate) fn require_resources(&self) -> Result<(), BlockError> {
        self.has_resources.then_some(()).ok_or(BlockError::NotLoaded { section: "resources" })
    }
}
