//! Decides whether objects of the backup that are missing, and that no other object names as an
//! input, were merged or lost.
//!
//! After the backup, such an object may have been merged, and the result merged again, until
//! nothing was left that names it. Then nothing is lost. An object only knows what its own job
//! replaced, so the remaining question is whether this may have happened:
//!
//! - A job of the shard that counts has an ancestor that neither the backup nor the bucket knows.
//! - It covers log entries that were in merged objects when the backup was made: they were
//!   registered by then, but are in none of its flushes.
//! - Its level is not lower, nor did its youngest spans arrive earlier.
//! - All such jobs of the shard together have as many spans as everything that must have gone into
//!   them.
//!
//! All of this is true for objects that were merged, with one exception: if spans were deleted or
//! occurred twice, the last condition can fail, and an object is reported as lost that is not. For
//! a lost object, all conditions can hold only if at least as many newer spans went into the same
//! jobs.

use std::collections::{BTreeMap, BTreeSet};

use clew_ring::ShardId;

use super::listing::{BucketListing, DiscoveredObject, LogRange, producing_job};
use super::merges::{MergeResolution, is_merged};
use super::ranges;
use crate::ids::{Incarnation, JobId};
use crate::key::ObjectKey;
use crate::object::ObjectMeta;
use crate::state::CatalogState;

/// The objects of the backup (`state`) that were merged into intermediate objects, since deleted.
pub(super) fn merged_objects(
    state: &CatalogState,
    listing: &BucketListing,
    resolution: &MergeResolution<'_>,
) -> BTreeSet<ObjectKey> {
    let jobs = jobs_with_unknown_ancestor(state, resolution);
    let made = job_outputs(state, resolution, &jobs);
    let named: BTreeSet<&ObjectKey> =
        jobs.iter().filter_map(|job| resolution.counted.get(job)).flatten().collect();
    let mut room: BTreeMap<ShardId, u64> = BTreeMap::new();
    for found in &made {
        let room = room.entry(found.object.shard()).or_default();
        *room = room.saturating_add(found.object.spans());
    }
    let mut merged = BTreeSet::new();
    let mut needed: BTreeMap<ShardId, u64> = BTreeMap::new();
    for object in state.objects() {
        let is_unnamed = !resolution.replaced.contains(&object.key);
        let is_gone = is_unnamed && !listing.present.contains(&object.key);
        let went_there = match object.key {
            ObjectKey::Flush(_) => is_gone && is_merged(object, resolution),
            ObjectKey::Compacted(_) => {
                is_gone && made.iter().any(|found| may_contain(found, object))
            }
        };
        if went_there || named.contains(&object.key) {
            let needed = needed.entry(object.shard()).or_default();
            *needed = needed.saturating_add(object.spans());
        }
        if went_there {
            merged.insert(object.key);
        }
    }
    merged.retain(|key| needed.get(&key.shard()) <= room.get(&key.shard()));
    merged
}

/// The jobs that have an ancestor of which nothing is known.
fn jobs_with_unknown_ancestor(
    state: &CatalogState,
    resolution: &MergeResolution<'_>,
) -> BTreeSet<JobId> {
    let is_known = |key: &ObjectKey| state.object(key).is_some() || state.dead.contains_key(key);
    let mut jobs = BTreeSet::new();
    // The inputs of a job come from earlier jobs, so one ascending pass is enough.
    for (job, inputs) in &resolution.counted {
        let is_unseen = inputs.iter().any(|input| {
            producing_job(input).is_some_and(|maker| {
                jobs.contains(&maker)
                    || !resolution.counted.contains_key(&maker) && !is_known(input)
            })
        });
        if is_unseen {
            jobs.insert(*job);
        }
    }
    jobs
}

/// The objects of these jobs that are read, and that contain something that was in merged objects
/// when the backup was made.
fn job_outputs<'a>(
    state: &CatalogState,
    resolution: &MergeResolution<'a>,
    jobs: &BTreeSet<JobId>,
) -> Vec<&'a DiscoveredObject> {
    let mut flushed: BTreeMap<(ShardId, Incarnation), Vec<(u64, u64)>> = BTreeMap::new();
    for object in state.objects() {
        let Some(incarnation) = object.incarnation() else { continue };
        let log = flushed.entry((object.shard(), incarnation)).or_default();
        log.push((object.from, object.through.index));
    }
    for ranges in flushed.values_mut() {
        *ranges = ranges::coalesce(std::mem::take(ranges));
    }
    let was_compacted = |shard: ShardId, range: &LogRange| {
        let open = state
            .shard_log(shard)
            .map_or((Incarnation(0), 0), |log| (log.incarnation, log.watermark.index));
        let end = match range.incarnation {
            incarnation if incarnation == open.0 => open.1,
            incarnation if incarnation < open.0 => u64::MAX,
            _ => 0,
        };
        let part = (range.from, range.through.min(end));
        let flushed = flushed.get(&(shard, range.incarnation));
        part.0 < part.1 && !flushed.is_some_and(|flushed| ranges::covers_range(flushed, part))
    };
    let outputs = resolution.adopted.iter().copied().filter(|found| {
        producing_job(&found.object.key).is_some_and(|job| jobs.contains(&job))
            && found.covers.iter().any(|range| was_compacted(found.object.shard(), range))
    });
    outputs.collect()
}

/// Whether the metadata allows that `object` was merged into `found`.
fn may_contain(found: &DiscoveredObject, object: &ObjectMeta) -> bool {
    found.object.shard() == object.shard()
        && found.object.level >= object.level
        && found.object.data_at >= object.data_at
}
