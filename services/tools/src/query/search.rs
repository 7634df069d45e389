//! `clew search`: prints the traces that match a query, page by page.

use std::collections::BTreeSet;
use std::io::{self, Write};

use clew_model::UnixNanos;
use clew_model::time::format_rfc3339;
use clew_runtime::Clock;
use serde_json::Value;

use super::client::{QueryClient, duration_parameter, required_list, time_parameter};
use super::text::{
    format_attribute, format_duration, format_json, integer_field, list_field, text_field,
};
use super::{
    QueryCommandError, ResultStatus, is_metrics_query, missing_parts, print_note, report_status,
};
use crate::cli::SearchArgs;

/// Writes the matching traces to `out`.
///
/// # Errors
/// [`QueryCommandError`] if a request fails. Earlier pages have been written by then.
pub async fn run(
    search: SearchArgs,
    out: &mut dyn Write,
) -> Result<ResultStatus, QueryCommandError> {
    if is_metrics_query(&search.query) == Some(true) {
        let message = "this is a metrics query, which returns series: use `clew metrics`";
        return Err(QueryCommandError::Invalid(message.to_owned()));
    }
    let clock = Clock::system();
    // The API needs both ends of a range, and the same ones for every page.
    let next_second = UnixNanos::from_seconds(clock.now_unix().as_seconds() + 1);
    let end = search.end.or(search.start.map(|_| next_second));
    let pages = SearchPages { client: QueryClient::new(&search.api, clock)?, search: &search, end };
    let limit = if search.all { u64::MAX } else { search.limit };
    let mut printer = TracePrinter { out, json: search.json, count: 0 };
    let (mut cursor, mut missing) = (search.cursor.clone(), BTreeSet::new());
    loop {
        let page = pages.fetch(cursor.take(), limit - printer.count, printer.count).await?;
        let traces = required_list(&page, "traces")?;
        printer.print_page(traces)?;
        if missing_parts(&page).is_some_and(|parts| missing.insert(parts.to_owned())) {
            report_status(&page);
        }
        cursor = page["nextCursor"].as_str().map(str::to_owned);
        if cursor.is_none() || traces.is_empty() || printer.count >= limit {
            break;
        }
    }
    printer.finish(cursor.as_deref(), &missing)?;
    let chosen_end = end.filter(|_| search.end.is_none());
    match cursor {
        _ if search.json && chosen_end.is_none() => {}
        Some(cursor) => {
            let end = chosen_end
                .map_or_else(String::new, |end| format!("--end {} ", time_parameter(end)));
            let cursor = cursor.escape_debug();
            print_note(&format!(
                "more traces match; for the next page, add {end}--cursor {cursor}"
            ));
        }
        None if printer.count == 0 => print_note("no traces match"),
        None => {}
    }
    Ok(if missing.is_empty() { ResultStatus::Complete } else { ResultStatus::Partial })
}

/// Requests the pages of a search.
struct SearchPages<'a> {
    client: QueryClient<'a>,
    search: &'a SearchArgs,
    /// The end of the time range, unless the server chooses it.
    end: Option<UnixNanos>,
}

impl SearchPages<'_> {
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
        match self.client.get("/api/search", &parameters, &activity).await {
            // During an upgrade, the newest traces can still be found in one request.
            Err(QueryCommandError::Unsupported(_)) if is_default && !search.all => {
                let mut parameters = self.common_parameters();
                parameters.push(("limit", Some(wanted.to_string())));
                self.client.get("/api/search", &parameters, &activity).await
            }
            result => result,
        }
    }

    fn common_parameters(&self) -> Vec<(&'static str, Option<String>)> {
        let search = self.search;
        // The API counts `since` back from now, and takes a start of zero as none.
        let (since, start) = match (search.since, self.end) {
            (Some(since), Some(end)) => {
                let length = u64::try_from(since.as_nanos()).unwrap_or(u64::MAX);
                (None, Some(UnixNanos(end.0.saturating_sub(length))))
            }
            (since, _) => (since, search.start),
        };
        let query = if search.query.trim().is_empty() { "{}" } else { &search.query };
        vec![
            ("q", Some(query.to_owned())),
            ("since", since.map(duration_parameter)),
            ("start", start.map(|start| time_parameter(start.max(UnixNanos(1))))),
            ("end", self.end.map(time_parameter)),
            ("spss", search.spss.map(|spans| spans.to_string())),
        ]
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
    fn print_page(&mut self, traces: &[Value]) -> io::Result<()> {
        for trace in traces {
            let is_first = self.count == 0;
            self.count += 1;
            if self.json {
                let before = if is_first { JSON_START } else { "," };
                write!(self.out, "{before}\n{}", format_json(trace))?;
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

    fn print_trace(&mut self, trace: &Value) -> io::Result<()> {
        let total = |name: &str| {
            let services = trace["serviceStats"].as_object().into_iter().flatten();
            services.map(|(_, stats)| integer_field(&stats[name])).fold(0, u64::saturating_add)
        };
        let duration = match integer_field(&trace["durationMs"]) {
            0 => "<1ms".to_owned(),
            millis => format_duration(millis.saturating_mul(1_000_000)),
        };
        let names = ["rootServiceName", "rootTraceName"].map(|name| text_field(&trace[name]));
        let names: Vec<String> = names.into_iter().filter(|name| !name.is_empty()).collect();
        let mut root = names.join(": ");
        if let weight @ 2.. = integer_field(&trace["weight"]) {
            root.push_str(&format!(" (sampled, stands for {weight} traces)"));
        }
        self.print_row([
            &format!("{:0>32}", text_field(&trace["traceID"])),
            &format_rfc3339(UnixNanos(integer_field(&trace["startTimeUnixNano"]))),
            &duration,
            &total("spanCount").to_string(),
            &total("errorCount").to_string(),
            &root,
        ])?;
        list_field(&trace["spanSets"]).iter().try_for_each(|set| self.print_spanset(set))
    }

    /// Prints the values that the query refers to. Spans without any would only be noise.
    fn print_spanset(&mut self, set: &Value) -> io::Result<()> {
        let attributes = |of: &Value| -> Vec<String> {
            list_field(&of["attributes"]).iter().map(format_attribute).collect()
        };
        let of_set = attributes(set);
        if !of_set.is_empty() {
            writeln!(self.out, "  {}", of_set.join("  "))?;
        }
        let mut printed = 0;
        for span in list_field(&set["spans"]) {
            let name = Some(text_field(&span["name"])).filter(|name| !name.is_empty());
            let values: Vec<String> = name.into_iter().chain(attributes(span)).collect();
            if !values.is_empty() {
                let id = text_field(&span["spanID"]);
                let duration = format_duration(integer_field(&span["durationNanos"]));
                writeln!(self.out, "  span {id}  {duration:>6}  {}", values.join("  "))?;
                printed += 1;
            }
        }
        match integer_field(&set["matched"]).saturating_sub(printed) {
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
