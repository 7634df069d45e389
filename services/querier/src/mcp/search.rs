//! The tool `search_traces`.

use clew_api::search::{HIGHLIGHT_ATTRIBUTE, TranslateQuery};
use clew_coordinator::SearchProgress;
use clew_proto::common::v1::KeyValue;
use clew_proto::tempopb::{Span, SpanSet, TraceSearchMetadata};
use clew_traceql::Static;
use clew_traceql::conditions::{SERVICE_FIELD, service_equals};
use serde_json::{Value, json};

use super::arguments::{format_seconds, invalid};
use super::call::{ToolCall, check_size};
use super::report::{ReportList, ToolReport, millis, without};
use super::services::suggest_names;
use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;
use crate::tempo::handlers::parse_search_request;
use crate::tempo::responses::{SearchPolicy, run_search};
use crate::tempo::scalar_values::to_json;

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
    let mut filters = vec![("q", query.clone())];
    match call.arguments.text("sort") {
        Some("slowest") => filters.push(("sort", "duration".to_owned())),
        Some("most_spans") => filters.push(("sort", "spans".to_owned())),
        _ => {}
    }
    let parameters = [
        filters.clone(),
        call.scope_parameters(),
        window.parameters(),
        vec![("limit", requested.to_string())],
    ];
    let ToolCall { api, tenants, partial, .. } = call;
    let policy = SearchPolicy::without_cursor(api, *partial, api.config.query_timeout.0);
    let search = async {
        let request =
            parse_search_request(api, tenants, &QueryParams::from_pairs(parameters.concat()))?;
        run_search(api, tenants, &request, policy, &SearchProgress::default()).await
    };
    let (found, incomplete) = call.run("search", search).await?;
    check_size(&found.response)?;
    let traces = &found.response.traces;
    let is_whole = traces.len() < requested && incomplete.is_none();
    let list = ReportList::page("traces", traces, offset, trace_row)
        .with_limit(limit)
        .with_total(is_whole.then_some(traces.len()))
        .with_advice("Pass the start and end of this result, so that the list does not move.");
    let suggestions = if traces.is_empty() { suggest_changes(call, &query).await } else { None };
    let mut fields = window.to_json();
    fields["query"] = query.into();
    Ok(ToolReport::new(fields, call.link("search", Some(window), &filters))
        .with_list(list)
        .with_notes(incomplete)
        .with_notes(suggestions))
}

/// What the names that no span has may have meant.
async fn suggest_changes(call: &ToolCall, query: &str) -> Option<String> {
    if let Some(suggestion) = suggest_names(call).await {
        return Some(suggestion);
    }
    let range = call.arguments.window().ok()?.range();
    let request = TranslateQuery { q: Some(query.to_owned()), range, suggest: Some(true) };
    let suggestions = call.query(request).await.ok()?.0.suggestions?;
    (!suggestions.is_empty()).then(|| suggestions.join(" "))
}

fn build_query(call: &ToolCall) -> Result<String, ApiError> {
    let arguments = &call.arguments;
    let quoted = |name| arguments.text(name).map(|text| Static::String(text.into()).to_string());
    let conditions = [
        arguments.text("service").map(service_equals),
        quoted("operation").map(|name| format!("name = {name}")),
        quoted("text"),
        arguments.is_true("errors_only").then(|| "status = error".to_owned()),
        arguments.duration_nanos("min_duration")?.map(|nanos| format!("duration >= {nanos}ns")),
    ];
    let conditions = Vec::from_iter(conditions.into_iter().flatten()).join(" && ");
    match arguments.query() {
        None => Ok(format!("{{ {conditions} }} | select({SERVICE_FIELD}, name, status)")),
        Some(query) if conditions.is_empty() => Ok(query),
        Some(_) => Err(ApiError::bad_request(format!(
            "give either query or the other filters. In the query, these are: {conditions}"
        ))),
    }
}

fn trace_row(trace: &TraceSearchMetadata) -> Value {
    let services = || trace.service_stats.iter().map(|service| &service.stats);
    let row = json!({
        "trace_id": trace.trace_id,
        "root_service": trace.root_service_name,
        "root_operation": trace.root_trace_name,
        "start": format_seconds(trace.start_time_unix_nano / 1_000_000_000),
        "duration_whole_ms": trace.duration_ms,
        "span_count": services().map(|stats| u64::from(stats.span_count)).sum::<u64>(),
        "error_count": services().map(|stats| u64::from(stats.error_count)).sum::<u64>(),
        "sampling_weight": (trace.weight > 1).then_some(trace.weight),
        "spansets": Value::from_iter(trace.span_sets.iter().map(spanset_row)),
    });
    without(&row, &[])
}

fn spanset_row(set: &SpanSet) -> Value {
    let row = json!({
        "matched": set.matched,
        "by": plain_attributes(&set.attributes),
        "first": Value::from_iter(set.spans.iter().map(span_row)),
    });
    without(&row, &[])
}

fn span_row(span: &Span) -> Value {
    let mut attributes = span.attributes.clone();
    attributes.retain(|pair| pair.key != HIGHLIGHT_ATTRIBUTE);
    let row = json!({
        "span_id": span.span_id,
        "name": span.name,
        "duration_ms": millis(span.duration_nanos),
        "attributes": plain_attributes(&attributes),
    });
    without(&row, &[])
}

/// Attributes as an object, or null if there are none.
pub(super) fn plain_attributes(attributes: &[KeyValue]) -> Value {
    let pair =
        |pair: &KeyValue| (pair.key.clone(), to_json(pair.value.clone().and_then(|any| any.value)));
    match attributes {
        [] => Value::Null,
        pairs => pairs.iter().map(pair).collect(),
    }
}
