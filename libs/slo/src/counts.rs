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

    pub(crate) fn add(&mut self, other: RequestCounts) {
        self.good = self.good.saturating_add(other.good);
        self.total = self.total.saturating_add(other.total);
    }
}
