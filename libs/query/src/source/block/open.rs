//! Opens a block: reads its footer, and checks that it is the block that the catalog lists.

use std::sync::Arc;

use clew_block::{Block, BlockError, TraceFilter};

use super::cache::{BlockCacheEntry, CachedPart, CachedPartKind};
use super::reader::BlockSource;
use super::reads::ReadPath;
use crate::QueryError;

impl BlockSource {
    pub(super) async fn open_block(&self) -> Result<Arc<Block>, QueryError> {
        let make = self.retry_if_corrupt(|via| self.read_tail(via));
        match Box::pin(self.get_or_load_part(CachedPartKind::Block, make)).await? {
            CachedPart::Block(block) => Ok(block),
            _ => Err(self.wrong_part_error()),
        }
    }

    async fn read_tail(&self, via: ReadPath) -> Result<BlockCacheEntry, QueryError> {
        let mut tail_length = u64::from(self.block.place.tail_length).min(self.block.place.length);
        loop {
            let tail = self
                .read(self.block.place.length - tail_length..self.block.place.length, via)
                .await?;
            let bytes = tail.bytes.clone();
            let opened = self.compute(move || Ok(Block::open(&bytes))).await?;
            let needed = match opened {
                Err(BlockError::TailTooShort { needed }) => needed,
                opened => {
                    let block = opened.map_err(QueryError::block(&self.info.name))?;
                    let checked = self.block.identity().check(block.footer());
                    checked.map_err(QueryError::block(&self.info.name))?;
                    self.write_disk_cache([tail]);
                    let bytes = usize::try_from(tail_length).unwrap_or(usize::MAX);
                    let cached = CachedPart::Block(Arc::new(block));
                    return Ok(BlockCacheEntry { cached, bytes: bytes.saturating_mul(2) });
                }
            };
            // The catalog may list a shorter tail than the block has, but not a shorter block.
            if needed <= tail_length || needed > self.block.place.length {
                return Err(self.corrupt("footer", "the block is longer than the catalog says"));
            }
            tail_length = needed;
        }
    }

    /// The trace ID filter, if the block was opened and is still cached.
    pub fn cached_filter(&self) -> Option<Arc<TraceFilter>> {
        match self.cached(CachedPartKind::Block)? {
            CachedPart::Block(block) => Some(Arc::clone(block.filter())),
            _ => None,
        }
    }
}
