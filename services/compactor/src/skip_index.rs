//! Writes the trace and value indexes of shards, and deletes those that are no longer needed.
//!
//! Shards are divided among the running compactors by rendezvous hashing. That needs no lease: every index
//! is right on its own, a duplicate is deleted, and one that is deleted by mistake is written again.

mod blocks;
mod plan;
mod store;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use clew_bucket::Bucket;
use clew_catalog::{
    CatalogView, ConfirmErased, CopyHolder, NodeId, NodeState, PendingErasures, RoleSet, ShardId,
    SkipIndexKey, SkipIndexKind, Topology,
};
use clew_cluster_client::{MetastoreClient, ViewScope};
use clew_model::TenantId;
use clew_model::hash::hash;
use clew_runtime::{Deps, StopToken};

use self::plan::{IndexPlanner, LiveBlock, StoredIndex};
use self::store::IndexStore;
use crate::compactor::CompactionWorker;
use crate::throttle::CpuThrottle;
use crate::{CompactorConfig, CompactorError};

/// How often the indexes of a shard are listed although no block has changed.
const LISTING_INTERVAL: Duration = Duration::from_secs(60);

/// How often a compactor asks which of the others have stopped.
const LIVENESS_INTERVAL: Duration = Duration::from_secs(15);

/// Maintains skip indexes.
pub struct SkipIndexer {
    catalog: MetastoreClient,
    store: IndexStore,
    config: CompactorConfig,
    shards: BTreeMap<ShardId, IndexedShard>,
    /// As they were before the round began.
    erasures: PendingErasures,
}

/// What is known from earlier rounds.
#[derive(Default)]
struct IndexedShard {
    view: Option<Arc<CatalogView>>,
    kinds: BTreeMap<SkipIndexKind, KnownIndexes>,
    /// The latest erasure whose values have left the indexes, and the latest that the catalog was told of.
    erased: u64,
    confirmed: u64,
}

#[derive(Default)]
struct KnownIndexes {
    indexes: BTreeMap<SkipIndexKey, StoredIndex>,
    /// When nothing was left to do, and the sum of the digests of the blocks then.
    complete: Option<(Duration, u64)>,
}

impl CompactionWorker {
    /// Maintains the indexes of this node's shards until `stop`.
    pub(crate) async fn maintain_indexes(&self, node: &NodeId, stop: StopToken) {
        let catalog = self.metastore.catalog().clone();
        let mut indexer = SkipIndexer::new(&self.config, &self.deps, catalog, self.bucket.clone());
        let rounds = async {
            let (mut has_backlog, mut stopped, mut ask_at) =
                (false, BTreeSet::new(), Duration::ZERO);
            loop {
                if !std::mem::take(&mut has_backlog) {
                    self.deps.clock.sleep(self.config.poll_interval.0).await;
                }
                let has_others = compactors(&self.topology.borrow()).any(|other| other != node);
                let now = self.deps.clock.monotonic();
                if has_others && now >= ask_at {
                    ask_at = now + LIVENESS_INTERVAL;
                    stopped = self.metastore.stopped_nodes().await.unwrap_or(stopped);
                }
                let shards = {
                    let topology = self.topology.borrow();
                    indexer.erasures.clone_from(&topology.erasures);
                    own_shards(&topology, node, &stopped)
                };
                indexer.shards.retain(|shard, _| shards.contains(shard));
                let mut has_failed = false;
                for kind in SkipIndexKind::ALL {
                    for shard in &shards {
                        match Box::pin(indexer.index_shard(kind, *shard)).await {
                            Ok(has_changed) => has_backlog |= has_changed,
                            Err(error) => {
                                tracing::warn!(%shard, ?kind, %error, "cannot update indexes now");
                                has_failed = true;
                            }
                        }
                    }
                }
                if let Err(error) = Box::pin(self.confirm_erased(&mut indexer)).await {
                    tracing::warn!(%error, "cannot finish a deletion now");
                }
                has_backlog &= !has_failed;
            }
        };
        let _: Option<()> = stop.run_until_stopped(rounds).await;
    }

    /// Tells the catalog in which shards the latest erasure is complete.
    async fn confirm_erased(&self, indexer: &mut SkipIndexer) -> Result<(), CompactorError> {
        let Some(revision) = indexer.erasures.after(0) else { return Ok(()) };
        let is_due = |of: &IndexedShard| of.confirmed < revision && of.erased >= revision;
        let mut due = BTreeMap::from_iter(indexer.shards.iter_mut().filter(|(_, of)| is_due(of)));
        let first = self.topology.borrow().shards.keys().next().copied();
        // Payloads, and the objects of failed flushes and jobs, have spans, too. One compactor lists them all.
        if let Some(first) = first.filter(|first| due.contains_key(first))
            && !(Box::pin(self.erase_payloads(revision)).await? && self.collect_orphans().await?)
        {
            due.remove(&first);
        }
        if !due.is_empty() {
            let holders = Vec::from_iter(due.keys().map(|shard| CopyHolder::Shard(**shard)));
            self.metastore.apply(ConfirmErased::new(holders, revision)).await?;
            due.values_mut().for_each(|of| of.confirmed = revision);
        }
        Ok(())
    }
}

fn compactors(topology: &Topology) -> impl Iterator<Item = &NodeId> {
    let nodes = topology.nodes.iter().filter(|info| info.roles.contains(RoleSet::COMPACTOR));
    nodes.filter(|info| info.state == NodeState::Active).map(|info| &info.node)
}

/// A node with data stays in the topology when it has stopped, and so does the former name of a single node.
fn own_shards(topology: &Topology, node: &NodeId, stopped: &BTreeSet<String>) -> Vec<ShardId> {
    let is_own = |shard: &ShardId| {
        let running =
            compactors(topology).filter(|of| *of == node || !stopped.contains(of.as_str()));
        running.max_by_key(|of| hash(shard.0.into(), of.as_str().as_bytes())) == Some(node)
    };
    topology.shards.keys().copied().filter(is_own).collect()
}

/// The blocks of a tenant in a shard. A log block is looked up like any other.
fn live_blocks<'a>(view: &'a CatalogView, tenant: &TenantId, shard: ShardId) -> Vec<LiveBlock<'a>> {
    let mut live = Vec::new();
    for (object, block) in view.shard_blocks(tenant, shard) {
        let own = [Some(block.clone()), block.log_block()].into_iter().flatten();
        live.extend(own.filter(|it| it.spans > 0).map(|block| LiveBlock { object, block }));
    }
    live
}

impl SkipIndexer {
    pub fn new(
        config: &CompactorConfig,
        deps: &Deps,
        catalog: MetastoreClient,
        bucket: Bucket,
    ) -> SkipIndexer {
        let throttle = CpuThrottle::new(deps, config.cpu_share);
        let store = IndexStore::new(bucket, deps.clone(), throttle);
        let (shards, erasures) = (BTreeMap::new(), PendingErasures::default());
        SkipIndexer { catalog, store, config: config.clone(), shards, erasures }
    }

    /// Makes one round over the indexes of a kind in a shard. Returns whether it changed any.
    ///
    /// # Errors
    /// [`CompactorError`] if the metastore or the bucket fails.
    pub async fn index_shard(
        &mut self,
        kind: SkipIndexKind,
        shard: ShardId,
    ) -> Result<bool, CompactorError> {
        let SkipIndexer { catalog, store, config, shards, erasures } = self;
        let indexed = shards.entry(shard).or_default();
        let scope = ViewScope { tenant: None, shard: Some(shard) };
        let view = catalog.current_view(scope, indexed.view.clone()).await?;
        indexed.view = Some(Arc::clone(&view));
        let (Some(cluster), known) = (view.cluster, indexed.kinds.entry(kind).or_default()) else {
            return Ok(false);
        };
        let clock = &store.deps.clock;
        let planner = IndexPlanner { config, kind, now: clock.now_unix(), has_deletion: false };
        let blocks = || view.tenants().flat_map(|tenant| view.shard_blocks(tenant, shard));
        let digests = blocks().map(|(object, block)| SkipIndexKey::block_digest(object.key, block));
        let (now, sum) = (clock.monotonic(), digests.fold(0, u64::wrapping_add));
        let is_small = known.indexes.is_empty() && !planner.needs_index(blocks().map(|of| of.1));
        // A deletion is over one grace period after its last block was replaced.
        let interval = match view.deletions().next() {
            Some(_) => LISTING_INTERVAL.min(config.grace.0 / 4),
            None => LISTING_INTERVAL,
        };
        let is_current = |(at, known)| known == sum && now < at + interval;
        let mut erasure = erasures.after(indexed.erased).filter(|_| kind == SkipIndexKind::Values);
        if erasure.is_none() && known.complete.is_some_and(|it| is_small || is_current(it)) {
            return Ok(false);
        }
        known.complete = None;
        let incomplete = store.refresh(kind, shard, &mut known.indexes).await?;
        let mut unused = Vec::from_iter(known.indexes.keys().copied().chain(incomplete));
        let mut has_changed = false;
        for tenant in view.tenants() {
            let seed = SkipIndexKey::tenant_seed(cluster, tenant);
            let stored = known.indexes.values().filter(|index| index.key().seed == seed);
            let is_erased = erasures.tenants.contains_key(tenant);
            let has_deletion = is_erased || view.deletions().any(|of| of.tenant == *tenant);
            let live = live_blocks(&view, tenant, shard);
            let plan = IndexPlanner { has_deletion, ..planner }.plan(&live, stored);
            erasure = erasure.filter(|_| !(is_erased && plan.must_purge));
            unused.retain(|key| !plan.used.contains(key));
            for job in plan.jobs {
                has_changed |= Box::pin(store.build((kind, shard, seed), job)).await?;
            }
        }
        for key in unused {
            store.delete(key, "unused").await?;
            has_changed = true;
        }
        indexed.erased = erasure.unwrap_or(indexed.erased);
        known.complete = (!has_changed).then_some((now, sum));
        Ok(has_changed)
    }
}
