//! The tools that compare a time range with a baseline: `diagnose`, `error_groups`, `changes` and
//! `operation_tree`.

use clew_api::changes::{ChangesQuery, ComparedRelease, PresenceEvent, ReleaseCheckQuery};
use clew_api::diagnose::{CauseImpact, CauseReport, DiagnoseQuery, DiagnoseResponse};
use clew_api::errors::{ErrorGroupSummary, ErrorsQuery};
use clew_api::operation_tree::OperationTreeQuery;
use clew_api::{ComparisonQuery, ESTIMATE_NOTE, PartialNotice, parse_variant};
use serde::Serialize;
use serde_json::{Value, json};

use super::call::ToolCall;
use super::report::{ReportList, ToolReport, without};
use super::services::service_page;
use crate::http::error::ApiError;

/// More groups than this never fit into a report.
const GROUPS_PER_PAGE: usize = 100;

/// Number of versions or entry points of an error group, and of operations of a release.
const BREAKDOWN_MAX: usize = 3;

const NARROW: &str = "Or narrow it with service, or a shorter time range.";

pub(super) async fn diagnose(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let scope = call.forward(&["service", "query", "about"]);
    let query = DiagnoseQuery {
        slo: None,
        comparison: comparison(call)?,
        scope: call.arguments.scope(),
        service: call.arguments.service(),
        q: call.arguments.query(),
        about: call.arguments.text("about").and_then(parse_variant),
        quantile: None,
        quick: None,
    };
    let (mut found, incomplete) = call.query(query).await?;
    let causes = std::mem::take(&mut found.causes);
    let suggestion = found.suggestion.take();
    let estimated = found.estimated.map(|_| ESTIMATE_NOTE);
    let partial = PartialNotice::default();
    let fields = compact(&DiagnoseResponse { series: None, affected: None, partial, ..found });
    let sampled = call.arguments.query().map(|_| "With a query, all counts are those of a sample.");
    let hints = match causes[..] {
        [] => Vec::from_iter(suggestion),
        _ => vec![
            "Durations, rates and shares are rounded estimates. Attributes, exceptions and \
             examples come from a sample of traces."
                .to_owned(),
            "Next: span_details with examples.bad, or compare_traces with both examples."
                .to_owned(),
        ],
    };
    Ok(ToolReport::new(fields, call.link("diagnose", Some(call.arguments.window()?), &scope))
        .with_list(ReportList::page("causes", &causes, call.arguments.offset(), cause_row))
        .with_notes(incomplete)
        .with_notes(sampled)
        .with_notes(estimated)
        .with_notes(hints))
}

/// Of its figures, it only keeps the queries of the affected spans, because they are long.
pub(super) fn cause_row(cause: &CauseReport) -> Value {
    let mut cause = cause.clone();
    cause.only.iter_mut().for_each(|only| only.spans = None);
    let mut row = json!(cause);
    row["affected"] = cause.affected.as_ref().map(impact_row).unwrap_or_default();
    without(&row, &["series", "slow_traces", "normal_traces", "harmed_requests"])
}

pub(super) fn impact_row(impact: &CauseImpact) -> Value {
    without(&json!(impact), &["spans", "bad_spans"])
}

pub(super) async fn list_error_groups(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (scope, offset) = (call.forward(&["service", "query"]), call.arguments.offset());
    let query = ErrorsQuery {
        comparison: comparison(call)?,
        service: call.arguments.service(),
        q: call.arguments.query(),
        scope: call.arguments.scope(),
        limit: Some(offset.saturating_add(GROUPS_PER_PAGE)),
        ..ErrorsQuery::default()
    };
    let (found, incomplete) = call.query(query).await?;
    let list = ReportList::page("groups", &found.groups, offset, group_row);
    let sampled = found
        .sampled
        .then_some("The total, and the counts of groups with sampled=true, are estimates.");
    let fields = json!({
        "start": found.start,
        "end": found.end,
        "baseline_start": found.baseline_start,
        "baseline_end": found.baseline_end,
        "total": found.total,
        "groups_total": found.groups_total,
        "sampled": found.sampled,
    });
    Ok(ToolReport::new(fields, call.link("errors", Some(call.arguments.window()?), &scope))
        .with_list(list.with_total(Some(found.groups_total)).with_advice(NARROW))
        .with_notes(incomplete)
        .with_notes(sampled)
        .with_notes(found.estimated.then_some(ESTIMATE_NOTE))
        .with_notes(found.suggestion))
}

fn group_row(group: &ErrorGroupSummary) -> Value {
    compact(&json!({
        "service": group.service,
        "namespace": group.scope.namespace,
        "environment": group.scope.environment,
        "operation": group.operation,
        "exception_type": group.exception_type,
        "message": group.message,
        "example_message": Some(&group.example_message).filter(|text| **text != group.message),
        "frames": group.frames,
        "spans_unavailable": group.unavailable.then_some(true),
        "count": group.count,
        "baseline_count": group.baseline_count,
        "sampled": group.sampled,
        "trend": group.trend,
        "ordinary": group.ordinary,
        "muted": group.mute.as_ref().map(|_| true),
        "first_seen": group.first_seen,
        "last_seen": group.last_seen,
        "versions": first_entries(&group.versions),
        "entry_points": first_entries(&group.entry_points),
        "peer": group.peer,
        "example": group.examples.first(),
    }))
}

async fn check_release(call: &ToolCall, version: &str) -> Result<ToolReport, ApiError> {
    let query = ReleaseCheckQuery {
        service: call.arguments.service().unwrap_or_default(),
        version: version.to_owned(),
        against: call.arguments.text("against").map(str::to_owned),
        requests_min: None,
        comparison: comparison(call)?,
        scope: call.arguments.scope(),
    };
    let (found, incomplete) = call.query(query).await?;
    let row = |release: &ComparedRelease| without(&json!(release), &["series"]);
    let link = call.link(&service_page(call, ""), Some(call.arguments.window()?), &[]);
    Ok(ToolReport::new(json!({"result": found.result, "reason": found.reason}), link)
        .with_list(ReportList::page("releases", &found.releases, call.arguments.offset(), row))
        .with_notes(incomplete))
}

pub(super) async fn list_changes(call: &ToolCall) -> Result<ToolReport, ApiError> {
    if let Some(version) = call.arguments.text("version") {
        return Box::pin(check_release(call, version)).await;
    }
    let query = ChangesQuery {
        comparison: comparison(call)?,
        scope: call.arguments.scope(),
        service: call.arguments.service(),
        ..ChangesQuery::default()
    };
    let (is_overview, offset) = (query.service.is_none(), call.arguments.offset());
    let (found, incomplete) = call.query(query).await?;
    let fields = json!({
        "start": found.start,
        "end": found.end,
        "baseline_start": found.baseline_start,
        "baseline_end": found.baseline_end,
    });
    let release = |release: &ComparedRelease| {
        let mut release = ComparedRelease { series: Vec::new(), ..release.clone() };
        release.operations.iter_mut().for_each(|operation| operation.spans = None);
        let mut row = json!(release);
        // With a service, there is room for all operations of its releases.
        if is_overview {
            row["operations"] = first_entries(&release.operations);
        }
        compact(&row)
    };
    let events = |name, events: &[PresenceEvent]| ReportList::page(name, events, offset, compact);
    let lists = [
        (ReportList::page("releases", &found.releases, offset, release), found.releases_total),
        (events("services", &found.services), found.services_total),
        (events("dependencies", &found.dependencies), found.dependencies_total),
        (events("operations", &found.operations), found.operations_total),
    ];
    let link = call.link(&service_page(call, ""), Some(call.arguments.window()?), &[]);
    let report = ToolReport::new(fields, link)
        .with_notes(incomplete)
        .with_notes(found.estimated.then_some(ESTIMATE_NOTE));
    let report = match lists.iter().all(|(_, total)| *total == 0) {
        true => report.with_notes(found.suggestion),
        false => report.with_notes(["Percentiles, shares and rates are rounded estimates."]),
    };
    Ok(lists.into_iter().fold(report, |report, (list, total)| {
        report.with_list(list.with_total(Some(total)).with_advice(NARROW))
    }))
}

pub(super) async fn show_operation_tree(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let query = OperationTreeQuery {
        comparison: comparison(call)?,
        scope: call.arguments.scope(),
        service: call.arguments.service().unwrap_or_default(),
        operation: call.arguments.text("operation").map(str::to_owned),
        slowest: Some(call.arguments.is_true("slowest")),
        compare: Some(call.arguments.is_true("compare")),
    };
    let (found, incomplete) = call.query(query).await?;
    let fields =
        json!({ "operation": found.operation, "sample": found.sample, "baseline": found.baseline });
    let link = call.link(&service_page(call, ""), Some(call.arguments.window()?), &[]);
    let truncated = found
        .truncated
        .map(|_| "The time of the deepest or rarest spans counts for their parents.");
    Ok(ToolReport::new(compact(&fields), link)
        .with_list(ReportList::page("nodes", &found.nodes, call.arguments.offset(), compact))
        .with_notes(incomplete)
        .with_notes(found.suggestion)
        .with_notes(truncated)
        .with_notes([
            "Figures are means of a sample. critical_share is the share of a request's time \
             that it waits for this node itself.",
        ]))
}

fn comparison(call: &ToolCall) -> Result<ComparisonQuery, ApiError> {
    Ok(ComparisonQuery {
        range: call.arguments.window()?.range(),
        baseline_start: call.arguments.time("baseline_start")?,
        baseline_end: call.arguments.time("baseline_end")?,
    })
}

pub(super) fn compact(object: &impl Serialize) -> Value {
    without(&json!(object), &[])
}

fn first_entries(list: &[impl Serialize]) -> Value {
    let more = (list.len() > BREAKDOWN_MAX).then(|| json!("…[more entries]"));
    list.iter().take(BREAKDOWN_MAX).map(|entry| json!(entry)).chain(more).collect()
}
