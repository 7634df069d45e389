//! Logs, the process's own traces, and the metrics of the process itself.
//!
//! Clew exports traces of its own requests only if an endpoint is set, only for a share of the
//! requests, and never for the export of traces. The ingest path is not traced, so a process that
//! sends to itself does not trace its own traces.

use std::time::Duration;

use clew_runtime::{Clock, MetricsRegistry, TRACE_TARGET};
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::WithExportConfig;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use procfs_core::FromRead as _;
use procfs_core::process::Stat;
use rustix::param::{clock_ticks_per_second, page_size};
use serde::{Deserialize, Serialize};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};

/// How logs are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Human-readable lines.
    Text,
    /// One JSON object a line.
    Json,
}

/// Settings of logs and own traces.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TelemetryConfig {
    /// `text` or `json`.
    #[serde(deserialize_with = "clew_config::deserialize_keyword")]
    pub log_format: LogFormat,
    /// The least severe messages to log: `error`, `warn`, `info`, `debug` or `trace`; or a filter
    /// by module, such as `info,clew_ingester=debug`.
    pub log_level: String,
    /// Where Clew sends traces of its own requests by OTLP over gRPC, as `http://host:4317`. Empty:
    /// none are sent.
    pub otlp_endpoint: String,
    /// The share of requests to trace, from 0 to 1.
    pub trace_ratio: f64,
}

impl Default for TelemetryConfig {
    fn default() -> Self {
        TelemetryConfig {
            log_format: LogFormat::Text,
            log_level: "info".to_owned(),
            otlp_endpoint: String::new(),
            trace_ratio: 0.1,
        }
    }
}

impl TelemetryConfig {
    /// The first invalid setting, with its key.
    pub fn validation_error(&self) -> Option<String> {
        let error = match log_filter(&self.log_level) {
            Ok(_) if (0.0..=1.0).contains(&self.trace_ratio) => return None,
            Ok(_) => TelemetryError::Ratio(self.trace_ratio),
            Err(error) => error.into(),
        };
        Some(error.to_string())
    }

    /// A warning about a valid but suspicious setting.
    pub fn warning(&self) -> Option<String> {
        let level = self.log_level.trim();
        is_unknown_level(level).then(|| {
            format!(
                "config key telemetry.log_level: unknown level {level:?}, using info: set error, \
                 warn, info, debug or trace"
            )
        })
    }
}

/// Why telemetry could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum TelemetryError {
    /// `log_level` is not a valid filter.
    #[error("telemetry.log_level: {0}")]
    Level(#[from] tracing_subscriber::filter::ParseError),
    /// `trace_ratio` is not between 0 and 1.
    #[error("telemetry.trace_ratio: invalid value {0}: use 0 to 1")]
    Ratio(f64),
    /// The exporter could not be built.
    #[error("telemetry.otlp_endpoint: {0}")]
    Exporter(#[from] opentelemetry_otlp::ExporterBuildError),
    /// Another subscriber was installed before.
    #[error("logging is already set up: {0}")]
    Installed(#[from] tracing_subscriber::util::TryInitError),
}

/// Must be shut down on exit, to flush the process's own traces.
#[derive(Debug, Default)]
pub struct Telemetry {
    traces: Option<SdkTracerProvider>,
}

impl Telemetry {
    /// Sends what is still buffered; errors only matter to own traces and are logged.
    pub fn shutdown(&self) {
        if let Some(provider) = &self.traces
            && let Err(error) = provider.shutdown_with_timeout(Duration::from_secs(2))
        {
            tracing::warn!(%error, "could not send the last traces of this process");
        }
    }
}

/// Installs the process's logger and, if configured, its tracer.
///
/// # Errors
/// [`TelemetryError`] naming the setting.
pub fn init(config: &TelemetryConfig, service: &'static str) -> Result<Telemetry, TelemetryError> {
    if !(0.0..=1.0).contains(&config.trace_ratio) {
        return Err(TelemetryError::Ratio(config.trace_ratio));
    }
    let filter = log_filter(&config.log_level)?;
    // Colours are for people: a file or a collector gets plain text.
    let is_terminal = std::io::IsTerminal::is_terminal(&std::io::stderr());
    let logs = match config.log_format {
        LogFormat::Text => tracing_subscriber::fmt::layer()
            .with_ansi(is_terminal)
            .with_writer(std::io::stderr)
            .with_filter(filter)
            .boxed(),
        LogFormat::Json => tracing_subscriber::fmt::layer()
            .json()
            .flatten_event(true)
            .with_writer(std::io::stderr)
            .with_filter(filter)
            .boxed(),
    };
    let registry = tracing_subscriber::registry().with(logs);
    if config.otlp_endpoint.is_empty() {
        registry.try_init()?;
        return Ok(Telemetry::default());
    }
    let provider = tracer_provider(config, service)?;
    let own_requests = tracing_subscriber::filter::filter_fn(|meta| meta.target() == TRACE_TARGET);
    let traces = tracing_opentelemetry::layer().with_tracer(provider.tracer(service));
    registry.with(traces.with_filter(own_requests)).try_init()?;
    Ok(Telemetry { traces: Some(provider) })
}

/// Maps the level names of other programs to those of `tracing`.
fn parse_level(word: &str) -> Option<&'static str> {
    Some(match word.trim().to_ascii_lowercase().as_str() {
        "trace" => "trace",
        "debug" | "verbose" => "debug",
        "info" | "information" | "notice" => "info",
        "warn" | "warning" => "warn",
        "error" | "err" | "critical" | "fatal" => "error",
        "off" | "none" => "off",
        _ => return None,
    })
}

/// Whether this is one word that is neither a level nor looks like a part of the program. As a
/// filter it would silence everything.
fn is_unknown_level(text: &str) -> bool {
    let is_filter = text.contains(['=', ',', ':', '_', '[']) || text.starts_with("clew");
    // Levels may also be numbers.
    let is_level = text.is_empty() || text.parse::<u8>().is_ok() || parse_level(text).is_some();
    !is_filter && !is_level
}

/// The filter with its levels spelled as `EnvFilter` knows them.
fn normalize_levels(filter: &str) -> String {
    if is_unknown_level(filter.trim()) {
        return "info".to_owned();
    }
    // Commas between braces do not separate.
    if filter.contains('{') {
        return filter.to_owned();
    }
    let directive = |text: &str| match text.rsplit_once('=') {
        Some((target, level)) => {
            format!("{}={}", target.trim(), parse_level(level).unwrap_or(level))
        }
        None => parse_level(text).unwrap_or(text.trim()).to_owned(),
    };
    filter.split(',').map(directive).collect::<Vec<_>>().join(",")
}

/// The filter of `log_level`. openraft logs every step of an election as INFO, and every node that
/// does not respond as ERROR, many times a second; `clew_raft` logs what matters of this. rmcp logs
/// a client that leaves as ERROR. To see the messages of either, ask for them by name. The audit log,
/// too, only has another level if it is named.
fn log_filter(level: &str) -> Result<EnvFilter, tracing_subscriber::filter::ParseError> {
    let level = normalize_levels(level);
    let defaults = [("openraft", "off"), ("rmcp", "off"), ("clew::audit", "info")];
    let unnamed = defaults.into_iter().filter(|(name, _)| !level.contains(name));
    let add = |filter, (name, level)| format!("{filter},{name}={level}");
    EnvFilter::try_new(unnamed.fold(level.clone(), add))
}

fn tracer_provider(
    config: &TelemetryConfig,
    service: &'static str,
) -> Result<SdkTracerProvider, TelemetryError> {
    let exporter = opentelemetry_otlp::SpanExporter::builder()
        .with_tonic()
        .with_endpoint(config.otlp_endpoint.clone())
        .with_timeout(Duration::from_secs(5))
        .build()?;
    Ok(SdkTracerProvider::builder()
        .with_batch_exporter(exporter)
        .with_sampler(Sampler::TraceIdRatioBased(config.trace_ratio))
        .with_resource(Resource::builder().with_service_name(service).build())
        .build())
}

/// Registers the metrics of the process itself: memory, CPU, file handles, start time.
///
/// Names follow the Prometheus client conventions (`process_*`).
#[allow(clippy::cast_precision_loss, reason = "metrics are doubles")]
pub fn register_process_metrics(metrics: &MetricsRegistry, clock: &Clock) {
    let start = metrics.float_gauge("process_start_time_seconds", "Start time, Unix seconds.");
    start.set(clock.now_unix().as_seconds() as f64);
    let cpu = metrics.float_counter("process_cpu_seconds_total", "User and system CPU time.");
    let resident = metrics.float_gauge("process_resident_memory_bytes", "Resident memory.");
    let virtual_memory = metrics.float_gauge("process_virtual_memory_bytes", "Virtual memory.");
    let open_fds = metrics.float_gauge("process_open_fds", "Open file descriptors.");
    let max_fds =
        metrics.float_gauge("process_max_fds", "Maximum number of open file descriptors.");
    let threads = metrics.float_gauge("process_threads", "Threads.");
    let allocated = metrics.float_gauge("clew_allocated_bytes", "Memory allocated by the process.");
    metrics.on_scrape(move || {
        if let Ok(stat) = Stat::from_file("/proc/self/stat") {
            let seconds = (stat.utime + stat.stime) as f64 / clock_ticks_per_second() as f64;
            cpu.inc_by((seconds - cpu.get()).max(0.0));
            threads.set(stat.num_threads as f64);
            virtual_memory.set(stat.vsize as f64);
            resident.set(stat.rss as f64 * page_size() as f64);
        }
        if let Ok(fds) = std::fs::read_dir("/proc/self/fd") {
            open_fds.set(fds.count() as f64);
        }
        if let Some(limit) = rustix::process::getrlimit(rustix::process::Resource::Nofile).current {
            max_fds.set(limit as f64);
        }
        // The allocator caches its statistics until the epoch is advanced.
        if tikv_jemalloc_ctl::epoch::advance().is_ok()
            && let Ok(bytes) = tikv_jemalloc_ctl::stats::allocated::read()
        {
            allocated.set(bytes as f64);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_metrics_are_read_when_scraped() {
        let metrics = MetricsRegistry::new();
        register_process_metrics(&metrics, &Clock::system());
        let text = metrics.render().unwrap();
        let resident = text
            .lines()
            .find_map(|line| line.strip_prefix("process_resident_memory_bytes "))
            .and_then(|value| value.parse::<f64>().ok());
        assert!(resident.is_some_and(|bytes| bytes > 1e6), "{text}");
    }

    #[test]
    fn a_filter_is_checked_and_quiets_openraft() {
        assert!(log_filter("info,clew=").is_err() || log_filter("=x=y").is_err());
        assert!(log_filter("info").unwrap().to_string().contains("openraft=off"));
        assert!(log_filter("openraft=debug").unwrap().to_string().contains("openraft=debug"));
    }

    #[test]
    fn levels_of_other_programs_are_understood() {
        for (given, meant) in [
            ("warning", "warn"),
            ("WARN", "warn"),
            ("fatal", "error"),
            ("inof", "info"),
            ("info.", "info"),
            ("3", "3"),
            ("info, clew_ingester=Warning", "info,clew_ingester=warn"),
            ("clew_ingester", "clew_ingester"),
            ("clew", "clew"),
            ("[span{a=\"x,y\"}]=info", "[span{a=\"x,y\"}]=info"),
        ] {
            assert_eq!(normalize_levels(given), meant);
        }
        let warning = |level: &str| {
            TelemetryConfig { log_level: level.to_owned(), ..TelemetryConfig::default() }.warning()
        };
        assert!(warning("inof").unwrap().contains("\"inof\", using info"));
        assert_eq!(warning("warning,clew_raft=debug"), None);
    }

    #[test]
    fn a_bad_ratio_is_refused() {
        let config = TelemetryConfig { trace_ratio: 1.5, ..TelemetryConfig::default() };
        assert!(matches!(init(&config, "test"), Err(TelemetryError::Ratio(_))));
    }
}
