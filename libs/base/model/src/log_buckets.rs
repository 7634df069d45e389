//! The buckets of all logarithmic histograms. As in HdrHistogram, each power of two is divided into
//! buckets of equal width, so the bucket of a value is its exponent and the leading bits of its
//! fraction.
//!
//! There is one layout for integers and one for doubles. Both are part of stored formats.

/// Each power of two has 64 buckets of integers.
const INTEGER_FRACTION_BITS: u32 = 6;

/// The low bits of a double that do not affect its bucket. Seven bits of the fraction remain.
pub const FLOAT_DROPPED_BITS: u32 = 52 - 7;

const SIGN: u64 = 1 << 63;

/// The bucket of an integer. Small values have a bucket each.
#[inline]
#[allow(clippy::cast_possible_truncation, reason = "there are fewer than 4,096 buckets")]
pub const fn integer_bucket(value: u64) -> u16 {
    let bits = u64::BITS - value.leading_zeros();
    let shift = bits.saturating_sub(INTEGER_FRACTION_BITS + 1);
    (((shift as u64) << INTEGER_FRACTION_BITS) + (value >> shift)) as u16
}

/// The lowest and the highest integer in a bucket.
#[inline]
pub const fn integer_bounds(bucket: u16) -> (u64, u64) {
    let number = bucket as u64;
    let shift = (number >> INTEGER_FRACTION_BITS).saturating_sub(1);
    let low = (number - (shift << INTEGER_FRACTION_BITS)) << shift;
    (low, low + ((1 << shift) - 1))
}

/// The bucket of a double. Buckets are ordered like their values.
#[inline]
pub const fn float_bucket(value: f64) -> u32 {
    let bits = (value + 0.0).to_bits();
    // Negative values have all bits flipped, others only the sign.
    let ordered = bits ^ ((bits.cast_signed() >> 63).cast_unsigned() | SIGN);
    (ordered >> FLOAT_DROPPED_BITS) as u32
}

/// The lower and upper bound of a bucket of doubles as absolute values, and whether it is negative.
pub fn float_bounds(bucket: u32) -> (f64, f64, bool) {
    let (ordered, width) = (u64::from(bucket) << FLOAT_DROPPED_BITS, 1 << FLOAT_DROPPED_BITS);
    let is_negative = ordered & SIGN == 0;
    let bits = if is_negative { !ordered & !(width - 1) } else { ordered } & !SIGN;
    (f64::from_bits(bits), f64::from_bits(bits + width), is_negative)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn an_integer_is_within_its_bucket(bits: u64, shift in 0u32..64) {
            let value = bits >> shift;
            let (low, high) = integer_bounds(integer_bucket(value));
            prop_assert!((low..=high).contains(&value) && high - low <= low / 64);
        }
    }
}
