//! A page of a skip index.
//!
//! Stored form: version (1 byte); seed (8 bytes); then varints: number of pages, its own number, number
//! of blocks, number of entries; the digests of the blocks, ascending (8 bytes each); the entries;
//! zeros; the CRC-32C of all that (4 bytes). Fixed-size numbers are little-endian.
//!
//! An entry says that a block has a hash. Entries ascend, and hashes count from the first of the page.
//!
//! - Version 1, for traces: each is a varint, the distance from the previous hash times the number of
//!   blocks, plus the ordinal of its block.
//! - Version 2, for values: first a byte of flags for each block (1: it lacks grams, 2: it is thinned),
//!   and a byte with the length of remainders. Then each entry is the [Rice code](super::rice) of the
//!   distance from the previous position, which is a hash times the number of blocks, plus the ordinal.

use std::ops::{ControlFlow, Range};

use clew_model::wire::put_varint;

use super::rice::{REMAINDER_BITS_MAX, RiceReader, put_gaps, remainder_bits};
use super::{IndexedBlock, ORDINAL_BITS, PageVersion, SKIP_INDEX_BLOCKS_MAX, SkipIndexLayout};
use crate::encoding::codec::{SectionReader, verify_checksum};
use crate::error::BlockError;

const SECTION: &str = "skip index";

const LACKS_GRAMS: u8 = 1;
const IS_THINNED: u8 = 2;

/// A hash and the ordinal of a block that has it. Entries are ordered by hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SkipIndexEntry(u64);

impl SkipIndexEntry {
    pub(super) const fn new(hash: u64, ordinal: usize) -> SkipIndexEntry {
        SkipIndexEntry(hash << ORDINAL_BITS | ordinal as u64)
    }

    pub(super) const fn hash(self) -> u64 {
        self.0 >> ORDINAL_BITS
    }

    const fn ordinal(self) -> u64 {
        self.0 & ((1 << ORDINAL_BITS) - 1)
    }
}

/// How a page begins.
fn page_prefix(layout: SkipIndexLayout, page: u32) -> Vec<u8> {
    let mut prefix = vec![layout.version as u8];
    prefix.extend_from_slice(&layout.seed.to_le_bytes());
    put_varint(&mut prefix, layout.pages().into());
    put_varint(&mut prefix, page.into());
    prefix
}

/// Appends a page without its padding and checksum. The entries ascend, and belong to it.
pub(super) fn put_page(
    out: &mut Vec<u8>,
    (layout, page): (SkipIndexLayout, u32),
    blocks: &[IndexedBlock],
    entries: &[SkipIndexEntry],
) {
    let (hashes, block_count) = (layout.hashes_of(page..page + 1), blocks.len() as u64);
    out.extend(page_prefix(layout, page));
    put_varint(out, block_count);
    put_varint(out, entries.len() as u64);
    out.extend(blocks.iter().flat_map(|block| block.digest.to_le_bytes()));
    if layout.version == PageVersion::Traces {
        let mut previous = hashes.start;
        for entry in entries {
            put_varint(out, (entry.hash() - previous) * block_count + entry.ordinal());
            previous = entry.hash();
        }
        return;
    }
    out.extend(blocks.iter().map(|block| {
        u8::from(block.lacks_grams) * LACKS_GRAMS + u8::from(block.is_thinned) * IS_THINNED
    }));
    let bits = remainder_bits((hashes.end - hashes.start) * block_count, entries.len() as u64);
    out.push(bits.to_le_bytes()[0]);
    let mut previous = 0;
    let gap = |entry: &SkipIndexEntry| {
        let position = (entry.hash() - hashes.start) * block_count + entry.ordinal();
        position - std::mem::replace(&mut previous, position)
    };
    put_gaps(out, entries.iter().map(gap), bits);
}

/// A verified page. Its entries stay encoded, which takes a quarter of the memory.
#[derive(Debug)]
pub struct SkipIndexPage {
    hashes: Range<u64>,
    /// By ascending digests.
    blocks: Vec<IndexedBlock>,
    entry_count: u64,
    /// `None` if the entries are varints.
    remainder_bits: Option<u32>,
    entries: Vec<u8>,
}

impl SkipIndexPage {
    /// Reads the page with this number.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] if it is damaged or another page, [`BlockError::UnsupportedVersion`]
    /// if it is from a later release.
    pub fn parse(layout: SkipIndexLayout, page: u32, bytes: &[u8]) -> Result<Self, BlockError> {
        let corrupt = |reason| BlockError::corrupt(SECTION, reason);
        let (body, checksum) = bytes.split_last_chunk().ok_or(corrupt("it is too short"))?;
        verify_checksum(SECTION, body, u32::from_le_bytes(*checksum))?;
        if let Some(version) = body.first().filter(|version| **version > layout.version as u8) {
            return Err(BlockError::UnsupportedVersion { version: (*version).into() });
        }
        let rest = body.strip_prefix(page_prefix(layout, page).as_slice());
        let mut reader = SectionReader::new(SECTION, rest.ok_or(corrupt("it is another page"))?);
        let (block_count, entry_count) = (reader.count(8)?, reader.varint()?);
        let digests = reader.take(8 * block_count)?.as_chunks::<8>().0.iter();
        let mut blocks =
            Vec::from_iter(digests.map(|it| IndexedBlock::new(u64::from_le_bytes(*it))));
        let mut remainder_bits = None;
        if layout.version == PageVersion::Values {
            for (block, flags) in blocks.iter_mut().zip(reader.take(block_count)?) {
                block.lacks_grams = flags & LACKS_GRAMS != 0;
                block.is_thinned = flags & IS_THINNED != 0;
            }
            remainder_bits = Some(u32::from(reader.u8()?));
        }
        if block_count > SKIP_INDEX_BLOCKS_MAX
            || !blocks.is_sorted_by(|a, b| a.digest < b.digest)
            || remainder_bits > Some(REMAINDER_BITS_MAX)
        {
            return Err(corrupt("it is malformed"));
        }
        let (hashes, entries) = (layout.hashes_of(page..page + 1), reader.rest().to_vec());
        Ok(SkipIndexPage { hashes, blocks, entry_count, remainder_bits, entries })
    }

    /// The blocks that the index covers. Their positions are their ordinals.
    pub fn blocks(&self) -> &[IndexedBlock] {
        &self.blocks
    }

    pub fn ordinal_of(&self, digest: u64) -> Option<usize> {
        self.blocks.binary_search_by_key(&digest, |block| block.digest).ok()
    }

    pub const fn entry_count(&self) -> u64 {
        self.entry_count
    }

    /// The ordinals of the blocks that may have one of the `hashes`, which ascend and belong to this page.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn look_up(&self, mut hashes: &[u64]) -> Result<Vec<usize>, BlockError> {
        let mut ordinals = Vec::new();
        self.visit_entries(|hash, ordinal| {
            while hashes.split_first().is_some_and(|(first, _)| *first < hash) {
                hashes = &hashes[1..];
            }
            let Some(first) = hashes.first() else { return ControlFlow::Break(()) };
            ordinals.extend((*first == hash).then_some(ordinal));
            ControlFlow::Continue(())
        })?;
        Ok(ordinals)
    }

    /// Visits the hash and the ordinal of each entry.
    #[inline]
    pub(super) fn visit_entries(
        &self,
        mut visit: impl FnMut(u64, usize) -> ControlFlow<()>,
    ) -> Result<(), BlockError> {
        let block_count = self.blocks.len() as u64;
        let mut varints = SectionReader::new(SECTION, &self.entries);
        let mut gaps = self.remainder_bits.map(|bits| RiceReader::new(&self.entries, bits));
        let (mut hash, mut ordinal) = (self.hashes.start, 0);
        let mut next = || {
            let distance = match &mut gaps {
                Some(gaps) => gaps.next()?.checked_add(ordinal)?,
                None => varints.varint().ok()?,
            };
            hash = hash.checked_add(distance.checked_div(block_count)?)?;
            ordinal = distance % block_count;
            (hash < self.hashes.end).then_some((hash, usize::try_from(ordinal).ok()?))
        };
        for _ in 0..self.entry_count {
            let Some((hash, ordinal)) = next() else {
                return Err(BlockError::corrupt(SECTION, "an entry is malformed"));
            };
            if visit(hash, ordinal).is_break() {
                break;
            }
        }
        Ok(())
    }

    pub fn memory_bytes(&self) -> usize {
        size_of_val(self.blocks.as_slice()) + self.entries.len()
    }
}
