//! Which traces may have spans elsewhere, from the filters of the recent flushes of the shard.
//!
//! A fragment is marked as split if the filter of a flush within the trace horizon contains its ID,
//! or if this is unknown because the filters are not loaded yet. A needless mark costs some work,
//! while a missing one is a bug, so unknown counts as a hit.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use clew_block::TraceFilter;
use clew_catalog::ObjectMeta;
use clew_model::{TenantId, TraceId, planted};
use parking_lot::RwLock;

/// One registered flush, or what several were compacted into, with the filters of its blocks.
#[derive(Debug, Clone)]
pub(crate) struct RecentFlush {
    pub(crate) object: Arc<ObjectMeta>,
    pub(crate) filters: BTreeMap<TenantId, TraceFilter>,
    /// When this process made or found it, on the monotonic clock: wall clocks are set.
    pub(crate) seen: Duration,
}

/// The flushes of one shard within the trace horizon, oldest first.
#[derive(Debug)]
pub(crate) struct RecentFlushes {
    state: RwLock<State>,
    horizon: Duration,
}

#[derive(Debug, Default)]
struct State {
    flushes: VecDeque<RecentFlush>,
    /// Whether the filters of the flushes before this leader's own are here.
    complete: bool,
}

impl RecentFlushes {
    pub(crate) fn new(horizon: Duration) -> RecentFlushes {
        RecentFlushes { state: RwLock::default(), horizon }
    }

    /// Forgets everything: nothing is known until [`RecentFlushes::load`].
    pub(crate) fn reset(&self) {
        *self.state.write() = State::default();
    }

    /// Adds the flushes found in the catalog; from now on a miss is a miss.
    pub(crate) fn load(&self, earlier: Vec<RecentFlush>) {
        let mut state = self.state.write();
        for flush in earlier.into_iter().rev() {
            let key = flush.object.key;
            if state.flushes.iter().all(|known| known.object.key != key) {
                state.flushes.push_front(flush);
            }
        }
        state.complete = true;
    }

    /// Adds a flush of this leader and drops those that left the horizon.
    pub(crate) fn push(&self, flush: RecentFlush) {
        let now = flush.seen;
        let mut state = self.state.write();
        state.flushes.push_back(flush);
        let is_past = |old: &RecentFlush| now.saturating_sub(old.seen) > self.horizon;
        while state.flushes.front().is_some_and(is_past) {
            state.flushes.pop_front();
        }
    }

    /// How far apart the fragments of a trace may lie.
    pub(crate) fn horizon(&self) -> Duration {
        self.horizon
    }

    /// Whether an earlier flush may hold spans of the trace.
    pub(crate) fn may_hold(&self, tenant: &TenantId, trace: &TraceId) -> bool {
        let state = self.state.read();
        (!state.complete && !planted("bug::unknown_is_new"))
            || state
                .flushes
                .iter()
                .any(|flush| flush.filters.get(tenant).is_some_and(|filter| filter.contains(trace)))
    }

    /// The objects that cover the log from `after` to `through`, if all of them are known.
    pub(crate) fn covering(&self, after: u64, through: u64) -> Option<Vec<Arc<ObjectMeta>>> {
        let state = self.state.read();
        let mut border = after;
        let mut objects = Vec::new();
        for flush in &state.flushes {
            let object = &flush.object;
            if object.level > 0 {
                continue;
            }
            if object.through.index <= after || object.through.index > through {
                continue;
            }
            if object.from != border {
                return None;
            }
            border = object.through.index;
            objects.push(Arc::clone(object));
        }
        (border == through).then_some(objects)
    }
}

#[cfg(test)]
mod tests {
    use clew_catalog::{Incarnation, LogPoint, ObjectKey};
    use clew_model::UnixNanos;
    use clew_ring::ShardId;

    use super::*;

    fn flush(from: u64, through: u64, at_seconds: u64, ids: &[TraceId]) -> RecentFlush {
        let object = ObjectMeta {
            key: ObjectKey::flush(ShardId(0), Incarnation(1), through, 0),
            size: 1,
            from,
            through: LogPoint { term: 1, leader: 1, index: through },
            level: 0,
            created_at: UnixNanos(0),
            data_at: UnixNanos(0),
            revision: 0,
            tenants: Vec::new(),
        };
        let filter = TraceFilter::build(ids);
        RecentFlush {
            object: Arc::new(object),
            filters: BTreeMap::from([(TenantId::single(), filter)]),
            seen: Duration::from_secs(at_seconds),
        }
    }

    #[test]
    fn not_knowing_counts_as_a_hit() {
        let recent = RecentFlushes::new(Duration::from_secs(60));
        let (seen, unseen) = (TraceId([1; 16]), TraceId([2; 16]));
        assert!(recent.may_hold(&TenantId::single(), &unseen));
        recent.load(vec![flush(0, 5, 1, &[seen])]);
        assert!(recent.may_hold(&TenantId::single(), &seen));
        assert!(!recent.may_hold(&TenantId::single(), &unseen));
        assert!(!recent.may_hold(&TenantId::parse("other").unwrap(), &seen));
        recent.reset();
        assert!(recent.may_hold(&TenantId::single(), &unseen));
    }

    #[test]
    fn an_hour_of_flushes_marks_few_new_traces() {
        let ids = |numbers: std::ops::Range<u64>| -> Vec<TraceId> {
            numbers.map(|number| TraceId(u128::from(number).to_be_bytes())).collect()
        };
        let recent = RecentFlushes::new(Duration::from_secs(3600));
        recent.load(Vec::new());
        for at in 0..360 {
            recent.push(flush(at, at + 1, at * 10, &ids(at * 100..(at + 1) * 100)));
        }
        let is_marked = |id: &TraceId| recent.may_hold(&TenantId::single(), id);
        let marked = ids(100_000..101_000).into_iter().filter(is_marked).count();
        assert!(marked < 20, "{marked} of 1,000");
    }

    #[test]
    fn flushes_leave_with_the_horizon() {
        let recent = RecentFlushes::new(Duration::from_secs(60));
        recent.load(Vec::new());
        let old = TraceId([1; 16]);
        recent.push(flush(0, 5, 10, &[old]));
        recent.push(flush(5, 9, 70, &[]));
        assert!(recent.may_hold(&TenantId::single(), &old));
        recent.push(flush(9, 12, 71, &[]));
        assert!(!recent.may_hold(&TenantId::single(), &old));
    }

    #[test]
    fn a_difference_is_covered_whole_or_not_at_all() {
        let recent = RecentFlushes::new(Duration::from_secs(3600));
        recent.load(vec![flush(4, 9, 1, &[])]);
        recent.push(flush(9, 12, 2, &[]));
        let borders = |after, through| {
            let objects = recent.covering(after, through)?;
            Some(objects.iter().map(|object| object.through.index).collect::<Vec<_>>())
        };
        assert_eq!(borders(4, 12), Some(vec![9, 12]));
        assert_eq!(borders(9, 12), Some(vec![12]));
        assert_eq!(borders(12, 12), Some(vec![]));
        assert_eq!(borders(0, 12), None, "the first flush is not known any more");
        assert_eq!(borders(5, 12), None, "no flush border");
    }
}
