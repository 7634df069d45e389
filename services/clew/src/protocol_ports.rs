//! The ports for Jaeger's and Zipkin's protocols. They have the TLS, access control and shutdown of
//! the ports for OTLP and for queries.

use axum::Router;
use clew_net::tls::TlsCredentials;
use clew_querier::JaegerUi;
use clew_runtime::Deps;
use clew_wiring::{Config, PublicServices, Role, ShutdownStages};

use crate::access::{AccessControl, PortKind};
use crate::jaeger_udp::JaegerUdpListener;
use crate::serve::{NamedListener, bind, ingest_limits, serve};
use crate::serve_error::ServeError;
use crate::zipkin_port;

/// A port that the settings open in this process.
pub(crate) struct ProtocolPort<'a> {
    /// The setting that has its address.
    key: &'static str,
    pub(crate) addr: &'a str,
    kind: PortKind,
}

/// The TCP ports that are enabled, and that a role of this process serves.
pub(crate) fn enabled_ports(config: &Config) -> impl Iterator<Item = ProtocolPort<'_>> {
    let Config { jaeger, zipkin, .. } = config;
    let (ingests, queries) = (config.runs(Role::Distributor), config.runs(Role::Querier));
    let collects = jaeger.enabled && ingests;
    [
        (collects, "jaeger.grpc_addr", &jaeger.grpc_addr, PortKind::JaegerCollector),
        (collects, "jaeger.thrift_http_addr", &jaeger.thrift_http_addr, PortKind::JaegerCollector),
        (jaeger.enabled && queries, "jaeger.query_addr", &jaeger.query_addr, PortKind::JaegerQuery),
        (zipkin.enabled && (ingests || queries), "zipkin.addr", &zipkin.addr, PortKind::Zipkin),
    ]
    .into_iter()
    .filter_map(|(is_open, key, addr, kind)| is_open.then_some(ProtocolPort { key, addr, kind }))
}

/// The bound sockets of [`enabled_ports`], and those for Jaeger's datagrams.
pub(crate) struct ProtocolListeners {
    listeners: Vec<(PortKind, NamedListener)>,
    udp: Vec<JaegerUdpListener>,
    /// Read when the ports are bound, so that a wrong directory fails the start at once.
    jaeger_ui: Option<JaegerUi>,
}

impl ProtocolListeners {
    pub(crate) async fn bind(
        config: &Config,
        credentials: &Option<TlsCredentials>,
    ) -> Result<ProtocolListeners, ServeError> {
        let mut listeners = Vec::new();
        for ProtocolPort { key, addr, kind } in enabled_ports(config) {
            listeners.push((kind, bind(key, addr, credentials).await?));
        }
        let udp = JaegerUdpListener::bind_all(config).await?;
        Ok(ProtocolListeners { listeners, udp, jaeger_ui: load_jaeger_ui(config)? })
    }

    /// Serves each port until its stage ends. Those that take spans close first.
    pub(crate) fn serve(
        self,
        config: &Config,
        services: &PublicServices,
        access: &AccessControl,
        deps: &Deps,
        stages: &ShutdownStages,
    ) {
        if let Some(distributor) = &services.distributor {
            for listener in self.udp {
                listener.serve(distributor.handle(), deps, &stages.otlp);
            }
        }
        for (kind, listener) in self.listeners {
            let Some(router) = build_router(kind, config, services, self.jaeger_ui.as_ref(), deps)
            else {
                continue;
            };
            let takes_spans = kind != PortKind::JaegerQuery && config.runs(Role::Distributor);
            let (limits, stage) = if takes_spans {
                (ingest_limits(config), &stages.otlp)
            } else {
                (config.server.limits(), &stages.api)
            };
            serve(listener, access.guard(kind, router), limits, deps, stage);
        }
        for ProtocolPort { key, addr, .. } in enabled_ports(config) {
            tracing::info!(key, addr, "listening");
        }
    }
}

fn load_jaeger_ui(config: &Config) -> Result<Option<JaegerUi>, ServeError> {
    let directory = &config.jaeger.ui_dir;
    let is_served = enabled_ports(config).any(|port| port.kind == PortKind::JaegerQuery);
    let load = || JaegerUi::load(directory.as_ref()).map_err(ServeError::JaegerUi);
    (is_served && !directory.is_empty()).then(load).transpose()
}

/// The routes of a port, or `None` if no role of this process serves it.
fn build_router(
    kind: PortKind,
    config: &Config,
    services: &PublicServices,
    jaeger_ui: Option<&JaegerUi>,
    deps: &Deps,
) -> Option<Router> {
    let PublicServices { distributor, querier, .. } = services;
    match kind {
        // Both ports for spans serve both protocols, like those for OTLP.
        PortKind::JaegerCollector => distributor.as_ref().map(|role| role.jaeger_router()),
        // The query API, with the web UI if there is one.
        PortKind::JaegerQuery => {
            let http_port = config.http_addr.rsplit_once(':')?.1.parse().ok()?;
            querier.as_ref().map(|querier| querier.jaeger_router(jaeger_ui.cloned(), http_port))
        }
        // One port for spans and for queries.
        PortKind::Zipkin => Some(zipkin_port::router(config, services, &deps.clock)),
        PortKind::Api | PortKind::Otlp => None,
    }
}
