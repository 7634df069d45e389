//! A histogram of durations. Quantiles have an error of less than 1 %, however many histograms are
//! added.

use std::hint::select_unpredictable;

/// Each power of two is divided into 2 to the power of this many buckets of equal width.
const FRACTION_BITS: u32 = 6;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Durations {
    /// Buckets that are not empty, in ascending order.
    buckets: Vec<Bin>,
}

/// A bucket and its count in one word. Histograms are most of the memory of a rollup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Bin(u64);

impl Bin {
    const COUNT_BITS: u32 = 48;
    const COUNT_MAX: u64 = (1 << Bin::COUNT_BITS) - 1;

    #[inline]
    pub(crate) fn new(bucket: u16, count: u64) -> Bin {
        Bin(u64::from(bucket) << Bin::COUNT_BITS | count.min(Bin::COUNT_MAX))
    }

    /// The count must not be at its limit.
    #[inline]
    pub(crate) const fn and_one_more(self) -> Bin {
        Bin(self.0.wrapping_add(1))
    }

    #[inline]
    pub(crate) const fn bucket(self) -> u16 {
        (self.0 >> Bin::COUNT_BITS) as u16
    }

    #[inline]
    pub(crate) const fn count(self) -> u64 {
        self.0 & Bin::COUNT_MAX
    }
}

/// The bucket of a duration: its exponent, followed by the leading bits of the fraction.
#[inline]
#[allow(clippy::cast_possible_truncation, reason = "there are fewer than 4,096 buckets")]
pub(crate) const fn bucket_of(nanos: u64) -> u16 {
    let bits = u64::BITS - nanos.leading_zeros();
    let shift = bits.saturating_sub(FRACTION_BITS + 1);
    (((shift as u64) << FRACTION_BITS) + (nanos >> shift)) as u16
}

/// The lowest and the highest duration in a bucket.
#[inline]
const fn bounds(bucket: u16) -> (u64, u64) {
    let number = bucket as u64;
    // The shortest durations have a bucket each.
    let shift = (number >> FRACTION_BITS).saturating_sub(1);
    let low = (number - (shift << FRACTION_BITS)) << shift;
    (low, low + ((1 << shift) - 1))
}

/// The duration in the middle of a bucket. Decoding a rollup needs this for every value.
#[inline]
pub(crate) fn middle_of(bucket: u16) -> u64 {
    static MIDDLES: [u64; 4096] = {
        let (mut middles, mut bucket) = ([0; 4096], 0);
        while bucket <= bucket_of(u64::MAX) {
            let (low, high) = bounds(bucket);
            middles[bucket as usize] = low + (high - low) / 2;
            bucket += 1;
        }
        middles
    };
    MIDDLES[usize::from(bucket) % MIDDLES.len()]
}

/// Approximate sum of all durations in some buckets. Wraps on overflow.
pub(crate) fn nanos_of(bins: &[Bin]) -> u64 {
    let nanos = bins.iter().map(|bin| middle_of(bin.bucket()).wrapping_mul(bin.count()));
    nanos.fold(0, u64::wrapping_add)
}

/// The bucket with this number, if it exists.
#[inline]
pub(crate) fn bucket_numbered(number: u64) -> Option<u16> {
    u16::try_from(number).ok().filter(|bucket| *bucket <= bucket_of(u64::MAX))
}

/// A stable counting sort by small keys.
fn sorted<T: Copy + Default>(items: &[T], key: impl Fn(&T) -> usize) -> Vec<T> {
    let mut next = vec![0; items.iter().map(&key).max().map_or(0, |last| last + 1)];
    items.iter().for_each(|item| next[key(item)] += 1);
    let mut before = 0;
    next.iter_mut().for_each(|count| before += std::mem::replace(count, before));
    let mut sorted = vec![T::default(); items.len()];
    for item in items {
        let place = &mut next[key(item)];
        sorted[*place] = *item;
        *place += 1;
    }
    sorted
}

impl Durations {
    /// Builds `count` histograms at once, from pairs of the number of a histogram and a bucket.
    pub(crate) fn of_each(count: usize, durations: &[(u32, u16)]) -> Vec<Durations> {
        let by_bucket = sorted(durations, |(_, bucket)| usize::from(*bucket));
        let by_number = sorted(&by_bucket, |(number, _)| *number as usize);
        let (mut all, mut runs) = (vec![Durations::default(); count], Vec::new());
        for of_one in by_number.chunk_by(|a, b| a.0 == b.0) {
            runs.resize(runs.len().max(of_one.len()), Bin::default());
            // Written without a branch, because it would be unpredictable.
            let (mut at, mut before, mut run) = (0, of_one[0].1, 0);
            for (_, bucket) in of_one {
                let is_same = std::mem::replace(&mut before, *bucket) == *bucket;
                at += usize::from(!is_same);
                run = select_unpredictable(is_same, run, 0) + 1;
                runs[at] = Bin::new(*bucket, run);
            }
            all[of_one[0].0 as usize].buckets = runs[..=at].to_vec();
        }
        all
    }

    /// This many durations in the lowest bucket, for a histogram that is not wanted.
    pub(crate) fn unknown(count: u64) -> Durations {
        Durations { buckets: Vec::from_iter((count > 0).then_some(Bin::new(0, count))) }
    }

    /// Adds a duration.
    pub fn count(&mut self, nanos: u64) {
        self.add(Bin::new(bucket_of(nanos), 1));
    }

    fn add(&mut self, bin: Bin) {
        match self.buckets.binary_search_by_key(&bin.bucket(), |known| known.bucket()) {
            Ok(at) => {
                self.buckets[at] = Bin::new(bin.bucket(), self.buckets[at].count() + bin.count());
            }
            Err(at) => self.buckets.insert(at, bin),
        }
    }

    pub fn absorb(&mut self, other: &Durations) {
        if self.buckets.is_empty() {
            self.buckets.clone_from(&other.buckets);
            return;
        }
        let is_few = other.buckets.len() <= 1 + self.buckets.len() / 8;
        // Growing would double the memory, and most histograms are only added to once or twice.
        if is_few && other.buckets.len() <= self.buckets.capacity() - self.buckets.len() {
            other.buckets.iter().for_each(|bin| self.add(*bin));
            return;
        }
        let (own, others) = (&*self.buckets, &*other.buckets);
        let mut sum = Vec::with_capacity(own.len() + others.len());
        let (mut own_at, mut other_at) = (0, 0);
        // Written without a branch, because it would be unpredictable.
        while let (Some(left), Some(right)) = (own.get(own_at), others.get(other_at)) {
            let lower = Bin(left.0.min(right.0));
            let both = Bin::new(left.bucket(), left.count() + right.count());
            sum.push(select_unpredictable(left.bucket() == right.bucket(), both, lower));
            own_at += usize::from(left.bucket() <= right.bucket());
            other_at += usize::from(right.bucket() <= left.bucket());
        }
        sum.extend_from_slice(&own[own_at..]);
        sum.extend_from_slice(&others[other_at..]);
        self.buckets = sum;
    }

    /// The sum of many histograms.
    pub fn sum<'a>(parts: impl Iterator<Item = &'a Durations> + Clone) -> Durations {
        let ends = parts.clone().filter_map(Durations::ends);
        let Some((first, last)) = ends.reduce(|all, one| (all.0.min(one.0), all.1.max(one.1)))
        else {
            return Durations::default();
        };
        let entries: usize = parts.clone().map(|part| part.buckets.len()).sum();
        if entries * 8 < usize::from(last - first) {
            let mut sum = Durations { buckets: Vec::with_capacity(entries) };
            parts.flat_map(|part| &part.buckets).for_each(|bin| sum.add(*bin));
            return sum;
        }
        let mut counts = vec![0u64; usize::from(last - first) + 1];
        parts.flat_map(|part| &part.buckets).for_each(|bin| {
            let sum = &mut counts[usize::from(bin.bucket() - first)];
            *sum = sum.saturating_add(bin.count());
        });
        let (mut buckets, mut used) = (vec![Bin::default(); counts.len().min(entries)], 0);
        // The last count is not zero, so there is always room.
        for (bucket, count) in (first..).zip(counts) {
            buckets[used] = Bin::new(bucket, count);
            used += usize::from(count > 0);
        }
        buckets.truncate(used);
        Durations { buckets }
    }

    /// Subtracts another histogram that is part of this one.
    pub(crate) fn subtract(&mut self, other: &Durations) {
        let mut has_empty = false;
        for (bucket, count) in other.numbered() {
            if let Ok(at) = self.buckets.binary_search_by_key(&bucket, |bin| bin.bucket()) {
                let left = self.buckets[at].count().saturating_sub(count);
                self.buckets[at] = Bin::new(bucket, left);
                has_empty |= left == 0;
            }
        }
        if has_empty {
            // Written without a branch, because it would be unpredictable.
            let mut kept = 0;
            for at in 0..self.buckets.len() {
                self.buckets[kept] = self.buckets[at];
                kept += usize::from(self.buckets[at].count() > 0);
            }
            self.buckets.truncate(kept);
        }
    }

    /// Numbers and counts of all buckets that are not empty, in ascending order.
    #[inline]
    pub fn numbered(&self) -> impl Iterator<Item = (u16, u64)> {
        self.buckets.iter().map(|bin| (bin.bucket(), bin.count()))
    }

    /// The numbers of the first and the last bucket that are not empty.
    #[inline]
    pub fn ends(&self) -> Option<(u16, u16)> {
        Some((self.buckets.first()?.bucket(), self.buckets.last()?.bucket()))
    }

    pub(crate) fn bins(&self) -> &[Bin] {
        &self.buckets
    }

    /// The buckets must be in ascending order and [valid](bucket_numbered), and none may be empty.
    #[inline]
    pub(crate) fn of_bins(bins: &[Bin]) -> Durations {
        Durations { buckets: bins.to_vec() }
    }

    /// Size in memory, without the struct itself.
    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        self.buckets.capacity() * size_of::<Bin>()
    }

    /// The lowest and highest duration and the count of each bucket that is not empty, in ascending
    /// order.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64, u64)> {
        self.numbered().map(|(bucket, count)| {
            let (low, high) = bounds(bucket);
            (low, high, count)
        })
    }

    /// Total number of durations.
    pub fn total(&self) -> u64 {
        self.buckets.iter().fold(0, |sum, bin| sum.saturating_add(bin.count()))
    }

    /// The quantile in nanoseconds, or `None` if there are no durations.
    pub fn quantile(&self, quantile: f64) -> Option<u64> {
        #[allow(clippy::cast_precision_loss, reason = "a rank among billions may be one off")]
        let rank = quantile.clamp(0.0, 1.0) * self.total() as f64;
        let (mut seen, mut found) = (0.0, None);
        for (bucket, count) in self.numbered() {
            #[allow(clippy::cast_precision_loss, reason = "see above")]
            let here = count as f64;
            found = Some(middle_of(bucket));
            seen += here;
            if seen >= rank {
                break;
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_follow_one_another_without_gaps() {
        let mut next = 0;
        for bucket in 0..bucket_of(u64::MAX) {
            let (low, high) = bounds(bucket);
            assert_eq!((low, bucket_of(low), bucket_of(high)), (next, bucket, bucket));
            next = high + 1;
        }
        assert_eq!(bounds(bucket_of(u64::MAX)), (next, u64::MAX));
    }

    #[test]
    fn quantiles_are_less_than_one_percent_off() {
        let mut durations = Durations::default();
        (1..=100_000u64).for_each(|at| durations.count(at * 997));
        for percent in [1u64, 10, 50, 90, 99, 100] {
            let exact = percent * 1000 * 997;
            let found = durations.quantile(percent as f64 / 100.0).unwrap();
            assert!(found.abs_diff(exact) * 100 < exact, "{percent} %: {found}, not {exact}");
        }
    }
}
