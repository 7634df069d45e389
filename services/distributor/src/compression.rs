//! Decompresses without trusting the input: the output is limited, and counted while it grows.

mod inflate;
mod lz4;
mod snappy;
mod zstd_window;

use std::io::{ErrorKind, Read};

use bytes::Bytes;

use self::inflate::InflateReader;
use crate::admission::AdmissionPermit;
use crate::content_encoding::ContentEncoding;
use crate::error::{PushError, shorten};

/// Output is counted against the bytes in flight in steps of this size.
const STEP_BYTES: usize = 256 << 10;

/// The longest name of an unknown coding shown to the client, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// The names of codings in `Content-Encoding` and `grpc-encoding`.
const NAMES: [(&str, ContentEncoding); 9] = [
    ("gzip", ContentEncoding::Gzip),
    ("x-gzip", ContentEncoding::Gzip),
    ("zstd", ContentEncoding::Zstd),
    ("deflate", ContentEncoding::Deflate),
    ("zlib", ContentEncoding::Deflate),
    ("snappy", ContentEncoding::Snappy),
    ("x-snappy-framed", ContentEncoding::Snappy),
    ("lz4", ContentEncoding::Lz4),
    ("identity", ContentEncoding::Identity),
];

impl ContentEncoding {
    /// The coding called `name` in `Content-Encoding` or `grpc-encoding`.
    ///
    /// # Errors
    /// [`PushError::UnknownCoding`] for names that are not offered, and for several codings at
    /// once.
    pub(crate) fn from_name(name: &[u8]) -> Result<ContentEncoding, PushError> {
        let name = name.trim_ascii();
        if name.is_empty() {
            return Ok(ContentEncoding::Identity);
        }
        let known = NAMES.iter().find(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()));
        known.map(|(_, coding)| *coding).ok_or_else(|| {
            let name = String::from_utf8_lossy(name).into_owned();
            PushError::UnknownCoding(shorten(name, NAME_BYTES_MAX))
        })
    }

    /// Decompresses the body. `permit` then covers the output instead of `raw`.
    ///
    /// # Errors
    /// [`PushError::TooLarge`] as soon as the output exceeds `bytes_max`, [`PushError::Coding`] for
    /// damaged input, [`PushError::ZstdWindow`] if the window is too large, [`PushError::Busy`] if
    /// the output does not fit into memory now.
    pub(crate) fn decode(
        self,
        raw: Bytes,
        bytes_max: usize,
        permit: &mut AdmissionPermit,
    ) -> Result<Bytes, PushError> {
        let output = |window| BoundedOutput { coding: self, bytes_max, window };
        let decoded = match self {
            ContentEncoding::Identity if raw.len() > bytes_max => return Err(too_large(bytes_max)),
            ContentEncoding::Identity => return Ok(raw),
            ContentEncoding::Gzip => {
                output(0).read(flate2::bufread::MultiGzDecoder::new(&raw[..]), permit)?
            }
            ContentEncoding::Deflate => output(0).read(InflateReader::new(&raw), permit)?,
            ContentEncoding::Zstd => {
                let window = zstd_window::check(&raw)?;
                let reader = zstd_reader(&raw).map_err(|error| damaged(self, &error))?;
                output(window).read(reader, permit)?
            }
            ContentEncoding::Snappy if snappy::is_framed(&raw) => {
                output(0).read(snap::read::FrameDecoder::new(&raw[..]), permit)?
            }
            ContentEncoding::Snappy => snappy::decode_block(&raw, bytes_max, permit)?,
            ContentEncoding::Lz4 => {
                lz4::check_end(&raw).map_err(|error| damaged(self, &error))?;
                let reader = lz4_flex::frame::FrameDecoder::new(&raw[..]);
                output(lz4::BUFFERS_BYTES).read(reader, permit)?
            }
        };
        permit.shrink(raw.len());
        Ok(decoded.into())
    }
}

fn zstd_reader(raw: &[u8]) -> std::io::Result<impl Read> {
    let mut reader = zstd::stream::read::Decoder::with_buffer(raw)?;
    reader.window_log_max(zstd_window::LOG_MAX)?;
    Ok(reader)
}

/// Reads from a decompressor, within a size limit and the memory limit.
struct BoundedOutput {
    coding: ContentEncoding,
    bytes_max: usize,
    /// The size of the decompressor's window, which holds a second copy of recent output.
    window: usize,
}

impl BoundedOutput {
    fn read(
        self,
        mut reader: impl Read,
        permit: &mut AdmissionPermit,
    ) -> Result<Vec<u8>, PushError> {
        let BoundedOutput { coding, bytes_max, window } = self;
        let mut out = Vec::new();
        // A window takes memory as it is filled.
        let mut filled = 0;
        loop {
            // Reading one byte more than allowed distinguishes a full body from an oversized one.
            let step = STEP_BYTES.min(bytes_max + 1 - out.len());
            let more = step.min(window - filled);
            filled += more;
            permit.grow(step + more)?;
            let before = out.len();
            match reader.by_ref().take(step as u64).read_to_end(&mut out) {
                Ok(read) if out.len() > bytes_max => {
                    tracing::debug!(read, bytes_max, "a body grew too large in decompression");
                    return Err(too_large(bytes_max));
                }
                Ok(read) if read == step => {}
                Ok(_) => {
                    permit.shrink(step - (out.len() - before) + filled);
                    return Ok(out);
                }
                Err(error) => return Err(damaged(coding, &error)),
            }
        }
    }
}

/// Refuses what follows the end of a compressed stream, since the decompressor would drop it.
fn check_trailing(rest: &[u8]) -> std::io::Result<()> {
    if rest.iter().all(|byte| *byte == 0 || byte.is_ascii_whitespace()) {
        return Ok(());
    }
    Err(std::io::Error::other("more data follows its end: send one stream per request"))
}

fn too_large(bytes_max: usize) -> PushError {
    PushError::TooLarge { form: "after decompression", bytes_max }
}

fn damaged(coding: ContentEncoding, error: &std::io::Error) -> PushError {
    let message = match error.kind() {
        ErrorKind::UnexpectedEof => "it is truncated".to_owned(),
        _ => error.to_string(),
    };
    PushError::Coding { coding: coding.as_str(), message }
}

#[cfg(test)]
mod tests;
