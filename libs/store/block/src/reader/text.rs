//! Opens the text index of a block.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::Block;
use crate::encoding::codec::to_u32;
use crate::error::BlockError;
use crate::format::footer::SectionKind;
use crate::index::{BlockSearcher, IndexPart};
use crate::text::TextDirectory;

impl Block {
    /// The byte range that [`Block::add_text_index`] takes. It is empty if there is no text index.
    pub fn text_index_range(&self) -> Range<u64> {
        let [terms, lists] = [SectionKind::TextTerms, SectionKind::TextLists]
            .map(|kind| self.footer.section_range(kind));
        match (&self.text, terms, lists) {
            (Some(_), Ok(terms), Ok(lists)) => lists.start..terms.end.max(lists.start),
            _ => 0..0,
        }
    }

    /// Gives a searcher from [`Block::search`] the whole text index, and returns about how much
    /// memory that takes. Without it, all rare and long texts are candidates for an expression.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn add_text_index(
        &self,
        searcher: &mut BlockSearcher,
        sections: &Bytes,
    ) -> Result<usize, BlockError> {
        let Some(directory) = &self.text else { return Ok(0) };
        let (base, mut memory_bytes) = (self.text_index_range().start, 0);
        let chunks = (0..to_u32(directory.chunk_count())).map(IndexPart::TextChunk);
        for part in chunks.chain([IndexPart::TextTerms]) {
            let range = self.part_range(part)?;
            let offset = |at: u64| usize::try_from(at.checked_sub(base)?).ok();
            let range = offset(range.start).zip(offset(range.end));
            let (start, end) = range.filter(|(_, end)| *end <= sections.len()).ok_or(
                BlockError::corrupt(SectionKind::TextLists.as_str(), "it is shorter than stated"),
            )?;
            let opened = self.open_part(part, &sections.slice(start..end))?;
            memory_bytes += opened.memory_bytes();
            searcher.supply(part, opened);
        }
        searcher.use_text_index(Arc::clone(directory));
        Ok(memory_bytes)
    }

    pub(super) fn text_directory(&self) -> Result<&TextDirectory, BlockError> {
        self.text.as_deref().ok_or(BlockError::corrupt("index", "a part is missing"))
    }

    pub(super) fn text_chunk_count(&self) -> usize {
        self.text.as_ref().map_or(0, |directory| directory.chunk_count())
    }
}
