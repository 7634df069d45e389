//! An object packs the blocks of several tenants, one after the other. It has no header: each block
//! describes itself, and the catalog stores the byte range of each.

use clew_model::{TenantBlock, TenantId, UnixNanos};

use super::footer::BlockFooter;
use crate::error::BlockError;

impl BlockFooter {
    /// The catalog entry of the block if it ends at offset `end` of its object, or `None` if it
    /// would begin before the object. This lets an object be read backwards without a catalog,
    /// since the previous block ends where this one begins.
    pub fn block_range(&self, end: u64) -> Option<TenantBlock> {
        Some(TenantBlock {
            tenant: self.tenant.clone(),
            offset: end.checked_sub(self.block_length())?,
            length: self.block_length(),
            tail_length: self.tail_length,
            min_time: UnixNanos(self.min_start),
            max_time: UnixNanos(self.max_end),
            spans: self.spans,
            traces: self.traces,
            splits: self.split,
            ids: None,
            logs: self.logs.clone(),
        })
    }
}

/// Joins blocks into one object, in the order of their tenants.
///
/// # Errors
/// [`BlockError::Corrupt`] when one of them is not a block of the given tenant.
pub fn pack(
    mut blocks: Vec<(TenantId, Vec<u8>)>,
) -> Result<(Vec<u8>, Vec<TenantBlock>), BlockError> {
    blocks.sort_by(|(a, _), (b, _)| a.cmp(b));
    let length: usize = blocks.iter().map(|(_, block)| block.len()).sum();
    let mut object = Vec::new();
    let mut entries = Vec::with_capacity(blocks.len());
    for (tenant, block) in blocks {
        let footer = BlockFooter::parse(&block)?;
        if footer.tenant != tenant || footer.block_length() != block.len() as u64 {
            return Err(BlockError::corrupt("footer", "it belongs to another block"));
        }
        if object.is_empty() {
            // Most objects have one block, which is then not copied.
            object = block;
            object.reserve_exact(length - object.len());
        } else {
            object.extend_from_slice(&block);
        }
        let entry = footer.block_range(object.len() as u64);
        entries.push(entry.ok_or_else(|| BlockError::corrupt("footer", "its block is longer"))?);
    }
    Ok((object, entries))
}

/// Like [`pack`], for the last object of a merge. Records the merge's number of `objects` in each
/// footer.
///
/// # Errors
/// As [`pack`].
pub fn pack_last(
    blocks: Vec<(TenantId, Vec<u8>)>,
    objects: u32,
) -> Result<(Vec<u8>, Vec<TenantBlock>), BlockError> {
    let set_object_count = |(tenant, mut block): (TenantId, Vec<u8>)| {
        let mut footer = BlockFooter::parse(&block)?;
        let start = usize::try_from(footer.footer_start).unwrap_or(usize::MAX);
        footer.compaction_meta.objects = objects;
        block.truncate(start);
        block.extend_from_slice(&footer.to_bytes());
        Ok((tenant, block))
    };
    pack(blocks.into_iter().map(set_object_count).collect::<Result<_, BlockError>>()?)
}
