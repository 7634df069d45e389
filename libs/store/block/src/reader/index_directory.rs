//! The index directory: the byte ranges and checksums of the index parts that are loaded lazily.

use std::sync::Arc;

use crate::encoding::codec::SectionReader;
use crate::error::BlockError;
use crate::format::footer::{BlockFooter, SectionKind};
use crate::index::LocatorChunks;
use crate::index::postings::Postings;

/// The offsets and checksums of postings frames and locator chunks.
#[derive(Debug, Clone)]
pub(super) struct IndexDirectory {
    pub(super) postings: Postings,
    pub(super) locator: Arc<LocatorChunks>,
}

impl IndexDirectory {
    /// Parses the section: the length-prefixed list of postings frames, then the locator chunks.
    pub(super) fn parse(raw: &[u8], footer: &BlockFooter) -> Result<IndexDirectory, BlockError> {
        let length = |kind| footer.section_range(kind).map(|range| range.end - range.start);
        let mut reader = SectionReader::new(SectionKind::IndexDirectory.as_str(), raw);
        let frames = reader.bytes()?;
        let postings =
            Postings::from_directory(frames, length(SectionKind::Postings)?, footer.version)?;
        let locator = LocatorChunks::read(&mut reader, length(SectionKind::Locator)?)?;
        Ok(IndexDirectory { postings, locator: Arc::new(locator) })
    }
}
