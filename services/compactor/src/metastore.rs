//! The compactor's client of the metastore.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_catalog::CatalogRequest;
use clew_cluster_client::MetastoreClient;
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::cluster_service_client::ClusterServiceClient;
use clew_proto::metastore::v1::compaction_service_client::CompactionServiceClient;
use clew_proto::metastore::v1::{
    CheckRequest, CheckResponse, GarbageRequest, LeaseRequest, LeaseResponse, StatusRequest,
    StatusResponse,
};
use clew_runtime::Clock;

use crate::CompactorError;
use crate::config::nanos;

#[derive(Debug, Clone)]
pub(crate) struct CompactionClient {
    catalog: MetastoreClient,
    jobs: CompactionServiceClient<Channel>,
    cluster: ClusterServiceClient<Channel>,
}

impl CompactionClient {
    pub(crate) fn new(channel: Channel, clock: Clock) -> CompactionClient {
        let jobs = CompactionServiceClient::new(channel.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let cluster =
            ClusterServiceClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        CompactionClient { catalog: MetastoreClient::new(channel, clock), jobs, cluster }
    }

    pub(crate) fn catalog(&self) -> &MetastoreClient {
        &self.catalog
    }

    /// Applies a command to the catalog. An error other than a refusal leaves its outcome unknown.
    pub(crate) async fn apply<R: CatalogRequest>(
        &self,
        request: R,
    ) -> Result<R::Response, CompactorError> {
        Ok(self.catalog.apply(request).await?)
    }

    /// The names of the nodes in the topology whose heartbeats have ceased.
    pub(crate) async fn stopped_nodes(&self) -> Result<BTreeSet<String>, CompactorError> {
        let nodes = self.status().await?.nodes.into_iter();
        Ok(nodes.filter(|of| !of.alive).map(|of| of.node).collect())
    }

    /// Whether the catalog was restored, and nobody has confirmed yet that it is complete.
    pub(crate) async fn is_retention_paused(&self) -> Result<bool, CompactorError> {
        Ok(self.status().await?.retention_paused_unix_nanos.is_some())
    }

    async fn status(&self) -> Result<StatusResponse, CompactorError> {
        let mut client = self.cluster.clone();
        Ok(self.catalog.call(Box::pin(client.status(StatusRequest {}))).await?)
    }

    pub(crate) async fn lease(
        &self,
        request: LeaseRequest,
    ) -> Result<LeaseResponse, CompactorError> {
        let mut client = self.jobs.clone();
        Ok(self.catalog.call(client.lease(request)).await?)
    }

    pub(crate) async fn garbage(
        &self,
        grace: Duration,
        max: u32,
    ) -> Result<Vec<String>, CompactorError> {
        let grace = nanos(grace);
        let mut client = self.jobs.clone();
        Ok(self.catalog.call(client.garbage(GarbageRequest { grace, max })).await?.objects)
    }

    pub(crate) async fn check(
        &self,
        objects: Vec<String>,
    ) -> Result<CheckResponse, CompactorError> {
        let mut client = self.jobs.clone();
        Ok(self.catalog.call(client.check(CheckRequest { objects })).await?)
    }
}
