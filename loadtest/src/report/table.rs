//! The report as text for a terminal.

use std::fmt::{self, Display, Formatter};

use super::trials::{CrashReport, OverloadReport};
use super::{LoadtestReport, SendReport, read_name};
use crate::measure::LatencySummary;
use crate::queries::QueryClassCost;
use crate::verify::VerifyReport;

impl Display for LoadtestReport {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if let Some(sending) = &self.sending {
            writeln!(f, "{sending}")?;
            writeln!(
                f,
                "{:<26}{:>9}{:>10}{:>10}{:>10}{:>10}{:>10}",
                "milliseconds", "count", "mean", "p50", "p90", "p99", "max"
            )?;
            put_latency(f, "request to ack", &sending.ack)?;
            if sending.lag.max_ms > 0.0 {
                put_latency(f, "behind schedule", &sending.lag)?;
            }
            for (kind, summary) in &self.reads {
                put_latency(f, read_name(*kind), summary)?;
            }
            for (name, summary) in self.dashboard.iter().flat_map(|dashboard| &dashboard.latencies)
            {
                put_latency(f, name, summary)?;
            }
            writeln!(f)?;
            for (message, count) in &sending.messages {
                writeln!(f, "{count:>8} x {message}")?;
            }
        }
        for CrashReport { at_seconds, away_seconds, unanswered_seconds } in &self.crashes {
            writeln!(
                f,
                "killed after {at_seconds:.1} s, ready again {away_seconds:.2} s later, at most \
                 {unanswered_seconds:.2} s without a response"
            )?;
        }
        if let Some((before, after)) = self.shards {
            writeln!(f, "shards were increased from {before} to {after}")?;
        }
        if !self.crashes.is_empty() {
            writeln!(f)?;
        }
        if let Some(dashboard) = &self.dashboard {
            let incomplete = dashboard.incomplete.total();
            writeln!(f, "dashboard during ingest: {incomplete} incomplete responses")?;
            dashboard.incomplete.put_list(f, "INCOMPLETE")?;
            writeln!(f, "{}", dashboard.findings)?;
        }
        if let Some(overload) = &self.overload {
            writeln!(f, "{overload}")?;
        }
        if let Some(verified) = &self.verified {
            writeln!(f, "{verified}")?;
        }
        if !self.queries.is_empty() {
            put_queries(f, &self.queries)?;
            writeln!(f, "\n{}", self.findings)?;
        }
        Ok(())
    }
}

fn put_row(f: &mut Formatter<'_>, name: &str, value: impl Display) -> fmt::Result {
    writeln!(f, "{name:<34}{value:>18}")
}

impl Display for SendReport {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let totals = &self.totals;
        put_row(f, "seconds", format!("{:.1}", self.seconds))?;
        put_row(f, "spans acknowledged", totals.spans_acked)?;
        put_row(f, "spans per second", format!("{:.0}", self.spans_per_second))?;
        put_row(f, "MB per second", format!("{:.1}", self.bytes_per_second / 1e6))?;
        put_row(f, "bytes per span", format!("{:.0}", self.bytes_per_span))?;
        put_row(f, "requests acknowledged", totals.requests_acked)?;
        put_row(f, "attempts told to retry later", totals.attempts_put_off)?;
        put_row(f, "attempts without a response", totals.attempts_unanswered)?;
        put_row(f, "attempts repeated", totals.attempts_retried)?;
        put_row(f, "requests with unknown result", totals.requests_unknown)?;
        put_row(f, "spans rejected", totals.spans_rejected)?;
        if totals.reads_failed + totals.found_late + totals.never_found + totals.reads_skipped > 0 {
            put_row(f, "reads failed", totals.reads_failed)?;
            put_row(f, "spans found late", totals.found_late)?;
            put_row(f, "spans never found", totals.never_found)?;
            put_row(f, "skipped reads", totals.reads_skipped)?;
        }
        if let Some(server) = &self.server {
            put_row(f, "server CPU seconds", format!("{:.2}", server.cpu_seconds))?;
            let per_million = format!("{:.2}", server.cpu_seconds_per_million_spans);
            put_row(f, "server CPU seconds per M spans", per_million)?;
            let peak = server.peak_rss_bytes as f64 / 1e6;
            put_row(f, "server peak memory, MB", format!("{peak:.0}"))?;
        }
        Ok(())
    }
}

impl Display for OverloadReport {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let OverloadReport { sustained, offered, taken, refused, hinted, unanswered, .. } = self;
        put_row(f, "spans per second sustained", format!("{sustained:.0}"))?;
        put_row(f, "spans per second offered", format!("{offered:.0}"))?;
        let share = taken / sustained.max(1e-9) * 100.0;
        put_row(f, "spans per second accepted", format!("{taken:.0} ({share:.0} %)"))?;
        put_row(f, "attempts told to retry later", refused)?;
        put_row(f, "of these, told when to retry", hinted)?;
        put_row(f, "attempts without a timely response", unanswered)?;
        let (peak, most) = (self.peak_rss_bytes as f64 / 1e6, self.memory_max as f64 / 1e6);
        put_row(f, "peak memory, MB", format!("{peak:.0} of {most:.0}"))?;
        match self.is_clean() {
            true => writeln!(f, "the server withstood the overload"),
            false => writeln!(f, "THE SERVER DID NOT WITHSTAND THE OVERLOAD"),
        }
    }
}

fn put_latency(f: &mut Formatter<'_>, name: &str, summary: &LatencySummary) -> fmt::Result {
    let LatencySummary { count, mean_ms, p50_ms, p90_ms, p99_ms, max_ms, .. } = summary;
    write!(f, "{name:<26}{count:>9}{mean_ms:>10.2}")?;
    writeln!(f, "{p50_ms:>10.2}{p90_ms:>10.2}{p99_ms:>10.2}{max_ms:>10.2}")
}

impl Display for VerifyReport {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let VerifyReport { traces, spans, by_id, tags, .. } = self;
        let (searches, classes) = (self.searches.values().sum::<u64>(), self.searches.len());
        let caveat = if self.closed { "" } else { "; the result of some requests is unknown" };
        writeln!(
            f,
            "verified: {traces} traces with {spans} spans sent; {by_id} asked for by id, {searches} \
             searches in {classes} classes, {tags} lists of attribute names and values{caveat}"
        )?;
        for (query, series) in &self.exact_counts {
            writeln!(f, "{series:>8} exact counts compared: {query}")?;
        }
        write!(f, "{}", self.findings)
    }
}

fn put_queries(f: &mut Formatter<'_>, queries: &[QueryClassCost]) -> fmt::Result {
    write!(f, "{:<30}{:>9}{:>9}", "query class", "results", "queries")?;
    writeln!(f, "{:>10}{:>10}{:>10}{:>12}{:>7}", "p50 ms", "p99 ms", "max ms", "CPU ms", "wrong")?;
    for QueryClassCost { class, results, latency, cpu_ms, wrong, .. } in queries {
        let LatencySummary { count, p50_ms, p99_ms, max_ms, .. } = latency;
        let cpu = cpu_ms.map_or_else(|| "-".to_owned(), |cpu| format!("{cpu:.2}"));
        write!(f, "{class:<30}{results:>9}{count:>9}")?;
        writeln!(f, "{p50_ms:>10.2}{p99_ms:>10.2}{max_ms:>10.2}{cpu:>12}{wrong:>7}")?;
    }
    Ok(())
}
