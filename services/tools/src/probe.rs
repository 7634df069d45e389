//! `clew probe`: monitors a cluster from outside. It writes known traces through the public ports
//! and reads them back in every way that users do: each new trace immediately, and older ones again
//! later.
//!
//! It shares only the protocols with the cluster, so it sees what users see. A check has one of
//! these outcomes:
//!
//! | outcome | meaning |
//! |---|---|
//! | `ok` | the expected result |
//! | `missing` | the trace was not found before the timeout |
//! | `wrong` | the result contains something that was never written |
//! | `partial` | the response says that it is incomplete |
//! | `error` | an error, or no response |
//! | `skipped` | this version of the cluster does not support it |

mod checks;
mod outcome;
mod target;
mod trace;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::response::IntoResponse;
use axum::routing::get;
use clew_net::http_server::{self, ListenerLimits};
use clew_runtime::{Clock, Deps, MetricsRegistry, Rng, StopToken};
use prometheus::{GaugeVec, HistogramVec, IntCounterVec};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use self::checks::ProbeCheck;
use self::outcome::CheckOutcome;
use self::target::ProbeTarget;
use self::trace::ProbeTrace;
use crate::cli;

const LOG: &str = "clew::probe";

/// Number of traces remembered, to read them again later.
const REMEMBERED_MAX: usize = 256;

/// What to probe.
pub struct ProbeSettings {
    target: ProbeTarget,
    timeout: Duration,
}

impl ProbeSettings {
    /// Checks the options of the command line.
    ///
    /// # Errors
    /// An option is invalid.
    pub fn from_args(options: &cli::ProbeArgs) -> Result<ProbeSettings, String> {
        let target = ProbeTarget::new(&options.otlp_url, options.server.parse()?, &options.caller)?;
        Ok(ProbeSettings { target, timeout: options.timeout })
    }
}

/// A completed check and its duration.
struct CompletedCheck {
    check: ProbeCheck,
    outcome: CheckOutcome,
    /// Measured from the acknowledgement, or for a write from the request.
    took: Duration,
}

/// The exported metrics.
struct ProbeMetrics {
    checks: IntCounterVec,
    seconds: HistogramVec,
    last_success: GaugeVec,
}

impl ProbeMetrics {
    fn new(metrics: &MetricsRegistry) -> ProbeMetrics {
        let made = ProbeMetrics {
            checks: metrics.counters(
                "clew_probe_checks_total",
                "Checks by the prober, by check and outcome.",
                &["check", "outcome"],
            ),
            seconds: metrics.seconds_by(
                "clew_probe_duration_seconds",
                "Time until a check succeeded: for write, from the request to the acknowledgement; \
                 for the others, from the acknowledgement until the trace was found.",
                &["check"],
            ),
            last_success: metrics.float_gauges(
                "clew_probe_last_success_timestamp_seconds",
                "Unix time when a check last succeeded.",
                &["check"],
            ),
        };
        // `rate()` only sees the first failure if the series existed before.
        for check in ProbeCheck::ALL {
            for outcome in ["ok", "missing", "wrong", "partial", "error"] {
                made.checks.with_label_values(&[check.as_str(), outcome]).inc_by(0);
            }
        }
        made
    }

    #[allow(clippy::cast_precision_loss, reason = "seconds fit a double")]
    fn record(&self, made: &CompletedCheck, clock: &Clock) {
        let check = made.check.as_str();
        self.checks.with_label_values(&[check, made.outcome.as_str()]).inc();
        if made.outcome == CheckOutcome::Ok {
            self.seconds.with_label_values(&[check]).observe(made.took.as_secs_f64());
            let now = clock.now_unix().as_seconds() as f64;
            self.last_success.with_label_values(&[check]).set(now);
        }
    }
}

/// Runs rounds of checks and remembers the traces it wrote.
struct Prober {
    settings: ProbeSettings,
    clock: Clock,
    rng: Rng,
    remembered: VecDeque<ProbeTrace>,
}

impl Prober {
    fn new(settings: ProbeSettings, deps: &Deps) -> Prober {
        let (clock, rng) = (deps.clock.clone(), deps.rng.clone());
        Prober { settings, clock, rng, remembered: VecDeque::new() }
    }

    /// Writes a trace, reads it in every way, and reads an older one again.
    async fn round(&mut self) -> Vec<CompletedCheck> {
        let mut all = Vec::new();
        let probe_trace = ProbeTrace::new(&self.rng, self.clock.now_unix());
        let (target, timeout) = (&self.settings.target, self.settings.timeout);
        let began = self.clock.monotonic();
        let written = checks::write(target, &probe_trace, timeout, &self.clock).await;
        let acknowledged = self.clock.monotonic();
        let took = acknowledged.saturating_sub(began);
        let is_written = written == CheckOutcome::Ok;
        all.push(CompletedCheck { check: ProbeCheck::Write, outcome: written, took });
        if is_written {
            for check in ProbeCheck::NEW_TRACE_READS {
                let outcome = checks::find(check, target, &probe_trace, timeout, &self.clock).await;
                let took = self.clock.monotonic().saturating_sub(acknowledged);
                all.push(CompletedCheck { check, outcome, took });
            }
        }
        if !self.remembered.is_empty() {
            let chosen = self.rng.below(self.remembered.len() as u64);
            let older = &self.remembered[usize::try_from(chosen).unwrap_or(0)];
            let began = self.clock.monotonic();
            let outcome =
                checks::find(ProbeCheck::Older, target, older, timeout, &self.clock).await;
            let took = self.clock.monotonic().saturating_sub(began);
            all.push(CompletedCheck { check: ProbeCheck::Older, outcome, took });
        }
        if is_written {
            self.remembered.push_back(probe_trace);
            if self.remembered.len() > REMEMBERED_MAX {
                self.forget_one();
            }
        }
        all
    }

    /// Forgets a random trace but never the oldest, so that traces of every age remain.
    fn forget_one(&mut self) {
        let chosen = self.rng.below(self.remembered.len() as u64 / 2) * 2 + 1;
        self.remembered.remove(usize::try_from(chosen).unwrap_or(1));
    }
}

/// Delay before another round after a failed one.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Runs one round, and more within the given time while something does not respond. Returns the
/// report of the last one.
///
/// # Errors
/// The report, if a check failed.
pub async fn once(settings: ProbeSettings, within: Duration) -> Result<String, String> {
    let deps = Deps::system(1);
    let until = deps.clock.monotonic().saturating_add(within);
    let mut prober = Prober::new(settings, &deps);
    let line = |made: &CompletedCheck| {
        let (check, outcome) = (made.check.as_str(), made.outcome.as_str());
        let detail = made.outcome.detail();
        let space = if detail.is_empty() { "" } else { "  " };
        format!("{check:<8} {outcome:<8} {:>5} ms{space}{detail}\n", made.took.as_millis())
    };
    loop {
        let made = prober.round().await;
        let report: String = made.iter().map(line).collect();
        if made.iter().all(|made| made.outcome.is_good()) {
            return Ok(report);
        }
        // Trying again would not excuse a lost or wrong trace.
        let is_final = |made: &CompletedCheck| {
            matches!(made.outcome, CheckOutcome::Wrong(_) | CheckOutcome::Missing)
        };
        if made.iter().any(is_final) || deps.clock.monotonic() + RETRY_DELAY >= until {
            return Err(format!("some checks failed\n{}", report.trim_end()));
        }
        deps.clock.sleep(RETRY_DELAY).await;
    }
}

/// Runs rounds until a signal arrives, and serves metrics on `listen`.
///
/// # Errors
/// The port or the signal handlers are not available.
pub async fn run(
    settings: ProbeSettings,
    listen: SocketAddr,
    interval: Duration,
) -> Result<String, String> {
    let telemetry =
        clew_wiring::telemetry::init(&clew_wiring::telemetry::TelemetryConfig::default(), "clew");
    let telemetry = telemetry.map_err(|error| error.to_string())?;
    let deps = Deps::system(1);
    clew_wiring::telemetry::register_process_metrics(&deps.metrics, &deps.clock);
    let listener = TcpListener::bind(listen).await;
    let listener = listener.map_err(|error| format!("cannot listen on {listen}: {error}"))?;
    let metrics = Arc::new(ProbeMetrics::new(&deps.metrics));
    let stop = StopToken::new();
    let router = Router::new()
        .route("/ready", get(|| async { "ready\n" }))
        .route("/metrics", get(render))
        .with_state(deps.metrics.clone());
    let (clock, tasks) = (deps.clock.clone(), deps.tasks.clone());
    let serving =
        http_server::serve(listener, router, ListenerLimits::default(), clock, tasks, stop.clone());
    deps.tasks.spawn(serving);
    let mut terminate = signal(SignalKind::terminate()).map_err(|error| error.to_string())?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(|error| error.to_string())?;
    let mut prober = Prober::new(settings, &deps);
    tracing::info!(target: LOG, %listen, interval_seconds = interval.as_secs_f64(), "probing");
    let rounds = async {
        loop {
            for made in prober.round().await {
                if !made.outcome.is_good() {
                    let (check, outcome) = (made.check.as_str(), made.outcome.as_str());
                    tracing::warn!(
                        target: LOG, check, outcome, detail = made.outcome.detail(), "check failed"
                    );
                }
                metrics.record(&made, &deps.clock);
            }
            deps.clock.sleep(interval).await;
        }
    };
    tokio::select! {
        () = rounds => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    stop.stop();
    deps.tasks.finish().await;
    telemetry.shutdown();
    Ok(String::new())
}

async fn render(State(metrics): State<MetricsRegistry>) -> impl IntoResponse {
    let content_type = [("content-type", "text/plain; version=0.0.4; charset=utf-8")];
    (content_type, metrics.render().unwrap_or_default())
}

/// Checks whether a process is ready.
///
/// # Errors
/// It is not ready, or does not respond.
pub(crate) async fn check_ready(options: &cli::HealthArgs) -> Result<(), String> {
    target::get_ready(&options.server.parse()?, &options.login, &Clock::system()).await
}
