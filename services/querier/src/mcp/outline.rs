//! The tool `trace_outline`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clew_engine::{LoggedEvent, failure_origins, list_logs};
use clew_model::logs::ERROR_SEVERITY;
use clew_model::semconv::TraceFailure;
use clew_model::{SpanId, Trace};
use serde_json::{Value, json};

use super::arguments::format_seconds;
use super::call::ToolCall;
use super::report::{ReportList, ToolReport, millis, without};
use super::trace::{TimedOutline, damaged, describe_traces, span_not_found};
use crate::http::error::ApiError;

/// About this many spans fit into a report.
const SPANS_PER_PAGE: usize = 60;

/// Number of failure origins, of log records, and of spans with the most self time.
const HIGHLIGHTS_MAX: usize = 5;

/// Which spans of a trace to list.
struct OutlineSelection {
    top: Option<SpanId>,
    depth: Option<usize>,
    errors_only: bool,
    lists_logs: bool,
    offset: usize,
}

pub(super) async fn outline_trace(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (arguments, id) = (&call.arguments, call.arguments.trace_id("trace_id")?);
    let selection = OutlineSelection {
        top: arguments.span_id()?,
        depth: arguments.count("depth"),
        errors_only: arguments.is_true("errors_only"),
        lists_logs: arguments.is_true("logs"),
        offset: arguments.offset(),
    };
    let span = Vec::from_iter(selection.top.map(|id| ("span", id.to_string())));
    let link = call.link(&format!("trace/{id}"), None, &span);
    describe_traces(call, "outline", [id], move |[trace]| describe(trace, &selection, link)).await
}

fn describe(
    trace: &Trace,
    selection: &OutlineSelection,
    link: String,
) -> Result<ToolReport, ApiError> {
    let tree = TimedOutline::new(trace, selection.top)?;
    let (outline, count) = (&tree.outline, tree.rows().len());
    if let (Some(top), 0) = (selection.top, count) {
        return Err(span_not_found(trace, top));
    }
    let mut logs = list_logs(trace, selection.top.map(|_| &*outline.id)).map_err(damaged)?;
    if selection.lists_logs {
        logs.retain(|log| !selection.errors_only || log.severity >= ERROR_SEVERITY);
        let list =
            ReportList::page("logs", &logs, selection.offset, |log| log_row(log, outline.start));
        return Ok(ToolReport::new(json!({ "trace_id": trace.id.to_string() }), link)
            .with_list(list)
            .with_notes([
                "span_details has the attributes and stack traces of a span's records.",
            ]));
    }
    // Parents come before their children.
    let (mut depths, mut below) = (vec![0; count], vec![0; count]);
    for row in tree.rows() {
        depths[row] = tree.parent(row).map_or(0, |parent| depths[parent] + 1);
    }
    for row in tree.rows().rev() {
        if let Some(parent) = tree.parent(row) {
            below[parent] += below[row] + 1;
        }
    }
    let depth_max = match selection.errors_only {
        true => usize::MAX,
        false => selection.depth.unwrap_or_else(|| fitting_depth(&depths)),
    };
    let is_listed = |row: &usize| {
        depths[*row] <= depth_max && (!selection.errors_only || tree.has_failed(*row))
    };
    let listed = Vec::from_iter(tree.rows().filter(is_listed));
    let span_row = |&row: &usize| {
        let mut shown = tree.identify(row);
        shown["depth"] = depths[row].into();
        shown["start_ms"] = millis(outline.begin[row]);
        shown["duration_ms"] = millis(outline.length[row]);
        shown["error"] = tree.has_failed(row).then_some(true).into();
        shown["parent_missing"] =
            (outline.parent[row] < -1 && selection.top.is_none()).then_some(true).into();
        shown["hidden_below"] =
            (depths[row] == depth_max && below[row] > 0).then_some(below[row]).into();
        without(&shown, &[])
    };

    let rows = BTreeMap::from_iter(outline.place.iter().copied().zip(tree.rows()));
    let origins = failure_origins(trace).map_err(damaged)?.into_iter();
    let origins = Vec::from_iter(origins.filter_map(|of| Some((*rows.get(&of.span)?, of))));
    let origin_row = |(row, failure): &(usize, TraceFailure)| {
        let mut shown = tree.identify(*row);
        shown["message"] = failure.error.message.as_str().into();
        shown["at"] = failure.error.locations.first().map(String::as_str).into();
        without(&shown, &[])
    };
    let first_origins = origins.iter().take(HIGHLIGHTS_MAX).map(origin_row).collect();
    let mut slowest = Vec::from_iter(tree.rows());
    slowest.sort_by_key(|row| Reverse(tree.self_nanos[*row]));
    let slowest = Vec::from_iter(slowest.iter().take(HIGHLIGHTS_MAX).map(|&row| -> Value {
        let mut shown = tree.identify(row);
        shown["self_ms"] = millis(tree.self_nanos[row]);
        shown
    }));

    let fields = json!({
        "trace_id": trace.id.to_string(),
        "start": format_seconds(outline.start / 1_000_000_000),
        "duration_ms": millis(outline.duration),
        "span_count": outline.span_count,
        "subtree_span_count": selection.top.map(|_| count),
        if selection.top.is_some() { "subtree_error_count" } else { "error_count" }:
            tree.rows().filter(|row| tree.has_failed(*row)).count(),
    });
    let hidden = depths.iter().filter(|depth| **depth > depth_max).count();
    let hidden = (hidden > 0).then(|| {
        format!("{hidden} spans are below depth {depth_max}. To see them, give a span_id or a larger depth.")
    });
    let origins = ReportList::top("failure_origins", first_origins, origins.len());
    let slowest_count = slowest.len();
    let spans = ReportList::page("spans", &listed, selection.offset, span_row);
    let mut report = ToolReport::new(without(&fields, &[]), link)
        .with_list(origins.with_advice("errors_only=true lists all failed spans."))
        .with_list(ReportList::top("most_self_time", slowest, slowest_count));
    if !logs.is_empty() {
        report = report.with_list(most_severe_logs(logs, outline.start));
    }
    Ok(report.with_list(spans.with_advice("Or give the span_id of a subtree.")).with_notes(hidden))
}

fn most_severe_logs(mut logs: Vec<LoggedEvent<'_>>, start: u64) -> ReportList {
    let total = logs.len();
    logs.sort_by_key(|log| Reverse(log.severity));
    logs.truncate(HIGHLIGHTS_MAX);
    logs.sort_by_key(LoggedEvent::time);
    ReportList::top("logs", logs.iter().map(|log| log_row(log, start)).collect(), total)
        .with_advice("These are the most severe; logs=true lists all.")
}

fn log_row(log: &LoggedEvent<'_>, start: u64) -> Value {
    let row = json!({
        "time_ms": millis(log.time().saturating_sub(start)),
        "level": log.level(),
        "service": log.service(),
        "span_id": log.span.to_string(),
        "message": log.message(),
        "exception": log.exception(),
    });
    without(&row, &[])
}

/// The deepest level down to which the spans fit on a page, but at least the children of the top.
fn fitting_depth(depths: &[usize]) -> usize {
    let mut sorted = depths.to_vec();
    sorted.sort_unstable();
    sorted.get(SPANS_PER_PAGE).map_or(usize::MAX, |too_deep| too_deep.saturating_sub(1).max(1))
}
