//! Batches go through the bucket while that works, and into the log otherwise.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_bucket::BucketOperation;
use clew_bucket::faults::StorageFault;
use clew_distributor::{DistributorConfig, PayloadMode};
use clew_model::TenantId;
use futures::future::join_all;

use crate::cluster::{Cluster, StoredBatch};
use crate::otlp::{request, span};

const SHARDS: u32 = 6;

/// Longer than the interval of payloads, and than the first pause after a failure.
const PAUSE: Duration = Duration::from_millis(300);

fn cluster(payloads: PayloadMode) -> Cluster {
    Cluster::new(SHARDS, true, DistributorConfig { payloads, ..DistributorConfig::default() })
}

/// Sends a request for all shards, and returns its batches.
async fn push(cluster: &Cluster, tenant: &str, deadline: Option<Duration>) -> Vec<StoredBatch> {
    let (before, tenant) = (cluster.shards.stored().len(), TenantId::parse(tenant).unwrap());
    let body = request(&Vec::from_iter((0..100).map(|trace| span(trace, 1, "a"))));
    assert_eq!(cluster.handle().push(&tenant, body, deadline).await.unwrap().accepted, 100);
    cluster.shards.stored().split_off(before)
}

fn count_references(batches: &[StoredBatch]) -> (usize, usize) {
    (batches.iter().filter(|batch| batch.payload.is_some()).count(), batches.len())
}

#[tokio::test]
async fn the_requests_of_an_interval_become_one_payload_for_all_shards_and_tenants() {
    let cluster = cluster(PayloadMode::Bucket);
    assert_eq!(
        count_references(&push(&cluster, "a", None).await),
        (6, 6),
        "the first waits for nothing"
    );
    let mut pushes = Box::pin(join_all(["a", "b", "a"].map(|tenant| push(&cluster, tenant, None))));
    for _ in 0..10 {
        assert!(futures::poll!(&mut pushes).is_pending());
        tokio::task::yield_now().await;
    }
    cluster.time.advance(PAUSE);
    pushes.await;
    let batches = cluster.shards.stored().split_off(6);
    assert_eq!(count_references(&batches), (12, 12));
    assert_eq!(
        BTreeSet::from_iter(batches.iter().map(|batch| batch.payload.unwrap().random)).len(),
        1
    );
    assert_eq!(cluster.shards.calls(), 4);
    assert_eq!(cluster.metric("clew_distributor_payloads_total"), Some(2.0));
}

#[tokio::test]
async fn many_shards_are_packed_with_several_tables_and_still_share_one_payload() {
    let config =
        DistributorConfig { payloads: PayloadMode::Bucket, ..DistributorConfig::default() };
    let cluster = Cluster::new(120, true, config);
    let batches = push(&cluster, "a", None).await;
    assert_eq!(count_references(&batches), (batches.len(), batches.len()));
    assert_eq!(BTreeSet::from_iter(batches.iter().map(|batch| batch.shard)).len(), batches.len());
    assert_eq!(cluster.metric("clew_distributor_payloads_total"), Some(1.0));
}

#[tokio::test]
async fn after_a_failure_batches_go_into_the_log_until_a_probe_passes() {
    for fault in [StorageFault::Full, StorageFault::Deny, StorageFault::Forget] {
        let cluster = cluster(PayloadMode::Bucket);
        cluster.bucket_faults.inject(BucketOperation::Put, fault);
        for _ in 0..2 {
            let batches = push(&cluster, "a", None).await;
            assert_eq!(count_references(&batches), (0, 6), "{fault:?}");
            assert!(batches.iter().all(|batch| !batch.fallback));
        }
        cluster.time.advance(PAUSE);
        assert_eq!(
            count_references(&push(&cluster, "a", None).await),
            (0, 6),
            "nobody waits for the probe"
        );
        assert_eq!(count_references(&push(&cluster, "a", None).await), (6, 6), "{fault:?}");
    }
}

#[tokio::test]
async fn a_bucket_that_hangs_delays_a_request_by_a_second() {
    let cluster = cluster(PayloadMode::Bucket);
    cluster
        .bucket_faults
        .inject(BucketOperation::Put, StorageFault::Stall(Duration::from_secs(3_600)));
    let end_wait = async {
        while cluster.bucket_faults.pending() > 0 {
            tokio::task::yield_now().await;
        }
        cluster.time.advance(Duration::from_secs(1));
    };
    assert_eq!(count_references(&futures::join!(push(&cluster, "a", None), end_wait).0), (0, 6));
    assert_eq!(cluster.metric("clew_distributor_payload_failures_total"), Some(1.0));
}

#[tokio::test]
async fn the_log_is_used_by_setting_with_a_local_bucket_in_a_hurry_and_during_an_upgrade() {
    let upgrading = cluster(PayloadMode::Bucket);
    upgrading.shards.predate_types();
    for (cluster, deadline) in [
        (cluster(PayloadMode::Log), None),
        (cluster(PayloadMode::Auto), None),
        (cluster(PayloadMode::Bucket), Some(Duration::from_secs(3))),
        (upgrading, None),
    ] {
        assert_eq!(count_references(&push(&cluster, "a", deadline).await), (0, 6));
    }
}
