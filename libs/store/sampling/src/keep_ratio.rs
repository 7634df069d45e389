//! Keep ratios, and the hash of a trace ID that is compared with them.

use clew_model::TraceId;
use clew_model::hash::splitmix64;

/// The number of possible hashes, 2^64.
const HASH_VALUES: f64 = 18_446_744_073_709_551_616.0;

/// The hash of a trace ID. It is uniform whatever the IDs look like: some senders start them with a
/// timestamp, or leave one half empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TraceHash(pub(crate) u64);

impl TraceHash {
    /// Never change this hash, or kept traces would be sampled a second time.
    pub fn from_trace_id(id: &TraceId) -> TraceHash {
        let half = |from: usize| u64::from_be_bytes(std::array::from_fn(|at| id.0[from + at]));
        TraceHash(splitmix64(splitmix64(half(0)).wrapping_add(half(8))))
    }
}

/// The fraction of traces to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeepRatio(
    /// Hashes below this threshold are kept. `u64::MAX` keeps all.
    u64,
);

impl KeepRatio {
    pub const ALL: KeepRatio = KeepRatio(u64::MAX);
    pub const NONE: KeepRatio = KeepRatio(0);

    /// `None` unless `percent` is above 0 and at most 100.
    pub fn percent(percent: f64) -> Option<KeepRatio> {
        if !(percent > 0.0 && percent <= 100.0) {
            return None;
        }
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "it is positive, and what is too large becomes the highest number"
        )]
        let below = (percent / 100.0 * HASH_VALUES) as u64;
        (below > 0).then_some(KeepRatio(below))
    }

    /// The ratio as a number from 0 to 1.
    #[allow(clippy::cast_precision_loss, reason = "an estimate")]
    pub fn ratio(self) -> f64 {
        self.0 as f64 / HASH_VALUES
    }

    /// The ratio that keeps exactly the hashes below this one.
    pub(crate) const fn below(hash: TraceHash) -> KeepRatio {
        KeepRatio(hash.0)
    }

    /// Whether a trace with this hash is kept.
    pub fn keeps(self, hash: TraceHash) -> bool {
        self == KeepRatio::ALL || hash.0 < self.0
    }

    /// How many traces a kept trace stands for. It is an integer, rounded up for some traces and
    /// down for others, so that sums are unbiased.
    pub fn weight(self, hash: TraceHash) -> f32 {
        if matches!(self, KeepRatio::ALL | KeepRatio::NONE) {
            return 1.0;
        }
        #[allow(clippy::cast_precision_loss, reason = "an estimate")]
        let (weight, chance) =
            (HASH_VALUES / self.0 as f64, splitmix64(hash.0) as f64 / HASH_VALUES);
        let is_whole = (weight - weight.round()).abs() < 1e-6;
        let whole = if is_whole { weight.round() } else { (weight + chance).floor() };
        #[allow(clippy::cast_possible_truncation, reason = "seven digits are enough")]
        let whole = whole as f32;
        whole
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn trace_hashes_are_stable() {
        let id = |text| TraceId::parse_padded(text).unwrap();
        assert_eq!(TraceHash::from_trace_id(&id("1")).0, 0x2a98_f501_af37_e97f);
        assert_eq!(
            TraceHash::from_trace_id(&id("0af7651916cd43dd8448eb211c80319c")).0,
            0x8f6f_e5be_11d2_7195
        );
    }

    #[test]
    fn the_ratio_holds_for_any_id_pattern() {
        let numbered: fn(u64) -> u128 = u128::from;
        let by_time: fn(u64) -> u128 = |n| u128::from(n / 50) << 96 | u128::from(n % 50);
        let first_half: fn(u64) -> u128 = |n| u128::from(n) << 64;
        for id in [numbered, by_time, first_half] {
            for (percent, expected) in [(50.0, 10_000.0f64), (10.0, 2_000.0), (1.0, 200.0)] {
                let keep_ratio = KeepRatio::percent(percent).unwrap();
                let ids = (0..20_000).map(|n| TraceId(id(n).to_be_bytes()));
                let stay = ids.filter(|id| keep_ratio.keeps(TraceHash::from_trace_id(id))).count();
                let off = (f64::from(u32::try_from(stay).unwrap()) - expected).abs();
                assert!(off < 4.0 * expected.sqrt(), "{stay} instead of {expected}");
            }
        }
    }

    #[test]
    fn percentages_outside_the_range_are_rejected() {
        for percent in [0.0, -1.0, 100.1, f64::NAN, f64::INFINITY, 1e-30] {
            assert_eq!(KeepRatio::percent(percent), None, "{percent}");
        }
        assert_eq!(KeepRatio::percent(100.0), Some(KeepRatio::ALL));
        let (percent, hash) = (KeepRatio::percent(1.0).unwrap(), TraceHash(7));
        assert!((percent.weight(hash) - 100.0).abs() < 1e-3);
    }

    proptest! {
        #[test]
        fn a_smaller_ratio_keeps_a_subset(
            id in any::<[u8; 16]>(),
            (a, b) in (0.001..100.0, 0.001..100.0),
        ) {
            let (small, large) = (KeepRatio::percent(f64::min(a, b)), KeepRatio::percent(f64::max(a, b)));
            let (small, large) = (small.unwrap(), large.unwrap());
            let hash = TraceHash::from_trace_id(&TraceId(id));
            prop_assert!(large.keeps(hash) || !small.keeps(hash));
            prop_assert!(small.weight(hash) >= large.weight(hash));
            prop_assert!(KeepRatio::ALL.keeps(hash) && !KeepRatio::NONE.keeps(hash));
        }
    }
}
