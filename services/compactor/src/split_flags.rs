//! Decides when a merged trace is no longer marked as split: once no other source can have spans of
//! it.
//!
//! A fragment is marked if other spans of its trace were written earlier or elsewhere. Later
//! fragments have marks of their own. So a joined trace is complete if this shard is its home
//! (otherwise there may be fragments in the home shard), and no other block of the shard from about
//! the same time contains the trace. If anything is unknown, the mark stays.

use std::collections::VecDeque;
use std::sync::Arc;

use clew_block::TraceFilter;
use clew_catalog::{JobSpec, SharedTopology};
use clew_model::{TenantId, TraceId};
use clew_ring::{MapGeneration, Ring, ShardId, TenantRing};
use clew_storage::Bucket;
use parking_lot::Mutex;

use crate::pages::InputBlock;

/// The rings of the latest maps. Computing one takes a while, and there are many jobs.
#[derive(Default)]
pub(crate) struct ShardRings(Mutex<VecDeque<Ring>>);

/// The capacity of the cache.
const RINGS_MAX: usize = 8;

impl ShardRings {
    pub(crate) fn for_generation(&self, map: &Arc<MapGeneration>) -> Ring {
        let mut rings = self.0.lock();
        if let Some(ring) = rings.iter().find(|ring| ring.map() == &**map) {
            return ring.clone();
        }
        let ring = Ring::new(Arc::clone(map));
        rings.push_front(ring.clone());
        rings.truncate(RINGS_MAX);
        ring
    }
}

/// Tells whether a tenant's traces may have spans outside of the job's inputs.
pub(crate) struct SplitTraceDetector {
    shard: ShardId,
    /// `None` if it is unavailable; then all marks stay.
    evidence: Option<SplitEvidence>,
}

struct SplitEvidence {
    home: TenantRing,
    filters: Vec<Arc<TraceFilter>>,
}

impl SplitTraceDetector {
    /// Reads the filters of the blocks around those of a job, if the job has marked traces.
    pub(crate) async fn load(
        bucket: &Bucket,
        rings: &ShardRings,
        spec: &JobSpec,
        topology: &SharedTopology,
        tenant: &TenantId,
    ) -> SplitTraceDetector {
        let shard = spec.shard;
        let unknown = SplitTraceDetector { shard, evidence: None };
        let has_marks =
            |block: Option<&clew_catalog::TenantBlock>| block.is_some_and(|block| block.splits > 0);
        if !spec.inputs.iter().any(|input| has_marks(input.block(tenant))) {
            return unknown;
        }
        let (Some(neighbours), [generation]) =
            (spec.neighbours.as_ref(), topology.generations.as_slice())
        else {
            return unknown;
        };
        let mut filters = Vec::new();
        for object in neighbours {
            let Some(entry) = object.block(tenant) else { continue };
            match InputBlock::open(bucket, object.key, entry.clone()).await {
                Ok(opened) => filters.push(Arc::clone(opened.block.filter())),
                Err(error) => {
                    tracing::info!(object = %object.key, %error, "cannot read a neighbouring block");
                    return unknown;
                }
            }
        }
        let count = generation.map.shards().len();
        let home = rings.for_generation(&generation.map).tenant(tenant, count);
        SplitTraceDetector { shard, evidence: Some(SplitEvidence { home, filters }) }
    }

    /// Whether there may be spans of the trace elsewhere.
    pub(crate) fn may_hold(&self, id: &TraceId) -> bool {
        let Some(evidence) = &self.evidence else { return true };
        evidence.home.candidate_shards(*id).home != self.shard
            || evidence.filters.iter().any(|filter| filter.contains(id))
    }
}
