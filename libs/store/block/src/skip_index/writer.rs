//! Writes a skip index from the hashes of blocks and from the pages of other indexes, a few pages at a
//! time.

use std::ops::{ControlFlow, Range};

use super::page::{SkipIndexEntry, SkipIndexPage, put_page};
use super::{IndexedBlock, SKIP_INDEX_BLOCKS_MAX, SkipIndexLayout};
use crate::error::BlockError;

const PART_BYTES_MAX: usize = 1 << 30;
const CHECKSUM_BYTES: usize = 4;

#[derive(Debug)]
pub struct SkipIndexWriter {
    layout: SkipIndexLayout,
    /// By ascending digests.
    blocks: Vec<IndexedBlock>,
    /// The entries of new blocks that are not written yet, the last one first.
    of_blocks: Vec<SkipIndexEntry>,
    /// The same of other indexes, in ascending runs.
    of_indexes: Vec<SkipIndexEntry>,
    next_page: u32,
    /// The current part.
    bytes: Vec<u8>,
    /// The pages in `bytes`, which have neither padding nor checksums yet.
    pages: Vec<Range<usize>>,
}

impl SkipIndexWriter {
    /// A writer for an index that covers these blocks. Each comes with its hashes, or with none if they
    /// are in the [pages of another index](Self::add_page).
    ///
    /// # Errors
    /// [`BlockError::Limit`] if there are too many.
    pub fn new(
        layout: SkipIndexLayout,
        mut covered: Vec<(IndexedBlock, Vec<u64>)>,
    ) -> Result<SkipIndexWriter, BlockError> {
        if covered.len() > SKIP_INDEX_BLOCKS_MAX {
            let limit = SKIP_INDEX_BLOCKS_MAX as u64;
            return Err(BlockError::Limit { what: "blocks in a skip index", limit });
        }
        covered.sort_unstable_by_key(|(block, _)| block.digest);
        let blocks = covered.iter().map(|(block, _)| *block).collect();
        let mut of_blocks = Vec::with_capacity(covered.iter().map(|of| of.1.len()).sum());
        for (ordinal, (_, hashes)) in covered.into_iter().enumerate() {
            of_blocks.extend(hashes.into_iter().map(|hash| SkipIndexEntry::new(hash, ordinal)));
        }
        of_blocks.sort_unstable_by(|a, b| b.cmp(a));
        let (of_indexes, bytes, pages) = Default::default();
        Ok(SkipIndexWriter { layout, blocks, of_blocks, of_indexes, next_page: 0, bytes, pages })
    }

    /// Adds the entries that a page of another index has for the covered blocks.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn add_page(&mut self, page: &SkipIndexPage) -> Result<(), BlockError> {
        let find = |digest| self.blocks.binary_search_by_key(&digest, |own| own.digest).ok();
        let ordinals = Vec::from_iter(page.blocks().iter().map(|block| find(block.digest)));
        page.visit_entries(|hash, ordinal| {
            self.of_indexes.extend(ordinals[ordinal].map(|own| SkipIndexEntry::new(hash, own)));
            ControlFlow::Continue(())
        })
    }

    /// Writes the pages before `end`, whose hashes must all have been added. Returns their part if that
    /// is complete. They must not reach beyond it.
    ///
    /// # Errors
    /// [`BlockError::OutOfOrder`] if an entry was added too late, [`BlockError::Limit`] if the part is too
    /// large.
    pub fn write_pages(&mut self, end: u32) -> Result<Option<Vec<u8>>, BlockError> {
        let SkipIndexWriter { layout, blocks, of_blocks, of_indexes: entries, .. } = self;
        let hashes = layout.hashes_of(self.next_page..end);
        let later = of_blocks.partition_point(|entry| entry.hash() >= hashes.end);
        entries.extend(of_blocks.drain(later..).rev());
        // A stable sort only has to merge the runs.
        entries.sort();
        entries.dedup();
        if entries.first().is_some_and(|first| first.hash() < hashes.start) {
            return Err(BlockError::OutOfOrder);
        }
        let mut written = 0;
        for page in self.next_page..end {
            let (end, start) = (layout.hashes_of(page..page + 1).end, self.bytes.len());
            let until = entries.partition_point(|entry| entry.hash() < end);
            put_page(&mut self.bytes, (*layout, page), blocks, &entries[written..until]);
            self.pages.push(start..self.bytes.len());
            written = until;
        }
        entries.drain(..written);
        let part = layout.pages_of(layout.part_of(self.next_page));
        self.next_page = end;
        (end == part.end).then(|| self.finish_part()).transpose()
    }

    fn finish_part(&mut self) -> Result<Vec<u8>, BlockError> {
        let (mut bytes, pages) = (std::mem::take(&mut self.bytes), std::mem::take(&mut self.pages));
        let length = pages.iter().map(Range::len).max().unwrap_or(0) + CHECKSUM_BYTES;
        let size = length.saturating_mul(pages.len());
        if size > PART_BYTES_MAX {
            let limit = PART_BYTES_MAX as u64;
            return Err(BlockError::Limit { what: "bytes in a part of a skip index", limit });
        }
        // Spreads the pages in place, the last one first, because a part may be large.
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

#[cfg(test)]
mod tests {
    use clew_model::TraceId;
    use proptest::prelude::*;

    use super::*;

    fn hash(layout: SkipIndexLayout, number: u64) -> u64 {
        layout.hash_id(&TraceId(u128::from(number).to_be_bytes()))
    }

    /// Number `n` is in block `n % 3`.
    fn block(layout: SkipIndexLayout, digest: u64, numbers: u64) -> (IndexedBlock, Vec<u64>) {
        let own = (0..numbers).filter(|number| number % 3 == digest);
        (IndexedBlock::new(digest), own.map(|number| hash(layout, number)).collect())
    }

    /// The bytes of each page.
    fn write(mut writer: SkipIndexWriter) -> Vec<Vec<u8>> {
        let layout = writer.layout;
        let parts = (1..=layout.pages()).filter_map(|end| writer.write_pages(end).unwrap());
        let parts = Vec::from_iter(parts);
        let page = |page| {
            let part = &parts[layout.part_of(page) as usize];
            let range = layout.page_range(page, part.len() as u64);
            part[range.start.try_into().unwrap()..range.end.try_into().unwrap()].to_vec()
        };
        (0..layout.pages()).map(page).collect()
    }

    fn write_blocks(layout: SkipIndexLayout, digests: &[u64], numbers: u64) -> Vec<Vec<u8>> {
        let blocks = digests.iter().map(|digest| block(layout, *digest, numbers));
        write(SkipIndexWriter::new(layout, blocks.collect()).unwrap())
    }

    fn layouts(pages: u32, parts: u32) -> [SkipIndexLayout; 2] {
        [SkipIndexLayout::of_traces(7, pages), SkipIndexLayout::of_values(7, pages * parts, parts)]
    }

    proptest! {
        #[test]
        fn a_merged_index_finds_the_remaining_blocks(
            old_pages in 1u32..5, pages in 1u32..5, parts in 1u32..4, numbers in 0u64..60,
        ) {
            for (old, layout) in layouts(old_pages, 2).into_iter().zip(layouts(pages, parts)) {
                let blocks = vec![block(layout, 2, 0), block(layout, 1, numbers)];
                let mut writer = SkipIndexWriter::new(layout, blocks).unwrap();
                for (page, bytes) in (0..).zip(write_blocks(old, &[2, 0], numbers)) {
                    writer.add_page(&SkipIndexPage::parse(old, page, &bytes).unwrap()).unwrap();
                }
                let written = write(writer);
                for number in 0..numbers {
                    let at = layout.page_for_hash(hash(layout, number));
                    let page = SkipIndexPage::parse(layout, at, &written[at as usize]).unwrap();
                    let found = page.look_up(&[hash(layout, number)]).unwrap();
                    prop_assert_eq!(found, Vec::from_iter(page.ordinal_of(number % 3)));
                    prop_assert_eq!(page.ordinal_of(0), None);
                }
            }
        }

        #[test]
        fn any_entries_are_read_or_refused(entries: Vec<u8>, count: u8) {
            for layout in layouts(1, 1) {
                let mut page = write_blocks(layout, &[0, 1], 0).remove(0);
                page.truncate(page.len() - CHECKSUM_BYTES);
                page[12] = count % 128;
                page.extend(&entries);
                page.extend(crc32c::crc32c(&page).to_le_bytes());
                let page = SkipIndexPage::parse(layout, 0, &page).unwrap();
                let _ = page.look_up(&[u64::MAX]);
            }
        }
    }

    #[test]
    fn damaged_and_misplaced_pages_are_refused() {
        for layout in layouts(2, 1) {
            let page = &write_blocks(layout, &[0, 1, 2], 20)[0];
            assert!(SkipIndexPage::parse(layout, 0, page).is_ok());
            assert!(SkipIndexPage::parse(layout, 1, page).is_err());
            assert!(SkipIndexPage::parse(SkipIndexLayout { seed: 8, ..layout }, 0, page).is_err());
            for at in 0..page.len() {
                let mut damaged = page.clone();
                damaged[at] ^= 1;
                assert!(SkipIndexPage::parse(layout, 0, &damaged).is_err(), "{at}");
                assert!(SkipIndexPage::parse(layout, 0, &page[..at]).is_err(), "{at}");
            }
        }
    }

    /// Other releases read and write these pages.
    #[test]
    fn pages_keep_their_format() {
        let thinned = IndexedBlock { is_thinned: true, ..IndexedBlock::new(2) };
        let [traces, values] = layouts(1, 1).map(|layout| {
            let blocks = vec![(IndexedBlock::new(1), vec![3]), (thinned, vec![3, 5])];
            write(SkipIndexWriter::new(layout, blocks).unwrap()).remove(0)
        });
        let header =
            [&7u64.to_le_bytes()[..], &[1, 0, 2, 3], &1u64.to_le_bytes(), &2u64.to_le_bytes()];
        let body = |page: &[u8]| page[..page.len() - CHECKSUM_BYTES].to_vec();
        assert_eq!(body(&traces), [&[1], &header.concat()[..], &[6, 1, 5]].concat());
        // The gaps 6, 1 and 4, each as a one and 33 bits.
        let gaps = (13u128 | 3 << 34 | 9 << 68).to_le_bytes();
        assert_eq!(body(&values), [&[2], &header.concat()[..], &[0, 2, 33], &gaps[..13]].concat());
    }
}
