//! Writes the trace indexes of shards, and deletes those that are no longer needed.
//!
//! Shards are divided among the compactors by rendezvous hashing. That needs no lease: every index
//! is right on its own, a duplicate is deleted, and one that is deleted by mistake is written again.

mod plan;
mod write;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{
    CatalogView, FeatureLevel, NodeId, NodeState, RoleSet, ShardId, Topology, TraceIndexKey,
};
use clew_metastore_client::{MetastoreClient, ViewScope};
use clew_ring::hash::hash;
use clew_runtime::{Deps, StopToken};
use clew_storage::Bucket;
use futures::TryStreamExt;

use self::plan::{IndexPlan, StoredIndex};
use self::write::IndexBuilder;
use crate::compactor::CompactionWorker;
use crate::throttle::CpuThrottle;
use crate::{CompactorConfig, CompactorError};

/// How often the indexes of a shard are listed although no block has changed.
const LISTING_INTERVAL: Duration = Duration::from_secs(60);

/// Maintains trace indexes.
pub struct TraceIndexer {
    catalog: MetastoreClient,
    builder: IndexBuilder,
    config: CompactorConfig,
    shards: BTreeMap<ShardId, IndexedShard>,
}

/// What is known from earlier rounds.
#[derive(Default)]
struct IndexedShard {
    view: Option<Arc<CatalogView>>,
    indexes: BTreeMap<TraceIndexKey, StoredIndex>,
    /// When nothing was left to do, and the sum of the digests of the blocks then.
    complete: Option<(Duration, u64)>,
}

impl CompactionWorker {
    /// Maintains the indexes of this node's shards until `stop`.
    pub(crate) async fn index_traces(&self, node: &NodeId, stop: StopToken) {
        let catalog = self.metastore.catalog().clone();
        let mut indexer = TraceIndexer::new(&self.config, &self.deps, catalog, self.bucket.clone());
        let rounds = async {
            loop {
                self.deps.clock.sleep(self.config.poll_interval.0).await;
                let shards = own_shards(&self.topology.borrow(), node);
                indexer.shards.retain(|shard, _| shards.contains(shard));
                for shard in shards {
                    if let Err(error) = Box::pin(indexer.index_shard(shard)).await {
                        tracing::warn!(%shard, %error, "cannot update trace indexes now");
                    }
                }
            }
        };
        let _: Option<()> = stop.run_until_stopped(rounds).await;
    }
}

fn own_shards(topology: &Topology, node: &NodeId) -> Vec<ShardId> {
    if topology.feature_level < FeatureLevel::TRACE_INDEX {
        return Vec::new();
    }
    let is_own = |shard: &ShardId| {
        let nodes = topology.nodes.iter().filter(|info| info.roles.contains(RoleSet::COMPACTOR));
        let active = nodes.filter(|info| info.state == NodeState::Active);
        let owner = active.max_by_key(|info| hash(shard.0.into(), info.node.as_str().as_bytes()));
        owner.is_some_and(|info| info.node == *node)
    };
    topology.shards.keys().copied().filter(is_own).collect()
}

impl TraceIndexer {
    pub fn new(
        config: &CompactorConfig,
        deps: &Deps,
        catalog: MetastoreClient,
        bucket: Bucket,
    ) -> TraceIndexer {
        let throttle = CpuThrottle::new(deps.clock.clone(), config.cpu_share);
        let builder = IndexBuilder::new(bucket, deps.clone(), throttle);
        TraceIndexer { catalog, builder, config: config.clone(), shards: BTreeMap::new() }
    }

    /// Makes one round over the indexes of a shard. Returns whether it changed any.
    ///
    /// # Errors
    /// [`CompactorError`] if the metastore or the bucket fails.
    pub async fn index_shard(&mut self, shard: ShardId) -> Result<bool, CompactorError> {
        let TraceIndexer { catalog, builder, config, shards } = self;
        let known = shards.entry(shard).or_default();
        let scope = ViewScope { tenant: None, shard: Some(shard) };
        let view = catalog.current_view(scope, known.view.clone()).await?;
        known.view = Some(Arc::clone(&view));
        let Some(cluster) = view.cluster else { return Ok(false) };
        let blocks = || view.tenants().flat_map(|tenant| view.shard_blocks(tenant, shard));
        let digests =
            blocks().map(|(object, block)| TraceIndexKey::block_digest(object.key, block));
        let (now, sum) = (builder.deps.clock.monotonic(), digests.fold(0, u64::wrapping_add));
        let is_small = known.indexes.is_empty() && blocks().nth(plan::few_blocks(config)).is_none();
        let is_current = |(at, known)| known == sum && now < at + LISTING_INTERVAL;
        if known.complete.is_some_and(|complete| is_small || is_current(complete)) {
            return Ok(false);
        }
        known.complete = None;
        known.read_listing(builder, shard).await?;
        let mut unused = known.indexes.clone();
        let mut has_changed = false;
        for tenant in view.tenants() {
            let seed = TraceIndexKey::tenant_seed(cluster, tenant);
            let stored = known.indexes.values().filter(|index| index.key.seed == seed);
            // A log block is looked up like any other.
            let own = || view.shard_blocks(tenant, shard);
            let logs: Vec<_> =
                own().filter_map(|(o, block)| Some((o, block.log_block()?))).collect();
            let mut all: Vec<_> = own().collect();
            all.extend(logs.iter().map(|(object, block)| (*object, block)));
            let plan = IndexPlan::new(config, all.into_iter(), stored);
            unused.retain(|key, _| !plan.used.contains(key));
            for job in plan.jobs {
                has_changed |= builder.build(shard, seed, job).await?;
            }
        }
        for key in unused.into_keys() {
            builder.delete(key, "unused").await?;
            has_changed = true;
        }
        known.complete = (!has_changed).then_some((now, sum));
        Ok(has_changed)
    }
}

impl IndexedShard {
    /// Lists the indexes, and reads which blocks the new ones cover.
    async fn read_listing(
        &mut self,
        builder: &IndexBuilder,
        shard: ShardId,
    ) -> Result<(), CompactorError> {
        let listed = builder.bucket.list(&TraceIndexKey::shard_directory(shard));
        let listed: Vec<_> = listed.try_collect().await?;
        let sizes = listed.iter().filter_map(|o| Some((TraceIndexKey::parse(&o.key)?, o.size)));
        let sizes: BTreeMap<TraceIndexKey, u64> = sizes.collect();
        self.indexes.retain(|key, index| sizes.get(key) == Some(&index.size));
        for (key, size) in sizes {
            if !self.indexes.contains_key(&key)
                && let Some(pages) = builder.read_pages(key, size, 0..1).await?
            {
                let blocks = pages.iter().flat_map(|page| page.blocks()).copied().collect();
                self.indexes.insert(key, StoredIndex { key, size, blocks });
            }
        }
        Ok(())
    }
}
