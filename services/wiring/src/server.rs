//! What the roles of a process share, and how the process becomes ready, fails and shuts down.

mod final_flush;

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use clew_bucket::Bucket;
use clew_catalog::{ClusterId, SharedTopology};
use clew_cluster_client::is_transient;
use clew_metastore::Metastore;
use clew_net::rpc::ChannelPool;
use clew_querier::Querier;
use clew_raft::{AddressResolver, LogStore, RaftHost, Transport};
use clew_runtime::{Deps, StopToken};
use tokio::sync::watch;

use crate::config::{Config, Role};
use crate::data_dir::DataDir;
use crate::error::StartupError;
use crate::internal_router::InternalRouter;
use crate::ownership::{BucketAccess, BucketOwnership, MarkerCheck};
use crate::stage::ShutdownStages;
use crate::survey::{Surveyor, SurveyorDeps};
use crate::topology;

const LOG_TARGET: &str = "clew::serve";

/// How long startup waits for the ownership check before the process serves without it.
const BUCKET_CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// The delay between attempts to read the catalog at startup.
const PRELOAD_DELAY: Duration = Duration::from_millis(500);

/// How often a process logs that it still has no topology.
const TOPOLOGY_LOG_INTERVAL: Duration = Duration::from_secs(5);

/// How long startup waits for the feature level of a new cluster, which a node that is down holds back.
const FIRST_LEVEL_TIMEOUT: Duration = Duration::from_secs(15);

/// The timeout of the metastore's leader transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(4);

/// How long the shutdown may take before the process exits anyway.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// What a process runs on: a real machine, or a simulated one.
pub struct Platform {
    pub cores: usize,
    /// Connections to other nodes.
    pub pool: ChannelPool,
    /// Creates the transport for raft messages.
    pub transport: Box<dyn Fn(AddressResolver) -> Arc<dyn Transport> + Send + Sync>,
    /// Needed if [`Config::has_log`].
    pub log: Option<Arc<LogStore>>,
    /// A directory on the disk whose free space is reported to the metastore.
    pub disk: Option<PathBuf>,
    pub bucket: Bucket,
    /// The client for servers outside of the cluster.
    pub http_client: Option<Arc<dyn clew_querier::HttpClient>>,
    /// Shared with the caller, whose ports close in step with the roles.
    pub stages: ShutdownStages,
}

/// The roles of one process.
pub struct Server {
    pub(crate) config: Config,
    pub(crate) deps: Deps,
    pub(crate) platform: Platform,
    pub(crate) host: Option<RaftHost>,
    pub(crate) ownership: Option<BucketOwnership>,
    pub(crate) internal_router: InternalRouter,
    pub(crate) surveyor: Surveyor,
    pub(crate) topology: watch::Sender<SharedTopology>,
    /// The addresses of the metastore's members.
    pub(crate) members: Vec<String>,
    pub(crate) metastore: OnceLock<Metastore>,
    pub(crate) ingester: OnceLock<clew_ingester::IngesterHandle>,
    pub(crate) querier: OnceLock<Querier>,
    /// Triggered when the process has to restart.
    pub(crate) restart: StopToken,
    /// Triggered when the shutdown begins.
    pub(crate) leaving: StopToken,
}

/// Prepares a process. The caller serves [`Server::internal_router`] and then calls
/// [`Server::start`], because the members of the metastore need that port to find each other.
///
/// # Errors
/// This node runs the metastore, but is not one of its members.
pub async fn build(
    config: Config,
    deps: Deps,
    mut platform: Platform,
) -> Result<Server, StartupError> {
    let topology = watch::Sender::new(SharedTopology::default());
    let members = config.metastore_members(&deps.clock).await?;
    let ownership =
        ownership_check(&config, &members, &deps, &platform.bucket, topology.subscribe());
    if let Some(ownership) = &ownership {
        platform.bucket = platform.bucket.owned_by(Arc::new(ownership.clone()));
    } else if config.roles.iter().all(|role| *role == Role::Distributor) {
        let check = MarkerCheck { bucket: platform.bucket.clone(), topology: topology.subscribe() };
        platform.bucket = platform.bucket.owned_by(Arc::new(check));
    }
    let transport = (platform.transport)(topology::addresses(topology.subscribe()));
    let leaving = StopToken::new();
    let surveyor = Surveyor::new(SurveyorDeps {
        node: config.node_name().to_owned(),
        addr: config.advertised_addr().to_owned(),
        members: members.clone(),
        topology: topology.subscribe(),
        pool: platform.pool.clone(),
        ownership: ownership.clone(),
        disk: platform.disk.clone(),
        leaving: leaving.clone(),
        clock: deps.clock.clone(),
    });
    Ok(Server {
        host: platform.log.clone().map(|log| RaftHost::new(log, transport, deps.clone())),
        members,
        config,
        deps,
        platform,
        ownership,
        topology,
        internal_router: InternalRouter::new(),
        metastore: OnceLock::new(),
        ingester: OnceLock::new(),
        querier: OnceLock::new(),
        restart: StopToken::new(),
        leaving,
        surveyor,
    })
}

/// The ownership check, unless the bucket is in memory or the process can do without it.
fn ownership_check(
    config: &Config,
    members: &[String],
    deps: &Deps,
    bucket: &Bucket,
    topology: watch::Receiver<SharedTopology>,
) -> Option<BucketOwnership> {
    let writes = config.has_log() || config.runs(Role::Compactor);
    let is_used = writes || config.runs(Role::Querier);
    let is_first = members.first().is_some_and(|first| first == config.advertised_addr());
    let usage = BucketAccess {
        writes,
        claims_new_bucket: config.runs(Role::Metastore) && is_first,
        runs_metastore: config.runs(Role::Metastore),
        location: config.bucket_location(),
        data_dir: config.has_log().then(|| DataDir::new(&config.data_dir)),
    };
    // A bucket in memory cannot belong to anyone else.
    (is_used && !config.bucket().is_in_memory())
        .then(|| BucketOwnership::new(bucket, deps, usage, topology))
}

impl Server {
    /// The routes of the internal port. Each service answers as soon as it exists.
    pub fn internal_router(&self) -> Router {
        self.internal_router.router()
    }

    pub fn surveyor(&self) -> Surveyor {
        self.surveyor.clone()
    }

    /// The raft groups of this process.
    pub fn host(&self) -> Option<&RaftHost> {
        self.host.as_ref()
    }

    pub fn log(&self) -> Option<&LogStore> {
        self.platform.log.as_deref()
    }

    /// The member of the metastore in this process, once it has started.
    pub fn metastore(&self) -> Option<&Metastore> {
        self.metastore.get()
    }

    /// The ingester in this process, once it has started.
    pub fn ingester(&self) -> Option<&clew_ingester::IngesterHandle> {
        self.ingester.get()
    }

    /// After [`Server::start`], waits until the topology is known, the bucket is checked, the logs
    /// are read back, and the querier has a catalog.
    ///
    /// # Errors
    /// The bucket is not the cluster's, its store lacks a feature, or a log cannot be read.
    pub async fn ready(&self) -> Result<(), StartupError> {
        self.wait_for_topology().await;
        let is_read_back = async {
            match self.ingester() {
                Some(ingester) => Ok(ingester.ready().await?),
                None => Ok(()),
            }
        };
        futures::try_join!(self.check_bucket(), is_read_back)?;
        self.wait_for_first_level().await;
        self.preload_catalog().await;
        self.surveyor.set_ready();
        Ok(())
    }

    /// Tells why the process is not ready, if an operator has to act.
    pub fn unready_reason(&self) -> impl Fn() -> Option<String> + Send + Sync + use<> {
        let ownership = self.ownership.clone();
        move || ownership.as_ref()?.denial()
    }

    async fn wait_for_topology(&self) {
        let mut topology = self.topology.subscribe();
        loop {
            let known = topology.wait_for(|topology| topology.cluster.is_some());
            if self.deps.clock.timeout(TOPOLOGY_LOG_INTERVAL, known).await.is_some() {
                return;
            }
            tracing::warn!(target: LOG_TARGET, "waiting for the metastore to send the topology");
        }
    }

    /// A new cluster begins at the oldest feature level. What it stored then would lack what later
    /// levels count.
    async fn wait_for_first_level(&self) {
        let mut topology = self.topology.subscribe();
        let has_risen = topology.wait_for(|topology| {
            let intended = topology.cluster.and_then(ClusterId::initial_level);
            intended <= Some(topology.feature_level)
        });
        self.deps.clock.timeout(FIRST_LEVEL_TIMEOUT, has_risen).await;
    }

    async fn preload_catalog(&self) {
        let Some(querier) = self.querier.get() else { return };
        while let Err(error) = querier.preload_catalog().await {
            if !is_transient(&error) {
                // The catalogs of single tenants may still be small enough to be sent.
                tracing::warn!(target: LOG_TARGET, %error, "cannot preload the catalog");
                return;
            }
            tracing::warn!(target: LOG_TARGET, %error, "waiting for the catalog");
            self.deps.clock.sleep(PRELOAD_DELAY).await;
        }
    }

    async fn check_bucket(&self) -> Result<(), StartupError> {
        let Some(ownership) = &self.ownership else { return Ok(()) };
        ownership.check_at_startup(BUCKET_CHECK_TIMEOUT).await?;
        self.platform.stages.background.spawn(|stop| ownership.clone().run(stop));
        Ok(())
    }

    /// Completes when the process cannot continue.
    pub async fn failed(&self) -> StartupError {
        self.restart.run_until_stopped(self.log_failed()).await.unwrap_or(StartupError::Restart)
    }

    async fn log_failed(&self) -> StartupError {
        let Some(log) = self.log() else { return std::future::pending().await };
        let mut failed = log.failed();
        let reason = failed.wait_for(Option::is_some).await;
        let reason = reason.ok().and_then(|reason| reason.clone()).unwrap_or_default();
        tracing::error!(target: LOG_TARGET, reason, "cannot write the log");
        StartupError::LogFailed(reason)
    }

    /// Stops whatever has started, and closes the log.
    pub async fn shut_down(&self) {
        self.leaving.stop();
        if self.deps.clock.timeout(DRAIN_TIMEOUT, self.drain()).await.is_none() {
            tracing::warn!(target: LOG_TARGET, "shutdown took too long, exiting anyway");
        }
        if let Some(log) = self.log() {
            log.close();
        }
    }

    async fn drain(&self) {
        let ShutdownStages { writes, otlp, logs, background, api } = &self.platform.stages;
        futures::join!(writes.close(&self.deps.clock), otlp.end());
        Box::pin(self.flush_if_alone()).await;
        // The shards' leaders are transferred first, since that needs the metastore.
        if let Some(ingester) = self.ingester() {
            ingester.step_down().await;
        }
        if let Some(metastore) = self.metastore() {
            metastore.step_down(TRANSFER_TIMEOUT).await;
        }
        logs.end().await;
        background.end().await;
        api.end().await;
        if let Some(host) = &self.host {
            host.shutdown().await;
        }
    }
}
