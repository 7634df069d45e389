//! Observes a server's background work through its status endpoints, and waits for it to end.

use std::time::Duration;

use clew_api::status::TenantStatus;
use clew_runtime::Clock;
use http::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::tempo::{TempoClient, TempoResponse};
use crate::error::LoadtestError;
use crate::measure::metric_total;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Only a guard against hanging: merging a large fleet takes minutes on a slow machine.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(900);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(120);

/// What all tenants have in the bucket, according to the catalog.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct StoredTotals {
    pub blocks: u64,
    pub spans: u64,
    pub bytes: u64,
}

/// Polls until `condition` holds, and fails if that takes longer than `timeout`.
pub(crate) async fn wait_until(
    clock: &Clock,
    what: &str,
    timeout: Duration,
    mut condition: impl AsyncFnMut() -> Result<bool, LoadtestError>,
) -> Result<(), LoadtestError> {
    let deadline = clock.monotonic() + timeout;
    while !condition().await? {
        if clock.monotonic() >= deadline {
            return Err(LoadtestError::Server(format!(
                "timed out after {timeout:?} waiting for {what}"
            )));
        }
        clock.sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Turns an HTTP error status into an error.
pub(crate) fn require_success(response: TempoResponse) -> Result<TempoResponse, LoadtestError> {
    if response.status.is_success() {
        return Ok(response);
    }
    let TempoResponse { uri, status, body, .. } = response;
    let message = String::from_utf8_lossy(&body);
    Err(LoadtestError::Server(format!("{uri} returned HTTP {status}: {}", message.trim())))
}

/// The text of `/metrics`.
pub(crate) async fn scrape(client: &TempoClient) -> Result<String, LoadtestError> {
    let response = require_success(client.admin(Method::GET, "/metrics").await?)?;
    Ok(String::from_utf8_lossy(&response.body).into_owned())
}

/// The JSON of a successful response.
pub(crate) fn read_json<T: DeserializeOwned>(response: TempoResponse) -> Result<T, LoadtestError> {
    let TempoResponse { body, uri, .. } = require_success(response)?;
    serde_json::from_slice(&body)
        .map_err(|error| LoadtestError::Server(format!("cannot read {uri}: {error}")))
}

pub(crate) async fn stored_totals(client: &TempoClient) -> Result<StoredTotals, LoadtestError> {
    let tenants: Vec<TenantStatus> =
        read_json(client.admin(Method::GET, "/status/tenants").await?)?;
    Ok(tenants.iter().fold(StoredTotals::default(), |sum, tenant| StoredTotals {
        blocks: sum.blocks + tenant.blocks,
        spans: sum.spans + tenant.spans,
        bytes: sum.bytes + tenant.bytes,
    }))
}

/// Flushes all heads, retrying while a shard has no leader.
pub(crate) async fn flush(client: &TempoClient, clock: &Clock) -> Result<(), LoadtestError> {
    wait_until(clock, "a flush", FLUSH_TIMEOUT, async || {
        let response = client.admin(Method::POST, "/flush").await?;
        match response.status {
            StatusCode::SERVICE_UNAVAILABLE => Ok(false),
            _ => require_success(response).map(|_| true),
        }
    })
    .await
}

/// Waits until the compactor has asked for work several times in a row without getting any, and
/// has finished at least `jobs_min` jobs since it started.
pub(crate) async fn wait_for_compaction(
    client: &TempoClient,
    jobs_min: u32,
    clock: &Clock,
) -> Result<(), LoadtestError> {
    const IDLE_POLLS: f64 = 3.0;
    const LEASES: &str = r#"clew_metastore_requests_total{method="lease",outcome="ok"}"#;
    // The numbers of finished jobs and of polls when the compactor was first seen idle.
    let mut idle_since: Option<(f64, f64)> = None;
    wait_until(clock, "the end of compaction", BACKGROUND_TIMEOUT, async || {
        let metrics = scrape(client).await?;
        let jobs = metric_total(&metrics, "clew_compactor_jobs_total");
        let polls = metric_total(&metrics, LEASES);
        let is_idle = metric_total(&metrics, "clew_compactor_jobs_running") == 0.0
            && jobs >= f64::from(jobs_min);
        let unchanged = idle_since.filter(|(earlier_jobs, _)| *earlier_jobs == jobs);
        idle_since = is_idle.then(|| unchanged.unwrap_or((jobs, polls)));
        Ok(idle_since.is_some_and(|(_, first_poll)| polls >= first_poll + IDLE_POLLS))
    })
    .await
}

/// Waits until the rollups of all hours and days are merged: for two rounds with nothing left to
/// do, because the first may have started with an outdated view of the catalog.
pub(crate) async fn wait_for_merged_rollups(
    client: &TempoClient,
    clock: &Clock,
) -> Result<(), LoadtestError> {
    let mut first_round: Option<f64> = None;
    wait_until(clock, "merged rollups", BACKGROUND_TIMEOUT, async || {
        let metrics = scrape(client).await?;
        let rounds = metric_total(&metrics, "clew_querier_rollup_merge_rounds_total");
        let has_caught_up = metric_total(&metrics, "clew_querier_unmerged_rollup_periods") == 0.0;
        first_round = has_caught_up.then(|| first_round.unwrap_or(rounds));
        Ok(first_round.is_some_and(|first| rounds >= first + 2.0))
    })
    .await
}

/// Waits until no block has spans any more.
pub(crate) async fn wait_for_expiry(
    client: &TempoClient,
    clock: &Clock,
) -> Result<(), LoadtestError> {
    let has_expired = async || Ok(stored_totals(client).await?.spans == 0);
    wait_until(clock, "the spans to expire", BACKGROUND_TIMEOUT, has_expired).await
}
