//! Handles a segment from which no block can be built.
//!
//! Most likely, the segment exceeds a limit of the block format, and several smaller blocks help.
//! If a single log entry cannot be built, it stays in the head, where queries find it. It is
//! retried with backoff, and an operator has to look at it.

use std::time::Duration;

use clew_runtime::Backoff;
use clew_runtime::tasks::TaskError;

use crate::IngesterError;
use crate::head::HeadSegment;
use crate::shard::{LeadershipEnd, Shard};

/// The backoff for a segment that cannot be made smaller.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(600));

impl Shard {
    /// Decides how to continue after a failed build; `None` to retry the same segment.
    pub(crate) async fn handle_build_failure(
        &self,
        segment: &HeadSegment,
        error: IngesterError,
    ) -> Result<Option<LeadershipEnd>, IngesterError> {
        if let IngesterError::Task(TaskError::ShuttingDown) = error {
            return Err(error);
        }
        self.metrics.flush_failures.with_label_values(&["build"]).inc();
        let (shard, from, through) = (self.shard.0, segment.from, segment.last_entry());
        let through = through.map_or(0, |last| last.index);
        if through > from + 1 && self.segment_size.shrink() {
            tracing::warn!(shard, from, through, %error, "cannot build a block, trying smaller ones");
            return Ok(Some(LeadershipEnd::Restart));
        }
        tracing::error!(
            shard,
            from,
            through,
            %error,
            "cannot build a block: the spans stay in memory and in the log of the shard"
        );
        let failures = self.segment_size.record_failure();
        self.deps.clock.sleep(BACKOFF.delay(failures)).await;
        Ok(None)
    }
}
