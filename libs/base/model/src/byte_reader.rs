//! Reads binary data from front to back, and checks every length. Protobuf, blocks and rollups are
//! all decoded with it.

/// Creates the errors of a format.
pub trait DecodeContext: Copy {
    type Error;

    /// The input ends too early.
    fn truncated(self) -> Self::Error;

    /// The input cannot have been written by an encoder.
    fn corrupt(self, reason: &'static str) -> Self::Error;
}

/// A cursor in a byte slice. Every method fails with an error of `C` if the input is too short or
/// malformed.
#[derive(Debug, Clone, Copy)]
pub struct ByteReader<'a, C> {
    rest: &'a [u8],
    context: C,
}

impl<'a, C: DecodeContext> ByteReader<'a, C> {
    #[inline]
    pub fn new(context: impl Into<C>, bytes: &'a [u8]) -> ByteReader<'a, C> {
        ByteReader { rest: bytes, context: context.into() }
    }

    /// The bytes that have not been read yet.
    #[inline]
    pub const fn rest(&self) -> &'a [u8] {
        self.rest
    }

    #[inline]
    pub const fn remaining(&self) -> usize {
        self.rest.len()
    }

    pub fn corrupt(&self, reason: &'static str) -> C::Error {
        self.context.corrupt(reason)
    }

    #[inline]
    pub fn take(&mut self, length: usize) -> Result<&'a [u8], C::Error> {
        let Some((taken, rest)) = self.rest.split_at_checked(length) else {
            return Err(self.context.truncated());
        };
        self.rest = rest;
        Ok(taken)
    }

    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], C::Error> {
        let Some((taken, rest)) = self.rest.split_first_chunk() else {
            return Err(self.context.truncated());
        };
        self.rest = rest;
        Ok(*taken)
    }

    #[inline]
    pub fn u8(&mut self) -> Result<u8, C::Error> {
        self.array().map(u8::from_le_bytes)
    }

    #[inline]
    pub fn u16(&mut self) -> Result<u16, C::Error> {
        self.array().map(u16::from_le_bytes)
    }

    #[inline]
    pub fn u32(&mut self) -> Result<u32, C::Error> {
        self.array().map(u32::from_le_bytes)
    }

    #[inline]
    pub fn u64(&mut self) -> Result<u64, C::Error> {
        self.array().map(u64::from_le_bytes)
    }

    /// Reads a protobuf varint. This is quickest if nearly all of them have one byte.
    #[inline(always)]
    pub fn varint(&mut self) -> Result<u64, C::Error> {
        if let [byte @ ..0x80, rest @ ..] = self.rest {
            self.rest = rest;
            return Ok((*byte).into());
        }
        self.long_varint()
    }

    /// Reads a varint without a branch between one byte and two, for input that mixes both.
    #[inline(always)]
    pub fn short_varint(&mut self) -> Result<u64, C::Error> {
        match self.rest {
            [first, second, ..] if first & second & 0x80 == 0 => {
                let more = first >> 7;
                self.rest = &self.rest[1 + usize::from(more)..];
                Ok(u64::from(first & 0x7f) | u64::from(second & more.wrapping_neg()) << 7)
            }
            _ => self.varint_by_bytes(),
        }
    }

    /// Reads a varint without a branch on its length, for input in which that is unpredictable.
    #[inline(always)]
    pub fn long_varint(&mut self) -> Result<u64, C::Error> {
        if let Some(word) = self.rest.first_chunk().copied().map(u64::from_le_bytes)
            && let ends @ 1.. = !word & 0x8080_8080_8080_8080
        {
            self.rest = &self.rest[ends.trailing_zeros() as usize / 8 + 1..];
            let word = word & (ends ^ (ends - 1));
            let word = (word & 0x007f_007f_007f_007f) | (word & 0x7f00_7f00_7f00_7f00) >> 1;
            let word = (word & 0x0000_3fff_0000_3fff) | (word & 0x3fff_0000_3fff_0000) >> 2;
            return Ok((word & 0x0fff_ffff) | (word & 0x0fff_ffff_0000_0000) >> 4);
        }
        self.varint_by_bytes()
    }

    #[inline(always)]
    fn varint_by_bytes(&mut self) -> Result<u64, C::Error> {
        // The reader is not passed on, so that it can stay in registers.
        match decode_varint(self.rest) {
            Some((value, rest)) => {
                self.rest = rest;
                Ok(value)
            }
            None if self.rest.len() < VARINT_BYTES_MAX => Err(self.context.truncated()),
            None => Err(self.context.corrupt("a number is too long")),
        }
    }

    /// Fills a list with varints. This is quickest if most have one byte.
    #[inline]
    pub fn varints(&mut self, values: &mut [u64]) -> Result<(), C::Error> {
        // A copy stays in registers.
        let mut reader = *self;
        for eight in values.chunks_mut(8) {
            let short = reader.rest.first_chunk::<8>().filter(|bytes| bytes.is_ascii());
            if let (Some(bytes), Ok(eight)) = (short, <&mut [u64; 8]>::try_from(&mut *eight)) {
                (*eight, reader.rest) = (bytes.map(u64::from), &reader.rest[8..]);
                continue;
            }
            for value in eight {
                *value = reader.short_varint()?;
            }
        }
        *self = reader;
        Ok(())
    }

    #[inline]
    pub fn varint_u32(&mut self) -> Result<u32, C::Error> {
        u32::try_from(self.short_varint()?).map_err(|_| self.corrupt("a number is too large"))
    }

    /// Reads a number of items that take at least `bytes_each` of the remaining bytes, so that it
    /// can be trusted for an allocation.
    #[inline]
    pub fn count(&mut self, bytes_each: usize) -> Result<usize, C::Error> {
        let count = usize::try_from(self.short_varint()?).unwrap_or(usize::MAX);
        if count.checked_mul(bytes_each).is_none_or(|bytes| bytes > self.remaining()) {
            return Err(self.corrupt("a count is larger than its data"));
        }
        Ok(count)
    }

    /// Reads bytes that are prefixed with their length.
    #[inline]
    pub fn bytes(&mut self) -> Result<&'a [u8], C::Error> {
        let length = usize::try_from(self.short_varint()?).unwrap_or(usize::MAX);
        self.take(length)
    }

    /// Reads a string that is prefixed with its length.
    #[inline]
    pub fn text(&mut self) -> Result<&'a str, C::Error> {
        std::str::from_utf8(self.bytes()?).map_err(|_| self.corrupt("a string is not UTF-8"))
    }

    /// Fails unless all of the input was read.
    pub fn finish(&self) -> Result<(), C::Error> {
        if self.rest.is_empty() { Ok(()) } else { Err(self.corrupt("it has bytes left over")) }
    }
}

const VARINT_BYTES_MAX: usize = 10;

/// The varint at the start of `bytes`, and what follows it.
fn decode_varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let mut value = 0u64;
    for (at, byte) in bytes.iter().enumerate().take(VARINT_BYTES_MAX) {
        value |= u64::from(byte & 0x7f) << (7 * at);
        if byte & 0x80 == 0 {
            return Some((value, &bytes[at + 1..]));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Copy)]
    struct PlainErrorContext;

    impl DecodeContext for PlainErrorContext {
        type Error = &'static str;

        fn truncated(self) -> &'static str {
            "truncated"
        }

        fn corrupt(self, reason: &'static str) -> &'static str {
            reason
        }
    }

    proptest! {
        #[test]
        fn all_varint_methods_agree(
            bytes in prop::collection::vec(prop_oneof![1 => 0..0x80u8, 3 => 0x80..=0xffu8], 0..12),
        ) {
            let methods = [ByteReader::varint, ByteReader::short_varint, ByteReader::long_varint];
            for read in methods {
                let mut reader = ByteReader::<PlainErrorContext>::new(PlainErrorContext, &bytes);
                let found = read(&mut reader).ok().map(|value| (value, reader.rest()));
                prop_assert_eq!(found, decode_varint(&bytes));
            }
        }
    }
}
