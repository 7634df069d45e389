//! Plans sampling by age: which objects are due, and what keeps jobs that evaluate fragments of the
//! same trace from deciding differently.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use clew_model::TenantId;

use super::compaction::is_lease_expired;
use super::neighbours::DAY;
use super::options::{CompactionOptions, SamplingAges};
use crate::compaction::CompactionJob;
use crate::ids::JobId;
use crate::key::ObjectKey;
use crate::object::{ObjectMeta, TenantBlock};
use crate::state::CatalogState;
use crate::timeline::AgeSource;

impl CatalogState {
    /// The sampling ages from the settings, overridden by the rules that were set by API.
    pub fn sampling_ages(&self, configured: SamplingAges) -> SamplingAges {
        let mut ages = configured;
        let own = self.sampling().map(|(tenant, sampling)| (tenant.clone(), sampling.ages.clone()));
        ages.own.extend(own);
        ages
    }

    pub(super) fn may_sample(&self, options: &CompactionOptions) -> bool {
        !options.sampling.is_empty() && self.retention_pause.is_none()
    }

    /// Whether an object has reached an age for which it has not been sampled yet.
    pub(super) fn is_due_for_sampling(
        &self,
        object: &ObjectMeta,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> bool {
        if !self.may_sample(options) || object.is_rollup_only() {
            return false;
        }
        // Flushes are merged first, as long as others may come. That joins most of the traces that
        // lie in several of them.
        if object.level == 0 && !options.is_window_closed(options.window_of(object.data_at), now) {
            return false;
        }
        let age = now.age(object.data_at);
        let is_due = |block: &TenantBlock| {
            let step = options.sampling.reached(&block.tenant, age);
            block.spans > 0
                && step.is_some_and(|step| self.sampled_age(object, &block.tenant) < step)
                && !self.tenant_has_quarantined_block(&block.tenant)
        };
        object.tenants.iter().any(is_due)
    }

    /// The age for which the tenant's rules were last applied to an object; zero if they never
    /// were.
    fn sampled_age(&self, object: &ObjectMeta, tenant: &TenantId) -> Duration {
        // New rules also apply to older traces.
        let is_current = self.sampling.get(tenant).is_none_or(|own| own.since <= object.revision);
        self.sampled.get(&object.key).copied().filter(|_| is_current).unwrap_or_default()
    }

    /// Whether the tenant has a quarantined block, which may hold fragments of any trace.
    pub(super) fn tenant_has_quarantined_block(&self, tenant: &TenantId) -> bool {
        self.quarantined_keys(tenant).next().is_some()
    }

    /// The age of the youngest spans in the inputs of a job, if it may remove traces by age.
    pub(super) fn sampling_age(
        &self,
        inputs: &[Arc<ObjectMeta>],
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> Duration {
        let ages = inputs.iter().map(|input| now.age(input.data_at));
        ages.min().filter(|_| self.may_sample(options)).unwrap_or_default()
    }

    /// The running jobs that may remove traces.
    pub(super) fn sampling_jobs<'a>(
        &'a self,
        options: &'a CompactionOptions,
        now: impl AgeSource + 'a,
    ) -> impl Iterator<Item = &'a CompactionJob> {
        self.jobs.values().filter(move |job| {
            let inputs = || job.inputs.iter().filter_map(|key| self.objects.get(key));
            let age = inputs().map(|input| now.age(input.data_at)).min().unwrap_or_default();
            let has_rules =
                |block: &TenantBlock| options.sampling.reached(&block.tenant, age).is_some();
            !is_lease_expired(job, options, now)
                && inputs().flat_map(|input| &input.tenants).any(has_rules)
        })
    }

    /// See [`crate::JobSpec::contended`].
    pub(super) fn contended_objects(
        &self,
        job: JobId,
        around: &[Arc<ObjectMeta>],
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> Vec<ObjectKey> {
        let earlier = self.sampling_jobs(options, now).filter(|other| other.job < job);
        let taken: BTreeSet<&ObjectKey> = earlier.flat_map(|other| &other.inputs).collect();
        around.iter().map(|object| object.key).filter(|key| taken.contains(key)).collect()
    }

    /// See [`crate::TenantJobSpec::pending`].
    pub(super) fn pending_objects(
        &self,
        tenant: &TenantId,
        around: &[Arc<ObjectMeta>],
        options: &CompactionOptions,
        age: Duration,
    ) -> Option<Vec<ObjectKey>> {
        let step = options.sampling.reached(tenant, age)?;
        let is_pending = |object: &&Arc<ObjectMeta>| {
            object.block(tenant).is_some() && self.sampled_age(object, tenant) < step
        };
        Some(around.iter().filter(is_pending).map(|object| object.key).collect())
    }

    /// See [`crate::TenantJobSpec::shards`].
    pub(super) fn count_shards(
        &self,
        tenant: &TenantId,
        options: &CompactionOptions,
        age: Duration,
        now: impl AgeSource,
    ) -> u32 {
        if options.sampling.reached(tenant, age).is_none() {
            return 0;
        }
        let objects = self.tenant_objects(tenant);
        let same_day = objects.filter(|object| now.age(object.data_at).abs_diff(age) <= DAY);
        let shards: BTreeSet<_> = same_day.map(|object| object.shard()).collect();
        u32::try_from(shards.len()).unwrap_or(u32::MAX)
    }

    /// See [`crate::JobSpec::stale_watermark`].
    pub(super) fn stale_watermark(
        &self,
        inputs: &[Arc<ObjectMeta>],
        options: &CompactionOptions,
        age: Duration,
        now: impl AgeSource,
    ) -> Option<u64> {
        let shard = inputs.first()?.shard();
        let blocks = inputs.iter().flat_map(|input| &input.tenants);
        let step = blocks.filter_map(|block| options.sampling.reached(&block.tenant, age)).max()?;
        let mut shard_items = self.objects.in_shard(shard);
        let is_fresh =
            shard_items.any(|object| now.age(object.data_at) <= age.saturating_sub(step));
        self.shards.get(&shard).filter(|_| !is_fresh).map(|log| log.watermark.index)
    }
}
