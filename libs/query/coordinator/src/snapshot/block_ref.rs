//! A block that a query reads, with the deletions that apply to it.

use std::sync::Arc;

use clew_catalog::{ObjectKey, TenantBlock};
use clew_engine::DeletedNames;
use clew_model::TraceId;
use clew_model::hash::hash;

/// A block to read.
#[derive(Debug, Clone)]
pub(crate) struct BlockRef {
    /// The object with the block.
    pub(crate) object: ObjectKey,
    /// Its position in the object, and what the catalog knows about it.
    pub(crate) block: TenantBlock,
    /// Traces that were deleted after the block was written, in ascending order.
    pub(crate) deleted: Arc<[TraceId]>,
    /// Names that were deleted from rollups since then.
    pub(crate) deleted_names: DeletedNames,
    /// Whether its spans have expired.
    pub(crate) is_rollup_only: bool,
    /// Whether the query reads its rollup from the sums of a checkpoint.
    pub(crate) is_summed: bool,
}

impl BlockRef {
    /// A random number that is the same on every node.
    pub(crate) fn hash(&self) -> u64 {
        hash(self.block.offset, &self.object.random().to_le_bytes())
    }

    /// The name of the block in messages.
    pub(crate) fn display_name(&self) -> String {
        format!("block {}", self.object)
    }
}
