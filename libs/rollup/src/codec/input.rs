//! Reads numbers and strings from encoded rollups and skeletons.

use std::sync::Arc;

use super::{RollupDecodeError, SHORT};

/// Maps small positive and negative differences to small numbers (zigzag encoding).
pub(crate) const fn zigzag(difference: u64) -> u64 {
    let difference = difference.cast_signed();
    ((difference << 1) ^ (difference >> 63)).cast_unsigned()
}

pub(crate) const fn unzigzag(number: u64) -> u64 {
    (number >> 1) ^ (number & 1).wrapping_neg()
}

/// The remaining input.
pub(crate) struct RollupInput<'a>(pub(crate) &'a [u8]);

impl<'a> RollupInput<'a> {
    #[inline]
    pub(crate) fn byte(&mut self) -> Result<u8, RollupDecodeError> {
        let (byte, rest) = self.0.split_first().ok_or(SHORT)?;
        self.0 = rest;
        Ok(*byte)
    }

    #[inline(always)]
    pub(crate) fn varint(&mut self) -> Result<u64, RollupDecodeError> {
        if let [byte @ ..0x80, rest @ ..] = self.0 {
            self.0 = rest;
            return Ok((*byte).into());
        }
        self.long_varint()
    }

    #[inline(always)]
    fn long_varint(&mut self) -> Result<u64, RollupDecodeError> {
        // Written without a branch on the length, because it would be unpredictable.
        if let Some(word) = self.0.first_chunk().copied().map(u64::from_le_bytes)
            && let ends @ 1.. = !word & 0x8080_8080_8080_8080
        {
            self.0 = &self.0[ends.trailing_zeros() as usize / 8 + 1..];
            let word = word & (ends ^ (ends - 1));
            let word = (word & 0x007f_007f_007f_007f) | (word & 0x7f00_7f00_7f00_7f00) >> 1;
            let word = (word & 0x0000_3fff_0000_3fff) | (word & 0x3fff_0000_3fff_0000) >> 2;
            return Ok((word & 0x0fff_ffff) | (word & 0x0fff_ffff_0000_0000) >> 4);
        }
        // A copy lets the input stay in registers.
        let mut copy = RollupInput(self.0);
        let number = copy.varint_by_bytes();
        self.0 = copy.0;
        number
    }

    #[cold]
    fn varint_by_bytes(&mut self) -> Result<u64, RollupDecodeError> {
        let mut number = 0u64;
        for at in 0..10 {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << (7 * at);
            if byte & 0x80 == 0 {
                return Ok(number);
            }
        }
        Err(RollupDecodeError("a number is too long"))
    }

    /// Reads a number of elements that take up at least one byte each.
    pub(crate) fn count(&mut self) -> Result<usize, RollupDecodeError> {
        let count = usize::try_from(self.varint()?).map_err(|_| SHORT)?;
        if count > self.0.len() { Err(SHORT) } else { Ok(count) }
    }

    pub(super) fn column(&mut self, count: usize) -> Result<Vec<u64>, RollupDecodeError> {
        let (short, rest) = self.0.split_at_checked(count).ok_or(SHORT)?;
        if short.iter().fold(0, |all, byte| all | byte) < 0x80 {
            self.0 = rest;
            return Ok(short.iter().copied().map(u64::from).collect());
        }
        let (mut column, mut input) = (vec![0; count], RollupInput(self.0));
        for value in &mut column {
            *value = input.long_varint()?;
        }
        *self = input;
        Ok(column)
    }

    pub(crate) fn take(&mut self, length: u64) -> Result<&'a [u8], RollupDecodeError> {
        let length = usize::try_from(length).map_err(|_| SHORT)?;
        let (taken, rest) = self.0.split_at_checked(length).ok_or(SHORT)?;
        self.0 = rest;
        Ok(taken)
    }

    #[inline]
    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], RollupDecodeError> {
        let (bytes, rest) = self.0.split_first_chunk().ok_or(SHORT)?;
        self.0 = rest;
        Ok(*bytes)
    }

    pub(crate) fn text(&mut self) -> Result<Arc<str>, RollupDecodeError> {
        let length = self.varint()?;
        let text = std::str::from_utf8(self.take(length)?);
        text.map(Arc::from).map_err(|_| RollupDecodeError("a string is not valid UTF-8"))
    }
}

#[cfg(test)]
mod tests {
    use clew_model::wire::put_varint;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn numbers_of_every_length_come_back(
            numbers in prop::collection::vec((any::<u64>(), 0u32..64), 0..20),
        ) {
            let numbers = Vec::from_iter(numbers.into_iter().map(|(bits, shift)| bits >> shift));
            let mut bytes = Vec::new();
            numbers.iter().for_each(|number| put_varint(&mut bytes, *number));
            let mut input = RollupInput(&bytes);
            for number in &numbers {
                prop_assert_eq!(input.varint(), Ok(*number));
            }
            prop_assert_eq!(RollupInput(&bytes).column(numbers.len() + 1), Err(SHORT));
            prop_assert_eq!(RollupInput(&bytes).column(numbers.len()), Ok(numbers));
        }
    }
}
