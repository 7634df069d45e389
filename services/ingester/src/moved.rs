//! Moved traces: those whose home has changed because shards were added (docs/design/cluster.md).
//!
//! A former home marks whatever it still gets of them. The new home [probes](crate::moved_check)
//! the former ones for what they got before.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clew_block::SpanTable;
use clew_catalog::Generation;
use clew_cluster_client::ProbeDepth;
use clew_model::{TenantId, TraceId, UnixNanos, inject_bug};
use clew_ring::{Ring, ShardId, TenantRing};
use clew_runtime::Clock;
use parking_lot::Mutex;

use crate::late::current_starts;
use crate::split::RecentFlushes;

/// The generations of the shard map, prepared for look-ups.
#[derive(Debug)]
struct ShardMapHistory {
    generations: Vec<Generation>,
    rings: Vec<Ring>,
    /// When this process first used it, on the monotonic clock.
    first_used: Duration,
}

/// Shares the rings between the shards of a process.
#[derive(Debug, Default)]
pub(crate) struct MapHistoryCache {
    latest: Mutex<Option<Arc<ShardMapHistory>>>,
    /// A restore has lost the earlier generations.
    is_guessed: AtomicBool,
}

impl MapHistoryCache {
    pub(crate) fn set_guessed(&self, is_guessed: bool) {
        self.is_guessed.store(is_guessed, Ordering::Release);
    }

    /// `None` unless shards were added.
    pub(crate) fn detector(
        &self,
        shard: ShardId,
        generations: &[Generation],
        recent: &RecentFlushes,
        clock: &Clock,
    ) -> Option<MovedTraceDetector> {
        let [_, .., newest] = generations else { return None };
        let now = clock.monotonic();
        let mut latest = self.latest.lock();
        latest.take_if(|history| history.generations != generations);
        let history = latest.get_or_insert_with(|| {
            let rings = generations.iter().map(|known| Ring::new(known.map.clone())).collect();
            Arc::new(ShardMapHistory { generations: generations.to_vec(), rings, first_used: now })
        });
        let age = now.saturating_sub(history.first_used);
        Some(MovedTraceDetector {
            shard,
            generation: newest.map.generation(),
            history: Arc::clone(history),
            until: newest.switched_by(recent.horizon()),
            is_recent: age < recent.horizon().saturating_add(Generation::SWITCH_MAX),
            is_guessed: self.is_guessed.load(Ordering::Acquire),
            current: current_starts(recent, clock.now_unix()),
        })
    }
}

/// Recognises the moved traces among those that a shard gets.
#[derive(Debug, Clone)]
pub(crate) struct MovedTraceDetector {
    shard: ShardId,
    /// The newest generation.
    pub(crate) generation: u64,
    history: Arc<ShardMapHistory>,
    /// Spans that start later are beyond the horizon of those in former homes.
    until: UnixNanos,
    /// Whether the switch may lie within the horizon. Then `until` is ignored, because it relies on
    /// wall clocks.
    is_recent: bool,
    is_guessed: bool,
    current: RangeInclusive<u64>,
}

impl MovedTraceDetector {
    pub(crate) fn homes(&self, tenant: &TenantId) -> TraceHomes {
        let rings = self.history.rings.iter().map(|ring| ring.tenant(tenant, 0)).collect();
        TraceHomes { shard: self.shard, rings }
    }

    /// Marks the traces of new rows that have moved away, and adds those that have moved here to
    /// `moved`. Returns the number of new marks.
    pub(crate) fn inspect_rows(
        &self,
        tenant: &TenantId,
        spans: &mut SpanTable,
        rows: Range<u32>,
        moved: &mut MovedTraces,
    ) -> u64 {
        let (homes, mut marked) = (self.homes(tenant), 0);
        for row in rows {
            let trace = spans.trace_of_row(row).filter(|trace| !spans.is_split(*trace));
            let Some(trace) = trace else { continue };
            let Some((id, (start, _))) = spans.trace_id(trace).zip(spans.row_start_end(row)) else {
                continue;
            };
            let is_near = start <= self.until.0;
            if homes.is_away(id) || (self.is_guessed && is_near) {
                spans.mark_split(trace);
                marked += 1;
            } else if (is_near || self.is_recent) && homes.former(id).next().is_some() {
                moved.add_span(id, row, self.current.contains(&start));
            }
        }
        marked
    }
}

/// The homes of a tenant's traces, as one shard sees them.
pub(crate) struct TraceHomes {
    shard: ShardId,
    /// Oldest first.
    rings: Vec<TenantRing>,
}

impl TraceHomes {
    fn is_away(&self, id: TraceId) -> bool {
        inject_bug!("bug::former_home_unmarked", return false);
        self.rings.last().is_some_and(|ring| ring.candidate_shards(id).home != self.shard)
    }

    /// The homes of the trace before this shard. They may repeat.
    pub(crate) fn former(&self, id: TraceId) -> impl Iterator<Item = ShardId> {
        let homes = self.rings.iter().map(move |ring| ring.candidate_shards(id).home);
        homes.take_while(|home| *home != self.shard)
    }
}

/// The traces of a table that have moved here.
#[derive(Debug, Default)]
pub(crate) struct MovedTraces {
    known: BTreeSet<TraceId>,
    undecided: BTreeMap<TraceId, UndecidedTrace>,
}

/// A trace that may be in a former home.
#[derive(Debug)]
struct UndecidedTrace {
    /// Its last row that calls for a probe.
    row: u32,
    is_probed: bool,
}

impl MovedTraces {
    /// Any probe covers all current spans. For others, it depends on their times.
    fn add_span(&mut self, id: TraceId, row: u32, is_current: bool) {
        let is_covered = is_current && self.known.contains(&id);
        if !is_covered {
            self.known.insert(id);
            self.undecided.insert(id, UndecidedTrace { row, is_probed: false });
        }
    }

    /// The traces that may be in a former home.
    pub(crate) fn undecided(&self) -> impl Iterator<Item = TraceId> {
        self.undecided.keys().copied()
    }

    /// The traces about which a probe of this depth can tell more.
    pub(crate) fn to_probe(&self, depth: ProbeDepth) -> Vec<TraceId> {
        let traces = self.undecided.iter();
        let due = traces.filter(|(_, trace)| depth == ProbeDepth::Bucket || !trace.is_probed);
        due.map(|(id, _)| *id).collect()
    }

    /// Records the result of a probe that was made when the table had `rows`.
    pub(crate) fn record_probe(&mut self, id: TraceId, rows: u32, is_found: bool) {
        inject_bug!("bug::moved_is_split", let is_found = true);
        let Some(trace) = self.undecided.get_mut(&id).filter(|trace| trace.row < rows) else {
            return;
        };
        trace.is_probed = true;
        if !is_found {
            self.undecided.remove(&id);
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        // The nodes of a B-tree are at least half full.
        (self.known.len() + self.undecided.len()) * 2 * size_of::<(TraceId, UndecidedTrace)>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_spans_of_other_times_need_another_probe() {
        let (mut moved, id) = (MovedTraces::default(), TraceId([1; 16]));
        moved.add_span(id, 0, true);
        moved.add_span(id, 1, false);
        moved.record_probe(id, 1, false);
        assert_eq!(moved.to_probe(ProbeDepth::Memory), [id], "the probe knew only the first span");
        moved.record_probe(id, 2, false);
        moved.add_span(id, 2, true);
        assert_eq!(moved.undecided().count(), 0);
        moved.add_span(id, 3, false);
        moved.record_probe(id, 4, true);
        assert_eq!(moved.to_probe(ProbeDepth::Memory), []);
        assert_eq!(moved.to_probe(ProbeDepth::Bucket), [id]);
    }
}
