//! Cuts a write-ahead log at its first damaged record. All groups share that log, so what remains is
//! the state of the whole node at an earlier time.
//!
//! Nothing on disk tells whether the rest had been synced, and so acknowledged. That is why an
//! operator has to ask for this, and why it is unsafe for a replica that has peers: it might forget
//! a vote, or an entry that a majority was counted on.

use std::path::{Path, PathBuf};

use clew_runtime::Deps;
use openraft::EntryPayload;

use super::keys::{self, MetaKey};
use super::rocks::{OpenMode, RocksDbStore};
use super::{LogOptions, LogStore, wal_file};
use crate::error::RaftGroupError;
use crate::ids::{GroupId, ReplicaId};
use crate::log;
use crate::shard::ShardState;

/// A log database that does not open, and what a repair would do to it.
#[derive(Debug)]
pub struct DamagedLog {
    path: PathBuf,
    pub dropped: Vec<DroppedTail>,
    pub groups: Vec<SurvivingLog>,
}

/// The end of a file of the write-ahead log.
#[derive(Debug)]
pub struct DroppedTail {
    pub file: PathBuf,
    pub offset: usize,
    pub bytes: usize,
    /// How many of its last bytes are zero.
    pub trailing_zeros: usize,
}

/// The log of a group, up to the damage.
#[derive(Debug)]
pub struct SurvivingLog {
    pub group: GroupId,
    pub last_index: Option<u64>,
    /// Whether other replicas have a vote in the group.
    pub has_peers: bool,
}

impl DamagedLog {
    /// Examines the database in `path` without dropping anything. `None` if it opens.
    ///
    /// # Errors
    /// [`RaftGroupError::Corrupt`] if cutting the write-ahead log would not help, and the other errors
    /// of [`LogStore::open`].
    pub fn inspect(path: &Path, deps: &Deps) -> Result<Option<DamagedLog>, RaftGroupError> {
        let options = LogOptions::default();
        match RocksDbStore::open(path, &options) {
            Err(RaftGroupError::Corrupt { .. }) => {}
            opened => return opened.map(|_| None),
        }
        let preview = RocksDbStore::open_as(path, &options, OpenMode::Preview)?;
        let (store, _) = LogStore::with_disk(Box::new(preview), deps);
        let mut groups = Vec::new();
        for (group, replica) in store.groups_on_disk()? {
            let last_index = log::last_log_id(&store, group)?.map(|id| id.index);
            let has_peers = has_peers(&store, group, replica)?;
            groups.push(SurvivingLog { group, last_index, has_peers });
        }
        let dropped = find_dropped_tails(path)
            .map_err(|error| RaftGroupError::Database(error.to_string()))?;
        Ok(Some(DamagedLog { path: path.to_owned(), dropped, groups }))
    }

    /// Drops the damaged record and all later ones.
    ///
    /// # Errors
    /// Those of [`LogStore::open`].
    pub fn truncate(self) -> Result<(), RaftGroupError> {
        let options = LogOptions::default();
        drop(RocksDbStore::open_as(&self.path, &options, OpenMode::Truncate)?);
        RocksDbStore::open(&self.path, &options).map(drop)
    }
}

/// Goes by the last membership in the log, or else by that of the state machine.
fn has_peers(store: &LogStore, group: GroupId, replica: ReplicaId) -> Result<bool, RaftGroupError> {
    let applied = match store.record(group, MetaKey::Shard)? {
        Some(record) => ShardState::decode(record)?.current_membership(),
        None => store.snapshot_meta(group)?.map(|meta| meta.last_membership).unwrap_or_default(),
    };
    let mut membership = applied.membership().clone();
    let (start, end) = keys::group_range(group);
    store.read(|disk| {
        disk.scan(keys::LOG, &start, &end, &mut |key, value| {
            if let EntryPayload::Membership(later) = log::decode(key, value)?.payload {
                membership = later;
            }
            Ok(true)
        })
    })?;
    Ok(membership.voter_ids().any(|voter| voter != replica.0))
}

fn find_dropped_tails(path: &Path) -> std::io::Result<Vec<DroppedTail>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        let number = entry
            .file_name()
            .to_str()
            .and_then(|name| name.strip_suffix(".log")?.parse::<u64>().ok());
        files.extend(number.map(|number| (number, entry.path())));
    }
    files.sort_unstable();
    let mut tails = Vec::new();
    for (_, file) in files {
        let content = std::fs::read(&file)?;
        let offset = if tails.is_empty() { wal_file::intact_len(&content) } else { 0 };
        let tail = &content[offset..];
        if !tail.is_empty() {
            let trailing_zeros = tail.iter().rev().take_while(|byte| **byte == 0).count();
            tails.push(DroppedTail { file, offset, bytes: tail.len(), trailing_zeros });
        }
    }
    Ok(tails)
}
