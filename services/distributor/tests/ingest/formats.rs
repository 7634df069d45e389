//! Bodies that are not quite OTLP requests: their spans are stored, or the response says that they
//! are not.

use clew_distributor::{DistributorConfig, RedactionConfig};
use clew_model::wire::{put_bytes_field, put_varint_field};
use http::StatusCode;
use serde_json::{Value, json};
use tonic::Code;

use crate::cluster::{Cluster, JSON, PROTOBUF, TestResponse};
use crate::otlp::{
    CODINGS, frame, json_request, partial_success, request, request_with_resource, resource, span,
    status,
};

fn field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_bytes_field(&mut out, number, content);
    out
}

/// The response, and the number of stored spans.
async fn post_json(body: &Value) -> (TestResponse, usize) {
    let cluster = Cluster::single();
    (cluster.post(&[JSON], body.to_string()).await, cluster.shards.spans().len())
}

async fn call_grpc(cluster: &Cluster, message: &[u8]) -> TestResponse {
    cluster.export(&[], frame(false, message)).await
}

#[tokio::test]
async fn json_responses_of_query_apis_are_stored() {
    let otlp = json_request(1, 2, "a");
    let spans = &otlp["resourceSpans"];
    for body in [
        json!({ "trace": otlp, "metrics": { "inspectedBytes": "7" }, "status": "PARTIAL" }),
        json!({ "result": otlp }),
        json!({ "trace": { "batches": spans } }),
        json!({ "trace": "an unknown field", "result": [1], "resourceSpans": spans }),
    ] {
        let (response, stored) = post_json(&body).await;
        assert_eq!(
            (response.status, response.json(), stored),
            (StatusCode::OK, json!({}), 1),
            "{body}"
        );
    }
}

#[tokio::test]
async fn a_protobuf_response_is_redacted_and_stored() {
    let redaction = RedactionConfig { rules: vec!["drop nickname".into()], ..Default::default() };
    let cluster = Cluster::with(DistributorConfig { redaction, ..DistributorConfig::default() });
    let trace = request_with_resource(&resource("nickname", "hunter2"), &[span(1, 2, "a")]);
    let body = [field(1, &trace), field(2, b"\x08\x07")].concat();
    let response = cluster.post_protobuf(body.clone()).await;
    assert_eq!((response.status, response.text()), (StatusCode::OK, String::new()));
    assert_eq!(call_grpc(&cluster, &body).await.grpc_status().code(), Code::Ok);
    assert_eq!(cluster.shards.spans(), [span(1, 2, "a"), span(1, 2, "a")]);
    for stored in cluster.shards.stored() {
        assert!(!String::from_utf8_lossy(&stored.traces).contains("hunter2"));
    }
}

#[tokio::test]
async fn other_json_formats_are_refused() {
    for (body, cause) in [
        (json!({ "total": 0, "data": [{ "traceID": "1", "spans": [{}] }] }), "Jaeger"),
        (json!({ "resourceLogs": [{}] }), "logs"),
        (json!({ "resourceMetrics": [{}] }), "metrics"),
        (json!({ "traces": [{ "traceID": "1" }], "metrics": {} }), "search"),
        (json!([{ "traceId": "1", "id": "2" }]), "resourceSpans"),
    ] {
        let (response, _) = post_json(&body).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "{body}");
        assert!(response.text().contains(cause), "{}", response.text());
    }
}

#[tokio::test]
async fn unknown_json_fields_in_the_place_of_spans_get_a_warning() {
    let good = &json_request(1, 2, "a")["resourceSpans"][0];
    let spans = &good["scopeSpans"][0]["spans"];
    for (body, named, expected) in [
        (json!({ "spans": spans }), "\"spans\" in TracesData", 0),
        (good.clone(), "in TracesData", 0),
        (json!({ "trace": { "spans": spans } }), "\"spans\" in TracesData", 0),
        (json!({ "trace": [good] }), "\"trace\" in TracesData", 0),
        (json!({ "resourceSpans": [good, { "spans": spans }] }), "\"spans\" in ResourceSpans", 1),
        (json!({ "resourceSpans": [{ "scopeSpans": [{ "span": spans }] }] }), "in ScopeSpans", 0),
        (json!({ "resourceSpans": [good], "resourceLogs": [{}] }), "\"resourceLogs\"", 1),
    ] {
        let (response, stored) = post_json(&body).await;
        assert_eq!((response.status, stored), (StatusCode::OK, expected), "{body}");
        let partial = &response.json()["partialSuccess"];
        assert_eq!(partial["rejectedSpans"], "0");
        assert!(partial["errorMessage"].as_str().unwrap().contains(named), "{partial}");
    }
}

#[tokio::test]
async fn valid_requests_get_no_warning() {
    let mut newer = json_request(1, 2, "a");
    newer["future"] = json!({ "a": 1 });
    newer["resourceSpans"][0]["future"] = json!([1]);
    newer["resourceSpans"][0]["scopeSpans"][0]["future"] = json!("x");
    let no_spans =
        json!({ "resourceSpans": [{ "resource": {}, "scopeSpans": [{ "spans": [] }] }] });
    for body in [json!({ "resourceSpans": [] }), no_spans, newer] {
        let (response, _) = post_json(&body).await;
        assert_eq!((response.status, response.json()), (StatusCode::OK, json!({})), "{body}");
    }
    let newer = [request(&[span(1, 2, "a")]).to_vec(), field(9, b"future")].concat();
    for body in [request_with_resource(&resource("a", "b"), &[]).to_vec(), newer] {
        let response = Cluster::single().post_protobuf(body).await;
        assert_eq!((response.status, response.text()), (StatusCode::OK, String::new()));
    }
}

#[tokio::test]
async fn unknown_protobuf_fields_in_the_place_of_spans_get_a_warning() {
    let spans = field(2, &span(1, 2, "a"));
    for (body, named) in [
        (field(2, &spans), "field 2 in TracesData"),
        (field(1, &field(7, &spans)), "field 7 in ResourceSpans"),
        (field(1, &field(2, &field(4, &span(1, 2, "a")))), "field 4 in ScopeSpans"),
    ] {
        let cluster = Cluster::single();
        let over_http = cluster.post_protobuf(body.clone()).await.body;
        let over_grpc = call_grpc(&cluster, &body).await.body.slice(5..);
        for response in [over_http, over_grpc] {
            let (rejected, message) = partial_success(&response).unwrap();
            assert!(rejected == 0 && message.contains(named), "{message}");
        }
    }
}

#[tokio::test]
async fn another_protobuf_message_is_refused() {
    // Zipkin's `ListOfSpans` with a root span: trace ID, ID and kind.
    let mut zipkin = [field(1, &[0xff; 16]), field(3, b"12345678")].concat();
    put_varint_field(&mut zipkin, 4, 2);
    let (cluster, body) = (Cluster::single(), field(1, &zipkin));
    let response = cluster.post_protobuf(body.clone()).await;
    assert_eq!(response.status, StatusCode::BAD_REQUEST);
    assert!(status(&response.body).1.contains("no OTLP data"));
    assert_eq!(call_grpc(&cluster, &body).await.grpc_status().code(), Code::InvalidArgument);
}

#[tokio::test]
async fn a_second_compressed_stream_is_stored_or_refused() {
    for (coding, encode) in CODINGS {
        let cluster = Cluster::single();
        let body = [1, 2].map(|id| encode(&request(&[span(1, id, "a")]))).concat();
        let response = cluster.post(&[PROTOBUF, ("content-encoding", coding)], body).await;
        let outcome = (response.status.as_u16(), cluster.shards.spans().len());
        assert!(matches!(outcome, (200, 2) | (400, 0)), "{coding}: {outcome:?}");
    }
}
