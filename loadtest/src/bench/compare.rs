//! Two results side by side, with the ratio of each number.

use std::fmt::Write;

use super::report::{BenchReport, QueryCost};
use super::table::format_number;
use crate::error::LoadtestError;

/// A table with the measurements of two reports and their ratios. Below 1, the second is cheaper.
///
/// # Errors
/// [`LoadtestError::Usage`] if the reports are for different data sets.
pub fn compare(before: &BenchReport, after: &BenchReport) -> Result<String, LoadtestError> {
    if before.data_set != after.data_set {
        let message = "the two results are of different data sets, so they cannot be compared";
        return Err(LoadtestError::Usage(message.to_owned()));
    }
    let mut out = String::new();
    let mut row = |name: &str, before: Option<f64>, after: Option<f64>| {
        let text = |value: Option<f64>| value.map_or_else(|| "-".to_owned(), format_number);
        let ratio = match (before, after) {
            (Some(before), Some(after)) if before > 0.0 => format!("{:.2}", after / before),
            _ => String::new(),
        };
        // Writing to a string does not fail.
        let _ = writeln!(out, "{name:<50}{:>16}{:>16}{ratio:>8}", text(before), text(after));
    };
    let (old, new) = (named_values(before), named_values(after));
    let find = |values: &[(String, f64)], name: &str| {
        values.iter().find(|(candidate, _)| candidate == name).map(|(_, value)| *value)
    };
    for (name, value) in &new {
        row(name, find(&old, name), Some(*value));
    }
    // Measurements that only the first report has come last.
    for (name, value) in old.iter().filter(|(name, _)| find(&new, name).is_none()) {
        row(name, Some(*value), None);
    }
    let head = format!("{:<50}{:>16}{:>16}{:>8}\n", "", before.label, after.label, "ratio");
    Ok(head + &out)
}

type CostAccessor = fn(&QueryCost) -> f64;

fn named_values(report: &BenchReport) -> Vec<(String, f64)> {
    let mut group = "";
    let mut numbers = Vec::new();
    for figure in &report.figures {
        // Components of different measurements may have the same name.
        if !figure.name.starts_with(' ') {
            group = figure.name.split(',').next().unwrap_or_default();
            numbers.push((figure.name.clone(), figure.measured));
        } else {
            let group = group.split(' ').next().unwrap_or_default();
            numbers.push((format!("  {group}: {}", figure.name.trim()), figure.measured));
        }
    }
    let measures: [(&str, CostAccessor); 2] =
        [("CPU ms", |cost| cost.cpu_ms), ("p50 ms", |cost| cost.p50_ms)];
    for (what, pick) in measures {
        for query in &report.queries {
            numbers.push((format!("{}, fresh, {what}", query.class), pick(&query.fresh)));
            numbers.push((format!("{}, flushed, {what}", query.class), pick(&query.flushed)));
        }
    }
    numbers
}

#[cfg(test)]
mod tests {
    use clew_workload::DataSet;

    use super::super::report::{Measurement, QueryMeasurement};
    use super::*;

    fn report(label: &str, cpu: f64, query: f64) -> BenchReport {
        let cost = QueryCost { cpu_ms: query, p50_ms: 1.0, p99_ms: 1.0, asked: 1, wrong: 0 };
        let figure = |name: &str, measured| Measurement {
            name: name.to_owned(),
            measured,
            must: None,
            aim: None,
        };
        BenchReport {
            label: label.to_owned(),
            data_set: DataSet::reference(10),
            spans: 200,
            figures: vec![figure("CPU seconds", cpu), figure("  log", cpu / 2.0)],
            queries: vec![QueryMeasurement {
                class: "trace by id".to_owned(),
                example: String::new(),
                results: 1,
                fresh: cost,
                flushed: cost,
                must: None,
                aim: None,
            }],
            wrong: Vec::new(),
        }
    }

    #[test]
    fn ratios_are_of_the_second_to_the_first() {
        let table = compare(&report("old", 8.0, 2.0), &report("new", 4.0, 3.0)).unwrap();
        let line = |name: &str| table.lines().find(|line| line.starts_with(name)).unwrap();
        assert!(line("CPU seconds").ends_with("0.50"), "{table}");
        assert!(line("  CPU: log").ends_with("0.50"), "{table}");
        assert!(line("trace by id, fresh, CPU ms").ends_with("1.50"), "{table}");
    }

    #[test]
    fn other_data_cannot_be_compared() {
        let mut other = report("new", 1.0, 1.0);
        other.data_set = DataSet::reference(11);
        assert!(compare(&report("old", 1.0, 1.0), &other).is_err());
    }

    #[test]
    fn measurements_of_only_one_report_are_shown() {
        let mut old = report("old", 1.0, 1.0);
        old.figures.truncate(1);
        let table = compare(&old, &report("new", 1.0, 1.0)).unwrap();
        assert!(table.lines().any(|line| line.starts_with("  CPU: log") && line.contains(" - ")));
    }
}
