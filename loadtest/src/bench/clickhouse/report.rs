//! The result of the comparison with ClickHouse, and its targets.

use std::fmt;

use clew_workload::DataSet;
use serde::Serialize;

use crate::bench::table::{format_number, put_size_note};

/// The share of ClickHouse's CPU time that a text search may take.
const TEXT_RATIO_MAX: f64 = 0.2;
/// How many times the CPU time of an exact match a text search may take instead.
const EXACT_RATIO_MAX: f64 = 2.0;
/// The share of ClickHouse's CPU time that a scan may take, and the share to aim for.
const SCAN_RATIO_MAX: f64 = 1.0;
const SCAN_RATIO_AIM: f64 = 0.5;

/// Which limits apply to the CPU time of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum CpuTarget {
    /// Words and phrases.
    Text,
    /// All other queries.
    Scan,
}

#[derive(Debug, Clone, Serialize)]
pub struct ClickHouseReport {
    /// Identifies the report in comparisons.
    pub(super) label: String,
    pub(super) clickhouse_version: String,
    pub(super) data_set: DataSet,
    pub(super) spans: u64,
    pub(super) clickhouse_load: LoadCost,
    pub(super) clew_load: LoadCost,
    pub(super) classes: Vec<ClassComparison>,
}

#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(super) struct LoadCost {
    /// ClickHouse inserts prepared columns. Clew receives OTLP and flushes it to blocks.
    pub(super) insert_cpu_seconds: f64,
    /// ClickHouse merges each table into one part. Clew runs its background work until it is idle.
    pub(super) merge_cpu_seconds: f64,
    /// The size of the merged tables, or of all objects in the bucket.
    pub(super) bytes: f64,
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct ClassComparison {
    pub(super) class: String,
    pub(super) target: CpuTarget,
    /// Without the query that warms up.
    pub(super) queries: Vec<QueryComparison>,
    /// The first query that Clew refused or answered differently.
    pub(super) failure: Option<QueryFailure>,
}

/// What one query cost, in CPU milliseconds.
#[derive(Debug, Clone, Serialize)]
pub(super) struct QueryComparison {
    pub(super) traceql: String,
    pub(super) sql: String,
    /// The number of traces or series.
    pub(super) results: usize,
    pub(super) clickhouse_ms: f64,
    pub(super) clew_ms: f64,
    pub(super) exact_match: Option<ExactMatchCost>,
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct ExactMatchCost {
    pub(super) traceql: String,
    pub(super) results: usize,
    pub(super) clew_ms: f64,
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct QueryFailure {
    pub(super) traceql: String,
    /// False if Clew answered, but not like ClickHouse.
    pub(super) is_refused: bool,
    pub(super) reason: String,
}

impl QueryFailure {
    fn verdict(&self) -> &'static str {
        if self.is_refused { "REFUSED" } else { "DIFFERENT" }
    }
}

impl ClassComparison {
    /// The median of a value, if there are queries and all of them have it.
    fn median(&self, value: impl Fn(&QueryComparison) -> Option<f64>) -> Option<f64> {
        let mut values: Vec<f64> = self.queries.iter().map(value).collect::<Option<_>>()?;
        values.sort_by(f64::total_cmp);
        let lower = values.get(values.len().checked_sub(1)? / 2)?;
        Some(lower.midpoint(values[values.len() / 2]))
    }

    /// The columns of its line in the table, and the verdict.
    fn summarize(&self) -> ([Option<f64>; 5], &'static str) {
        let is_answered = self.failure.as_ref().is_none_or(|failure| !failure.is_refused);
        let clickhouse = self.median(|query| Some(query.clickhouse_ms));
        let clew = self.median(|query| is_answered.then_some(query.clew_ms));
        let exact = self.median(|query| Some(query.exact_match.as_ref()?.clew_ms));
        let [ratio, exact_ratio] = [clickhouse, exact].map(|other| Some(clew? / other?));
        let at_most = |ratio: Option<f64>, max| ratio.is_some_and(|ratio| ratio <= max);
        let verdict = match (&self.failure, self.target) {
            (Some(failure), _) => failure.verdict(),
            _ if self.queries.is_empty() => "too few terms",
            (_, CpuTarget::Text) if at_most(ratio, TEXT_RATIO_MAX) => "holds",
            (_, CpuTarget::Text) if at_most(exact_ratio, EXACT_RATIO_MAX) => "holds",
            (_, CpuTarget::Scan) if at_most(ratio, SCAN_RATIO_AIM) => "as aimed",
            (_, CpuTarget::Scan) if at_most(ratio, SCAN_RATIO_MAX) => "holds",
            _ => "misses",
        };
        ([clickhouse, clew, ratio, exact, exact_ratio], verdict)
    }
}

impl ClickHouseReport {
    /// Whether Clew answered every query, and like ClickHouse.
    pub fn is_clean(&self) -> bool {
        self.classes.iter().all(|class| class.failure.is_none())
    }
}

impl fmt::Display for ClickHouseReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ClickHouseReport { spans, clickhouse_version: version, .. } = self;
        for (name, cost) in [("ClickHouse", self.clickhouse_load), ("Clew", self.clew_load)] {
            let LoadCost { insert_cpu_seconds: insert, merge_cpu_seconds: merge, bytes } = cost;
            writeln!(
                f,
                "{name} inserted the spans in {insert:.1} CPU seconds, merged them in {merge:.1}, \
                 and stores {bytes:.0} bytes"
            )?;
        }
        writeln!(f, "{spans} spans; CPU ms per query of ClickHouse {version} and Clew\n")?;
        write!(f, "{:<40}{:>8}", "query", "results")?;
        for heading in ["ClickHouse", "Clew", "ratio", "exact", "ratio"] {
            write!(f, "{heading:>11}")?;
        }
        writeln!(f)?;
        for class in &self.classes {
            let results = class.median(|query| Some(query.results as f64)).unwrap_or(0.0);
            let (numbers, verdict) = class.summarize();
            write!(f, "{:<40}{results:>8.0}", class.class)?;
            for number in numbers {
                write!(f, "{:>11}", number.map(format_number).unwrap_or_default())?;
            }
            writeln!(f, "  {verdict}")?;
        }
        writeln!(
            f,
            "\nwords and phrases: a ratio of at most {TEXT_RATIO_MAX} to ClickHouse, or of \
             {EXACT_RATIO_MAX} to an exact match with as many results\n\
             the others: a ratio of at most {SCAN_RATIO_MAX} to ClickHouse, aiming at \
             {SCAN_RATIO_AIM}"
        )?;
        put_size_note(f, self.data_set.traces)?;
        for failure in self.classes.iter().filter_map(|class| class.failure.as_ref()) {
            writeln!(f, "{}: {}: {}", failure.verdict(), failure.traceql, failure.reason)?;
        }
        if self.is_clean() {
            writeln!(f, "both gave the same answers")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A class for which ClickHouse takes 100 ms.
    fn class(target: CpuTarget, clew_ms: f64, exact_ms: Option<f64>) -> ClassComparison {
        let exact_match =
            exact_ms.map(|clew_ms| ExactMatchCost { traceql: String::new(), results: 1, clew_ms });
        let query = QueryComparison {
            traceql: String::new(),
            sql: String::new(),
            results: 1,
            clickhouse_ms: 100.0,
            clew_ms,
            exact_match,
        };
        ClassComparison { class: "class".to_owned(), target, queries: vec![query], failure: None }
    }

    #[test]
    fn verdicts_follow_the_targets() {
        for (target, clew_ms, exact_ms, verdict) in [
            (CpuTarget::Text, 20.0, Some(1.0), "holds"),
            (CpuTarget::Text, 21.0, Some(10.0), "misses"),
            (CpuTarget::Text, 300.0, Some(150.0), "holds"),
            (CpuTarget::Scan, 50.0, None, "as aimed"),
            (CpuTarget::Scan, 100.0, None, "holds"),
            (CpuTarget::Scan, 101.0, None, "misses"),
        ] {
            assert_eq!(class(target, clew_ms, exact_ms).summarize().1, verdict, "{clew_ms}");
        }
    }

    #[test]
    fn a_refused_query_has_no_cost_and_fails_the_run() {
        let (traceql, reason) = ("{ x }".to_owned(), "HTTP 400".to_owned());
        let failure = Some(QueryFailure { traceql, is_refused: true, reason });
        let refused = ClassComparison { failure, ..class(CpuTarget::Text, 0.1, None) };
        assert_eq!(refused.summarize(), ([Some(100.0), None, None, None, None], "REFUSED"));
        let report = ClickHouseReport {
            label: String::new(),
            clickhouse_version: String::new(),
            data_set: DataSet::reference(1),
            spans: 1,
            clickhouse_load: LoadCost::default(),
            clew_load: LoadCost::default(),
            classes: vec![class(CpuTarget::Text, 1.0, None), refused],
        };
        assert!(!report.is_clean());
        assert!(report.to_string().ends_with("REFUSED: { x }: HTTP 400\n"));
    }
}
