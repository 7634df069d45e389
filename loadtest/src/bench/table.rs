//! The benchmark's result as text for a terminal.

use std::fmt::{self, Formatter};

use super::REFERENCE_TRACES;
use super::report::BenchReport;

/// A table that marks missed goals.
impl fmt::Display for BenchReport {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        put_measurements(f, self)?;
        put_queries(f, self)?;
        put_size_note(f, self.data_set.traces)?;
        match self.wrong.as_slice() {
            [] => writeln!(f, "every response was right"),
            wrong => wrong.iter().try_for_each(|line| writeln!(f, "WRONG: {line}")),
        }
    }
}

fn put_measurements(out: &mut Formatter<'_>, report: &BenchReport) -> fmt::Result {
    writeln!(out, "{} spans in {} traces", report.spans, report.data_set.traces)?;
    writeln!(out)?;
    writeln!(out, "{:<50}{:>12}{:>9}{:>9}", "", "measured", "must", "aim")?;
    for figure in &report.figures {
        let (must, aim) = (format_optional(figure.must), format_optional(figure.aim));
        let mark = verdict(figure.measured, figure.must, figure.aim);
        let measured = format_number(figure.measured);
        writeln!(out, "{:<50}{measured:>12}{must:>9}{aim:>9}{mark}", figure.name)?;
    }
    writeln!(out)
}

fn put_queries(out: &mut Formatter<'_>, report: &BenchReport) -> fmt::Result {
    writeln!(
        out,
        "{:<30}{:>8}{:>10}{:>10}{:>8}{:>8}{:>21}{:>21}",
        "", "", "CPU ms", "CPU ms", "", "", "fresh ms", "flushed ms"
    )?;
    writeln!(
        out,
        "{:<30}{:>8}{:>10}{:>10}{:>8}{:>8}{:>21}{:>21}",
        "query", "results", "fresh", "flushed", "must", "aim", "p50 / p99", "p50 / p99"
    )?;
    for query in &report.queries {
        let (fresh, flushed) = (&query.fresh, &query.flushed);
        let worse = fresh.cpu_ms.max(flushed.cpu_ms);
        writeln!(
            out,
            "{:<30}{:>8}{:>10}{:>10}{:>8}{:>8}{:>21}{:>21}{}{}",
            query.class,
            query.results,
            format_number(fresh.cpu_ms),
            format_number(flushed.cpu_ms),
            format_optional(query.must),
            format_optional(query.aim),
            format!("{} / {}", format_number(fresh.p50_ms), format_number(fresh.p99_ms)),
            format!("{} / {}", format_number(flushed.p50_ms), format_number(flushed.p99_ms)),
            verdict(worse, query.must, query.aim),
            if fresh.wrong + flushed.wrong > 0 { "  WRONG" } else { "" },
        )?;
    }
    writeln!(out)
}

pub(super) fn put_size_note(out: &mut Formatter<'_>, traces: u64) -> fmt::Result {
    if traces == REFERENCE_TRACES {
        return Ok(());
    }
    writeln!(out, "the goals are for {REFERENCE_TRACES} traces, but this run had another number")
}

/// The verdict on a measurement; empty if it has no goal.
fn verdict(measured: f64, must: Option<f64>, aim: Option<f64>) -> &'static str {
    match (must, aim) {
        (Some(must), _) if measured > must => "  misses",
        (_, Some(aim)) if measured > aim => "  holds",
        (_, Some(_)) => "  as aimed",
        _ => "",
    }
}

fn format_optional(value: Option<f64>) -> String {
    value.map_or_else(String::new, |value| value.to_string())
}

/// Formats a number with fewer decimals the larger it is.
pub(super) fn format_number(value: f64) -> String {
    match value.abs() {
        0.0..10.0 => format!("{value:.2}"),
        10.0..1000.0 => format!("{value:.1}"),
        _ => format!("{value:.0}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdicts_follow_the_goals() {
        assert_eq!(verdict(14.0, Some(13.0), Some(8.0)), "  misses");
        assert_eq!(verdict(13.0, Some(13.0), Some(8.0)), "  holds");
        assert_eq!(verdict(8.0, Some(13.0), Some(8.0)), "  as aimed");
        assert_eq!(verdict(8.0, None, None), "");
    }

    #[test]
    fn numbers_have_the_digits_that_matter() {
        assert_eq!([0.1234, 12.34, 12345.6].map(format_number), ["0.12", "12.3", "12346"]);
    }
}
