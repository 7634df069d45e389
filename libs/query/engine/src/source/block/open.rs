//! Opens a block: reads its footer, and checks that it is the block that the catalog lists.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, BlockError, BlockFooter, BlockTraceIds, SectionKind, TraceFilter};

use super::cache::{CachedPartKind, resource_bytes};
use super::reader::BlockSource;
use super::reads::ReadPath;
use crate::QueryError;

/// Resources of up to this size are decoded with the tail. An entry of their own would save little.
const EAGER_RESOURCE_BYTES_MAX: u64 = 16 << 10;

/// Parts of a tail are only read on their own if that saves this many bytes, because reading the rest
/// later takes another round trip.
const SKIPPED_TAIL_BYTES_MIN: u64 = 128 << 10;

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
        self.get_or_load_part(CachedPartKind::Block, make).await
    }

    async fn read_tail(&self, via: ReadPath) -> Result<(Block, usize), QueryError> {
        let length = self.block.place.tail_length.into();
        let DecodedTail { block, bytes, packed_resources } =
            self.read_end(length, via, DecodedTail::new, |tail| tail.block.footer()).await?;
        if let Some(packed) = packed_resources {
            self.cache_section(CachedPartKind::PackedResources, packed);
        }
        Ok((block, bytes))
    }

    /// The start and the end of the tail, if the resources between them are worth skipping.
    pub(super) fn tail_parts(&self) -> Option<[Range<u64>; 2]> {
        let place = &self.block.place;
        let (start, end) = Block::estimate_tail_parts(place.spans, place.traces, place.splits);
        let skipped = u64::from(place.tail_length).saturating_sub(start.saturating_add(end));
        let first = place.length.checked_sub(place.tail_length.into())?;
        (skipped >= SKIPPED_TAIL_BYTES_MIN)
            .then(|| [first..first + start, place.length - end..place.length])
    }

    /// As [`BlockSource::open_block`], for a caller that will probably not need the resources.
    pub(super) async fn open_around_resources(&self) -> Result<Arc<Block>, QueryError> {
        let Some([start, end]) = self.tail_parts() else { return self.open_block().await };
        let make = async {
            // One read of both would include the resources.
            let (start, end) = futures::try_join!(
                self.read(start, ReadPath::Disk),
                self.read(end, ReadPath::Disk)
            )?;
            let (start, end) = (start.bytes, end.bytes);
            let bytes = 2 * (start.len() + end.len());
            match self.compute(move || Ok(Block::open_around_resources(&start, &end))).await? {
                Ok(block) if self.block.identity().check(block.footer()).is_ok() => {
                    Ok((block, bytes))
                }
                // The parts were too short, or the whole tail shows what is wrong.
                _ => self.retry_if_corrupt(|via| self.read_tail(via)).await,
            }
        };
        self.get_or_load_part(CachedPartKind::Block, make).await
    }

    /// The filter and the split IDs, without the rest of a large tail.
    pub(super) async fn trace_ids(&self) -> Result<BlockTraceIds, QueryError> {
        if let Some(ids) = self.cached_trace_ids() {
            return Ok(ids);
        }
        let place = &self.block.place;
        let length = BlockTraceIds::estimate_length(place.traces, place.splits);
        if u64::from(place.tail_length).saturating_sub(length) < SKIPPED_TAIL_BYTES_MIN {
            return Ok(self.open_block().await?.trace_ids().clone());
        }
        let decode = |end: &Bytes| {
            let footer = BlockFooter::parse(end)?;
            Ok((BlockTraceIds::parse(&footer, end)?, footer))
        };
        let make = self.retry_if_corrupt(|via| async move {
            let (ids, _) = self.read_end(length, via, decode, |(_, footer)| footer).await?;
            let bytes = ids.memory_bytes();
            Ok((ids, bytes))
        });
        self.get_or_load_part(CachedPartKind::TraceIds, make).await.map(Arc::unwrap_or_clone)
    }

    /// Decodes the last `length` bytes of the block, or more if `decode` asks for them.
    async fn read_end<T: Send + 'static>(
        &self,
        length: u64,
        via: ReadPath,
        decode: fn(&Bytes) -> Result<T, BlockError>,
        footer: fn(&T) -> &BlockFooter,
    ) -> Result<T, QueryError> {
        let block_length = self.block.place.length;
        let mut length = length.min(block_length);
        loop {
            let end = self.read(block_length - length..block_length, via).await?;
            let bytes = end.bytes.clone();
            let needed = match self.compute(move || Ok(decode(&bytes))).await? {
                Err(BlockError::TailTooShort { needed }) => needed,
                decoded => {
                    let decoded = decoded.map_err(QueryError::block(&self.info.name))?;
                    let checked = self.block.identity().check(footer(&decoded));
                    checked.map_err(QueryError::block(&self.info.name))?;
                    self.write_disk_cache([end]);
                    return Ok(decoded);
                }
            };
            // The catalog may list a shorter tail than the block has, but not a shorter block.
            if needed <= length || needed > block_length {
                return Err(self.corrupt("footer", "the block is longer than the catalog says"));
            }
            length = needed;
        }
    }

    /// # Errors
    /// [`QueryError`] if the block cannot be opened.
    pub async fn footer(&self) -> Result<BlockFooter, QueryError> {
        Ok(self.open_block().await?.footer().clone())
    }

    /// The trace ID filter, if it was read and is still cached.
    pub fn cached_filter(&self) -> Option<Arc<TraceFilter>> {
        Some(self.cached_trace_ids()?.filter)
    }

    fn cached_trace_ids(&self) -> Option<BlockTraceIds> {
        match self.cached::<Block>(CachedPartKind::Block) {
            Some(block) => Some(block.trace_ids().clone()),
            None => self.cached(CachedPartKind::TraceIds).map(Arc::unwrap_or_clone),
        }
    }
}
