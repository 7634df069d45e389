//! Limits the memory of ingest: requests and bytes in progress, counted as they arrive.
//!
//! Nothing waits here. A request that does not fit is refused at once with a retry hint, because a
//! queue in front of a full process would only add memory and latency.
//!
//! Requests with complete bodies wait for each other. By Little's law, the wait is the number of
//! bytes in progress divided by the bytes finished per second. So the limit for bytes in progress
//! is the rate of the last seconds times the longest acceptable wait. Bodies that are still
//! arriving are not part of this queue, because their senders decide how long they take. They only
//! share the memory, and make room for each other and for the requests in the queue ([`UploadTracker`]).

use std::sync::Arc;
use std::time::Duration;

use clew_model::inject_bug;
use clew_runtime::Clock;
use parking_lot::Mutex;
use prometheus::IntGauge;

use crate::error::PushError;
use crate::uploads::{UploadEviction, UploadId, UploadSender, UploadTracker};

/// This many bytes in the queue are always accepted, because a process that was idle does not know
/// its rate.
const QUEUE_BYTES_MIN: u64 = 32 << 20;

/// The number of seconds whose rate is remembered. The best one counts, so that a short pause of
/// the disk does not cause refusals.
const SECONDS: usize = 8;

/// What may be in flight.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AdmissionLimits {
    /// Requests in the queue, and as many bodies on their way.
    pub(crate) requests_max: usize,
    pub(crate) bytes_max: u64,
    /// How long requests should at most wait for those before them.
    pub(crate) wait_max: Duration,
    /// The hint for those that are refused.
    pub(crate) retry_after: Duration,
}

/// The requests and bytes in flight of one process.
pub(crate) struct AdmissionController {
    bounds: AdmissionLimits,
    clock: Clock,
    used: Mutex<InFlightUsage>,
    gauge: IntGauge,
}

#[derive(Default)]
struct InFlightUsage {
    /// Requests with complete bodies, and their size.
    requests: u64,
    queued: u64,
    uploads: UploadTracker,
    pace: ThroughputWindow,
}

impl InFlightUsage {
    fn bytes(&self) -> u64 {
        self.queued + self.uploads.bytes()
    }
}

/// Bytes finished in each of the last seconds of the monotonic clock.
#[derive(Default)]
struct ThroughputWindow {
    second: u64,
    finished: [u64; SECONDS],
}

impl ThroughputWindow {
    /// Forgets seconds that are too long ago.
    fn advance(&mut self, now: Duration) {
        let second = now.as_secs();
        let passed = usize::try_from(second.saturating_sub(self.second)).unwrap_or(SECONDS);
        for _ in 0..passed.min(SECONDS) {
            self.finished.rotate_right(1);
            self.finished[0] = 0;
        }
        self.second = self.second.max(second);
    }

    fn best(&self) -> u64 {
        self.finished.iter().copied().max().unwrap_or(0)
    }
}

impl AdmissionController {
    /// Limits on both counts. `gauge` shows the bytes.
    pub(crate) fn new(
        bounds: AdmissionLimits,
        clock: Clock,
        gauge: IntGauge,
    ) -> Arc<AdmissionController> {
        Arc::new(AdmissionController { bounds, clock, used: Mutex::default(), gauge })
    }

    /// Admits a request whose body is still arriving.
    ///
    /// # Errors
    /// [`PushError::Busy`] when it would have to wait too long, or there are too many of them.
    pub(crate) fn enter(
        self: &Arc<Self>,
        sender: UploadSender,
    ) -> Result<(AdmissionPermit, UploadEviction), PushError> {
        let mut used = self.used.lock();
        self.check_queue(&mut used)?;
        let now = self.clock.monotonic();
        let requests_max = self.bounds.requests_max;
        if used.uploads.len() >= requests_max && !used.uploads.evict_stalled(now) {
            return Err(self.busy("requests", requests_max as u64));
        }
        let (upload, given_up) = used.uploads.begin(sender, now);
        let hold =
            AdmissionPermit { admission: self.clone(), upload: Some(upload), bytes: 0, most: 0 };
        Ok((hold, given_up))
    }

    /// Admits a request with a complete body of this size.
    ///
    /// # Errors
    /// [`PushError::Busy`] when it would have to wait too long, or does not fit into memory now.
    pub(crate) fn enter_whole(
        self: &Arc<Self>,
        bytes: usize,
    ) -> Result<AdmissionPermit, PushError> {
        let mut used = self.used.lock();
        self.check_queue(&mut used)?;
        used.requests += 1;
        drop(used);
        let mut hold = AdmissionPermit { admission: self.clone(), upload: None, bytes: 0, most: 0 };
        hold.grow(bytes)?;
        Ok(hold)
    }

    /// Whether one more may wait behind those with complete bodies.
    fn check_queue(&self, used: &mut InFlightUsage) -> Result<(), PushError> {
        let requests_max = self.bounds.requests_max as u64;
        if used.requests >= requests_max {
            return Err(self.busy("requests", requests_max));
        }
        let queued = used.queued;
        inject_bug!("bug::uploads_in_queue", let queued = queued + used.uploads.bytes());
        if queued > QUEUE_BYTES_MIN {
            used.pace.advance(self.clock.monotonic());
            let queue = self.queue_bytes_max(&used.pace);
            if queued > queue {
                return Err(self.busy("bytes", queue));
            }
        }
        Ok(())
    }

    fn queue_bytes_max(&self, pace: &ThroughputWindow) -> u64 {
        let millis = u64::try_from(self.bounds.wait_max.as_millis()).unwrap_or(u64::MAX);
        (pace.best().saturating_mul(millis) / 1_000).max(QUEUE_BYTES_MIN)
    }

    fn busy(&self, what: &'static str, max: u64) -> PushError {
        PushError::Busy { what, max, retry_after: self.bounds.retry_after }
    }

    /// Makes room for `bytes` more of the body `upload`, or of a request in the queue.
    fn make_room(
        &self,
        used: &mut InFlightUsage,
        bytes: u64,
        upload: Option<UploadId>,
    ) -> Result<(), PushError> {
        let bytes_max = self.bounds.bytes_max;
        while used.bytes().saturating_add(bytes) > bytes_max {
            let uploads = &mut used.uploads;
            let made = uploads.evict_stalled(self.clock.monotonic())
                || upload.is_some_and(|upload| uploads.evict_largest(upload, bytes));
            if !made {
                return Err(self.busy("bytes", bytes_max));
            }
        }
        Ok(())
    }

    fn update_gauges(&self, used: &InFlightUsage) {
        self.gauge.set(i64::try_from(used.bytes()).unwrap_or(i64::MAX));
    }
}

/// What one request holds; given back when dropped.
pub(crate) struct AdmissionPermit {
    admission: Arc<AdmissionController>,
    /// Its body, until all of that is there.
    upload: Option<UploadId>,
    bytes: u64,
    /// The most it ever held.
    most: u64,
}

impl AdmissionPermit {
    /// Counts `bytes` more.
    ///
    /// # Errors
    /// [`PushError::Busy`] when they do not fit; what was counted before stays counted.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), PushError> {
        let (bytes, admission) = (bytes as u64, &self.admission);
        let mut used = admission.used.lock();
        admission.make_room(&mut used, bytes, self.upload)?;
        match self.upload {
            None => used.queued += bytes,
            Some(upload) if used.uploads.grow(upload, bytes, admission.clock.monotonic()) => {}
            Some(_) => return Err(admission.busy("bytes", admission.bounds.bytes_max)),
        }
        self.bytes += bytes;
        self.most = self.most.max(self.bytes);
        admission.update_gauges(&used);
        Ok(())
    }

    /// Releases up to `bytes` of what was counted, once the body is complete.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        debug_assert!(self.upload.is_none(), "a body on its way only grows");
        let bytes = (bytes as u64).min(self.bytes);
        let mut used = self.admission.used.lock();
        used.queued -= bytes;
        self.bytes -= bytes;
        self.admission.update_gauges(&used);
    }

    /// Puts the request in the queue: its whole body is there.
    ///
    /// # Errors
    /// [`PushError::Busy`] when it would have to wait too long, or its body was given up for others.
    pub(crate) fn queue(&mut self) -> Result<(), PushError> {
        let admission = &self.admission;
        let Some(upload) = self.upload else { return Ok(()) };
        let mut used = admission.used.lock();
        admission.check_queue(&mut used)?;
        let Some(bytes) = used.uploads.end(upload) else {
            return Err(admission.busy("bytes", admission.bounds.bytes_max));
        };
        self.upload = None;
        used.requests += 1;
        used.queued += bytes;
        Ok(())
    }

    /// What it holds now.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl Drop for AdmissionPermit {
    fn drop(&mut self) {
        let mut used = self.admission.used.lock();
        match self.upload {
            Some(upload) => {
                used.uploads.end(upload);
            }
            None => {
                used.pace.advance(self.admission.clock.monotonic());
                used.pace.finished[0] = used.pace.finished[0].saturating_add(self.most);
                used.requests -= 1;
                used.queued -= self.bytes;
            }
        }
        self.admission.update_gauges(&used);
    }
}

/// What one request of a test may hold.
#[cfg(test)]
pub(crate) fn alone(bytes_max: u64) -> AdmissionPermit {
    tests::admission(1, bytes_max).0.enter_whole(0).unwrap()
}

/// The same for a body on its way.
#[cfg(test)]
pub(crate) fn on_the_way(bytes_max: u64) -> (AdmissionPermit, UploadEviction) {
    tests::admission(1, bytes_max).0.enter(tests::sender(1)).unwrap()
}

#[cfg(test)]
mod tests;
