//! Decides which querier reads a block: the one that most likely has it in its cache. Every root
//! arrives at the same one by rendezvous hashing (Thaler and Ravishankar, 1998). So together, the
//! caches of all queriers contain each block about once, and when a querier joins or leaves, only
//! its share moves.
//!
//! Invariants:
//! - The result does not depend on who reads a block. If a querier fails or is slow, this one reads
//!   its blocks, and the first response counts.
//! - Only a small share of the calls is made twice, however slow the others are (Dean and Barroso,
//!   "The Tail at Scale", 2013). A cluster that is slow because it is busy must not get even more
//!   work.
//! - A querier that failed or was overtaken is left out for a while, and longer each time. So if a
//!   querier hangs, only a few queries have to wait for it.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use clew_catalog::{FeatureLevel, NodeId, ObjectKey};
use clew_model::ErrorKind;
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::query::v1::LeafRequest;
use clew_proto::query::v1::block_service_client::BlockServiceClient;
use clew_proto::query::v1::leaf_request::Place;
use clew_ring::hash::hash;
use clew_runtime::{Clock, ServiceError};
use clew_storage::RetryBudget;
use futures::future::{Either, join_all, select};
use parking_lot::Mutex;
use tonic::{Code, Status};

use super::leaf_query::{LeafQuery, read_answer};
use super::local_blocks::{BlockResults, UnreadableBlock};
use super::{block_set, legacy_rpc};
use crate::QueryCoordinator;
use crate::partial::missing::MissingSources;
use crate::snapshot::tenant::{BlockRef, TenantSnapshot};

/// A client for the blocks of another querier.
pub(crate) type BlockClient = BlockServiceClient<Channel>;

/// How long a querier is left out after its first failure. This doubles with each further failure
/// in a row.
const AWAY_FIRST: Duration = Duration::from_secs(1);

/// The longest time that a querier is left out.
const AWAY_MAX: Duration = Duration::from_secs(600);

/// Maximum number of second calls that can be made at once after a quiet time.
const HEDGES_SAVED_MAX: u32 = 10;

/// A querier of the cluster.
#[derive(Debug, Clone)]
pub struct PeerQuerier {
    pub node: NodeId,
    /// The channel to the querier, or `None` for the one in this process.
    pub channel: Option<Channel>,
}

/// The state of the other queriers.
pub(crate) struct BlockPlacer {
    clock: Clock,
    hedge_after: Duration,
    hedges: RetryBudget,
    away: Mutex<BTreeMap<NodeId, PeerBackoff>>,
}

struct PeerBackoff {
    until: Duration,
    failures: u32,
}

impl BlockPlacer {
    pub(crate) fn new(clock: Clock, hedge_after: Duration) -> BlockPlacer {
        let hedges = RetryBudget::new(HEDGES_SAVED_MAX);
        BlockPlacer { clock, hedge_after, hedges, away: Mutex::default() }
    }

    /// Divides the blocks among the queriers that should read them. Each list keeps the order of
    /// `blocks`. `None` if there are no other queriers.
    fn assign_blocks(
        &self,
        peers: &[PeerQuerier],
        blocks: &[BlockRef],
    ) -> Option<Vec<(Option<PeerQuerier>, Vec<BlockRef>)>> {
        let peers = self.available_peers(peers);
        if peers.iter().all(|(_, peer)| peer.channel.is_none()) {
            return None;
        }
        let mut lists: Vec<Vec<BlockRef>> = vec![Vec::new(); peers.len()];
        for block in blocks {
            // This is random for every object, so there is no need to hash the whole key.
            let random = match block.object {
                ObjectKey::Flush(key) => key.random,
                ObjectKey::Compacted(key) => key.random,
            };
            let key = hash(block.block.offset, &random.to_le_bytes());
            let owner = (0..peers.len()).max_by_key(|at| hash(key, &peers[*at].0.to_le_bytes()));
            if let Some(list) = owner.and_then(|owner| lists.get_mut(owner)) {
                list.push(block.clone());
            }
        }
        let groups = peers.into_iter().map(|(_, peer)| peer.channel.is_some().then_some(peer));
        Some(groups.zip(lists).filter(|(_, list)| !list.is_empty()).collect())
    }

    /// The queriers that are not left out at the moment, with the hashes of their names.
    fn available_peers(&self, peers: &[PeerQuerier]) -> Vec<(u64, PeerQuerier)> {
        let now = self.clock.monotonic();
        let away = self.away.lock();
        let is_away = |node: &NodeId| away.get(node).is_some_and(|away| away.until > now);
        let is_here = |peer: &&PeerQuerier| peer.channel.is_none() || !is_away(&peer.node);
        let named = |peer: &PeerQuerier| (hash(0, peer.node.as_str().as_bytes()), peer.clone());
        peers.iter().filter(is_here).map(named).collect()
    }

    fn record_success(&self, node: &NodeId) {
        self.away.lock().remove(node);
    }

    /// Leaves the querier out for a while. Failures during that time do not count, because these
    /// calls were made before. So if many calls hang at once, that is one failure.
    fn record_failure(&self, node: &NodeId) {
        let now = self.clock.monotonic();
        let mut away = self.away.lock();
        let away = away.entry(node.clone()).or_insert(PeerBackoff { until: now, failures: 0 });
        if away.until > now {
            return;
        }
        let pause = AWAY_FIRST.saturating_mul(1 << away.failures.min(10)).min(AWAY_MAX);
        *away = PeerBackoff {
            until: now.saturating_add(pause),
            failures: away.failures.saturating_add(1),
        };
    }

    /// Whether this process may read the blocks as well. If the querier has been left out since the
    /// call, this replaces the call and does not count as a second one.
    fn may_hedge(&self, node: &NodeId) -> bool {
        let now = self.clock.monotonic();
        let is_away = self.away.lock().get(node).is_some_and(|away| away.until > now);
        is_away || self.hedges.spend()
    }
}

impl QueryCoordinator {
    /// Asks about blocks. Each one is read by its querier. Blocks that could not be read are added
    /// to `missing` and, if they are damaged, reported.
    pub(crate) async fn query_blocks<Q: LeafQuery>(
        &self,
        snapshot: &TenantSnapshot,
        blocks: &[BlockRef],
        question: &Q,
        missing: &mut MissingSources,
    ) -> Result<Vec<Q::Answer>, ServiceError> {
        self.metrics.blocks.inc_by(blocks.len() as u64);
        let others_know = question.is_old() || self.supports_leaf_requests();
        let queriers = self.router.queriers();
        let groups = others_know.then(|| self.spread.assign_blocks(&queriers, blocks)).flatten();
        let Some(groups) = groups else {
            let BlockResults { value, failed } = self.blocks.execute(blocks, question).await?;
            self.record_failures(snapshot, blocks, failed, missing);
            self.update_cache_gauge();
            return Ok(vec![value]);
        };
        let asked = groups.into_iter().map(|(peer, list)| async move {
            let answer = match &peer {
                None => self.blocks.execute(&list, question).await,
                Some(peer) => self.query_peer(peer, &list, question).await,
            };
            (list, answer)
        });
        let mut answers = Vec::new();
        for (list, answer) in join_all(asked).await {
            let BlockResults { value, failed } = answer?;
            self.record_failures(snapshot, &list, failed, missing);
            answers.push(value);
        }
        self.update_cache_gauge();
        Ok(answers)
    }

    /// Whether every node supports `Ask`.
    pub(crate) fn supports_leaf_requests(&self) -> bool {
        self.router.feature_level() >= FeatureLevel::LEAVES_ARE_ASKED_ALIKE
    }

    fn update_cache_gauge(&self) {
        let bytes = self.blocks.cached_bytes();
        self.metrics.cache_bytes.set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    /// Asks a querier. If it fails or is slow, this process reads the blocks.
    async fn query_peer<Q: LeafQuery>(
        &self,
        peer: &PeerQuerier,
        blocks: &[BlockRef],
        question: &Q,
    ) -> Result<BlockResults<Q::Answer>, ServiceError> {
        self.spread.hedges.earn();
        let calls = &self.metrics.block_calls;
        let mut asked = pin!(self.call_peer(peer, blocks, question));
        let answer = loop {
            let patience = pin!(self.clock.sleep(self.spread.hedge_after));
            match select(asked.as_mut(), patience).await {
                Either::Left((answer, _)) => break answer,
                Either::Right(_) if self.spread.may_hedge(&peer.node) => {}
                Either::Right(_) => continue,
            }
            let here = pin!(self.blocks.execute(blocks, question));
            match select(asked, here).await {
                Either::Left((Ok(Some(answer)), _)) => break Ok(Some(answer)),
                Either::Left((_, here)) => {
                    calls.with_label_values(&["failed"]).inc();
                    return here.await;
                }
                Either::Right((answer, _)) => {
                    calls.with_label_values(&["overtaken"]).inc();
                    self.spread.record_failure(&peer.node);
                    return answer;
                }
            }
        };
        match answer? {
            Some(answer) => {
                calls.with_label_values(&["answered"]).inc();
                Ok(answer)
            }
            None => {
                calls.with_label_values(&["failed"]).inc();
                self.blocks.execute(blocks, question).await
            }
        }
    }

    /// The querier's response, or `None` if it cannot be reached.
    ///
    /// # Errors
    /// [`ServiceError`] if the request is invalid, because it would fail elsewhere as well.
    async fn call_peer<Q: LeafQuery>(
        &self,
        peer: &PeerQuerier,
        blocks: &[BlockRef],
        question: &Q,
    ) -> Result<Option<BlockResults<Q::Answer>>, ServiceError> {
        let Some(channel) = peer.channel.clone() else { return Ok(None) };
        let mut client = BlockClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let tenant = blocks.first().map(|block| block.block.tenant.to_string());
        let request = LeafRequest {
            tenant: tenant.unwrap_or_default(),
            place: Some(Place::Blocks(block_set::encode(blocks))),
            question: Some(question.message()),
        };
        let answer = match self.supports_leaf_requests() {
            true => client.ask(request).await,
            false => legacy_rpc::query_peer(client, request).await,
        };
        let read = answer.and_then(|answer| {
            let answer = answer.into_inner();
            let failed = block_set::decode_failures(answer.failed);
            let value = read_answer(question, answer.answer).map_err(invalid_response_error)?;
            Ok(BlockResults { value, failed })
        });
        match read {
            Ok(answer) => {
                self.spread.record_success(&peer.node);
                Ok(Some(answer))
            }
            Err(status) if is_our_fault(&status) => Err(status.into()),
            Err(status) => {
                self.spread.record_failure(&peer.node);
                let (node, problem) = (&peer.node, ServiceError::from(status));
                tracing::warn!(%node, %problem, "a querier failed to read blocks, reading them here");
                Ok(None)
            }
        }
    }

    /// Adds the blocks that could not be read to `missing`, and reports damaged ones.
    fn record_failures(
        &self,
        snapshot: &TenantSnapshot,
        blocks: &[BlockRef],
        failed: Vec<UnreadableBlock>,
        missing: &mut MissingSources,
    ) {
        for UnreadableBlock { block, kind, why } in failed {
            let block = blocks.get(block);
            let place = block.map_or_else(|| "a block".to_owned(), BlockRef::display_name);
            match block {
                Some(block) if kind == ErrorKind::Corrupt => {
                    self.reports.report_damaged(block.object, &snapshot.tenant, &why);
                }
                _ => self.reports.report_unreadable(&place, &why),
            }
            missing.add("block", place, why);
        }
    }
}

/// An invalid response is the fault of the querier that sent it.
fn invalid_response_error(problem: ServiceError) -> Status {
    Status::internal(problem.message)
}

/// Whether the request would fail anywhere. A querier of an older release does not know the call.
fn is_our_fault(status: &Status) -> bool {
    status.code() != Code::Unimplemented
        && ServiceError::from(status.clone()).kind == ErrorKind::Invalid
}
