//! The encodings of nodes and shards, and of the topology.

use std::sync::Arc;

use clew_ring::{MapGeneration, MapShard, NodeId, ShardId};

use super::adapters::{KeyedValue, entries, packed, pairs, unless_default, values};
use super::{
    MessageFields, MessageWriter, Result, WireMessage, decode, encode, get, messages, put,
};
use crate::erasure::PendingErasures;
use crate::error::CatalogDecodeError;
use crate::generation::Generation;
use crate::ids::{DiskId, ReplicaId};
use crate::member::{NodeInfo, ReplicaInfo};
use crate::shard::{ShardLeadership, ShardPlacement, ShardView};
use crate::topology::Topology;

const TOPOLOGY_VERSION: u32 = 1;

messages! {
    Topology {
        2: revision,
        3: cluster,
        4: nodes,
        5: replicas,
        6: generations,
        7: shards with values,
        8: feature_level with unless_default,
        9: limits with entries,
        10: latest_deletions with pairs,
        11: tenant_alias,
        20: erasures with unless_default,
        21: failure_rules with pairs,
    }
    PendingErasures { 1: tenants with pairs }
    NodeInfo {
        1: node,
        2: addr,
        3: zone,
        4: capacity,
        5: roles,
        6: first_seen,
        7: last_seen,
        8: state,
        9: replica with zero_is_none,
    }
    ReplicaInfo { 1: replica, 2: disk, 3: node }
    MapShard { 1: shard, 2: group }
    ShardView { 1: shard, 2: incarnation, 3: watermark, 4: replicas with packed }
    ShardLeadership {
        1: term,
        2: leader,
        3: members_index,
        4: voters with packed,
        5: learners with packed,
    }
    ShardPlacement {
        1: shard,
        2: incarnation,
        3: first with packed,
        4: placed with packed,
        5: lead,
        6: awaits_leader,
    }
}

impl Topology {
    /// Encodes the topology.
    pub fn encode(&self) -> Vec<u8> {
        encode(TOPOLOGY_VERSION, |out| self.write(out))
    }

    /// Decodes the topology.
    ///
    /// # Errors
    /// If the bytes are malformed, or come from a later release.
    pub fn decode(bytes: &[u8]) -> Result<Topology> {
        decode(TOPOLOGY_VERSION, bytes, Topology::read)
    }
}

impl WireMessage for Generation {
    fn write(&self, out: &mut MessageWriter) {
        (self.map.generation(), self.map.shards().to_vec(), self.created_at).write(out);
    }

    fn read(fields: MessageFields<'_>) -> Result<Self> {
        let (generation, shards, created_at) = WireMessage::read(fields)?;
        let map = MapGeneration::new(generation, shards)
            .map_err(|_| CatalogDecodeError::Inconsistent { what: "map generation" })?;
        Ok(Generation { map: Arc::new(map), created_at })
    }
}

impl KeyedValue for NodeInfo {
    type Key = NodeId;

    fn key(&self) -> Self::Key {
        self.node.clone()
    }
}

impl KeyedValue for ReplicaInfo {
    type Key = DiskId;

    fn key(&self) -> Self::Key {
        self.disk
    }
}

impl KeyedValue for ShardView {
    type Key = ShardId;

    fn key(&self) -> Self::Key {
        self.shard
    }
}

impl KeyedValue for ShardPlacement {
    type Key = ShardId;

    fn key(&self) -> Self::Key {
        self.shard
    }
}

/// No replica has the ID 0.
mod zero_is_none {
    use super::*;

    pub(super) fn put(out: &mut MessageWriter, number: u32, replica: &Option<ReplicaId>) {
        super::put(out, number, &replica.unwrap_or(ReplicaId(0)));
    }

    pub(super) fn get(fields: MessageFields<'_>, number: u32) -> Result<Option<ReplicaId>> {
        let replica: ReplicaId = super::get(fields, number)?;
        Ok((replica.0 > 0).then_some(replica))
    }
}
