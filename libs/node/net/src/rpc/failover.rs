//! A channel that fails over between equivalent servers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tonic::Code;
use tonic::body::Body;
use tower::util::BoxCloneSyncService;
use tower::{ServiceExt, service_fn};

use super::Channel;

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
        let channels: Arc<[Channel]> = channels.into();
        // The index of the server in use.
        let current = Arc::new(AtomicUsize::new(0));
        Channel(BoxCloneSyncService::new(service_fn(move |request: http::Request<Body>| {
            let index = current.load(Ordering::Relaxed);
            let channel = channels.get(index % channels.len().max(1)).cloned();
            let current = current.clone();
            async move {
                let Some(channel) = channel else { return Err("no server is known".into()) };
                let mut attempt = FailoverAttempt { index, current, succeeded: false };
                let response = channel.oneshot(request).await;
                attempt.succeeded =
                    response.as_ref().is_ok_and(|response| !is_unavailable(response));
                response
            }
        })))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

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
