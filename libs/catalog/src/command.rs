//! The commands that change the catalog, each a typed request with a typed answer.

use std::time::Duration;

use clew_model::{TenantId, TraceId, UnixNanos};
use clew_ring::{NodeId, ShardId};

use crate::compaction::TenantSettings;
use crate::feature::{FeatureLevel, FeatureRange};
use crate::ids::{
    ClusterId, DeletionId, DiskId, Incarnation, JobId, LogPosition, ReplicaId, RequestId,
};
use crate::key::ObjectKey;
use crate::limits::TenantLimits;
use crate::member::{NodeState, RoleSet};
use crate::object::{ObjectMeta, ROLLUP_LEVEL};
use crate::outcome::{
    ClaimOutcome, ClusterOutcome, CommandError, CommandOutcome, DeletionOutcome, DutyOutcome,
    FlushOutcome, ForgetOutcome, GapOutcome, GenerationOutcome, JobOutcome, LeadOutcome,
    LiftOutcome, OpenOutcome, PlaceOutcome, QuarantineOutcome,
};
use crate::sampling::TenantSampling;
use crate::shard::ShardLeadership;
use crate::state::{RecordSlo, ResumeRetention};

/// The version of the command encoding that this release writes. It grows when an older release
/// would misread every command. A new command, or a new field that changes what one does, leaves it
/// as it is and belongs to a [`FeatureLevel`] instead: see [`CatalogCommand::feature_level`].
pub const COMMAND_VERSION: u32 = 1;

/// The largest encoded command, in bytes.
pub const COMMAND_BYTES_MAX: usize = 16 << 20;

/// A request with a typed answer, so that all ways to propose a command have the same types.
pub trait CatalogRequest {
    /// What a caller gets.
    type Answer;

    /// The command to propose.
    fn into_command(self) -> CatalogCommand;

    /// The answer in an outcome of such a command.
    ///
    /// # Errors
    /// The [`CommandError`] in the outcome, or [`CommandError::Mismatched`] for the outcome of
    /// another kind of command.
    fn answer(outcome: CommandOutcome) -> Result<Self::Answer, CommandError>;
}

/// Creates the cluster with its first map generation. Repeating it changes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateCluster {
    /// The cluster's id, chosen at random.
    pub cluster: ClusterId,
    /// How many shards the first map generation has.
    pub shard_count: u32,
}

/// Registers a node and what it runs; repeated as its heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisterNode {
    /// Its name.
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

/// Asks for the replica id of a disk. The same disk gets the same id; it moves with the disk to
/// another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssueReplicaId {
    /// The data directory, by the random id stored in it.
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
    /// The incarnation that the caller believes to be open; nothing for a shard that never had a
    /// log.
    pub replaces: Option<Incarnation>,
    /// Identifies this attempt over its retries.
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
    /// What is wrong, for the operator; cut to 512 bytes.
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
pub struct NoteLead {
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

/// Forgets gaps: queries do not name them any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ForgetGaps {
    /// Those of this shard; nothing for all.
    pub shard: Option<ShardId>,
}

/// Decides which replicas hold a shard's log from now on; its leader changes the members to that.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlaceShard {
    pub shard: ShardId,
    /// The incarnation of its log.
    pub incarnation: Incarnation,
    /// Where it is placed in the eyes of the proposer.
    pub from: Vec<ReplicaId>,
    /// Where it shall be, the one that shall lead first.
    pub to: Vec<ReplicaId>,
}

/// Says what an operator wants of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetNodeState {
    pub node: NodeId,
    /// What is wanted.
    pub state: NodeState,
}

/// Begins a new map generation with the shards 0 to `shard_count` - 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddGeneration {
    /// The newest generation in the eyes of the proposer.
    pub after: u64,
    /// How many shards it has; not fewer than there are.
    pub shard_count: u32,
}

/// Begins a compaction if all inputs are live and no other job holds them. Repeating a request
/// gives the same job as long as it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BeginJob {
    /// The objects to merge, all of one shard.
    pub inputs: Vec<ObjectKey>,
    /// The level of what it makes, at least 1.
    pub level: u32,
    /// Who does it, for people.
    pub worker: String,
    /// Identifies this attempt over its retries.
    pub request: RequestId,
    /// When another may take over.
    pub expires_at: UnixNanos,
}

/// Tells that a job goes on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RenewJob {
    pub job: JobId,
    /// When another may take over.
    pub expires_at: UnixNanos,
}

/// What a job left out because of a deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeletionCounts {
    pub deletion: DeletionId,
    /// Traces left out.
    pub traces: u64,
    /// Spans left out.
    pub spans: u64,
}

/// Swaps all inputs of a job for all its outputs, if the job still runs and every input is live.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitJob {
    pub job: JobId,
    /// What it made, already in the bucket.
    pub outputs: Vec<ObjectMeta>,
    /// Inputs that stay as they are, because no deletion that the job knew of affects them.
    pub kept: Vec<ObjectKey>,
    /// What it left out.
    pub removed: Vec<DeletionCounts>,
    /// The age for which it thinned out traces; zero if it did not.
    pub sampled: Duration,
}

/// What a worker holds against an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InputFailure {
    /// The object, an input of the job.
    pub object: ObjectKey,
    /// How much it counts.
    pub count: u32,
    /// What happened; cut to 512 bytes.
    pub reason: String,
}

/// Ends a job without a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AbandonJob {
    pub job: JobId,
    /// The objects that are to blame.
    pub strikes: Vec<InputFailure>,
}

/// Lets compaction try objects again that it skips because of earlier failures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unpark {
    pub objects: Vec<ObjectKey>,
}

/// Takes objects or single blocks out of the catalog: their time is over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DropBlocks {
    /// Whole objects.
    pub objects: Vec<ObjectKey>,
    /// Single tenants' blocks in objects that others still use.
    pub blocks: Vec<(ObjectKey, TenantId)>,
}

/// Tells that the bytes of dead objects are gone from the bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfirmDeleted {
    pub objects: Vec<ObjectKey>,
}

/// Deletes traces from all objects registered before. Repeating a request changes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteTraces {
    pub tenant: TenantId,
    /// Which, at most [`crate::DELETION_TRACES_MAX`].
    pub ids: Vec<TraceId>,
    /// How they were chosen, for the record. It ends up in logs and backups, so it must not contain
    /// the values that were searched for.
    pub query: String,
    /// Identifies this attempt over its retries.
    pub request: RequestId,
}

/// Deletes names from the rollups of all objects registered before. Repeating a request changes
/// nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteSeries {
    pub tenant: TenantId,
    /// Hashes of the names, at most [`crate::DELETION_NAMES_MAX`]. The names themselves would stay
    /// in logs and backups.
    pub name_hashes: Vec<u64>,
    /// Identifies this attempt over its retries.
    pub request: RequestId,
}

/// Deletes everything that a tenant has, and its settings. Repeating a request changes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoveTenant {
    pub tenant: TenantId,
    /// Identifies this attempt over its retries.
    pub request: RequestId,
}

/// Sets the retention of a tenant, or removes its own settings if all are missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetTenant {
    pub tenant: TenantId,
    pub settings: TenantSettings,
}

/// Sets the limits of a tenant, or removes its own ones if all are missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LimitTenant {
    pub tenant: TenantId,
    pub limits: TenantLimits,
}

/// Sets an SLO of a tenant, or removes it if the document is empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetSlo {
    pub tenant: TenantId,
    pub name: String,
    pub document: String,
}

/// Sets the sampling rules of a tenant, in the place of those in settings; without any, settings
/// apply again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetSampling {
    pub tenant: TenantId,
    pub sampling: Option<TenantSampling>,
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

/// Takes a duty that nobody else has at the moment, or keeps it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HoldDuty {
    /// Its name.
    pub duty: String,
    /// Who takes care of it.
    pub node: NodeId,
    /// For how long from now on; nothing gives it back.
    pub time: Duration,
    /// How far it has got. The catalog keeps the furthest.
    pub progress: u64,
}

/// A change of the catalog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CatalogCommand {
    CreateCluster(CreateCluster),
    RegisterNode(RegisterNode),
    IssueReplicaId(IssueReplicaId),
    OpenShardLog(OpenShardLog),
    CommitFlush(CommitFlush),
    QuarantineBlock(QuarantineBlock),
    NoteLead(NoteLead),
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
    ForgetGaps(ForgetGaps),
    Unpark(Unpark),
    LiftQuarantine(LiftQuarantine),
    HoldDuty(HoldDuty),
    LimitTenant(LimitTenant),
    SetSlo(SetSlo),
    SetSampling(SetSampling),
    RecordSlo(RecordSlo),
    ResumeRetention(ResumeRetention),
    DeleteSeries(DeleteSeries),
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
                | CatalogCommand::NoteLead(_)
                | CatalogCommand::PlaceShard(_)
                | CatalogCommand::SetNodeState(_)
                | CatalogCommand::AddGeneration(_)
                | CatalogCommand::RaiseFeatureLevel(_)
                | CatalogCommand::ForgetNode(_)
                | CatalogCommand::ClaimLog(_)
                | CatalogCommand::AcceptGap(_)
                | CatalogCommand::RemoveTenant(_)
                | CatalogCommand::LimitTenant(_)
        )
    }

    /// The feature level that the command needs. Below it, some releases may not know the command.
    pub fn feature_level(&self) -> FeatureLevel {
        match self {
            CatalogCommand::ForgetNode(_) | CatalogCommand::Unpark(_) => {
                FeatureLevel::LEVELS_ARE_KEPT
            }
            CatalogCommand::LiftQuarantine(_) => FeatureLevel::QUARANTINES_MOVE,
            CatalogCommand::BeginJob(begin) if begin.level == ROLLUP_LEVEL => {
                FeatureLevel::ROLLUPS_STAY
            }
            CatalogCommand::HoldDuty(_) => FeatureLevel::DUTIES_ARE_HELD,
            CatalogCommand::LimitTenant(_) => FeatureLevel::TENANTS_ARE_LIMITED,
            CatalogCommand::SetSlo(_) => FeatureLevel::SLOS_ARE_SET,
            CatalogCommand::RecordSlo(_) => FeatureLevel::SLOS_ARE_RECORDED,
            CatalogCommand::SetSampling(_) => FeatureLevel::SAMPLING_IS_SET,
            CatalogCommand::ResumeRetention(_) => FeatureLevel::RETENTION_PAUSE,
            CatalogCommand::DeleteSeries(_) => FeatureLevel::SERIES_DELETION,
            CatalogCommand::CommitJob(commit) if !commit.sampled.is_zero() => {
                FeatureLevel::TRACES_ARE_SAMPLED
            }
            // Raising the level cannot depend on the level itself: the proposer has asked every
            // member.
            _ => FeatureLevel::FIRST,
        }
    }
}

macro_rules! requests {
    ($($request:ident => $answer:ty, $pattern:pat => $value:expr;)*) => {$(
        impl CatalogRequest for $request {
            type Answer = $answer;

            fn into_command(self) -> CatalogCommand {
                CatalogCommand::$request(self)
            }

            fn answer(outcome: CommandOutcome) -> Result<$answer, CommandError> {
                match outcome {
                    $pattern => Ok($value),
                    CommandOutcome::Refused(refusal) => Err(refusal),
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
    OpenShardLog => OpenOutcome, CommandOutcome::Open(outcome) => outcome;
    CommitFlush => FlushOutcome, CommandOutcome::Flush(outcome) => outcome;
    QuarantineBlock => QuarantineOutcome, CommandOutcome::Quarantine(outcome) => outcome;
    NoteLead => LeadOutcome, CommandOutcome::Lead(outcome) => outcome;
    PlaceShard => PlaceOutcome, CommandOutcome::Place(outcome) => outcome;
    SetNodeState => (), CommandOutcome::NodeStateSet => ();
    AddGeneration => GenerationOutcome, CommandOutcome::Generation(outcome) => outcome;
    ClaimLog => ClaimOutcome, CommandOutcome::Claim(outcome) => outcome;
    AcceptGap => GapOutcome, CommandOutcome::Gap(outcome) => outcome;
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
    ForgetNode => ForgetOutcome, CommandOutcome::Forget(outcome) => outcome;
    Unpark => u64, CommandOutcome::Unparked(count) => count;
    LiftQuarantine => LiftOutcome, CommandOutcome::Lift(outcome) => outcome;
    HoldDuty => DutyOutcome, CommandOutcome::Duty(outcome) => outcome;
    LimitTenant => (), CommandOutcome::TenantSet => ();
    SetSlo => (), CommandOutcome::TenantSet => ();
    RecordSlo => (), CommandOutcome::TenantSet => ();
    SetSampling => (), CommandOutcome::TenantSet => ();
    ResumeRetention => (), CommandOutcome::RetentionResumed => ();
    DeleteSeries => DeletionOutcome, CommandOutcome::Deletion(outcome) => outcome;
}
