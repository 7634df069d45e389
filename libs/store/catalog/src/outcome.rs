//! The outcomes of commands: one type for each kind, and the reasons for refusing a command.

use clew_model::ErrorKind;

use crate::evidence::EvidenceOutcome;
use crate::feature::FeatureLevel;
use crate::ids::{ClusterId, DeletionId, Incarnation, JobId, LogPosition, ReplicaId};

/// The outcome of [`crate::CreateCluster`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterOutcome {
    /// The cluster exists from now on, with map generation 1.
    Created,
    /// This cluster existed already; its shard map is what it was.
    AlreadyCreated,
    /// The catalog belongs to another cluster.
    Different {
        /// The cluster it belongs to.
        cluster: ClusterId,
    },
}

/// The outcome of [`crate::OpenShardLog`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenLogOutcome {
    /// The log is open under this incarnation; a previous one is closed.
    Opened {
        /// The incarnation issued.
        incarnation: Incarnation,
    },
    /// The same request opened it before.
    AlreadyOpened {
        /// The incarnation issued then.
        incarnation: Incarnation,
    },
    /// The open incarnation is not the one that the request replaces.
    Conflict {
        /// The open one, if any.
        current: Option<Incarnation>,
    },
    /// No map generation has this shard.
    UnknownShard,
}

/// The outcome of [`crate::CommitFlush`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlushOutcome {
    /// The object is registered and the watermark is at its end.
    Applied,
    /// This very object was registered before.
    AlreadyApplied,
    /// Other objects cover its log entries, or some of them, so it is dead.
    Superseded {
        /// The shard's watermark.
        watermark: LogPosition,
    },
    /// An earlier flush is missing and has to be registered first. If there is none, the catalog is
    /// an old backup.
    OutOfOrder {
        /// The shard's watermark, before the start of the object.
        watermark: LogPosition,
    },
    /// The catalog never opened such a log. If it was open, the catalog is an old backup.
    UnknownShard,
    /// The log was replaced by a later incarnation.
    IncarnationClosed {
        /// The open one.
        current: Incarnation,
    },
}

/// The outcome of [`crate::QuarantineBlock`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QuarantineOutcome {
    /// Queries leave the block out from now on and say so.
    Quarantined,
    /// It was quarantined before.
    AlreadyQuarantined,
    /// The catalog has no such block.
    UnknownBlock,
}

/// The outcome of [`crate::LiftQuarantine`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LiftQuarantineOutcome {
    /// Queries read the block again from now on.
    Lifted,
    /// The catalog has no such block, or queries read it anyway.
    NotQuarantined,
}

/// The outcome of [`crate::ReportLeadership`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeadershipOutcome {
    /// The leadership is recorded, or already was.
    Noted,
    /// The catalog has a more recent report.
    Stale,
    /// No such log is open.
    Closed,
}

/// The outcome of [`crate::PlaceShard`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlacementOutcome {
    /// The placement is recorded, or already was.
    Placed,
    /// The current placement is not the one that the proposer expected.
    Conflict,
    /// No such log is open.
    Closed,
}

/// The outcome of [`crate::ClaimLog`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClaimLogOutcome {
    /// The log is now the open log of the shard, or already was.
    Claimed,
    /// The shard has moved on to another incarnation.
    Closed {
        /// The open one.
        current: Incarnation,
    },
    /// No map generation has this shard, or it never had a log here.
    UnknownShard,
}

/// The outcome of [`crate::AcceptGap`] and [`crate::ForgetGaps`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GapOutcome {
    /// The gap was recorded, or the gaps were removed.
    Done,
    /// There is no such gap.
    None,
}

/// The outcome of commands about compactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobOutcome {
    /// For [`crate::BeginJob`]: the job is running.
    Begun { job: JobId },
    /// For [`crate::RenewJob`].
    Renewed,
    /// For [`crate::CommitJob`]: queries read the outputs. Also the outcome of a repeated commit.
    Committed,
    /// For [`crate::AbandonJob`].
    Abandoned,
    /// For all of them: an input is not live, another job has it, or the job ended earlier. The
    /// outputs are dead.
    Superseded,
}

/// The outcome of [`crate::DeleteTraces`] and [`crate::RemoveTenant`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeletionOutcome {
    /// No query that begins from now on sees what is deleted.
    Accepted { deletion: DeletionId },
}

/// The outcome of [`crate::AddGeneration`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GenerationOutcome {
    /// The generation exists from now on.
    Added { generation: u64 },
    /// The same generation was already added.
    AlreadyAdded { generation: u64 },
    /// The newest generation is not the one that the proposer expected.
    Conflict { newest: u64 },
}

/// The outcome of [`crate::ForgetNode`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForgetNodeOutcome {
    /// The node was removed from the catalog.
    Forgotten,
    /// A shard has a replica there, or may still need it.
    HoldsReplicas,
}

/// The outcome of [`crate::AcquireLease`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseOutcome {
    /// The requesting node holds the lease.
    Held {
        /// The highest progress reported so far.
        progress: u64,
    },
    /// Another node holds the lease.
    Taken,
}

/// Why a command changed nothing, for every kind of command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// A command of a later release, or of a later version.
    #[error("the catalog does not support this command: version {version}")]
    Unsupported {
        /// The version of its encoding.
        version: u32,
    },
    /// The command needs a feature level that the cluster has not reached, because some nodes may
    /// not know the command.
    #[error("this needs feature level {needs}, but the cluster is at {level}: upgrade all nodes")]
    NotYet {
        /// The level that the command needs.
        needs: FeatureLevel,
        /// The level that the cluster has.
        level: FeatureLevel,
    },
    /// These bytes are not a command.
    #[error("cannot decode the command")]
    Malformed,
    /// A command whose content can never be accepted.
    #[error("invalid command: {reason}")]
    Invalid { reason: String },
    /// A command before [`crate::CreateCluster`].
    #[error("the cluster does not exist yet")]
    NoCluster,
    /// A node that never registered.
    #[error("the node is not registered")]
    UnknownNode,
    /// A replica ID that was never issued.
    #[error("unknown replica: {replica}")]
    UnknownReplica { replica: ReplicaId },
    /// A limit of the catalog is reached.
    #[error("the catalog is full: it can hold at most {limit} {what}")]
    Full {
        /// The name of the limited resource.
        what: String,
        limit: u64,
    },
    /// A log entry at or below the catalog's revision.
    #[error("the log entry was already applied: revision {revision}")]
    Replayed {
        /// The catalog's revision.
        revision: u64,
    },
    /// The command replaces a version of a setting that is no longer the current one.
    #[error("someone else has just changed this: read it again")]
    Outdated,
    /// The outcome belongs to another kind of command.
    #[error("internal error: the metastore responded with the outcome of a different command")]
    Mismatched,
}

impl CommandError {
    pub(crate) fn invalid(reason: impl ToString) -> CommandError {
        CommandError::Invalid { reason: reason.to_string() }
    }

    pub(crate) fn full(what: &str, limit: usize) -> CommandError {
        CommandError::Full { what: what.to_owned(), limit: limit as u64 }
    }

    /// The category of the error, which decides whether to retry.
    pub fn kind(&self) -> ErrorKind {
        match self {
            CommandError::Unsupported { .. }
            | CommandError::NotYet { .. }
            | CommandError::NoCluster => ErrorKind::Unavailable,
            CommandError::Malformed | CommandError::Invalid { .. } => ErrorKind::Invalid,
            CommandError::UnknownNode | CommandError::UnknownReplica { .. } => ErrorKind::NotFound,
            CommandError::Full { .. } => ErrorKind::Overloaded,
            CommandError::Outdated => ErrorKind::Conflict,
            CommandError::Replayed { .. } | CommandError::Mismatched => ErrorKind::Internal,
        }
    }
}

/// The result of applying a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandOutcome {
    /// For [`crate::CreateCluster`].
    Cluster(ClusterOutcome),
    /// For [`crate::RegisterNode`].
    NodeRegistered,
    /// For [`crate::IssueReplicaId`]: the one replica ID of the disk.
    Replica(ReplicaId),
    /// For [`crate::OpenShardLog`].
    Open(OpenLogOutcome),
    /// For [`crate::CommitFlush`].
    Flush(FlushOutcome),
    /// For [`crate::QuarantineBlock`].
    Quarantine(QuarantineOutcome),
    /// For [`crate::ReportLeadership`].
    Lead(LeadershipOutcome),
    /// For [`crate::PlaceShard`].
    Place(PlacementOutcome),
    /// For [`crate::SetNodeState`].
    NodeStateSet,
    /// For [`crate::AddGeneration`].
    Generation(GenerationOutcome),
    /// For the commands about compactions.
    Job(JobOutcome),
    /// For [`crate::DropBlocks`] and [`crate::ConfirmDeleted`].
    Dropped,
    /// For [`crate::DeleteTraces`] and [`crate::RemoveTenant`].
    Deletion(DeletionOutcome),
    /// For [`crate::SetTenant`], [`crate::SetTenantLimits`], [`crate::SetDocument`], [`crate::RecordSlo`]
    /// and [`crate::SetSampling`].
    TenantSet,
    /// For [`crate::RaiseFeatureLevel`]: the level that the cluster has.
    FeatureLevel(FeatureLevel),
    /// For [`crate::ForgetNode`].
    Forget(ForgetNodeOutcome),
    /// For [`crate::ClaimLog`].
    Claim(ClaimLogOutcome),
    /// For [`crate::AcceptGap`] and [`crate::ForgetGaps`].
    Gap(GapOutcome),
    /// For [`crate::Unpark`]: the number of objects whose failure count was reset.
    Unparked(u64),
    /// For [`crate::LiftQuarantine`].
    Lift(LiftQuarantineOutcome),
    /// For [`crate::AcquireLease`].
    Lease(LeaseOutcome),
    /// Retention and sampling run.
    RetentionResumed,
    /// For [`crate::BeginEvidence`] and [`crate::CommitEvidence`].
    Evidence(EvidenceOutcome),
    /// For [`crate::PutIncident`]: whether the record was stored.
    IncidentPut(bool),
    /// For [`crate::SetTenantAlias`].
    TenantAlias(clew_model::TenantId),
    /// For any command: nothing changed.
    Refused(CommandError),
}
