//! The endpoints that read data. They parse parameters, run a query, and encode the response.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use clew_model::TenantId;
use clew_model::otlp::encode_for_clients;
use clew_proto::tempopb;
use clew_query::{Prune, traces_bytes};
use http::{HeaderMap, StatusCode, Uri};
use prost::Message;

use super::Api;
use super::client::{PartialSearchPolicy, ResponseFields};
use super::error::ApiError;
use super::events::{search_events, wants_events};
use super::gate::guarded;
use super::query_string::Parameters;
use super::reply::{json, json_of, marked, protobuf, wants_protobuf, weighted};
use super::tag_path::tag_of;
use super::written::{Form, search_body, series_body};
use super::{metrics, params, tenant};
use crate::answers::{self, MetricsAnswer};
use crate::ask::{TagNamesAsk, TagValuesAsk};
use crate::root::{Answer, FoundTrace, Missing, SearchProgress, SeriesProgress};
use crate::shape::{
    TagNamesJson, TagNamesV2Json, TagValuesJson, TagValuesV2Json, explained, instant_json,
    range_json, trace_v1_json, trace_v2_json,
};

/// A response is this many times larger as JSON.
const JSON_GROWTH: u64 = 4;

/// What all requests have in common.
pub(super) struct Asked {
    tenants: Vec<TenantId>,
    pub(super) parameters: Parameters,
    protobuf: bool,
    fields: ResponseFields,
}

impl Asked {
    pub(super) fn of(api: &Api, uri: &Uri, headers: &HeaderMap) -> Result<Asked, ApiError> {
        Ok(Asked {
            tenants: tenant::tenants_of(headers, &api.config)?,
            parameters: Parameters::parse(uri.query().unwrap_or(""))?,
            protobuf: wants_protobuf(headers),
            fields: ResponseFields::from_headers(headers)?,
        })
    }
}

impl Api {
    /// Marks a partial response, and counts what is missing.
    pub(super) fn finish(&self, response: Response, missing: &Missing) -> Response {
        self.count_missing(missing);
        marked(response, missing)
    }

    /// Counts what a response lacks.
    pub(crate) fn count_missing(&self, missing: &Missing) {
        // A truncated list is as long as it may be. That does not mean that anything is wrong with
        // the cluster.
        for reason in missing.reasons().filter(|reason| *reason != "cut") {
            self.metrics.partial.with_label_values(&[reason]).inc();
        }
    }
}

/// `GET /api/traces/{id}`
pub(crate) async fn trace_v1(
    State(api): State<Arc<Api>>,
    Path(id): Path<String>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    guarded(&api, "trace_v1", &headers, async {
        let asked = Asked::of(&api, &uri, &headers)?;
        let Answer { value, missing } = find_trace(&api, &asked, &id, None).await?;
        if value.too_large {
            let max = api.config.query.trace_bytes_max;
            return Err(ApiError::new(
                StatusCode::UNPROCESSABLE_ENTITY,
                format!("trace exceeds max size (max bytes: {})", max.0),
            ));
        }
        let Some(trace) = value.trace else {
            // In version 1, the body cannot say that it is partial, and 404 would mean "does not
            // exist".
            return match missing.message() {
                Some(message) => Err(ApiError::unavailable(message)),
                None => Err(ApiError::new(StatusCode::NOT_FOUND, "")),
            };
        };
        let bytes = traces_bytes(std::slice::from_ref(&trace));
        let response = if asked.protobuf {
            protobuf(api.encoded(bytes, move || encode_for_clients(&trace)).await?)
        } else {
            let write = move || Ok(trace_v1_json(&trace)?.into_bytes());
            json(api.encoded(JSON_GROWTH * bytes, write).await?)
        };
        drop(value.holds);
        Ok(api.finish(weighted(response, value.weight), &missing))
    })
    .await
}

/// `GET /api/v2/traces/{id}`
pub(crate) async fn trace_v2(
    State(api): State<Arc<Api>>,
    Path(id): Path<String>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    guarded(&api, "trace_v2", &headers, async {
        let asked = Asked::of(&api, &uri, &headers)?;
        let prune = params::prune(&asked.parameters, &api.config.query)?;
        let Answer { value, mut missing } = find_trace(&api, &asked, &id, prune).await?;
        if value.left_out > 0 {
            let why = format!("{} spans do not match the filter", value.left_out);
            missing.add("filtered", "trace".to_owned(), why);
        }
        if value.too_large {
            let max = api.config.query.trace_bytes_max;
            let why = format!("trace exceeds max size (max bytes: {})", max.0);
            missing.add("trace_too_large", "trace".to_owned(), why);
        }
        let message = missing.message();
        let (bytes, weight) = (traces_bytes(value.trace.as_slice()), value.weight);
        let response = if asked.protobuf {
            let status = match message {
                Some(_) => tempopb::PartialStatus::Partial,
                None => tempopb::PartialStatus::Complete,
            };
            let encode = move || {
                let trace = value.trace.as_ref().map(encode_for_clients).transpose()?;
                let answer = tempopb::TraceByIdResponse {
                    trace: Some(trace.unwrap_or_default().into()),
                    metrics: Some(tempopb::TraceByIdMetrics {
                        inspected_bytes: value.inspected_bytes,
                        ..tempopb::TraceByIdMetrics::default()
                    }),
                    status: status.into(),
                    message: message.unwrap_or_default(),
                    weight: if weight > 1 { weight } else { 0 },
                };
                Ok(answer.encode_to_vec())
            };
            protobuf(api.encoded(2 * bytes, encode).await?)
        } else {
            let weight = asked.fields.extension(Some(weight)).unwrap_or(1);
            let write = move || {
                let (trace, inspected) = (value.trace.as_ref(), value.inspected_bytes);
                Ok(trace_v2_json(trace, weight, inspected, message.as_deref())?.into_bytes())
            };
            json(api.encoded(JSON_GROWTH * bytes, write).await?)
        };
        drop(value.holds);
        Ok(api.finish(weighted(response, weight), &missing))
    })
    .await
}

pub(super) async fn find_trace(
    api: &Api,
    asked: &Asked,
    id: &str,
    prune: Option<Prune>,
) -> Result<Answer<FoundTrace>, ApiError> {
    let id = params::trace_id(id)?;
    let range = params::trace_range(&asked.parameters)?;
    Ok(api.root.trace(&asked.tenants, id, range, prune).await?)
}

/// `GET /api/search`
pub(crate) async fn search(State(api): State<Arc<Api>>, uri: Uri, headers: HeaderMap) -> Response {
    if wants_events(&headers) {
        let events = search_in_events(&api, &uri, &headers).await;
        return events.unwrap_or_else(IntoResponse::into_response);
    }
    guarded(&api, "search", &headers, async {
        let asked = Asked::of(&api, &uri, &headers)?;
        let now = api.deps.clock.now_unix();
        let ask = params::search(&asked.parameters, &api.limits.of(&asked.tenants), now)?;
        let ask = api.limits.check_search(&asked.tenants, ask)?;
        let explain = params::explain(&asked.parameters)?;
        let partial = PartialSearchPolicy::from_headers(&headers, &api.config)?;
        let Answer { mut value, missing } =
            answers::search(&api, &asked.tenants, &ask, partial, &SearchProgress::default())
                .await?;
        let response = if asked.protobuf {
            protobuf(search_body(Form::Protobuf, value, None, None, &api.deps.clock)?)
        } else {
            asked.fields.restrict_search(&mut value.response);
            let message = asked.fields.extension(missing.message());
            let explained = explain.then(|| explained(&ask.query, &value.explanation));
            let explained = asked.fields.extension(explained.as_ref());
            json(search_body(Form::Json, value, message.as_deref(), explained, &api.deps.clock)?)
        };
        Ok(api.finish(response, &missing))
    })
    .await
}

async fn search_in_events(
    api: &Arc<Api>,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<Response, ApiError> {
    let asked = Asked::of(api, uri, headers)?;
    let now = api.deps.clock.now_unix();
    let ask = params::search(&asked.parameters, &api.limits.of(&asked.tenants), now);
    let ask = ask.and_then(|ask| api.limits.check_search(&asked.tenants, ask));
    let ask = ask.inspect_err(|fault| api.limits.count(&asked.tenants, fault))?;
    let partial = PartialSearchPolicy::from_headers(headers, &api.config)?;
    search_events(api, asked.tenants, ask, partial).await
}

macro_rules! metrics_routes {
    ($($(#[$doc:meta])* $handler:ident answers $answer:path as $json:ident, instant: $instant:expr;)*) => {$(
        $(#[$doc])*
        pub(crate) async fn $handler(
            State(api): State<Arc<Api>>,
            uri: Uri,
            headers: HeaderMap,
        ) -> Response {
            guarded(&api, stringify!($handler), &headers, async {
                let asked = Asked::of(&api, &uri, &headers)?;
                let now = api.deps.clock.now_unix();
                let limits = api.limits.of(&asked.tenants);
                let ask = metrics::metrics(&asked.parameters, &limits, now, $instant)?;
                let explain = params::explain(&asked.parameters)?;
                let nobody = SeriesProgress::default();
                let Answer { value, missing } =
                    $answer(&api, &asked.tenants, &ask, &nobody).await?;
                let MetricsAnswer { mut response, explanation, hold } = value;
                asked.fields.restrict_search_metrics(&mut response.metrics);
                let explained = explain.then(|| explained(&ask.expr.to_string(), &explanation));
                let chunks = $json(response, asked.fields.extension(explained.as_ref()));
                let response = json(series_body(chunks, hold, &api.deps.clock)?);
                Ok(api.finish(response, &missing))
            })
            .await
        }
    )*};
}

metrics_routes! {
    /// `GET /api/metrics/query_range`
    metrics_range answers answers::metrics_range as range_json, instant: false;
    /// `GET /api/metrics/query`
    metrics_instant answers answers::metrics_instant as instant_json, instant: true;
}

macro_rules! tag_routes {
    ($($(#[$doc:meta])* $handler:ident reads $ask:expr, answers $answer:path as $json:ident;)*) => {$(
        $(#[$doc])*
        pub(crate) async fn $handler(
            State(api): State<Arc<Api>>,
            uri: Uri,
            headers: HeaderMap,
        ) -> Response {
            guarded(&api, stringify!($handler), &headers, async {
                let asked = Asked::of(&api, &uri, &headers)?;
                let ask = $ask(&api, &asked, &uri)?;
                let Answer { mut value, missing } = $answer(&api, &asked.tenants, &ask).await?;
                let response = if asked.protobuf {
                    protobuf(value.encode_to_vec())
                } else {
                    asked.fields.restrict_tag_metrics(&mut value.metrics);
                    let message = asked.fields.extension(missing.message());
                    json_of(&$json { response: &value, missing: message.as_deref() })?
                };
                Ok(api.finish(response, &missing))
            })
            .await
        }
    )*};
}

tag_routes! {
    /// `GET /api/search/tags`
    tag_names_v1 reads names_ask, answers answers::tag_names_v1 as TagNamesJson;
    /// `GET /api/v2/search/tags`
    tag_names_v2 reads names_ask, answers answers::tag_names_v2 as TagNamesV2Json;
    /// `GET /api/search/tag/{tag}/values`
    tag_values_v1 reads values_ask, answers answers::tag_values_v1 as TagValuesJson;
    /// `GET /api/v2/search/tag/{tag}/values`
    tag_values_v2 reads values_ask, answers answers::tag_values_v2 as TagValuesV2Json;
}

fn names_ask(api: &Api, asked: &Asked, _: &Uri) -> Result<TagNamesAsk, ApiError> {
    params::tag_names(&asked.parameters, &api.config.query)
}

fn values_ask(api: &Api, asked: &Asked, uri: &Uri) -> Result<TagValuesAsk, ApiError> {
    params::tag_values(&asked.parameters, tag_of(uri.path())?, &api.config.query)
}
