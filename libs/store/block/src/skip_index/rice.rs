//! Golomb-Rice codes, which store the gaps between random numbers in nearly the fewest bits possible.
//!
//! A gap is its quotient by a power of two as that many zeros and a one, and then the remainder. Bits
//! fill each byte from the lowest on.

/// The longest remainder, which is what one read of eight bytes has at any bit offset.
pub(super) const REMAINDER_BITS_MAX: u32 = 56;

/// The best length of remainders for `count` random numbers below `range`.
pub(super) fn remainder_bits(range: u64, count: u64) -> u32 {
    (range / count.max(1)).max(1).ilog2().min(REMAINDER_BITS_MAX)
}

pub(super) struct RiceWriter<'a> {
    out: &'a mut Vec<u8>,
    remainder_bits: u32,
    pending: u128,
    pending_bits: u32,
}

impl<'a> RiceWriter<'a> {
    pub(super) const fn new(out: &'a mut Vec<u8>, remainder_bits: u32) -> RiceWriter<'a> {
        RiceWriter { out, remainder_bits, pending: 0, pending_bits: 0 }
    }

    #[inline]
    pub(super) fn put(&mut self, gap: u64) {
        let quotient = gap >> self.remainder_bits;
        (0..quotient / 32).for_each(|_| self.put_bits(0, 32));
        let zeros = (quotient % 32) as u32;
        self.put_bits(1 << zeros, zeros + 1);
        self.put_bits(gap & ((1 << self.remainder_bits) - 1), self.remainder_bits);
    }

    #[inline]
    fn put_bits(&mut self, bits: u64, count: u32) {
        self.pending |= u128::from(bits) << self.pending_bits;
        self.pending_bits += count;
        if self.pending_bits >= u64::BITS {
            self.out.extend_from_slice(&self.pending.to_le_bytes()[..8]);
            (self.pending, self.pending_bits) = (self.pending >> 64, self.pending_bits - 64);
        }
    }

    pub(super) fn finish(self) {
        let bytes = self.pending_bits.div_ceil(8) as usize;
        self.out.extend_from_slice(&self.pending.to_le_bytes()[..bytes]);
    }
}

/// Yields gaps until the bytes end. Trailing zeros are no gap.
pub(super) struct RiceReader<'a> {
    bytes: &'a [u8],
    /// At most [`REMAINDER_BITS_MAX`].
    remainder_bits: u32,
    position: usize,
}

impl<'a> RiceReader<'a> {
    pub(super) const fn new(bytes: &'a [u8], remainder_bits: u32) -> RiceReader<'a> {
        RiceReader { bytes, remainder_bits, position: 0 }
    }

    /// The next `count` bits, with zeros beyond the last byte. `None` once that is passed.
    #[inline]
    fn peek(&self, count: u32) -> Option<u64> {
        let rest = self.bytes.get(self.position / 8..)?;
        let word = match rest.first_chunk() {
            Some(word) => u64::from_le_bytes(*word),
            None => rest.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte)),
        };
        Some(word >> (self.position % 8) & ((1 << count) - 1))
    }
}

impl Iterator for RiceReader<'_> {
    type Item = u64;

    #[inline]
    fn next(&mut self) -> Option<u64> {
        let start = self.position;
        let mut bits = self.peek(REMAINDER_BITS_MAX)?;
        while bits == 0 {
            self.position += REMAINDER_BITS_MAX as usize;
            bits = self.peek(REMAINDER_BITS_MAX)?;
        }
        self.position += bits.trailing_zeros() as usize;
        let quotient = (self.position - start) as u64;
        self.position += 1;
        let remainder = self.peek(self.remainder_bits)?;
        self.position += self.remainder_bits as usize;
        Some(quotient.checked_mul(1 << self.remainder_bits)? | remainder)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn gaps_are_read_as_they_were_written(
            bits in 0..=REMAINDER_BITS_MAX,
            parts in prop::collection::vec((0u64..200, any::<u64>()), 0..40),
        ) {
            let gap = |(quotient, low): (u64, u64)| quotient << bits | low & ((1 << bits) - 1);
            let (gaps, mut bytes) = (Vec::from_iter(parts.into_iter().map(gap)), Vec::new());
            let mut writer = RiceWriter::new(&mut bytes, bits);
            gaps.iter().for_each(|gap| writer.put(*gap));
            writer.finish();
            prop_assert_eq!(Vec::from_iter(RiceReader::new(&bytes, bits)), gaps);
        }
    }
}
