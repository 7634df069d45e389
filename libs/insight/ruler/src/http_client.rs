//! The HTTP client for external servers that receive metrics and alerts.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use clew_config::Secret;
use clew_model::TenantId;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};

use crate::ruler::Ruler;

/// The header that names the tenant for Mimir and Cortex.
pub const TENANT_HEADER: &str = "x-scope-orgid";

/// How long a receiver of alerts or notifications may take to respond.
const TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const NO_CLIENT: &str = "this querier cannot send requests yet";

/// Headers that belong to the protocols, and that settings must not replace.
const RESERVED_HEADERS: [&str; 8] = [
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "host",
    "transfer-encoding",
    "user-agent",
    "x-prometheus-remote-write-version",
];

#[async_trait]
pub trait HttpClient: Send + Sync {
    /// Posts `body` to a URL and waits for the response. Neither the response nor the error
    /// contains the values of headers that are marked as sensitive, or the credentials in the URL.
    ///
    /// # Errors
    /// Why the request did not reach the intended server: there was no response, or only one from a
    /// login page.
    async fn post(
        &self,
        url: &str,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<HttpResponse, String>;
}

/// A server's response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpResponse {
    pub status: StatusCode,
    /// When to retry, if the server says so.
    pub retry_after: Option<Duration>,
    /// The beginning of the body.
    pub text: String,
}

impl HttpResponse {
    /// Whether the same request may succeed later.
    pub fn is_temporary(&self) -> bool {
        self.status.is_server_error() || self.status == StatusCode::TOO_MANY_REQUESTS
    }
}

/// Converts the headers in a setting, and marks their values as sensitive.
///
/// # Errors
/// Names the header that cannot be sent, without its value.
pub fn parse_headers(configured: &BTreeMap<String, Secret>) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (text, value) in configured {
        // An invalid name may be a misplaced secret, so it is not shown.
        let name = HeaderName::try_from(text).map_err(|_| "(a header with an invalid name)")?;
        if RESERVED_HEADERS.contains(&name.as_str()) {
            return Err(format!("{text} (Clew sets this header itself)"));
        }
        let value = sensitive_value(value).ok_or_else(|| format!("{text} (control characters)"))?;
        if !value.is_empty() && headers.insert(name, value).is_some() {
            return Err(format!("{text} (set twice, in different letter case)"));
        }
    }
    Ok(headers)
}

/// A secret as the value of a header, if it can be one.
pub fn sensitive_value(secret: &Secret) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(secret.reveal().trim()).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// The headers of a request: those of a validated setting, Clew's `User-Agent`, and the tenant,
/// unless the setting names one.
pub(crate) fn request_headers(
    configured: &BTreeMap<String, Secret>,
    version: &str,
    tenant: Option<&TenantId>,
) -> HeaderMap {
    let mut headers = parse_headers(configured).unwrap_or_default();
    if let Ok(agent) = HeaderValue::try_from(format!("Clew/{version}")) {
        headers.insert(header::USER_AGENT, agent);
    }
    if let Some(tenant) = tenant.and_then(|tenant| HeaderValue::from_str(tenant.as_str()).ok()) {
        headers.entry(TENANT_HEADER).or_insert(tenant);
    }
    headers
}

impl Ruler {
    /// Whether the running tasks have a client.
    pub(crate) fn can_post(&self) -> bool {
        self.http_client.get().is_some()
    }

    /// Posts a body, and waits for the response for a limited time.
    pub(crate) async fn post(
        &self,
        url: &str,
        headers: HeaderMap,
        body: Bytes,
        timeout: Duration,
    ) -> Result<HttpResponse, String> {
        let client = self.http_client.get().ok_or(NO_CLIENT)?;
        let response = self.deps.clock.timeout(timeout, client.post(url, headers, body)).await;
        response.unwrap_or_else(|| Err("no response".to_owned()))
    }

    pub(crate) async fn post_json(
        &self,
        url: &str,
        mut headers: HeaderMap,
        body: Bytes,
    ) -> Result<HttpResponse, String> {
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        self.post(url, headers, body, TIMEOUT).await
    }
}
