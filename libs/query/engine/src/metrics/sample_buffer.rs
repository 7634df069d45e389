//! Unweighted samples of a distribution, in no particular order.

use std::hint::select_unpredictable;

/// A bucket number in 16 bits, relative to the bucket of 1.0. This covers zero, and positive
/// values between 2^-256 and 2^256.
pub(super) type CompactBucket = i16;

/// Bytes of a vector register, or a multiple of that.
const PADDED: usize = 32;

/// A rank is first searched near the maximum if at most one in this many values is higher.
const TAIL_SHARE: usize = 32;

/// The values in wire format, so that leaves can send them without a copy.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct SampleBuffer(Vec<u8>);

/// A value in wire format.
pub(super) type EncodedSample = [u8; 2];

impl SampleBuffer {
    pub(super) fn with_capacity(values: usize) -> SampleBuffer {
        SampleBuffer(Vec::with_capacity(values * size_of::<EncodedSample>()))
    }

    pub(super) fn from_encoded(values: &[EncodedSample]) -> SampleBuffer {
        SampleBuffer(values.as_flattened().to_vec())
    }

    /// `None` if the length is not a multiple of the sample size.
    pub(super) fn from_bytes(bytes: Vec<u8>) -> Option<SampleBuffer> {
        bytes.len().is_multiple_of(size_of::<EncodedSample>()).then_some(SampleBuffer(bytes))
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.0
    }

    pub(super) const fn len(&self) -> usize {
        self.0.len() / size_of::<EncodedSample>()
    }

    #[inline]
    pub(super) fn push(&mut self, value: CompactBucket) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    pub(super) fn extend(&mut self, other: &SampleBuffer) {
        self.0.extend_from_slice(&other.0);
    }

    pub(super) fn values(&self) -> impl Iterator<Item = CompactBucket> {
        self.0.as_chunks().0.iter().copied().map(CompactBucket::from_le_bytes)
    }

    /// The value at a position in ascending order. Bisection needs about ten passes over the
    /// values, but these are vectorised and have no branches, so it is quicker than a selection.
    pub(super) fn nth(&self, position: usize) -> CompactBucket {
        let extend =
            |(low, high): (CompactBucket, CompactBucket), value| (low.min(value), high.max(value));
        let (mut low, mut high) =
            self.values().fold((CompactBucket::MAX, CompactBucket::MIN), extend);
        let from_top = self.len() - position;
        if from_top <= 1 {
            return high;
        }
        if from_top <= self.len() / TAIL_SHARE {
            match self.distance_below(high, from_top) {
                u8::MAX => high -= CompactBucket::from(u8::MAX),
                distance => return high - CompactBucket::from(distance),
            }
        }
        while low < high {
            // The mean, rounded down.
            let middle = (low & high) + ((low ^ high) >> 1);
            let is_above = self.count_above(middle) >= from_top;
            (low, high) = select_unpredictable(is_above, (middle + 1, high), (low, middle));
        }
        low
    }

    fn count_above(&self, limit: CompactBucket) -> usize {
        let count = |sum: u16, value: &EncodedSample| {
            sum.wrapping_add(u16::from(CompactBucket::from_le_bytes(*value) > limit))
        };
        let parts = self.0.as_chunks().0.chunks(u16::MAX.into());
        parts.map(|part| usize::from(part.iter().fold(0, count))).sum()
    }

    /// How far the nth highest value is below the highest, up to 255. Passes over single bytes take
    /// half the time.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is clamped")]
    fn distance_below(&self, highest: CompactBucket, nth: usize) -> u8 {
        let mut distances = Vec::with_capacity(self.len() + PADDED);
        let distance = |value| highest.saturating_sub(value).clamp(0, u8::MAX.into()) as u8;
        distances.extend(self.values().map(distance));
        distances.resize(self.len().next_multiple_of(PADDED), u8::MAX);
        let count_below = |limit: u8| -> usize {
            let count = |sum: u8, distance: &u8| sum.wrapping_add(u8::from(*distance < limit));
            distances.chunks(256 - PADDED).map(|part| usize::from(part.iter().fold(0, count))).sum()
        };
        let with_bit = |found: u8, bit: u32| {
            select_unpredictable(count_below(found | 1 << bit) >= nth, found, found | 1 << bit)
        };
        (0..u8::BITS).rev().fold(0, with_bit)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn values_are_found_by_position(
            mut values in prop::collection::vec(prop_oneof![any::<CompactBucket>(), 32_700i16..], 1..700),
            shift in 0u32..14,
            at: prop::sample::Index,
        ) {
            let mut samples = SampleBuffer::default();
            for value in &mut values {
                *value >>= shift;
                samples.push(*value);
            }
            values.sort_unstable();
            for position in (0..values.len()).rev().take(25).chain([at.index(values.len())]) {
                prop_assert_eq!(samples.nth(position), values[position]);
            }
        }
    }
}
