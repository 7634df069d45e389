//! Plans jobs that replace expired objects by objects that contain only their rollups.
//!
//! Expiry waits for such a job. If that cannot succeed, its inputs are parked, and their spans are
//! dropped together with their rollups.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::TenantId;

use super::compaction::PlannedJob;
use super::neighbours::OBJECTS_MAX;
use super::options::CompactionOptions;
use crate::compaction::JOB_INPUTS_MAX;
use crate::object::{ObjectMeta, ROLLUP_LEVEL, TenantBlock};
use crate::object_map::ChunkBounds;
use crate::state::CatalogState;
use crate::timeline::AgeSource;

impl CatalogState {
    /// Whether the block of a tenant has outlived its retention.
    pub(super) fn is_expired(
        &self,
        object: &ObjectMeta,
        block: &TenantBlock,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> bool {
        let age = now.age(object.data_at);
        if object.is_rollup_only() {
            return options.rollups.is_some_and(|kept| age >= kept);
        }
        let retention = self.settings(&block.tenant).retention(options.retention);
        retention.age.is_some_and(|kept| age >= kept)
    }

    /// Tells whether a chunk of objects may have expired blocks.
    pub(super) fn expiry_filter(
        &self,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> impl Fn(&ChunkBounds) -> bool {
        let own = self.settings.values().filter_map(|own| own.retention(options.retention).age);
        let (shortest, rollups) = (own.chain(options.retention.age).min(), options.rollups);
        move |bounds| {
            let kept = [bounds.oldest_spans.zip(shortest), bounds.oldest_rollups.zip(rollups)];
            kept.into_iter().flatten().any(|(oldest, kept)| now.age(oldest) >= kept)
        }
    }

    /// Whether an expired object should wait for a job that extracts its rollups.
    pub(super) fn awaits_rollup_job(
        &self,
        object: &ObjectMeta,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> bool {
        let age = now.age(object.data_at);
        options.rollups.is_some_and(|kept| age < kept)
            && !object.is_rollup_only()
            && object.tenants.iter().all(|block| self.is_expired(object, block, options, now))
            && !self.is_parked(&object.key)
            && !self.has_quarantined_block(object)
    }

    /// Plans the next rollup job. It also merges the existing rollup objects of the window, when
    /// there are enough of them or when the last spans of the window expire.
    pub(super) fn plan_rollups(
        &self,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> Option<PlannedJob> {
        options.rollups.filter(|_| self.retention_pause.is_none())?;
        let window_of =
            |object: &Arc<ObjectMeta>| (object.shard(), options.window_of(object.data_at));
        let is_available = |object: &ObjectMeta| {
            self.is_available(object, options, now) && !self.has_pending_deletion(object)
        };
        let old = self.objects.scan(self.expiry_filter(options, now));
        let due = old.filter(|o| self.awaits_rollup_job(o, options, now) && is_available(o));
        // The oldest spans go first, so that a shard whose jobs fail cannot hold up the others for ever.
        let first = window_of(due.min_by_key(|object| (object.data_at, object.key))?);
        // The expired objects of the window, and the rollup objects from earlier jobs.
        let (mut inputs, mut kept) = (Vec::new(), Vec::new());
        // Whether it has others, which have not expired or are unavailable now.
        let mut has_remaining = false;
        for object in self.objects.in_shard(first.0).filter(|object| window_of(object) == first) {
            let is_available = is_available(object);
            match object.is_rollup_only() {
                true if is_available => kept.push(object.key),
                false if is_available && self.awaits_rollup_job(object, options, now) => {
                    inputs.push(object.key);
                }
                _ => has_remaining = true,
            }
        }
        inputs.truncate(JOB_INPUTS_MAX / 2);
        if !has_remaining || kept.len() >= options.fan_in {
            inputs.extend(kept.into_iter().take(JOB_INPUTS_MAX / 2));
        }
        inputs.sort_unstable();
        Some(PlannedJob { inputs, level: ROLLUP_LEVEL })
    }

    /// The objects that outlive the inputs of a rollup job, and may have copies of their spans. A copy
    /// has the same timestamps, and one of the two is marked as split.
    pub(super) fn objects_with_copies(&self, inputs: &[Arc<ObjectMeta>]) -> Vec<Arc<ObjectMeta>> {
        let expired = || inputs.iter().filter(|input| !input.is_rollup_only());
        // Two concurrent jobs must not leave a span to each other.
        let order = |object: &Arc<ObjectMeta>| (object.data_at, object.key);
        let Some(last) = expired().max_by_key(|input| order(input)) else { return Vec::new() };
        let mut own: BTreeMap<&TenantId, Vec<&TenantBlock>> = BTreeMap::new();
        for block in expired().flat_map(|input| &input.tenants).filter(|block| block.spans > 0) {
            own.entry(&block.tenant).or_default().push(block);
        }
        let mut found = BTreeMap::new();
        for (tenant, blocks) in own {
            let objects = self.tenant_objects(tenant);
            for object in objects.filter(|it| !it.is_rollup_only() && order(it) > order(last)) {
                let Some(later) = object.block(tenant).filter(|it| it.spans > 0) else { continue };
                let may_share_spans = |block: &&TenantBlock| {
                    (later.splits > 0 || block.splits > 0)
                        && later.min_time <= block.time_bound()
                        && block.min_time <= later.time_bound()
                };
                if blocks.iter().any(may_share_spans) {
                    // A copy in another shard is only unmarked if an input had it as a fallback.
                    let is_elsewhere = object.shard() != last.shard();
                    let rank = (is_elsewhere, is_elsewhere && later.splits == 0, order(object));
                    let reduced = || ObjectMeta { tenants: Vec::new(), ..**object };
                    found.entry(rank).or_insert_with(reduced).tenants.push(later.clone());
                }
            }
        }
        found.into_values().take(OBJECTS_MAX).map(Arc::new).collect()
    }

    /// Whether a pending deletion applies to the object. The deletion has to run first.
    fn has_pending_deletion(&self, object: &ObjectMeta) -> bool {
        self.deletions.values().any(|deletion| deletion.concerns(object))
    }
}
