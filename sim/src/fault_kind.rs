//! The kinds of targeted faults, which `targeted_faults.rs` carries out.

/// A sequence of faults that is timed to hit a critical moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TargetedFault {
    OldLeader,
    DiskOfMajority,
    LagWhileMembersChange,
    AtUpload,
    InCompaction,
    LeaderCutOff,
    FullHeads,
}

impl TargetedFault {
    pub(crate) const ALL: [TargetedFault; 7] = [
        TargetedFault::OldLeader,
        TargetedFault::DiskOfMajority,
        TargetedFault::LagWhileMembersChange,
        TargetedFault::AtUpload,
        TargetedFault::InCompaction,
        TargetedFault::LeaderCutOff,
        TargetedFault::FullHeads,
    ];
}
