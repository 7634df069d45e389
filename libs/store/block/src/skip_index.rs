//! Skip indexes: which of many blocks may contain a trace, or a value. See
//! `docs/design/skip-indexes.md`.
//!
//! An index consists of [pages](page) of one size, each for an equal share of the hashes. A page names
//! all covered blocks, so one read answers a look-up, and no header is needed. A large index is stored
//! in *parts*: objects with the same number of pages.

pub(crate) mod collector;
pub(crate) mod page;
mod rice;
pub(crate) mod tag_summary;
pub(crate) mod terms;
pub(crate) mod writer;

use std::ops::Range;

use clew_model::TraceId;

use self::terms::ValueTerm;
use crate::encoding::hash::hash64;

/// The bits of an entry that hold the ordinal of its block.
const ORDINAL_BITS: u32 = 12;

/// Maximum number of blocks that an index covers.
pub const SKIP_INDEX_BLOCKS_MAX: usize = 1 << ORDINAL_BITS;

/// A part of a value index has at most about this many entries, of two bytes each.
const PART_ENTRIES_MAX: u64 = 32 << 20;

/// The format of a page. The discriminant is its first byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum PageVersion {
    Traces = 1,
    Values = 2,
}

/// What a reader must know to find the page of a trace or a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SkipIndexLayout {
    version: PageVersion,
    seed: u64,
    pages_per_part: u32,
    parts: u32,
}

/// A block that an index covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct IndexedBlock {
    pub digest: u64,
    /// Whether it has too many words to index, so that no phrase rules it out.
    pub lacks_grams: bool,
    /// Whether sampling has removed some of its traces. Counts say so even if they skip the block.
    pub is_thinned: bool,
}

impl IndexedBlock {
    pub const fn new(digest: u64) -> IndexedBlock {
        IndexedBlock { digest, lacks_grams: false, is_thinned: false }
    }
}

impl SkipIndexLayout {
    pub fn of_traces(seed: u64, pages: u32) -> SkipIndexLayout {
        let pages_per_part = pages.max(1);
        SkipIndexLayout { version: PageVersion::Traces, seed, pages_per_part, parts: 1 }
    }

    /// `pages` is a multiple of `parts`.
    pub fn of_values(seed: u64, pages: u32, parts: u32) -> SkipIndexLayout {
        let parts = parts.max(1);
        let pages_per_part = (pages / parts).max(1);
        SkipIndexLayout { version: PageVersion::Values, seed, pages_per_part, parts }
    }

    /// A layout with the same hashes, for about this many entries.
    #[must_use]
    pub fn sized_for(self, entries: u64, blocks: usize) -> SkipIndexLayout {
        // The list of blocks, and the padding to the longest page, should be a small part of a page.
        let (per_page_min, per_block, parts) = match self.version {
            PageVersion::Traces => (4 << 10, 32, 1),
            PageVersion::Values => (16 << 10, 64, entries.div_ceil(PART_ENTRIES_MAX).max(1)),
        };
        let per_page = u64::max(per_page_min, per_block * blocks as u64);
        let clamp = |count: u64| u32::from(u16::try_from(count).unwrap_or(u16::MAX).max(1));
        let pages_per_part = clamp(entries.div_ceil(parts).div_ceil(per_page));
        SkipIndexLayout { pages_per_part, parts: clamp(parts), ..self }
    }

    pub const fn pages(&self) -> u32 {
        self.pages_per_part * self.parts
    }

    pub const fn parts(&self) -> u32 {
        self.parts
    }

    const fn hash_bits(&self) -> u32 {
        match self.version {
            // With 90 million traces in an index, one look-up in 760 opens a block in vain.
            PageVersion::Traces => 36,
            // A look-up opens one in 13,000 blocks of 1.3 million values in vain.
            PageVersion::Values => 34,
        }
    }

    pub fn hash_id(&self, id: &TraceId) -> u64 {
        hash64(self.seed, &id.0) >> (u64::BITS - self.hash_bits())
    }

    #[inline]
    pub fn hash_term(&self, term: ValueTerm) -> u64 {
        hash64(self.seed, &term.0.to_le_bytes()) >> (u64::BITS - self.hash_bits())
    }

    pub fn page_for_hash(&self, hash: u64) -> u32 {
        let page = (u128::from(hash) * u128::from(self.pages())) >> self.hash_bits();
        u32::try_from(page).unwrap_or(u32::MAX)
    }

    /// The hashes that belong to some pages.
    pub fn hashes_of(&self, pages: Range<u32>) -> Range<u64> {
        let first = |page: u32| {
            let first = (u128::from(page) << self.hash_bits()).div_ceil(self.pages().into());
            u64::try_from(first).unwrap_or(u64::MAX)
        };
        first(pages.start)..first(pages.end)
    }

    pub const fn part_of(&self, page: u32) -> u32 {
        page / self.pages_per_part
    }

    pub const fn pages_of(&self, part: u32) -> Range<u32> {
        part * self.pages_per_part..(part + 1) * self.pages_per_part
    }

    /// The bytes of a page in its part, which has `size` bytes.
    pub fn page_range(&self, page: u32, size: u64) -> Range<u64> {
        let length = size / u64::from(self.pages_per_part);
        let start = length * u64::from(page % self.pages_per_part);
        start..start + length
    }
}
