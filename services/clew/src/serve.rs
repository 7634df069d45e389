//! Runs a process: binds its ports, starts its roles, waits for a signal and shuts down.

use std::path::Path;
use std::sync::Arc;

use axum::Router;
use axum::http::HeaderValue;
use axum::http::uri::Scheme;
use axum::response::Response;
use clew_bucket::Bucket;
use clew_client::port::PORT_HEADER;
use clew_net::http_server::{self, Listener, ListenerLimits};
use clew_net::rpc::{ChannelPool, Dialer};
use clew_net::tls::{TlsCredentials, TlsMetrics};
use clew_raft::{LogOptions, LogStore, PeerTransport, RaftGroupError};
use clew_runtime::Deps;
use clew_runtime::disk::register_disk_metrics;
use clew_wiring::telemetry;
use clew_wiring::{Config, Platform, PublicServices, Role, ShutdownStage, ShutdownStages};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tower::util::MapResponseLayer;

use crate::access::{AccessControl, PortKind};
use crate::http_client::{HttpFileFetcher, ReqwestClient};
use crate::import::ImportService;
use crate::log_repair::LOG_DIRECTORY;
use crate::node_gauges::{ClusterGauges, NodeGauges};
use crate::protocol_ports::ProtocolListeners;
use crate::serve_error::ServeError;
use crate::status::ProcessStatus;
use crate::{log_repair, skewed_clock};

/// The certificates of a process.
struct ProcessCertificates {
    internal: Option<TlsCredentials>,
    public: Option<TlsCredentials>,
}

impl ProcessCertificates {
    fn load(config: &Config, deps: &Deps) -> Result<ProcessCertificates, ServeError> {
        let metrics = TlsMetrics::new(&deps.metrics);
        Ok(ProcessCertificates {
            internal: config.rpc.tls.load(&deps.clock, &metrics)?,
            public: config.server.tls.load(&deps.clock, &metrics)?,
        })
    }

    /// Reloads them when their files change, until the stage ends.
    fn watch(&self, stage: &ShutdownStage) {
        for credentials in self.internal.iter().chain(&self.public) {
            stage.spawn(|stop| credentials.clone().watch(stop));
        }
    }
}

/// A port, and the setting that has its address.
pub(crate) struct NamedListener {
    key: &'static str,
    listener: Listener,
}

/// The ports of a process. They are bound first, so that a conflict is noticed immediately.
struct ProcessListeners {
    http: NamedListener,
    rpc: Option<NamedListener>,
    otlp_grpc: Option<NamedListener>,
    otlp_http: Option<NamedListener>,
    protocols: ProtocolListeners,
}

/// Runs until a signal arrives or the log fails. `warnings` are about the settings.
pub(crate) async fn run(config: Config, warnings: &[String]) -> Result<(), ServeError> {
    let telemetry = telemetry::init(&config.telemetry, "clew")?;
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    let deps = Deps::system_with(cores() * 2, config.read_memory_max);
    let deps = Deps { clock: skewed_clock::clock(), ..deps };
    telemetry::register_process_metrics(&deps.metrics, &deps.clock);
    let node_gauges = NodeGauges::new(&config, &deps.metrics);
    let certificates = ProcessCertificates::load(&config, &deps)?;
    let listeners = ProcessListeners::bind(&config, &certificates).await?;
    clew_wiring::create_private_dir(Path::new(&config.data_dir))
        .map_err(|source| ServeError::DataDir { path: config.data_dir.clone(), source })?;
    let (stages, fetcher) = (ShutdownStages::default(), Arc::new(HttpFileFetcher::default()));
    let access = AccessControl::load(&config, fetcher, stages.writes.clone(), &deps)?;
    certificates.watch(&stages.api);
    stages.api.spawn(|stop| access.clone().watch(stop));
    // While the log is replayed, health checks already report the process as alive but not ready.
    let status = ProcessStatus::new(&config, &deps);
    let router = access.guard(PortKind::Api, status.router());
    // Links in responses need the scheme, which a request in HTTP/1.1 does not have.
    let scheme = if certificates.public.is_some() { Scheme::HTTPS } else { Scheme::HTTP };
    let router = router.layer(axum::Extension(scheme));
    serve(listeners.http, router, config.server.limits(), &deps, &stages.api);
    let platform = open_platform(&config, &deps, &certificates, stages.clone())?;
    let mut signalled = std::pin::pin!(wait_for_signal());
    let server = tokio::select! {
        // This may wait for DNS. Nothing has started yet that would have to be shut down.
        server = clew_wiring::build(config.clone(), deps.clone(), platform) => server?,
        ended = &mut signalled => return ended,
    };
    status.set_unready_reason(server.unready_reason());
    status.set_surveyor(server.surveyor());
    if let Some(listener) = listeners.rpc {
        serve(listener, server.internal_router(), ListenerLimits::default(), &deps, &stages.api);
    }
    let serving = async {
        let started = server.start().await?;
        publish_cluster_metrics(&config, &deps, &started, &stages.background);
        if !config.multitenancy_enabled {
            access.guard_single_tenant(&started);
        }
        log_repair::record_gaps(Path::new(&config.data_dir), &started, &deps.clock)
            .await
            .map_err(ServeError::RepairedLog)?;
        status.set_api(started.clone());
        server.ready().await?;
        listeners.protocols.serve(&config, &started, &access, &deps, &stages);
        status.set_import(ImportService::new(&config, started.otlp.clone(), &deps.clock));
        if let Some(router) = started.otlp {
            let router = access.guard(PortKind::Otlp, router);
            for listener in [listeners.otlp_grpc, listeners.otlp_http].into_iter().flatten() {
                serve(listener, router.clone(), ingest_limits(&config), &deps, &stages.otlp);
            }
        }
        status.set_ready(true);
        node_gauges.set_ready(true);
        log_startup(&config);
        std::future::pending().await
    };
    // Starting may take long or never finish, so this also has to work before the process is ready.
    let ended = tokio::select! {
        ended = signalled => ended,
        error = server.failed() => Err(error.into()),
        failed = serving => failed,
    };
    status.set_ready(false);
    node_gauges.set_ready(false);
    if ended.is_ok() {
        deps.clock.sleep(config.shutdown_delay.0).await;
    }
    server.shut_down().await;
    telemetry.shutdown();
    ended
}

/// Opens the data on disk, the bucket and the connections to other nodes.
fn open_platform(
    config: &Config,
    deps: &Deps,
    certificates: &ProcessCertificates,
    stages: ShutdownStages,
) -> Result<Platform, ServeError> {
    let data_dir = Path::new(&config.data_dir);
    register_disk_metrics(&deps.metrics, data_dir);
    let pool = ChannelPool::new(Dialer::new(&deps.clock, certificates.internal.clone()));
    let clock = deps.clock.clone();
    Ok(Platform {
        cores: cores(),
        pool: pool.clone(),
        transport: Box::new(move |addresses| {
            Arc::new(PeerTransport::new(pool.clone(), addresses, clock.clone()))
        }),
        bucket: Bucket::open(&config.bucket(), deps).map_err(clew_wiring::StartupError::from)?,
        log: config.has_log().then(|| open_log(data_dir, deps)).transpose()?,
        disk: Some(data_dir.to_owned()),
        http_client: Some(Arc::new(ReqwestClient::new(&deps.clock))),
        stages,
    })
}

fn open_log(data_dir: &Path, deps: &Deps) -> Result<Arc<LogStore>, ServeError> {
    let directory = data_dir.join(LOG_DIRECTORY);
    // A replica that lost its log must not pose as the one that had it.
    if data_dir.join(clew_ingester::DISK_ID_FILE).exists() && !directory.join("CURRENT").exists() {
        return Err(ServeError::LogLost { path: directory.display().to_string() });
    }
    LogStore::open(&directory, &LogOptions::default(), deps).map_err(|source| match source {
        RaftGroupError::Corrupt { .. } => {
            ServeError::LogDamaged { data_dir: data_dir.display().to_string(), source }
        }
        _ => source.into(),
    })
}

/// Number of cores that this process may use.
fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// Serves a port until the stage ends.
pub(crate) fn serve(
    NamedListener { key, listener }: NamedListener,
    router: Router,
    limits: ListenerLimits,
    deps: &Deps,
    stage: &ShutdownStage,
) {
    let router = router.layer(MapResponseLayer::new(move |response| name_port(response, key)));
    let (clock, tasks) = (deps.clock.clone(), stage.tasks.clone());
    stage.spawn(|stop| http_server::serve(listener, router, limits, clock, tasks, stop));
}

/// Names the port in an error response, so that a command can tell that it needs another one.
fn name_port(mut response: Response, key: &'static str) -> Response {
    if !response.status().is_success() || response.headers().contains_key("grpc-status") {
        response.headers_mut().insert(PORT_HEADER, HeaderValue::from_static(key));
    }
    response
}

/// The limits of a port that takes spans.
pub(crate) fn ingest_limits(config: &Config) -> ListenerLimits {
    let age_max = config.distributor.connection_age_max.0;
    ListenerLimits { age_max: (!age_max.is_zero()).then_some(age_max), ..config.server.limits() }
}

fn publish_cluster_metrics(
    config: &Config,
    deps: &Deps,
    started: &PublicServices,
    stage: &ShutdownStage,
) {
    if config.runs(Role::Metastore) {
        let PublicServices { metastore, topology, .. } = started.clone();
        let own_addr = config.advertised_addr().to_owned();
        let gauges = ClusterGauges::new(&deps.metrics);
        stage.spawn(|stop| gauges.publish(own_addr, metastore, topology, deps.clock.clone(), stop));
    }
}

impl ProcessListeners {
    async fn bind(
        config: &Config,
        with: &ProcessCertificates,
    ) -> Result<ProcessListeners, ServeError> {
        let ingests = config.runs(Role::Distributor);
        let (internal, public) = (&with.internal, &with.public);
        Ok(ProcessListeners {
            http: bind("http_addr", &config.http_addr, public).await?,
            rpc: bind_if(config.has_internal_port(), "rpc_addr", &config.rpc_addr, internal)
                .await?,
            otlp_grpc: bind_if(ingests, "otlp_grpc_addr", &config.otlp_grpc_addr, public).await?,
            otlp_http: bind_if(ingests, "otlp_http_addr", &config.otlp_http_addr, public).await?,
            protocols: ProtocolListeners::bind(config, public).await?,
        })
    }
}

async fn bind_if(
    wanted: bool,
    key: &'static str,
    addr: &str,
    credentials: &Option<TlsCredentials>,
) -> Result<Option<NamedListener>, ServeError> {
    Ok(if wanted { Some(bind(key, addr, credentials).await?) } else { None })
}

pub(crate) async fn bind(
    key: &'static str,
    addr: &str,
    credentials: &Option<TlsCredentials>,
) -> Result<NamedListener, ServeError> {
    let bound = TcpListener::bind(addr).await;
    let socket =
        bound.map_err(|source| ServeError::Listen { key, addr: addr.to_owned(), source })?;
    Ok(NamedListener { key, listener: Listener::new(socket, credentials.clone()) })
}

fn log_startup(config: &Config) {
    if cfg!(development_build) {
        tracing::info!(
            "this is a development build, which is several times slower than a release; `make \
             install` builds the optimised one"
        );
    }
    let roles: Vec<&str> = config.roles.iter().map(|role| role.as_str()).collect();
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        roles = roles.join(","),
        api = config.http_addr,
        otlp_grpc = config.otlp_grpc_addr,
        otlp_http = config.otlp_http_addr,
        rpc = config.rpc_addr,
        bucket = config.redacted_bucket_url(),
        "ready"
    );
}

/// Returns on SIGTERM or SIGINT. A second signal ends the process immediately.
pub(crate) async fn wait_for_signal() -> Result<(), ServeError> {
    let mut terminate = signal(SignalKind::terminate()).map_err(ServeError::Signal)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(ServeError::Signal)?;
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    tracing::info!("shutting down");
    #[allow(clippy::disallowed_methods, reason = "must end the process whatever else hangs")]
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        std::process::exit(1);
    });
    Ok(())
}
