//! The frame format of LZ4 (lz4/lz4, `lz4_Frame_format.md`).

use std::io::{Error, ErrorKind, Result};

/// The decompressor's own memory: one block before and after decompression, at most 4 MiB each, and
/// another 4 MiB for linked blocks.
pub(super) const BUFFERS_BYTES: usize = 12 << 20;

/// The first bytes of a frame.
const MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];

/// Checks that a frame has its end mark, because the decompressor accepts a body that was truncated
/// between two blocks. Input that is not a frame is left to the decompressor.
pub(super) fn check_end(raw: &[u8]) -> Result<()> {
    let truncated = || Error::from(ErrorKind::UnexpectedEof);
    let Some(frame) = raw.strip_prefix(&MAGIC) else { return Ok(()) };
    let flags = frame.first().ok_or_else(truncated)?;
    let has = |bit: u8| flags & bit != 0;
    let (block_checksums, content_size, dictionary) = (has(0x10), has(0x08), has(0x01));
    // Skip the header: flags, block size, checksum, and the optional fields.
    let mut at = 3 + if content_size { 8 } else { 0 } + if dictionary { 4 } else { 0 };
    loop {
        let size = frame.get(at..).and_then(|rest| rest.first_chunk()).ok_or_else(truncated)?;
        at += 4;
        // The highest bit marks a block that is stored as it is.
        let size = u32::from_le_bytes(*size) & 0x7fff_ffff;
        if size == 0 {
            let content_checksum = if has(0x04) { 4 } else { 0 };
            return super::check_trailing(
                frame.get(at + content_checksum..).ok_or_else(truncated)?,
            );
        }
        let size = usize::try_from(size).unwrap_or(usize::MAX);
        at = at.saturating_add(size).saturating_add(if block_checksums { 4 } else { 0 });
    }
}
