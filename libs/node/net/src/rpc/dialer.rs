//! Connects to other nodes, with or without TLS, and explains failures.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use clew_model::ErrorKind;
use clew_runtime::{Clock, RateLimitedLog, ServiceError};
use http::Uri;
use http_body_util::BodyExt as _;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::body::Body;
use tonic::transport::Endpoint;
use tonic::{Status, TimeoutExpired};
use tower::ServiceExt;
use tower::util::BoxCloneSyncService;

use super::connection::{DialTarget, NodeConnection, ONLY_PLAINTEXT};
use super::{BoxError, Channel, TrafficMeter};
use crate::tls::TlsCredentials;

/// How long a DNS look-up may take. Resolvers repeat a lost query only after five seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the TCP handshake with one address may take, and then the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// How this process connects to other nodes. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Dialer {
    clock: Clock,
    credentials: Option<TlsCredentials>,
    log_limiter: Arc<RateLimitedLog>,
    pub(super) traffic: TrafficMeter,
}

impl Dialer {
    /// Connects with these certificates, or in plain text where there are none.
    pub fn new(clock: &Clock, credentials: Option<TlsCredentials>) -> Dialer {
        let log_limiter = Arc::new(RateLimitedLog::new(clock));
        Dialer { clock: clock.clone(), credentials, log_limiter, traffic: TrafficMeter::default() }
    }

    /// Connects in plain text.
    pub fn plain(clock: &Clock) -> Dialer {
        Dialer::new(clock, None)
    }

    /// A channel to `host:port`, connected on first use and again after failures. If the connection
    /// fails or breaks, calls end with `UNAVAILABLE` and the cause.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] if it is not an address.
    pub fn connect(&self, addr: &str) -> Result<Channel, ServiceError> {
        // The scheme is always `http`, because the connector adds TLS below it.
        let endpoint = Endpoint::from_shared(format!("http://{addr}")).map_err(|error| {
            let message = format!("invalid address {addr:?}: {error}");
            ServiceError::new(ErrorKind::Invalid, "bad_address", message)
        })?;
        let bytes = self.traffic.counter(addr);
        let target = Arc::new(DialTarget::new(addr, self.log_limiter.clone(), bytes));
        let (dialer, dialed) = (self.clone(), target.clone());
        let connector = tower::service_fn(move |_: Uri| {
            let (dialer, target) = (dialer.clone(), dialed.clone());
            async move { dialer.dial(target).await.map(TokioIo::new) }
        });
        let channel = endpoint
            // Detect a broken connection and reconnect in time for an election.
            .http2_keep_alive_interval(Duration::from_secs(3))
            .keep_alive_timeout(Duration::from_secs(3))
            .keep_alive_while_idle(true)
            .connect_with_connector_lazy(connector);
        let channel = channel.map_result(move |result| match result {
            // A connection can also break in the middle of a response.
            Ok(response) => Ok(response.map(|body| {
                Body::new(body.map_err(move |error| transport_status(&target, &error)))
            })),
            Err(error) => Err(BoxError::from(transport_status(&target, &error))),
        });
        Ok(Channel(BoxCloneSyncService::new(channel)))
    }

    async fn dial(&self, target: Arc<DialTarget>) -> io::Result<NodeConnection> {
        match self.dial_with(self.credentials.as_ref(), target.clone()).await {
            Err(error) if error.kind() == ONLY_PLAINTEXT => self.dial_with(None, target).await,
            connected => connected,
        }
    }

    async fn dial_with(
        &self,
        credentials: Option<&TlsCredentials>,
        target: Arc<DialTarget>,
    ) -> io::Result<NodeConnection> {
        let socket = open_socket(&self.clock, tokio::net::lookup_host(target.addr())).await?;
        let handshake = NodeConnection::establish(socket, credentials, target);
        with_timeout(&self.clock, HANDSHAKE_TIMEOUT, "the TLS handshake", handshake).await
    }
}

/// Connects to the first of the addresses from `lookup` that accepts.
async fn open_socket(
    clock: &Clock,
    lookup: impl Future<Output = io::Result<impl Iterator<Item = SocketAddr>>>,
) -> io::Result<TcpStream> {
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    for addr in with_timeout(clock, LOOKUP_TIMEOUT, "the DNS look-up", lookup).await? {
        let handshake = TcpStream::connect(addr);
        match with_timeout(clock, HANDSHAKE_TIMEOUT, "the TCP handshake", handshake).await {
            Ok(socket) => return socket.set_nodelay(true).map(|()| socket),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

async fn with_timeout<T>(
    clock: &Clock,
    timeout: Duration,
    step: &str,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    clock.timeout(timeout, work).await.unwrap_or_else(|| {
        let message = format!("{step} took longer than {} s", timeout.as_secs());
        Err(io::Error::new(io::ErrorKind::TimedOut, message))
    })
}

/// The status of a call that failed below gRPC. tonic would report most of these as `UNKNOWN`, which
/// nobody retries, and with no more than "transport error".
fn transport_status(target: &DialTarget, error: &(dyn Error + 'static)) -> Status {
    let cause = std::iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error);
    if cause.is::<TimeoutExpired>() {
        // The deadline of the caller has passed, which says nothing about the connection.
        return Status::cancelled(cause.to_string());
    }
    let failure = || format!("the connection to {} failed: {cause}", target.addr());
    Status::unavailable(target.refusal().unwrap_or_else(failure))
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use clew_runtime::clock::ManualTime;
    use tokio::net::TcpListener;
    use tonic::Code;

    use super::*;

    async fn call(addr: SocketAddr) -> Status {
        let channel = Dialer::plain(&Clock::system()).connect(&addr.to_string()).unwrap();
        Status::from_error(channel.oneshot(http::Request::new(Body::empty())).await.unwrap_err())
    }

    #[tokio::test]
    async fn a_slow_look_up_does_not_count_against_the_handshake() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let time = ManualTime::default();
        let (clock, delay) = (time.clock(), 3 * HANDSHAKE_TIMEOUT);
        let lookup = async {
            clock.sleep(delay).await;
            listener.local_addr().map(std::iter::once)
        };
        let mut socket = pin!(open_socket(&clock, lookup));
        assert!(futures::poll!(&mut socket).is_pending());
        time.advance(delay / 2);
        assert!(futures::poll!(&mut socket).is_pending());
        time.advance(delay / 2);
        socket.await.unwrap();
    }

    #[tokio::test]
    async fn a_look_up_without_an_answer_is_named() {
        let time = ManualTime::default();
        let clock = time.clock();
        let lookup = std::future::pending::<io::Result<std::iter::Empty<SocketAddr>>>();
        let mut socket = pin!(open_socket(&clock, lookup));
        assert!(futures::poll!(&mut socket).is_pending());
        time.advance(LOOKUP_TIMEOUT);
        assert_eq!(socket.await.unwrap_err().to_string(), "the DNS look-up took longer than 10 s");
    }

    #[tokio::test]
    async fn a_connection_that_is_closed_at_once_is_unavailable() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let status = tokio::select! {
            status = call(addr) => status,
            () = async { while listener.accept().await.is_ok() {} } => panic!("cannot accept"),
        };
        assert_eq!(status.code(), Code::Unavailable, "{status}");
        assert!(status.message().starts_with(&format!("the connection to {addr} failed: ")));
        assert!(!status.message().contains("transport error"), "{status}");
    }
}
