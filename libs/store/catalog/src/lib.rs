//! The metadata of the cluster as a pure state machine: members, the shard map, every object in the
//! bucket, and how far each shard is flushed.
//!
//! Only [`CatalogState::apply`] changes a [`CatalogState`]. It takes [`CatalogCommand`]s in the
//! order of a replicated log. The state has no clock (commands carry the time of their proposer,
//! which never goes back), no randomness, no I/O and no unordered maps, so equal logs give equal
//! states. [`MemoryCatalog`] is the same state machine without the log.
//!
//! [`restore`] rebuilds a lost catalog from a [`CatalogBackup`] and the objects in the bucket, or
//! from the objects alone.
//!
//! Readers get a [`CatalogView`] of their tenants and keep it current with
//! [`CatalogState::view_delta`]. [`CatalogState::encode`] is the snapshot, and
//! [`CatalogState::state_hash`] compares replicas.
//!
//! Invariants:
//! - The flushed objects of an incarnation cover its log from the start to the watermark, without
//!   overlaps, and without gaps except those that an operator has accepted ([`DataGap`]). The
//!   watermark of an incarnation never falls.
//! - An incarnation and a replica ID are issued once.
//! - The index of a tenant contains an object if and only if the object has a block of the tenant
//!   that is not quarantined.
//! - An object is live, dead, or unknown. The command that makes the outputs of a compaction live
//!   makes its inputs dead. Dead objects become unknown only when their bytes are gone.
//! - A live object is an input of one job at most.
//! - The feature level never falls, and no command of a higher one changes anything.
//! - Every command can be repeated. The second time, it changes only the revision and the time (and
//!   for a node, when it was last seen).

mod backup;
mod bucket_marker;
mod changes;
mod clocks;
mod command;
mod compaction;
mod deletion;
mod document;
mod erasure;
mod error;
mod evidence;
mod feature;
mod gap;
mod generation;
mod ids;
mod incident;
mod invariants;
mod key;
mod lease;
mod limits;
mod member;
mod memory;
mod mute;
mod object;
mod object_map;
mod outcome;
mod payload;
mod planner;
pub mod restore;
mod sampling;
mod setting_version;
mod shard;
mod skip_index;
mod state;
mod timeline;
mod topology;
mod view;
mod view_transfer;
mod wire;

pub use backup::{BACKUP_HEAD_BYTES, BackupKey, BackupSummary, CatalogBackup};
pub use bucket_marker::BucketMarker;
pub use changes::CatalogChange;
pub use clew_ring::{MapGeneration, MapShard, NodeId, ShardId, ShardMap};
pub use clocks::{CLOCKS_APART_MAX, agreed_time};
pub use command::{
    AbandonJob, AcceptGap, AcquireLease, AddGeneration, BeginJob, COMMAND_BYTES_MAX,
    COMMAND_VERSION, CatalogCommand, CatalogRequest, ClaimLog, CommitFlush, CommitJob,
    ConfirmDeleted, CreateCluster, DeleteSeries, DeleteTraces, DeletionCounts, DropBlocks,
    ForgetGaps, ForgetNode, InputFailure, IssueReplicaId, LiftQuarantine, OpenShardLog, PlaceShard,
    QuarantineBlock, RaiseFeatureLevel, RecordGap, RecordSlo, RegisterNode, RemoveTenant, RenewJob,
    ReportLeadership, ResumeRetention, SetNodeState, SetSampling, SetTenant, SetTenantAlias,
    SetTenantLimits, Unpark,
};
pub use compaction::{
    CompactionJob, DeadObject, FAILURE_COUNT_MAX, FAILURE_WEIGHT_ERROR, FAILURE_WEIGHT_TIMEOUT,
    FailureCount, JOB_INPUTS_MAX, JOB_LEASE_MAX, JobSpec, OrphanCheckSpec, Retention,
    TenantJobSpec, TenantSettings,
};
pub use deletion::{
    DELETION_NAMES_MAX, DELETION_QUERY_BYTES_MAX, DELETION_TRACES_MAX, Deletion, DeletionScope,
};
pub use document::{
    DOCUMENT_NAME_BYTES_MAX, Document, DocumentKey, DocumentKind, DocumentLimits, DocumentVersion,
    EARLIER_VERSIONS_MAX, SetDocument,
};
pub use erasure::{ConfirmErased, CopyHolder, Erasure, PendingErasures};
pub use error::CatalogDecodeError;
pub use evidence::{
    BeginEvidence, CommitEvidence, ConfirmBackupsPruned, DropEvidence, EVIDENCE_UPLOAD_LEASE,
    EvidenceIndex, EvidenceKey, EvidenceObject, EvidenceOutcome, EvidenceSubject, ForgetEvidence,
    TenantEvidence,
};
pub use feature::{FeatureLevel, FeatureRange};
pub use gap::{DataGap, GAPS_MAX};
pub use generation::Generation;
pub use ids::{
    ClusterId, DeletionId, DiskId, Incarnation, JobId, LogPosition, ReplicaId, RequestId,
};
pub use incident::{INCIDENT_BYTES_MAX, IncidentRecord, PutIncident};
pub use invariants::InvariantViolation;
pub use key::{CompactedKey, FlushKey, ObjectKey, ObjectKeyError};
pub use lease::{LEASE_DURATION_MAX, LEASE_NAME_BYTES_MAX, LEASES_MAX, Lease};
pub use limits::{LIMITED_TENANTS_MAX, TenantLimits};
pub use member::{NodeInfo, NodeState, ReplicaInfo, RoleSet};
pub use memory::{MemoryCatalog, RevisionedResponse};
pub use mute::SetMute;
pub use object::{
    LEVEL_MAX, OBJECT_BYTES_MAX, OBJECT_TENANTS_MAX, ObjectError, ObjectMeta, QuarantinedBlock,
    ROLLUP_LEVEL, TenantBlock,
};
pub use outcome::{
    ClaimLogOutcome, ClusterOutcome, CommandError, CommandOutcome, DeletionOutcome, FlushOutcome,
    ForgetNodeOutcome, GapOutcome, GenerationOutcome, JobOutcome, LeadershipOutcome, LeaseOutcome,
    LiftQuarantineOutcome, OpenLogOutcome, PlacementOutcome, QuarantineOutcome,
};
pub use payload::PayloadKey;
pub use planner::{
    CompactionOptions, FeatureLevelPlan, NodeLiveness, PlannedJob, SamplingAges,
    plan_feature_level, plan_placements,
};
pub use restore::{
    BucketListing, DiscoveredObject, LogRange, RebuildOptions, RestoreReport, RestoredCatalog,
    ShardRestoreReport, is_restored_since, restore,
};
pub use sampling::TenantSampling;
pub use setting_version::SettingVersion;
pub use shard::{ShardLeadership, ShardLog, ShardPlacement, ShardView};
pub use skip_index::{
    ListedSkipIndex, SkipIndexKey, SkipIndexKind, SkipIndexListing, SkipIndexPart,
};
pub use state::{
    CatalogState, ObjectLiveness, RetentionPause, SAMPLING_BYTES_MAX, SAMPLING_TENANTS_MAX,
    SLO_RECORD_BYTES_MAX,
};
pub use timeline::{AgeSource, Timeline};
pub use topology::{SharedTopology, Topology};
pub use view::CatalogView;
pub use view_transfer::ViewDelta;
