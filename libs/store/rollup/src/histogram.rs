//! A histogram of durations. Quantiles have an error of less than 1 %, however many histograms are
//! added.
//!
//! Most series have only a few durations per minute, and nearly each has a bucket of its own. These
//! are kept as a plain list, which is a quarter of the size and is added by appending it.

use std::borrow::Cow;
use std::ops::Deref;

use smallvec::SmallVec;

use crate::buckets::{
    PackedBucket, bounds, bucket_midpoint, duration_bucket, merge_bins, run_length_encode,
};

/// Above this many, durations are counted by bucket.
const UNSORTED_MAX: usize = 1024;

/// Up to this many durations are subtracted by searching for each.
const SEARCHED_MAX: usize = 32;

/// This many durations need no allocation.
const INLINE: usize = 11;

/// So many buckets become one in a coarse histogram. There are fewer than 4,096 in all.
const JOINED_BUCKETS: u16 = 8;
const WIDE_BUCKETS: usize = 4096 / JOINED_BUCKETS as usize;

/// The buckets of single durations, in any order.
type UnsortedBuckets = SmallVec<u16, INLINE>;

/// Buckets that are not empty, in ascending order. Where histograms are not selected, every cell has
/// a single one, so that needs no allocation.
#[derive(Debug, Clone)]
enum CountedBuckets {
    One(PackedBucket),
    Many(Box<[PackedBucket]>),
}

impl Default for CountedBuckets {
    fn default() -> CountedBuckets {
        CountedBuckets::Many(Box::default())
    }
}

impl Deref for CountedBuckets {
    type Target = [PackedBucket];

    #[inline]
    fn deref(&self) -> &[PackedBucket] {
        match self {
            CountedBuckets::One(bin) => std::slice::from_ref(bin),
            CountedBuckets::Many(bins) => bins,
        }
    }
}

/// The sum of both lists.
#[derive(Debug, Clone, Default)]
pub struct DurationHistogram {
    unsorted: UnsortedBuckets,
    counted: CountedBuckets,
}

impl PartialEq for DurationHistogram {
    fn eq(&self, other: &DurationHistogram) -> bool {
        self.bins() == other.bins()
    }
}

impl Eq for DurationHistogram {}

impl DurationHistogram {
    /// Makes room for this many durations in an empty histogram. The caller fills in their buckets,
    /// which must be [valid](crate::buckets::bucket_numbered).
    #[inline]
    pub(crate) fn make_unsorted(&mut self, count: usize) -> &mut [u16] {
        match count <= INLINE {
            true => self.unsorted = UnsortedBuckets::inline_with_length([0; INLINE], count),
            false => self.unsorted = UnsortedBuckets::from_vec(vec![0; count]),
        }
        &mut self.unsorted
    }

    /// The buckets must be valid and in ascending order, and none may be empty.
    #[inline]
    pub(crate) fn from_bins(bins: impl Into<Box<[PackedBucket]>>) -> DurationHistogram {
        let counted = CountedBuckets::Many(bins.into());
        DurationHistogram { unsorted: UnsortedBuckets::new(), counted }
    }

    /// This many durations in the lowest bucket, for a histogram that is not wanted.
    #[inline]
    pub(crate) fn count_only(count: u64) -> DurationHistogram {
        let counted = match count {
            0 => CountedBuckets::default(),
            _ => CountedBuckets::One(PackedBucket::new(0, count)),
        };
        DurationHistogram { unsorted: UnsortedBuckets::new(), counted }
    }

    /// Adds a duration.
    pub fn count(&mut self, nanos: u64) {
        self.count_bucket(duration_bucket(nanos));
    }

    #[inline]
    pub(crate) fn count_bucket(&mut self, bucket: u16) {
        self.unsorted.push(bucket);
        self.count_if_crowded();
    }

    /// Saves later readers from sorting a copy.
    pub(crate) fn sort(&mut self) {
        self.unsorted.sort_unstable();
    }

    pub fn merge(&mut self, other: &DurationHistogram) {
        self.unsorted.extend(&other.unsorted);
        match (&*self.counted, &*other.counted) {
            (_, []) => {}
            ([], _) => self.counted = other.counted.clone(),
            ([own], [more]) if own.bucket() == more.bucket() => {
                let sum = PackedBucket::new(own.bucket(), own.count() + more.count());
                self.counted = CountedBuckets::One(sum);
            }
            (own, more) => self.counted = CountedBuckets::Many(merge_bins(own, more).into()),
        }
        self.count_if_crowded();
    }

    #[inline]
    fn count_if_crowded(&mut self) {
        if self.unsorted.len() > UNSORTED_MAX {
            *self = DurationHistogram::sum(std::iter::once(&*self));
        }
    }

    /// The sum of many histograms.
    pub fn sum<'a>(
        parts: impl Iterator<Item = &'a DurationHistogram> + Clone,
    ) -> DurationHistogram {
        let Some((first, last)) = DurationHistogram::bucket_extent(parts.clone()) else {
            return DurationHistogram::default();
        };
        let entries: usize =
            parts.clone().map(|part| part.unsorted.len() + part.counted.len()).sum();
        if entries * 8 < usize::from(last - first) {
            let mut sum = DurationHistogram::default();
            parts.for_each(|part| sum.merge(part));
            return sum;
        }
        let mut counts = vec![0u64; usize::from(last - first) + 1];
        for part in parts {
            part.for_each(|bucket, count| {
                let sum = &mut counts[usize::from(bucket.wrapping_sub(first))];
                *sum = sum.saturating_add(count);
            });
        }
        let (mut bins, mut used) = (vec![PackedBucket::default(); counts.len().min(entries)], 0);
        // The last count is not zero, so there is always room.
        for (bucket, count) in (first..).zip(counts) {
            bins[used] = PackedBucket::new(bucket, count);
            used += usize::from(count > 0);
        }
        DurationHistogram::from_bins(&bins[..used])
    }

    /// Removes the durations that both have from both, and returns their number.
    pub(crate) fn cancel(&mut self, other: &mut DurationHistogram) -> u64 {
        let are_unsorted = self.counted.is_empty() && other.counted.is_empty();
        if are_unsorted && other.unsorted.len() <= SEARCHED_MAX {
            let before = other.unsorted.len();
            other.unsorted.retain(|bucket| {
                let at = self.unsorted.iter().position(|own| own == bucket);
                at.map(|at| self.unsorted.remove(at)).is_none()
            });
            return (before - other.unsorted.len()) as u64;
        }
        let (mut own, mut others) = (self.bins().into_owned(), other.bins().into_owned());
        let mut total = 0u64;
        for bin in &mut others {
            if let Ok(at) = own.binary_search_by_key(&bin.bucket(), |own| own.bucket()) {
                let common = own[at].count().min(bin.count());
                own[at] = PackedBucket::new(bin.bucket(), own[at].count() - common);
                *bin = PackedBucket::new(bin.bucket(), bin.count() - common);
                total = total.saturating_add(common);
            }
        }
        for (histogram, mut bins) in [(self, own), (other, others)] {
            bins.retain(|bin| bin.count() > 0);
            *histogram = DurationHistogram::from_bins(bins);
        }
        total
    }

    /// Moves durations to other buckets. `renumber` must keep their order.
    pub(crate) fn renumber(&mut self, renumber: impl Fn(u16) -> u16) {
        self.unsorted.iter_mut().for_each(|bucket| *bucket = renumber(*bucket));
        let mut bins = self.counted.to_vec();
        bins.iter_mut()
            .for_each(|bin| *bin = PackedBucket::new(renumber(bin.bucket()), bin.count()));
        bins.dedup_by(|next, bin| {
            let is_same = next.bucket() == bin.bucket();
            if is_same {
                *bin = PackedBucket::new(bin.bucket(), bin.count() + next.count());
            }
            is_same
        });
        self.counted = CountedBuckets::Many(bins.into());
    }

    /// Visits numbers of buckets with counts, in any order. A bucket may occur repeatedly.
    #[inline]
    pub fn for_each(&self, mut visit: impl FnMut(u16, u64)) {
        self.unsorted.iter().for_each(|bucket| visit(*bucket, 1));
        self.counted.iter().for_each(|bin| visit(bin.bucket(), bin.count()));
    }

    /// The numbers of the first and the last bucket that are not empty in any of the histograms.
    pub fn bucket_extent<'a>(
        all: impl Iterator<Item = &'a DurationHistogram>,
    ) -> Option<(u16, u16)> {
        let (mut first, mut last) = (i16::MAX, -1);
        // There are fewer than 4,096 buckets, and signed numbers are quicker to compare in bulk.
        let mut include = |bucket: u16| {
            (first, last) = (first.min(bucket.cast_signed()), last.max(bucket.cast_signed()));
        };
        for DurationHistogram { unsorted, counted } in all {
            unsorted.iter().copied().for_each(&mut include);
            counted.first().into_iter().chain(counted.last()).for_each(|bin| include(bin.bucket()));
        }
        (first <= last).then_some((first.cast_unsigned(), last.cast_unsigned()))
    }

    /// The buckets that are not empty, in ascending order.
    pub(crate) fn bins(&self) -> Cow<'_, [PackedBucket]> {
        if self.unsorted.is_empty() {
            return Cow::Borrowed(&self.counted);
        }
        let mut unsorted = Cow::Borrowed(&*self.unsorted);
        if !unsorted.is_sorted() {
            // A stable sort merges runs that are already sorted.
            unsorted.to_mut().sort();
        }
        let bins = run_length_encode(&unsorted);
        Cow::Owned(if self.counted.is_empty() { bins } else { merge_bins(&self.counted, &bins) })
    }

    /// Puts the [bins](Self::bins) into a buffer, which saves most histograms an allocation.
    #[inline]
    pub(crate) fn copy_bins(&self, bins: &mut Vec<PackedBucket>) {
        bins.clear();
        if self.unsorted.spilled() || !self.counted.is_empty() {
            return bins.extend_from_slice(&self.bins());
        }
        let mut sorted = self.unsorted.clone();
        sorted.sort_unstable();
        let runs = sorted.chunk_by(|a, b| a == b);
        bins.extend(runs.map(|run| PackedBucket::new(run[0], run.len() as u64)));
    }

    /// Size in memory, without the struct itself.
    #[inline]
    pub fn bytes(&self) -> usize {
        let unsorted = if self.unsorted.spilled() { self.unsorted.capacity() } else { 0 };
        let counted = match &self.counted {
            CountedBuckets::One(_) => 0,
            CountedBuckets::Many(bins) => size_of_val(&**bins),
        };
        unsorted * size_of::<u16>() + counted
    }

    /// The lowest and highest duration and the count of each bucket that is not empty, in ascending
    /// order.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64, u64)> {
        let bins = self.bins();
        (0..bins.len()).map(move |at| {
            let (low, high) = bounds(bins[at].bucket());
            (low, high, bins[at].count())
        })
    }

    /// The lowest duration of each bucket with its count. This is quicker than [`Self::buckets`], but
    /// they come in any order, and may repeat.
    pub fn unordered_buckets(&self) -> impl Iterator<Item = (u64, u64)> {
        let counted = self.counted.iter().map(|bin| (bounds(bin.bucket()).0, bin.count()));
        self.unsorted.iter().map(|bucket| (bounds(*bucket).0, 1)).chain(counted)
    }

    /// The lowest duration of every bucket that there is, in the order of their numbers.
    pub fn lower_bounds() -> impl Iterator<Item = u64> {
        (0..=duration_bucket(u64::MAX)).map(|bucket| bounds(bucket).0)
    }

    /// Total number of durations.
    pub fn total(&self) -> u64 {
        self.counted
            .iter()
            .fold(self.unsorted.len() as u64, |sum, bin| sum.saturating_add(bin.count()))
    }

    /// The quantile in nanoseconds, or `None` if there are no durations.
    pub fn quantile(&self, quantile: f64) -> Option<u64> {
        #[allow(clippy::cast_precision_loss, reason = "a rank among billions may be one off")]
        let rank = quantile.clamp(0.0, 1.0) * self.total() as f64;
        let (mut seen, mut found) = (0.0, None);
        for bin in self.bins().iter() {
            #[allow(clippy::cast_precision_loss, reason = "see above")]
            let here = bin.count() as f64;
            found = Some(bucket_midpoint(bin.bucket()));
            seen += here;
            if seen >= rank {
                break;
            }
        }
        found
    }

    /// The [quantile](Self::quantile) of several histograms, each with its sampling weight.
    pub fn weighted_quantile<'a>(
        parts: impl IntoIterator<Item = (&'a DurationHistogram, f64)>,
        quantile: f64,
    ) -> Option<u64> {
        let mut counts = Vec::new();
        for (part, weight) in parts {
            part.for_each(|bucket, count| counts.push((bucket, count as f64 * weight)));
        }
        counts.sort_by_key(|(bucket, _)| *bucket);
        let rank = quantile.clamp(0.0, 1.0) * counts.iter().map(|(_, count)| count).sum::<f64>();
        let mut seen = 0.0;
        let found = counts.into_iter().find(|(_, count)| {
            seen += count;
            seen >= rank
        });
        found.map(|(bucket, _)| bucket_midpoint(bucket))
    }
}

/// Makes the buckets of histograms about a tenth wide.
pub(crate) struct HistogramCoarsener {
    /// The count of each wide bucket. All are zero between two histograms.
    counts: [u64; WIDE_BUCKETS],
    highest: u16,
}

impl HistogramCoarsener {
    pub(crate) fn new() -> HistogramCoarsener {
        HistogramCoarsener { counts: [0; WIDE_BUCKETS], highest: duration_bucket(u64::MAX) }
    }

    /// Moves the durations of adjacent buckets into the one in their middle.
    pub(crate) fn coarsen(&mut self, histogram: &mut DurationHistogram) {
        let middle = |wide: u16| (wide * JOINED_BUCKETS + JOINED_BUCKETS / 2).min(self.highest);
        if histogram.counted.is_empty() && histogram.unsorted.len() <= SEARCHED_MAX {
            histogram.unsorted.iter_mut().for_each(|at| *at = middle(*at / JOINED_BUCKETS));
            return;
        }
        let (mut first, mut last) = (u16::MAX, 0);
        histogram.for_each(|bucket, count| {
            let wide = bucket / JOINED_BUCKETS;
            let sum = &mut self.counts[usize::from(wide) % WIDE_BUCKETS];
            (*sum, first, last) = (sum.wrapping_add(count), first.min(wide), last.max(wide));
        });
        let counts = &mut self.counts[usize::from(first)..=usize::from(last)];
        let mut bins = Vec::with_capacity(counts.iter().filter(|count| **count > 0).count());
        for (wide, count) in (first..).zip(counts).filter(|(_, count)| **count > 0) {
            bins.push(PackedBucket::new(middle(wide), std::mem::take(count)));
        }
        *histogram = DurationHistogram::from_bins(bins);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Around the limits for searching and for counting.
    fn parts() -> impl Strategy<Value = Vec<Vec<u64>>> {
        let nanos = || prop_oneof![0u64..40, 0u64..1 << 30];
        vec(prop_oneof![3 => vec(nanos(), 0..40), 1 => vec(nanos(), 500..1200)], 1..5)
    }

    fn histogram(nanos: &[u64]) -> DurationHistogram {
        let mut durations = DurationHistogram::default();
        nanos.iter().for_each(|nanos| durations.count(*nanos));
        durations
    }

    fn expected(nanos: &[u64]) -> Vec<PackedBucket> {
        let mut counts = BTreeMap::new();
        nanos.iter().for_each(|nanos| *counts.entry(duration_bucket(*nanos)).or_default() += 1);
        counts.into_iter().map(|(bucket, count)| PackedBucket::new(bucket, count)).collect()
    }

    proptest! {
        #[test]
        fn sums_and_differences_do_not_depend_on_the_form(parts in parts()) {
            let each = Vec::from_iter(parts.iter().map(|part| histogram(part)));
            let mut sum = DurationHistogram::default();
            each.iter().for_each(|part| sum.merge(part));
            prop_assert_eq!(sum.bins(), expected(&parts.concat()));
            prop_assert_eq!(sum.total(), parts.concat().len() as u64);
            prop_assert_eq!(&DurationHistogram::sum(each.iter()), &sum);
            prop_assert!(sum.unsorted.len() <= UNSORTED_MAX);
            prop_assert_eq!(sum.cancel(&mut each[0].clone()), parts[0].len() as u64);
            prop_assert_eq!(sum.bins(), expected(&parts[1..].concat()));
        }
    }

    #[test]
    fn a_coarse_histogram_keeps_its_total_and_roughly_its_quantiles() {
        let fine = histogram(&Vec::from_iter((1..=900).map(|at| at * 99_991)));
        let mut coarse = fine.clone();
        HistogramCoarsener::new().coarsen(&mut coarse);
        assert!(coarse.total() == fine.total() && coarse.bytes() * 3 < fine.bytes());
        for quantile in [0.1, 0.5, 0.99] {
            let [exact, found] = [&fine, &coarse].map(|of| of.quantile(quantile).unwrap());
            assert!(found.abs_diff(exact) * 14 < exact, "{quantile}: {found}, not {exact}");
        }
    }

    #[test]
    fn quantiles_are_less_than_one_percent_off() {
        let mut durations = DurationHistogram::default();
        (1..=100_000u64).for_each(|at| durations.count(at * 997));
        for percent in [1u64, 10, 50, 90, 99, 100] {
            let exact = percent * 1000 * 997;
            let found = durations.quantile(percent as f64 / 100.0).unwrap();
            assert!(found.abs_diff(exact) * 100 < exact, "{percent} %: {found}, not {exact}");
        }
    }
}
