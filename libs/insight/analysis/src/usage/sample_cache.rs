//! Keeps large samples for a few minutes. Instrumentation changes with releases, not with each refresh.
//! If a request runs out of time, the next one continues its sample.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clew_coordinator::{CacheBudget, CacheKind, MemoryCache};
use clew_model::TenantId;
use clew_usage::{SamplePlan, UsageSample};
use parking_lot::Mutex;

use super::UsageRequest;

/// How long a sample is kept, and how far the ends of a range may move in that time.
const AGE_MINUTES_MAX: u32 = 5;

/// A smaller sample is quick to draw again, and then shows a fix at once.
const SPANS_MIN: u64 = 50_000;

/// What a sample was drawn for.
#[derive(Clone)]
pub(super) struct SampleOrigin {
    pub(super) tenants: Vec<TenantId>,
    pub(super) request: UsageRequest,
    /// Tells the deletions apart, so that no finding shows what was deleted.
    pub(super) last_deletion: u64,
    /// On the monotonic clock.
    pub(super) time: Duration,
}

impl SampleOrigin {
    fn is_expired(&self, now: Duration) -> bool {
        now >= self.time + Duration::from_secs(60) * AGE_MINUTES_MAX
    }

    fn stands_for(&self, other: &SampleOrigin) -> bool {
        let (own, wanted) = (&self.request, &other.request);
        // At most a tenth of the range may be new.
        let shift_max = AGE_MINUTES_MAX.min((own.minutes.end - own.minutes.start) / 10);
        (&self.tenants, &own.scope, &own.service, self.last_deletion)
            == (&other.tenants, &wanted.scope, &wanted.service, other.last_deletion)
            && own.is_quick == wanted.is_quick
            && own.minutes.start.abs_diff(wanted.minutes.start) <= shift_max
            && own.minutes.end.abs_diff(wanted.minutes.end) <= shift_max
    }
}

pub(super) struct CachedSample {
    pub(super) origin: SampleOrigin,
    pub(super) sample: Arc<UsageSample>,
    /// What is left to read, unless the sample is complete.
    pub(super) rest: Option<SamplePlan>,
}

pub struct UsageSampleCache {
    /// By the number of their insertion. A sample is `None` once a request has taken it to continue it.
    samples: MemoryCache<u64, Arc<Mutex<Option<CachedSample>>>>,
    insertions: AtomicU64,
}

impl UsageSampleCache {
    pub fn new(caches: &CacheBudget) -> UsageSampleCache {
        UsageSampleCache {
            samples: caches.cache(CacheKind::UsageSamples),
            insertions: AtomicU64::new(0),
        }
    }

    /// An unfinished sample is removed, so that only one request continues it.
    pub(super) fn get(&self, wanted: &SampleOrigin) -> Option<CachedSample> {
        let fits = |CachedSample { origin, .. }: &CachedSample| {
            !origin.is_expired(wanted.time) && origin.stands_for(wanted)
        };
        let (number, slot) = self.samples.find(|slot| slot.lock().as_ref().is_some_and(fits))?;
        if let Some(CachedSample { origin, sample, rest: None }) = &*slot.lock() {
            return Some(CachedSample {
                origin: origin.clone(),
                sample: Arc::clone(sample),
                rest: None,
            });
        }
        self.samples.remove(&number);
        slot.lock().take()
    }

    pub(super) fn insert(&self, cached: CachedSample) {
        let is_of_many = cached.sample.spans() >= SPANS_MIN || cached.origin.request.is_quick;
        if is_of_many || cached.rest.is_some() {
            let (number, bytes) =
                (self.insertions.fetch_add(1, Ordering::Relaxed), cached.sample.memory_bytes());
            let time_to_idle = Duration::from_secs(60) * AGE_MINUTES_MAX;
            self.samples.insert_expiring(
                number,
                Arc::new(Mutex::new(Some(cached))),
                bytes as u64,
                time_to_idle,
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use clew_model::UnixNanos;
    use clew_rollup::{RollupOptions, ServiceScope};
    use clew_runtime::Deps;
    use clew_usage::UsageTotals;

    use super::*;

    fn origin(minutes: Range<u32>, service: Option<&str>, last_deletion: u64) -> SampleOrigin {
        let (scope, service) = (ServiceScope::ALL, service.map(str::to_owned));
        let (rules, retention) = Default::default();
        let request =
            UsageRequest { minutes, scope, service, limit: 1, rules, is_quick: false, retention };
        SampleOrigin { tenants: Vec::new(), request, last_deletion, time: Duration::ZERO }
    }

    #[test]
    fn an_interrupted_sample_is_continued_once_where_it_ended() {
        let origin = origin(0..60, None, 0);
        let totals = UsageTotals::new(0..60, 1);
        let mut plan = SamplePlan::new(&ServiceScope::ALL, None);
        plan.repeat(totals.uniform_sample(7));
        let sample = Arc::new(UsageSample::new(&totals, RollupOptions::DEFAULT, UnixNanos(0)));
        let cache = UsageSampleCache::new(&CacheBudget::new(&Deps::system(1), 0));
        cache.insert(CachedSample { origin: origin.clone(), sample, rest: Some(plan) });
        let CachedSample { sample, rest, .. } = cache.get(&origin).unwrap();
        assert!(cache.get(&origin).is_none());
        let mut plan = rest.unwrap();
        let mut next = || plan.next_request(&totals, &sample).map(|request| request.traces_max);
        assert_eq!([next(), next()], [Some(7), None]);
    }

    #[test]
    fn a_sample_stands_for_nearly_the_same_range_until_something_is_deleted() {
        let hour = origin(100..160, None, 0);
        assert!(hour.stands_for(&origin(104..164, None, 0)));
        for other in
            [origin(106..166, None, 0), origin(100..160, Some("a"), 0), origin(100..160, None, 7)]
        {
            assert!(!hour.stands_for(&other));
        }
        assert!(!origin(100..105, None, 0).stands_for(&origin(101..106, None, 0)));
        assert_eq!([299, 300].map(|now| hour.is_expired(Duration::from_secs(now))), [false, true]);
    }
}
