//! Receives the body of a request: limited in size and time, and counted as it arrives.

mod stall_timeout;

use std::time::Duration;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use clew_runtime::Clock;
use futures::future::{Either, select};
use http::Version;
use http::header::EXPECT;
use http::request::Parts;
use http_body_util::BodyExt;
use hyper::body::Body as _;

use self::stall_timeout::StallTimeout;
use crate::admission::AdmissionPermit;
use crate::error::PushError;
use crate::uploads::UploadEviction;

/// Memory set aside on the word of a `Content-Length` alone, in bytes.
const TRUSTED_BYTES_MAX: usize = 1 << 20;

/// What a body may be.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BodyLimits {
    /// Bytes as sent.
    pub(crate) bytes_max: usize,
    /// How long it may take.
    pub(crate) timeout: Duration,
    /// How long it may come too slowly for that.
    pub(crate) stall_max: Duration,
    /// When the sender of one that took too long should try again.
    pub(crate) retry_after: Duration,
}

/// The most of an unwanted body that is read for the sake of its sender, in bytes.
const DRAINED_BYTES_MAX: u64 = 64 << 20;

/// How long an unwanted body is read.
const DRAIN_TIME: Duration = Duration::from_secs(10);

/// A request's body on its way in.
pub(crate) struct IncomingBody {
    body: Body,
    /// The client keeps sending although nobody reads, and may look for a response only afterwards.
    pushed: bool,
    ended: bool,
}

impl IncomingBody {
    /// The body of a request with this head.
    pub(crate) fn new(head: &Parts, body: Body) -> IncomingBody {
        // HTTP/2 can refuse a single stream, and a client that expects a 100 response waits for it.
        let pushed = head.version < Version::HTTP_2 && !head.headers.contains_key(EXPECT);
        IncomingBody { body, pushed, ended: false }
    }

    /// Reads the whole body and puts its request in the queue.
    ///
    /// # Errors
    /// [`PushError::TooLarge`] as soon as that is known, [`PushError::SlowBody`],
    /// [`PushError::BrokenBody`] when the connection fails, [`PushError::Busy`] when it does not fit
    /// into memory now, [`PushError::GivenUp`] when it made room for others.
    pub(crate) async fn read(
        &mut self,
        limits: BodyLimits,
        clock: &Clock,
        hold: &mut AdmissionPermit,
        given_up: UploadEviction,
    ) -> Result<Bytes, PushError> {
        let announced = usize::try_from(self.body.size_hint().lower()).unwrap_or(usize::MAX);
        if announced > limits.bytes_max {
            return Err(too_large(limits));
        }
        let whole = {
            let collecting = std::pin::pin!(self.collect(announced, limits, clock, hold));
            match select(collecting, given_up).await {
                Either::Left((whole, _)) => whole,
                Either::Right(_) => Err(PushError::GivenUp { retry_after: limits.retry_after }),
            }
        };
        if let Err(PushError::SlowBody { .. } | PushError::GivenUp { .. }) = whole {
            // Nobody waits for the rest, so that the answer goes out at once.
            self.ended = true;
        }
        let whole = whole?;
        hold.queue()?;
        Ok(whole)
    }

    /// Receives and discards what the client still sends, within limits. Many clients read the
    /// response only after they have sent everything, and otherwise see a broken connection.
    pub(crate) async fn drain(&mut self, clock: &Clock) {
        let mut left = DRAINED_BYTES_MAX;
        if !self.pushed || self.body.size_hint().lower() > left {
            return;
        }
        let reading = async {
            while let Ok(Some(data)) = self.next().await {
                left = left.saturating_sub(data.len() as u64);
                if left == 0 {
                    return;
                }
            }
        };
        // Whoever is slower than this loses the answer.
        let _ = clock.timeout(DRAIN_TIME, reading).await;
    }

    /// The next piece, or nothing after the last.
    async fn next(&mut self) -> Result<Option<Bytes>, PushError> {
        while !self.ended {
            match self.body.frame().await {
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        return Ok(Some(data));
                    }
                }
                Some(Err(error)) => {
                    self.ended = true;
                    return Err(PushError::BrokenBody(error.to_string()));
                }
                None => self.ended = true,
            }
        }
        Ok(None)
    }

    async fn collect(
        &mut self,
        announced: usize,
        limits: BodyLimits,
        clock: &Clock,
        hold: &mut AdmissionPermit,
    ) -> Result<Bytes, PushError> {
        let mut first = Bytes::new();
        let mut whole = BytesMut::new();
        let mut patience = StallTimeout::new(limits, clock.monotonic());
        loop {
            let next = clock.timeout(patience.remaining(clock.monotonic()), self.next()).await;
            let slow = PushError::SlowBody { retry_after: limits.retry_after };
            let Some(data) = next.ok_or(slow)?? else { break };
            patience.extend(data.len(), clock.monotonic());
            if data.len() > limits.bytes_max - first.len() - whole.len() {
                return Err(too_large(limits));
            }
            hold.grow(data.len())?;
            if first.is_empty() && whole.is_empty() {
                // A body of one piece is not copied.
                first = data;
                continue;
            }
            if whole.is_empty() {
                whole.reserve(announced.min(TRUSTED_BYTES_MAX).max(first.len() + data.len()));
                whole.extend_from_slice(&first);
                first = Bytes::new();
            }
            whole.extend_from_slice(&data);
        }
        Ok(if whole.is_empty() { first } else { whole.freeze() })
    }
}

fn too_large(limits: BodyLimits) -> PushError {
    PushError::TooLarge { form: "as sent", bytes_max: limits.bytes_max }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use clew_runtime::clock::ManualTime;
    use futures::StreamExt;
    use hyper::body::Frame;

    use super::*;

    const LIMITS: BodyLimits = BodyLimits {
        bytes_max: 10,
        timeout: Duration::from_secs(60),
        stall_max: Duration::from_secs(5),
        retry_after: Duration::from_secs(1),
    };

    fn hold() -> (AdmissionPermit, UploadEviction) {
        crate::admission::on_the_way(1 << 20)
    }

    fn pieces(pieces: impl IntoIterator<Item = &'static [u8], IntoIter: Send + 'static>) -> Body {
        let frames = pieces
            .into_iter()
            .map(|piece| Ok::<_, Infallible>(Frame::data(Bytes::from_static(piece))));
        Body::new(http_body_util::StreamBody::new(futures::stream::iter(frames)))
    }

    fn upload(body: Body) -> IncomingBody {
        let (head, body) = http::Request::new(body).into_parts();
        IncomingBody::new(&head, body)
    }

    async fn read_now(body: Body) -> Result<Bytes, PushError> {
        let (mut hold, given_up) = hold();
        upload(body).read(LIMITS, &ManualTime::default().clock(), &mut hold, given_up).await
    }

    #[tokio::test]
    async fn pieces_are_joined_and_a_single_one_is_not_copied() {
        assert_eq!(read_now(Body::empty()).await.unwrap(), "");
        assert_eq!(read_now(pieces([&b"ab"[..], b"", b"cd", b"ef"])).await.unwrap(), "abcdef");
        let single = Bytes::from(vec![1, 2, 3]);
        let read = read_now(Body::from(single.clone())).await.unwrap();
        assert_eq!(read.as_ptr(), single.as_ptr());
    }

    #[tokio::test]
    async fn a_body_without_end_is_cut_at_the_limit() {
        let endless = pieces(std::iter::repeat(&b"abc"[..]));
        assert_eq!(read_now(endless).await, Err(too_large(LIMITS)));
        assert_eq!(read_now(pieces([&b"12345"[..], b"67890"])).await.unwrap(), "1234567890");
        assert_eq!(read_now(Body::from(vec![0; 11])).await, Err(too_large(LIMITS)));
    }

    #[tokio::test]
    async fn a_body_that_never_comes_is_given_up() {
        let time = ManualTime::default();
        let stuck = futures::stream::iter([Ok::<_, Infallible>(Frame::data(Bytes::from("a")))])
            .chain(futures::stream::pending());
        let body = Body::new(http_body_util::StreamBody::new(stuck));
        let (clock, (mut hold, given_up)) = (time.clock(), hold());
        let mut upload = upload(body);
        let reading = upload.read(LIMITS, &clock, &mut hold, given_up);
        tokio::pin!(reading);
        assert!(futures::poll!(&mut reading).is_pending());
        time.advance(Duration::from_secs(5));
        assert!(matches!(reading.await, Err(PushError::SlowBody { .. })));
    }

    #[tokio::test]
    async fn an_unwanted_body_is_not_waited_for_without_end() {
        let time = ManualTime::default();
        let stuck = futures::stream::iter([Ok::<_, Infallible>(Frame::data(Bytes::from("a")))])
            .chain(futures::stream::pending());
        let mut upload = upload(Body::new(http_body_util::StreamBody::new(stuck)));
        let clock = time.clock();
        let draining = upload.drain(&clock);
        tokio::pin!(draining);
        assert!(futures::poll!(&mut draining).is_pending());
        time.advance(DRAIN_TIME);
        draining.await;
    }
}
