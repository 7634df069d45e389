//! The buckets of histograms of durations, which are less than 2 % wide.
//!
//! They are [logarithmic buckets](clew_model::log_buckets), except that 1, 2, 2.5, 3 and 5 times a
//! power of ten each have a bucket to themselves. Timeouts cluster at such numbers, so an SLO must
//! know exactly on which side of one a request is. The legacy format lacks these extra buckets.

use std::hint::select_unpredictable;

use clew_model::log_buckets::{integer_bounds, integer_bucket};

/// More than there are buckets, and a power of two, so that indexing needs no check.
const TABLE_LENGTH: usize = 4096;

const LEGACY_BUCKET_MAX: u16 = integer_bucket(u64::MAX);

/// The round durations, in tenths of a power of ten.
const ROUND_TENTHS: [u64; 5] = [10, 20, 25, 30, 50];

/// The longest round durations are some days.
const ROUND_POWER_MAX: u64 = 100_000_000_000_000;

struct BucketTables {
    /// For each logarithmic bucket, the first one that it is divided into.
    first: [u16; TABLE_LENGTH],
    /// For each bucket, its highest duration.
    high: [u64; TABLE_LENGTH],
    middle: [u64; TABLE_LENGTH],
    count: u16,
}

static TABLES: BucketTables = {
    let (zeros, highest) = ([0; TABLE_LENGTH], [u64::MAX; TABLE_LENGTH]);
    let mut tables =
        BucketTables { first: [0; TABLE_LENGTH], high: highest, middle: zeros, count: 0 };
    let (mut legacy, mut power, mut tenths) = (0, 1, 0);
    while legacy <= LEGACY_BUCKET_MAX {
        let (mut low, high) = integer_bounds(legacy);
        tables.first[legacy as usize] = tables.count;
        let round = power * ROUND_TENTHS[tenths];
        if power * 10 <= ROUND_POWER_MAX && round <= high {
            if round > low {
                tables.push(low, round - 1);
            }
            low = round;
            if round < high {
                tables.push(round, round);
                low += 1;
            }
            tenths = (tenths + 1) % ROUND_TENTHS.len();
            power *= if tenths == 0 { 10 } else { 1 };
        }
        tables.push(low, high);
        legacy += 1;
    }
    tables
};

impl BucketTables {
    const fn push(&mut self, low: u64, high: u64) {
        self.high[self.count as usize] = high;
        self.middle[self.count as usize] = low + (high - low) / 2;
        self.count += 1;
    }
}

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

#[inline]
pub(crate) fn duration_bucket(nanos: u64) -> u16 {
    let mut bucket = from_legacy_bucket(integer_bucket(nanos));
    while nanos > TABLES.high[usize::from(bucket) % TABLE_LENGTH] {
        bucket += 1;
    }
    bucket
}

/// The lowest of the buckets that a legacy bucket is divided into. So a request never seems slower
/// than it was.
#[inline]
pub(crate) fn from_legacy_bucket(legacy: u16) -> u16 {
    TABLES.first[usize::from(legacy.min(LEGACY_BUCKET_MAX))]
}

pub(crate) fn to_legacy_bucket(bucket: u16) -> u16 {
    integer_bucket(bounds(bucket).1)
}

/// The lowest and the highest duration in a bucket.
#[inline]
pub(crate) fn bounds(bucket: u16) -> (u64, u64) {
    let high = |bucket: u16| TABLES.high[usize::from(bucket) % TABLE_LENGTH];
    (bucket.checked_sub(1).map_or(0, |below| high(below).saturating_add(1)), high(bucket))
}

/// The threshold that `duration <= nanos` really has in a rollup. It is never lower, and equal for 1,
/// 2, 2.5, 3 and 5 times a power of ten.
pub fn effective_threshold(nanos: u64) -> u64 {
    bounds(duration_bucket(nanos)).1
}

/// The duration in the middle of a bucket. Decoding a rollup needs this for every value.
#[inline]
pub(crate) fn bucket_midpoint(bucket: u16) -> u64 {
    TABLES.middle[usize::from(bucket) % TABLE_LENGTH]
}

pub(crate) fn legacy_midpoint(legacy: u16) -> u64 {
    let (low, high) = integer_bounds(legacy.min(LEGACY_BUCKET_MAX));
    low + (high - low) / 2
}

/// Approximate sum of all durations in some buckets. Wraps on overflow.
pub(crate) fn approximate_sum(bins: &[PackedBucket], midpoint: impl Fn(u16) -> u64) -> u64 {
    let nanos = bins.iter().map(|bin| midpoint(bin.bucket()).wrapping_mul(bin.count()));
    nanos.fold(0, u64::wrapping_add)
}

/// The bucket with this number, if it exists.
#[inline]
pub(crate) fn bucket_numbered(number: u64) -> Option<u16> {
    u16::try_from(number).ok().filter(|bucket| *bucket < TABLES.count)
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

    #[test]
    fn round_durations_have_a_bucket_to_themselves() {
        for power in (0..14).map(|exponent| 10u64.pow(exponent)) {
            for round in ROUND_TENTHS.map(|tenths| tenths * power) {
                assert_eq!(bounds(duration_bucket(round)), (round, round));
                assert_eq!(to_legacy_bucket(duration_bucket(round)), integer_bucket(round));
            }
        }
        assert_eq!(effective_threshold(750_000_000), 754_974_719);
    }
}
