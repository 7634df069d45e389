//! X1: no trace index outlives its blocks. That look-ups with indexes find every span is P2.

use std::collections::BTreeSet;

use clew_catalog::{CatalogState, TraceIndexKey};

/// An index in the bucket whose tenant has no block in its shard and its range of jobs.
pub(crate) fn find_unused_index<'a>(
    state: &CatalogState,
    keys: impl Iterator<Item = &'a String>,
) -> Option<TraceIndexKey> {
    let cluster = state.cluster()?;
    let mut live = BTreeSet::new();
    for object in state.objects() {
        for block in &object.tenants {
            let seed = TraceIndexKey::tenant_seed(cluster, &block.tenant);
            live.insert((object.shard(), seed, object.key.job_number()));
        }
    }
    keys.filter_map(|key| TraceIndexKey::parse(key)).find(|key| {
        let [first, last] = [key.first_job, key.last_job].map(|job| (key.shard, key.seed, job));
        live.range(first..=last).next().is_none()
    })
}
