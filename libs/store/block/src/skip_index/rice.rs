//! Golomb-Rice codes, which store the gaps between random numbers in nearly the fewest bits possible.
//!
//! A gap is its quotient by a power of two as that many zeros and a one, and then the remainder. Bits
//! fill each byte from the lowest on.

use crate::encoding::bitpacking::{bits_at, put_varying_bits};

/// The longest remainder, which is what one read of eight bytes has at any bit offset.
pub(super) const REMAINDER_BITS_MAX: u32 = 56;

/// The best length of remainders for `count` random numbers below `range`.
pub(super) fn remainder_bits(range: u64, count: u64) -> u32 {
    (range / count.max(1)).max(1).ilog2().min(REMAINDER_BITS_MAX)
}

pub(super) fn put_gaps(out: &mut Vec<u8>, gaps: impl Iterator<Item = u64>, remainder_bits: u32) {
    let code = |gap: u64| {
        let (quotient, remainder) = (gap >> remainder_bits, gap & ((1 << remainder_bits) - 1));
        let zeros = (quotient % 32) as u32;
        let leading = (0..quotient / 32).map(|_| (0, 32));
        leading.chain([(1 << zeros, zeros + 1), (remainder, remainder_bits)])
    };
    put_varying_bits(out, gaps.flat_map(code));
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
        (self.position / 8 <= self.bytes.len())
            .then(|| bits_at(self.bytes, self.position, count as usize))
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
            put_gaps(&mut bytes, gaps.iter().copied(), bits);
            prop_assert_eq!(Vec::from_iter(RiceReader::new(&bytes, bits)), gaps);
        }
    }
}
