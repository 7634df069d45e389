//! What becomes of a segment of which no block can be built.
//!
//! Most likely, the segment has more of something than fits into a block, and several smaller
//! blocks help. If a single log entry cannot be built, it stays in the head, where queries find it.
//! It is tried again less and less often, and somebody has to look at it.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use clew_runtime::Backoff;
use clew_runtime::tasks::TaskError;
use clew_runtime::units::ByteSize;

use crate::head::HeadSegment;
use crate::shard::{LeadershipEnd, Shard};
use crate::{FlushConfig, IngesterError};

/// Segments become smaller in steps of this factor, as a power of two.
const STEP: u32 = 3;

/// After so many steps a segment ends with every entry.
const STEPS_MAX: u32 = 9;

/// Delays before a block is tried again that does not get smaller.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(600));

/// How much smaller than usual the segments of a shard are.
#[derive(Debug, Default)]
pub(crate) struct SegmentSizeBackoff {
    steps: AtomicU32,
    /// How often no block could be built all the same.
    failures: AtomicU32,
}

impl SegmentSizeBackoff {
    /// The limits of a segment now.
    pub(crate) fn limits(&self, usual: &FlushConfig) -> FlushConfig {
        let shift = STEP * self.steps.load(Ordering::Relaxed).min(STEPS_MAX);
        FlushConfig {
            spans_max: (usual.spans_max >> shift).max(1),
            bytes_max: ByteSize((usual.bytes_max.0 >> shift).max(1)),
            ..usual.clone()
        }
    }

    /// Whether segments can get smaller, which they are from now on.
    fn shrink(&self) -> bool {
        let step = |steps: u32| (steps < STEPS_MAX).then_some(steps + 1);
        self.steps.fetch_update(Ordering::Relaxed, Ordering::Relaxed, step).is_ok()
    }

    /// Makes segments larger again, up to what is usual.
    pub(crate) fn grow(&self) {
        self.failures.store(0, Ordering::Relaxed);
        let step = |steps: u32| steps.checked_sub(1);
        // Nothing is left to do if they are as usual.
        let _ = self.steps.fetch_update(Ordering::Relaxed, Ordering::Relaxed, step);
    }
}

impl Shard {
    /// Decides how to go on after no block could be built of a segment. Nothing if the same is to
    /// be tried again.
    pub(crate) async fn handle_build_failure(
        &self,
        segment: &HeadSegment,
        error: IngesterError,
    ) -> Result<Option<LeadershipEnd>, IngesterError> {
        if let IngesterError::Task(TaskError::ShuttingDown) = error {
            return Err(error);
        }
        self.metrics.shard.flush_failures.with_label_values(&["build"]).inc();
        let (shard, from, through) = (self.shard.0, segment.from, segment.last_entry());
        let through = through.map_or(0, |last| last.index);
        if through > from + 1 && self.smaller.shrink() {
            tracing::warn!(shard, from, through, %error, "cannot build a block, trying smaller ones");
            return Ok(Some(LeadershipEnd::Again));
        }
        tracing::error!(
            shard,
            from,
            through,
            %error,
            "cannot build a block: the spans stay in memory and in the log of the shard"
        );
        let failures = self.smaller.failures.fetch_add(1, Ordering::Relaxed);
        self.deps.clock.sleep(BACKOFF.delay(failures)).await;
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_shrink_to_single_entries_and_grow_again() {
        let (smaller, usual) = (SegmentSizeBackoff::default(), FlushConfig::default());
        assert_eq!(smaller.limits(&usual), usual);
        assert!(smaller.shrink());
        assert_eq!(smaller.limits(&usual).spans_max, usual.spans_max / 8);
        while smaller.shrink() {}
        let least = smaller.limits(&usual);
        assert_eq!((least.spans_max, least.bytes_max.0), (1, 1));
        for _ in 0..20 {
            smaller.grow();
        }
        assert_eq!(smaller.limits(&usual), usual);
    }
}
