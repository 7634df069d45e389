//! Which traces of a job may have fragments in the blocks of other shards.
//!
//! A fragment outside of its home shard is always marked as split. So the job looks for a trace in
//! another shard if that shard has marked it, or is its home.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_model::TraceId;
use clew_ring::{ShardId, TenantRing};

use super::tenant_job::TenantJob;
use crate::CompactorError;

/// How long after its successor was created a generation of the shard map may still show in
/// flushes, in addition to a time window.
const SWITCH_MAX: Duration = Duration::from_secs(3_600);

/// The home shards of a job's traces, under every generation of the shard map that was in use.
#[derive(Default)]
pub(super) struct HomeShards {
    /// The traces whose home is another shard, ascending, by that shard.
    pub(super) others: BTreeMap<ShardId, Vec<TraceId>>,
    /// The traces whose home never was the job's shard, ascending. They came here while their home
    /// was unavailable.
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
                    let home_ids = homes.others.entry(home).or_default();
                    if home_ids.last() != Some(id) {
                        home_ids.push(*id);
                    }
                }
                homes.diverted.extend(is_diverted.then_some(*id));
            }
            homes
        };
        job.context.throttle.compute(find).await
    }
}

/// The rings by which spans were placed in the inputs of a job and in the objects around them.
fn rings_in_use(job: &TenantJob<'_>) -> Vec<TenantRing> {
    let objects = job.spec.inputs.iter().chain(job.spec.around.iter().flatten());
    let oldest = objects.map(|object| object.data_at).min().unwrap_or_default();
    let overlap = job.context.config.window.0.saturating_add(SWITCH_MAX);
    let mut rings = Vec::new();
    for generation in job.context.topology.generations.iter().rev() {
        let ring = job.context.rings.for_generation(&generation.map);
        rings.push(ring.tenant(&job.tenant_spec.tenant, generation.map.shards().len()));
        if oldest.since(generation.created_at) > overlap {
            break;
        }
    }
    rings
}
