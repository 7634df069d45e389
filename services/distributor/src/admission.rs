//! Limits the memory of ingest: requests and bytes in progress, counted as they arrive.
//!
//! Nothing waits here. A request that does not fit is refused at once with a retry hint, because a
//! queue in front of a full process would only add memory and latency.
//!
//! Requests with complete bodies wait for each other. By Little's law, the wait is the number of
//! bytes in progress divided by the bytes finished per second. So the limit for bytes in progress
//! is the rate of the last seconds times the longest acceptable wait. Bodies that are still
//! arriving are not part of this queue, because their senders decide how long they take. They only
//! share the memory, and make room for each other and for the requests in the queue
//! ([`UploadTracker`]).

use std::sync::Arc;
use std::time::Duration;

use clew_model::inject_bug;
use clew_net::http_server::ConnectionId;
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

/// The limits on requests in flight.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AdmissionLimits {
    /// The maximum number of queued requests, and separately of uploads.
    pub(crate) requests_max: usize,
    pub(crate) bytes_max: u64,
    /// The longest acceptable wait in the queue.
    pub(crate) wait_max: Duration,
    /// The retry hint for refused requests.
    pub(crate) retry_after: Duration,
}

/// The requests and bytes in flight of one process.
pub(crate) struct AdmissionController {
    limits: AdmissionLimits,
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
    throughput: ThroughputWindow,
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
    /// Drops the seconds that have left the window.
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
    /// `gauge` reports the bytes in flight.
    pub(crate) fn new(
        limits: AdmissionLimits,
        clock: Clock,
        gauge: IntGauge,
    ) -> Arc<AdmissionController> {
        Arc::new(AdmissionController { limits, clock, used: Mutex::default(), gauge })
    }

    /// Admits a request whose body is still arriving.
    ///
    /// # Errors
    /// [`PushError::Busy`] when it would have to wait too long, or there are too many of them.
    pub(crate) fn admit_upload(
        self: &Arc<Self>,
        sender: UploadSender,
    ) -> Result<(AdmissionPermit, UploadEviction), PushError> {
        let mut used = self.used.lock();
        self.check_queue(&mut used)?;
        let now = self.clock.monotonic();
        let requests_max = self.limits.requests_max;
        if used.uploads.len() >= requests_max && !used.uploads.evict_stalled(now) {
            return Err(self.busy("requests", requests_max as u64));
        }
        let connection = sender.connection;
        let (upload, eviction) = used.uploads.begin(sender, now);
        Ok((self.permit(connection, Some(upload)), eviction))
    }

    /// Admits a request with a complete body of this size.
    ///
    /// # Errors
    /// [`PushError::Busy`] when it would have to wait too long, or does not fit into memory now.
    pub(crate) fn admit_complete(
        self: &Arc<Self>,
        bytes: usize,
    ) -> Result<AdmissionPermit, PushError> {
        let mut used = self.used.lock();
        self.check_queue(&mut used)?;
        used.requests += 1;
        drop(used);
        let mut permit = self.permit(None, None);
        permit.grow(bytes)?;
        Ok(permit)
    }

    /// Whether half of the requests or of the memory is taken.
    pub(crate) fn is_half_full(&self) -> bool {
        let used = self.used.lock();
        2 * used.requests > self.limits.requests_max as u64
            || 2 * used.bytes() > self.limits.bytes_max
    }

    fn permit(
        self: &Arc<Self>,
        connection: Option<ConnectionId>,
        upload: Option<UploadId>,
    ) -> AdmissionPermit {
        AdmissionPermit { admission: self.clone(), connection, upload, bytes: 0, peak_bytes: 0 }
    }

    /// Checks that the queue has room for one more request.
    fn check_queue(&self, used: &mut InFlightUsage) -> Result<(), PushError> {
        let requests_max = self.limits.requests_max as u64;
        if used.requests >= requests_max {
            return Err(self.busy("requests", requests_max));
        }
        let queued = used.queued;
        inject_bug!("bug::uploads_in_queue", let queued = queued + used.uploads.bytes());
        if queued > QUEUE_BYTES_MIN {
            used.throughput.advance(self.clock.monotonic());
            let queue = self.queue_bytes_max(&used.throughput);
            if queued > queue {
                return Err(self.busy("bytes", queue));
            }
        }
        Ok(())
    }

    fn queue_bytes_max(&self, throughput: &ThroughputWindow) -> u64 {
        let millis = u64::try_from(self.limits.wait_max.as_millis()).unwrap_or(u64::MAX);
        (throughput.best().saturating_mul(millis) / 1_000).max(QUEUE_BYTES_MIN)
    }

    fn busy(&self, what: &'static str, max: u64) -> PushError {
        PushError::Busy { what, max, retry_after: self.limits.retry_after }
    }

    /// Evicts uploads until `bytes` more fit, for `upload` or for a queued request.
    fn make_room(
        &self,
        used: &mut InFlightUsage,
        bytes: u64,
        upload: Option<UploadId>,
    ) -> Result<(), PushError> {
        let bytes_max = self.limits.bytes_max;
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

/// A request's share of the limits; released when dropped.
pub(crate) struct AdmissionPermit {
    admission: Arc<AdmissionController>,
    /// The connection that the request was admitted on, unless it came without one.
    pub(crate) connection: Option<ConnectionId>,
    /// `Some` while the body is still arriving.
    upload: Option<UploadId>,
    bytes: u64,
    peak_bytes: u64,
}

impl AdmissionPermit {
    /// Reserves `bytes` more.
    ///
    /// # Errors
    /// [`PushError::Busy`] if they do not fit; the earlier reservation remains.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), PushError> {
        let (bytes, admission) = (bytes as u64, &self.admission);
        let mut used = admission.used.lock();
        admission.make_room(&mut used, bytes, self.upload)?;
        match self.upload {
            None => used.queued += bytes,
            Some(upload) if used.uploads.grow(upload, bytes, admission.clock.monotonic()) => {}
            Some(_) => return Err(admission.busy("bytes", admission.limits.bytes_max)),
        }
        self.bytes += bytes;
        self.peak_bytes = self.peak_bytes.max(self.bytes);
        admission.update_gauges(&used);
        Ok(())
    }

    /// Releases up to `bytes`. The body must be complete.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        debug_assert!(self.upload.is_none(), "a body on its way only grows");
        let bytes = (bytes as u64).min(self.bytes);
        let mut used = self.admission.used.lock();
        used.queued -= bytes;
        self.bytes -= bytes;
        self.admission.update_gauges(&used);
    }

    /// Moves the request to the queue, once its body is complete.
    ///
    /// # Errors
    /// [`PushError::Busy`] if it would have to wait too long, or its upload was evicted.
    pub(crate) fn queue(&mut self) -> Result<(), PushError> {
        let admission = &self.admission;
        let Some(upload) = self.upload else { return Ok(()) };
        let mut used = admission.used.lock();
        admission.check_queue(&mut used)?;
        let Some(bytes) = used.uploads.end(upload) else {
            return Err(admission.busy("bytes", admission.limits.bytes_max));
        };
        self.upload = None;
        used.requests += 1;
        used.queued += bytes;
        Ok(())
    }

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
                used.throughput.advance(self.admission.clock.monotonic());
                used.throughput.finished[0] =
                    used.throughput.finished[0].saturating_add(self.peak_bytes);
                used.requests -= 1;
                used.queued -= self.bytes;
            }
        }
        self.admission.update_gauges(&used);
    }
}

/// A permit for a queued request, with a controller of its own.
#[cfg(test)]
pub(crate) fn test_permit(bytes_max: u64) -> AdmissionPermit {
    tests::admission(1, bytes_max).0.admit_complete(0).unwrap()
}

/// A permit for an upload, with a controller of its own.
#[cfg(test)]
pub(crate) fn test_upload(bytes_max: u64) -> (AdmissionPermit, UploadEviction) {
    tests::admission(1, bytes_max).0.admit_upload(tests::sender(1)).unwrap()
}

#[cfg(test)]
mod tests;
