//! Finds the leaders of shards for the distributor and the querier, once for each topology.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use clew_catalog::{
    FeatureLevel, NodeInfo, NodeState, RoleSet, SharedTopology, TenantLimits, Topology,
};
use clew_cluster_client::ShardClient;
use clew_distributor::ShardLayout;
use clew_failure_rules::FailureRuleSet;
use clew_model::TenantId;
use clew_net::rpc::ChannelPool;
use clew_proto::shard::v1::shard_service_server::ShardService;
use clew_querier::{LeaderConnection, PeerQuerier};
use clew_ring::{ShardId, ShardMap};
use clew_runtime::Clock;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;

/// The leaders of the shards, as far as this process knows.
pub struct ClusterRouter {
    topology: watch::Receiver<SharedTopology>,
    pool: ChannelPool,
    /// The address of this node.
    addr: String,
    /// The shards on this node.
    here: Option<Arc<dyn ShardService>>,
    clock: Clock,
    routes: Mutex<Option<Arc<RoutingTable>>>,
    /// The revision of the catalog, as of the latest heartbeat.
    revision: AtomicU64,
}

struct RoutingTable {
    map: Arc<ShardMap>,
    leaders: BTreeMap<ShardId, clew_distributor::LeaderNode>,
    led_here: BTreeSet<ShardId>,
    layout: ShardLayout,
    queriers: Arc<[PeerQuerier]>,
    topology: SharedTopology,
    /// Those of a tenant are compiled when its first span arrives.
    failure_rules: BTreeMap<TenantId, OnceLock<Arc<FailureRuleSet>>>,
}

impl ClusterRouter {
    pub fn new(
        topology: watch::Receiver<SharedTopology>,
        pool: ChannelPool,
        addr: &str,
        here: Option<Arc<dyn ShardService>>,
        clock: Clock,
    ) -> ClusterRouter {
        let (addr, routes) = (addr.to_owned(), Mutex::default());
        ClusterRouter { topology, pool, addr, here, clock, routes, revision: AtomicU64::new(0) }
    }

    pub(crate) fn set_revision(&self, revision: u64) {
        self.revision.store(revision, Ordering::Relaxed);
    }

    pub fn shard_client(&self) -> ShardClient {
        ShardClient::new(self.pool.clone(), self.topology.clone(), self.clock.clone())
    }

    fn routes(&self) -> Arc<RoutingTable> {
        let topology = self.topology.borrow().clone();
        let mut routes = self.routes.lock();
        if let Some(known) = routes.as_ref()
            && known.topology.revision == topology.revision
        {
            return known.clone();
        }
        let (mut leaders, mut led_here) = (BTreeMap::new(), BTreeSet::new());
        for (shard, placement) in &topology.shards {
            let Some(lead) = &placement.lead else { continue };
            let Some(leader) = topology.node_for_replica(lead.leader) else { continue };
            if let Ok(channel) = self.pool.get(&leader.addr) {
                let node = lead.leader.0;
                leaders.insert(*shard, clew_distributor::LeaderNode { node, channel });
                if leader.addr == self.addr {
                    led_here.insert(*shard);
                }
            }
        }
        let writable = topology.writable_generation().map(|generation| generation.map.generation());
        let generations = topology.shard_map().generations().to_vec();
        let used = generations.into_iter().filter(|g| Some(g.generation()) <= writable);
        // A subset of an ascending list is ascending, so this cannot fail.
        let map = Arc::new(ShardMap::new(used.collect()).unwrap_or_default());
        let queriers = self.peer_queriers(&topology);
        let tenants = topology.failure_rules.keys();
        let failure_rules = tenants.map(|tenant| (tenant.clone(), OnceLock::new())).collect();
        let layout = shard_layout(&topology);
        let now = Arc::new(RoutingTable {
            map,
            leaders,
            led_here,
            layout,
            queriers,
            topology,
            failure_rules,
        });
        *routes = Some(now.clone());
        now
    }

    fn peer_queriers(&self, topology: &SharedTopology) -> Arc<[PeerQuerier]> {
        let reads = |info: &&NodeInfo| {
            info.roles.contains(RoleSet::QUERIER) && info.state == NodeState::Active
        };
        let peer = |info: &NodeInfo| {
            let channel = match info.addr == self.addr {
                true => None,
                false => Some(self.pool.get(&info.addr).ok()?),
            };
            Some(PeerQuerier { node: info.node.clone(), channel })
        };
        topology.nodes.iter().filter(reads).filter_map(peer).collect()
    }
}

fn shard_layout(topology: &Topology) -> ShardLayout {
    let leads = || topology.shards.values().filter_map(|placement| placement.lead.as_ref());
    let zone_counts = leads().map(|lead| {
        let nodes = lead.voters.iter().filter_map(|voter| topology.node_for_replica(*voter));
        BTreeSet::from_iter(nodes.map(|node| &node.zone).filter(|zone| !zone.is_empty())).len()
    });
    ShardLayout {
        revision: topology.revision,
        zones: zone_counts.max().unwrap_or(0) as u64,
        leaders: BTreeSet::from_iter(leads().map(|lead| lead.leader)).len() as u64,
    }
}

impl clew_distributor::WriteRouter for ClusterRouter {
    fn map(&self) -> Arc<ShardMap> {
        self.routes().map.clone()
    }

    fn leader(&self, shard: ShardId) -> Option<clew_distributor::LeaderNode> {
        self.routes().leaders.get(&shard).cloned()
    }

    fn failure_rules(&self, tenant: &TenantId) -> Option<Arc<FailureRuleSet>> {
        let routes = self.routes();
        let documents = routes.topology.failure_rules.get(tenant)?;
        let compile = || Arc::new(FailureRuleSet::from_documents(documents));
        Some(routes.failure_rules.get(tenant)?.get_or_init(compile).clone())
    }

    fn supports_sampled_logs(&self) -> bool {
        self.topology.borrow().feature_level >= FeatureLevel::DROPPED_LOG_MARKS
    }

    fn supports_typed_batches(&self) -> bool {
        self.topology.borrow().feature_level >= FeatureLevel::SPAN_TYPES
    }

    fn shard_layout(&self) -> Option<ShardLayout> {
        let routes = self.routes();
        let revision = routes.layout.revision.max(self.revision.load(Ordering::Relaxed));
        (routes.topology.feature_level >= FeatureLevel::PAYLOADS)
            .then_some(ShardLayout { revision, ..routes.layout })
    }

    fn predates_logs(&self) -> bool {
        let cluster = self.topology.borrow().cluster;
        cluster.is_some_and(|id| id.initial_level().is_none_or(|level| level < FeatureLevel::LOGS))
    }

    fn latest_deletion(&self, tenant: Option<&TenantId>) -> u64 {
        let deletions = &self.topology.borrow().latest_deletions;
        tenant
            .map_or_else(|| deletions.values().max(), |it| deletions.get(it))
            .copied()
            .unwrap_or(0)
    }

    fn rates(&self, tenant: &TenantId) -> clew_distributor::TenantRates {
        let limits = self.topology.borrow().tenant_limits(tenant);
        clew_distributor::TenantRates {
            rate_bytes: limits.rate_bytes,
            burst_bytes: limits.burst_bytes,
            rate_spans: limits.rate_spans,
            burst_spans: limits.burst_spans,
        }
    }
}

impl clew_querier::ReadRouter for ClusterRouter {
    fn leader(&self, shard: ShardId) -> Option<LeaderConnection> {
        let routes = self.routes();
        match &self.here {
            Some(here) if routes.led_here.contains(&shard) => {
                Some(LeaderConnection::Here(here.clone()))
            }
            _ => routes
                .leaders
                .get(&shard)
                .map(|leader| LeaderConnection::There(leader.channel.clone())),
        }
    }

    fn shard_ids(&self) -> Vec<ShardId> {
        self.topology.borrow().shards.keys().copied().collect()
    }

    fn queriers(&self) -> Arc<[PeerQuerier]> {
        self.routes().queriers.clone()
    }

    fn feature_level(&self) -> FeatureLevel {
        self.topology.borrow().feature_level
    }

    fn latest_deletion(&self, tenant: &TenantId) -> u64 {
        clew_distributor::WriteRouter::latest_deletion(self, Some(tenant))
    }

    fn erasures(&self) -> clew_catalog::PendingErasures {
        self.topology.borrow().erasures.clone()
    }

    fn addr(&self) -> &str {
        &self.addr
    }

    fn limits(&self, tenant: &TenantId) -> TenantLimits {
        self.topology.borrow().tenant_limits(tenant)
    }

    fn moved(&self, shard: ShardId) -> BoxFuture<'static, ()> {
        let mut topology = self.topology.clone();
        let leader = move |topology: &SharedTopology| {
            let lead = topology.shards.get(&shard)?.lead.as_ref()?;
            Some((lead.term, lead.leader))
        };
        let before = leader(&topology.borrow_and_update());
        Box::pin(async move {
            let other = |now: &SharedTopology| leader(now).is_some_and(|now| Some(now) != before);
            if topology.wait_for(other).await.is_err() {
                // The process ends.
                std::future::pending().await
            }
        })
    }
}
