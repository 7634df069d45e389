//! Shares, and the draw of a trace that is compared with them.

use clew_model::TraceId;
use clew_model::otlp::sampled::splitmix64;

/// As many draws as there are, as a double.
const DRAWS: f64 = 18_446_744_073_709_551_616.0;

/// What a trace draws, from its ID alone. All numbers are equally likely, whatever the IDs look
/// like: some senders begin them with the time, or leave one half empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TraceHash(pub(crate) u64);

impl TraceHash {
    /// The draw of a trace. Releases must never change it, or what one has thinned out would be
    /// thinned out again by chance.
    pub fn from_trace_id(id: &TraceId) -> TraceHash {
        let half = |from: usize| u64::from_be_bytes(std::array::from_fn(|at| id.0[from + at]));
        TraceHash(splitmix64(splitmix64(half(0)).wrapping_add(half(8))))
    }
}

/// A share of all traces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeepRatio(
    /// Draws below this number are within the share. The highest number stands for all.
    u64,
);

impl KeepRatio {
    pub const ALL: KeepRatio = KeepRatio(u64::MAX);
    pub const NONE: KeepRatio = KeepRatio(0);

    /// The share with that many percent; nothing unless there are more than 0 and at most 100.
    pub fn percent(percent: f64) -> Option<KeepRatio> {
        if !(percent > 0.0 && percent <= 100.0) {
            return None;
        }
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "it is positive, and what is too large becomes the highest number"
        )]
        let below = (percent / 100.0 * DRAWS) as u64;
        (below > 0).then_some(KeepRatio(below))
    }

    /// The share as a part of one.
    #[allow(clippy::cast_precision_loss, reason = "an estimate")]
    pub fn ratio(self) -> f64 {
        self.0 as f64 / DRAWS
    }

    /// The share that has every draw below this one.
    pub(crate) const fn below(draw: TraceHash) -> KeepRatio {
        KeepRatio(draw.0)
    }

    /// Whether a trace with this draw stays.
    pub fn keeps(self, draw: TraceHash) -> bool {
        self == KeepRatio::ALL || draw.0 < self.0
    }

    /// How many traces one that stays stands for: a whole number, which is rounded up for some
    /// traces and down for others, so that sums are right on average.
    pub fn weight(self, draw: TraceHash) -> f32 {
        if matches!(self, KeepRatio::ALL | KeepRatio::NONE) {
            return 1.0;
        }
        #[allow(clippy::cast_precision_loss, reason = "an estimate")]
        let (weight, chance) = (DRAWS / self.0 as f64, splitmix64(draw.0) as f64 / DRAWS);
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
    fn draws_never_change() {
        let id = |text| TraceId::parse_padded(text).unwrap();
        assert_eq!(TraceHash::from_trace_id(&id("1")).0, 0x2a98_f501_af37_e97f);
        assert_eq!(
            TraceHash::from_trace_id(&id("0af7651916cd43dd8448eb211c80319c")).0,
            0x8f6f_e5be_11d2_7195
        );
    }

    #[test]
    fn a_share_has_as_many_traces_as_it_says_whatever_their_ids_look_like() {
        let numbered: fn(u64) -> u128 = u128::from;
        let by_time: fn(u64) -> u128 = |n| u128::from(n / 50) << 96 | u128::from(n % 50);
        let first_half: fn(u64) -> u128 = |n| u128::from(n) << 64;
        for id in [numbered, by_time, first_half] {
            for (percent, expected) in [(50.0, 10_000.0f64), (10.0, 2_000.0), (1.0, 200.0)] {
                let share = KeepRatio::percent(percent).unwrap();
                let ids = (0..20_000).map(|n| TraceId(id(n).to_be_bytes()));
                let stay = ids.filter(|id| share.keeps(TraceHash::from_trace_id(id))).count();
                let off = (f64::from(u32::try_from(stay).unwrap()) - expected).abs();
                assert!(off < 4.0 * expected.sqrt(), "{stay} instead of {expected}");
            }
        }
    }

    #[test]
    fn shares_are_more_than_nothing_and_not_more_than_all() {
        for percent in [0.0, -1.0, 100.1, f64::NAN, f64::INFINITY, 1e-30] {
            assert_eq!(KeepRatio::percent(percent), None, "{percent}");
        }
        assert_eq!(KeepRatio::percent(100.0), Some(KeepRatio::ALL));
        let (percent, draw) = (KeepRatio::percent(1.0).unwrap(), TraceHash(7));
        assert!((percent.weight(draw) - 100.0).abs() < 1e-3);
    }

    proptest! {
        #[test]
        fn a_smaller_share_keeps_a_part_of_a_larger_one(
            id in any::<[u8; 16]>(),
            (a, b) in (0.001..100.0, 0.001..100.0),
        ) {
            let (small, large) = (KeepRatio::percent(f64::min(a, b)), KeepRatio::percent(f64::max(a, b)));
            let (small, large, draw) = (small.unwrap(), large.unwrap(), TraceHash::from_trace_id(&TraceId(id)));
            prop_assert!(large.keeps(draw) || !small.keeps(draw));
            prop_assert!(small.weight(draw) >= large.weight(draw));
            prop_assert!(KeepRatio::ALL.keeps(draw) && !KeepRatio::NONE.keeps(draw));
        }
    }
}
