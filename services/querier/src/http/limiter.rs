//! Every request passes through here. It is counted, timed, traced, queued, and given a deadline.

use std::sync::Arc;
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use clew_coordinator::TenantLimit;
use clew_model::TenantId;
use clew_runtime::fair_semaphore::{FairPermit, FairSemaphore};
use clew_runtime::{Clock, TRACE_TARGET};
use http::{HeaderMap, StatusCode};
use tracing::Instrument;

use super::error::ApiError;
use super::tenant;
use crate::metrics::QuerierMetrics;
use crate::state::QuerierState;

/// Clients cannot be told a shorter time over HTTP.
const RETRY_AFTER_LEAST: Duration = Duration::from_secs(1);

/// Limits the number of running and waiting queries. Tenants take turns.
pub(crate) struct QueryLimiter {
    turns: FairSemaphore,
    running_max: usize,
    waiting_max: usize,
    /// How long a query may wait for its turn.
    patience: Duration,
}

impl QueryLimiter {
    /// If a query has waited for half of its time, it is no longer worth starting.
    pub(crate) fn new(
        running_max: usize,
        waiting_max: usize,
        query_timeout: Duration,
        clock: &Clock,
    ) -> QueryLimiter {
        let turns = FairSemaphore::new(running_max, waiting_max, clock);
        QueryLimiter { turns, running_max, waiting_max, patience: query_timeout / 2 }
    }

    /// Runs a query of `tenant`, of which `at_once` may run concurrently.
    async fn enter<F: Future>(
        &self,
        metrics: &QuerierMetrics,
        clock: &Clock,
        tenant: &str,
        at_once: usize,
        query: F,
    ) -> Result<F::Output, ApiError> {
        let turn = self.turns.enqueue_with_limit(tenant, at_once).ok_or_else(|| {
            let waiting = self.waiting_max;
            let message = format!(
                "job queue full: {waiting} queries are already waiting (queued_queries_max)"
            );
            self.busy_error(None, message)
        })?;
        if !turn.has_come() {
            let _queued = GaugeGuard::new(&metrics.queued);
            let come = clock.timeout(self.patience, turn.granted()).await;
            come.ok_or_else(|| self.queue_full_error(&turn, tenant, at_once))?;
        }
        let _running = GaugeGuard::new(&metrics.inflight);
        let output = query.await;
        drop(turn);
        Ok(output)
    }

    /// Explains why the query did not get its turn.
    fn queue_full_error(&self, turn: &FairPermit, tenant: &str, at_once: usize) -> ApiError {
        let told = "too many queries are running, try again later: the limit is";
        if turn.is_at_tenant_limit() {
            let limit = TenantLimit::Queries;
            let message = format!("{told} {at_once} for this tenant ({limit})");
            return self.busy_error(Some(tenant), message).with_limit(limit);
        }
        self.busy_error(None, format!("{told} {} (concurrent_queries_max)", self.running_max))
    }

    /// A refusal that says when those have ended who are in the way: of one tenant, or of all.
    fn busy_error(&self, tenant: Option<&str>, message: String) -> ApiError {
        // Nobody stays in line for longer than the patience.
        let wait = self.turns.estimated_wait(tenant).min(self.patience).max(RETRY_AFTER_LEAST);
        let fault = ApiError::new(StatusCode::TOO_MANY_REQUESTS, message);
        ApiError { retry_after: Some(wait), ..fault }
    }
}

/// Raises a gauge while it exists.
struct GaugeGuard<'a>(&'a prometheus::IntGauge);

impl<'a> GaugeGuard<'a> {
    fn new(gauge: &'a prometheus::IntGauge) -> GaugeGuard<'a> {
        gauge.inc();
        GaugeGuard(gauge)
    }
}

impl Drop for GaugeGuard<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// Counts a request when it ends. If it is dropped before that, the client went away.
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

/// Runs a query of `route`, subject to the gate and the deadline.
pub(crate) async fn run_limited<F>(
    api: &Arc<QuerierState>,
    route: &'static str,
    headers: &HeaderMap,
    query: F,
) -> Response
where
    F: Future<Output = Result<Response, ApiError>>,
{
    // If the tenants are invalid, the request fails later with the reason.
    let tenants = tenant::request_tenants(headers, &api.config).unwrap_or_default();
    // Boxed, because the futures of some queries are large.
    let query = Box::pin(query);
    let code_of = |response: &Response| response.status().as_u16();
    let answered = run_admitted(api, route, &tenants, query, code_of).await;
    answered.unwrap_or_else(IntoResponse::into_response)
}

/// The same for any type of response. `code_of` returns the status code for the metrics.
pub(crate) async fn run_admitted<T>(
    api: &Arc<QuerierState>,
    route: &'static str,
    tenants: &[TenantId],
    query: impl Future<Output = Result<T, ApiError>>,
    code_of: fn(&T) -> u16,
) -> Result<T, ApiError> {
    let clock = &api.deps.clock;
    let mut tally = RequestRecorder { api, route, began: clock.monotonic(), code: 499 };
    let span =
        tracing::info_span!(target: TRACE_TARGET, "query", route, code = tracing::field::Empty);
    let names = tenants.iter().map(TenantId::as_str).collect::<Vec<_>>().join("|");
    let query = api.deps.reads.run_root_within(&names, api.limits.percent(tenants), query);
    let at_once = api.limits.queries_at_once(tenants);
    let limited = api.gate.enter(&api.metrics, clock, &names, at_once, query);
    let deadline = api.config.query_timeout.0;
    let answered = clock.timeout(deadline, limited).instrument(span.clone()).await;
    let answer = match answered {
        Some(Ok(answer)) => answer,
        Some(Err(fault)) => Err(fault),
        None => Err(ApiError::new(
            StatusCode::GATEWAY_TIMEOUT,
            format!("the query took longer than {}", api.config.query_timeout),
        )),
    };
    if let Err(fault) = &answer {
        api.limits.count(tenants, fault);
    }
    tally.code = answer.as_ref().map_or_else(|fault| fault.status.as_u16(), code_of);
    span.record("code", tally.code);
    answer
}
