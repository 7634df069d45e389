//! The soak test: a long run against a local server or cluster, with several tenants, concurrent
//! reads and a crash in the middle. At the end, every acknowledged span must be found. In a
//! cluster, all nodes but the one that receives the requests are killed and restarted in turn, and
//! the longest time without a complete response is reported.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use clew_api::PartialNotice;
use clew_model::UnixNanos;
use clew_runtime::Deps;
use clew_workload::{DataSet, TRACE_SPANS_MEAN};
use http::StatusCode;

use crate::error::LoadtestError;
use crate::local_cluster::LocalCluster;
use crate::local_server::ServerSetup;
use crate::measure::{IntervalStats, RunStats};
use crate::production::SystemSize;
use crate::report::{CrashReport, LoadtestReport};
use crate::send::{RunContext, SendLimit, SendPlan, SendRate, run as send};
use crate::target::{RequestOptions, SecondsRange, TempoClient, TempoResponse};
use crate::verify::{GroundTruth, VerifyOptions, verify, verify_rollups};

/// Some searches of the verification return every trace of a long run.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(300);
/// The interval between the searches that measure availability.
const WATCH_POLL: Duration = Duration::from_millis(50);
/// The same in the profile `production`, where they would otherwise outweigh its own readers.
const PRODUCTION_WATCH_POLL: Duration = Duration::from_millis(500);
/// The time range of these searches.
const WATCHED_NANOS: u64 = 60_000_000_000;

/// Parameters of the soak test.
#[derive(Debug, Clone)]
pub struct SoakOptions {
    pub setup: ServerSetup,
    /// The number of nodes; 1 is a standalone server.
    pub nodes: usize,
    /// How long to send. A single server is killed halfway, and nodes of a cluster at even
    /// intervals.
    pub time: Duration,
    /// The number of tenants, which are served round-robin.
    pub tenants: u64,
    /// Spans per second.
    pub rate: f64,
    /// Reads per second.
    pub reads: f64,
    pub services: usize,
    /// Present in the profile `production`.
    pub production: Option<SystemSize>,
    /// How many shards are added after the first crash.
    pub added_shards: usize,
    pub verify_options: VerifyOptions,
}

/// A progress update of the soak test or the overload test.
pub enum TrialProgress<'a> {
    /// One second of sending, with the number of requests in flight.
    Sent(&'a IntervalStats, u64, &'a RunStats),
    /// A step of verification.
    Checking(&'a str),
}

/// Runs the soak test.
///
/// # Errors
/// [`LoadtestError::Server`] if the server does not start or restart. Other failures go into the
/// report.
pub async fn run(
    options: &SoakOptions,
    deps: &Deps,
    mut progress: impl FnMut(TrialProgress<'_>),
) -> Result<LoadtestReport, LoadtestError> {
    let setup = options.setup.with(&["multitenancy_enabled=true"]);
    let mut cluster = LocalCluster::start(&setup, options.nodes, &deps.clock).await?;
    let data_set = data_set(options, deps.clock.now_unix());
    data_set.validate()?;
    let plan = SendPlan {
        pace: SendRate::Rate { spans_per_second: options.rate, ramp: Duration::ZERO },
        reads_per_second: options.reads,
        tenant_header: true,
        ..SendPlan::new(data_set, SendLimit::Time(options.time))
    };
    let request_options =
        RequestOptions { tenant_header: true, ..RequestOptions::new(Duration::from_secs(30)) };
    let tempo = cluster.first.tempo(request_options.clone())?;
    let otlp = cluster.first.otlp(plan.connections, request_options.clone())?;
    let process = cluster.first.process().clone();
    let context = RunContext { process: Some(&process), ..RunContext::new(otlp, tempo.clone()) };
    let stats = Arc::clone(&context.stats);
    let on_progress =
        |point: &IntervalStats, in_flight| progress(TrialProgress::Sent(point, in_flight, &stats));
    let report = LoadtestReport::new(&cluster.first.query_url(), &plan.data_set);
    let poll = if options.production.is_some() { PRODUCTION_WATCH_POLL } else { WATCH_POLL };
    let outage = Outage::default();
    let sending = AtomicBool::new(true);
    let sent = async {
        let sent = send(&plan, context, deps, on_progress).await;
        sending.store(false, Ordering::Relaxed);
        sent
    };
    let (sent, crashes, ()) = futures::join!(
        sent,
        disrupt(&mut cluster, options, &outage, deps),
        measure_outages(&tempo, poll, &outage, &sending, deps)
    );
    let ((mut crashes, shards), outcome) = (crashes?, sent?);
    if let Some(last) = crashes.last_mut() {
        last.unanswered_seconds = last.unanswered_seconds.max(outage.take());
    }
    cluster.check_alive()?;
    let report = LoadtestReport { crashes, shards, ..report.with_sending(&outcome, &stats) };
    progress(TrialProgress::Checking("computing the expected responses"));
    let truth = GroundTruth::new(outcome.ledger, &deps.tasks).await?;
    let tempo =
        cluster.first.tempo(RequestOptions { timeout: VERIFY_TIMEOUT, ..request_options })?;
    let step = |what: &str| progress(TrialProgress::Checking(what));
    let mut verified = verify(&truth, &tempo, options.verify_options, step).await?;
    verify_rollups(&truth, &tempo, &mut verified.findings).await?;
    cluster.kill().await;
    Ok(LoadtestReport { verified: Some(verified), ..report })
}

/// Kills and restarts nodes one by one, waiting for the cluster to be healthy in between. If
/// shards are added, also returns their number before and after.
async fn disrupt(
    cluster: &mut LocalCluster,
    options: &SoakOptions,
    outage: &Outage,
    deps: &Deps,
) -> Result<(Vec<CrashReport>, Option<(usize, usize)>), LoadtestError> {
    let start = deps.clock.monotonic();
    let count = u32::try_from(cluster.others.len().max(1)).unwrap_or(u32::MAX);
    let step = options.time / (count + 1);
    let (mut crashes, mut shards) = (Vec::new(), None);
    for number in 0..count {
        let due = start.saturating_add(step * (number + 1));
        deps.clock.sleep(due.saturating_sub(deps.clock.monotonic())).await;
        let killed = deps.clock.monotonic();
        let server = match cluster.others.get_mut(number as usize) {
            Some(server) => server,
            None => &mut cluster.first,
        };
        server.crash_and_restart().await?;
        let ready = deps.clock.monotonic();
        cluster.wait_until_healthy().await?;
        crashes.push(CrashReport {
            at_seconds: killed.saturating_sub(start).as_secs_f64(),
            away_seconds: ready.saturating_sub(killed).as_secs_f64(),
            unanswered_seconds: outage.take(),
        });
        if number == 0 && options.added_shards > 0 {
            deps.clock.sleep((due + step / 2).saturating_sub(deps.clock.monotonic())).await;
            shards = Some(cluster.add_shards(options.added_shards).await?);
        }
    }
    Ok((crashes, shards))
}

/// The longest time without an response, in milliseconds.
#[derive(Default)]
struct Outage(AtomicU64);

impl Outage {
    fn record(&self, time: Duration) {
        let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.0.fetch_max(millis, Ordering::Relaxed);
    }

    /// Returns the longest outage in seconds, and resets it.
    fn take(&self) -> f64 {
        self.0.swap(0, Ordering::Relaxed) as f64 / 1e3
    }
}

/// Measures outages by searching continuously while spans are sent.
async fn measure_outages(
    tempo: &TempoClient,
    poll: Duration,
    outage: &Outage,
    sending: &AtomicBool,
    deps: &Deps,
) {
    let mut answered = deps.clock.monotonic();
    while sending.load(Ordering::Relaxed) {
        deps.clock.sleep(poll).await;
        let now = deps.clock.now_unix().0;
        let range = SecondsRange::around(&(now.saturating_sub(WATCHED_NANOS)..now));
        let response = tempo.search(0, "{}", 1, range).await;
        let now = deps.clock.monotonic();
        outage.record(now.saturating_sub(answered));
        if response.is_ok_and(|response| is_complete(&response)) {
            answered = now;
        }
    }
}

fn is_complete(response: &TempoResponse) -> bool {
    let notice: PartialNotice = serde_json::from_slice(&response.body).unwrap_or_default();
    response.status == StatusCode::OK && notice.missing().is_none()
}

/// A data set that lasts at least as long as the test.
fn data_set(options: &SoakOptions, now: UnixNanos) -> DataSet {
    if let Some(size) = options.production {
        return DataSet {
            tenants: options.tenants,
            ..size.data_set(now, options.time, options.rate)
        };
    }
    let interval = Duration::try_from_secs_f64(TRACE_SPANS_MEAN as f64 / options.rate.max(1e-3));
    let interval = interval.unwrap_or(Duration::MAX).as_nanos();
    let interval_nanos = u64::try_from(interval).unwrap_or(u64::MAX).max(1);
    DataSet {
        base_unix_nanos: now.0,
        interval_nanos,
        services: options.services,
        tenants: options.tenants,
        ..DataSet::reference(((1 << 61) / interval_nanos).clamp(1, 1 << 36))
    }
}
