//! What keeps an ingester from accepting or flushing spans, for the verdict on the cluster.

use std::time::Duration;

use crate::PayloadError;
use crate::hosting::HostedShards;

/// How long after `flush.age_max` a flush counts as late.
const FLUSH_GRACE: Duration = Duration::from_secs(300);

/// The state of the shards that an ingester leads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IngesterCondition {
    /// Whether the memory for heads is full, so that spans are refused.
    pub is_head_full: bool,
    /// How long the oldest spans have waited, if their flush is late.
    pub late_flush: Option<Duration>,
    /// The shards that have stopped because the catalog is older than their log.
    pub stopped_shards: u32,
    /// Whether the leader transfers of a shard keep failing.
    pub has_failing_transfers: bool,
    /// Why the head of a shard waits for a payload.
    pub payload_error: Option<PayloadError>,
}

impl HostedShards {
    pub(crate) fn condition(&self) -> IngesterCondition {
        let shards = self.all();
        // The memory and the count of stopped shards belong to the whole process.
        let Some((_, any)) = shards.first() else { return IngesterCondition::default() };
        let waited = shards.iter().map(|(_, shard)| shard.gauges.unflushed_age.get()).max();
        let waited = Duration::from_secs(waited.unwrap_or(0).unsigned_abs());
        let limit = any.config.flush.age_max.0.saturating_add(FLUSH_GRACE);
        IngesterCondition {
            is_head_full: any.budget.exceeded().is_some(),
            late_flush: (waited > limit).then_some(waited),
            has_failing_transfers: shards
                .iter()
                .any(|(_, shard)| shard.group.status().has_failing_transfers),
            payload_error: shards.iter().find_map(|(_, shard)| shard.payloads.stall()),
            stopped_shards: u32::try_from(any.metrics.registering_stopped.get()).unwrap_or(0),
        }
    }
}
