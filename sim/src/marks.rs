//! Flushes a cluster, and counts the traces that flushes have marked as split.

use clew_catalog::CatalogState;
use clew_net::rpc::ChannelPool;
use clew_proto::shard::v1::FlushRequest;
use clew_proto::shard::v1::shard_service_client::ShardServiceClient;
use clew_wiring::Role;

use crate::actors::{ClientActors, RESPONSE_TIMEOUT};
use crate::cluster::SimCluster;
use crate::http_client::tenant_name;

impl ClientActors {
    /// Asks every ingester for a flush. Failures are left to the checks that follow.
    pub(crate) async fn flush_all(&self, cluster: &SimCluster) {
        let pool = ChannelPool::with_connector(cluster.env.network.connector(&self.client.name));
        for node in cluster.nodes_with_role(Role::Ingester) {
            let Ok(channel) = pool.get(&node.rpc_addr()) else { continue };
            let mut client = ShardServiceClient::new(channel);
            cluster.clock.timeout(RESPONSE_TIMEOUT, client.flush(FlushRequest::default())).await;
        }
    }
}

impl SimCluster {
    /// The marks in the flushes of a tenant, including those that were merged within the grace period.
    pub(crate) fn flushed_marks(&self, tenant: usize) -> u64 {
        let name = tenant_name(tenant);
        let count = |state: &CatalogState| {
            let objects = state.objects().chain(state.dead().map(|dead| &dead.object));
            let blocks =
                objects.filter(|object| object.level == 0).flat_map(|object| &object.tenants);
            blocks.filter(|block| block.tenant.as_str() == name).map(|block| block.splits).sum()
        };
        self.with_newest_catalog(count).unwrap_or(0)
    }
}
