//! Shares responses between viewers.
//!
//! Equal requests take turns. Each uses the latest response if that is complete up to when the request
//! arrived, which keeps P2, or up to at most `max_age` before that.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use clew_api::params::DEFAULT_LOOKBACK;
use clew_coordinator::{
    CacheBudget, CacheKind, MAX_AGE_LIMIT, MemoryCache, PartialResult, ReadFreshness,
};
use clew_model::{TenantId, TimeRange, UnixNanos};
use clew_rollup::MINUTE_NANOS;
use clew_runtime::Clock;
use parking_lot::Mutex;

use super::error::{ApiError, QueryOutcome};
use super::query_string::QueryParams;

/// A response counts with at least this size, which limits their number.
const ENTRY_BYTES_MIN: usize = 32 << 10;

/// What makes requests equal, for routes that widen their time range to whole minutes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ResultKey {
    route: &'static str,
    tenants: Vec<TenantId>,
    minutes: [u64; 2],
    parameters: Vec<(String, String)>,
}

impl ResultKey {
    pub(crate) fn new(
        route: &'static str,
        tenants: &[TenantId],
        given: &QueryParams,
        now: UnixNanos,
    ) -> ResultKey {
        let others = given
            .iter()
            .filter(|(name, _)| !["start", "end", "since", MAX_AGE_PARAMETER].contains(name));
        let mut parameters =
            Vec::from_iter(others.map(|(name, value)| (name.to_owned(), value.to_owned())));
        // The order of a repeated parameter matters.
        parameters.sort_by(|(a, _), (b, _)| a.cmp(b));
        // A route with a time range has refused an invalid one, and the others ignore it.
        let TimeRange { start, end } =
            given.time_range().unwrap_or_default().resolve(now, DEFAULT_LOOKBACK);
        let minutes = [start.0 / MINUTE_NANOS, end.0.div_ceil(MINUTE_NANOS)];
        ResultKey { route, tenants: tenants.to_vec(), minutes, parameters }
    }

    fn bytes(&self) -> usize {
        self.parameters.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
            + size_of_val(self.parameters.as_slice())
    }
}

/// A result that is cheap to clone.
pub(crate) trait CacheableResult: Clone + Send + 'static {
    /// Its size in memory.
    fn bytes(&self) -> usize;
}

impl CacheableResult for Bytes {
    fn bytes(&self) -> usize {
        self.len()
    }
}

#[derive(Debug, Clone)]
pub(crate) struct CachedResult<T> {
    pub(crate) body: PartialResult<T>,
    /// How old its data is, if it was made for another request.
    pub(crate) age: Option<Duration>,
}

/// The latest response to a request, and up to when it is complete. It is locked while a query runs.
type ResultSlot<T> = tokio::sync::Mutex<Option<(PartialResult<T>, Duration)>>;

/// A handle that only running requests hold. The cache frees evicted entries lazily, so a slot's own
/// reference count does not show whether it is in use.
struct SlotInUse<T>(Arc<ResultSlot<T>>);

pub(crate) struct ResultsCache<T> {
    slots: Mutex<BTreeMap<ResultKey, Weak<SlotInUse<T>>>>,
    /// Keeps slots alive after their requests have ended.
    retained: MemoryCache<ResultKey, Arc<ResultSlot<T>>>,
}

impl<T: CacheableResult> ResultsCache<T> {
    pub(crate) fn new(caches: &CacheBudget, kind: CacheKind) -> ResultsCache<T> {
        ResultsCache { slots: Mutex::default(), retained: caches.cache(kind) }
    }

    /// A response that is fresh enough for the request. If there is none, `query` makes it, and it
    /// is kept for later requests if this one accepts some age. Failures are not shared.
    pub(crate) async fn get_or_run(
        &self,
        key: ResultKey,
        clock: &Clock,
        freshness: &ReadFreshness,
        query: impl Future<Output = QueryOutcome<T>>,
    ) -> Result<CachedResult<T>, ApiError> {
        let (arrived_at, max_age) = (freshness.began_at(), freshness.max_age());
        let slot = self.slot(key.clone());
        let mut latest = slot.0.lock().await;
        let now = clock.monotonic();
        if let Some((body, complete_at)) = &*latest
            && *complete_at + max_age.unwrap_or_default() > arrived_at
        {
            freshness.record(*complete_at);
            return Ok(CachedResult {
                body: body.clone(),
                age: Some(now.saturating_sub(*complete_at)),
            });
        }
        let body = query.await?;
        let complete_at = Some(freshness.complete_at()).filter(|at| *at < arrived_at);
        *latest = Some((body.clone(), complete_at.unwrap_or(now)));

        if max_age.is_some() && !body.missing.is_temporary() {
            let bytes = ENTRY_BYTES_MIN.max(key.bytes() + body.value.bytes()) as u64;
            self.retained.insert_expiring(key, Arc::clone(&slot.0), bytes, MAX_AGE_LIMIT);
        } else {
            self.retained.remove(&key);
        }
        Ok(CachedResult { body, age: None })
    }

    /// The same for a step that the running request may share with others. Its time range is resolved.
    pub(crate) async fn share(
        &self,
        clock: &Clock,
        tenants: &[TenantId],
        request: &(impl Debug + Sync),
        query: impl Future<Output = QueryOutcome<T>>,
    ) -> QueryOutcome<T> {
        let parameters = vec![(String::new(), format!("{request:?}"))];
        let key = ResultKey { route: "", tenants: tenants.to_vec(), minutes: [0; 2], parameters };
        let freshness = ReadFreshness::current(clock);
        Ok(self.get_or_run(key, clock, &freshness, query).await?.body)
    }

    fn slot(&self, key: ResultKey) -> Arc<SlotInUse<T>> {
        let retained = self.retained.get(&key);
        let mut slots = self.slots.lock();
        slots.retain(|_, slot| slot.strong_count() > 0);
        let slot = slots.get(&key).and_then(Weak::upgrade);
        let slot = slot.unwrap_or_else(|| Arc::new(SlotInUse(retained.unwrap_or_default())));
        slots.insert(key, Arc::downgrade(&slot));
        slot
    }
}

pub(crate) const MAX_AGE_PARAMETER: &str = "max_age";

#[cfg(test)]
mod tests {
    use clew_runtime::Deps;
    use clew_runtime::clock::ManualTime;

    use super::*;

    fn new_cache() -> (ResultsCache<Bytes>, ManualTime) {
        let time = ManualTime::default();
        let deps = Deps { clock: time.clock(), ..Deps::system(1) };
        (ResultsCache::new(&CacheBudget::new(&deps, 0), CacheKind::Responses), time)
    }

    /// Whether a request gets the response to another. Its own would have so many bytes.
    async fn is_shared(
        cache: &ResultsCache<Bytes>,
        time: &ManualTime,
        route: &'static str,
        max_age: Option<Duration>,
        bytes: usize,
    ) -> bool {
        let key = ResultKey::new(route, &[], &QueryParams::default(), UnixNanos(0));
        let query = async {
            tokio::task::yield_now().await;
            time.advance(Duration::from_secs(1));
            Ok(PartialResult::complete(vec![0; bytes].into()))
        };
        let clock = time.clock();
        cache
            .get_or_run(key, &clock, &ReadFreshness::new(&clock, max_age), query)
            .await
            .unwrap()
            .age
            .is_some()
    }

    #[tokio::test]
    async fn waiting_requests_share_the_next_query_but_not_the_running_one() {
        let (cache, time) = new_cache();
        let requests = (0..4).map(|_| is_shared(&cache, &time, "a", None, 1));
        assert_eq!(futures::future::join_all(requests).await, [false, false, true, true]);
        assert!(cache.retained.find(|_| true).is_none());
    }

    #[tokio::test]
    async fn responses_are_kept_for_a_limited_time_and_size() {
        let (cache, time) = new_cache();
        let request = |route| is_shared(&cache, &time, route, Some(MAX_AGE_LIMIT), 16 << 20);
        for (route, expected) in
            [("a", false), ("b", false), ("a", true), ("c", false), ("a", true), ("b", false)]
        {
            assert_eq!(request(route).await, expected, "{route}");
        }
        time.advance(MAX_AGE_LIMIT);
        assert!(!request("b").await);
    }
}
