//! Detects that the bucket holds a different block than the catalog lists. Such a block can be
//! intact, with valid checksums, so only its footer reveals it.

use clew_model::TenantBlock;

use super::footer::BlockFooter;
use crate::error::BlockError;

/// What the catalog expects in the footer of a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockIdentity<'a> {
    pub block: &'a TenantBlock,
    /// The shard that its object's key names.
    pub shard: u64,
    /// The incarnation and last log index from the key of a flushed object. `None` for a merged
    /// one.
    pub flush: Option<(u64, u64)>,
}

impl BlockIdentity<'_> {
    /// Checks that the footer belongs to this block.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] naming the first mismatch.
    pub fn check(&self, footer: &BlockFooter) -> Result<(), BlockError> {
        let (origin, block) = (footer.origin, self.block);
        let is_same_flush =
            self.flush.is_none_or(|flush| flush == (origin.incarnation, origin.through));
        let later = |end: u64| end.max(block.min_time.0);
        let checks = [
            (footer.tenant == block.tenant, "the block belongs to another tenant"),
            (origin.shard == self.shard, "the block belongs to another shard"),
            (is_same_flush, "the block belongs to another flush"),
            (
                footer.spans == block.spans,
                "the block has a different number of spans than the catalog says",
            ),
            (
                footer.traces == block.traces,
                "the block has a different number of traces than the catalog says",
            ),
            (
                footer.split == block.splits,
                "the block has a different number of split traces than the catalog says",
            ),
            (
                footer.min_start == block.min_time.0,
                "the spans of the block start at a different time than the catalog says",
            ),
            (
                later(footer.max_end) == later(block.max_time.0),
                "the spans of the block end at a different time than the catalog says",
            ),
        ];
        match checks.into_iter().find(|(holds, _)| !holds) {
            Some((_, reason)) => Err(BlockError::corrupt("footer", reason)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use clew_model::{TenantId, UnixNanos};

    use super::*;
    use crate::format::compaction_meta::CompactionMeta;
    use crate::format::footer::{BlockOrigin, FormatVersion};

    fn footer() -> BlockFooter {
        BlockFooter {
            version: FormatVersion::V3,
            tenant: TenantId::single(),
            origin: BlockOrigin { shard: 3, incarnation: 2, from: 10, through: 20 },
            lineage: Vec::new(),
            spans: 9,
            traces: 4,
            split: 1,
            min_start: 100,
            max_end: 200,
            sections: Vec::new(),
            compaction_meta: CompactionMeta::default(),
            logs: None,
            tail_length: 0,
            footer_start: 0,
            footer_length: 0,
        }
    }

    #[test]
    fn another_blocks_footer_is_noticed() {
        type Change = fn(&mut BlockFooter);
        let changes: [Change; 9] = [
            |footer| footer.tenant = TenantId::parse("other").unwrap(),
            |footer| footer.origin.shard = 4,
            |footer| footer.origin.incarnation = 1,
            |footer| footer.origin.through = 21,
            |footer| footer.spans = 8,
            |footer| footer.traces = 5,
            |footer| footer.split = 0,
            |footer| footer.min_start = 101,
            |footer| footer.max_end = 199,
        ];
        let block = footer().block_range(0).unwrap();
        let identity = BlockIdentity { block: &block, shard: 3, flush: Some((2, 20)) };
        assert!(identity.check(&footer()).is_ok());
        for change in changes {
            let mut other = footer();
            change(&mut other);
            let refused = identity.check(&other);
            assert!(matches!(refused, Err(BlockError::Corrupt { .. })), "{other:?}");
        }
        // A merged block has no flush to compare, and an end time that the catalog raised still
        // matches.
        let merged = BlockIdentity { flush: None, ..identity };
        let origin = BlockOrigin { shard: 3, ..BlockOrigin::default() };
        assert!(merged.check(&BlockFooter { origin, ..footer() }).is_ok());
        let block = TenantBlock { max_time: UnixNanos(100), ..block.clone() };
        let raised = BlockIdentity { block: &block, ..identity };
        assert!(raised.check(&BlockFooter { max_end: 50, ..footer() }).is_ok());
    }
}
