//! Reads what the reports are made of from the metastore.

use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{SharedTopology, Topology};
use clew_cluster_client::MetastoreClient;
use clew_model::ErrorKind;
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::cluster_service_client::ClusterServiceClient;
use clew_proto::metastore::v1::node_service_client::NodeServiceClient;
use clew_proto::metastore::v1::{StatusRequest, StatusResponse, SurveyRequest, WatchRequest};
use clew_runtime::error::is_service_status;
use clew_runtime::{Clock, ServiceError};

use crate::survey::ClusterSurvey;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(300);

/// A client that waits long enough for the metastore to send the whole catalog.
pub fn report_client(channel: &Channel, clock: Clock) -> MetastoreClient {
    MetastoreClient::new(channel.clone(), clock).with_timeout(RESPONSE_TIMEOUT)
}

/// The state of the cluster as the leader of the metastore sees it.
pub async fn fetch_status(metastore: Channel) -> Result<StatusResponse, ServiceError> {
    let mut client =
        ClusterServiceClient::new(metastore).max_decoding_message_size(MESSAGE_BYTES_MAX);
    Ok(client.status(StatusRequest {}).await?.into_inner())
}

/// Whether a call of the node service has reached a process that lacks it: one of an earlier
/// release, or one that waits for a restore. The service has no errors of its own.
pub fn is_unsupported(status: &tonic::Status) -> bool {
    is_service_status(status) || status.code() == tonic::Code::Unimplemented
}

/// Has a node survey the cluster.
pub async fn fetch_survey(node: &Channel) -> Result<ClusterSurvey, ServiceError> {
    let mut client =
        NodeServiceClient::new(node.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    match client.survey(SurveyRequest {}).await {
        Ok(response) => ClusterSurvey::from_response(response.into_inner()),
        Err(status) if is_unsupported(&status) => {
            let topology = fetch_topology(node).await?;
            Ok(ClusterSurvey::from_heartbeats(topology, fetch_status(node.clone()).await?))
        }
        Err(status) => Err(status.into()),
    }
}

pub async fn fetch_topology(channel: &Channel) -> Result<SharedTopology, ServiceError> {
    let mut client =
        ClusterServiceClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let mut news = client.watch(WatchRequest::default()).await?.into_inner();
    let unreadable = |what: String| ServiceError::new(ErrorKind::Internal, "topology", what);
    let ended = || ServiceError::new(ErrorKind::Unavailable, "topology", "no answer");
    let first = news.message().await?.ok_or_else(ended)?;
    let topology = Topology::decode(&first.topology);
    Ok(Arc::new(topology.map_err(|error| unreadable(error.to_string()))?))
}
