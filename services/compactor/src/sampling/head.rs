//! Flushes a shard before its traces are sampled, so that fragments in its head count, too.

use clew_catalog::JobSpec;

use crate::CompactorError;
use crate::compactor::CompactionWorker;

impl CompactionWorker {
    /// Flushes the shard of a job, if its head may have spans that arrived before a rule applied.
    ///
    /// # Errors
    /// [`CompactorError::Outdated`] if it had spans: the job does not know their block.
    pub(crate) async fn flush_head(&self, spec: &JobSpec) -> Result<(), CompactorError> {
        let Some(planned_watermark) = spec.stale_watermark else { return Ok(()) };
        match self.shards.flush(spec.shard).await {
            Ok(watermark) if watermark > planned_watermark => return Err(CompactorError::Outdated),
            Ok(_) => {}
            // Waiting for one shard would stop the compactions of all. Its spans count as late.
            Err(error) => tracing::info!(job = %spec.job, shard = spec.shard.0, %error, "cannot \
                flush the shard, so traces are judged by their parts in the bucket"),
        }
        Ok(())
    }
}
