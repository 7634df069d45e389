//! The network between simulated processes. Requests and responses are delayed, lost, duplicated
//! and reordered, over links that can be cut in one direction or both.
//!
//! It replaces the connections that production has between the generated clients and the routers of
//! the services. A broken link is noticed late, as by a keep-alive, and a process that is down
//! refuses connections at once.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use bytes::Bytes;
use clew_net::rpc::{Channel, Connector};
use clew_raft::{GroupId, RaftHost};
use clew_runtime::{Clock, Process, Rng};
use futures::StreamExt;
use http_body_util::{BodyExt, StreamBody};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;
use tower::ServiceExt;

use crate::journal::EventJournal;

/// The name of a host on the simulated network.
pub(crate) type HostName = Arc<str>;

type BodyFrame = hyper::body::Frame<Bytes>;

/// How often an open connection checks whether its link is cut.
const KEEP_ALIVE: Duration = Duration::from_secs(3);

/// What goes wrong with messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NetworkFaultRates {
    /// The minimum latency.
    pub(crate) delay_min: Duration,
    /// The maximum latency, except for slow messages.
    pub(crate) delay_max: Duration,
    /// Slow messages per thousand.
    pub(crate) slow: u64,
    /// The maximum extra latency of a slow message.
    pub(crate) slow_max: Duration,
    /// Lost messages per thousand.
    pub(crate) lost: u64,
    /// Duplicated requests per thousand.
    pub(crate) duplicated: u64,
}

impl NetworkFaultRates {
    /// Nothing goes wrong.
    pub(crate) const HEALTHY: NetworkFaultRates = NetworkFaultRates {
        delay_min: Duration::from_millis(1),
        delay_max: Duration::from_millis(3),
        slow: 0,
        slow_max: Duration::ZERO,
        lost: 0,
        duplicated: 0,
    };
}

/// The network. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SimNetwork(Arc<SimNetworkInner>);

struct SimNetworkInner {
    clock: Clock,
    rng: Rng,
    journal: EventJournal,
    state: Mutex<SimNetworkState>,
}

struct SimNetworkState {
    servers: BTreeMap<String, SimServer>,
    /// The receivers of Raft messages, by address.
    hosts: BTreeMap<String, (HostName, Process, RaftHost)>,
    /// Links that are cut, by direction.
    cut: BTreeSet<(HostName, HostName)>,
    /// Links on which streamed responses are held back.
    held: BTreeSet<(HostName, HostName)>,
    rates: NetworkFaultRates,
}

#[derive(Clone)]
struct SimServer {
    name: HostName,
    process: Process,
    router: Router,
}

/// A failed request, which may or may not have arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BrokenConnection(pub(crate) &'static str);

/// Ends a request's work on the server when its client goes away.
struct RequestAbortGuard(AbortHandle);

impl Drop for RequestAbortGuard {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A response on its way to the client.
struct SimResponse {
    head: http::response::Parts,
    body: SimResponseBody,
}

enum SimResponseBody {
    Whole(Vec<BodyFrame>),
    Stream(mpsc::UnboundedReceiver<BodyFrame>),
}

impl SimNetwork {
    /// A network without processes.
    pub(crate) fn new(clock: Clock, rng: Rng, journal: EventJournal) -> SimNetwork {
        let state = SimNetworkState {
            servers: BTreeMap::new(),
            hosts: BTreeMap::new(),
            cut: BTreeSet::new(),
            held: BTreeSet::new(),
            rates: NetworkFaultRates::HEALTHY,
        };
        SimNetwork(Arc::new(SimNetworkInner { clock, rng, journal, state: Mutex::new(state) }))
    }

    /// Lets a process answer at an address.
    pub(crate) fn serve(&self, addr: String, name: HostName, process: Process, router: Router) {
        self.0.state.lock().servers.insert(addr, SimServer { name, process, router });
    }

    /// Lets a process take messages of raft groups at an address.
    pub(crate) fn serve_raft(
        &self,
        addr: String,
        name: HostName,
        process: Process,
        host: RaftHost,
    ) {
        self.0.state.lock().hosts.insert(addr, (name, process, host));
    }

    /// Takes a process off the network.
    pub(crate) fn remove(&self, name: &HostName) {
        let mut state = self.0.state.lock();
        state.servers.retain(|_, server| server.name != *name);
        state.hosts.retain(|_, (server, ..)| server != name);
    }

    pub(crate) fn set_fault_rates(&self, rates: NetworkFaultRates) {
        self.0.state.lock().rates = rates;
    }

    /// Cuts or restores a link in one direction.
    pub(crate) fn set_cut(&self, from: &HostName, to: &HostName, cut: bool) {
        let link = (from.clone(), to.clone());
        let mut state = self.0.state.lock();
        match cut {
            true => state.cut.insert(link),
            false => state.cut.remove(&link),
        };
    }

    /// Holds back or releases streamed responses on a link.
    pub(crate) fn set_held(&self, from: &HostName, to: &HostName, held: bool) {
        let link = (from.clone(), to.clone());
        let mut state = self.0.state.lock();
        match held {
            true => state.held.insert(link),
            false => state.held.remove(&link),
        };
    }

    /// Restores all links.
    pub(crate) fn restore_links(&self) {
        let mut state = self.0.state.lock();
        state.cut.clear();
        state.held.clear();
    }

    /// How a process connects to others.
    pub(crate) fn connector(&self, from: &HostName) -> Connector {
        let (network, from) = (self.clone(), from.clone());
        Arc::new(move |addr| {
            let (network, from, addr) = (network.clone(), from.clone(), addr.to_owned());
            let call = move |request: http::Request<tonic::body::Body>| {
                let (network, from, addr) = (network.clone(), from.clone(), addr.clone());
                async move { Ok::<_, Infallible>(network.call_grpc(&from, &addr, request).await) }
            };
            Ok(Channel::local(tower::service_fn(call)))
        })
    }

    async fn call_grpc(
        &self,
        from: &HostName,
        addr: &str,
        request: http::Request<tonic::body::Body>,
    ) -> http::Response<tonic::body::Body> {
        let (head, body) = request.into_parts();
        let collected = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
        let limit = head
            .headers
            .get("grpc-timeout")
            .and_then(|limit| parse_grpc_timeout(limit.to_str().ok()?));
        let request = http::Request::from_parts(head, collected);
        let call = self.call(from, addr, request);
        let response = match limit {
            Some(limit) => self.0.clock.timeout(limit, call).await,
            None => Some(call.await),
        };
        match response {
            Some(Ok(response)) => response.map(tonic::body::Body::new),
            Some(Err(BrokenConnection(why))) => tonic::Status::unavailable(why).into_http(),
            None => tonic::Status::cancelled("Timeout expired").into_http(),
        }
    }

    /// Sends a request and waits for the response.
    pub(crate) async fn call(
        &self,
        from: &HostName,
        addr: &str,
        request: http::Request<Bytes>,
    ) -> Result<http::Response<Body>, BrokenConnection> {
        let path = request.uri().path().to_owned();
        let bytes = request.body().len();
        let Some(to) = self.0.state.lock().servers.get(addr).map(|server| server.name.clone())
        else {
            self.0.clock.sleep(Duration::from_millis(1)).await;
            return Err(BrokenConnection("connection refused"));
        };
        self.transmit(from, &to).await?;
        let server = self.0.state.lock().servers.get(addr).cloned();
        let server = server.ok_or(BrokenConnection("connection reset"))?;
        self.0.journal.record_quietly(format_args!("{from} > {to} {path} {bytes}"));
        if self.chance(|rates| rates.duplicated) {
            self.deliver_again(&server, &request);
        }
        let is_stream = path.ends_with("/Watch");
        let request = request.map(Body::from);
        let (work, response) = self.start(&server, request, is_stream, (&to, from));
        let response = self.wait(response, (from, &to)).await?;
        self.transmit(&to, from).await?;
        self.0
            .journal
            .record_quietly(format_args!("{from} < {to} {path} {}", response.head.status));
        let body = match response.body {
            SimResponseBody::Whole(frames) => {
                let frames = frames.into_iter().map(Ok::<_, Infallible>);
                Body::new(StreamBody::new(futures::stream::iter(frames)))
            }
            SimResponseBody::Stream(frames) => {
                let state = Some((frames, work));
                let frames = futures::stream::unfold(state, |state| async move {
                    let (mut frames, work) = state?;
                    Some(match frames.recv().await {
                        Some(frame) => (Ok(frame), Some((frames, work))),
                        None => (Err(BrokenConnection("the stream broke")), None),
                    })
                });
                Body::new(StreamBody::new(frames.boxed()))
            }
        };
        Ok(http::Response::from_parts(response.head, body))
    }

    /// Sends a request whose body stalls after `begun`. Returns the status of the response.
    pub(crate) async fn stall(
        &self,
        from: &HostName,
        addr: &str,
        request: http::Request<()>,
        begun: Bytes,
    ) -> Result<u16, BrokenConnection> {
        let server = self.0.state.lock().servers.get(addr).cloned();
        let server = server.ok_or(BrokenConnection("connection refused"))?;
        let begun = futures::stream::iter([Ok::<_, Infallible>(BodyFrame::data(begun))]);
        let body = Body::new(StreamBody::new(begun.chain(futures::stream::pending())));
        let to = server.name.clone();
        let (_work, response) = self.start(&server, request.map(|()| body), false, (&to, from));
        Ok(self.wait(response, (from, &to)).await?.head.status.as_u16())
    }

    /// Sends a Raft message and waits for the response. It bypasses gRPC, because two thirds of all
    /// messages are of this kind.
    pub(crate) async fn call_raft(
        &self,
        from: &HostName,
        addr: &str,
        group: GroupId,
        message: Bytes,
    ) -> Result<Result<Bytes, clew_raft::RaftGroupError>, BrokenConnection> {
        let bytes = message.len();
        let known = self.0.state.lock().hosts.get(addr).cloned();
        let Some((to, ..)) = known else {
            self.0.clock.sleep(Duration::from_millis(1)).await;
            return Err(BrokenConnection("connection refused"));
        };
        self.transmit(from, &to).await?;
        let known = self.0.state.lock().hosts.get(addr).cloned();
        let (to, process, host) = known.ok_or(BrokenConnection("connection reset"))?;
        self.0.journal.record_quietly(format_args!("{from} > {to} {group} {bytes}"));
        if self.chance(|rates| rates.duplicated) {
            let (host, clock) = (host.clone(), self.0.clock.clone());
            let (message, delay) = (message.clone(), self.delay());
            process.spawn(async move {
                clock.sleep(delay).await;
                drop(host.handle(group, message).await);
            });
        }
        let (done, response) = oneshot::channel();
        let work = process.spawn(async move {
            // The caller may have gone.
            let _ = done.send(host.handle(group, message).await);
        });
        let _work = RequestAbortGuard(work.abort_handle());
        let response = self.wait(response, (from, &to)).await?;
        self.transmit(&to, from).await?;
        self.0.journal.record_quietly(format_args!("{from} < {to} {group}"));
        Ok(response)
    }

    /// Waits for a response, and fails if the link is cut.
    async fn wait<T>(
        &self,
        mut response: oneshot::Receiver<T>,
        (from, to): (&HostName, &HostName),
    ) -> Result<T, BrokenConnection> {
        loop {
            match self.0.clock.timeout(KEEP_ALIVE, &mut response).await {
                Some(Ok(response)) => return Ok(response),
                Some(Err(_)) => return Err(BrokenConnection("connection reset")),
                None if self.is_cut(from, to) || self.is_cut(to, from) => {
                    return Err(BrokenConnection("keep-alive timed out"));
                }
                None => {}
            }
        }
    }

    /// Starts the work on a request in the server's process.
    fn start(
        &self,
        server: &SimServer,
        request: http::Request<Body>,
        is_stream: bool,
        (to, from): (&HostName, &HostName),
    ) -> (RequestAbortGuard, oneshot::Receiver<SimResponse>) {
        let (done, response) = oneshot::channel();
        let router = server.router.clone();
        let (network, to, from) = (self.clone(), to.clone(), from.clone());
        let work = server.process.spawn(async move {
            let Ok(answered) = router.oneshot(request).await;
            let (head, mut body) = answered.into_parts();
            if !is_stream {
                let mut frames = Vec::new();
                while let Some(Ok(frame)) = body.frame().await {
                    frames.push(frame);
                }
                // The client may have gone.
                let _ = done.send(SimResponse { head, body: SimResponseBody::Whole(frames) });
                return;
            }
            let (frames, stream) = mpsc::unbounded_channel();
            let _ = done.send(SimResponse { head, body: SimResponseBody::Stream(stream) });
            network.stream(body, frames, &to, &from).await;
        });
        (RequestAbortGuard(work.abort_handle()), response)
    }

    /// Forwards the frames of a streamed response, until the link is cut.
    async fn stream(
        &self,
        mut body: Body,
        frames: mpsc::UnboundedSender<BodyFrame>,
        from: &HostName,
        to: &HostName,
    ) {
        loop {
            let next = self.0.clock.timeout(KEEP_ALIVE, body.frame()).await;
            if self.is_cut(from, to) || self.is_cut(to, from) {
                return;
            }
            let frame = match next {
                None => continue,
                Some(Some(Ok(frame))) => frame,
                Some(Some(Err(_)) | None) => return,
            };
            let link = (from.clone(), to.clone());
            while self.0.state.lock().held.contains(&link) {
                self.0.clock.sleep(KEEP_ALIVE / 10).await;
            }
            if self.transmit(from, to).await.is_err() || frames.send(frame).is_err() {
                return;
            }
        }
    }

    /// Delivers a duplicate of a request later, and discards its response.
    fn deliver_again(&self, server: &SimServer, request: &http::Request<Bytes>) {
        let mut again = http::Request::new(request.body().clone());
        *again.uri_mut() = request.uri().clone();
        *again.method_mut() = request.method().clone();
        *again.headers_mut() = request.headers().clone();
        let (router, clock, delay) = (server.router.clone(), self.0.clock.clone(), self.delay());
        server.process.spawn(async move {
            clock.sleep(delay).await;
            drop(router.oneshot(again.map(Body::from)).await);
        });
    }

    /// Waits for the latency of one message, or fails if it is lost.
    async fn transmit(&self, from: &HostName, to: &HostName) -> Result<(), BrokenConnection> {
        let lost = self.chance(|rates| rates.lost);
        if lost || self.is_cut(from, to) {
            let after = KEEP_ALIVE.mul_f64(0.7 + self.0.rng.below(130) as f64 / 100.0);
            self.0.clock.sleep(after).await;
            return Err(BrokenConnection("keep-alive timed out"));
        }
        self.0.clock.sleep(self.delay()).await;
        if self.is_cut(from, to) {
            self.0.clock.sleep(KEEP_ALIVE).await;
            return Err(BrokenConnection("keep-alive timed out"));
        }
        Ok(())
    }

    fn delay(&self) -> Duration {
        let rates = self.0.state.lock().rates;
        let more = u64::try_from((rates.delay_max - rates.delay_min).as_nanos()).unwrap_or(0);
        let mut delay = rates.delay_min + Duration::from_nanos(self.0.rng.below(more + 1));
        if self.0.rng.below(1_000) < rates.slow {
            let slow = u64::try_from(rates.slow_max.as_nanos()).unwrap_or(0);
            delay += Duration::from_nanos(self.0.rng.below(slow + 1));
        }
        delay
    }

    fn chance(&self, thousandths: impl Fn(&NetworkFaultRates) -> u64) -> bool {
        let wanted = thousandths(&self.0.state.lock().rates);
        wanted > 0 && self.0.rng.below(1_000) < wanted
    }

    fn is_cut(&self, from: &HostName, to: &HostName) -> bool {
        let state = self.0.state.lock();
        !state.cut.is_empty() && state.cut.contains(&(from.clone(), to.clone()))
    }
}

impl std::fmt::Display for BrokenConnection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for BrokenConnection {}

/// The time in a header `grpc-timeout`, as the gRPC protocol has it: a number and a unit.
fn parse_grpc_timeout(text: &str) -> Option<Duration> {
    let unit = text.chars().last()?;
    let number: u64 = text.strip_suffix(unit)?.parse().ok()?;
    Some(match unit {
        'H' => Duration::from_secs(number.checked_mul(3_600)?),
        'M' => Duration::from_secs(number.checked_mul(60)?),
        'S' => Duration::from_secs(number),
        'm' => Duration::from_millis(number),
        'u' => Duration::from_micros(number),
        'n' => Duration::from_nanos(number),
        _ => return None,
    })
}
