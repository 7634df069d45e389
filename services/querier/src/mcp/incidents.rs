//! The tool `incidents`: the list of incidents, or one with its evidence.

use clew_api::incidents::{INCIDENTS_LIMIT, IncidentReport, IncidentsQuery};
use clew_api::params::TimeRangeParams;
use clew_api::parse_variant;
use clew_coordinator::PartialResult;
use serde_json::{Value, json};

use super::call::ToolCall;
use super::comparison::{cause_row, compact, impact_row};
use super::report::{ReportList, ToolReport, without};
use crate::http::error::ApiError;
use crate::incidents::find_report;

pub(super) async fn report_incidents(call: &ToolCall) -> Result<ToolReport, ApiError> {
    match call.arguments.text("id") {
        Some(id) => show(call, id).await,
        None => list(call).await,
    }
}

async fn list(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (arguments, offset) = (&call.arguments, call.arguments.offset());
    let (start, end) = (arguments.time("start")?, arguments.time("end")?);
    let query = IncidentsQuery {
        range: TimeRangeParams { start, end, since: None },
        scope: arguments.scope(),
        service: arguments.service(),
        state: arguments.text("state").and_then(parse_variant),
        limit: Some(INCIDENTS_LIMIT.max),
        ..IncidentsQuery::default()
    };
    let (found, _) = call.query(query).await?;
    let hint = match found.total {
        0 => "No incident matches. diagnose also finds smaller and more recent changes.",
        _ => "requests_hit is an estimate. Next: this tool with an id, for causes and examples.",
    };
    let list = ReportList::page("incidents", &found.incidents, offset, summary);
    let link = call.link("incidents", None, &call.forward(&["state"]));
    Ok(ToolReport::new(json!({ "total": found.total }), link)
        .with_list(list.with_total(Some(found.total)))
        .with_notes(found.warning)
        .with_notes([hint]))
}

async fn show(call: &ToolCall, id: &str) -> Result<ToolReport, ApiError> {
    let query =
        async { find_report(&call.api, &call.tenants, id).await.map(PartialResult::complete) };
    let ((found, _), offset) = (call.run("incident", query).await?, call.arguments.offset());
    let link = call.link(&format!("incidents/{}", found.id), None, &[]);
    Ok(ToolReport::new(without(&summary(&found), &["notes"]), link)
        .with_list(ReportList::page("causes", &found.causes, offset, cause_row))
        .with_list(ReportList::page("faults", &found.faults, offset, compact))
        .with_list(ReportList::page("endpoints", &found.endpoints, offset, impact_row))
        .with_list(ReportList::page("timeline", &found.timeline, offset, compact))
        .with_notes(found.notes)
        .with_notes(["Figures are rounded estimates. Next: span_details with examples.bad."]))
}

fn summary(incident: &IncidentReport) -> Value {
    without(&json!(incident), &["faults", "causes", "endpoints", "timeline"])
}
