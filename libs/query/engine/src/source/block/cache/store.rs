//! A size-limited map with sampled, priority-weighted eviction.
//!
//! To free space, it samples a few entries and evicts the one with the longest idle time relative
//! to its priority and use count. So a scan of cheap entries does not evict valuable ones, and
//! valuable ones are still evicted once they are idle.

use std::hash::Hash;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use hashbrown::HashMap;

/// Number of entries that are compared for an eviction.
const CANDIDATES: usize = 8;

/// The use count saturates at this value.
const USES_MAX: u64 = 16;

/// One in this many new entries starts with the maximum use count, so that a repeated scan larger
/// than the cache still has hits. Otherwise, each entry would be evicted just before it is needed.
const PROTECTED_ONE_IN: usize = 8;

/// Expendable entries are evicted first while they take more than 1/n of the capacity.
const EXPENDABLE_SHARE: u64 = 4;

#[derive(Debug, Clone, Copy)]
pub(super) struct CachePriority {
    /// An entry with twice the factor may be idle for twice as long. Not zero.
    pub(super) factor: u64,
    pub(super) is_expendable: bool,
}

pub(super) struct CacheStore<K, V> {
    bytes_max: u64,
    /// Includes `reserved_bytes`.
    bytes: u64,
    reserved_bytes: u64,
    expendable_bytes: u64,
    slots: Vec<CacheSlot<K, V>>,
    positions: HashMap<K, usize>,
    /// A logical clock that counts offered bytes, so that simulations are deterministic.
    now: u64,
    /// The state of a deterministic RNG.
    sequence: u64,
}

struct CacheSlot<K, V> {
    key: K,
    value: V,
    bytes: u64,
    priority: CachePriority,
    used_at: AtomicU64,
    uses: AtomicU64,
}

impl<K: Clone + Eq + Hash, V> CacheStore<K, V> {
    pub(super) fn new(bytes_max: u64) -> CacheStore<K, V> {
        let (slots, positions) = (Vec::new(), HashMap::new());
        CacheStore {
            bytes_max,
            bytes: 0,
            reserved_bytes: 0,
            expendable_bytes: 0,
            slots,
            positions,
            now: 0,
            sequence: 0,
        }
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) const fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        let slot = &self.slots[*self.positions.get(key)?];
        // If two readers race, one use is lost, which does no harm.
        slot.uses.store(USES_MAX.min(slot.uses.load(Relaxed) + 1), Relaxed);
        slot.used_at.store(self.now, Relaxed);
        Some(&slot.value)
    }

    /// Adds an entry, unless its key exists, it would take more than half of the capacity, or it
    /// would evict a protected entry. Returns the evicted values.
    pub(super) fn insert(
        &mut self,
        key: K,
        value: V,
        bytes: u64,
        priority: CachePriority,
    ) -> Vec<V> {
        let mut evicted = Vec::new();
        if bytes > self.bytes_max / 2 || self.positions.contains_key(&key) {
            return evicted;
        }
        while bytes > self.bytes_max - self.bytes {
            let at = self.pick_victim();
            if self.is_protected(at, priority) {
                self.now += bytes;
                return evicted;
            }
            evicted.push(self.evict(at));
        }
        let uses = if self.random_below(PROTECTED_ONE_IN) == 0 { USES_MAX } else { 1 };
        let (used_at, uses) = (AtomicU64::new(self.now), AtomicU64::new(uses));
        self.positions.insert(key.clone(), self.slots.len());
        self.slots.push(CacheSlot { key, value, bytes, priority, used_at, uses });
        self.bytes += bytes;
        self.expendable_bytes += bytes * u64::from(priority.is_expendable);
        self.now += bytes;
        evicted
    }

    /// Sets how much of the capacity is used outside of the entries, at most half. Returns the
    /// evicted values.
    pub(super) fn reserve(&mut self, bytes: u64) -> Vec<V> {
        self.bytes -= self.reserved_bytes;
        self.reserved_bytes = bytes.min(self.bytes_max / 2);
        self.bytes += self.reserved_bytes;
        let mut evicted = Vec::new();
        while self.bytes > self.bytes_max {
            let at = self.pick_victim();
            evicted.push(self.evict(at));
        }
        evicted
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let at = *self.positions.get(key)?;
        Some(self.evict(at))
    }

    /// Whether an entry is worth more than a new one, and still in use.
    fn is_protected(&self, at: usize, new: CachePriority) -> bool {
        let CacheSlot { priority, used_at, .. } = &self.slots[at];
        let is_used = self.now - used_at.load(Relaxed) < self.bytes_max / 2;
        is_used && !priority.is_expendable && priority.factor > new.factor
    }

    /// Picks the slot to evict. The store must not be empty.
    fn pick_victim(&mut self) -> usize {
        let candidates = [self.slots.len(); CANDIDATES].map(|count| self.random_below(count));
        let are_too_many = self.expendable_bytes > self.bytes_max / EXPENDABLE_SHARE;
        let staleness = |at: &usize| {
            let CacheSlot { priority, used_at, uses, .. } = &self.slots[*at];
            let idle = self.now - used_at.load(Relaxed);
            (are_too_many && priority.is_expendable, idle / (priority.factor * uses.load(Relaxed)))
        };
        candidates.into_iter().max_by_key(staleness).unwrap_or(0)
    }

    fn evict(&mut self, at: usize) -> V {
        let slot = self.slots.swap_remove(at);
        self.positions.remove(&slot.key);
        if let Some(moved) = self.slots.get(at).and_then(|moved| self.positions.get_mut(&moved.key))
        {
            *moved = at;
        }
        self.bytes -= slot.bytes;
        self.expendable_bytes -= slot.bytes * u64::from(slot.priority.is_expendable);
        slot.value
    }

    /// A number below `count`, from Knuth's linear congruential generator.
    fn random_below(&mut self, count: usize) -> usize {
        self.sequence = self.sequence.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        usize::try_from((u128::from(self.sequence) * count as u128) >> 64).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    const BYTES: u64 = 10_000;

    /// A store with capacity for a thousand entries.
    fn store() -> CacheStore<u32, u32> {
        CacheStore::new(1_000 * BYTES)
    }

    /// Asks for each key, adds those that are missing, and returns the number of hits.
    fn scan(store: &mut CacheStore<u32, u32>, keys: Range<u32>, factor: u64) -> usize {
        let is_hit = |key: &u32| {
            let found = store.get(key).inspect(|value| assert_eq!(*value, key)).is_some();
            store.insert(*key, *key, BYTES, CachePriority { factor, is_expendable: false });
            assert!(store.bytes() <= store.bytes_max);
            found
        };
        keys.filter(is_hit).count()
    }

    #[test]
    fn a_scan_of_cheap_entries_leaves_valuable_ones() {
        let mut store = store();
        scan(&mut store, 0..100, 64);
        scan(&mut store, 1_000..6_000, 1);
        assert_eq!(scan(&mut store, 0..100, 64), 100);
    }

    #[test]
    fn valuable_entries_in_use_stay_in_a_full_cache() {
        let mut store = store();
        scan(&mut store, 0..1_000, 64);
        for round in 1..20 {
            assert_eq!(scan(&mut store, 0..1_000, 64), 1_000);
            scan(&mut store, round * 1_000..round * 1_000 + 100, 1);
        }
    }

    #[test]
    fn idle_valuable_entries_are_evicted() {
        let mut store = store();
        scan(&mut store, 0..1_000, 64);
        let hits: Vec<_> = (0..30).map(|_| scan(&mut store, 1_000..1_500, 1)).collect();
        assert!(hits[29] > 450, "{hits:?}");
    }

    #[test]
    fn a_repeated_scan_that_does_not_fit_still_has_hits() {
        let mut store = store();
        let hits: Vec<_> = (0..10).map(|_| scan(&mut store, 0..2_000, 1)).collect();
        assert!(hits[9] > 500, "{hits:?}");
    }

    #[test]
    fn a_huge_entry_evicts_nothing() {
        let mut store = store();
        scan(&mut store, 0..1_000, 1);
        assert!(
            store
                .insert(1_000, 0, 600 * BYTES, CachePriority { factor: 64, is_expendable: false })
                .is_empty()
        );
        assert_eq!(store.get(&1_000), None);
    }
}
