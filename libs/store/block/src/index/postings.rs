//! Posting lists as they are stored: which rows have a term.
//!
//! A *plain* list is dense if it has at least 64 rows and at least one in sixteen of the block's; it is
//! then a roaring bitmap in the portable format. Any other is varints: the first row, then for each further
//! row its distance from the one before. The number of rows is stored next to the list, so nothing in the
//! list says which form it has.
//!
//! From format 4 on, a list begins with the number of the span types of which it has all rows (varint). If
//! there are any, they follow as distances, and then the number of its other rows. These come last, as a
//! plain list.
//!
//! Lists are packed in zstd frames of about 16 KiB, which saves a third. A list lies within one
//! frame, and is addressed by its offset in the concatenated raw frames. If any list names types, the last
//! frame has the [type of each row](row_types). Stored form of the section: the frames; per frame its raw
//! and packed length, and from format 4 on about how long its lists with types are as plain ones (varints);
//! the length of those numbers (4 bytes).
//!
//! The same numbers with the CRC-32C of each packed frame (4 bytes) are in the index directory, which is
//! read when a block is opened, so that frames can be fetched separately.

mod deltas;
mod frame;
mod read;
mod row_types;
mod rows;
mod write;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

pub(crate) use self::frame::OpenFrame;
use self::read::{SECTION, StoredPostingList};
pub(crate) use self::row_types::{RowTypes, TypeExpander};
pub(crate) use self::write::{ListOwner, PostingsWriter};
use crate::encoding::codec::{Decompressor, SectionReader, to_u32, verify_checksum};
use crate::error::BlockError;
use crate::format::footer::FormatVersion;
use crate::index::{IndexPart, IndexPartContent, LoadedIndexParts, OpenIndexPart};
use crate::rowset::row_set::RowSet;

/// The frames of the postings section, with their bytes if the whole section was read.
#[derive(Debug, Clone)]
pub(crate) struct Postings {
    frames: Arc<[PostingsFrame]>,
    /// The frame with the type of each row.
    row_types: Option<Arc<PostingsFrame>>,
}

#[derive(Debug)]
struct PostingsFrame {
    /// Its offset in the concatenated raw frames.
    start: usize,
    raw_length: usize,
    /// The estimated size of its lists once their types are expanded to rows. `None` before format 4.
    expanded_length: Option<usize>,
    /// Its compressed bytes in the section.
    byte_range: Range<u64>,
    source: PostingsFrameSource,
}

/// Where a frame comes from.
#[derive(Debug)]
enum PostingsFrameSource {
    /// The compressed bytes.
    InMemory(Bytes),
    /// Loaded on demand, and verified with this checksum.
    Lazy(u32),
}

impl PostingsFrame {
    fn unpack(&self, packed: &[u8]) -> Result<Bytes, BlockError> {
        if let PostingsFrameSource::Lazy(crc32c) = &self.source {
            verify_checksum(SECTION, packed, *crc32c)?;
        }
        Decompressor::default().decompress(SECTION, packed, self.raw_length)
    }

    fn has_types(&self) -> bool {
        self.expanded_length.is_some_and(|length| length > 0)
    }
}

impl Postings {
    /// Reads the whole section.
    pub(crate) fn parse(section: &Bytes, version: FormatVersion) -> Result<Postings, BlockError> {
        let corrupt = |reason| BlockError::corrupt(SECTION, reason);
        let (rest, length) =
            section.split_last_chunk::<4>().ok_or_else(|| corrupt("it is too short"))?;
        let length = u32::from_le_bytes(*length) as usize;
        let packed = rest.len().checked_sub(length).ok_or_else(|| corrupt("it is too short"))?;
        let mut reader = SectionReader::new(SECTION, &rest[packed..]);
        Postings::read(&mut reader, packed as u64, version, |_, byte_range| {
            let byte_range =
                usize::try_from(byte_range.start).ok().zip(usize::try_from(byte_range.end).ok());
            let (start, end) =
                byte_range.ok_or_else(|| corrupt("a frame is outside the section"))?;
            Ok(PostingsFrameSource::InMemory(section.slice(start..end)))
        })
    }

    /// Parses the directory of a section of `length` bytes, whose frames are loaded on demand.
    pub(crate) fn from_directory(
        directory: &[u8],
        length: u64,
        version: FormatVersion,
    ) -> Result<Postings, BlockError> {
        let mut reader = SectionReader::new(SECTION, directory);
        Postings::read(&mut reader, length, version, |reader, _| {
            Ok(PostingsFrameSource::Lazy(reader.u32()?))
        })
    }

    fn read(
        reader: &mut SectionReader<'_>,
        length: u64,
        version: FormatVersion,
        source: impl Fn(&mut SectionReader<'_>, &Range<u64>) -> Result<PostingsFrameSource, BlockError>,
    ) -> Result<Postings, BlockError> {
        let (mut start, mut at) = (0usize, 0u64);
        let mut frames = Vec::new();
        while reader.remaining() > 0 {
            let (raw_length, packed_length) = (reader.varint_u32()?, reader.varint_u32()?);
            let expanded =
                (version >= FormatVersion::V4).then(|| reader.varint_u32()).transpose()?;
            let expanded_length = expanded.map(|length| length as usize);
            let byte_range = at..at.saturating_add(u64::from(packed_length));
            if byte_range.end > length {
                return Err(reader.corrupt("a frame is outside the section"));
            }
            let raw_length = raw_length as usize;
            at = byte_range.end;
            let source = source(reader, &byte_range)?;
            frames.push(PostingsFrame { start, raw_length, expanded_length, byte_range, source });
            start = start.saturating_add(raw_length);
        }
        let has_types = frames.iter().any(PostingsFrame::has_types);
        let row_types = frames.pop_if(|_| has_types).map(Arc::new);
        Ok(Postings { frames: frames.into(), row_types })
    }

    pub(crate) fn len(&self) -> usize {
        self.frames.len()
    }

    /// About how many bytes all lists take in memory.
    pub(crate) fn memory_bytes(&self) -> usize {
        let bytes = |frame: &PostingsFrame| frame.raw_length + frame.expanded_length.unwrap_or(0);
        // The rows that are sorted by type take twice as much as their types.
        self.frames.iter().map(bytes).sum::<usize>()
            + 3 * self.row_types.as_deref().map_or(0, bytes)
    }

    fn frame(&self, part: IndexPart) -> Option<&PostingsFrame> {
        match part {
            IndexPart::Postings(number) => self.frames.get(number as usize),
            _ => self.row_types.as_deref(),
        }
    }

    /// Where a frame of lists or the types of the rows lie in the section.
    pub(crate) fn part_range(&self, part: IndexPart) -> Option<Range<u64>> {
        self.frame(part).map(|frame| frame.byte_range.clone())
    }

    /// Verifies and opens such a part, in a block with so many rows.
    pub(crate) fn open_part(
        &self,
        part: IndexPart,
        packed: &[u8],
        rows: u32,
    ) -> Result<IndexPartContent, BlockError> {
        let frame = self.frame(part).ok_or(BlockError::corrupt(SECTION, "a frame is missing"))?;
        let raw = frame.unpack(packed)?;
        Ok(match part {
            IndexPart::Postings(_) => {
                IndexPartContent::Postings(Arc::new(OpenFrame::new(raw, frame.expanded_length)))
            }
            _ => IndexPartContent::RowTypes(Arc::new(RowTypes::parse(&raw, rows)?)),
        })
    }

    /// Adds the rows of a list, which has `count` of the block's `rows`, to `into`. Does nothing if
    /// that needs a part which is missing from `parts`.
    pub(crate) fn add(
        &self,
        byte_range: &Range<usize>,
        count: u32,
        rows: u32,
        into: &mut RowSet,
        parts: &LoadedIndexParts,
    ) -> Result<(), BlockError> {
        self.read_list(byte_range, count, rows, parts, |list| list.add_to(into))
    }

    /// As [`Postings::add`], for a list that names no types, so that these are not requested in advance.
    pub(crate) fn add_untyped(
        &self,
        byte_range: &Range<usize>,
        count: u32,
        rows: u32,
        into: &mut RowSet,
        parts: &LoadedIndexParts,
    ) -> Result<(), BlockError> {
        let is_missing = |number: usize| {
            matches!(self.frames[number].source, PostingsFrameSource::Lazy(_))
                && parts.frame(number).is_none()
        };
        match self.frame_of(byte_range).is_some_and(is_missing) {
            true => Ok(()),
            false => self.add(byte_range, count, rows, into, parts),
        }
    }

    /// The number of the frame with a list.
    fn frame_of(&self, byte_range: &Range<usize>) -> Option<usize> {
        self.frames.partition_point(|frame| frame.start <= byte_range.start).checked_sub(1)
    }

    /// Requests what a list with `count` rows needs, without reading it.
    pub(crate) fn require(&self, byte_range: &Range<usize>, count: u32, parts: &LoadedIndexParts) {
        let Some(number) = self.frame_of(byte_range) else { return };
        // Such a short list has types, or is dense. Asking for both parts at once saves a round trip.
        let is_short = byte_range.len() <= count as usize;
        if parts.frame(number).is_none() && is_short && self.frames[number].has_types() {
            parts.row_types();
        }
    }

    /// Requests what any list needs.
    pub(crate) fn require_all(&self, parts: &LoadedIndexParts) {
        for (number, frame) in self.frames.iter().enumerate() {
            if parts.frame(number).is_none() && frame.has_types() {
                parts.row_types();
            }
        }
    }

    /// Passes the list in a byte range to `read`. It has `count` of the block's `rows`. Does nothing if
    /// that needs a part which is missing from `parts`.
    pub(crate) fn read_list(
        &self,
        byte_range: &Range<usize>,
        count: u32,
        rows: u32,
        parts: &LoadedIndexParts,
        read: impl FnOnce(StoredPostingList<'_>) -> Result<(), BlockError>,
    ) -> Result<(), BlockError> {
        let outside = || BlockError::corrupt(SECTION, "a list is outside the section");
        let number = self.frame_of(byte_range).ok_or_else(outside)?;
        let frame = &self.frames[number];
        if !parts.has_frame(number) {
            self.supply_from_memory(IndexPart::Postings(to_u32(number)), rows, parts)?;
        }
        if frame.has_types() && !parts.has_row_types() {
            self.supply_from_memory(IndexPart::RowTypes, rows, parts)?;
        }
        let Some(open) = parts.frame(number) else {
            self.require(byte_range, count, parts);
            return Ok(());
        };
        let end = byte_range.end.checked_sub(frame.start).ok_or_else(outside)?;
        let types = (|| parts.row_types().map(Arc::as_ref), &parts.type_expander);
        open.read_list(byte_range.start - frame.start..end, (count, rows), types, read)
    }

    /// Opens a part, if the whole section was read.
    fn supply_from_memory(
        &self,
        part: IndexPart,
        rows: u32,
        parts: &LoadedIndexParts,
    ) -> Result<(), BlockError> {
        if let Some(PostingsFrameSource::InMemory(packed)) = self.frame(part).map(|it| &it.source) {
            parts.supply(part, OpenIndexPart(self.open_part(part, packed, rows)?));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
