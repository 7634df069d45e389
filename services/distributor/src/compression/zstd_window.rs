//! Limits the window size of zstd frames. A decompressor keeps that much output in memory, and a
//! frame may ask for terabytes (RFC 8878 section 3.1.1.1.2).

use zstd::zstd_safe::{find_frame_compressed_size, get_frame_content_size};

use crate::error::PushError;

/// The largest window that is accepted, as a power of two: 32 MiB, which collectors use at their
/// highest levels.
pub(super) const LOG_MAX: u32 = 25;

/// The first bytes of a frame.
const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Returns the largest window of the frames in `raw`, in bytes. Input that is not a frame is left
/// to the decompressor.
///
/// # Errors
/// [`PushError::ZstdWindow`] when it is larger than accepted.
pub(super) fn check(raw: &[u8]) -> Result<usize, PushError> {
    const BYTES_MAX: u64 = 1 << LOG_MAX;
    let (mut rest, mut largest) = (raw, 0);
    while !rest.is_empty() {
        largest = largest.max(window_size(rest).unwrap_or(0));
        match find_frame_compressed_size(rest) {
            Ok(length @ 1..) => rest = rest.get(length..).unwrap_or_default(),
            _ => break,
        }
    }
    if largest > BYTES_MAX {
        return Err(PushError::ZstdWindow { bytes: largest, bytes_max: BYTES_MAX });
    }
    Ok(usize::try_from(largest).unwrap_or(usize::MAX))
}

/// The window of the frame that `raw` begins with.
fn window_size(raw: &[u8]) -> Option<u64> {
    let [descriptor, window, ..] = raw.strip_prefix(&MAGIC)? else { return None };
    let is_single_segment = descriptor & 0x20 != 0;
    if is_single_segment {
        return get_frame_content_size(raw).ok().flatten();
    }
    let base = 1u64 << (10 + (window >> 3));
    Some(base + base / 8 * u64::from(window & 7))
}
