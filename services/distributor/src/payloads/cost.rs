//! Decides from recent traffic whether payloads cost less than the bytes between zones that they save.
//!
//! The prices are those of `docs/operations/sizing.md`. Only their ratios matter, which are alike in
//! the large clouds.

use std::time::Duration;

use super::PAYLOAD_INTERVAL;
use crate::router::ShardLayout;

/// The prices of requests, as the bytes between zones that cost the same.
const PUT_BYTES: u64 = 250_000;
const GET_BYTES: u64 = 20_000;

/// The time for which traffic is measured, and a decision holds.
const PERIOD: Duration = Duration::from_secs(5);

/// Payloads go on until they save less than this share of their cost, so that the way does not flap.
const KEEP_PERCENT: u64 = 80;

/// All times are on the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct CostEstimator {
    period_began: Duration,
    bytes: u64,
    /// The intervals of this period that had batches, and so would have had a payload.
    payloads: u64,
    last_interval: Option<u128>,
    is_bucket_cheaper: bool,
}

impl CostEstimator {
    pub(super) fn record(&mut self, bytes: usize, now: Duration) {
        let interval = now.as_millis() / PAYLOAD_INTERVAL.as_millis();
        self.payloads += u64::from(self.last_interval.replace(interval) != Some(interval));
        self.bytes += bytes as u64;
    }

    pub(super) fn is_bucket_cheaper(&mut self, layout: &ShardLayout, now: Duration) -> bool {
        let age = now.saturating_sub(self.period_began);
        if age >= PERIOD {
            // A batch goes to a leader that is in another zone (zones - 1) times in `zones`, and from
            // there to each of the other zones.
            let zones = layout.zones.max(1);
            let saved = self.bytes * (zones - 1) * (zones + 1) / zones;
            // The distributor checks the owner, and each leader reads its range.
            let cost = self.payloads * (PUT_BYTES + (1 + layout.leaders) * GET_BYTES);
            let percent = if self.is_bucket_cheaper { KEEP_PERCENT } else { 100 };
            let is_bucket_cheaper = age < 2 * PERIOD && saved * 100 > cost * percent;
            *self = CostEstimator { period_began: now, is_bucket_cheaper, ..Default::default() };
        }
        self.is_bucket_cheaper
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The decision after each of some periods with so many spans per second, of 50 bytes each.
    fn decide<const N: usize>(zones: u64, leaders: u64, rates: [usize; N]) -> [bool; N] {
        let (mut cost, mut now) = (CostEstimator::default(), Duration::ZERO);
        rates.map(|rate| {
            for _ in 0..500 {
                cost.record(rate * 50 / 100, now);
                now += PERIOD / 500;
            }
            cost.is_bucket_cheaper(&ShardLayout { revision: 1, zones, leaders }, now)
        })
    }

    #[test]
    fn the_bucket_is_used_where_it_saves_more_than_its_requests_cost() {
        assert_eq!(decide(3, 3, [15_000, 18_000, 15_000, 12_000]), [false, true, true, false]);
        assert_eq!(decide(3, 24, [30_000, 40_000]), [false, true]);
        assert_eq!(decide(2, 3, [25_000, 35_000]), [false, true]);
        assert_eq!([0, 1].map(|zones| decide(zones, 3, [1_000_000])), [[false]; 2]);
    }

    #[test]
    fn a_burst_long_ago_does_not_count() {
        let mut cost = CostEstimator::default();
        cost.record(1 << 30, Duration::ZERO);
        assert!(
            !cost.is_bucket_cheaper(&ShardLayout { revision: 1, zones: 3, leaders: 3 }, 2 * PERIOD)
        );
    }
}
