//! Reading and writing the small binary structures of a block, with every length checked.

use std::cell::Cell;
use std::io::Write as _;

use bytes::Bytes;
use clew_model::byte_reader::{ByteReader, DecodeContext};
use clew_model::wire::put_varint;
use zstd::zstd_safe::DCtx;

use crate::error::BlockError;

/// The maximum size of a decompressed frame. No writer produces a larger one.
pub(crate) const DECOMPRESSED_BYTES_MAX: usize = 1 << 30;

/// A stored length is trusted for allocations up to this size.
const TRUSTED_RESERVE_BYTES: usize = 1 << 20;

/// The zstd level of short streams of small numbers.
const STREAM_LEVEL: i32 = 1;

/// Reads a section, and reports all errors as [`BlockError::Corrupt`].
pub(crate) type SectionReader<'a> = ByteReader<'a, SectionName>;

/// The name of a section in errors.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SectionName(&'static str);

impl From<&'static str> for SectionName {
    fn from(name: &'static str) -> SectionName {
        SectionName(name)
    }
}

impl DecodeContext for SectionName {
    type Error = BlockError;

    fn truncated(self) -> BlockError {
        self.corrupt("it ends too early")
    }

    fn corrupt(self, reason: &'static str) -> BlockError {
        BlockError::corrupt(self.0, reason)
    }
}

/// Appends `bytes` with their length in front.
pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Converts to `u32`, saturating. Callers have already checked that the value fits.
pub(crate) fn to_u32(value: usize) -> u32 {
    u32::try_from(value).unwrap_or(u32::MAX)
}

/// A zstd compressor that reuses its context between frames.
#[derive(Default)]
pub(crate) struct Compressor(Option<zstd::bulk::Compressor<'static>>);

impl Compressor {
    /// Compresses `raw` into one frame.
    pub(crate) fn compress(&mut self, raw: &[u8], level: i32) -> Result<Vec<u8>, BlockError> {
        let frame = self.context(level).and_then(|context| context.compress(raw));
        frame.map_err(BlockError::engine("compression"))
    }

    /// Appends a *compressed stream*: the length of all `parts` (varint), and a frame with them (bytes).
    pub(crate) fn put_compressed(
        &mut self,
        out: &mut Vec<u8>,
        parts: &[&[u8]],
    ) -> Result<(), BlockError> {
        let frame = self.context(STREAM_LEVEL).and_then(|context| compress_parts(context, parts));
        put_varint(out, parts.iter().map(|part| part.len() as u64).sum());
        put_bytes(out, &frame.map_err(BlockError::engine("compression"))?);
        Ok(())
    }

    fn context(&mut self, level: i32) -> std::io::Result<&mut zstd::bulk::Compressor<'static>> {
        // At its lowest level, zstd stores the bytes as they are, so a fuzzer can change them.
        let level = if cfg!(fuzzing) { *zstd::compression_level_range().start() } else { level };
        let mut context = self.0.take().map_or_else(|| zstd::bulk::Compressor::new(level), Ok)?;
        context.set_compression_level(level)?;
        Ok(self.0.insert(context))
    }
}

/// Compresses `parts` into one frame, each with a Huffman table of its own.
fn compress_parts(
    context: &mut zstd::bulk::Compressor<'static>,
    parts: &[&[u8]],
) -> std::io::Result<Vec<u8>> {
    if let [whole] = parts {
        return context.compress(whole);
    }
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let mut encoder = zstd::Encoder::with_context(Vec::new(), context.context_mut());
    encoder.set_pledged_src_size(Some(length as u64))?;
    for (at, part) in parts.iter().enumerate() {
        if at > 0 {
            encoder.flush()?;
        }
        encoder.write_all(part)?;
    }
    encoder.finish()
}

/// Reads what [`Compressor::put_compressed`] wrote, which has at most `length_max` bytes.
pub(crate) fn read_compressed(
    reader: &mut SectionReader<'_>,
    length_max: usize,
) -> Result<Bytes, BlockError> {
    match reader.varint_u32()? as usize {
        length if length > length_max => Err(reader.corrupt("a stream is too long")),
        length => Decompressor::default().decompress("stream", reader.bytes()?, length),
    }
}

impl std::fmt::Debug for Compressor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Compressor")
    }
}

thread_local! {
    /// The context of the last [`Decompressor`] on this thread. It holds only memory, since frames
    /// are independent. Creating one detects CPU features, which in a virtual machine can take as
    /// long as decompressing a small section, and blocks are opened by the thousand.
    static SPARE_CONTEXT: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

/// Decompresses zstd frames.
#[derive(Default)]
pub(crate) struct Decompressor(Option<DCtx<'static>>);

impl Drop for Decompressor {
    fn drop(&mut self) {
        if let Some(context) = self.0.take() {
            // This fails only while the thread is exiting.
            let _ = SPARE_CONTEXT.try_with(|spare| spare.set(Some(context)));
        }
    }
}

impl Decompressor {
    /// Decompresses one frame that must yield exactly `raw_length` bytes. Large allocations follow
    /// the actual output, not the stated length.
    pub(crate) fn decompress(
        &mut self,
        section: &'static str,
        packed: &[u8],
        raw_length: usize,
    ) -> Result<Bytes, BlockError> {
        self.decompress_with(&[], section, packed, raw_length)
    }

    /// As [`Decompressor::decompress`], for a frame that refers to a dictionary.
    pub(crate) fn decompress_with(
        &mut self,
        dictionary: &[u8],
        section: &'static str,
        packed: &[u8],
        raw_length: usize,
    ) -> Result<Bytes, BlockError> {
        if raw_length > DECOMPRESSED_BYTES_MAX {
            return Err(BlockError::corrupt(section, "its raw length is out of range"));
        }
        let failed = || BlockError::corrupt(section, "it cannot be decompressed");
        let mut raw = Vec::with_capacity(raw_length.min(TRUSTED_RESERVE_BYTES));
        if raw_length <= TRUSTED_RESERVE_BYTES {
            self.context()
                .decompress_using_dict(&mut raw, packed, dictionary)
                .map_err(|_| failed())?;
        } else {
            let to_error = |_| failed();
            let decoder = zstd::stream::read::Decoder::with_dictionary(packed, dictionary)
                .map_err(to_error)?;
            let mut limited = std::io::Read::take(decoder, raw_length as u64 + 1);
            std::io::Read::read_to_end(&mut limited, &mut raw).map_err(to_error)?;
            // Caches count the length, not the capacity.
            raw.shrink_to_fit();
        }
        if raw.len() == raw_length {
            Ok(Bytes::from(raw))
        } else {
            Err(BlockError::corrupt(section, "its raw length is different than stated"))
        }
    }

    fn context(&mut self) -> &mut DCtx<'static> {
        let spare = || SPARE_CONTEXT.try_with(Cell::take).ok().flatten();
        self.0.get_or_insert_with(|| spare().unwrap_or_else(DCtx::create))
    }
}

/// Fails unless the CRC-32C of `bytes` is `expected`.
pub(crate) fn verify_checksum(
    section: &'static str,
    bytes: &[u8],
    expected: u32,
) -> Result<(), BlockError> {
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
        /// Reused contexts produce the same output as new ones, even after an error.
        #[test]
        fn frames_round_trip_with_reused_contexts(raws: Vec<Vec<u8>>) {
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
        fn varint_lists_round_trip(
            numbers in prop::collection::vec(prop_oneof![9 => 0u64..128, 1 => any::<u64>()], 0..40),
        ) {
            let mut bytes = Vec::new();
            numbers.iter().for_each(|number| clew_model::wire::put_varint(&mut bytes, *number));
            let read = |count: usize| {
                let (mut reader, mut found) = (SectionReader::new("test", &bytes), vec![0; count]);
                reader.varints(&mut found).ok().map(|()| (found, reader.remaining()))
            };
            prop_assert_eq!(read(numbers.len() + 1), None);
            prop_assert_eq!(read(numbers.len()), Some((numbers, 0)));
        }

        #[test]
        fn any_bytes_are_read_or_refused(bytes: Vec<u8>) {
            let mut reader = SectionReader::new("test", &bytes);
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
        assert!(SectionReader::new("test", &bytes).count(8).is_err());
        assert!(SectionReader::new("test", &bytes).bytes().is_err());
    }
}
