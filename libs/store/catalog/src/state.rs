//! The state of the catalog: the result of applying a log of commands.
//!
//! [`CatalogState::apply`] depends on the state and the command alone, so every replica that has
//! applied the same log holds the same state, byte for byte in [`CatalogState::encode`].

mod compaction;
mod deletions;
mod documents;
mod erasures;
mod evidence;
mod features;
mod gaps;
mod incidents;
mod leases;
mod limits;
mod logs;
mod members;
mod mutes;
mod pause;
mod placement;
mod sampling;
mod slo_records;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use clew_model::{TenantId, UnixNanos};
use clew_ring::{NodeId, ShardId, ShardMap};

use crate::changes::{CatalogChange, ChangeKind, ChangeLog};
use crate::command::CatalogCommand;
use crate::compaction::{CompactionJob, DeadObject, FailureCount, TenantSettings};
use crate::deletion::Deletion;
use crate::document::{Document, DocumentKey};
use crate::evidence::{EvidenceIndex, EvidenceKey, PendingEvidence};
use crate::feature::FeatureLevel;
use crate::gap::{DataGap, END_OF_LOG};
use crate::generation::{Generation, build_shard_map};
use crate::ids::{ClusterId, DeletionId, DiskId, Incarnation, JobId, ReplicaId};
use crate::incident::StoredIncident;
use crate::key::ObjectKey;
use crate::lease::Lease;
use crate::limits::TenantLimits;
use crate::member::{NodeInfo, ReplicaInfo};
use crate::mute::SetMute;
use crate::object::{ObjectMeta, QuarantinedBlock};
use crate::object_map::ObjectMap;
use crate::outcome::{CommandError, CommandOutcome, LeadershipOutcome};
use crate::sampling::VersionedSampling;
use crate::shard::{ShardLog, ShardPlacement};
use crate::topology::Topology;
pub(crate) use logs::{index_object, remove_block};
pub use sampling::{SAMPLING_BYTES_MAX, SAMPLING_TENANTS_MAX};
pub use slo_records::SLO_RECORD_BYTES_MAX;

/// Maximum length of the name of a worker and of a reason, in bytes.
const TEXT_BYTES_MAX: usize = 512;

/// The blocks of each tenant, by object.
pub(crate) type TenantObjects = BTreeMap<TenantId, ObjectMap>;

/// Since when retention and sampling are paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetentionPause {
    /// The first revision of the restored catalog.
    pub revision: u64,
    /// When the catalog was restored.
    pub since: UnixNanos,
}

/// The encoded request counts of an SLO.
#[derive(Debug, Clone)]
pub(crate) struct SloRecord {
    pub(crate) bytes: Vec<u8>,
    pub(crate) written_at: UnixNanos,
}

/// Whether an object in the bucket is, or may become, part of the catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectLiveness {
    /// The catalog lists it, as live or dead.
    Registered,
    /// It may be registered later, or this catalog is older than the object.
    MayRegister,
    /// No command can ever register it: it may be deleted.
    Dead,
}

/// The state of the catalog. Only [`CatalogState::apply`] changes it.
#[derive(Debug, Clone, Default)]
pub struct CatalogState {
    pub(crate) revision: u64,
    pub(crate) now: UnixNanos,
    pub(crate) cluster: Option<ClusterId>,
    /// The catalog's own incarnation: 1 when created, higher after each restore of a backup.
    pub(crate) incarnation: u64,
    /// The level of features that may be used.
    pub(crate) feature_level: FeatureLevel,
    pub(crate) generations: Vec<Generation>,
    pub(crate) nodes: BTreeMap<NodeId, NodeInfo>,
    pub(crate) replicas: BTreeMap<DiskId, ReplicaInfo>,
    pub(crate) replica_disks: BTreeMap<ReplicaId, DiskId>,
    pub(crate) last_incarnation: u64,
    pub(crate) shards: BTreeMap<ShardId, ShardLog>,
    pub(crate) objects: ObjectMap,
    pub(crate) quarantined: BTreeMap<(TenantId, ObjectKey), QuarantinedBlock>,
    /// Compactions in progress.
    pub(crate) jobs: BTreeMap<JobId, CompactionJob>,
    /// The last jobs that were committed, oldest first.
    pub(crate) finished: VecDeque<JobId>,
    /// Objects whose bytes still have to be deleted.
    pub(crate) dead: BTreeMap<ObjectKey, DeadObject>,
    /// The compaction failures of live objects.
    pub(crate) failures: BTreeMap<ObjectKey, FailureCount>,
    /// The age for which each live object was last sampled.
    pub(crate) sampled: BTreeMap<ObjectKey, Duration>,
    /// Per-tenant retention overrides.
    pub(crate) settings: BTreeMap<TenantId, TenantSettings>,
    /// Deletions in progress, and the record of those that are done.
    pub(crate) deletions: BTreeMap<DeletionId, Arc<Deletion>>,
    /// The last revision at which objects or blocks were dropped.
    pub(crate) dropped_at: u64,
    /// New replica IDs are above this number. IDs below it may have been issued after the backup
    /// from which the catalog was restored.
    pub(crate) replica_floor: u64,
    /// Lost data, sorted.
    pub(crate) gaps: Vec<DataGap>,
    /// The history of the shard map is unknown, so traces may be in shards that no generation
    /// names.
    pub(crate) map_guessed: bool,
    /// Leases, by name.
    pub(crate) leases: BTreeMap<String, Lease>,
    /// Per-tenant limit overrides.
    pub(crate) limits: BTreeMap<TenantId, TenantLimits>,
    /// See [`Topology::tenant_alias`].
    pub(crate) tenant_alias: Option<TenantId>,
    pub(crate) documents: BTreeMap<DocumentKey, Document>,
    /// The request counts of SLOs, by tenant and key.
    pub(crate) slo_records: BTreeMap<(TenantId, u64), SloRecord>,
    /// By tenant and ID.
    pub(crate) incidents: BTreeMap<(TenantId, u64), StoredIncident>,
    /// By tenant and ID.
    pub(crate) mutes: BTreeMap<(TenantId, u64), SetMute>,
    /// Per-tenant sampling rules.
    pub(crate) sampling: BTreeMap<TenantId, VersionedSampling>,
    /// Set by a restore, and cleared by an operator.
    pub(crate) retention_pause: Option<RetentionPause>,
    /// The live copies of traces and texts of incidents.
    pub(crate) evidence: EvidenceIndex,
    /// Evidence that is being uploaded, or whose bytes still have to be deleted.
    pub(crate) pending_evidence: BTreeMap<EvidenceKey, PendingEvidence>,
    /// Deletions of names that earlier backups may have in their incidents, ascending.
    pub(crate) deletions_in_backups: Vec<DeletionId>,
    /// Derived: the job that holds an object.
    pub(crate) busy: BTreeMap<ObjectKey, JobId>,
    /// Derived: what queries of a tenant read, without its quarantined blocks.
    pub(crate) by_tenant: TenantObjects,
    /// Derived: the latest changes, for readers that follow.
    pub(crate) changes: ChangeLog,
    /// Derived: the last revision that may have changed the topology.
    pub(crate) topology_revision: u64,
    /// Derived: the last revision that may have changed what is set for a tenant.
    pub(crate) settings_revision: u64,
}

impl CatalogState {
    /// The state before the first command.
    pub fn new() -> CatalogState {
        CatalogState::default()
    }

    /// Applies the command at log index `index`. The index becomes the revision, whatever the
    /// result.
    ///
    /// Never panics: unknown bytes give [`CommandOutcome::Refused`]. If the index is not above the
    /// revision, the command was applied before and changes nothing.
    pub fn apply(&mut self, index: u64, command: &[u8]) -> CommandOutcome {
        if index <= self.revision {
            return CommandOutcome::Refused(CommandError::Replayed { revision: self.revision });
        }
        self.revision = index;
        let (at, command) = match CatalogCommand::decode(command) {
            Ok(decoded) => decoded,
            Err(error) => return CommandOutcome::Refused(error),
        };
        if let Err(error) = self.check_level(&command) {
            return CommandOutcome::Refused(error);
        }
        self.now = self.now.max(at);
        let moves = command.changes_topology();
        if self.cluster.is_none() && !matches!(command, CatalogCommand::CreateCluster(_)) {
            return CommandOutcome::Refused(CommandError::NoCluster);
        }
        let result = match command {
            CatalogCommand::CreateCluster(command) => self.create_cluster(&command),
            CatalogCommand::RegisterNode(command) => self.register_node(command),
            CatalogCommand::IssueReplicaId(command) => self.issue_replica_id(command),
            CatalogCommand::OpenShardLog(command) => self.open_shard_log(command),
            CatalogCommand::CommitFlush(command) => self.commit_flush(command),
            CatalogCommand::QuarantineBlock(command) => self.quarantine_block(command),
            CatalogCommand::ReportLeadership(command) => self.record_leadership(command),
            CatalogCommand::PlaceShard(command) => self.place_shard(command),
            CatalogCommand::SetNodeState(command) => self.set_node_state(command),
            CatalogCommand::AddGeneration(command) => self.add_generation(&command),
            CatalogCommand::BeginJob(command) => self.begin_job(command),
            CatalogCommand::RenewJob(command) => Ok(self.renew_job(&command)),
            CatalogCommand::CommitJob(command) => self.commit_job(command),
            CatalogCommand::AbandonJob(command) => Ok(self.abandon_job(command)),
            CatalogCommand::DropBlocks(command) => Ok(self.drop_blocks(command)),
            CatalogCommand::ConfirmDeleted(command) => Ok(self.confirm_deleted(&command)),
            CatalogCommand::DeleteTraces(command) => self.delete_traces(command),
            CatalogCommand::RemoveTenant(command) => self.remove_tenant(command),
            CatalogCommand::SetTenant(command) => self.set_tenant(command),
            CatalogCommand::RaiseFeatureLevel(command) => Ok(self.raise_feature_level(&command)),
            CatalogCommand::ForgetNode(command) => self.forget_node(&command),
            CatalogCommand::ClaimLog(command) => self.claim_log(&command),
            CatalogCommand::AcceptGap(command) => Ok(self.accept_gap(command)),
            CatalogCommand::RecordGap(command) => Ok(self.record_gap(command)),
            CatalogCommand::ForgetGaps(command) => Ok(self.forget_gaps(command)),
            CatalogCommand::Unpark(command) => Ok(self.unpark(&command)),
            CatalogCommand::LiftQuarantine(command) => Ok(self.lift_quarantine(command)),
            CatalogCommand::AcquireLease(command) => self.acquire_lease(command),
            CatalogCommand::SetTenantLimits(command) => self.limit_tenant(command),
            CatalogCommand::SetTenantAlias(command) => Ok(self.set_tenant_alias(command)),
            CatalogCommand::SetDocument(command) => self.set_document(command),
            CatalogCommand::RecordSlo(command) => self.record_slo(command),
            CatalogCommand::SetSampling(command) => self.set_sampling(command),
            CatalogCommand::ConfirmErased(command) => Ok(self.confirm_erased(command)),
            CatalogCommand::ResumeRetention(_) => Ok(self.resume_retention()),
            CatalogCommand::DeleteSeries(command) => self.delete_series(command),
            CatalogCommand::PutIncident(command) => self.put_incident(command),
            CatalogCommand::SetMute(command) => self.set_mute(command),
            CatalogCommand::BeginEvidence(command) => {
                self.begin_evidence(command).map(CommandOutcome::Evidence)
            }
            CatalogCommand::CommitEvidence(command) => {
                Ok(CommandOutcome::Evidence(self.commit_evidence(command)))
            }
            CatalogCommand::DropEvidence(command) => Ok(self.drop_evidence(command)),
            CatalogCommand::ForgetEvidence(command) => Ok(self.forget_evidence(&command)),
            CatalogCommand::ConfirmBackupsPruned(command) => {
                Ok(self.confirm_backups_pruned(command.before))
            }
        };
        // Reports from a deposed leader must not wake every watcher of the topology.
        let is_stale_report = matches!(
            result,
            Ok(CommandOutcome::Lead(LeadershipOutcome::Stale | LeadershipOutcome::Closed))
        );
        if moves && result.is_ok() && !is_stale_report {
            self.topology_revision = self.revision;
        }
        result.unwrap_or_else(CommandOutcome::Refused)
    }

    /// The last revision that may have changed [`CatalogState::topology`].
    pub fn topology_revision(&self) -> u64 {
        self.topology_revision
    }

    /// The last revision that may have changed the retention, sampling rules, limits or documents of
    /// a tenant.
    pub fn settings_revision(&self) -> u64 {
        self.settings_revision
    }

    /// Nodes, shards and who leads them, and the limits of tenants.
    pub fn topology(&self) -> Topology {
        let placement = |(shard, log): (&ShardId, &ShardLog)| {
            let ShardLog { incarnation, replicas: first, placed, lead, awaits_leader, .. } =
                log.clone();
            (
                *shard,
                ShardPlacement { shard: *shard, incarnation, first, placed, lead, awaits_leader },
            )
        };
        Topology {
            revision: self.topology_revision,
            cluster: self.cluster,
            feature_level: self.feature_level,
            nodes: self.nodes.values().cloned().collect(),
            replicas: self.replicas.values().cloned().collect(),
            generations: self.generations.clone(),
            shards: self.shards.iter().map(placement).collect(),
            limits: self.limits.clone(),
            tenant_alias: self.tenant_alias.clone(),
            latest_deletions: self
                .deletions
                .values()
                .filter(|_| self.feature_level >= FeatureLevel::DELETIONS_IN_TOPOLOGY)
                .map(|it| (it.tenant.clone(), it.id.0))
                .collect(),
            erasures: self.pending_erasures(),
            failure_rules: self.failure_rules(),
        }
    }

    /// The log index of the last command applied.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The latest timestamp of any command.
    pub fn now(&self) -> UnixNanos {
        self.now
    }

    /// The cluster, once created.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// The catalog's own incarnation: 1 when created, higher after each restore of a backup.
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// The level of features that may be used.
    pub fn feature_level(&self) -> FeatureLevel {
        self.feature_level
    }

    /// The last incarnation of a shard's log that was issued; 0 before the first.
    pub fn last_incarnation(&self) -> Incarnation {
        Incarnation(self.last_incarnation)
    }

    /// The live map generations, ascending.
    pub fn generations(&self) -> &[Generation] {
        &self.generations
    }

    /// The live map generations as a shard map.
    pub fn shard_map(&self) -> ShardMap {
        build_shard_map(&self.generations)
    }

    /// The nodes that ever registered, by name.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeInfo> {
        self.nodes.values()
    }

    /// The replicas ever issued.
    pub fn replicas(&self) -> impl Iterator<Item = &ReplicaInfo> {
        self.replicas.values()
    }

    /// The open log of `shard`.
    pub fn shard_log(&self, shard: ShardId) -> Option<&ShardLog> {
        self.shards.get(&shard)
    }

    /// The open logs, by shard.
    pub fn shard_logs(&self) -> impl Iterator<Item = (ShardId, &ShardLog)> {
        self.shards.iter().map(|(shard, log)| (*shard, log))
    }

    pub fn object(&self, key: &ObjectKey) -> Option<&Arc<ObjectMeta>> {
        self.objects.get(key)
    }

    /// All objects, by key.
    pub fn objects(&self) -> impl ExactSizeIterator<Item = &Arc<ObjectMeta>> {
        self.objects.values()
    }

    /// The objects with spans of `shard` whose latest flush was registered at a time that
    /// `is_recent`, oldest first; at most the latest `max`. These are flushes of the logs up to
    /// `incarnation`, and objects that they were merged into.
    pub fn recent_flushes(
        &self,
        shard: ShardId,
        incarnation: Incarnation,
        is_recent: impl Fn(UnixNanos) -> bool,
        max: usize,
    ) -> Vec<Arc<ObjectMeta>> {
        let first = ObjectKey::flush(shard, Incarnation(0), 0, 0);
        let last = ObjectKey::flush(shard, incarnation, u64::MAX, u64::MAX);
        let flushed = self.objects.between(first, last);
        let flushed = flushed.filter(|object| is_recent(object.data_at));
        let (low, high) = (JobId(0), JobId(u64::MAX));
        let (low, high) =
            (ObjectKey::compacted(shard, low, 0), ObjectKey::compacted(shard, high, u64::MAX));
        let compacted = self.objects.between(low, high);
        let compacted = compacted.filter(|object| is_recent(object.data_at));
        let mut objects: Vec<_> = flushed.chain(compacted).cloned().collect();
        objects.sort_by_key(|object| (object.data_at, object.key));
        objects.split_off(objects.len().saturating_sub(max))
    }

    /// The objects in which queries read a block of the tenant.
    pub(crate) fn tenant_objects(
        &self,
        tenant: &TenantId,
    ) -> impl Iterator<Item = &Arc<ObjectMeta>> {
        self.by_tenant.get(tenant).into_iter().flat_map(ObjectMap::values)
    }

    /// Dead objects, by key.
    pub fn dead(&self) -> impl ExactSizeIterator<Item = &DeadObject> {
        self.dead.values()
    }

    /// Compactions in progress, by ID.
    pub fn jobs(&self) -> impl ExactSizeIterator<Item = &CompactionJob> {
        self.jobs.values()
    }

    /// Deletions in progress and done, oldest first.
    pub fn deletions(&self) -> impl DoubleEndedIterator<Item = &Arc<Deletion>> {
        self.deletions.values()
    }

    /// The compaction failures of live objects.
    pub fn failure_counts(&self) -> impl Iterator<Item = (&ObjectKey, &FailureCount)> {
        self.failures.iter()
    }

    /// The damaged blocks, by tenant, each with its object.
    pub fn quarantined(&self) -> impl Iterator<Item = (&QuarantinedBlock, &Arc<ObjectMeta>)> {
        let known = self.quarantined.values();
        known
            .filter_map(move |quarantine| Some((quarantine, self.objects.get(&quarantine.object)?)))
    }

    /// The retention overrides of a tenant.
    pub fn settings(&self, tenant: &TenantId) -> TenantSettings {
        self.settings.get(tenant).copied().unwrap_or_default()
    }

    /// The tenants with retention overrides, sorted.
    pub fn tenant_settings(&self) -> impl Iterator<Item = (&TenantId, &TenantSettings)> {
        self.settings.iter()
    }

    /// Whether an object with this key shows that the bucket is newer than this catalog. The
    /// catalog is then an old backup, and must not call anything in the bucket dead.
    pub fn is_behind(&self, key: &ObjectKey) -> bool {
        match key {
            ObjectKey::Flush(flush) => flush.incarnation.0 > self.last_incarnation,
            ObjectKey::Compacted(compacted) => compacted.job.0 > self.revision,
        }
    }

    /// Whether the object with this key is, or may become, part of the catalog.
    ///
    /// This is only right if the object was seen in the bucket before this state was read, and if
    /// the catalog was not restored.
    pub fn liveness(&self, key: &ObjectKey) -> ObjectLiveness {
        if self.objects.contains_key(key) || self.dead.contains_key(key) {
            return ObjectLiveness::Registered;
        }
        let flush = match key {
            ObjectKey::Flush(flush) => flush,
            ObjectKey::Compacted(compacted) => {
                let runs = self.jobs.contains_key(&compacted.job);
                let is_later = compacted.job.0 > self.revision;
                return if runs || is_later {
                    ObjectLiveness::MayRegister
                } else {
                    ObjectLiveness::Dead
                };
            }
        };
        let open = self.shards.get(&flush.shard);
        let dead = match open {
            _ if flush.incarnation.0 > self.last_incarnation => false,
            Some(log) if log.incarnation == flush.incarnation => {
                flush.through <= log.watermark.index
            }
            Some(_) | None => true,
        };
        if dead { ObjectLiveness::Dead } else { ObjectLiveness::MayRegister }
    }

    /// Lost data, as far as the catalog knows.
    pub fn gaps(&self) -> &[DataGap] {
        &self.gaps
    }

    /// Why nothing in the bucket may be deleted now, even if the catalog does not know it: the
    /// catalog was restored, and may still be incomplete.
    pub fn deletion_blocker(&self) -> Option<String> {
        let waits = self.shards.iter().find(|(_, log)| log.awaits_leader || log.ahead.is_some());
        if let Some((shard, log)) = waits {
            let incarnation = log.incarnation;
            return Some(match log.ahead {
                Some(_) => format!("the log of shard {shard}, incarnation {incarnation}"),
                None => format!("whoever leads shard {shard} since the catalog was restored"),
            });
        }
        // A log that was given up says nothing about the objects in the bucket.
        self.gaps.iter().find(|gap| gap.through != END_OF_LOG).map(ToString::to_string)
    }

    /// The changes after `revision`, oldest first. `None` if the catalog does not remember that far
    /// back, or has not got that far yet; get a new view in these cases.
    pub fn changes_since(&self, revision: u64) -> Option<Vec<CatalogChange>> {
        if revision > self.revision {
            return None;
        }
        self.changes.since(revision)
    }

    fn record_settings_change(&mut self, has_changed: bool) {
        if has_changed {
            self.settings_revision = self.revision;
        }
    }

    fn record_change(&mut self, kind: ChangeKind) {
        self.changes.push(CatalogChange { revision: self.revision, kind });
    }
}

fn truncate_text(mut text: String) -> String {
    while text.len() > TEXT_BYTES_MAX {
        text.pop();
    }
    text
}
