//! Where batches go: the shard map and the shards' leaders, seen by the distributor.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::TenantId;
use clew_net::rpc::Channel;
use clew_ring::{ShardId, ShardMap};

use crate::rate::TenantRates;

/// A node that leads shards.
#[derive(Debug, Clone)]
pub struct LeaderNode {
    /// Identifies the node, so that batches for its shards can share a call.
    pub node: u64,
    pub channel: Channel,
}

/// The distributor's view of the cluster. It is consulted for every request, so it must not do I/O.
pub trait WriteRouter: Send + Sync + 'static {
    /// The live generations of the shard map. The same generation number means the same shards.
    fn map(&self) -> Arc<ShardMap>;

    /// The leader of `shard`, or `None` while it has none.
    fn leader(&self, shard: ShardId) -> Option<LeaderNode>;

    /// How many shards `tenant` uses; `None` for all. Readers must go by the same number.
    fn tenant_shards(&self, tenant: &TenantId) -> Option<u32> {
        let _ = tenant;
        None
    }

    /// The tenant's overrides of the rate limits.
    fn rates(&self, tenant: &TenantId) -> TenantRates {
        let _ = tenant;
        TenantRates::default()
    }

    /// Changes whenever data is deleted from `tenant` or, for `None`, from any tenant.
    fn latest_deletion(&self, tenant: Option<&TenantId>) -> u64 {
        let _ = tenant;
        0
    }

    /// Whether all nodes honour the flag `sampled` of log records.
    fn supports_sampled_logs(&self) -> bool {
        true
    }

    /// Whether the cluster was created by a release that refused logs.
    fn predates_logs(&self) -> bool {
        false
    }
}

/// A map and leaders that do not change: one process that leads every shard itself.
#[derive(Debug, Clone)]
pub struct StaticRouter {
    map: Arc<ShardMap>,
    leaders: BTreeMap<ShardId, LeaderNode>,
}

impl StaticRouter {
    /// The given leaders; other shards have none.
    pub fn new(map: ShardMap, leaders: BTreeMap<ShardId, LeaderNode>) -> StaticRouter {
        StaticRouter { map: Arc::new(map), leaders }
    }

    /// One leader for every shard of the map.
    pub fn single(map: ShardMap, leader: &Channel) -> StaticRouter {
        let leaders = map
            .generations()
            .iter()
            .flat_map(|generation| generation.shards())
            .map(|shard| (shard.shard, LeaderNode { node: 0, channel: leader.clone() }))
            .collect();
        StaticRouter::new(map, leaders)
    }
}

impl WriteRouter for StaticRouter {
    fn map(&self) -> Arc<ShardMap> {
        self.map.clone()
    }

    fn leader(&self, shard: ShardId) -> Option<LeaderNode> {
        self.leaders.get(&shard).cloned()
    }
}
