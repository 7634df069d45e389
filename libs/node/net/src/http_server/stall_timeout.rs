//! Ends connections whose client only holds them open: it does not finish the headers of a request,
//! or does not read what is written to it. The timer of Hyper for headers also runs when there is
//! no request at all, so it is not used.

use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use clew_runtime::Clock;
use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::idle::ConnectionSlot;

/// What an HTTP/2 client sends first (RFC 9113 section 3.4). Only frames follow, and pings
/// detect dead clients.
const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A connection with a limit to how long its peer may do nothing.
pub(super) struct StallTimeoutStream<S> {
    io: S,
    clock: Clock,
    slot: Arc<ConnectionSlot>,
    /// How much of the preface was read; `None` once the stream turned out not to be HTTP/2.
    preface_len: Option<usize>,
    /// The slot's activity count at the last read.
    last_read_activity: Option<u64>,
    /// The timer for the rest of the request headers.
    head: Option<BoxFuture<'static, ()>>,
    head_timeout: Duration,
    /// The timer that runs while writes are blocked.
    stall: Option<BoxFuture<'static, ()>>,
    stall_timeout: Duration,
}

impl<S> StallTimeoutStream<S> {
    /// Wraps `io`. The peer must finish started headers within `head_timeout`, and may block writes
    /// for at most `stall_timeout`.
    pub(super) fn new(
        io: S,
        clock: &Clock,
        slot: Arc<ConnectionSlot>,
        head_timeout: Duration,
        stall_timeout: Duration,
    ) -> StallTimeoutStream<S> {
        StallTimeoutStream {
            io,
            clock: clock.clone(),
            slot,
            preface_len: Some(0),
            last_read_activity: None,
            head: None,
            head_timeout,
            stall: None,
            stall_timeout,
        }
    }

    /// Records a read. Empty `bytes` mean the end of the stream.
    fn on_read(&mut self, bytes: &[u8]) {
        self.last_read_activity = Some(self.slot.activity_count());
        self.head = None;
        if let Some(preface_len) = self.preface_len
            && preface_len < PREFACE.len()
        {
            let is_preface = PREFACE[preface_len..].starts_with(bytes)
                || bytes.starts_with(&PREFACE[preface_len..]);
            self.preface_len = is_preface.then_some(preface_len + bytes.len());
        }
    }

    /// Whether request headers have been started but not finished.
    fn is_reading_headers(&self) -> bool {
        let is_http2 = self.preface_len.is_some_and(|preface_len| preface_len >= PREFACE.len());
        let count = self.slot.activity_count();
        !is_http2 && count.is_multiple_of(2) && self.last_read_activity == Some(count)
    }

    /// Fails a write that is blocked for too long. Any progress resets the timer.
    fn on_write<T>(&mut self, cx: &mut Context<'_>, result: Poll<Result<T>>) -> Poll<Result<T>> {
        if result.is_ready() {
            self.stall = None;
            return result;
        }
        let stall = self.stall.get_or_insert_with(|| sleep(&self.clock, self.stall_timeout));
        match has_fired(stall, cx) {
            true => Poll::Ready(Err(timed_out("the client stopped reading"))),
            false => Poll::Pending,
        }
    }
}

fn sleep(clock: &Clock, duration: Duration) -> BoxFuture<'static, ()> {
    let clock = clock.clone();
    Box::pin(async move { clock.sleep(duration).await })
}

/// Polls a timer. Safe to call again after it has fired.
fn has_fired(wait: &mut BoxFuture<'static, ()>, cx: &mut Context<'_>) -> bool {
    let has_fired = wait.as_mut().poll(cx).is_ready();
    if has_fired {
        *wait = Box::pin(std::future::ready(()));
    }
    has_fired
}

fn timed_out(what: &'static str) -> Error {
    Error::new(ErrorKind::TimedOut, what)
}

impl<S: AsyncRead + Unpin> AsyncRead for StallTimeoutStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let this = self.get_mut();
        let before = buf.filled().len();
        let result = Pin::new(&mut this.io).poll_read(cx, buf);
        if result.is_ready() {
            this.on_read(&buf.filled()[before..]);
        } else if this.is_reading_headers() {
            let head = this.head.get_or_insert_with(|| sleep(&this.clock, this.head_timeout));
            if has_fired(head, cx) {
                return Poll::Ready(Err(timed_out(
                    "the client did not send complete request headers",
                )));
            }
        }
        result
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for StallTimeoutStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<Result<usize>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.io).poll_write(cx, buf);
        this.on_write(cx, result)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.io).poll_write_vectored(cx, bufs);
        this.on_write(cx, result)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    // On a plain socket, these never block. TLS buffers writes, and blocks here until the peer has
    // read them.
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.io).poll_flush(cx);
        this.on_write(cx, result)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.io).poll_shutdown(cx);
        this.on_write(cx, result)
    }
}

#[cfg(test)]
mod tests {
    use clew_runtime::clock::ManualTime;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    use super::*;
    use crate::http_server::idle::IdleTracker;

    const HEAD: Duration = Duration::from_secs(3);
    const STALL: Duration = Duration::from_secs(5);

    fn new_slot(time: &ManualTime) -> Arc<ConnectionSlot> {
        IdleTracker::new(time.clock(), 1, HEAD * 100).register_connection()
    }

    fn stream_pair(time: &ManualTime) -> (StallTimeoutStream<DuplexStream>, DuplexStream) {
        let (near, far) = duplex(8);
        (StallTimeoutStream::new(near, &time.clock(), new_slot(time), HEAD, STALL), far)
    }

    /// Accepts all writes but never flushes, like TLS with a peer that does not read.
    struct BlockedWriter;

    impl AsyncWrite for BlockedWriter {
        fn poll_write(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
            buf: &[u8],
        ) -> Poll<Result<usize>> {
            Poll::Ready(Ok(buf.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
            Poll::Pending
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
            Poll::Pending
        }
    }

    #[tokio::test]
    async fn a_blocked_flush_times_out() {
        let time = ManualTime::default();
        let mut near =
            StallTimeoutStream::new(BlockedWriter, &time.clock(), new_slot(&time), HEAD, STALL);
        near.write_all(&[0; 20]).await.unwrap();
        {
            let flushing = near.flush();
            tokio::pin!(flushing);
            assert!(futures::poll!(&mut flushing).is_pending());
            time.advance(STALL);
            assert_eq!(flushing.await.unwrap_err().kind(), ErrorKind::TimedOut);
        }
        assert_eq!(near.shutdown().await.unwrap_err().kind(), ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn a_blocked_write_times_out() {
        let time = ManualTime::default();
        let (mut near, mut far) = stream_pair(&time);
        {
            let writing = near.write_all(&[0; 20]);
            tokio::pin!(writing);
            assert!(futures::poll!(&mut writing).is_pending());
            // Each byte that is taken starts the wait anew.
            time.advance(STALL - Duration::from_secs(1));
            far.read_exact(&mut [0; 8]).await.unwrap();
            assert!(futures::poll!(&mut writing).is_pending());
            time.advance(STALL - Duration::from_secs(1));
            assert!(futures::poll!(&mut writing).is_pending());
            time.advance(Duration::from_secs(1));
            assert_eq!(writing.await.unwrap_err().kind(), ErrorKind::TimedOut);
        }
    }

    /// Sends bytes and reads them.
    async fn transfer(
        near: &mut StallTimeoutStream<DuplexStream>,
        far: &mut DuplexStream,
        sent: &[u8],
    ) {
        let mut got = vec![0; sent.len()];
        let (read, written) = futures::join!(near.read_exact(&mut got), far.write_all(sent));
        assert!(read.is_ok() && written.is_ok());
    }

    /// Whether the wait for more ends when the time for a head is over.
    async fn read_times_out(
        time: &ManualTime,
        near: &mut StallTimeoutStream<DuplexStream>,
    ) -> bool {
        let mut buf = [0; 1];
        let reading = near.read_exact(&mut buf);
        tokio::pin!(reading);
        assert!(futures::poll!(&mut reading).is_pending());
        time.advance(HEAD);
        match futures::poll!(&mut reading) {
            Poll::Pending => false,
            Poll::Ready(result) => {
                assert_eq!(result.unwrap_err().kind(), ErrorKind::TimedOut);
                true
            }
        }
    }

    #[tokio::test]
    async fn incomplete_headers_time_out() {
        for sent in [&b"P"[..], b"PRI * ", b"G", b"POST / HTTP/1.1\r\n", b"PRIX"] {
            let time = ManualTime::default();
            let (mut near, mut far) = stream_pair(&time);
            transfer(&mut near, &mut far, sent).await;
            assert!(read_times_out(&time, &mut near).await, "{sent:?}");
        }
    }

    #[tokio::test]
    async fn silence_outside_of_headers_does_not_time_out() {
        let time = ManualTime::default();
        let (mut near, mut far) = stream_pair(&time);
        assert!(!read_times_out(&time, &mut near).await);
        transfer(&mut near, &mut far, b"POST / HTTP/1.1\r\n\r\n").await;
        let request = near.slot.begin_request();
        assert!(!read_times_out(&time, &mut near).await);
        transfer(&mut near, &mut far, b"a body").await;
        assert!(!read_times_out(&time, &mut near).await);
        drop(request);
        assert!(!read_times_out(&time, &mut near).await);
        transfer(&mut near, &mut far, b"G").await;
        assert!(read_times_out(&time, &mut near).await);

        let (mut near, mut far) = stream_pair(&time);
        transfer(&mut near, &mut far, PREFACE).await;
        transfer(&mut near, &mut far, b"frames").await;
        assert!(!read_times_out(&time, &mut near).await);
    }
}
