//! Measures how the cost of dashboards and SLOs grows with the traffic.
//!
//! Two servers get the same minutes at different rates. Queries alternate between them, because
//! the speed of a machine varies, and because a round of SLOs reads the minutes before the present.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use clew_model::UnixNanos;
use clew_runtime::Deps;
use clew_workload::{DataSet, ServiceTopology, TraceWave};
use serde::Serialize;

use super::SystemSize;
use super::counts::{CountBounds, minute_of};
use super::panels::{DashboardPanel, PanelQuery, compare_counts};
use super::slos::{LATE_MINUTES_MAX, SloSet};
use crate::check::Mismatches;
use crate::error::LoadtestError;
use crate::fleet::status::{wait_for_compaction, wait_for_summed_blocks};
use crate::local_server::{LocalServer, ServerSetup};
use crate::report::put_findings;
use crate::send::{RunContext, SendLimit, SendPlan, SendRate, run as send};
use crate::target::{RequestOptions, TempoClient};

const CONNECTIONS: usize = 2;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);
/// SLOs come last, because the server also evaluates them in the background once they are set.
const PANELS: [DashboardPanel; 5] = [
    DashboardPanel::OneService,
    DashboardPanel::AllServices,
    DashboardPanel::TraceqlSpans,
    DashboardPanel::ServiceMap,
    DashboardPanel::Slos(SloSet::Running),
];

/// Parameters of the measurement.
#[derive(Debug, Clone)]
pub struct ScalingOptions {
    pub setup: ServerSetup,
    pub size: SystemSize,
    /// Spans per second: the baseline, and the rate that is compared with it.
    pub rates: [f64; 2],
    pub minutes: u32,
    /// Whether to send in real time instead of back-dated.
    pub live: bool,
    /// How often each query is repeated after its first execution.
    pub repeats: u32,
}

/// The costs of queries. Pairs have a value for each rate.
#[derive(Debug, Serialize)]
pub struct ScalingReport {
    pub rates: [f64; 2],
    pub minutes: u32,
    /// How many of these minutes were recent enough to be read by every round of SLOs.
    pub slo_minutes: u64,
    pub costs: Vec<PanelCost>,
    pub findings: Mismatches,
}

#[derive(Debug, Default, Serialize)]
pub struct PanelCost {
    pub query: &'static str,
    pub first_cpu_ms: [f64; 2],
    pub median_cpu_ms: [f64; 2],
    /// The series with a count above zero. In the service map, these are the active edges.
    pub series: [usize; 2],
}

impl fmt::Display for ScalingReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ScalingReport { rates: [baseline, rate], minutes, slo_minutes, .. } = self;
        writeln!(
            f,
            "{:<26}{:>28}{:>28}{:>28}",
            "", "median CPU ms", "first CPU ms", "series or edges"
        )?;
        let rates = format!("{baseline:>11}{rate:>10}{:>7}", "ratio");
        writeln!(f, "{:<26}{}", "spans per second", rates.repeat(3))?;
        for cost in &self.costs {
            write!(f, "{:<26}", cost.query)?;
            let series = cost.series.map(|count| count as f64);
            for ([a, b], digits) in [(cost.median_cpu_ms, 1), (cost.first_cpu_ms, 1), (series, 0)] {
                write!(f, "{a:>11.digits$}{b:>10.digits$}{:>7.2}", b / a)?;
            }
            writeln!(f)?;
        }
        writeln!(f, "repeated rounds of SLOs read {slo_minutes} of the {minutes} minutes")?;
        let mut findings = String::new();
        put_findings(&mut findings, &self.findings);
        f.write_str(&findings)
    }
}

/// Loads a server for each rate, waits until all minutes are summed, and measures the queries.
///
/// # Errors
/// [`LoadtestError`] if a server fails, or gives no complete response. Wrong counts go into the
/// report.
pub async fn measure_scaling(
    options: &ScalingOptions,
    deps: &Deps,
    progress: impl Fn(&str),
) -> Result<ScalingReport, LoadtestError> {
    let ScalingOptions { rates, minutes, .. } = *options;
    let length = Duration::from_secs(u64::from(minutes) * 60);
    let now = deps.clock.now_unix().as_seconds();
    // Back-dated minutes end early enough for their last spans to be in the past.
    let base = if options.live { now } else { (now / 60 - 1 - u64::from(minutes)) * 60 };
    let (first, last) = (base / 60 + 1, base / 60 + u64::from(minutes));
    let data_sets =
        rates.map(|rate| options.size.data_set(UnixNanos::from_seconds(base), length, rate));
    data_sets.iter().try_for_each(DataSet::validate)?;
    let topology = Arc::new(data_sets[0].topology());
    let limit = if options.live { SendLimit::Time(length) } else { SendLimit::Traces };
    let mut loads = Vec::new();
    for data_set in data_sets {
        let server = LocalServer::start(options.setup.clone(), &deps.clock).await?;
        loads.push(load(server, data_set, &topology, limit, deps, &progress));
    }
    progress("sending");
    let mut servers = futures::future::try_join_all(loads).await?;

    let (mut costs, mut findings) = (Vec::new(), Mismatches::default());
    for panel in PANELS {
        progress(&format!("measuring the {}", panel.name()));
        let mut cost = PanelCost { query: panel.name(), ..PanelCost::default() };
        let mut times = [Vec::new(), Vec::new()];
        for repeat in 0..=options.repeats.max(1) {
            for (index, LoadedServer { server, client, counts }) in servers.iter().enumerate() {
                let query =
                    PanelQuery { panel, minutes: first..=last, topology: &topology, client };
                let (lower, upper) = (query.lower_bound(counts), query.upper_bound(counts));
                let before = server.process().thread_times()?;
                if let (DashboardPanel::Slos(slos), 0) = (panel, repeat) {
                    slos.create(&topology, client).await?;
                }
                let response = query.send().await?;
                let cpu = server.process().thread_times()?.since(&before);
                times[index].push(cpu.as_secs_f64() * 1e3);
                let found = query.parse(&response).map_err(LoadtestError::Server)?;
                cost.series[index] = found.values().filter(|count| **count > 0.0).count();
                findings.record(
                    panel.name(),
                    &response.uri,
                    compare_counts(&found, &lower, &upper),
                );
            }
        }
        for (index, mut times) in times.into_iter().enumerate() {
            cost.first_cpu_ms[index] = times.remove(0);
            times.sort_by(f64::total_cmp);
            cost.median_cpu_ms[index] = times[times.len() / 2];
        }
        costs.push(cost);
    }
    let recent = (last + LATE_MINUTES_MAX).saturating_sub(minute_of(deps.clock.now_unix().0));
    for loaded in &mut servers {
        loaded.server.kill().await;
    }
    Ok(ScalingReport { rates, minutes, slo_minutes: recent.min(minutes.into()), costs, findings })
}

/// A server at rest, with what it must count.
struct LoadedServer {
    server: LocalServer,
    client: TempoClient,
    counts: CountBounds,
}

async fn load(
    server: LocalServer,
    data_set: DataSet,
    topology: &Arc<ServiceTopology>,
    send_limit: SendLimit,
    deps: &Deps,
    progress: &impl Fn(&str),
) -> Result<LoadedServer, LoadtestError> {
    let options =
        RequestOptions { headers: Vec::new(), timeout: REQUEST_TIMEOUT, tenant_header: false };
    let client = TempoClient::new(&server.query_url(), options.clone(), deps.clock.clone())?;
    let plan = SendPlan {
        data_set,
        send_limit,
        pace: SendRate::Unlimited,
        connections: CONNECTIONS,
        in_flight: 4,
        make_ahead: false,
        generators: 2,
        retry_for: REQUEST_TIMEOUT,
        reads_per_second: 0.0,
        found_within: Duration::MAX,
        tenant_header: false,
    };
    let context = RunContext {
        otlp: server.otlp(CONNECTIONS, options, deps.clock.clone())?,
        tempo: client.clone(),
        process: None,
        stats: Arc::default(),
        interrupted: Arc::default(),
    };
    let ledger = send(&plan, context, deps, |_, _| {}).await?.ledger;
    if !ledger.unknown.is_empty() || ledger.data_set != plan.data_set {
        let message = "it refused spans or fell behind; use lower rates";
        return Err(LoadtestError::Server(message.to_owned()));
    }
    progress(&format!("sent {} traces; waiting for compaction and sums", plan.data_set.traces));
    server.flush().await?;
    let topology = Arc::clone(topology);
    let count = move || {
        let mut counts = CountBounds::default();
        for number in 0..ledger.data_set.waves() {
            let wave = TraceWave::new(&topology, &ledger.data_set, number);
            counts.add_wave(&topology, &wave, |_| true);
        }
        counts
    };
    let counts = deps.tasks.compute(count).await?;
    // Each of the two can cause work for the other.
    wait_for_summed_blocks(&client, &deps.clock).await?;
    wait_for_compaction(&client, 0, &deps.clock).await?;
    wait_for_summed_blocks(&client, &deps.clock).await?;
    wait_until_idle(&server, deps).await?;
    Ok(LoadedServer { server, client, counts })
}

/// Work in the background, such as merging the rollups of an hour, would count as that of queries.
async fn wait_until_idle(server: &LocalServer, deps: &Deps) -> Result<(), LoadtestError> {
    const PERIOD: Duration = Duration::from_secs(5);
    for _ in 0..REQUEST_TIMEOUT.as_secs() / PERIOD.as_secs() {
        let before = server.process().thread_times()?;
        deps.clock.sleep(PERIOD).await;
        if server.process().thread_times()?.since(&before) < PERIOD / 20 {
            return Ok(());
        }
    }
    Err(LoadtestError::Server("it stays busy without requests".to_owned()))
}
