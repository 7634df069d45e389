//! The subcommand `fleet`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use clew_runtime::Deps;

use crate::args::{LocalServerArgs, duration, header};
use crate::output::{ProgressLine, print, write_json};
use clew_loadtest::LoadtestError;
use clew_loadtest::fleet::{
    self, EDGES_PER_SERVICE, FleetQuery, FleetSpec, FleetTotals, StorageStage,
};
use clew_loadtest::target::{Compression, OtlpExporter, Protocol, RequestOptions, TempoClient};

#[derive(Debug, Args)]
pub(crate) struct FleetArgs {
    #[command(subcommand)]
    command: FleetCommand,
    /// Write the result as JSON to this file
    #[arg(long, global = true)]
    json: Option<PathBuf>,
    /// Show no progress
    #[arg(long, global = true)]
    quiet: bool,
}

#[derive(Debug, Subcommand)]
enum FleetCommand {
    /// Start a server, send a fleet, and verify it fresh, flushed, merged and expired
    Run {
        #[command(flatten)]
        spec: FleetSpecArgs,
        #[command(flatten)]
        server: LocalServerArgs,
        /// The stages at which to verify (default: all)
        #[arg(long, value_enum, value_delimiter = ',')]
        stages: Vec<StorageStage>,
        /// The queries to measure at the merged stage, each after a restart (default: all)
        #[arg(long, value_enum, value_delimiter = ',')]
        queries: Vec<FleetQuery>,
    },
    /// Send a fleet to a running server
    Send {
        #[command(flatten)]
        spec: FleetSpecArgs,
        #[command(flatten)]
        target: FleetTargetArgs,
        /// Address for spans, over gRPC
        #[arg(long, default_value = "http://127.0.0.1:4317")]
        otlp_url: String,
        /// In every other round, flush between the two parts of split traces
        #[arg(long)]
        flush: bool,
    },
    /// Compare span metrics, the service map and SLOs with what was sent
    Verify {
        #[command(flatten)]
        target: FleetTargetArgs,
    },
    /// Measure the bucket reads and CPU time of queries
    Cost {
        #[command(flatten)]
        target: FleetTargetArgs,
        /// The queries to measure (default: all)
        #[arg(long, value_enum, value_delimiter = ',')]
        queries: Vec<FleetQuery>,
        /// How often to repeat each query after its first execution
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
        repeat: u32,
    },
}

#[derive(Debug, Args)]
struct FleetSpecArgs {
    /// Selects one of many fleets of the same size
    #[arg(long, default_value_t = 42)]
    seed: u64,
    /// Number of services, 12 to 10000
    #[arg(long, default_value_t = 2000)]
    services: u64,
    /// Number of operations per service
    #[arg(long, default_value_t = 40)]
    operations: u64,
    /// Number of distinct edges in the service map (default: 10 per service)
    #[arg(long)]
    edges: Option<u64>,
    /// Distinct span names with IDs that each of three services sends per round; 0 for none
    #[arg(long, default_value_t = 2000)]
    id_names: u64,
    /// The amount of traffic: each round has every operation and edge, within one minute
    #[arg(long, default_value_t = 10)]
    rounds: u64,
    /// Number of minutes over which the rounds are spread
    #[arg(long, default_value_t = 120)]
    minutes: u64,
    /// Unix time of the first minute, in seconds (default: a full hour, so that the last minute is
    /// at least an hour ago)
    #[arg(long)]
    start: Option<u64>,
}

impl FleetSpecArgs {
    fn to_spec(&self, deps: &Deps) -> Result<FleetSpec, LoadtestError> {
        let FleetSpecArgs { seed, services, operations, id_names, rounds, minutes, .. } = *self;
        let edges = self.edges.unwrap_or(services.saturating_mul(EDGES_PER_SERVICE));
        let now = deps.clock.now_unix().as_seconds();
        let start = self.start.unwrap_or_else(|| FleetSpec::default_start(now, minutes));
        let spec =
            FleetSpec { seed, services, operations, edges, id_names, rounds, minutes, start };
        spec.validate()?;
        Ok(spec)
    }
}

#[derive(Debug, Args)]
struct FleetTargetArgs {
    /// The file in which `send` describes the fleet for `verify` and `cost`
    #[arg(long)]
    ledger: PathBuf,
    /// Address of the query API
    #[arg(long, default_value = "http://127.0.0.1:3200")]
    query_url: String,
    /// Header for every request, as Name=value; repeat for several
    #[arg(long = "header", value_parser = header)]
    headers: Vec<(String, String)>,
    /// How long to wait for a response
    #[arg(long, default_value = "2m", value_parser = duration)]
    timeout: Duration,
}

impl FleetTargetArgs {
    fn request_options(&self) -> RequestOptions {
        RequestOptions { headers: self.headers.clone(), ..RequestOptions::new(self.timeout) }
    }

    fn connect(&self, deps: &Deps) -> Result<TempoClient, LoadtestError> {
        TempoClient::new(&self.query_url, self.request_options(), deps.clock.clone())
    }
}

/// Returns true if every response was right.
pub(crate) async fn run(args: &FleetArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let (progress, json) = (ProgressLine::new(args.quiet), args.json.as_deref());
    let on_progress = |step: &str| progress.show(step);
    let (text, is_clean, written) = match &args.command {
        FleetCommand::Run { spec, server, stages, queries } => {
            let (spec, setup) = (spec.to_spec(deps)?, server.setup()?);
            let stages = selected_or_all(stages, &StorageStage::ALL);
            let queries = selected_or_all(queries, &FleetQuery::ALL);
            let report =
                fleet::run_stages(&spec, &setup, stages, queries, deps, on_progress).await?;
            (report.to_string(), report.is_clean(), write_json(json, &report))
        }
        FleetCommand::Send { spec, target, otlp_url, flush } => {
            let (spec, client) = (spec.to_spec(deps)?, target.connect(deps)?);
            let (options, clock) = (target.request_options(), deps.clock.clone());
            let otlp =
                OtlpExporter::new(otlp_url, Protocol::Grpc, Compression::None, 1, options, clock)?;
            write_json(Some(&target.ledger), &spec)?;
            let spans = fleet::send(&spec, &otlp, &client, *flush, deps, on_progress).await?;
            let report = serde_json::json!({ "spec": spec, "spans": spans });
            (format!("{spans} spans were acknowledged\n"), true, write_json(json, &report))
        }
        FleetCommand::Verify { target } => {
            let (spec, client) = (FleetSpec::load(&target.ledger)?, target.connect(deps)?);
            let totals = deps.tasks.compute(move || FleetTotals::compute(&spec)).await?;
            let report = fleet::verify(&totals, &client, on_progress).await?;
            (report.to_string(), report.is_clean(), write_json(json, &report))
        }
        FleetCommand::Cost { target, queries, repeat } => {
            let (spec, client) = (FleetSpec::load(&target.ledger)?, target.connect(deps)?);
            let mut costs = Vec::new();
            for query in selected_or_all(queries, &FleetQuery::ALL) {
                costs.push(fleet::measure_cost(&spec, *query, *repeat, &client).await?);
            }
            (costs.iter().map(ToString::to_string).collect(), true, write_json(json, &costs))
        }
    };
    progress.end();
    print(&text)?;
    written.map(|()| is_clean)
}

fn selected_or_all<'a, T>(selected: &'a [T], all: &'a [T]) -> &'a [T] {
    if selected.is_empty() { all } else { selected }
}
