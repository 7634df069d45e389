//! The stats of a series in one minute.

use crate::exemplars::FailureExemplars;
use crate::histogram::DurationHistogram;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct SeriesStats {
    pub count: u64,
    pub errors: u64,
    /// How many got a [rejection](clew_model::semconv::HTTP_REJECTIONS), such as a 404. For calls and
    /// gaps, these are among the errors, because clients mark them as such. For requests and visits,
    /// they are not. Operations have none.
    pub rejected: u64,
    /// How many were counted by rules that know rejections. Only for visits. It tells a rise in
    /// rejections from an upgrade.
    pub classified: u64,
    /// How many of those were counted by the rules from V5 on, which know more rejections and count
    /// fewer calls.
    pub since_v5: u64,
    /// Size of the spans encoded as OTLP. Only for operations and usage. In older blocks, this is
    /// based on the mean of many spans.
    pub bytes: u64,
    /// How many belong to a trace that was already counted in the same minute. Only for visits and
    /// gaps. The spans of one trace are often slow together.
    pub repeated: u64,
    /// Sum of the durations in nanoseconds.
    pub nanos: u64,
    pub durations: DurationHistogram,
    /// Only for failures.
    pub exemplars: FailureExemplars,
}

/// What a cell could not keep after a subtraction, or lacked if negative.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct StatsImbalance {
    pub(crate) errors: i128,
    pub(crate) nanos: i128,
}

impl SeriesStats {
    pub fn count(&mut self, nanos: u64, failed: bool, bytes: u64) {
        self.add_to_totals(nanos, failed, bytes);
        self.durations.count(nanos);
    }

    /// Counts an event everywhere but in the histogram.
    #[inline]
    pub(crate) fn add_to_totals(&mut self, nanos: u64, failed: bool, bytes: u64) {
        self.count += 1;
        self.errors += u64::from(failed);
        self.bytes = self.bytes.saturating_add(bytes);
        self.nanos = self.nanos.saturating_add(nanos);
    }

    pub fn merge(&mut self, other: &SeriesStats) {
        self.durations.merge(&other.durations);
        self.merge_totals(other);
    }

    /// Like [`SeriesStats::merge`], but puts all durations into the lowest bucket.
    pub(crate) fn merge_counts(&mut self, other: &SeriesStats) {
        self.merge_totals(other);
        self.durations = DurationHistogram::count_only(self.count);
    }

    #[inline]
    fn merge_totals(&mut self, other: &SeriesStats) {
        self.exemplars.merge(&other.exemplars);
        self.count = self.count.saturating_add(other.count);
        self.errors = self.errors.saturating_add(other.errors);
        self.rejected = self.rejected.saturating_add(other.rejected);
        self.classified = self.classified.saturating_add(other.classified);
        self.since_v5 = self.since_v5.saturating_add(other.since_v5);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.repeated = self.repeated.saturating_add(other.repeated);
        self.nanos = self.nanos.saturating_add(other.nanos);
    }

    /// Removes from both what they have in common, going by the buckets of their durations. The rest
    /// of `part` was counted in another series.
    pub(crate) fn cancel(&mut self, part: &mut SeriesStats, imbalance: &mut StatsImbalance) {
        let common = self.durations.cancel(&mut part.durations);
        if common == 0 {
            return;
        }
        self.exemplars.subtract(&part.exemplars);
        let is_all = common >= part.count;
        let share = |sum: u64| {
            let share = u128::from(sum) * u128::from(common) / u128::from(part.count.max(1));
            if is_all { sum } else { u64::try_from(share).unwrap_or(sum) }
        };
        let [errors, bytes, repeated, nanos] =
            [part.errors, part.bytes, part.repeated, part.nanos].map(share);
        let [rejected, classified, since_v5] =
            [part.rejected, part.classified, part.since_v5].map(share);
        for stats in [&mut *self, part] {
            stats.count = stats.count.saturating_sub(common);
            stats.rejected = stats.rejected.saturating_sub(rejected).min(stats.count);
            stats.classified = stats.classified.saturating_sub(classified).min(stats.count);
            stats.since_v5 = stats.since_v5.saturating_sub(since_v5).min(stats.count);
            stats.bytes = stats.bytes.saturating_sub(bytes);
            stats.repeated = stats.repeated.saturating_sub(repeated);
        }
        part.errors -= errors;
        part.nanos -= nanos;
        imbalance.errors -= i128::from(errors);
        imbalance.nanos -= i128::from(nanos);
        self.absorb(imbalance);
    }

    /// Adds as much of an imbalance as the count allows, and leaves the rest in it.
    pub(crate) fn absorb(&mut self, imbalance: &mut StatsImbalance) {
        let absorb = |sum: &mut u64, rest: &mut i128, max: u64| {
            let wanted = i128::from(*sum) + *rest;
            *sum = u64::try_from(wanted.clamp(0, max.into())).unwrap_or(max);
            *rest = wanted - i128::from(*sum);
        };
        absorb(&mut self.errors, &mut imbalance.errors, self.count);
        absorb(&mut self.nanos, &mut imbalance.nanos, if self.count == 0 { 0 } else { u64::MAX });
    }
}
