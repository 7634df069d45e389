//! Where a trace's spans may be: its home shard and two fallbacks.

use std::sync::Arc;

use clew_model::{TenantId, TraceId};

use crate::map::{MapGeneration, MapShard, ShardId};
use crate::table::RingTable;
use clew_model::hash::hash;

/// Number of candidate shards of a trace, if there are enough: its home and two fallbacks.
const CANDIDATES: usize = 3;

const TENANT_SEED: u64 = 0x636c_6577_2d74_6e74;

/// The shards a trace may be in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct CandidateShards {
    /// Where its spans go.
    pub home: ShardId,
    shards: [ShardId; CANDIDATES],
    count: usize,
}

impl CandidateShards {
    fn new(shards: [ShardId; CANDIDATES]) -> CandidateShards {
        // Unused fallbacks repeat the home.
        let count = 1 + shards[1..].iter().take_while(|shard| **shard != shards[0]).count();
        CandidateShards { home: shards[0], shards, count }
    }

    /// Where they go when the home has no leader, in order; fewer than two in a small cluster.
    pub fn fallbacks(&self) -> &[ShardId] {
        &self.shards[1..self.count]
    }

    /// The home and the fallbacks, in order.
    pub fn all(&self) -> &[ShardId] {
        &self.shards[..self.count]
    }
}

/// A map generation prepared for look-ups. Cheap to clone; build it once per generation.
#[derive(Debug, Clone)]
pub struct Ring {
    map: Arc<MapGeneration>,
    all: Arc<RingTable>,
}

/// The part of a generation that a tenant uses, prepared for look-ups. Cheap to clone.
#[derive(Debug, Clone)]
pub struct TenantRing {
    seed: u64,
    table: Arc<RingTable>,
    shards: Arc<[ShardId]>,
}

impl Ring {
    /// Prepares a generation: up to a microsecond for each of 256 points per shard.
    pub fn new(map: Arc<MapGeneration>) -> Ring {
        let all = Arc::new(RingTable::new(map.shards(), &[]));
        Ring { map, all }
    }

    /// The generation it was made of.
    pub fn map(&self) -> &MapGeneration {
        &self.map
    }

    /// The ring of a tenant that uses `shard_count` shards. 0, or more than there are, means all.
    ///
    /// This is cheap for all shards. Otherwise it builds a table, so cache the result.
    pub fn tenant(&self, tenant: &TenantId, shard_count: usize) -> TenantRing {
        let seed = hash(TENANT_SEED, tenant.as_str().as_bytes());
        let shards = self.map.shards();
        if shard_count == 0 || shard_count >= shards.len() {
            let shards = shards.iter().map(|shard| shard.shard).collect();
            return TenantRing { seed, table: Arc::clone(&self.all), shards };
        }
        let in_map = |id: &ShardId| shards.iter().find(|shard| shard.shard == *id).copied();
        let walk = self.all.walk(seed, shard_count.max(CANDIDATES));
        let owned: Vec<MapShard> = walk.iter().filter_map(in_map).collect();
        let (homes, extra) = owned.split_at(shard_count.min(owned.len()));
        let mut shards: Vec<ShardId> = owned.iter().map(|shard| shard.shard).collect();
        shards.sort();
        let table = Arc::new(RingTable::new(homes, extra));
        TenantRing { seed, table, shards: shards.into() }
    }

    /// The candidate shards of one trace. Use [`Ring::tenant`] for many look-ups.
    pub fn candidate_shards(
        &self,
        tenant: &TenantId,
        trace: TraceId,
        shard_count: usize,
    ) -> CandidateShards {
        self.tenant(tenant, shard_count).candidate_shards(trace)
    }
}

impl TenantRing {
    /// The candidate shards of a trace. Does not allocate, and takes a few tens of nanoseconds.
    pub fn candidate_shards(&self, trace: TraceId) -> CandidateShards {
        let item = hash(self.seed, &trace.0);
        CandidateShards::new(self.table.get(item).unwrap_or([ShardId(0); CANDIDATES]))
    }

    /// Every shard that a trace of the tenant may be in, ascending: a search asks these.
    pub fn shards(&self) -> &[ShardId] {
        &self.shards
    }
}
