//! The requests that several scenarios make, each to a random node.

use std::time::Duration;

use bytes::Bytes;
use clew_wiring::Role;
use serde_json::{Value, json};

use crate::actors::{ClientActors, RESPONSE_TIMEOUT};
use crate::cluster::SimCluster;
use crate::http_client::SimHttpResponse;
use crate::ledger::DeletionState;
use crate::node::SimNode;
use crate::time::retry;

/// For requests that are repeated until their response is complete.
const ATTEMPTS: usize = 60;
const PAUSE: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(10);

/// An OTLP/JSON request whose spans have no resource.
pub(crate) fn export_request(spans: &[Value]) -> Value {
    json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]})
}

impl ClientActors {
    pub(crate) async fn query(&self, tenant: usize, path: &str) -> Option<SimHttpResponse> {
        self.client.get(self.pick(&self.queriers), path, tenant, RESPONSE_TIMEOUT).await
    }

    /// Sends spans once. `None` unless they are acknowledged.
    pub(crate) async fn export(&self, tenant: usize, spans: &[Value]) -> Option<()> {
        let (to, body) = (self.pick(&self.distributors), export_request(spans).to_string().into());
        let sent = self.client.post_json(to, "/v1/traces", tenant, body, RESPONSE_TIMEOUT);
        (sent.await?.status == 200).then_some(())
    }

    /// Asks once for the deletion of the traces that a query string selects.
    pub(crate) async fn request_deletion(&self, tenant: usize, selector: &str) -> DeletionState {
        let (path, querier) = (format!("/api/deletions?{selector}"), self.pick(&self.queriers));
        match self.client.post_json(querier, &path, tenant, Bytes::new(), RESPONSE_TIMEOUT).await {
            Some(response) if response.status == 200 => DeletionState::Done,
            _ => DeletionState::Unknown,
        }
    }

    pub(crate) async fn send_zipkin(&self, cluster: &SimCluster, tenant: usize, spans: Vec<Value>) {
        let ports = cluster.nodes_with_role(Role::Distributor).map(SimNode::zipkin_addr);
        let ports = Vec::from_iter(ports);
        let (path, body) = ("/api/v2/spans", Bytes::from(Value::Array(spans).to_string()));
        let post = || self.client.post_json(self.pick(&ports), path, tenant, body.clone(), TIMEOUT);
        self.retry_until_complete(path, post).await;
    }

    pub(crate) async fn read_json(&self, tenant: usize, path: &str) -> Option<Value> {
        let get = || self.client.get(self.pick(&self.queriers), path, tenant, TIMEOUT);
        Some(self.retry_until_complete(path, get).await?.json())
    }

    pub(crate) async fn retry_until_complete<F: Future<Output = Option<SimHttpResponse>>>(
        &self,
        path: &str,
        request: impl Fn() -> F,
    ) -> Option<SimHttpResponse> {
        let attempt =
            |_| async { request().await.filter(|it| it.status < 300 && it.partial.is_none()) };
        let response = retry(&self.client.clock, ATTEMPTS, PAUSE, attempt).await;
        if response.is_none() {
            self.journal.violation("heal", format_args!("no complete response to {path}"));
        }
        response
    }
}
