//! Serving HTTP/1.1 and HTTP/2 (gRPC included) on one listener, in plain text or encrypted, with
//! the limits that a public port needs: connections, header time, header size, streams; and a
//! bounded drain.

mod idle;
mod open_files;
mod oversized_head;
mod stall_timeout;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody};
use clew_runtime::{Clock, StopToken, TaskSpawner};
use http::header::CONNECTION;
use http::{HeaderValue, Request, Response, Version};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tower::ServiceExt;

use self::idle::{ConnectionSlot, IdleTracker, InFlightGuard};
use self::oversized_head::OversizedHeadStream;
use self::stall_timeout::StallTimeoutStream;
use crate::tls::{ClientNames, TlsCredentials};

/// Connections open at the same time; more wait in the listen queue. Fewer where the process may
/// not open many files.
const CONNECTIONS_MAX: usize = 16_384;
/// How long a client may refuse to take any byte of a response.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The largest request head.
const HEADER_BYTES_MAX: u32 = 64 << 10;
/// Requests in flight on one HTTP/2 connection.
const STREAMS_MAX: u32 = 1_000;
/// How long open requests may take to finish after the stop signal.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

/// Limits of one listener.
#[derive(Debug, Clone)]
pub struct ListenerLimits {
    /// The timeout for the TLS handshake, and for the request headers from their first byte.
    pub header_timeout: Duration,
    /// How long a connection of HTTP/1 may wait for a request. HTTP/2 has pings and `age_max`.
    pub idle_timeout: Duration,
    /// The maximum number of idle connections; beyond it, the longest idle one is closed. At most
    /// half of all connections.
    pub idle_max: usize,
    /// After about this time, a connection accepts no more requests, and the client opens another
    /// one, possibly to a new server. Requests in progress are finished, and with HTTP/1, one more
    /// request is answered. The actual time is up to a tenth longer, so that connections that were
    /// opened together do not end together. `None`: the connection stays as long as the client
    /// wants.
    pub age_max: Option<Duration>,
}

impl Default for ListenerLimits {
    fn default() -> Self {
        ListenerLimits {
            header_timeout: Duration::from_secs(30),
            idle_timeout: Duration::from_secs(620),
            idle_max: 4_096,
            age_max: None,
        }
    }
}

/// A listening socket and its TLS credentials.
#[derive(Debug)]
pub struct Listener {
    socket: TcpListener,
    credentials: Option<TlsCredentials>,
}

impl Listener {
    /// A listener in plain text, unless there are credentials.
    pub fn new(socket: TcpListener, credentials: Option<TlsCredentials>) -> Listener {
        Listener { socket, credentials }
    }
}

impl From<TcpListener> for Listener {
    fn from(socket: TcpListener) -> Listener {
        Listener::new(socket, None)
    }
}

/// Serves `router` on `listener` until `stop`, then drains: requests that are open may finish
/// within `DRAIN_TIMEOUT`, then their connections are cut.
pub async fn serve(
    listener: impl Into<Listener>,
    router: Router,
    limits: ListenerLimits,
    clock: Clock,
    tasks: TaskSpawner,
    stop: StopToken,
) {
    let Listener { socket, credentials } = listener.into();
    let connections_max = CONNECTIONS_MAX.min(open_files::connections_max());
    let open = Arc::new(Semaphore::new(connections_max));
    let builder = connection_builder();
    let idle_max = limits.idle_max.min(connections_max / 2).max(1);
    let idle = IdleTracker::new(clock.clone(), idle_max, limits.idle_timeout);
    let server = ConnectionContext { builder, router, clock: clock.clone(), limits, idle };
    let server = Arc::new(server);
    let cut = StopToken::new();
    loop {
        let Some(Ok(permit)) = stop.run_until_stopped(open.clone().acquire_owned()).await else {
            break;
        };
        let Some(accepted) = stop.run_until_stopped(socket.accept()).await else { break };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                // Out of file descriptors, or the connection broke in the queue. Both are
                // transient.
                tracing::warn!(%error, "cannot accept a connection");
                clock.sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        // Nagle's algorithm only delays small responses; failing to switch it off costs latency
        // alone.
        let _ = stream.set_nodelay(true);
        // Register before spawning, so that connections become idle in the order of arrival.
        let slot = server.idle.register_connection();
        let (server, credentials) = (server.clone(), credentials.clone());
        let (stop, cut) = (stop.clone(), cut.clone());
        tasks.spawn(async move {
            let within = server.limits.header_timeout;
            let is_plain = match &credentials {
                Some(tls) => stop.run_until_stopped(tls.admits_plaintext(&stream, within)).await,
                None => None,
            };
            // `cut` keeps a client that never finishes from blocking shutdown.
            match credentials.filter(|_| is_plain != Some(true)) {
                None => {
                    cut.run_until_stopped(server.serve(stream, peer, None, slot, &stop)).await;
                }
                Some(credentials) => {
                    let accepted =
                        stop.run_until_stopped(Box::pin(credentials.accept(stream, peer, within)));
                    if let Some(Some(stream)) = accepted.await {
                        let certificates = stream.get_ref().1.peer_certificates();
                        let own = certificates.and_then(<[_]>::first);
                        let names = own.map(ClientNames::from_certificate);
                        cut.run_until_stopped(server.serve(stream, peer, names, slot, &stop)).await;
                    }
                }
            }
            drop(permit);
        });
    }
    drop(socket);
    // Each connection holds a permit until it ends.
    let all = open.acquire_many(u32::try_from(connections_max).unwrap_or(u32::MAX));
    if clock.timeout(DRAIN_TIMEOUT, all).await.is_none() {
        tracing::warn!("requests were still running when the shutdown timed out");
        cut.stop();
    }
}

/// What every connection of a listener needs.
struct ConnectionContext {
    builder: auto::Builder<TokioExecutor>,
    router: Router,
    clock: Clock,
    limits: ListenerLimits,
    idle: Arc<IdleTracker>,
}

impl ConnectionContext {
    /// Answers the requests of a connection until it ends, is old, or `stop`.
    async fn serve<S>(
        &self,
        stream: S,
        peer: SocketAddr,
        names: Option<ClientNames>,
        slot: Arc<ConnectionSlot>,
        stop: &StopToken,
    ) where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let timeout = self.limits.header_timeout;
        let stream =
            StallTimeoutStream::new(stream, &self.clock, slot.clone(), timeout, STALL_TIMEOUT);
        let stream = OversizedHeadStream::new(stream);
        let (id, is_http2, is_old) = (ConnectionId(peer), false.into(), false.into());
        let activity = Arc::new(ConnectionActivity { id, names, slot, is_http2, is_old });
        let (router, shared_activity) = (self.router.clone(), activity.clone());
        let service = hyper::service::service_fn(move |request: Request<Incoming>| {
            let (router, activity) = (router.clone(), shared_activity.clone());
            async move { activity.handle_request(router, request).await }
        });
        let connection = self.builder.serve_connection(TokioIo::new(stream), service);
        let mut connection = std::pin::pin!(connection);
        let ended = tokio::select! {
            biased;
            ended = &mut connection => Some(ended),
            () = stop.stopped() => None,
            () = self.wait_for_max_age(peer, &activity) => None,
            () = activity.slot.evicted() => None,
            () = activity.http1_idle_timeout() => None,
        };
        let ended = match ended {
            Some(ended) => ended,
            None => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "connection closed early");
        }
    }

    /// Marks the connection as old at its maximum age. Completes only for HTTP/2, which can send
    /// GOAWAY at any time. The client's port provides the jitter.
    async fn wait_for_max_age(&self, peer: SocketAddr, activity: &ConnectionActivity) {
        if let Some(age) = self.limits.age_max {
            let more = (age / 10).mul_f64(f64::from(peer.port() % 64) / 64.0);
            self.clock.sleep(age.saturating_add(more)).await;
            activity.is_old.store(true, Ordering::Relaxed);
            if activity.is_http2.load(Ordering::Relaxed) {
                return;
            }
        }
        std::future::pending().await
    }
}

/// A request extension that identifies the connection by its peer address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ConnectionId(pub SocketAddr);

/// The state that the requests of a connection share.
struct ConnectionActivity {
    id: ConnectionId,
    /// The names in the client certificate, if there is one.
    names: Option<ClientNames>,
    slot: Arc<ConnectionSlot>,
    is_http2: AtomicBool,
    is_old: AtomicBool,
}

impl ConnectionActivity {
    /// Completes when a connection of HTTP/1 waits too long for a request.
    async fn http1_idle_timeout(&self) {
        self.slot.timed_out().await;
        if self.is_http2.load(Ordering::Relaxed) {
            std::future::pending().await
        }
    }

    /// Answers a request. On an old HTTP/1 connection it is the last one, and the response says so.
    /// If the connection were closed between two requests, the next one could already be on its
    /// way, and its client could not know what happened to it.
    async fn handle_request(
        &self,
        router: Router,
        mut request: Request<Incoming>,
    ) -> Result<Response<Body>, Infallible> {
        let busy = self.slot.begin_request();
        request.extensions_mut().insert(self.id);
        if let Some(names) = &self.names {
            request.extensions_mut().insert(names.clone());
        }
        let is_http2 = request.version() == Version::HTTP_2;
        self.is_http2.store(is_http2, Ordering::Relaxed);
        let mut response = router.oneshot(request).await?;
        if !is_http2 && self.is_old.load(Ordering::Relaxed) {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(response.map(|body| track_body(body, busy)))
    }
}

/// Keeps the connection busy while the body streams. A body of known length is already in memory
/// and needs no tracking.
fn track_body(body: Body, busy: InFlightGuard) -> Body {
    if body.size_hint().exact().is_some() {
        return body;
    }
    // The closure owns the guard, and is dropped with the body.
    Body::new(body.map_err(move |error| {
        let _busy = &busy;
        error
    }))
}

fn connection_builder() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        // `StallTimeoutStream` enforces the header timeout.
        .header_read_timeout(None::<Duration>)
        .max_buf_size(HEADER_BYTES_MAX as usize);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_header_list_size(HEADER_BYTES_MAX)
        .max_concurrent_streams(STREAMS_MAX)
        .initial_stream_window_size(1 << 20)
        .initial_connection_window_size(4 << 20)
        .keep_alive_interval(Duration::from_secs(30))
        .keep_alive_timeout(Duration::from_secs(20));
    builder
}

#[cfg(test)]
mod tests {
    use axum::routing::{get, post};
    use clew_model::UnixNanos;
    use clew_runtime::clock::ManualTime;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;

    struct TestServer {
        time: ManualTime,
        tasks: TaskSpawner,
        stop: StopToken,
        addr: std::net::SocketAddr,
    }

    async fn test_server() -> TestServer {
        test_server_with(ListenerLimits::default()).await
    }

    async fn test_server_with(limits: ListenerLimits) -> TestServer {
        let time = ManualTime::at(UnixNanos(0));
        let (tasks, stop) = (TaskSpawner::new(1), StopToken::new());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let take = post(|body: axum::body::Bytes| async move { body.len().to_string() });
        let router = Router::new().route("/", get(|| async { "hello" })).route("/take", take);
        let (clock, spawner) = (time.clock(), tasks.clone());
        tasks.spawn(serve(listener, router, limits, clock, spawner, stop.clone()));
        TestServer { time, tasks, stop, addr }
    }

    /// Moves time on until `future` completes; gives up after a long while.
    async fn advance_until_ready<F: Future>(time: &ManualTime, future: F) -> F::Output {
        tokio::pin!(future);
        for _ in 0..100_000 {
            if let std::task::Poll::Ready(output) = futures::poll!(&mut future) {
                return output;
            }
            tokio::task::yield_now().await;
            time.advance(Duration::from_secs(1));
        }
        panic!("it never ends");
    }

    #[tokio::test]
    async fn a_connection_without_a_request_is_closed() {
        let fixture = test_server().await;
        for sent in [&b""[..], b"PRI * HT"] {
            let mut client = TcpStream::connect(fixture.addr).await.unwrap();
            client.write_all(sent).await.unwrap();
            // A reset is an end, too.
            let read = advance_until_ready(&fixture.time, client.read(&mut [0; 10])).await;
            assert!(matches!(read, Ok(0) | Err(_)));
        }
    }

    /// Sends a request and reads its response.
    async fn get_hello(client: &mut TcpStream) -> String {
        client.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
        let mut response = Vec::new();
        while !response.ends_with(b"hello") {
            assert_ne!(client.read_buf(&mut response).await.unwrap(), 0);
        }
        String::from_utf8(response).unwrap()
    }

    #[tokio::test]
    async fn an_old_connection_answers_once_more_and_ends() {
        let limits = ListenerLimits {
            age_max: Some(Duration::from_secs(20)),
            header_timeout: Duration::from_secs(1_000),
            ..ListenerLimits::default()
        };
        let fixture = test_server_with(limits).await;
        let mut client = TcpStream::connect(fixture.addr).await.unwrap();
        assert!(!get_hello(&mut client).await.contains("connection: close"));
        // Idle, it stays open: the next request may be on its way.
        for _ in 0..60 {
            tokio::task::yield_now().await;
            fixture.time.advance(Duration::from_secs(1));
        }
        assert!(get_hello(&mut client).await.contains("connection: close"));
        assert_eq!(client.read(&mut [0; 10]).await.unwrap(), 0);
    }

    #[tokio::test]
    async fn requests_are_answered_and_the_connection_is_kept() {
        let fixture = test_server().await;
        let mut client = TcpStream::connect(fixture.addr).await.unwrap();
        for _ in 0..2 {
            get_hello(&mut client).await;
            // Longer than load balancers keep connections.
            fixture.time.advance(Duration::from_secs(600));
        }
    }

    #[tokio::test]
    async fn the_longest_idle_connection_makes_room_for_others() {
        let fixture =
            test_server_with(ListenerLimits { idle_max: 2, ..ListenerLimits::default() }).await;
        let send_request = async || {
            let mut client = TcpStream::connect(fixture.addr).await.unwrap();
            get_hello(&mut client).await;
            client
        };
        let (mut first, mut second, _third) =
            (send_request().await, send_request().await, send_request().await);
        assert_eq!(first.read(&mut [0; 10]).await.unwrap(), 0);
        get_hello(&mut second).await;
    }

    #[tokio::test]
    async fn a_client_that_never_finishes_does_not_hold_up_the_end() {
        let fixture = test_server().await;
        let mut client = TcpStream::connect(fixture.addr).await.unwrap();
        let head = b"POST /take HTTP/1.1\r\nhost: x\r\nexpect: 100-continue\r\ncontent-length: 9";
        client.write_all(head).await.unwrap();
        client.write_all(b"\r\n\r\n").await.unwrap();
        // After `100 Continue`, the request is in progress.
        client.read_exact(&mut [0; 12]).await.unwrap();
        fixture.stop.stop();
        advance_until_ready(&fixture.time, fixture.tasks.finish()).await;
    }
}
