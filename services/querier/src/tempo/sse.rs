//! A search as server-sent events, for browsers, which cannot use gRPC.
//!
//! Each event is a search response in JSON with new results. The last ones contain the complete
//! response. A search that fails later ends with the event `error`.

use std::sync::Arc;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use clew_api::search::SearchErrorEvent;
use clew_coordinator::request::SearchRequest;
use clew_proto::tempopb::SearchResponse;
use futures::stream;
use http::{HeaderMap, StatusCode, header};

use super::encode::SearchJson;
use super::grpc::{StreamCaller, StreamingService};
use crate::http::error::ApiError;
use crate::state::QuerierState;

const EVENTS: &str = "text/event-stream";

/// Whether the client asks for events.
pub(crate) fn wants_events(headers: &HeaderMap) -> bool {
    let mut accepted = headers.get_all(header::ACCEPT).iter();
    accepted.any(|value| value.to_str().is_ok_and(|text| text.starts_with(EVENTS)))
}

/// Runs a search and streams its results. If the request is invalid, the response has an error
/// status as usual.
pub(crate) async fn search_events(
    api: &Arc<QuerierState>,
    caller: StreamCaller,
    request: SearchRequest,
) -> Result<Response, ApiError> {
    let mut parts =
        StreamingService::new(Arc::clone(api)).stream_search("search_events", caller, request);
    let stopping = || ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "the server is stopping");
    let first = parts.recv().await.ok_or_else(stopping)??;
    let rest = stream::unfold(parts, |mut parts| async move {
        let part = parts.recv().await?;
        Some((encode_event(part), parts))
    });
    let events = stream::StreamExt::chain(stream::iter([encode_event(Ok(first))]), rest);
    let headers = [
        ("content-type", EVENTS),
        ("cache-control", "no-store"),
        // Without this header, nginx buffers the events until the end.
        ("x-accel-buffering", "no"),
    ];
    Ok((headers, Body::from_stream(events)).into_response())
}

fn encode_event(part: Result<SearchResponse, ApiError>) -> serde_json::Result<Bytes> {
    let written = part.and_then(|response| {
        let missing = (!response.message.is_empty()).then_some(response.message.as_str());
        let json = SearchJson { response: &response, missing, explained: None };
        json.to_vec().map_err(|error| {
            let message = format!("cannot encode the response: {error}");
            ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
        })
    });
    Ok(match written {
        Ok(json) => [b"data: ", &*json, b"\n\n"].concat().into(),
        Err(ApiError { status, message, .. }) => {
            let json =
                serde_json::to_string(&SearchErrorEvent { status: status.as_u16(), message })?;
            format!("event: error\ndata: {json}\n\n").into()
        }
    })
}
