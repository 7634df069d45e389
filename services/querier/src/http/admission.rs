//! Every request passes through here. It is counted, timed, traced, queued, and given a deadline.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use clew_model::TenantId;
use clew_runtime::TRACE_TARGET;
use http::{HeaderMap, StatusCode};
use tracing::Instrument;

use super::error::ApiError;
use super::partial::PartialResponsePolicy;
use super::reserved_body::reserve_body;
use super::tenant;
use crate::state::QuerierState;

/// Records a request in the metrics when it ends. If it is dropped before that, the client
/// disconnected.
struct RequestRecorder<'a> {
    api: &'a QuerierState,
    route: &'static str,
    began: Duration,
    code: u16,
}

impl Drop for RequestRecorder<'_> {
    fn drop(&mut self) {
        let took = self.api.deps.clock.monotonic().saturating_sub(self.began);
        let metrics = &self.api.metrics;
        let code = self.code.to_string();
        metrics.requests.with_label_values(&[self.route, code.as_str()]).inc();
        metrics.seconds.with_label_values(&[self.route]).observe(took.as_secs_f64());
    }
}

/// Adds the parameters by which a request to this route can save memory, besides its time range.
fn with_advice(mut error: ApiError, route: &str) -> ApiError {
    if error.lacks_memory && ["search", "search_events", "stream_search"].contains(&route) {
        error.message.push_str(", or a smaller limit or spss");
    }
    error
}

/// Runs a query of `route`, subject to the limiter and the query timeout.
pub(crate) async fn run_limited<F>(
    api: &Arc<QuerierState>,
    route: &'static str,
    headers: &HeaderMap,
    query: F,
) -> Response
where
    F: Future<Output = Result<Response, ApiError>>,
{
    try_run_limited(api, route, headers, Box::pin(query))
        .await
        .unwrap_or_else(IntoResponse::into_response)
}

/// Like [`run_limited`], for APIs with their own format of errors. The query is boxed, because the
/// futures of some queries are large.
pub(crate) async fn try_run_limited(
    api: &Arc<QuerierState>,
    route: &'static str,
    headers: &HeaderMap,
    query: Pin<Box<impl Future<Output = Result<Response, ApiError>>>>,
) -> Result<Response, ApiError> {
    // If the tenants are invalid, the request fails later with the reason.
    let tenants = tenant::request_tenants(headers, &api.config).unwrap_or_default();
    let query = Box::pin(async {
        let partial = PartialResponsePolicy::from_headers(headers, &api.config)?;
        reserve_body(partial.check_response(query.await?)?).await
    });
    run_admitted(api, route, &tenants, query, |response| response.status().as_u16()).await
}

/// Like [`run_limited`], for any type of response. `status_code` returns its code for the metrics.
pub(crate) async fn run_admitted<T>(
    api: &Arc<QuerierState>,
    route: &'static str,
    tenants: &[TenantId],
    query: impl Future<Output = Result<T, ApiError>>,
    status_code: fn(&T) -> u16,
) -> Result<T, ApiError> {
    let clock = &api.deps.clock;
    let mut recorder = RequestRecorder { api, route, began: clock.monotonic(), code: 499 };
    let span =
        tracing::info_span!(target: TRACE_TARGET, "query", route, code = tracing::field::Empty);
    let names = tenants.iter().map(TenantId::as_str).collect::<Vec<_>>().join("|");
    let query = api.deps.reads.run_root_within(&names, api.limits.percent(tenants), query);
    let at_once = api.limits.queries_at_once(tenants);
    let limited = api.limiter.enter(&api.metrics, clock, &names, at_once, query);
    let deadline = api.config.query_timeout.0;
    let result = clock.timeout(deadline, limited).instrument(span.clone()).await;
    let response = match result {
        Some(Ok(response)) => response.map_err(|error| with_advice(error, route)),
        Some(Err(error)) => Err(error),
        None => Err(ApiError::new(
            StatusCode::GATEWAY_TIMEOUT,
            format!("the query took longer than {}", api.config.query_timeout),
        )),
    };
    if let Err(error) = &response {
        api.limits.count(tenants, error);
    }
    recorder.code = response.as_ref().map_or_else(|error| error.status.as_u16(), status_code);
    span.record("code", recorder.code);
    response
}
