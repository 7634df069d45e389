//! The encoding of outcomes, for callers on other nodes.

use super::{Field, Fields, Message, Result, Writer, get};
use crate::error::DecodeError;
use crate::outcome::{
    ClaimOutcome, ClusterOutcome, CommandError, DeletionOutcome, DutyOutcome, FlushOutcome,
    ForgetOutcome, GapOutcome, GenerationOutcome, JobOutcome, LeadOutcome, LiftOutcome,
    OpenOutcome, Outcome, PlaceOutcome, QuarantineOutcome,
};

/// Each row has a code, which is field 1, the outcome, and the fields for what it carries. Earlier
/// releases expect numbers in fields 2 and 6, a log point in 3, a text in 4 and an ID in 5.
macro_rules! outcomes {
    ($($code:literal => $kind:ident $(($($inner:tt)+))? $(, $number:literal: $field:ident)*;)+) => {
        impl Message for Outcome {
            fn write(&self, out: &mut Writer) {
                match self {
                    $(Outcome::$kind $(($($inner)+))? => {
                        u32::put(&$code, out, 1);
                        $($field.put(out, $number);)*
                    })+
                }
            }

            fn read(fields: Fields<'_>) -> Result<Outcome> {
                match get::<u32>(fields, 1)? {
                    $($code => {
                        $(let $field = get(fields, $number)?;)*
                        Ok(Outcome::$kind $(($($inner)+))?)
                    })+
                    _ => Err(DecodeError::Inconsistent { what: "outcome" }),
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
    30 => Open(OpenOutcome::Opened { incarnation }), 2: incarnation;
    31 => Open(OpenOutcome::AlreadyOpened { incarnation }), 2: incarnation;
    32 => Open(OpenOutcome::Conflict { current }), 2: current;
    33 => Open(OpenOutcome::UnknownShard);
    40 => Flush(FlushOutcome::Applied);
    41 => Flush(FlushOutcome::AlreadyApplied);
    42 => Flush(FlushOutcome::Superseded { watermark }), 3: watermark;
    43 => Flush(FlushOutcome::OutOfOrder { watermark }), 3: watermark;
    44 => Flush(FlushOutcome::UnknownShard);
    45 => Flush(FlushOutcome::IncarnationClosed { current }), 2: current;
    50 => Quarantine(QuarantineOutcome::Quarantined);
    51 => Quarantine(QuarantineOutcome::AlreadyQuarantined);
    52 => Quarantine(QuarantineOutcome::UnknownBlock);
    60 => Lead(LeadOutcome::Noted);
    61 => Lead(LeadOutcome::Stale);
    62 => Lead(LeadOutcome::Closed);
    70 => Place(PlaceOutcome::Placed);
    71 => Place(PlaceOutcome::Conflict);
    72 => Place(PlaceOutcome::Closed);
    80 => NodeStateSet;
    90 => Generation(GenerationOutcome::Added { generation }), 2: generation;
    91 => Generation(GenerationOutcome::Conflict { newest }), 2: newest;
    92 => Generation(GenerationOutcome::AlreadyAdded { generation }), 2: generation;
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
    160 => Forget(ForgetOutcome::Forgotten);
    161 => Forget(ForgetOutcome::HoldsReplicas);
    170 => Claim(ClaimOutcome::Claimed);
    171 => Claim(ClaimOutcome::Closed { current }), 2: current;
    172 => Claim(ClaimOutcome::UnknownShard);
    180 => Gap(GapOutcome::Done);
    181 => Gap(GapOutcome::None);
    190 => Unparked(count), 2: count;
    200 => Lift(LiftOutcome::Lifted);
    201 => Lift(LiftOutcome::NotQuarantined);
    210 => Duty(DutyOutcome::Held { progress }), 2: progress;
    211 => Duty(DutyOutcome::Taken);
    220 => RetentionResumed;
}

impl Outcome {
    /// The outcome as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::default();
        self.write(&mut out);
        out.bytes
    }

    /// The outcome in `bytes`.
    ///
    /// # Errors
    /// They are something else, or come from a later release.
    pub fn decode(bytes: &[u8]) -> Result<Outcome> {
        Fields::parse(bytes, Outcome::read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::feature::FeatureLevel;
    use crate::ident::{ClusterId, DeletionId, Incarnation, JobId, LogPoint, ReplicaId};

    #[test]
    fn every_outcome_round_trips() {
        let watermark = LogPoint { term: 3, leader: 2, index: 900 };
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
            CommandError::NotYet { needs: FeatureLevel(3), level: FeatureLevel(2) },
        ];
        let outcomes = [
            Outcome::Cluster(ClusterOutcome::Created),
            Outcome::Cluster(ClusterOutcome::AlreadyCreated),
            Outcome::Cluster(ClusterOutcome::Different { cluster: ClusterId([7; 16]) }),
            Outcome::NodeRegistered,
            Outcome::Replica(ReplicaId(8)),
            Outcome::Open(OpenOutcome::Opened { incarnation }),
            Outcome::Open(OpenOutcome::AlreadyOpened { incarnation }),
            Outcome::Open(OpenOutcome::Conflict { current: None }),
            Outcome::Open(OpenOutcome::Conflict { current: Some(incarnation) }),
            Outcome::Open(OpenOutcome::UnknownShard),
            Outcome::Flush(FlushOutcome::Applied),
            Outcome::Flush(FlushOutcome::AlreadyApplied),
            Outcome::Flush(FlushOutcome::Superseded { watermark }),
            Outcome::Flush(FlushOutcome::OutOfOrder { watermark }),
            Outcome::Flush(FlushOutcome::UnknownShard),
            Outcome::Flush(FlushOutcome::IncarnationClosed { current: incarnation }),
            Outcome::Quarantine(QuarantineOutcome::Quarantined),
            Outcome::Quarantine(QuarantineOutcome::AlreadyQuarantined),
            Outcome::Quarantine(QuarantineOutcome::UnknownBlock),
            Outcome::Lead(LeadOutcome::Noted),
            Outcome::Lead(LeadOutcome::Stale),
            Outcome::Lead(LeadOutcome::Closed),
            Outcome::Place(PlaceOutcome::Placed),
            Outcome::Place(PlaceOutcome::Conflict),
            Outcome::Place(PlaceOutcome::Closed),
            Outcome::NodeStateSet,
            Outcome::Generation(GenerationOutcome::Added { generation: 2 }),
            Outcome::Generation(GenerationOutcome::Conflict { newest: 3 }),
            Outcome::Generation(GenerationOutcome::AlreadyAdded { generation: 4 }),
            Outcome::Job(JobOutcome::Begun { job: JobId(9) }),
            Outcome::Job(JobOutcome::Renewed),
            Outcome::Job(JobOutcome::Committed),
            Outcome::Job(JobOutcome::Abandoned),
            Outcome::Job(JobOutcome::Superseded),
            Outcome::Dropped,
            Outcome::Deletion(DeletionOutcome::Accepted { deletion: DeletionId(10) }),
            Outcome::TenantSet,
            Outcome::FeatureLevel(FeatureLevel(2)),
            Outcome::Forget(ForgetOutcome::Forgotten),
            Outcome::Forget(ForgetOutcome::HoldsReplicas),
            Outcome::Unparked(11),
            Outcome::Lift(LiftOutcome::Lifted),
            Outcome::Lift(LiftOutcome::NotQuarantined),
            Outcome::Duty(DutyOutcome::Held { progress: 12 }),
            Outcome::Duty(DutyOutcome::Taken),
            Outcome::RetentionResumed,
        ];
        for outcome in outcomes.into_iter().chain(refusals.map(Outcome::Refused)) {
            assert_eq!(Outcome::decode(&outcome.encode()), Ok(outcome));
        }
        assert!(Outcome::decode(&[]).is_err());
        assert!(Outcome::decode(&[0xff]).is_err());
    }
}
