//! Waits for an earlier job that samples parts of the same traces.
//!
//! The waiting job keeps its lease, and so its place in the order of jobs. If it were planned
//! again, it would come after the jobs that wait for it, which can cause a livelock.

use clew_catalog::{JobSpec, ObjectKey, RequestId};

use crate::CompactorError;
use crate::compactor::CompactionWorker;

impl CompactionWorker {
    /// Waits until no earlier job samples `object`. Returns `spec` with the neighbours as they are
    /// then. `request` is the one that leased the job.
    pub(crate) async fn wait_for_earlier_job(
        &self,
        spec: &JobSpec,
        request: RequestId,
        object: ObjectKey,
    ) -> Result<JobSpec, CompactorError> {
        tracing::debug!(job = %spec.job, %object, "a compaction waits for an earlier one");
        loop {
            self.deps.clock.sleep(self.config.poll_interval.0).await;
            let current = self.lease(request).await?.ok_or(CompactorError::Outdated)?;
            if current.job != spec.job {
                self.abandon_job(&current, &CompactorError::Outdated).await;
                return Err(CompactorError::Superseded);
            }
            // Sampling is paused, but the commit would say that the rules were applied.
            if current.age < spec.age {
                return Err(CompactorError::Outdated);
            }
            if !current.contended.contains(&object) {
                self.flush_head(&current).await?;
                let JobSpec { age, around, contended, tenants, .. } = current;
                return Ok(JobSpec { age, around, contended, tenants, ..spec.clone() });
            }
        }
    }
}
