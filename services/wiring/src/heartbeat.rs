//! Heartbeats: every process reports itself and the state of its replicas to the metastore.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{FeatureRange, RegisterNode};
use clew_cluster_client::MetastoreClient;
use clew_distributor::DistributorHandle;
use clew_ingester::IngesterHandle;
use clew_model::ErrorKind;
use clew_net::rpc::Channel;
use clew_proto::metastore::v1 as proto;
use clew_proto::metastore::v1::HeartbeatRequest;
use clew_proto::metastore::v1::cluster_service_client::ClusterServiceClient;
use clew_runtime::disk::DiskSpace;
use clew_runtime::{Clock, ServiceError, StopToken};

use crate::router::ClusterRouter;
use crate::survey::Surveyor;

const LOG_TARGET: &str = "clew::beat";

const INTERVAL: Duration = Duration::from_secs(1);

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Sends the heartbeats of this process.
pub(crate) struct HeartbeatSender {
    pub(crate) node: RegisterNode,
    pub(crate) distributor: Option<DistributorHandle>,
    pub(crate) ingester: Option<IngesterHandle>,
    pub(crate) disk: Option<PathBuf>,
    pub(crate) clock: Clock,
    /// Triggered when the process begins to shut down.
    pub(crate) leaving: StopToken,
    pub(crate) surveyor: Surveyor,
    pub(crate) router: Arc<ClusterRouter>,
}

/// The space on the disk of a directory.
pub(crate) fn disk_space(directory: Option<&Path>) -> Option<proto::DiskSpace> {
    let disk = DiskSpace::for_directory(directory?)?;
    Some(proto::DiskSpace { size_bytes: disk.size, available_bytes: disk.available })
}

impl HeartbeatSender {
    fn next(&self) -> HeartbeatRequest {
        let FeatureRange { oldest, newest } = self.node.features;
        HeartbeatRequest {
            node: self.node.node.to_string(),
            addr: self.node.addr.clone(),
            features: Some(proto::FeatureRange { oldest: oldest.0, newest: newest.0 }),
            leaving: self.leaving.is_stopped(),
            replicas: self.ingester.as_ref().map(IngesterHandle::reports).unwrap_or_default(),
            clock_unix_nanos: Some(self.clock.now_unix().0),
            disk: disk_space(self.disk.as_deref()),
            refusals: self
                .distributor
                .iter()
                .flat_map(DistributorHandle::recent_refusals)
                .collect(),
        }
    }

    /// Sends heartbeats until `stop`.
    pub(crate) async fn run(self, metastore: Channel, stop: StopToken) {
        let clock = &self.clock;
        let catalog = MetastoreClient::new(metastore.clone(), clock.clone());
        let mut client = ClusterServiceClient::new(metastore);
        loop {
            match stop
                .run_until_stopped(clock.timeout(RESPONSE_TIMEOUT, client.heartbeat(self.next())))
                .await
            {
                None => return,
                Some(Some(Ok(response))) => {
                    self.surveyor.record_heartbeat();
                    self.router.set_revision(response.get_ref().revision);
                }
                Some(Some(Err(status))) => match ServiceError::from(status) {
                    error if error.kind == ErrorKind::Conflict => {
                        tracing::error!(
                            target: LOG_TARGET,
                            problem = %error,
                            "another node uses the same name: set node.name"
                        );
                    }
                    error if error.kind == ErrorKind::NotFound => {
                        // The catalog was restored from a backup that is older than this node, or
                        // the node has no data and was unreachable for so long that it was removed.
                        let registered =
                            stop.run_until_stopped(catalog.apply(self.node.clone())).await;
                        tracing::warn!(
                            target: LOG_TARGET,
                            ok = matches!(registered, Some(Ok(()))),
                            "this node is missing from the catalog: registering it again"
                        );
                    }
                    error => {
                        tracing::debug!(target: LOG_TARGET, problem = %error, "heartbeat failed")
                    }
                },
                Some(None) => tracing::debug!(target: LOG_TARGET, "heartbeat timed out"),
            }
            if stop.run_until_stopped(clock.sleep(INTERVAL)).await.is_none() {
                return;
            }
        }
    }
}
