//! The log of one group: openraft's storage contract on top of the shared [`LogStore`], with the
//! newest entries kept in memory, because openraft reads every entry back to apply and to send it.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::codec::{self, EntryMsg, LogIdMsg};
use crate::error::RaftGroupError;
use crate::ids::GroupId;
use crate::runtime;
use crate::store::keys::{self, MetaKey};
use crate::store::{LogStore, SyncMode, WriteOp};
use crate::types::{RaftEntry, RaftLogId, RaftTypeConfig, RaftVote};

/// The newest entries that all groups of a process keep in memory together, in bytes. Each gets an
/// equal share.
const TAILS_BYTES_MAX: usize = 32 << 20;

/// Size limits for caching and replicating a log.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LogLimits {
    /// The newest entries kept in memory, in bytes; one is kept in any case.
    pub(crate) tail_bytes_max: usize,
    /// Entries in one message to a follower, in bytes; one is sent in any case.
    pub(crate) replicate_bytes_max: usize,
}

/// One group's log, shared by openraft's tasks and the readers of committed entries.
pub(crate) struct GroupLog {
    store: Arc<LogStore>,
    group: GroupId,
    limits: LogLimits,
    state: Mutex<GroupLogState>,
}

/// The ends of the log and its newest entries. The tail has no holes and ends with the last entry.
#[derive(Default)]
struct GroupLogState {
    purged: Option<RaftLogId>,
    last: Option<RaftLogId>,
    tail: VecDeque<RaftEntry>,
    tail_bytes: usize,
}

impl GroupLogState {
    fn push(&mut self, entries: Vec<RaftEntry>, tail_bytes_max: usize) {
        for entry in entries {
            self.last = Some(entry.log_id);
            self.tail_bytes += codec::entry_bytes(&entry);
            self.tail.push_back(entry);
        }
        while self.tail_bytes > tail_bytes_max && self.tail.len() > 1 {
            self.pop_front();
        }
    }

    fn pop_front(&mut self) {
        if let Some(entry) = self.tail.pop_front() {
            self.tail_bytes -= codec::entry_bytes(&entry);
        }
    }

    fn truncate(&mut self, since: u64, last: Option<RaftLogId>) {
        while self.tail.back().is_some_and(|entry| entry.log_id.index >= since) {
            let dropped = self.tail.pop_back().map_or(0, |entry| codec::entry_bytes(&entry));
            self.tail_bytes -= dropped;
        }
        self.last = last;
    }

    fn purge(&mut self, upto: RaftLogId) {
        self.purged = self.purged.max(Some(upto));
        self.last = self.last.max(Some(upto));
        while self.tail.front().is_some_and(|entry| entry.log_id.index <= upto.index) {
            self.pop_front();
        }
    }

    /// The entries from `start` on, if the tail holds the first of them.
    fn read_from_tail(
        &self,
        start: u64,
        end: u64,
        budget: &mut ReadLimit,
    ) -> Option<Vec<RaftEntry>> {
        let first = self.tail.front()?.log_id.index;
        let skip = usize::try_from(start.checked_sub(first)?).ok()?;
        let wanted = self.tail.iter().skip(skip).take_while(|entry| entry.log_id.index < end);
        Some(wanted.take_while(|entry| budget.admits(entry)).cloned().collect())
    }
}

/// A limit in bytes that lets at least one entry pass.
struct ReadLimit {
    bytes_left: Option<usize>,
    used: bool,
}

impl ReadLimit {
    fn new(bytes_max: Option<usize>) -> ReadLimit {
        ReadLimit { bytes_left: bytes_max, used: false }
    }

    fn admits(&mut self, entry: &RaftEntry) -> bool {
        let bytes = codec::entry_bytes(entry);
        let admitted = match &mut self.bytes_left {
            None => true,
            Some(left) if *left >= bytes => {
                *left -= bytes;
                true
            }
            Some(left) => {
                *left = 0;
                !self.used
            }
        };
        self.used = true;
        admitted
    }
}

impl GroupLog {
    /// Opens the group's log where its last writes left it.
    pub(crate) fn open(
        store: Arc<LogStore>,
        group: GroupId,
        limits: LogLimits,
    ) -> Result<Arc<GroupLog>, RaftGroupError> {
        let purged = purged(&store, group)?;
        let last = last_log_id(&store, group)?;
        let state = GroupLogState { purged, last, ..GroupLogState::default() };
        store.open_logs.fetch_add(1, Ordering::Relaxed);
        Ok(Arc::new(GroupLog { store, group, limits, state: Mutex::new(state) }))
    }

    pub(crate) fn store(&self) -> &Arc<LogStore> {
        &self.store
    }

    /// The last entry that was purged.
    pub(crate) fn purged(&self) -> Option<RaftLogId> {
        self.state.lock().purged
    }

    /// The last entry that is on disk, or was before it was purged.
    pub(crate) fn last(&self) -> Option<RaftLogId> {
        self.state.lock().last
    }

    /// The entries in `start..end` that exist, in order; with a limit, the first of them that fit
    /// and at least one.
    pub(crate) async fn entries(
        self: &Arc<Self>,
        start: u64,
        end: u64,
        bytes_max: Option<usize>,
    ) -> Result<Vec<RaftEntry>, RaftGroupError> {
        let mut budget = ReadLimit::new(bytes_max);
        let (start, end) = {
            let state = self.state.lock();
            let last_next = state.last.map_or(0, |last| last.index + 1);
            let first = state.purged.map_or(0, |purged| purged.index + 1);
            let (start, end) = (start.max(first), end.min(last_next));
            if start >= end {
                return Ok(Vec::new());
            }
            if let Some(entries) = state.read_from_tail(start, end, &mut budget) {
                return Ok(entries);
            }
            (start, end)
        };
        let log = Arc::clone(self);
        runtime::blocking(move || log.read_from_disk(start, end, &mut budget)).await
    }

    fn read_from_disk(
        &self,
        start: u64,
        end: u64,
        budget: &mut ReadLimit,
    ) -> Result<Vec<RaftEntry>, RaftGroupError> {
        let (start, end) = (keys::entry_key(self.group, start), keys::entry_key(self.group, end));
        let mut entries = Vec::new();
        self.store.read(|disk| {
            disk.scan(keys::LOG, &start, &end, &mut |key, value| {
                let entry = decode(key, value)?;
                let admitted = budget.admits(&entry);
                if admitted {
                    entries.push(entry);
                }
                Ok(admitted)
            })
        })?;
        Ok(entries)
    }

    fn tail_bytes_max(&self) -> usize {
        let share = TAILS_BYTES_MAX / self.store.open_logs.load(Ordering::Relaxed).max(1);
        self.limits.tail_bytes_max.min(share)
    }

    async fn append(&self, entries: Vec<RaftEntry>) -> Result<(), RaftGroupError> {
        let ops = entries.iter().map(|entry| WriteOp::Put {
            family: keys::LOG,
            key: keys::entry_key(self.group, entry.log_id.index),
            value: codec::frame(&codec::entry_to_msg(entry)),
        });
        self.store.write(ops.collect(), SyncMode::Yes).await?;
        self.state.lock().push(entries, self.tail_bytes_max());
        Ok(())
    }

    /// Deletes the entries after `last`.
    async fn truncate(&self, last: Option<RaftLogId>) -> Result<(), RaftGroupError> {
        let since = last.map_or(0, |last| last.index + 1);
        if self.last().is_none_or(|stored| stored.index < since) {
            return Ok(());
        }
        let start = keys::entry_key(self.group, since);
        let (_, end) = keys::group_range(self.group);
        self.store
            .write(vec![WriteOp::DeleteRange { family: keys::LOG, start, end }], SyncMode::Yes)
            .await?;
        self.state.lock().truncate(since, last);
        Ok(())
    }

    /// Deletes the entries up to `upto`; the marker and the deletion are one write.
    async fn purge(self: &Arc<Self>, upto: RaftLogId) -> Result<(), RaftGroupError> {
        // Updated before the write, so that a reader who finds no entry sees that it was purged.
        let purged = {
            let mut state = self.state.lock();
            let purged = state.purged;
            state.purge(upto);
            purged
        };
        // Starts where the last purge ended, not at 0. With thousands of deleted ranges that
        // overlap, the database slows down, and may even stop for minutes.
        let deleted = purged.filter(|purged| *purged < upto);
        let start = keys::entry_key(self.group, deleted.map_or(0, |purged| purged.index + 1));
        let end = keys::entry_key(self.group, upto.index + 1);
        let marker = codec::frame(&codec::log_id_to_msg(upto));
        let ops = vec![
            WriteOp::put_record(self.group, MetaKey::Purged, marker),
            WriteOp::DeleteRange { family: keys::LOG, start, end },
        ];
        // Synced, since files are unlinked next: without the marker the log would have a hole.
        self.store.write(ops, SyncMode::Yes).await?;
        let store = Arc::clone(&self.store);
        let (first, last) =
            (keys::entry_key(self.group, 0), keys::entry_key(self.group, upto.index));
        runtime::blocking(move || store.drop_files(first, last)).await
    }

    fn committed(&self) -> Result<Option<RaftLogId>, RaftGroupError> {
        let Some(record) = self.store.record(self.group, MetaKey::Committed)? else {
            return Ok(None);
        };
        let id = codec::log_id_from_msg(&codec::unframe::<LogIdMsg>("committed id", record)?)?;
        Ok(Some(id).min(self.state.lock().last))
    }
}

impl Drop for GroupLog {
    fn drop(&mut self) {
        self.store.open_logs.fetch_sub(1, Ordering::Relaxed);
    }
}

pub(crate) fn purged(
    store: &LogStore,
    group: GroupId,
) -> Result<Option<RaftLogId>, RaftGroupError> {
    let Some(record) = store.record(group, MetaKey::Purged)? else { return Ok(None) };
    Ok(Some(codec::log_id_from_msg(&codec::unframe::<LogIdMsg>("purge marker", record)?)?))
}

/// Where the group's log on disk ends, whether its last entry is still there or purged.
pub(crate) fn last_log_id(
    store: &LogStore,
    group: GroupId,
) -> Result<Option<RaftLogId>, RaftGroupError> {
    let (start, end) = keys::group_range(group);
    let newest = store.read(|disk| disk.last(keys::LOG, &start, &end))?;
    let newest = newest.map(|(key, value)| decode(&key, &value)).transpose()?;
    Ok(newest.map(|entry| entry.log_id).max(purged(store, group)?))
}

pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<RaftEntry, RaftGroupError> {
    let msg: EntryMsg = codec::unframe("log entry", Bytes::copy_from_slice(value))?;
    let entry = codec::entry_from_msg(msg)?;
    if keys::entry_index(key) != Some(entry.log_id.index) {
        return Err(RaftGroupError::corrupt(
            "log entry",
            format!("it is at the wrong position: {}", entry.log_id),
        ));
    }
    Ok(entry)
}

/// The log as openraft writes and reads it.
#[derive(Clone)]
pub(crate) struct LogStorage {
    log: Arc<GroupLog>,
    gate: Option<watch::Receiver<u64>>,
    committed: CommittedIdStorage,
}

/// Whether the ID of the last committed entry is kept on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CommittedIdStorage {
    /// The state machine starts from an old snapshot, and replays up to the committed ID.
    Kept,
    /// The state machine persists its own applied index.
    NotNeeded,
}

impl LogStorage {
    /// `gate` is the index that the state machine has reached durably. Purges wait for it, because
    /// openraft starts to purge before a received snapshot is installed. A crash in between would
    /// leave a log that starts after the end of the state machine.
    pub(crate) fn new(
        log: Arc<GroupLog>,
        gate: Option<watch::Receiver<u64>>,
        committed: CommittedIdStorage,
    ) -> LogStorage {
        LogStorage { log, gate, committed }
    }
}

impl RaftLogReader<RaftTypeConfig> for LogStorage {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<RaftEntry>> {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(start) => start.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(end) => end.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        self.log.entries(start, end, None).await.map_err(io::Error::other)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> io::Result<Vec<RaftEntry>> {
        let limit = Some(self.log.limits.replicate_bytes_max);
        self.log.entries(start, end, limit).await.map_err(io::Error::other)
    }

    async fn read_vote(&mut self) -> io::Result<Option<RaftVote>> {
        self.log.store.vote(self.log.group).map_err(io::Error::other)
    }
}

impl RaftLogStorage<RaftTypeConfig> for LogStorage {
    type LogReader = LogStorage;

    async fn get_log_state(&mut self) -> io::Result<LogState<RaftTypeConfig>> {
        let state = self.log.state.lock();
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last })
    }

    async fn get_log_reader(&mut self) -> LogStorage {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &RaftVote) -> io::Result<()> {
        let value = codec::frame(&codec::vote_to_msg(vote));
        let op = WriteOp::put_record(self.log.group, MetaKey::Vote, value);
        let written = self.log.store.write(vec![op], SyncMode::Yes).await;
        written.map_err(io::Error::other)
    }

    async fn save_committed(&mut self, committed: Option<RaftLogId>) -> io::Result<()> {
        let (CommittedIdStorage::Kept, Some(id)) = (self.committed, committed) else {
            return Ok(());
        };
        let value = codec::frame(&codec::log_id_to_msg(id));
        let op = WriteOp::put_record(self.log.group, MetaKey::Committed, value);
        self.log.store.write_unsynced(vec![op]).map_err(io::Error::other)
    }

    async fn read_committed(&mut self) -> io::Result<Option<RaftLogId>> {
        match self.committed {
            CommittedIdStorage::Kept => self.log.committed().map_err(io::Error::other),
            CommittedIdStorage::NotNeeded => Ok(None),
        }
    }

    async fn append<I>(&mut self, entries: I, done: IOFlushed<RaftTypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<RaftEntry> = entries.into_iter().collect();
        self.log.append(entries).await.map_err(io::Error::other)?;
        done.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<RaftLogId>) -> io::Result<()> {
        self.log.truncate(last).await.map_err(io::Error::other)
    }

    async fn purge(&mut self, upto: RaftLogId) -> io::Result<()> {
        if let Some(gate) = &mut self.gate
            && gate.wait_for(|reached| *reached >= upto.index).await.is_err()
        {
            return Err(io::Error::other("the state machine has stopped"));
        }
        self.log.purge(upto).await.map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests;
