//! Sends batches of spans: again if the server asks for that, and in halves if they are too large.
//! Storing a span twice does no harm.

use std::time::Duration;

use clew_import::{FileReport, ImportProblems, ImportSummary, SpanBatch};
use clew_model::otlp::Signal;
use clew_runtime::{Backoff, Clock};
use reqwest::StatusCode;

use super::response::{LOW_SEVERITY, PushFailure, PushResponse};

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(8));

/// The way to a server that stores spans.
pub trait PushTransport {
    /// Sends a request of OTLP.
    fn push(
        &self,
        signal: Signal,
        body: Vec<u8>,
    ) -> impl Future<Output = Result<PushResponse, PushFailure>> + Send;

    /// Tells the user why nothing happens for a while.
    fn announce_retry(&self, _failure: &PushFailure, _delay: Duration) {}
}

/// How long one request may wait for its retries.
#[derive(Debug, Clone, Copy)]
pub struct RetryLimits {
    /// While the server limits the rate.
    pub throttled: Duration,
    /// While it fails.
    pub unavailable: Duration,
}

/// Sends the batches of an import, and counts what is stored.
pub struct BatchSender<T> {
    transport: T,
    clock: Clock,
    limits: RetryLimits,
    /// The size of the smallest batch of several spans that was too large.
    refused_bytes: usize,
    /// Until then, a failed connection is more likely a wrong address than a restart.
    has_responded: bool,
    rejected: FileReport,
    summary: ImportSummary,
}

impl<T: PushTransport> BatchSender<T> {
    pub fn new(transport: T, clock: Clock, limits: RetryLimits) -> BatchSender<T> {
        let (has_responded, rejected, summary) = Default::default();
        let refused_bytes = usize::MAX;
        BatchSender { transport, clock, limits, refused_bytes, has_responded, rejected, summary }
    }

    pub const fn summary(&self) -> &ImportSummary {
        &self.summary
    }

    /// Adds what was rejected since the last call.
    pub(super) fn report_rejected(&mut self, report: &mut FileReport) {
        let rejected = std::mem::take(&mut self.rejected);
        report.skipped.merge(&rejected.skipped);
        report.warnings.merge(&rejected.warnings);
    }

    pub(super) async fn send(&mut self, batch: SpanBatch) -> Result<(), PushFailure> {
        let is_logs = batch.signal() == Signal::Logs;
        let mut pending = vec![batch];
        while let Some(batch) = pending.pop() {
            let can_split = batch.span_count() > 1;
            if !can_split || batch.bytes() < self.refused_bytes {
                match self.push_with_retries(&batch).await {
                    Ok(rejected) => {
                        self.count(&batch, &rejected);
                        continue;
                    }
                    // A server without logs still gets the spans.
                    Err(failure) if is_logs && failure.status == Some(StatusCode::NOT_FOUND) => {
                        self.count_refused(&batch, "rejected", &failure);
                        continue;
                    }
                    Err(failure) if !failure.is_too_large() => return Err(failure),
                    Err(failure) if !can_split => {
                        self.count_refused(&batch, "span_too_large", &failure);
                        continue;
                    }
                    Err(_) => self.refused_bytes = batch.bytes(),
                }
            }
            pending.extend(batch.split().into_iter().rev());
        }
        Ok(())
    }

    fn count(&mut self, batch: &SpanBatch, rejected: &ImportProblems) {
        self.summary.add(batch, rejected.count_spans());
        match batch.signal() {
            Signal::Traces => self.rejected.skipped.merge(rejected),
            Signal::Logs => rejected.iter().for_each(|lost| {
                // The reasons differ from those of spans, so that the two are not counted together.
                let (problems, reason) = match lost.reason == LOW_SEVERITY {
                    true => (&mut self.rejected.warnings, LOW_SEVERITY),
                    false => (&mut self.rejected.skipped, "rejected_record"),
                };
                problems.add_log_records(reason, lost.spans, &lost.message);
            }),
        }
    }

    fn count_refused(&mut self, batch: &SpanBatch, reason: &str, failure: &PushFailure) {
        let mut rejected = ImportProblems::default();
        let message = format_args!("the server says: {}", failure.message);
        rejected.add(reason, batch.span_count() as u64, message);
        self.count(batch, &rejected);
    }

    async fn push_with_retries(
        &mut self,
        batch: &SpanBatch,
    ) -> Result<ImportProblems, PushFailure> {
        let (started, mut failures) = (self.clock.monotonic(), 0);
        loop {
            let response = self.transport.push(batch.signal(), batch.encode()).await;
            self.has_responded |= response.is_ok();
            let failure = match response.and_then(|response| response.parse(batch)) {
                Ok(rejected) => return Ok(rejected),
                Err(failure) => failure,
            };
            let limit = match failure.status.map(|status| status.as_u16()) {
                Some(429) => self.limits.throttled,
                Some(408 | 502..=504) => self.limits.unavailable,
                None if self.has_responded => self.limits.unavailable,
                _ => return Err(failure),
            };
            let hint = failure.retry_after.filter(|delay| !delay.is_zero());
            let delay = hint.unwrap_or_else(|| BACKOFF.delay(failures));
            if self.clock.monotonic().saturating_sub(started).saturating_add(delay) > limit {
                return Err(failure);
            }
            self.transport.announce_retry(&failure, delay);
            self.clock.sleep(delay).await;
            failures += 1;
        }
    }
}
