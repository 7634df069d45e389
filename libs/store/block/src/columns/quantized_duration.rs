//! Durations in 15 bits. That is enough for quantiles and histograms, and decides nearly all
//! comparisons.

use clew_model::log_buckets::FLOAT_DROPPED_BITS as DROPPED;

/// The remaining bits of one half, which is below all durations but zero.
const HALF: u64 = 0.5f64.to_bits() >> DROPPED;

/// A duration reduced to its exponent and the first seven fraction bits as a double, plus a bit
/// that is set if it was rounded down. The order of durations is preserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuantizedDuration(pub(crate) u16);

impl QuantizedDuration {
    #[inline]
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        reason = "15 bits are left"
    )]
    pub fn from_nanos(nanos: u64) -> QuantizedDuration {
        let bits = (i64::try_from(nanos).unwrap_or(i64::MAX) as f64).to_bits();
        let (down, up) = (bits >> DROPPED, bits.wrapping_add((1 << DROPPED) - 1) >> DROPPED);
        QuantizedDuration((down + up).saturating_sub(2 * HALF) as u16)
    }

    /// 128 times the exponent of the nanoseconds as a double, plus the first seven bits of the
    /// fraction. `None` for zero.
    #[inline]
    pub const fn logarithm(self) -> Option<i16> {
        if self.0 == 0 { None } else { Some((self.0 >> 1).cast_signed() - 128) }
    }

    /// 0 for zero, and `n` for more than 2^(n-2) and up to 2^(n-1) nanoseconds.
    #[inline]
    pub const fn power(self) -> usize {
        (self.0 as usize + 255) >> 8
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn durations() -> impl Strategy<Value = u64> {
        let near_powers =
            (0u32..52, 0u64..3).prop_map(|(power, more): (u32, u64)| (1u64 << power) + more - 1);
        prop_oneof![near_powers, (any::<u64>(), 11u32..64).prop_map(|(bits, shift)| bits >> shift)]
    }

    proptest! {
        #[test]
        fn order_and_buckets_are_those_of_the_duration(nanos in durations(), more in durations()) {
            let quantized = QuantizedDuration::from_nanos(nanos);
            prop_assert!(quantized <= QuantizedDuration::from_nanos(nanos + more));
            let above_one = || ((nanos as f64).to_bits() - 1f64.to_bits()) >> DROPPED;
            let logarithm = (nanos > 0).then(|| i16::try_from(above_one()).unwrap());
            prop_assert_eq!(quantized.logarithm(), logarithm);
            let power = if nanos == 0 { 0 } else { nanos.next_power_of_two().ilog2() + 1 };
            prop_assert_eq!(quantized.power(), power as usize);
        }
    }

    #[test]
    fn the_longest_duration_fits() {
        assert_eq!(QuantizedDuration::from_nanos(u64::MAX), QuantizedDuration(1 << 14));
    }
}
