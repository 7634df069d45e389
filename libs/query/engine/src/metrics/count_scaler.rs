//! Scales counts for an estimate.

/// Multiplies a sequence of counts. It carries what rounding takes from one over to the next, because
/// many counts of 1 would otherwise all be rounded the same way.
#[derive(Debug, Default)]
pub(super) struct CountScaler {
    remainder: f64,
}

impl CountScaler {
    #[allow(clippy::cast_possible_truncation, reason = "it saturates")]
    pub(super) fn scale(&mut self, count: u64, factor: f64) -> u64 {
        if count == 0 {
            return 0;
        }
        let exact = count as f64 * factor + self.remainder;
        self.remainder = exact - exact.round();
        exact.round() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_counts_keep_their_scaled_sum() {
        let mut scaler = CountScaler::default();
        let scaled = [1, 1, 0, 1, 1].map(|count| scaler.scale(count, 1.25));
        assert_eq!(scaled, [1, 2, 0, 1, 1]);
    }
}
