//! Tells MCP clients where their users sign in: OAuth 2.0 Protected Resource Metadata (RFC 9728).

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, Uri};
use axum::response::{IntoResponse, Response};
use clew_querier::api_base_url;
use clew_wiring::Config;
use serde_json::json;

const WELL_KNOWN_PATH: &str = "/.well-known/oauth-protected-resource";
const MCP_PATH: &str = "/api/mcp";

pub(super) struct ProtectedResourceMetadata {
    issuer: String,
    /// Whether permissions are scopes, which a client has to ask for.
    has_scopes: bool,
    ui_url: String,
    api_prefix: String,
}

impl ProtectedResourceMetadata {
    /// `None` without an identity provider.
    pub(super) fn new(config: &Config) -> Option<ProtectedResourceMetadata> {
        let jwt = &config.access.jwt;
        (!jwt.issuer.is_empty()).then(|| ProtectedResourceMetadata {
            issuer: jwt.issuer.clone(),
            has_scopes: matches!(&*jwt.rights_claim, "scope" | "scp"),
            ui_url: config.querier.slo.ui_url.clone(),
            api_prefix: config.querier.http_api_prefix.clone(),
        })
    }

    /// The document, if the request asks for it. It needs no credentials.
    pub(super) fn respond(&self, head: &Parts) -> Option<Response> {
        let (before, after) = head.uri.path().split_once(WELL_KNOWN_PATH)?;
        // The RFC puts the prefix after the well-known path, but a proxy may only forward what is
        // below the prefix.
        let path = match format!("{before}{after}").strip_prefix(&self.api_prefix) {
            _ if !matches!(head.method, Method::GET | Method::HEAD) => return None,
            Some(MCP_PATH) if !after.is_empty() => MCP_PATH,
            Some("") => "",
            None if before.is_empty() && after.is_empty() => "",
            _ => return None,
        };
        let mut document = json!({
            "resource": self.base_url(head) + path,
            "resource_name": "Clew",
            "authorization_servers": [self.issuer],
            "bearer_methods_supported": ["header"],
        });
        if self.has_scopes {
            document["scopes_supported"] = json!(["read"]);
        }
        // It depends on headers that a cache does not look at.
        let headers = [(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, "no-store")];
        Some((headers, document.to_string()).into_response())
    }

    /// The challenge that points to the document, if the request is for the MCP server.
    pub(super) fn challenge(&self, head: &Parts) -> Option<HeaderValue> {
        if head.uri.path().strip_prefix(&self.api_prefix) != Some(MCP_PATH) {
            return None;
        }
        let base = self.base_url(head).replace('"', "%22").replace('\\', "%5C");
        let url = Uri::try_from(format!("{base}{WELL_KNOWN_PATH}{MCP_PATH}")).ok()?;
        format!("Bearer realm=\"Clew\", resource_metadata=\"{url}\"").try_into().ok()
    }

    fn base_url(&self, head: &Parts) -> String {
        api_base_url(head, &self.ui_url, &self.api_prefix)
    }
}
