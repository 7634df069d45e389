//! The one type of a querier's caches in memory. Their sizes are in [`budget`].

mod budget;

use std::hash::{BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;
use std::time::Duration;

use clew_runtime::Clock;
use moka::policy::EvictionPolicy;
use moka::sync::Cache;
use parking_lot::Mutex;
use prometheus::{IntCounter, IntGauge};

pub use self::budget::{CacheBudget, CacheKind};

/// Insertions look for expired entries at most this often.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

struct CacheEntry<V> {
    value: V,
    bytes: u32,
    time_to_idle: Duration,
    used_at: Mutex<Duration>,
}

struct CacheMetrics {
    sizes: Vec<IntGauge>,
    hits: IntCounter,
    misses: IntCounter,
}

/// Limited by size. Values that soon become obsolete, such as sums that the next flush replaces, are also
/// limited by how long they may go unused. Expired entries are only removed by an insertion or by
/// [`MemoryCache::remove_expired`], so an idle cache stays warm.
///
/// The simulation must be deterministic, so this uses the injected clock and a fixed hasher instead
/// of `moka`'s own expiry and random hasher.
pub struct MemoryCache<K, V> {
    entries: Cache<K, Arc<CacheEntry<V>>, BuildHasherDefault<DefaultHasher>>,
    clock: Clock,
    swept_at: Mutex<Duration>,
    metrics: CacheMetrics,
}

impl<K, V> MemoryCache<K, V>
where
    K: Eq + Hash + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
{
    fn new(bytes_max: u64, policy: EvictionPolicy, clock: Clock, metrics: CacheMetrics) -> Self {
        let entries = Cache::builder()
            .max_capacity(bytes_max)
            .weigher(|_, entry: &Arc<CacheEntry<V>>| entry.bytes)
            .eviction_policy(policy)
            .build_with_hasher(BuildHasherDefault::default());
        MemoryCache { entries, swept_at: Mutex::new(clock.monotonic()), clock, metrics }
    }

    pub fn get(&self, key: &K) -> Option<V> {
        self.record_use(self.entries.get(key).as_deref())
    }

    /// Whether it has the key. This does not count as a use.
    pub fn contains(&self, key: &K) -> bool {
        self.entries.contains_key(key)
    }

    /// The entry with the highest key among those that fit. It looks at all of them.
    pub fn find(&self, fits: impl Fn(&V) -> bool) -> Option<(K, V)>
    where
        K: Ord + Clone,
    {
        let fitting = self.entries.iter().filter(|(_, entry)| fits(&entry.value));
        let key = fitting.map(|(key, _)| key).max();
        let value =
            self.record_use(key.as_ref().and_then(|key| self.entries.get(&**key)).as_deref());
        Some((K::clone(&*key?), value?))
    }

    pub fn remove(&self, key: &K) -> Option<V> {
        let entry = self.entries.remove(key);
        self.evict();
        Some(entry?.value.clone())
    }

    pub fn insert(&self, key: K, value: V, bytes: u64) {
        self.insert_expiring(key, value, bytes, Duration::MAX);
    }

    pub fn insert_expiring(&self, key: K, value: V, bytes: u64, time_to_idle: Duration) {
        let (now, bytes) = (self.clock.monotonic(), u32::try_from(bytes).unwrap_or(u32::MAX));
        self.invalidate_expired(now);
        let entry = CacheEntry { value, bytes, time_to_idle, used_at: Mutex::new(now) };
        self.entries.insert(key, Arc::new(entry));
        self.evict();
    }

    /// Removes expired entries without waiting for the next insertion.
    pub fn remove_expired(&self) {
        self.invalidate_expired(self.clock.monotonic());
        self.evict();
    }

    fn record_use(&self, entry: Option<&CacheEntry<V>>) -> Option<V> {
        let Some(entry) = entry else {
            self.metrics.misses.inc();
            return None;
        };
        self.metrics.hits.inc();
        if entry.time_to_idle != Duration::MAX {
            *entry.used_at.lock() = self.clock.monotonic();
        }
        Some(entry.value.clone())
    }

    /// Otherwise, the system clock would decide when entries are evicted.
    fn evict(&self) {
        self.entries.run_pending_tasks();
        let bytes = i64::try_from(self.entries.weighted_size()).unwrap_or(i64::MAX);
        self.metrics.sizes.iter().for_each(|size| size.set(bytes));
    }

    fn invalidate_expired(&self, now: Duration) {
        let Some(mut swept_at) = self.swept_at.try_lock() else { return };
        if now < *swept_at + SWEEP_INTERVAL {
            return;
        }
        *swept_at = now;
        for (key, entry) in &self.entries {
            if now.saturating_sub(*entry.used_at.lock()) > entry.time_to_idle {
                self.entries.invalidate(&*key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use clew_runtime::clock::ManualTime;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn cache() -> (MemoryCache<u32, ()>, ManualTime) {
        let (time, size) = (ManualTime::default(), IntGauge::new("size", "Bytes.").unwrap());
        let [hits, misses] = [(); 2].map(|()| IntCounter::new("requests", "Requests.").unwrap());
        let metrics = CacheMetrics { sizes: vec![size], hits, misses };
        (MemoryCache::new(1_000, EvictionPolicy::lru(), time.clock(), metrics), time)
    }

    #[test]
    fn obsolete_entries_do_not_accumulate() {
        let (cache, time) = cache();
        let (used, permanent) = (100, 101);
        cache.insert_expiring(used, (), 1, 2 * MINUTE);
        cache.insert(permanent, (), 1);
        for minute in 0..90 {
            time.advance(MINUTE);
            cache.insert_expiring(minute, (), 10, 2 * MINUTE);
            assert_eq!(cache.get(&used), Some(()));
        }
        let kept = Vec::from_iter((0..=permanent).filter(|key| cache.get(key).is_some()));
        assert_eq!((kept, cache.metrics.sizes[0].get()), (vec![87, 88, 89, used, permanent], 32));
    }

    #[test]
    fn entries_stay_while_nothing_is_inserted() {
        let (cache, time) = cache();
        cache.insert_expiring(1, (), 1, MINUTE);
        time.advance(60 * MINUTE);
        assert_eq!(cache.get(&1), Some(()));
    }

    #[test]
    fn expired_entries_are_removed_on_request() {
        let (cache, time) = cache();
        cache.insert_expiring(1, (), 1, MINUTE);
        cache.insert_expiring(2, (), 10, 3 * MINUTE);
        time.advance(2 * MINUTE);
        cache.remove_expired();
        assert_eq!((cache.get(&1), cache.metrics.sizes[0].get()), (None, 10));
    }

    #[test]
    fn the_last_fitting_entry_is_found_until_it_is_removed() {
        let (cache, _) = cache();
        [1, 3, 2].into_iter().for_each(|key| cache.insert(key, (), 1));
        assert_eq!((cache.find(|()| true), cache.find(|()| false)), (Some((3, ())), None));
        assert_eq!((cache.remove(&3), cache.remove(&3)), (Some(()), None));
        assert_eq!(cache.find(|()| true), Some((2, ())));
        let CacheMetrics { sizes, hits, misses } = &cache.metrics;
        assert_eq!((sizes[0].get(), hits.get(), misses.get()), (2, 2, 1));
    }

    #[test]
    fn the_size_is_limited() {
        let (cache, _) = cache();
        (0..10).for_each(|key| cache.insert(key, (), 300));
        assert_eq!(cache.metrics.sizes[0].get(), 900);
    }
}
