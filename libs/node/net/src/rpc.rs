//! One transport type for generated gRPC clients, whether the server is in this process or behind
//! a socket. Roles are written against clients over [`Channel`] and cannot tell the difference.

mod connection;
mod dialer;
mod failover;
mod pool;
mod traffic;

use std::convert::Infallible;

use futures::future::BoxFuture;
use tonic::body::Body;
use tower::util::BoxCloneSyncService;
use tower::{Service, ServiceExt};

pub use self::dialer::Dialer;
pub use self::pool::{ChannelPool, Connector};
pub use self::traffic::TrafficMeter;

/// The largest message between roles, in bytes: a log entry or a response with its framing.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// A transport error.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// A connection to a gRPC server, cheap to clone.
#[derive(Clone)]
pub struct Channel(BoxCloneSyncService<http::Request<Body>, http::Response<Body>, BoxError>);

impl Channel {
    /// A channel straight into a service of this process, without sockets.
    pub fn local<S>(server: S) -> Channel
    where
        S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>
            + Clone
            + Send
            + Sync
            + 'static,
        S::Future: Send + 'static,
    {
        Channel(BoxCloneSyncService::new(server.map_err(|never| match never {})))
    }
}

impl std::fmt::Debug for Channel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Channel")
    }
}

impl Service<http::Request<Body>> for Channel {
    type Response = http::Response<Body>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<http::Response<Body>, BoxError>>;

    fn poll_ready(
        &mut self,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Result<(), BoxError>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        self.0.call(request)
    }
}
