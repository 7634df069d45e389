//! The API of Jaeger's UI, which Grafana, Kiali and most scripts use as well.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use axum::response::Response;
use clew_coordinator::{MissingSources, PartialResult};
use clew_jaeger::{JaegerTrace, format_trace_id};
use clew_model::time::parse_duration;
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_rollup::MINUTE_NANOS;
use clew_traceql::SpanKind;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::filter::JaegerFilter;
use super::params::{JaegerParams, parse_trace_id};
use super::{find_trace, shown_service, stored_service};
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::response::{encoding_error, json, with_weight_header};
use crate::trace_reader::{FetchedTrace, TraceReader, TraceSearch, fetched_bytes};

pub(super) const TRACE_NOT_FOUND: &str = "trace not found";

/// Jaeger's ranges for requests that name none.
const SEARCH_LOOKBACK: Duration = Duration::from_secs(48 * 3_600);
const DEPENDENCIES_LOOKBACK: Duration = Duration::from_secs(24 * 3_600);

/// A trace is about this many times larger in Jaeger's JSON.
const JSON_GROWTH: u64 = 5;

/// What every response is wrapped in.
#[derive(Serialize)]
struct JaegerEnvelope<T> {
    data: T,
    total: usize,
    limit: usize,
    offset: usize,
    errors: Option<Vec<Value>>,
}

impl<T: Serialize> JaegerEnvelope<T> {
    /// `errors` also says what is `missing`.
    fn new(data: T, total: usize, mut errors: Vec<Value>, missing: &MissingSources) -> Self {
        let incomplete = missing.message().map(|why| format!("the response is incomplete: {why}"));
        errors.extend(incomplete.map(|message| json!({"msg": message})));
        let errors = Some(errors).filter(|errors| !errors.is_empty());
        JaegerEnvelope { data, total, limit: 0, offset: 0, errors }
    }
}

/// A trace that is converted while it is written, so that only one is in memory twice.
struct LazyJaegerTrace(FetchedTrace);

impl Serialize for LazyJaegerTrace {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut trace = JaegerTrace::from_otlp(&self.0.trace);
        if self.0.too_large {
            trace.warnings.push("the trace is too large, so some spans are left out".to_owned());
        }
        trace.warnings.extend(self.0.logs_notice.clone());
        trace.serialize(serializer)
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DependencyLink {
    pub(super) parent: String,
    pub(super) child: String,
    pub(super) call_count: u64,
}

pub(super) fn error_body(error: &ApiError) -> Value {
    let errors = vec![json!({"code": error.status.as_u16(), "msg": error.message})];
    json!(JaegerEnvelope::new((), 0, errors, &MissingSources::default()))
}

/// `GET /api/services`
pub(super) async fn services(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
) -> QueryOutcome<Response> {
    let PartialResult { value, missing } = reader.list_services().await?;
    let names: BTreeSet<&str> = value.iter().map(|name| shown_service(name)).collect();
    respond(parameters, &names, names.len(), missing)
}

/// `GET /api/services/{service}/operations`
pub(super) async fn operation_names(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
    service: &str,
) -> QueryOutcome<Response> {
    let PartialResult { value, missing } = reader.list_operations(stored_service(service)).await?;
    let names: BTreeSet<String> = value.into_iter().map(|operation| operation.name).collect();
    respond(parameters, &names, names.len(), missing)
}

/// `GET /api/operations`
pub(super) async fn operations(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
) -> QueryOutcome<Response> {
    let PartialResult { value, missing } = list_operations(reader, parameters, "").await?;
    respond(parameters, &value, value.len(), missing)
}

/// The operations of the requested service and kinds. The two APIs differ in what they call the
/// kind of a span that has none.
pub(super) async fn list_operations(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
    unspecified: &'static str,
) -> QueryOutcome<Vec<Value>> {
    let (service, kinds) = (parameters.require("service")?, parameters.span_kinds()?);
    let PartialResult { value, missing } = reader.list_operations(stored_service(service)).await?;
    let shown =
        |kind: SpanKind| if kind == SpanKind::Unspecified { unspecified } else { kind.as_str() };
    let is_wanted =
        |kind| kinds.is_empty() || kinds.iter().any(|wanted| shown(*wanted) == shown(kind));
    let wanted = value.into_iter().filter(|operation| is_wanted(operation.kind));
    let pairs: BTreeSet<_> =
        wanted.map(|operation| (operation.name, shown(operation.kind))).collect();
    let value = pairs.into_iter().map(|(name, kind)| json!({"name": name, "spanKind": kind}));
    Ok(PartialResult { value: value.collect(), missing })
}

/// `GET /api/traces`
pub(super) async fn search(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
) -> QueryOutcome<Response> {
    let mut ids = parameters.all("traceID").map(parse_trace_id).collect::<Result<Vec<_>, _>>()?;
    if ids.is_empty() {
        let found = reader.search_traces(&parse_search(reader, parameters)?).await?;
        return respond_with_traces(reader, parameters, found, Vec::new()).await;
    }
    let mut seen = BTreeSet::new();
    ids.retain(|id| seen.insert(*id));
    let found = reader.fetch_traces(&ids).await?;
    reader.check_complete(&found.missing)?;
    ids.retain(|id| found.value.iter().all(|fetched| fetched.trace.id != *id));
    let not_found = |id| json!({"msg": TRACE_NOT_FOUND, "traceID": format_trace_id(id)});
    respond_with_traces(reader, parameters, found, ids.into_iter().map(not_found).collect()).await
}

/// `GET /api/traces/{id}`
pub(super) async fn trace(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
    id: TraceId,
) -> QueryOutcome<Response> {
    // These are only hints, and a trace is returned whole wherever it is.
    parameters.time_in_micros("start")?;
    parameters.time_in_micros("end")?;
    let PartialResult { value, missing } = find_trace(reader, id).await?;
    let weight = value.weight;
    let found = PartialResult { value: vec![value], missing };
    let response = respond_with_traces(reader, parameters, found, Vec::new()).await?;
    Ok(PartialResult { value: with_weight_header(response.value, weight), ..response })
}

/// `GET /api/dependencies`
pub(super) async fn dependencies(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
) -> QueryOutcome<Response> {
    let end = parameters.time_in_millis("endTs")?;
    let end = end.unwrap_or_else(|| reader.api.deps.clock.now_unix());
    let longest = Some(reader.limits.metrics_range_max.0).filter(|longest| !longest.is_zero());
    let default = DEPENDENCIES_LOOKBACK.min(longest.unwrap_or(Duration::MAX));
    let lookback = parameters.duration_in_millis("lookback")?.unwrap_or(default);
    let start = end.saturating_sub(lookback);
    let PartialResult { mut value, missing } = list_links(reader, TimeRange { start, end }).await?;
    if let Some(service) = parameters.get("service") {
        value.retain(|link| link.parent == service || link.child == service);
    }
    respond(parameters, &value, 0, missing)
}

/// The calls between services. Jaeger's graph has no nodes for databases and queues.
pub(super) async fn list_links(
    reader: &TraceReader<'_>,
    range: TimeRange,
) -> QueryOutcome<Vec<DependencyLink>> {
    let PartialResult { value, missing } = reader.list_dependencies(range).await?;
    let mut links: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for edge in value.iter().filter(|edge| edge.is_between_services) {
        let calls =
            links.entry((shown_service(&edge.parent), shown_service(&edge.child))).or_default();
        *calls = calls.saturating_add(edge.calls);
    }
    let link = |((parent, child), call_count): ((&str, &str), u64)| DependencyLink {
        parent: parent.to_owned(),
        child: child.to_owned(),
        call_count,
    };
    Ok(PartialResult { value: links.into_iter().map(link).collect(), missing })
}

/// `GET /api/metrics/minstep`, in milliseconds. Shorter steps are accepted, but show no more.
pub(super) fn min_step(parameters: &JaegerParams) -> QueryOutcome<Response> {
    respond(parameters, &(MINUTE_NANOS / 1_000_000), 0, MissingSources::default())
}

fn parse_search(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
) -> Result<TraceSearch, ApiError> {
    let mut tags = BTreeMap::new();
    for tag in parameters.all("tag") {
        let (key, value) = tag.split_once(':').ok_or_else(|| {
            ApiError::bad_request(format!(
                "malformed 'tag' parameter, expecting key:value, received: {tag}"
            ))
        })?;
        tags.insert(key.to_owned(), value.to_owned());
    }
    tags.extend(parameters.tags("tags")?);
    let (range, limit) = (parse_range(reader, parameters)?, parameters.limit(&["limit"])?);
    let filter = JaegerFilter {
        operation: parameters.get("operation"),
        kinds: parameters.span_kinds()?,
        min_duration: parameters.duration("minDuration")?,
        max_duration: parameters.duration("maxDuration")?,
        service: Some(parameters.require("service")?),
        tags,
    };
    Ok(TraceSearch { query: filter.to_traceql()?, range, limit })
}

fn parse_range(reader: &TraceReader<'_>, parameters: &JaegerParams) -> Result<TimeRange, ApiError> {
    let end = parameters.time_in_micros("end")?;
    // The last microsecond is included.
    let end = end.map(|end| UnixNanos(end.0.saturating_add(999)));
    let end = end.unwrap_or_else(|| reader.api.deps.clock.now_unix());
    // Jaeger's UI also sends words such as `custom`.
    let lookback = parameters.get("lookback").and_then(|text| parse_duration(text).ok());
    let start = match (parameters.time_in_micros("start")?, lookback) {
        (Some(start), _) => start,
        (None, Some(lookback)) => end.saturating_sub(lookback),
        (None, None) => reader.default_range(end, SEARCH_LOOKBACK).start,
    };
    if end < start {
        return Err(ApiError::bad_request("'start' must not be after 'end'"));
    }
    Ok(TimeRange { start, end })
}

fn respond(
    parameters: &JaegerParams,
    data: &impl Serialize,
    total: usize,
    missing: MissingSources,
) -> QueryOutcome<Response> {
    let envelope = JaegerEnvelope::new(data, total, Vec::new(), &missing);
    let mut body = Vec::new();
    encode(&envelope, parameters.is_pretty(), &mut body).map_err(|error| encoding_error(&error))?;
    Ok(PartialResult { value: json(body), missing })
}

async fn respond_with_traces(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
    PartialResult { value, missing }: PartialResult<Vec<FetchedTrace>>,
    errors: Vec<Value>,
) -> QueryOutcome<Response> {
    let bytes = fetched_bytes(&value);
    let traces: Vec<_> = value.into_iter().map(LazyJaegerTrace).collect();
    let (envelope, is_pretty) =
        (JaegerEnvelope::new(traces, 0, errors, &missing), parameters.is_pretty());
    let expected = JSON_GROWTH * bytes * if is_pretty { 3 } else { 1 };
    let value =
        reader.api.encode_json(expected, move |out| encode(&envelope, is_pretty, out)).await?;
    Ok(PartialResult { value, missing })
}

pub(super) fn encode(
    value: &impl Serialize,
    is_pretty: bool,
    out: impl io::Write,
) -> io::Result<()> {
    match is_pretty {
        true => Ok(serde_json::to_writer_pretty(out, value)?),
        false => Ok(serde_json::to_writer(out, value)?),
    }
}
