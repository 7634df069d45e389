//! The cost of a diagnosis: the workload of the benchmark for ten normal minutes, and then for ten
//! in which a service is slow.

use std::sync::Arc;

use clew_api::diagnose::DiagnoseResponse;
use clew_model::time::SECOND_NANOS;
use clew_runtime::Deps;
use clew_workload::DataSet;
use serde::Serialize;

use super::{BenchOptions, BenchRun, build_data_set};
use crate::error::LoadtestError;
use crate::local_server::LocalServer;
use crate::measure::RunStats;
use crate::send::SendRate;
use crate::target::SecondsRange;

/// The length of the fault, and of the time before it.
const WINDOW_SECONDS: u64 = 600;
const CULPRIT: &str = "checkout";
/// The highest acceptable CPU milliseconds for a million spans in the window.
const CPU_MAX: f64 = 300.0;

#[derive(Debug, Clone, Serialize)]
pub struct DiagnoseReport {
    /// Identifies the report in comparisons.
    pub label: String,
    /// Half of them are in the window.
    pub spans: u64,
    /// With the newest spans in memory.
    pub recent: DiagnoseCost,
    /// With all spans in blocks.
    pub flushed: DiagnoseCost,
}

#[derive(Debug, Clone, Default, Serialize)]
pub struct DiagnoseCost {
    /// CPU milliseconds of each request. The first one fills the caches.
    pub cpu_ms: Vec<f64>,
    /// Number of responses that did not name the culprit first.
    pub wrong: u64,
}

impl DiagnoseReport {
    /// Whether every response was right.
    pub fn is_clean(&self) -> bool {
        self.recent.wrong + self.flushed.wrong == 0
    }
}

impl std::fmt::Display for DiagnoseReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        writeln!(f, "{} spans, half of them during the fault; CPU ms per diagnosis:", self.spans)?;
        for (name, cost) in [("before a flush", &self.recent), ("in blocks", &self.flushed)] {
            let Some((first, later)) = cost.cpu_ms.split_first() else { continue };
            let mean = later.iter().sum::<f64>() / later.len().max(1) as f64;
            let [cold, warm] =
                [*first, mean].map(|ms| if ms <= CPU_MAX { "holds" } else { "misses" });
            write!(f, "{name}: {first:.0} at first ({cold}), then {mean:.0} ({warm}); ")?;
            writeln!(f, "required: {CPU_MAX}; wrong responses: {}", cost.wrong)?;
        }
        Ok(())
    }
}

/// Sends the workload with a fault, and diagnoses it before and after a flush.
///
/// # Errors
/// [`LoadtestError::Server`] if the server does not start or flush, or any error from sending or
/// querying.
pub async fn run_diagnose(
    options: &BenchOptions,
    deps: &Deps,
    mut progress: impl FnMut(&str),
) -> Result<DiagnoseReport, LoadtestError> {
    let fault = format!("slow-service,service={CULPRIT},from={WINDOW_SECONDS}s");
    let usual = build_data_set(options);
    let data_set = DataSet {
        base_unix_nanos: usual.base_unix_nanos.next_multiple_of(60 * SECOND_NANOS),
        interval_nanos: (WINDOW_SECONDS * SECOND_NANOS / options.traces.max(1)).max(1),
        traces: options.traces.saturating_mul(2),
        faults: vec![fault.parse().map_err(LoadtestError::Usage)?],
        ..usual
    };
    data_set.validate()?;
    let bench = BenchRun { options, deps, data_set };
    progress("sending");
    let (mut server, stats) = (bench.start(&[]).await?, Arc::new(RunStats::default()));
    bench.send(&server, SendRate::Unlimited, 0.0, &stats).await?;
    progress("diagnosing");
    let recent = bench.measure_diagnoses(&server).await?;
    server.flush().await?;
    let flushed = bench.measure_diagnoses(&server).await?;
    server.kill().await;
    let (label, spans) = (options.label.clone(), stats.totals().spans_acked);
    Ok(DiagnoseReport { label, spans, recent, flushed })
}

impl BenchRun<'_> {
    async fn measure_diagnoses(&self, server: &LocalServer) -> Result<DiagnoseCost, LoadtestError> {
        self.wait_until_idle(server).await?;
        let start = self.data_set.base_unix_nanos / SECOND_NANOS + WINDOW_SECONDS;
        let window = SecondsRange { start, end: start + WINDOW_SECONDS };
        let (tempo, mut cost) = (self.tempo(server)?, DiagnoseCost::default());
        for _ in 0..=self.options.repeats.queries.max(1) {
            let before = server.process().usage()?.cpu;
            let response = tempo.diagnose(0, window).await?;
            let used = server.process().usage()?.cpu.saturating_sub(before);
            cost.cpu_ms.push(used.as_secs_f64() * 1e3);
            let diagnosis = serde_json::from_slice::<DiagnoseResponse>(&response.body).ok();
            let first = diagnosis.as_ref().and_then(|diagnosis| diagnosis.causes.first());
            cost.wrong += u64::from(first.is_none_or(|cause| cause.service != CULPRIT));
        }
        Ok(cost)
    }
}
