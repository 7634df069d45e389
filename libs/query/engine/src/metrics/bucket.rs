//! The buckets of `histogram_over_time`: powers of two, each named by its upper bound, as in Tempo.

/// Number of distinct exponents of a double.
pub(super) const EXPONENTS: usize = 1 << 11;
const FRACTION_BITS: u32 = 52;

/// The exponent bits of a value's bucket, which identify it.
#[inline]
pub(super) fn bucket_exponent(value: f64) -> u32 {
    let positive = if value > 0.0 { value } else { 0.0 };
    (positive.to_bits().wrapping_add((1 << FRACTION_BITS) - 1) >> FRACTION_BITS) as u32
}

/// The smallest power of two that is not less than the value, or 0 if the value is not positive.
pub(super) fn histogram_bucket(value: f64) -> f64 {
    f64::from_bits(u64::from(bucket_exponent(value)) << FRACTION_BITS).min(f64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_includes_its_upper_bound() {
        for (value, bucket) in [
            (0.0, 0.0),
            (-3.0, 0.0),
            (0.3, 0.5),
            (1.0, 1.0),
            (1.5, 2.0),
            (2.0, 2.0),
            (1025.0, 2048.0),
            (f64::MAX, f64::MAX),
        ] {
            assert_eq!(histogram_bucket(value), bucket);
        }
    }
}
