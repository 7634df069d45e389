//! What the bucket holds, and what that grows to until spans expire.

use std::time::Duration;

use clew_api::usage::{StoredUsage, UsageResponse};
use clew_model::otlp::round_count;
use clew_model::time::{DAY_NANOS, HOUR_NANOS, MINUTE_NANOS};
use clew_model::{TenantBlock, TimeRange, UnixNanos};

use crate::totals::UsageTotals;

/// How long the spans of a tenant are kept. Zero means no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RetentionPolicy {
    pub age: Duration,
    pub bytes: u64,
}

impl RetentionPolicy {
    /// `None` if spans never expire by age.
    pub fn seconds(self) -> Option<u64> {
        (!self.age.is_zero()).then_some(self.age.as_secs())
    }

    /// The bytes in the bucket once as many expire as arrive; `None` if that never happens. `stages`
    /// has ascending ages, each with the share of the bytes that sampling keeps from then on.
    pub fn steady_bytes(self, bytes_per_day: f64, stages: &[(Duration, f64)]) -> Option<u64> {
        let limit = (self.bytes > 0).then_some(self.bytes);
        if self.age.is_zero() {
            return limit;
        }
        let (mut seconds, mut share) = (self.age.as_secs_f64(), 1.0);
        for (age, kept) in stages {
            seconds -= (share - kept) * self.age.saturating_sub(*age).as_secs_f64();
            share = *kept;
        }
        Some(round_count(bytes_per_day * seconds / 86_400.0).min(limit.unwrap_or(u64::MAX)))
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct BlockSums {
    bytes: f64,
    spans: f64,
    traces: f64,
}

impl BlockSums {
    fn add(&mut self, block: &TenantBlock) {
        self.bytes += block.length as f64;
        self.spans += block.spans as f64;
        self.traces += block.traces as f64;
    }
}

/// Adds up the blocks that the catalog lists.
#[derive(Debug, Clone)]
pub struct StoredTotals {
    range: TimeRange,
    now: UnixNanos,
    bytes: u64,
    range_bytes: f64,
    /// The start of the earliest block.
    oldest: u64,
    /// Of the blocks that have spans: all of them, those that overlap the range, and those that
    /// arrived in the last hour.
    all: BlockSums,
    overlapping: BlockSums,
    recent: BlockSums,
}

impl StoredTotals {
    pub fn new(range: TimeRange, now: UnixNanos) -> StoredTotals {
        let (bytes, range_bytes, all, overlapping, recent) = Default::default();
        StoredTotals { range, now, bytes, range_bytes, oldest: u64::MAX, all, overlapping, recent }
    }

    /// `arrived` is when the last spans of the block arrived.
    pub fn add(&mut self, block: &TenantBlock, arrived: UnixNanos) {
        self.bytes = self.bytes.saturating_add(block.length);
        if block.has_only_logs() {
            return;
        }
        let period = block.period_until(arrived.0);
        self.oldest = self.oldest.min(period.start);
        let (start, end) = (period.start.max(self.range.start.0), period.end.min(self.range.end.0));
        if let Some(nanos) = end.checked_sub(start) {
            let part = (nanos as f64 + 1.0) / (period.nanos() as f64 + 1.0);
            self.range_bytes += part * block.length as f64;
        }
        if block.spans > 0 {
            self.all.add(block);
            if start <= end {
                self.overlapping.add(block);
            }
            if self.now.0.saturating_sub(arrived.0) < HOUR_NANOS {
                self.recent.add(block);
            }
        }
    }

    pub const fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// The part of the bytes that belongs to the range, if those of a block are spread evenly over
    /// its time.
    pub const fn range_bytes(&self) -> f64 {
        self.range_bytes
    }

    /// The blocks that tell most about the spans of the range, which may all still be in heads.
    fn typical_blocks(&self) -> Option<BlockSums> {
        [self.overlapping, self.all].into_iter().find(|sums| sums.spans > 0.0)
    }

    pub fn spans_per_trace(&self) -> Option<f64> {
        self.typical_blocks().map(|sums| sums.spans / sums.traces.max(1.0))
    }

    /// What a day adds before sampling, if spans go on arriving as in `totals`, which are those of all
    /// services. `None` until a block tells the size of a span.
    pub fn bytes_per_day(&self, totals: &UsageTotals) -> Option<f64> {
        // Spans seem too large in sampled blocks, whose rollups have stayed, and in recent ones, which
        // may be too small to compress well.
        let sums = [self.typical_blocks()?, self.recent].into_iter().filter(|it| it.spans > 0.0);
        let bytes_per_span = sums.map(|it| it.bytes / it.spans).reduce(f64::min)?;
        // The range may begin before the first span, and end in the future.
        let (start, end) = (self.range.start.0.max(self.oldest), self.range.end.0.min(self.now.0));
        let days = end.saturating_sub(start).max(MINUTE_NANOS) as f64 / DAY_NANOS as f64;
        Some(totals.spans() * bytes_per_span / days)
    }

    /// Adds the stored bytes to a response. Its services get their part of what all services have
    /// sent, which is in `totals`.
    pub fn add_to(
        &self,
        response: &mut UsageResponse,
        totals: &UsageTotals,
        retention: Option<RetentionPolicy>,
    ) {
        let received = totals.received().bytes().max(1.0);
        let share = |bytes: u64| (bytes as f64 / received).min(1.0);
        for service in &mut response.services {
            service.stored_bytes =
                Some(round_count(self.range_bytes * share(service.volume.bytes)));
        }
        let (own_share, per_day) = (share(response.volume.bytes), self.bytes_per_day(totals));
        let steady = retention.zip(per_day).and_then(|(it, per_day)| it.steady_bytes(per_day, &[]));
        response.stored = StoredUsage {
            total_bytes: self.bytes,
            bytes: round_count(self.range_bytes * own_share),
            bytes_per_day: per_day.map(|bytes| round_count(bytes * own_share)),
            retention_seconds: retention.and_then(RetentionPolicy::seconds),
            bytes_at_retention: steady.map(|bytes| round_count(bytes as f64 * own_share)),
        };
    }
}

#[cfg(test)]
mod tests {
    use clew_model::TenantId;
    use clew_rollup::{Rollup, RollupSeries, ServiceIdentity};

    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    fn time(minute: u64) -> UnixNanos {
        UnixNanos(minute * MINUTE_NANOS)
    }

    fn block(minutes: [u64; 2], length: u64, spans: u64) -> TenantBlock {
        let [min_time, max_time] = minutes.map(time);
        TenantBlock {
            tenant: TenantId::single(),
            offset: 0,
            length,
            tail_length: 0,
            min_time,
            max_time,
            spans,
            traces: spans,
            splits: 0,
            ids: None,
            logs: None,
        }
    }

    #[test]
    fn a_range_gets_its_part_of_each_block() {
        let mut stored =
            StoredTotals::new(TimeRange { start: time(100), end: time(160) }, time(150));
        for block in
            [block([10, 20], 7_000, 1), block([80, 120], 600, 6), block([120, 130], 400, 4)]
        {
            stored.add(&block, time(200));
        }
        assert_eq!((stored.bytes, round_count(stored.range_bytes())), (8_000, 700));
    }

    #[test]
    fn the_rate_is_that_of_the_time_in_which_spans_arrived() {
        let (mut rollup, mut totals) = (Rollup::default(), UsageTotals::new(100..160, 1));
        let (service, name, detail) = (ServiceIdentity::named("a"), "b".into(), Default::default());
        let series = RollupSeries::Operation { service, name, kind: 2, status: 0, detail };
        rollup.stats_mut(140, &series).count = 20;
        totals.add(&rollup);
        let mut stored =
            StoredTotals::new(TimeRange { start: time(100), end: time(160) }, time(150));
        assert_eq!(stored.bytes_per_day(&totals), None);
        // The other half of the spans is still in a head.
        stored.add(&block([140, 145], 1_000, 10), time(145));
        assert_eq!(stored.bytes_per_day(&totals).map(round_count), Some(2_000 * 144));
        // A sampled block with little more than its rollup does not make spans larger.
        let mut stored = StoredTotals::new(stored.range, time(300));
        stored.add(&block([140, 145], 5_000, 1), time(145));
        stored.add(&block([290, 295], 1_000, 10), time(295));
        assert_eq!(stored.bytes_per_day(&totals).map(round_count), Some(2_000 * 72));
    }

    #[test]
    fn bytes_level_off_by_age_by_size_or_never() {
        let policy = |days, bytes| RetentionPolicy { age: DAY * days, bytes };
        assert_eq!(policy(14, 0).steady_bytes(100.0, &[]), Some(1_400));
        let stages = [(DAY * 2, 0.5), (DAY * 4, 0.1), (DAY * 30, 0.0)];
        assert_eq!(policy(14, 0).steady_bytes(100.0, &stages), Some(200 + 100 + 100));
        assert_eq!(policy(14, 500).steady_bytes(100.0, &[]), Some(500));
        assert_eq!(policy(0, 500).steady_bytes(100.0, &[]), Some(500));
        assert_eq!(policy(0, 0).steady_bytes(100.0, &[]), None);
    }
}
