//! Limits the number of running and queued queries.

use std::time::Duration;

use clew_coordinator::TenantLimit;
use clew_runtime::Clock;
use clew_runtime::fair_semaphore::{FairPermit, FairSemaphore};
use http::StatusCode;

use super::error::ApiError;
use crate::metrics::QuerierMetrics;

/// `Retry-After` has a resolution of one second.
const RETRY_AFTER_MIN: Duration = Duration::from_secs(1);

/// A queue for queries that serves tenants round-robin.
pub(crate) struct QueryLimiter {
    semaphore: FairSemaphore,
    running_max: usize,
    waiting_max: usize,
    /// How long a query may wait for a permit.
    queue_timeout: Duration,
}

impl QueryLimiter {
    /// If a query has waited for half of its time, it is no longer worth starting.
    pub(crate) fn new(
        running_max: usize,
        waiting_max: usize,
        query_timeout: Duration,
        clock: &Clock,
    ) -> QueryLimiter {
        let semaphore = FairSemaphore::new(running_max, waiting_max, clock);
        QueryLimiter { semaphore, running_max, waiting_max, queue_timeout: query_timeout / 2 }
    }

    /// Runs a query of `tenant`, of which `at_once` may run concurrently.
    pub(super) async fn enter<F: Future>(
        &self,
        metrics: &QuerierMetrics,
        clock: &Clock,
        tenant: &str,
        at_once: usize,
        query: F,
    ) -> Result<F::Output, ApiError> {
        let permit = self.semaphore.enqueue_with_limit(tenant, at_once).ok_or_else(|| {
            let waiting = self.waiting_max;
            let message = format!(
                "job queue full: {waiting} queries are already waiting (queued_queries_max)"
            );
            self.busy_error(None, message)
        })?;
        if !permit.is_granted() {
            let _queued = GaugeGuard::new(&metrics.queued);
            let come = clock.timeout(self.queue_timeout, permit.granted()).await;
            come.ok_or_else(|| self.queue_full_error(&permit, tenant, at_once))?;
        }
        let _running = GaugeGuard::new(&metrics.inflight);
        let output = query.await;
        drop(permit);
        Ok(output)
    }

    /// The error for a query that got no permit in time, which names the limit that it hit.
    fn queue_full_error(&self, permit: &FairPermit, tenant: &str, at_once: usize) -> ApiError {
        let prefix = "too many queries are running, try again later: the limit is";
        if permit.is_at_tenant_limit() {
            let limit = TenantLimit::Queries;
            let message = format!("{prefix} {at_once} for this tenant ({limit})");
            return self.busy_error(Some(tenant), message).with_limit(limit);
        }
        self.busy_error(None, format!("{prefix} {} (concurrent_queries_max)", self.running_max))
    }

    /// A 429 whose `Retry-After` estimates when the running queries will finish: those of `tenant`,
    /// or all of them.
    fn busy_error(&self, tenant: Option<&str>, message: String) -> ApiError {
        // No query waits for longer than the queue timeout.
        let wait =
            self.semaphore.estimated_wait(tenant).min(self.queue_timeout).max(RETRY_AFTER_MIN);
        let error = ApiError::new(StatusCode::TOO_MANY_REQUESTS, message);
        ApiError { retry_after: Some(wait), ..error }
    }
}

/// Increments a gauge, and decrements it when dropped.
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
