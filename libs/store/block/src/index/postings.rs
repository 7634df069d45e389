//! Posting lists as they are stored: which rows have a term.
//!
//! A list is dense if it has at least 64 rows and at least one in sixteen of the block's; it is
//! then a roaring bitmap in the portable format. Any other list is varints: the first row, then for
//! each further row its distance from the one before. The number of rows is stored next to the
//! list, so nothing in the list says which form it has.
//!
//! Lists are packed in zstd frames of about 16 KiB, which saves a third. A list lies within one
//! frame, and is addressed by its offset in the concatenated raw frames. Stored form of the
//! section: the frames; per frame its raw and packed length (varints); the length of those numbers
//! (4 bytes).
//!
//! The same numbers with the CRC-32C of each packed frame are in the index directory, which is read
//! when a block is opened, so that frames can be fetched separately. Its form: per frame raw and
//! packed length (varints) and the checksum (4 bytes).

mod deltas;
mod read;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_model::wire::put_varint;
use roaring::RoaringBitmap;

use self::read::{SECTION, StoredPostingList, is_dense};
use crate::encoding::codec::{Compressor, Decompressor, SectionReader, to_u32, verify_checksum};
use crate::error::BlockError;
use crate::index::{IndexPart, IndexPartContent, LoadedIndexParts, OpenIndexPart};
use crate::rowset::row_set::RowSet;

/// A frame ends after the list that brings it to this size.
const FRAME_BYTES: usize = 16 << 10;
const FRAME_LEVEL: i32 = 1;

/// A list with at least one in this many rows is sorted with a bitmap. Scanning this many bits
/// costs about as much as sorting one row. All dense lists are among them.
const SORTED_BY_BITS: u64 = 256;

/// Turns rows in any order into posting lists; reused for all lists of a block.
#[derive(Debug)]
pub(crate) struct PostingsWriter {
    rows: u32,
    /// A bit for each row, lowest first. All are clear between lists.
    bits: Vec<[u8; 8]>,
    /// The current frame, and where it begins in the content of all frames.
    out: Vec<u8>,
    start: usize,
    frames: PackedPostingsFrames,
}

/// Packed frames with their raw and packed lengths.
#[derive(Debug, Default)]
struct PackedPostingsFrames {
    zstd: Compressor,
    packed: Vec<u8>,
    lengths: Vec<(usize, usize)>,
}

impl PackedPostingsFrames {
    fn put(&mut self, raw: &[u8]) -> Result<(), BlockError> {
        let packed = self.zstd.compress(raw, FRAME_LEVEL)?;
        self.packed.extend_from_slice(&packed);
        self.lengths.push((raw.len(), packed.len()));
        Ok(())
    }
}

impl PostingsWriter {
    /// For a block with that many rows.
    pub(crate) fn new(rows: u32) -> PostingsWriter {
        PostingsWriter {
            rows,
            bits: vec![[0; 8]; (rows as usize).div_ceil(64)],
            out: Vec::new(),
            start: 0,
            frames: PackedPostingsFrames::default(),
        }
    }

    /// Appends the rows of `list`, which may be changed, and returns how many distinct ones it has.
    pub(crate) fn put(&mut self, list: &mut Vec<u32>) -> Result<u32, BlockError> {
        let count = if list.len() as u64 * SORTED_BY_BITS >= u64::from(self.rows) {
            self.put_by_bits(list)?
        } else {
            list.sort_unstable();
            list.dedup();
            put_distances(&mut self.out, list.iter().copied());
            to_u32(list.len())
        };
        if self.out.len() >= FRAME_BYTES {
            self.end_frame()?;
        }
        Ok(count)
    }

    fn end_frame(&mut self) -> Result<(), BlockError> {
        if !self.out.is_empty() {
            self.frames.put(&self.out)?;
            self.start += self.out.len();
            self.out.clear();
        }
        Ok(())
    }

    /// Sorting by setting bits costs one pass over the block's rows, whatever the order. A dense list
    /// is stored from these bits directly.
    fn put_by_bits(&mut self, list: &[u32]) -> Result<u32, BlockError> {
        for row in list {
            if let Some(word) = self.bits.get_mut(*row as usize / 64) {
                word[*row as usize / 8 % 8] |= 1 << (row % 8);
            }
        }
        let words = self.bits.iter().map(|word| u64::from_le_bytes(*word));
        let count = words.clone().map(u64::count_ones).sum();
        if is_dense(count, self.rows) {
            let mut bitmap = RoaringBitmap::from_lsb0_bytes(0, self.bits.as_flattened());
            bitmap.optimize();
            bitmap
                .serialize_into(&mut self.out)
                .map_err(BlockError::engine("writing a posting list"))?;
        } else {
            let rows = (0u32..).zip(words).flat_map(|(at, word)| {
                let remaining = |left: u64| (left != 0).then_some(left);
                std::iter::successors(remaining(word), move |left| remaining(left & (left - 1)))
                    .map(move |left| at * 64 + left.trailing_zeros())
            });
            put_distances(&mut self.out, rows);
        }
        self.bits.fill([0; 8]);
        Ok(count)
    }

    /// The raw offset at which the next list will begin.
    pub(crate) fn position(&self) -> usize {
        self.start + self.out.len()
    }

    /// Returns the section, with the lists of `appended` after its own, and its directory.
    pub(crate) fn finish(
        mut self,
        mut appended: PostingsWriter,
    ) -> Result<(Vec<u8>, Vec<u8>), BlockError> {
        self.end_frame()?;
        appended.end_frame()?;
        let PackedPostingsFrames { packed: mut out, mut lengths, .. } = self.frames;
        out.append(&mut appended.frames.packed);
        lengths.append(&mut appended.frames.lengths);
        let start = out.len();
        let (mut directory, mut at) = (Vec::new(), 0);
        for (raw, packed) in lengths {
            let crc32c = crc32c::crc32c(&out[at..at + packed]);
            at += packed;
            for out in [&mut out, &mut directory] {
                put_varint(out, raw as u64);
                put_varint(out, packed as u64);
            }
            directory.extend_from_slice(&crc32c.to_le_bytes());
        }
        let length = to_u32(out.len() - start);
        out.extend_from_slice(&length.to_le_bytes());
        Ok((out, directory))
    }
}

/// Appends ascending rows in the form of a list that is not dense.
fn put_distances(out: &mut Vec<u8>, rows: impl Iterator<Item = u32>) {
    let mut before = 0;
    rows.for_each(|row| put_varint(out, u64::from(row - std::mem::replace(&mut before, row))));
}

/// The frames of the postings section, with their bytes if the whole section was read.
#[derive(Debug, Clone)]
pub(crate) struct Postings {
    frames: Arc<[PostingsFrame]>,
}

#[derive(Debug)]
struct PostingsFrame {
    /// Its offset in the concatenated raw frames.
    start: usize,
    raw_length: usize,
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

impl Postings {
    /// Reads the whole section.
    pub(crate) fn parse(section: &Bytes) -> Result<Postings, BlockError> {
        let corrupt = |reason| BlockError::corrupt(SECTION, reason);
        let (rest, length) =
            section.split_last_chunk::<4>().ok_or_else(|| corrupt("it is too short"))?;
        let length = u32::from_le_bytes(*length) as usize;
        let packed = rest.len().checked_sub(length).ok_or_else(|| corrupt("it is too short"))?;
        let mut reader = SectionReader::new(SECTION, &rest[packed..]);
        Postings::read(&mut reader, packed as u64, |_, byte_range| {
            let byte_range =
                usize::try_from(byte_range.start).ok().zip(usize::try_from(byte_range.end).ok());
            let (start, end) =
                byte_range.ok_or_else(|| corrupt("a frame is outside the section"))?;
            Ok(PostingsFrameSource::InMemory(section.slice(start..end)))
        })
    }

    /// Parses the directory of a section of `length` bytes, whose frames are loaded on demand.
    pub(crate) fn from_directory(directory: &[u8], length: u64) -> Result<Postings, BlockError> {
        let mut reader = SectionReader::new(SECTION, directory);
        Postings::read(&mut reader, length, |reader, _| {
            Ok(PostingsFrameSource::Lazy(reader.u32()?))
        })
    }

    fn read(
        reader: &mut SectionReader<'_>,
        length: u64,
        source: impl Fn(&mut SectionReader<'_>, &Range<u64>) -> Result<PostingsFrameSource, BlockError>,
    ) -> Result<Postings, BlockError> {
        let (mut start, mut at) = (0usize, 0u64);
        let mut frames = Vec::new();
        while reader.remaining() > 0 {
            let (raw_length, packed_length) = (reader.varint_u32()?, reader.varint_u32()?);
            let byte_range = at..at.saturating_add(u64::from(packed_length));
            if byte_range.end > length {
                return Err(reader.corrupt("a frame is outside the section"));
            }
            let raw_length = raw_length as usize;
            at = byte_range.end;
            let source = source(reader, &byte_range)?;
            frames.push(PostingsFrame { start, raw_length, byte_range, source });
            start = start.saturating_add(raw_length);
        }
        Ok(Postings { frames: frames.into() })
    }

    pub(crate) fn len(&self) -> usize {
        self.frames.len()
    }

    /// How many bytes all lists take.
    pub(crate) fn raw_length(&self) -> usize {
        self.frames.last().map_or(0, |frame| frame.start.saturating_add(frame.raw_length))
    }

    /// Where a frame lies in the section.
    pub(crate) fn frame_range(&self, frame: u32) -> Option<Range<u64>> {
        self.frames.get(frame as usize).map(|frame| frame.byte_range.clone())
    }

    /// Verifies and decompresses a frame.
    pub(crate) fn open_frame(&self, frame: u32, packed: &[u8]) -> Result<Bytes, BlockError> {
        let frame = self.frames.get(frame as usize);
        let frame = frame.ok_or(BlockError::NotLoaded { section: SECTION })?;
        if let PostingsFrameSource::Lazy(crc32c) = &frame.source {
            verify_checksum(SECTION, packed, *crc32c)?;
        }
        Decompressor::default().decompress(SECTION, packed, frame.raw_length)
    }

    /// Adds the rows of a list, which has `count` of the block's `rows`, to `into`. Does nothing if
    /// its frame is missing from `parts`.
    pub(crate) fn add(
        &self,
        byte_range: &Range<usize>,
        count: u32,
        rows: u32,
        into: &mut RowSet,
        parts: &LoadedIndexParts,
    ) -> Result<(), BlockError> {
        self.list(byte_range, count, rows, parts)?.map_or(Ok(()), |list| list.add_to(into))
    }

    /// Requests the frame of a list, without reading the list.
    pub(crate) fn require(&self, byte_range: &Range<usize>, parts: &LoadedIndexParts) {
        parts.frame(
            self.frames.partition_point(|frame| frame.start <= byte_range.start).wrapping_sub(1),
        );
    }

    /// The list in a byte range, which has `count` of the block's `rows`. `None` if its frame is
    /// missing from `parts`.
    pub(crate) fn list<'a>(
        &self,
        byte_range: &Range<usize>,
        count: u32,
        rows: u32,
        parts: &'a LoadedIndexParts,
    ) -> Result<Option<StoredPostingList<'a>>, BlockError> {
        let outside = || BlockError::corrupt(SECTION, "a list is outside the section");
        let at = self.frames.partition_point(|frame| frame.start <= byte_range.start);
        let at = at.checked_sub(1).ok_or_else(outside)?;
        let frame = self.frames.get(at).ok_or_else(outside)?;
        if let (None, PostingsFrameSource::InMemory(packed)) =
            (parts.loaded_frame(at), &frame.source)
        {
            let number = to_u32(at);
            let part = OpenIndexPart(IndexPartContent::Postings(self.open_frame(number, packed)?));
            parts.supply(IndexPart::Postings(number), part);
        }
        let Some(raw) = parts.frame(at) else { return Ok(None) };
        let end = byte_range.end.checked_sub(frame.start).ok_or_else(outside)?;
        let bytes = raw.get(byte_range.start - frame.start..end).ok_or_else(outside)?;
        Ok(Some(StoredPostingList { bytes, count, rows }))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::index::IndexPartCounts;

    fn counts(postings: &Postings) -> IndexPartCounts {
        IndexPartCounts { frames: postings.len(), ..IndexPartCounts::default() }
    }

    #[test]
    fn dense_lists_of_large_blocks_round_trip() {
        // A roaring bitmap has a container for every 65,536 rows.
        for rows in [65_535, 65_536, 65_537, 131_072, 200_001] {
            for step in [1, 2, 16, 17] {
                let expected: Vec<u32> = (0..rows).rev().step_by(step).rev().collect();
                let mut list = expected.iter().rev().chain(&expected[..9]).copied().collect();
                let mut writer = PostingsWriter::new(rows);
                let (count, end) = (writer.put(&mut list).unwrap(), writer.position());
                let (section, _) = writer.finish(PostingsWriter::new(rows)).unwrap();
                let postings = Postings::parse(&Bytes::from(section)).unwrap();
                let (parts, mut set) =
                    (LoadedIndexParts::new(counts(&postings), None), RowSet::new());
                postings.add(&(0..end), count, rows, &mut set, &parts).unwrap();
                assert!(set.iter().eq(expected), "{rows} rows, step {step}");
            }
        }
    }

    proptest! {
        #[test]
        fn lists_round_trip_in_any_order(
            rows in 1u32..3_000, list in proptest::collection::vec(any::<u32>(), 0..2_000),
        ) {
            let mut list: Vec<u32> = list.into_iter().map(|row| row % rows).collect();
            let model: BTreeSet<u32> = list.iter().copied().collect();
            let mut writer = PostingsWriter::new(rows);
            let count = writer.put(&mut list).unwrap();
            prop_assert_eq!(count as usize, model.len());
            // The scratch space must be clean for a second list.
            let first_end = writer.position();
            writer.put(&mut vec![0]).unwrap();
            let end = writer.position();
            let mut appended = PostingsWriter::new(rows);
            appended.put(&mut vec![0]).unwrap();
            let (section, directory) = writer.finish(appended).unwrap();
            let section = Bytes::from(section);
            let postings = Postings::parse(&section).unwrap();
            let parts = LoadedIndexParts::new(counts(&postings), None);
            let lazy_postings = Postings::from_directory(&directory, section.len() as u64).unwrap();
            let read = |byte_range: Range<usize>, count| {
                let mut set = RowSet::new();
                postings.add(&byte_range, count, rows, &mut set, &parts).unwrap();
                let set = set.iter().collect::<Vec<_>>();
                // A lazy index gives the same result after loading a single frame.
                let (lazy_parts, mut same) = (LoadedIndexParts::new(counts(&lazy_postings), None), RowSet::new());
                lazy_postings.add(&byte_range, count, rows, &mut same, &lazy_parts).unwrap();
                assert!(same.is_empty());
                let missing: Vec<IndexPart> = lazy_parts.take_missing_parts().into_iter().collect();
                let [IndexPart::Postings(frame)] = missing[..] else { panic!("{missing:?}") };
                let bytes = lazy_postings.frame_range(frame).unwrap();
                let at = |at: u64| usize::try_from(at).unwrap();
                let packed = &section[at(bytes.start)..at(bytes.end)];
                let raw = lazy_postings.open_frame(frame, packed).unwrap();
                lazy_parts.supply(missing[0], OpenIndexPart(IndexPartContent::Postings(raw)));
                lazy_postings.add(&byte_range, count, rows, &mut same, &lazy_parts).unwrap();
                assert_eq!(same.iter().collect::<Vec<_>>(), set);
                assert!(lazy_postings.open_frame(frame, &packed[1..]).is_err());
                set
            };
            if count > 0 {
                prop_assert_eq!(read(0..first_end, count), model.into_iter().collect::<Vec<_>>());
            }
            prop_assert_eq!(read(first_end..end, 1), [0]);
            prop_assert_eq!(read(end..end + 1, 1), [0]);
            prop_assert_eq!(postings.raw_length(), end + 1);
        }

        #[test]
        fn any_bytes_are_a_section_or_an_error(bytes: Vec<u8>, byte_range in 0usize..300) {
            if let Ok(postings) = Postings::parse(&Bytes::from(bytes)) {
                let parts = LoadedIndexParts::new(counts(&postings), None);
                let _ = postings.add(&(byte_range..byte_range + 2), 1, 10, &mut RowSet::new(), &parts);
            }
        }
    }
}
