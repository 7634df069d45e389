//! Decides which compactions to treat as committed, from the objects that they left in the bucket.
//!
//! The lost catalog guaranteed the following:
//!
//! - The inputs of a job are live, and no other job has them. So of two jobs with a common input,
//!   the earlier one never committed. Otherwise, the input would have been dead when the later job
//!   began.
//! - Only live objects can be inputs. So a job committed if one of its outputs was the input of
//!   another job.
//! - The last object of a job has the number of its objects. If all of them are there, they contain
//!   everything that was in the inputs, so they can be read instead, whether the job committed or
//!   not.
//! - Inputs are deleted only when they are dead. So if none of them is left, this job or others in
//!   its place have merged them. If no later job covers the same log entries, this job committed,
//!   and its missing objects have expired.
//!
//! If none of this helps and all inputs are there, the inputs are read. Everything else is
//! doubtful: both sides are read, and the report says that spans may appear twice. There are two
//! such cases:
//!
//! - Some of the inputs and some of the outputs are gone, because an input expired while the job
//!   ran, or because an object was lost.
//! - A later job, of which the inputs are unknown, covers the same log entries. The entries alone
//!   prove little, because all objects of a job cover the same ones. But the inputs of a failed job
//!   were read again later. So if no unknown ancestor of the later job began after this one, the
//!   later job has these entries from elsewhere. Otherwise, either this job failed and its objects
//!   have not been deleted yet, or only some of its objects were merged again. Both leave the same
//!   objects in the bucket: without this job, spans may be missing, and with it, they may appear
//!   twice.

use std::collections::{BTreeMap, BTreeSet};

use clew_ring::ShardId;

use super::listing::{BucketListing, DiscoveredObject, LogRange, producing_job};
use super::ranges;
use crate::ids::{Incarnation, JobId};
use crate::key::ObjectKey;
use crate::object::ObjectMeta;

/// The result of [`resolve_merges`].
#[derive(Debug, Default)]
pub(super) struct MergeResolution<'a> {
    /// Merged objects that are read.
    pub(super) adopted: Vec<&'a DiscoveredObject>,
    /// Objects that were merged into others, which are read instead.
    pub(super) replaced: BTreeSet<ObjectKey>,
    /// The jobs that are treated as committed, with their inputs.
    pub(super) counted: BTreeMap<JobId, BTreeSet<ObjectKey>>,
    /// The log ranges that merged objects cover, coalesced.
    pub(super) covered: BTreeMap<(ShardId, Incarnation), Vec<(u64, u64)>>,
    /// Jobs for which it is unknown whether they committed.
    pub(super) doubtful: Vec<JobId>,
}

#[derive(Default)]
struct DiscoveredMerge<'a> {
    objects: Vec<&'a DiscoveredObject>,
    inputs: BTreeSet<ObjectKey>,
}

impl DiscoveredMerge<'_> {
    fn is_complete(&self) -> bool {
        let said = self.objects.iter().map(|found| found.merge_output_count).max().unwrap_or(0);
        said > 0 && self.objects.len() >= usize::try_from(said).unwrap_or(usize::MAX)
    }

    /// Whether the log ranges of the two merges overlap.
    fn overlaps(&self, other: &DiscoveredMerge<'_>) -> bool {
        // All outputs of a merge record the same ranges.
        let (Some(of), Some(other)) = (self.objects.first(), other.objects.first()) else {
            return false;
        };
        let overlaps = |(one, two): (&LogRange, &LogRange)| {
            one.incarnation == two.incarnation && one.from < two.through && two.from < one.through
        };
        of.object.shard() == other.object.shard()
            && of.covers.iter().any(|one| other.covers.iter().any(|two| overlaps((one, two))))
    }
}

/// Whether everything in a flush was merged, possibly in several steps whose objects are gone by
/// now.
pub(super) fn is_merged(object: &ObjectMeta, resolution: &MergeResolution<'_>) -> bool {
    let Some(incarnation) = object.incarnation() else { return false };
    let covered = resolution.covered.get(&(object.shard(), incarnation));
    let range = (object.from, object.through.index);
    covered.is_some_and(|covered| ranges::covers_range(covered, range))
}

pub(super) fn resolve_merges(listing: &BucketListing) -> MergeResolution<'_> {
    let mut merges: BTreeMap<JobId, DiscoveredMerge<'_>> = BTreeMap::new();
    for found in &listing.found {
        let Some(job) = producing_job(&found.object.key) else { continue };
        let merge = merges.entry(job).or_default();
        merge.objects.push(found);
        merge.inputs.extend(found.replaces.iter().copied());
    }
    let mut last_reader: BTreeMap<ObjectKey, JobId> = BTreeMap::new();
    for (job, merge) in &merges {
        last_reader.extend(merge.inputs.iter().map(|input| (*input, *job)));
    }
    let consumed: BTreeSet<JobId> = last_reader.keys().filter_map(producing_job).collect();
    let mut resolution = MergeResolution::default();
    // The latest first: if its objects cover certain entries, those of an earlier job should not.
    for (job, merge) in merges.iter().rev() {
        if merge.inputs.iter().any(|input| last_reader.get(input) > Some(job)) {
            continue;
        }
        let left = merge.inputs.iter().filter(|input| listing.present.contains(input)).count();
        let is_committed = consumed.contains(job);
        if is_committed || merge.is_complete() || left == 0 {
            resolution.replaced.extend(merge.inputs.iter().copied());
            if !is_committed && resolution.may_be_superseded(&merges, *job, merge) {
                resolution.doubtful.push(*job);
            }
            resolution.cover(merge);
        } else if left < merge.inputs.len() {
            resolution.doubtful.push(*job);
        } else {
            continue;
        }
        resolution.adopted.extend(&merge.objects);
        resolution.counted.insert(*job, merge.inputs.clone());
    }
    let replaced = &resolution.replaced;
    resolution.adopted.retain(|found| !replaced.contains(&found.object.key));
    resolution
}

impl MergeResolution<'_> {
    /// Whether a later job, of which nothing is left, may have read the inputs of this job again.
    fn may_be_superseded(
        &self,
        merges: &BTreeMap<JobId, DiscoveredMerge<'_>>,
        job: JobId,
        merge: &DiscoveredMerge<'_>,
    ) -> bool {
        self.counted.range(job..).skip_while(|(later, _)| **later == job).any(|(later, _)| {
            merges.get(later).is_some_and(|other| other.overlaps(merge))
                && has_unknown_ancestor_after(job, *later, merges)
        })
    }

    fn cover(&mut self, merge: &DiscoveredMerge<'_>) {
        for found in &merge.objects {
            for range in &found.covers {
                let log = (found.object.shard(), range.incarnation);
                self.covered.entry(log).or_default().push((range.from, range.through));
            }
        }
        // All outputs of a merge record the same ranges.
        for ranges in self.covered.values_mut() {
            *ranges = ranges::coalesce(std::mem::take(ranges));
        }
    }
}

/// Whether a job has an ancestor that began after `job`, and whose inputs are unknown because
/// nothing is left of it.
fn has_unknown_ancestor_after(
    job: JobId,
    of: JobId,
    merges: &BTreeMap<JobId, DiscoveredMerge<'_>>,
) -> bool {
    let mut seen = BTreeSet::from([of]);
    let mut next = vec![of];
    while let Some(merge) = next.pop().and_then(|job| merges.get(&job)) {
        for maker in merge.inputs.iter().filter_map(producing_job).filter(|maker| *maker > job) {
            if !merges.contains_key(&maker) {
                return true;
            }
            if seen.insert(maker) {
                next.push(maker);
            }
        }
    }
    false
}
