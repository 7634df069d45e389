//! Checks that the bucket has the payloads that the logs of the shards refer to.

use std::collections::BTreeMap;

use clew_bucket::{Bucket, BucketError};
use clew_catalog::{FeatureLevel, PayloadKey, ShardPlacement};
use clew_cluster_client::ShardClient;
use clew_net::rpc::ChannelPool;
use clew_proto::PAYLOAD_UNREADABLE;
use clew_runtime::Clock;
use clew_status::fetch_topology;
use futures::future::join_all;
use tokio::sync::watch;

use crate::metastore::MetastoreConnection;

/// What is known about the payloads in a bucket.
#[derive(Debug, Default)]
pub(super) struct PayloadFindings {
    pub(super) listed: usize,
    /// What a new leader of some shard could not read.
    pub(super) broken: Vec<String>,
    /// The shards whose leaders did not answer.
    pub(super) unchecked: usize,
}

/// Takes the payloads out of `listed`. Only compactors delete them, because that needs a fence.
pub(super) async fn check(
    bucket: &Bucket,
    metastore: &MetastoreConnection,
    listed: &mut BTreeMap<String, u64>,
) -> Result<PayloadFindings, String> {
    let payloads =
        BTreeMap::from_iter(listed.extract_if(.., |name, _| PayloadKey::parse(name).is_some()));
    let mut findings = PayloadFindings { listed: payloads.len(), ..PayloadFindings::default() };
    let topology =
        fetch_topology(&metastore.channel).await.map_err(|error| metastore.with_address(error))?;
    if topology.feature_level < FeatureLevel::PAYLOADS {
        return Ok(findings);
    }
    let pool = ChannelPool::new(metastore.dialer.clone());
    let shards = ShardClient::new(pool, watch::channel(topology.clone()).1, Clock::system());
    let check_shard = async |log: &ShardPlacement| -> Result<Option<Vec<String>>, BucketError> {
        let ask = || shards.needed_payloads(log.shard, log.incarnation, None);
        let needed = match ask().await {
            Ok(needed) => needed,
            Err(error) if error.reason == PAYLOAD_UNREADABLE => {
                return Ok(Some(vec![format!("shard {}: {}", log.shard, error.message)]));
            }
            Err(_) => return Ok(None),
        };
        let mut missing = Vec::new();
        for key in needed.into_iter().filter(|key| !payloads.contains_key(&key.to_string())) {
            // It may have been written while the bucket was listed.
            match bucket.head(&key.to_string()).await {
                Err(BucketError::NotFound { .. }) => missing.push(key),
                found => drop(found?),
            }
        }
        if !missing.is_empty() {
            // Or it was flushed and deleted since.
            let Ok(still_needed) = ask().await else { return Ok(None) };
            missing.retain(|key| still_needed.contains(key));
        }
        let describe = |key| format!("{key} of shard {}: missing from the bucket", log.shard);
        Ok(Some(missing.iter().map(describe).collect()))
    };
    for checked in join_all(topology.shards.values().map(check_shard)).await {
        match checked.map_err(|error| format!("cannot check the payloads: {error}"))? {
            Some(broken) => findings.broken.extend(broken),
            None => findings.unchecked += 1,
        }
    }
    Ok(findings)
}
