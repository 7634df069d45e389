//! Which traces of a job may have parts in the blocks of other shards.
//!
//! A part outside of its home shard is always marked as split. So the job looks for a trace in
//! another shard if that shard has marked it, or is its home. The lists of marked traces are kept,
//! since many jobs ask for the same ones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{ObjectKey, TenantBlock};
use clew_model::{TenantId, TraceId};
use clew_ring::{ShardId, TenantRing};
use clew_storage::Bucket;
use parking_lot::Mutex;

use super::{TenantJob, compute};
use crate::CompactorError;
use crate::pages::InputBlock;

/// The most IDs that are kept.
const KEPT_MAX: usize = 1 << 21;

/// How long after its successor was created a generation of the shard map may still show in flushes,
/// in addition to a time window.
const SWITCH_MAX: Duration = Duration::from_secs(3_600);

type TenantBlockKey = (ObjectKey, TenantId);

/// The split traces of blocks that were read before.
#[derive(Default)]
pub(crate) struct SplitLists(Mutex<BTreeMap<TenantBlockKey, Arc<[TraceId]>>>);

impl SplitLists {
    pub(super) async fn split_ids(
        &self,
        bucket: &Bucket,
        object: ObjectKey,
        place: &TenantBlock,
    ) -> Result<Arc<[TraceId]>, CompactorError> {
        let name = (object, place.tenant.clone());
        if let Some(known) = self.0.lock().get(&name) {
            return Ok(Arc::clone(known));
        }
        let opened = InputBlock::open(bucket, object, place.clone()).await?;
        let ids: Arc<[TraceId]> = Arc::from(opened.block.split_ids().ids());
        let mut lists = self.0.lock();
        if lists.values().map(|ids| ids.len()).sum::<usize>() + ids.len() > KEPT_MAX {
            lists.clear();
        }
        lists.insert(name, Arc::clone(&ids));
        Ok(ids)
    }
}

/// Where the traces of a job are at home, by the generations of the shard map that were in use.
#[derive(Default)]
pub(super) struct HomeShards {
    /// The traces that are at home in each other shard, ascending.
    pub(super) others: BTreeMap<ShardId, Vec<TraceId>>,
    /// The traces that never were at home in the shard of the job, ascending. They came here while
    /// their home was unavailable.
    pub(super) diverted: Vec<TraceId>,
}

impl HomeShards {
    pub(super) async fn find(
        job: &TenantJob<'_>,
        ids: Arc<[TraceId]>,
    ) -> Result<HomeShards, CompactorError> {
        let (rings, shard) = (rings_in_use(job), job.spec.shard);
        let find = move || {
            let mut homes = HomeShards::default();
            for id in ids.iter() {
                let mut is_diverted = !rings.is_empty();
                for home in rings.iter().map(|ring| ring.candidate_shards(*id).home) {
                    if home == shard {
                        is_diverted = false;
                        continue;
                    }
                    let of_home = homes.others.entry(home).or_default();
                    if of_home.last() != Some(id) {
                        of_home.push(*id);
                    }
                }
                homes.diverted.extend(is_diverted.then_some(*id));
            }
            homes
        };
        compute(job.context, find).await
    }
}

/// The rings by which spans were placed in the inputs of a job and in the objects around them.
fn rings_in_use(job: &TenantJob<'_>) -> Vec<TenantRing> {
    let objects = job.spec.inputs.iter().chain(job.spec.around.iter().flatten());
    let oldest = objects.map(|object| object.data_at).min().unwrap_or_default();
    let overlap = job.context.config.window.0.saturating_add(SWITCH_MAX);
    let mut rings = Vec::new();
    for generation in job.topology.generations.iter().rev() {
        let ring = job.context.rings.of(&generation.map);
        rings.push(ring.tenant(&job.terms.tenant, generation.map.shards().len()));
        if oldest.since(generation.created_at) > overlap {
            break;
        }
    }
    rings
}
