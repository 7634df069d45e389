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

/// What an HTTP/2 client sends first (RFC 9113 section 3.4). Behind it there are no heads but
/// frames, and pings tell whether the client is there.
const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A connection with a limit to how long its peer may do nothing.
pub(super) struct StallTimeoutStream<S> {
    io: S,
    clock: Clock,
    seat: Arc<ConnectionSlot>,
    /// Bytes of the preface that were read; nothing once it turned out to be something else.
    greeted: Option<usize>,
    /// The turn in which something was read last.
    heard: Option<u64>,
    /// The end of the wait for the rest of a head.
    head: Option<BoxFuture<'static, ()>>,
    head_timeout: Duration,
    /// The end of the wait for the peer to take more, while it takes nothing.
    stall: Option<BoxFuture<'static, ()>>,
    stall_timeout: Duration,
}

impl<S> StallTimeoutStream<S> {
    /// Watches `io`, which must finish a head that it began within `head_timeout` and may refuse to
    /// take bytes for `stall_timeout`.
    pub(super) fn new(
        io: S,
        clock: &Clock,
        seat: Arc<ConnectionSlot>,
        head_timeout: Duration,
        stall_timeout: Duration,
    ) -> StallTimeoutStream<S> {
        StallTimeoutStream {
            io,
            clock: clock.clone(),
            seat,
            greeted: Some(0),
            heard: None,
            head: None,
            head_timeout,
            stall: None,
            stall_timeout,
        }
    }

    /// Notes what was read; nothing is the end of the stream.
    fn on_read(&mut self, bytes: &[u8]) {
        self.heard = Some(self.seat.activity_count());
        self.head = None;
        if let Some(greeted) = self.greeted
            && greeted < PREFACE.len()
        {
            let is_preface =
                PREFACE[greeted..].starts_with(bytes) || bytes.starts_with(&PREFACE[greeted..]);
            self.greeted = is_preface.then_some(greeted + bytes.len());
        }
    }

    /// Whether a part of a head was read, and no request came of it.
    fn is_in_head(&self) -> bool {
        let is_http2 = self.greeted.is_some_and(|greeted| greeted >= PREFACE.len());
        let turn = self.seat.activity_count();
        !is_http2 && turn.is_multiple_of(2) && self.heard == Some(turn)
    }

    /// Ends a write that waits too long; any that does not wait shows that the peer is there.
    fn on_write<T>(&mut self, cx: &mut Context<'_>, result: Poll<Result<T>>) -> Poll<Result<T>> {
        if result.is_ready() {
            self.stall = None;
            return result;
        }
        let stall = self.stall.get_or_insert_with(|| sleep(&self.clock, self.stall_timeout));
        match is_over(stall, cx) {
            true => Poll::Ready(Err(timed_out("the client stopped reading"))),
            false => Poll::Pending,
        }
    }
}

fn sleep(clock: &Clock, duration: Duration) -> BoxFuture<'static, ()> {
    let clock = clock.clone();
    Box::pin(async move { clock.sleep(duration).await })
}

/// Whether a wait is over, also for whoever asks again.
fn is_over(wait: &mut BoxFuture<'static, ()>, cx: &mut Context<'_>) -> bool {
    let is_over = wait.as_mut().poll(cx).is_ready();
    if is_over {
        *wait = Box::pin(std::future::ready(()));
    }
    is_over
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
        } else if this.is_in_head() {
            let head = this.head.get_or_insert_with(|| sleep(&this.clock, this.head_timeout));
            if is_over(head, cx) {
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

    // On a socket these wait for nothing. What encrypts keeps some of what was written, and waits
    // here until the peer has taken it.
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

    fn seat(time: &ManualTime) -> Arc<ConnectionSlot> {
        IdleTracker::new(time.clock(), 1, HEAD * 100).register_connection()
    }

    fn watched(time: &ManualTime) -> (StallTimeoutStream<DuplexStream>, DuplexStream) {
        let (near, far) = duplex(8);
        (StallTimeoutStream::new(near, &time.clock(), seat(time), HEAD, STALL), far)
    }

    /// Takes any bytes and never gets rid of them, as encryption does above a peer that does not
    /// read.
    struct Full;

    impl AsyncWrite for Full {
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
    async fn a_peer_that_lets_nothing_be_flushed_is_given_up() {
        let time = ManualTime::default();
        let mut near = StallTimeoutStream::new(Full, &time.clock(), seat(&time), HEAD, STALL);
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
    async fn a_peer_that_does_not_take_bytes_is_given_up() {
        let time = ManualTime::default();
        let (mut near, mut far) = watched(&time);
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
    async fn hear(
        near: &mut StallTimeoutStream<DuplexStream>,
        far: &mut DuplexStream,
        sent: &[u8],
    ) {
        let mut got = vec![0; sent.len()];
        let (read, written) = futures::join!(near.read_exact(&mut got), far.write_all(sent));
        assert!(read.is_ok() && written.is_ok());
    }

    /// Whether the wait for more ends when the time for a head is over.
    async fn is_given_up(time: &ManualTime, near: &mut StallTimeoutStream<DuplexStream>) -> bool {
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
    async fn a_peer_that_begins_a_head_has_to_finish_it() {
        for sent in [&b"P"[..], b"PRI * ", b"G", b"POST / HTTP/1.1\r\n", b"PRIX"] {
            let time = ManualTime::default();
            let (mut near, mut far) = watched(&time);
            hear(&mut near, &mut far, sent).await;
            assert!(is_given_up(&time, &mut near).await, "{sent:?}");
        }
    }

    #[tokio::test]
    async fn a_peer_may_be_silent_before_between_and_behind_its_heads() {
        let time = ManualTime::default();
        let (mut near, mut far) = watched(&time);
        assert!(!is_given_up(&time, &mut near).await);
        hear(&mut near, &mut far, b"POST / HTTP/1.1\r\n\r\n").await;
        let request = near.seat.begin_request();
        assert!(!is_given_up(&time, &mut near).await);
        hear(&mut near, &mut far, b"a body").await;
        assert!(!is_given_up(&time, &mut near).await);
        drop(request);
        assert!(!is_given_up(&time, &mut near).await);
        hear(&mut near, &mut far, b"G").await;
        assert!(is_given_up(&time, &mut near).await);

        let (mut near, mut far) = watched(&time);
        hear(&mut near, &mut far, PREFACE).await;
        hear(&mut near, &mut far, b"frames").await;
        assert!(!is_given_up(&time, &mut near).await);
    }
}
