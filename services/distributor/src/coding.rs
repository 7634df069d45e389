//! Decompresses without trusting the input: the output is limited, and counted while it grows.

mod inflate;
mod lz4;
mod snappy;
mod zstd_window;

use std::io::{ErrorKind, Read};

use bytes::Bytes;

use self::inflate::Inflate;
use crate::admission::Hold;
use crate::refusal::{Refusal, shorten};

/// Output is counted against the bytes in flight in steps of this size.
const STEP_BYTES: usize = 256 << 10;

/// The longest name of an unknown coding shown to the client, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// How a body is compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coding {
    Identity,
    Gzip,
    Zstd,
    /// With or without the header and checksum of zlib, because senders mean either by `deflate`.
    Deflate,
    /// As a single block or as a framed stream, because collectors have sent both as `snappy`.
    Snappy,
    /// The frame format.
    Lz4,
}

/// The names of codings in `Content-Encoding` and `grpc-encoding`.
const NAMES: [(&str, Coding); 9] = [
    ("gzip", Coding::Gzip),
    ("x-gzip", Coding::Gzip),
    ("zstd", Coding::Zstd),
    ("deflate", Coding::Deflate),
    ("zlib", Coding::Deflate),
    ("snappy", Coding::Snappy),
    ("x-snappy-framed", Coding::Snappy),
    ("lz4", Coding::Lz4),
    ("identity", Coding::Identity),
];

impl Coding {
    /// What a client may send, for `Accept-Encoding`.
    pub(crate) const OFFERED: &str =
        "gzip, zstd, deflate, zlib, snappy, x-snappy-framed, lz4, identity";

    /// The same for `grpc-accept-encoding`.
    pub(crate) const OFFERED_GRPC: &str = "gzip,zstd,deflate,snappy,lz4,identity";

    /// The coding called `name` in `Content-Encoding` or `grpc-encoding`.
    ///
    /// # Errors
    /// [`Refusal::UnknownCoding`] for names that are not offered, and for several codings at once.
    pub(crate) fn from_name(name: &[u8]) -> Result<Coding, Refusal> {
        let name = name.trim_ascii();
        if name.is_empty() {
            return Ok(Coding::Identity);
        }
        let known = NAMES.iter().find(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()));
        known.map(|(_, coding)| *coding).ok_or_else(|| {
            let name = String::from_utf8_lossy(name).into_owned();
            Refusal::UnknownCoding(shorten(name, NAME_BYTES_MAX))
        })
    }

    const fn as_str(self) -> &'static str {
        match self {
            Coding::Identity => "identity",
            Coding::Gzip => "gzip",
            Coding::Zstd => "zstd",
            Coding::Deflate => "deflate",
            Coding::Snappy => "snappy",
            Coding::Lz4 => "lz4",
        }
    }

    /// The body without compression. Its memory is counted in `hold`, that of `raw` no longer.
    ///
    /// # Errors
    /// [`Refusal::TooLarge`] as soon as there are more than `bytes_max` bytes, [`Refusal::Coding`]
    /// when they are damaged, [`Refusal::ZstdWindow`] when undoing it takes too much memory,
    /// [`Refusal::Busy`] when they do not fit into memory now.
    pub(crate) fn decode(
        self,
        raw: Bytes,
        bytes_max: usize,
        hold: &mut Hold,
    ) -> Result<Bytes, Refusal> {
        let output = |window| Output { coding: self, bytes_max, window };
        let decoded = match self {
            Coding::Identity if raw.len() > bytes_max => return Err(too_large(bytes_max)),
            Coding::Identity => return Ok(raw),
            Coding::Gzip => output(0).read(flate2::bufread::MultiGzDecoder::new(&raw[..]), hold)?,
            Coding::Deflate => output(0).read(Inflate::new(&raw), hold)?,
            Coding::Zstd => {
                let window = zstd_window::check(&raw)?;
                let reader = zstd_reader(&raw).map_err(|error| damaged(self, &error))?;
                output(window).read(reader, hold)?
            }
            Coding::Snappy if snappy::is_framed(&raw) => {
                output(0).read(snap::read::FrameDecoder::new(&raw[..]), hold)?
            }
            Coding::Snappy => snappy::decode_block(&raw, bytes_max, hold)?,
            Coding::Lz4 => {
                lz4::check_end(&raw).map_err(|error| damaged(self, &error))?;
                let reader = lz4_flex::frame::FrameDecoder::new(&raw[..]);
                output(lz4::BUFFERS_BYTES).read(reader, hold)?
            }
        };
        hold.shrink(raw.len());
        Ok(decoded.into())
    }
}

/// Refuses what follows the end of a compressed stream, since the decompressor would drop it.
fn check_trailing(rest: &[u8]) -> std::io::Result<()> {
    if rest.iter().all(|byte| *byte == 0 || byte.is_ascii_whitespace()) {
        return Ok(());
    }
    Err(std::io::Error::other("more data follows its end: send one stream per request"))
}

fn zstd_reader(raw: &[u8]) -> std::io::Result<impl Read> {
    let mut reader = zstd::stream::read::Decoder::with_buffer(raw)?;
    reader.window_log_max(zstd_window::LOG_MAX)?;
    Ok(reader)
}

/// What may come out of a decompressor.
struct Output {
    coding: Coding,
    bytes_max: usize,
    /// Bytes of output that the decompressor keeps a second time, to refer back to them.
    window: usize,
}

impl Output {
    fn read(self, mut reader: impl Read, hold: &mut Hold) -> Result<Vec<u8>, Refusal> {
        let Output { coding, bytes_max, window } = self;
        let mut out = Vec::new();
        // A window takes memory as it is filled.
        let mut filled = 0;
        loop {
            // One byte more than allowed tells "full" from "too much".
            let step = STEP_BYTES.min(bytes_max + 1 - out.len());
            let more = step.min(window - filled);
            filled += more;
            hold.grow(step + more)?;
            let before = out.len();
            match reader.by_ref().take(step as u64).read_to_end(&mut out) {
                Ok(read) if out.len() > bytes_max => {
                    tracing::debug!(read, bytes_max, "a body grew too large in decompression");
                    return Err(too_large(bytes_max));
                }
                Ok(read) if read == step => {}
                Ok(_) => {
                    hold.shrink(step - (out.len() - before) + filled);
                    return Ok(out);
                }
                Err(error) => return Err(damaged(coding, &error)),
            }
        }
    }
}

fn too_large(bytes_max: usize) -> Refusal {
    Refusal::TooLarge { form: "after decompression", bytes_max }
}

fn damaged(coding: Coding, error: &std::io::Error) -> Refusal {
    let message = match error.kind() {
        ErrorKind::UnexpectedEof => "it is truncated".to_owned(),
        _ => error.to_string(),
    };
    Refusal::Coding { coding: coding.as_str(), message }
}

#[cfg(test)]
mod tests;
