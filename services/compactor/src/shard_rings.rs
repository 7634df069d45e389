//! Caches the hash rings of the shard map.

use std::collections::VecDeque;
use std::sync::Arc;

use clew_ring::{MapGeneration, Ring};
use parking_lot::Mutex;

/// The rings of the latest maps. Computing one takes a while, and there are many jobs.
#[derive(Default)]
pub(crate) struct ShardRings(Mutex<VecDeque<Ring>>);

/// The capacity of the cache.
const RINGS_MAX: usize = 8;

impl ShardRings {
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
