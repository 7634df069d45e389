//! A shard gets each definition once in a type epoch.

use http::StatusCode;

use crate::cluster::Cluster;
use crate::otlp::{request, span};

#[tokio::test]
async fn definitions_are_sent_again_after_their_epoch() {
    let cluster = Cluster::single();
    let mut sent = Vec::new();
    for trace in 0..4 {
        if trace == 2 {
            cluster.shards.end_type_epoch();
        }
        sent.push(span(trace, 1, "a name that only the definition has"));
        let response = cluster.post_protobuf(request(&sent[sent.len() - 1..])).await;
        assert_eq!(response.status, StatusCode::OK);
    }
    sent.sort();
    assert_eq!(cluster.shards.spans(), sent);
    let stored = cluster.shards.stored();
    assert!(stored.iter().all(|batch| !batch.fallback));
    let is_small = stored.iter().map(|batch| batch.typed_bytes + 30 < stored[0].typed_bytes);
    assert_eq!(Vec::from_iter(is_small), [false, true, false, true]);
    assert_eq!(cluster.shards.calls(), 5);
}

#[tokio::test]
async fn batches_are_otlp_until_all_nodes_read_typed_ones() {
    let cluster = Cluster::single();
    cluster.shards.predate_types();
    let sent = [span(1, 1, "a"), span(1, 2, "b")];
    assert_eq!(cluster.post_protobuf(request(&sent)).await.status, StatusCode::OK);
    assert_eq!(cluster.shards.spans(), sent);
    assert_eq!(cluster.shards.stored()[0].typed_bytes, 0);
}
