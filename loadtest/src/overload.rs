//! The overload test. It measures the rate that a server sustains with closed-loop senders, then
//! offers twice that rate from open-loop senders. The server must stay within its memory limit,
//! tell senders when to retry, accept about as much as before, and keep everything that it
//! acknowledged.

use std::sync::Arc;
use std::time::Duration;

use clew_runtime::Deps;
use clew_workload::DataSet;

use crate::error::LoadtestError;
use crate::local_server::{LocalServer, ServerSetup};
use crate::measure::{IntervalStats, RunStats};
use crate::report::{LoadtestReport, OverloadReport};
use crate::send::{RunContext, SendLimit, SendOutcome, SendPlan, SendRate, run as send};
use crate::soak::TrialProgress;
use crate::target::{RequestOptions, TempoClient};
use crate::verify::{GroundTruth, VerifyOptions, verify};

/// The offered rate, as a multiple of the sustained rate.
const OVERLOAD_FACTOR: f64 = 2.0;
/// How long a refused request is retried before the client drops its spans.
const RETRY_FOR: Duration = Duration::from_secs(2);
/// The default timeout of OTLP exporters.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// About how many spans a request carries.
const SPANS_PER_REQUEST: f64 = 350.0;
/// Connections of the open-loop senders.
const CONNECTIONS: usize = 16;
/// The most requests in flight per connection. Each holds about 170 kB of memory.
const IN_FLIGHT_MAX: usize = 256;

/// Parameters of the overload test.
#[derive(Debug, Clone)]
pub struct OverloadOptions {
    pub setup: ServerSetup,
    /// How long to send at each rate.
    pub time: Duration,
    /// The limit for the server's memory, in bytes.
    pub memory_max: u64,
    pub verify_options: VerifyOptions,
}

/// Runs the overload test.
///
/// # Errors
/// [`LoadtestError::Server`] if the server does not start, or exits. Other failures go into the
/// report.
pub async fn run(
    options: &OverloadOptions,
    deps: &Deps,
    mut progress: impl FnMut(TrialProgress<'_>),
) -> Result<LoadtestReport, LoadtestError> {
    let LoadedServer { stats, .. } =
        load_server(options, SendRate::Unlimited, deps, &mut progress).await?;
    let sustained = acked_rate(&stats.points(), options.time);
    let offered = sustained * OVERLOAD_FACTOR;
    let pace = SendRate::Rate { spans_per_second: offered.max(1.0), ramp: Duration::ZERO };
    let trial = load_server(options, pace, deps, &mut progress).await?;
    let LoadedServer { mut server, outcome, stats, tempo } = trial;
    let totals = stats.totals();
    let overload = OverloadReport {
        sustained,
        offered,
        taken: acked_rate(&stats.points(), options.time),
        refused: totals.attempts_put_off,
        hinted: totals.attempts_hinted,
        unanswered: totals.attempts_unanswered,
        peak_rss_bytes: server.process().usage()?.peak_rss_bytes,
        memory_max: options.memory_max,
    };
    let report = LoadtestReport::new(&server.query_url(), &outcome.ledger.data_set);
    let report =
        LoadtestReport { overload: Some(overload), ..report.with_sending(&outcome, &stats) };
    progress(TrialProgress::Checking("computing the expected responses"));
    let truth = GroundTruth::new(outcome.ledger, &deps.tasks).await?;
    let step = |what: &str| progress(TrialProgress::Checking(what));
    let verified = verify(&truth, &tempo, options.verify_options, step).await?;
    server.kill().await;
    Ok(LoadtestReport { verified: Some(verified), ..report })
}

/// A server after a load phase, with the measurements.
struct LoadedServer {
    server: LocalServer,
    outcome: SendOutcome,
    stats: Arc<RunStats>,
    tempo: TempoClient,
}

async fn load_server(
    options: &OverloadOptions,
    pace: SendRate,
    deps: &Deps,
    progress: &mut impl FnMut(TrialProgress<'_>),
) -> Result<LoadedServer, LoadtestError> {
    let mut server = LocalServer::start(options.setup.clone(), &deps.clock).await?;
    // Closed-loop senders are few. Open-loop senders need as many requests in flight as the rate
    // takes.
    let (connections, in_flight) = match pace {
        SendRate::Unlimited => (4, 4),
        SendRate::Rate { spans_per_second, .. } => (CONNECTIONS, in_flight(spans_per_second)),
    };
    // The data set is too large to be exhausted during the test.
    let data_set = DataSet {
        base_unix_nanos: deps.clock.now_unix().0,
        interval_nanos: 400_000,
        ..DataSet::reference(1 << 36)
    };
    let plan = SendPlan::new(data_set, SendLimit::Time(options.time));
    let plan = SendPlan { pace, connections, in_flight, retry_for: RETRY_FOR, ..plan };
    let request_options = RequestOptions::new(RESPONSE_TIMEOUT);
    let tempo = server.tempo(request_options.clone())?;
    let (otlp, process) = (server.otlp(connections, request_options)?, server.process().clone());
    let context = RunContext { process: Some(&process), ..RunContext::new(otlp, tempo.clone()) };
    let stats = Arc::clone(&context.stats);
    let on_progress =
        |point: &IntervalStats, in_flight| progress(TrialProgress::Sent(point, in_flight, &stats));
    let outcome = send(&plan, context, deps, on_progress).await?;
    server.check_alive()?;
    Ok(LoadedServer { server, outcome, stats, tempo })
}

/// The requests in flight per connection that keep up the rate even if every request times out.
fn in_flight(spans_per_second: f64) -> usize {
    let requests = spans_per_second / SPANS_PER_REQUEST * RESPONSE_TIMEOUT.as_secs_f64();
    let is_enough = |each: &usize| (each * CONNECTIONS) as f64 >= requests;
    (1..IN_FLIGHT_MAX).find(is_enough).unwrap_or(IN_FLIGHT_MAX)
}

/// Acknowledged spans per second during the `time` in which spans were offered. Spans that are
/// accepted after that would make the server look slower or faster than it is.
fn acked_rate(points: &[IntervalStats], time: Duration) -> f64 {
    let (mut spans, mut end) = (0.0, 0.0);
    let within = |point: &&IntervalStats| point.at_seconds <= time.as_secs_f64() + 0.5;
    for point in points.iter().take_while(within) {
        spans += point.spans_per_second * (point.at_seconds - end);
        end = point.at_seconds;
    }
    if end > 0.0 { spans / end } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_ignores_acks_after_the_load_phase() {
        let point = |at_seconds, spans_per_second| IntervalStats {
            at_seconds,
            spans_per_second,
            ..IntervalStats::default()
        };
        let points = [point(1.0, 100.0), point(2.0, 300.0), point(3.0, 5.0), point(9.0, 0.0)];
        assert!((acked_rate(&points, Duration::from_secs(2)) - 200.0).abs() < 1e-9);
        assert!((acked_rate(&[], Duration::from_secs(2))).abs() < 1e-9);
    }

    #[test]
    fn senders_are_as_many_as_the_rate_needs() {
        assert_eq!(in_flight(1.0), 1);
        assert_eq!(in_flight(56_000.0), 100);
        assert_eq!(in_flight(1e9), 256);
    }
}
