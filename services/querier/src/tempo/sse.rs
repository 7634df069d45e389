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
use clew_proto::tempopb::{PartialStatus, SearchResponse};
use futures::stream::{self, StreamExt as _};
use http::{HeaderMap, StatusCode, header};

use super::encode::SearchJson;
use super::grpc::{StreamCaller, StreamingService};
use crate::http::error::ApiError;
use crate::http::response::encoding_error;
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
    let rest = stream::poll_fn(move |context| parts.poll_recv(context));
    let events = stream::iter([Ok(first)]).chain(rest).map(encode_event);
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
        let missing = (response.status == i32::from(PartialStatus::Partial))
            .then_some(response.message.as_str());
        let json = SearchJson { response: &response, missing, explained: None };
        json.to_vec().map_err(|error| encoding_error(&error))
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
