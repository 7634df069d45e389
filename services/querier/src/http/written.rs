//! Sends responses to clients. The memory that they need stays reserved until they are sent. Traces
//! of a search and series of a metrics query are encoded a few at a time, as fast as the client
//! reads them.

use std::io;
use std::time::Duration;
use std::vec;

use axum::body::Body;
use bytes::Bytes;
use clew_model::ModelError;
use clew_node::reads::{self, Hold};
use clew_node::{Clock, Problem};
use clew_proto::tempopb::{SearchResponse, TraceSearchMetadata};
use futures::stream;
use http::StatusCode;
use prost::Message;

use super::{Api, ApiError};
use crate::answers::show_first_spanset;
use crate::root::FoundTraces;
use crate::shape::{SearchJson, write_found_trace};

/// Approximate number of bytes that are encoded at a time.
const CHUNK_BYTES: usize = 128 << 10;

/// How long a client may take to read a response, which stays in memory until then.
const READ_WITHIN: Duration = Duration::from_secs(600);

/// Bytes whose memory is reserved until they are sent.
struct Held {
    bytes: Vec<u8>,
    _hold: Hold,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Api {
    /// The output of `encode`, which has approximately `expected` bytes.
    pub(super) async fn encoded(
        &self,
        expected: u64,
        encode: impl FnOnce() -> Result<Vec<u8>, ModelError> + Send + 'static,
    ) -> Result<Bytes, ApiError> {
        self.written(expected, encode).await
    }

    /// The same for any type of error.
    pub(super) async fn written<E: std::error::Error + Send + 'static>(
        &self,
        expected: u64,
        encode: impl FnOnce() -> Result<Vec<u8>, E> + Send + 'static,
    ) -> Result<Bytes, ApiError> {
        let mut hold = reads::hold();
        hold.grow(expected).await.map_err(Problem::from)?;
        let bytes = self.root.compute(encode).await?.map_err(|error| unwritable(&error))?;
        hold.shrink(bytes.capacity() as u64);
        Ok(Bytes::from_owner(Held { bytes, _hold: hold }))
    }
}

/// The format of a search response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Json,
    Protobuf,
}

/// A search response that is being sent.
struct Writing {
    form: Form,
    traces: vec::IntoIter<TraceSearchMetadata>,
    count: usize,
    /// Bytes before the traces. Taken when they are sent.
    head: Vec<u8>,
    /// Bytes after the traces. Taken at the end.
    tail: Option<Vec<u8>>,
    /// For each reservation, the original size of its traces and the memory that is still reserved.
    holds: Vec<(u64, Hold)>,
}

/// The body of a search response.
pub(super) fn search_body(
    form: Form,
    found: FoundTraces,
    missing: Option<&str>,
    explained: Option<&serde_json::Value>,
    clock: &Clock,
) -> Result<Body, ApiError> {
    let FoundTraces { mut response, holds, .. } = found;
    let traces = std::mem::take(&mut response.traces);
    let (head, tail) = match form {
        Form::Json => {
            let json = SearchJson { response: &response, missing, explained };
            json.around_traces().map_err(|error| unwritable(&error))?
        }
        Form::Protobuf => (Vec::new(), response.encode_to_vec()),
    };
    let writing = Writing {
        form,
        count: traces.len(),
        traces: traces.into_iter(),
        head,
        tail: Some(tail),
        holds: holds.into_iter().map(|hold| (hold.bytes(), hold)).collect(),
    };
    body_of(writing, clock)
}

/// The body of a response to a metrics query. `hold` has the memory of its series.
pub(super) fn series_body(
    chunks: serde_json::Result<impl Iterator<Item = serde_json::Result<Vec<u8>>> + Send + 'static>,
    hold: Hold,
    clock: &Clock,
) -> Result<Body, ApiError> {
    let held = move |chunk: serde_json::Result<Vec<u8>>| {
        let _until_the_end = &hold;
        Ok(Bytes::from(chunk?))
    };
    body_of(chunks.map_err(|error| unwritable(&error))?.map(held), clock)
}

/// A response with one chunk has a `Content-Length`. A larger one is streamed.
fn body_of(
    chunks: impl Iterator<Item = io::Result<Bytes>> + Send + 'static,
    clock: &Clock,
) -> Result<Body, ApiError> {
    let mut chunks = chunks.peekable();
    let first = chunks.next().transpose().map_err(|error| unwritable(&error))?.unwrap_or_default();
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

fn unwritable(error: &dyn std::error::Error) -> ApiError {
    let message = format!("cannot encode the response: {error}");
    ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
}

impl Iterator for Writing {
    type Item = io::Result<Bytes>;

    fn next(&mut self) -> Option<io::Result<Bytes>> {
        self.tail.as_ref()?;
        let mut chunk = std::mem::take(&mut self.head);
        while chunk.len() < CHUNK_BYTES {
            let Some(mut trace) = self.traces.next() else {
                chunk.extend(self.tail.take().unwrap_or_default());
                break;
            };
            match self.form {
                Form::Json => {
                    if self.traces.len() + 1 < self.count {
                        chunk.push(b',');
                    }
                    if let Err(error) = write_found_trace(&trace, &mut chunk) {
                        self.tail = None;
                        return Some(Err(error.into()));
                    }
                }
                Form::Protobuf => {
                    show_first_spanset(&mut trace);
                    let part = SearchResponse { traces: vec![trace], ..SearchResponse::default() };
                    chunk.extend(part.encode_to_vec());
                }
            }
        }
        let (left, all) = (self.traces.len() as u64, self.count.max(1) as u64);
        for (bytes, hold) in &mut self.holds {
            hold.shrink(bytes.saturating_mul(left) / all);
        }
        Some(Ok(Bytes::from(chunk)))
    }
}

#[cfg(test)]
mod tests {
    use axum::body::to_bytes;
    use clew_node::clock::ManualTime;
    use clew_node::{Metrics, ReadBudget};
    use clew_proto::tempopb::{SearchMetrics, Span, SpanSet};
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

    fn body(form: Form, response: &SearchResponse, holds: Vec<Hold>, clock: &Clock) -> Body {
        let response = response.clone();
        let found = FoundTraces { response, holds, ..FoundTraces::default() };
        search_body(form, found, MISSING, None, clock).unwrap()
    }

    #[tokio::test]
    async fn what_is_written_in_parts_is_the_whole_answer() {
        let clock = ManualTime::default().clock();
        for traces in [0, 1, 2, 3_000] {
            let response = response(traces);
            let json = SearchJson { response: &response, missing: MISSING, explained: None };
            let whole = serde_json::to_vec(&json).unwrap();
            let parts = to_bytes(body(Form::Json, &response, Vec::new(), &clock), usize::MAX);
            assert!(parts.await.unwrap() == whole, "{traces}");
            let parts = to_bytes(body(Form::Protobuf, &response, Vec::new(), &clock), usize::MAX);
            let mut shown = response.clone();
            shown.traces.iter_mut().for_each(show_first_spanset);
            assert!(SearchResponse::decode(parts.await.unwrap()).unwrap() == shown, "{traces}");
        }
    }

    #[tokio::test]
    async fn memory_is_given_back_while_the_client_reads() {
        let time = ManualTime::default();
        let budget = ReadBudget::new(1 << 30, 1, &time.clock(), &Metrics::new());
        let hold = budget.root("a", async {
            let mut hold = reads::hold();
            hold.grow(3_000).await.unwrap();
            hold
        });
        let body = body(Form::Json, &response(3_000), vec![hold.await], &time.clock());
        let before = budget.held();
        let mut parts = body.into_data_stream();
        for _ in 0..5 {
            parts.next().await.unwrap().unwrap();
        }
        assert!(budget.held() < before, "{} of {before}", budget.held());
        time.advance(READ_WITHIN + Duration::from_secs(1));
        assert!(parts.next().await.unwrap().is_err());
        drop(parts);
        assert_eq!(budget.held(), 0);
    }
}
