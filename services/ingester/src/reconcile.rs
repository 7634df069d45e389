//! Reconciles a shard's watermark with the catalog's, before the shard is served.

use std::time::Duration;

use prometheus::IntGauge;

use crate::IngesterError;
use crate::shard::{LeadershipEnd, Shard, log_id};

/// How often a stopped shard checks whether the catalog has changed.
const RECONCILE_INTERVAL: Duration = Duration::from_secs(1);

/// The result of comparing the log's watermark with the catalog's.
enum ReconcileOutcome {
    /// The agreed watermark: everything up to it is in objects.
    Watermark(u64),
    /// The catalog is older than the log.
    CatalogBehind,
    /// The shard has a newer log, so the catalog will never accept this one.
    LogReplaced,
}

/// Decrements the gauge of stopped shards when dropped.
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
        let mut stalled = None;
        loop {
            match self.reconcile_watermark().await? {
                ReconcileOutcome::Watermark(watermark) => return Ok(Ok(watermark)),
                ReconcileOutcome::LogReplaced => return Ok(Err(LeadershipEnd::Stopped)),
                ReconcileOutcome::CatalogBehind => {
                    stalled.get_or_insert_with(|| {
                        self.report_stopped("the catalog is older than the log of the shard");
                        StalledShardGuard(self.metrics.registering_stopped.clone())
                    });
                }
            }
            let mut leadership = self.group.leadership();
            let lost = leadership.wait_for(|state| !state.is_leader);
            match self.deps.clock.timeout(RECONCILE_INTERVAL, lost).await {
                None => {}
                Some(Ok(_)) => return Ok(Err(LeadershipEnd::Restart)),
                Some(Err(_)) => return Ok(Err(LeadershipEnd::Stopped)),
            }
        }
    }

    /// Brings the log's own watermark up to the catalog's, which decides.
    ///
    /// After a crash between registering a flush and telling the log, the log is behind. If a log
    /// is purged beyond the watermark of the catalog, the catalog is an old backup.
    async fn reconcile_watermark(&self) -> Result<ReconcileOutcome, IngesterError> {
        // Read this before the catalog, so that a flush in between does not look like a log that is
        // ahead.
        let own = self.group.watermark().map_or(0, |id| id.index);
        let term = self.group.leadership().borrow().term;
        let view = self.metastore.shards().await?;
        self.payloads.fence.lock().begin_term(term, view.revision);
        let known = match view.shards.get(&self.shard) {
            Some(known) if known.incarnation == self.incarnation => known,
            Some(later) if later.incarnation > self.incarnation => {
                self.report_stopped("the shard already has a newer log");
                return Ok(ReconcileOutcome::LogReplaced);
            }
            // A restored catalog will learn of this log when the host claims it.
            Some(_) | None => return Ok(ReconcileOutcome::CatalogBehind),
        };
        self.confirm_shard_map(&view).await?;
        let mut upto = log_id(known.watermark);
        if upto.index < own {
            return Ok(ReconcileOutcome::CatalogBehind);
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
        Ok(ReconcileOutcome::Watermark(upto.index))
    }
}
