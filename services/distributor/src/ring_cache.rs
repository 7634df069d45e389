//! Caches the hash ring of each tenant for the newest generation of the shard map.

use std::collections::HashMap;
use std::sync::Arc;

use clew_model::TenantId;
use clew_ring::{MapGeneration, Ring, TenantRing};
use parking_lot::Mutex;

/// The number of cached tenants at which the cache is cleared.
const TENANTS_MAX: usize = 1_000;

/// The hash rings of the newest generation.
#[derive(Default)]
pub(crate) struct RingCache {
    current: Mutex<Option<CurrentRing>>,
}

struct CurrentRing {
    generation: u64,
    ring: Ring,
    tenants: HashMap<TenantId, Arc<TenantRing>>,
}

impl RingCache {
    /// Whether the ring of this generation is cached. Building it takes up to a quarter of a
    /// millisecond per shard.
    pub(crate) fn is_ready(&self, generation: u64) -> bool {
        self.current.lock().as_ref().is_some_and(|current| current.generation == generation)
    }

    /// The ring of a tenant, over all shards.
    pub(crate) fn tenant(&self, map: &MapGeneration, tenant: &TenantId) -> Arc<TenantRing> {
        let generation = map.generation();
        let mut current = self.current.lock();
        // A request may still have the map from before a change. It bypasses the cache, so that it
        // does not evict the newer ring.
        if current.as_ref().is_some_and(|current| current.generation > generation) {
            return Arc::new(Ring::new(Arc::new(map.clone())).tenant(tenant, 0));
        }
        let current = match current.as_mut() {
            Some(current) if current.generation == generation => current,
            _ => current.insert(CurrentRing {
                generation,
                ring: Ring::new(Arc::new(map.clone())),
                tenants: HashMap::new(),
            }),
        };
        if let Some(known) = current.tenants.get(tenant) {
            return known.clone();
        }
        if current.tenants.len() >= TENANTS_MAX {
            current.tenants.clear();
        }
        let ring = Arc::new(current.ring.tenant(tenant, 0));
        current.tenants.insert(tenant.clone(), ring.clone());
        ring
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_generation_replaces_the_table_and_an_older_one_does_not() {
        let rings = RingCache::default();
        let tenant = TenantId::single();
        // The number of shards tells the generations apart.
        let generation = |n: u8| MapGeneration::uniform(n.into(), n.into()).unwrap();
        assert!(!rings.is_ready(1));
        assert_eq!(rings.tenant(&generation(1), &tenant).shards().len(), 1);
        let newer = rings.tenant(&generation(2), &tenant);
        assert_eq!(rings.tenant(&generation(1), &tenant).shards().len(), 1);
        assert!(rings.is_ready(2) && !rings.is_ready(1));
        assert!(Arc::ptr_eq(&newer, &rings.tenant(&generation(2), &tenant)));
    }

    #[test]
    fn tables_of_many_tenants_are_bounded() {
        let rings = RingCache::default();
        let map = MapGeneration::uniform(1, 1).unwrap();
        for n in 0..TENANTS_MAX + 10 {
            rings.tenant(&map, &TenantId::parse(&format!("t{n}")).unwrap());
        }
        assert_eq!(rings.current.lock().as_ref().unwrap().tenants.len(), 10);
    }
}
