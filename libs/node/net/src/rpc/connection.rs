//! One connection to another node. Many problems with certificates show late: a server refuses the
//! certificate of a client after the client believes itself connected. So a connection remembers
//! what it received, for calls that fail later.

use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use clew_runtime::RateLimitedLog;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use crate::tls::{FailedHandshake, PLAIN_TEXT, TlsCredentials};

/// How an alert of TLS begins (RFC 8446 section 5.1). HTTP/2 never begins so: it would be the
/// length of a frame of more than a megabyte.
const ALERT: [u8; 2] = [21, 3];

/// The error of a handshake with a node that has no certificate, and may be called without one.
pub(super) const ONLY_PLAINTEXT: ErrorKind = ErrorKind::Unsupported;

/// Another node's address, and the last TLS error with it.
#[derive(Debug)]
pub(super) struct DialTarget {
    addr: String,
    log_limiter: Arc<RateLimitedLog>,
    refusal: Mutex<Option<String>>,
    /// Counts what is sent and received.
    bytes: Arc<AtomicU64>,
}

impl DialTarget {
    pub(super) fn new(
        addr: &str,
        log_limiter: Arc<RateLimitedLog>,
        bytes: Arc<AtomicU64>,
    ) -> DialTarget {
        DialTarget { addr: addr.to_owned(), log_limiter, refusal: Mutex::default(), bytes }
    }

    fn count(&self, bytes: usize) -> usize {
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        bytes
    }

    pub(super) fn addr(&self) -> &str {
        &self.addr
    }

    /// Why there is no connection, if certificates are the cause.
    pub(super) fn refusal(&self) -> Option<String> {
        self.refusal.lock().clone()
    }

    /// Records a TLS mismatch, and logs it with a rate limit.
    fn record_refusal(&self, why: &str) -> String {
        let text = format!("cannot connect to {}: {why}", self.addr);
        if self.log_limiter.should_log(&text) {
            tracing::warn!("{text}");
        }
        *self.refusal.lock() = Some(text.clone());
        text
    }
}

/// A connection to another node.
pub(super) struct NodeConnection {
    /// Plain text on the left, TLS on the right.
    wire: Either<TcpStream, Box<TlsStream<TcpStream>>>,
    target: Arc<DialTarget>,
    /// Whether the peer has sent application data, which shows that it accepted this side.
    is_accepted: bool,
}

impl NodeConnection {
    /// A connection over `socket`, encrypted if there are credentials.
    pub(super) async fn establish(
        socket: TcpStream,
        credentials: Option<&TlsCredentials>,
        target: Arc<DialTarget>,
    ) -> Result<NodeConnection> {
        let wire = match credentials {
            None => Either::Left(socket),
            Some(credentials) => match credentials.connect(socket).await {
                Ok(stream) => Either::Right(Box::new(stream)),
                Err(error) if credentials.allows_plaintext() && is_plaintext(&error) => {
                    return Err(ONLY_PLAINTEXT.into());
                }
                Err(error) => return Err(explain_error(error, &target)),
            },
        };
        Ok(NodeConnection { wire, target, is_accepted: false })
    }

    /// Checks the first bytes for a TLS alert on a plain-text connection.
    fn on_read(&mut self, bytes: &[u8]) -> Result<()> {
        self.target.count(bytes.len());
        if self.is_accepted || bytes.is_empty() {
            return Ok(());
        }
        if matches!(self.wire, Either::Left(_)) && bytes.starts_with(&ALERT) {
            let why = "it uses TLS, but this process has no certificate (set rpc.tls, or --tls-cert; \
                       in the Helm chart, rpc.tls.existingSecret)";
            return Err(Error::new(ErrorKind::InvalidData, self.target.record_refusal(why)));
        }
        self.is_accepted = true;
        *self.target.refusal.lock() = None;
        Ok(())
    }

    /// A server that refuses this side closes the connection after its reason, so writing may fail
    /// before the reason was read. So this waits for the reason, which has arrived, or for the end
    /// of the stream.
    fn on_write<T>(&mut self, cx: &mut Context<'_>, result: Poll<Result<T>>) -> Poll<Result<T>> {
        let Poll::Ready(Err(error)) = result else { return result };
        if self.is_accepted {
            return Poll::Ready(Err(error));
        }
        let mut space = [0; 256];
        let mut buf = ReadBuf::new(&mut space);
        match Pin::new(self).poll_read(cx, &mut buf) {
            Poll::Ready(Err(reason)) => Poll::Ready(Err(reason)),
            Poll::Ready(Ok(())) => Poll::Ready(Err(error)),
            Poll::Pending => Poll::Pending,
        }
    }
}

fn is_plaintext(error: &Error) -> bool {
    FailedHandshake::from_error(error).is_some_and(|failed| failed.reason == PLAIN_TEXT)
}

fn explain_error(error: Error, target: &DialTarget) -> Error {
    match FailedHandshake::from_error(&error) {
        Some(refusal) => Error::new(ErrorKind::InvalidData, target.record_refusal(&refusal.text)),
        None => error,
    }
}

impl AsyncRead for NodeConnection {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let this = self.get_mut();
        let before = buf.filled().len();
        let result = Pin::new(&mut this.wire).poll_read(cx, buf);
        match result {
            Poll::Ready(Ok(())) => Poll::Ready(this.on_read(&buf.filled()[before..])),
            Poll::Ready(Err(error)) => Poll::Ready(Err(explain_error(error, &this.target))),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl AsyncWrite for NodeConnection {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<Result<usize>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.wire).poll_write(cx, buf);
        this.on_write(cx, result).map_ok(|written| this.target.count(written))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.wire).poll_write_vectored(cx, bufs);
        this.on_write(cx, result).map_ok(|written| this.target.count(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.wire.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.wire).poll_flush(cx);
        this.on_write(cx, result)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.get_mut().wire).poll_shutdown(cx)
    }
}
