//! Writes and reads numbers that take only a few bits.

use std::hint::select_unpredictable;

/// A word that begins within a byte has at least this many bits.
const PEEKED_BITS: u32 = 57;

/// Writes bits, starting with the highest of each byte.
#[derive(Default)]
pub(super) struct BitWriter {
    bytes: Vec<u8>,
    /// The last `waiting` bits of this, less than 32, are not in `bytes` yet.
    pending: u64,
    waiting: u32,
}

impl BitWriter {
    /// Adds a number that is at most `max`.
    pub(super) fn put_up_to(&mut self, number: u64, max: u64) {
        let Some(BoundedCode { bits, short, middle }) = BoundedCode::up_to(max) else { return };
        let turned = if number >= middle { number - middle } else { number + (max - middle) + 1 };
        if turned < short {
            self.put(turned, bits - 1);
        } else {
            self.put(turned + short, bits);
        }
    }

    /// Writes a Rice code: the high bits in unary (zeros, then a one), and then the low `bits`.
    pub(super) fn put_rice(&mut self, number: u16, bits: u32) {
        let zeros = u32::from(number >> bits);
        (0..zeros / 32).for_each(|_| self.put(0, 32));
        self.put(u64::from(number) & ((1 << bits) - 1) | 1 << bits, zeros % 32 + 1 + bits);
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
struct BoundedCode {
    bits: u32,
    /// How many numbers have the shorter code.
    short: u64,
    /// The first number with the shorter code.
    middle: u64,
}

impl BoundedCode {
    /// `None` if 0 is the only possible number, which takes no bits.
    #[inline]
    fn up_to(max: u64) -> Option<BoundedCode> {
        let bits = u64::BITS - max.leading_zeros();
        let short = u64::MAX.checked_shr(u64::BITS - bits)? - max;
        Some(BoundedCode { bits, short, middle: (max - short).div_ceil(2) })
    }
}

/// Reads the output of a [`BitWriter`]. Bits after the end are zero, so that a missing end is
/// detected only once, after reading.
#[derive(Clone, Copy)]
pub(super) struct BitReader<'a> {
    bytes: &'a [u8],
    /// Number of bits that have been read.
    read: usize,
}

impl<'a> BitReader<'a> {
    pub(super) const fn new(bytes: &'a [u8]) -> BitReader<'a> {
        BitReader { bytes, read: 0 }
    }

    #[inline(always)]
    pub(super) fn up_to(&mut self, max: u64) -> u64 {
        let Some(BoundedCode { bits, short, middle }) = BoundedCode::up_to(max) else { return 0 };
        let turned = if bits > 32 {
            let begin = self.take(bits - 1);
            if begin < short { begin } else { ((begin << 1) | self.take(1)) - short }
        } else {
            // Written without a branch, because it would be unpredictable.
            let all = self.peek() >> (u64::BITS - bits);
            let is_short = all >> 1 < short;
            self.skip(bits - u32::from(is_short));
            select_unpredictable(is_short, all >> 1, all.wrapping_sub(short))
        };
        let above = max - middle;
        let wrapped = turned.wrapping_sub(above).wrapping_sub(1);
        select_unpredictable(turned <= above, turned.wrapping_add(middle), wrapped)
    }

    /// Reads a number of [`BitWriter::put_rice`], with fewer than 16 low bits.
    #[inline(always)]
    pub(super) fn rice(&mut self, bits: u32) -> u32 {
        let (mut next, mut skipped) = (self.peek(), 0u32);
        while next >> 32 == 0 {
            if self.is_beyond_end() || skipped > u16::MAX.into() {
                return u32::MAX;
            }
            self.skip(32);
            (next, skipped) = (self.peek(), skipped + 32);
        }
        let zeros = next.leading_zeros();
        let length = zeros.wrapping_add(bits).wrapping_add(1);
        self.skip(length);
        // The low bits are preceded by the one that ends the zeros.
        let low = low_half(next.wrapping_shr(length.wrapping_neg()));
        skipped.wrapping_add(zeros).wrapping_sub(1).wrapping_shl(bits).wrapping_add(low)
    }

    /// Reads four such numbers. They nearly always fit into one word, so that none has to wait for
    /// a read from memory.
    #[inline(always)]
    pub(super) fn four_rice(&mut self, bits: u32) -> [u32; 4] {
        let (mut next, mut used, mut numbers) = (self.peek(), 0u32, [0; 4]);
        for number in &mut numbers {
            let zeros = (next | 1).leading_zeros();
            let length = zeros.wrapping_add(bits).wrapping_add(1);
            let low = low_half(next.wrapping_shr(length.wrapping_neg()));
            *number = zeros.wrapping_sub(1).wrapping_shl(bits).wrapping_add(low);
            (next, used) = (next.wrapping_shl(length), used.wrapping_add(length));
        }
        match used <= PEEKED_BITS {
            true => self.skip(used),
            false => numbers.iter_mut().for_each(|number| *number = self.rice(bits)),
        }
        numbers
    }

    /// Whether more bits were read than there are.
    #[inline]
    pub(super) const fn is_beyond_end(&self) -> bool {
        self.read.div_ceil(8) > self.bytes.len()
    }

    /// Reads at least one bit.
    fn take(&mut self, bits: u32) -> u64 {
        if bits > 32 {
            return (self.take(bits - 32) << 32) | self.take(32);
        }
        let number = self.peek() >> (u64::BITS - bits);
        self.skip(bits);
        number
    }

    #[inline(always)]
    const fn skip(&mut self, bits: u32) {
        self.read = self.read.wrapping_add(bits as usize);
    }

    /// At least the next [`PEEKED_BITS`] bits, from the highest on.
    #[inline(always)]
    fn peek(&self) -> u64 {
        let at = self.read / 8;
        let eight = self.bytes.get(at..at + 8).and_then(|eight| eight.try_into().ok());
        u64::from_be_bytes(eight.unwrap_or_else(|| padded(self.bytes, at))) << (self.read % 8)
    }
}

/// Eight bytes near the end.
#[cold]
fn padded(bytes: &[u8], from: usize) -> [u8; 8] {
    std::array::from_fn(|at| bytes.get(from + at).copied().unwrap_or(0))
}

#[allow(clippy::cast_possible_truncation, reason = "that is its purpose")]
const fn low_half(number: u64) -> u32 {
    number as u32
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
    fn numbers_in_rices_code_come_back() {
        let numbers = [0, 1, 15, 16, 17, 31, 32, 33, 64, 3775, u16::MAX];
        let all = || (0..16).flat_map(|bits| numbers.map(|number| (number, bits)));
        let mut writer = BitWriter::default();
        all().for_each(|(number, bits)| writer.put_rice(number, bits));
        let bytes = writer.finish();
        let mut reader = BitReader::new(&bytes);
        all().for_each(|(number, bits)| assert_eq!(reader.rice(bits), u32::from(number)));
        assert!(!reader.is_beyond_end());
        for (bits, four) in (0..16).flat_map(|bits| numbers.windows(4).map(move |of| (bits, of))) {
            let mut writer = BitWriter::default();
            [&[3], four, &[5]]
                .concat()
                .into_iter()
                .for_each(|number| writer.put_rice(number, bits));
            let bytes = writer.finish();
            let mut reader = BitReader::new(&bytes);
            let read = (reader.rice(bits), reader.four_rice(bits), reader.rice(bits));
            assert_eq!(read, (3, std::array::from_fn(|at| four[at].into()), 5));
        }
        reader.rice(0);
        assert!(reader.is_beyond_end());
    }
}
