//! The encoding of a whole catalog, equal for equal states.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::TenantId;
use clew_ring::ShardId;

use super::adapters::{entries, packed, pairs, sorted_map, unless_default, values};
use super::{
    MessageFields, MessageWriter, Result, WireField, WireMessage, decode, encode, ensure, get,
    messages, put, slo_record,
};
use crate::changes::ChangeLog;
use crate::ids::ReplicaId;
use crate::key::ObjectKey;
use crate::lease::Lease;
use crate::object::ObjectMeta;
use crate::object_map::ObjectMap;
use crate::shard::{ShardLog, ShardView};
use crate::state::{CatalogState, RetentionPause};

const SNAPSHOT_VERSION: u32 = 1;

messages! {
    CatalogState {
        2: revision,
        3: now,
        4: cluster,
        5: incarnation,
        6: last_incarnation,
        7: generations,
        8: nodes with values,
        9: replicas with values,
        10: shards with logs,
        11: objects with tenant_table,
        13: quarantined with values,
        14: jobs with values,
        15: finished with packed,
        16: dead with values,
        17: failures with entries,
        18: settings with entries,
        19: deletions with values,
        20: dropped_at,
        21: feature_level with unless_default,
        22: replica_floor,
        23: gaps,
        24: map_guessed,
        25: leases with entries,
        26: sampled with pairs,
        27: limits with entries,
        28: documents with values,
        29: sampling with entries,
        30: slo_records with slo_record,
        31: retention_pause,
        33: tenant_alias,
        50: evidence,
        51: pending_evidence with entries,
        52: deletions_in_backups with packed,
        45: incidents with values,
        46: mutes with values,
        ..CatalogState::new(),
    }
    RetentionPause { 1: revision, 2: since }
    Lease { 2: holder, 3: until, 4: progress }
}

impl CatalogState {
    /// Encodes the whole catalog; equal states give equal bytes. The list of recent changes is not
    /// part of it.
    pub fn encode(&self) -> Vec<u8> {
        encode(SNAPSHOT_VERSION, |out| self.write(out))
    }

    /// Decodes the catalog.
    ///
    /// # Errors
    /// If the bytes are not a consistent catalog, or come from a later release.
    pub fn decode(bytes: &[u8]) -> Result<CatalogState> {
        let mut state = decode(SNAPSHOT_VERSION, bytes, CatalogState::read)?;
        rebuild_derived_state(&mut state);
        check_consistency(&state)?;
        Ok(state)
    }

    /// A hash of the whole catalog: replicas that applied the same log have the same.
    pub fn state_hash(&self) -> u64 {
        clew_model::hash::hash(0, &self.encode())
    }
}

impl PartialEq for CatalogState {
    /// Whether both have the same catalog. How far back their lists of changes reach does not
    /// matter.
    fn eq(&self, other: &CatalogState) -> bool {
        self.encode() == other.encode()
    }
}

impl Eq for CatalogState {}

/// Fills in what is not stored.
fn rebuild_derived_state(state: &mut CatalogState) {
    state.changes = ChangeLog::starting_after(state.revision);
    state.topology_revision = state.revision;
    state.settings_revision = state.revision;
    state.mark_documents_changed();
    state.replica_disks = state.replicas.values().map(|info| (info.replica, info.disk)).collect();
    for job in state.jobs.values() {
        state.busy.extend(job.inputs.iter().map(|key| (*key, job.job)));
    }
    let objects: Vec<_> = std::mem::take(&mut state.objects).values().cloned().collect();
    for object in objects {
        state.insert_object(Arc::unwrap_or_clone(object));
    }
}

fn check_consistency(state: &CatalogState) -> Result<()> {
    let generations = state.generations.iter().map(|known| known.map.generation());
    ensure(generations.is_sorted_by(|a, b| a < b), "map generations")?;
    ensure(state.replica_disks.len() == state.replicas.len(), "replicas")?;
    let is_issued = |log: &ShardLog| log.incarnation.0 <= state.last_incarnation;
    ensure(state.shards.values().all(is_issued), "incarnation")?;
    let is_listed = |(tenant, key): &(TenantId, ObjectKey)| {
        state.objects.get(key).is_some_and(|object| object.block(tenant).is_some())
    };
    ensure(state.quarantined.keys().all(is_listed), "objects")?;
    ensure(!state.dead.keys().any(|key| state.objects.contains_key(key)), "dead object")?;
    let held: usize = state.jobs.values().map(|job| job.inputs.len()).sum();
    ensure(held == state.busy.len(), "duplicates")
}

/// Two fields: the sorted names of all tenants, and the objects, which refer to them by index.
mod tenant_table {
    use super::*;

    pub(super) fn put(out: &mut MessageWriter, number: u32, objects: &ObjectMap) {
        let blocks = objects.values().flat_map(|object| &object.tenants);
        let tenants: BTreeSet<&TenantId> = blocks.map(|block| &block.tenant).collect();
        let tenants: Vec<TenantId> = tenants.into_iter().cloned().collect();
        super::put(out, number, &tenants);
        out.tenants = tenants;
        objects.values().for_each(|object| object.put(out, number + 1));
        out.tenants.clear();
    }

    pub(super) fn get(fields: MessageFields<'_>, number: u32) -> Result<ObjectMap> {
        let tenants: Vec<TenantId> = super::get(fields, number)?;
        ensure(tenants.is_sorted_by(|a, b| a < b), "tenants")?;
        let (fields, mut objects) =
            (MessageFields { tenants: &tenants, ..fields }, ObjectMap::default());
        for object in super::get::<Vec<Arc<ObjectMeta>>>(fields, number + 1)? {
            ensure(objects.insert(object).is_none(), "duplicates")?;
        }
        Ok(objects)
    }
}

/// A message for each shard. Field 4 has the assigned replicas, if they differ from the initial ones.
mod logs {
    use super::*;

    pub(super) fn put(out: &mut MessageWriter, number: u32, logs: &BTreeMap<ShardId, ShardLog>) {
        for (shard, log) in logs {
            out.nested(number, |out| {
                super::put(out, 1, &ShardView::new(*shard, log));
                super::put(out, 2, &log.opened_at);
                super::put(out, 3, &log.opened_by);
                if log.placed != log.replicas {
                    packed::put(out, 4, &log.placed);
                }
                super::put(out, 5, &log.lead);
                super::put(out, 6, &log.awaits_leader);
                super::put(out, 7, &log.ahead);
                super::put(out, 8, &log.is_flushed);
            });
        }
    }

    pub(super) fn get(
        fields: MessageFields<'_>,
        number: u32,
    ) -> Result<BTreeMap<ShardId, ShardLog>> {
        let logs = fields.field(number).occurrences().map(|log| log.nested(read));
        sorted_map(logs.collect::<Result<_>>()?)
    }

    fn read(fields: MessageFields<'_>) -> Result<(ShardId, ShardLog)> {
        let ShardView { shard, incarnation, watermark, replicas } = super::get(fields, 1)?;
        let (opened_at, opened_by) = (super::get(fields, 2)?, super::get(fields, 3)?);
        let moved: Vec<ReplicaId> = packed::get(fields, 4)?;
        let log = ShardLog {
            incarnation,
            watermark,
            opened_at,
            opened_by,
            placed: if moved.is_empty() { replicas.clone() } else { moved },
            replicas,
            lead: super::get(fields, 5)?,
            awaits_leader: super::get(fields, 6)?,
            ahead: super::get(fields, 7)?,
            is_flushed: super::get(fields, 8)?,
        };
        Ok((shard, log))
    }
}
