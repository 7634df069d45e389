//! The costs of a server and of the baseline, their ratios, and the table that shows them.

use serde::Serialize;

use crate::bench::table::format_number;
use crate::check::Mismatches;
use crate::report::put_findings;

/// The costs of a server, compared with those of the baseline.
#[derive(Debug, Clone, Serialize)]
pub struct BaselineReport {
    /// Identifies the report in comparisons.
    pub label: String,
    pub ratios: Vec<CostRatio>,
    /// What the ratios of ingest are calculated from.
    pub runs: Vec<IngestCost>,
    #[serde(skip)]
    pub findings: Mismatches,
}

/// One cost of both programs. Lower is better.
#[derive(Debug, Clone, Serialize)]
pub struct CostRatio {
    /// Includes the unit.
    pub name: String,
    pub baseline: f64,
    pub measured: f64,
    /// The highest acceptable ratio.
    pub must: f64,
    pub aim: f64,
}

/// What a cluster used from the first request until all spans were in blocks.
#[derive(Debug, Clone, Serialize)]
pub struct IngestCost {
    pub name: String,
    /// Acknowledged spans.
    pub spans: u64,
    /// Summed over all nodes.
    pub cpu_seconds_per_million: f64,
    /// Summed over all nodes, including writes to the local bucket.
    pub written_bytes_per_span: f64,
    /// Bytes of log entries, without their replicas.
    pub log_bytes_per_span: f64,
    pub log_entries: f64,
    pub syncs: f64,
    /// The peak memory of the largest process.
    pub peak_megabytes: f64,
}

/// One value for the baseline and one for the server under test.
pub(super) struct BaselinePair<T> {
    pub(super) baseline: T,
    pub(super) measured: T,
}

/// Everything that the benchmark measures.
pub(super) struct BaselineCosts {
    pub(super) one_shard: BaselinePair<IngestCost>,
    pub(super) many_shards: BaselinePair<IngestCost>,
    pub(super) three_nodes: BaselinePair<IngestCost>,
    pub(super) search_millis: BaselinePair<f64>,
    pub(super) search_traces: usize,
    pub(super) compacted_bytes_per_span: BaselinePair<f64>,
}

impl BaselinePair<IngestCost> {
    fn select(&self, cost: impl Fn(&IngestCost) -> f64) -> BaselinePair<f64> {
        BaselinePair { baseline: cost(&self.baseline), measured: cost(&self.measured) }
    }
}

impl CostRatio {
    /// `None` if the baseline's cost could not be measured, such as writes to a disk in memory.
    pub fn ratio(&self) -> Option<f64> {
        (self.baseline > 0.0).then(|| self.measured / self.baseline)
    }

    fn verdict(&self) -> &'static str {
        match self.ratio() {
            None => "not measured",
            Some(ratio) if ratio <= self.aim => "meets the aim",
            Some(ratio) if ratio <= self.must => "holds",
            Some(_) => "misses",
        }
    }
}

impl BaselineReport {
    pub(super) fn new(label: String, costs: BaselineCosts, findings: Mismatches) -> BaselineReport {
        let row = |name: &str, BaselinePair { baseline, measured }, must, aim| CostRatio {
            name: name.to_owned(),
            baseline,
            measured,
            must,
            aim,
        };
        let BaselineCosts { one_shard, many_shards, three_nodes, .. } = costs;
        let cpu = |pair: &BaselinePair<_>| pair.select(|cost| cost.cpu_seconds_per_million);
        let memory = one_shard.select(|cost| cost.peak_megabytes);
        let written = many_shards.select(|cost| cost.written_bytes_per_span);
        let search = format!("CPU ms of a search that returns {} traces", costs.search_traces);
        let ratios = vec![
            row("CPU seconds per million spans until in blocks", cpu(&one_shard), 0.75, 0.5),
            row("bytes per span after compaction", costs.compacted_bytes_per_span, 1.0, 0.8),
            row("peak memory, MB", memory, 0.7, 0.55),
            row(&search, costs.search_millis, 0.5, 0.25),
            row("96 shards: CPU seconds per million spans", cpu(&many_shards), 1.05, 0.7),
            row("96 shards: bytes written to disk per span", written, 1.5, 1.2),
            row("3 nodes, 12 shards: CPU seconds per million spans", cpu(&three_nodes), 1.7, 1.3),
        ];
        let pairs = [one_shard, many_shards, three_nodes];
        let runs = pairs.into_iter().flat_map(|pair| [pair.baseline, pair.measured]).collect();
        BaselineReport { label, ratios, runs, findings }
    }

    /// Whether every response was right.
    pub fn is_clean(&self) -> bool {
        self.findings.total() == 0
    }
}

impl std::fmt::Display for BaselineReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let titles = ["CPU s/M", "disk B/span", "log B/span", "log entries", "syncs", "peak MB"];
        writeln!(f, "{:<32}{}", "", titles.map(|title| format!("{title:>13}")).concat())?;
        for run in &self.runs {
            let cells = [
                format_number(run.cpu_seconds_per_million),
                format_number(run.written_bytes_per_span),
                format_number(run.log_bytes_per_span),
                format!("{:.0}", run.log_entries),
                format!("{:.0}", run.syncs),
                format!("{:.0}", run.peak_megabytes),
            ];
            writeln!(f, "{:<32}{}", run.name, cells.map(|cell| format!("{cell:>13}")).concat())?;
        }
        let titles = ["baseline", "measured", "ratio", "must", "aim"];
        writeln!(f, "\n{:<52}{}", "", titles.map(|title| format!("{title:>10}")).concat())?;
        for cost in &self.ratios {
            let values = [
                Some(cost.baseline),
                Some(cost.measured),
                cost.ratio(),
                Some(cost.must),
                Some(cost.aim),
            ];
            let cells = values.map(|value| value.map_or_else(|| "-".to_owned(), format_number));
            let cells = cells.map(|cell| format!("{cell:>10}")).concat();
            writeln!(f, "{:<52}{cells}  {}", cost.name, cost.verdict())?;
        }
        let mut text = String::new();
        put_findings(&mut text, &self.findings);
        f.write_str(&text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ingest(cpu_seconds_per_million: f64, written_bytes_per_span: f64) -> IngestCost {
        IngestCost {
            name: String::new(),
            spans: 1,
            cpu_seconds_per_million,
            written_bytes_per_span,
            log_bytes_per_span: 0.0,
            log_entries: 0.0,
            syncs: 0.0,
            peak_megabytes: 100.0,
        }
    }

    fn pair<T>(baseline: T, measured: T) -> BaselinePair<T> {
        BaselinePair { baseline, measured }
    }

    #[test]
    fn every_cluster_is_compared_with_the_baseline_that_ran_beside_it() {
        let costs = BaselineCosts {
            one_shard: pair(ingest(10.0, 5.0), ingest(5.0, 5.0)),
            many_shards: pair(ingest(20.0, 0.0), ingest(20.0, 9.0)),
            three_nodes: pair(ingest(5.0, 5.0), ingest(9.0, 9.0)),
            search_millis: pair(8.0, 4.0),
            search_traces: 7,
            compacted_bytes_per_span: pair(50.0, 50.0),
        };
        let table = BaselineReport::new(String::new(), costs, Mismatches::default()).to_string();
        for (name, end) in [
            ("CPU seconds", "0.50 0.75 0.50 meets the aim"),
            ("96 shards: CPU", "1.00 1.05 0.70 holds"),
            ("96 shards: bytes", "- 1.50 1.20 not measured"),
            ("3 nodes", "1.80 1.70 1.30 misses"),
        ] {
            let line = table.lines().find(|line| line.starts_with(name)).unwrap();
            assert!(Vec::from_iter(line.split_whitespace()).join(" ").ends_with(end), "{table}");
        }
    }
}
