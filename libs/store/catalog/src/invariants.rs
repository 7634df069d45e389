//! What must be true for any catalog. `clew fsck` and tests check it, so that a broken flush
//! protocol is noticed at once.

use std::collections::BTreeMap;

use clew_ring::ShardId;

use crate::key::ObjectKey;
use crate::object::ObjectMeta;
use crate::view::CatalogView;

/// A broken invariant of the flush protocol.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvariantViolation {
    /// Two flushes hold the same entries of a log.
    #[error("{first} and {second} contain the same log entries of shard {shard}")]
    Overlap {
        shard: ShardId,
        /// The flush that starts earlier.
        first: ObjectKey,
        /// The flush that starts before `first` ends.
        second: ObjectKey,
    },
    /// A flush holds entries that the watermark says are not in objects yet.
    #[error("{object} has log entries above the watermark of shard {shard}, {watermark}")]
    BeyondWatermark {
        shard: ShardId,
        object: ObjectKey,
        /// The log index through which everything is in objects.
        watermark: u64,
    },
}

impl CatalogView {
    /// Checks the flushes of the open shard logs in this view. Merged flushes are not checked.
    pub fn invariant_violations(&self) -> Vec<InvariantViolation> {
        let mut flushes: BTreeMap<ObjectKey, &ObjectMeta> = BTreeMap::new();
        for (object, _) in self.tenants().flat_map(|tenant| self.blocks(tenant)) {
            if self.shards.get(&object.shard()).map(|s| s.incarnation) == object.incarnation() {
                flushes.insert(object.key, object);
            }
        }
        let mut flushes: Vec<&ObjectMeta> = flushes.into_values().collect();
        flushes.sort_by_key(|object| (object.shard(), object.from, object.through.index));
        let overlaps = flushes.windows(2).filter_map(|pair| {
            let (first, second) = (pair[0], pair[1]);
            let shard = first.shard();
            let same = shard == second.shard() && second.from < first.through.index;
            same.then_some(InvariantViolation::Overlap {
                shard,
                first: first.key,
                second: second.key,
            })
        });
        let beyond = flushes.iter().filter_map(|object| {
            let log = self.shards.get(&object.shard())?;
            let (shard, watermark) = (log.shard, log.watermark.index);
            let object = (object.through.index > watermark).then_some(object.key)?;
            Some(InvariantViolation::BeyondWatermark { shard, object, watermark })
        });
        overlaps.chain(beyond).collect()
    }
}
