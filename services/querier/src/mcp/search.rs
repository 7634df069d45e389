//! The tool `search_traces`.

use clew_traceql::Static;
use serde_json::{Value, json};

use super::arguments::{format_seconds, invalid};
use super::call::{ToolCall, caveats};
use super::report::{ReportList, ToolReport, entries, millis, without};
use super::services::check_service_name;
use crate::http::error::ApiError;

const DEFAULT_LIMIT: usize = 10;

/// More traces than this never fit into a report.
const LIMIT_MAX: usize = 100;

/// Each page searches for the traces of the earlier ones again.
const OFFSET_MAX: usize = 1_000;

pub(super) async fn search_traces(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (window, offset) = (call.arguments.window()?, call.arguments.offset());
    if offset > OFFSET_MAX {
        let advice = format!("use at most {OFFSET_MAX}, and narrow the filter or the time range");
        return Err(invalid("offset", &offset.to_string(), &advice));
    }
    let limit = call.arguments.count("limit").filter(|limit| *limit > 0);
    let limit = limit.unwrap_or(DEFAULT_LIMIT).min(LIMIT_MAX);
    // One more shows whether the list is complete.
    let requested = match call.api.limits.for_tenants(&call.tenants).limit_max {
        0 => offset + limit + 1,
        max => (offset + limit + 1).min(max as usize),
    };
    let query = build_query(call)?;
    let mut scope = vec![("q", query.clone())];
    match call.arguments.text("sort") {
        Some("slowest") => scope.push(("sort", "duration".to_owned())),
        Some("most_spans") => scope.push(("sort", "spans".to_owned())),
        _ => {}
    }
    let parameters = [scope.clone(), window.parameters(), vec![("limit", requested.to_string())]];
    let found = call.get("/api/search", &parameters.concat()).await?;
    let traces = entries(&found["traces"]);
    let list = ReportList::page("traces", traces, offset, trace_row)
        .with_limit(limit)
        .with_total((traces.len() < requested).then_some(traces.len()))
        .with_advice("Pass the start and end of this result, so that the list does not move.");
    let mut fields = window.to_json();
    fields["query"] = query.into();
    Ok(ToolReport::new(fields, call.link("search", Some(window), &scope))
        .with_list(list)
        .with_notes(caveats(&found))
        .with_notes(if traces.is_empty() { check_service_name(call).await } else { None }))
}

fn build_query(call: &ToolCall) -> Result<String, ApiError> {
    let arguments = &call.arguments;
    let quoted = |name| arguments.text(name).map(|text| Static::String(text.into()).to_string());
    let conditions = [
        quoted("service").map(|name| format!("resource.service.name = {name}")),
        quoted("operation").map(|name| format!("name = {name}")),
        quoted("text"),
        arguments.is_true("errors_only").then(|| "status = error".to_owned()),
        arguments.duration_nanos("min_duration")?.map(|nanos| format!("duration >= {nanos}ns")),
    ];
    let conditions = Vec::from_iter(conditions.into_iter().flatten()).join(" && ");
    match arguments.query() {
        None => Ok(format!("{{ {conditions} }} | select(resource.service.name, name, status)")),
        Some(query) if conditions.is_empty() => Ok(query),
        Some(_) => Err(ApiError::bad_request(format!(
            "give either query or the other filters. In the query, these are: {conditions}"
        ))),
    }
}

fn trace_row(trace: &Value) -> Value {
    let sum = |name: &str| -> u64 {
        let services = trace["serviceStats"].as_object().into_iter().flatten();
        services.filter_map(|(_, stats)| stats[name].as_u64()).sum()
    };
    let set = |set: &Value| {
        let spans = Value::from_iter(entries(&set["spans"]).iter().map(span_row));
        let row = json!({ "matched": set["matched"], "by": plain_attributes(&set["attributes"]), "first": spans });
        without(&row, &[])
    };
    let row = json!({
        "trace_id": trace["traceID"],
        "root_service": trace["rootServiceName"],
        "root_operation": trace["rootTraceName"],
        "start": format_seconds(parse_integer(&trace["startTimeUnixNano"]) / 1_000_000_000),
        "duration_whole_ms": trace["durationMs"].as_u64().unwrap_or(0),
        "span_count": sum("spanCount"),
        "error_count": sum("errorCount"),
        "sampling_weight": trace["weight"],
        "spansets": Value::from_iter(entries(&trace["spanSets"]).iter().map(set)),
    });
    without(&row, &[])
}

fn span_row(span: &Value) -> Value {
    let row = json!({
        "span_id": span["spanID"],
        "name": span["name"],
        "duration_ms": millis(parse_integer(&span["durationNanos"])),
        "attributes": plain_attributes(&span["attributes"]),
    });
    without(&row, &[])
}

/// Protobuf-JSON has 64-bit integers as strings.
pub(super) fn parse_integer(text: &Value) -> u64 {
    text.as_str().and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// Attributes in protobuf-JSON as an object, or null if there are none.
pub(super) fn plain_attributes(attributes: &Value) -> Value {
    let pair = |pair: &Value| Some((pair["key"].as_str()?.to_owned(), plain_value(&pair["value"])));
    match entries(attributes) {
        [] => Value::Null,
        pairs => pairs.iter().filter_map(pair).collect(),
    }
}

fn plain_value(typed: &Value) -> Value {
    let Some((kind, value)) = typed.as_object().and_then(|typed| typed.iter().next()) else {
        return Value::Null;
    };
    match kind.as_str() {
        "intValue" => value.as_str().and_then(|text| text.parse::<i64>().ok()).into(),
        "arrayValue" => entries(&value["values"]).iter().map(plain_value).collect(),
        "kvlistValue" => plain_attributes(&value["values"]),
        _ => value.clone(),
    }
}
