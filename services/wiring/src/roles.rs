//! Connects the roles of a process: those in this process with in-process channels, others with
//! sockets. Only this file knows the difference.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use clew_catalog::{FeatureLevel, FeatureRange, RegisterNode, RoleSet, SharedTopology};
use clew_cluster_client::MetastoreClient;
use clew_config::ConfigError;
use clew_distributor::Distributor;
use clew_ingester::Ingester;
use clew_model::ErrorKind;
use clew_model::logs::TraceLogCap;
use clew_net::rpc::Channel;
use clew_proto::metastore::v1::StatusRequest;
use clew_proto::metastore::v1::cluster_service_client::ClusterServiceClient;
use clew_querier::{Querier, VersionInfo};
use clew_raft::PeerServer;
use clew_ring::NodeId;
use clew_runtime::{Deps, ServiceError, TaskSpawner};
use futures::future::BoxFuture;
use tokio::sync::watch;
use tonic::service::{Routes, RoutesBuilder};

use crate::config::{Config, Role};
use crate::disk_check::DiskCheck;
use crate::error::StartupError;
use crate::heartbeat::HeartbeatSender;
use crate::internal_router::ZIPKIN_PREFIX;
use crate::router::ClusterRouter;
use crate::server::Server;
use crate::span_metrics::BucketBound;
use crate::{topology, zone_traffic};

const LOG_TARGET: &str = "clew::roles";

/// Delay between attempts to join the cluster.
const JOIN_DELAY: Duration = Duration::from_millis(500);

/// What the public ports of a process serve.
#[derive(Clone)]
pub struct PublicServices {
    /// The routes of the distributor, to be served once the process is [ready](Server::ready).
    pub otlp: Option<Router>,
    /// The routes of the querier.
    pub queries: Option<Router>,
    /// For the routes of other protocols.
    pub distributor: Option<Arc<Distributor>>,
    pub querier: Option<Querier>,
    /// The metastore, in this process or another one.
    pub metastore: Channel,
    pub topology: watch::Receiver<SharedTopology>,
    pub router: Arc<ClusterRouter>,
}

impl Server {
    /// Starts the roles in the order of their dependencies. This waits for the metastore, so it may
    /// never finish.
    ///
    /// # Errors
    /// A role cannot start.
    pub fn start(&self) -> BoxFuture<'_, Result<PublicServices, StartupError>> {
        // Boxed, so that the binary and the simulation do not each compile the roles.
        Box::pin(self.start_roles())
    }

    async fn start_roles(&self) -> Result<PublicServices, StartupError> {
        let (config, platform) = (&self.config, &self.platform);
        let mut routes = RoutesBuilder::default();
        routes.add_service(self.surveyor.server());
        if let Some(host) = &self.host {
            routes.add_service(PeerServer::server(host.clone()));
        }
        let disk = self.log().map(|log| DiskCheck::new(config, log)).transpose()?;
        self.start_metastore(disk.as_ref(), &mut routes).await?;
        self.internal_router.set_services(routes.clone().routes());
        let metastore = self.follow_metastore()?;
        let ingester = self.join(disk.as_ref(), &metastore).await?;
        if let Some(ingester) = &ingester {
            routes.add_service(ingester.server());
        }
        platform.pool.set_local(config.advertised_addr(), Channel::local(routes.clone().routes()));
        let router = Arc::new(ClusterRouter::new(
            self.topology.subscribe(),
            platform.pool.clone(),
            config.advertised_addr(),
            ingester.as_ref().map(Ingester::service),
            self.deps.clock.clone(),
        ));
        let distributor = self.start_distributor(&router)?;
        let querier = self.start_querier(&metastore, &router)?;
        if let Some(querier) = &querier {
            self.querier.get_or_init(|| querier.clone());
            routes.add_service(querier.server()).add_service(querier.block_server());
        }
        let mut routes = routes.routes();
        if let Some(querier) = querier.as_ref().filter(|_| config.zipkin.enabled) {
            routes = routes
                .into_axum_router()
                .nest_service(ZIPKIN_PREFIX, querier.zipkin_router())
                .into();
        }
        self.internal_router.set_services(routes);
        self.start_compactor(&metastore)?;
        if let Some(ingester) = ingester {
            self.ingester.get_or_init(|| ingester.handle());
            self.surveyor.set_ingester(ingester.handle());
            platform.stages.logs.spawn(|stop| ingester.run(stop));
        }
        self.start_heartbeats(&metastore, distributor.as_deref(), &router)?;
        self.count_zone_traffic();
        let otlp = distributor.as_deref().map(Distributor::router);
        let queries = querier.as_ref().map(Querier::router);
        Ok(PublicServices {
            otlp,
            queries,
            distributor,
            querier,
            metastore,
            topology: self.topology.subscribe(),
            router,
        })
    }

    async fn start_metastore(
        &self,
        disk: Option<&DiskCheck>,
        routes: &mut RoutesBuilder,
    ) -> Result<(), StartupError> {
        let Server { config, deps, platform, .. } = self;
        let Some((host, disk)) = self.host().zip(disk).filter(|_| config.runs(Role::Metastore))
        else {
            return Ok(());
        };
        let parts = clew_metastore::MetastoreDeps {
            host: host.clone(),
            pool: platform.pool.clone(),
            addr: config.advertised_addr().to_owned(),
            members: self.members.clone(),
            cores: platform.cores,
            features: FeatureRange::SUPPORTED,
            stop: platform.stages.background.stop.clone(),
            bucket: platform.bucket.clone(),
            data_dir: config.data_dir.clone().into(),
            restart: self.restart.clone(),
            multitenancy_enabled: config.multitenancy_enabled,
        };
        if let Some(awaiting_restore) = config.metastore.check_needs_restore(deps, &parts).await? {
            self.internal_router.set_services(Routes::new(awaiting_restore.server()));
            awaiting_restore.wait().await;
        } else {
            disk.check_not_new_cluster()?;
        }
        let metastore = config.metastore.clone().build(deps.clone(), parts).await?;
        self.metastore.get_or_init(|| metastore.clone());
        routes
            .add_service(metastore.server())
            .add_service(metastore.cluster_server())
            .add_service(metastore.member_server())
            .add_service(metastore.compaction_server())
            .add_service(metastore.catalog_server());
        self.internal_router.set_services(routes.clone().routes());
        metastore.bootstrap().await?;
        disk.check_own_catalog(&metastore)?;
        platform.stages.background.spawn(|stop| async move { metastore.run(stop).await });
        Ok(())
    }

    /// Connects to the metastore, and keeps the topology up to date.
    fn follow_metastore(&self) -> Result<Channel, StartupError> {
        let (metastore, watched) = match self.metastore() {
            Some(here) => {
                let routes = Routes::new(here.server())
                    .add_service(here.cluster_server())
                    .add_service(here.compaction_server());
                let here = Channel::local(routes);
                (here.clone(), vec![here])
            }
            None => {
                let members = self.members.iter().map(|addr| self.platform.pool.get(addr));
                let members = members.collect::<Result<Vec<_>, _>>()?;
                (Channel::with_failover(members.clone()), members)
            }
        };
        if let Some(ownership) = &self.ownership {
            ownership.set_metastore(metastore.clone());
        }
        self.surveyor.set_metastore(metastore.clone());
        let (clock, known) = (self.deps.clock.clone(), self.topology.clone());
        self.platform.stages.background.spawn(|stop| topology::follow(watched, clock, known, stop));
        Ok(metastore)
    }

    /// Registers this node as soon as the metastore is available.
    async fn join(
        &self,
        disk: Option<&DiskCheck>,
        metastore: &Channel,
    ) -> Result<Option<Ingester>, StartupError> {
        loop {
            match self.try_to_join(disk, metastore.clone()).await {
                Err(error) if error.is_metastore_unavailable() => {
                    let members = self.members.join(", ");
                    tracing::warn!(
                        target: LOG_TARGET,
                        %error,
                        members,
                        "waiting for the metastore"
                    );
                    self.deps.clock.sleep(JOIN_DELAY).await;
                }
                done => return done,
            }
        }
    }

    /// An ingester registers its node while it is built.
    async fn try_to_join(
        &self,
        disk: Option<&DiskCheck>,
        metastore: Channel,
    ) -> Result<Option<Ingester>, StartupError> {
        let Server { config, deps, platform, .. } = self;
        let registration = self.registration()?;
        let catalog = MetastoreClient::new(metastore.clone(), deps.clock.clone());
        if let Some(disk) = disk {
            disk.check_metastore(&catalog).await?;
        }
        if self.metastore().is_none() {
            self.check_level(&catalog, metastore.clone()).await?;
        }
        let Some(host) = self.host().filter(|_| config.runs(Role::Ingester)) else {
            catalog.apply(registration).await.map_err(ServiceError::from)?;
            return Ok(None);
        };
        let parts = clew_ingester::IngesterDeps {
            host: host.clone(),
            bucket: platform.bucket.clone(),
            metastore,
            pool: platform.pool.clone(),
            node: registration.node,
            addr: registration.addr,
            zone: registration.zone,
            data_dir: config.data_dir.clone().into(),
            roles: registration.roles,
            cores: platform.cores,
            topology: self.topology.subscribe(),
        };
        let mut settings = config.ingester.clone();
        settings.trace_horizon = config.trace_horizon;
        settings.log_cap = TraceLogCap(config.trace_logs_max);
        settings.rollups = config.rollup_options();
        Ok(Some(settings.build(deps.clone(), parts).await?))
    }

    /// Fails until the metastore has raised the catalog to a level at which the roles can work.
    async fn check_level(
        &self,
        catalog: &MetastoreClient,
        metastore: Channel,
    ) -> Result<(), ServiceError> {
        let oldest = FeatureLevel::OLDEST;
        if self.topology.borrow().feature_level >= oldest {
            return Ok(());
        }
        let mut client = ClusterServiceClient::new(metastore)
            .max_decoding_message_size(clew_net::rpc::MESSAGE_BYTES_MAX);
        let level = catalog.call(client.status(StatusRequest {})).await?.feature_level;
        if level >= oldest.0 {
            return Ok(());
        }
        let message = format!(
            "the cluster is at feature level {level}, but this release needs {oldest}: upgrade the \
             nodes of the metastore, which then raise it"
        );
        Err(ServiceError::new(ErrorKind::Unavailable, "feature_level", message))
    }

    fn start_distributor(
        &self,
        router: &Arc<ClusterRouter>,
    ) -> Result<Option<Arc<Distributor>>, StartupError> {
        let Server { config, deps, platform, .. } = self;
        if !config.runs(Role::Distributor) {
            return Ok(None);
        }
        let multitenancy_enabled = config.multitenancy_enabled;
        let parts = clew_distributor::DistributorDeps {
            router: router.clone(),
            bucket: platform.bucket.clone(),
            multitenancy_enabled,
        };
        // It has its own threads, so that decompressing a request does not wait for a flush.
        let deps = Deps { tasks: TaskSpawner::new(platform.cores), ..deps.clone() };
        let distributor = config.distributor.clone().build(deps, parts)?;
        platform.stages.otlp.spawn(|stop| distributor.run(stop));
        Ok(Some(Arc::new(distributor)))
    }

    fn start_querier(
        &self,
        metastore: &Channel,
        router: &Arc<ClusterRouter>,
    ) -> Result<Option<Querier>, StartupError> {
        let Server { config, deps, platform, .. } = self;
        if !config.runs(Role::Querier) {
            return Ok(None);
        }
        let mut settings = config.querier.clone();
        settings.trace_horizon = config.trace_horizon;
        settings.log_cap = TraceLogCap(config.trace_logs_max);
        settings.multitenancy_enabled = config.multitenancy_enabled;
        settings.rollups = config.rollup_options();
        settings.span_buckets = BucketBound::sorted(&config.span_metrics.histogram_buckets);
        settings.call_buckets =
            BucketBound::sorted(&config.span_metrics.service_graph_histogram_buckets);
        let (retention, sampling) = (&config.compactor.retention, &config.compactor.sampling);
        settings.compactor = clew_querier::CompactorSettings {
            retention: clew_querier::RetentionPolicy {
                age: retention.age.0,
                bytes: retention.bytes.0,
            },
            sampling_rules: sampling.rules.clone(),
            bytes_per_day: sampling.bytes_per_day.0,
        };
        let version =
            VersionInfo { version: env!("CARGO_PKG_VERSION").to_owned(), ..VersionInfo::default() };
        let parts = clew_querier::QuerierDeps {
            metastore: metastore.clone(),
            shards: router.clone(),
            bucket: platform.bucket.clone(),
            version,
            http_client: platform.http_client.clone(),
        };
        let querier = settings.build(deps.clone(), parts)?;
        let worker = querier.clone();
        platform.stages.api.spawn(|stop| async move { worker.run(stop).await });
        Ok(Some(querier))
    }

    fn start_compactor(&self, metastore: &Channel) -> Result<(), StartupError> {
        let Server { config, deps, platform, .. } = self;
        if !config.runs(Role::Compactor) {
            return Ok(());
        }
        let parts = clew_compactor::CompactorDeps {
            metastore: metastore.clone(),
            pool: platform.pool.clone(),
            bucket: platform.bucket.clone(),
            node: node_id(config)?,
            topology: self.topology.subscribe(),
        };
        let mut settings = config.compactor.clone();
        settings.trace_horizon = config.trace_horizon;
        settings.log_cap = TraceLogCap(config.trace_logs_max);
        settings.rollups = config.rollup_options();
        // It has its own threads, so that flushes and queries do not wait for a merge.
        let deps = Deps { tasks: TaskSpawner::new(settings.jobs_max), ..deps.clone() };
        let compactor = settings.build(deps, parts)?;
        platform.stages.background.spawn(|stop| compactor.run(stop));
        Ok(())
    }

    fn start_heartbeats(
        &self,
        metastore: &Channel,
        distributor: Option<&Distributor>,
        router: &Arc<ClusterRouter>,
    ) -> Result<(), StartupError> {
        let heartbeats = HeartbeatSender {
            node: self.registration()?,
            distributor: distributor.map(Distributor::handle),
            ingester: self.ingester().cloned(),
            disk: self.platform.disk.clone(),
            clock: self.deps.clock.clone(),
            leaving: self.leaving.clone(),
            surveyor: self.surveyor.clone(),
            router: router.clone(),
        };
        self.platform.stages.background.spawn(|stop| heartbeats.run(metastore.clone(), stop));
        Ok(())
    }

    fn count_zone_traffic(&self) {
        let (meter, zone) = (self.platform.pool.traffic().clone(), self.config.node.zone.clone());
        let count = zone_traffic::count(meter, zone, self.topology.subscribe(), self.deps.clone());
        self.platform.stages.background.spawn(|stop| async move {
            stop.run_until_stopped(count).await;
        });
    }

    fn registration(&self) -> Result<RegisterNode, StartupError> {
        let config = &self.config;
        Ok(RegisterNode {
            node: node_id(config)?,
            addr: config.advertised_addr().to_owned(),
            zone: config.node.zone.clone(),
            capacity: u32::try_from(self.platform.cores).unwrap_or(1).max(1),
            roles: role_set(config),
            features: FeatureRange::SUPPORTED,
        })
    }
}

fn node_id(config: &Config) -> Result<NodeId, StartupError> {
    let name = config.node_name();
    NodeId::parse(name).map_err(|error| {
        let message = format!("invalid node name {name:?}: {error}");
        ConfigError::Key { key: "node.name".to_owned(), message }.into()
    })
}

/// Converts the roles to the catalog's representation.
fn role_set(config: &Config) -> RoleSet {
    config.roles.iter().fold(RoleSet::default(), |roles, role| {
        roles.with(match role {
            Role::Distributor => RoleSet::DISTRIBUTOR,
            Role::Ingester => RoleSet::INGESTER,
            Role::Metastore => RoleSet::METASTORE,
            Role::Compactor => RoleSet::COMPACTOR,
            Role::Querier => RoleSet::QUERIER,
        })
    })
}
