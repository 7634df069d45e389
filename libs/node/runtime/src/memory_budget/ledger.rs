//! Decides whether a query gets more memory now, or has to wait for it.
//!
//! A query does not know in advance how much it needs, so several large ones could each hold a part
//! of the budget and wait for the rest. The banker's algorithm prevents that: memory is only granted
//! if the largest root query can then still grow to the limit of one query. When that has finished,
//! the same holds for the next.
//!
//! Every query starts small, and keeps that memory while it waits to become large. So the largest one
//! does not count what small root queries hold, or it would wait for those that wait for it. If they
//! hold more than their quarter, the budget is exceeded by the difference until it ends.

use std::collections::BTreeMap;

/// The identity of a query within one process.
pub(super) type QueryId = u64;

/// The most that a small query holds, in bytes.
pub(super) const SMALL_MAX: u64 = 16 << 20;

/// How a query takes part in the budget. Small ones may use all of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemoryClass {
    /// A small part of another node's query.
    SmallPart,
    /// A large part of another node's query. That node may hold memory while it waits for the part,
    /// so the part only waits if the budget is used up.
    LargePart,
    /// A root query, with the bytes that it holds after the grant.
    Root(QueryId, u64),
}

#[derive(Debug)]
pub(super) struct MemoryLedger {
    limit: u64,
    reserved: u64,
    /// What the root queries hold while they run.
    roots: BTreeMap<QueryId, u64>,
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
        MemoryLedger { limit, reserved: 0, roots: BTreeMap::new() }
    }

    pub(super) const fn reserved(&self) -> u64 {
        self.reserved
    }

    /// Returns `false` if the query has to wait.
    pub(super) fn try_grant(&mut self, class: MemoryClass, bytes: u64) -> bool {
        let reserved = self.reserved.saturating_add(bytes);
        let fits = match class {
            MemoryClass::LargePart => reserved <= self.large_room(),
            MemoryClass::Root(query, held) if held > small_limit(self.limit) => {
                self.has_room_for_large_root(query, held, reserved)
            }
            MemoryClass::SmallPart | MemoryClass::Root(..) => reserved <= self.limit,
        };
        if fits {
            self.reserved = reserved;
            if let MemoryClass::Root(query, held) = class {
                self.roots.insert(query, held);
            }
        }
        fits
    }

    /// A quarter is for small queries alone.
    const fn large_room(&self) -> u64 {
        self.limit - self.limit / 4
    }

    /// `held` and `reserved` include the grant.
    fn has_room_for_large_root(&self, query: QueryId, held: u64, reserved: u64) -> bool {
        let others = self.roots.iter().filter(|(id, _)| **id != query).map(|(_, held)| *held);
        let is_large = |held: &u64| *held > small_limit(self.limit);
        let large = others.clone().filter(is_large).chain([held]);
        let (total, largest) = (large.clone().sum::<u64>(), large.max().unwrap_or(0));
        let ignored = if held == largest { others.filter(|of| !is_large(of)).sum() } else { 0 };
        total - largest + query_limit(self.limit) <= self.large_room()
            && reserved.saturating_sub(ignored) <= self.large_room()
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
