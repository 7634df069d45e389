//! The gate that a write has to pass before it is acknowledged. Once it is closed, the final flush
//! cannot miss anything that a client was told is stored.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::RETRY_AFTER;
use axum::response::{IntoResponse as _, Response};
use clew_model::ErrorKind;
use clew_runtime::{Clock, ServiceError, StopToken};
use tokio::sync::RwLock;

use crate::internal_router::is_grpc;

/// How long writes may still take after the gate has closed. It is part of the time for the whole
/// shutdown.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(8);

const REFUSAL: &str = "this node is shutting down: send the request again";

/// Admits writes until the process shuts down. Cheap to clone.
#[derive(Clone, Default)]
pub struct WriteGate {
    /// Each running write holds it for reading.
    running: Arc<RwLock<()>>,
    closed: StopToken,
    cancelled: StopToken,
}

impl WriteGate {
    /// Handles a write, or tells its client to retry.
    pub async fn pass<F>(&self, request: Request, handle: impl FnOnce(Request) -> F) -> Response
    where
        F: Future<Output = Response>,
    {
        let is_grpc = is_grpc(request.headers());
        let response = match self.running.try_read() {
            Ok(_running) if !self.closed.is_stopped() => {
                self.cancelled.run_until_stopped(handle(request)).await
            }
            _ => None,
        };
        response.unwrap_or_else(|| refusal(is_grpc))
    }

    /// Refuses new writes, and returns when the running ones have ended or were cancelled.
    pub(crate) async fn close(&self, clock: &Clock) {
        self.closed.stop();
        if clock.timeout(CLOSING_TIMEOUT, self.running.write()).await.is_none() {
            self.cancelled.stop();
            drop(self.running.write().await);
        }
    }
}

fn refusal(is_grpc: bool) -> Response {
    if is_grpc {
        let error = ServiceError::new(ErrorKind::Unavailable, "shutting_down", REFUSAL);
        return tonic::Status::from(error).into_http();
    }
    (StatusCode::SERVICE_UNAVAILABLE, [(RETRY_AFTER, "1")], format!("{REFUSAL}\n")).into_response()
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use clew_runtime::clock::ManualTime;
    use futures::poll;

    use super::*;

    /// The status of a write that is stored at `stored`.
    async fn write(gate: &WriteGate, stored: &StopToken) -> StatusCode {
        let handle = async |_| {
            stored.stopped().await;
            StatusCode::OK.into_response()
        };
        gate.pass(Request::default(), handle).await.status()
    }

    #[tokio::test]
    async fn closing_waits_for_running_writes_and_refuses_new_ones() {
        let (gate, stored, clock) =
            (WriteGate::default(), StopToken::new(), ManualTime::default().clock());
        let (mut running, mut closing) = (pin!(write(&gate, &stored)), pin!(gate.close(&clock)));
        assert!(poll!(&mut running).is_pending() && poll!(&mut closing).is_pending());
        stored.stop();
        assert_eq!(write(&gate, &stored).await, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(running.await, StatusCode::OK);
        closing.await;
        assert_eq!(write(&gate, &stored).await, StatusCode::SERVICE_UNAVAILABLE);
    }

    #[tokio::test]
    async fn a_write_that_takes_too_long_is_not_acknowledged() {
        let (gate, stored, time) = (WriteGate::default(), StopToken::new(), ManualTime::default());
        let clock = time.clock();
        let (mut running, mut closing) = (pin!(write(&gate, &stored)), pin!(gate.close(&clock)));
        assert!(poll!(&mut running).is_pending() && poll!(&mut closing).is_pending());
        time.advance(CLOSING_TIMEOUT);
        assert_eq!(futures::join!(running, closing).0, StatusCode::SERVICE_UNAVAILABLE);
    }
}
