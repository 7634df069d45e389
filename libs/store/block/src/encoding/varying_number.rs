//! Numbers that spread over many orders of magnitude, such as times. Each is a small *code*, which
//! compresses well, and random bits, which do not. Many clocks count microseconds only, so a number can
//! be in thousands.

use super::bitpacking::bits_at;

#[derive(Debug, Clone, Copy)]
pub(crate) struct VaryingNumber {
    /// Twice the bit width, plus one if the number is stored divided by 1,000.
    pub(crate) code: u8,
    /// The bits after the leading one, and their number.
    pub(crate) bits: (u64, u32),
}

impl VaryingNumber {
    #[inline]
    pub(crate) fn new(number: u64) -> VaryingNumber {
        let is_in_thousands = number.is_multiple_of(1000);
        let number = if is_in_thousands { number / 1000 } else { number };
        let width = (u64::BITS - number.leading_zeros()).to_le_bytes()[0];
        VaryingNumber {
            code: 2 * width + u8::from(is_in_thousands),
            bits: number.checked_ilog2().map_or((0, 0), |width| (number ^ (1 << width), width)),
        }
    }
}

/// Reads the bits of consecutive numbers.
pub(crate) struct VaryingNumberReader<'a> {
    bits: &'a [u8],
    at: usize,
}

impl<'a> VaryingNumberReader<'a> {
    pub(crate) const fn new(bits: &'a [u8]) -> VaryingNumberReader<'a> {
        VaryingNumberReader { bits, at: 0 }
    }

    /// The next number. It is only valid if the reader ends up [at the end](Self::is_at_end).
    #[inline]
    pub(crate) fn read(&mut self, code: u64) -> u64 {
        let number = match usize::try_from(code / 2) {
            Ok(0) => 0,
            Ok(width @ 1..=64) => {
                let low = bits_at(self.bits, self.at, width - 1);
                self.at += width - 1;
                1 << (width - 1) | low
            }
            _ => {
                self.at = self.bits.len() * 8 + 1;
                0
            }
        };
        if code.is_multiple_of(2) { number } else { number.wrapping_mul(1000) }
    }

    pub(crate) const fn is_at_end(&self) -> bool {
        self.at.div_ceil(8) == self.bits.len()
    }
}
