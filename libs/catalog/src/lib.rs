//! The memory of the cluster as a pure state machine: members, the shard map, every object in the
//! bucket, and how far each shard is flushed.
//!
//! Only [`State::apply`] changes a [`State`]. It takes [`Command`]s in the order of a replicated
//! log. The state has no clock (commands carry the time of their proposer, which never goes back),
//! no randomness, no I/O and no unordered maps, so equal logs give equal states. [`MemoryCatalog`]
//! is the same state machine without the log.
//!
//! [`restore`] rebuilds a lost catalog from a [`Backup`] and the objects in the bucket, or from the
//! objects alone.
//!
//! Readers get a [`View`] of their tenants and keep it current with [`State::changes_since`].
//! [`State::encode`] is the snapshot, and [`State::state_hash`] compares replicas.
//!
//! Invariants:
//! - The flushed objects of an incarnation cover its log from the start to the watermark, without
//!   overlaps, and without gaps except those that an operator has accepted ([`Gap`]). The watermark
//!   of an incarnation never falls.
//! - An incarnation and a replica id are issued once.
//! - The index of a tenant contains an object if and only if the object has a block of the tenant
//!   that is not quarantined.
//! - An object is live, dead, or unknown. The command that makes the outputs of a compaction live
//!   makes its inputs dead. Dead objects become unknown only when their bytes are gone.
//! - A live object is an input of one job at most.
//! - The feature level never falls, and no command of a higher one changes anything.
//! - Every command can be repeated. The second time, it changes only the revision and the time (and
//!   for a node, when it was last seen).

mod backup;
mod changes;
mod clocks;
mod command;
mod compaction;
mod deletion;
mod duty;
mod error;
mod feature;
mod gap;
mod generation;
mod ident;
mod key;
mod limits;
mod mark;
mod member;
mod memory;
mod object;
mod outcome;
mod planner;
mod restore;
mod sampling;
mod shard;
mod sound;
mod state;
mod timeline;
mod topology;
mod view;
mod wire;

pub use backup::{BACKUP_HEAD_BYTES, Backup, BackupKey, BackupSummary};
pub use changes::{Change, ChangeKind};
pub use clew_ring::{MapGeneration, MapShard, NodeId, ShardId, ShardMap};
pub use clocks::{CLOCKS_APART_MAX, agreed_time};
pub use command::{
    AbandonJob, AcceptGap, AddGeneration, BeginJob, COMMAND_BYTES_MAX, COMMAND_VERSION, ClaimLog,
    Command, CommitFlush, CommitJob, ConfirmDeleted, CreateCluster, DeleteSeries, DeleteTraces,
    DropBlocks, ForgetGaps, ForgetNode, HoldDuty, IssueReplicaId, LiftQuarantine, LimitTenant,
    NoteLead, OpenShardLog, PlaceShard, QuarantineBlock, RaiseFeatureLevel, RegisterNode,
    RemoveTenant, Removed, RenewJob, Request, SetNodeState, SetSampling, SetSlo, SetTenant,
    Striking, Unpark,
};
pub use compaction::{
    DeadObject, JOB_INPUTS_MAX, Job, JobSpec, LEASE_MAX, Retention, STRIKES_MAX,
    STRIKES_OF_FAILURE, STRIKES_OF_SILENCE, Strikes, TenantSettings, TenantTerms,
};
pub use deletion::{
    DELETION_NAMES_MAX, DELETION_QUERY_BYTES_MAX, DELETION_TRACES_MAX, Deletion, DeletionScope,
};
pub use duty::{DUTIES_MAX, DUTY_NAME_BYTES_MAX, DUTY_TIME_MAX, Duty};
pub use error::DecodeError;
pub use feature::{FeatureLevel, FeatureRange};
pub use gap::{GAPS_MAX, Gap};
pub use generation::Generation;
pub use ident::{
    ClusterId, DeletionId, DiskId, Incarnation, JobId, LogPoint, ReplicaId, RequestId,
};
pub use key::{CompactedKey, FlushKey, KeyError, ObjectKey};
pub use limits::{LIMITED_TENANTS_MAX, TenantLimits};
pub use mark::BucketMark;
pub use member::{NodeInfo, NodeState, ReplicaInfo, Roles};
pub use memory::{Answered, MemoryCatalog};
pub use object::{
    LEVEL_MAX, OBJECT_BYTES_MAX, OBJECT_TENANTS_MAX, ObjectError, ObjectMeta, Quarantine,
    ROLLUP_LEVEL, TenantBlock,
};
pub use outcome::{
    ClaimOutcome, ClusterOutcome, CommandError, DeletionOutcome, DutyOutcome, FlushOutcome,
    ForgetOutcome, GapOutcome, GenerationOutcome, JobOutcome, LeadOutcome, LiftOutcome,
    OpenOutcome, Outcome, PlaceOutcome, QuarantineOutcome,
};
pub use planner::{
    CompactionOptions, LevelPlan, PlannedJob, SamplingAges, Signs, plan_feature_level, plan_places,
};
pub use restore::{
    FoundObject, Listing, LogRange, Rebuilding, Report, Restored, ShardReport, restore,
};
pub use sampling::TenantSampling;
pub use shard::{ShardLead, ShardLog, ShardPlace, ShardView};
pub use sound::Unsound;
pub use state::{
    Liveness, RecordSlo, ResumeRetention, RetentionPause, SAMPLING_BYTES_MAX, SAMPLING_TENANTS_MAX,
    SLO_BYTES_MAX, SLO_NAME_BYTES_MAX, SLO_RECORD_BYTES_MAX, SLOS_MAX, State, TENANT_SLOS_MAX,
};
pub use timeline::{Ages, Timeline};
pub use topology::{SharedTopology, Topology};
pub use view::{Members, View};
pub use wire::view::{decode_changes, encode_changes};
