//! One simulated process: the server that the binary runs, on a simulated platform.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use clew_bucket::Bucket;
use clew_bucket::simulated::SimulatedStore;
use clew_catalog::{CatalogState, ReplicaId};
use clew_net::rpc::ChannelPool;
use clew_raft::{LogStore, SimulatedDisk};
use clew_runtime::{
    CpuTime, Deps, MemoryBudget, MetricsRegistry, Process, Rng, StopToken, TaskSpawner,
};
use clew_wiring::{Config, Platform, Role, Server, ShutdownStages, StartupError};
use parking_lot::Mutex;

use crate::network::{HostName, SimNetwork};
use crate::raft_link::RaftLink;
use crate::time::{ClockSkew, ZeroThreadClock, clock};

/// Cores that every node says it has.
const CORES: usize = 4;

/// The memory of a simulated node, in bytes.
const MEMORY: u64 = 1 << 30;

/// The network, bucket and settings, which outlive the processes of a node.
#[derive(Clone)]
pub(crate) struct NodeEnvironment {
    pub(crate) began: tokio::time::Instant,
    pub(crate) network: SimNetwork,
    pub(crate) store: SimulatedStore,
    /// What the settings of all nodes have in common.
    pub(crate) settings: Config,
}

/// A node, whether its process runs or not.
#[derive(Clone)]
pub(crate) struct SimNode {
    pub(crate) name: HostName,
    pub(crate) roles: &'static [Role],
    pub(crate) zone: String,
    pub(crate) disk: SimulatedDisk,
    /// For the few small files next to the log.
    pub(crate) directory: PathBuf,
    pub(crate) skew: ClockSkew,
}

impl SimNode {
    /// Where other nodes reach it.
    pub(crate) fn rpc_addr(&self) -> String {
        format!("{}:9095", self.name)
    }

    /// Where clients send spans.
    pub(crate) fn otlp_addr(&self) -> String {
        format!("{}:4318", self.name)
    }

    /// Where Zipkin's clients send spans.
    pub(crate) fn zipkin_addr(&self) -> String {
        format!("{}:9411", self.name)
    }

    /// Where clients send queries.
    pub(crate) fn http_addr(&self) -> String {
        format!("{}:3200", self.name)
    }

    pub(crate) fn runs(&self, role: Role) -> bool {
        self.roles.contains(&role)
    }

    /// The replica IDs that were issued to it.
    pub(crate) fn replica_ids(&self, state: &CatalogState) -> BTreeSet<ReplicaId> {
        let own = state.replicas().filter(|known| *known.node.as_str() == *self.name);
        own.map(|known| known.replica).collect()
    }

    fn config(&self, env: &NodeEnvironment) -> Config {
        let mut config = env.settings.clone();
        config.roles = self.roles.to_vec();
        config.data_dir = self.directory.display().to_string();
        config.rpc_addr = self.rpc_addr();
        config.node.name = self.name.to_string();
        config.node.zone = self.zone.clone();
        config
    }

    fn deps(&self, env: &NodeEnvironment, rng: Rng) -> Deps {
        let (clock, metrics) = (clock(env.began, self.skew.clone()), MetricsRegistry::new());
        Deps {
            memory: MEMORY,
            reads: MemoryBudget::new(MEMORY / 4, CORES * 4, &clock, &metrics),
            clock,
            rng,
            tasks: TaskSpawner::new(CORES * 2),
            cpu: CpuTime::new(ZeroThreadClock, &metrics),
            metrics,
        }
    }

    fn platform(&self, env: &NodeEnvironment, config: &Config, deps: &Deps) -> Platform {
        let (network, from, clock) = (env.network.clone(), self.name.clone(), deps.clock.clone());
        Platform {
            cores: CORES,
            pool: ChannelPool::with_connector(network.connector(&from)),
            transport: Box::new(move |addresses| {
                let (network, from, clock) = (network.clone(), from.clone(), clock.clone());
                Arc::new(RaftLink { network, from, addresses, clock })
            }),
            log: config.has_log().then(|| LogStore::simulated(&self.disk, deps)),
            disk: None,
            bucket: Bucket::simulated(&env.store, &self.name, deps),
            http_client: None,
            stages: ShutdownStages::default(),
        }
    }
}

/// The state of a process that the simulation can observe.
#[derive(Default)]
pub(crate) struct ProcessProbe {
    server: Option<Arc<Server>>,
    metrics: Option<MetricsRegistry>,
    pub(crate) reads: Option<MemoryBudget>,
    pub(crate) ready: bool,
    /// Why it ended by itself.
    pub(crate) ended: Option<Result<(), String>>,
}

/// A process of a node.
#[derive(Clone)]
pub(crate) struct RunningProcess {
    pub(crate) process: Process,
    pub(crate) probe: Arc<Mutex<ProcessProbe>>,
    /// Starts a graceful shutdown.
    pub(crate) leave: StopToken,
}

impl RunningProcess {
    /// Starts a process on a node. `rng` seeds all of its randomness.
    pub(crate) fn start(node: &SimNode, env: &NodeEnvironment, rng: &Rng) -> RunningProcess {
        let process = Process::new(Rng::seeded(rng.next_u64()));
        let running = RunningProcess {
            process: process.clone(),
            probe: Arc::default(),
            leave: StopToken::new(),
        };
        let (node, env, own) = (node.clone(), env.clone(), running.clone());
        process.spawn(async move {
            let probe = own.probe.clone();
            let ended = Box::pin(run(node, env, own)).await;
            probe.lock().ended = Some(ended.map_err(|error| error.to_string()));
        });
        running
    }

    /// `None` until it is built.
    pub(crate) fn server(&self) -> Option<Arc<Server>> {
        self.probe.lock().server.clone()
    }

    /// The value of a counter or a gauge, 0 if it has none.
    pub(crate) fn count(&self, name: &str) -> u64 {
        let text = self.probe.lock().metrics.as_ref().and_then(|metrics| metrics.render().ok());
        let text = text.unwrap_or_default();
        let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok();
        text.lines().find_map(value).unwrap_or(0)
    }
}

async fn run(node: SimNode, env: NodeEnvironment, own: RunningProcess) -> Result<(), StartupError> {
    let (config, deps) = (node.config(&env), node.deps(&env, own.process.rng()));
    own.probe.lock().metrics = Some(deps.metrics.clone());
    own.probe.lock().reads = Some(deps.reads.clone());
    let platform = node.platform(&env, &config, &deps);
    let server = Arc::new(clew_wiring::build(config.clone(), deps, platform).await?);
    own.probe.lock().server = Some(server.clone());
    let network = &env.network;
    let serve = |addr, router: Option<Router>| {
        if let Some(router) = router {
            network.serve(addr, node.name.clone(), own.process.clone(), router);
        }
    };
    serve(node.rpc_addr(), config.has_internal_port().then(|| server.internal_router()));
    if let Some(host) = server.host() {
        network.serve_raft(node.rpc_addr(), node.name.clone(), own.process.clone(), host.clone());
    }
    let serving = async {
        let started = server.start().await?;
        serve(node.http_addr(), started.queries);
        server.ready().await?;
        serve(node.otlp_addr(), started.otlp);
        serve(node.zipkin_addr(), started.distributor.as_ref().map(|role| role.zipkin_router()));
        own.probe.lock().ready = true;
        std::future::pending().await
    };
    let ended = tokio::select! {
        biased;
        () = own.leave.stopped() => Ok(()),
        error = server.failed() => Err(error),
        failed = serving => failed,
    };
    own.probe.lock().ready = false;
    server.shut_down().await;
    ended
}
