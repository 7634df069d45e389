//! Decides which querier reads a block: the one that most likely has it in its cache. Every
//! coordinator picks the same one by rendezvous hashing (Thaler and Ravishankar, 1998). So
//! together, the caches of all queriers contain each block about once, and when a querier joins or
//! leaves, only its share moves.
//!
//! Invariants:
//! - The result does not depend on which querier reads a block. If a peer fails or is slow, this
//!   querier reads its blocks, and the first response wins.
//! - Only a small share of the calls is hedged, however slow the peers are (Dean and Barroso, "The
//!   Tail at Scale", 2013). A cluster that is slow because it is busy must not get even more work.
//! - A peer that failed or lost to a hedge is skipped, with exponential backoff. So if a querier
//!   hangs, only a few queries have to wait for it.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_bucket::RetryBudget;
use clew_catalog::NodeId;
use clew_model::hash::hash;
use clew_net::rpc::Channel;
use clew_proto::query::v1::block_service_client::BlockServiceClient;
use clew_runtime::Clock;
use parking_lot::Mutex;

use crate::routing::PeerQuerier;

/// A client for the blocks of another querier.
pub(crate) type BlockClient = BlockServiceClient<Channel>;

/// How long a peer is skipped after its first failure. This doubles with each consecutive failure.
const BACKOFF_INITIAL: Duration = Duration::from_secs(1);

/// The longest time that a peer is skipped.
const BACKOFF_MAX: Duration = Duration::from_secs(600);

/// Maximum burst of hedged calls after a quiet period.
const HEDGE_BURST_MAX: u32 = 10;

/// Assigns blocks to queriers, and tracks which peers to skip and when to hedge.
pub(crate) struct BlockPlacer {
    clock: Clock,
    pub(super) hedge_after: Duration,
    pub(super) hedges: RetryBudget,
    backoffs: Mutex<BTreeMap<NodeId, PeerBackoff>>,
}

struct PeerBackoff {
    until: Duration,
    failures: u32,
}

impl BlockPlacer {
    pub(crate) fn new(clock: Clock, hedge_after: Duration) -> BlockPlacer {
        let hedges = RetryBudget::new(HEDGE_BURST_MAX);
        BlockPlacer { clock, hedge_after, hedges, backoffs: Mutex::default() }
    }

    /// Divides blocks or shards among the queriers that should read them, and keeps their order. The
    /// list without a querier is for this process. `None` if there are no other queriers.
    pub(crate) fn assign<T: Clone>(
        &self,
        peers: &[PeerQuerier],
        items: &[T],
        key: impl Fn(&T) -> u64,
    ) -> Option<Vec<(Option<PeerQuerier>, Vec<T>)>> {
        let named = |peer: PeerQuerier| (hash(0, peer.node.as_str().as_bytes()), peer);
        let peers = Vec::from_iter(self.available(peers).into_iter().map(named));
        if peers.iter().all(|(_, peer)| peer.channel.is_none()) {
            return None;
        }
        let mut lists: Vec<Vec<T>> = vec![Vec::new(); peers.len()];
        for item in items {
            let key = key(item);
            let owner = (0..peers.len()).max_by_key(|at| hash(key, &peers[*at].0.to_le_bytes()));
            if let Some(list) = owner.and_then(|owner| lists.get_mut(owner)) {
                list.push(item.clone());
            }
        }
        let groups = peers.into_iter().map(|(_, peer)| peer.channel.is_some().then_some(peer));
        Some(groups.zip(lists).filter(|(_, list)| !list.is_empty()).collect())
    }

    /// The queriers that are not backed off.
    pub(crate) fn available(&self, peers: &[PeerQuerier]) -> Vec<PeerQuerier> {
        let now = self.clock.monotonic();
        let backoffs = self.backoffs.lock();
        let is_backed_off =
            |node: &NodeId| backoffs.get(node).is_some_and(|backoff| backoff.until > now);
        let is_available =
            |peer: &&PeerQuerier| peer.channel.is_none() || !is_backed_off(&peer.node);
        peers.iter().filter(is_available).cloned().collect()
    }

    pub(super) fn record_success(&self, node: &NodeId) {
        self.backoffs.lock().remove(node);
    }

    /// Backs off from a peer. Failures during the backoff do not count, because those calls started
    /// earlier. So many calls that hang at once are one failure.
    pub(crate) fn record_failure(&self, node: &NodeId) {
        let now = self.clock.monotonic();
        let mut backoffs = self.backoffs.lock();
        let backoff =
            backoffs.entry(node.clone()).or_insert(PeerBackoff { until: now, failures: 0 });
        if backoff.until > now {
            return;
        }
        let pause = BACKOFF_INITIAL.saturating_mul(1 << backoff.failures.min(10)).min(BACKOFF_MAX);
        *backoff = PeerBackoff {
            until: now.saturating_add(pause),
            failures: backoff.failures.saturating_add(1),
        };
    }

    /// Whether this process may read the blocks as well. If the peer has been backed off since the
    /// call started, the local read replaces the call and does not use the hedge budget.
    pub(super) fn may_hedge(&self, node: &NodeId) -> bool {
        let now = self.clock.monotonic();
        let is_backed_off =
            self.backoffs.lock().get(node).is_some_and(|backoff| backoff.until > now);
        is_backed_off || self.hedges.spend()
    }
}
