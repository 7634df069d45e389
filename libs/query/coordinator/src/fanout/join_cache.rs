//! Caches what the split traces of a shard change in the sums of a checkpoint. Every query for recent
//! rollups needs that, and few of these traces get new spans between two queries.

use std::sync::Arc;
use std::time::Duration;

use clew_catalog::ObjectKey;
use clew_engine::{PartialRollup, RollupPlan};
use clew_model::{TenantId, TraceId};
use clew_proto::query::v1::Cut;
use clew_rollup::{FamilySet, RollupOptions};

use crate::cache::{CacheBudget, CacheKind, MemoryCache};
use crate::snapshot::block_ref::BlockRef;

/// Busy shards flush more often than this, and each flush makes their entries obsolete.
const TIME_TO_IDLE: Duration = Duration::from_secs(180);

/// All that a join depends on, apart from the traces and the end of the cut.
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct JoinKey {
    tenant: TenantId,
    families: FamilySet,
    options: RollupOptions,
    head: [u64; 4],
    /// Each with whether it is summed, and with its deleted traces.
    blocks: Vec<(ObjectKey, bool, Arc<[TraceId]>)>,
}

impl JoinKey {
    pub(crate) fn new(
        tenant: &TenantId,
        plan: &RollupPlan,
        cut: Cut,
        blocks: &[BlockRef],
    ) -> JoinKey {
        let identify = |of: &BlockRef| (of.object, of.is_summed, Arc::clone(&of.deleted));
        JoinKey {
            tenant: tenant.clone(),
            families: plan.selection().families,
            options: plan.options().clone(),
            head: [cut.shard.into(), cut.incarnation, cut.watermark, cut.stretch],
            blocks: blocks.iter().map(identify).collect(),
        }
    }
}

/// A trace and the number of its spans and log records in a head. Heads only grow, so a trace with
/// the same number is unchanged.
pub(crate) type TraceVersion = (TraceId, u64);

/// The split traces of a shard, as of a cut.
pub(crate) struct JoinedTraces {
    pub(crate) cut: Cut,
    /// In ascending order.
    pub(crate) versions: Vec<TraceVersion>,
    /// What they add and retract, with all details.
    pub(crate) change: PartialRollup,
}

pub(crate) struct JoinCache(MemoryCache<JoinKey, Arc<JoinedTraces>>);

impl JoinCache {
    pub(crate) fn new(caches: &CacheBudget) -> JoinCache {
        JoinCache(caches.cache(CacheKind::Joins))
    }

    pub(crate) fn get(&self, key: &JoinKey) -> Option<Arc<JoinedTraces>> {
        self.0.get(key)
    }

    pub(crate) fn insert(&self, key: JoinKey, joined: Arc<JoinedTraces>) {
        let lists = size_of_val(&*key.blocks) + size_of_val(&*joined.versions);
        let bytes = joined.change.bytes() + lists as u64;
        self.0.insert_expiring(key, joined, bytes, TIME_TO_IDLE);
    }
}
