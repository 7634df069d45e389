//! Input made to break the process: bombs, deep nesting, damage, bodies without end.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Body;
use bytes::Bytes;
use clew_distributor::DistributorConfig;
use clew_runtime::units::ByteSize as Size;
use futures::StreamExt;
use http::StatusCode;
use proptest::prelude::*;

use crate::cluster::{Cluster, JSON, PROTOBUF, block_on};
use crate::encoders::{gzip, zstd};
use crate::otlp::{
    json_request, nested_span, partial_success, request, request_with_resource, resource, span,
    status,
};

#[tokio::test]
async fn decompression_bombs_are_rejected_early() {
    // The limit on bytes in flight is counted, so passing it would be "busy", not "too large".
    let cluster = Cluster::with(DistributorConfig {
        body_bytes_max: Size::mebi(8),
        decompressed_bytes_max: Size::mebi(1),
        bytes_in_flight_max: Size::mebi(12),
        ..DistributorConfig::default()
    });
    // Far more than any limit in the test.
    let zeros = vec![0; 64 << 20];
    for (coding, body) in [("gzip", gzip(&zeros)), ("zstd", zstd(&zeros))] {
        for content_type in [PROTOBUF, JSON] {
            let headers = [content_type, ("content-encoding", coding)];
            let response = cluster.post(&headers, body.clone()).await;
            assert_eq!(response.status, StatusCode::PAYLOAD_TOO_LARGE, "{coding}");
            assert_eq!(response.header("retry-after"), None);
        }
    }
    assert_eq!(cluster.metric("clew_distributor_inflight_bytes"), Some(0.0));
}

#[tokio::test]
async fn bodies_are_bounded_with_and_without_a_length() {
    let cluster = Cluster::with(DistributorConfig {
        body_bytes_max: Size(1_000),
        ..DistributorConfig::default()
    });
    let response = cluster.post_protobuf(vec![0; 1_001]).await;
    assert_eq!(response.status, StatusCode::PAYLOAD_TOO_LARGE);
    let endless =
        futures::stream::repeat_with(|| Ok::<_, Infallible>(Bytes::from_static(&[7; 100])));
    let body = Body::from_stream(endless);
    let response = cluster.post_protobuf(body).await;
    assert_eq!(response.status, StatusCode::PAYLOAD_TOO_LARGE);
    assert_eq!(status(&response.body).0, 3);
}

/// A body of `chunks` chunks of 1 KiB, and a counter of those that were read.
fn counted_body(chunks: usize) -> (Body, Arc<AtomicUsize>) {
    let taken = Arc::new(AtomicUsize::new(0));
    let counter = taken.clone();
    let stream = futures::stream::iter(0..chunks).map(move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        Ok::<_, Infallible>(Bytes::from_static(&[7; 1_024]))
    });
    (Body::from_stream(stream), taken)
}

#[tokio::test]
async fn a_refused_body_is_drained() {
    let cluster = Cluster::with(DistributorConfig {
        body_bytes_max: Size(4 << 10),
        ..DistributorConfig::default()
    });
    let refused = [
        (PROTOBUF, "identity", StatusCode::PAYLOAD_TOO_LARGE),
        (PROTOBUF, "br", StatusCode::UNSUPPORTED_MEDIA_TYPE),
        (("content-type", "text/plain"), "identity", StatusCode::UNSUPPORTED_MEDIA_TYPE),
    ];
    for (content_type, coding, status) in refused {
        let (body, taken) = counted_body(1_000);
        let headers = [content_type, ("content-encoding", coding)];
        assert_eq!(cluster.post(&headers, body).await.status, status);
        assert_eq!(taken.load(Ordering::Relaxed), 1_000, "{status} {coding}");
    }
    // Draining is limited, and skipped if the client waits for `100 Continue`.
    let (body, taken) = counted_body(1_000_000);
    assert_eq!(cluster.post_protobuf(body).await.status, StatusCode::PAYLOAD_TOO_LARGE);
    assert!((1_000..100_000).contains(&taken.load(Ordering::Relaxed)));
    let (body, taken) = counted_body(1_000);
    let headers = [("content-type", "text/plain"), ("expect", "100-continue")];
    let response = cluster.post(&headers, body).await;
    assert_eq!(response.status, StatusCode::UNSUPPORTED_MEDIA_TYPE);
    assert_eq!(taken.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn a_body_that_stops_coming_is_given_up() {
    let cluster = Cluster::single();
    let (frames, stream) = tokio::sync::mpsc::channel::<Result<Bytes, Infallible>>(1);
    let stream = futures::stream::unfold(stream, |mut stream| async move {
        stream.recv().await.map(|frame| (frame, stream))
    });
    let body = Body::from_stream(stream);
    let pending = cluster.post_protobuf(body);
    tokio::pin!(pending);
    frames.send(Ok(Bytes::from_static(b"\n"))).await.unwrap();
    assert!(futures::poll!(&mut pending).is_pending());
    cluster.time.advance(DistributorConfig::default().body_stall_max.0);
    let response = pending.await;
    assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(response.header("retry-after"), Some("1"));
}

/// A body that stalls after its first bytes.
fn stalled(bytes: usize) -> Body {
    let first = Ok::<_, Infallible>(Bytes::from(vec![7; bytes]));
    let stream = futures::stream::iter([first]).chain(futures::stream::pending());
    Body::from_stream(stream)
}

#[tokio::test]
async fn stalled_bodies_do_not_block_other_requests() {
    let cluster = Cluster::with(DistributorConfig {
        body_bytes_max: Size::mebi(8),
        decompressed_bytes_max: Size::mebi(8),
        bytes_in_flight_max: Size::mebi(42),
        ..DistributorConfig::default()
    });
    let mut waiting: Vec<_> =
        (0..20).map(|_| Box::pin(cluster.post_protobuf(stalled(4 << 20)))).collect();
    for pending in &mut waiting {
        assert!(futures::poll!(pending.as_mut()).is_pending());
        let healthy = cluster.post_protobuf(request(&[span(1, 1, "a")])).await;
        assert_eq!(healthy.status, StatusCode::OK);
    }
    // This is above the queue limit of an idle process, and within the memory limit.
    let held = cluster.metric("clew_distributor_inflight_bytes");
    assert_eq!(held, Some(f64::from(40 << 20)));
}

#[tokio::test]
async fn nesting_without_end_rejects_that_span_alone() {
    let cluster = Cluster::single();
    let body = request(&[span(1, 1, "good"), nested_span(200_000), nested_span(33)]);
    let response = cluster.post_protobuf(body).await;
    assert_eq!(response.status, StatusCode::OK);
    let (rejected, message) = partial_success(&response.body).unwrap();
    assert_eq!(rejected, 2);
    assert!(message.contains("too_deep"), "{message}");
    assert_eq!(cluster.shards.spans(), [span(1, 1, "good")]);

    let deep = format!("{}{}", "[".repeat(200_000), "]".repeat(200_000));
    let response = cluster.post(&[JSON], deep).await;
    assert_eq!(response.status, StatusCode::BAD_REQUEST);
    let value = "{\"arrayValue\":{\"values\":[".repeat(50_000);
    let deep = format!("{{\"resourceSpans\":[{{\"resource\":{{\"attributes\":[{{\"value\":{value}");
    let response = cluster.post(&[JSON], deep).await;
    assert_eq!(response.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn a_truncated_body_is_bad_data_or_a_shorter_request() {
    let cluster = Cluster::single();
    let whole = request(&[span(1, 1, "a"), span(2, 2, "b")]);
    for cut in 1..whole.len() {
        let response = cluster.post_protobuf(whole.slice(..cut)).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "cut at {cut}");
    }
    let whole = json_request(1, 2, "a").to_string();
    for cut in 0..whole.len() {
        let response = cluster.post(&[JSON], whole[..cut].to_owned()).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "cut at {cut}");
    }
    assert!(cluster.shards.stored().is_empty());
}

#[tokio::test]
async fn too_many_spans_are_refused() {
    let cluster = Cluster::with(DistributorConfig { spans_max: 3, ..DistributorConfig::default() });
    let spans: Vec<_> = (1..=4).map(|n| span(n, 1, "a")).collect();
    let response = cluster.post_protobuf(request(&spans)).await;
    assert_eq!(response.status, StatusCode::BAD_REQUEST);
    assert_eq!(cluster.post_protobuf(request(&spans[..3])).await.status, StatusCode::OK);
    assert_eq!(cluster.shards.spans().len(), 3);
}

#[tokio::test]
async fn a_huge_resource_is_not_multiplied_by_the_number_of_shards() {
    let config = DistributorConfig {
        body_bytes_max: Size::mebi(1),
        decompressed_bytes_max: Size::mebi(1),
        bytes_in_flight_max: Size::mebi(5),
        ..DistributorConfig::default()
    };
    let cluster = Cluster::new(64, false, config);
    let spans: Vec<_> = (0..500).map(|n| span(n, 1, "a")).collect();
    let huge = resource("k", &"v".repeat(900_000));
    let response = cluster.post_protobuf(request_with_resource(&huge, &spans)).await;
    assert_eq!(response.status, StatusCode::PAYLOAD_TOO_LARGE);
    assert!(cluster.shards.stored().is_empty());
    let small = resource("k", &"v".repeat(9_000));
    let response = cluster.post_protobuf(request_with_resource(&small, &spans)).await;
    assert_eq!(response.status, StatusCode::OK);
    assert_eq!(cluster.shards.spans().len(), 500);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn random_bytes_are_answered(
        body in prop::collection::vec(any::<u8>(), 0..300),
        json: bool,
        coding in prop::sample::select(vec!["identity", "gzip", "zstd"]),
        compress: bool,
    ) {
        let body = match coding {
            "gzip" if compress => gzip(&body),
            "zstd" if compress => zstd(&body),
            _ => body,
        };
        let headers = [if json { JSON } else { PROTOBUF }, ("content-encoding", coding)];
        let response = block_on(Cluster::single().post(&headers, body));
        prop_assert!(matches!(response.status, StatusCode::OK | StatusCode::BAD_REQUEST));
    }
}
