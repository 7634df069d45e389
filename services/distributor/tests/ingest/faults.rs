//! Shards that fail, hang or answer too late, and clients that go away.

use std::time::Duration;

use clew_distributor::DistributorConfig;
use clew_model::{ErrorKind, TenantId};
use clew_runtime::ServiceError;
use clew_runtime::units::HumanDuration;
use http::StatusCode;

use crate::cluster::{Cluster, ShardBehaviour};
use crate::otlp::{request, span, status, trace_id};

fn down() -> ServiceError {
    ServiceError::new(ErrorKind::Unavailable, "not_leader", "this replica does not lead")
}

/// The home and fallback shards of the trace.
fn candidates(cluster: &Cluster, trace: u32) -> Vec<u32> {
    cluster.candidates(&TenantId::single(), trace_id(trace))
}

#[tokio::test]
async fn a_home_without_leader_falls_over_to_the_fallback() {
    let cluster = Cluster::with_shards(8);
    let candidates = candidates(&cluster, 5);
    cluster.shards.set_leader(candidates[0], false);
    assert_eq!(cluster.post_protobuf(request(&[span(5, 1, "a")])).await.status, StatusCode::OK);
    let stored = &cluster.shards.stored()[0];
    assert_eq!((stored.shard, stored.fallback), (candidates[1], true));
    cluster.shards.set_leader(candidates[0], true);
    assert_eq!(cluster.post_protobuf(request(&[span(5, 2, "a")])).await.status, StatusCode::OK);
    let stored = &cluster.shards.stored()[1];
    assert_eq!((stored.shard, stored.fallback), (candidates[0], false));
    assert_eq!(cluster.metric("clew_distributor_fallback_batches_total"), Some(1.0));
}

#[tokio::test]
async fn fallback_shards_are_tried_in_order() {
    let cluster = Cluster::with_shards(8);
    let candidates = candidates(&cluster, 5);
    cluster.shards.set_behaviour(candidates[0], ShardBehaviour::Refuse(down()));
    // Its response is lost after the spans were stored: they are stored twice, never not at all.
    cluster.shards.set_behaviour(candidates[1], ShardBehaviour::StoreAndRefuse(down()));
    assert_eq!(cluster.post_protobuf(request(&[span(5, 1, "a")])).await.status, StatusCode::OK);
    let stored = cluster.shards.stored();
    let shards: Vec<_> = stored.iter().map(|stored| (stored.shard, stored.fallback)).collect();
    assert_eq!(shards, [(candidates[1], true), (candidates[2], true)]);
    assert_eq!(stored[0].spans, stored[1].spans);
}

#[tokio::test]
async fn one_shard_that_cannot_be_replaced_fails_the_whole_request() {
    let leader_wait = HumanDuration::seconds(0);
    let cluster = Cluster::new(8, false, DistributorConfig { leader_wait, ..Default::default() });
    let bad = candidates(&cluster, 5);
    for shard in &bad {
        cluster.shards.set_behaviour(*shard, ShardBehaviour::Refuse(down()));
    }
    let other = (6..).find(|trace| !bad.contains(&candidates(&cluster, *trace)[0])).unwrap();
    let body = request(&[span(5, 1, "a"), span(other, 1, "b")]);
    let response = cluster.post_protobuf(body.clone()).await;
    assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(response.header("retry-after"), Some("1"));
    assert_eq!(status(&response.body).0, 14);
    assert_eq!(cluster.shards.spans(), [span(other, 1, "b")]);
    for shard in bad {
        cluster.shards.set_behaviour(shard, ShardBehaviour::Store);
    }
    assert_eq!(cluster.post_protobuf(body).await.status, StatusCode::OK);
    let mut spans = cluster.shards.spans();
    spans.dedup();
    assert_eq!(spans, [span(5, 1, "a"), span(other, 1, "b")]);
}

#[tokio::test]
async fn an_election_is_waited_for() {
    let long = HumanDuration::seconds(100_000);
    let config = DistributorConfig {
        leader_wait: long,
        append_timeout: long,
        ..DistributorConfig::default()
    };
    let cluster = Cluster::new(8, false, config);
    let candidates = candidates(&cluster, 5);
    for shard in &candidates {
        cluster.shards.set_behaviour(*shard, ShardBehaviour::Refuse(down()));
    }
    let pending = cluster.post_protobuf(request(&[span(5, 1, "a")]));
    tokio::pin!(pending);
    for _ in 0..2 * candidates.len() {
        loop {
            tokio::select! {
                biased;
                response = &mut pending => panic!("it gave up: {}", response.status),
                () = cluster.shards.arrived() => break,
                () = tokio::task::yield_now() => cluster.time.advance(Duration::from_millis(10)),
            }
        }
    }
    cluster.shards.set_behaviour(candidates[0], ShardBehaviour::Store);
    let response = loop {
        tokio::select! {
            biased;
            response = &mut pending => break response,
            () = tokio::task::yield_now() => cluster.time.advance(Duration::from_millis(10)),
        }
    };
    assert_eq!(response.status, StatusCode::OK);
    assert_eq!(cluster.shards.spans(), [span(5, 1, "a")]);
}

#[tokio::test]
async fn nothing_is_sent_without_a_writable_shard() {
    let cluster = Cluster::with_shards(8);
    let bad = candidates(&cluster, 5);
    bad.iter().for_each(|shard| cluster.shards.set_leader(*shard, false));
    let other = (6..).find(|trace| !bad.contains(&candidates(&cluster, *trace)[0])).unwrap();
    let response = cluster.post_protobuf(request(&[span(other, 1, "b"), span(5, 1, "a")])).await;
    assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(response.header("retry-after"), Some("1"));
    assert!(cluster.shards.stored().is_empty());
}

#[tokio::test]
async fn a_shard_that_calls_a_checked_batch_invalid_does_not_lose_the_clients_spans() {
    let cluster = Cluster::with_shards(8);
    let home = candidates(&cluster, 5)[0];
    let error = ServiceError::new(ErrorKind::Invalid, "unknown", "what is this");
    cluster.shards.set_behaviour(home, ShardBehaviour::Refuse(error));
    let response = cluster.post_protobuf(request(&[span(5, 1, "a")])).await;
    assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(cluster.shards.stored().is_empty());
}

#[tokio::test]
async fn a_shard_that_hangs_is_given_up_after_the_append_timeout() {
    // Otherwise the request could also end because no other shard is left.
    let leader_wait = HumanDuration::seconds(3600);
    let cluster = Cluster::with(DistributorConfig { leader_wait, ..Default::default() });
    cluster.shards.set_behaviour(0, ShardBehaviour::Hang);
    let pending = cluster.post_protobuf(request(&[span(1, 1, "a")]));
    let pending = cluster.shards.until_hanging(pending).await;
    cluster.time.advance(DistributorConfig::default().append_timeout.0);
    let response = pending.await;
    assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(response.header("retry-after"), Some("1"));
    // The search for other shards may have begun when the request was given up, and ends a little
    // later.
    let timeouts = "clew_distributor_append_failures_total{reason=\"timeout\"}";
    let state = || (cluster.metric("clew_distributor_inflight_bytes"), cluster.metric(timeouts));
    for _ in 0..10_000 {
        if state() == (Some(0.0), Some(1.0)) {
            break;
        }
        // Other threads need a core for it.
        std::thread::sleep(Duration::from_millis(1));
        tokio::task::yield_now().await;
    }
    assert_eq!(state(), (Some(0.0), Some(1.0)));
}

#[tokio::test]
async fn a_client_that_goes_away_does_not_undo_the_append() {
    let cluster = Cluster::single();
    cluster.shards.set_behaviour(0, ShardBehaviour::Hang);
    let pending = cluster.post_protobuf(request(&[span(1, 1, "a")]));
    drop(cluster.shards.until_hanging(pending).await);
    // Its memory stays reserved until the append ends.
    assert!(cluster.metric("clew_distributor_inflight_bytes").unwrap() > 0.0);
    cluster.shards.release();
    cluster.tasks.finish().await;
    assert_eq!(cluster.shards.spans(), [span(1, 1, "a")]);
    assert_eq!(cluster.metric("clew_distributor_inflight_bytes"), Some(0.0));
}

#[tokio::test]
async fn the_deadline_of_the_handle_is_kept() {
    let cluster = Cluster::single();
    cluster.shards.set_behaviour(0, ShardBehaviour::Hang);
    let (handle, tenant) = (cluster.handle(), TenantId::single());
    let deadline = Some(Duration::from_secs(2));
    let pushing = handle.push(&tenant, request(&[span(1, 1, "a")]), deadline);
    let pushing = cluster.shards.until_hanging(pushing).await;
    cluster.time.advance(Duration::from_secs(2));
    let error = pushing.await.unwrap_err();
    assert_eq!((error.kind, error.reason.as_str()), (ErrorKind::Cancelled, "deadline_exceeded"));
}
