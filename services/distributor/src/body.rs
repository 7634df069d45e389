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

/// The most bytes that are allocated up front based on `Content-Length`.
const TRUSTED_BYTES_MAX: usize = 1 << 20;

/// The most bytes that are drained from a refused body.
const DRAINED_BYTES_MAX: u64 = 64 << 20;

/// The timeout for draining a refused body.
const DRAIN_TIME: Duration = Duration::from_secs(10);

/// Limits on the size and duration of a request body.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BodyLimits {
    /// The maximum size before decompression.
    pub(crate) bytes_max: usize,
    /// The time for the whole body.
    pub(crate) timeout: Duration,
    /// How long the body may arrive too slowly to meet `timeout`.
    pub(crate) stall_max: Duration,
    /// The retry hint after a timeout.
    pub(crate) retry_after: Duration,
}

/// A request body that is being received.
pub(crate) struct IncomingBody {
    body: Body,
    /// Whether the client sends the whole body even if it is refused, and may read the response
    /// only afterwards.
    pushed: bool,
    ended: bool,
}

impl IncomingBody {
    pub(crate) fn new(head: &Parts, body: Body) -> IncomingBody {
        // HTTP/2 can refuse a single stream, and a client that expects a 100 response waits for it.
        let pushed = head.version < Version::HTTP_2 && !head.headers.contains_key(EXPECT);
        IncomingBody { body, pushed, ended: false }
    }

    /// Reads the whole body and puts its request in the queue.
    ///
    /// # Errors
    /// [`PushError::TooLarge`] as soon as that is known, [`PushError::SlowBody`],
    /// [`PushError::BrokenBody`] if the connection fails, [`PushError::Busy`] if it does not fit
    /// into memory now, [`PushError::Evicted`] if it had to make room for others.
    pub(crate) async fn read(
        &mut self,
        limits: BodyLimits,
        clock: &Clock,
        permit: &mut AdmissionPermit,
        eviction: UploadEviction,
    ) -> Result<Bytes, PushError> {
        let announced = usize::try_from(self.body.size_hint().lower()).unwrap_or(usize::MAX);
        if announced > limits.bytes_max {
            return Err(too_large(limits));
        }
        let whole = {
            let collecting = std::pin::pin!(self.collect(announced, limits, clock, permit));
            match select(collecting, eviction).await {
                Either::Left((whole, _)) => whole,
                Either::Right(_) => Err(PushError::Evicted { retry_after: limits.retry_after }),
            }
        };
        if let Err(PushError::SlowBody { .. } | PushError::Evicted { .. }) = whole {
            // Skip draining, so that the response goes out at once.
            self.ended = true;
        }
        let whole = whole?;
        permit.queue()?;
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
        // A slower client may miss the response.
        let _ = clock.timeout(DRAIN_TIME, reading).await;
    }

    /// The next chunk, or `None` at the end.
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
        permit: &mut AdmissionPermit,
    ) -> Result<Bytes, PushError> {
        let mut first = Bytes::new();
        let mut whole = BytesMut::new();
        let mut stall_timeout = StallTimeout::new(limits, clock.monotonic());
        loop {
            let next = clock.timeout(stall_timeout.remaining(clock.monotonic()), self.next()).await;
            let slow = PushError::SlowBody { retry_after: limits.retry_after };
            let Some(data) = next.ok_or(slow)?? else { break };
            stall_timeout.extend(data.len(), clock.monotonic());
            if data.len() > limits.bytes_max - first.len() - whole.len() {
                return Err(too_large(limits));
            }
            permit.grow(data.len())?;
            if first.is_empty() && whole.is_empty() {
                // A body of one chunk is not copied.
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

    use super::*;

    const LIMITS: BodyLimits = BodyLimits {
        bytes_max: 10,
        timeout: Duration::from_secs(60),
        stall_max: Duration::from_secs(5),
        retry_after: Duration::from_secs(1),
    };

    fn permit() -> (AdmissionPermit, UploadEviction) {
        crate::admission::test_upload(1 << 20)
    }

    fn chunks(chunks: impl IntoIterator<Item = &'static [u8], IntoIter: Send + 'static>) -> Body {
        Body::from_stream(futures::stream::iter(chunks).map(Ok::<_, Infallible>))
    }

    /// A body that stops after its first byte.
    fn stalled() -> Body {
        let first = Ok::<_, Infallible>(Bytes::from("a"));
        Body::from_stream(futures::stream::iter([first]).chain(futures::stream::pending()))
    }

    fn upload(body: Body) -> IncomingBody {
        let (head, body) = http::Request::new(body).into_parts();
        IncomingBody::new(&head, body)
    }

    async fn read_now(body: Body) -> Result<Bytes, PushError> {
        let (mut permit, eviction) = permit();
        upload(body).read(LIMITS, &ManualTime::default().clock(), &mut permit, eviction).await
    }

    #[tokio::test]
    async fn chunks_are_joined_and_a_single_one_is_not_copied() {
        assert_eq!(read_now(Body::empty()).await.unwrap(), "");
        assert_eq!(read_now(chunks([&b"ab"[..], b"", b"cd", b"ef"])).await.unwrap(), "abcdef");
        let single = Bytes::from(vec![1, 2, 3]);
        let read = read_now(Body::from(single.clone())).await.unwrap();
        assert_eq!(read.as_ptr(), single.as_ptr());
    }

    #[tokio::test]
    async fn a_body_without_end_is_cut_at_the_limit() {
        let endless = chunks(std::iter::repeat(&b"abc"[..]));
        assert_eq!(read_now(endless).await, Err(too_large(LIMITS)));
        assert_eq!(read_now(chunks([&b"12345"[..], b"67890"])).await.unwrap(), "1234567890");
        assert_eq!(read_now(Body::from(vec![0; 11])).await, Err(too_large(LIMITS)));
    }

    #[tokio::test]
    async fn a_stalled_body_times_out() {
        let time = ManualTime::default();
        let (clock, (mut permit, eviction)) = (time.clock(), permit());
        let mut upload = upload(stalled());
        let reading = upload.read(LIMITS, &clock, &mut permit, eviction);
        tokio::pin!(reading);
        assert!(futures::poll!(&mut reading).is_pending());
        time.advance(Duration::from_secs(5));
        assert!(matches!(reading.await, Err(PushError::SlowBody { .. })));
    }

    #[tokio::test]
    async fn draining_times_out() {
        let time = ManualTime::default();
        let mut upload = upload(stalled());
        let clock = time.clock();
        let draining = upload.drain(&clock);
        tokio::pin!(draining);
        assert!(futures::poll!(&mut draining).is_pending());
        time.advance(DRAIN_TIME);
        draining.await;
    }
}
