//! Commands about shard logs and the objects flushed from them.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_model::{TenantId, inject_bug};
use clew_ring::ShardId;

use super::{CatalogState, TenantObjects, truncate_text};
use crate::changes::ChangeKind;
use crate::command::{CommitFlush, LiftQuarantine, OpenShardLog, QuarantineBlock};
use crate::ids::{Incarnation, LogPosition, ReplicaId};
use crate::key::ObjectKey;
use crate::object::{ObjectMeta, QuarantinedBlock};
use crate::outcome::{
    CommandError, CommandOutcome, FlushOutcome, LiftQuarantineOutcome, OpenLogOutcome,
    QuarantineOutcome,
};
use crate::shard::{ShardLog, ShardView};

/// Maximum number of replicas a log starts with.
pub(super) const LOG_REPLICAS_MAX: usize = 16;

impl CatalogState {
    pub(super) fn open_shard_log(
        &mut self,
        command: OpenShardLog,
    ) -> Result<CommandOutcome, CommandError> {
        let OpenShardLog { shard, replicas, replaces, request } = command;
        if !self.generations.iter().any(|generation| generation.map.contains(shard)) {
            return Ok(CommandOutcome::Open(OpenLogOutcome::UnknownShard));
        }
        let current = self.shards.get(&shard);
        if let Some(log) = current.filter(|log| log.opened_by == request) {
            let incarnation = log.incarnation;
            return Ok(CommandOutcome::Open(OpenLogOutcome::AlreadyOpened { incarnation }));
        }
        let current = current.map(|log| log.incarnation);
        if current != replaces {
            return Ok(CommandOutcome::Open(OpenLogOutcome::Conflict { current }));
        }
        self.check_replicas(&replicas)?;
        let next = self.last_incarnation.checked_add(1);
        self.last_incarnation =
            next.ok_or_else(|| CommandError::full("incarnations", usize::MAX))?;
        let incarnation = Incarnation(self.last_incarnation);
        let log = ShardLog {
            incarnation,
            watermark: LogPosition::default(),
            placed: replicas.clone(),
            lead: None,
            awaits_leader: false,
            ahead: None,
            is_flushed: false,
            replicas,
            opened_at: self.now,
            opened_by: request,
        };
        self.record_change(ChangeKind::Other);
        if let Some(replaced) = self.shards.insert(shard, log) {
            self.abandon_log(shard, &replaced);
        }
        Ok(CommandOutcome::Open(OpenLogOutcome::Opened { incarnation }))
    }

    /// Refuses replicas on which no log can be.
    pub(super) fn check_replicas(&self, replicas: &[ReplicaId]) -> Result<(), CommandError> {
        let unique = BTreeSet::from_iter(replicas).len();
        if !(1..=LOG_REPLICAS_MAX).contains(&unique) || unique < replicas.len() {
            let reason = format!("a log needs 1 to {LOG_REPLICAS_MAX} different replicas");
            return Err(CommandError::Invalid { reason });
        }
        match replicas.iter().find(|id| !self.replica_disks.contains_key(id)) {
            Some(&replica) => Err(CommandError::UnknownReplica { replica }),
            None => Ok(()),
        }
    }

    pub(super) fn commit_flush(
        &mut self,
        command: CommitFlush,
    ) -> Result<CommandOutcome, CommandError> {
        let CommitFlush { mut object } = command;
        object.validate().map_err(CommandError::invalid)?;
        let outcome = self.check_flush(&object)?;
        if outcome == FlushOutcome::Applied {
            if let Some(log) = self.shards.get_mut(&object.shard()) {
                log.watermark = object.through;
            }
            self.forget_filled_gap(object.shard());
            object.created_at = self.now;
            object.data_at = self.now;
            object.revision = self.revision;
            for block in &mut object.tenants {
                block.max_time = block.max_time.max(block.min_time);
            }
            let object = self.insert_object(object);
            self.record_change(ChangeKind::Objects(vec![object.key]));
        }
        Ok(CommandOutcome::Flush(outcome))
    }

    /// Decides by the rules of the flush protocol whether `object` can be registered.
    fn check_flush(&self, object: &ObjectMeta) -> Result<FlushOutcome, CommandError> {
        if self.objects.contains_key(&object.key) || self.dead.contains_key(&object.key) {
            return Ok(FlushOutcome::AlreadyApplied);
        }
        let Some(incarnation) = object.incarnation() else {
            return Err(CommandError::invalid("this is not the key of a flush"));
        };
        let Some(log) = self.shards.get(&object.shard()) else {
            return Ok(FlushOutcome::UnknownShard);
        };
        if incarnation.0 > self.last_incarnation {
            return Ok(FlushOutcome::UnknownShard);
        }
        if incarnation != log.incarnation {
            return Ok(FlushOutcome::IncarnationClosed { current: log.incarnation });
        }
        inject_bug!("bug::no_compare_and_set", return Ok(FlushOutcome::Applied));
        let watermark = log.watermark;
        if object.from < watermark.index {
            return Ok(FlushOutcome::Superseded { watermark });
        }
        if object.from > watermark.index {
            return Ok(FlushOutcome::OutOfOrder { watermark });
        }
        if object.through.term < watermark.term {
            let reason =
                format!("the term is lower than that of the watermark: {}", object.through);
            return Err(CommandError::Invalid { reason });
        }
        Ok(FlushOutcome::Applied)
    }

    /// Adds an object to all indexes, interning its tenant IDs.
    pub(crate) fn insert_object(&mut self, mut object: ObjectMeta) -> Arc<ObjectMeta> {
        for block in &mut object.tenants {
            if let Some((known, _)) = self.by_tenant.get_key_value(&block.tenant) {
                block.tenant = known.clone();
            }
        }
        object.tenants.shrink_to_fit();
        let object = Arc::new(object);
        index_object(&mut self.by_tenant, &object, |tenant| {
            !self.quarantined.contains_key(&(tenant.clone(), object.key))
        });
        self.objects.insert(Arc::clone(&object));
        object
    }

    pub(super) fn quarantine_block(
        &mut self,
        command: QuarantineBlock,
    ) -> Result<CommandOutcome, CommandError> {
        let QuarantineBlock { object: key, tenant, reason } = command;
        let Some(block) = self.objects.get(&key).and_then(|object| object.block(&tenant)) else {
            return Ok(CommandOutcome::Quarantine(QuarantineOutcome::UnknownBlock));
        };
        let (min_time, max_time) = block.times_with_logs();
        let block_key = (tenant.clone(), key);
        if self.quarantined.contains_key(&block_key) {
            return Ok(CommandOutcome::Quarantine(QuarantineOutcome::AlreadyQuarantined));
        }
        let (reason, at) = (truncate_text(reason), self.now);
        let quarantine = QuarantinedBlock { object: key, tenant, reason, at, min_time, max_time };
        remove_block(&mut self.by_tenant, &quarantine.tenant, &key);
        self.quarantined.insert(block_key, quarantine);
        self.record_change(ChangeKind::Objects(vec![key]));
        Ok(CommandOutcome::Quarantine(QuarantineOutcome::Quarantined))
    }

    pub(super) fn lift_quarantine(&mut self, command: LiftQuarantine) -> CommandOutcome {
        let LiftQuarantine { object: key, tenant } = command;
        let block_key = (tenant, key);
        let known =
            self.quarantined.remove(&block_key).and_then(|_| self.objects.get(&key).cloned());
        let Some(object) = known else {
            return CommandOutcome::Lift(LiftQuarantineOutcome::NotQuarantined);
        };
        let (tenant, _) = block_key;
        index_object(&mut self.by_tenant, &object, |owner| *owner == tenant);
        self.record_change(ChangeKind::Objects(vec![key]));
        CommandOutcome::Lift(LiftQuarantineOutcome::Lifted)
    }

    /// The shard view of every open log.
    pub(crate) fn shard_views(&self) -> std::collections::BTreeMap<ShardId, ShardView> {
        self.shards.iter().map(|(shard, log)| (*shard, ShardView::new(*shard, log))).collect()
    }
}

/// Indexes `object` under each of its tenants for which `readable` is true.
pub(crate) fn index_object(
    index: &mut TenantObjects,
    object: &Arc<ObjectMeta>,
    readable: impl Fn(&TenantId) -> bool,
) {
    for tenant in object.tenants.iter().map(|block| &block.tenant) {
        if readable(tenant) {
            let objects = index.entry(tenant.clone()).or_default();
            objects.insert(Arc::clone(object));
        }
    }
}

/// Takes the block of `tenant` in object `key` out of the index.
pub(crate) fn remove_block(index: &mut TenantObjects, tenant: &TenantId, key: &ObjectKey) {
    if let Some(objects) = index.get_mut(tenant) {
        objects.remove(key);
        if objects.is_empty() {
            index.remove(tenant);
        }
    }
}
