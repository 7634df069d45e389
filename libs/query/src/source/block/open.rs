//! Opens a block: reads its footer, and checks that it is the block that the catalog lists.

use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, BlockError, SectionKind, TraceFilter};

use super::cache::{BlockCacheEntry, CachedPart, CachedPartKind, resource_bytes};
use super::reader::BlockSource;
use super::reads::ReadPath;
use crate::QueryError;

/// Resources of up to this size are decoded with the tail. An entry of their own would save little.
const EAGER_RESOURCE_BYTES_MAX: u64 = 16 << 10;

struct DecodedTail {
    block: Block,
    /// The approximate memory use of `block`.
    bytes: usize,
    /// The stored resources, if `block` lacks them.
    packed_resources: Option<Bytes>,
}

impl DecodedTail {
    fn new(tail: &Bytes) -> Result<DecodedTail, BlockError> {
        let (block, packed) = Block::open_without_resources(tail)?;
        let bytes = 2 * (tail.len() - packed.len());
        if block.footer().section(SectionKind::Resources)?.raw_length > EAGER_RESOURCE_BYTES_MAX {
            return Ok(DecodedTail { block, bytes, packed_resources: Some(packed) });
        }
        let (resources, values) = block.read_resources(&packed)?;
        let bytes = bytes
            + values.memory_bytes()
            + resources.iter().map(|each| resource_bytes(each)).sum::<usize>();
        let block = block.with_records(block.records_with(resources, values));
        Ok(DecodedTail { block, bytes, packed_resources: None })
    }
}

impl BlockSource {
    /// The block may lack its resources; see [`BlockSource::open_with_resources`].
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
            let opened = self.compute(move || Ok(DecodedTail::new(&bytes))).await?;
            let needed = match opened {
                Err(BlockError::TailTooShort { needed }) => needed,
                opened => {
                    let DecodedTail { block, bytes, packed_resources } =
                        opened.map_err(QueryError::block(&self.info.name))?;
                    let checked = self.block.identity().check(block.footer());
                    checked.map_err(QueryError::block(&self.info.name))?;
                    self.write_disk_cache([tail]);
                    if let Some(packed) = packed_resources {
                        let entry = BlockCacheEntry {
                            bytes: packed.len(),
                            cached: CachedPart::Section(packed),
                        };
                        self.cache_part(CachedPartKind::PackedResources, entry);
                    }
                    let cached = CachedPart::Block(Arc::new(block));
                    return Ok(BlockCacheEntry { cached, bytes });
                }
            };
            // The catalog may list a shorter tail than the block has, but not a shorter block.
            if needed <= tail_length || needed > self.block.place.length {
                return Err(self.corrupt("footer", "the block is longer than the catalog says"));
            }
            tail_length = needed;
        }
    }

    /// # Errors
    /// [`QueryError`] if the block cannot be opened.
    pub async fn footer(&self) -> Result<clew_block::BlockFooter, QueryError> {
        Ok(self.open_block().await?.footer().clone())
    }

    /// The trace ID filter, if the block was opened and is still cached.
    pub fn cached_filter(&self) -> Option<Arc<TraceFilter>> {
        match self.cached(CachedPartKind::Block)? {
            CachedPart::Block(block) => Some(Arc::clone(block.filter())),
            _ => None,
        }
    }
}
