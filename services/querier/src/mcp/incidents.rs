//! The tools that compare a time range with a baseline: `diagnose`, `error_groups` and `changes`.

use serde_json::{Value, json};

use super::call::{ToolCall, caveats};
use super::report::{ReportList, ToolReport, entries, without};
use super::services::check_service_name;
use crate::http::error::ApiError;

/// The limit of `/api/errors`, and how many groups are more than fit into a report.
const GROUPS_MAX: usize = 1_000;
const GROUPS_PER_PAGE: usize = 100;

/// Number of versions or entry points of an error group, and of operations of a release.
const BREAKDOWN_MAX: usize = 3;

const NARROW: &str = "Or narrow it with service, or a shorter time range.";

pub(super) async fn diagnose(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let scope = call.forward(&["service", "query", "about"]);
    let found = call.get("/api/diagnose", &with_periods(call, &scope)?).await?;
    let causes = entries(&found["causes"]);
    let cause = |cause: &Value| without(cause, &["series", "slow_traces", "normal_traces"]);
    let fields = without(&found, &["causes", "series", "affected", "status", "message"]);
    let sampled = call.arguments.query().map(|_| "With a query, all counts are those of a sample.");
    let hints = match causes {
        [] => Vec::from_iter(check_service_name(call).await),
        _ => vec![
            "Durations, rates and shares are rounded estimates. Attributes, exceptions and \
             examples come from a sample of traces."
                .to_owned(),
            "Next: span_details with examples.bad, or compare_traces with both examples."
                .to_owned(),
        ],
    };
    Ok(ToolReport::new(fields, call.link("diagnose", Some(call.arguments.window()?), &scope))
        .with_list(ReportList::page("causes", causes, call.arguments.offset(), cause))
        .with_notes(caveats(&found))
        .with_notes(sampled)
        .with_notes(hints))
}

pub(super) async fn list_error_groups(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (scope, offset) = (call.forward(&["service", "query"]), call.arguments.offset());
    let mut parameters = with_periods(call, &scope)?;
    parameters.push(("limit", offset.saturating_add(GROUPS_PER_PAGE).min(GROUPS_MAX).to_string()));
    let found = call.get("/api/errors", &parameters).await?;
    let groups = entries(&found["groups"]);
    let group = |group: &Value| {
        let mut row = without(group, &["id", "series", "new", "examples", "query"]);
        for name in ["versions", "entry_points"] {
            keep_first(&mut row[name], BREAKDOWN_MAX);
        }
        row["example"] = group["examples"][0].clone();
        if row["example_message"] == group["message"] {
            row["example_message"] = Value::Null;
        }
        without(&row, &[])
    };
    let list = ReportList::page("groups", groups, offset, group);
    let sampled = (found["sampled"] == true)
        .then_some("The total, and the counts of groups with sampled=true, are estimates.");
    let fields = without(&found, &["groups", "step_seconds", "status", "message"]);
    Ok(ToolReport::new(fields, call.link("errors", Some(call.arguments.window()?), &scope))
        .with_list(list.with_total(count(&found["groups_total"])).with_advice(NARROW))
        .with_notes(caveats(&found))
        .with_notes(sampled)
        .with_notes(if groups.is_empty() { check_service_name(call).await } else { None }))
}

pub(super) async fn list_changes(call: &ToolCall) -> Result<ToolReport, ApiError> {
    const LISTS: [&str; 4] = ["releases", "services", "dependencies", "operations"];
    let scope = call.forward(&["service"]);
    let found = call.get("/api/changes", &with_periods(call, &scope)?).await?;
    let fields = ["start", "end", "baseline_start", "baseline_end"];
    let fields = Value::from_iter(fields.map(|name| (name, found[name].clone())));
    let link =
        call.link(&super::services::service_page(call, ""), Some(call.arguments.window()?), &[]);
    let mut report = ToolReport::new(fields, link).with_notes(caveats(&found));
    let change = |change: &Value| {
        let mut row = change.clone();
        // With a service, there is room for all operations of its releases.
        if scope.is_empty() {
            keep_first(&mut row["operations"], BREAKDOWN_MAX);
        }
        without(&row, &["series"])
    };
    for name in LISTS {
        let list = ReportList::page(name, entries(&found[name]), call.arguments.offset(), change);
        let total = count(&found[format!("{name}_total")]);
        report = report.with_list(list.with_total(total).with_advice(NARROW));
    }
    Ok(match LISTS.iter().all(|name| entries(&found[name]).is_empty()) {
        true => report.with_notes(check_service_name(call).await),
        false => report.with_notes(["Percentiles, shares and rates are rounded estimates."]),
    })
}

/// Adds the time range and the baseline to the parameters of a route.
fn with_periods(
    call: &ToolCall,
    scope: &[(&'static str, String)],
) -> Result<Vec<(&'static str, String)>, ApiError> {
    let mut parameters = [scope, &call.arguments.window()?.parameters()].concat();
    for name in ["baseline_start", "baseline_end"] {
        let seconds = call.arguments.time(name)?.map(|nanos| nanos / 1_000_000_000);
        parameters.extend(seconds.map(|seconds| (name, seconds.to_string())));
    }
    Ok(parameters)
}

fn keep_first(list: &mut Value, kept: usize) {
    if let Some(list) = list.as_array_mut().filter(|list| list.len() > kept) {
        list.truncate(kept);
        list.push(json!("…[more entries]"));
    }
}

fn count(number: &Value) -> Option<usize> {
    usize::try_from(number.as_u64()?).ok()
}
