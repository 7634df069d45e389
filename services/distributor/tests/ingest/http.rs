//! OTLP/HTTP: encodings, responses, content types, CORS, tenants.

use axum::body::Body;
use clew_distributor::DistributorConfig;
use http::{Request, StatusCode};
use serde_json::json;

use crate::cluster::{Cluster, EPOCH, JSON, PROTOBUF, TestResponse};
use crate::otlp::{
    CODINGS, json_request, partial_success, raw_span, request, span, status, trace_id,
};

#[tokio::test]
async fn every_encoding_and_compression_stores_the_same_span() {
    let protobuf = request(&[span(1, 2, "checkout")]);
    let json = json_request(1, 2, "checkout").to_string().into_bytes();
    for (content_type, body) in [(PROTOBUF, protobuf.to_vec()), (JSON, json)] {
        for (coding, encode) in CODINGS {
            let cluster = Cluster::single();
            let headers = [content_type, ("content-encoding", coding)];
            let response = cluster.post(&headers, encode(&body)).await;
            assert_eq!(response.status, StatusCode::OK, "{content_type:?} {coding}");
            assert_eq!(response.header("content-type"), Some(content_type.1));
            assert_eq!(response.text(), if content_type == JSON { "{}" } else { "" });
            assert_eq!(cluster.shards.spans(), [span(1, 2, "checkout")]);
            let stored = &cluster.shards.stored()[0];
            assert_eq!((stored.shard, stored.fallback, stored.received), (0, false, EPOCH.0));
            assert_eq!(stored.tenant, "single-tenant");
        }
    }
}

#[tokio::test]
async fn an_empty_request_is_a_success() {
    let cluster = Cluster::single();
    let response = cluster.post(&[PROTOBUF], Body::empty()).await;
    assert_eq!((response.status, response.text()), (StatusCode::OK, String::new()));
    let response = cluster.post(&[JSON], "{}").await;
    assert_eq!((response.status, response.text()), (StatusCode::OK, "{}".to_owned()));
    assert!(cluster.shards.stored().is_empty());
}

#[tokio::test]
async fn a_bad_span_is_rejected_alone_and_counted() {
    let cluster = Cluster::single();
    let bad = [raw_span(&[0; 16], &[1; 8], "a"), raw_span(&[1; 16], &[1; 7], "b")];
    let body = request(&[span(1, 1, "good"), bad[0].clone(), bad[1].clone()]);
    let response = cluster.post_protobuf(body).await;
    assert_eq!(response.status, StatusCode::OK);
    let (rejected, message) = partial_success(&response.body).unwrap();
    assert_eq!(rejected, 2);
    assert!(message.contains("invalid_trace_id") && message.contains("invalid_span_id"));
    assert_eq!(cluster.shards.spans(), [span(1, 1, "good")]);
    let metric = |name: &str| cluster.metric(&format!("clew_distributor_{name}"));
    assert_eq!(metric(r#"spans_received_total{tenant="single-tenant"}"#), Some(3.0));
    let rejected = r#"spans_rejected_total{reason="invalid_trace_id",tenant="single-tenant"}"#;
    assert_eq!(metric(rejected), Some(1.0));
    assert_eq!(metric(r#"requests_total{code="200",protocol="http_protobuf"}"#), Some(1.0));
    assert_eq!(metric("inflight_bytes"), Some(0.0));
}

#[tokio::test]
async fn a_bad_id_in_json_rejects_that_span_alone() {
    let cluster = Cluster::single();
    let mut body = json_request(1, 2, "good");
    let mut bad = body["resourceSpans"][0]["scopeSpans"][0]["spans"][0].clone();
    bad["traceId"] = json!("xyz");
    let spans = &mut body["resourceSpans"][0]["scopeSpans"][0]["spans"];
    spans.as_array_mut().unwrap().push(bad);
    let response = cluster.post(&[JSON], body.to_string()).await;
    assert_eq!(response.status, StatusCode::OK);
    let partial = &response.json()["partialSuccess"];
    assert_eq!(partial["rejectedSpans"], "1");
    assert!(partial["errorMessage"].as_str().unwrap().contains("invalid_trace_id"));
    assert_eq!(cluster.shards.spans().len(), 1);
}

#[tokio::test]
async fn bad_data_is_answered_400_with_a_status_in_the_same_encoding() {
    let cluster = Cluster::single();
    let response = cluster.post_protobuf("this is no protobuf").await;
    assert_eq!(response.status, StatusCode::BAD_REQUEST);
    assert_eq!(response.header("content-type"), Some(PROTOBUF.1));
    assert_eq!(response.header("retry-after"), None);
    let (code, message) = status(&response.body);
    assert_eq!(code, 3);
    assert!(message.contains("OTLP"), "{message}");

    let response = cluster.post(&[JSON], "{\"resourceSpans\": 7}").await;
    assert_eq!(response.status, StatusCode::BAD_REQUEST);
    assert_eq!(response.header("content-type"), Some(JSON.1));
    assert_eq!(response.json()["code"], 3);
    assert!(response.json()["message"].as_str().unwrap().contains("line 1"));

    for (coding, body) in [("gzip", "no gzip"), ("zstd", "no zstd"), ("gzip", "")] {
        let response = cluster.post(&[PROTOBUF, ("content-encoding", coding)], body).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "{coding}");
        assert_eq!(status(&response.body).0, 3);
    }
}

#[tokio::test]
async fn other_content_types_encodings_methods_and_paths_are_refused() {
    let cluster = Cluster::single();
    for headers in [&[][..], &[("content-type", "text/plain")], &[("content-type", "json")]] {
        let response = cluster.post(headers, "{}").await;
        assert_eq!(response.status, StatusCode::UNSUPPORTED_MEDIA_TYPE, "{headers:?}");
    }
    let offered = "gzip, zstd, deflate, zlib, snappy, x-snappy-framed, lz4, identity";
    for coding in ["br", "gzip, gzip", "nonsense"] {
        let response = cluster.post(&[PROTOBUF, ("content-encoding", coding)], "").await;
        assert_eq!(response.status, StatusCode::UNSUPPORTED_MEDIA_TYPE, "{coding}");
        assert_eq!(response.header("accept-encoding"), Some(offered));
        let message = status(&response.body).1;
        assert!(message.contains(offered) && message.contains(coding), "{message}");
    }
    let twice = [PROTOBUF, ("content-encoding", "gzip"), ("content-encoding", "gzip")];
    let response = cluster.post(&twice, "").await;
    assert_eq!(response.status, StatusCode::UNSUPPORTED_MEDIA_TYPE);
}

fn request_to(method: &str, path: &str, content_type: &str) -> Request<Body> {
    let request = Request::builder().method(method).uri(path).header("content-type", content_type);
    request.body(Body::from("{}")).unwrap()
}

#[tokio::test]
async fn misdirected_requests_get_a_hint() {
    let cluster = Cluster::single();
    for path in ["/", "/api/v2/spans", "/v1/traces/", "/api/search"] {
        let response = cluster.send(request_to("POST", path, "text/plain")).await;
        assert_eq!(response.status, StatusCode::NOT_FOUND, "{path}");
        assert!(response.text().contains("POST /v1/traces") && response.text().contains("3200"));
    }
    let response = cluster.send(request_to("GET", "/v1/traces", "")).await;
    assert_eq!(response.status, StatusCode::METHOD_NOT_ALLOWED);
    assert_eq!(response.header("allow"), Some("POST"));
    assert!(response.text().contains("POST /v1/traces"));
    for signal in ["metrics", "profiles"] {
        let path = format!("/v1/{signal}");
        let response = cluster.send(request_to("POST", &path, JSON.1)).await;
        assert_eq!(
            (response.status, response.header("content-type")),
            (StatusCode::NOT_FOUND, Some(JSON.1))
        );
        assert!(response.json()["message"].as_str().unwrap().contains("only stores traces"));
        let response = cluster.send(request_to("POST", &path, PROTOBUF.1)).await;
        assert_eq!(response.status, StatusCode::NOT_FOUND);
        assert!(status(&response.body).1.contains("only stores traces"));
        let service = format!("/opentelemetry.proto.collector.{signal}.v1.Service/Export");
        let status = cluster.send(request_to("POST", &service, "application/grpc")).await;
        let status = status.grpc_status();
        assert_eq!(status.code(), tonic::Code::Unimplemented);
        assert!(status.message().contains("only stores traces"));
    }
    let refused = |reason| {
        let name = "clew_distributor_requests_refused_total";
        cluster.metric(&format!("{name}{{reason=\"{reason}\",tenant=\"other tenants\"}}"))
    };
    assert_eq!((refused("not_otlp"), refused("other_signal")), (Some(5.0), Some(6.0)));
}

fn preflight(origin: &str) -> Request<Body> {
    Request::options("/v1/traces")
        .header("origin", origin)
        .header("access-control-request-method", "POST")
        .header("access-control-request-headers", "content-type,x-scope-orgid,authorization")
        .body(Body::empty())
        .unwrap()
}

#[tokio::test]
async fn browsers_may_send_from_the_allowed_origins() {
    let cluster = Cluster::single();
    // By name and with credentials, as `sendBeacon` asks for them.
    let origin = "http://localhost:5173";
    let allows = |response: &TestResponse| {
        let header = |name| response.header(name).map(str::to_owned);
        (header("access-control-allow-origin"), header("access-control-allow-credentials"))
    };
    let allowed = (Some(origin.to_owned()), Some("true".to_owned()));
    let response = cluster.send(preflight(origin)).await;
    assert!(response.status.is_success());
    assert_eq!(allows(&response), allowed);
    assert_eq!(response.header("access-control-allow-methods"), Some("POST"));
    let headers = response.header("access-control-allow-headers").unwrap();
    assert_eq!(headers, "content-type,x-scope-orgid,authorization");
    // Pages may also read why they were refused.
    let refused = cluster.post(&[("origin", origin)], "").await;
    assert_eq!(refused.status, StatusCode::UNSUPPORTED_MEDIA_TYPE);
    assert_eq!(allows(&refused), allowed);
    // A page can send some requests without asking first.
    let foreign = cluster.post(&[PROTOBUF, ("origin", "https://shop.example")], "").await;
    assert_eq!((foreign.status, allows(&foreign)), (StatusCode::FORBIDDEN, (None, None)));
    // Other routes have no CORS headers.
    let mut elsewhere = request_to("POST", "/v1/metrics", JSON.1);
    elsewhere.headers_mut().insert("origin", origin.parse().unwrap());
    assert_eq!(allows(&cluster.send(elsewhere).await), (None, None));

    let cors_origins = vec!["https://*.example".to_owned()];
    let cluster = Cluster::with(DistributorConfig { cors_origins, ..DistributorConfig::default() });
    for (origin, allowed) in [
        ("https://shop.example", Some("https://shop.example")),
        ("https://shop.example.evil.org", None),
    ] {
        let response = cluster.send(preflight(origin)).await;
        assert_eq!(response.header("access-control-allow-origin"), allowed);
        assert_eq!(response.header("access-control-allow-credentials"), allowed.map(|_| "true"));
    }
}

#[tokio::test]
async fn with_multitenancy_the_header_names_the_tenant() {
    let cluster = Cluster::new(1, true, DistributorConfig::default());
    let body = request(&[span(1, 1, "a")]);
    for header in ["X-Scope-OrgID", "x-scope-orgid"] {
        let response = cluster.post(&[PROTOBUF, (header, "shop")], body.clone()).await;
        assert_eq!(response.status, StatusCode::OK);
    }
    assert!(cluster.shards.stored().iter().all(|stored| stored.tenant == "shop"));
    assert_eq!(cluster.shards.stored().len(), 2);

    let response = cluster.post(&[PROTOBUF], body.clone()).await;
    assert_eq!(response.status, StatusCode::UNAUTHORIZED);
    assert_eq!(status(&response.body), (16, "no org id".to_owned()));
    for headers in [
        &[PROTOBUF, ("x-scope-orgid", "a|b")][..],
        &[PROTOBUF, ("x-scope-orgid", "..")],
        &[PROTOBUF, ("x-scope-orgid", "a/b")],
        &[PROTOBUF, ("x-scope-orgid", "shop"), ("x-scope-orgid", "shop")],
    ] {
        let response = cluster.post(headers, body.clone()).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "{headers:?}");
        assert_eq!(status(&response.body).0, 3);
    }
    assert_eq!(cluster.shards.stored().len(), 2);
}

#[tokio::test]
async fn without_multitenancy_the_header_is_ignored() {
    let cluster = Cluster::single();
    let headers = [PROTOBUF, ("x-scope-orgid", "a|b")];
    let response = cluster.post(&headers, request(&[span(1, 1, "a")])).await;
    assert_eq!(response.status, StatusCode::OK);
    assert_eq!(cluster.shards.stored()[0].tenant, "single-tenant");
    assert_eq!(cluster.shards.stored()[0].spans[0].0, trace_id(1));
}

#[tokio::test]
async fn the_same_body_can_be_sent_again() {
    let cluster = Cluster::single();
    let body = request(&[span(1, 1, "a")]);
    for _ in 0..2 {
        assert_eq!(cluster.post_protobuf(body.clone()).await.status, StatusCode::OK);
    }
    assert_eq!(cluster.shards.spans().len(), 2);
}

#[tokio::test]
async fn text_that_is_not_utf8_is_stored_with_replacements() {
    let cluster = Cluster::single();
    let mut bad = raw_span(&[1; 16], &[1; 8], "");
    clew_model::wire::put_bytes_field(&mut bad, 5, b"caf\xc3");
    let response = cluster.post_protobuf(request(&[span(1, 1, "good"), bad])).await;
    assert_eq!((response.status, response.text()), (StatusCode::OK, String::new()));
    let json = json_request(2, 2, "PLACE").to_string().into_bytes();
    let at = json.windows(5).position(|word| word == b"PLACE").unwrap();
    let json = [&json[..at], b"caf\xc3", &json[at + 5..]].concat();
    let response = cluster.post(&[JSON], json).await;
    assert_eq!((response.status, response.text()), (StatusCode::OK, "{}".to_owned()));
    let names: Vec<String> = cluster
        .shards
        .spans()
        .iter()
        .map(|span| clew_model::otlp::SpanView::parse(span).unwrap().name.to_owned())
        .collect();
    assert_eq!(names.iter().filter(|name| *name == "caf\u{fffd}").count(), 2, "{names:?}");
    assert_eq!(cluster.metric("clew_distributor_inflight_bytes"), Some(0.0));
}
