//! Agrees with the catalog on how far the log of a shard is flushed, before the log is served.

use std::time::Duration;

use prometheus::IntGauge;

use crate::IngesterError;
use crate::shard::{LeadershipEnd, Shard, log_id};

/// How often a stopped shard checks whether the catalog has changed.
const AGREE_CHECK: Duration = Duration::from_secs(1);

/// Whether log and catalog fit together.
enum ReconcileOutcome {
    /// Up to there everything is in objects.
    At(u64),
    /// The catalog is older than the log.
    NotYet,
    /// The catalog will never take this log.
    Never,
}

/// Counts a shard as one that stands still, as long as it lives.
struct StalledShardGuard(IntGauge);

impl Drop for StalledShardGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Shard {
    /// Agrees with the catalog on the watermark. As long as the catalog is older than the log,
    /// nothing is served: an operator has to decide, or restore a newer catalog.
    pub(crate) async fn reconcile(&self) -> Result<Result<u64, LeadershipEnd>, IngesterError> {
        let mut stands = None;
        loop {
            match self.reconcile_watermark().await? {
                ReconcileOutcome::At(watermark) => return Ok(Ok(watermark)),
                ReconcileOutcome::Never => return Ok(Err(LeadershipEnd::Stopped)),
                ReconcileOutcome::NotYet => {
                    stands.get_or_insert_with(|| {
                        self.alarm("the catalog is older than the log of the shard");
                        StalledShardGuard(self.metrics.shard.registering_stopped.clone())
                    });
                }
            }
            let mut leadership = self.group.leadership();
            let lost = leadership.wait_for(|state| !state.is_leader);
            match self.deps.clock.timeout(AGREE_CHECK, lost).await {
                None => {}
                Some(Ok(_)) => return Ok(Err(LeadershipEnd::Again)),
                Some(Err(_)) => return Ok(Err(LeadershipEnd::Stopped)),
            }
        }
    }

    /// Brings the log's own watermark up to the catalog's, which decides.
    ///
    /// After a crash between registering a flush and telling the log, the log is behind. If a log
    /// is purged beyond the watermark of the catalog, the catalog is an old backup.
    async fn reconcile_watermark(&self) -> Result<ReconcileOutcome, IngesterError> {
        // Read before the catalog is: a flush in between must not look like a log that is ahead.
        let own = self.group.watermark().map_or(0, |id| id.index);
        let view = self.metastore.shards().await?;
        let known = match view.shards.get(&self.shard) {
            Some(known) if known.incarnation == self.incarnation => known,
            Some(later) if later.incarnation > self.incarnation => {
                self.alarm("the shard already has a newer log");
                return Ok(ReconcileOutcome::Never);
            }
            // It will be told of this log, if it was restored.
            Some(_) | None => return Ok(ReconcileOutcome::NotYet),
        };
        let mut upto = log_id(known.watermark);
        if upto.index < own {
            return Ok(ReconcileOutcome::NotYet);
        }
        if upto.index > own {
            // A catalog restored from the bucket knows the index alone.
            if upto.term == 0
                && let Some(entry) = self.group.committed_id(upto.index).await?
            {
                upto = entry;
            }
            self.group.advance_watermark(upto, self.config.append_timeout.0).await?;
        }
        Ok(ReconcileOutcome::At(upto.index))
    }
}
