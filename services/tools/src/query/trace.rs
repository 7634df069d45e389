//! `clew trace`: prints a trace as a waterfall, then its errors and its log records.
//!
//! The server's outline lists the spans depth first. It makes roots of spans whose parent is
//! missing, breaks cycles, and leaves out the deepest spans of a large trace.

use std::io::{self, Write};

use clew_api::trace::{OutlineError, OutlineResponse, TraceLogRecord, TraceResponse};
use clew_model::UnixNanos;
use clew_model::otlp::view::{kind, status};
use clew_model::time::format_rfc3339;
use console::{Term, measure_text_width, truncate_str};

use super::client::{QueryClient, read_as};
use super::text::format_duration;
use super::{QueryCommandError, ResultStatus, report_status};
use crate::api_client::unexpected_response;
use crate::cli::TraceArgs;
use crate::errors::pluralize;
use crate::terminal::{escape, format_json, print_note};

/// Width of a line if the output is not a terminal.
const LINE_WIDTH_DEFAULT: usize = 140;

/// Width of the span ID, the start, the duration, and the spaces between all columns.
const FIXED_WIDTH: usize = 16 + 6 + 8 + 4 * 2;

const LABEL_WIDTH_MIN: usize = 24;
const BAR_WIDTH_MIN: usize = 10;
const BAR_WIDTH_MAX: usize = 60;

/// The parent in an outline of a span whose parent is missing, or is its own descendant.
const PARENT_ELSEWHERE: i64 = -2;

/// Writes the trace to `out`.
///
/// # Errors
/// [`QueryCommandError`] if the request fails, or the trace is not found.
pub async fn run(trace: TraceArgs, out: &mut dyn Write) -> Result<ResultStatus, QueryCommandError> {
    let api = trace.reference.complete(trace.api);
    let client = QueryClient::new(&api)?;
    let (path, activity) = (format!("/api/v2/traces/{}", trace.reference.id), "reading the trace");
    if trace.json {
        let response = client.get(&path, &[], activity).await?;
        let TraceResponse { trace: otlp, partial, .. } = read_as(&response)?;
        if otlp["resourceSpans"].as_array().is_none_or(Vec::is_empty) {
            let cause = partial.missing().map(|parts| format!(": {}", escape(parts)));
            let unknown = ": it may have expired, been dropped or deleted, or not have arrived yet";
            let cause = cause.as_deref().unwrap_or(unknown);
            return Err(QueryCommandError::Failed(format!("trace not found{cause}")));
        }
        writeln!(out, "{}", format_json(&response))?;
        out.flush()?;
        return Ok(report_status(&partial));
    }
    let parameters = [
        ("limit", Some(trace.limit.to_string())),
        ("below", trace.below.clone()),
        ("errors", Some("true".to_owned())),
        ("logs", (!trace.no_logs).then(|| "true".to_owned())),
    ];
    let outline: OutlineResponse =
        client.get(&format!("{path}/outline"), &parameters, activity).await?;
    let shown = outline.spans.id.len();
    if let (0, Some(span)) = (shown, &trace.below) {
        return Err(QueryCommandError::Failed(format!("the trace has no span {}", escape(span))));
    }
    let mut rows = read_rows(&outline, trace.below.is_some())
        .ok_or_else(|| unexpected_response(&"the columns of the outline do not match"))?;
    for row in &mut rows {
        row.is_selected = trace.reference.span.as_ref() == Some(&row.id);
    }
    let total = outline.span_count;
    print_summary(&outline, out)?;
    let terminal_width = Term::stdout().size_checked().map(|(_, columns)| usize::from(columns));
    print_waterfall(&rows, terminal_width, out)?;
    print_errors(outline.errors.as_deref().unwrap_or_default(), out)?;
    let (records, logged) =
        outline.logs.as_ref().map_or((&[][..], 0), |logs| (&logs.records, logs.total));
    print_logs(records, out)?;
    out.flush()?;
    if records.len() < logged {
        print_note(&format!("{} of {logged} log records are shown; --json has all", records.len()));
    }
    if rows.iter().any(|row| row.hidden > 0) || trace.below.is_none() && shown < total {
        print_note(&format!(
            "{shown} of {total} spans are shown; raise --limit, or select a part with --below SPAN_ID"
        ));
    }
    Ok(report_status(&outline.partial))
}

/// A line of the waterfall. Times are in nanoseconds since the start of the trace.
#[derive(Debug, Default)]
struct WaterfallRow {
    id: String,
    depth: usize,
    /// The service and the name of the span.
    name: String,
    /// What it talks to, with an arrow, or empty.
    peer: String,
    start: u64,
    duration: u64,
    is_error: bool,
    is_orphan: bool,
    /// Whether the link that named the trace selects this span.
    is_selected: bool,
    /// Number of spans below it that are not shown.
    hidden: u32,
}

/// The parent of a subtree is never in the outline, so that is no sign of an orphan.
fn read_rows(outline: &OutlineResponse, is_subtree: bool) -> Option<Vec<WaterfallRow>> {
    let spans = &outline.spans;
    let mut rows: Vec<WaterfallRow> = Vec::new();
    for (at, id) in spans.id.iter().enumerate() {
        let service = escape(outline.services.get(*spans.service.get(at)? as usize)?);
        let name = escape(outline.names.get(*spans.name.get(at)? as usize)?);
        let parent = *spans.parent.get(at)?;
        let span_kind = *spans.kind.get(at)?;
        let above = usize::try_from(parent).ok().filter(|above| *above < at);
        // The service that answered says more than the address in the attributes of the call.
        if let Some(call) = above
            && (spans.kind[call], span_kind) == (kind::CLIENT, kind::SERVER)
            && !service.is_empty()
        {
            rows[call].peer = format!(" -> {service}");
        }
        let peer =
            spans.peer.get(at).and_then(|peer| outline.names.get(usize::try_from(*peer).ok()?));
        let arrow = if span_kind == kind::CONSUMER { "<-" } else { "->" };
        rows.push(WaterfallRow {
            id: id.0.to_string(),
            depth: above.map_or(0, |above| rows[above].depth + 1),
            peer: peer.map(|peer| format!(" {arrow} {}", escape(peer))).unwrap_or_default(),
            is_selected: false,
            name: if service.is_empty() { name } else { format!("{service}: {name}") },
            start: *spans.start.get(at)?,
            duration: *spans.duration.get(at)?,
            is_error: *spans.status.get(at)? == status::ERROR,
            is_orphan: parent == PARENT_ELSEWHERE && !is_subtree,
            hidden: *spans.hidden.get(at)?,
        });
    }
    Some(rows)
}

fn print_summary(outline: &OutlineResponse, out: &mut dyn Write) -> io::Result<()> {
    let id = escape(&outline.trace_id);
    let start = format_rfc3339(UnixNanos(outline.start_time_unix_nano.0));
    let duration = format_duration(outline.duration_nanos);
    let spans = pluralize(outline.span_count as u64, "span");
    write!(out, "trace {id}  {start}  {duration}  {spans}")?;
    if let Some(weight @ 2..) = outline.weight {
        write!(out, "  (sampled, stands for {weight} traces)")?;
    }
    writeln!(out, "\n")
}

/// Names are shortened to fit a terminal. Otherwise they stay whole, so that `grep` finds them.
fn print_waterfall(
    rows: &[WaterfallRow],
    terminal_width: Option<usize>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let available = terminal_width.unwrap_or(LINE_WIDTH_DEFAULT).saturating_sub(FIXED_WIDTH);
    let label_max = (available * 2 / 3).max(LABEL_WIDTH_MIN);
    let label = |row: &WaterfallRow| row.label(label_max, terminal_width.is_some());
    let longest = rows.iter().map(|row| measure_text_width(&label(row))).max().unwrap_or(0);
    let label_width = longest.clamp("SPAN".len(), label_max);
    let bar_width = available.saturating_sub(label_width).clamp(BAR_WIDTH_MIN, BAR_WIDTH_MAX);
    let mut print = |[id, label, start, duration, bar]: [&str; 5]| {
        let padding = " ".repeat(label_width.saturating_sub(measure_text_width(label)));
        writeln!(out, "{id:<16}  {label}{padding}  {start:>6}  {duration:>8}  {bar}")
    };
    print(["SPAN ID", "SPAN", "START", "DURATION", "TIMELINE"])?;
    let first = rows.iter().map(|row| row.start).min().unwrap_or(0);
    let last = rows.iter().map(WaterfallRow::end).max().unwrap_or(0);
    for row in rows {
        let (start, duration) = (format_duration(row.start), format_duration(row.duration));
        print([&row.id, &label(row), &start, &duration, &row.bar(first, last, bar_width)])?;
    }
    Ok(())
}

fn print_errors(errors: &[OutlineError], out: &mut dyn Write) -> io::Result<()> {
    if !errors.is_empty() {
        writeln!(out, "\n{:<16}  ERROR", "SPAN ID")?;
    }
    for OutlineError { span, error_type, message, frames } in errors {
        let parts = [error_type, message].into_iter().filter(|part| !part.is_empty());
        writeln!(out, "{}  {}", span.0, Vec::from_iter(parts.map(|part| escape(part))).join(": "))?;
        for frame in frames {
            writeln!(out, "{:<20}at {}", "", escape(frame))?;
        }
    }
    Ok(())
}

/// One line for each record, so that `grep` finds it with its span.
fn print_logs(records: &[TraceLogRecord], out: &mut dyn Write) -> io::Result<()> {
    if records.is_empty() {
        return Ok(());
    }
    writeln!(out)?;
    let mut print = |[id, time, level, text]: [&str; 4]| {
        writeln!(out, "{id:<16}  {time:>7}  {level:<5}  {text}")
    };
    print(["SPAN ID", "TIME", "LEVEL", "LOG"])?;
    for TraceLogRecord { span, service, time, level, message, exception, .. } in records {
        let sign = if *time < 0 { "-" } else { "" };
        let time = format!("{sign}{}", format_duration(time.unsigned_abs()));
        let parts = [service, message].into_iter().chain(exception).filter(|part| !part.is_empty());
        let text = Vec::from_iter(parts.map(|part| escape(part))).join(": ");
        print([&span.0.to_string(), &time, &escape(level.as_deref().unwrap_or("")), &text])?;
    }
    Ok(())
}

impl WaterfallRow {
    fn end(&self) -> u64 {
        self.start.saturating_add(self.duration)
    }

    /// The indented name with its marks. Indentation takes half of `width` at most; beyond that,
    /// the depth is a number.
    fn label(&self, width: usize, is_shortened: bool) -> String {
        let levels_max = width / 4;
        let mut indent = "  ".repeat(self.depth.min(levels_max));
        if self.depth > levels_max {
            indent = format!("{:>1$} ", format!("[{}]", self.depth), indent.len() - 1);
        }
        let marks = [
            self.is_error.then(|| " [error]".to_owned()),
            self.is_orphan.then(|| " [orphan]".to_owned()),
            self.is_selected.then(|| " [selected]".to_owned()),
            (self.hidden > 0).then(|| format!(" [+{}]", self.hidden)),
        ];
        let marks: String = marks.into_iter().flatten().collect();
        let room = width.saturating_sub(indent.len() + marks.len()).max(1);
        let name = format!("{}{}", self.name, self.peer);
        match is_shortened && measure_text_width(&name) > room {
            true => format!("{indent}{}{marks}", truncate_str(&name, room, "…")),
            false => format!("{indent}{name}{marks}"),
        }
    }

    /// The span on a timeline from `first` to `last`. Even the shortest one takes a cell.
    fn bar(&self, first: u64, last: u64, width: usize) -> String {
        let whole = u128::from(last - first).max(1);
        let scaled = |time: u64| u128::from(time - first) * width as u128;
        let from = usize::try_from(scaled(self.start) / whole).unwrap_or(width).min(width - 1);
        let to = usize::try_from(scaled(self.end()).div_ceil(whole)).unwrap_or(width);
        " ".repeat(from) + &"█".repeat(to.saturating_sub(from).max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_are_to_scale() {
        let bar = |start, duration| {
            WaterfallRow { start, duration, ..WaterfallRow::default() }.bar(100, 200, 10)
        };
        assert_eq!(bar(100, 100), "██████████");
        assert_eq!(bar(150, 20), "     ██");
        assert_eq!(bar(200, 0), "         █");
        assert_eq!(WaterfallRow::default().bar(0, 0, 10), "█");
    }

    #[test]
    fn lines_fit_the_terminal_and_keep_their_marks() {
        let row = |depth| WaterfallRow {
            depth,
            name: "连接".repeat(50),
            duration: u64::MAX,
            is_error: true,
            ..WaterfallRow::default()
        };
        let mut out = Vec::new();
        print_waterfall(&[row(0), row(3), row(50_000)], Some(80), &mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.lines().all(|line| measure_text_width(line) <= 80), "{text}");
        assert_eq!(text.matches("… [error]").count(), 3, "{text}");
        assert!(text.contains(" [50000] 连"), "{text}");
    }
}
