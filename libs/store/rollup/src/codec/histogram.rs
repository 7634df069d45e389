//! Writes histograms as bits. This takes up about half as much space as listing the buckets.
//!
//! The reader knows the first and the last bucket, and the total count. There are two codes:
//!
//! - **Distances**, if there are fewer values than buckets. For each value but the first and the
//!   last, this is the number of buckets since the value before. It is much quicker to read.
//! - **Halves**. The first number is the count of the lower half of the buckets. This is repeated
//!   for each half, down to single buckets. Empty halves need no bits. Counts near the middle of
//!   the possible range are the most likely, so they have shorter codes.

use super::bits::{BitReader, BitWriter};
use super::input::{OUT_OF_RANGE, RollupDecodeError, SHORT};
use crate::buckets::{PackedBucket, approximate_sum, bucket_midpoint};
use crate::histogram::DurationHistogram;

/// Buckets that are not empty, in ascending order.
type SparseBuckets = [PackedBucket];

/// Consecutive buckets, and what the reader knows about them so far.
#[derive(Clone, Copy)]
struct BucketRange {
    first: u16,
    last: u16,
    /// Total count of these buckets.
    total: u64,
    /// Whether the first and the last bucket are known not to be empty.
    has_ends: (bool, bool),
}

impl BucketRange {
    fn new((first, last): (u16, u16), total: u64) -> BucketRange {
        BucketRange { first, last, total, has_ends: (true, true) }
    }

    /// The number of low bits of each distance, or `None` if there are too many values for that.
    #[inline]
    fn distance_bits(&self) -> Option<u32> {
        let values = u16::try_from(self.total).ok()?;
        (self.last - self.first).checked_div(values)?.checked_ilog2()
    }

    /// Whether the reader knows everything.
    const fn is_plain(&self) -> bool {
        self.total == 0 || self.first == self.last
    }

    /// Whether the ends that are known not to be empty account for all values, with one each.
    fn has_only_ends(&self) -> bool {
        self.total == u64::from(self.has_ends.0) + u64::from(self.has_ends.1)
    }

    /// Whether there is only one value. Then its bucket is all that is missing.
    const fn is_one(&self) -> bool {
        self.total == 1 && !self.has_ends.0 && !self.has_ends.1
    }

    /// The minimum count of the lower half, and how many more it can have.
    fn bounds(&self) -> (u64, u64) {
        let (low, high) = (u64::from(self.has_ends.0), u64::from(self.has_ends.1));
        (low, self.total.saturating_sub(low + high))
    }

    const fn middle(&self) -> u16 {
        self.first + (self.last - self.first) / 2
    }

    /// Both halves, given the count of the lower one.
    fn halves(&self, lower: u64) -> [BucketRange; 2] {
        let (middle, (has_first, has_last)) = (self.middle(), self.has_ends);
        [
            BucketRange { last: middle, total: lower, has_ends: (has_first, false), ..*self },
            BucketRange {
                first: middle + 1,
                total: self.total.saturating_sub(lower),
                has_ends: (false, has_last),
                ..*self
            },
        ]
    }
}

impl BitWriter {
    /// Adds a histogram. The reader has to know its first and last bucket and its total.
    pub(super) fn put_histogram(&mut self, buckets: &SparseBuckets, total: u64) {
        if let [first, .., last] = buckets {
            let range = BucketRange::new((first.bucket(), last.bucket()), total);
            match range.distance_bits() {
                Some(bits) => self.put_distances(buckets, bits),
                None => self.put_range(buckets, range),
            }
        }
    }

    fn put_distances(&mut self, buckets: &SparseBuckets, bits: u32) {
        let mut before = buckets[0].bucket();
        for (at, bin) in buckets.iter().enumerate() {
            let is_end = at == 0 || at + 1 == buckets.len();
            for _ in u64::from(is_end)..bin.count() {
                self.put_rice(bin.bucket() - std::mem::replace(&mut before, bin.bucket()), bits);
            }
        }
    }

    fn put_range(&mut self, buckets: &SparseBuckets, range: BucketRange) {
        if range.is_plain() || range.has_only_ends() {
            return;
        }
        if range.is_one() {
            let at = buckets.first().map_or(range.first, |bin| bin.bucket());
            return self
                .put_up_to(u64::from(at - range.first), u64::from(range.last - range.first));
        }
        let middle = range.middle();
        let (mut below, mut lower) = (0, 0u64);
        for bin in buckets.iter().take_while(|bin| bin.bucket() <= middle) {
            (below, lower) = (below + 1, lower.saturating_add(bin.count()));
        }
        let (least, more_max) = range.bounds();
        // This is only out of range if the total exceeds 64 bits.
        let more = lower.saturating_sub(least).min(more_max);
        self.put_up_to(more, more_max);
        let ([low, high], (below, above)) = (range.halves(least + more), buckets.split_at(below));
        self.put_range(below, low);
        self.put_range(above, high);
    }
}

impl BitReader<'_> {
    /// Decodes a histogram into `found`, which must be empty, and returns its [estimated
    /// sum](approximate_sum). `ends` are its first and last bucket. Without `has_distances`, it always
    /// uses the halves code.
    #[inline]
    pub(super) fn histogram(
        &mut self,
        ends: (u16, u16),
        total: u64,
        has_distances: bool,
        found: &mut DurationHistogram,
    ) -> Result<u64, RollupDecodeError> {
        if ends.0 < ends.1 && total < 2 {
            return Err(RollupDecodeError("a histogram has a wrong total"));
        }
        if total == 1 {
            found.make_unsorted(1)[0] = ends.0;
            return Ok(bucket_midpoint(ends.0));
        }
        let range = BucketRange::new(ends, total);
        let nanos = match range.distance_bits().filter(|_| has_distances) {
            Some(bits) => self.distances(range, bits, found)?,
            None => {
                let most = u16::try_from(total).unwrap_or(u16::MAX).min(ends.1 - ends.0 + 1);
                let mut bins = Vec::with_capacity(most.into());
                self.range(range, &mut bins);
                let nanos = approximate_sum(&bins, bucket_midpoint);
                *found = DurationHistogram::from_bins(bins);
                nanos
            }
        };
        if self.is_beyond_end() { Err(SHORT) } else { Ok(nanos) }
    }

    /// There must be at least two values.
    #[inline]
    #[allow(clippy::cast_possible_truncation, reason = "buckets and values are few, or damaged")]
    fn distances(
        &mut self,
        range: BucketRange,
        bits: u32,
        found: &mut DurationHistogram,
    ) -> Result<u64, RollupDecodeError> {
        let [first, between @ .., last] = found.make_unsorted(range.total as usize) else {
            return Err(OUT_OF_RANGE);
        };
        (*first, *last) = (range.first, range.last);
        let mut nanos = bucket_midpoint(range.first).wrapping_add(bucket_midpoint(range.last));
        // A copy stays in registers.
        let (mut reader, mut bucket) = (*self, u64::from(range.first));
        let mut put = |place: &mut u16, distance: u32| {
            bucket = bucket.wrapping_add(distance.into());
            *place = bucket as u16;
            nanos = nanos.wrapping_add(bucket_midpoint(bucket as u16));
        };
        let (fours, rest) = between.as_chunks_mut::<4>();
        for four in fours {
            four.iter_mut().zip(reader.four_rice(bits)).for_each(|(place, more)| put(place, more));
        }
        rest.iter_mut().for_each(|place| put(place, reader.rice(bits)));
        *self = reader;
        if bucket > range.last.into() { Err(OUT_OF_RANGE) } else { Ok(nanos) }
    }

    fn range(&mut self, mut range: BucketRange, found: &mut Vec<PackedBucket>) {
        while !range.is_plain() {
            if range.has_only_ends() {
                found.extend(range.has_ends.0.then_some(PackedBucket::new(range.first, 1)));
                return found.extend(range.has_ends.1.then_some(PackedBucket::new(range.last, 1)));
            }
            if range.is_one() {
                let at = self.up_to(u64::from(range.last - range.first));
                let [low, high, ..] = at.to_le_bytes();
                range.first += u16::from_le_bytes([low, high]);
                break;
            }
            let (least, more_max) = range.bounds();
            let [low, high] = range.halves(least + self.up_to(more_max));
            self.range(low, found);
            range = high;
        }
        if range.total > 0 {
            found.push(PackedBucket::new(range.first, range.total));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(
        reader: &mut BitReader<'_>,
        ends: (u16, u16),
        total: u64,
        has_distances: bool,
    ) -> Result<(Vec<PackedBucket>, u64), RollupDecodeError> {
        let mut found = DurationHistogram::default();
        let nanos = reader.histogram(ends, total, has_distances, &mut found)?;
        Ok((found.bins().into_owned(), nanos))
    }

    proptest! {
        #[test]
        fn sparse_and_dense_histograms_come_back(
            counts in prop::collection::btree_map(0u16..100, 1u64..5, 1..60),
            outlier in prop::option::of(100u16..3775),
        ) {
            let all = counts.into_iter().chain(outlier.map(|bucket| (bucket, 2)));
            let bins: Vec<PackedBucket> = all.map(|(bucket, count)| PackedBucket::new(bucket, count)).collect();
            let total = bins.iter().map(|bin| bin.count()).sum();
            let mut writer = BitWriter::default();
            writer.put_histogram(&bins, total);
            let ends = (bins[0].bucket(), bins[bins.len() - 1].bucket());
            let expected = Ok((bins.clone(), approximate_sum(&bins, bucket_midpoint)));
            let found = read(&mut BitReader::new(&writer.finish()), ends, total, true);
            prop_assert_eq!(&found, &expected);

            let mut writer = BitWriter::default();
            writer.put_range(&bins, BucketRange::new(ends, total));
            let found = read(&mut BitReader::new(&writer.finish()), ends, total, false);
            prop_assert_eq!(found, expected);
        }
    }

    #[test]
    fn distances_keep_their_format() {
        let bins =
            [(10, 2), (13, 1), (22, 1), (30, 1)].map(|(at, count)| PackedBucket::new(at, count));
        let mut writer = BitWriter::default();
        writer.put_histogram(&bins, 5);
        // The distances 0, 3 and 9, each with two low bits: 100, 111 and 00101.
        assert_eq!(writer.finish(), [0b1001_1100, 0b1010_0000]);
    }

    #[test]
    fn histograms_come_back_in_few_bits() {
        let even: Vec<(u16, u64)> = (0..128).map(|at| (100 + at * 2, 1)).collect();
        let histograms =
            [even, vec![(7, 1)], vec![(0, u64::MAX / 2), (3775, 5)], vec![(5, 9), (6, 1), (90, 3)]];
        let bins =
            |one: Vec<_>| one.into_iter().map(|(at, count)| PackedBucket::new(at, count)).collect();
        let histograms: [Vec<PackedBucket>; 4] = histograms.map(bins);
        let total = |buckets: &SparseBuckets| buckets.iter().map(|bin| bin.count()).sum::<u64>();
        let written = |histograms: &[Vec<PackedBucket>]| {
            let mut writer = BitWriter::default();
            histograms.iter().for_each(|one| writer.put_histogram(one, total(one)));
            writer.finish()
        };
        let first = written(&histograms[..1]).len();
        assert!(first < 64, "{first} bytes for 128 buckets");
        let bytes = written(&histograms);
        let reader = &mut BitReader::new(&bytes);
        for one in &histograms {
            let ends = (one[0].bucket(), one[one.len() - 1].bucket());
            assert_eq!(read(reader, ends, total(one), true).unwrap().0, *one);
        }
        assert!(read(reader, (0, 3775), 1, true).is_err());
        assert_eq!(read(reader, (0, 3775), 1000, false), Err(SHORT));
        assert!(read(reader, (0, 3775), 1000, true).is_err());
    }
}
