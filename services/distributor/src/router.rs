//! Where batches go: the shard map and the shards' leaders, seen by the distributor.

use std::sync::Arc;

use clew_failure_rules::FailureRuleSet;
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

/// What a distributor has to know to send batches through the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardLayout {
    /// The latest revision of the catalog that this process has heard of.
    pub revision: u64,
    /// The number of zones in which a shard has replicas; 0 if they are unknown.
    pub zones: u64,
    /// The number of nodes that lead shards.
    pub leaders: u64,
}

/// The distributor's view of the cluster. It is consulted for every request, so it must not do I/O.
pub trait WriteRouter: Send + Sync + 'static {
    /// The live generations of the shard map. The same generation number means the same shards.
    fn map(&self) -> Arc<ShardMap>;

    /// The leader of `shard`, or `None` while it has none.
    fn leader(&self, shard: ShardId) -> Option<LeaderNode>;

    /// The tenant's overrides of the rate limits.
    fn rates(&self, tenant: &TenantId) -> TenantRates {
        let _ = tenant;
        TenantRates::default()
    }

    /// `None` if the tenant has none.
    fn failure_rules(&self, _: &TenantId) -> Option<Arc<FailureRuleSet>> {
        None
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

    /// Whether all nodes read typed batches.
    fn supports_typed_batches(&self) -> bool;

    /// `None` while some node cannot read payloads.
    fn shard_layout(&self) -> Option<ShardLayout>;

    /// Whether the cluster was created by a release that refused logs.
    fn predates_logs(&self) -> bool {
        false
    }
}
