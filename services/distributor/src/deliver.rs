//! Gets the parts of one request to their shards, or to fallback shards if a leader does not
//! respond.
//!
//! A part that was not acknowledged may still have been stored. Sending its spans again, to the
//! same or another shard, is safe, because readers keep one span per identity.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use clew_model::ErrorKind;
use clew_model::otlp::request::ScannedSpan;
use clew_ring::{ShardId, TenantRing};

use crate::append::start_append;
use crate::context::IngestContext;
use crate::error::PushError;
use crate::pending::{AcceptedRequest, PartFailure, PendingRequest};
use crate::plan::{NoWritableShard, RequestPart};

/// The delay between attempts if no candidate shard of a trace has a leader that responds.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A request whose spans are being sent. It counts towards the limits until it ends, even if the
/// client no longer waits.
pub(crate) struct Delivery {
    pub(crate) request: Arc<AcceptedRequest>,
    /// When the client stops waiting, on the monotonic clock.
    pub(crate) deadline: Option<Duration>,
    /// Maps its traces to their candidate shards.
    pub(crate) ring: Arc<TenantRing>,
    /// The parts that are yet to be sent.
    pub(crate) parts: Vec<RequestPart>,
}

impl Delivery {
    /// Sends every part, and sends failed ones again to fallback shards.
    ///
    /// # Errors
    /// [`PushError::Overloaded`] or [`PushError::Unavailable`] when a part was not acknowledged,
    /// [`PushError::Busy`] when its batches do not fit into memory now.
    pub(crate) async fn run(mut self, ingest: Arc<IngestContext>) -> Result<(), PushError> {
        let clock = ingest.deps.clock.clone();
        let give_up_at = clock.monotonic().saturating_add(ingest.config.leader_wait.0);
        let mut avoid = BTreeSet::new();
        let mut failures = self.send_combined(&ingest).await?;
        while let Some(first) = failures.first() {
            let message = first.error.message.clone();
            for failure in &failures {
                record_failure(&ingest, failure);
                avoid.insert(failure.part.shard);
            }
            if let Some(refusal) = terminal_error(&ingest, &failures) {
                return Err(refusal);
            }
            let spans = failures.into_iter().flat_map(|failure| failure.part.spans).collect();
            let parts = loop {
                let home = match self.partition_again(&ingest, &spans, &avoid).await? {
                    Ok(parts) => break parts,
                    Err(NoWritableShard { home }) => home,
                };
                // No candidate shard has a leader that responds, perhaps because of an election.
                if clock.monotonic().saturating_add(RETRY_DELAY) >= give_up_at {
                    let message = format!("shard {home} and its alternatives: {message}");
                    return Err(ingest.unavailable("append_failed", &message));
                }
                clock.sleep(RETRY_DELAY).await;
                avoid.clear();
            };
            ingest.check_size(&parts)?;
            // A retry is late already, so it waits neither for other requests nor for the bucket.
            let (pending, outcomes) = PendingRequest::new(self.request.clone(), parts);
            start_append(&ingest, vec![pending]);
            failures = outcomes.collect_failures().await?;
        }
        Ok(())
    }

    /// The first attempt, together with concurrent requests.
    async fn send_combined(
        &mut self,
        ingest: &Arc<IngestContext>,
    ) -> Result<Vec<PartFailure>, PushError> {
        let parts = std::mem::take(&mut self.parts);
        let (pending, outcomes) = PendingRequest::new(self.request.clone(), parts);
        let _active = ingest
            .submit_to_bucket(pending, self.deadline)
            .map_err(|pending| ingest.submit(pending, self.deadline));
        outcomes.collect_failures().await
    }

    /// Divides spans among the shards that are not in `avoid`.
    async fn partition_again(
        &self,
        ingest: &Arc<IngestContext>,
        spans: &Arc<[ScannedSpan]>,
        avoid: &BTreeSet<ShardId>,
    ) -> Result<Result<Vec<RequestPart>, NoWritableShard>, PushError> {
        let (request, ring) = (self.request.clone(), self.ring.clone());
        let (context, spans, avoid) = (ingest.clone(), spans.clone(), avoid.clone());
        let partition = move || context.partition_by_shard(&request.scan, &spans, &ring, &avoid);
        Ok(ingest.deps.tasks.compute(partition).await?)
    }
}

/// The error for the whole request, if trying other shards would not help.
fn terminal_error(ingest: &IngestContext, failures: &[PartFailure]) -> Option<PushError> {
    let find_kind = |kind| failures.iter().map(|f| &f.error).find(|error| error.kind == kind);
    if let Some(error) = find_kind(ErrorKind::Overloaded) {
        // Moving the load to other shards would only spread the overload.
        let retry_after = error.retry_after.unwrap_or(ingest.retry_after());
        return Some(PushError::Overloaded { message: error.message.clone(), retry_after });
    }
    // The spans were checked, so a shard that calls them invalid runs another release, or has a
    // bug. In both cases, the operator has to act, and the client should keep the spans and retry.
    let error = find_kind(ErrorKind::Invalid)?;
    Some(ingest.unavailable("append_invalid", &error.message))
}

fn record_failure(ingest: &IngestContext, failure: &PartFailure) {
    let PartFailure { part, error } = failure;
    ingest.metrics.append_failures.with_label_values(&[error.kind.as_str()]).inc();
    tracing::debug!(
        shard = part.shard.0,
        spans = part.spans.len(),
        kind = %error.kind,
        reason = error.reason,
        problem = %error,
        "a shard did not acknowledge a batch"
    );
}
