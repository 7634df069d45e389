//! The command line's connection to the metastore, and the calls that several commands share.

use std::convert::Infallible;
use std::time::Duration;

use axum::http::{Request, Response};
use clap::Args;
use clew_catalog::{CatalogRequest, NodeId, NodeState, SetNodeState};
use clew_client::port::RequiredPort;
use clew_cluster_client::{MetastoreClient, is_transient};
use clew_model::ErrorKind;
use clew_net::rpc::{Channel, Dialer, MESSAGE_BYTES_MAX};
use clew_net::tls::{MutualTlsConfig, TlsMetrics};
use clew_proto::metastore::v1::compaction_service_client::CompactionServiceClient;
use clew_runtime::{Backoff, Clock, MetricsRegistry, ServiceError};
use clew_wiring::is_grpc;
use futures::FutureExt as _;
use tonic::Status;
use tonic::body::Body;
use tower::ServiceExt as _;

/// How long [`with_retries`] waits for a metastore that is unavailable.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));

/// How to reach the metastore.
#[derive(Debug, Args)]
pub(crate) struct MetastoreArgs {
    /// Internal address (rpc_addr) of a node that runs the metastore
    #[arg(
        long,
        visible_alias = "url",
        value_name = "HOST:PORT",
        default_value = "127.0.0.1:9095",
        global = true
    )]
    pub(crate) addr: String,
    /// If the internal port uses TLS (rpc.tls): file with the CA certificates of the cluster
    #[arg(long = "tls-ca", value_name = "FILE", env = "CLEW_RPC_TLS_CA_FILE", global = true)]
    ca_file: Option<String>,
    /// File with a client certificate signed by such a CA
    #[arg(long = "tls-cert", value_name = "FILE", env = "CLEW_RPC_TLS_CERT_FILE", global = true)]
    cert_file: Option<String>,
    /// File with the private key of that certificate
    #[arg(long = "tls-key", value_name = "FILE", env = "CLEW_RPC_TLS_KEY_FILE", global = true)]
    key_file: Option<String>,
    /// Name in the certificates of the nodes
    #[arg(
        long = "tls-server-name",
        value_name = "NAME",
        env = "CLEW_RPC_TLS_SERVER_NAME",
        global = true
    )]
    server_name: Option<String>,
    /// Also call a node that has no certificate yet
    #[arg(long = "tls-allow-plaintext", env = "CLEW_RPC_TLS_ALLOW_PLAINTEXT", global = true)]
    allow_plaintext: bool,
}

/// A connection to a member of the metastore.
pub(crate) struct MetastoreConnection {
    /// Its address, for messages.
    pub(crate) addr: String,
    pub(crate) channel: Channel,
    /// For calls to other nodes.
    pub(crate) dialer: Dialer,
}

impl MetastoreConnection {
    /// A message for users about a failed call.
    pub(crate) fn with_address(&self, error: impl Into<ServiceError>) -> String {
        format!("{}: {}", self.addr, error.into())
    }

    /// Applies a command to the catalog.
    pub(crate) async fn apply<R: CatalogRequest>(&self, request: R) -> Result<R::Response, String> {
        apply(&self.channel, request).await.map_err(|error| self.with_address(error))
    }

    pub(crate) fn compaction(&self) -> CompactionServiceClient<Channel> {
        CompactionServiceClient::new(self.channel.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

impl MetastoreArgs {
    /// Connects as the command line says.
    pub(crate) fn connect(self) -> Result<MetastoreConnection, String> {
        self.connect_with(MutualTlsConfig::default())
    }

    /// Connects. `settings` apply where the command line sets nothing.
    ///
    /// # Errors
    /// A message for users.
    pub(crate) fn connect_with(
        self,
        settings: MutualTlsConfig,
    ) -> Result<MetastoreConnection, String> {
        let MetastoreArgs { addr, ca_file, cert_file, key_file, server_name, allow_plaintext } =
            self;
        let tls = MutualTlsConfig {
            ca_file: ca_file.unwrap_or(settings.ca_file),
            cert_file: cert_file.unwrap_or(settings.cert_file),
            key_file: key_file.unwrap_or(settings.key_file),
            server_name: server_name.unwrap_or(settings.server_name),
            allow_plaintext: allow_plaintext || settings.allow_plaintext,
        };
        let clock = Clock::system();
        let credentials = tls.load(&clock, &TlsMetrics::new(&MetricsRegistry::new()));
        let credentials = credentials.map_err(|error| error.to_string())?;
        let addr = host_and_port(&addr);
        let dialer = Dialer::new(&clock, credentials);
        let channel = dialer.connect(&addr).map_err(|error| error.to_string())?;
        let checked = tower::service_fn(move |request: Request<Body>| {
            channel.clone().oneshot(request).map(|result| {
                let response = result.map_err(Status::from_error).and_then(check_port);
                Ok::<_, Infallible>(response.unwrap_or_else(Status::into_http))
            })
        });
        Ok(MetastoreConnection { addr, channel: Channel::local(checked), dialer })
    }
}

/// Turns the response of another port into an error that is not retried.
fn check_port(response: Response<Body>) -> Result<Response<Body>, Status> {
    let (port, status) = (RequiredPort::INTERNAL, response.status());
    port.check(response.headers()).map_err(Status::invalid_argument)?;
    // A proxy answers with a server error while the metastore is away.
    if !is_grpc(response.headers()) && !status.is_server_error() {
        let message = format!("the response ({status}) is not gRPC: {}", port.advice());
        return Err(Status::invalid_argument(message));
    }
    Ok(response)
}

/// The `host:port` in a text that may also be a URL or a host alone.
fn host_and_port(text: &str) -> String {
    let rest = text.split_once("://").map_or(text, |(_, rest)| rest).trim_end_matches('/');
    let has_port = rest.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    if has_port { rest.to_owned() } else { format!("{rest}:{}", RequiredPort::INTERNAL.default) }
}

/// Repeats a call while the metastore is unavailable, for commands that run unattended.
#[allow(clippy::print_stderr, reason = "commands have no logger")]
pub(crate) async fn with_retries<T>(
    clock: &Clock,
    call: impl AsyncFn() -> Result<T, ServiceError>,
) -> Result<T, ServiceError> {
    let deadline = clock.monotonic().saturating_add(RETRY_TIMEOUT);
    let mut failures = 0;
    loop {
        match call().await {
            Err(error) if is_transient(&error) && clock.monotonic() < deadline => {
                eprintln!("clew: waiting for the metastore: {error}");
            }
            result => return result,
        }
        clock.sleep(BACKOFF.delay(failures)).await;
        failures += 1;
    }
}

/// Applies a command to the catalog.
pub(crate) async fn apply<R: CatalogRequest>(
    channel: &Channel,
    request: R,
) -> Result<R::Response, ServiceError> {
    catalog(channel).apply(request).await.map_err(ServiceError::from)
}

/// A catalog client with the timeout of operator commands.
pub(crate) fn catalog(channel: &Channel) -> MetastoreClient {
    clew_status::report_client(channel, Clock::system())
}

pub(crate) async fn set_state(
    channel: &Channel,
    node: &str,
    state: NodeState,
) -> Result<(), ServiceError> {
    apply(channel, SetNodeState { node: node_id(node)?, state }).await
}

pub(crate) fn node_id(name: &str) -> Result<NodeId, ServiceError> {
    NodeId::parse(name)
        .map_err(|error| ServiceError::new(ErrorKind::Invalid, "node", error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn retries_end_at_a_refusal_or_after_the_timeout() {
        let time = clew_runtime::clock::ManualTime::default();
        let clock = time.clock();
        let fail = |kind| Err::<(), _>(ServiceError::new(kind, "test", ""));
        assert!(with_retries(&clock, async || fail(ErrorKind::Conflict)).await.is_err());
        let mut call = std::pin::pin!(with_retries(&clock, async || fail(ErrorKind::Unavailable)));
        assert!(futures::poll!(&mut call).is_pending());
        time.advance(RETRY_TIMEOUT);
        assert!(call.await.is_err());
    }

    #[test]
    fn an_address_may_be_a_url_or_a_host() {
        for (given, meant) in [
            ("127.0.0.1:9095", "127.0.0.1:9095"),
            ("http://clew-0:9000/", "clew-0:9000"),
            ("clew-0.clew", "clew-0.clew:9095"),
            ("[::1]:9", "[::1]:9"),
            ("[::1]", "[::1]:9095"),
        ] {
            assert_eq!(host_and_port(given), meant);
        }
    }
}
