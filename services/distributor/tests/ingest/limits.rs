//! Requests over a limit are refused at once, with an accurate retry hint.

use std::time::Duration;

use clew_distributor::{DistributorConfig, TenantRates};
use clew_model::{ErrorKind, TenantId};
use clew_runtime::ServiceError;
use clew_runtime::error::retry_delay;
use clew_runtime::units::{ByteSize as Size, HumanDuration};
use http::StatusCode;

use crate::cluster::{Cluster, JSON, PROTOBUF, ShardBehaviour};
use crate::otlp::{json_request, request, span, status};

#[tokio::test]
async fn an_overloaded_shard_is_answered_429_with_its_hint() {
    let cluster = Cluster::with_shards(4);
    let delay = Duration::from_millis(1_500);
    let error = ServiceError::new(ErrorKind::Overloaded, "head_full", "the head is full");
    for shard in 0..4 {
        cluster
            .shards
            .set_behaviour(shard, ShardBehaviour::Refuse(error.clone().retry_after(delay)));
    }
    let response = cluster.post_protobuf(request(&[span(1, 1, "a")])).await;
    assert_eq!(response.status, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(response.header("retry-after"), Some("2"));
    assert_eq!(retry_delay(&response.body), Some(delay));
    let (code, message) = status(&response.body);
    assert_eq!(code, 8);
    assert!(message.contains("the head is full"), "{message}");
    let response = cluster.post(&[JSON], json_request(1, 1, "a").to_string()).await;
    assert_eq!(response.status, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(response.json()["details"][0]["retryDelay"], "1.500000000s");
    // Overload is not moved on to other shards.
    let name = "clew_distributor_append_failures_total{reason=\"overloaded\"}";
    assert_eq!(cluster.metric(name), Some(2.0));
}

#[tokio::test]
async fn requests_in_flight_are_bounded() {
    let cluster = Cluster::with(DistributorConfig {
        requests_in_flight_max: 1,
        retry_after: HumanDuration::seconds(3),
        ..DistributorConfig::default()
    });
    cluster.shards.set_behaviour(0, ShardBehaviour::Hang);
    let body = request(&[span(1, 1, "a")]);
    let first = cluster.post_protobuf(body.clone());
    let first = cluster.shards.until_hanging(first).await;
    let second = cluster.post_protobuf(body.clone()).await;
    assert_eq!(second.status, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(second.header("retry-after"), Some("3"));
    cluster.shards.release();
    assert_eq!(first.await.status, StatusCode::OK);
    cluster.shards.release();
    assert_eq!(cluster.post_protobuf(body).await.status, StatusCode::OK);
}

#[tokio::test]
async fn bytes_in_flight_are_bounded() {
    let cluster = Cluster::with(DistributorConfig {
        body_bytes_max: Size(2_000),
        decompressed_bytes_max: Size(2_000),
        bytes_in_flight_max: Size(10_000),
        linger_max: HumanDuration::seconds(0),
        ..DistributorConfig::default()
    });
    cluster.shards.set_behaviour(0, ShardBehaviour::Hang);
    // Names that do not compress, so that the batches are as large as the bodies.
    let body = |n: u64| {
        let spans: Vec<_> = (0..15u64)
            .map(|at| {
                let random =
                    (1..6).map(|k| (n * 99 + at * 7 + k).wrapping_mul(0x9e37_79b9_7f4a_7c15));
                span(1, at + 1, &random.map(|r| format!("{r:016x}")).collect::<String>())
            })
            .collect();
        request(&spans)
    };
    let mut waiting = Vec::new();
    let refused = loop {
        let mut next = Box::pin(cluster.post_protobuf(body(waiting.len() as u64)));
        tokio::select! {
            response = &mut next => break response,
            () = cluster.shards.arrived() => waiting.push(next),
        }
        assert!(waiting.len() < 10, "ten bodies of more than a kilobyte cannot fit");
    };
    assert!(!waiting.is_empty());
    assert_eq!(refused.status, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(refused.header("retry-after"), Some("1"));
    let inflight = cluster.metric("clew_distributor_inflight_bytes").unwrap();
    assert!(inflight > 1_000.0 && inflight <= 10_000.0, "{inflight}");
    for next in waiting {
        cluster.shards.release();
        assert_eq!(next.await.status, StatusCode::OK);
    }
    assert_eq!(cluster.metric("clew_distributor_inflight_bytes"), Some(0.0));
}

#[tokio::test]
async fn a_tenant_over_its_rate_waits_and_others_do_not() {
    let body = request(&[span(1, 1, "a")]);
    let size = body.len() as u64;
    let config = DistributorConfig {
        tenant_rate_bytes: Size(size.div_ceil(10)),
        tenant_burst_bytes: Size(size),
        ..DistributorConfig::default()
    };
    let cluster = Cluster::new(1, true, config);
    let send =
        async |tenant| cluster.post(&[PROTOBUF, ("x-scope-orgid", tenant)], body.clone()).await;
    assert_eq!(send("a").await.status, StatusCode::OK);
    let refused = send("a").await;
    assert_eq!(refused.status, StatusCode::TOO_MANY_REQUESTS);
    assert!(status(&refused.body).1.starts_with("RATE_LIMITED: "));
    let seconds: u64 = refused.header("retry-after").unwrap().parse().unwrap();
    assert!((9..=10).contains(&seconds), "{seconds}");
    assert_eq!(send("b").await.status, StatusCode::OK);
    cluster.time.advance(Duration::from_secs(seconds - 1));
    assert_eq!(send("a").await.status, StatusCode::TOO_MANY_REQUESTS);
    cluster.time.advance(Duration::from_secs(1));
    assert_eq!(send("a").await.status, StatusCode::OK);
    let name = "clew_distributor_requests_refused_total{reason=\"rate_limited\",tenant=\"a\"}";
    assert_eq!(cluster.metric(name), Some(2.0));
}

#[tokio::test]
async fn a_tenant_can_have_rates_of_its_own() {
    let body = request(&[span(1, 1, "a"), span(1, 2, "b")]);
    let config = DistributorConfig { tenant_rate_spans: 100, ..DistributorConfig::default() };
    let cluster = Cluster::new(1, true, config);
    let send =
        async |tenant| cluster.post(&[PROTOBUF, ("x-scope-orgid", tenant)], body.clone()).await;
    let limit = |rates| cluster.rates.lock().insert(TenantId::parse("a").unwrap(), rates);
    let size = body.len() as u64;
    let spans = TenantRates { rate_spans: Some(1), burst_spans: Some(2), ..TenantRates::default() };
    let bytes = Some(2 * size);
    limit(TenantRates { rate_bytes: Some(1), burst_bytes: bytes, ..spans });
    assert_eq!(send("a").await.status, StatusCode::OK);
    for _ in 0..3 {
        let refused = send("a").await;
        assert_eq!(refused.status, StatusCode::TOO_MANY_REQUESTS);
        let message = status(&refused.body).1;
        assert!(message.contains("limit 1 spans/s, burst 2 spans, request 2 spans"), "{message}");
        assert_eq!(refused.header("retry-after"), Some("2"));
    }
    assert_eq!(send("b").await.status, StatusCode::OK);
    assert_eq!(send("b").await.status, StatusCode::OK);
    cluster.time.advance(Duration::from_secs(2));
    // The refused requests took no bytes.
    assert_eq!(send("a").await.status, StatusCode::OK);
    limit(TenantRates::default());
    cluster.time.advance(Duration::from_secs(1));
    assert_eq!(send("a").await.status, StatusCode::OK);
    let name = "clew_distributor_requests_refused_total{reason=\"span_rate_limited\",tenant=\"a\"}";
    assert_eq!(cluster.metric(name), Some(3.0));
}

#[tokio::test]
async fn the_handle_returns_service_errors() {
    let cluster = Cluster::single();
    let tenant = TenantId::single();
    let good = cluster.handle().push(&tenant, request(&[span(1, 1, "a")]), None).await.unwrap();
    assert_eq!((good.accepted, good.rejected.total()), (1, 0));
    let bad = cluster.handle().push(&tenant, "no protobuf".into(), None).await.unwrap_err();
    assert_eq!((bad.kind, bad.reason.as_str()), (ErrorKind::Invalid, "malformed_request"));
    cluster.shards.set_leader(0, false);
    let later = cluster.handle().push(&tenant, request(&[span(1, 1, "a")]), None).await;
    let later = later.unwrap_err();
    assert_eq!((later.kind, later.reason.as_str()), (ErrorKind::Unavailable, "no_leader"));
    assert_eq!(later.retry_after, Some(Duration::from_secs(1)));
}
