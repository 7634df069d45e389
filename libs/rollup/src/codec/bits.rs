//! Writes and reads numbers that take only a few bits.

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
        let Some(Code { bits, short, middle }) = Code::up_to(max) else { return };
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
#[derive(Clone, Copy)]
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

    #[inline(always)]
    pub(super) fn up_to(&mut self, max: u64) -> u64 {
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

    /// Reads a number of [`BitWriter::put_rice`], with fewer than 16 low bits.
    #[inline(always)]
    pub(super) fn rice(&mut self, bits: u32) -> u32 {
        let mut zeros = 0u32;
        loop {
            if self.waiting < 32 {
                self.fill();
            }
            let next = self.pending << (u64::BITS - self.waiting);
            if next >> 48 != 0 || self.is_beyond_end() {
                let more = (next | 1 << 48).leading_zeros();
                self.waiting = self.waiting.wrapping_sub(more + 1).wrapping_sub(bits);
                let low = (self.pending >> self.waiting) & ((1 << bits) - 1);
                return zeros.saturating_add(more).min(u16::MAX.into()) << bits | low_half(low);
            }
            (zeros, self.waiting) = (zeros.saturating_add(16), self.waiting - 16);
        }
    }

    /// Whether more bits were read than there are.
    pub(super) const fn is_beyond_end(&self) -> bool {
        self.waiting < self.added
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

    #[inline(always)]
    fn fill(&mut self) {
        let four = if let Some((four, rest)) = self.bytes.split_first_chunk() {
            self.bytes = rest;
            *four
        } else {
            let four = std::array::from_fn(|at| self.bytes.get(at).copied().unwrap_or(0));
            let missing = 32 - 8 * low_half(self.bytes.len() as u64);
            self.added = self.added.saturating_add(missing);
            self.bytes = &[];
            four
        };
        self.pending = (self.pending << 32) | u64::from(u32::from_be_bytes(four));
        self.waiting += 32;
    }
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
        reader.rice(0);
        assert!(reader.is_beyond_end());
    }
}
