//! Writes histograms as bits. This takes up about half as much space as listing the buckets.
//!
//! The reader knows the first and the last bucket, and the total count. The first number written is
//! the count of the lower half of the buckets. This is repeated for each half, down to single
//! buckets. Empty halves need no bits. Counts near the middle of the possible range are the most
//! likely, so they have shorter codes.

use super::{Damaged, SHORT};
use crate::durations::Bin;

/// Buckets that are not empty, in ascending order.
type Buckets = [Bin];

/// Consecutive buckets, and what the reader knows about them so far.
#[derive(Clone, Copy)]
struct Range {
    first: u16,
    last: u16,
    /// Total count of these buckets.
    total: u64,
    /// Whether the first and the last bucket are known not to be empty.
    has_ends: (bool, bool),
}

impl Range {
    fn new((first, last): (u16, u16), total: u64) -> Range {
        Range { first, last, total, has_ends: (true, true) }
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
    fn halves(&self, lower: u64) -> [Range; 2] {
        let (middle, (has_first, has_last)) = (self.middle(), self.has_ends);
        [
            Range { last: middle, total: lower, has_ends: (has_first, false), ..*self },
            Range {
                first: middle + 1,
                total: self.total.saturating_sub(lower),
                has_ends: (false, has_last),
                ..*self
            },
        ]
    }
}

/// Writes bits, starting with the highest of each byte.
#[derive(Default)]
pub(super) struct BitWriter {
    bytes: Vec<u8>,
    /// The last `waiting` bits of this, less than 32, are not in `bytes` yet.
    pending: u64,
    waiting: u32,
}

impl BitWriter {
    /// Adds a histogram. The reader has to know its first and last bucket and its total.
    pub(super) fn put_histogram(&mut self, buckets: &Buckets, total: u64) {
        if let [first, .., last] = buckets {
            self.put_range(buckets, Range::new((first.bucket(), last.bucket()), total));
        }
    }

    fn put_range(&mut self, buckets: &Buckets, range: Range) {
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

    /// Adds a number that is at most `max`.
    fn put_up_to(&mut self, number: u64, max: u64) {
        let Some(Code { bits, short, middle }) = Code::up_to(max) else { return };
        let turned = if number >= middle { number - middle } else { number + (max - middle) + 1 };
        if turned < short {
            self.put(turned, bits - 1);
        } else {
            self.put(turned + short, bits);
        }
    }

    fn put(&mut self, number: u64, bits: u32) {
        if bits > 32 {
            self.put(number >> 32, bits - 32);
            return self.put(number & u64::from(u32::MAX), 32);
        }
        self.pending = (self.pending << bits) | number;
        self.waiting += bits;
        if self.waiting >= 32 {
            self.waiting -= 32;
            let [.., a, b, c, d] = (self.pending >> self.waiting).to_be_bytes();
            self.bytes.extend([a, b, c, d]);
        }
    }

    /// Returns the bytes, with the last one padded.
    pub(super) fn finish(mut self) -> Vec<u8> {
        let bytes = (self.pending << (u64::BITS - 1 - self.waiting) << 1).to_be_bytes();
        self.bytes.extend(bytes.iter().take(self.waiting.div_ceil(8) as usize));
        self.bytes
    }
}

/// The encoding of numbers up to a maximum. As many as possible in the middle of the range take one
/// bit less.
struct Code {
    bits: u32,
    /// How many numbers have the shorter code.
    short: u64,
    /// The first number with the shorter code.
    middle: u64,
}

impl Code {
    /// `None` if 0 is the only possible number, which takes no bits.
    fn up_to(max: u64) -> Option<Code> {
        let bits = u64::BITS - max.leading_zeros();
        let short = u64::MAX.checked_shr(u64::BITS - bits)? - max;
        Some(Code { bits, short, middle: (max - short).div_ceil(2) })
    }
}

/// Reads the output of a [`BitWriter`].
pub(super) struct BitReader<'a> {
    bytes: &'a [u8],
    /// The last `waiting` bits of this have not been read.
    pending: u64,
    waiting: u32,
    /// Number of bits that were added after the last byte. That way, a missing end is detected only
    /// once, after reading.
    added: u32,
}

impl<'a> BitReader<'a> {
    pub(super) const fn new(bytes: &'a [u8]) -> BitReader<'a> {
        BitReader { bytes, pending: 0, waiting: 0, added: 0 }
    }

    /// Reads a histogram between two buckets into `found`.
    pub(super) fn histogram(
        &mut self,
        ends: (u16, u16),
        total: u64,
        found: &mut Vec<Bin>,
    ) -> Result<(), Damaged> {
        found.clear();
        if ends.0 < ends.1 && total < 2 {
            return Err(Damaged("a histogram has a wrong total"));
        }
        self.range(Range::new(ends, total), found);
        if self.waiting < self.added { Err(SHORT) } else { Ok(()) }
    }

    fn range(&mut self, mut range: Range, found: &mut Vec<Bin>) {
        while !range.is_plain() {
            if range.has_only_ends() {
                found.extend(range.has_ends.0.then_some(Bin::new(range.first, 1)));
                return found.extend(range.has_ends.1.then_some(Bin::new(range.last, 1)));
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
            found.push(Bin::new(range.first, range.total));
        }
    }

    #[inline(always)]
    fn up_to(&mut self, max: u64) -> u64 {
        let Some(Code { bits, short, middle }) = Code::up_to(max) else { return 0 };
        let turned = if bits > 32 {
            let begin = self.take(bits - 1);
            if begin < short { begin } else { ((begin << 1) | self.take(1)) - short }
        } else {
            // Written without a branch, because it would be unpredictable.
            if self.waiting < bits {
                self.fill();
            }
            let all = (self.pending >> (self.waiting - bits)) & ((1 << bits) - 1);
            let is_short = all >> 1 < short;
            self.waiting -= bits - u32::from(is_short);
            if is_short { all >> 1 } else { all - short }
        };
        let above = max - middle;
        if turned <= above { turned + middle } else { turned - above - 1 }
    }

    fn take(&mut self, bits: u32) -> u64 {
        if bits > 32 {
            return (self.take(bits - 32) << 32) | self.take(32);
        }
        if self.waiting < bits {
            self.fill();
        }
        self.waiting -= bits;
        (self.pending >> self.waiting) & ((1 << bits) - 1)
    }

    fn fill(&mut self) {
        let four = if let Some((four, rest)) = self.bytes.split_first_chunk() {
            self.bytes = rest;
            *four
        } else {
            let mut four = [0; 4];
            four.iter_mut().zip(self.bytes).for_each(|(to, byte)| *to = *byte);
            let missing = four.iter().skip(self.bytes.len()).map(|_| 8).sum();
            self.added = self.added.saturating_add(missing);
            self.bytes = &[];
            four
        };
        self.pending = (self.pending << 32) | u64::from(u32::from_be_bytes(four));
        self.waiting += 32;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_up_to_a_limit_come_back() {
        let limits = [0, 1, 2, 3, 4, 6, 100, u64::from(u32::MAX), 1 << 40, u64::MAX - 1, u64::MAX];
        let numbers =
            |max: u64| (0..10u64).flat_map(move |at| [at, max / 2 + at, max - at.min(max)]);
        let all = || limits.into_iter().flat_map(move |max| numbers(max).map(move |at| (at, max)));
        let mut writer = BitWriter::default();
        all().filter(|(at, max)| at <= max).for_each(|(at, max)| writer.put_up_to(at, max));
        let bytes = writer.finish();
        let mut reader = BitReader::new(&bytes);
        for (at, max) in all().filter(|(at, max)| at <= max) {
            assert_eq!(reader.up_to(max), at, "up to {max}");
        }
    }

    #[test]
    fn histograms_come_back_in_few_bits() {
        let even: Vec<(u16, u64)> = (0..128).map(|at| (100 + at * 2, 1)).collect();
        let histograms =
            [even, vec![(7, 1)], vec![(0, u64::MAX / 2), (3775, 5)], vec![(5, 9), (6, 1), (90, 3)]];
        let bins = |one: Vec<_>| one.into_iter().map(|(at, count)| Bin::new(at, count)).collect();
        let histograms: [Vec<Bin>; 4] = histograms.map(bins);
        let total = |buckets: &Buckets| buckets.iter().map(|bin| bin.count()).sum::<u64>();
        let written = |histograms: &[Vec<Bin>]| {
            let mut writer = BitWriter::default();
            histograms.iter().for_each(|one| writer.put_histogram(one, total(one)));
            writer.finish()
        };
        let first = written(&histograms[..1]).len();
        assert!(first < 64, "{first} bytes for 128 buckets");
        let bytes = written(&histograms);
        let (mut reader, mut found) = (BitReader::new(&bytes), Vec::new());
        for one in &histograms {
            let ends = (one[0].bucket(), one[one.len() - 1].bucket());
            reader.histogram(ends, total(one), &mut found).unwrap();
            assert_eq!(&found, one);
        }
        assert!(reader.histogram((0, 3775), 1, &mut found).is_err());
        assert_eq!(reader.histogram((0, 3775), 1000, &mut found), Err(SHORT));
    }
}
