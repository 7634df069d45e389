//! Sends batches through the bucket, where traffic between zones is free (`docs/design/payloads.md`).
//!
//! The requests of all tenants wait for the next payload. Their batches are uploaded as one object,
//! and the leaders get references. Whatever goes wrong with that, the batches themselves are sent.

mod backlog;
mod cost;
mod outage;
mod queue;
mod upload;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use self::outage::BucketState;
pub(crate) use self::queue::PayloadQueue;
use crate::combine::GROUP_BYTES_MAX;
use crate::config::PayloadMode;
use crate::context::IngestContext;
use crate::pending::PendingRequest;

/// The shortest time between two payloads of a distributor, unless they are full. Acknowledgements wait
/// for up to this long, and the bucket's bill for requests is inversely proportional to it.
const PAYLOAD_INTERVAL: Duration = Duration::from_millis(150);

/// Each step of a payload may take `append_timeout` divided by this, so that most of it is left for the log.
const STEP_DIVISOR: u32 = 10;

/// A client that waits for fewer steps could give up before a batch has fallen back to the log.
const CLIENT_STEPS_MIN: u32 = 4;

/// Counts a request as in flight through the bucket, until it is dropped.
pub(crate) struct PayloadRequest<'a> {
    ingest: &'a IngestContext,
    sender: Option<IpAddr>,
}

impl Drop for PayloadRequest<'_> {
    fn drop(&mut self) {
        if let Some(sender) = self.sender {
            let now = self.ingest.deps.clock.monotonic();
            self.ingest.payloads.0.lock().backlogs.finish_request(sender, now);
        }
    }
}

impl IngestContext {
    /// Has the request appended with the next payload, or returns it if it should go straight to the
    /// log. The caller keeps the result until it has the outcomes. `deadline` is the client's.
    pub(crate) fn submit_to_bucket(
        self: &Arc<Self>,
        pending: PendingRequest,
        deadline: Option<Duration>,
    ) -> Result<PayloadRequest<'_>, PendingRequest> {
        if !self.may_use_bucket() {
            return Err(pending);
        }
        let (now, is_auto) =
            (self.deps.clock.monotonic(), self.config.payloads == PayloadMode::Auto);
        let connection = pending.request.permit.lock().connection;
        let sender = connection.filter(|_| is_auto).map(|connection| connection.0.ip());
        let is_urgent =
            deadline.is_some_and(|at| at < now + self.step_timeout() * CLIENT_STEPS_MIN);
        // Requests stay longer in memory on this way, which must not get others refused.
        let is_crowded = self.pipeline(pending.request.signal).admission.is_half_full();
        let Some(layout) = self.router.shard_layout().filter(|_| !is_urgent && !is_crowded) else {
            return Err(pending);
        };
        let mut queue = self.payloads.0.lock();
        if is_auto && !queue.cost.is_bucket_cheaper(&layout, now)
            || sender.is_some_and(|sender| queue.backlogs.has_backlog(sender, now))
        {
            return Err(pending);
        }
        match queue.breaker.poll(now) {
            BucketState::Working => {}
            BucketState::Failing => return Err(pending),
            BucketState::ProbeDue => {
                self.deps.tasks.spawn(upload::probe(self.clone(), layout.revision));
                return Err(pending);
            }
        }
        if let Some(sender) = sender {
            queue.backlogs.start_request(sender, now);
        }
        if queue.requests.is_empty() {
            let (timer, is_full) = oneshot::channel();
            queue.timer = Some(timer);
            self.deps.tasks.spawn(self.clone().gather(queue.due_at.saturating_sub(now), is_full));
        }
        queue.raw_bytes += pending.parts.iter().map(|it| it.part.raw_bytes).sum::<usize>();
        queue.requests.push(pending);
        if queue.raw_bytes >= GROUP_BYTES_MAX {
            queue.timer = None;
        }
        Ok(PayloadRequest { ingest: self, sender })
    }

    /// Records the compressed size of some batches, whichever way they take.
    pub(crate) fn record_packed(&self, bytes: usize) {
        if self.may_use_bucket() {
            self.payloads.0.lock().cost.record(bytes, self.deps.clock.monotonic());
        }
    }

    fn may_use_bucket(&self) -> bool {
        match self.config.payloads {
            PayloadMode::Auto => self.bucket.is_remote(),
            PayloadMode::Log => false,
            PayloadMode::Bucket => true,
        }
    }

    fn step_timeout(&self) -> Duration {
        self.append_timeout() / STEP_DIVISOR
    }

    /// Lets requests join for the time `wait`, and then sends them.
    async fn gather(self: Arc<Self>, wait: Duration, is_full: oneshot::Receiver<()>) {
        let (clock, wait) = (&self.deps.clock, wait.min(self.step_timeout()));
        // The check takes a request to the bucket, so it is done while the payload fills.
        let (_, owner) = futures::join!(clock.timeout(wait, is_full), self.check_bucket_owner());
        let requests = {
            let mut queue = self.payloads.0.lock();
            (queue.raw_bytes, queue.due_at) = (0, clock.monotonic() + PAYLOAD_INTERVAL);
            std::mem::take(&mut queue.requests)
        };
        Box::pin(upload::append_through_bucket(&self, requests, owner)).await;
    }

    /// Sends batches straight to the logs for a while, because a payload was not written or read.
    pub(crate) fn record_payload_failure(&self, error: &str) {
        self.metrics.payload_failures.inc();
        self.payloads.0.lock().breaker.record_failure(self.deps.clock.monotonic());
        if self.warnings.should_log("payload") {
            tracing::warn!(
                error,
                "cannot send batches through the bucket, so they go into the logs"
            );
        }
    }
}
