//! The figures of a series in one minute.

use crate::histogram::DurationHistogram;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct SeriesStats {
    pub count: u64,
    pub errors: u64,
    /// Size of the spans encoded as OTLP. Only for operations. In older blocks, this is based on
    /// the mean of many spans.
    pub bytes: u64,
    /// How many belong to a trace that was already counted here. Only for visits and gaps. The
    /// spans of one trace are often slow together.
    pub repeated: u64,
    /// Sum of the durations in nanoseconds.
    pub nanos: u64,
    pub durations: DurationHistogram,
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
        self.count = self.count.saturating_add(other.count);
        self.errors = self.errors.saturating_add(other.errors);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.repeated = self.repeated.saturating_add(other.repeated);
        self.nanos = self.nanos.saturating_add(other.nanos);
    }

    /// Subtracts figures that are part of these.
    pub(crate) fn subtract(&mut self, other: &SeriesStats) {
        self.count = self.count.saturating_sub(other.count);
        self.errors = self.errors.saturating_sub(other.errors);
        self.bytes = self.bytes.saturating_sub(other.bytes);
        self.repeated = self.repeated.saturating_sub(other.repeated);
        self.nanos = self.nanos.saturating_sub(other.nanos);
        self.durations.subtract(&other.durations);
    }
}
