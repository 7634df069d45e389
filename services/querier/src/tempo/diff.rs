//! `POST /api/v2/traces/diff`: what changed from one trace to another.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use clew_api::NumberOrText;
use clew_api::diff::{DiffRequest, DiffTarget, PATCH_FORMAT};
use clew_coordinator::{PartialResult, TraceLookupResult};
use clew_model::{TraceId, UnixNanos};
use http::request::Parts;
use http::{Method, StatusCode};

use super::encode::{DiffSide, diff_json};
use super::not_found::trace_not_found;
use super::params;
use crate::http::admission::run_limited;
use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;
use crate::http::tenant;
use crate::state::QuerierState;

/// A diff needs this many times the memory of its traces.
const GROWTH: u64 = 4;

/// The ID, if it and the time range are valid. `side` is the key in the request, for errors.
fn parse_target(target: &DiffTarget, side: &str, now: UnixNanos) -> Result<TraceId, ApiError> {
    let text =
        |time: &Option<NumberOrText>| time.as_ref().map(ToString::to_string).unwrap_or_default();
    let range =
        QueryParams::from_pairs([("start", text(&target.start)), ("end", text(&target.end))]);
    let parsed = params::parse_trace_id(&target.trace_id)
        .and_then(|id| params::check_trace_range(&range, now).map(|()| id));
    parsed.map_err(|error| ApiError::bad_request(format!("{side}: {}", error.message)))
}

/// `POST /api/v2/traces/diff`
pub(crate) async fn diff_traces(
    State(api): State<Arc<QuerierState>>,
    head: Parts,
    body: Bytes,
) -> Response {
    run_limited(&api, "diff", &head.headers, async {
        if head.method != Method::POST {
            let text = "use POST with a body such as {\"base\": {\"traceId\": \"…\"}, \"compare\": {\"traceId\": \"…\"}}";
            return Err(ApiError::new(StatusCode::METHOD_NOT_ALLOWED, text));
        }
        let tenants = tenant::request_tenants(&head.headers, &api.config)?;
        let request: DiffRequest = serde_json::from_slice(&body)
            .map_err(|error| ApiError::bad_request(format!("invalid body: {error}")))?;
        if let Some(format) = request.format.filter(|format| format != PATCH_FORMAT) {
            return Err(ApiError::bad_request(format!("unsupported format {format:?}: use {PATCH_FORMAT:?}")));
        }
        // Both sides are checked first, so that a 404 for one does not hide a mistake in the other.
        let now = api.deps.clock.now_unix();
        let base = parse_target(&request.base, "base", now)?;
        let compare = parse_target(&request.compare, "compare", now)?;
        let whole = async |named: &DiffTarget, id: TraceId| {
            let found = api.coordinator.trace(&tenants, id, None, None).await?;
            let found = require_complete(&named.trace_id, found)?;
            if found.trace.is_none() {
                return Err(trace_not_found(&api, &tenants, &named.trace_id).await);
            }
            Ok(found)
        };
        let base = whole(&request.base, base).await?;
        let compare = whole(&request.compare, compare).await?;
        let bytes = clew_engine::traces_bytes(base.trace.as_slice())
            + clew_engine::traces_bytes(compare.trace.as_slice());
        let response = api.encode_json(GROWTH * bytes, move |out| {
            let [base, compare] = [&base, &compare].map(|found| found.trace.as_ref());
            let (base, compare) = base.zip(compare).ok_or_else(|| std::io::Error::other("no spans"))?;
            diff_json(&DiffSide::new(base)?, &DiffSide::new(compare)?, out)
        });
        response.await
    })
    .await
}

/// If part of a trace is missing, the comparison would list its spans as removed.
fn require_complete(
    id: &str,
    found: PartialResult<TraceLookupResult>,
) -> Result<TraceLookupResult, ApiError> {
    let PartialResult { value, missing } = found;
    let lacks = match value.too_large {
        true => Some("it is too large".to_owned()),
        false => missing.causes(),
    };
    if let Some(lacks) = lacks {
        let text = format!("{lacks}, so trace {id} is incomplete");
        return Err(ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, text));
    }
    Ok(value)
}
