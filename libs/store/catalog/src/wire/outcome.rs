//! The encoding of outcomes, for callers on other nodes.

use super::{MessageFields, MessageWriter, Result, WireField, WireMessage, get};
use crate::error::CatalogDecodeError;
use crate::evidence::EvidenceOutcome;
use crate::outcome::{
    ClaimLogOutcome, ClusterOutcome, CommandError, CommandOutcome, DeletionOutcome, FlushOutcome,
    ForgetNodeOutcome, GapOutcome, GenerationOutcome, JobOutcome, LeadershipOutcome, LeaseOutcome,
    LiftQuarantineOutcome, OpenLogOutcome, PlacementOutcome, QuarantineOutcome,
};

/// Each row has a code, which is field 1, the outcome, and the fields for what it carries. Earlier
/// releases expect numbers in fields 2 and 6, a log position in 3, a text in 4 and an ID in 5.
macro_rules! outcomes {
    ($($code:literal => $kind:ident $(($($inner:tt)+))? $(, $number:literal: $field:ident)*;)+) => {
        impl WireMessage for CommandOutcome {
            fn write(&self, out: &mut MessageWriter) {
                match self {
                    $(CommandOutcome::$kind $(($($inner)+))? => {
                        u32::put(&$code, out, 1);
                        $($field.put(out, $number);)*
                    })+
                }
            }

            fn read(fields: MessageFields<'_>) -> Result<CommandOutcome> {
                match get::<u32>(fields, 1)? {
                    $($code => {
                        $(let $field = get(fields, $number)?;)*
                        Ok(CommandOutcome::$kind $(($($inner)+))?)
                    })+
                    _ => Err(CatalogDecodeError::Inconsistent { what: "outcome" }),
                }
            }
        }
    };
}

outcomes! {
    1 => Cluster(ClusterOutcome::Created);
    2 => Cluster(ClusterOutcome::AlreadyCreated);
    3 => Cluster(ClusterOutcome::Different { cluster }), 5: cluster;
    10 => NodeRegistered;
    20 => Replica(replica), 2: replica;
    30 => Open(OpenLogOutcome::Opened { incarnation }), 2: incarnation;
    31 => Open(OpenLogOutcome::AlreadyOpened { incarnation }), 2: incarnation;
    32 => Open(OpenLogOutcome::Conflict { current }), 2: current;
    33 => Open(OpenLogOutcome::UnknownShard);
    40 => Flush(FlushOutcome::Applied);
    41 => Flush(FlushOutcome::AlreadyApplied);
    42 => Flush(FlushOutcome::Superseded { watermark }), 3: watermark;
    43 => Flush(FlushOutcome::OutOfOrder { watermark }), 3: watermark;
    44 => Flush(FlushOutcome::UnknownShard);
    45 => Flush(FlushOutcome::IncarnationClosed { current }), 2: current;
    50 => Quarantine(QuarantineOutcome::Quarantined);
    51 => Quarantine(QuarantineOutcome::AlreadyQuarantined);
    52 => Quarantine(QuarantineOutcome::UnknownBlock);
    60 => Lead(LeadershipOutcome::Noted);
    61 => Lead(LeadershipOutcome::Stale);
    62 => Lead(LeadershipOutcome::Closed);
    70 => Place(PlacementOutcome::Placed);
    71 => Place(PlacementOutcome::Conflict);
    72 => Place(PlacementOutcome::Closed);
    80 => NodeStateSet;
    90 => Generation(GenerationOutcome::Added { generation }), 2: generation;
    91 => Generation(GenerationOutcome::Conflict { newest }), 2: newest;
    92 => Generation(GenerationOutcome::AlreadyAdded { generation }), 2: generation;
    99 => Refused(CommandError::Outdated);
    100 => Refused(CommandError::Unsupported { version }), 2: version;
    101 => Refused(CommandError::Malformed);
    102 => Refused(CommandError::Invalid { reason }), 4: reason;
    103 => Refused(CommandError::NoCluster);
    104 => Refused(CommandError::UnknownNode);
    105 => Refused(CommandError::UnknownReplica { replica }), 2: replica;
    106 => Refused(CommandError::Full { limit, what }), 2: limit, 4: what;
    107 => Refused(CommandError::Replayed { revision }), 2: revision;
    108 => Refused(CommandError::Mismatched);
    109 => Refused(CommandError::NotYet { needs, level }), 2: needs, 6: level;
    110 => Job(JobOutcome::Begun { job }), 2: job;
    111 => Job(JobOutcome::Renewed);
    112 => Job(JobOutcome::Committed);
    113 => Job(JobOutcome::Abandoned);
    114 => Job(JobOutcome::Superseded);
    120 => Dropped;
    130 => Deletion(DeletionOutcome::Accepted { deletion }), 2: deletion;
    140 => TenantSet;
    150 => FeatureLevel(level), 2: level;
    160 => Forget(ForgetNodeOutcome::Forgotten);
    161 => Forget(ForgetNodeOutcome::HoldsReplicas);
    170 => Claim(ClaimLogOutcome::Claimed);
    171 => Claim(ClaimLogOutcome::Closed { current }), 2: current;
    172 => Claim(ClaimLogOutcome::UnknownShard);
    180 => Gap(GapOutcome::Done);
    181 => Gap(GapOutcome::None);
    190 => Unparked(count), 2: count;
    200 => Lift(LiftQuarantineOutcome::Lifted);
    201 => Lift(LiftQuarantineOutcome::NotQuarantined);
    210 => Lease(LeaseOutcome::Held { progress }), 2: progress;
    211 => Lease(LeaseOutcome::Taken);
    220 => RetentionResumed;
    240 => Evidence(EvidenceOutcome::Accepted);
    241 => Evidence(EvidenceOutcome::Cancelled);
    242 => Evidence(EvidenceOutcome::OverQuota { needed }), 2: needed;
    260 => IncidentPut(is_stored), 2: is_stored;
    300 => TenantAlias(alias), 2: alias;
}

impl CommandOutcome {
    /// Encodes the outcome.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = MessageWriter::default();
        self.write(&mut out);
        out.bytes
    }

    /// Decodes the outcome.
    ///
    /// # Errors
    /// If the bytes are malformed, or come from a later release.
    pub fn decode(bytes: &[u8]) -> Result<CommandOutcome> {
        MessageFields::parse(bytes, CommandOutcome::read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::feature::FeatureLevel;
    use crate::ids::{ClusterId, DeletionId, Incarnation, JobId, LogPosition, ReplicaId};

    #[test]
    fn every_outcome_round_trips() {
        let watermark = LogPosition { term: 3, leader: 2, index: 900 };
        let incarnation = Incarnation(7);
        let refusals = [
            CommandError::Unsupported { version: 9 },
            CommandError::Malformed,
            CommandError::Invalid { reason: "because".to_owned() },
            CommandError::NoCluster,
            CommandError::UnknownNode,
            CommandError::UnknownReplica { replica: ReplicaId(4) },
            CommandError::Full { what: "nodes".to_owned(), limit: 5 },
            CommandError::Replayed { revision: 6 },
            CommandError::Mismatched,
            CommandError::Outdated,
            CommandError::NotYet { needs: FeatureLevel(3), level: FeatureLevel(2) },
        ];
        let outcomes = [
            CommandOutcome::Cluster(ClusterOutcome::Created),
            CommandOutcome::Cluster(ClusterOutcome::AlreadyCreated),
            CommandOutcome::Cluster(ClusterOutcome::Different { cluster: ClusterId([7; 16]) }),
            CommandOutcome::NodeRegistered,
            CommandOutcome::Replica(ReplicaId(8)),
            CommandOutcome::Open(OpenLogOutcome::Opened { incarnation }),
            CommandOutcome::Open(OpenLogOutcome::AlreadyOpened { incarnation }),
            CommandOutcome::Open(OpenLogOutcome::Conflict { current: None }),
            CommandOutcome::Open(OpenLogOutcome::Conflict { current: Some(incarnation) }),
            CommandOutcome::Open(OpenLogOutcome::UnknownShard),
            CommandOutcome::Flush(FlushOutcome::Applied),
            CommandOutcome::Flush(FlushOutcome::AlreadyApplied),
            CommandOutcome::Flush(FlushOutcome::Superseded { watermark }),
            CommandOutcome::Flush(FlushOutcome::OutOfOrder { watermark }),
            CommandOutcome::Flush(FlushOutcome::UnknownShard),
            CommandOutcome::Flush(FlushOutcome::IncarnationClosed { current: incarnation }),
            CommandOutcome::Quarantine(QuarantineOutcome::Quarantined),
            CommandOutcome::Quarantine(QuarantineOutcome::AlreadyQuarantined),
            CommandOutcome::Quarantine(QuarantineOutcome::UnknownBlock),
            CommandOutcome::Lead(LeadershipOutcome::Noted),
            CommandOutcome::Lead(LeadershipOutcome::Stale),
            CommandOutcome::Lead(LeadershipOutcome::Closed),
            CommandOutcome::Place(PlacementOutcome::Placed),
            CommandOutcome::Place(PlacementOutcome::Conflict),
            CommandOutcome::Place(PlacementOutcome::Closed),
            CommandOutcome::NodeStateSet,
            CommandOutcome::Generation(GenerationOutcome::Added { generation: 2 }),
            CommandOutcome::Generation(GenerationOutcome::Conflict { newest: 3 }),
            CommandOutcome::Generation(GenerationOutcome::AlreadyAdded { generation: 4 }),
            CommandOutcome::Job(JobOutcome::Begun { job: JobId(9) }),
            CommandOutcome::Job(JobOutcome::Renewed),
            CommandOutcome::Job(JobOutcome::Committed),
            CommandOutcome::Job(JobOutcome::Abandoned),
            CommandOutcome::Job(JobOutcome::Superseded),
            CommandOutcome::Dropped,
            CommandOutcome::Deletion(DeletionOutcome::Accepted { deletion: DeletionId(10) }),
            CommandOutcome::TenantSet,
            CommandOutcome::FeatureLevel(FeatureLevel(2)),
            CommandOutcome::Forget(ForgetNodeOutcome::Forgotten),
            CommandOutcome::Forget(ForgetNodeOutcome::HoldsReplicas),
            CommandOutcome::Unparked(11),
            CommandOutcome::Lift(LiftQuarantineOutcome::Lifted),
            CommandOutcome::Lift(LiftQuarantineOutcome::NotQuarantined),
            CommandOutcome::Lease(LeaseOutcome::Held { progress: 12 }),
            CommandOutcome::Lease(LeaseOutcome::Taken),
            CommandOutcome::RetentionResumed,
        ];
        for outcome in outcomes.into_iter().chain(refusals.map(CommandOutcome::Refused)) {
            assert_eq!(CommandOutcome::decode(&outcome.encode()), Ok(outcome));
        }
        assert!(CommandOutcome::decode(&[]).is_err());
        assert!(CommandOutcome::decode(&[0xff]).is_err());
    }
}
