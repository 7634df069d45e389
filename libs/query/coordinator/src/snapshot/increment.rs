//! What has arrived between two snapshots.
//!
//! An *increment* has the blocks of the earlier snapshot, and heads that reach to the end of the later one.
//! So all that is new is in its heads, also if it has been flushed since.

use clew_engine::SplitSet;
use clew_proto::query::v1::Cut;
use futures::future::join_all;

use super::tenant::{SnapshotSource, TenantSnapshot};

impl SnapshotSource {
    /// `None` if a shard has a new leader, or has dropped flushed entries. The cuts of `earlier` must have
    /// been open all the time, and the result must not outlive them.
    pub(crate) async fn increment(
        &self,
        earlier: &TenantSnapshot,
        later: &TenantSnapshot,
    ) -> Option<TenantSnapshot> {
        let head = |cut: &Cut| (cut.shard, cut.incarnation, cut.stretch);
        if !earlier.cuts.iter().map(head).eq(later.cuts.iter().map(head)) {
            return None;
        }
        let extend = |(from, to): (Cut, Cut)| async move {
            let (cut, split) = if from.watermark == to.watermark {
                (to, later.head_split_ids.get(&to.shard)?.clone())
            } else {
                let shard = self.shards.cut_from(&later.tenant, to, from.watermark).await?;
                (shard.cut, SplitSet::from_iter(shard.split_ids))
            };
            (head(&cut) == head(&from) && cut.upto == to.upto && from.upto <= to.upto)
                .then_some((Cut { summed_upto: Some(from.upto), ..cut }, split))
        };
        let pairs = earlier.cuts.iter().copied().zip(later.cuts.iter().copied());
        let mut increment = earlier.with_cuts(Vec::new());
        for head in join_all(Vec::from_iter(pairs.map(extend))).await {
            let (cut, split) = head?;
            increment.cuts.push(cut);
            increment.head_split_ids.insert(cut.shard, split);
        }
        Some(increment)
    }
}

impl TenantSnapshot {
    pub(crate) fn is_increment(&self) -> bool {
        self.cuts.iter().any(|cut| cut.summed_upto.is_some())
    }

    /// The sources whose spans are in sums already, if there are any.
    pub(crate) fn summed_sources(&self) -> Option<TenantSnapshot> {
        let earlier = |cut: &Cut| Some(Cut { upto: cut.summed_upto?, summed_upto: None, ..*cut });
        match self.is_increment() {
            true => Some(self.with_cuts(self.cuts.iter().filter_map(earlier).collect())),
            false => self.has_summed_blocks().then(|| self.with_summed(true)),
        }
    }
}
