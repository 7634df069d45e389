//! Errors that several decompressors report.

use crate::error::PushError;

/// Refuses what follows the end of a compressed stream, since the decompressor would drop it.
pub(super) fn check_trailing(rest: &[u8]) -> std::io::Result<()> {
    if rest.iter().all(|byte| *byte == 0 || byte.is_ascii_whitespace()) {
        return Ok(());
    }
    Err(std::io::Error::other("more data follows its end: send one stream per request"))
}

pub(super) fn too_large(bytes_max: usize) -> PushError {
    PushError::TooLarge { form: "after decompression", bytes_max }
}
