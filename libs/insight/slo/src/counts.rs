//! Counts of good requests and of all requests.

/// The number of good requests and of all requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RequestCounts {
    pub good: u64,
    pub total: u64,
}

impl RequestCounts {
    /// The share of bad requests, or `None` if there are no requests.
    pub fn error_ratio(self) -> Option<f64> {
        let bad = self.total.saturating_sub(self.good);
        (self.total > 0).then(|| bad as f64 / self.total as f64)
    }
}

/// The requests in a step of a history. They are multiplied by sampling weights, which need not be
/// whole numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct StepCounts {
    pub good: f64,
    pub total: f64,
    /// The number of spans that they were counted from, regardless of weights.
    pub spans: u64,
    /// The number of spans of which it is not known how they count.
    pub unknown: u64,
}

impl StepCounts {
    /// Counts up to this one are exact as floating-point numbers.
    pub(crate) const MAX: u64 = 1 << f64::MANTISSA_DIGITS;

    /// The nearest whole numbers.
    #[allow(clippy::cast_possible_truncation, reason = "saturates, and NaN becomes 0")]
    pub fn rounded(self) -> RequestCounts {
        let round = |count: f64| (count.round() as u64).min(StepCounts::MAX);
        let total = round(self.total);
        RequestCounts { good: round(self.good).min(total), total }
    }

    /// Whether there were requests, or may have been.
    pub(crate) fn is_active(self) -> bool {
        self.total > 0.0 || self.unknown > 0
    }

    pub fn add(&mut self, other: StepCounts) {
        self.good += other.good;
        self.total += other.total;
        self.spans = self.spans.saturating_add(other.spans);
        self.unknown = self.unknown.saturating_add(other.unknown);
    }
}
