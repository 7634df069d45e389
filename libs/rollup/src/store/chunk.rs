//! A chunk of a stored rollup: its length, a checksum, the length of its content, and the content,
//! which is an [encoded](crate::codec) rollup compressed with zstd.

use zstd::bulk::{Compressor, Decompressor};

use crate::codec::input::{RollupDecodeError, RollupInput, reader};
use crate::rollup::Rollup;
use crate::selection::RollupSelection;

/// No writer makes a larger chunk.
const CONTENT_BYTES_MAX: usize = 128 << 20;

const UNREADABLE: RollupDecodeError = RollupDecodeError("a chunk cannot be decompressed");

/// A fuzzer could not guess checksums.
pub(super) fn checksum(bytes: &[u8]) -> u32 {
    if cfg!(fuzzing) { 0 } else { crc32c::crc32c(bytes) }
}

pub(super) fn put_chunk(
    out: &mut Vec<u8>,
    content: &[u8],
    compressor: &mut Compressor<'_>,
) -> std::io::Result<()> {
    let length = |bytes: &[u8]| u32::try_from(bytes.len()).map_err(std::io::Error::other);
    let body = [&length(content)?.to_le_bytes(), &*compressor.compress(content)?].concat();
    out.extend(length(&body)?.to_le_bytes());
    out.extend(checksum(&body).to_le_bytes());
    out.extend(body);
    Ok(())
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
        sum.merge(Rollup::decode(&content, selection)?);
    }
    Ok(sum)
}
