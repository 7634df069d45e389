//! The block format and the indexed table of spans it is written from.
//!
//! - [`BatchEncoder`] and [`TypeStore`]: spans on their way through the log, as types and open values.
//! - [`SpanTable`]: an append-only index of spans in memory, used as a shard leader's head.
//! - [`write_block`] and [`BlockWriter`]: from tables or merged traces to the bytes of a block.
//! - [`Block`]: opened from the tail of a block, gives the byte ranges of all other sections and
//!   decodes them: [`BlockSearcher`] for lookups, [`SpanPage`] for spans.
//! - [`BlockMerger`]: from many blocks of one tenant to the traces of one.
//! - [`SkipIndexWriter`] and [`SkipIndexPage`]: which of many blocks may have a trace or a value.
//! - [`pack`]: joins the blocks of several tenants into one object; [`BlockFooter::block_range`]
//!   finds them again, from the object's end.
//!
//! Pure and synchronous: everything works on buffers that the caller provides. Stored bytes are
//! verified before use, so damage is [`BlockError::Corrupt`] and never a panic or a wrong result.
//! `docs/design/block-format.md` explains the format, and each module specifies its bytes.
//!
//! Invariants:
//! - The row of a span in a block is its position among all spans sorted by (trace ID, start, span
//!   ID, kind); a trace's rows are consecutive.
//! - A lookup returns every row that may match its condition; if it is `exact`, no others. Tables
//!   and blocks give the same results for the same spans.
//! - The same spans in the same order give the same block bytes.

mod columns;
mod encoding;
mod error;
mod format;
mod index;
mod lookup;
mod memtable;
mod merge;
mod page;
mod reader;
mod rollup_columns;
mod row_columns;
mod rowset;
mod skip_index;
mod stored_attribute;
mod term;
mod text;
mod typed_batch;
mod writer;

pub use columns::quantized_duration::QuantizedDuration;
pub use columns::step_grid::{NO_STEP, StepGrid};
pub use columns::{ParentLocation, read_span_ids};
pub use encoding::simd::with_simd_dispatch;
pub use error::BlockError;
pub use format::compaction_meta::{CompactionMeta, ShardLogRange};
pub use format::footer::{
    BlockFooter, BlockOrigin, FormatVersion, SectionCodec, SectionEntry, SectionKind, TRAILER_BYTES,
};
pub use format::identity::BlockIdentity;
pub use format::object::{pack, pack_last};
pub use format::page_entry::PageEntry;
pub use format::removed_traces::RemovedTraces;
pub use format::services::ServiceDictionary;
pub use format::trace_filter::TraceFilter;
pub use format::trace_table::{TraceEntry, TraceExtent, TraceTable};
pub use index::column_reader::BlockColumns;
pub use index::span_columns::SpanColumns;
pub use index::{BlockSearcher, IndexPart, OpenIndexPart, PartCache};
pub use lookup::any_field::AnyFieldLookup;
pub use lookup::row_values::{BorrowedValue, ValueRowsVisitor, ValueVisitor};
pub use lookup::tags::{IndexedTagValue, TagName, TagValueSink, TagValuesEnd};
pub use memtable::{
    FilteredLogUsage, ROWS_MAX, RowSummary, SpanBatch, SpanTable, TRACES_PER_START_BOUND,
    TablePushStats,
};
pub use merge::{BlockMerger, MergeInputError, MergeStep, MergedTrace, PageRequest};
pub use page::{
    AttributePage, AttributeSelection, BlockRecords, PageAttributeReader, PageDirectory,
    PageScanner, SpanPage, ValueDictionary,
};
pub use reader::{Block, BlockTraceIds, KeyCost, SearchSections, SplitIds};
pub use rollup_columns::{RollupColumns, RollupRow, RollupValueVisitor};
pub use row_columns::{IndexedValues, RowColumns, TraceVisitor};
pub use rowset::bitmap::RowBitmap;
pub use rowset::row_set::{LookupResult, RowSet, ValueRows};
pub use rowset::segments::RowSegments;
pub use skip_index::collector::{BlockValueCollector, BlockValues};
pub use skip_index::page::SkipIndexPage;
pub use skip_index::tag_summary::{SummarisedValues, TagDirectory, TagSummary};
pub use skip_index::terms::{ValueClause, ValueTerm, value_clauses};
pub use skip_index::writer::SkipIndexWriter;
pub use skip_index::{IndexedBlock, SKIP_INDEX_BLOCKS_MAX, SkipIndexLayout};
pub use stored_attribute::{StoredAttribute, StoredValueVisitor};
pub use text::TextPattern;
pub use typed_batch::{
    BatchEncoder, DecodedBatch, DefinitionSet, EncodedBatch, SpanEnvelope, TypeStore, TypeTable,
};
pub use writer::{
    AttributeKeys, BlockMeta, BlockOptions, BlockWriter, TablePrefix, TraceFlags, write_block,
    write_block_with_logs, write_rollup,
};
