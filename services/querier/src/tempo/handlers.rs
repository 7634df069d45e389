//! The endpoints that read data. They parse parameters, run a query, and encode the response.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use clew_api::PartialNotice;
use clew_coordinator::request::{SearchRequest, TagNamesQuery, TagValuesQuery};
use clew_coordinator::{PartialResult, SearchProgress, SeriesProgress, TraceLookupResult};
use clew_engine::{SpanPruner, traces_bytes};
use clew_model::TenantId;
use clew_model::otlp::encode_for_clients;
use clew_proto::tempopb;
use http::request::Parts;
use http::{StatusCode, Uri};
use prost::Message;

use super::client_options::ResponseFields;
use super::encode::{
    explain_query, instant_json, names_v1, names_v2, range_json, trace_v1_json, trace_v2_json,
    trace_v2_protobuf, values_v1, values_v2,
};
use super::grpc::StreamCaller;
use super::not_found::trace_not_found;
use super::responses::{self, MetricsResult, SearchPolicy};
use super::sse::{search_events, wants_events};
use super::streaming_body::{BodyEncoding, search_body, series_body};
use super::tag_path::tag_from_path;
use super::{metrics_params, params};
use crate::http::admission::run_limited;
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::freshness::accept_max_age;
use crate::http::partial::{PartialMark, PartialResponsePolicy, TRACE_TOO_LARGE};
use crate::http::query_string::QueryParams;
use crate::http::response::{json, protobuf, serialize_json, wants_protobuf, with_weight_header};
use crate::http::tenant;
use crate::state::QuerierState;

/// A response is about this many times larger as JSON.
const JSON_GROWTH: u64 = 4;

/// What all requests have in common.
pub(crate) struct RequestContext {
    pub(super) tenants: Vec<TenantId>,
    pub(crate) parameters: QueryParams,
    protobuf: bool,
    fields: ResponseFields,
}

impl RequestContext {
    /// Also takes parameters from a form, because a URL is too short for the longest queries.
    pub(crate) fn new(api: &QuerierState, head: &Parts, body: &[u8]) -> Result<Self, ApiError> {
        Ok(RequestContext {
            tenants: tenant::request_tenants(&head.headers, &api.config)?,
            parameters: QueryParams::from_url_and_form(head, body)?,
            protobuf: wants_protobuf(&head.headers),
            fields: ResponseFields::from_headers(&head.headers)?,
        })
    }
}

/// `GET /api/traces/{id}`
pub(crate) async fn trace_v1(
    State(api): State<Arc<QuerierState>>,
    Path(id): Path<String>,
    head: Parts,
) -> Response {
    run_limited(&api, "trace_v1", &head.headers, async {
        let context = RequestContext::new(&api, &head, &[])?;
        let PartialResult { value, missing } = find_trace(&api, &context, &id, None).await?;
        check_trace_size(&api, &value)?;
        let Some(trace) = value.trace else {
            // In version 1, the body cannot say that it is partial, and 404 would mean "does not
            // exist".
            return match missing.causes() {
                Some(message) => Err(ApiError::unavailable(message)),
                None => Err(trace_not_found(&api, &context.tenants, &id).await),
            };
        };
        let bytes = traces_bytes(std::slice::from_ref(&trace));
        let response = if context.protobuf {
            api.encode_protobuf(bytes, move |out| encode_for_clients(&trace, out)).await?
        } else {
            api.encode_json(JSON_GROWTH * bytes, move |out| trace_v1_json(&trace, out)).await?
        };
        drop(value.reservations);
        let response = with_weight_header(response, value.weight);
        Ok(api.finish(PartialMark::Hidden.attach(response), &missing))
    })
    .await
}

/// `GET /api/v2/traces/{id}`
pub(crate) async fn trace_v2(
    State(api): State<Arc<QuerierState>>,
    Path(id): Path<String>,
    head: Parts,
) -> Response {
    run_limited(&api, "trace_v2", &head.headers, async {
        let context = RequestContext::new(&api, &head, &[])?;
        let prune = params::parse_prune(&context.parameters, &api.config.query)?;
        let PartialResult { value, mut missing } = find_trace(&api, &context, &id, prune).await?;
        // Grafana ignores the status, and would say that the trace does not exist.
        if context.fields == ResponseFields::Tempo && value.trace.is_none() && value.left_out == 0 {
            if let Some(why) = missing.causes() {
                api.count_missing(&missing);
                return Err(ApiError::unavailable(format!("{why}, so the trace cannot be read")));
            }
            check_trace_size(&api, &value)?;
        }
        if value.left_out > 0 {
            let why = format!("{} spans do not match the filter", value.left_out);
            missing.add("filtered", "trace".to_owned(), why);
        }
        if let Some(why) = size_problem(&api, &value) {
            missing.add(TRACE_TOO_LARGE, "trace".to_owned(), why);
        }
        let message = missing.message();
        let (bytes, weight) = (traces_bytes(value.trace.as_slice()), value.weight);
        let response = if context.protobuf {
            let status = match message {
                Some(_) => tempopb::PartialStatus::Partial,
                None => tempopb::PartialStatus::Complete,
            };
            let rest = tempopb::TraceByIdResponse {
                trace: None,
                metrics: Some(tempopb::TraceByIdMetrics {
                    inspected_bytes: value.inspected_bytes,
                    ..tempopb::TraceByIdMetrics::default()
                }),
                status: status.into(),
                message: message.unwrap_or_default(),
                weight: if weight > 1 { weight } else { 0 },
            };
            api.encode_protobuf(bytes, move |out| {
                trace_v2_protobuf(value.trace.as_ref(), &rest, out)
            })
            .await?
        } else {
            let weight = context.fields.extension(Some(weight)).unwrap_or(1);
            let response = api.encode_json(JSON_GROWTH * bytes, move |out| {
                let (trace, inspected) = (value.trace.as_ref(), value.inspected_bytes);
                trace_v2_json(trace, weight, inspected, message.as_deref(), out)
            });
            response.await?
        };
        drop(value.reservations);
        // Even Grafana shows that a trace is partial.
        Ok(api.finish(PartialMark::Shown.attach(with_weight_header(response, weight)), &missing))
    })
    .await
}

/// Says so if the trace is too large to be returned whole.
pub(crate) fn size_problem(api: &QuerierState, found: &TraceLookupResult) -> Option<String> {
    let max = api.config.query.trace_bytes_max.0;
    found.too_large.then(|| format!("trace exceeds max size (max bytes: {max})"))
}

fn check_trace_size(api: &QuerierState, found: &TraceLookupResult) -> Result<(), ApiError> {
    let refuse = |why| Err(ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, why));
    size_problem(api, found).map_or(Ok(()), refuse)
}

pub(crate) async fn find_trace(
    api: &QuerierState,
    context: &RequestContext,
    id: &str,
    prune: Option<SpanPruner>,
) -> QueryOutcome<TraceLookupResult> {
    let id = params::parse_trace_id(id)?;
    params::check_trace_range(&context.parameters, api.deps.clock.now_unix())?;
    let mut found = api.coordinator.trace(&context.tenants, id, None, prune).await?;
    if let Some(notice) = found.value.logs_notice.take() {
        found.missing.add("cut", "logs".to_owned(), notice);
    }
    Ok(found)
}

/// `GET /api/search`
pub(crate) async fn search(
    State(api): State<Arc<QuerierState>>,
    head: Parts,
    body: Bytes,
) -> Response {
    if wants_events(&head.headers) {
        let events = search_in_events(&api, &head, &body).await;
        return events.unwrap_or_else(IntoResponse::into_response);
    }
    // The time in the queue counts towards the timeout.
    let policy = PartialResponsePolicy::from_headers(&head.headers, &api.config)
        .map(|partial| SearchPolicy::new(&api, partial));
    run_limited(&api, "search", &head.headers, async {
        let context = RequestContext::new(&api, &head, &body)?;
        let request = parse_search_request(&api, &context.tenants, &context.parameters)?;
        let explain = context.parameters.flag("explain")?;
        let progress = SearchProgress::default();
        let search = responses::run_search(&api, &context.tenants, &request, policy?, &progress);
        let PartialResult { mut value, missing } = search.await?;
        let clock = &api.deps.clock;
        let response = if context.protobuf {
            protobuf(search_body(BodyEncoding::Protobuf, value, None, None, clock)?)
        } else {
            context.fields.restrict_search(&mut value.response);
            let message = context.fields.extension(missing.message());
            let explained = explain.then(|| {
                let printed = request.query.tree().map(ToString::to_string);
                explain_query(printed.unwrap_or_default(), &value.explanation)
            });
            let explained = context.fields.extension(explained.as_ref());
            json(search_body(BodyEncoding::Json, value, message.as_deref(), explained, clock)?)
        };
        Ok(api.finish(response, &missing))
    })
    .await
}

/// Reads a search, and checks it against the limits of its tenants.
pub(crate) fn parse_search_request(
    api: &QuerierState,
    tenants: &[TenantId],
    parameters: &QueryParams,
) -> Result<SearchRequest, ApiError> {
    let (limits, now) = (api.limits.for_tenants(tenants), api.deps.clock.now_unix());
    api.limits.check_search(tenants, params::parse_search(parameters, &limits, now)?)
}

async fn search_in_events(
    api: &Arc<QuerierState>,
    head: &Parts,
    body: &[u8],
) -> Result<Response, ApiError> {
    let context = RequestContext::new(api, head, body)?;
    let request = parse_search_request(api, &context.tenants, &context.parameters);
    let request = request.inspect_err(|error| api.limits.count(&context.tenants, error))?;
    search_events(api, StreamCaller::from_headers(&head.headers, &api.config)?, request).await
}

macro_rules! metrics_routes {
    ($($(#[$doc:meta])* $handler:ident calls $respond:path as $json:ident, instant: $instant:expr;)*) => {$(
        $(#[$doc])*
        pub(crate) async fn $handler(
            State(api): State<Arc<QuerierState>>,
            head: Parts,
            body: Bytes,
        ) -> Response {
            run_limited(&api, stringify!($handler), &head.headers, async {
                let context = RequestContext::new(&api, &head, &body)?;
                let now = api.deps.clock.now_unix();
                let limits = api.limits.for_tenants(&context.tenants);
                let request = metrics_params::parse_metrics(&context.parameters, &limits, now, $instant)?;
                let request = metrics_params::for_client(request, &head.headers);
                let explain = context.parameters.flag("explain")?;
                accept_max_age(&context.parameters, &head.headers)?;
                let no_progress = SeriesProgress::default();
                let PartialResult { value, missing } =
                    $respond(&api, &context.tenants, &request, context.fields, &no_progress).await?;
                let MetricsResult { mut response, is_estimate, explanation, reservation } = value;
                context.fields.restrict_search_metrics(&mut response.metrics);
                let explained = explain.then(|| explain_query(request.expr.to_string(), &explanation));
                let chunks = $json(response, is_estimate, context.fields.extension(explained.as_ref()));
                let response = json(series_body(chunks, reservation, &api.deps.clock)?);
                Ok(api.finish(response, &missing))
            })
            .await
        }
    )*};
}

metrics_routes! {
    /// `GET /api/metrics/query_range`
    metrics_range calls responses::run_metrics_range as range_json, instant: false;
    /// `GET /api/metrics/query`
    metrics_instant calls responses::run_metrics_instant as instant_json, instant: true;
}

macro_rules! tag_routes {
    ($($(#[$doc:meta])* $handler:ident reads $parse:expr, calls $respond:path as $json:ident;)*) => {$(
        $(#[$doc])*
        pub(crate) async fn $handler(
            State(api): State<Arc<QuerierState>>,
            head: Parts,
            body: Bytes,
        ) -> Response {
            run_limited(&api, stringify!($handler), &head.headers, async {
                let context = RequestContext::new(&api, &head, &body)?;
                let request = $parse(&api, &context, &head.uri)?;
                let PartialResult { mut value, missing } = $respond(&api, &context.tenants, &request).await?;
                let response = if context.protobuf {
                    PartialMark::Hidden.attach(protobuf(value.encode_to_vec()))
                } else {
                    context.fields.restrict_tag_metrics(&mut value.metrics);
                    let message = context.fields.extension(missing.message());
                    serialize_json(&$json(value, PartialNotice::new(message)))?
                };
                Ok(api.finish(response, &missing))
            })
            .await
        }
    )*};
}

tag_routes! {
    /// `GET /api/search/tags`
    tag_names_v1 reads parse_names_request, calls responses::run_tag_names_v1 as names_v1;
    /// `GET /api/v2/search/tags`
    tag_names_v2 reads parse_names_request, calls responses::run_tag_names_v2 as names_v2;
    /// `GET /api/search/tag/{tag}/values`
    tag_values_v1 reads parse_values_request, calls responses::run_tag_values_v1 as values_v1;
    /// `GET /api/v2/search/tag/{tag}/values`
    tag_values_v2 reads parse_values_request, calls responses::run_tag_values_v2 as values_v2;
}

fn parse_names_request(
    api: &QuerierState,
    context: &RequestContext,
    _: &Uri,
) -> Result<TagNamesQuery, ApiError> {
    params::parse_tag_names(&context.parameters, &api.config.query, api.deps.clock.now_unix())
}

fn parse_values_request(
    api: &QuerierState,
    context: &RequestContext,
    uri: &Uri,
) -> Result<TagValuesQuery, ApiError> {
    let (tag, now) = (tag_from_path(uri.path())?, api.deps.clock.now_unix());
    params::parse_tag_values(&context.parameters, tag, &api.config.query, now)
}
