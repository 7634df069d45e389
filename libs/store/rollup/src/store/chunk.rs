//! A chunk of a stored rollup: its length, a checksum, the length of its content, and the content,
//! which is an [encoded](crate::codec) rollup compressed with zstd.

use std::io::Write;

use zstd::bulk::{Compressor, Decompressor};

use crate::codec::input::{RollupDecodeError, RollupInput, reader};
use crate::codec::layout::SeriesLayout;
use crate::rollup::Rollup;
use crate::selection::RollupSelection;

/// No writer makes a larger chunk.
const CONTENT_BYTES_MAX: usize = 128 << 20;

/// Each zstd block has a Huffman table of its own, and one of this size has about one column.
const ZSTD_BLOCK_BYTES: usize = 4 << 10;

const UNREADABLE: RollupDecodeError = RollupDecodeError("a chunk cannot be decompressed");

/// A fuzzer could not guess checksums.
pub(super) fn checksum(bytes: &[u8]) -> u32 {
    if cfg!(fuzzing) { 0 } else { crc32c::crc32c(bytes) }
}

pub(super) struct ChunkWriter {
    compressor: Compressor<'static>,
    pub(super) layout: SeriesLayout,
}

impl ChunkWriter {
    pub(super) fn new(layout: SeriesLayout) -> std::io::Result<ChunkWriter> {
        let level = if layout == SeriesLayout::Columns { 3 } else { 1 };
        Ok(ChunkWriter { compressor: Compressor::new(level)?, layout })
    }

    pub(super) fn write(&mut self, content: &[u8]) -> std::io::Result<Vec<u8>> {
        let length = |bytes: &[u8]| u32::try_from(bytes.len()).map_err(std::io::Error::other);
        let body = [&length(content)?.to_le_bytes(), &*self.compress(content)?].concat();
        Ok([&length(&body)?.to_le_bytes(), &checksum(&body).to_le_bytes(), &*body].concat())
    }

    fn compress(&mut self, content: &[u8]) -> std::io::Result<Vec<u8>> {
        if self.layout == SeriesLayout::Rows {
            return self.compressor.compress(content);
        }
        let mut encoder = zstd::Encoder::with_context(Vec::new(), self.compressor.context_mut());
        encoder.set_pledged_src_size(Some(content.len() as u64))?;
        for block in content.chunks(ZSTD_BLOCK_BYTES) {
            encoder.write_all(block)?;
            encoder.flush()?;
        }
        encoder.finish()
    }
}

/// The part of the next chunk that its checksum covers.
fn next_chunk<'a>(input: &mut RollupInput<'a>) -> Result<RollupInput<'a>, RollupDecodeError> {
    let (length, expected) = (input.u32()? as usize, input.u32()?);
    let body = input.take(length)?;
    if checksum(body) != expected {
        return Err(RollupDecodeError("the checksum of a chunk is wrong"));
    }
    Ok(reader(body))
}

/// Checks consecutive chunks without decoding them, before they are cached.
///
/// # Errors
/// If the bytes are damaged.
pub fn verify_chunks(bytes: &[u8]) -> Result<(), RollupDecodeError> {
    let mut input = reader(bytes);
    while input.remaining() > 0 {
        next_chunk(&mut input)?;
    }
    Ok(())
}

/// Decodes the selected part of consecutive chunks, such as those in one of the
/// [ranges](crate::RollupDirectory::ranges) of a directory.
///
/// # Errors
/// If the bytes are damaged.
pub fn decode_chunks(
    bytes: &[u8],
    selection: &RollupSelection,
) -> Result<Rollup, RollupDecodeError> {
    let (mut input, mut sum) = (reader(bytes), Rollup::default());
    let mut decompressor = Decompressor::new().map_err(|_| UNREADABLE)?;
    while input.remaining() > 0 {
        let mut body = next_chunk(&mut input)?;
        let length = (body.u32()? as usize).min(CONTENT_BYTES_MAX);
        let content = decompressor.decompress(body.rest(), length).map_err(|_| UNREADABLE)?;
        sum.add_encoded(&content, selection)?;
    }
    sum.forget_unused();
    Ok(sum)
}
