//! Tempo's streaming gRPC API. The messages of a stream are combined into the JSON that the HTTP API
//! returns, as far as it is checked, so that the same checks apply to both.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use clew_model::time::SECOND_NANOS;
use clew_proto::common::v1::{KeyValue, any_value};
use clew_proto::tempopb::streaming_querier_client::StreamingQuerierClient;
use clew_proto::tempopb::{
    PartialStatus, QueryRangeRequest, QueryRangeResponse, SearchRequest, SearchResponse,
    SearchTagsRequest, SearchTagsV2Response, SpanSet, TraceSearchMetadata,
};
use futures::TryStreamExt;
use serde_json::{Value, json};
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Endpoint};
use tonic::{Extensions, Request, Response, Status, Streaming};

use super::grpc::to_metadata;
use super::tempo::{GrafanaQuery, SecondsRange};
use crate::error::LoadtestError;

/// A client for the streams of one server. Clones share their connection.
#[derive(Clone)]
pub(super) struct StreamingClient(Arc<(Endpoint, OnceLock<Channel>)>);

impl StreamingClient {
    /// Connects to `address` on first use, and again after failures.
    pub(super) fn new(address: &str) -> Result<StreamingClient, LoadtestError> {
        let endpoint = Endpoint::from_shared(address.to_owned())
            .map_err(|error| LoadtestError::address(address, error))?;
        Ok(StreamingClient(Arc::new((endpoint.tcp_nodelay(true), OnceLock::new()))))
    }

    /// Reads a stream to its end.
    pub(super) async fn send(
        &self,
        query: &GrafanaQuery,
        range: SecondsRange,
        headers: impl Iterator<Item = (String, String)>,
    ) -> Result<Value, Status> {
        let (endpoint, channel) = &*self.0;
        let channel = channel.get_or_init(|| endpoint.connect_lazy()).clone();
        let (mut client, metadata) = (StreamingQuerierClient::new(channel), to_metadata(headers)?);
        let [start, end] = [range.start, range.end].map(|at| u32::try_from(at).unwrap_or(u32::MAX));
        match query.clone() {
            GrafanaQuery::Metrics { query, step } => {
                let [start, end, step] = [range.start, range.end, step].map(|of| of * SECOND_NANOS);
                let message = QueryRangeRequest { query, start, end, step, ..Default::default() };
                let stream = client.metrics_query_range(request(metadata, message)).await?;
                Ok(series_json(collect(stream).await?))
            }
            GrafanaQuery::Search { query, limit, spans_per_span_set } => {
                let message = SearchRequest {
                    query,
                    limit,
                    spans_per_span_set,
                    start,
                    end,
                    ..Default::default()
                };
                let stream = client.search(request(metadata, message)).await?;
                // Earlier messages may have traces that newer ones have displaced.
                Ok(search_json(&collect(stream).await?.pop().unwrap_or_default()))
            }
            GrafanaQuery::TagNames => {
                let message = SearchTagsRequest { start, end, ..Default::default() };
                let stream = client.search_tags_v2(request(metadata, message)).await?;
                Ok(names_json(&collect(stream).await?.pop().unwrap_or_default()))
            }
        }
    }
}

fn request<T>(metadata: MetadataMap, message: T) -> Request<T> {
    Request::from_parts(metadata, Extensions::default(), message)
}

async fn collect<T>(stream: Response<Streaming<T>>) -> Result<Vec<T>, Status> {
    stream.into_inner().try_collect().await
}

/// The `status` of a response in JSON, which a complete one does not have.
fn partial_status(status: i32) -> Option<&'static str> {
    (status == i32::from(PartialStatus::Partial)).then_some("PARTIAL")
}

/// As in Grafana, a series replaces an earlier one with the same labels.
fn series_json(messages: Vec<QueryRangeResponse>) -> Value {
    let (mut all, mut status, mut message) = (BTreeMap::new(), None, String::new());
    for response in messages {
        for series in &response.series {
            let labels = Value::from_iter(series.labels.iter().map(label_json));
            let samples = Value::from_iter(series.samples.iter().map(
                |sample| json!({ "timestampMs": sample.timestamp_ms.to_string(), "value": sample.value }),
            ));
            all.insert(labels.to_string(), json!({ "labels": labels, "samples": samples }));
        }
        (status, message) = (partial_status(response.status), response.message);
    }
    json!({ "series": Vec::from_iter(all.into_values()), "status": status, "message": message })
}

fn label_json(label: &KeyValue) -> Value {
    let value = match label.value.as_ref().and_then(|any| any.value.as_ref()) {
        Some(any_value::Value::StringValue(text)) => json!({ "stringValue": text }),
        Some(any_value::Value::DoubleValue(number)) => json!({ "doubleValue": number }),
        other => json!({ "stringValue": format!("{other:?}") }),
    };
    json!({ "key": label.key, "value": value })
}

fn search_json(response: &SearchResponse) -> Value {
    json!({
        "traces": Value::from_iter(response.traces.iter().map(trace_json)),
        "status": partial_status(response.status),
        "message": response.message,
    })
}

fn trace_json(trace: &TraceSearchMetadata) -> Value {
    let span_set = |set: &SpanSet| {
        let spans = set.spans.iter().map(|span| json!({ "spanID": span.span_id }));
        json!({ "matched": set.matched, "spans": Value::from_iter(spans) })
    };
    let services = trace.service_stats.iter().map(|service| {
        let (spans, errors) = (service.stats.span_count, service.stats.error_count);
        (&*service.name, json!({ "spanCount": spans, "errorCount": errors }))
    });
    json!({
        "traceID": trace.trace_id,
        "rootServiceName": trace.root_service_name,
        "rootTraceName": trace.root_trace_name,
        "startTimeUnixNano": trace.start_time_unix_nano.to_string(),
        "durationMs": trace.duration_ms,
        "spanSets": Value::from_iter(trace.span_sets.iter().map(span_set)),
        "serviceStats": Value::from_iter(services),
    })
}

fn names_json(response: &SearchTagsV2Response) -> Value {
    let scopes = response.scopes.iter().map(|of| json!({ "name": of.name, "tags": of.tags }));
    json!({ "scopes": Value::from_iter(scopes) })
}

#[cfg(test)]
mod tests {
    use clew_proto::tempopb::{Sample, TimeSeries};

    use super::*;

    #[test]
    fn the_last_message_of_each_series_counts() {
        let message = |key: &str, value: f64| QueryRangeResponse {
            series: vec![TimeSeries {
                labels: vec![KeyValue { key: key.to_owned(), value: None }],
                samples: vec![Sample { value, timestamp_ms: 1_000 }],
                exemplars: Vec::new(),
            }],
            ..Default::default()
        };
        let last =
            QueryRangeResponse { status: PartialStatus::Partial.into(), ..message("a", 3.0) };
        let body = series_json(vec![message("a", 1.0), message("b", 2.0), last]);
        let series = body["series"].as_array().unwrap();
        let values = Vec::from_iter(series.iter().map(|one| one["samples"][0]["value"].as_f64()));
        assert_eq!(values, [Some(3.0), Some(2.0)]);
        assert_eq!(body["status"], "PARTIAL");
    }
}
