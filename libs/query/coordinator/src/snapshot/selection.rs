//! Chooses the shards that a query reads. Traces are spread by hash, so a few shards are a fair sample.

use std::collections::{BTreeMap, BTreeSet};

use clew_catalog::{CatalogView, ShardId};
use clew_model::time::MINUTE_NANOS;
use clew_model::{TenantId, TimeRange, TraceId, UnixNanos};

use super::rings::GenerationRings;

/// A shard can stand for others if its blocks near the range have this many spans.
const BUSY_SPANS_MIN: u64 = 100_000;

/// How far from the range these blocks may be, because its latest spans are still in heads.
const BUSY_MARGIN_NANOS: u64 = 10 * MINUTE_NANOS;

#[derive(Debug, Clone, Copy)]
pub(crate) enum ShardSelection<'a> {
    All,
    /// The blocks of all shards, and no head.
    BlocksOnly,
    /// Those that may have spans of a trace.
    Trace(TraceId),
    /// Those to which these traces went unless there was a failover. All if the tenant is small.
    Homes(&'a [TraceId], TimeRange),
    /// This share of the shards, and at least one. All unless there are more that are busy in the range.
    Sample(f64, TimeRange),
}

/// The shards with many spans of a tenant near a range.
pub(crate) fn busy_shards(view: &CatalogView, tenant: &TenantId, range: TimeRange) -> Vec<ShardId> {
    let (near, mut spans) = (range.widened(BUSY_MARGIN_NANOS), BTreeMap::<ShardId, u64>::new());
    for (object, block) in view.blocks_between(tenant, near.start, near.end) {
        *spans.entry(object.shard()).or_default() += block.spans;
    }
    spans.into_iter().filter(|(_, spans)| *spans >= BUSY_SPANS_MIN).map(|(id, _)| id).collect()
}

impl ShardSelection<'_> {
    /// `None` for all.
    pub(super) fn shards(
        self,
        view: &CatalogView,
        tenant: &TenantId,
        rings: &GenerationRings,
    ) -> Option<BTreeSet<ShardId>> {
        match self {
            ShardSelection::All | ShardSelection::BlocksOnly => None,
            // A restored catalog may not know earlier shard maps.
            _ if view.map_guessed => None,
            ShardSelection::Trace(id) => rings.candidate_shards(&view.generations, tenant, id),
            ShardSelection::Homes(ids, range) => {
                busy_shards(view, tenant, range).first()?;
                let rings = rings.in_use_since(&view.generations, tenant, UnixNanos(0));
                let homes = |id| rings.iter().map(move |ring| ring.candidate_shards(id).home);
                let homes = BTreeSet::from_iter(ids.iter().copied().flat_map(homes));
                Some(homes).filter(|homes| (1..view.shards.len()).contains(&homes.len()))
            }
            ShardSelection::Sample(share, range) => {
                let mut busy = busy_shards(view, tenant, range);
                // Queries about the same hour share the caches, and the shards take turns.
                let hour = range.end.0 / (60 * MINUTE_NANOS);
                let first = usize::try_from(hour.checked_rem(busy.len() as u64)?).ok()?;
                busy.rotate_left(first);
                let wanted = share * view.shards.len() as f64;
                let count = (1..busy.len()).find(|count| *count as f64 >= wanted)?;
                Some(busy.into_iter().take(count).collect())
            }
        }
    }
}
