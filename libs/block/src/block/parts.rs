//! Finds and opens the parts of a block's index that are read on their own.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::Block;
use crate::codec::ByteReader;
use crate::columns::ColumnChunk;
use crate::error::BlockError;
use crate::footer::{Footer, SectionKind};
use crate::index::{
    BlockSearch, Counts, Dictionary, IndexPart, Links, Locator, OpenPart, Opened, Parts, Pieces,
    Shelf,
};
use crate::narrow::Narrow;
use crate::postings::Postings;
use crate::seconds::Seconds;

/// Where the parts of an index are that are read by themselves, with their checksums.
#[derive(Debug, Clone)]
pub(super) struct IndexDirectory {
    postings: Postings,
    locator: Arc<Pieces>,
}

impl IndexDirectory {
    /// Reads the section: the frames of posting lists (with their length in front), the pieces of
    /// the locator.
    pub(super) fn parse(raw: &[u8], footer: &Footer) -> Result<IndexDirectory, BlockError> {
        let length = |kind| footer.section_range(kind).map(|range| range.end - range.start);
        let mut reader = ByteReader::new(SectionKind::IndexDirectory.as_str(), raw);
        let frames = reader.bytes()?;
        let postings = Postings::of_directory(frames, length(SectionKind::Postings)?)?;
        let locator = Pieces::read(&mut reader, length(SectionKind::Locator)?)?;
        Ok(IndexDirectory { postings, locator: Arc::new(locator) })
    }
}

impl Block {
    /// Opens the index for lookups that take its parts from `shelf`; `None` if the block does not
    /// say where they are, as those of earlier writers.
    pub fn search_in_parts(&self, shelf: Arc<dyn Shelf>) -> Option<BlockSearch> {
        let IndexDirectory { postings, locator } = self.directory.clone()?;
        let pages = self.pages.entries().len();
        let counts = Counts { frames: postings.len(), pages, slots: locator.len() };
        let mut parts = Parts::new(counts, Some(shelf));
        parts.has_narrow = self.footer.has(SectionKind::RoughDurations);
        self.searched(postings, parts).ok()
    }

    /// The byte range of the block that [`Block::open_part`] takes.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the block has no such part.
    pub fn part_range(&self, part: IndexPart) -> Result<Range<u64>, BlockError> {
        let missing = || BlockError::corrupt("index", "a part is missing");
        let directory = || self.directory.as_ref().ok_or_else(missing);
        let within = |kind, place: Option<Range<u64>>| {
            let (section, place) = (self.footer.section_range(kind)?, place.ok_or_else(missing)?);
            Ok(section.start + place.start..section.start + place.end)
        };
        match part {
            IndexPart::Postings(frame) => {
                within(SectionKind::Postings, directory()?.postings.place(frame))
            }
            IndexPart::Locator => {
                within(SectionKind::Locator, Some(directory()?.locator.head_range()))
            }
            IndexPart::Slots(piece) => {
                within(SectionKind::Locator, directory()?.locator.range(piece))
            }
            IndexPart::Columns(page) => {
                let page = self.pages.entries().get(page as usize).ok_or_else(missing)?;
                Ok(page.columns.clone())
            }
            IndexPart::Traces => self.footer.section_range(SectionKind::Traces),
            IndexPart::Dictionary => self.footer.section_range(SectionKind::Dictionary),
            IndexPart::Numbers => self.footer.section_range(SectionKind::Numbers),
            IndexPart::Seconds => self.footer.section_range(SectionKind::Seconds),
            IndexPart::RowResources => self.footer.section_range(SectionKind::RowResources),
            IndexPart::RoughDurations => self.footer.section_range(SectionKind::RoughDurations),
            IndexPart::Links => self.footer.section_range(SectionKind::Links),
        }
    }

    /// Verifies and opens a part of the index from its bytes.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn open_part(&self, part: IndexPart, bytes: &Bytes) -> Result<OpenPart, BlockError> {
        let missing = || BlockError::corrupt("index", "a part is missing");
        let directory = || self.directory.as_ref().ok_or_else(missing);
        Ok(OpenPart(match part {
            IndexPart::Traces => Opened::Traces(Arc::new(self.trace_table(bytes)?)),
            IndexPart::Dictionary => {
                let section = self.verified(SectionKind::Dictionary, bytes)?;
                Opened::Dictionary(Arc::new(Dictionary::open(section)?))
            }
            IndexPart::Locator => {
                Opened::Locator(Arc::new(Locator::open_head(&directory()?.locator, bytes)?))
            }
            IndexPart::Slots(piece) => {
                directory()?.locator.verify(piece, bytes)?;
                Opened::Slots(bytes.clone())
            }
            IndexPart::Numbers => Opened::Numbers(self.verified(SectionKind::Numbers, bytes)?),
            IndexPart::Seconds => {
                let section = self.verified(SectionKind::Seconds, bytes)?;
                Opened::Seconds(Arc::new(Seconds::parse(&section, self.rows()?)?))
            }
            IndexPart::RowResources => {
                let section = self.verified(SectionKind::RowResources, bytes)?;
                Opened::RowResources(Narrow::parse(section, self.rows()?)?)
            }
            IndexPart::RoughDurations => {
                let section = self.verified(SectionKind::RoughDurations, bytes)?;
                Opened::RoughDurations(Narrow::parse(section, self.rows()?)?)
            }
            IndexPart::Links => {
                let section = self.verified(SectionKind::Links, bytes)?;
                Opened::Links(Arc::new(Links::parse(&section)?))
            }
            IndexPart::Postings(frame) => {
                Opened::Postings(directory()?.postings.open_frame(frame, bytes)?)
            }
            IndexPart::Columns(page) => {
                let page = self.pages.entries().get(page as usize).ok_or_else(missing)?;
                Opened::Columns(Arc::new(ColumnChunk::parse(bytes, page)?))
            }
        }))
    }
}
