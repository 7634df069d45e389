//! Tells a client of HTTP/1 what to do if its URL or its headers are too long. Hyper answers such a
//! request itself, with an empty body, and has no hook for that. So its response is replaced here.

use std::io::{ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const STATUS_LINES: [&str; 2] =
    ["HTTP/1.1 414 URI Too Long\r\n", "HTTP/1.1 431 Request Header Fields Too Large\r\n"];

/// Hyper's response has no more than three short headers.
const REFUSAL_BYTES_MAX: usize = 160;

const ADVICE: &str = "the URL and the headers are longer than 64 KiB: send a long query with POST, \
                      as a form (application/x-www-form-urlencoded)\n";

/// A connection on which the refusal of an oversized request has a body.
pub(super) struct OversizedHeadStream<S> {
    io: S,
    /// How much of the replacement has been written.
    written: usize,
}

impl<S> OversizedHeadStream<S> {
    pub(super) const fn new(io: S) -> OversizedHeadStream<S> {
        OversizedHeadStream { io, written: 0 }
    }
}

/// The response to send instead, if `bytes` are a whole refusal.
fn replacement(bytes: &[u8]) -> Option<String> {
    let status = STATUS_LINES.iter().find(|line| bytes.starts_with(line.as_bytes()))?;
    let head = str::from_utf8(bytes).ok().filter(|head| head.len() <= REFUSAL_BYTES_MAX)?;
    (head.contains("\r\ncontent-length: 0\r\n") && head.ends_with("\r\n\r\n")).then(|| {
        format!(
            "{status}connection: close\r\ncontent-type: text/plain\r\n\
             content-length: {}\r\n\r\n{ADVICE}",
            ADVICE.len()
        )
    })
}

impl<S: AsyncRead + Unpin> AsyncRead for OversizedHeadStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for OversizedHeadStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<Result<usize>> {
        let this = self.get_mut();
        let Some(response) = replacement(buf) else {
            return Pin::new(&mut this.io).poll_write(cx, buf);
        };
        // After `Pending`, Hyper offers the same bytes again.
        while this.written < response.len() {
            let rest = &response.as_bytes()[this.written..];
            match ready!(Pin::new(&mut this.io).poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                written => this.written += written,
            }
        }
        this.written = 0;
        Poll::Ready(Ok(buf.len()))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        match bufs {
            [only] if replacement(only).is_some() => self.poll_write(cx, only),
            _ => Pin::new(&mut self.get_mut().io).poll_write_vectored(cx, bufs),
        }
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_shutdown(cx)
    }
}
