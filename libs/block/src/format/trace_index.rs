//! The trace index: which of many blocks may contain a trace. See `docs/design/trace-index.md`.
//!
//! An index consists of pages of one size, each for an equal share of the hashes of trace IDs. A
//! page names all covered blocks, so one read answers a look-up, and no header is needed.
//!
//! A page: version (1 byte); seed (8 bytes); then varints: number of pages, its own number, number
//! of blocks, number of entries; the digests of the blocks, ascending (8 bytes each); for each entry
//! a varint, the distance from the previous hash times the number of blocks, plus the ordinal of
//! its block; zeros; the CRC-32C of all that (4 bytes). Fixed-size numbers are little-endian.

use std::ops::Range;

use clew_model::TraceId;
use clew_model::wire::{ProtobufReader, put_varint};

use crate::encoding::hash::hash64;
use crate::error::BlockError;

const VERSION: u8 = 1;

/// With 90 million traces in an index, one look-up in 760 opens a block in vain.
const HASH_BITS: u32 = 36;

/// Maximum number of blocks that an index covers.
pub const TRACE_INDEX_BLOCKS_MAX: usize = 1 << 12;

/// A page has at least this many entries on average, and so many for each block that the list of
/// blocks is a small part of it.
const PAGE_ENTRIES_MIN: u64 = 4_096;
const PAGE_ENTRIES_PER_BLOCK: u64 = 32;

const INDEX_BYTES_MAX: usize = 1 << 30;
const CHECKSUM_BYTES: usize = 4;

/// A trace in a block. Entries are ordered by hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TraceIndexEntry {
    pub hash: u64,
    /// The digest of the block.
    pub block: u64,
}

/// What a reader must know to find the page of a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceIndexLayout {
    pub seed: u64,
    pub pages: u32,
}

impl TraceIndexLayout {
    /// The layout for about this many entries.
    pub fn for_entries(seed: u64, entries: u64, blocks: usize) -> TraceIndexLayout {
        let per_page = PAGE_ENTRIES_MIN.max(PAGE_ENTRIES_PER_BLOCK * blocks as u64);
        let pages = u16::try_from(entries.div_ceil(per_page)).unwrap_or(u16::MAX);
        TraceIndexLayout { seed, pages: u32::from(pages.max(1)) }
    }

    pub fn hash_id(&self, id: &TraceId) -> u64 {
        hash64(self.seed, &id.0) >> (u64::BITS - HASH_BITS)
    }

    pub fn page_for_hash(&self, hash: u64) -> u32 {
        let page = (u128::from(hash) * u128::from(self.pages)) >> HASH_BITS;
        u32::try_from(page).unwrap_or(u32::MAX)
    }

    /// The hashes that belong to a page.
    pub fn page_hashes(&self, page: u32) -> Range<u64> {
        let first = |page: u128| {
            let first = (page << HASH_BITS).div_ceil(u128::from(self.pages.max(1)));
            u64::try_from(first).unwrap_or(u64::MAX)
        };
        first(page.into())..first(u128::from(page) + 1)
    }

    /// The bytes of a page in an index of `size` bytes.
    pub fn page_range(&self, page: u32, size: u64) -> Range<u64> {
        let length = size / u64::from(self.pages.max(1));
        length * u64::from(page)..length * (u64::from(page) + 1)
    }

    /// How each page of this index begins.
    fn page_prefix(&self, page: u32) -> Vec<u8> {
        let mut prefix = vec![VERSION];
        prefix.extend_from_slice(&self.seed.to_le_bytes());
        put_varint(&mut prefix, self.pages.into());
        put_varint(&mut prefix, page.into());
        prefix
    }
}

/// Writes an index, one page after the other.
#[derive(Debug)]
pub struct TraceIndexWriter {
    layout: TraceIndexLayout,
    blocks: Vec<u64>,
    bytes: Vec<u8>,
    /// The pages in `bytes`, which have neither padding nor checksums yet.
    pages: Vec<Range<usize>>,
}

impl TraceIndexWriter {
    /// A writer for an index that covers the blocks with these digests.
    pub fn new(layout: TraceIndexLayout, mut blocks: Vec<u64>) -> TraceIndexWriter {
        blocks.sort_unstable();
        blocks.dedup();
        TraceIndexWriter { layout, blocks, bytes: Vec::new(), pages: Vec::new() }
    }

    /// Adds the next page. Entries of blocks that the index does not cover are left out.
    ///
    /// # Errors
    /// [`BlockError::OutOfOrder`] if an entry belongs to another page.
    pub fn push_page(&mut self, mut entries: Vec<TraceIndexEntry>) -> Result<(), BlockError> {
        let page = u32::try_from(self.pages.len()).unwrap_or(u32::MAX);
        let hashes = self.layout.page_hashes(page);
        if !entries.iter().all(|entry| hashes.contains(&entry.hash)) {
            return Err(BlockError::OutOfOrder);
        }
        entries.sort_unstable();
        entries.dedup();
        let (mut encoded, mut count, mut previous) = (Vec::new(), 0, hashes.start);
        for TraceIndexEntry { hash, block } in entries {
            let Ok(ordinal) = self.blocks.binary_search(&block) else { continue };
            put_varint(&mut encoded, (hash - previous) * self.blocks.len() as u64 + ordinal as u64);
            (count, previous) = (count + 1, hash);
        }
        let start = self.bytes.len();
        self.bytes.extend(self.layout.page_prefix(page));
        put_varint(&mut self.bytes, self.blocks.len() as u64);
        put_varint(&mut self.bytes, count);
        self.bytes.extend(self.blocks.iter().flat_map(|block| block.to_le_bytes()));
        self.bytes.extend(encoded);
        self.pages.push(start..self.bytes.len());
        Ok(())
    }

    /// The bytes of the index.
    ///
    /// # Errors
    /// [`BlockError::OutOfOrder`] if a page is missing, [`BlockError::Limit`] if it is too large.
    pub fn finish(self) -> Result<Vec<u8>, BlockError> {
        let TraceIndexWriter { layout, mut bytes, pages, .. } = self;
        if pages.len() as u64 != u64::from(layout.pages) {
            return Err(BlockError::OutOfOrder);
        }
        let length = pages.iter().map(Range::len).max().unwrap_or(0) + CHECKSUM_BYTES;
        let size = length.saturating_mul(pages.len());
        if size > INDEX_BYTES_MAX {
            let limit = INDEX_BYTES_MAX as u64;
            return Err(BlockError::Limit { what: "bytes in a trace index", limit });
        }
        // Spreads the pages in place, the last one first, because an index may be large.
        bytes.reserve_exact(size - bytes.len());
        bytes.resize(size, 0);
        for (number, written) in pages.into_iter().enumerate().rev() {
            let (start, used) = (number * length, written.len());
            bytes.copy_within(written, start);
            let (body, checksum) = bytes[start..][..length].split_at_mut(length - CHECKSUM_BYTES);
            body[used..].fill(0);
            checksum.copy_from_slice(&crc32c::crc32c(body).to_le_bytes());
        }
        Ok(bytes)
    }
}

/// A verified page of an index.
#[derive(Debug)]
pub struct TraceIndexPage {
    blocks: Vec<u64>,
    /// In ascending order.
    entries: Vec<TraceIndexEntry>,
}

impl TraceIndexPage {
    /// Reads the page with this number.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] if it is damaged or another page, [`BlockError::UnsupportedVersion`]
    /// if it is from a later release.
    pub fn parse(layout: TraceIndexLayout, page: u32, bytes: &[u8]) -> Result<Self, BlockError> {
        let corrupt = |reason| BlockError::Corrupt { section: "trace index", reason };
        let (body, checksum) = bytes.split_last_chunk().ok_or(corrupt("it is too short"))?;
        if crc32c::crc32c(body) != u32::from_le_bytes(*checksum) {
            return Err(corrupt("its checksum is wrong"));
        }
        if let Some(version) = body.first().filter(|version| **version > VERSION) {
            return Err(BlockError::UnsupportedVersion { version: (*version).into() });
        }
        let rest = body.strip_prefix(layout.page_prefix(page).as_slice());
        let rest = rest.ok_or(corrupt("it is another page"))?;
        TraceIndexPage::decode(rest, layout.page_hashes(page)).ok_or(corrupt("it is malformed"))
    }

    fn decode(bytes: &[u8], hashes: Range<u64>) -> Option<TraceIndexPage> {
        let mut reader = ProtobufReader::new(bytes);
        let (block_count, entry_count) = (reader.varint().ok()?, reader.varint().ok()?);
        let digest_bytes = usize::try_from(block_count.checked_mul(8)?).ok()?;
        let (digests, rest) = reader.rest().split_at_checked(digest_bytes)?;
        let blocks: Vec<u64> =
            digests.as_chunks::<8>().0.iter().copied().map(u64::from_le_bytes).collect();
        let (mut reader, mut hash) = (ProtobufReader::new(rest), hashes.start);
        let mut entries = Vec::with_capacity(usize::try_from(entry_count).ok()?.min(rest.len()));
        for _ in 0..entry_count {
            let value = reader.varint().ok()?;
            hash = hash.checked_add(value.checked_div(block_count)?)?;
            let block = *blocks.get(usize::try_from(value % block_count).ok()?)?;
            entries.push(TraceIndexEntry { hash, block });
        }
        let is_valid = hash < hashes.end && blocks.is_sorted_by(|a, b| a < b);
        is_valid.then_some(TraceIndexPage { blocks, entries })
    }

    /// The digests of the blocks that the index covers, ascending.
    pub fn blocks(&self) -> &[u64] {
        &self.blocks
    }

    pub fn entries(&self) -> &[TraceIndexEntry] {
        &self.entries
    }

    /// Whether the block certainly has no trace with this hash, which must belong to this page.
    pub fn rules_out(&self, entry: TraceIndexEntry) -> bool {
        self.blocks.binary_search(&entry.block).is_ok()
            && self.entries.binary_search(&entry).is_err()
    }

    pub fn memory_bytes(&self) -> usize {
        size_of_val(self.blocks.as_slice()) + size_of_val(self.entries.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn entry(layout: TraceIndexLayout, trace: u64, block: u64) -> TraceIndexEntry {
        TraceIndexEntry { hash: layout.hash_id(&TraceId(u128::from(trace).to_be_bytes())), block }
    }

    /// Trace `n` is in block `n % 3`.
    fn write(layout: TraceIndexLayout, traces: u64) -> Vec<u8> {
        let mut writer = TraceIndexWriter::new(layout, vec![2, 0, 1]);
        for page in 0..layout.pages {
            let all = (0..traces).map(|n| entry(layout, n, n % 3));
            let own = all.filter(|entry| layout.page_for_hash(entry.hash) == page);
            writer.push_page(own.collect()).unwrap();
        }
        writer.finish().unwrap()
    }

    fn page_bytes(layout: TraceIndexLayout, page: u32, bytes: &[u8]) -> &[u8] {
        let range = layout.page_range(page, bytes.len() as u64);
        &bytes[usize::try_from(range.start).unwrap()..usize::try_from(range.end).unwrap()]
    }

    proptest! {
        #[test]
        fn only_covered_blocks_without_the_trace_are_ruled_out(
            seed: u64, pages in 1u32..9, traces in 0u64..60,
        ) {
            let layout = TraceIndexLayout { seed, pages };
            let bytes = write(layout, traces);
            for n in 0..traces {
                let number = layout.page_for_hash(entry(layout, n, 0).hash);
                let page = page_bytes(layout, number, &bytes);
                let page = TraceIndexPage::parse(layout, number, page).unwrap();
                let kept = (0..4).filter(|block| !page.rules_out(entry(layout, n, *block)));
                prop_assert_eq!(kept.collect::<Vec<_>>(), [n % 3, 3]);
            }
        }

        #[test]
        fn any_bytes_are_a_page_or_refused(bytes: Vec<u8>) {
            let _ = TraceIndexPage::decode(&bytes, 0..1 << HASH_BITS);
        }
    }

    #[test]
    fn damaged_and_misplaced_pages_are_refused() {
        let layout = TraceIndexLayout { seed: 7, pages: 2 };
        let bytes = write(layout, 20);
        let page = page_bytes(layout, 0, &bytes);
        assert!(TraceIndexPage::parse(layout, 0, page).is_ok());
        assert!(TraceIndexPage::parse(layout, 1, page).is_err());
        assert!(TraceIndexPage::parse(TraceIndexLayout { seed: 8, ..layout }, 0, page).is_err());
        for at in 0..page.len() {
            let mut damaged = page.to_vec();
            damaged[at] ^= 1;
            assert!(TraceIndexPage::parse(layout, 0, &damaged).is_err(), "{at}");
            assert!(TraceIndexPage::parse(layout, 0, &page[..at]).is_err(), "{at}");
        }
    }
}
