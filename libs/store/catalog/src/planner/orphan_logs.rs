//! When a job looks for the spans of detached log records, and where (docs/design/logs.md).

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::{LogBlockMeta, TenantId};

use super::neighbours::{BLOCKS_MAX, OBJECTS_MAX};
use super::options::CompactionOptions;
use crate::compaction::{CompactionJob, OrphanCheckSpec};
use crate::object::{ObjectMeta, ROLLUP_LEVEL, TenantBlock};
use crate::state::CatalogState;
use crate::timeline::AgeSource;

impl CatalogState {
    /// The first check is due after the horizon. It is repeated, ever more rarely, if it was
    /// incomplete or if sampling may have removed the spans since.
    pub(super) fn is_due_for_orphan_check(
        &self,
        object: &ObjectMeta,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> bool {
        let age = now.age(object.data_at);
        let is_due = |(tenant, logs): (&TenantId, &LogBlockMeta)| {
            logs.orphan_check.is_none_or(|last| {
                // Spans may arrive late, and their sampling may be delayed for any time.
                let is_outdated = options.sampling.reached(tenant, age).is_some();
                (is_outdated || !last.is_complete) && age > last.age.saturating_add(last.age / 2)
            })
        };
        self.retention_pause.is_none()
            && age >= options.horizon
            && detached_logs(object).any(is_due)
    }

    /// See [`crate::JobSpec::orphan_check`].
    pub(super) fn orphan_check_spec(
        &self,
        job: &CompactionJob,
        inputs: &[Arc<ObjectMeta>],
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> Option<OrphanCheckSpec> {
        let age = inputs.iter().map(|input| now.age(input.data_at)).min()?;
        let is_due = inputs.iter().any(|input| self.is_due_for_orphan_check(input, options, now));
        (is_due && age >= options.horizon && job.level != ROLLUP_LEVEL).then(|| OrphanCheckSpec {
            age,
            objects: self.objects_near_logs(job, inputs, options, now),
            is_sampling_done: !inputs
                .iter()
                .any(|input| self.is_due_for_sampling(input, options, now)),
            watermarks: self.shards.iter().map(|(id, log)| (*id, log.watermark.index)).collect(),
        })
    }

    /// The nearest objects whose spans happened or arrived within the horizon of the records, and
    /// those of the same shard with recent records.
    fn objects_near_logs(
        &self,
        job: &CompactionJob,
        inputs: &[Arc<ObjectMeta>],
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> Option<Vec<Arc<ObjectMeta>>> {
        let arrivals = || inputs.iter().map(|input| input.data_at);
        let (first, last) = (arrivals().min()?, arrivals().max()?);
        let mut periods = BTreeMap::new();
        for (tenant, logs) in inputs.iter().flat_map(|input| detached_logs(input)) {
            let (low, high) = periods.entry(tenant).or_insert((logs.min_time, logs.max_time));
            *low = logs.min_time.saturating_sub(options.horizon).min(*low);
            *high = logs.max_time.saturating_add(options.horizon).max(*high);
        }
        let mut candidates = Vec::new();
        for (tenant, (low, high)) in periods {
            if self.tenant_has_quarantined_block(tenant) {
                return None;
            }
            for object in self.tenant_objects(tenant).filter(|object| !object.is_rollup_only()) {
                let Some(block) = object.block(tenant) else { continue };
                let distance = first.since(object.data_at).max(object.data_at.since(last));
                let has_recent_logs = object.shard() == job.shard
                    && block.logs.is_some()
                    && now.age(object.data_at) < options.horizon;
                let is_far = distance / 2 > options.horizon && !has_recent_logs;
                let is_near = !is_far || block.min_time <= high && block.time_bound() >= low;
                if has_recent_logs || is_near && !block.has_only_logs() {
                    let rank = (is_far, object.shard() != job.shard, distance);
                    candidates.push((rank, object, block));
                }
            }
        }
        candidates.sort_by_key(|(rank, ..)| *rank);
        let mut found: BTreeMap<_, (&ObjectMeta, Vec<TenantBlock>)> = BTreeMap::new();
        for (_, object, block) in candidates.into_iter().take(BLOCKS_MAX) {
            if found.len() < OBJECTS_MAX || found.contains_key(&object.key) {
                found.entry(object.key).or_insert((object, Vec::new())).1.push(block.clone());
            }
        }
        // The sort was stable, so the blocks of an object are still in the order of their tenants.
        let reduced =
            |(object, tenants): (&ObjectMeta, _)| Arc::new(ObjectMeta { tenants, ..*object });
        Some(found.into_values().map(reduced).collect())
    }
}

fn detached_logs(object: &ObjectMeta) -> impl Iterator<Item = (&TenantId, &LogBlockMeta)> {
    let logs = object.tenants.iter().filter_map(|b| Some((&b.tenant, b.logs.as_deref()?)));
    logs.filter(|(_, logs)| logs.detached > 0)
}
