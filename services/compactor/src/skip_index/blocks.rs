//! Reads what a skip index has of blocks: the IDs in their trace tables, or the values in their pages.

use clew_block::{BlockValueCollector, BlockValues, IndexedBlock, SkipIndexLayout, TagSummary};
use clew_catalog::SkipIndexKind;
use futures::future::join_all;

use super::plan::LiveBlock;
use super::store::IndexStore;
use crate::CompactorError;
use crate::pages::{InputBlock, damaged};

/// Up to this many blocks are read at the same time. For their values, they have to be small.
const BLOCKS_AT_ONCE: usize = 8;
const SMALL_BLOCK_BYTES: u64 = 1 << 20;

/// Number of pages whose values one step collects.
const PAGES_AT_ONCE: usize = 32;

/// A job reads no further blocks once it has this many hashes. Each takes 16 bytes of memory.
const NEW_HASHES_MAX: usize = 8 << 20;

/// The blocks that a job has read.
#[derive(Default)]
pub(super) struct NewBlocks<'a> {
    pub(super) live: Vec<&'a LiveBlock<'a>>,
    pub(super) hashes: Vec<(IndexedBlock, Vec<u64>)>,
    pub(super) tags: TagSummary,
}

impl NewBlocks<'_> {
    pub(super) fn hash_count(&self) -> usize {
        self.hashes.iter().map(|(_, hashes)| hashes.len()).sum()
    }
}

impl IndexStore {
    /// Blocks that cannot be read stay unindexed.
    pub(super) async fn read_blocks<'a>(
        &self,
        (kind, layout): (SkipIndexKind, SkipIndexLayout),
        mut blocks: &[&'a LiveBlock<'a>],
    ) -> Result<NewBlocks<'a>, CompactorError> {
        let mut new = NewBlocks::default();
        while !blocks.is_empty() && new.hash_count() < NEW_HASHES_MAX {
            let is_small = |live: &&&LiveBlock<'_>| {
                kind == SkipIndexKind::Traces || live.block.length <= SMALL_BLOCK_BYTES
            };
            let count = blocks.iter().take(BLOCKS_AT_ONCE).take_while(is_small).count().max(1);
            let (batch, mut reads) = (&blocks[..count], Vec::new());
            blocks = &blocks[count..];
            for live in batch {
                reads.push(self.read_block((kind, layout), live));
            }
            let (mut tags, mut summaries) = (std::mem::take(&mut new.tags), Vec::new());
            for (live, read) in batch.iter().zip(join_all(reads).await) {
                match read {
                    Ok(BlockValues { block, hashes, tags }) => {
                        new.live.push(live);
                        new.hashes.push((block, hashes));
                        summaries.push(tags);
                    }
                    // Merges and queries report damaged blocks.
                    Err(error @ CompactorError::Input { .. }) => {
                        tracing::debug!(%error, "cannot index a block");
                    }
                    Err(error) => return Err(error),
                }
            }
            let add = move || {
                summaries.into_iter().for_each(|summary| tags.append(summary, |_| true));
                tags
            };
            new.tags = self.throttle.compute(add).await?;
        }
        Ok(new)
    }

    async fn read_block(
        &self,
        (kind, layout): (SkipIndexKind, SkipIndexLayout),
        live: &LiveBlock<'_>,
    ) -> Result<BlockValues, CompactorError> {
        let input = InputBlock::open(&self.bucket, live.object.key, live.block.clone()).await?;
        if kind == SkipIndexKind::Values {
            return self.read_values(input, layout, live.digest()).await;
        }
        let table = input.trace_table(&self.bucket).await?;
        let hashes = table.entries().map(|trace| layout.hash_id(&trace.id())).collect();
        Ok(BlockValues {
            block: IndexedBlock::new(live.digest()),
            hashes,
            tags: TagSummary::default(),
        })
    }

    async fn read_values(
        &self,
        mut input: InputBlock,
        layout: SkipIndexLayout,
        digest: u64,
    ) -> Result<BlockValues, CompactorError> {
        let (block, count) = (input.block.clone(), input.block.pages().entries().len());
        let mut collector =
            self.throttle.compute(move || BlockValueCollector::new(block, layout)).await?;
        for first in (0..count).step_by(PAGES_AT_ONCE) {
            let mut pages = Vec::new();
            for number in first..count.min(first + PAGES_AT_ONCE) {
                pages.push((number, input.page(&self.bucket, number).await?));
            }
            let add = move || {
                let mut pages = pages.into_iter();
                let added = pages
                    .try_for_each(|(at, page)| collector.add_page(at, &page.packed, &page.columns));
                added.map(|()| collector)
            };
            let added = self.throttle.compute(add).await?;
            collector = added.map_err(|error| damaged(input.object, error))?;
        }
        self.throttle.compute(move || collector.finish(digest)).await
    }
}
