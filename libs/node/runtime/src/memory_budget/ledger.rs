//! Decides whether a query gets more memory now, or has to wait for it.
//!
//! A query does not know in advance how much it needs, so several large ones could each hold a part
//! of the budget and wait for the rest. The banker's algorithm prevents that: memory is only granted
//! if the largest root query can then still grow to the limit of one query. When that has finished,
//! the same holds for the next.

use std::collections::BTreeMap;

/// The identity of a query within one process.
pub(super) type QueryId = u64;

/// How a query takes part in the budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemoryClass {
    /// It may use the whole budget.
    Small,
    /// A large part of another node's query. That node may hold memory while it waits for the part,
    /// so the part only waits if the budget is used up.
    LargePart,
    /// A large root query, with the bytes that it holds after the grant.
    LargeRoot(QueryId, u64),
}

#[derive(Debug)]
pub(super) struct MemoryLedger {
    limit: u64,
    reserved: u64,
    /// What the large root queries hold while they run.
    roots: BTreeMap<QueryId, u64>,
}

/// The bytes that one query may hold.
pub(super) const fn query_limit(limit: u64) -> u64 {
    limit / 2
}

impl MemoryLedger {
    pub(super) const fn new(limit: u64) -> MemoryLedger {
        MemoryLedger { limit, reserved: 0, roots: BTreeMap::new() }
    }

    pub(super) const fn reserved(&self) -> u64 {
        self.reserved
    }

    /// Returns `false` if the query has to wait.
    pub(super) fn try_grant(&mut self, class: MemoryClass, bytes: u64) -> bool {
        // A quarter is for small queries alone.
        let large_room = self.limit - self.limit / 4;
        let room = if class == MemoryClass::Small { self.limit } else { large_room };
        if self.reserved.saturating_add(bytes) > room {
            return false;
        }
        if let MemoryClass::LargeRoot(query, held) = class {
            let others = self.roots.iter().filter(|(id, _)| **id != query).map(|(_, held)| *held);
            let all = others.chain([held]);
            let (total, largest) = (all.clone().sum::<u64>(), all.max().unwrap_or(0));
            if total - largest + query_limit(self.limit) > large_room {
                return false;
            }
            self.roots.insert(query, held);
        }
        self.reserved += bytes;
        true
    }

    pub(super) fn release(&mut self, query: QueryId, bytes: u64) {
        self.reserved -= bytes;
        if let Some(held) = self.roots.remove(&query).filter(|held| *held > bytes) {
            self.roots.insert(query, held - bytes);
        }
    }

    /// Records that a query grows no further. Its response may still hold memory.
    pub(super) fn finish(&mut self, query: QueryId) {
        self.roots.remove(&query);
    }
}
