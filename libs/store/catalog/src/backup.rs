//! Backups of the catalog: what is stored in the bucket so that a metastore can recover after
//! losing its disks.
//!
//! A backup is, with numbers in little-endian: magic (8 bytes) | length of the summary (4) | hash
//! of the summary (8) | summary (protobuf) | the catalog as [`CatalogState::encode`] gives it. The summary
//! holds length and hash of the catalog. Hashes are those of [`clew_model::hash`]. Reading the first
//! [`BACKUP_HEAD_BYTES`] is enough for the summary of any but very large clusters.

use clew_model::UnixNanos;
use clew_model::hash;
use clew_ring::ShardId;

use crate::error::CatalogDecodeError;
use crate::ids::{ClusterId, Incarnation, LogPosition};
use crate::state::CatalogState;
use crate::wire::adapters::fixed;
use crate::wire::{self, WireMessage, get, messages, put};

/// How many bytes of a backup to read for its summary.
pub const BACKUP_HEAD_BYTES: u64 = 256 << 10;

/// The version of the format that this release writes.
const BACKUP_VERSION: u32 = 1;

const MAGIC: &[u8; 8] = b"ClewCat1";
const HEAD_BYTES: usize = MAGIC.len() + 4 + 8;

/// Summary and catalog are hashed with different seeds, so one cannot be mistaken for the other.
const SUMMARY_SEED: u64 = 1;
const STATE_SEED: u64 = 2;

const PREFIX: &str = "catalog/";
const SUFFIX: &str = ".backup";
const REVISION_DIGITS: usize = 20;
const RANDOM_DIGITS: usize = 16;

/// The key of a backup in the bucket: `catalog/<revision>-<random>.backup`.
///
/// Keys are ordered by revision, and so are their texts. A revision belongs to a single backup, so
/// a backup by an old leader ends up next to a newer one, and below it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct BackupKey {
    /// The catalog's revision.
    pub revision: u64,
    /// Distinguishes backups of the same revision.
    pub random: u64,
}

impl BackupKey {
    /// The prefix of all backups, for listing. Objects below it are never orphans.
    pub const PREFIX: &'static str = PREFIX;

    /// Parses exactly what [`std::fmt::Display`] prints; `None` for any other text.
    pub fn parse(text: &str) -> Option<BackupKey> {
        let name = text.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?;
        let (revision, random) = name.split_once('-')?;
        let key = BackupKey {
            revision: revision.parse().ok()?,
            random: u64::from_str_radix(random, 16).ok()?,
        };
        (key.to_string() == text).then_some(key)
    }
}

impl std::fmt::Display for BackupKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let BackupKey { revision, random } = self;
        write!(f, "{PREFIX}{revision:0REVISION_DIGITS$}-{random:0RANDOM_DIGITS$x}{SUFFIX}")
    }
}

/// The metadata at the start of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupSummary {
    pub cluster: ClusterId,
    /// The catalog's own incarnation: 1 when created, higher after each restore.
    pub incarnation: u64,
    pub revision: u64,
    /// When it was taken.
    pub at: UnixNanos,
    /// Number of live objects.
    pub objects: u64,
    /// The open logs with their watermarks, by shard.
    pub watermarks: Vec<(ShardId, Incarnation, LogPosition)>,
    /// The length of the catalog in bytes.
    pub state_bytes: u64,
    /// The hash of the catalog.
    pub state_hash: u64,
}

messages! {
    BackupSummary {
        2: cluster,
        3: incarnation,
        4: revision,
        5: at,
        6: objects,
        7: watermarks,
        8: state_bytes,
        9: state_hash with fixed,
    }
}

/// A decoded backup.
#[derive(Debug, Clone)]
pub struct CatalogBackup {
    pub summary: BackupSummary,
    pub state: CatalogState,
}

impl CatalogBackup {
    /// Encodes a backup of `state`, taken at `at`. `None` if the cluster does not exist yet.
    pub fn encode(state: &CatalogState, at: UnixNanos) -> Option<Vec<u8>> {
        let cluster = state.cluster()?;
        let encoded = state.encode();
        let logs = state.shard_logs();
        let summary = BackupSummary {
            cluster,
            incarnation: state.incarnation(),
            revision: state.revision(),
            at,
            objects: state.objects().len() as u64,
            watermarks: logs.map(|(shard, log)| (shard, log.incarnation, log.watermark)).collect(),
            state_bytes: encoded.len() as u64,
            state_hash: hash::hash(STATE_SEED, &encoded),
        };
        let summary = wire::encode(BACKUP_VERSION, |out| summary.write(out));
        let mut bytes = Vec::with_capacity(HEAD_BYTES + summary.len() + encoded.len());
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&u32::try_from(summary.len()).ok()?.to_le_bytes());
        bytes.extend_from_slice(&hash::hash(SUMMARY_SEED, &summary).to_le_bytes());
        bytes.extend_from_slice(&summary);
        bytes.extend_from_slice(&encoded);
        Some(bytes)
    }

    /// Like [`CatalogBackup::encode`], for a single node that has flushed its logs and takes no more
    /// spans. A successor that restores this backup can give up these logs without a gap.
    pub fn encode_final(mut state: CatalogState, at: UnixNanos) -> Option<Vec<u8>> {
        state.mark_logs_flushed();
        CatalogBackup::encode(&state, at)
    }

    /// Decodes a backup and verifies its hashes.
    ///
    /// # Errors
    /// [`CatalogDecodeError`] if they are not a complete backup, or come from a later release.
    pub fn decode(bytes: &[u8]) -> Result<CatalogBackup, CatalogDecodeError> {
        let (summary, encoded) = split_summary(bytes)?;
        let is_whole = encoded.len() as u64 == summary.state_bytes
            && (cfg!(fuzzing) || hash::hash(STATE_SEED, encoded) == summary.state_hash);
        if !is_whole {
            return Err(CatalogDecodeError::Inconsistent { what: "backup" });
        }
        let state = CatalogState::decode(encoded)?;
        if state.cluster() != Some(summary.cluster) || state.revision() != summary.revision {
            return Err(CatalogDecodeError::Inconsistent { what: "backup summary" });
        }
        Ok(CatalogBackup { summary, state })
    }
}

impl BackupSummary {
    /// The summary in the first bytes of a backup.
    ///
    /// # Errors
    /// [`CatalogDecodeError`] if they are not the start of a backup, or come from a later release.
    pub fn decode(head: &[u8]) -> Result<BackupSummary, CatalogDecodeError> {
        Ok(split_summary(head)?.0)
    }
}

/// The summary, and what follows it.
fn split_summary(bytes: &[u8]) -> Result<(BackupSummary, &[u8]), CatalogDecodeError> {
    let rest = bytes.strip_prefix(MAGIC).ok_or(CatalogDecodeError::Malformed)?;
    let (length, rest) = rest.split_first_chunk::<4>().ok_or(CatalogDecodeError::Malformed)?;
    let (expected, rest) = rest.split_first_chunk::<8>().ok_or(CatalogDecodeError::Malformed)?;
    let length = usize::try_from(u32::from_le_bytes(*length)).unwrap_or(usize::MAX);
    let (summary, rest) = rest.split_at_checked(length).ok_or(CatalogDecodeError::Malformed)?;
    if hash::hash(SUMMARY_SEED, summary) != u64::from_le_bytes(*expected) && !cfg!(fuzzing) {
        return Err(CatalogDecodeError::Inconsistent { what: "backup summary" });
    }
    Ok((wire::decode(BACKUP_VERSION, summary, BackupSummary::read)?, rest))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::command::{CatalogCommand, CreateCluster};

    fn state() -> CatalogState {
        let mut state = CatalogState::new();
        let create = CreateCluster { cluster: ClusterId([7; 16]), shard_count: 2 };
        state.apply(5, &CatalogCommand::CreateCluster(create).encode(UnixNanos(9)));
        state
    }

    #[test]
    fn a_backup_round_trips_and_its_prefix_has_the_summary() {
        let bytes = CatalogBackup::encode(&state(), UnixNanos(11)).unwrap();
        let backup = CatalogBackup::decode(&bytes).unwrap();
        assert_eq!(backup.state, state());
        let head = &bytes[..bytes.len() - 3];
        let summary = BackupSummary::decode(head).unwrap();
        assert_eq!(summary, backup.summary);
        assert_eq!((summary.revision, summary.at), (5, UnixNanos(11)));
        assert_eq!(CatalogBackup::encode(&CatalogState::new(), UnixNanos(11)), None);
        // The magic bytes are part of the stored format.
        assert_eq!(&bytes[..8], b"ClewCat1");
        assert!(matches!(
            CatalogBackup::decode(head),
            Err(CatalogDecodeError::Inconsistent { .. })
        ));
    }

    #[test]
    fn keys_have_one_spelling_and_order_by_revision() {
        let key = BackupKey { revision: 4_711, random: 0xbeef };
        let text = "catalog/00000000000000004711-000000000000beef.backup";
        assert_eq!(key.to_string(), text);
        assert_eq!(BackupKey::parse(text), Some(key));
        for other in [
            "",
            "catalog/",
            "catalog/4711-000000000000beef.backup",
            "catalog/00000000000000004711-000000000000BEEF.backup",
            "catalog/+0000000000000004711-000000000000beef.backup",
            "catalog/../00000000000000004711-000000000000beef.backup",
            "flush/00000000000000004711-000000000000beef.backup",
        ] {
            assert_eq!(BackupKey::parse(other), None, "{other}");
        }
        assert!(key < BackupKey { revision: 4_712, random: 0 });
    }

    proptest! {
        #[test]
        fn a_changed_byte_is_noticed(at in any::<prop::sample::Index>(), x in 1u8..) {
            let mut bytes = CatalogBackup::encode(&state(), UnixNanos(11)).unwrap();
            let at = at.index(bytes.len());
            bytes[at] ^= x;
            prop_assert!(CatalogBackup::decode(&bytes).is_err());
        }

        #[test]
        fn any_bytes_are_a_backup_or_an_error(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            prop_assert!(CatalogBackup::decode(&bytes).is_err());
            prop_assert!(BackupSummary::decode(&[MAGIC.as_slice(), &bytes].concat()).is_err());
        }
    }
}
