//! A cache for values that soon become obsolete, such as sums that the next flush replaces. A limit
//! on the size alone would keep those until they fill it.

use std::hash::{BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;
use std::time::Duration;

use clew_runtime::Clock;
use moka::policy::EvictionPolicy;
use moka::sync::Cache;
use parking_lot::Mutex;
use prometheus::IntGauge;

/// Insertions look for expired entries at most this often.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

struct CacheEntry<V> {
    value: V,
    bytes: u32,
    time_to_idle: Duration,
    used_at: Mutex<Duration>,
}

/// Limited by size, and by how long an entry may go unused. Entries only expire while others are
/// inserted, so a cache of data that does not change stays warm.
///
/// The simulation must be deterministic, so this uses the injected clock and a fixed hasher instead
/// of `moka`'s own expiry and random hasher.
pub(crate) struct ExpiringCache<K, V> {
    entries: Cache<K, Arc<CacheEntry<V>>, BuildHasherDefault<DefaultHasher>>,
    clock: Clock,
    swept_at: Mutex<Duration>,
    size: IntGauge,
}

impl<K, V> ExpiringCache<K, V>
where
    K: Eq + Hash + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
{
    pub(crate) fn new(
        bytes_max: u64,
        policy: EvictionPolicy,
        clock: Clock,
        size: IntGauge,
    ) -> Self {
        let entries = Cache::builder()
            .max_capacity(bytes_max)
            .weigher(|_, entry: &Arc<CacheEntry<V>>| entry.bytes)
            .eviction_policy(policy)
            .build_with_hasher(BuildHasherDefault::default());
        ExpiringCache { entries, swept_at: Mutex::new(clock.monotonic()), clock, size }
    }

    pub(crate) fn get(&self, key: &K) -> Option<V> {
        let entry = self.entries.get(key)?;
        *entry.used_at.lock() = self.clock.monotonic();
        Some(entry.value.clone())
    }

    pub(crate) fn insert(&self, key: K, value: V, bytes: u64, time_to_idle: Duration) {
        let (now, bytes) = (self.clock.monotonic(), u32::try_from(bytes).unwrap_or(u32::MAX));
        self.remove_expired(now);
        let entry = CacheEntry { value, bytes, time_to_idle, used_at: Mutex::new(now) };
        self.entries.insert(key, Arc::new(entry));
        // Otherwise, the system clock would decide when entries are evicted.
        self.entries.run_pending_tasks();
        self.size.set(i64::try_from(self.entries.weighted_size()).unwrap_or(i64::MAX));
    }

    fn remove_expired(&self, now: Duration) {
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

    fn cache() -> (ExpiringCache<u32, ()>, ManualTime) {
        let (time, size) = (ManualTime::default(), IntGauge::new("size", "Bytes.").unwrap());
        (ExpiringCache::new(1_000, EvictionPolicy::lru(), time.clock(), size), time)
    }

    #[test]
    fn obsolete_entries_do_not_accumulate() {
        let (cache, time) = cache();
        let (used, permanent) = (100, 101);
        cache.insert(used, (), 1, 2 * MINUTE);
        cache.insert(permanent, (), 1, Duration::MAX);
        for minute in 0..90 {
            time.advance(MINUTE);
            cache.insert(minute, (), 10, 2 * MINUTE);
            assert_eq!(cache.get(&used), Some(()));
        }
        let kept = Vec::from_iter((0..=permanent).filter(|key| cache.get(key).is_some()));
        assert_eq!((kept, cache.size.get()), (vec![87, 88, 89, used, permanent], 32));
    }

    #[test]
    fn entries_stay_while_nothing_is_inserted() {
        let (cache, time) = cache();
        cache.insert(1, (), 1, MINUTE);
        time.advance(60 * MINUTE);
        assert_eq!(cache.get(&1), Some(()));
    }

    #[test]
    fn the_size_is_limited() {
        let (cache, _) = cache();
        (0..10).for_each(|key| cache.insert(key, (), 300, Duration::MAX));
        assert_eq!(cache.size.get(), 900);
    }
}
