//! The tool `compare_traces`. Unlike `/api/v2/traces/diff`, it ranks spans by the change of their
//! self time, because the duration of every ancestor of a slow span changes, too.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clew_api::diff::PatchChange;
use clew_engine::SpanAlignment;
use clew_model::Trace;
use serde_json::{Value, json};

use super::call::ToolCall;
use super::report::{ReportList, ToolReport, millis, without};
use super::trace::{TimedOutline, damaged, describe_traces};
use crate::http::error::ApiError;
use crate::tempo::encode::{attribute_changes, status_name};

/// Self times vary between runs. They have changed if they differ by this, plus a quarter.
const TOLERANCE_NANOS: u64 = 1_000_000;

pub(super) async fn compare_traces(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let ids = [call.arguments.trace_id("baseline_trace_id")?, call.arguments.trace_id("trace_id")?];
    let link = call.link(&format!("compare/{}/{}", ids[0], ids[1]), None, &[]);
    let offset = call.arguments.offset();
    describe_traces(call, "diff", ids, move |traces| describe(traces, offset, link)).await
}

fn describe(traces: &[Trace; 2], offset: usize, link: String) -> Result<ToolReport, ApiError> {
    let (old, new) = (TimedOutline::new(&traces[0], None)?, TimedOutline::new(&traces[1], None)?);
    let alignment = SpanAlignment::new(&old.outline, &new.outline);
    let changed_attributes =
        |before, after| attribute_changes(&old.view(before)?, &new.view(after)?);
    let mut changed = Vec::new();
    for (after, before) in alignment.compare_to_base.iter().enumerate() {
        let Some(before) = *before else { continue };
        let (from, to) = (old.self_nanos[before], new.self_nanos[after]);
        let shift = Some(from.abs_diff(to)).filter(|it| *it > TOLERANCE_NANOS + from.max(to) / 4);
        let status_differs = old.outline.status[before] != new.outline.status[after];
        if status_differs
            || shift.is_some()
            || !changed_attributes(before, after).map_err(damaged)?.is_empty()
        {
            changed.push((Reverse((status_differs, shift)), before, after));
        }
    }
    changed.sort_unstable();
    let row = |&(Reverse((status_differs, _)), before, after): &(
        Reverse<(bool, Option<u64>)>,
        usize,
        usize,
    )| {
        let statuses = [old.outline.status[before], new.outline.status[after]].map(status_name);
        let pair =
            |change: PatchChange| Some((change.target.key?, json!([change.before, change.after])));
        let attributes = changed_attributes(before, after).ok().filter(|it| !it.is_empty());
        let mut row = new.identify(after);
        row["baseline_span_id"] = old.outline.id[before].to_string().into();
        row["status"] = json!(status_differs.then_some(statuses));
        row["self_ms"] = json!([millis(old.self_nanos[before]), millis(new.self_nanos[after])]);
        row["attributes"] =
            json!(attributes.map(|it| Value::from_iter(it.into_iter().filter_map(pair))));
        without(&row, &[])
    };
    let fields = json!({
        "trace_id": traces.each_ref().map(|trace| trace.id.to_string()),
        "duration_ms": [millis(old.outline.duration), millis(new.outline.duration)],
        "span_count": [old.outline.span_count, new.outline.span_count],
    });
    Ok(ToolReport::new(fields, link)
        .with_list(ReportList::page("changed", &changed, offset, row))
        .with_list(list_unmatched("added", &new, &alignment.compare_to_base, offset))
        .with_list(list_unmatched("removed", &old, &alignment.base_to_compare, offset))
        .with_notes([
            "Pairs are [baseline, trace]. Self times that differ by less than a quarter \
            plus 1 ms count as equal.",
        ]))
}

/// The spans that only one trace has, by operation, so that an N+1 problem is one row.
fn list_unmatched(
    name: &'static str,
    side: &TimedOutline<'_>,
    partners: &[Option<usize>],
    offset: usize,
) -> ReportList {
    let mut groups: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for row in side.rows().filter(|row| partners[*row].is_none()) {
        groups.entry(side.operation(row)).or_default().push(row);
    }
    let mut groups = Vec::from_iter(groups.into_values().map(|rows| {
        let failed = Vec::from_iter(rows.iter().filter(|row| side.has_failed(**row)));
        let nanos = rows.iter().map(|row| side.self_nanos[*row]).fold(0, u64::saturating_add);
        (failed.len(), nanos, rows.len(), failed.first().map_or(rows[0], |row| **row))
    }));
    groups.sort_by_key(|(errors, nanos, ..)| Reverse((*errors > 0, *nanos)));
    ReportList::page(name, &groups, offset, |&(errors, nanos, count, example)| {
        let mut row = side.identify(example);
        row["count"] = count.into();
        row["errors"] = errors.into();
        row["total_self_ms"] = millis(nanos);
        row
    })
}
