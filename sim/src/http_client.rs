//! An HTTP client with timeouts, on the simulated network.

use std::time::Duration;

use bytes::Bytes;
use clew_runtime::Clock;
use http_body_util::BodyExt;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use crate::network::{HostName, SimNetwork};

const TENANT_HEADER: &str = "x-scope-orgid";

/// The tenant ID for a tenant's number.
pub(crate) fn tenant_name(tenant: usize) -> String {
    format!("tenant-{tenant}")
}

/// A response with its whole body.
#[derive(Debug, Clone)]
pub(crate) struct SimHttpResponse {
    pub(crate) status: u16,
    /// The header `x-clew-partial`, which names the missing data.
    pub(crate) partial: Option<String>,
    pub(crate) body: Bytes,
}

impl SimHttpResponse {
    /// The body as JSON; null if it is none.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    /// The beginning of the body, for people.
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).chars().take(160).collect()
    }
}

/// A client of the cluster. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SimHttpClient {
    pub(crate) name: HostName,
    pub(crate) network: SimNetwork,
    pub(crate) clock: Clock,
}

impl SimHttpClient {
    /// Sends a GET request as a tenant.
    pub(crate) async fn get(
        &self,
        addr: &str,
        path: &str,
        tenant: usize,
        limit: Duration,
    ) -> Option<SimHttpResponse> {
        let request = http::Request::get(path).header(TENANT_HEADER, tenant_name(tenant));
        self.send(addr, request.body(Bytes::new()).ok()?, limit).await
    }

    /// Sends JSON as a tenant.
    pub(crate) async fn post_json(
        &self,
        addr: &str,
        path: &str,
        tenant: usize,
        body: Bytes,
        limit: Duration,
    ) -> Option<SimHttpResponse> {
        let request = http::Request::post(path)
            .header(TENANT_HEADER, tenant_name(tenant))
            .header("content-type", "application/json");
        self.send(addr, request.body(body).ok()?, limit).await
    }

    pub(crate) async fn put(
        &self,
        addr: &str,
        path: &str,
        tenant: usize,
        body: Bytes,
        limit: Duration,
    ) -> Option<SimHttpResponse> {
        let request = http::Request::put(path).header(TENANT_HEADER, tenant_name(tenant));
        self.send(addr, request.body(body).ok()?, limit).await
    }

    /// Sends the start of a body as a tenant and then stalls. Returns the status of the response.
    pub(crate) async fn stall(
        &self,
        addr: &str,
        path: &str,
        tenant: usize,
        begun: Bytes,
        limit: Duration,
    ) -> Option<u16> {
        let request = http::Request::post(path)
            .header(TENANT_HEADER, tenant_name(tenant))
            .header("content-type", "application/x-protobuf");
        let call = self.network.stall(&self.name, addr, request.body(()).ok()?, begun);
        self.clock.timeout(limit, call).await?.ok()
    }

    /// `None` if there was no response.
    async fn send(
        &self,
        addr: &str,
        request: http::Request<Bytes>,
        limit: Duration,
    ) -> Option<SimHttpResponse> {
        let call = async {
            let response = self.network.call(&self.name, addr, request).await.ok()?;
            let (head, body) = response.into_parts();
            let body = body.collect().await.ok()?.to_bytes();
            let partial = head.headers.get("x-clew-partial");
            let partial =
                partial.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
            Some(SimHttpResponse { status: head.status.as_u16(), partial, body })
        };
        self.clock.timeout(limit, call).await.flatten()
    }
}

/// A value in a query string.
pub(crate) fn percent_encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}
