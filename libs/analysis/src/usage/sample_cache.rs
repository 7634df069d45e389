//! Keeps large samples for a few minutes. Instrumentation changes with releases, not with each refresh.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use clew_model::TenantId;
use clew_usage::UsageSample;
use parking_lot::Mutex;

use super::UsageRequest;

/// How long a sample is kept, and how far the ends of a range may move in that time.
const AGE_MINUTES_MAX: u32 = 5;

/// A smaller sample is quick to draw again, and then shows a fix at once.
const SPANS_MIN: u64 = 50_000;

/// The samples together take at most this much memory.
const BYTES_MAX: usize = 64 << 20;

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
            && own.minutes.start.abs_diff(wanted.minutes.start) <= shift_max
            && own.minutes.end.abs_diff(wanted.minutes.end) <= shift_max
    }
}

/// The newest first.
#[derive(Default)]
pub struct UsageSampleCache(Mutex<VecDeque<(SampleOrigin, Arc<UsageSample>)>>);

impl UsageSampleCache {
    pub(super) fn get(&self, wanted: &SampleOrigin) -> Option<Arc<UsageSample>> {
        let mut samples = self.0.lock();
        samples.retain(|(origin, _)| !origin.is_expired(wanted.time));
        let found = samples.iter().find(|(origin, _)| origin.stands_for(wanted));
        found.map(|(_, sample)| Arc::clone(sample))
    }

    pub(super) fn insert(&self, origin: SampleOrigin, sample: &Arc<UsageSample>) {
        if sample.spans() >= SPANS_MIN {
            let (mut samples, mut bytes) = (self.0.lock(), 0);
            samples.push_front((origin, Arc::clone(sample)));
            samples.retain(|(_, sample)| {
                bytes += sample.memory_bytes();
                bytes <= BYTES_MAX
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use clew_rollup::ServiceScope;

    use super::*;

    #[test]
    fn a_sample_stands_for_nearly_the_same_range_until_something_is_deleted() {
        let origin = |minutes, service: Option<&str>, last_deletion| {
            let (scope, service) = (ServiceScope::ALL, service.map(str::to_owned));
            let (rules, retention) = Default::default();
            let request = UsageRequest { minutes, scope, service, limit: 1, rules, retention };
            SampleOrigin { tenants: Vec::new(), request, last_deletion, time: Duration::ZERO }
        };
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
