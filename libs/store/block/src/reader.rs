//! Reads a block, starting from its tail.
//!
//! A block does no I/O. [`BlockFooter::section_range`] and [`PageDirectory`] give the byte ranges
//! to fetch, and the methods verify and decode those bytes.

mod index_directory;
mod parts;
mod resources;
mod rollup;
mod text;
mod trace_ids;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use clew_model::TraceId;
use clew_model::semconv::ResourceAttributes;
use clew_model::trace::{ScopeRecord, Trace};

use self::index_directory::IndexDirectory;
pub use self::trace_ids::{BlockTraceIds, SplitIds};
use crate::columns::open_chunks;
use crate::encoding::codec::{Decompressor, SectionReader, verify_checksum};
use crate::error::BlockError;
use crate::format::footer::{BlockFooter, SectionCodec, SectionEntry, SectionKind};
use crate::format::records::SchemaRecord;
use crate::format::removed_traces::RemovedTraces;
use crate::format::trace_filter::TraceFilter;
use crate::format::trace_table::TraceTable;
use crate::index::keys::{BlockKey, BlockKeys};
use crate::index::postings::Postings;
use crate::index::{
    BlockSearcher, IndexPart, IndexPartContent, IndexPartCounts, LoadedIndexParts, OpenIndexPart,
    RareValueLocator,
};
use crate::page::{AttributeSelection, BlockRecords, PageDirectory, SpanPage, SpanShapes};
use crate::term::{KeyScope, SENDER_WEIGHT};
use crate::text::TextDirectory;

/// An opened block. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Block {
    footer: Arc<BlockFooter>,
    pages: Arc<PageDirectory>,
    records: Arc<BlockRecords>,
    trace_ids: BlockTraceIds,
    keys: Arc<BlockKeys>,
    /// The offsets of the index parts. Blocks of earlier releases have none.
    directory: Option<IndexDirectory>,
    text: Option<Arc<TextDirectory>>,
}

impl Block {
    /// Opens the block that ends with `tail`.
    ///
    /// # Errors
    /// [`BlockError::TailTooShort`] with the number of bytes needed, [`BlockError::Corrupt`], or
    /// [`BlockError::UnsupportedVersion`].
    pub fn open(tail: &Bytes) -> Result<Block, BlockError> {
        let (block, section) = Block::open_without_resources(tail)?;
        let (resources, values) = block.read_resources(&section)?;
        Ok(block.with_records(block.records_with(resources, values)))
    }

    /// As [`Block::open`], but returns the resources as they are stored. Decoded, they can be many
    /// times as large as the rest. Only searching the block and decoding its pages need them.
    ///
    /// # Errors
    /// As [`Block::open`].
    pub fn open_without_resources(tail: &Bytes) -> Result<(Block, Bytes), BlockError> {
        let footer = BlockFooter::parse(tail)?;
        let length = usize::try_from(footer.block_length()).unwrap_or(usize::MAX);
        // The tail may begin with bytes of the previous block in the object.
        let tail = &tail.slice(tail.len().saturating_sub(length)..);
        if tail.len() < footer.tail_length as usize {
            return Err(BlockError::TailTooShort { needed: u64::from(footer.tail_length) });
        }
        let resources = copy_from_tail(&footer, SectionKind::Resources, tail)?;
        let checksum = footer.section(SectionKind::Resources)?.crc32c;
        verify_checksum(SectionKind::Resources.as_str(), &resources, checksum)?;
        let page_directory = copy_from_tail(&footer, SectionKind::PageDirectory, tail)?;
        Ok((Block::from_tail_parts(footer, page_directory, tail)?, resources))
    }

    /// `tail` has the sections that follow the resources.
    fn from_tail_parts(
        footer: BlockFooter,
        page_directory: Bytes,
        tail: &Bytes,
    ) -> Result<Block, BlockError> {
        let mut zstd = Decompressor::default();
        let mut read = |kind| {
            let stored = match kind {
                SectionKind::PageDirectory => page_directory.clone(),
                _ => copy_from_tail(&footer, kind, tail)?,
            };
            unpack_section(kind, footer.section(kind)?, stored, &mut zstd)
        };
        let pages = footer.section_range(SectionKind::Pages)?;
        let columns = footer.section_range(SectionKind::Columns)?;
        let page_directory = read(SectionKind::PageDirectory)?;
        let directory = if footer.has_section(SectionKind::IndexDirectory) {
            Some(IndexDirectory::parse(&read(SectionKind::IndexDirectory)?, &footer)?)
        } else {
            None
        };
        let text = if footer.has_section(SectionKind::TextDirectory) {
            let lists = footer.section_range(SectionKind::TextLists)?;
            let raw = read(SectionKind::TextDirectory)?;
            Some(Arc::new(TextDirectory::parse(&raw, lists.end - lists.start)?))
        } else {
            None
        };
        let scopes = read(SectionKind::Scopes)?;
        let (scopes, rest) = read_records::<ScopeRecord>(SectionKind::Scopes, &scopes)?;
        rest.finish()?;
        Ok(Block {
            directory,
            text,
            pages: Arc::new(PageDirectory::parse(&page_directory, pages, columns, footer.version)?),
            records: Arc::new(BlockRecords {
                resources: Vec::new(),
                has_resources: false,
                values: Arc::default(),
                scopes,
                shapes: Arc::new(SpanShapes::parse(&read(SectionKind::Shapes)?)?),
                services: OnceLock::new(),
            }),
            trace_ids: BlockTraceIds::parse(&footer, tail)?,
            keys: Arc::new(BlockKeys::parse(&read(SectionKind::Keys)?)?),
            footer: Arc::new(footer),
        })
    }

    pub fn footer(&self) -> &BlockFooter {
        &self.footer
    }

    pub fn pages(&self) -> &PageDirectory {
        &self.pages
    }

    /// The distinct resources and scopes.
    pub fn records(&self) -> &Arc<BlockRecords> {
        &self.records
    }

    pub fn trace_ids(&self) -> &BlockTraceIds {
        &self.trace_ids
    }

    pub fn filter(&self) -> &Arc<TraceFilter> {
        &self.trace_ids.filter
    }

    pub fn split_ids(&self) -> &Arc<SplitIds> {
        &self.trace_ids.split
    }

    /// The byte range of the list of traces that sampling removed, if there is one.
    pub fn removed_range(&self) -> Option<Range<u64>> {
        self.footer.section_range(SectionKind::Removed).ok()
    }

    /// Parses the section at [`Block::removed_range`].
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when it is damaged.
    pub fn read_removed_traces(&self, section: &Bytes) -> Result<RemovedTraces, BlockError> {
        RemovedTraces::parse(&self.verify_section(SectionKind::Removed, section)?)
    }

    /// Whether any span may have a sampling weight from its sender, in its trace state or in the named
    /// attribute of itself or its resource.
    pub fn has_sender_weights(&self, attribute: Option<&str>) -> bool {
        let has = |scope, name: &str| self.keys.find(scope, name.as_bytes()).is_some();
        let has_on_resource = |name: &str| {
            let mut resources = self.records.resources.iter();
            !self.has_resources()
                || resources.any(|of| ResourceAttributes::read(&of.bytes).get(name).is_some())
        };
        has(KeyScope::Intrinsic, SENDER_WEIGHT)
            || attribute.is_some_and(|name| has(KeyScope::Span, name) || has_on_resource(name))
    }

    pub fn has_zipkin_spans(&self) -> bool {
        self.records.scopes.iter().any(|scope| scope.is_zipkin())
    }

    /// The index size of each attribute according to the key table: its own posting lists and
    /// columns, without its share of the dictionary.
    pub fn key_costs(&self) -> Vec<KeyCost> {
        self.keys.all().iter().map(KeyCost::from_key).collect()
    }

    /// The byte ranges of the block that [`Block::search`] takes, in that order.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the block lacks one of the sections.
    pub fn search_ranges(&self) -> Result<SearchSections<Range<u64>>, BlockError> {
        Ok(SearchSections {
            traces: self.footer.section_range(SectionKind::Traces)?,
            dictionary: self.footer.section_range(SectionKind::Dictionary)?,
            postings: self.footer.section_range(SectionKind::Postings)?,
            locator: self.footer.section_range(SectionKind::Locator)?,
            numbers: self.footer.section_range(SectionKind::Numbers)?,
            columns: self.footer.section_range(SectionKind::Columns)?,
            links: self.footer.section_range(SectionKind::Links).unwrap_or(0..0),
        })
    }

    /// Reads the trace table from the bytes of its section.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn trace_table(&self, section: &Bytes) -> Result<TraceTable, BlockError> {
        let raw = self.verify_section(SectionKind::Traces, section)?;
        let table = TraceTable::parse(&raw, self.footer.min_start)?;
        let counted = (table.entries().len() as u64, u64::from(table.row_count()));
        if counted != (self.footer.traces, self.footer.spans) {
            return Err(BlockError::corrupt(
                "trace table",
                "it has a different number of traces than stated",
            ));
        }
        Ok(table)
    }

    /// Opens the index for lookups from the bytes of its sections.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn search(&self, sections: &SearchSections<Bytes>) -> Result<BlockSearcher, BlockError> {
        self.search_with(Arc::new(self.trace_table(&sections.traces)?), sections)
    }

    /// As [`Block::search`], with a trace table that was read before.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn search_with(
        &self,
        traces: Arc<TraceTable>,
        sections: &SearchSections<Bytes>,
    ) -> Result<BlockSearcher, BlockError> {
        if u64::from(traces.row_count()) != self.footer.spans {
            return Err(BlockError::corrupt("trace table", "it belongs to another block"));
        }
        let postings = self.verify_section(SectionKind::Postings, &sections.postings)?;
        let postings = Postings::parse(&postings, self.footer.version)?;
        let counts = IndexPartCounts {
            frames: postings.len(),
            pages: self.pages.entries().len(),
            slots: 0,
            text_chunks: self.text_chunk_count(),
        };
        let parts = LoadedIndexParts::new(counts, None);
        parts.supply(IndexPart::Traces, OpenIndexPart(IndexPartContent::Traces(traces)));
        let locator = self.verify_section(SectionKind::Locator, &sections.locator)?;
        let locator = IndexPartContent::Locator(Arc::new(RareValueLocator::parse(
            &locator,
            self.footer.version,
        )?));
        parts.supply(IndexPart::Locator, OpenIndexPart(locator));
        let supply =
            |part, bytes| self.open_part(part, bytes).map(|opened| parts.supply(part, opened));
        supply(IndexPart::Dictionary, &sections.dictionary)?;
        supply(IndexPart::Numbers, &sections.numbers)?;
        if self.has_links() {
            supply(IndexPart::Links, &sections.links)?;
        }
        for (page, chunk) in (0..).zip(open_chunks(&sections.columns, self.pages.entries())?) {
            let chunk = OpenIndexPart(IndexPartContent::Columns(Arc::new(chunk)));
            parts.supply(IndexPart::Columns(page), chunk);
        }
        self.records.require_resources()?;
        self.new_searcher(postings, parts)
    }

    fn new_searcher(
        &self,
        postings: Postings,
        parts: LoadedIndexParts,
    ) -> Result<BlockSearcher, BlockError> {
        Ok(BlockSearcher {
            keys: Arc::clone(&self.keys),
            postings,
            parts: Arc::new(parts),
            pages: Arc::clone(&self.pages),
            records: Arc::clone(&self.records),
            rows: self.rows()?,
            has_links: self.has_links(),
            text: None,
        })
    }

    fn rows(&self) -> Result<u32, BlockError> {
        u32::try_from(self.footer.spans)
            .map_err(|_| BlockError::corrupt("footer", "it states too many spans"))
    }

    fn has_links(&self) -> bool {
        self.footer.has_section(SectionKind::Links)
    }

    /// Decodes a page, by its index in the directory, from its bytes and those of its columns.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn page(
        &self,
        index: usize,
        packed: &[u8],
        columns: &Bytes,
    ) -> Result<SpanPage, BlockError> {
        let entry = self.pages.entries().get(index);
        let entry = entry.ok_or(BlockError::NotLoaded { section: "page" })?;
        SpanPage::decode(packed, columns, entry, &self.records)
    }

    /// The spans of a trace from the pages that [`PageDirectory::pages_for_trace`] names, in that
    /// order. `None` if the block does not have the trace.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn trace<'a>(
        &self,
        id: &TraceId,
        pages: impl IntoIterator<Item = &'a SpanPage>,
    ) -> Result<Option<Trace>, BlockError> {
        self.project_trace(id, pages, AttributeSelection::All)
    }

    /// Like [`Block::trace`], with only some attributes.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn project_trace<'a>(
        &self,
        id: &TraceId,
        pages: impl IntoIterator<Item = &'a SpanPage>,
        attributes: AttributeSelection<'_>,
    ) -> Result<Option<Trace>, BlockError> {
        let mut trace = Trace { id: *id, spans: Vec::new() };
        for page in pages {
            trace.spans.extend(page.project_trace(id, &self.records, attributes)?.spans);
        }
        Ok((!trace.spans.is_empty()).then_some(trace))
    }

    /// The content of a section other than pages and columns, from its stored bytes.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn verify_section(&self, kind: SectionKind, bytes: &Bytes) -> Result<Bytes, BlockError> {
        let section = self.footer.section(kind)?;
        unpack_section(kind, section, bytes.clone(), &mut Decompressor::default())
    }
}

/// The size of an attribute in the index of a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyCost {
    /// One of `intrinsic`, `span`, `event` or `link`.
    pub scope: &'static str,
    pub name: String,
    /// Bytes of posting lists and columns of its own.
    pub bytes: u64,
    /// How many spans have it.
    pub rows: u64,
    /// The number of distinct values. Each occurrence of a rare value counts as distinct.
    pub values: u64,
}

impl KeyCost {
    fn from_key(key: &BlockKey) -> KeyCost {
        let rare = [&key.rare_texts, &key.rare_ints, &key.rare_floats];
        let rare = || rare.iter().filter_map(|rare| rare.as_ref());
        let bytes = key.postings.len() + rare().map(|rare| rare.range.len()).sum::<usize>();
        let values = u64::from(key.terms) + rare().map(|rare| u64::from(rare.count)).sum::<u64>();
        KeyCost {
            scope: key.scope.as_str(),
            name: key.name.to_string(),
            bytes: bytes as u64,
            rows: u64::from(key.rows),
            values,
        }
    }
}

/// The sections a search needs: their byte ranges, or their bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SearchSections<T> {
    pub traces: T,
    pub dictionary: T,
    pub postings: T,
    pub locator: T,
    pub numbers: T,
    pub columns: T,
    /// [`SectionKind::Links`]; nothing if the block has none.
    pub links: T,
}

/// The stored bytes of a section. A slice would keep the whole tail in memory.
fn copy_from_tail(
    footer: &BlockFooter,
    kind: SectionKind,
    tail: &[u8],
) -> Result<Bytes, BlockError> {
    let range = range_in_tail(footer, footer.section(kind)?, tail.len());
    Ok(Bytes::copy_from_slice(
        &tail[range.ok_or(BlockError::NotLoaded { section: kind.as_str() })?],
    ))
}

fn range_in_tail(
    footer: &BlockFooter,
    section: &SectionEntry,
    tail: usize,
) -> Option<Range<usize>> {
    // The tail ends where the block ends.
    let tail_start = footer.block_length().checked_sub(tail as u64)?;
    let start = usize::try_from(section.bytes.start.checked_sub(tail_start)?).ok()?;
    let length = usize::try_from(section.bytes.end - section.bytes.start).ok()?;
    Some(start..start.checked_add(length).filter(|end| *end <= tail)?)
}

/// Verifies and decompresses a section.
fn unpack_section(
    kind: SectionKind,
    section: &SectionEntry,
    bytes: Bytes,
    zstd: &mut Decompressor,
) -> Result<Bytes, BlockError> {
    let name = kind.as_str();
    if bytes.len() as u64 != section.bytes.end - section.bytes.start {
        return Err(BlockError::corrupt(name, "its length is different than stated"));
    }
    verify_checksum(name, &bytes, section.crc32c)?;
    match section.codec {
        SectionCodec::Raw if section.raw_length == bytes.len() as u64 => Ok(bytes),
        SectionCodec::Raw => Err(BlockError::corrupt(name, "its length is different than stated")),
        SectionCodec::Zstd => {
            let length = usize::try_from(section.raw_length).unwrap_or(usize::MAX);
            zstd.decompress(name, &bytes, length)
        }
    }
}

/// Raw form of resources or scopes: count, then per record message and schema URL, each with its
/// length in front. Also returns what follows them.
fn read_records<R: SchemaRecord>(
    kind: SectionKind,
    raw: &Bytes,
) -> Result<(Vec<Arc<R>>, SectionReader<'_>), BlockError> {
    let mut reader = SectionReader::new(kind.as_str(), raw);
    let count = reader.count(2)?;
    let mut records = Vec::with_capacity(count);
    let mut schema_url = Arc::<str>::from("");
    for _ in 0..count {
        let message = reader.bytes()?;
        let end = raw.len() - reader.remaining();
        let message = raw.slice(end - message.len()..end);
        // Mostly, all records have the same one.
        let url = reader.text()?;
        if url != &*schema_url {
            schema_url = Arc::from(url);
        }
        records.push(Arc::new(R::new(message, Arc::clone(&schema_url))));
    }
    Ok((records, reader))
}
