//! Deflate with or without the wrapping of zlib. RFC 9110 section 8.4.1.2 wants the wrapping, and
//! says that some senders leave it out.

use std::io::{Error, ErrorKind, Read, Result};

use flate2::{Decompress, FlushDecompress, Status};

/// Reads the plain bytes of a compressed body.
pub(super) struct InflateReader<'a> {
    inner: Decompress,
    rest: &'a [u8],
    ended: bool,
}

impl InflateReader<'_> {
    pub(super) fn new(raw: &[u8]) -> InflateReader<'_> {
        InflateReader { inner: Decompress::new(is_wrapped(raw)), rest: raw, ended: false }
    }
}

/// Whether a body begins with the header of zlib (RFC 1950 section 2.2). Without it, the low bits
/// of the first byte would be those of a stored block, whose other bits encoders leave at zero.
fn is_wrapped(raw: &[u8]) -> bool {
    let [method, flags, ..] = raw else { return false };
    method & 0x0f == 8 && u16::from_be_bytes([*method, *flags]).is_multiple_of(31)
}

impl Read for InflateReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> Result<usize> {
        while !self.ended && !out.is_empty() {
            let (read, written) = (self.inner.total_in(), self.inner.total_out());
            let status = self.inner.decompress(self.rest, out, FlushDecompress::None)?;
            let since = |now: u64, before| usize::try_from(now - before).unwrap_or(usize::MAX);
            let written = since(self.inner.total_out(), written);
            self.rest = &self.rest[since(self.inner.total_in(), read)..];
            self.ended = status == Status::StreamEnd;
            if self.ended {
                super::check_trailing(self.rest)?;
            }
            if written > 0 {
                return Ok(written);
            }
            if self.rest.is_empty() && !self.ended {
                return Err(Error::from(ErrorKind::UnexpectedEof));
            }
        }
        Ok(0)
    }
}
