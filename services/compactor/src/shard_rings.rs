//! Caches the hash rings of the shard map.

use std::collections::VecDeque;
use std::sync::Arc;

use clew_catalog::Generation;
use clew_model::TenantId;
use clew_ring::{MapGeneration, Ring, TenantRing};
use parking_lot::Mutex;

/// The rings of the latest maps. Computing one takes a while, and there are many jobs.
#[derive(Default)]
pub(crate) struct ShardRings(Mutex<VecDeque<Ring>>);

/// The capacity of the cache.
const RINGS_MAX: usize = 8;

impl ShardRings {
    /// The rings of a tenant, one for each generation.
    pub(crate) fn for_tenant(
        &self,
        generations: &[Generation],
        tenant: &TenantId,
    ) -> Vec<TenantRing> {
        generations.iter().map(|of| self.for_generation(&of.map).tenant(tenant, 0)).collect()
    }

    pub(crate) fn for_generation(&self, map: &Arc<MapGeneration>) -> Ring {
        let mut rings = self.0.lock();
        if let Some(ring) = rings.iter().find(|ring| ring.map() == &**map) {
            return ring.clone();
        }
        let ring = Ring::new(Arc::clone(map));
        rings.push_front(ring.clone());
        rings.truncate(RINGS_MAX);
        ring
    }
}
