//! Sends a fleet to a local server, and verifies it at each stage of its life in storage.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clap::ValueEnum;
use clew_runtime::{Clock, Deps};
use serde::Serialize;

use super::cost::{FleetQuery, FleetQueryCost, measure_cost};
use super::spec::FleetSpec;
use super::verify::{FleetTotals, FleetVerification, verify};
use crate::error::LoadtestError;
use crate::local_server::{LocalServer, ServerSetup};
use crate::send::{RunContext, SendLimit, SendPlan};
use crate::target::status::{
    StoredTotals, flush, stored_totals, wait_for_compaction, wait_for_expiry,
    wait_for_merged_rollups, wait_until,
};
use crate::target::{OtlpExporter, RequestOptions, TempoClient};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);
/// Keeps the flushes apart until the stage that merges them.
const NO_COMPACTION: [&str; 2] = ["compactor.fan_in=256", "compactor.window=3650d"];
/// Merges all flushes of a shard in one job, which joins all split traces. Otherwise the calls
/// between their parts would be lost when the spans expire.
const EAGER_COMPACTION: [&str; 4] = [
    "compactor.poll_interval=200ms",
    "compactor.cpu_share=1",
    "compactor.settle=0s",
    "compactor.input_bytes_max=64GiB",
];
const EXPIRY: [&str; 1] = ["compactor.retention.age=1s"];
/// How far in the future the compaction window may end.
const WINDOW_SLACK_SECONDS: u64 = 3;

/// Where the spans are while they are verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum StorageStage {
    /// Right after sending, with the newest spans in memory
    Fresh,
    /// All spans are in flushed blocks
    Flushed,
    /// Blocks and rollups are merged
    Merged,
    /// The spans have expired, and only rollups are left
    Expired,
}

impl StorageStage {
    pub const ALL: [StorageStage; 4] =
        [StorageStage::Fresh, StorageStage::Flushed, StorageStage::Merged, StorageStage::Expired];
}

/// The results at one stage.
#[derive(Debug, Serialize)]
pub struct StageReport {
    pub stage: StorageStage,
    pub stored: StoredTotals,
    pub verified: FleetVerification,
}

/// The results of a fleet at all selected stages.
#[derive(Debug, Serialize)]
pub struct FleetReport {
    pub spec: FleetSpec,
    pub stages: Vec<StageReport>,
    /// Measured at the merged stage, each query on a freshly restarted server.
    pub costs: Vec<FleetQueryCost>,
}

impl FleetReport {
    /// Whether every response was right.
    pub fn is_clean(&self) -> bool {
        self.stages.iter().all(|stage| stage.verified.is_clean())
    }
}

impl fmt::Display for FleetReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for StageReport { stage, stored, verified } in &self.stages {
            let StoredTotals { blocks, spans, bytes } = stored;
            writeln!(f, "{stage:?}: {blocks} blocks with {spans} spans and {bytes} bytes")?;
            write!(f, "{verified}")?;
        }
        self.costs.iter().try_for_each(|cost| write!(f, "{cost}"))
    }
}

/// Starts a server, sends the fleet, verifies it at each of `stages`, and measures `queries` at
/// the merged stage. Only settings of the compactor differ from their defaults.
///
/// # Errors
/// [`LoadtestError`] if the server fails or does not reach a stage. Wrong responses go into the
/// report.
pub async fn run_stages(
    spec: &FleetSpec,
    setup: &ServerSetup,
    stages: &[StorageStage],
    queries: &[FleetQuery],
    deps: &Deps,
    mut progress: impl FnMut(&str),
) -> Result<FleetReport, LoadtestError> {
    const COST_REPEATS: u32 = 5;
    let (spec, clock) = (*spec, &deps.clock);
    let started = clock.now_unix().as_seconds();
    let mut server = LocalServer::start(setup.with(&NO_COMPACTION), clock).await?;
    let options = RequestOptions::new(REQUEST_TIMEOUT);
    let client = server.tempo(options.clone())?;
    // Computed first, so that the newest spans are still in memory when they are verified.
    progress("computing the ledger");
    let totals = deps.tasks.compute(move || FleetTotals::compute(&spec)).await?;
    let otlp = server.otlp(1, options)?;
    send(&spec, &otlp, &client, true, deps, &mut progress).await?;

    let mut report = FleetReport { spec, stages: Vec::new(), costs: Vec::new() };
    let is_needed = |stage: &StorageStage| stages.iter().any(|selected| selected >= stage);
    for stage in StorageStage::ALL.into_iter().filter(is_needed) {
        progress(&format!("{stage:?}: waiting for the server"));
        match stage {
            StorageStage::Fresh => {}
            StorageStage::Flushed => flush(&client, clock).await?,
            StorageStage::Merged => {
                merge_blocks(&mut server, &client, &spec, started, clock).await?
            }
            StorageStage::Expired => expire_spans(&mut server, &client, clock).await?,
        }
        if !stages.contains(&stage) {
            continue;
        }
        let stored = stored_totals(&client).await?;
        let on_progress = |step: &str| progress(&format!("{stage:?}: {step}"));
        let verified = verify(&totals, &client, on_progress).await?;
        if stage == StorageStage::Merged && verified.is_clean() {
            for query in queries {
                progress(&format!("measuring {query:?}"));
                server.crash_and_restart().await?;
                // The reads of a starting server must not be attributed to the query.
                wait_for_merged_rollups(&client, clock).await?;
                report.costs.push(measure_cost(&spec, *query, COST_REPEATS, &client).await?);
            }
        }
        report.stages.push(StageReport { stage, stored, verified });
    }
    server.check_alive()?;
    server.kill().await;
    Ok(report)
}

/// Sends all rounds, and returns the number of spans. With `flushes`, every other round has a flush
/// between the two parts of its split traces, so that they end up in different blocks.
///
/// # Errors
/// [`LoadtestError::Server`] unless every span is acknowledged, because totals could then not be
/// compared exactly.
pub async fn send(
    spec: &FleetSpec,
    otlp: &OtlpExporter,
    client: &TempoClient,
    flushes: bool,
    deps: &Deps,
    mut progress: impl FnMut(&str),
) -> Result<u64, LoadtestError> {
    let mut spans = 0;
    for round in 0..spec.rounds {
        progress(&format!("sending round {} of {}", round + 1, spec.rounds));
        for request in 0..2 {
            if flushes && request == 1 && round.is_multiple_of(2) {
                flush(client, &deps.clock).await?;
            }
            let limit = SendLimit::FleetRound { round, request };
            let plan = SendPlan { connections: 1, ..SendPlan::new(spec.data_set(), limit) };
            let context = RunContext::new(otlp.clone(), client.clone());
            let (stats, stop) = (Arc::clone(&context.stats), Arc::clone(&context.interrupted));
            let sent = crate::send::run(&plan, context, deps, |_, _| {
                stop.store(stats.totals().requests_unknown > 0, Ordering::Relaxed);
            });
            if !Box::pin(sent).await?.ledger.unknown.is_empty() {
                let reasons = Vec::from_iter(stats.messages().into_keys()).join("; ");
                let message = format!("a request was not acknowledged: {reasons}");
                return Err(LoadtestError::Server(message));
            }
            spans += stats.totals().spans_acked;
        }
    }
    Ok(spans)
}

/// Merges everything that has arrived since `started`, as the end of a day would.
async fn merge_blocks(
    server: &mut LocalServer,
    client: &TempoClient,
    spec: &FleetSpec,
    started: u64,
    clock: &Clock,
) -> Result<(), LoadtestError> {
    let (length, end) =
        closing_window(started.saturating_sub(1), clock.now_unix().as_seconds() + 1);
    let has_ended = async || Ok(clock.now_unix().as_seconds() > end);
    wait_until(clock, "the end of the compaction window", REQUEST_TIMEOUT, has_ended).await?;
    let window = format!("compactor.window={length}s");
    server.restart_with(&[&EAGER_COMPACTION[..], &[&window]].concat()).await?;
    // The metastore's time may lag after a restart, so an idle compactor does not prove that the
    // window has closed. Two rounds always leave flushes to merge.
    wait_for_compaction(client, u32::from(spec.rounds > 1), clock).await?;
    wait_for_merged_rollups(client, clock).await
}

async fn expire_spans(
    server: &mut LocalServer,
    client: &TempoClient,
    clock: &Clock,
) -> Result<(), LoadtestError> {
    server.restart_with(&EXPIRY).await?;
    wait_for_expiry(client, clock).await?;
    wait_for_compaction(client, 0, clock).await?;
    wait_for_merged_rollups(client, clock).await
}

/// The length and end of a compaction window that contains the seconds from `first` to `last`, and
/// ends right after them. Windows start at multiples of their length.
fn closing_window(first: u64, last: u64) -> (u64, u64) {
    let window = |length: u64| (length, (first / length + 1) * length);
    let mut windows = (1..=last).map(window);
    let fitting = windows.find(|(_, end)| (last + 1..=last + WINDOW_SLACK_SECONDS).contains(end));
    fitting.unwrap_or((last + 1, last + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_contains_all_arrivals_and_ends_soon_after() {
        for (first, last) in [(1_750_000_000, 1_750_000_007), (1_750_000_123, 1_750_000_999)] {
            let (length, end) = closing_window(first, last);
            assert!(end.is_multiple_of(length) && end - length <= first);
            assert!(last < end && end <= last + WINDOW_SLACK_SECONDS);
        }
    }
}
