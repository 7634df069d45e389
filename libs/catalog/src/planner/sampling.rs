//! Thinning out traces with age: which objects are due, and where else their traces may have parts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_model::{TenantId, UnixNanos};

use super::options::{CompactionOptions, SamplingAges, after, before, nanos};
use crate::feature::FeatureLevel;
use crate::key::ObjectKey;
use crate::object::{ObjectMeta, TenantBlock};
use crate::state::State;
use crate::timeline::Ages;

/// The most objects in which a job looks for other parts of its traces.
const AROUND_MAX: usize = 4_096;

const DAY: Duration = Duration::from_secs(86_400);

impl State {
    /// When traces are removed: by settings, and by the rules that were set by API in their place.
    pub fn sampling_ages(&self, of_settings: SamplingAges) -> SamplingAges {
        let mut ages = of_settings;
        let own = self.sampling().map(|(tenant, sampling)| (tenant.clone(), sampling.ages.clone()));
        ages.own.extend(own);
        ages
    }

    fn may_sample(&self, options: &CompactionOptions) -> bool {
        self.feature_level >= FeatureLevel::TRACES_ARE_SAMPLED
            && !options.sampling.is_empty()
            && self.retention_pause.is_none()
    }

    /// Whether traces of an object have reached an age at which some of them go.
    pub(super) fn is_due_for_sampling(
        &self,
        object: &ObjectMeta,
        options: &CompactionOptions,
        now: impl Ages,
    ) -> bool {
        if !self.may_sample(options) || object.keeps_rollups() {
            return false;
        }
        // Flushes are merged first, as long as others may come. That joins most of the traces that
        // lie in several of them.
        if object.level == 0 && !is_closed(object, options, now) {
            return false;
        }
        let (age, done) = (now.age(object.data_at), self.sampled.get(&object.key));
        let is_due = |block: &TenantBlock| {
            let own = self.sampling.get(&block.tenant);
            // New rules are for older traces, too.
            let done = done.filter(|_| own.is_none_or(|own| own.since <= object.revision));
            let done = done.copied().unwrap_or_default();
            let mut ages = options.sampling.of(&block.tenant).iter();
            block.spans > 0 && ages.any(|step| done < *step && *step <= age)
        };
        object.tenants.iter().any(|block| is_due(block) && !self.has_damage(&block.tenant))
    }

    /// About how many bytes of a tenant arrive in a day: as many as in the last one, or in the time
    /// before rules remove some.
    pub(super) fn daily_bytes(
        &self,
        tenant: &TenantId,
        options: &CompactionOptions,
        now: impl Ages,
    ) -> u64 {
        let Some(first) = options.sampling.of(tenant).first() else { return 0 };
        let span = (*first).clamp(Duration::from_secs(1), DAY);
        let objects = self.by_tenant.get(tenant).into_iter().flat_map(|objects| objects.values());
        let recent = objects.filter(|o| !o.keeps_rollups() && now.age(o.data_at) < span);
        let bytes = recent.filter_map(|object| object.block(tenant)).map(|block| block.length);
        let of_a_day = bytes.map(u128::from).sum::<u128>() * DAY.as_nanos() / span.as_nanos();
        u64::try_from(of_a_day).unwrap_or(u64::MAX)
    }

    /// Nobody knows which traces have parts in a damaged block.
    fn has_damage(&self, tenant: &TenantId) -> bool {
        let mut damaged = self.quarantined.range((tenant.clone(), ObjectKey::LOWEST)..);
        damaged.next().is_some_and(|((whose, _), _)| whose == tenant)
    }

    /// The age of the youngest spans in the inputs of a job, if it may remove traces by age.
    pub(super) fn sampling_age(
        &self,
        inputs: &[Arc<ObjectMeta>],
        options: &CompactionOptions,
        now: impl Ages,
    ) -> Duration {
        let ages = inputs.iter().map(|input| now.age(input.data_at));
        ages.min().filter(|_| self.may_sample(options)).unwrap_or_default()
    }

    /// The other objects that may have parts of the traces that a job judges, each with the blocks
    /// in question; nothing if that cannot be known. Parts in other shards are marked as split. For
    /// spans that came late also the objects from which the rest of their traces may have been
    /// removed, unless there are too many.
    pub(super) fn around(
        &self,
        inputs: &[Arc<ObjectMeta>],
        options: &CompactionOptions,
        age: Duration,
    ) -> Option<Vec<Arc<ObjectMeta>>> {
        let shard = inputs.first()?.shard();
        let mut reach = BTreeMap::new();
        for (object, block) in inputs.iter().flat_map(|o| o.tenants.iter().map(move |b| (o, b))) {
            let first = options.sampling.of(&block.tenant).first().filter(|first| **first <= age);
            if let Some(first) = first {
                let low = before(block.min_time, options.horizon);
                let high = after(block.max_time, options.horizon);
                // Clocks may be off by a part of that age, or altogether.
                let is_late = after(block.min_time, *first / 2) <= object.data_at
                    || block.max_time > object.data_at;
                let known = reach.entry(&block.tenant).or_insert((low, high, is_late));
                *known = (known.0.min(low), known.1.max(high), known.2 | is_late);
            }
        }
        let mut found: BTreeMap<ObjectKey, ObjectMeta> = BTreeMap::new();
        let mut thinned: Vec<(&Arc<ObjectMeta>, &TenantBlock)> = Vec::new();
        for (tenant, (low, high, is_late)) in reach {
            if self.has_damage(tenant) {
                return None;
            }
            for object in self.by_tenant.get(tenant).into_iter().flat_map(|o| o.values()) {
                let Some(block) = object.block(tenant) else { continue };
                let is_near = block.min_time <= high && block.max_time >= low;
                let has_parts = block.splits > 0 || object.shard() == shard && block.spans > 0;
                if !is_near || inputs.iter().any(|input| input.key == object.key) {
                    continue;
                }
                if has_parts {
                    add(&mut found, object, block);
                } else if is_late && self.sampled.contains_key(&object.key) {
                    thinned.push((object, block));
                }
            }
            if found.len() > AROUND_MAX {
                return None;
            }
        }
        if found.len() + thinned.len() <= AROUND_MAX {
            thinned.into_iter().for_each(|(object, block)| add(&mut found, object, block));
        }
        Some(found.into_values().map(Arc::new).collect())
    }
}

/// Whether the time window is over in which an object was flushed.
fn is_closed(object: &ObjectMeta, options: &CompactionOptions, now: impl Ages) -> bool {
    let window = options.window.max(Duration::from_secs(1));
    let begins = UnixNanos(object.data_at.0 / nanos(window) * nanos(window));
    now.age(begins) >= window.saturating_add(options.settle)
}

/// Adds an object with the block in question.
fn add(found: &mut BTreeMap<ObjectKey, ObjectMeta>, object: &ObjectMeta, block: &TenantBlock) {
    let none = || ObjectMeta { tenants: Vec::new(), ..object.clone() };
    found.entry(object.key).or_insert_with(none).tenants.push(block.clone());
}
