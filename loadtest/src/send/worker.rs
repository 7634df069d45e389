//! A sender: takes requests as they become due, and retries each until its result is known.

use std::sync::Arc;
use std::time::Duration;

use clew_runtime::{Backoff, Clock, Rng};
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, mpsc};

use super::feed::ExportBatch;
use super::probe::ReadProbes;
use crate::ledger::LedgerWriter;
use crate::measure::RunStats;
use crate::production::LiveCounts;
use crate::target::{ExportOutcome, OtlpExporter};

/// The pause before a retry, unless the server names one.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(5));

/// The state that all senders share.
pub(super) struct SenderContext {
    pub(super) otlp: Arc<OtlpExporter>,
    pub(super) ledger_writer: Arc<Mutex<LedgerWriter>>,
    pub(super) counts: Option<Arc<Mutex<LiveCounts>>>,
    pub(super) stats: Arc<RunStats>,
    pub(super) probes: Arc<ReadProbes>,
    pub(super) batches: AsyncMutex<mpsc::Receiver<ExportBatch>>,
    pub(super) clock: Clock,
    pub(super) rng: Rng,
    /// The monotonic time at which the schedule began.
    pub(super) start: Duration,
    /// How long a request is retried before its result counts as unknown.
    pub(super) retry_for: Duration,
}

impl SenderContext {
    /// Sends over connection `connection` until there is nothing more to send.
    pub(super) async fn work(&self, connection: usize) {
        loop {
            let batch = self.batches.lock().await.recv().await;
            let Some(batch) = batch else { return };
            let mut lag = Duration::ZERO;
            if let Some(due) = batch.due {
                let now = self.clock.monotonic().saturating_sub(self.start);
                match due.checked_sub(now) {
                    Some(wait) => self.clock.sleep(wait).await,
                    None => lag = now - due,
                }
            }
            let counted = self.counts.as_ref().zip(batch.count_number);
            if let Some((counts, number)) = counted {
                counts.lock().begin(number);
            }
            if batch.requests.is_empty() {
                self.stats.record_retried();
            }
            let acked = self.deliver(connection, &batch, lag).await;
            if let Some((counts, number)) = counted {
                counts.lock().end(number, acked, self.clock.now_unix().0);
            }
            let mut ledger_writer = self.ledger_writer.lock();
            for &(wave, request) in &batch.requests {
                ledger_writer.end(wave, request, acked);
            }
        }
    }

    /// Retries as an SDK does. Returns whether every span of the request was acknowledged in the end.
    async fn deliver(&self, connection: usize, batch: &ExportBatch, lag: Duration) -> bool {
        let SenderContext { otlp, clock, stats, .. } = self;
        let (first, mut failures) = (clock.monotonic(), 0);
        let (outcome, took) = loop {
            let sent = clock.monotonic();
            let outcome = otlp.send(connection, batch.tenant, batch.body.clone()).await;
            let now = clock.monotonic();
            stats.record_failure(&outcome);
            let has_time = now.saturating_sub(first) < self.retry_for;
            let after = match outcome {
                ExportOutcome::Retry { after, .. } if has_time => after,
                ExportOutcome::Unanswered { .. } if has_time => None,
                _ => break (outcome, now.saturating_sub(sent)),
            };
            stats.record_retried();
            clock.sleep(after.unwrap_or_else(|| self.jittered(BACKOFF.delay(failures)))).await;
            failures += 1;
        };
        match outcome {
            ExportOutcome::Acked => {
                stats.record_acked(batch.spans, batch.bytes, took, lag);
                self.probes.offer(batch, clock.monotonic());
            }
            ExportOutcome::Retry { .. } | ExportOutcome::Unanswered { .. } => {
                stats.record_abandoned()
            }
            ExportOutcome::Rejected { .. } | ExportOutcome::Refused { .. } => {}
        }
        // If an attempt failed without a response, a later refusal does not undo it. The result of
        // the request stays unknown, unless it is acknowledged.
        outcome == ExportOutcome::Acked
    }

    /// A random time between half of `pause` and all of it, so that senders do not retry in
    /// lockstep.
    fn jittered(&self, pause: Duration) -> Duration {
        let half = pause / 2;
        let nanos = u64::try_from(half.as_nanos()).unwrap_or(u64::MAX);
        half + Duration::from_nanos(self.rng.below(nanos))
    }
}
