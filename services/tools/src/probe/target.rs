//! The public ports of a cluster, OTLP over HTTP and the query API, as a client sees them.

use std::time::Duration;

use clew_client::http::{self, causes};
use clew_client::http::{ProxyPolicy, build_client};
use clew_client::port::RequiredPort;
use clew_runtime::Clock;
use reqwest::redirect::Policy;
use reqwest::{Client, Url};
use serde_json::Value;

use crate::address::{url, without_credentials};
use crate::api_client::{self, join_path};
use crate::cli::{CallerArgs, LoginArgs};

/// Maximum size of a response. The traces are small, so anything larger is wrong.
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// How long to wait for the response to a readiness check.
const READY_TIMEOUT: Duration = Duration::from_secs(5);

/// The addresses of a cluster, and who calls it.
pub(super) struct ProbeTarget {
    client: Client,
    otlp: Url,
    query: Url,
    caller: CallerArgs,
}

/// A response. The body is null if it is not JSON.
pub(super) struct ProbeResponse {
    pub(super) status: u16,
    pub(super) body: Value,
    /// The beginning of the body, for messages.
    pub(super) text: String,
}

impl ProbeTarget {
    /// # Errors
    /// An address or the tenant is invalid.
    pub(super) fn new(otlp: &str, query: Url, caller: &CallerArgs) -> Result<ProbeTarget, String> {
        if let Some(tenant) = &caller.tenant {
            clew_model::TenantId::parse(tenant).map_err(|error| format!("--tenant: {error}"))?;
        }
        Ok(ProbeTarget {
            client: api_client::client(&caller.login)?,
            otlp: url("--otlp-url", otlp)?,
            query,
            caller: caller.clone(),
        })
    }

    /// Sends an export request.
    pub(super) async fn export(&self, request: &Value) -> Result<ProbeResponse, String> {
        let body = request.to_string();
        let request = self.client.post(join_path(&self.otlp, "/v1/traces", &[]));
        self.send(request.header("content-type", "application/json").body(body), RequiredPort::OTLP)
            .await
    }

    /// Sends a request to the query API.
    pub(super) async fn query(
        &self,
        path: &str,
        parameters: &[(&str, &str)],
    ) -> Result<ProbeResponse, String> {
        let request = self.client.get(join_path(&self.query, path, parameters));
        self.send(request.header("accept", "application/json"), RequiredPort::API).await
    }

    async fn send(
        &self,
        request: reqwest::RequestBuilder,
        port: RequiredPort,
    ) -> Result<ProbeResponse, String> {
        let request = api_client::with_credentials(request, &self.caller);
        let response = http::send(request, RESPONSE_BYTES_MAX).await?;
        port.check(&response.headers)?;
        let text: String = response.text().chars().take(200).collect();
        let body = serde_json::from_slice(&response.body).unwrap_or_default();
        Ok(ProbeResponse { status: response.status, body, text })
    }
}

/// Checks that `/ready` returns status 200.
pub(super) async fn get_ready(base: &Url, login: &LoginArgs, clock: &Clock) -> Result<(), String> {
    let address = join_path(base, "/ready", &[]);
    let client =
        build_client(Policy::default(), ProxyPolicy::Direct, login.certificate.as_deref())?;
    let result = clock.timeout(READY_TIMEOUT, client.get(address.clone()).send()).await;
    let address = without_credentials(&address);
    let response = result.ok_or_else(|| format!("no response from {address}"))?;
    let response = response.map_err(|error| causes(&error))?;
    RequiredPort::API.check(response.headers())?;
    match response.status().as_u16() {
        200 => Ok(()),
        status => {
            let text = clock.timeout(READY_TIMEOUT, response.text()).await.and_then(Result::ok);
            let reason = text.as_deref().and_then(|text| text.trim_end().strip_prefix("not ready"));
            Err(format!("{address} returned {status}{}", reason.unwrap_or_default().escape_debug()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_urls_are_refused() {
        for wrong in ["", "localhost:4318", "ftp://a", "/v1/traces"] {
            assert!(
                ProbeTarget::new(wrong, "http://a".parse().unwrap(), &CallerArgs::default())
                    .is_err(),
                "{wrong}"
            );
        }
        let of =
            |tenant: &str| CallerArgs { tenant: Some(tenant.to_owned()), ..CallerArgs::default() };
        assert!(ProbeTarget::new("http://a", "http://b".parse().unwrap(), &of("a/b")).is_err());
        assert!(ProbeTarget::new("http://a", "https://b".parse().unwrap(), &of("team-a")).is_ok());
    }
}
