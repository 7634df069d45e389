//! Command-line options and value parsers that several subcommands share.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use clew_loadtest::LoadtestError;
use clew_loadtest::check::SearchOrder;
use clew_loadtest::local_server::ServerSetup;
use clew_loadtest::production::{self, SystemSize};
use clew_loadtest::target::RequestOptions;
use clew_loadtest::verify::VerifyOptions;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum WorkloadProfile {
    /// A small system whose traces arrive within a few requests
    Default,
    /// 1,000 services whose 10,000 pods export every five seconds, with late spans and retries.
    /// Dashboards, searches and 100 SLOs run during ingest, and everything is verified
    Production,
}

/// The simulated system.
#[derive(Debug, Args)]
pub(crate) struct ProfileArgs {
    /// The kind of workload, which also sets the defaults of other options
    #[arg(long, value_enum, default_value_t = WorkloadProfile::Default)]
    profile: WorkloadProfile,
    /// Number of services, 10 to 2000 (default: 20; in the profile production: 1000)
    #[arg(long)]
    services: Option<usize>,
    /// Number of pods in the profile production (default: ten times the services)
    #[arg(long)]
    pods: Option<usize>,
}

impl ProfileArgs {
    pub(crate) fn is_production(&self) -> bool {
        self.profile == WorkloadProfile::Production
    }

    pub(crate) fn services(&self) -> usize {
        self.services.unwrap_or(if self.is_production() {
            production::SERVICES_DEFAULT
        } else {
            20
        })
    }

    pub(crate) fn production(&self) -> Result<Option<SystemSize>, LoadtestError> {
        if self.pods.is_some() && !self.is_production() {
            return Err(LoadtestError::Usage("--pods needs --profile production".to_owned()));
        }
        let services = self.services();
        let pods = self.pods.unwrap_or(services.saturating_mul(production::PODS_PER_SERVICE));
        Ok(self.is_production().then_some(SystemSize { services, pods }))
    }
}

/// The server that a command starts for itself.
#[derive(Debug, Args)]
pub(crate) struct LocalServerArgs {
    /// The program of the server (default: `clew` next to this program)
    #[arg(long)]
    server: Option<PathBuf>,
    /// The core for the server, set with `taskset` (default: all)
    #[arg(long)]
    core: Option<usize>,
    /// A setting of the server, as key=value; repeat for several
    #[arg(long = "set")]
    settings: Vec<String>,
}

impl LocalServerArgs {
    pub(crate) fn setup(&self) -> Result<ServerSetup, LoadtestError> {
        let program = match &self.server {
            Some(program) => program.clone(),
            None => std::env::current_exe()
                .map_err(|error| LoadtestError::Usage(error.to_string()))?
                .with_file_name("clew"),
        };
        Ok(ServerSetup { program, core: self.core, settings: self.settings.clone() })
    }
}

#[derive(Debug, Args)]
pub(crate) struct TargetArgs {
    /// Address of the Tempo API
    #[arg(long, default_value = "http://127.0.0.1:3200")]
    pub(crate) query_url: String,
    /// Header for every request, as Name=value; repeat for several
    #[arg(long = "header", value_parser = header)]
    headers: Vec<(String, String)>,
    /// How long to wait for a response
    #[arg(long, default_value = "30s", value_parser = duration)]
    timeout: Duration,
    /// Process ID of the server on this machine, to measure its CPU time and memory
    #[arg(long)]
    pub(crate) pid: Option<u32>,
}

impl TargetArgs {
    pub(crate) fn request_options(&self, tenant_header: bool) -> RequestOptions {
        RequestOptions { headers: self.headers.clone(), timeout: self.timeout, tenant_header }
    }
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Number of traces to compare span by span, spread evenly; 0 for all
    #[arg(long, default_value_t = 500)]
    sample: usize,
    /// Which traces a search must return
    #[arg(long, value_enum, default_value_t = SearchOrder::Newest)]
    order: SearchOrder,
}

impl CheckArgs {
    pub(crate) fn verify_options(&self) -> VerifyOptions {
        let traces = if self.sample == 0 { usize::MAX } else { self.sample };
        VerifyOptions { traces, order: self.order }
    }
}

#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// Write the report as JSON to this file
    #[arg(long)]
    pub(crate) json: Option<PathBuf>,
    /// Write the report with plots to this file
    #[arg(long)]
    pub(crate) html: Option<PathBuf>,
    /// Show no progress
    #[arg(long)]
    pub(crate) quiet: bool,
}

pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    clew_model::time::parse_duration(text).map_err(|error| error.to_string())
}

pub(crate) fn header(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("invalid header: use Name=value")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

pub(crate) fn positive(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(number) if number > 0.0 && number.is_finite() => Ok(number),
        _ => Err("use a number above zero".to_owned()),
    }
}
