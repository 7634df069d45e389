//! Locates and opens the parts of a block's index that are loaded lazily.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::Block;
use super::index_directory::IndexDirectory;
use crate::columns::ColumnChunk;
use crate::columns::narrow::NarrowColumn;
use crate::columns::start_seconds::StartSecondsColumn;
use crate::error::BlockError;
use crate::format::footer::{FormatVersion, SectionKind};
use crate::index::{
    BlockSearcher, IndexPart, IndexPartContent, IndexPartCounts, LoadedIndexParts, OpenIndexPart,
    PartCache, RareValueLocator, SpanLinkIndex, TermDictionary,
};
use crate::text::TextTerms;

impl Block {
    /// Opens a searcher that loads index parts lazily from `cache`. Returns `None` for blocks of
    /// earlier releases, which have no index directory.
    pub fn search_lazily(&self, cache: Arc<dyn PartCache>) -> Option<BlockSearcher> {
        self.has_resources().then(|| self.search_span_attributes(cache))?
    }

    /// As [`Block::search_lazily`], for a block that may lack its resources. The searcher is then only
    /// good for lookups of the attributes of spans.
    pub fn search_span_attributes(&self, cache: Arc<dyn PartCache>) -> Option<BlockSearcher> {
        let IndexDirectory { postings, locator } = self.directory.clone()?;
        let pages = self.pages.entries().len();
        let counts = IndexPartCounts {
            frames: postings.len(),
            pages,
            slots: locator.len(),
            text_chunks: self.text_chunk_count(),
        };
        let mut parts = LoadedIndexParts::new(counts, Some(cache));
        parts.has_narrow_columns = self.footer.has_section(SectionKind::QuantizedDurations);
        let mut searcher = self.new_searcher(postings, parts).ok()?;
        if let Some(directory) = &self.text {
            searcher.use_text_index(Arc::clone(directory));
        }
        Some(searcher)
    }

    /// The byte range of the block that [`Block::open_part`] takes.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the block has no such part.
    pub fn part_range(&self, part: IndexPart) -> Result<Range<u64>, BlockError> {
        let missing = || BlockError::corrupt("index", "a part is missing");
        let directory = || self.directory.as_ref().ok_or_else(missing);
        let within = |kind, range: Option<Range<u64>>| {
            let (section, range) = (self.footer.section_range(kind)?, range.ok_or_else(missing)?);
            Ok(section.start + range.start..section.start + range.end)
        };
        match part {
            IndexPart::Postings(_) | IndexPart::RowTypes => {
                within(SectionKind::Postings, directory()?.postings.part_range(part))
            }
            IndexPart::Locator => {
                within(SectionKind::Locator, Some(directory()?.locator.header_range()))
            }
            IndexPart::Slots(chunk) => {
                within(SectionKind::Locator, directory()?.locator.range(chunk))
            }
            IndexPart::Columns(page) => {
                let page = self.pages.entries().get(page as usize).ok_or_else(missing)?;
                Ok(page.columns.clone())
            }
            IndexPart::TextChunk(chunk) => {
                within(SectionKind::TextLists, self.text_directory()?.chunk_range(chunk))
            }
            IndexPart::TextTerms => self.footer.section_range(SectionKind::TextTerms),
            IndexPart::Traces => self.footer.section_range(SectionKind::Traces),
            IndexPart::Dictionary => self.footer.section_range(SectionKind::Dictionary),
            IndexPart::Numbers => self.footer.section_range(SectionKind::Numbers),
            IndexPart::Seconds => self.footer.section_range(SectionKind::Seconds),
            IndexPart::RowResources => self.footer.section_range(SectionKind::RowResources),
            IndexPart::QuantizedDurations => {
                self.footer.section_range(SectionKind::QuantizedDurations)
            }
            IndexPart::Links => self.footer.section_range(SectionKind::Links),
        }
    }

    /// Verifies and opens a part of the index from its bytes.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn open_part(&self, part: IndexPart, bytes: &Bytes) -> Result<OpenIndexPart, BlockError> {
        let missing = || BlockError::corrupt("index", "a part is missing");
        let directory = || self.directory.as_ref().ok_or_else(missing);
        let verified = |kind| self.verify_section(kind, bytes);
        Ok(OpenIndexPart(match part {
            IndexPart::Traces => IndexPartContent::Traces(Arc::new(self.trace_table(bytes)?)),
            IndexPart::TextChunk(chunk) => {
                IndexPartContent::TextChunk(self.text_directory()?.open_chunk(chunk, bytes)?)
            }
            IndexPart::TextTerms => {
                let terms =
                    TextTerms::parse(&verified(SectionKind::TextTerms)?, self.text_directory()?)?;
                IndexPartContent::TextTerms(Arc::new(terms))
            }
            IndexPart::Dictionary => {
                let section = verified(SectionKind::Dictionary)?;
                IndexPartContent::Dictionary(Arc::new(TermDictionary::open(section)?))
            }
            IndexPart::Locator => IndexPartContent::Locator(Arc::new(
                RareValueLocator::open_header(&directory()?.locator, bytes, self.footer.version)?,
            )),
            IndexPart::Slots(chunk) => {
                directory()?.locator.verify(chunk, bytes)?;
                IndexPartContent::Slots(bytes.clone())
            }
            IndexPart::Numbers => IndexPartContent::Numbers(verified(SectionKind::Numbers)?),
            IndexPart::Seconds => {
                let seconds =
                    StartSecondsColumn::parse(&verified(SectionKind::Seconds)?, self.rows()?)?;
                IndexPartContent::Seconds(Arc::new(seconds))
            }
            IndexPart::RowResources => {
                let section = verified(SectionKind::RowResources)?;
                IndexPartContent::RowResources(NarrowColumn::parse(section, self.rows()?)?)
            }
            IndexPart::QuantizedDurations => {
                let section = verified(SectionKind::QuantizedDurations)?;
                let parse = match self.footer.version >= FormatVersion::V4 {
                    true => NarrowColumn::parse_planes,
                    false => NarrowColumn::parse,
                };
                IndexPartContent::QuantizedDurations(parse(section, self.rows()?)?)
            }
            IndexPart::Links => {
                let section = verified(SectionKind::Links)?;
                IndexPartContent::Links(Arc::new(SpanLinkIndex::parse(&section)?))
            }
            IndexPart::Postings(_) | IndexPart::RowTypes => {
                directory()?.postings.open_part(part, bytes, self.rows()?)?
            }
            IndexPart::Columns(page) => {
                let page = self.pages.entries().get(page as usize).ok_or_else(missing)?;
                IndexPartContent::Columns(Arc::new(ColumnChunk::open(bytes, page)?))
            }
        }))
    }
}
