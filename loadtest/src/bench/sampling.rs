//! What sampling rules keep, and what they cost: the benchmark's workload, compacted without rules
//! and with the example rules from the manual, with ages of seconds instead of hours and days.
//!
//! Traces are sent with compaction off. The server is then restarted, merges its blocks, and
//! samples them twice as they age. So all CPU time after the restart is spent on compaction.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_api::metrics::{MetricsRangeResponse, RangeSeries};
use clew_model::TraceId;
use clew_runtime::Deps;
use clew_workload::{DataSet, TraceWave};
use serde::Serialize;

use super::{BenchOptions, BenchRun, build_data_set};
use crate::error::LoadtestError;
use crate::fleet::status::{read_json, stored_totals};
use crate::local_server::LocalServer;
use crate::measure::{RunStats, metric_total};
use crate::send::SendRate;
use crate::target::SecondsRange;

/// The most bytes per sent span that may remain after the last sampling step.
const BYTES_MAX: f64 = 8.0;
/// The highest acceptable CPU time, relative to that without rules.
const CPU_MAX: f64 = 1.1;
/// The share of the kinds of requests whose count must be within three standard errors.
const ACCURATE_KINDS_MIN: f64 = 0.99;

/// The time over which traces are spread.
const SPREAD_NANOS: u64 = 10_000_000_000;
/// Traces that take longer are slow.
const SLOW_NANOS: u64 = 2_000_000_000;
/// The time from the restart to the first sampling step, and between steps.
const STEP: Duration = Duration::from_secs(45);
/// The last step keeps one in this many of the traces that no other rule keeps.
const ONE_IN: f64 = 100.0;

/// Settings that prevent compaction.
const NO_COMPACTION: [&str; 3] =
    ["ingester.trace_horizon=2s", "compactor.fan_in=256", "compactor.poll_interval=1h"];
/// Settings that compact everything at once.
const EAGER_COMPACTION: [&str; 5] = [
    "compactor.fan_in=4",
    "compactor.poll_interval=200ms",
    "compactor.cpu_share=1",
    "compactor.window=20s",
    "compactor.settle=0s",
];

/// The CPU time of compaction, and the size of its output.
#[derive(Debug, Clone, Default, Serialize)]
pub struct SamplingCost {
    pub cpu_seconds_per_million: f64,
    /// Bytes of live blocks, divided by the number of spans sent.
    pub bytes_per_span: f64,
}

/// What rules keep, and what they cost.
#[derive(Debug, Clone, Serialize)]
pub struct SamplingReport {
    /// Identifies the report in comparisons.
    pub label: String,
    pub traces: u64,
    pub spans: u64,
    pub without: SamplingCost,
    pub with: SamplingCost,
    /// Traces with errors and slow ones, and how many of them are missing.
    pub special: u64,
    pub lost: u64,
    /// The spans of these traces.
    pub special_spans: u64,
    /// Kinds of requests, and how many of them have a count within three standard errors.
    pub kinds: u64,
    pub fair: u64,
    /// The number of spans according to the rollups.
    pub counted: u64,
}

impl SamplingReport {
    /// Whether all traces that must be kept are there, and the counts are right.
    pub fn is_clean(&self) -> bool {
        self.lost == 0 && self.counted == self.spans && self.accurate_share() >= ACCURATE_KINDS_MIN
    }

    fn accurate_share(&self) -> f64 {
        self.fair as f64 / (self.kinds as f64).max(1.0)
    }

    fn cpu_ratio(&self) -> f64 {
        self.with.cpu_seconds_per_million / self.without.cpu_seconds_per_million.max(1e-9)
    }
}

impl std::fmt::Display for SamplingReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let verdict = |holds| if holds { "holds" } else { "misses" };
        let SamplingReport { without, with, .. } = self;
        writeln!(
            f,
            "{} spans in {} traces, compacted without and with rules:",
            self.spans, self.traces
        )?;
        writeln!(
            f,
            "bytes per span: {:.1} and {:.1}, required {BYTES_MAX}: {}",
            without.bytes_per_span,
            with.bytes_per_span,
            verdict(with.bytes_per_span < BYTES_MAX),
        )?;
        writeln!(
            f,
            "CPU seconds per million spans: {:.2} and {:.2}, ratio {:.2}, required {CPU_MAX}: {}",
            without.cpu_seconds_per_million,
            with.cpu_seconds_per_million,
            self.cpu_ratio(),
            verdict(self.cpu_ratio() <= CPU_MAX),
        )?;
        writeln!(
            f,
            "missing of the {} traces with errors or more than 2 s ({} spans): {}: {}",
            self.special,
            self.special_spans,
            self.lost,
            verdict(self.lost == 0),
        )?;
        writeln!(
            f,
            "kinds of requests with a count within 3 standard errors: {} of {}: {}",
            self.fair,
            self.kinds,
            verdict(self.accurate_share() >= ACCURATE_KINDS_MIN),
        )?;
        writeln!(f, "spans in rollups: {}: {}", self.counted, verdict(self.counted == self.spans))
    }
}

/// Runs the workload without rules and with them.
///
/// # Errors
/// [`LoadtestError::Server`] if a server does not start or flush, or any error from sending or
/// querying.
pub async fn run_sampling(
    options: &BenchOptions,
    deps: &Deps,
    mut progress: impl FnMut(&str),
) -> Result<SamplingReport, LoadtestError> {
    let now = deps.clock.now_unix().0;
    let data_set = DataSet {
        base_unix_nanos: now.saturating_sub(SPREAD_NANOS),
        interval_nanos: (SPREAD_NANOS / options.traces.max(1)).max(1),
        ..build_data_set(options)
    };
    data_set.validate()?;
    let bench = BenchRun { options, deps, data_set };
    let (mut server, without) = bench.compacted_server(false, &mut progress).await?;
    server.kill().await;
    let (mut server, with) = bench.compacted_server(true, &mut progress).await?;
    progress("checking what is left");
    let sent = DataSetStats::from_data_set(&bench.data_set);
    let mut lost = 0;
    let tempo = bench.tempo(&server)?;
    for id in &sent.special {
        lost += u64::from(tempo.trace(0, *id).await?.body.len() < 50);
    }
    let minute = |nanos: u64| nanos / 60_000_000_000 * 60;
    let range = SecondsRange { start: minute(now) - 120, end: minute(now) + 180 };
    let counted =
        bench.count(&server, "{} | count_over_time() with(exemplars=false)", range).await?;
    let roots = "{ nestedSetParent < 0 } | count_over_time() by (resource.service.name, name)";
    let estimates = bench.count(&server, roots, range).await?;
    server.kill().await;
    let is_accurate = |(kind, (all, sampled)): (&String, &(u64, u64))| {
        let estimate = estimates.get(kind).copied().unwrap_or(0.0);
        let error = (*sampled as f64 * (ONE_IN - 1.0)).sqrt();
        (estimate - *all as f64).abs() <= 3.0 * error
    };
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a count")]
    let counted = counted.values().sum::<f64>() as u64;
    Ok(SamplingReport {
        label: options.label.clone(),
        traces: options.traces,
        spans: sent.spans,
        without,
        with,
        special: sent.special.len() as u64,
        lost,
        special_spans: sent.special_spans,
        kinds: sent.kinds.len() as u64,
        fair: sent.kinds.iter().filter(|kind| is_accurate(*kind)).count() as u64,
        counted,
    })
}

/// Counts computed from the generated traces.
#[derive(Default)]
struct DataSetStats {
    spans: u64,
    /// Failed and slow traces, which the rules always keep.
    special: Vec<TraceId>,
    special_spans: u64,
    /// By root service and name: the number of all traces, and of those subject to sampling.
    kinds: BTreeMap<String, (u64, u64)>,
}

impl DataSetStats {
    fn from_data_set(data_set: &DataSet) -> DataSetStats {
        let (topology, mut sent) = (data_set.topology(), DataSetStats::default());
        for wave in 0..data_set.waves() {
            for trace in TraceWave::new(&topology, data_set, wave).traces {
                sent.spans += trace.spans.len() as u64;
                let has_errors = trace.spans.iter().any(|span| span.status == 2);
                let is_special = has_errors || trace.end() - trace.start() > SLOW_NANOS;
                if is_special {
                    sent.special.push(trace.id);
                    sent.special_spans += trace.spans.len() as u64;
                }
                for root in trace.spans.iter().filter(|span| span.parent.is_none()) {
                    let service =
                        &topology.services[topology.resources[root.resource].service].name;
                    let kind = sent.kinds.entry(format!("{service} {}", root.name)).or_default();
                    kind.0 += 1;
                    kind.1 += u64::from(!is_special);
                }
            }
        }
        sent
    }
}

impl BenchRun<'_> {
    /// Starts a server, sends the data, and compacts it, with sampling if `has_rules`.
    async fn compacted_server(
        &self,
        has_rules: bool,
        progress: &mut impl FnMut(&str),
    ) -> Result<(LocalServer, SamplingCost), LoadtestError> {
        let what = if has_rules { "with rules" } else { "without rules" };
        progress(&format!("sending, to be compacted {what}"));
        let began = self.deps.clock.monotonic();
        let mut server = self.start(&NO_COMPACTION).await?;
        let stats = Arc::new(RunStats::default());
        let outcome = self.send(&server, SendRate::Unlimited, 0.0, &stats).await?;
        if !outcome.ledger.unknown.is_empty() {
            return Err(LoadtestError::Server("some requests were refused".to_owned()));
        }
        server.flush().await?;
        progress(&format!("compacting {what}"));
        let first = self.deps.clock.monotonic().saturating_sub(began) + STEP;
        let [first, last] = [first, first + STEP].map(|age| format!("{}s", age.as_secs()));
        let rules = serde_json::json!([
            "keep all when { status = error }",
            "keep all when { trace:duration > 2s }",
            format!("keep 1% after {last}"),
            format!("keep 10% after {first}"),
        ]);
        let rules = format!("compactor.sampling.rules={rules}");
        let mut settings = EAGER_COMPACTION.to_vec();
        if has_rules {
            settings.push(&rules);
        }
        server.restart_with(&settings).await?;
        let before = server.process().usage()?.cpu;
        // Both servers run for the same time, so their idle CPU time is equal.
        self.deps.clock.sleep(3 * STEP).await;
        while metric_total(&server.metrics().await?, "clew_compactor_jobs_running") > 0.0 {
            self.deps.clock.sleep(Duration::from_secs(1)).await;
        }
        let used = server.process().usage()?.cpu.saturating_sub(before);
        let idle = self.idle_cores(&server).await? * (3 * STEP).as_secs_f64();
        let spans = (stats.totals().spans_acked as f64).max(1.0);
        let cost = SamplingCost {
            cpu_seconds_per_million: (used.as_secs_f64() - idle).max(0.0) * 1e6 / spans,
            bytes_per_span: self.live_bytes(&server).await? / spans,
        };
        Ok((server, cost))
    }

    /// The bytes of all live blocks.
    pub(super) async fn live_bytes(&self, server: &LocalServer) -> Result<f64, LoadtestError> {
        Ok(stored_totals(&self.tempo(server)?).await?.bytes as f64)
    }

    /// Runs a TraceQL metrics query, and sums the samples of each series.
    async fn count(
        &self,
        server: &LocalServer,
        query: &str,
        range: SecondsRange,
    ) -> Result<BTreeMap<String, f64>, LoadtestError> {
        let response = self.tempo(server)?.metrics(0, query, range, 60).await?;
        let response: MetricsRangeResponse = read_json(response)?;
        let sum_series = |series: &RangeSeries| {
            let labels =
                series.labels.iter().filter_map(|label| label.value.string_value.as_deref());
            (
                Vec::from_iter(labels).join(" "),
                series.samples.iter().map(|sample| sample.value.0).sum(),
            )
        };
        Ok(response.series.iter().map(sum_series).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_shown_with_what_is_required() {
        let cost = |cpu_seconds_per_million, bytes_per_span| SamplingCost {
            cpu_seconds_per_million,
            bytes_per_span,
        };
        let report = SamplingReport {
            special_spans: 0,
            label: String::new(),
            traces: 50,
            spans: 1_000,
            without: cost(4.0, 58.0),
            with: cost(4.2, 9.0),
            special: 10,
            lost: 0,
            kinds: 100,
            fair: 99,
            counted: 1_000,
        };
        let text = report.to_string();
        assert!(text.contains("58.0 and 9.0, required 8: misses"), "{text}");
        assert!(text.contains("ratio 1.05, required 1.1: holds"), "{text}");
        assert!(text.contains("99 of 100: holds") && report.is_clean(), "{text}");
        assert!(!SamplingReport { lost: 1, ..report }.is_clean());
    }
}
