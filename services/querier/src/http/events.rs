//! A search as server-sent events, for browsers, which cannot use gRPC.
//!
//! Each event is a search response in JSON with new results. The last ones contain the complete
//! response. A search that fails later ends with the event `error`.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use clew_model::TenantId;
use clew_proto::tempopb::SearchResponse;
use futures::stream;
use http::{HeaderMap, StatusCode, header};

use super::{Api, ApiError, PartialSearchPolicy};
use crate::ask::SearchAsk;
use crate::shape::SearchJson;
use crate::stream::Streaming;

const EVENTS: &str = "text/event-stream";

/// Whether the client asks for events.
pub(super) fn wants_events(headers: &HeaderMap) -> bool {
    let mut accepted = headers.get_all(header::ACCEPT).iter();
    accepted.any(|value| value.to_str().is_ok_and(|text| text.starts_with(EVENTS)))
}

/// Runs a search and streams its results. If the request is invalid, the response has an error
/// status as usual.
pub(super) async fn search_events(
    api: &Arc<Api>,
    tenants: Vec<TenantId>,
    ask: SearchAsk,
    partial: PartialSearchPolicy,
) -> Result<Response, ApiError> {
    let mut parts =
        Streaming::new(Arc::clone(api)).search_parts("search_events", tenants, ask, partial);
    let stopping = || ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "the server is stopping");
    let first = parts.recv().await.ok_or_else(stopping)??;
    let rest = stream::unfold(parts, |mut parts| async move {
        let part = parts.recv().await?;
        Some((event_of(part), parts))
    });
    let events = stream::StreamExt::chain(stream::iter([event_of(Ok(first))]), rest);
    let headers = [
        ("content-type", EVENTS),
        ("cache-control", "no-store"),
        // Without this header, nginx buffers the events until the end.
        ("x-accel-buffering", "no"),
    ];
    Ok((headers, Body::from_stream(events)).into_response())
}

fn event_of(part: Result<SearchResponse, ApiError>) -> Result<Bytes, Infallible> {
    let written = part.and_then(|response| {
        let missing = (!response.message.is_empty()).then_some(response.message.as_str());
        let json = SearchJson { response: &response, missing, explained: None };
        serde_json::to_string(&json).map_err(|error| {
            let message = format!("cannot encode the response: {error}");
            ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
        })
    });
    let text = match written {
        Ok(json) => format!("data: {json}\n\n"),
        Err(ApiError { status, message, .. }) => {
            let json = serde_json::json!({ "status": status.as_u16(), "message": message });
            format!("event: error\ndata: {json}\n\n")
        }
    };
    Ok(Bytes::from(text))
}
