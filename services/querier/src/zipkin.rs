//! Zipkin's query API, version 2. Errors are plain text, as in Zipkin.

mod dependencies;
mod search;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::{MethodRouter, get};
use clew_coordinator::request::TagNamesQuery;
use clew_coordinator::{MissingSources, PartialResult};
use clew_model::TraceId;
use clew_traceql::{AttributeScope, FieldExpr, FieldRef};
use clew_zipkin::{keys, write_trace_json};
use http::{HeaderMap, StatusCode, Uri};
use tower_http::compression::CompressionLayer;

use self::search::{ZipkinSearch, parse_range};
use crate::http::admission::run_limited;
use crate::http::error::ApiError;
use crate::http::partial::PartialMark;
use crate::http::query_string::QueryParams;
use crate::http::response::{serialize_json, with_weight_header};
use crate::state::QuerierState;
use crate::trace_reader::conditions::is_service;
use crate::trace_reader::{FetchedTrace, TraceReader, TraceSearch};

/// A trace is about this many times larger in Zipkin's JSON.
const JSON_GROWTH: u64 = 3;

/// The most IDs in a request to `traceMany`.
const TRACE_IDS_MAX: usize = 1_000;

/// The routes that only have parameters in the query string.
#[derive(Clone, Copy)]
enum ZipkinRoute {
    Services,
    SpanNames,
    RemoteServices,
    Traces,
    TraceMany,
    Dependencies,
    AutocompleteKeys,
    AutocompleteValues,
}

pub(crate) fn router(api: &Arc<QuerierState>) -> Router {
    use ZipkinRoute as Route;
    Router::new()
        .route("/api/v2/services", handle(Route::Services, "zipkin_services"))
        .route("/api/v2/spans", handle(Route::SpanNames, "zipkin_spans"))
        .route("/api/v2/remoteServices", handle(Route::RemoteServices, "zipkin_remote_services"))
        .route("/api/v2/traces", handle(Route::Traces, "zipkin_traces"))
        .route("/api/v2/trace/{id}", get(get_trace))
        .route("/api/v2/traceMany", handle(Route::TraceMany, "zipkin_trace_many"))
        .route("/api/v2/dependencies", handle(Route::Dependencies, "zipkin_dependencies"))
        .route("/api/v2/autocompleteKeys", handle(Route::AutocompleteKeys, "zipkin_tags"))
        .route("/api/v2/autocompleteValues", handle(Route::AutocompleteValues, "zipkin_tag_values"))
        .fallback(async || (StatusCode::NOT_FOUND, "no such path: Zipkin's API is below /api/v2\n"))
        .with_state(Arc::clone(api))
        .layer(CompressionLayer::new())
}

/// `label` names the route in metrics.
fn handle(route: ZipkinRoute, label: &'static str) -> MethodRouter<Arc<QuerierState>> {
    get(move |State(api): State<Arc<QuerierState>>, headers: HeaderMap, uri: Uri| async move {
        let query = Box::pin(async {
            let params = QueryParams::from_url(&uri)?;
            respond(route, &TraceReader::new(&api, &headers, PartialMark::Hidden)?, &params).await
        });
        run_limited(&api, label, &headers, query).await
    })
}

async fn respond(
    route: ZipkinRoute,
    reader: &TraceReader<'_>,
    params: &QueryParams,
) -> Result<Response, ApiError> {
    let required = |name: &str| {
        params.get(name).ok_or_else(|| ApiError::bad_request(format!("{name} is required")))
    };
    let mut missing = MissingSources::default();
    match route {
        ZipkinRoute::Services => {
            let found = reader.list_services().await?;
            names_response(reader, found.value, &found.missing)
        }
        ZipkinRoute::SpanNames => {
            let mut names = Vec::new();
            for service in find_spellings(reader, required("serviceName")?, &mut missing).await? {
                let operations = reader.list_operations(&service).await?;
                names.extend(operations.value.into_iter().map(|operation| operation.name));
                missing.merge(operations.missing);
            }
            names_response(reader, names, &missing)
        }
        ZipkinRoute::RemoteServices => {
            let services = find_spellings(reader, required("serviceName")?, &mut missing).await?;
            let filter = FieldExpr::or(services.iter().map(|name| is_service(name)));
            values_response(reader, &remote_service_fields(), &filter, missing).await
        }
        ZipkinRoute::Traces => search_traces(reader, params).await,
        ZipkinRoute::TraceMany => {
            let found = reader.fetch_traces(&parse_ids(required("traceIds")?)?).await?;
            traces_response(reader, found).await
        }
        ZipkinRoute::Dependencies => {
            let found = dependencies::list_links(reader, parse_range(reader, params)?).await?;
            Ok(reader.finish(serialize_json(&found.value)?, &found.missing))
        }
        ZipkinRoute::AutocompleteKeys => {
            let request = TagNamesQuery::default();
            let found = reader.api.coordinator.tag_names(&reader.tenants, &request).await?;
            let scopes = found.value.scopes.into_iter();
            let scopes = scopes.filter(|scope| matches!(&*scope.name, "span" | "resource"));
            let names = scopes.flat_map(|scope| scope.tags);
            let names = names.filter(|name| !name.starts_with("zipkin.")).collect();
            names_response(reader, names, &found.missing)
        }
        ZipkinRoute::AutocompleteValues => {
            let fields = [FieldRef::attribute(None, required("key")?)];
            values_response(reader, &fields, &FieldExpr::TRUE, missing).await
        }
    }
}

async fn get_trace(
    State(api): State<Arc<QuerierState>>,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Response {
    let query = async {
        let reader = TraceReader::new(&api, &headers, PartialMark::Hidden)?;
        let PartialResult { value, missing } = reader.fetch_traces(&[parse_id(&id)?]).await?;
        let Some(weight) = value.first().map(|found| found.weight) else {
            return Err(match missing.causes() {
                Some(why) => ApiError::unavailable(format!("{why}, so {id} may exist")),
                None => ApiError::new(StatusCode::NOT_FOUND, format!("{id} not found")),
            });
        };
        let response = reader.encode_traces(value, JSON_GROWTH, ["", ""], write_trace_json).await?;
        Ok(with_weight_header(reader.finish(response, &missing), weight))
    };
    run_limited(&api, "zipkin_trace", &headers, query).await
}

async fn search_traces(
    reader: &TraceReader<'_>,
    params: &QueryParams,
) -> Result<Response, ApiError> {
    let (search, range) = (ZipkinSearch::parse(params)?, parse_range(reader, params)?);
    let mut missing = MissingSources::default();
    let services = match params.get("serviceName") {
        Some(name) => find_spellings(reader, name, &mut missing).await?,
        None => Vec::new(),
    };
    let request = TraceSearch { query: search.to_traceql(&services), range, limit: search.limit };
    let mut found = reader.search_traces(&request).await?;
    found.missing.merge(missing);
    traces_response(reader, found).await
}

/// The names of services that are `name` in any case. Zipkin stores names in lower case, so its
/// users ask for that.
async fn find_spellings(
    reader: &TraceReader<'_>,
    name: &str,
    missing: &mut MissingSources,
) -> Result<Vec<String>, ApiError> {
    let (services, wanted) = (reader.list_services().await?, name.to_lowercase());
    missing.merge(services.missing);
    let others = services.value.into_iter().filter(|s| s != name && s.to_lowercase() == wanted);
    Ok(others.chain([name.to_owned()]).collect())
}

/// Where the name of a remote endpoint is stored.
fn remote_service_fields() -> [FieldRef; 2] {
    [keys::PEER_SERVICE, &keys::displaced(keys::PEER_SERVICE)]
        .map(|key| FieldRef::attribute(Some(AttributeScope::Span), key))
}

fn parse_id(text: &str) -> Result<TraceId, ApiError> {
    TraceId::parse_padded(text.trim())
        .map_err(|error| ApiError::bad_request(format!("invalid trace ID: {error}")))
}

/// The distinct IDs of a list with commas, in their order.
fn parse_ids(list: &str) -> Result<Vec<TraceId>, ApiError> {
    let mut ids = Vec::new();
    for (at, text) in list.split(',').filter(|text| !text.trim().is_empty()).enumerate() {
        if at == TRACE_IDS_MAX {
            return Err(ApiError::bad_request(format!("more than {TRACE_IDS_MAX} traceIds")));
        }
        let id = parse_id(text)?;
        if !ids.contains(&id) {
            ids.push(id);
        }
    }
    Ok(ids)
}

async fn values_response(
    reader: &TraceReader<'_>,
    fields: &[FieldRef],
    filter: &FieldExpr,
    mut missing: MissingSources,
) -> Result<Response, ApiError> {
    let mut values = Vec::new();
    for field in fields {
        let found = reader.list_values(field, filter).await?;
        values.extend(found.value);
        missing.merge(found.missing);
    }
    names_response(reader, values, &missing)
}

fn names_response(
    reader: &TraceReader<'_>,
    mut names: Vec<String>,
    missing: &MissingSources,
) -> Result<Response, ApiError> {
    names.retain(|name| !name.is_empty());
    names.sort_unstable();
    names.dedup();
    Ok(reader.finish(serialize_json(&names)?, missing))
}

async fn traces_response(
    reader: &TraceReader<'_>,
    found: PartialResult<Vec<FetchedTrace>>,
) -> Result<Response, ApiError> {
    let response =
        reader.encode_traces(found.value, JSON_GROWTH, ["[", "]"], write_trace_json).await?;
    Ok(reader.finish(response, &found.missing))
}
