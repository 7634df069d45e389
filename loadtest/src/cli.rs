//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use clew_model::UnixNanos;
use clew_workload::{
    DataSet, InjectedFault, ProductionTraffic, QUEUE_WAIT_NANOS_MAX, TRACE_SPANS_MEAN,
};

use crate::args::{CheckArgs, ProfileArgs, ReportArgs, TargetArgs, duration, positive};
use crate::bench_command::{BenchArgs, CompareArgs};
use crate::fleet_command::FleetArgs;
use crate::incident_command::IncidentArgs;
use crate::trial_commands::{OverloadArgs, SoakArgs};
use clew_loadtest::LoadtestError;
use clew_loadtest::ledger::Ledger;
use clew_loadtest::production;
use clew_loadtest::send::{SendLimit, SendRate};
use clew_loadtest::target::{Compression, Protocol};

/// The number of traces if no option sets it.
const TRACES_DEFAULT: u64 = 5000;
/// The time between traces if neither their number nor a rate determines it.
const INTERVAL_DEFAULT: Duration = Duration::from_micros(400);
const SPREAD_DEFAULT: Duration = Duration::from_secs(600);
/// How long the profile `production` sends if no option sets the amount.
const DURATION_DEFAULT: Duration = Duration::from_secs(600);

/// Load test for trace stores that accept OTLP and have the Tempo API.
#[derive(Debug, Parser)]
#[command(name = "clew-loadtest", version)]
pub(crate) struct LoadtestCli {
    #[command(subcommand)]
    pub(crate) command: LoadtestCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LoadtestCommand {
    /// Send traces, optionally with reads at the same time and a check afterwards
    Run(Box<RunArgs>),
    /// Check a data set that was sent earlier
    Verify(VerifyArgs),
    /// Measure the cost of queries for a data set that was sent earlier
    Queries(QueriesArgs),
    /// Start a server, and measure the cost of ingest, storage and queries for a fixed data set
    Bench(BenchArgs),
    /// Start a server, kill it while several tenants write and read, and check everything
    Soak(SoakArgs),
    /// Start a server, send twice as much as it can handle, and check what it acknowledged
    Overload(OverloadArgs),
    /// Check span metrics, the service map and SLOs with thousands of services
    Fleet(FleetArgs),
    /// Write the traces of a simulated web shop with an incident to files
    Incident(IncidentArgs),
    /// Show two results of `bench` side by side
    Compare(CompareArgs),
}

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(crate) workload: WorkloadArgs,
    #[command(flatten)]
    pub(crate) target: TargetArgs,
    #[command(flatten)]
    pub(crate) send: SendArgs,
    #[command(flatten)]
    pub(crate) check: CheckArgs,
    #[command(flatten)]
    pub(crate) report: ReportArgs,
    /// Check afterwards that everything that was acknowledged is found
    #[arg(long)]
    pub(crate) verify: bool,
    /// Pause between sending and checking, for servers that show spans late
    #[arg(long, default_value = "0s", value_parser = duration)]
    pub(crate) settle: Duration,
    /// Write what was sent and acknowledged to this file, for `verify` and `queries`
    #[arg(long)]
    pub(crate) ledger: Option<PathBuf>,
}

impl RunArgs {
    pub(crate) fn pace(&self) -> Result<SendRate, LoadtestError> {
        let SendArgs { rate, ramp, .. } = self.send;
        match rate.filter(|_| !self.workload.is_sized_by_rate()) {
            Some(spans_per_second) => Ok(SendRate::Rate { spans_per_second, ramp }),
            None if ramp.is_zero() => Ok(SendRate::Unlimited),
            None => {
                let message = "in the profile production, --ramp needs --traces or --spans";
                Err(LoadtestError::Usage(message.to_owned()))
            }
        }
    }

    pub(crate) fn reads(&self) -> f64 {
        let default = self.workload.profile.is_production().then_some(production::READS_DEFAULT);
        self.send.reads.or(default).unwrap_or(0.0).max(0.0)
    }
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    #[command(flatten)]
    pub(crate) sent: SentArgs,
    #[command(flatten)]
    pub(crate) target: TargetArgs,
    #[command(flatten)]
    pub(crate) check: CheckArgs,
    #[command(flatten)]
    pub(crate) report: ReportArgs,
}

#[derive(Debug, Args)]
pub(crate) struct QueriesArgs {
    #[command(flatten)]
    pub(crate) sent: SentArgs,
    #[command(flatten)]
    pub(crate) target: TargetArgs,
    #[command(flatten)]
    pub(crate) check: CheckArgs,
    #[command(flatten)]
    pub(crate) report: ReportArgs,
    /// Minimum number of queries of each class
    #[arg(long, default_value_t = 20)]
    pub(crate) repeat: u64,
    /// Minimum time for the queries of each class
    #[arg(long, default_value = "1s", value_parser = duration)]
    pub(crate) class_time: Duration,
}

#[derive(Debug, Args)]
pub(crate) struct SentArgs {
    /// The ledger file of the run that sent the data set. Without it, repeat the options of that
    /// run, with --base; everything then counts as acknowledged
    #[arg(long)]
    ledger: Option<PathBuf>,
    #[command(flatten)]
    workload: WorkloadArgs,
}

impl SentArgs {
    pub(crate) fn ledger(&self) -> Result<Ledger, LoadtestError> {
        if let Some(path) = &self.ledger {
            return Ledger::load(path);
        }
        let Some(base) = self.workload.base else {
            let message = "use --ledger, or the options of the run together with --base";
            return Err(LoadtestError::Usage(message.to_owned()));
        };
        if self.workload.traces.is_none() {
            let message = "without --ledger, --traces must give the number of traces";
            return Err(LoadtestError::Usage(message.to_owned()));
        }
        let data_set = self.workload.data_set(UnixNanos::from_seconds(base), None)?;
        Ok(Ledger::complete(data_set, self.workload.tenants > 0))
    }
}

#[derive(Debug, Args)]
pub(crate) struct WorkloadArgs {
    /// Selects one of many workloads of the same size
    #[arg(long, default_value_t = 42)]
    seed: u64,
    #[command(flatten)]
    pub(crate) profile: ProfileArgs,
    /// Number of traces to send (default: 5000)
    #[arg(long, conflicts_with_all = ["spans", "duration"])]
    traces: Option<u64>,
    /// Number of spans to send, rounded up to a whole wave of traces
    #[arg(long, conflicts_with = "duration")]
    spans: Option<u64>,
    /// How long to send (default in the profile production: 10m, unless it is back-dated by
    /// --base, --spread, --traces or --spans)
    #[arg(long, value_parser = duration)]
    duration: Option<Duration>,
    /// Number of traces whose spans are mixed with each other
    #[arg(long, default_value_t = 64)]
    concurrent_traces: u64,
    /// Unix time of the first trace, in seconds (default: now minus the spread; with --duration:
    /// now)
    #[arg(long)]
    base: Option<u64>,
    /// Time over which the starts of the traces are spread (default: 10m)
    #[arg(long, value_parser = duration)]
    spread: Option<Duration>,
    /// Number of tenants that take turns, in the header X-Scope-OrgID; 0 sends no such header
    #[arg(long, default_value_t = 0)]
    pub(crate) tenants: u64,
    /// Something wrong with the traced system, as KIND,service=NAME,delay=200ms,from=8m,for=2m,
    /// with times from the first trace on; may be given several times. Kinds: slow-service,
    /// slow-call, bad-instance, bad-version, failing, retry-storm, n-plus-one, mix, slow-tenant
    #[arg(long = "fault", value_name = "FAULT")]
    faults: Vec<InjectedFault>,
    /// Give some spans long SQL statements, and others LLM prompts of a few kilobytes
    #[arg(long)]
    long_texts: bool,
}

impl WorkloadArgs {
    /// The data set as of `now`; `rate` is the rate of spans, if there is one.
    pub(crate) fn data_set(
        &self,
        now: UnixNanos,
        rate: Option<f64>,
    ) -> Result<DataSet, LoadtestError> {
        let nanos = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let (duration, length) = (self.duration(), self.spread.unwrap_or(SPREAD_DEFAULT));
        let spread = nanos(length);
        let interval_nanos = match (duration, self.spans, rate) {
            (Some(_), _, Some(rate)) if rate > 0.0 => {
                let seconds = TRACE_SPANS_MEAN as f64 / rate;
                nanos(Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX))
            }
            (Some(_), ..) => nanos(INTERVAL_DEFAULT),
            (None, Some(spans), _) => spread / (spans / TRACE_SPANS_MEAN).max(1),
            (None, None, _) => spread / self.traces.unwrap_or(TRACES_DEFAULT).max(1),
        };
        let interval_nanos = interval_nanos.max(1);
        let open = duration.is_some() || self.spans.is_some();
        let traces = match open {
            // The run ends by time or span count, so this only has to be more than can be sent.
            true => ((1 << 61) / interval_nanos).clamp(1, 1 << 36),
            false => self.traces.unwrap_or(TRACES_DEFAULT),
        };
        let before = match duration {
            Some(_) => 0,
            // The last traces must also have continued and ended by now.
            None if self.profile.is_production() => {
                length.as_secs().saturating_add(UnixNanos(QUEUE_WAIT_NANOS_MAX).as_seconds() + 10)
            }
            None => length.as_secs(),
        };
        let base = self.base.unwrap_or_else(|| now.as_seconds().saturating_sub(before));
        let mut data_set = DataSet {
            seed: self.seed,
            base_unix_nanos: UnixNanos::from_seconds(base).0,
            interval_nanos,
            services: self.profile.services(),
            concurrent_traces: self.concurrent_traces,
            tenants: self.tenants.max(1),
            faults: self.faults.clone(),
            long_texts: self.long_texts,
            ..DataSet::reference(traces)
        };
        if let Some(size) = self.profile.production()? {
            let (base, rate) =
                (UnixNanos::from_seconds(base), rate.unwrap_or(production::RATE_DEFAULT));
            if self.is_sized_by_rate() {
                let sized = size.data_set(base, duration.unwrap_or(length), rate);
                (data_set.traces, data_set.interval_nanos) = (sized.traces, sized.interval_nanos);
            }
            let end_unix_nanos = duration.map(|duration| base.0.saturating_add(nanos(duration)));
            data_set.production = Some(ProductionTraffic { pods: size.pods, end_unix_nanos });
        }
        data_set.validate()?;
        Ok(data_set)
    }

    /// Whether `--rate` is the traffic of the simulated system, and not the pace of the sender.
    fn is_sized_by_rate(&self) -> bool {
        self.profile.is_production() && self.traces.is_none() && self.spans.is_none()
    }

    fn duration(&self) -> Option<Duration> {
        let is_live = self.is_sized_by_rate() && self.base.is_none() && self.spread.is_none();
        self.duration.or(is_live.then_some(DURATION_DEFAULT))
    }

    pub(crate) fn send_limit(&self) -> SendLimit {
        match (self.duration(), self.spans) {
            (Some(time), _) => SendLimit::Time(time),
            (None, Some(spans)) => SendLimit::Spans(spans),
            (None, None) => SendLimit::Traces,
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct SendArgs {
    /// Address for spans (default: http://127.0.0.1:4317, or port 4318 with --protocol http)
    #[arg(long)]
    otlp_url: Option<String>,
    /// Protocol for spans
    #[arg(long, value_enum, default_value_t = Protocol::Grpc)]
    pub(crate) protocol: Protocol,
    /// Compression of requests
    #[arg(long, value_enum, default_value_t = Compression::None)]
    pub(crate) compression: Compression,
    /// Number of connections
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) connections: u16,
    /// Number of requests in flight per connection
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) in_flight: u16,
    /// Spans per second (default: as many as the server accepts). In the profile production without
    /// --traces or --spans, it is the traffic of the services (default: 10000)
    #[arg(long, value_parser = positive)]
    pub(crate) rate: Option<f64>,
    /// Increase the rate from zero over this time
    #[arg(long, default_value = "0s", value_parser = duration, requires = "rate")]
    ramp: Duration,
    /// Create all requests before sending the first one, so that creating them takes no CPU time
    /// later (needs 570 bytes of memory per span)
    #[arg(long, conflicts_with = "duration")]
    pub(crate) make_ahead: bool,
    /// How long to retry a request before its result counts as unknown
    #[arg(long, default_value = "2m", value_parser = duration)]
    pub(crate) retry_for: Duration,
    /// Reads per second while sending: half of them search, and half look for new spans (default:
    /// 0; in the profile production: 2, and 0 also turns off the dashboard)
    #[arg(long)]
    reads: Option<f64>,
    /// Count a span as late if it is not found within this time after its acknowledgement
    #[arg(long, default_value = "1s", value_parser = duration)]
    pub(crate) found_within: Duration,
}

impl SendArgs {
    pub(crate) fn otlp_url(&self) -> String {
        let port = if self.protocol == Protocol::Grpc { 4317 } else { 4318 };
        self.otlp_url.clone().unwrap_or_else(|| format!("http://127.0.0.1:{port}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workload(arguments: &[&str]) -> WorkloadArgs {
        let arguments = ["clew-loadtest", "run"].iter().chain(arguments);
        match LoadtestCli::try_parse_from(arguments).unwrap().command {
            LoadtestCommand::Run(run) => run.workload,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn traces_are_spread_up_to_now() {
        let now = UnixNanos::from_seconds(10_000);
        let data_set = workload(&["--traces", "600"]).data_set(now, None).unwrap();
        assert_eq!(data_set.base_unix_nanos, UnixNanos::from_seconds(9_400).0);
        assert_eq!((data_set.traces, data_set.interval_nanos), (600, 1_000_000_000));
    }

    #[test]
    fn a_timed_run_starts_at_the_current_time() {
        let now = UnixNanos::from_seconds(10_000);
        let timed = workload(&["--duration", "1m"]);
        assert_eq!(timed.send_limit(), SendLimit::Time(Duration::from_secs(60)));
        let data_set = timed.data_set(now, Some(2000.0)).unwrap();
        assert_eq!((data_set.base_unix_nanos, data_set.interval_nanos), (now.0, 10_000_000));
        // Even the slowest rate leaves a data set that is in range.
        assert!(timed.data_set(now, Some(0.01)).is_ok());
        assert!(timed.data_set(now, None).is_ok());
    }

    #[test]
    fn options_override_the_production_profile() {
        let now = UnixNanos::from_seconds(10_000);
        let resolve = |arguments: &[&str], rate| {
            let args = workload(&[&["--profile", "production"], arguments].concat());
            let DataSet { services, production, traces, base_unix_nanos, .. } =
                args.data_set(now, rate).unwrap();
            let age = 10_000 - UnixNanos(base_unix_nanos).as_seconds();
            (services, production.unwrap().pods, traces, age, args.send_limit())
        };
        let live = |seconds| SendLimit::Time(Duration::from_secs(seconds));
        assert_eq!(resolve(&[], None), (1000, 10_000, 300_000, 0, live(600)));
        let small = resolve(&["--services", "30", "--duration", "1m"], Some(200.0));
        assert_eq!(small, (30, 300, 600, 0, live(60)));
        let past = resolve(&["--pods", "1234", "--spread", "2m"], Some(200.0));
        assert_eq!(past, (1000, 1234, 1200, 730, SendLimit::Traces));
        assert!(workload(&["--pods", "50"]).data_set(now, None).is_err());
        assert!(workload(&["--profile=production", "--pods=50"]).data_set(now, None).is_err());
    }

    #[test]
    fn verify_needs_a_base_or_a_ledger() {
        let ledger = |arguments: &[&str]| {
            let arguments = ["clew-loadtest", "verify"].iter().chain(arguments);
            match LoadtestCli::try_parse_from(arguments).unwrap().command {
                LoadtestCommand::Verify(verify) => verify.sent.ledger(),
                other => panic!("{other:?}"),
            }
        };
        assert!(ledger(&["--traces", "5"]).is_err());
        assert!(ledger(&["--base", "1000000"]).is_err());
        assert_eq!(ledger(&["--traces", "5", "--base", "1000000"]).unwrap().data_set.traces, 5);
        assert!(ledger(&["--ledger", "/nonexistent"]).is_err());
    }
}
