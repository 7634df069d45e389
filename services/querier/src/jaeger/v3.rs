//! Jaeger's API v3 over HTTP, whose traces are OTLP. Responses have no field for what is missing,
//! so a failure to read something fails the request.

use std::collections::{BTreeSet, HashSet};

use axum::response::Response;
use clew_coordinator::{MissingSources, PartialResult};
use clew_model::otlp::{IdStyle, SpanView, stream_resource_spans_json};
use clew_model::{TimeRange, TraceId};
use clew_runtime::{ServiceError, memory_budget};
use futures::TryStreamExt as _;
use http::StatusCode;
use serde_json::{Value, json};

use super::filter::JaegerFilter;
use super::params::{JaegerParams, required};
use super::v1::{DependencyLink, list_links, list_operations};
use super::{find_trace, shown_service};
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::response::{json, serialize_json, with_weight_header};
use crate::trace_reader::{FetchedTrace, TraceReader, TraceSearch};

/// A trace is about this many times larger as OTLP/JSON.
const JSON_GROWTH: u64 = 4;

pub(super) fn error_body(error: &ApiError) -> Value {
    json!({"error": {"httpCode": error.status.as_u16(), "message": error.message}})
}

/// `GET /api/v3/services`
pub(super) async fn services(reader: &TraceReader<'_>) -> QueryOutcome<Response> {
    let PartialResult { value, missing } = reader.list_services().await?;
    let names: BTreeSet<&str> = value.iter().map(|name| shown_service(name)).collect();
    respond(&json!({"services": names}), missing)
}

/// `GET /api/v3/operations`
pub(super) async fn operations(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
) -> QueryOutcome<Response> {
    let PartialResult { value, missing } = list_operations(reader, parameters, "internal").await?;
    respond(&json!({"operations": value}), missing)
}

/// `GET /api/v3/traces/{id}`
pub(super) async fn trace(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
    id: TraceId,
) -> QueryOutcome<Response> {
    // These are only hints, and a trace is returned whole wherever it is.
    parameters.timestamp("startTime")?;
    parameters.timestamp("endTime")?;
    let PartialResult { value, missing } = find_trace(reader, id).await?;
    let weight = value.weight;
    let value = with_weight_header(encode_traces(reader, vec![value]).await?, weight);
    Ok(PartialResult { value, missing })
}

/// `GET /api/v3/traces`
pub(super) async fn search(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
) -> QueryOutcome<Response> {
    let PartialResult { value, missing } = reader.search_traces(&parse_search(parameters)?).await?;
    if value.is_empty() && missing.is_empty() {
        return Err(ApiError::new(StatusCode::NOT_FOUND, "No traces found"));
    }
    Ok(PartialResult { value: encode_traces(reader, value).await?, missing })
}

/// `GET /api/v3/trace-summaries`. Each trace is dropped as soon as it is summarised.
pub(super) async fn summaries(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
) -> QueryOutcome<Response> {
    let PartialResult { value, mut missing } =
        reader.locate_traces(&parse_search(parameters)?).await?;
    let (mut body, mut lookups) = (String::from("{\"summaries\":["), reader.stream_traces(value));
    let (mut reservation, mut separator) = (memory_budget::new_reservation(), "");
    while let Some(lookup) = lookups.try_next().await? {
        missing.merge(lookup.missing);
        let Some(fetched) = lookup.value else { continue };
        let summary =
            reader.api.coordinator.compute(move || summarize(&fetched).to_string()).await?;
        reservation.grow(summary.len() as u64).await.map_err(ServiceError::from)?;
        body.extend([std::mem::replace(&mut separator, ","), &summary]);
    }
    reader.check_complete(&missing)?;
    Ok(PartialResult { value: json(body + "]}"), missing })
}

/// `GET /api/v3/dependencies`
pub(super) async fn dependencies(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
) -> QueryOutcome<Response> {
    let range = parse_range(parameters, "startTime", "endTime")?;
    let PartialResult { value, missing } = list_links(reader, range).await?;
    // In the JSON of protobuf, 64-bit integers are strings.
    let link = |DependencyLink { parent, child, call_count }| json!({"parent": parent, "child": child, "callCount": call_count.to_string()});
    respond(&json!({"dependencies": value.into_iter().map(link).collect::<Vec<_>>()}), missing)
}

fn parse_search(parameters: &JaegerParams) -> Result<TraceSearch, ApiError> {
    if parameters.get("query.filter").is_some() {
        return Err(ApiError::bad_request("query.filter is not supported: use query.attributes"));
    }
    let filter = JaegerFilter {
        service: parameters.get("query.serviceName"),
        operation: parameters.get("query.operationName").or(parameters.get("query.spanName")),
        kinds: Vec::new(),
        min_duration: parameters.duration("query.durationMin")?,
        max_duration: parameters.duration("query.durationMax")?,
        tags: parameters.tags("query.attributes")?.into_iter().collect(),
    };
    Ok(TraceSearch {
        query: filter.to_traceql()?,
        range: parse_range(parameters, "query.startTimeMin", "query.startTimeMax")?,
        limit: parameters.limit(&["query.searchDepth", "query.numTraces"])?,
    })
}

fn parse_range(parameters: &JaegerParams, from: &str, to: &str) -> Result<TimeRange, ApiError> {
    let time = |name| parameters.timestamp(name)?.ok_or_else(|| required(name));
    let (start, end) = (time(from)?, time(to)?);
    if end <= start {
        return Err(ApiError::bad_request(format!("{from} must be before {to}")));
    }
    Ok(TimeRange { start, end })
}

fn respond(body: &Value, missing: MissingSources) -> QueryOutcome<Response> {
    Ok(PartialResult { value: serialize_json(body)?, missing })
}

/// The spans of all traces in one list.
async fn encode_traces(
    reader: &TraceReader<'_>,
    traces: Vec<FetchedTrace>,
) -> Result<Response, ApiError> {
    let wrapper = [r#"{"result":{"resourceSpans":["#, "]}}"];
    // Grafana's decoder refuses the names of enums.
    let response = reader.encode_traces(traces, JSON_GROWTH, wrapper, |trace, out| {
        stream_resource_spans_json(trace, IdStyle::HexWithEnumNumbers, out)
    });
    response.await
}

fn summarize(fetched: &FetchedTrace) -> Value {
    let trace = &fetched.trace;
    let summary = trace.summary();
    let spans = || {
        trace.spans.iter().filter_map(|record| Some((SpanView::parse(&record.bytes).ok()?, record)))
    };
    let ids: HashSet<_> = spans().filter_map(|(span, _)| span.span()).collect();
    let orphans = || spans().filter(|(span, _)| span.parent().is_some_and(|id| !ids.contains(&id)));
    // While the root is missing, the first span that lacks its parent names the trace.
    let root = summary.root_service.as_deref().zip(summary.root_name.as_deref()).or_else(|| {
        let (span, record) = orphans().min_by_key(|(span, _)| span.start_unix_nanos)?;
        Some((record.resource.service_name().unwrap_or_default(), span.name))
    });
    let (root_service, root_name) = root.unwrap_or_default();
    let services = summary.services.iter().map(|service| {
        json!({
            "name": shown_service(&service.name),
            "spanCount": service.spans,
            "errorSpanCount": service.errors,
        })
    });
    let (start, end) = (summary.start.0.to_string(), summary.end.0.to_string());
    json!({
        "traceId": trace.id.to_string(),
        "rootServiceName": shown_service(root_service),
        "rootOperationName": root_name,
        // Releases of Jaeger's UI read the times under one name or the other.
        "minStartTimeUnixNano": start,
        "maxEndTimeUnixNano": end,
        "minTime": start,
        "maxTime": end,
        "spanCount": summary.span_count,
        "errorSpanCount": summary.error_count,
        "orphanSpanCount": orphans().count(),
        "services": services.collect::<Vec<_>>(),
    })
}
