//! Flushes a shard before its traces are sampled, so that fragments in its head count, too.

use std::time::Duration;

use clew_catalog::JobSpec;
use clew_model::ErrorKind;
use clew_proto::shard::v1::FlushRequest;
use clew_proto::shard::v1::shard_service_client::ShardServiceClient;
use clew_runtime::ServiceError;

use crate::CompactorError;
use crate::compactor::CompactionWorker;

/// How long a job waits for the flush.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(30);

impl CompactionWorker {
    /// Flushes the shard of a job, if its head may have spans that arrived before a rule applied.
    ///
    /// # Errors
    /// [`CompactorError::Outdated`] if it had spans: the job does not know their block.
    pub(crate) async fn flush_head(&self, spec: &JobSpec) -> Result<(), CompactorError> {
        let Some(planned_watermark) = spec.stale_watermark else { return Ok(()) };
        match self.request_flush(spec).await {
            Ok(watermark) if watermark > planned_watermark => return Err(CompactorError::Outdated),
            Ok(_) => {}
            // Waiting for one shard would stop the compactions of all. Its spans count as late.
            Err(error) => tracing::info!(job = %spec.job, shard = spec.shard.0, %error, "cannot \
                flush the shard, so traces are judged by their parts in the bucket"),
        }
        Ok(())
    }

    /// Returns the watermark after the flush.
    async fn request_flush(&self, spec: &JobSpec) -> Result<u64, ServiceError> {
        let unavailable =
            |reason| ServiceError::new(ErrorKind::Unavailable, "shard_not_flushed", reason);
        let topology = self.topology.borrow().clone();
        let lead = topology.shards.get(&spec.shard).and_then(|placement| placement.lead.as_ref());
        let leader = lead.and_then(|lead| topology.node_for_replica(lead.leader));
        let leader = leader.ok_or_else(|| unavailable("it has no leader"))?;
        let mut client = ShardServiceClient::new(self.pool.get(&leader.addr)?);
        let flush = client.flush(FlushRequest { shards: vec![spec.shard.0] });
        let response = self.deps.clock.timeout(FLUSH_TIMEOUT, flush).await;
        let response = response.ok_or_else(|| unavailable("its leader does not respond"))??;
        let flushed = response.into_inner().shards.pop();
        Ok(flushed.ok_or_else(|| unavailable("it has moved"))?.watermark)
    }
}
