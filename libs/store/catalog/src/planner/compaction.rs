//! What to merge, to drop, and to delete from the bucket, as a pure function of the state of the
//! catalog. The leader proposes the result.
//!
//! Objects of one shard are merged level by level, and only with objects of about the same time. So
//! a span is rewritten once per level, and merged spans expire together. A merge waits until there
//! are enough objects, or until no more can arrive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use clew_model::TenantId;
use clew_ring::ShardId;

use super::neighbours::widened_periods;
use super::options::CompactionOptions;
use crate::command::DropBlocks;
use crate::compaction::{CompactionJob, JOB_INPUTS_MAX, JobSpec, TenantJobSpec};
use crate::deletion::Deletion;
use crate::ids::JobId;
use crate::key::ObjectKey;
use crate::lease::Lease;
use crate::object::{LEVEL_MAX, ObjectMeta, ROLLUP_LEVEL, TenantBlock};
use crate::object_map::ChunkBounds;
use crate::state::CatalogState;
use crate::timeline::AgeSource;

/// Maximum number of objects and blocks that one command drops.
const DROPS_MAX: usize = 4_096;

/// Maximum number of neighbours that a job checks in order to clear split marks.
const NEIGHBOURS_MAX: usize = 512;

/// The longest time that a flush waits for a checkpoint of rollups before it is merged.
const CHECKPOINT_WAIT_MAX: Duration = Duration::from_secs(300);

/// A job that could begin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedJob {
    /// Sorted by key.
    pub inputs: Vec<ObjectKey>,
    /// The level of the outputs.
    pub level: u32,
}

/// Objects that may be merged with each other.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct CompactionGroup {
    shard: ShardId,
    level: u32,
    /// The index of the time window.
    window: u64,
    class: CompactionClass,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum CompactionClass {
    /// Flushed objects, which mix all tenants.
    Flushed,
    /// Tenants with this retention; zero means unlimited.
    Packed(Duration),
    /// One tenant alone.
    Own(TenantId),
}

impl CatalogState {
    /// The job that should begin next, if there is one.
    pub fn plan_job(&self, options: &CompactionOptions, now: impl AgeSource) -> Option<PlannedJob> {
        // Nearly all objects of a large cluster are finished: too large or merged too often.
        let is_open =
            |level: u32, size: u64| level < options.levels.max(1) && size <= job_share(options);
        let may_sample = self.may_sample(options);
        let has_open = |bounds: &ChunkBounds| {
            let mut levels = (0..).zip(bounds.smallest);
            may_sample || levels.any(|(level, size)| size.is_some_and(|size| is_open(level, size)))
        };
        // Sampling waits for the first merge, and would rewrite these flushes anyway.
        let awaits_sampling = |object: &ObjectMeta| {
            let has_rules =
                |block: &TenantBlock| !options.sampling.for_tenant(&block.tenant).is_empty();
            may_sample && object.level == 0 && object.tenants.iter().any(has_rules)
        };
        self.plan_rollups(options, now).or_else(|| self.plan_rewrite(options, now)).or_else(|| {
            let open = self.objects.scan(has_open).filter(|object| {
                is_open(object.level, object.merge_size()) || awaits_sampling(object)
            });
            let open = open.filter(|object| !self.awaits_checkpoint(object, now));
            plan_merge(&self.group_available(open, options, now), options, now)
                .or_else(|| self.plan_orphan_check(options, now))
        })
    }

    /// Plans a job for objects with log records whose spans may never come, or may be gone.
    fn plan_orphan_check(
        &self,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> Option<PlannedJob> {
        let may_sample = self.may_sample(options);
        let may_be_due = |bounds: &ChunkBounds| {
            bounds.oldest_unchecked_logs.is_some_and(|oldest| now.age(oldest) >= options.horizon)
                || bounds.has_detached_logs && may_sample
        };
        let due = self.objects.scan(may_be_due).filter(|object| {
            self.is_due_for_orphan_check(object, options, now)
                && !self.awaits_checkpoint(object, now)
                && self.sampling_jobs(options, now).all(|job| job.shard != object.shard())
        });
        let (group, objects) = self.group_available(due, options, now).pop_first()?;
        Some(PlannedJob { inputs: first_job_inputs(&objects, options), level: group.level.max(1) })
    }

    /// Whether the rollups of a flush are about to be summed. After a merge with flushes that are
    /// summed already, they could not be told apart, and all sums would have to be computed again.
    fn awaits_checkpoint(&self, object: &ObjectMeta, now: impl AgeSource) -> bool {
        self.leases.get(Lease::ROLLUP_CHECKPOINTS).is_some_and(|lease| {
            object.level == 0
                && object.revision > lease.progress
                && now.age(lease.until).is_zero()
                && now.age(object.data_at) < CHECKPOINT_WAIT_MAX
        })
    }

    /// The objects that a job could take, by group, oldest first.
    fn group_available<'a>(
        &self,
        objects: impl Iterator<Item = &'a Arc<ObjectMeta>>,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> BTreeMap<CompactionGroup, Vec<&'a ObjectMeta>> {
        let mut groups: BTreeMap<CompactionGroup, Vec<&ObjectMeta>> = BTreeMap::new();
        for object in objects.filter(|object| self.is_available(object, options, now)) {
            groups.entry(self.compaction_group(object, options)).or_default().push(object);
        }
        for objects in groups.values_mut() {
            objects.sort_unstable_by_key(|object| (object.data_at, object.key));
        }
        groups
    }

    /// Whether a job could take the object.
    pub(super) fn is_available(
        &self,
        object: &ObjectMeta,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> bool {
        let holder = self.busy.get(&object.key).and_then(|job| self.jobs.get(job));
        holder.is_none_or(|job| is_lease_expired(job, options, now))
            && !self.is_parked(&object.key)
            && !self.has_quarantined_block(object)
    }

    fn compaction_group(
        &self,
        object: &ObjectMeta,
        options: &CompactionOptions,
    ) -> CompactionGroup {
        let class = match object.tenants.as_slice() {
            _ if object.level == 0 => CompactionClass::Flushed,
            [only] if object.size >= options.own_object_bytes => {
                CompactionClass::Own(only.tenant.clone())
            }
            [first, ..] => CompactionClass::Packed(self.retention_class(&first.tenant, options)),
            [] => CompactionClass::Packed(Duration::ZERO),
        };
        CompactionGroup {
            shard: object.shard(),
            level: object.level,
            window: options.window_of(object.data_at),
            class,
        }
    }

    fn retention_class(&self, tenant: &TenantId, options: &CompactionOptions) -> Duration {
        self.settings(tenant).retention(options.retention).age.unwrap_or_default()
    }

    /// Plans a job for objects that contain deleted data or are due for sampling.
    fn plan_rewrite(&self, options: &CompactionOptions, now: impl AgeSource) -> Option<PlannedJob> {
        let due: Vec<&Deletion> = self
            .deletions
            .values()
            .filter(|known| known.is_in_bucket() && now.age(known.at) >= options.deletion_delay)
            .map(Arc::as_ref)
            .collect();
        // Neighbours share traces, so a second job would have to wait for the first anyway.
        let sampling: BTreeSet<ShardId> =
            self.sampling_jobs(options, now).map(|job| job.shard).collect();
        let is_due = |object: &&Arc<ObjectMeta>| {
            due.iter().any(|deletion| deletion.concerns(object))
                || object.dead_bytes() > 0 && now.age(object.data_at) >= options.deletion_delay
                || !sampling.contains(&object.shard())
                    && self.is_due_for_sampling(object, options, now)
        };
        let may_be_any = !due.is_empty() || self.may_sample(options);
        let dirty = self.objects.scan(|bounds| may_be_any || bounds.has_dead_bytes).filter(is_due);
        // Retention waits for the expired ones, and on a full bucket, only it can make room for the rest.
        let (expired, others): (Vec<_>, Vec<_>) =
            dirty.partition(|object| self.awaits_rollup_job(object, options, now));
        let (group, objects) = [expired, others]
            .into_iter()
            .find_map(|dirty| self.group_available(dirty.into_iter(), options, now).pop_first())?;
        Some(PlannedJob { inputs: first_job_inputs(&objects, options), level: group.level.max(1) })
    }

    /// The objects and blocks that retention drops now.
    pub fn plan_drops(
        &self,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> Option<DropBlocks> {
        if self.retention_pause.is_some() {
            return None;
        }
        let over = self.blocks_over_quota(options);
        let mut drops = DropBlocks { objects: Vec::new(), blocks: Vec::new() };
        let may_have_expired = self.expiry_filter(options, now);
        let may_drop = |bounds: &ChunkBounds| {
            !over.is_empty() || bounds.has_dead_bytes || may_have_expired(bounds)
        };
        for object in self.objects.scan(may_drop) {
            if drops.objects.len() + drops.blocks.len() >= DROPS_MAX {
                break;
            }
            let waits = self.awaits_rollup_job(object, options, now);
            let expired = |block: &&TenantBlock| {
                let block_key = (object.key, block.tenant.clone());
                !waits && self.is_expired(object, block, options, now) || over.contains(&block_key)
            };
            let gone: Vec<&TenantBlock> = object.tenants.iter().filter(expired).collect();
            if gone.len() == object.tenants.len() {
                drops.objects.push(object.key);
            } else {
                let gone = gone.into_iter().map(|block| (object.key, block.tenant.clone()));
                drops.blocks.extend(gone);
            }
        }
        (!drops.objects.is_empty() || !drops.blocks.is_empty()).then_some(drops)
    }

    /// The oldest blocks of tenants that exceed their size quota.
    pub(super) fn blocks_over_quota(
        &self,
        options: &CompactionOptions,
    ) -> BTreeSet<(ObjectKey, TenantId)> {
        let mut over = BTreeSet::new();
        for (tenant, objects) in &self.by_tenant {
            let Some(limit) = self.settings(tenant).retention(options.retention).bytes else {
                continue;
            };
            // Rollups are small, and the oldest of all: they would always be the first to go.
            let with_spans = objects.values().filter(|object| !object.is_rollup_only());
            let blocks = with_spans.filter_map(|object| Some((object, object.block(tenant)?)));
            let mut blocks: Vec<_> = blocks.collect();
            blocks.sort_by_key(|(object, _)| (std::cmp::Reverse(object.data_at), object.key));
            let mut bytes = 0u64;
            for (object, block) in blocks {
                bytes = bytes.saturating_add(block.length);
                if bytes > limit {
                    over.insert((object.key, tenant.clone()));
                }
            }
        }
        over
    }

    /// Jobs whose compactors have not responded for longer than a lease.
    pub fn expired_jobs(&self, options: &CompactionOptions, now: impl AgeSource) -> Vec<JobId> {
        let jobs = self.jobs.values().filter(|job| is_lease_expired(job, options, now));
        jobs.map(|job| job.job).collect()
    }

    /// Dead objects past their grace period.
    pub fn garbage(&self, grace: Duration, now: impl AgeSource, max: usize) -> Vec<ObjectKey> {
        let due = self.dead.iter().filter(|(_, dead)| now.age(dead.at) >= grace);
        due.map(|(key, _)| *key).take(max).collect()
    }

    /// The specification of a job for its compactor; `None` if the job has ended.
    pub fn job_spec(
        &self,
        job: JobId,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> Option<JobSpec> {
        let job = self.jobs.get(&job)?;
        let inputs: Vec<Arc<ObjectMeta>> =
            job.inputs.iter().map(|key| self.objects.get(key).cloned()).collect::<Option<_>>()?;
        let blocks = || inputs.iter().flat_map(|object| &object.tenants);
        let tenants: BTreeSet<&TenantId> = blocks().map(|block| &block.tenant).collect();
        let concerns = |deletion: &&Arc<Deletion>| {
            deletion.id.0 < job.job.0 && inputs.iter().any(|object| deletion.concerns(object))
        };
        let age = self.sampling_age(&inputs, options, now);
        let around = self.neighbour_objects(&inputs, options, age, now);
        let others = around.as_deref().unwrap_or_default();
        let tenant_spec = |tenant: &&TenantId| TenantJobSpec {
            tenant: (*tenant).clone(),
            class: self.retention_class(tenant, options),
            sampling: self.sampling.get(*tenant).map(|own| own.sampling.clone()),
            pending: self.pending_objects(tenant, others, options, age),
            shards: self.count_shards(tenant, options, age, now),
        };
        Some(JobSpec {
            job: job.job,
            shard: job.shard,
            level: job.level,
            expires_at: job.expires_at,
            deletions: self.deletions.values().filter(concerns).cloned().collect(),
            tenants: tenants.iter().map(tenant_spec).collect(),
            neighbours: self.neighbours(job.shard, &inputs, options),
            contended: self.contended_objects(job.job, others, options, now),
            stale_watermark: self.stale_watermark(&inputs, options, age, now),
            orphan_check: self.orphan_check_spec(job, &inputs, options, now),
            around: match job.level {
                ROLLUP_LEVEL => Some(self.objects_with_copies(&inputs)),
                _ => around,
            },
            age,
            inputs,
        })
    }

    /// The other objects of the shard that may hold spans of traces that the inputs mark as split.
    fn neighbours(
        &self,
        shard: ShardId,
        inputs: &[Arc<ObjectMeta>],
        options: &CompactionOptions,
    ) -> Option<Vec<Arc<ObjectMeta>>> {
        // Under an earlier generation, a trace may have had another home shard.
        if self.generations.len() != 1 && self.map_guessed {
            return None;
        }
        let marked = inputs.iter().flat_map(|object| &object.tenants).filter(|b| b.splits > 0);
        let mut found = BTreeMap::new();
        for (tenant, (low, high)) in widened_periods(marked, options.horizon) {
            if self.tenant_has_quarantined_block(tenant) {
                return None;
            }
            let objects = self.by_tenant.get(tenant).into_iter();
            for object in objects.flat_map(|objects| objects.scan_period(low, high)) {
                let is_input = inputs.iter().any(|input| input.key == object.key);
                let Some(block) = object.block(tenant) else { continue };
                let is_near = block.min_time <= high && block.time_bound() >= low;
                let may_have_it = object.shard() == shard && is_near && !object.is_rollup_only();
                if may_have_it && !is_input {
                    found.insert(object.key, Arc::clone(object));
                }
            }
            if found.len() > NEIGHBOURS_MAX {
                return None;
            }
        }
        Some(found.into_values().collect())
    }
}

fn plan_merge(
    groups: &BTreeMap<CompactionGroup, Vec<&ObjectMeta>>,
    options: &CompactionOptions,
    now: impl AgeSource,
) -> Option<PlannedJob> {
    let levels = options.levels.clamp(1, LEVEL_MAX);
    let plans = groups.iter().filter_map(|(group, objects)| {
        if group.level >= levels {
            return None;
        }
        let small = |object: &&&ObjectMeta| object.size <= options.input_bytes_max / 2;
        let small: Vec<&ObjectMeta> = objects.iter().filter(small).copied().collect();
        let begins = options.window_start(group.window);
        // As long as lower levels of the window still produce objects, this level is not complete.
        let lower = groups.keys().any(|other| {
            other.shard == group.shard && other.window == group.window && other.level < group.level
        });
        let is_closed = options.is_window_closed(group.window, now) && !lower;
        let inputs = first_job_inputs(&small, options);
        let is_enough = inputs.len() >= options.fan_in || is_closed && inputs.len() >= 2;
        let bytes: u64 = small.iter().map(|object| object.size).sum();
        let is_full = inputs.len() >= 2 && bytes > options.input_bytes_max;
        let level = group.level + 1;
        let oldest = small.first().map_or(begins, |object| object.data_at);
        (is_enough || is_full).then_some((oldest, PlannedJob { inputs, level }))
    });
    // The oldest first, so that a busy shard does not block the others.
    plans.min_by_key(|(oldest, _)| *oldest).map(|(_, plan)| plan)
}

/// Larger objects are finished: merging a few of them costs as much as before and gains little.
fn job_share(options: &CompactionOptions) -> u64 {
    options.input_bytes_max / u64::try_from(options.fan_in).unwrap_or(u64::MAX).max(2)
}

/// The first objects that one job can take, ascending.
fn first_job_inputs(objects: &[&ObjectMeta], options: &CompactionOptions) -> Vec<ObjectKey> {
    let most = options.fan_in.clamp(1, JOB_INPUTS_MAX);
    let mut bytes = 0u64;
    let fitting = objects.iter().take(most).enumerate().take_while(|(at, object)| {
        bytes = bytes.saturating_add(object.size);
        *at == 0 || bytes <= options.input_bytes_max
    });
    let mut keys: Vec<ObjectKey> = fitting.map(|(_, object)| object.key).collect();
    keys.sort_unstable();
    keys
}

/// Whether the worker of a job has not renewed it for longer than the lease.
pub(super) fn is_lease_expired(
    job: &CompactionJob,
    options: &CompactionOptions,
    now: impl AgeSource,
) -> bool {
    now.age(job.expires_at.saturating_sub(options.lease)) > options.lease
}
