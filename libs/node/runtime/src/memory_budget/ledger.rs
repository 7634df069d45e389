//! Decides whether a query gets more memory now, or has to wait for it.
//!
//! A query does not know in advance how much it needs, and keeps its memory while it waits for more,
//! or for a call to another node. Two rules keep a cluster of such queries free of deadlocks:
//!
//! 1. The large queries of a [level](QueryLevel) always leave room for the largest of them to grow to
//!    the limit of one query. This is the banker's algorithm.
//! 2. In each level, one query has *priority*: the largest with a permit or, if none has one, the
//!    largest. It ignores the memory of queries that may be waiting for it, which are the small ones
//!    of its level, and all of higher levels. The budget can be exceeded by what it ignores.
//!
//! So the query with priority waits only for lower levels, and for responses that are being sent.
//! Calls only go to lower levels, and each level has its own permits. Hence on every node some leaf
//! can always go on, and all leaves finish. Then the same holds for groups of shards, and then for
//! roots.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clew_model::inject_bug;

/// The identity of a query within one process. Later queries have higher ones.
pub(super) type QueryId = u64;

/// The most that a small query holds, in bytes.
pub(super) const SMALL_MAX: u64 = 16 << 20;

/// The place of a query between the leaves and the root.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum QueryLevel {
    Leaf,
    ShardGroup,
    Root,
}

/// A running query that has asked for memory.
#[derive(Debug, Clone, Copy)]
pub(super) struct LedgerEntry {
    pub(super) level: QueryLevel,
    /// Whether it may be large.
    pub(super) has_permit: bool,
    pub(super) held: u64,
}

#[derive(Debug)]
pub(super) struct MemoryLedger {
    limit: u64,
    /// By running queries, and by the responses of finished ones.
    reserved: u64,
    running: BTreeMap<QueryId, LedgerEntry>,
}

/// The bytes that one query may hold.
pub(super) const fn query_limit(limit: u64) -> u64 {
    limit / 2
}

/// Up to these bytes, a query is small.
pub(super) fn small_limit(limit: u64) -> u64 {
    (limit / 64).min(SMALL_MAX)
}

impl MemoryLedger {
    pub(super) const fn new(limit: u64) -> MemoryLedger {
        MemoryLedger { limit, reserved: 0, running: BTreeMap::new() }
    }

    pub(super) const fn reserved(&self) -> u64 {
        self.reserved
    }

    /// Returns `false` if the query has to wait. `entry` is its state before the grant.
    pub(super) fn try_grant(&mut self, query: QueryId, entry: LedgerEntry, bytes: u64) -> bool {
        let known = self.running.entry(query).or_insert(entry);
        known.has_permit |= entry.has_permit;
        let grown = LedgerEntry { held: known.held.saturating_add(bytes), ..*known };
        let reserved = self.reserved.saturating_add(bytes);
        let is_large = self.is_large(grown);
        let room = if is_large { self.large_room() } else { self.limit };
        let fits = (!is_large || self.leaves_room_for_largest(query, grown))
            && (reserved <= room
                || reserved.saturating_sub(self.ignored_by(query, grown.level)) <= room);
        inject_bug!("bug::leaves_take_all_memory", let fits = if grown.level == QueryLevel::Leaf { reserved <= room } else { fits });
        if fits {
            self.reserved = reserved;
            self.running.insert(query, grown);
        }
        fits
    }

    fn is_large(&self, entry: LedgerEntry) -> bool {
        entry.held > small_limit(self.limit)
    }

    /// A quarter is for small queries alone.
    const fn large_room(&self) -> u64 {
        self.limit - self.limit / 4
    }

    fn others(&self, query: QueryId) -> impl Iterator<Item = LedgerEntry> + Clone {
        self.running.iter().filter(move |(id, _)| **id != query).map(|(_, entry)| *entry)
    }

    /// The first rule.
    fn leaves_room_for_largest(&self, query: QueryId, grown: LedgerEntry) -> bool {
        let peers =
            self.others(query).filter(|other| other.level == grown.level && self.is_large(*other));
        let sizes = peers.chain([grown]).map(|entry| entry.held);
        let (total, largest) = (sizes.clone().sum::<u64>(), sizes.max().unwrap_or(0));
        total - largest + query_limit(self.limit) <= self.large_room()
    }

    /// The second rule: the reserved bytes that a query does not wait for.
    fn ignored_by(&self, query: QueryId, level: QueryLevel) -> u64 {
        let peers = self.running.iter().filter(|(_, entry)| entry.level == level);
        let first = peers.max_by_key(|(id, entry)| (entry.has_permit, entry.held, Reverse(**id)));
        if first.is_none_or(|(id, _)| *id != query) {
            return 0;
        }
        let may_wait_for_it = |other: &LedgerEntry| {
            other.level > level || other.level == level && !self.is_large(*other)
        };
        self.others(query).filter(may_wait_for_it).map(|other| other.held).sum()
    }

    pub(super) fn release(&mut self, query: QueryId, bytes: u64) {
        self.reserved -= bytes;
        if let Some(entry) = self.running.get_mut(&query) {
            entry.held = entry.held.saturating_sub(bytes);
        }
    }

    /// Records that a query has ended. Its response may still hold memory.
    pub(super) fn finish(&mut self, query: QueryId) {
        self.running.remove(&query);
    }
}
