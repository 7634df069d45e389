//! The rate limits of tenants: decompressed OTLP bytes and spans, each counted in a token bucket.
//!
//! A request is accepted if the bucket has enough tokens for it, or is full, because a request that
//! is larger than the burst must not be told to retry for ever. It may leave the bucket in debt, so
//! the long-term rate holds.
//!
//! Tokens are billionths of a byte or span, so that a rate per second gives a whole number per
//! nanosecond. Rounding then never refuses a client that comes back at the time it was told.

use std::collections::HashMap;
use std::time::Duration;

use clew_model::TenantId;
use clew_model::otlp::Signal;
use parking_lot::Mutex;

use crate::config::DistributorConfig;
use crate::error::PushError;
use crate::rate_unit::RateUnit;

/// Above this number of buckets, full ones are evicted, since they equal new ones.
const BUCKETS_KEPT: usize = 10_000;

/// Tokens for one byte or span.
const ONE: i128 = 1_000_000_000;

/// A tenant's overrides of the rate limits. A rate of zero is no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TenantRates {
    /// Decompressed OTLP bytes per second.
    pub rate_bytes: Option<u64>,
    /// Decompressed OTLP bytes at once, above the rate.
    pub burst_bytes: Option<u64>,
    /// Spans per second.
    pub rate_spans: Option<u64>,
    /// Spans at once, above the rate.
    pub burst_spans: Option<u64>,
}

impl TenantRates {
    /// The tenant's limit on bytes. Its overrides only apply to spans.
    pub(crate) fn bytes(&self, signal: Signal, config: &DistributorConfig) -> RateAllowance {
        match signal {
            Signal::Traces => RateAllowance {
                rate: self.rate_bytes.unwrap_or(config.tenant_rate_bytes.0),
                burst: self.burst_bytes.unwrap_or(config.tenant_burst_bytes.0),
            },
            Signal::Logs => RateAllowance {
                rate: config.logs.tenant_rate_bytes.0,
                burst: config.logs.tenant_burst_bytes.0,
            },
        }
    }

    /// The tenant's limit on spans.
    pub(crate) fn spans(&self, config: &DistributorConfig) -> RateAllowance {
        RateAllowance {
            rate: self.rate_spans.unwrap_or(config.tenant_rate_spans),
            burst: self.burst_spans.unwrap_or(config.tenant_burst_spans),
        }
    }
}

/// A tenant's current rate limit. It can change between two requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RateAllowance {
    /// Per second; 0 for no limit.
    pub(crate) rate: u64,
    /// The capacity of the bucket.
    pub(crate) burst: u64,
}

/// The buckets of all tenants, for bytes or for spans.
pub(crate) struct RateLimiter {
    unit: RateUnit,
    buckets: Mutex<TokenBuckets>,
}

struct TokenBuckets {
    by_tenant: HashMap<TenantId, TokenBucket>,
    /// The number of buckets at which full ones are evicted next.
    sweep_at: usize,
}

#[derive(Clone, Copy)]
struct TokenBucket {
    tokens: i128,
    at: Duration,
    /// The limit at the last refill.
    allowance: RateAllowance,
}

impl RateLimiter {
    pub(crate) fn new(unit: RateUnit) -> RateLimiter {
        let buckets = TokenBuckets { by_tenant: HashMap::new(), sweep_at: BUCKETS_KEPT };
        RateLimiter { unit, buckets: Mutex::new(buckets) }
    }

    /// Takes `requested` bytes or spans out of the tenant's bucket at the monotonic time `now`.
    ///
    /// # Errors
    /// [`PushError::RateLimited`] with the time until this request fits, if no other request takes
    /// tokens.
    pub(crate) fn take(
        &self,
        tenant: &TenantId,
        allowance: RateAllowance,
        requested: u64,
        now: Duration,
    ) -> Result<(), PushError> {
        let RateAllowance { rate, burst } = allowance;
        if rate == 0 || requested == 0 {
            return Ok(());
        }
        let mut buckets = self.buckets.lock();
        if buckets.by_tenant.len() >= buckets.sweep_at && !buckets.by_tenant.contains_key(tenant) {
            buckets.by_tenant.retain(|_, bucket| {
                bucket.refill(bucket.allowance, now);
                bucket.tokens < bucket.allowance.full()
            });
            buckets.sweep_at = (2 * buckets.by_tenant.len()).max(BUCKETS_KEPT);
        }
        let full = TokenBucket { tokens: allowance.full(), at: now, allowance };
        let bucket = buckets.by_tenant.entry(tenant.clone()).or_insert(full);
        bucket.refill(allowance, now);
        let missing = tokens(requested).min(allowance.full()) - bucket.tokens;
        if missing > 0 {
            let nanos = missing.unsigned_abs().div_ceil(u128::from(rate));
            let (unit, retry_after) = (self.unit, duration_from_nanos(nanos));
            return Err(PushError::RateLimited { unit, rate, burst, requested, retry_after });
        }
        bucket.tokens -= tokens(requested);
        Ok(())
    }

    /// Returns the tokens of a request that was then refused for another reason.
    pub(crate) fn refund(&self, tenant: &TenantId, taken: u64) {
        if let Some(bucket) = self.buckets.lock().by_tenant.get_mut(tenant) {
            bucket.tokens = (bucket.tokens + tokens(taken)).min(bucket.allowance.full());
        }
    }
}

impl RateAllowance {
    /// The tokens of a full bucket.
    fn full(&self) -> i128 {
        tokens(self.burst)
    }
}

impl TokenBucket {
    fn refill(&mut self, allowance: RateAllowance, now: Duration) {
        let passed = i128::try_from(now.saturating_sub(self.at).as_nanos()).unwrap_or(i128::MAX);
        let gained = passed.saturating_mul(i128::from(allowance.rate));
        self.tokens = self.tokens.saturating_add(gained).min(allowance.full());
        self.at = now.max(self.at);
        self.allowance = allowance;
    }
}

fn tokens(count: u64) -> i128 {
    i128::from(count) * ONE
}

fn duration_from_nanos(nanos: u128) -> Duration {
    let seconds = u64::try_from(nanos / 1_000_000_000).unwrap_or(u64::MAX);
    Duration::new(seconds, (nanos % 1_000_000_000) as u32)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn tenant(name: &str) -> TenantId {
        TenantId::parse(name).unwrap()
    }

    const START: Duration = Duration::from_secs(100);

    const SOME: RateAllowance = RateAllowance { rate: 10, burst: 100 };

    #[test]
    fn tenants_do_not_share_a_bucket() {
        let limit = RateLimiter::new(RateUnit::Bytes);
        limit.take(&tenant("a"), SOME, 100, START).unwrap();
        limit.take(&tenant("b"), SOME, 100, START).unwrap();
        let refused = limit.take(&tenant("a"), SOME, 50, START).unwrap_err();
        assert_eq!(refused.retry_after(), Some(Duration::from_secs(5)));
        limit.take(&tenant("a"), SOME, 50, START + Duration::from_secs(5)).unwrap();
    }

    #[test]
    fn a_request_above_the_burst_passes_when_the_bucket_is_full_and_is_paid_off() {
        let limit = RateLimiter::new(RateUnit::Bytes);
        limit.take(&tenant("a"), SOME, 300, START).unwrap();
        let refused = limit.take(&tenant("a"), SOME, 1, START).unwrap_err();
        assert!(refused.retry_after().unwrap() > Duration::from_secs(20));
        assert!(limit.take(&tenant("a"), SOME, 1, START + Duration::from_secs(20)).is_err());
        limit.take(&tenant("a"), SOME, 1, START + Duration::from_secs(21)).unwrap();
    }

    #[test]
    fn a_changed_limit_applies_to_the_next_request() {
        let limit = RateLimiter::new(RateUnit::Spans);
        let a = tenant("a");
        limit.take(&a, SOME, 100, START).unwrap();
        let refused = limit.take(&a, SOME, 10, START).unwrap_err().to_string();
        let expected = "limit 10 spans/s, burst 100 spans, request 10 spans";
        assert!(refused.contains(expected), "{refused}");
        let second = START + Duration::from_secs(1);
        limit.take(&a, RateAllowance { rate: 50, burst: 100 }, 50, second).unwrap();
        let lower = RateAllowance { rate: 1, burst: 2 };
        let refused = limit.take(&a, lower, 90, second).unwrap_err();
        assert_eq!(refused.retry_after(), Some(Duration::from_secs(2)));
        limit.take(&a, RateAllowance { rate: 0, burst: 2 }, 1_000, second).unwrap();
    }

    #[test]
    fn refunded_tokens_are_available_again() {
        let limit = RateLimiter::new(RateUnit::Bytes);
        limit.take(&tenant("a"), SOME, 70, START).unwrap();
        limit.refund(&tenant("a"), 70);
        limit.take(&tenant("a"), SOME, 100, START).unwrap();
        limit.refund(&tenant("a"), 1_000);
        limit.take(&tenant("a"), SOME, 100, START).unwrap();
        assert!(limit.take(&tenant("a"), SOME, 1, START).is_err());
        limit.refund(&tenant("unknown"), 1);
    }

    #[test]
    fn idle_buckets_are_thrown_out() {
        let limit = RateLimiter::new(RateUnit::Bytes);
        for n in 0..BUCKETS_KEPT {
            limit.take(&tenant(&format!("t{n}")), SOME, 1, START).unwrap();
        }
        limit.take(&tenant("late"), SOME, 1, START + Duration::from_secs(60)).unwrap();
        assert_eq!(limit.buckets.lock().by_tenant.len(), 1);
    }

    #[test]
    fn numbers_at_their_limits_do_no_harm() {
        for (rate, burst) in [(1, u64::MAX), (u64::MAX, 1), (u64::MAX, u64::MAX)] {
            let (limit, allowance) =
                (RateLimiter::new(RateUnit::Bytes), RateAllowance { rate, burst });
            limit.take(&tenant("a"), allowance, u64::MAX, Duration::ZERO).unwrap();
            limit.take(&tenant("a"), allowance, u64::MAX, Duration::MAX).unwrap();
            let refused = limit.take(&tenant("a"), allowance, 1, Duration::MAX).unwrap_err();
            assert!(refused.retry_after().unwrap() > Duration::ZERO);
        }
    }

    proptest! {
        #[test]
        fn the_retry_hint_is_true_and_the_rate_holds(
            steps in prop::collection::vec((0u64..5_000, 0u64..400), 1..60),
        ) {
            let (limit, a) = (RateLimiter::new(RateUnit::Bytes), tenant("a"));
            let allowance = RateAllowance { rate: 50, burst: 200 };
            let (mut now, mut taken, mut largest) = (START, 0u64, 0u64);
            for (wait_millis, bytes) in steps {
                now += Duration::from_millis(wait_millis);
                if let Err(refused) = limit.take(&a, allowance, bytes, now) {
                    let hint = refused.retry_after().unwrap();
                    prop_assert!(hint > Duration::ZERO);
                    let early = now + hint - Duration::from_nanos(1);
                    prop_assert!(limit.take(&a, allowance, bytes, early).is_err());
                    now += hint;
                    prop_assert_eq!(limit.take(&a, allowance, bytes, now), Ok(()));
                }
                taken += bytes;
                largest = largest.max(bytes);
            }
            let earned = (now - START).as_nanos() * 50 / 1_000_000_000;
            prop_assert!(u128::from(taken) <= 200 + earned + u128::from(largest));
        }
    }
}
