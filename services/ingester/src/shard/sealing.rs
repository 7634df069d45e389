//! When the active segment of a shard is sealed, and how long it then drains.

use std::time::Duration;

use clew_model::inject_bug;

use super::{Shard, as_gauge};
use crate::config::SMALL_FLUSH_BYTES;
use crate::head::{DrainLimits, HeadSegment};
use crate::{FlushConfig, IngesterError};

/// Maximum number of sealed segments that wait for the bucket before age no longer ends a segment.
/// While the bucket is down, segments grow rather than pile up.
const SEALED_MAX: usize = 4;

/// A segment counts as small only below `flush.bytes_max` divided by this.
const SMALL_PART: usize = 5;

/// A segment is sealed at this number of tenants, so that an object's list of blocks stays well
/// below the size limit of a catalog command.
const TENANTS_MAX: usize = 8_192;

impl Shard {
    /// Updates the gauge of how long the oldest spans have waited for a flush.
    pub(crate) fn update_unflushed_age(&self) {
        let (from, first_at) = self.head.oldest();
        let now = self.deps.clock.monotonic();
        let since = self.waiting.lock().since(from, first_at);
        let age = since.map_or(0, |since| now.saturating_sub(since).as_secs());
        self.gauges.unflushed_age.set(as_gauge(age));
    }

    /// Hands drained segments to the flush, and frees flushed ones.
    pub(crate) fn release_segments(&self) {
        let now = self.deps.clock.monotonic();
        if self.head.end_due_drains(now) {
            self.sealed.notify_one();
        }
        self.head.evict_flushed(now);
        self.head.expire_retries(now, self.config.retry_window.0);
        self.metrics.leased_bytes.set(as_gauge(self.budget.leased() as u64));
    }

    pub(super) async fn seal_if_due(&self) {
        self.update_unflushed_age();
        self.release_segments();
        let active = self.head.active();
        let Some(first_at) = active.first_at() else { return };
        let age = self.deps.clock.monotonic().saturating_sub(first_at);
        let flush = &self.segment_size.limits(&self.config.flush_limits());
        let sealed = self.head.sealed_count();
        let aged = is_due_by_age(age, active.mean_tenant_size(), flush) && sealed < SEALED_MAX;
        // Other shards may use most of the memory, so each frees what it can.
        let is_memory_full =
            sealed == 0 && (self.budget.exceeded().is_some() || self.head.should_make_room());
        if aged || is_memory_full || is_full(&active, flush) {
            if let Err(error) = self.end_type_epoch().await {
                tracing::debug!(shard = self.shard.0, %error, "cannot end the type epoch yet");
            }
            // If the head has yet to read the end of the epoch, this happens when it has.
            self.head.seal_and_drain(self.drain_limits(age, flush));
            self.release_segments();
            self.sealed.notify_one();
        }
    }

    /// See [`TypeEpochs::end`](crate::type_epoch::TypeEpochs::end).
    pub(super) async fn end_type_epoch(&self) -> Result<u64, IngesterError> {
        inject_bug!("bug::seal_in_type_epoch", return Ok(0));
        let mut epochs = self.type_epochs.lock().await;
        epochs.end(self.head.type_epoch(), &self.group, self.config.append_timeout.0).await
    }

    /// How long a segment that is sealed at `age` may wait for the rest of its traces.
    fn drain_limits(&self, age: Duration, flush: &FlushConfig) -> Option<DrainLimits> {
        inject_bug!("bug::no_drain", return None);
        let wait = flush.drain_max.0.min(flush.age_max.0.saturating_sub(age));
        Some(DrainLimits {
            deadline: self.deps.clock.monotonic().saturating_add(wait),
            spans_max: 2 * u64::from(flush.spans_max),
            bytes_max: flush.bytes_max.as_usize().saturating_mul(2),
        })
    }
}

/// Whether a segment has reached the size of a flush.
pub(super) fn is_full(segment: &HeadSegment, flush: &FlushConfig) -> bool {
    let (rows, bytes) = segment.size();
    rows >= u64::from(flush.spans_max)
        || bytes >= flush.bytes_max.as_usize()
        || segment.tenant_count() >= TENANTS_MAX
}

/// Whether a segment of this age should be flushed, given the spans and bytes that its blocks would
/// have on average. Small blocks wait for more spans: they take several times the CPU time and bytes
/// per span, are merged twice, and until then add to the work of every search.
fn is_due_by_age(age: Duration, (spans, bytes): (u64, usize), flush: &FlushConfig) -> bool {
    let small_bytes = SMALL_FLUSH_BYTES.as_usize().min(flush.bytes_max.as_usize() / SMALL_PART);
    let is_large = spans >= u64::from(flush.spans_min) || bytes >= small_bytes;
    age >= flush.age_max.0 || (age >= flush.age_target.0 && is_large)
}

/// Since when the oldest spans have waited for a flush. It survives rebuilds of the head, such as
/// after a failed build.
#[derive(Debug, Default)]
pub(super) struct UnflushedSince(Option<(u64, Duration)>);

impl UnflushedSince {
    /// The oldest segment starts after log index `from`, and got its first spans at `first_at`.
    fn since(&mut self, from: u64, first_at: Option<Duration>) -> Option<Duration> {
        if self.0.is_none_or(|(known, _)| known != from) {
            self.0 = first_at.map(|at| (from, at));
        }
        self.0.map(|(_, since)| since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_segment_waits_longer() {
        let mut flush = FlushConfig::default();
        let (target, max) = (flush.age_target.0, flush.age_max.0);
        let (spans, bytes) = (u64::from(flush.spans_min), SMALL_FLUSH_BYTES.as_usize());
        let second = Duration::from_secs(1);
        assert!(!is_due_by_age(target - second, (spans, bytes), &flush), "large and young");
        assert!(is_due_by_age(target, (spans, 0), &flush), "many spans");
        assert!(is_due_by_age(target, (1, bytes), &flush), "large spans");
        assert!(!is_due_by_age(max - second, (spans - 1, bytes - 1), &flush), "small");
        assert!(is_due_by_age(max, (1, 1), &flush), "small and old");
        flush.age_max = flush.age_target;
        assert!(is_due_by_age(target, (1, 1), &flush), "the limit holds for all");
    }

    #[test]
    fn spans_wait_from_the_first_entry_until_their_flush() {
        let at = |seconds| Some(Duration::from_secs(seconds));
        let mut waiting = UnflushedSince::default();
        assert_eq!(waiting.since(5, None), None, "a quiet log, whatever elections write to it");
        assert_eq!(waiting.since(5, at(10)), at(10));
        // The head was rebuilt from the same watermark.
        assert_eq!(waiting.since(5, None), at(10));
        assert_eq!(waiting.since(5, at(70)), at(10));
        // The oldest segment is flushed; the next took its first entry later.
        assert_eq!(waiting.since(9, at(60)), at(60));
        assert_eq!(waiting.since(12, None), None);
    }
}
