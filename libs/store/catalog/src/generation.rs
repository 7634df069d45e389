//! The live generations of the shard map.

use std::sync::Arc;
use std::time::Duration;

use clew_model::UnixNanos;
use clew_ring::{MapGeneration, ShardMap};

/// A generation of the shard map, with its creation time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Generation {
    /// Its shards.
    pub map: Arc<MapGeneration>,
    /// When it was created.
    pub created_at: UnixNanos,
}

impl Generation {
    /// How long writers may keep using a generation after the next one was created.
    pub const SWITCH_MAX: Duration = Duration::from_secs(600);

    /// The time by which all writers have switched to it, plus `margin`.
    pub fn switched_by(&self, margin: Duration) -> UnixNanos {
        self.created_at.saturating_add(Generation::SWITCH_MAX.saturating_add(margin))
    }
}

/// The shard map of these generations; empty for an impossible list, which decoding refuses.
pub(crate) fn build_shard_map(generations: &[Generation]) -> ShardMap {
    let maps = generations.iter().map(|g| MapGeneration::clone(&g.map)).collect();
    ShardMap::new(maps).unwrap_or_default()
}
