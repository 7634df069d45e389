//! One run from the first span to the last acknowledgement.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use clew_runtime::Deps;
use clew_workload::DataSet;
use futures::future::OptionFuture;
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, mpsc};

use super::feed::{SendLimit, WaveGenerator};
use super::pace::SendRate;
use super::probe::ReadProbes;
use super::worker::SenderContext;
use crate::error::LoadtestError;
use crate::ledger::{Ledger, LedgerWriter};
use crate::measure::{IntervalStats, ProcessMonitor, ResourceUsage, RunStats};
use crate::production::{Dashboard, DashboardReport};
use crate::target::{OtlpExporter, SecondsRange, TempoClient};

/// How often resource usage is sampled and progress is shown.
const TICK: Duration = Duration::from_secs(1);

/// The most requests that are queued for the senders: enough to bridge a pause of the generators,
/// but few enough to drain quickly when time is up.
const QUEUED_REQUESTS_MAX: usize = 64;

/// What to send, and how.
pub struct SendPlan {
    pub data_set: DataSet,
    pub send_limit: SendLimit,
    pub pace: SendRate,
    pub connections: usize,
    /// Requests in flight per connection.
    pub in_flight: usize,
    /// Whether all requests are generated before the first one is sent.
    pub make_ahead: bool,
    /// How long a request is retried before its result counts as unknown.
    pub retry_for: Duration,
    /// Reads per second during the load; may be zero. With reads, the profile `production` also
    /// runs its dashboard.
    pub reads_per_second: f64,
    /// A span found later than this after its ack is late.
    pub found_within: Duration,
    /// Whether requests name their tenant.
    pub tenant_header: bool,
}

impl SendPlan {
    /// As fast as the server accepts, with 16 requests in flight and without reads.
    pub fn new(data_set: DataSet, send_limit: SendLimit) -> SendPlan {
        SendPlan {
            data_set,
            send_limit,
            pace: SendRate::Unlimited,
            connections: 4,
            in_flight: 4,
            make_ahead: false,
            retry_for: Duration::from_secs(120),
            reads_per_second: 0.0,
            found_within: Duration::from_secs(1),
            tenant_header: false,
        }
    }
}

/// The result of sending a data set.
pub struct SendOutcome {
    pub ledger: Ledger,
    /// From the first request to the last response.
    pub elapsed: Duration,
    /// The server's resource usage before and after, if it was monitored.
    pub usage: Option<(ResourceUsage, ResourceUsage)>,
    pub dashboard: Option<DashboardReport>,
}

/// The clients and shared state of a run.
pub struct RunContext<'a> {
    pub otlp: OtlpExporter,
    pub tempo: TempoClient,
    /// The server's process, if it is monitored.
    pub process: Option<&'a ProcessMonitor>,
    pub stats: Arc<RunStats>,
    /// Ends sending early, after the current wave.
    pub interrupted: Arc<AtomicBool>,
}

impl RunContext<'_> {
    /// A run that monitors no process.
    pub fn new(otlp: OtlpExporter, tempo: TempoClient) -> Self {
        RunContext {
            otlp,
            tempo,
            process: None,
            stats: Arc::default(),
            interrupted: Arc::default(),
        }
    }
}

/// Sends the data set according to `plan`, calling `progress` once a second.
///
/// # Errors
/// [`LoadtestError`] if waves cannot be generated, or SLOs cannot be set. Failed requests are only
/// counted.
pub async fn run(
    plan: &SendPlan,
    context: RunContext<'_>,
    deps: &Deps,
    mut progress: impl FnMut(&IntervalStats, u64),
) -> Result<SendOutcome, LoadtestError> {
    let RunContext { otlp, tempo, process, stats, interrupted } = context;
    let otlp = Arc::new(otlp);
    let ledger_writer = Arc::new(Mutex::new(LedgerWriter::default()));
    let feed = make_feed(plan, &otlp, &ledger_writer, deps);
    let generated = match plan.make_ahead {
        true => Some(feed.generate_all().await?),
        false => None,
    };
    let mut dashboard = match &feed.counts {
        Some(counts) => Some(Dashboard::open(&feed.topology, &tempo, counts).await?),
        None => None,
    };
    let probes = Arc::new(make_probes(plan, tempo.clone(), &stats, deps));
    let sender_count = (plan.connections * plan.in_flight).max(1);
    let (out, batches) = mpsc::channel(sender_count.min(QUEUED_REQUESTS_MAX));
    let before = process.map(ProcessMonitor::usage).transpose()?;
    let start = deps.clock.monotonic();
    stats.start(before);
    let senders = Arc::new(SenderContext {
        otlp,
        ledger_writer: Arc::clone(&ledger_writer),
        counts: feed.counts.clone(),
        stats: Arc::clone(&stats),
        probes: Arc::clone(&probes),
        batches: AsyncMutex::new(batches),
        clock: deps.clock.clone(),
        rng: deps.rng.clone(),
        start,
        retry_for: plan.retry_for,
    });
    let workers = (0..sender_count).map(|sender| {
        let senders = Arc::clone(&senders);
        deps.tasks.run(async move { senders.work(sender).await })
    });
    let workers = futures::future::join_all(workers);
    let done = Arc::new(AtomicBool::new(false));
    if plan.reads_per_second > 0.0 {
        let (stop, tenants) = (Arc::clone(&done), plan.data_set.tenants);
        let stopped = move || stop.load(Ordering::Relaxed);
        deps.tasks.spawn(Arc::clone(&probes).run(plan.reads_per_second, tenants, stopped));
    }
    let sending = async {
        let stopped = || interrupted.load(Ordering::Relaxed);
        let (fed, worked) = futures::join!(feed.run(generated, start, out, stopped), workers);
        worked.into_iter().collect::<Result<Vec<()>, _>>()?;
        fed
    };
    let sending = Box::pin(run_with_ticks(
        sending,
        start,
        process,
        &stats,
        &ledger_writer,
        deps,
        &mut progress,
    ));
    let sent = match &mut dashboard {
        Some(dashboard) => dashboard.refresh_during(sending).await,
        None => sending.await,
    };
    let elapsed = deps.clock.monotonic().saturating_sub(start);
    done.store(true, Ordering::Relaxed);
    probes.finish().await;
    let dashboard = OptionFuture::from(dashboard.map(Dashboard::close)).await;
    sent?;
    // If the server is gone, it was killed on purpose, or verification will report it.
    let after = process.and_then(|process| process.usage().ok());
    let ledger_writer = std::mem::take(&mut *ledger_writer.lock());
    let ledger = ledger_writer.close(&plan.data_set, plan.tenant_header);
    Ok(SendOutcome { ledger, elapsed, usage: before.zip(after), dashboard })
}

fn make_feed(
    plan: &SendPlan,
    otlp: &Arc<OtlpExporter>,
    ledger_writer: &Arc<Mutex<LedgerWriter>>,
    deps: &Deps,
) -> WaveGenerator {
    let has_dashboard = plan.data_set.production.is_some() && plan.reads_per_second > 0.0;
    WaveGenerator {
        topology: Arc::new(plan.data_set.topology()),
        data_set: Arc::new(plan.data_set.clone()),
        otlp: Arc::clone(otlp),
        ledger_writer: Arc::clone(ledger_writer),
        counts: has_dashboard.then(Arc::default),
        tasks: deps.tasks.clone(),
        clock: deps.clock.clone(),
        pace: plan.pace,
        send_limit: plan.send_limit,
    }
}

/// Drives `sending` to completion, sampling the stats every tick.
async fn run_with_ticks<T>(
    sending: impl Future<Output = T>,
    start: Duration,
    process: Option<&ProcessMonitor>,
    stats: &RunStats,
    ledger_writer: &Mutex<LedgerWriter>,
    deps: &Deps,
    progress: &mut impl FnMut(&IntervalStats, u64),
) -> T {
    let mut sending = std::pin::pin!(sending);
    let mut next = start + TICK;
    loop {
        let wait = next.saturating_sub(deps.clock.monotonic());
        let ended = deps.clock.timeout(wait, sending.as_mut()).await;
        let now = deps.clock.monotonic();
        // The server may be down for a while, because some runs kill it.
        let usage = process.and_then(|process| process.usage().ok());
        let point = stats.tick(now.saturating_sub(start), usage);
        progress(&point, ledger_writer.lock().in_flight());
        if let Some(ended) = ended {
            return ended;
        }
        next = now.max(next) + TICK;
    }
}

fn make_probes(
    plan: &SendPlan,
    tempo: TempoClient,
    stats: &Arc<RunStats>,
    deps: &Deps,
) -> ReadProbes {
    let data_set = &plan.data_set;
    let length = match plan.send_limit {
        SendLimit::Traces => data_set.traces.saturating_mul(data_set.interval_nanos),
        // The end is unknown. A day is long enough, and within the range that servers accept.
        _ => 86_400_000_000_000,
    };
    // Traces may last minutes beyond their start.
    let end = data_set.base_unix_nanos.saturating_add(length).saturating_add(600_000_000_000);
    ReadProbes {
        tempo,
        stats: Arc::clone(stats),
        clock: deps.clock.clone(),
        tasks: deps.tasks.clone(),
        range: SecondsRange::around(&(data_set.base_unix_nanos..end)),
        found_within: plan.found_within,
        pending: Mutex::new(VecDeque::new()),
        in_flight: AtomicUsize::new(0),
    }
}
