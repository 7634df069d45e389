//! A map of limited size that evicts the entries that are least worth keeping.
//!
//! To make room, it looks at a few entries, and evicts the one that has been idle for longest in
//! relation to its worth and to how often it was used. So a scan of cheap entries does not evict
//! valuable ones, and valuable ones still go once nobody needs them.

use std::hash::Hash;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use hashbrown::HashMap;

/// Number of entries that are compared for an eviction.
const CANDIDATES: usize = 8;

/// Further uses do not protect an entry any longer.
const USES_MAX: u64 = 16;

/// One in this many new entries starts with all uses. If a repeated scan does not fit, these are
/// still there the next time. Otherwise, each entry would go just before it is needed.
const FAVOURED: usize = 8;

/// Expendable entries go first while they take more than one part in this many of the room.
const EXPENDABLE_SHARE: u64 = 4;

#[derive(Debug, Clone, Copy)]
pub(super) struct CachePriority {
    /// An entry with twice the factor may be idle for twice as long. Not zero.
    pub(super) factor: u64,
    pub(super) is_expendable: bool,
}

pub(super) struct CacheStore<K, V> {
    bytes_max: u64,
    bytes: u64,
    expendable_bytes: u64,
    slots: Vec<CacheSlot<K, V>>,
    places: HashMap<K, usize>,
    /// Time is measured in offered bytes, so that simulations can be repeated.
    now: u64,
    /// The state of a fixed sequence of scattered numbers.
    sequence: u64,
}

struct CacheSlot<K, V> {
    key: K,
    value: V,
    bytes: u64,
    worth: CachePriority,
    used_at: AtomicU64,
    uses: AtomicU64,
}

impl<K: Clone + Eq + Hash, V> CacheStore<K, V> {
    pub(super) fn new(bytes_max: u64) -> CacheStore<K, V> {
        let (slots, places) = (Vec::new(), HashMap::new());
        CacheStore { bytes_max, bytes: 0, expendable_bytes: 0, slots, places, now: 0, sequence: 0 }
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) const fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        let slot = &self.slots[*self.places.get(key)?];
        // If two readers race, one use is lost, which does no harm.
        slot.uses.store(USES_MAX.min(slot.uses.load(Relaxed) + 1), Relaxed);
        slot.used_at.store(self.now, Relaxed);
        Some(&slot.value)
    }

    /// Adds an entry, unless its key is known, it would take more than half of the room, or better
    /// entries are in the way. Returns what was evicted.
    pub(super) fn insert(&mut self, key: K, value: V, bytes: u64, worth: CachePriority) -> Vec<V> {
        let mut evicted = Vec::new();
        if bytes > self.bytes_max / 2 || self.places.contains_key(&key) {
            return evicted;
        }
        while bytes > self.bytes_max - self.bytes {
            let at = self.victim();
            if self.is_protected(at, worth) {
                self.now += bytes;
                return evicted;
            }
            evicted.push(self.evict(at));
        }
        let uses = if self.random_below(FAVOURED) == 0 { USES_MAX } else { 1 };
        let (used_at, uses) = (AtomicU64::new(self.now), AtomicU64::new(uses));
        self.places.insert(key.clone(), self.slots.len());
        self.slots.push(CacheSlot { key, value, bytes, worth, used_at, uses });
        self.bytes += bytes;
        self.expendable_bytes += bytes * u64::from(worth.is_expendable);
        self.now += bytes;
        evicted
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let at = *self.places.get(key)?;
        Some(self.evict(at))
    }

    /// Whether an entry is worth more than a new one, and still in use.
    fn is_protected(&self, at: usize, new: CachePriority) -> bool {
        let CacheSlot { worth, used_at, .. } = &self.slots[at];
        let is_used = self.now - used_at.load(Relaxed) < self.bytes_max / 2;
        is_used && !worth.is_expendable && worth.factor > new.factor
    }

    /// There must be an entry.
    fn victim(&mut self) -> usize {
        let candidates = [self.slots.len(); CANDIDATES].map(|count| self.random_below(count));
        let are_too_many = self.expendable_bytes > self.bytes_max / EXPENDABLE_SHARE;
        let staleness = |at: &usize| {
            let CacheSlot { worth, used_at, uses, .. } = &self.slots[*at];
            let idle = self.now - used_at.load(Relaxed);
            (are_too_many && worth.is_expendable, idle / (worth.factor * uses.load(Relaxed)))
        };
        candidates.into_iter().max_by_key(staleness).unwrap_or(0)
    }

    fn evict(&mut self, at: usize) -> V {
        let slot = self.slots.swap_remove(at);
        self.places.remove(&slot.key);
        if let Some(moved) = self.slots.get(at).and_then(|moved| self.places.get_mut(&moved.key)) {
            *moved = at;
        }
        self.bytes -= slot.bytes;
        self.expendable_bytes -= slot.bytes * u64::from(slot.worth.is_expendable);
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

    /// Room for a thousand entries.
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
    fn valuable_entries_that_fill_the_room_stay_while_they_are_used() {
        let mut store = store();
        scan(&mut store, 0..1_000, 64);
        for round in 1..20 {
            assert_eq!(scan(&mut store, 0..1_000, 64), 1_000);
            scan(&mut store, round * 1_000..round * 1_000 + 100, 1);
        }
    }

    #[test]
    fn valuable_entries_go_when_nobody_needs_them() {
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
