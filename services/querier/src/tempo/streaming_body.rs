//! Sends responses to clients. The memory that they need stays reserved until they are sent. Traces
//! of a search and series of a metrics query are encoded a few at a time, as fast as the client
//! reads them.

use std::time::Duration;
use std::{io, vec};

use axum::body::Body;
use bytes::Bytes;
use clew_api::stats::ExplainedQuery;
use clew_coordinator::SearchResult;
use clew_proto::tempopb::{SearchResponse, TraceSearchMetadata};
use clew_runtime::Clock;
use clew_runtime::memory_budget::MemoryReservation;
use futures::stream;
use prost::Message;

use super::encode::{SearchJson, put_found_trace};
use super::responses::show_first_spanset;
use crate::http::error::ApiError;
use crate::http::response::encoding_error;

/// Approximate number of bytes that are encoded at a time.
const CHUNK_BYTES: usize = 128 << 10;

/// Typical size of a trace in a search response.
const TRACE_BYTES: usize = 1 << 10;

/// How long a client may take to read a response, which stays in memory until then.
const READ_WITHIN: Duration = Duration::from_secs(600);

/// The format of a search response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BodyEncoding {
    Json,
    Protobuf,
}

/// A search response that is being sent.
struct SearchBodyChunks {
    encoding: BodyEncoding,
    traces: vec::IntoIter<TraceSearchMetadata>,
    count: usize,
    /// Bytes before the traces. Taken when they are sent.
    head: Vec<u8>,
    /// Bytes after the traces. Taken at the end.
    tail: Option<Vec<u8>>,
    /// For each reservation, the original size of its traces and the memory that is still reserved.
    reservations: Vec<(u64, MemoryReservation)>,
}

/// The body of a search response.
pub(crate) fn search_body(
    encoding: BodyEncoding,
    found: SearchResult,
    missing: Option<&str>,
    explained: Option<&ExplainedQuery>,
    clock: &Clock,
) -> Result<Body, ApiError> {
    let SearchResult { mut response, reservations, .. } = found;
    let traces = std::mem::take(&mut response.traces);
    let (head, tail) = match encoding {
        BodyEncoding::Json => {
            let json = SearchJson { response: &response, missing, explained };
            json.around_traces().map_err(|error| encoding_error(&error))?
        }
        BodyEncoding::Protobuf => (Vec::new(), response.encode_to_vec()),
    };
    let writing = SearchBodyChunks {
        encoding,
        count: traces.len(),
        traces: traces.into_iter(),
        head,
        tail: Some(tail),
        reservations: reservations
            .into_iter()
            .map(|reservation| (reservation.bytes(), reservation))
            .collect(),
    };
    chunked_body(writing, clock)
}

/// The body of a response to a metrics query. `reservation` has the memory of its series.
pub(crate) fn series_body(
    chunks: serde_json::Result<impl Iterator<Item = serde_json::Result<Vec<u8>>> + Send + 'static>,
    reservation: MemoryReservation,
    clock: &Clock,
) -> Result<Body, ApiError> {
    let held = move |chunk: serde_json::Result<Vec<u8>>| {
        let _until_the_end = &reservation;
        Ok(Bytes::from(chunk?))
    };
    chunked_body(chunks.map_err(|error| encoding_error(&error))?.map(held), clock)
}

/// A response with one chunk has a `Content-Length`. A larger one is streamed.
fn chunked_body(
    chunks: impl Iterator<Item = io::Result<Bytes>> + Send + 'static,
    clock: &Clock,
) -> Result<Body, ApiError> {
    let mut chunks = chunks.peekable();
    let first =
        chunks.next().transpose().map_err(|error| encoding_error(&error))?.unwrap_or_default();
    if chunks.peek().is_none() {
        return Ok(Body::from(first));
    }
    let (clock, until) = (clock.clone(), clock.monotonic().saturating_add(READ_WITHIN));
    let in_time = move |chunk| match clock.monotonic() > until {
        true => Err(io::Error::other("the client took too long to read the response")),
        false => chunk,
    };
    Ok(Body::from_stream(stream::iter([Ok(first)].into_iter().chain(chunks.map(in_time)))))
}

impl Iterator for SearchBodyChunks {
    type Item = io::Result<Bytes>;

    fn next(&mut self) -> Option<io::Result<Bytes>> {
        self.tail.as_ref()?;
        let expected = self.traces.len().saturating_mul(TRACE_BYTES).min(CHUNK_BYTES);
        // The last trace of a chunk ends past its limit.
        let mut chunk = Vec::with_capacity(expected + 8 * TRACE_BYTES);
        chunk.append(&mut self.head);
        while chunk.len() < CHUNK_BYTES {
            let Some(mut trace) = self.traces.next() else {
                chunk.extend(self.tail.take().unwrap_or_default());
                break;
            };
            match self.encoding {
                BodyEncoding::Json => {
                    if self.traces.len() + 1 < self.count {
                        chunk.push(b',');
                    }
                    if let Err(error) = put_found_trace(&mut chunk, &trace) {
                        self.tail = None;
                        return Some(Err(error.into()));
                    }
                }
                BodyEncoding::Protobuf => {
                    show_first_spanset(&mut trace);
                    let part = SearchResponse { traces: vec![trace], ..SearchResponse::default() };
                    chunk.extend(part.encode_to_vec());
                }
            }
        }
        let (left, all) = (self.traces.len() as u64, self.count.max(1) as u64);
        for (bytes, reservation) in &mut self.reservations {
            reservation.shrink(bytes.saturating_mul(left) / all);
        }
        Some(Ok(Bytes::from(chunk)))
    }
}

#[cfg(test)]
mod tests {
    use axum::body::to_bytes;
    use clew_proto::tempopb::{SearchMetrics, Span, SpanSet};
    use clew_runtime::clock::ManualTime;
    use clew_runtime::{MemoryBudget, MetricsRegistry, memory_budget};
    use futures::StreamExt;

    use super::*;

    fn response(traces: usize) -> SearchResponse {
        let trace = |at: usize| {
            let span = Span { span_id: format!("{at:016x}"), ..Span::default() };
            let set = SpanSet { spans: vec![span; 20], matched: 20, ..SpanSet::default() };
            TraceSearchMetadata {
                trace_id: format!("{at:x}"),
                span_sets: vec![set],
                ..TraceSearchMetadata::default()
            }
        };
        let metrics = SearchMetrics { total_jobs: 1, ..SearchMetrics::default() };
        SearchResponse {
            traces: (1..=traces).map(trace).collect(),
            metrics: Some(metrics),
            ..SearchResponse::default()
        }
    }

    const MISSING: Option<&str> = Some("a \"shard\"");

    fn body(
        encoding: BodyEncoding,
        response: &SearchResponse,
        reservations: Vec<MemoryReservation>,
        clock: &Clock,
    ) -> Body {
        let response = response.clone();
        let found = SearchResult { response, reservations, ..SearchResult::default() };
        search_body(encoding, found, MISSING, None, clock).unwrap()
    }

    #[tokio::test]
    async fn chunks_add_up_to_the_whole_response() {
        let clock = ManualTime::default().clock();
        for traces in [0, 1, 2, 3_000] {
            let response = response(traces);
            let json = SearchJson { response: &response, missing: MISSING, explained: None };
            let whole = json.to_vec().unwrap();
            let parts =
                to_bytes(body(BodyEncoding::Json, &response, Vec::new(), &clock), usize::MAX);
            assert!(parts.await.unwrap() == whole, "{traces}");
            let parts =
                to_bytes(body(BodyEncoding::Protobuf, &response, Vec::new(), &clock), usize::MAX);
            let mut shown = response.clone();
            shown.traces.iter_mut().for_each(show_first_spanset);
            assert!(SearchResponse::decode(parts.await.unwrap()).unwrap() == shown, "{traces}");
        }
    }

    #[tokio::test]
    async fn memory_is_given_back_while_the_client_reads() {
        let time = ManualTime::default();
        let budget = MemoryBudget::new(1 << 30, 1, &time.clock(), &MetricsRegistry::new());
        let reservation = budget.run_root("a", async {
            let mut reservation = memory_budget::new_reservation();
            reservation.grow(3_000).await.unwrap();
            reservation
        });
        let body =
            body(BodyEncoding::Json, &response(3_000), vec![reservation.await], &time.clock());
        let before = budget.reserved_bytes();
        let mut parts = body.into_data_stream();
        for _ in 0..5 {
            parts.next().await.unwrap().unwrap();
        }
        assert!(budget.reserved_bytes() < before, "{} of {before}", budget.reserved_bytes());
        time.advance(READ_WITHIN + Duration::from_secs(1));
        assert!(parts.next().await.unwrap().is_err());
        drop(parts);
        assert_eq!(budget.reserved_bytes(), 0);
    }
}
