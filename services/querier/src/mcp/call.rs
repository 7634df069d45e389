//! One call of a tool, and its way to the routes that the tool stands for.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use clew_model::TenantId;
use http::request::Parts;
use http::{HeaderValue, Request, StatusCode, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value};
use tower::ServiceExt;

use super::arguments::{TimeWindow, ToolArguments};
use super::origin::ui_base_url;
use super::report::entries;
use super::tools::ToolDefinition;
use crate::http::error::ApiError;
use crate::http::partial::{ALLOW_PARTIAL_HEADER, PartialResponsePolicy};
use crate::http::tenant::{TENANT_HEADER, request_tenants};
use crate::state::QuerierState;
use crate::tempo::encode::PARTIAL;

/// The largest response of a route that a tool reads. As a tree, it takes several times as much.
const RESPONSE_BYTES_MAX: usize = 8 << 20;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

pub(super) struct ToolCall {
    pub(super) api: Arc<QuerierState>,
    pub(super) tenants: Vec<TenantId>,
    pub(super) arguments: ToolArguments,
    pub(super) partial: PartialResponsePolicy,
    routes: Router,
    /// As access control has checked or set it.
    tenant_header: Option<HeaderValue>,
    ui_url: String,
}

impl ToolCall {
    pub(super) fn new(
        api: &Arc<QuerierState>,
        routes: &Router,
        head: &Parts,
        tool: &ToolDefinition,
        arguments: Map<String, Value>,
    ) -> Result<ToolCall, ApiError> {
        Ok(ToolCall {
            api: Arc::clone(api),
            tenants: request_tenants(&head.headers, &api.config)?,
            arguments: ToolArguments::parse(tool, arguments, api.deps.clock.now_unix())?,
            partial: PartialResponsePolicy::from_headers(&head.headers, &api.config)?,
            routes: routes.clone(),
            tenant_header: head.headers.get(TENANT_HEADER).cloned(),
            ui_url: ui_base_url(head, &api.config.slo.ui_url, &api.config.http_api_prefix),
        })
    }

    /// The JSON of a route, which admits, limits and counts the request like any other. The
    /// request does not pass access control again, so the route must need no more than `read`.
    pub(super) async fn get(
        &self,
        path: &str,
        parameters: &[(&str, String)],
    ) -> Result<Value, ApiError> {
        let mut request = Request::get(format!("{path}?{}", query_string(parameters)))
            .body(Body::empty())
            .map_err(|_| ApiError::bad_request("the arguments are too long; shorten them"))?;
        if let Some(tenant) = &self.tenant_header {
            request.headers_mut().insert(TENANT_HEADER, tenant.clone());
        }
        if let Some(allowed) = self.partial.header_value() {
            request.headers_mut().insert(ALLOW_PARTIAL_HEADER, HeaderValue::from_static(allowed));
        }
        let Ok(response) = self.routes.clone().oneshot(request).await;
        let (head, body) = response.into_parts();
        let body = to_bytes(body, RESPONSE_BYTES_MAX).await.map_err(|_| {
            ApiError::bad_request(
                "the result is too large to summarise; narrow it with a service or a filter, \
                 or add | topk(20) to a metrics query",
            )
        })?;
        if !head.status.is_success() {
            return Err(route_error(&head, &body));
        }
        let parsed = self.api.coordinator.compute(move || serde_json::from_slice(&body)).await?;
        parsed.map_err(|error| {
            let message = format!("cannot read the response of {path}: {error}");
            ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
        })
    }

    /// A link to a page of the web UI.
    pub(super) fn link(
        &self,
        page: &str,
        window: Option<TimeWindow>,
        parameters: &[(&str, String)],
    ) -> String {
        let mut all = parameters.to_vec();
        if let Some(TimeWindow { start, end }) = window {
            all.extend([("from", start.to_string()), ("to", end.to_string())]);
        }
        if self.api.config.multitenancy_enabled {
            let tenants = Vec::from_iter(self.tenants.iter().map(TenantId::as_str));
            all.push(("tenant", tenants.join("|")));
        }
        let separator = if all.is_empty() { "" } else { "?" };
        format!("{}/#/{page}{separator}{}", self.ui_url, query_string(&all))
    }

    /// Those of these arguments that are set, as parameters of a route or a page.
    pub(super) fn forward(&self, names: &[&'static str]) -> Vec<(&'static str, String)> {
        let parameter = |name: &&'static str| match *name {
            "query" => Some(("q", self.arguments.query()?)),
            name => Some((name, self.arguments.text(name)?.to_owned())),
        };
        names.iter().filter_map(parameter).collect()
    }
}

fn route_error(head: &http::response::Parts, body: &[u8]) -> ApiError {
    // The routes of Prometheus have their errors in JSON.
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    let message = json["error"].as_str().map_or_else(|| String::from_utf8_lossy(body), Into::into);
    let message = message.replacen("invalid q:", "invalid query:", 1);
    let seconds = head.headers.get(header::RETRY_AFTER);
    let seconds = seconds.and_then(|value| value.to_str().ok()?.parse().ok());
    ApiError {
        retry_after: seconds.map(Duration::from_secs),
        ..ApiError::new(head.status, message)
    }
}

/// What a response says about its own gaps and estimates.
pub(super) fn caveats(response: &Value) -> Vec<String> {
    let missing = response["message"].as_str().filter(|_| response["status"] == PARTIAL);
    let warnings = entries(&response["warnings"]).iter().filter_map(Value::as_str);
    let warnings = warnings.take(3).map(|warning| format!("Warning: {warning}"));
    missing.map(incomplete_note).into_iter().chain(warnings).collect()
}

pub(super) fn incomplete_note(missing: &str) -> String {
    format!("The result is incomplete: {missing}")
}

pub(super) fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

fn query_string(parameters: &[(&str, String)]) -> String {
    let pairs = parameters.iter().map(|(name, value)| format!("{name}={}", escape(value)));
    Vec::from_iter(pairs).join("&")
}
