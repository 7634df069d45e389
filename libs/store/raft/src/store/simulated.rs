//! An in-memory disk for simulations. A crash loses a suffix of the unsynced writes. Syncs take
//! time and can fail.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_runtime::Rng;
use parking_lot::Mutex;

use super::disk::{KeyValueStore, KeyValueVisitor};
use super::keys;
use super::write_op::WriteOp;
use crate::error::RaftGroupError;
use crate::ids::GroupId;

type SimulatedEntries = BTreeMap<(&'static str, Vec<u8>), Bytes>;

/// A disk that outlives the processes that open it. Cheap to clone; clones are the same disk.
#[derive(Clone)]
pub struct SimulatedDisk(Arc<Mutex<SimulatedDiskState>>);

struct SimulatedDiskState {
    rng: Rng,
    /// The contents that reads see.
    cached: SimulatedEntries,
    /// The contents that survive any crash.
    durable: SimulatedEntries,
    /// The writes in between, oldest first.
    unsynced: Vec<Vec<WriteOp>>,
    /// The keys of the log entries that were written and not erased, even if they are deleted.
    unerased: BTreeSet<Vec<u8>>,
    /// An epoch that invalidates earlier handles.
    opened: u64,
    sync_min: Duration,
    sync_max: Duration,
    fail_next_sync: bool,
    skips_syncs_of_entries: bool,
    drops_votes: bool,
}

impl SimulatedDisk {
    /// An empty disk.
    pub fn new(rng: Rng) -> SimulatedDisk {
        SimulatedDisk(Arc::new(Mutex::new(SimulatedDiskState {
            rng,
            cached: SimulatedEntries::new(),
            durable: SimulatedEntries::new(),
            unsynced: Vec::new(),
            unerased: BTreeSet::new(),
            opened: 0,
            sync_min: Duration::from_micros(200),
            sync_max: Duration::from_millis(3),
            fail_next_sync: false,
            skips_syncs_of_entries: false,
            drops_votes: false,
        })))
    }

    /// How long a sync takes, at least and at most.
    pub fn set_sync_time(&self, min: Duration, max: Duration) {
        let mut state = self.0.lock();
        (state.sync_min, state.sync_max) = (min, max.max(min));
    }

    /// The next sync fails, once.
    pub fn fail_next_sync(&self) {
        self.0.lock().fail_next_sync = true;
    }

    /// An injected bug: from now on, writes with log entries are not synced.
    pub fn skip_syncs_of_entries(&self) {
        self.0.lock().skips_syncs_of_entries = true;
    }

    /// An injected bug: from now on, votes are not saved.
    pub fn drop_votes(&self) {
        self.0.lock().drops_votes = true;
    }

    /// Simulates a power failure: a random prefix of the unsynced writes survives. Open handles
    /// become invalid.
    pub fn crash(&self) {
        let mut state = self.0.lock();
        let unsynced = std::mem::take(&mut state.unsynced);
        let most = u64::try_from(unsynced.len()).unwrap_or(u64::MAX);
        let kept = usize::try_from(state.rng.below(most.saturating_add(1))).unwrap_or(0);
        for op in unsynced.iter().take(kept).flatten() {
            apply_op(&mut state.durable, op);
        }
        state.cached = state.durable.clone();
        state.opened += 1;
        state.fail_next_sync = false;
    }

    /// Simulates replacing the disk by an empty one.
    pub fn wipe(&self) {
        let mut state = self.0.lock();
        state.cached.clear();
        state.durable.clear();
        state.unsynced.clear();
        state.unerased.clear();
        state.opened += 1;
    }

    /// How many log entries of shards it holds.
    pub fn shard_entries(&self) -> usize {
        let (state, metastore) = (self.0.lock(), GroupId::metastore().to_bytes());
        let entries = state.cached.keys().filter(|(family, _)| *family == keys::LOG);
        entries.filter(|(_, key)| !key.starts_with(&metastore)).count()
    }

    /// The lowest index of which the disk has bytes in the log of a group, purged or not.
    pub fn first_unerased(&self, group: GroupId) -> Option<u64> {
        let (start, end) = keys::group_range(group);
        keys::entry_index(self.0.lock().unerased.range(start..end).next()?)
    }

    pub(super) fn open(&self) -> OpenSimulatedDisk {
        let mut state = self.0.lock();
        state.opened += 1;
        OpenSimulatedDisk { disk: self.clone(), opened: state.opened }
    }
}

impl std::fmt::Debug for SimulatedDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SimulatedDisk")
    }
}

/// The handle of one process to a simulated disk.
#[derive(Clone)]
pub(super) struct OpenSimulatedDisk {
    disk: SimulatedDisk,
    opened: u64,
}

impl OpenSimulatedDisk {
    fn with_state<T>(
        &self,
        work: impl FnOnce(&mut SimulatedDiskState) -> Result<T, RaftGroupError>,
    ) -> Result<T, RaftGroupError> {
        let mut state = self.disk.0.lock();
        if state.opened != self.opened {
            return Err(RaftGroupError::Closed);
        }
        work(&mut state)
    }

    /// How long the next sync takes.
    pub(super) fn sync_time(&self) -> Duration {
        let state = self.disk.0.lock();
        let more = state.sync_max.saturating_sub(state.sync_min);
        let more = u64::try_from(more.as_nanos()).unwrap_or(u64::MAX);
        state.sync_min + Duration::from_nanos(state.rng.below(more.saturating_add(1)))
    }
}

impl KeyValueStore for OpenSimulatedDisk {
    fn get(&self, family: &'static str, key: &[u8]) -> Result<Option<Bytes>, RaftGroupError> {
        self.with_state(|state| Ok(state.cached.get(&(family, key.to_vec())).cloned()))
    }

    fn scan(
        &self,
        family: &'static str,
        start: &[u8],
        end: &[u8],
        visit: &mut KeyValueVisitor<'_>,
    ) -> Result<(), RaftGroupError> {
        self.with_state(|state| {
            for ((_, key), value) in range(&state.cached, family, start, end) {
                if !visit(key, value)? {
                    break;
                }
            }
            Ok(())
        })
    }

    fn last(
        &self,
        family: &'static str,
        start: &[u8],
        end: &[u8],
    ) -> Result<Option<(Bytes, Bytes)>, RaftGroupError> {
        self.with_state(|state| {
            let last = range(&state.cached, family, start, end).next_back();
            Ok(last.map(|((_, key), value)| (Bytes::copy_from_slice(key), value.clone())))
        })
    }

    fn write(
        &self,
        ops: &mut dyn Iterator<Item = &WriteOp>,
        sync: bool,
    ) -> Result<(), RaftGroupError> {
        self.with_state(|state| {
            let ops: Vec<WriteOp> =
                ops.filter(|op| !(state.drops_votes && is_vote(op))).cloned().collect();
            let is_skipped = state.skips_syncs_of_entries && ops.iter().any(is_entry);
            for op in &ops {
                apply_op(&mut state.cached, op);
                if let WriteOp::Put { family: keys::LOG, key, .. } = op {
                    state.unerased.insert(key.clone());
                }
            }
            if !ops.is_empty() {
                state.unsynced.push(ops);
            }
            if !sync || is_skipped {
                return Ok(());
            }
            if std::mem::take(&mut state.fail_next_sync) {
                return Err(RaftGroupError::Database("the sync failed".to_owned()));
            }
            for op in std::mem::take(&mut state.unsynced).iter().flatten() {
                apply_op(&mut state.durable, op);
            }
            Ok(())
        })
    }

    fn drop_files(&self, _: &'static str, _: &[u8], _: &[u8]) -> Result<(), RaftGroupError> {
        Ok(())
    }

    fn erase_deleted(&self) -> Result<(), RaftGroupError> {
        self.with_state(|state| {
            let SimulatedDiskState { unerased, cached, durable, .. } = state;
            unerased.retain(|key| {
                let key = (keys::LOG, key.clone());
                cached.contains_key(&key) || durable.contains_key(&key)
            });
            Ok(())
        })
    }
}

fn is_entry(op: &WriteOp) -> bool {
    matches!(op, WriteOp::Put { family: keys::LOG, .. })
}

fn is_vote(op: &WriteOp) -> bool {
    let WriteOp::Put { family: keys::META, key, .. } = op else { return false };
    keys::record_group(key, keys::MetaKey::Vote).is_some()
}

fn apply_op(content: &mut SimulatedEntries, op: &WriteOp) {
    match op {
        WriteOp::Put { family, key, value } => {
            content.insert((family, key.clone()), Bytes::copy_from_slice(value));
        }
        WriteOp::Delete { family, key } => {
            content.remove(&(*family, key.clone()));
        }
        WriteOp::DeleteRange { family, start, end } => {
            let gone: Vec<_> =
                range(content, family, start, end).map(|(key, _)| key.clone()).collect();
            for key in gone {
                content.remove(&key);
            }
        }
    }
}

fn range<'a>(
    content: &'a SimulatedEntries,
    family: &'static str,
    start: &[u8],
    end: &[u8],
) -> impl DoubleEndedIterator<Item = (&'a (&'static str, Vec<u8>), &'a Bytes)> {
    // A range that ends before it begins is empty, not a panic.
    let start = start.min(end);
    let start = Bound::Included((family, start.to_vec()));
    content.range((start, Bound::Excluded((family, end.to_vec()))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn op(value: u8) -> WriteOp {
        WriteOp::put_record(GroupId::metastore(), keys::MetaKey::Vote, vec![value])
    }

    fn value(disk: &OpenSimulatedDisk) -> Option<u8> {
        let key = keys::meta_key(GroupId::metastore(), keys::MetaKey::Vote);
        disk.get(keys::META, &key).unwrap().map(|value| value[0])
    }

    #[test]
    fn the_simulated_disk_passes_the_conformance_suite() {
        crate::store::disk::conformance::check(&SimulatedDisk::new(Rng::seeded(1)).open());
    }

    #[test]
    fn a_crash_keeps_what_was_synced_and_some_of_what_came_after() {
        let mut seen = std::collections::BTreeSet::new();
        for seed in 0..50 {
            let disk = SimulatedDisk::new(Rng::seeded(seed));
            let open = disk.open();
            open.write(&mut [op(1)].iter(), true).unwrap();
            open.write(&mut [op(2)].iter(), false).unwrap();
            open.write(&mut [op(3)].iter(), false).unwrap();
            assert_eq!(value(&open), Some(3));
            disk.crash();
            assert_eq!(open.write(&mut [op(4)].iter(), true), Err(RaftGroupError::Closed));
            seen.extend(value(&disk.open()));
        }
        assert_eq!(seen.into_iter().collect::<Vec<_>>(), [1, 2, 3]);
    }

    #[test]
    fn a_failed_sync_promises_nothing() {
        let disk = SimulatedDisk::new(Rng::seeded(3));
        let open = disk.open();
        disk.fail_next_sync();
        assert!(open.write(&mut [op(1)].iter(), true).is_err());
        assert!(open.write(&mut [op(2)].iter(), true).is_ok());
        disk.crash();
        assert_eq!(value(&disk.open()), Some(2));
        disk.wipe();
        assert!(disk.0.lock().cached.is_empty());
    }
}
