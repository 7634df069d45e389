//! The servers outside of the cluster, and the passing of time for the tasks that post to them.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use clew_ruler::http_client::{HttpClient, HttpResponse};
use clew_runtime::Clock;
use http::{HeaderMap, StatusCode};
use parking_lot::Mutex;

use crate::cluster::TestCluster;

#[derive(Debug, Clone)]
pub(crate) struct ReceivedRequest {
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    pub(crate) is_accepted: bool,
}

#[derive(Default)]
pub(crate) struct FakeReceiver {
    pub(crate) requests: Mutex<Vec<ReceivedRequest>>,
    /// The responses to the next requests. Further ones are accepted.
    pub(crate) failures: Mutex<VecDeque<Result<HttpResponse, String>>>,
}

#[tonic::async_trait]
impl HttpClient for FakeReceiver {
    async fn post(&self, _: &str, headers: HeaderMap, body: Bytes) -> Result<HttpResponse, String> {
        let failure = self.failures.lock().pop_front();
        self.requests.lock().push(ReceivedRequest {
            headers,
            body,
            is_accepted: failure.is_none(),
        });
        failure.unwrap_or_else(|| Ok(response(StatusCode::OK)))
    }
}

pub(crate) const fn response(status: StatusCode) -> HttpResponse {
    HttpResponse { status, retry_after: None, text: String::new() }
}

/// Lets the cluster's time pass in seconds, until the condition holds.
pub(crate) async fn advance_until(cluster: &TestCluster, condition: impl Fn() -> bool) {
    for _ in 0..7_200 {
        // Background tasks compute on other threads, so they need some real time for each second.
        Clock::system().sleep(Duration::from_millis(2)).await;
        if condition() {
            return;
        }
        cluster.time.advance(Duration::from_secs(1));
    }
    assert!(condition(), "it did not happen within two hours");
}
