//! Snappy's two formats: a single block with a length prefix, or a framed stream of such blocks.
//! Older collectors send the stream under the name of the block format, so the body itself decides.

use super::too_large;
use crate::admission::AdmissionPermit;
use crate::content_encoding::ContentEncoding;
use crate::error::PushError;

/// What every framed stream begins with (google/snappy, `framing_format.txt`).
const STREAM_BEGIN: &[u8] = b"\xff\x06\x00\x00sNaPpY";

/// An upper bound on the compression ratio: three bytes expand to at most 64.
const RATIO_MAX: usize = 22;

/// Whether a body is a framed stream. Encoders omit the header of an empty stream.
pub(super) fn is_framed(raw: &[u8]) -> bool {
    raw.is_empty() || raw.starts_with(STREAM_BEGIN)
}

/// The plain bytes of a body that is one block.
pub(super) fn decode_block(
    raw: &[u8],
    bytes_max: usize,
    permit: &mut AdmissionPermit,
) -> Result<Vec<u8>, PushError> {
    let damaged = |message| PushError::Coding { coding: ContentEncoding::Snappy.as_str(), message };
    let length = snap::raw::decompress_len(raw).map_err(|error| damaged(error.to_string()))?;
    if length > raw.len().saturating_mul(RATIO_MAX) {
        return Err(damaged("its length is invalid".to_owned()));
    }
    if length > bytes_max {
        return Err(too_large(bytes_max));
    }
    permit.grow(length)?;
    snap::raw::Decoder::new().decompress_vec(raw).map_err(|error| damaged(error.to_string()))
}
