//! Finds the page of a rare value, which is not in the dictionary: a static function from the hash
//! of a value to its page, for values that lie in one page only, and a list for the others.
//!
//! Values that hardly ever repeat (request IDs) would dominate a dictionary, and are only ever
//! looked up whole. The function is a binary fuse construction (Graf and Lemire, "Binary Fuse
//! Filters", 2022) that stores a page number and eight bits of the hash where the filter stores
//! bits of the hash alone: an absent value yields a page once in 256 times, and the page then shows
//! that it has no such value.
//!
//! Stored form: number of listed values (varint); per value, sorted, its hash (8 bytes) and page
//! (varint); number of pages (varint); number of values of the function (varint), and if there are
//! any: seed (8 bytes), binary logarithm of the segment length (1), number of segments less 2
//! (varint), then the slots, each as many bits as a page number needs plus eight, lowest bit first.
//!
//! From format 4 on, four bits of the hash take the place of eight. A hash leaves out the key, so a value
//! that a trace has under several keys is stored once. And the list only has the upper halves of hashes, each
//! as its distance from the one before (varint).
//!
//! The bytes before the slots are the *header*. A lookup needs it and three slots, which are read
//! in chunks of 4 KiB if the block has checksums for them.

mod write;

use std::ops::Range;

use bytes::Bytes;
use clew_model::hash::fmix64;
use clew_model::wire::put_varint;

pub(crate) use self::write::LocatorWriter;
use crate::encoding::codec::{SectionReader, to_u32, verify_checksum};
use crate::error::BlockError;
use crate::format::footer::FormatVersion;

const SECTION: &str = "locator";

/// The section is read in chunks of this size.
const CHUNK_BYTES: usize = 4 << 10;

/// A value's hash and the page it lies in.
pub(crate) type LocatorEntry = (u64, u32);

/// Provides the chunks of a locator that is loaded lazily.
pub(crate) trait LocatorChunkSource {
    /// Returns `None` if the chunk is not loaded.
    fn locator_chunk(&self, number: usize) -> Option<&Bytes>;
}

/// The hash under which a value of a key is stored.
pub(crate) const fn locator_hash(version: FormatVersion, key: u64, value: u64) -> u64 {
    match version {
        FormatVersion::V2 | FormatVersion::V3 => fmix64(value ^ key.rotate_left(32)),
        FormatVersion::V4 => fmix64(value),
    }
}

/// What the list has of a hash.
const fn listed_hash(version: FormatVersion, hash: u64) -> u64 {
    match version {
        FormatVersion::V2 | FormatVersion::V3 => hash,
        FormatVersion::V4 => hash >> 32,
    }
}

/// The number of bits that tell most absent values from stored ones.
const fn check_bits(version: FormatVersion) -> u32 {
    match version {
        FormatVersion::V2 | FormatVersion::V3 => 8,
        FormatVersion::V4 => 4,
    }
}

/// The parameters that map a hash to its slots.
#[derive(Debug, Clone, Copy)]
struct LocatorLayout {
    seed: u64,
    segment_bits: u32,
    segments: u32,
}

impl LocatorLayout {
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "logarithms of a 32-bit count"
    )]
    fn for_values(count: usize) -> LocatorLayout {
        let count = count.max(2) as f64;
        let segment_bits = ((count.ln() / 3.33f64.ln() + 2.25).floor() as u32).min(18);
        let factor = (0.875 + 0.25 * 1e6f64.ln() / count.ln()).max(1.125);
        let slots = (count * factor).ceil();
        let segments = (slots / f64::from(1u32 << segment_bits)).ceil() as u32;
        LocatorLayout { seed: 0, segment_bits, segments: segments.saturating_sub(2).max(1) }
    }

    const fn slot_count(&self) -> usize {
        (self.segments as usize + 2) << self.segment_bits
    }

    /// The three slots of a hash that was mixed with the seed.
    #[inline]
    #[allow(
        clippy::cast_possible_truncation,
        reason = "the high half of a product of 64 by 32 bits"
    )]
    fn slots(&self, hash: u64) -> [usize; 3] {
        let length = 1usize << self.segment_bits;
        let range = (self.segments as u64) << self.segment_bits;
        let first = ((u128::from(hash) * u128::from(range)) >> 64) as usize;
        let mask = length - 1;
        [
            first,
            (first + length) ^ ((hash >> 18) as usize & mask),
            (first + 2 * length) ^ (hash as usize & mask),
        ]
    }
}

/// The required XOR of a value's three slots: the page, followed by some bits of the hash.
const fn slot_target(version: FormatVersion, hash: u64, page: u32) -> u64 {
    let bits = check_bits(version);
    (page as u64) << bits | (hash >> 37) & ((1 << bits) - 1)
}

const fn slot_bits(version: FormatVersion, pages: u32) -> u32 {
    check_bits(version) + (u32::BITS - pages.leading_zeros())
}

/// The layout of the section: the length of its header, and the CRC-32C of each chunk.
#[derive(Debug, Clone, Default)]
pub(crate) struct LocatorChunks {
    length: usize,
    header: usize,
    crc32c: Vec<u32>,
}

impl LocatorChunks {
    /// Appends the directory of a section: the length of its header (varint), then the checksums (4
    /// bytes each).
    pub(crate) fn encode_directory(
        out: &mut Vec<u8>,
        section: &[u8],
        version: FormatVersion,
    ) -> Result<(), BlockError> {
        let mut reader = SectionReader::new(SECTION, section);
        LocatorHeader::read(&mut reader, version)?;
        put_varint(out, (section.len() - reader.remaining()) as u64);
        for chunk in section.chunks(CHUNK_BYTES) {
            out.extend_from_slice(&crc32c::crc32c(chunk).to_le_bytes());
        }
        Ok(())
    }

    /// Reads the directory of a section of that length.
    pub(crate) fn read(
        reader: &mut SectionReader<'_>,
        length: u64,
    ) -> Result<LocatorChunks, BlockError> {
        let outside = || BlockError::corrupt(SECTION, "its parts do not fit together");
        let length = usize::try_from(length).map_err(|_| outside())?;
        let header = usize::try_from(reader.short_varint()?).map_err(|_| outside())?;
        let count = length.div_ceil(CHUNK_BYTES);
        if header > length || reader.remaining() != count.saturating_mul(4) {
            return Err(outside());
        }
        let crc32c = (0..count).map(|_| reader.u32()).collect::<Result<_, _>>()?;
        Ok(LocatorChunks { length, header, crc32c })
    }

    pub(crate) fn len(&self) -> usize {
        self.crc32c.len()
    }

    /// The byte range that [`RareValueLocator::open_header`] needs, rounded up to whole chunks.
    pub(crate) fn header_range(&self) -> Range<u64> {
        0..self.header.next_multiple_of(CHUNK_BYTES).min(self.length) as u64
    }

    /// The byte range of a chunk in the section.
    pub(crate) fn range(&self, chunk: u32) -> Option<Range<u64>> {
        let start =
            (chunk as usize).checked_mul(CHUNK_BYTES).filter(|start| *start < self.length)?;
        Some(start as u64..(start + CHUNK_BYTES).min(self.length) as u64)
    }

    /// Verifies consecutive chunks, starting with the chunk `first`.
    pub(crate) fn verify(&self, first: u32, bytes: &[u8]) -> Result<(), BlockError> {
        let sums = self.crc32c.get(first as usize..).unwrap_or_default();
        if bytes.len().div_ceil(CHUNK_BYTES) > sums.len() {
            return Err(BlockError::corrupt(SECTION, "its parts do not fit together"));
        }
        for (chunk, crc32c) in bytes.chunks(CHUNK_BYTES).zip(sums) {
            verify_checksum(SECTION, chunk, *crc32c)?;
        }
        Ok(())
    }
}

/// The part of the section before the slots.
#[derive(Debug, Clone)]
struct LocatorHeader {
    version: FormatVersion,
    listed: Vec<LocatorEntry>,
    pages: u32,
    layout: Option<LocatorLayout>,
}

impl LocatorHeader {
    fn read(
        reader: &mut SectionReader<'_>,
        version: FormatVersion,
    ) -> Result<LocatorHeader, BlockError> {
        let count = reader.count(2)?;
        let (mut listed, mut hash) = (Vec::with_capacity(count), 0u64);
        for _ in 0..count {
            hash = match version >= FormatVersion::V4 {
                true => hash.saturating_add(reader.short_varint()?),
                false => reader.u64()?,
            };
            listed.push((hash, reader.varint_u32()?));
        }
        if !listed.is_sorted() {
            return Err(reader.corrupt("its values are not sorted"));
        }
        let pages = reader.varint_u32()?;
        let mut layout = None;
        if reader.short_varint()? != 0 {
            let (seed, segment_bits) = (reader.u64()?, u32::from(reader.u8()?));
            let segments = reader.varint_u32()?;
            if segment_bits > 18 || segments == 0 {
                return Err(reader.corrupt("its segments have an invalid size"));
            }
            layout = Some(LocatorLayout { seed, segment_bits, segments });
        }
        Ok(LocatorHeader { version, listed, pages, layout })
    }

    /// How many bytes the slots take.
    fn slots_length(&self) -> usize {
        let bits = |layout: &LocatorLayout| {
            layout.slot_count() as u64 * u64::from(slot_bits(self.version, self.pages))
        };
        let length = |layout| usize::try_from(bits(layout) / 8 + 1).unwrap_or(usize::MAX);
        self.layout.as_ref().map_or(0, length)
    }
}

/// The storage of the slots.
#[derive(Debug, Clone)]
enum LocatorSlots {
    InMemory(Bytes),
    /// Loaded in chunks on demand. The first slot is at this offset of the section.
    Lazy(usize),
}

/// Maps the hash of a rare string to the pages that may contain it.
#[derive(Debug, Clone)]
pub(crate) struct RareValueLocator {
    header: LocatorHeader,
    slots: LocatorSlots,
}

impl RareValueLocator {
    /// Reads the section.
    pub(crate) fn parse(
        bytes: &Bytes,
        version: FormatVersion,
    ) -> Result<RareValueLocator, BlockError> {
        let mut reader = SectionReader::new(SECTION, bytes);
        let header = LocatorHeader::read(&mut reader, version)?;
        let at = bytes.len() - reader.remaining();
        let slots = reader.take(header.slots_length())?.len();
        reader.finish()?;
        Ok(RareValueLocator { header, slots: LocatorSlots::InMemory(bytes.slice(at..at + slots)) })
    }

    /// Parses only the header, from the first chunks of the section.
    pub(crate) fn open_header(
        chunks: &LocatorChunks,
        bytes: &[u8],
        version: FormatVersion,
    ) -> Result<RareValueLocator, BlockError> {
        chunks.verify(0, bytes)?;
        let mut reader = SectionReader::new(SECTION, bytes);
        let header = LocatorHeader::read(&mut reader, version)?;
        let at = bytes.len() - reader.remaining();
        if at.saturating_add(header.slots_length()) != chunks.length {
            return Err(reader.corrupt("its length is different than stated"));
        }
        Ok(RareValueLocator { header, slots: LocatorSlots::Lazy(at) })
    }

    /// The pages that may contain a value, given its hash and that of its key. Usually empty if the value is
    /// absent.
    pub(crate) fn candidate_pages(
        &self,
        key: u64,
        value: u64,
        parts: &impl LocatorChunkSource,
    ) -> Vec<u32> {
        let LocatorHeader { version, listed, pages: all, layout } = &self.header;
        let hash = locator_hash(*version, key, value);
        let short = listed_hash(*version, hash);
        let from = listed.partition_point(|(listed, _)| *listed < short);
        let listed = listed[from..].iter().take_while(|(listed, _)| *listed == short);
        let mut pages: Vec<u32> = listed.map(|(_, page)| *page).collect();
        if let Some(layout) = layout {
            let mixed = fmix64(hash.wrapping_add(layout.seed));
            let bits = slot_bits(*version, *all);
            // Read all three slots, so that all missing chunks are requested in one pass.
            let slots = layout.slots(mixed).map(|slot| self.slot_at(slot, bits, parts));
            let sum = slots.into_iter().fold(0, |sum, slot| sum ^ slot);
            let page = to_u32(usize::try_from(sum >> check_bits(*version)).unwrap_or(usize::MAX));
            if page < *all && slot_target(*version, mixed, page) == sum && !pages.contains(&page) {
                pages.push(page);
            }
        }
        pages
    }

    /// The bits of a slot; slots have at most 40.
    fn slot_at(&self, slot: usize, bits: u32, parts: &impl LocatorChunkSource) -> u64 {
        let at = slot * bits as usize;
        let mut word = [0u8; 8];
        match &self.slots {
            LocatorSlots::InMemory(slots) => {
                let rest = slots.get(at / 8..).unwrap_or_default();
                let length = rest.len().min(8);
                word[..length].copy_from_slice(&rest[..length]);
            }
            LocatorSlots::Lazy(start) => {
                let first = start + at / 8;
                let last = first + (at % 8 + bits as usize).div_ceil(8);
                for (byte, out) in (first..last).zip(&mut word) {
                    let chunk = parts.locator_chunk(byte / CHUNK_BYTES);
                    let chunk = chunk.map(Bytes::as_ref).unwrap_or_default();
                    *out = chunk.get(byte % CHUNK_BYTES).copied().unwrap_or_default();
                }
            }
        }
        (u64::from_le_bytes(word) >> (at % 8)) & ((1 << bits) - 1)
    }

    /// The approximate memory use in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        let slots = match &self.slots {
            LocatorSlots::InMemory(slots) => slots.len(),
            LocatorSlots::Lazy(_) => 0,
        };
        self.header.listed.len() * 16 + slots
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;
    use crate::index::{
        IndexPart, IndexPartContent, IndexPartCounts, LoadedIndexParts, OpenIndexPart,
    };

    /// The result of a lazily loaded locator, and the number of chunks read after its header.
    fn lookup_lazily(section: &Bytes, version: FormatVersion, hash: u64) -> (Vec<u32>, usize) {
        let mut directory = Vec::new();
        LocatorChunks::encode_directory(&mut directory, section, version).unwrap();
        let mut reader = SectionReader::new(SECTION, &directory);
        let chunks = LocatorChunks::read(&mut reader, section.len() as u64).unwrap();
        let at = |at: u64| usize::try_from(at).unwrap();
        let slice = |range: Range<u64>| section.slice(at(range.start)..at(range.end));
        let locator =
            RareValueLocator::open_header(&chunks, &slice(chunks.header_range()), version).unwrap();
        let parts = LoadedIndexParts::new(
            IndexPartCounts { slots: chunks.len(), ..IndexPartCounts::default() },
            None,
        );
        let mut read = 0;
        loop {
            let pages = locator.candidate_pages(0, hash, &parts);
            let missing = parts.take_missing_parts();
            if missing.is_empty() {
                return (pages, read);
            }
            for part in missing {
                let IndexPart::Slots(chunk) = part else { panic!("{part:?}") };
                let bytes = slice(chunks.range(chunk).unwrap());
                chunks.verify(chunk, &bytes).unwrap();
                assert!(chunks.verify(chunk, &bytes[1..]).is_err());
                parts.supply(part, OpenIndexPart(IndexPartContent::Slots(bytes)));
                read += 1;
            }
        }
    }

    fn assert_all_located(
        values: &[LocatorEntry],
        pages: u32,
        version: FormatVersion,
    ) -> RareValueLocator {
        let mut writer = LocatorWriter::new(version);
        values.iter().for_each(|(value, page)| writer.add(0, *value, *page));
        let section = Bytes::from(writer.finish(pages));
        let locator = RareValueLocator::parse(&section, version).unwrap();
        for (hash, _) in values.iter().step_by(values.len() / 50 + 1) {
            let (found, read) = lookup_lazily(&section, version, *hash);
            assert_eq!(found, locator.candidate_pages(0, *hash, &LoadedIndexParts::default()));
            assert!(read <= 6, "{read}");
        }
        let mut expected: BTreeMap<u64, BTreeSet<u32>> = BTreeMap::new();
        for (hash, page) in values {
            expected.entry(*hash).or_default().insert(*page);
        }
        for (hash, pages) in expected {
            let found: BTreeSet<u32> = locator
                .candidate_pages(0, hash, &LoadedIndexParts::default())
                .into_iter()
                .collect();
            assert!(found.is_superset(&pages), "{hash}");
            assert!(found.len() <= pages.len() + 1);
        }
        locator
    }

    fn any_version() -> impl Strategy<Value = FormatVersion> {
        prop::sample::select(vec![FormatVersion::V3, FormatVersion::V4])
    }

    proptest! {
        #[test]
        fn every_value_is_located(
            values in proptest::collection::vec((0u64..500, 0u32..9), 0..300),
            version in any_version(),
        ) {
            let values: Vec<LocatorEntry> =
                values.into_iter().map(|(hash, page)| (fmix64(hash), page)).collect();
            assert_all_located(&values, 9, version);
        }

        #[test]
        fn any_bytes_are_a_locator_or_an_error(bytes in any::<Vec<u8>>(), hash in any::<u64>(), version in any_version()) {
            if let Ok(locator) = RareValueLocator::parse(&Bytes::from(bytes), version) {
                let _ = locator.candidate_pages(0, hash, &LoadedIndexParts::default());
            }
        }

        #[test]
        fn any_directory_and_head_are_read_or_an_error(
            section in proptest::collection::vec(any::<u8>(), 0..9_000), header in 0u64..10_000,
            length in 0u64..20_000, hash: u64, version in any_version(),
        ) {
            let mut directory = Vec::new();
            put_varint(&mut directory, header);
            for chunk in section.chunks(CHUNK_BYTES) {
                directory.extend_from_slice(&crc32c::crc32c(chunk).to_le_bytes());
            }
            for length in [length, section.len() as u64] {
                let mut reader = SectionReader::new(SECTION, &directory);
                let Ok(chunks) = LocatorChunks::read(&mut reader, length) else { continue };
                let range = chunks.header_range();
                prop_assert!(range.end <= length);
                let end = usize::try_from(range.end).unwrap().min(section.len());
                if let Ok(locator) = RareValueLocator::open_header(&chunks, &section[..end], version) {
                    let parts = LoadedIndexParts::new(
                        IndexPartCounts { slots: chunks.len(), ..IndexPartCounts::default() },
                        None,
                    );
                    let _ = locator.candidate_pages(0, hash, &parts);
                }
            }
        }
    }

    #[test]
    fn false_positives_are_rare_and_a_value_takes_few_bits() {
        let values: Vec<LocatorEntry> =
            (0..200_000u32).map(|at| (fmix64(u64::from(at)), at / 700)).collect();
        for (version, located_max, bits_max) in
            [(FormatVersion::V3, 600, 20), (FormatVersion::V4, 4_000, 16)]
        {
            let locator = assert_all_located(&values, 286, version);
            let absent_values = (1_000_000..1_100_000u64).filter(|at| {
                !locator.candidate_pages(0, fmix64(*at), &LoadedIndexParts::default()).is_empty()
            });
            let located = absent_values.count();
            assert!(located < located_max, "{located} of 100,000");
            assert!(locator.memory_bytes() < 200_000 * bits_max / 8, "{}", locator.memory_bytes());
        }
    }

    #[test]
    fn equal_hashes_on_several_pages_are_listed() {
        let locator = assert_all_located(&[(7, 1), (7, 3), (7, 3), (9, 2)], 4, FormatVersion::V4);
        assert_eq!(&locator.candidate_pages(0, 7, &LoadedIndexParts::default())[..2], [1, 3]);
    }
}
