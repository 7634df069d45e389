//! Selects the objects in which a sampling job looks for other fragments of its traces.
//!
//! A trace can continue hours later, and nothing marks such parts as split. So objects count by
//! when they arrived, not only by the times of their spans.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_model::{TenantId, UnixNanos};

use super::options::CompactionOptions;
use crate::key::ObjectKey;
use crate::object::{ObjectMeta, TenantBlock};
use crate::state::CatalogState;
use crate::timeline::AgeSource;

pub(super) const DAY: Duration = Duration::from_secs(86_400);

/// Maximum number of neighbour objects of a job.
pub(super) const OBJECTS_MAX: usize = 4_096;

/// Beyond this many blocks, only required ones are added.
pub(super) const BLOCKS_MAX: usize = 1 << 17;

/// How likely a block is to have parts of the traces, most likely first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NeighbourPriority {
    /// It has spans from the same time, and arrived at the same time.
    Required,
    SameShard,
    /// It has spans from the same time, in another shard.
    SameTime,
    Other,
}

impl CatalogState {
    /// The other objects that may have or have had fragments of the traces that a job samples,
    /// sorted by key and reduced to the relevant blocks. `None` if they cannot be determined.
    pub(super) fn neighbour_objects(
        &self,
        inputs: &[Arc<ObjectMeta>],
        options: &CompactionOptions,
        age: Duration,
        now: impl AgeSource,
    ) -> Option<Vec<Arc<ObjectMeta>>> {
        let shard = inputs.first()?.shard();
        let oldest = inputs.iter().map(|input| now.age(input.data_at)).max()?;
        let mut candidates = Vec::new();
        let sampled = inputs.iter().flat_map(|input| &input.tenants).filter(|block| {
            !block.has_only_logs() && options.sampling.reached(&block.tenant, age).is_some()
        });
        for (tenant, (low, high)) in widened_periods(sampled, options.horizon) {
            if self.tenant_has_quarantined_block(tenant) {
                return None;
            }
            // An object only records when its youngest spans arrived. Others may be a window older.
            let last = options.sampling.for_tenant(tenant).last().copied().unwrap_or_default();
            let reach = last.max(DAY).saturating_add(options.window);
            for object in self.tenant_objects(tenant) {
                let Some(block) = object.block(tenant) else { continue };
                if object.is_rollup_only() || inputs.iter().any(|input| input.key == object.key) {
                    continue;
                }
                let its_age = now.age(object.data_at);
                let distance = age.saturating_sub(its_age).max(its_age.saturating_sub(oldest));
                let is_same_time = block.min_time <= high && block.time_bound() >= low;
                let priority = match is_same_time {
                    true if distance / 2 <= options.horizon => NeighbourPriority::Required,
                    false if distance > reach => continue,
                    _ if object.shard() == shard => NeighbourPriority::SameShard,
                    true => NeighbourPriority::SameTime,
                    false => NeighbourPriority::Other,
                };
                candidates.push((priority, distance, object, block));
            }
        }
        candidates.sort_by_key(|(priority, distance, ..)| (*priority, *distance));
        let mut found: BTreeMap<ObjectKey, (&ObjectMeta, Vec<TenantBlock>)> = BTreeMap::new();
        for (count, (priority, _, object, block)) in candidates.into_iter().enumerate() {
            let has_room = found.len() < OBJECTS_MAX || found.contains_key(&object.key);
            match priority {
                NeighbourPriority::Required if !has_room => return None,
                NeighbourPriority::Required => {}
                _ if !has_room || count >= BLOCKS_MAX => continue,
                _ => {}
            }
            found.entry(object.key).or_insert((object, Vec::new())).1.push(block.clone());
        }
        let with_blocks = |(object, mut tenants): (&ObjectMeta, Vec<TenantBlock>)| {
            tenants.sort_by(|a, b| a.tenant.cmp(&b.tenant));
            Arc::new(ObjectMeta { tenants, ..object.clone() })
        };
        Some(found.into_values().map(with_blocks).collect())
    }
}

/// For each tenant of the blocks, the time range of its spans, widened by the horizon.
pub(super) fn widened_periods<'a>(
    blocks: impl Iterator<Item = &'a TenantBlock>,
    horizon: Duration,
) -> BTreeMap<&'a TenantId, (UnixNanos, UnixNanos)> {
    let mut periods = BTreeMap::new();
    for block in blocks {
        let low = block.min_time.saturating_sub(horizon);
        let high = block.time_bound().saturating_add(horizon);
        let known = periods.entry(&block.tenant).or_insert((low, high));
        *known = (known.0.min(low), known.1.max(high));
    }
    periods
}
