//! `clew search`: prints the traces that match a query, page by page.

use std::collections::BTreeSet;
use std::io::{self, Write};

use clew_api::PartialNotice;
use clew_api::search::{
    HIGHLIGHT_ATTRIBUTE, MatchedSpanSet, MatchedTrace, SearchResponse, ServiceSpanCounts,
    UNSEARCHED_TRACES,
};
use clew_model::UnixNanos;
use clew_model::time::format_rfc3339;
use serde_json::Value;

use super::client::{QueryClient, read_as};
use super::text::{format_attribute, format_duration};
use super::{QueryCommandError, ResultStatus, is_metrics_query, report_hint, report_status};
use crate::cli::SearchArgs;
use crate::terminal::{escape, format_json, print_note};

/// Writes the matching traces to `out`.
///
/// # Errors
/// [`QueryCommandError`] if a request fails. Earlier pages have been written by then.
pub async fn run(
    search: SearchArgs,
    out: &mut dyn Write,
) -> Result<ResultStatus, QueryCommandError> {
    let range = search.range.resolve()?.closed()?;
    let client = QueryClient::new(&search.api)?;
    let query = client.translate(&search.query, &range.parameters()).await?;
    if is_metrics_query(&query) == Some(true) {
        let message = "this is a metrics query, which returns series: use `clew metrics`";
        return Err(QueryCommandError::Invalid(message.to_owned()));
    }
    let pages = SearchPages { client, query, search: &search, range: range.parameters() };
    let limit = if search.all { u64::MAX } else { search.limit };
    let mut printer = TracePrinter { out, json: search.json, count: 0 };
    let (mut cursor, mut missing) = (search.cursor.clone(), BTreeSet::new());
    loop {
        let page = pages.fetch(cursor.take(), limit - printer.count, printer.count).await?;
        let SearchResponse { traces, next_cursor, searched_after_unix_nano, mut partial, .. } =
            read_as(&page)?;
        printer.print_page(&traces, &page)?;
        if let Some(time) = searched_after_unix_nano.filter(|_| printer.count < limit) {
            print_note(&format!(
                "searched back to {}, going on",
                format_rfc3339(UnixNanos(time.0))
            ));
        }
        drop_timeout(&mut partial);
        if partial.missing().is_some_and(|parts| missing.insert(parts.to_owned())) {
            report_status(&partial);
        }
        cursor = next_cursor;
        let is_stuck = traces.is_empty() && searched_after_unix_nano.is_none();
        if cursor.is_none() || is_stuck || printer.count >= limit {
            report_hint(&partial);
            break;
        }
    }
    printer.finish(cursor.as_deref(), &missing)?;
    let mut options = range.pinning_options();
    match cursor {
        _ if search.json && options.is_empty() => {}
        Some(cursor) => {
            options.push(format!("--cursor {}", cursor.escape_debug()));
            print_note(&format!("more traces match; for the next page, add {}", options.join(" ")));
        }
        None if printer.count == 0 => pages.explain_empty_result().await,
        None => {}
    }
    Ok(if missing.is_empty() { ResultStatus::Complete } else { ResultStatus::Partial })
}

/// The traces that a page had no time for are not missing, because the next page has them.
fn drop_timeout(notice: &mut PartialNotice) {
    let Some(message) = notice.missing() else { return };
    let rest =
        Vec::from_iter(message.split("; ").filter(|part| !part.starts_with(UNSEARCHED_TRACES)));
    *notice = PartialNotice::new(Some(rest.join("; ")).filter(|rest| !rest.is_empty()));
}

/// Requests the pages of a search.
struct SearchPages<'a> {
    client: QueryClient<'a>,
    /// In TraceQL.
    query: String,
    search: &'a SearchArgs,
    /// The parameters of the time range, which are the same for every page.
    range: Vec<(String, String)>,
}

impl SearchPages<'_> {
    async fn explain_empty_result(&self) {
        print_note("no traces match");
        if self.query != self.search.query {
            print_note(&format!("searched for {}", escape(&self.query)));
        }
        for suggestion in self.client.suggest(&self.query, &self.range).await {
            print_note(&escape(&suggestion));
        }
        if !self.range.is_empty() {
            print_note("to search everything that is stored, leave out --since, --start and --end");
        }
    }

    /// The page at `cursor`, with up to `wanted` traces. Earlier pages had `found` traces.
    async fn fetch(
        &self,
        cursor: Option<String>,
        wanted: u64,
        found: u64,
    ) -> Result<Value, QueryCommandError> {
        let search = self.search;
        let activity = match found {
            0 => "searching".to_owned(),
            _ => format!("searching, {found} traces so far"),
        };
        let is_default = search.sort.is_none() && search.order.is_none() && cursor.is_none();
        let mut parameters = self.common_parameters();
        parameters.extend([
            ("limit", Some(wanted.min(search.page_size).to_string())),
            // Only a sorted search has a next page.
            ("sort", search.sort.clone().or_else(|| is_default.then(|| "start".to_owned()))),
            ("order", search.order.clone()),
            ("cursor", cursor),
        ]);
        self.client.get("/api/search", &parameters, &activity).await
    }

    fn common_parameters(&self) -> Vec<(&str, Option<String>)> {
        let search = self.search;
        let query = if self.query.trim().is_empty() { "{}" } else { &self.query };
        let own =
            [("q", Some(query.to_owned())), ("spss", search.spss.map(|spans| spans.to_string()))];
        self.range
            .iter()
            .map(|(name, time)| (name.as_str(), Some(time.clone())))
            .chain(own)
            .chain(search.scope.parameters())
            .collect()
    }
}

/// Writes traces as they arrive: as a table, or as one response of the API.
struct TracePrinter<'a> {
    out: &'a mut dyn Write,
    json: bool,
    count: u64,
}

const JSON_START: &str = "{\"traces\":[";

impl TracePrinter<'_> {
    fn print_page(&mut self, traces: &[MatchedTrace], page: &Value) -> io::Result<()> {
        for (at, trace) in traces.iter().enumerate() {
            let is_first = self.count == 0;
            self.count += 1;
            if self.json {
                let before = if is_first { JSON_START } else { "," };
                write!(self.out, "{before}\n{}", format_json(&page["traces"][at]))?;
                continue;
            }
            if is_first {
                self.print_row(["TRACE ID", "START", "DURATION", "SPANS", "ERRORS", "ROOT"])?;
            }
            self.print_trace(trace)?;
        }
        self.out.flush()
    }

    /// The widths are fixed, because later pages are not known yet.
    fn print_row(&mut self, cells: [&str; 6]) -> io::Result<()> {
        let [id, start, duration, spans, errors, root] = cells;
        writeln!(self.out, "{id:<32}  {start:<20}  {duration:>8}  {spans:>5}  {errors:>6}  {root}")
    }

    fn print_trace(&mut self, trace: &MatchedTrace) -> io::Result<()> {
        let total = |count: fn(&ServiceSpanCounts) -> u32| {
            trace.service_stats.values().map(count).map(u64::from).sum::<u64>()
        };
        let duration = match u64::from(trace.duration_ms) {
            0 => "<1ms".to_owned(),
            millis => format_duration(millis.saturating_mul(1_000_000)),
        };
        let names = [escape(&trace.root_service_name), escape(&trace.root_trace_name)];
        let names: Vec<String> = names.into_iter().filter(|name| !name.is_empty()).collect();
        let mut root = names.join(": ");
        if let Some(weight @ 2..) = trace.weight {
            root.push_str(&format!(" (sampled, stands for {weight} traces)"));
        }
        self.print_row([
            &format!("{:0>32}", escape(&trace.trace_id)),
            &format_rfc3339(UnixNanos(trace.start_time_unix_nano.0)),
            &duration,
            &total(|counts| counts.span_count).to_string(),
            &total(|counts| counts.error_count).to_string(),
            &root,
        ])?;
        trace.span_sets.iter().try_for_each(|set| self.print_spanset(set))
    }

    /// Prints the values that the query refers to. Spans without any would only be noise.
    fn print_spanset(&mut self, set: &MatchedSpanSet) -> io::Result<()> {
        let of_set = Vec::from_iter(set.attributes.iter().map(format_attribute));
        if !of_set.is_empty() {
            writeln!(self.out, "  {}", of_set.join("  "))?;
        }
        let mut printed = 0;
        for span in &set.spans {
            let name = Some(escape(&span.name)).filter(|name| !name.is_empty());
            let attributes = span.attributes.iter().filter(|it| it.key != HIGHLIGHT_ATTRIBUTE);
            let values = Vec::from_iter(name.into_iter().chain(attributes.map(format_attribute)));
            if !values.is_empty() {
                let id = escape(&span.span_id);
                let duration = format_duration(span.duration_nanos.0);
                writeln!(self.out, "  span {id}  {duration:>6}  {}", values.join("  "))?;
                printed += 1;
            }
        }
        match set.matched.saturating_sub(printed) {
            more if more > 0 && printed > 0 => writeln!(self.out, "  and {more} more"),
            _ => Ok(()),
        }
    }

    fn finish(&mut self, cursor: Option<&str>, missing: &BTreeSet<String>) -> io::Result<()> {
        if !self.json {
            return Ok(());
        }
        write!(self.out, "{}]", if self.count == 0 { JSON_START } else { "\n" })?;
        if let Some(cursor) = cursor {
            write!(self.out, ",\"nextCursor\":{}", format_json(&cursor.into()))?;
        }
        if !missing.is_empty() {
            let message = missing.iter().map(String::as_str).collect::<Vec<_>>().join("; ");
            write!(
                self.out,
                ",\"status\":\"PARTIAL\",\"message\":{}",
                format_json(&message.into())
            )?;
        }
        writeln!(self.out, "}}")?;
        self.out.flush()
    }
}
