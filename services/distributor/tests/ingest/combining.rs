//! Concurrent requests share batches, and each still has its own outcome.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use clew_distributor::{DistributorConfig, PushOutcome};
use clew_model::otlp::{ScanLimits, scan};
use clew_model::wire::put_bytes_field;
use clew_model::{ErrorKind, TenantId};
use clew_runtime::ServiceError;
use clew_runtime::units::{ByteSize, HumanDuration};
use futures::future::join_all;
use proptest::prelude::*;

use crate::cluster::{Cluster, ShardBehaviour, StoredBatch, block_on};
use crate::otlp::{raw_span, request, request_with_resource, resource, span, trace_id};

type PendingPush = Pin<Box<dyn Future<Output = Result<PushOutcome, ServiceError>>>>;

/// Shards 0 to 2 are on one node, and 3 to 5 on another.
const SHARDS: u32 = 6;

/// The shard on which a request stays in flight, so that later ones are concurrent to it.
const HANGING_SHARD: u32 = 5;

fn tenant(name: &str) -> TenantId {
    TenantId::parse(name).unwrap()
}

/// The home and the fallback shards of a trace of tenant `a`.
fn candidates(cluster: &Cluster, trace: u32) -> Vec<u32> {
    cluster.candidates(&tenant("a"), trace_id(trace))
}

/// A trace whose home is `shard`, and whose first fallback does not hang.
fn trace_at(cluster: &Cluster, shard: u32) -> u32 {
    let fits = |found: Vec<u32>| found[0] == shard && found[1] != HANGING_SHARD;
    (0..).find(|trace| fits(candidates(cluster, *trace))).unwrap()
}

/// Starts a push, and lets it run until it waits for other requests or for its shards.
async fn start_push(cluster: &Cluster, name: &str, body: Bytes) -> PendingPush {
    let (handle, tenant) = (cluster.handle(), tenant(name));
    let mut push: PendingPush = Box::pin(async move { handle.push(&tenant, body, None).await });
    assert!(futures::poll!(&mut push).is_pending());
    // Small requests are checked inline, and this runtime has one thread.
    tokio::task::yield_now().await;
    push
}

/// A cluster in which a request of tenant `a` is in flight.
async fn busy_cluster(config: DistributorConfig) -> (Cluster, PendingPush) {
    let cluster = Cluster::new(SHARDS, true, config);
    cluster.shards.set_behaviour(HANGING_SHARD, ShardBehaviour::Hang);
    let body = request(&[span(trace_at(&cluster, HANGING_SHARD), 1, "in flight")]);
    let in_flight = cluster.shards.until_hanging(start_push(&cluster, "a", body).await).await;
    (cluster, in_flight)
}

fn end_linger(cluster: &Cluster) {
    cluster.time.advance(DistributorConfig::default().linger_max.0);
}

fn count_resources(batch: &StoredBatch) -> usize {
    scan(&batch.traces, &ScanLimits::default()).unwrap().resources.len()
}

#[tokio::test]
async fn concurrent_requests_become_one_batch_per_shard() {
    let (cluster, _in_flight) = busy_cluster(DistributorConfig::default()).await;
    let traces = [0, 1, 2].map(|shard| trace_at(&cluster, shard));
    let mut pushes = Vec::new();
    for id in 1..=20 {
        let service = resource("service.name", ["shop", "cart"][id % 2]);
        let body = request_with_resource(&service, &traces.map(|at| span(at, id as u64, "a")));
        pushes.push(start_push(&cluster, "a", body).await);
    }
    end_linger(&cluster);
    assert!(join_all(pushes).await.into_iter().all(|outcome| outcome.unwrap().accepted == 3));
    let stored = cluster.shards.stored();
    let describe = |batch: &StoredBatch| (batch.shard, batch.spans.len(), count_resources(batch));
    assert_eq!(Vec::from_iter(stored.iter().map(describe)), [(0, 20, 2), (1, 20, 2), (2, 20, 2)]);
    assert_eq!(cluster.shards.calls(), 2);
    assert_eq!(cluster.metric("clew_distributor_batches_total"), Some(4.0));
    assert_eq!(cluster.metric("clew_distributor_combined_requests_total"), Some(20.0));
}

#[tokio::test]
async fn each_request_of_a_group_has_its_own_outcome() {
    let (cluster, in_flight) = busy_cluster(DistributorConfig::default()).await;
    let (good, full) = (trace_at(&cluster, 0), trace_at(&cluster, 1));
    let error = ServiceError::new(ErrorKind::Overloaded, "queue_full", "the queue is full");
    cluster.shards.set_behaviour(1, ShardBehaviour::Refuse(error));
    let cancelled = start_push(&cluster, "a", request(&[span(good, 1, "a")])).await;
    let invalid = request(&[span(good, 2, "a"), raw_span(&[0; 16], &[1; 8], "no trace ID")]);
    let invalid = start_push(&cluster, "a", invalid).await;
    let refused = request(&[span(good, 3, "a"), span(full, 1, "a")]);
    let refused = start_push(&cluster, "a", refused).await;
    let plain = start_push(&cluster, "a", request(&[span(good, 4, "a")])).await;
    drop(cancelled);
    end_linger(&cluster);
    let counts = |outcome: PushOutcome| (outcome.accepted, outcome.rejected.total());
    assert_eq!(counts(invalid.await.unwrap()), (1, 1));
    assert_eq!(refused.await.unwrap_err().kind, ErrorKind::Overloaded);
    assert_eq!(counts(plain.await.unwrap()), (1, 0));
    assert_eq!(cluster.shards.stored().len(), 1);
    assert_eq!(cluster.shards.spans(), [1, 2, 3, 4].map(|id| span(good, id, "a")));
    cluster.shards.release();
    in_flight.await.unwrap();
    cluster.tasks.finish().await;
    assert_eq!(cluster.metric("clew_distributor_inflight_bytes"), Some(0.0));
}

#[tokio::test]
async fn the_requests_of_a_failed_batch_go_to_the_fallback_shard() {
    let (cluster, _in_flight) = busy_cluster(DistributorConfig::default()).await;
    let trace = trace_at(&cluster, 0);
    let error = ServiceError::new(ErrorKind::Unavailable, "not_leader", "it does not lead");
    cluster.shards.set_behaviour(0, ShardBehaviour::Refuse(error));
    let first = start_push(&cluster, "a", request(&[span(trace, 1, "a")])).await;
    let second = start_push(&cluster, "a", request(&[span(trace, 2, "a")])).await;
    end_linger(&cluster);
    assert!(join_all([first, second]).await.iter().all(Result::is_ok));
    assert_eq!(cluster.shards.spans(), [span(trace, 1, "a"), span(trace, 2, "a")]);
    let fallback = candidates(&cluster, trace)[1];
    assert!(cluster.shards.stored().iter().all(|batch| batch.shard == fallback && batch.fallback));
}

#[tokio::test]
async fn a_node_that_hangs_delays_only_the_requests_with_spans_for_it() {
    let (cluster, _in_flight) = busy_cluster(DistributorConfig::default()).await;
    let body = |shard| request(&[span(trace_at(&cluster, shard), 2, "a")]);
    let mut hanging = start_push(&cluster, "a", body(HANGING_SHARD)).await;
    let other = start_push(&cluster, "a", body(0)).await;
    end_linger(&cluster);
    other.await.unwrap();
    assert!(futures::poll!(&mut hanging).is_pending(), "it is not acknowledged yet");
}

/// The clock stands still, so a request that waited would never end.
#[tokio::test]
async fn other_tenants_and_large_requests_do_not_wait() {
    let (cluster, _in_flight) = busy_cluster(DistributorConfig::default()).await;
    cluster.shards.set_behaviour(HANGING_SHARD, ShardBehaviour::Store);
    let trace = trace_at(&cluster, 0);
    start_push(&cluster, "b", request(&[span(trace, 1, "a")])).await.await.unwrap();
    let large = request(&Vec::from_iter((1..=200).map(|id| span(trace, id, "a"))));
    start_push(&cluster, "a", large).await.await.unwrap();
    let config =
        DistributorConfig { linger_max: HumanDuration(Duration::ZERO), ..Default::default() };
    let (cluster, _in_flight) = busy_cluster(config).await;
    start_push(&cluster, "a", request(&[span(trace, 1, "a")])).await.await.unwrap();
}

/// A resource and a scope, each with a schema URL.
type Envelopes = [Vec<u8>; 4];

fn encode_request(spans: &[(Envelopes, Vec<u8>)]) -> Bytes {
    let mut out = Vec::new();
    for ([resource, resource_url, scope, scope_url], span) in spans {
        let (mut scope_spans, mut resource_spans) = (Vec::new(), Vec::new());
        for (number, bytes) in (1..).zip([scope, span, scope_url]) {
            put_bytes_field(&mut scope_spans, number, bytes);
        }
        for (number, bytes) in (1..).zip([resource, &scope_spans, resource_url]) {
            put_bytes_field(&mut resource_spans, number, bytes);
        }
        put_bytes_field(&mut out, 1, &resource_spans);
    }
    out.into()
}

fn decode_batch(batch: &StoredBatch) -> Vec<(Envelopes, Vec<u8>)> {
    let found = scan(&batch.traces, &ScanLimits::default()).unwrap();
    let spans = found.spans.iter().map(|span| {
        let resource = &found.resources[span.resource as usize];
        let scope = &found.scopes[span.scope as usize];
        let envelopes =
            [&resource.message, &resource.schema_url, &scope.message, &scope.schema_url];
        (envelopes.map(|bytes| bytes.to_vec()), found.span_bytes(span).to_vec())
    });
    spans.collect()
}

async fn store_concurrently(requests: Vec<Bytes>, batch_bytes_max: ByteSize) -> Vec<StoredBatch> {
    let config = DistributorConfig { batch_bytes_max, ..DistributorConfig::default() };
    let (cluster, _in_flight) = busy_cluster(config).await;
    cluster.shards.set_behaviour(HANGING_SHARD, ShardBehaviour::Store);
    let mut pushes = Vec::new();
    for body in requests {
        pushes.push(start_push(&cluster, "a", body).await);
    }
    end_linger(&cluster);
    assert!(join_all(pushes).await.iter().all(Result::is_ok));
    cluster.shards.stored()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn every_span_keeps_its_resource_and_scope(
        requests in prop::collection::vec(
            prop::collection::vec((0..12u32, prop::array::uniform4(0..3usize)), 1..20), 2..6),
        batch_bytes_max in prop::sample::select(vec![400u64, 4 << 20]),
    ) {
        let resources = [Vec::new(), resource("service.name", "a"), resource("service.name", "b")];
        let scopes = [Vec::new(), b"\x0a\x01x".to_vec(), b"\x0a\x01y".to_vec()];
        let urls = [Vec::new(), b"u".to_vec(), b"v".to_vec()];
        let mut ids = 1..;
        let mut make_span = |(trace, [a, b, c, d]): (u32, [usize; 4])| {
            let envelopes = [&resources[a], &urls[b], &scopes[c], &urls[d]].map(Vec::clone);
            (envelopes, span(trace, ids.next().unwrap(), "a"))
        };
        let requests: Vec<Vec<_>> =
            requests.into_iter().map(|spans| spans.into_iter().map(&mut make_span).collect()).collect();
        let bodies = requests.iter().map(|spans| encode_request(spans)).collect();
        let stored = block_on(store_concurrently(bodies, ByteSize(batch_bytes_max)));
        // A part is cut after the span that reaches the limit.
        prop_assert!(stored.iter().all(|batch| batch.traces.len() as u64 <= batch_bytes_max + 100));
        let (mut found, mut sent) = (Vec::from_iter(stored.iter().flat_map(decode_batch)), requests.concat());
        found.sort();
        sent.sort();
        prop_assert_eq!(found, sent);
    }
}
