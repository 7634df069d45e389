//! The resources of a block, as a part of their own. With thousands of pods they take megabytes,
//! which rollups, filters and lists of split traces do not need.

use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, BlockRecords, SectionKind};

use super::cache::CachedPartKind;
use super::reader::BlockSource;
use super::reads::ReadPath;
use crate::QueryError;

/// What a block needs for each resource, even if that is shared: a pointer, and its part of the
/// dictionary of services.
const REFERENCE_BYTES: usize = 24;

/// Decoded resources, with the size of their entry in the cache.
type SizedRecords = (Arc<BlockRecords>, usize);

pub(super) struct BlockWithResources {
    pub(super) block: Arc<Block>,
    /// The memory of its resources that counts neither for its tail nor for the shared ones.
    pub(super) resource_bytes: usize,
}

impl BlockSource {
    /// Opens the block for searching it and for decoding its pages.
    pub(super) async fn open_with_resources(&self) -> Result<BlockWithResources, QueryError> {
        let block = self.open_block().await?;
        if block.has_resources() {
            return Ok(BlockWithResources { block, resource_bytes: 0 });
        }
        let make = self.retry_if_corrupt(|via| self.read_resources(&block, via));
        let (records, bytes) = &*self.get_or_load_part(CachedPartKind::Resources, make).await?;
        let block = Arc::new(block.with_records(Arc::clone(records)));
        Ok(BlockWithResources { block, resource_bytes: *bytes })
    }

    async fn read_resources(
        &self,
        block: &Arc<Block>,
        via: ReadPath,
    ) -> Result<(SizedRecords, usize), QueryError> {
        let packed = self.reader.cache.remove(&self.key(CachedPartKind::PackedResources));
        if let Some(packed) = packed.and_then(|packed| packed.downcast_ref().cloned()) {
            return self.decode_resources(block, packed).await;
        }
        let range = block.footer().section_range(SectionKind::Resources);
        let section = self.read(range.map_err(QueryError::block(&self.info.name))?, via).await?;
        let entry = self.decode_resources(block, section.bytes.clone()).await?;
        self.write_disk_cache([section]);
        Ok(entry)
    }

    async fn decode_resources(
        &self,
        block: &Arc<Block>,
        packed: Bytes,
    ) -> Result<(SizedRecords, usize), QueryError> {
        let (block, cache) = (Arc::clone(block), self.reader.cache.clone());
        self.compute(move || {
            let (mut resources, values) = block.read_resources(&packed)?;
            let bytes = cache.share_resources(&mut resources)
                + resources.len() * REFERENCE_BYTES
                + values.memory_bytes();
            Ok(((block.records_with(resources, values), bytes), bytes))
        })
        .await
    }
}
