//! Replaces the timestamp of an encoded command without decoding all of it.

use clew_model::UnixNanos;

use super::command::{AT, RENEW_JOB, SET_MUTE};
use super::scalars::WireScalar;
use super::{MessageFields, MessageWriter, WireField, get};
use crate::command::{CatalogCommand, RenewJob};
use crate::compaction::JOB_LEASE_MAX;
use crate::mute::SetMute;

impl CatalogCommand {
    /// An encoded command with the time `at` instead of its own, because the leader knows the time
    /// better.
    pub fn stamp(command: &[u8], at: UnixNanos) -> Vec<u8> {
        let mut out = MessageWriter { bytes: command.to_vec(), ..MessageWriter::default() };
        let times = MessageFields::parse(command, |fields| {
            Ok((
                get(fields, AT)?,
                get(fields, RENEW_JOB)?,
                get::<Option<SetMute>>(fields, SET_MUTE)?,
            ))
        });
        // Anything that is not a command is refused later.
        if let Ok((UnixNanos(before), renew, mute)) = times {
            // If a field occurs twice, the last occurrence wins.
            at.put(&mut out, AT);
            if let Some(RenewJob { job, expires_at }) = renew {
                let lease = expires_at.0.saturating_sub(before).min(JOB_LEASE_MAX.stored());
                let expires_at = UnixNanos(at.0.saturating_add(lease));
                RenewJob { job, expires_at }.put(&mut out, RENEW_JOB);
            }
            // After a wrong clock, timestamps stay in the future. A new rule must not seem to have expired.
            if let Some(mut mute) = mute {
                mute.expires_at = mute.expires_at.saturating_add(at.since(UnixNanos(before)));
                mute.put(&mut out, SET_MUTE);
            }
        }
        out.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{CatalogCommand, DropBlocks, RenewJob};
    use crate::ids::JobId;

    #[test]
    fn a_command_gets_another_time_and_stays_the_same() {
        let drop = CatalogCommand::DropBlocks(DropBlocks { objects: vec![], blocks: vec![] });
        for before in [0, 5, u64::MAX] {
            let stamped = CatalogCommand::stamp(&drop.encode(UnixNanos(before)), UnixNanos(77));
            assert_eq!(CatalogCommand::decode(&stamped), Ok((UnixNanos(77), drop.clone())));
        }
        assert_eq!(CatalogCommand::stamp(&[1, 2, 3], UnixNanos(77)), [1, 2, 3]);
    }

    #[test]
    fn a_mute_rule_outlives_a_timestamp_in_the_future() {
        let mute = |expires_at| {
            let (tenant, document) = (clew_model::TenantId::single(), "{}".to_owned());
            CatalogCommand::SetMute(SetMute {
                tenant,
                id: 4,
                document,
                expires_at: UnixNanos(expires_at),
            })
        };
        for (at, expires_at) in [(9_000, 9_060), (5, 1_060)] {
            let stamped =
                CatalogCommand::stamp(&mute(1_060).encode(UnixNanos(1_000)), UnixNanos(at));
            assert_eq!(CatalogCommand::decode(&stamped), Ok((UnixNanos(at), mute(expires_at))));
        }
    }

    #[test]
    fn restamping_preserves_the_lease_duration() {
        let renew = |expires_at| {
            CatalogCommand::RenewJob(RenewJob { job: JobId(4), expires_at: UnixNanos(expires_at) })
        };
        let stamped = CatalogCommand::stamp(&renew(1_060).encode(UnixNanos(1_000)), UnixNanos(5));
        assert_eq!(CatalogCommand::decode(&stamped), Ok((UnixNanos(5), renew(65))));
        let stamped = CatalogCommand::stamp(&renew(u64::MAX).encode(UnixNanos(1)), UnixNanos(0));
        assert_eq!(CatalogCommand::decode(&stamped), Ok((UnixNanos(0), renew(3_600_000_000_000))));
    }
}
