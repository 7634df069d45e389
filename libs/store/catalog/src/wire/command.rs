//! The encoding of commands in the metastore's log.

use clew_model::UnixNanos;

use super::adapters::{packed, unless_default};
use super::{
    MessageFields, MessageWriter, Result, WireMessage, decode, encode, get, messages, put,
};
use crate::command::{
    AbandonJob, AcceptGap, AcquireLease, AddGeneration, BeginJob, COMMAND_BYTES_MAX,
    COMMAND_VERSION, CatalogCommand, ClaimLog, CommitFlush, CommitJob, ConfirmDeleted,
    CreateCluster, DeleteSeries, DeleteTraces, DeletionCounts, DropBlocks, ForgetGaps, ForgetNode,
    InputFailure, IssueReplicaId, LiftQuarantine, OpenShardLog, PlaceShard, QuarantineBlock,
    RaiseFeatureLevel, RecordGap, RegisterNode, RemoveTenant, RenewJob, ReportLeadership,
    ResumeRetention, SetNodeState, Unpark,
};
use crate::error::CatalogDecodeError;
use crate::feature::FeatureRange;
use crate::outcome::CommandError;

/// The field with the proposer's time.
pub(super) const AT: u32 = 2;

pub(super) const RENEW_JOB: u32 = 21;
pub(super) const SET_MUTE: u32 = 61;

/// Each kind of command is a field of its own, and an entry of the log has one of them.
macro_rules! commands {
    ($($number:tt: $kind:ident,)+) => {
        fn put_command(out: &mut MessageWriter, command: &CatalogCommand) {
            match command {
                $(CatalogCommand::$kind(command) => put(out, $number, command),)+
            }
        }

        fn get_command(fields: MessageFields<'_>) -> Result<CatalogCommand> {
            $(if let Some(command) = get(fields, $number)? {
                return Ok(CatalogCommand::$kind(command));
            })+
            Err(CatalogDecodeError::Unsupported { version: COMMAND_VERSION })
        }
    };
}

commands! {
    10: CreateCluster,
    11: RegisterNode,
    12: IssueReplicaId,
    13: OpenShardLog,
    14: CommitFlush,
    15: QuarantineBlock,
    16: ReportLeadership,
    17: PlaceShard,
    18: SetNodeState,
    19: AddGeneration,
    20: BeginJob,
    RENEW_JOB: RenewJob,
    22: CommitJob,
    23: AbandonJob,
    24: DropBlocks,
    25: ConfirmDeleted,
    26: DeleteTraces,
    27: RemoveTenant,
    28: SetTenant,
    29: RaiseFeatureLevel,
    30: ForgetNode,
    31: ClaimLog,
    32: AcceptGap,
    33: ForgetGaps,
    34: Unpark,
    35: LiftQuarantine,
    36: AcquireLease,
    37: SetTenantLimits,
    38: SetDocument,
    39: SetSampling,
    40: RecordSlo,
    41: ResumeRetention,
    42: DeleteSeries,
    43: SetTenantAlias,
    44: RecordGap,
    49: ConfirmErased,
    50: BeginEvidence,
    51: CommitEvidence,
    52: DropEvidence,
    53: ForgetEvidence,
    54: ConfirmBackupsPruned,
    60: PutIncident,
    SET_MUTE: SetMute,
}

messages! {
    CreateCluster { 1: cluster, 2: shard_count }
    RegisterNode {
        1: node,
        2: addr,
        3: zone,
        4: capacity,
        5: roles,
        6: features with unless_default,
    }
    FeatureRange { 1: oldest, 2: newest }
    IssueReplicaId { 1: disk, 2: node, 3: holds }
    OpenShardLog { 1: shard, 2: replicas with packed, 3: replaces, 4: request }
    CommitFlush { 1: object }
    QuarantineBlock { 1: object, 2: tenant, 3: reason }
    ReportLeadership { 1: shard, 2: incarnation, 3: lead, 4: flushed with unless_default }
    PlaceShard { 1: shard, 2: incarnation, 3: from with packed, 4: to with packed }
    SetNodeState { 1: node, 2: state }
    AddGeneration { 1: after, 2: shard_count }
    BeginJob { 1: inputs, 2: level, 3: worker, 4: request, 5: expires_at }
    RenewJob { 1: job, 2: expires_at }
    CommitJob { 1: job, 2: outputs, 3: kept, 4: removed, 5: sampled, 6: orphan_check }
    DeletionCounts { 1: deletion, 2: traces, 3: spans }
    AbandonJob { 1: job, 2: failures }
    InputFailure { 1: object, 2: count, 3: reason }
    DropBlocks { 1: objects, 2: blocks }
    ConfirmDeleted { 1: objects }
    DeleteTraces { 1: tenant, 2: ids, 3: query, 4: request, 5: keeps_texts with unless_default, 6: spared_texts }
    RemoveTenant { 1: tenant, 2: request }
    RaiseFeatureLevel { 1: to }
    ForgetNode { 1: node }
    ClaimLog { 1: shard, 2: incarnation, 3: replica }
    AcceptGap { 1: shard, 2: incarnation }
    RecordGap { 1: shard, 2: incarnation, 3: from, 4: through }
    ForgetGaps { 1: shard }
    Unpark { 1: objects }
    LiftQuarantine { 1: object, 2: tenant }
    AcquireLease { 1: name, 2: node, 3: time, 4: progress }
    DeleteSeries { 1: tenant, 2: name_hashes, 3: request, 4: keeps_texts with unless_default }
}

impl WireMessage for ResumeRetention {
    fn write(&self, _: &mut MessageWriter) {}

    fn read(_: MessageFields<'_>) -> Result<Self> {
        Ok(ResumeRetention)
    }
}

impl CatalogCommand {
    /// Encodes the command for the log, with the proposer's time.
    pub fn encode(&self, at: UnixNanos) -> Vec<u8> {
        encode(COMMAND_VERSION, |out| {
            put(out, AT, &at);
            put_command(out, self);
        })
    }

    /// The proposer's time and the command in `bytes`.
    ///
    /// # Errors
    /// [`CommandError::Unsupported`] for a later version or an unknown command,
    /// [`CommandError::Invalid`] for one that is too large or contains impossible values,
    /// [`CommandError::Malformed`] for other bytes.
    pub fn decode(bytes: &[u8]) -> std::result::Result<(UnixNanos, CatalogCommand), CommandError> {
        if bytes.len() > COMMAND_BYTES_MAX {
            let reason = format!("larger than {COMMAND_BYTES_MAX} bytes: {}", bytes.len());
            return Err(CommandError::Invalid { reason });
        }
        let read = |fields: MessageFields<'_>| Ok((get(fields, AT)?, get_command(fields)?));
        decode(COMMAND_VERSION, bytes, read).map_err(|error| match error {
            CatalogDecodeError::Malformed => CommandError::Malformed,
            CatalogDecodeError::Unsupported { version } => CommandError::Unsupported { version },
            CatalogDecodeError::Inconsistent { .. } => {
                CommandError::Invalid { reason: error.to_string() }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn later_commands_are_unsupported() {
        let later = encode(2, |out| put(out, AT, &UnixNanos(5)));
        assert_eq!(CatalogCommand::decode(&later), Err(CommandError::Unsupported { version: 2 }));
        let unknown_body = [8, 1, 17, 0, 0, 0, 0, 0, 0, 0, 0, 0xaa, 0x06, 0];
        assert_eq!(
            CatalogCommand::decode(&unknown_body),
            Err(CommandError::Unsupported { version: 1 })
        );
        assert_eq!(CatalogCommand::decode(&[]), Err(CommandError::Malformed));
        assert!(matches!(
            CatalogCommand::decode(&vec![0; COMMAND_BYTES_MAX + 1]),
            Err(CommandError::Invalid { .. })
        ));
    }

    proptest! {
        #[test]
        fn any_bytes_are_decoded_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            if let Ok((at, command)) = CatalogCommand::decode(&bytes) {
                prop_assert_eq!(CatalogCommand::decode(&command.encode(at)), Ok((at, command)));
            }
        }
    }
}
