//! The commands that change the catalog. Each is a typed request with a typed response.

use std::time::Duration;

use clew_model::{TenantId, TraceId, UnixNanos};
use clew_ring::{NodeId, ShardId};

use crate::compaction::TenantSettings;
use crate::document::SetDocument;
use crate::erasure::ConfirmErased;
use crate::evidence::{
    BeginEvidence, CommitEvidence, ConfirmBackupsPruned, DropEvidence, EvidenceOutcome,
    ForgetEvidence,
};
use crate::feature::{FeatureLevel, FeatureRange};
use crate::ids::{
    ClusterId, DeletionId, DiskId, Incarnation, JobId, LogPosition, ReplicaId, RequestId,
};
use crate::incident::PutIncident;
use crate::key::ObjectKey;
use crate::limits::TenantLimits;
use crate::member::{NodeState, RoleSet};
use crate::mute::SetMute;
use crate::object::{ObjectMeta, ROLLUP_LEVEL};
use crate::outcome::{
    ClaimLogOutcome, ClusterOutcome, CommandError, CommandOutcome, DeletionOutcome, FlushOutcome,
    ForgetNodeOutcome, GapOutcome, GenerationOutcome, JobOutcome, LeadershipOutcome, LeaseOutcome,
    LiftQuarantineOutcome, OpenLogOutcome, PlacementOutcome, QuarantineOutcome,
};
use crate::sampling::TenantSampling;
use crate::setting_version::SettingVersion;
use crate::shard::ShardLeadership;

/// The version of the command encoding that this release writes. It grows when an older release
/// would misread every command. A new command, or a new field that changes what one does, leaves it
/// as it is and belongs to a [`FeatureLevel`] instead: see [`CatalogCommand::feature_level`].
pub const COMMAND_VERSION: u32 = 1;

/// The largest encoded command, in bytes.
pub const COMMAND_BYTES_MAX: usize = 16 << 20;

/// A request with a typed response, shared by all ways to propose a command.
pub trait CatalogRequest {
    /// The response that the caller gets.
    type Response;

    /// The command to propose.
    fn into_command(self) -> CatalogCommand;

    /// Extracts the response from the outcome of this command.
    ///
    /// # Errors
    /// The [`CommandError`] in the outcome, or [`CommandError::Mismatched`] for the outcome of
    /// another kind of command.
    fn response(outcome: CommandOutcome) -> Result<Self::Response, CommandError>;
}

/// Creates the cluster with its first map generation. Repeating it changes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateCluster {
    /// The cluster's ID, chosen at random.
    pub cluster: ClusterId,
    /// How many shards the first map generation has.
    pub shard_count: u32,
}

/// Registers a node and what it runs; repeated as its heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisterNode {
    pub node: NodeId,
    /// Where its internal RPC listens, as `host:port`.
    pub addr: String,
    /// Its failure zone; empty when unknown.
    pub zone: String,
    /// Its share of the shards compared with other nodes, at least 1.
    pub capacity: u32,
    /// The roles it runs.
    pub roles: RoleSet,
    /// The feature levels that its release supports. Not stored, because another release may run
    /// the next time; the process reports them again in its heartbeats.
    pub features: FeatureRange,
}

/// Asks for the replica ID of a disk. The same disk gets the same ID; it moves with the disk to
/// another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssueReplicaId {
    /// The data directory, by the random ID stored in it.
    pub disk: DiskId,
    /// The node it is attached to, registered before.
    pub node: NodeId,
    /// The ID to which the logs on the disk belong, if there are any. A restored catalog may be
    /// older than they are.
    pub holds: Option<ReplicaId>,
}

/// Opens a shard's log under a new incarnation and closes the previous one. Repeating a request
/// gives the same incarnation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenShardLog {
    /// The shard, of some map generation.
    pub shard: ShardId,
    /// The replicas the log starts with, all issued before.
    pub replicas: Vec<ReplicaId>,
    /// The incarnation that the caller believes to be open; `None` for a shard that never had a
    /// log.
    pub replaces: Option<Incarnation>,
    /// Idempotency key.
    pub request: RequestId,
}

/// Registers a flushed object and moves its shard's watermark to its end, if the object starts
/// exactly at the watermark and its incarnation is open. Repeating it is safe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitFlush {
    /// The object, already in the bucket.
    pub object: ObjectMeta,
}

/// Takes a damaged block out of queries, which then say what they miss.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuarantineBlock {
    pub object: ObjectKey,
    /// The tenant of the damaged block.
    pub tenant: TenantId,
    /// The reason, for the operator. Truncated to 512 bytes.
    pub reason: String,
}

/// Lets queries read a quarantined block again that is intact.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiftQuarantine {
    pub object: ObjectKey,
    /// The tenant of the block.
    pub tenant: TenantId,
}

/// Reports who leads the log of a shard and who its members are, according to the leader itself.
/// Older reports have no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportLeadership {
    pub shard: ShardId,
    /// The incarnation of its log.
    pub incarnation: Incarnation,
    /// The leader and the members.
    pub lead: ShardLeadership,
    /// The log index up to which the log was purged, because registered objects contain these
    /// entries.
    pub flushed: LogPosition,
}

/// Reports a log to a restored catalog that does not know it, because it was opened after the
/// backup. It becomes the open log of the shard if it is newer, and nobody has led the shard since
/// the restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClaimLog {
    pub shard: ShardId,
    /// The incarnation of the log that is on a disk.
    pub incarnation: Incarnation,
    /// The replica that has it.
    pub replica: ReplicaId,
}

/// Accepts that entries which the log of a shard has purged are missing from the catalog and will
/// not come back. The shard continues after them, and queries name the gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcceptGap {
    pub shard: ShardId,
    /// The incarnation of its log.
    pub incarnation: Incarnation,
}

/// Records that entries of a log were damaged, and that their spans are lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordGap {
    pub shard: ShardId,
    /// The incarnation of its log.
    pub incarnation: Incarnation,
    /// The index before the first entry.
    pub from: u64,
    /// The last entry. `None` if the end of the log was dropped.
    pub through: Option<u64>,
}

/// Removes recorded gaps, so that queries no longer report them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ForgetGaps {
    /// The shard whose gaps are removed; `None` for all shards.
    pub shard: Option<ShardId>,
}

/// Assigns the log of a shard to replicas. Its leader then changes the membership to match.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlaceShard {
    pub shard: ShardId,
    /// The incarnation of its log.
    pub incarnation: Incarnation,
    /// The current placement that the proposer expects.
    pub from: Vec<ReplicaId>,
    /// The new placement, with the preferred leader first.
    pub to: Vec<ReplicaId>,
}

/// Sets the desired state of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetNodeState {
    pub node: NodeId,
    pub state: NodeState,
}

/// Begins a new map generation with the shards 0 to `shard_count` - 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddGeneration {
    /// The generation that the proposer expects to be the newest.
    pub after: u64,
    /// Number of shards. It cannot shrink.
    pub shard_count: u32,
}

/// Begins a compaction if all inputs are live and no other job holds them. Repeating a request
/// gives the same job as long as it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BeginJob {
    /// The objects to merge, all of one shard.
    pub inputs: Vec<ObjectKey>,
    /// The level of the outputs, at least 1.
    pub level: u32,
    /// The name of the worker, for display.
    pub worker: String,
    /// Idempotency key.
    pub request: RequestId,
    /// When the lease on the job expires.
    pub expires_at: UnixNanos,
}

/// Extends the lease on a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RenewJob {
    pub job: JobId,
    /// When the lease on the job expires.
    pub expires_at: UnixNanos,
}

/// How much a job removed for one deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeletionCounts {
    pub deletion: DeletionId,
    pub traces: u64,
    pub spans: u64,
}

/// Swaps all inputs of a job for all its outputs, if the job still runs and every input is live.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitJob {
    pub job: JobId,
    /// The outputs, already uploaded.
    pub outputs: Vec<ObjectMeta>,
    /// Inputs that stay as they are, because no deletion that the job knew of affects them.
    pub kept: Vec<ObjectKey>,
    /// What the job removed, by deletion.
    pub removed: Vec<DeletionCounts>,
    /// The age for which sampling rules were applied; zero if none were.
    pub sampled: Duration,
    /// Set if the job has looked for the spans of detached log records.
    pub orphan_check: Option<clew_model::OrphanCheck>,
}

/// A job failure that a worker attributes to one of its inputs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InputFailure {
    /// The object, an input of the job.
    pub object: ObjectKey,
    /// Added to the failure count of the object.
    pub count: u32,
    /// Truncated to 512 bytes.
    pub reason: String,
}

/// Ends a job without a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AbandonJob {
    pub job: JobId,
    /// The inputs that caused the failure.
    pub failures: Vec<InputFailure>,
}

/// Lets compaction try objects again that it skips because of earlier failures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unpark {
    pub objects: Vec<ObjectKey>,
}

/// Removes expired objects or single blocks from the catalog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DropBlocks {
    /// Whole objects.
    pub objects: Vec<ObjectKey>,
    /// Single tenants' blocks in objects that others still use.
    pub blocks: Vec<(ObjectKey, TenantId)>,
}

/// Confirms that dead objects were deleted from the bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfirmDeleted {
    pub objects: Vec<ObjectKey>,
}

/// Deletes traces from all objects registered before. Repeating a request changes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteTraces {
    pub tenant: TenantId,
    /// At most [`crate::DELETION_TRACES_MAX`]. Without any, it only concerns the texts of incidents.
    pub ids: Vec<TraceId>,
    /// How they were chosen, for the record. It ends up in logs and backups, so it must not contain
    /// the values that were searched for.
    pub query: String,
    /// Idempotency key.
    pub request: RequestId,
    /// Whether all texts of incidents stay. Only releases up to 0.5.0 set it.
    pub keeps_texts: bool,
    /// The texts of incidents that the sender has found to have nothing of what is deleted. All others
    /// go, also those that were stored since it looked.
    pub spared_texts: Vec<crate::EvidenceKey>,
}

/// Deletes names from the rollups of all objects registered before. Repeating a request changes
/// nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteSeries {
    pub tenant: TenantId,
    /// Hashes of the names, at most [`crate::DELETION_NAMES_MAX`]. The names themselves would stay
    /// in logs and backups.
    pub name_hashes: Vec<u64>,
    /// Idempotency key.
    pub request: RequestId,
    /// Whether the texts of incidents stay. The sender then drops those that quote what is deleted.
    pub keeps_texts: bool,
}

/// Deletes everything that a tenant has, and its settings. Repeating a request changes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoveTenant {
    pub tenant: TenantId,
    /// Idempotency key.
    pub request: RequestId,
}

/// Sets the retention overrides of a tenant, or removes them if no field is set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetTenant {
    pub tenant: TenantId,
    pub settings: TenantSettings,
}

/// Sets the limit overrides of a tenant, or removes them if no field is set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetTenantLimits {
    pub tenant: TenantId,
    pub limits: TenantLimits,
}

/// Sets the name by which clients may call the single tenant of a cluster without multitenancy.
/// The response is the name that holds afterwards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetTenantAlias {
    pub alias: TenantId,
    /// Whether it takes the place of an earlier name. Otherwise, the first one stays.
    pub replaces: bool,
}

/// Overrides the configured sampling rules of a tenant. `None` removes the override.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetSampling {
    pub tenant: TenantId,
    pub sampling: Option<TenantSampling>,
    /// If set, the command is refused unless the rules still have this version.
    pub replaces: Option<SettingVersion>,
}

/// Raises the feature level. A level that the cluster has already reached changes nothing. Only
/// propose this when every member of the metastore supports the level.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaiseFeatureLevel {
    pub to: FeatureLevel,
}

/// Removes a node that is gone for good from the catalog, unless it has replicas. If it is not
/// gone, it registers again when its process starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForgetNode {
    pub node: NodeId,
}

/// Acquires a lease that no other node holds, or renews it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcquireLease {
    /// The name of the lease.
    pub name: String,
    /// The node that requests it.
    pub node: NodeId,
    /// The duration from now; zero releases the lease.
    pub time: Duration,
    /// The progress of the holder. The catalog keeps the maximum.
    pub progress: u64,
}

/// Stores the record of an SLO, in place of the one with the same key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordSlo {
    pub tenant: TenantId,
    /// Identifies what was counted.
    pub key: u64,
    pub record: Vec<u8>,
    /// The revision of the catalog before counting began. If the tenant has been removed since
    /// then, nothing is stored.
    pub revision: u64,
}

/// Ends a [`crate::RetentionPause`]. Repeating it changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResumeRetention;

/// A change of the catalog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CatalogCommand {
    CreateCluster(CreateCluster),
    RegisterNode(RegisterNode),
    IssueReplicaId(IssueReplicaId),
    OpenShardLog(OpenShardLog),
    CommitFlush(CommitFlush),
    QuarantineBlock(QuarantineBlock),
    ReportLeadership(ReportLeadership),
    PlaceShard(PlaceShard),
    SetNodeState(SetNodeState),
    AddGeneration(AddGeneration),
    BeginJob(BeginJob),
    RenewJob(RenewJob),
    CommitJob(CommitJob),
    AbandonJob(AbandonJob),
    DropBlocks(DropBlocks),
    ConfirmDeleted(ConfirmDeleted),
    DeleteTraces(DeleteTraces),
    RemoveTenant(RemoveTenant),
    SetTenant(SetTenant),
    RaiseFeatureLevel(RaiseFeatureLevel),
    ForgetNode(ForgetNode),
    ClaimLog(ClaimLog),
    AcceptGap(AcceptGap),
    RecordGap(RecordGap),
    ForgetGaps(ForgetGaps),
    Unpark(Unpark),
    LiftQuarantine(LiftQuarantine),
    AcquireLease(AcquireLease),
    SetTenantLimits(SetTenantLimits),
    SetTenantAlias(SetTenantAlias),
    SetDocument(SetDocument),
    SetSampling(SetSampling),
    RecordSlo(RecordSlo),
    ResumeRetention(ResumeRetention),
    DeleteSeries(DeleteSeries),
    PutIncident(PutIncident),
    SetMute(SetMute),
    BeginEvidence(BeginEvidence),
    CommitEvidence(CommitEvidence),
    ConfirmErased(ConfirmErased),
    DropEvidence(DropEvidence),
    ForgetEvidence(ForgetEvidence),
    ConfirmBackupsPruned(ConfirmBackupsPruned),
}

impl CatalogCommand {
    /// Whether it may change the [topology](crate::Topology).
    pub(crate) fn changes_topology(&self) -> bool {
        matches!(
            self,
            CatalogCommand::CreateCluster(_)
                | CatalogCommand::RegisterNode(_)
                | CatalogCommand::IssueReplicaId(_)
                | CatalogCommand::OpenShardLog(_)
                | CatalogCommand::ReportLeadership(_)
                | CatalogCommand::PlaceShard(_)
                | CatalogCommand::SetNodeState(_)
                | CatalogCommand::AddGeneration(_)
                | CatalogCommand::RaiseFeatureLevel(_)
                | CatalogCommand::ForgetNode(_)
                | CatalogCommand::ClaimLog(_)
                | CatalogCommand::AcceptGap(_)
                | CatalogCommand::DeleteTraces(_)
                | CatalogCommand::DeleteSeries(_)
                | CatalogCommand::RemoveTenant(_)
                | CatalogCommand::SetTenantLimits(_)
                | CatalogCommand::SetTenantAlias(_)
        )
    }

    /// The feature level that the command needs. Below it, some releases may not know the command.
    pub fn feature_level(&self) -> FeatureLevel {
        match self {
            CatalogCommand::ForgetNode(_) | CatalogCommand::Unpark(_) => {
                FeatureLevel::LEVEL_ENFORCEMENT
            }
            CatalogCommand::LiftQuarantine(_) => FeatureLevel::QUARANTINE_LIFTING,
            CatalogCommand::BeginJob(begin) if begin.level == ROLLUP_LEVEL => {
                FeatureLevel::ROLLUP_RETENTION
            }
            CatalogCommand::RecordGap(_) => FeatureLevel::LOG_GAPS,
            CatalogCommand::ConfirmErased(_) => FeatureLevel::ERASURE,
            CatalogCommand::AcquireLease(_) => FeatureLevel::LEASES,
            CatalogCommand::SetTenantLimits(_) => FeatureLevel::TENANT_LIMITS,
            CatalogCommand::SetTenantAlias(_) => FeatureLevel::TENANT_ALIAS,
            CatalogCommand::SetSampling(SetSampling { replaces: Some(_), .. }) => {
                FeatureLevel::CONDITIONAL_SETTINGS
            }
            CatalogCommand::SetDocument(set) if set.is_plain_slo() => FeatureLevel::SLO_API,
            CatalogCommand::SetDocument(_) => FeatureLevel::DOCUMENTS,
            CatalogCommand::RecordSlo(_) => FeatureLevel::SLO_RECORDS,
            CatalogCommand::SetSampling(_) => FeatureLevel::SAMPLING_API,
            CatalogCommand::ResumeRetention(_) => FeatureLevel::RETENTION_PAUSE,
            CatalogCommand::BeginEvidence(_)
            | CatalogCommand::CommitEvidence(_)
            | CatalogCommand::DropEvidence(_)
            | CatalogCommand::ForgetEvidence(_)
            | CatalogCommand::ConfirmBackupsPruned(_) => FeatureLevel::INCIDENTS,
            CatalogCommand::DeleteTraces(deletion) if !deletion.spared_texts.is_empty() => {
                FeatureLevel::SPARED_TEXTS
            }
            CatalogCommand::DeleteTraces(DeleteTraces { keeps_texts: true, .. })
            | CatalogCommand::DeleteSeries(DeleteSeries { keeps_texts: true, .. }) => {
                FeatureLevel::KEPT_TEXTS
            }
            CatalogCommand::DeleteSeries(_) => FeatureLevel::SERIES_DELETION,
            CatalogCommand::PutIncident(_) => FeatureLevel::INCIDENTS,
            CatalogCommand::SetMute(_) => FeatureLevel::MUTES,
            CatalogCommand::CommitJob(commit) if commit.orphan_check.is_some() => {
                FeatureLevel::LOGS
            }
            CatalogCommand::CommitJob(commit) if !commit.sampled.is_zero() => {
                FeatureLevel::AGE_SAMPLING
            }
            // Raising the level cannot depend on the level itself: the proposer has asked every
            // member.
            _ => FeatureLevel::FIRST,
        }
    }
}

macro_rules! requests {
    ($($request:ident => $response:ty, $pattern:pat => $value:expr;)*) => {$(
        impl CatalogRequest for $request {
            type Response = $response;

            fn into_command(self) -> CatalogCommand {
                CatalogCommand::$request(self)
            }

            fn response(outcome: CommandOutcome) -> Result<$response, CommandError> {
                match outcome {
                    $pattern => Ok($value),
                    CommandOutcome::Refused(error) => Err(error),
                    _ => Err(CommandError::Mismatched),
                }
            }
        }
    )*};
}
requests! {
    CreateCluster => ClusterOutcome, CommandOutcome::Cluster(outcome) => outcome;
    RegisterNode => (), CommandOutcome::NodeRegistered => ();
    IssueReplicaId => ReplicaId, CommandOutcome::Replica(replica) => replica;
    OpenShardLog => OpenLogOutcome, CommandOutcome::Open(outcome) => outcome;
    CommitFlush => FlushOutcome, CommandOutcome::Flush(outcome) => outcome;
    QuarantineBlock => QuarantineOutcome, CommandOutcome::Quarantine(outcome) => outcome;
    ReportLeadership => LeadershipOutcome, CommandOutcome::Lead(outcome) => outcome;
    PlaceShard => PlacementOutcome, CommandOutcome::Place(outcome) => outcome;
    SetNodeState => (), CommandOutcome::NodeStateSet => ();
    AddGeneration => GenerationOutcome, CommandOutcome::Generation(outcome) => outcome;
    ClaimLog => ClaimLogOutcome, CommandOutcome::Claim(outcome) => outcome;
    AcceptGap => GapOutcome, CommandOutcome::Gap(outcome) => outcome;
    RecordGap => GapOutcome, CommandOutcome::Gap(outcome) => outcome;
    ForgetGaps => GapOutcome, CommandOutcome::Gap(outcome) => outcome;
    BeginJob => JobOutcome, CommandOutcome::Job(outcome) => outcome;
    RenewJob => JobOutcome, CommandOutcome::Job(outcome) => outcome;
    CommitJob => JobOutcome, CommandOutcome::Job(outcome) => outcome;
    AbandonJob => JobOutcome, CommandOutcome::Job(outcome) => outcome;
    DropBlocks => (), CommandOutcome::Dropped => ();
    ConfirmDeleted => (), CommandOutcome::Dropped => ();
    DeleteTraces => DeletionOutcome, CommandOutcome::Deletion(outcome) => outcome;
    RemoveTenant => DeletionOutcome, CommandOutcome::Deletion(outcome) => outcome;
    SetTenant => (), CommandOutcome::TenantSet => ();
    RaiseFeatureLevel => FeatureLevel, CommandOutcome::FeatureLevel(level) => level;
    ForgetNode => ForgetNodeOutcome, CommandOutcome::Forget(outcome) => outcome;
    Unpark => u64, CommandOutcome::Unparked(count) => count;
    LiftQuarantine => LiftQuarantineOutcome, CommandOutcome::Lift(outcome) => outcome;
    AcquireLease => LeaseOutcome, CommandOutcome::Lease(outcome) => outcome;
    SetTenantLimits => (), CommandOutcome::TenantSet => ();
    SetTenantAlias => TenantId, CommandOutcome::TenantAlias(alias) => alias;
    SetDocument => (), CommandOutcome::TenantSet => ();
    SetMute => (), CommandOutcome::TenantSet => ();
    RecordSlo => (), CommandOutcome::TenantSet => ();
    SetSampling => (), CommandOutcome::TenantSet => ();
    BeginEvidence => EvidenceOutcome, CommandOutcome::Evidence(outcome) => outcome;
    CommitEvidence => EvidenceOutcome, CommandOutcome::Evidence(outcome) => outcome;
    ConfirmErased => (), CommandOutcome::Dropped => ();
    DropEvidence => (), CommandOutcome::Dropped => ();
    ForgetEvidence => (), CommandOutcome::Dropped => ();
    ConfirmBackupsPruned => (), CommandOutcome::Dropped => ();
    ResumeRetention => (), CommandOutcome::RetentionResumed => ();
    PutIncident => bool, CommandOutcome::IncidentPut(is_stored) => is_stored;
    DeleteSeries => DeletionOutcome, CommandOutcome::Deletion(outcome) => outcome;
}
