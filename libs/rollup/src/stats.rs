//! The stats of a series in one minute.

use crate::exemplars::FailureExemplars;
use crate::histogram::DurationHistogram;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct SeriesStats {
    pub count: u64,
    pub errors: u64,
    /// Size of the spans encoded as OTLP. Only for operations and usage. In older blocks, this is
    /// based on the mean of many spans.
    pub bytes: u64,
    /// How many belong to a trace that was already counted here. Only for visits and gaps. The
    /// spans of one trace are often slow together.
    pub repeated: u64,
    /// Sum of the durations in nanoseconds.
    pub nanos: u64,
    pub durations: DurationHistogram,
    /// Only for failures.
    pub exemplars: FailureExemplars,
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
        self.exemplars.merge(&other.exemplars);
        self.count = self.count.saturating_add(other.count);
        self.errors = self.errors.saturating_add(other.errors);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.repeated = self.repeated.saturating_add(other.repeated);
        self.nanos = self.nanos.saturating_add(other.nanos);
    }

    /// Removes from both what they have in common, going by the buckets of their durations. The rest
    /// of `part` was counted in another series.
    pub(crate) fn cancel(&mut self, part: &mut SeriesStats) {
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
        let amounts = [
            common,
            share(part.errors),
            share(part.bytes),
            share(part.repeated),
            share(part.nanos),
        ];
        for stats in [self, part] {
            let SeriesStats { count, errors, bytes, repeated, nanos, .. } = stats;
            for (sum, amount) in [count, errors, bytes, repeated, nanos].into_iter().zip(amounts) {
                *sum = sum.saturating_sub(amount);
            }
        }
    }
}
