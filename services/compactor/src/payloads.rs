//! Deletes the payloads that no shard needs any more (`docs/design/payloads.md`).

use std::collections::BTreeSet;

use clew_bucket::BucketError;
use clew_catalog::{
    AcquireLease, FeatureLevel, LEASE_DURATION_MAX, Lease, LeaseOutcome, NodeId, PayloadKey,
    ShardId,
};
use clew_model::inject_bug;
use futures::future::{join_all, ready, try_join_all};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};

use crate::CompactorError;
use crate::compactor::CompactionWorker;

/// The pause between two rounds, in poll intervals. Each round adds an entry to every log.
const POLLS_PER_ROUND: u32 = 3;

/// Another compactor takes over after this many rounds.
const ROUNDS_PER_LEASE: u32 = 4;

/// What is left of the payloads below a fence.
#[derive(Default)]
struct RemainingPayloads {
    /// The shards that have yet to flush some of them.
    needed_by: Vec<ShardId>,
    /// Whether any are still in the bucket.
    exist: bool,
}

impl CompactionWorker {
    /// Never returns. While there are no payloads, this only lists the bucket.
    pub(crate) async fn sweep_payloads(&self, node: &NodeId) {
        let mut fence = None;
        loop {
            self.deps.clock.sleep(self.config.poll_interval.0 * POLLS_PER_ROUND).await;
            if let Err(error) = Box::pin(self.run_payload_round(node, &mut fence)).await {
                tracing::warn!(%error, "cannot delete flushed payloads now");
            }
        }
    }

    /// The fence is the revision of the previous round, so the references that are on their way pass it.
    async fn run_payload_round(
        &self,
        node: &NodeId,
        fence: &mut Option<u64>,
    ) -> Result<(), CompactorError> {
        if self.list_payloads().try_next().await?.is_none() {
            return Ok(());
        }
        let time = self.config.poll_interval.0 * POLLS_PER_ROUND * ROUNDS_PER_LEASE;
        let (name, time) = (Lease::PAYLOAD_SWEEP.to_owned(), time.min(LEASE_DURATION_MAX));
        // The command also takes the revision past that of every payload so far, even in an idle cluster.
        let lease = AcquireLease { name, node: node.clone(), time, progress: 0 };
        let (revision, outcome) = self.metastore.catalog().apply_at(lease).await?;
        if let (Some(fence), LeaseOutcome::Held { .. }) = (fence.replace(revision), outcome) {
            self.delete_payloads(fence).await?;
        }
        Ok(())
    }

    /// Deletes the payloads from before an erasure that began at `revision`, and hurries the flushes that
    /// this has to wait for. Returns whether none is left.
    pub(crate) async fn erase_payloads(&self, revision: u64) -> Result<bool, CompactorError> {
        inject_bug!("bug::erasure_spares_payloads", return Ok(true));
        let remaining = self.delete_payloads(revision).await?;
        // The next attempt shows whether they have succeeded.
        join_all(remaining.needed_by.iter().map(|shard| self.shards.flush(*shard))).await;
        Ok(!remaining.exist)
    }

    fn list_payloads(&self) -> BoxStream<'static, Result<PayloadKey, BucketError>> {
        if self.topology.borrow().feature_level < FeatureLevel::PAYLOADS {
            return stream::empty().boxed();
        }
        let listed = self.bucket.list(PayloadKey::PREFIX);
        listed.try_filter_map(|object| ready(Ok(PayloadKey::parse(&object.key)))).boxed()
    }

    /// Deletes the payloads below the fence that no shard needs.
    async fn delete_payloads(&self, fence: u64) -> Result<RemainingPayloads, CompactorError> {
        let mut listed: Vec<PayloadKey> = self.list_payloads().try_collect().await?;
        listed.retain(|key| key.revision < fence);
        // A restored catalog may not know every log yet.
        if listed.is_empty() || self.metastore.is_retention_paused().await? {
            return Ok(RemainingPayloads { exist: !listed.is_empty(), ..Default::default() });
        }
        // A log that is opened after this starts with a higher fence.
        let logs = self.metastore.catalog().shards().await?.shards;
        let mut calls = Vec::new();
        for log in logs.values() {
            calls.push(self.shards.needed_payloads(log.shard, log.incarnation, Some(fence)));
        }
        let needed = try_join_all(calls).await?;
        let needed_by = logs.keys().zip(&needed).filter(|(_, keys)| !keys.is_empty());
        let needed_by = needed_by.map(|(shard, _)| *shard).collect();
        let needed = BTreeSet::from_iter(needed.into_iter().flatten());
        let unneeded = listed.iter().filter(|key| !needed.contains(key));
        let gone = self.delete(unneeded.map(PayloadKey::to_string).collect(), "payload").await;
        Ok(RemainingPayloads { needed_by, exist: gone.len() < listed.len() })
    }
}
