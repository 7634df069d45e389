//! Reading and writing the small binary structures of a block, with every length checked.

use std::cell::Cell;

use bytes::Bytes;
use clew_model::wire::put_varint;

use crate::error::BlockError;

/// More than this is never decompressed at once: no writer makes a larger piece.
pub(crate) const DECOMPRESSED_BYTES_MAX: usize = 1 << 30;

/// A stored length is trusted for allocations up to this size.
const TRUSTED_RESERVE_BYTES: usize = 1 << 20;

/// Reads a byte slice from front to back; reading past the end is [`BlockError::Corrupt`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct ByteReader<'a> {
    rest: &'a [u8],
    section: &'static str,
}

impl<'a> ByteReader<'a> {
    pub(crate) const fn new(section: &'static str, bytes: &'a [u8]) -> ByteReader<'a> {
        ByteReader { rest: bytes, section }
    }

    pub(crate) const fn remaining(&self) -> usize {
        self.rest.len()
    }

    pub(crate) const fn corrupt(&self, reason: &'static str) -> BlockError {
        BlockError::corrupt(self.section, reason)
    }

    pub(crate) fn take(&mut self, length: usize) -> Result<&'a [u8], BlockError> {
        match self.rest.split_at_checked(length) {
            Some((taken, rest)) => {
                self.rest = rest;
                Ok(taken)
            }
            None => Err(self.corrupt("it ends too early")),
        }
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], BlockError> {
        let taken = self.take(N)?;
        taken.try_into().map_err(|_| self.corrupt("it ends too early"))
    }

    pub(crate) fn u8(&mut self) -> Result<u8, BlockError> {
        Ok(self.array::<1>()?[0])
    }

    pub(crate) fn u16(&mut self) -> Result<u16, BlockError> {
        Ok(u16::from_le_bytes(self.array()?))
    }

    pub(crate) fn u32(&mut self) -> Result<u32, BlockError> {
        Ok(u32::from_le_bytes(self.array()?))
    }

    pub(crate) fn u64(&mut self) -> Result<u64, BlockError> {
        Ok(u64::from_le_bytes(self.array()?))
    }

    #[inline(always)]
    pub(crate) fn varint(&mut self) -> Result<u64, BlockError> {
        match self.rest {
            // One or two bytes, without a branch between them, which would be unpredictable.
            [first, second, ..] if first & second & 0x80 == 0 => {
                let more = first >> 7;
                self.rest = &self.rest[1 + usize::from(more)..];
                Ok(u64::from(first & 0x7f) | u64::from(second & more.wrapping_neg()) << 7)
            }
            _ => {
                // A copy lets the reader stay in registers.
                let mut copy = *self;
                let number = copy.long_varint();
                self.rest = copy.rest;
                number
            }
        }
    }

    /// Fills a list with varints. It is quickest if most have one byte.
    pub(crate) fn varints(&mut self, values: &mut [u64]) -> Result<(), BlockError> {
        // A copy lets the reader stay in registers.
        let mut reader = *self;
        for eight in values.chunks_mut(8) {
            let short = reader.rest.first_chunk::<8>().filter(|bytes| bytes.is_ascii());
            if let (Some(bytes), Ok(eight)) = (short, <&mut [u64; 8]>::try_from(&mut *eight)) {
                (*eight, reader.rest) = (bytes.map(u64::from), &reader.rest[8..]);
                continue;
            }
            for value in eight {
                *value = reader.varint()?;
            }
        }
        *self = reader;
        Ok(())
    }

    fn long_varint(&mut self) -> Result<u64, BlockError> {
        let mut value = 0u64;
        for at in 0..10 {
            let Some((&byte, rest)) = self.rest.split_first() else {
                return Err(self.corrupt("it ends in the middle of a number"));
            };
            self.rest = rest;
            value |= u64::from(byte & 0x7f) << (7 * at);
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(self.corrupt("a number is too long"))
    }

    #[inline]
    pub(crate) fn varint_u32(&mut self) -> Result<u32, BlockError> {
        u32::try_from(self.varint()?).map_err(|_| self.corrupt("a number is too large"))
    }

    /// A count of things that take at least `bytes_each` bytes each in what follows, so that it
    /// can be trusted for an allocation.
    pub(crate) fn count(&mut self, bytes_each: usize) -> Result<usize, BlockError> {
        let count = usize::try_from(self.varint()?).unwrap_or(usize::MAX);
        if count.checked_mul(bytes_each).is_none_or(|bytes| bytes > self.remaining()) {
            return Err(self.corrupt("a count is larger than its data"));
        }
        Ok(count)
    }

    /// Bytes with their length in front.
    pub(crate) fn bytes(&mut self) -> Result<&'a [u8], BlockError> {
        let length = usize::try_from(self.varint()?).unwrap_or(usize::MAX);
        self.take(length)
    }

    /// Text with its length in front.
    pub(crate) fn text(&mut self) -> Result<&'a str, BlockError> {
        std::str::from_utf8(self.bytes()?).map_err(|_| self.corrupt("a string is not UTF-8"))
    }

    /// Fails unless everything was read.
    pub(crate) fn finish(&self) -> Result<(), BlockError> {
        if self.rest.is_empty() { Ok(()) } else { Err(self.corrupt("it has bytes left over")) }
    }
}

/// Appends `bytes` with their length in front.
pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// `value` as a 32-bit number. Callers have checked the bound that makes it fit; a count past it
/// saturates.
pub(crate) fn narrow(value: usize) -> u32 {
    u32::try_from(value).unwrap_or(u32::MAX)
}

/// Makes zstd frames. One that makes several is cheaper than several.
#[derive(Default)]
pub(crate) struct Compressor(Option<zstd::bulk::Compressor<'static>>);

impl Compressor {
    /// Compresses `raw` into one frame.
    pub(crate) fn compress(&mut self, raw: &[u8], level: i32) -> Result<Vec<u8>, BlockError> {
        // At its lowest level, zstd stores the bytes as they are, so a fuzzer can change them.
        let level = if cfg!(fuzzing) { *zstd::compression_level_range().start() } else { level };
        let failed = BlockError::engine("compression");
        let mut context = match self.0.take() {
            Some(context) => context,
            None => zstd::bulk::Compressor::new(level).map_err(&failed)?,
        };
        context.set_compression_level(level).map_err(&failed)?;
        self.0.insert(context).compress(raw).map_err(failed)
    }
}

impl std::fmt::Debug for Compressor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Compressor")
    }
}

thread_local! {
    /// The context of the last [`Decompressor`] of this thread: memory and nothing else, since each
    /// frame begins anew. A new one asks the processor what it can do, for which a virtual machine
    /// may need as long as for the bytes of a small section; blocks are opened by the thousand.
    static SPARE: Cell<Option<zstd::bulk::Decompressor<'static>>> = const { Cell::new(None) };
}

/// Decompresses zstd frames.
#[derive(Default)]
pub(crate) struct Decompressor(Option<zstd::bulk::Decompressor<'static>>);

impl Drop for Decompressor {
    fn drop(&mut self) {
        if let Some(context) = self.0.take() {
            // A thread that ends keeps nothing.
            let _ = SPARE.try_with(|spare| spare.set(Some(context)));
        }
    }
}

impl Decompressor {
    /// Decompresses one frame that must yield exactly `raw_length` bytes. Memory follows what comes
    /// out, not what is claimed.
    pub(crate) fn decompress(
        &mut self,
        section: &'static str,
        packed: &[u8],
        raw_length: usize,
    ) -> Result<Bytes, BlockError> {
        if raw_length > DECOMPRESSED_BYTES_MAX {
            return Err(BlockError::corrupt(section, "its raw length is out of range"));
        }
        let wrong = |_| BlockError::corrupt(section, "it cannot be decompressed");
        let raw = if raw_length <= TRUSTED_RESERVE_BYTES {
            self.context()?.decompress(packed, raw_length).map_err(wrong)?
        } else {
            let mut raw = Vec::with_capacity(TRUSTED_RESERVE_BYTES);
            let decoder = zstd::stream::read::Decoder::with_buffer(packed).map_err(wrong)?;
            let mut limited = std::io::Read::take(decoder, raw_length as u64 + 1);
            std::io::Read::read_to_end(&mut limited, &mut raw).map_err(wrong)?;
            raw
        };
        if raw.len() == raw_length {
            Ok(Bytes::from(raw))
        } else {
            Err(BlockError::corrupt(section, "its raw length is different than stated"))
        }
    }

    fn context(&mut self) -> Result<&mut zstd::bulk::Decompressor<'static>, BlockError> {
        let context = match self.0.take().or_else(|| SPARE.try_with(Cell::take).ok().flatten()) {
            Some(context) => context,
            None => zstd::bulk::Decompressor::new()
                .map_err(BlockError::engine("starting a decompressor"))?,
        };
        Ok(self.0.insert(context))
    }
}

/// Fails unless the CRC-32C of `bytes` is `expected`.
pub(crate) fn verify(section: &'static str, bytes: &[u8], expected: u32) -> Result<(), BlockError> {
    // A fuzzer cannot guess checksums, and has to reach the decoders behind them.
    if cfg!(fuzzing) || crc32c::crc32c(bytes) == expected {
        Ok(())
    } else {
        Err(BlockError::corrupt(section, "checksum mismatch"))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Contexts that are used again make what new ones make, also after a failure.
        #[test]
        fn frames_round_trip_one_after_the_other(raws: Vec<Vec<u8>>) {
            let (mut zstd, mut compressor) = (Decompressor::default(), Compressor::default());
            for (raw, level) in raws.iter().zip((1..4).cycle()) {
                let packed = compressor.compress(raw, level).unwrap();
                prop_assert_eq!(&packed, &Compressor::default().compress(raw, level).unwrap());
                prop_assert!(zstd.decompress("test", &packed, raw.len() + 1).is_err());
                if let Some(less) = raw.len().checked_sub(1) {
                    prop_assert!(zstd.decompress("test", &packed, less).is_err());
                }
                prop_assert_eq!(zstd.decompress("test", &packed, raw.len()).unwrap(), &raw[..]);
            }
        }

        #[test]
        fn lists_of_short_and_long_varints_come_back(
            numbers in prop::collection::vec(prop_oneof![9 => 0u64..128, 1 => any::<u64>()], 0..40),
        ) {
            let mut bytes = Vec::new();
            numbers.iter().for_each(|number| clew_model::wire::put_varint(&mut bytes, *number));
            let read = |count: usize| {
                let (mut reader, mut found) = (ByteReader::new("test", &bytes), vec![0; count]);
                reader.varints(&mut found).ok().map(|()| (found, reader.remaining()))
            };
            prop_assert_eq!(read(numbers.len() + 1), None);
            prop_assert_eq!(read(numbers.len()), Some((numbers, 0)));
        }

        #[test]
        fn any_bytes_are_read_or_refused(bytes: Vec<u8>) {
            let mut reader = ByteReader::new("test", &bytes);
            while reader.remaining() > 0 {
                let before = reader.remaining();
                if reader.bytes().is_err() {
                    break;
                }
                prop_assert!(reader.remaining() < before);
            }
        }
    }

    #[test]
    fn a_large_frame_round_trips_and_a_lying_length_is_refused() {
        let raw = vec![7u8; 3 << 20];
        let packed = Compressor::default().compress(&raw, 1).unwrap();
        let mut zstd = Decompressor::default();
        assert_eq!(zstd.decompress("test", &packed, raw.len()).unwrap(), raw);
        assert!(zstd.decompress("test", &packed, raw.len() - 1).is_err());
        assert!(zstd.decompress("test", &packed, DECOMPRESSED_BYTES_MAX + 1).is_err());
    }

    #[test]
    fn counts_larger_than_the_data_are_refused() {
        let mut bytes = Vec::new();
        put_varint(&mut bytes, u64::MAX);
        assert!(ByteReader::new("test", &bytes).count(8).is_err());
        assert!(ByteReader::new("test", &bytes).bytes().is_err());
    }
}
