//! Sends a leaf query to the queriers that cache the blocks, and hedges slow calls by reading the
//! blocks in this process.

use std::pin::pin;

use clew_model::ErrorKind;
use clew_net::rpc::MESSAGE_BYTES_MAX;
use clew_proto::query::v1::leaf_request::LeafSources;
use clew_proto::query::v1::{BlockFailure, LeafRequest};
use clew_runtime::ServiceError;
use futures::future::{Either, join_all, select};
use tonic::{Code, Status};

use super::block_placer::BlockClient;
use super::block_set;
use super::context::QueryContext;
use super::leaf_query::{LeafQuery, decode_leaf_response};
use super::local_blocks::BlockResults;
use crate::partial::missing::MissingSources;
use crate::routing::PeerQuerier;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

impl QueryContext {
    /// Runs a leaf query on blocks, each on its assigned querier. Blocks that could not be read are
    /// added to `missing` and, if they are damaged, reported.
    pub(crate) async fn query_blocks<Q: LeafQuery>(
        &self,
        snapshot: &TenantSnapshot,
        blocks: &[BlockRef],
        query: &Q,
        missing: &mut MissingSources,
    ) -> Result<Vec<Q::Response>, ServiceError> {
        self.metrics.blocks.inc_by(blocks.len() as u64);
        let count = |response: &Q::Response| {
            self.metrics.inspected_spans.inc_by(Q::inspected(response).map_or(0, |of| of.spans));
        };
        let Some(groups) = self.placer.assign(&self.router.queriers(), blocks, BlockRef::hash)
        else {
            let BlockResults { value, failed } = self.blocks.execute(blocks, query).await?;
            self.record_failures(snapshot, blocks, failed, missing);
            self.update_cache_gauge();
            count(&value);
            return Ok(vec![value]);
        };
        let remote = groups.into_iter().map(|(peer, list)| async move {
            let response = match &peer {
                None => self.blocks.execute(&list, query).await,
                Some(peer) => {
                    let remote = |client| self.ask_peer(client, &list, query);
                    self.call_hedged(peer, remote, self.blocks.execute(&list, query)).await
                }
            };
            (list, response)
        });
        let mut responses = Vec::new();
        for (list, response) in join_all(remote).await {
            let BlockResults { value, failed } = response?;
            self.record_failures(snapshot, &list, failed, missing);
            count(&value);
            responses.push(value);
        }
        self.update_cache_gauge();
        Ok(responses)
    }

    fn update_cache_gauge(&self) {
        let bytes = self.blocks.cached_bytes();
        self.metrics.cache_bytes.set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    /// Has a peer do some work. If the peer fails or is slow, `local` does it in this process.
    pub(crate) async fn call_hedged<T, F: Future<Output = Result<T, Status>>>(
        &self,
        peer: &PeerQuerier,
        remote: impl FnOnce(BlockClient) -> F,
        local: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        self.placer.hedges.earn();
        let calls = &self.metrics.block_calls;
        let (mut remote, mut local) = (pin!(self.call_peer(peer, remote)), pin!(local));
        let response = loop {
            let hedge_timer = pin!(self.clock.sleep(self.placer.hedge_after));
            match select(remote.as_mut(), hedge_timer).await {
                Either::Left((response, _)) => break response?,
                Either::Right(_) if self.placer.may_hedge(&peer.node) => {}
                Either::Right(_) => continue,
            }
            match select(remote, local.as_mut()).await {
                Either::Left((response, _)) => break response.ok().flatten(),
                Either::Right((response, _)) => {
                    calls.with_label_values(&["overtaken"]).inc();
                    self.placer.record_failure(&peer.node);
                    return response;
                }
            }
        };
        calls.with_label_values(&[if response.is_some() { "answered" } else { "failed" }]).inc();
        match response {
            Some(response) => Ok(response),
            None => local.await,
        }
    }

    /// The querier's response, or `None` if it cannot be reached.
    ///
    /// # Errors
    /// [`ServiceError`] if the request is invalid, because it would fail elsewhere as well.
    pub(crate) async fn call_peer<T, F: Future<Output = Result<T, Status>>>(
        &self,
        peer: &PeerQuerier,
        call: impl FnOnce(BlockClient) -> F,
    ) -> Result<Option<T>, ServiceError> {
        let Some(channel) = peer.channel.clone() else { return Ok(None) };
        let client = BlockClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        match call(client).await {
            Ok(response) => {
                self.placer.record_success(&peer.node);
                Ok(Some(response))
            }
            Err(status) if is_invalid_request(&status) => Err(status.into()),
            Err(status) => {
                self.placer.record_failure(&peer.node);
                let (node, error) = (&peer.node, ServiceError::from(status));
                tracing::warn!(%node, problem = %error, "a querier failed, doing its work here");
                Ok(None)
            }
        }
    }

    async fn ask_peer<Q: LeafQuery>(
        &self,
        mut client: BlockClient,
        blocks: &[BlockRef],
        query: &Q,
    ) -> Result<BlockResults<Q::Response>, Status> {
        let tenant = blocks.first().map(|block| block.block.tenant.to_string());
        let request = LeafRequest {
            tenant: tenant.unwrap_or_default(),
            leaf_sources: Some(LeafSources::Blocks(block_set::encode(blocks))),
            leaf_operation: Some(query.message()),
        };
        let response = client.ask(request).await?.into_inner();
        let value =
            decode_leaf_response(query, response.leaf_result).map_err(invalid_response_error)?;
        Ok(BlockResults { value, failed: response.failed })
    }

    /// Adds the blocks that could not be read to `missing`, and reports damaged ones.
    fn record_failures(
        &self,
        snapshot: &TenantSnapshot,
        blocks: &[BlockRef],
        failed: Vec<BlockFailure>,
        missing: &mut MissingSources,
    ) {
        for BlockFailure { block, kind, message: why } in failed {
            let block = blocks.get(block as usize);
            let source = block.map_or_else(|| "a block".to_owned(), BlockRef::display_name);
            match block {
                Some(block) if kind == ErrorKind::Corrupt.as_str() => {
                    self.reports.report_damaged(block.object, &snapshot.tenant, &why);
                }
                _ => self.reports.report_unreadable(&source, &why),
            }
            missing.add("block", source, why);
        }
    }
}

/// Blames an invalid response on the peer that sent it.
pub(crate) fn invalid_response_error(error: ServiceError) -> Status {
    Status::internal(error.message)
}

/// Whether the request would fail on any querier. `Unimplemented` only means that this peer lacks
/// the service or the method.
fn is_invalid_request(status: &Status) -> bool {
    status.code() != Code::Unimplemented
        && ServiceError::from(status.clone()).kind == ErrorKind::Invalid
}
