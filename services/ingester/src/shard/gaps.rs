//! Tells the catalog of the log entries that the head could not read, so that queries name the loss.

use clew_catalog::{FeatureLevel, RecordGap};

use super::Shard;
use crate::IngesterError;

impl Shard {
    pub(crate) async fn record_gaps(&self) -> Result<(), IngesterError> {
        let damaged = self.head.damaged.lock().clone();
        let (Some(first), Some(last)) = (damaged.first(), damaged.last()) else { return Ok(()) };
        if self.topology.borrow().feature_level >= FeatureLevel::LOG_GAPS {
            let (shard, incarnation) = (self.shard, self.incarnation);
            let (from, through) = (first.saturating_sub(1), Some(*last));
            self.metastore.apply(RecordGap { shard, incarnation, from, through }).await?;
        }
        self.head.damaged.lock().retain(|index| !damaged.contains(index));
        Ok(())
    }
}
