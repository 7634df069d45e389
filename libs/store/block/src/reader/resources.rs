//! Opens a block without reading its resources and its value dictionary, and adds them later.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use clew_model::trace::ResourceRecord;

use super::{Block, BlockTraceIds, range_in_tail, read_records};
use crate::error::BlockError;
use crate::format::footer::{BlockFooter, SectionKind};
use crate::page::{BlockRecords, ValueDictionary};

/// An entry of the page directory takes about 36 bytes, and few pages have less than 400 spans.
const SPANS_PER_DIRECTORY_BYTE: u64 = 12;

/// Room for scopes, shapes, keys, and the directories of the indexes.
const SMALL_SECTIONS_BYTES: u64 = 24 << 10;

impl Block {
    /// The lengths of the start and of the end of a tail that are nearly always enough for
    /// [`Block::open_around_resources`].
    pub const fn estimate_tail_parts(spans: u64, traces: u64, splits: u64) -> (u64, u64) {
        let end = BlockTraceIds::estimate_length(traces, splits);
        (spans / SPANS_PER_DIRECTORY_BYTE + (2 << 10), end.saturating_add(SMALL_SECTIONS_BYTES))
    }

    /// As [`Block::open_without_resources`], from the `start` and the `end` of the tail, between which
    /// the resources are.
    ///
    /// # Errors
    /// [`BlockError::TailTooShort`] or [`BlockError::NotLoaded`] if either is too short. Otherwise as
    /// [`Block::open`].
    pub fn open_around_resources(start: &Bytes, end: &Bytes) -> Result<Block, BlockError> {
        let footer = BlockFooter::parse(end)?;
        let (kind, tail_length) = (SectionKind::PageDirectory, footer.tail_length as usize);
        let range = range_in_tail(&footer, footer.section(kind)?, tail_length);
        let stored = range.and_then(|range| start.get(range));
        let stored = stored.ok_or(BlockError::NotLoaded { section: kind.as_str() })?;
        Block::from_tail_parts(footer, Bytes::copy_from_slice(stored), end)
    }

    pub fn has_resources(&self) -> bool {
        self.records.has_resources
    }

    /// Decodes the stored bytes of [`SectionKind::Resources`]. The resources share one buffer.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn read_resources(
        &self,
        section: &Bytes,
    ) -> Result<(Vec<Arc<ResourceRecord>>, ValueDictionary), BlockError> {
        let raw = self.verify_section(SectionKind::Resources, section)?;
        let (resources, mut rest) = read_records(SectionKind::Resources, &raw)?;
        let values = ValueDictionary::read(&mut rest, self.footer.version)?;
        rest.finish()?;
        Ok((resources, values))
    }

    /// Its records with `resources`, which are equal to those of [`Block::read_resources`].
    pub fn records_with(
        &self,
        resources: Vec<Arc<ResourceRecord>>,
        values: ValueDictionary,
    ) -> Arc<BlockRecords> {
        Arc::new(BlockRecords {
            resources,
            has_resources: true,
            values: Arc::new(values),
            scopes: self.records.scopes.clone(),
            shapes: Arc::clone(&self.records.shapes),
            services: OnceLock::new(),
        })
    }

    /// The same block with the result of [`Block::records_with`].
    #[must_use]
    pub fn with_records(&self, records: Arc<BlockRecords>) -> Block {
        Block { records, ..self.clone() }
    }
}
