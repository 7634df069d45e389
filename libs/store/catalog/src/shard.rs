//! The log of a shard: as the catalog stores it, as nodes follow it, and as queries see it.

use clew_model::UnixNanos;
use clew_ring::ShardId;

use crate::ids::{Incarnation, LogPosition, ReplicaId, RequestId};

/// The open log of a shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardLog {
    pub incarnation: Incarnation,
    /// Everything up to and including this entry is in registered objects.
    pub watermark: LogPosition,
    /// The replicas it started with.
    pub replicas: Vec<ReplicaId>,
    /// When it was opened.
    pub opened_at: UnixNanos,
    pub opened_by: RequestId,
    /// The assigned replicas, with the preferred leader first.
    pub placed: Vec<ReplicaId>,
    /// The last reported leader and members; `None` before the first report.
    pub lead: Option<ShardLeadership>,
    /// Nobody has led it since the catalog was restored, so its location is unknown.
    pub awaits_leader: bool,
    /// The log was purged up to here, beyond the watermark: the catalog is an old backup. The shard
    /// has stopped until an operator decides.
    pub ahead: Option<LogPosition>,
    /// Its only replica flushed every entry and stopped, so nothing is lost with the log. Only the
    /// [final backup](crate::CatalogBackup::encode_final) of a single node says so.
    pub is_flushed: bool,
}

/// The leader and the members of a shard's log, as reported by the leader.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ShardLeadership {
    pub term: u64,
    pub leader: ReplicaId,
    /// The log index of the membership entry.
    pub members_index: u64,
    /// The replicas that vote.
    pub voters: Vec<ReplicaId>,
    /// The replicas that receive the log without voting.
    pub learners: Vec<ReplicaId>,
}

impl ShardLeadership {
    /// A key that orders reports from older to newer.
    pub(crate) fn recency(&self) -> (u64, u64) {
        (self.term, self.members_index)
    }
}

/// The assigned replicas and the leadership of a shard with an open log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardPlacement {
    pub shard: ShardId,
    /// The incarnation of its log.
    pub incarnation: Incarnation,
    /// The replicas the log starts with.
    pub first: Vec<ReplicaId>,
    /// The assigned replicas, with the preferred leader first.
    pub placed: Vec<ReplicaId>,
    /// The last reported leader and members; `None` before the first report.
    pub lead: Option<ShardLeadership>,
    /// The catalog was restored, and nobody has led the log since. Every node with a replica opens
    /// it, nobody creates a new one, and nobody removes one.
    pub awaits_leader: bool,
}

impl ShardPlacement {
    /// Whether the replica belongs to the log, will belong to it, or may still be needed.
    pub fn involves_replica(&self, replica: ReplicaId) -> bool {
        let member = match &self.lead {
            Some(lead) => lead.voters.contains(&replica) || lead.learners.contains(&replica),
            None => self.first.contains(&replica),
        };
        member || self.placed.contains(&replica)
    }

    /// Whether the actual membership matches the assigned replicas.
    pub fn is_settled(&self) -> bool {
        self.lead.as_ref().is_some_and(|lead| {
            lead.learners.is_empty()
                && lead.voters.len() == self.placed.len()
                && lead.voters.iter().all(|voter| self.placed.contains(voter))
        })
    }
}

/// A shard as queries see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardView {
    pub shard: ShardId,
    /// The incarnation of its open log.
    pub incarnation: Incarnation,
    /// The objects of the same view contain everything up to this entry.
    pub watermark: LogPosition,
    /// The replicas its log started with.
    pub replicas: Vec<ReplicaId>,
}

impl ShardView {
    pub(crate) fn new(shard: ShardId, log: &ShardLog) -> ShardView {
        let ShardLog { incarnation, watermark, replicas, .. } = log;
        let (incarnation, watermark) = (*incarnation, *watermark);
        ShardView { shard, incarnation, watermark, replicas: replicas.clone() }
    }
}
