//! The buckets of histograms of durations, which are less than 1 % wide.

use std::hint::select_unpredictable;

/// Each power of two is divided into 2 to the power of this many buckets of equal width.
const FRACTION_BITS: u32 = 6;

/// A bucket and its count in one word.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PackedBucket(u64);

impl PackedBucket {
    const COUNT_BITS: u32 = 48;
    const COUNT_MAX: u64 = (1 << PackedBucket::COUNT_BITS) - 1;

    #[inline]
    pub(crate) fn new(bucket: u16, count: u64) -> PackedBucket {
        PackedBucket(
            u64::from(bucket) << PackedBucket::COUNT_BITS | count.min(PackedBucket::COUNT_MAX),
        )
    }

    /// The count must not be at its limit.
    #[inline]
    const fn incremented(self) -> PackedBucket {
        PackedBucket(self.0.wrapping_add(1))
    }

    #[inline]
    pub(crate) const fn bucket(self) -> u16 {
        (self.0 >> PackedBucket::COUNT_BITS) as u16
    }

    #[inline]
    pub(crate) const fn count(self) -> u64 {
        self.0 & PackedBucket::COUNT_MAX
    }
}

/// The bucket of a duration: its exponent, followed by the leading bits of the fraction.
#[inline]
#[allow(clippy::cast_possible_truncation, reason = "there are fewer than 4,096 buckets")]
pub(crate) const fn duration_bucket(nanos: u64) -> u16 {
    let bits = u64::BITS - nanos.leading_zeros();
    let shift = bits.saturating_sub(FRACTION_BITS + 1);
    (((shift as u64) << FRACTION_BITS) + (nanos >> shift)) as u16
}

/// The lowest and the highest duration in a bucket.
#[inline]
pub(crate) const fn bounds(bucket: u16) -> (u64, u64) {
    let number = bucket as u64;
    // The shortest durations have a bucket each.
    let shift = (number >> FRACTION_BITS).saturating_sub(1);
    let low = (number - (shift << FRACTION_BITS)) << shift;
    (low, low + ((1 << shift) - 1))
}

/// The duration in the middle of a bucket. Decoding a rollup needs this for every value.
#[inline]
pub(crate) fn bucket_midpoint(bucket: u16) -> u64 {
    static MIDDLES: [u64; 4096] = {
        let (mut middles, mut bucket) = ([0; 4096], 0);
        while bucket <= duration_bucket(u64::MAX) {
            let (low, high) = bounds(bucket);
            middles[bucket as usize] = low + (high - low) / 2;
            bucket += 1;
        }
        middles
    };
    MIDDLES[usize::from(bucket) % MIDDLES.len()]
}

/// Approximate sum of all durations in some buckets. Wraps on overflow.
pub(crate) fn approximate_sum(bins: &[PackedBucket]) -> u64 {
    let nanos = bins.iter().map(|bin| bucket_midpoint(bin.bucket()).wrapping_mul(bin.count()));
    nanos.fold(0, u64::wrapping_add)
}

/// The bucket with this number, if it exists.
#[inline]
pub(crate) fn bucket_numbered(number: u64) -> Option<u16> {
    u16::try_from(number).ok().filter(|bucket| *bucket <= duration_bucket(u64::MAX))
}

/// Adds two lists of bins in ascending order.
pub(crate) fn merge_bins(own: &[PackedBucket], others: &[PackedBucket]) -> Vec<PackedBucket> {
    let mut sum = Vec::with_capacity(own.len() + others.len());
    let (mut own_at, mut other_at) = (0, 0);
    // Written without a branch, because it would be unpredictable.
    while let (Some(left), Some(right)) = (own.get(own_at), others.get(other_at)) {
        let lower = PackedBucket(left.0.min(right.0));
        let both = PackedBucket::new(left.bucket(), left.count() + right.count());
        sum.push(select_unpredictable(left.bucket() == right.bucket(), both, lower));
        own_at += usize::from(left.bucket() <= right.bucket());
        other_at += usize::from(right.bucket() <= left.bucket());
    }
    sum.extend_from_slice(&own[own_at..]);
    sum.extend_from_slice(&others[other_at..]);
    sum
}

/// Run-length encodes a sorted list of buckets.
pub(crate) fn run_length_encode(buckets: &[u16]) -> Vec<PackedBucket> {
    let Some(first) = buckets.first() else { return Vec::new() };
    let (mut bins, mut at) = (vec![PackedBucket::default(); buckets.len()], 0);
    let mut bin = PackedBucket::new(*first, 0);
    for bucket in buckets {
        // Written without a branch, because it would be unpredictable.
        let is_new = *bucket != bin.bucket();
        bin = select_unpredictable(is_new, PackedBucket::new(*bucket, 1), bin.incremented());
        at += usize::from(is_new);
        bins[at] = bin;
    }
    bins.truncate(at + 1);
    bins
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_follow_one_another_without_gaps() {
        let mut next = 0;
        for bucket in 0..duration_bucket(u64::MAX) {
            let (low, high) = bounds(bucket);
            assert_eq!((low, duration_bucket(low), duration_bucket(high)), (next, bucket, bucket));
            next = high + 1;
        }
        assert_eq!(bounds(duration_bucket(u64::MAX)), (next, u64::MAX));
    }
}
