//! Sums of requests, over a range and over the two parts of it that are compared.

use std::ops::Range;

use clew_api::services::{LatencyPercentiles, TrafficFigures};
use clew_model::time::HOUR_MINUTES;
use clew_rollup::{DurationHistogram, Minute, SHORT_STEP_MINUTES, SeriesStats};

const NANOS_PER_MILLI: f64 = 1e6;

/// The parts of a range meet where stored steps do, so that fewer cells are read. A range must have
/// enough of these steps for the parts to keep their size, roughly.
const BORDER_STEPS: [u32; 3] = [SHORT_STEP_MINUTES, 15, HOUR_MINUTES];
const BORDER_STEPS_MIN: u32 = 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RangePart {
    FirstHalf,
    ThirdQuarter,
    LastQuarter,
}

impl RangePart {
    pub(super) fn at(minutes: &Range<Minute>, minute: Minute) -> RangePart {
        let found = RangePart::split(minutes).into_iter().find(|(_, part)| minute < part.end);
        found.map_or(RangePart::LastQuarter, |(part, _)| part)
    }

    /// The parts of a range that are not empty.
    pub(super) fn split(minutes: &Range<Minute>) -> Vec<(RangePart, Range<Minute>)> {
        let Range { start, end } = *minutes;
        let length = end.saturating_sub(start);
        let fitting = BORDER_STEPS.into_iter().rfind(|step| step * BORDER_STEPS_MIN <= length);
        let step = fitting.unwrap_or(1);
        let [middle, late] =
            [start + length / 2, end - length.div_ceil(4)].map(|at| at - at % step);
        let parts = [
            (RangePart::FirstHalf, start..middle),
            (RangePart::ThirdQuarter, middle..late),
            (RangePart::LastQuarter, late..end),
        ];
        parts.into_iter().filter(|(_, minutes)| !minutes.is_empty()).collect()
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RequestCounts {
    /// With the senders' sampling weights, like `failures` and `nanos`.
    pub(super) requests: f64,
    pub(super) failures: f64,
    /// The failures of calls that are only rejections.
    pub(super) rejected: f64,
    pub(super) nanos: f64,
    /// Without weights, since only spans that arrived are evidence.
    pub(super) spans: f64,
    pub(super) failed_spans: f64,
}

impl RequestCounts {
    pub(super) fn new(stats: &SeriesStats, weight: f64) -> RequestCounts {
        let (spans, failed_spans) = (stats.count as f64, stats.errors as f64);
        RequestCounts {
            requests: spans * weight,
            failures: failed_spans * weight,
            rejected: stats.rejected as f64 * weight,
            nanos: stats.nanos as f64 * weight,
            spans,
            failed_spans,
        }
    }

    pub(super) fn add(&mut self, other: &RequestCounts) {
        self.requests += other.requests;
        self.failures += other.failures;
        self.rejected += other.rejected;
        self.nanos += other.nanos;
        self.spans += other.spans;
        self.failed_spans += other.failed_spans;
    }

    /// What is left without `part`, which has no durations.
    pub(super) fn without(&self, part: &RequestCounts) -> RequestCounts {
        let requests = (self.requests - part.requests).max(0.0);
        RequestCounts {
            requests,
            failures: (self.failures - part.failures).clamp(0.0, requests),
            rejected: (self.rejected - part.rejected).max(0.0),
            nanos: self.nanos * (requests / self.requests.max(f64::MIN_POSITIVE)),
            spans: self.spans - part.spans,
            failed_spans: self.failed_spans - part.failed_spans,
        }
    }

    /// The same requests, as if `count` of the failed ones had succeeded.
    pub(super) fn without_failures(&self, count: f64) -> RequestCounts {
        let left = (1.0 - count / self.failures.max(f64::MIN_POSITIVE)).max(0.0);
        RequestCounts {
            failures: self.failures * left,
            failed_spans: self.failed_spans * left,
            ..*self
        }
    }

    pub(super) fn is_estimated(&self) -> bool {
        self.requests != self.spans
    }

    pub(super) fn error_rate(&self) -> f64 {
        self.failures / self.requests.max(1.0)
    }

    /// The error rate as hits and trials among the spans that were seen, for tests of significance.
    pub(super) fn failed_sample(&self) -> (f64, f64) {
        (self.error_rate() * self.spans, self.spans)
    }

    pub(super) fn figures(&self) -> TrafficFigures {
        let mean_ms = (self.requests > 0.0).then(|| self.nanos / self.requests / NANOS_PER_MILLI);
        TrafficFigures { requests: self.requests, failures: self.failures, mean_ms }
    }
}

/// The requests of a period, with their durations.
#[derive(Debug, Clone, Default)]
pub(super) struct PeriodTraffic {
    pub(super) counts: RequestCounts,
    /// A histogram for each sampling weight.
    durations: Vec<(f64, DurationHistogram)>,
}

impl PeriodTraffic {
    pub(super) fn add(&mut self, stats: &SeriesStats, weight: f64) {
        self.counts.add(&RequestCounts::new(stats, weight));
        self.add_durations(weight, &stats.durations);
    }

    fn add_durations(&mut self, weight: f64, durations: &DurationHistogram) {
        match self.durations.iter_mut().find(|(own, _)| *own == weight) {
            Some((_, sum)) => sum.merge(durations),
            None => {
                self.durations.reserve_exact(1);
                self.durations.push((weight, durations.clone()));
            }
        }
    }

    /// The middle of each bucket in nanoseconds, and its weighted count. In no order.
    fn buckets(&self) -> impl Iterator<Item = (u64, f64)> {
        self.durations.iter().flat_map(|(weight, histogram)| {
            let weigh = move |(low, high, count): (u64, u64, u64)| {
                (low.midpoint(high), count as f64 * weight)
            };
            histogram.buckets().map(weigh)
        })
    }

    pub(super) fn from_counts(counts: RequestCounts) -> PeriodTraffic {
        PeriodTraffic { counts, durations: Vec::new() }
    }

    pub(super) fn bytes(&self) -> usize {
        let histograms = self.durations.iter().map(|entry| size_of_val(entry) + entry.1.bytes());
        size_of::<PeriodTraffic>() + histograms.sum::<usize>()
    }

    pub(super) fn percentiles(&self) -> Option<LatencyPercentiles> {
        Some(LatencyPercentiles { p50_ms: self.quantile_ms(0.5)?, p99_ms: self.quantile_ms(0.99)? })
    }

    /// Adds requests of which only a sample has known durations.
    pub(super) fn add_sample(&mut self, sample: &SeriesStats, all: &RequestCounts) {
        self.add(sample, all.requests / sample.count as f64);
        self.counts.spans += all.spans - sample.count as f64;
    }

    pub(super) fn merge(&mut self, other: &PeriodTraffic) {
        self.counts.add(&other.counts);
        other.durations.iter().for_each(|(weight, more)| self.add_durations(*weight, more));
    }

    /// How many durations were measured, without weights. For a sample, these are fewer than the spans.
    pub(super) fn known_durations(&self) -> f64 {
        self.durations.iter().map(|(_, histogram)| histogram.total() as f64).sum()
    }

    pub(super) fn share_above(&self, ms: f64) -> f64 {
        let above = self.buckets().filter(|(nanos, _)| *nanos as f64 / NANOS_PER_MILLI > ms);
        let all: f64 = self.buckets().map(|(_, count)| count).sum();
        above.map(|(_, count)| count).sum::<f64>() / all.max(f64::MIN_POSITIVE)
    }

    pub(super) fn quantile_ms(&self, quantile: f64) -> Option<f64> {
        if let [(_, only)] = self.durations.as_slice() {
            return Some(only.quantile(quantile)? as f64 / NANOS_PER_MILLI);
        }
        let parts = self.durations.iter().map(|(weight, histogram)| (histogram, *weight));
        Some(DurationHistogram::weighted_quantile(parts, quantile)? as f64 / NANOS_PER_MILLI)
    }
}

/// The rejected calls and all calls in the first half of a range, and in its last quarter. They have
/// no weights.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RejectionTrend(pub(super) [(f64, f64); 2]);

impl RejectionTrend {
    pub(super) fn add(&mut self, other: &RejectionTrend) {
        for (own, other) in self.0.iter_mut().zip(other.0) {
            *own = (own.0 + other.0, own.1 + other.1);
        }
    }
}

/// The requests of each part of a range.
#[derive(Debug, Clone, Default)]
pub(super) struct RangeTraffic([PeriodTraffic; 3]);

impl RangeTraffic {
    pub(super) const fn part(&self, part: RangePart) -> &PeriodTraffic {
        &self.0[part as usize]
    }

    pub(super) const fn part_mut(&mut self, part: RangePart) -> &mut PeriodTraffic {
        &mut self.0[part as usize]
    }

    pub(super) fn merge(&mut self, other: &RangeTraffic) {
        self.0.iter_mut().zip(&other.0).for_each(|(own, other)| own.merge(other));
    }

    pub(super) fn counts(&self) -> RequestCounts {
        let mut sum = RequestCounts::default();
        self.0.iter().for_each(|part| sum.add(&part.counts));
        sum
    }

    pub(super) fn rejections(&self) -> RejectionTrend {
        RejectionTrend([RangePart::FirstHalf, RangePart::LastQuarter].map(|part| {
            let RequestCounts { rejected, requests, spans, .. } = self.part(part).counts;
            (spans * rejected / requests.max(1.0), spans)
        }))
    }

    pub(super) fn whole(&self) -> PeriodTraffic {
        let mut sum = PeriodTraffic::default();
        self.0.iter().for_each(|part| sum.merge(part));
        sum
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(PeriodTraffic::bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_range_have_every_minute_once() {
        for end in 101..1_000 {
            let minutes = RangePart::split(&(101..end)).into_iter().flat_map(|(_, part)| part);
            assert!(minutes.eq(101..end), "{end}");
        }
        let parts = RangePart::split(&(16..76)).into_iter().map(|(_, part)| part);
        assert_eq!(Vec::from_iter(parts), [16..45, 45..60, 60..76]);
    }
}
