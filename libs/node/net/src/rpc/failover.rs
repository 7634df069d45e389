//! A channel that fails over between equivalent servers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use tonic::Code;
use tonic::body::Body;
use tower::util::BoxCloneSyncService;
use tower::{Service, ServiceExt};

use super::{BoxError, Channel};

/// Equivalent servers, and the index of the one in use.
#[derive(Clone)]
pub(super) struct FailoverChannel {
    channels: Arc<[Channel]>,
    current: Arc<AtomicUsize>,
}

impl FailoverChannel {
    pub(super) fn new(channels: Vec<Channel>) -> FailoverChannel {
        FailoverChannel { channels: channels.into(), current: Arc::default() }
    }
}

/// A call in flight. Unless it succeeds, later calls go to the next server, also if the caller
/// times out.
struct FailoverAttempt {
    index: usize,
    current: Arc<AtomicUsize>,
    succeeded: bool,
}

impl Drop for FailoverAttempt {
    fn drop(&mut self) {
        if !self.succeeded {
            let next = self.index.wrapping_add(1);
            // Another failed call may have advanced the index already.
            let _ = self.current.compare_exchange(
                self.index,
                next,
                Ordering::Relaxed,
                Ordering::Relaxed,
            );
        }
    }
}

impl Service<http::Request<Body>> for FailoverChannel {
    type Response = http::Response<Body>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<http::Response<Body>, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let index = self.current.load(Ordering::Relaxed);
        let channel = self.channels.get(index % self.channels.len().max(1)).cloned();
        let current = self.current.clone();
        Box::pin(async move {
            let Some(channel) = channel else { return Err("no server is known".into()) };
            let mut attempt = FailoverAttempt { index, current, succeeded: false };
            let response = channel.oneshot(request).await;
            attempt.succeeded = response.as_ref().is_ok_and(|response| !is_unavailable(response));
            response
        })
    }
}

/// Whether the response has the gRPC status `UNAVAILABLE`.
fn is_unavailable(response: &http::Response<Body>) -> bool {
    let code =
        response.headers().get("grpc-status").map(|value| Code::from_bytes(value.as_bytes()));
    code == Some(Code::Unavailable)
}

impl Channel {
    /// A channel that uses one of several equivalent servers until it fails, and then the next.
    /// Failed calls are not retried.
    pub fn with_failover(channels: Vec<Channel>) -> Channel {
        Channel(BoxCloneSyncService::new(FailoverChannel::new(channels)))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use tower::service_fn;

    use super::*;

    fn server(name: &'static str, code: Option<&'static str>) -> Channel {
        Channel::local(service_fn(move |_: http::Request<Body>| async move {
            let mut response = http::Response::builder().header("name", name);
            if let Some(code) = code {
                response = response.header("grpc-status", code);
            }
            Ok::<_, Infallible>(response.body(Body::empty()).unwrap())
        }))
    }

    async fn send_request(channel: &Channel) -> String {
        let response = channel.clone().oneshot(http::Request::new(Body::empty())).await.unwrap();
        response.headers()["name"].to_str().unwrap().to_owned()
    }

    #[tokio::test]
    async fn fails_over_from_an_unavailable_server() {
        let servers = vec![server("away", Some("14")), server("invalid", Some("3"))];
        let channel = Channel::with_failover(servers);
        let mut index = Vec::new();
        for _ in 0..3 {
            index.push(send_request(&channel).await);
        }
        assert_eq!(index, ["away", "invalid", "invalid"]);
    }

    #[tokio::test]
    async fn fails_over_from_a_hanging_server() {
        let hangs = Channel::local(service_fn(|_: http::Request<Body>| {
            std::future::pending::<Result<http::Response<Body>, Infallible>>()
        }));
        let channel = Channel::with_failover(vec![hangs, server("good", None)]);
        let hanging = channel.clone().oneshot(http::Request::new(Body::empty()));
        let mut hanging = Box::pin(hanging);
        assert!(futures::poll!(&mut hanging).is_pending());
        drop(hanging);
        assert_eq!(send_request(&channel).await, "good");
    }
}
