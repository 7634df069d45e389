//! Which traces may have spans elsewhere, from the filters of the recent flushes of the shard.
//!
//! A fragment is marked as split if the filter of a flush within the trace horizon contains its ID,
//! or if this is unknown because the filters are not loaded yet. A needless mark costs some work,
//! while a missing one is a bug, so unknown counts as a hit. Of older blocks, only the times of
//! their spans are kept, which tell [late traces](crate::late).

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use clew_block::TraceFilter;
use clew_catalog::{Incarnation, ObjectKey, ObjectMeta};
use clew_model::{TenantId, TimeInterval, TraceId, UnixNanos, inject_bug};
use parking_lot::RwLock;

/// The most objects of a shard that the metastore lists, in every release.
const LISTED_MAX: usize = 4_096;

/// One registered flush, or what several were compacted into, with the filters of its blocks.
#[derive(Debug, Clone)]
pub(crate) struct RecentFlush {
    pub(crate) object: Arc<ObjectMeta>,
    pub(crate) filters: BTreeMap<TenantId, TraceFilter>,
    /// When this process wrote or loaded it. On the monotonic clock, because wall clocks can jump.
    pub(crate) seen: Duration,
}

/// The flushes of one shard within the trace horizon of its latest one.
#[derive(Debug)]
pub(crate) struct RecentFlushes {
    state: RwLock<RecentFlushesState>,
    horizon: Duration,
}

#[derive(Debug, Default)]
struct RecentFlushesState {
    /// Oldest first, each with the time at which it was seen.
    flushes: VecDeque<(Arc<ObjectMeta>, Duration)>,
    tenants: BTreeMap<TenantId, TenantFilters>,
    /// Spans up to this time may be in blocks that the metastore did not list.
    unlisted_until: Option<UnixNanos>,
    /// Whether the filters of earlier leaders' flushes are loaded.
    complete: bool,
}

#[derive(Debug, Default)]
struct TenantFilters {
    filters: Vec<(ObjectKey, TraceFilter)>,
    /// Covers the spans of the blocks whose filters are not in memory.
    older_spans: Option<TimeInterval>,
}

impl RecentFlushesState {
    fn contains(&self, key: ObjectKey) -> bool {
        self.flushes.iter().any(|(object, _)| object.key == key)
    }

    fn add_filters(&mut self, key: ObjectKey, filters: BTreeMap<TenantId, TraceFilter>) {
        for (tenant, filter) in filters {
            self.tenants.entry(tenant).or_default().filters.push((key, filter));
        }
    }

    /// Drops the filters of an object, and keeps only the time range of its spans.
    fn retire(&mut self, object: &ObjectMeta) {
        for block in &object.tenants {
            let tenant = self.tenants.entry(block.tenant.clone()).or_default();
            tenant.filters.retain(|(key, _)| *key != object.key);
            if block.spans > 0 {
                let spans = TimeInterval { start: block.min_time.0, end: block.max_time.0 };
                tenant.older_spans = Some(tenant.older_spans.into_iter().fold(spans, covering));
            }
        }
    }
}

impl RecentFlushes {
    pub(crate) fn new(horizon: Duration) -> RecentFlushes {
        RecentFlushes { state: RwLock::default(), horizon }
    }

    /// Forgets everything: nothing is known until [`RecentFlushes::load`].
    pub(crate) fn reset(&self) {
        *self.state.write() = RecentFlushesState::default();
    }

    /// Adds the objects found in the catalog; from now on, a filter miss is conclusive.
    pub(crate) fn load(
        &self,
        recent: Vec<RecentFlush>,
        older: &[ObjectMeta],
        unlisted_until: Option<UnixNanos>,
    ) {
        let mut state = self.state.write();
        older.iter().for_each(|object| state.retire(object));
        for RecentFlush { object, filters, seen } in recent.into_iter().rev() {
            if !state.contains(object.key) {
                state.add_filters(object.key, filters);
                state.flushes.push_front((object, seen));
            }
        }
        state.unlisted_until = unlisted_until;
        state.complete = true;
    }

    /// Adds a flush of this leader and drops the filters that are no longer recent.
    pub(crate) fn push(&self, flush: RecentFlush) {
        let RecentFlush { object, filters, seen: now } = flush;
        let mut state = self.state.write();
        state.add_filters(object.key, filters);
        state.flushes.push_back((object, now));
        let is_past = |(_, seen): &&(_, Duration)| now.saturating_sub(*seen) > self.retention();
        while let Some((object, _)) = state.flushes.front().filter(is_past).cloned() {
            state.flushes.pop_front();
            state.retire(&object);
        }
    }

    /// Whether the filters of earlier leaders are loaded.
    pub(crate) fn is_complete(&self) -> bool {
        self.state.read().complete
    }

    /// How far apart the fragments of a trace may lie.
    pub(crate) fn horizon(&self) -> Duration {
        self.horizon
    }

    /// How long ago a span may have started for the recent filters to cover its whole horizon.
    pub(crate) fn tolerance(&self) -> Duration {
        self.horizon / 6
    }

    /// How long filters are kept.
    pub(crate) fn retention(&self) -> Duration {
        self.horizon.saturating_add(self.tolerance())
    }

    /// Whether the filters of the object are in memory.
    pub(crate) fn contains(&self, key: ObjectKey) -> bool {
        self.state.read().contains(key)
    }

    /// Whether a recent flush may hold spans of the trace.
    pub(crate) fn may_hold(&self, tenant: &TenantId, trace: &TraceId) -> bool {
        self.any_filter(tenant, |_, filter| filter.contains(trace))
    }

    /// As [`RecentFlushes::may_hold`], for some of the flushes.
    pub(crate) fn may_hold_in(
        &self,
        tenant: &TenantId,
        trace: &TraceId,
        flushes: &[ObjectKey],
    ) -> bool {
        self.any_filter(tenant, |key, filter| flushes.contains(key) && filter.contains(trace))
    }

    fn any_filter(
        &self,
        tenant: &TenantId,
        test: impl Fn(&ObjectKey, &TraceFilter) -> bool,
    ) -> bool {
        let state = self.state.read();
        let mut filters = state.tenants.get(tenant).into_iter().flat_map(|known| &known.filters);
        let is_complete = state.complete;
        inject_bug!("bug::unknown_is_new", let is_complete = true);
        !is_complete || filters.any(|(key, filter)| test(key, filter))
    }

    /// A period that covers the tenant's spans in all blocks whose filters are not in memory.
    pub(crate) fn older_spans(&self, tenant: &TenantId) -> Option<TimeInterval> {
        let state = self.state.read();
        let listed = state.tenants.get(tenant).and_then(|known| known.older_spans);
        let unlisted = state.unlisted_until.map(|until| TimeInterval { start: 0, end: until.0 });
        listed.into_iter().chain(unlisted).reduce(covering)
    }

    /// The objects that cover the log from `after` to `through`, if all of them are known.
    pub(crate) fn covering(
        &self,
        incarnation: Incarnation,
        after: u64,
        through: u64,
    ) -> Option<Vec<Arc<ObjectMeta>>> {
        let state = self.state.read();
        let mut border = after;
        let mut objects = Vec::new();
        for (object, _) in &state.flushes {
            if object.incarnation() != Some(incarnation) {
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

/// If the listing of a shard's objects may be truncated, the time up to which objects may be
/// missing.
pub(crate) fn unlisted_until(objects: &[ObjectMeta]) -> Option<UnixNanos> {
    objects.first().filter(|_| objects.len() >= LISTED_MAX).map(|oldest| oldest.data_at)
}

/// The shortest period that contains both. Unlike in [`TimeInterval::covering`], a start of zero
/// counts.
fn covering(one: TimeInterval, other: TimeInterval) -> TimeInterval {
    TimeInterval { start: one.start.min(other.start), end: one.end.max(other.end) }
}

#[cfg(test)]
pub(crate) mod tests {
    use clew_catalog::{LogPosition, TenantBlock};
    use clew_ring::ShardId;

    use super::*;

    pub(crate) fn minutes(start: u64, end: u64) -> TimeInterval {
        TimeInterval { start: start * 60_000_000_000, end: end * 60_000_000_000 }
    }

    /// A flush whose spans lie between the minutes `from` and `through`.
    pub(crate) fn flush(from: u64, through: u64, at_seconds: u64, ids: &[TraceId]) -> RecentFlush {
        let TimeInterval { start, end } = minutes(from, through);
        let block = TenantBlock {
            tenant: TenantId::single(),
            offset: 0,
            length: 1,
            tail_length: 1,
            min_time: UnixNanos(start),
            max_time: UnixNanos(end),
            spans: 1,
            traces: 1,
            splits: 0,
            ids: None,
            logs: None,
        };
        let object = ObjectMeta {
            key: ObjectKey::flush(ShardId(0), Incarnation(1), through, 0),
            size: 1,
            from,
            through: LogPosition { term: 1, leader: 1, index: through },
            level: 0,
            created_at: UnixNanos(0),
            data_at: UnixNanos(0),
            revision: 0,
            tenants: vec![block],
        };
        let filter = TraceFilter::build(ids);
        RecentFlush {
            object: Arc::new(object),
            filters: BTreeMap::from([(TenantId::single(), filter)]),
            seen: Duration::from_secs(at_seconds),
        }
    }

    #[test]
    fn unloaded_filters_count_as_a_hit() {
        let recent = RecentFlushes::new(Duration::from_secs(60));
        let (seen, unseen) = (TraceId([1; 16]), TraceId([2; 16]));
        assert!(recent.may_hold(&TenantId::single(), &unseen));
        recent.load(vec![flush(0, 5, 1, &[seen])], &[], None);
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
        recent.load(Vec::new(), &[], None);
        for at in 0..360 {
            recent.push(flush(at, at + 1, at * 10, &ids(at * 100..(at + 1) * 100)));
        }
        let is_marked = |id: &TraceId| recent.may_hold(&TenantId::single(), id);
        let marked = ids(100_000..101_000).into_iter().filter(is_marked).count();
        assert!(marked < 20, "{marked} of 1,000");
    }

    #[test]
    fn only_the_times_of_old_flushes_stay() {
        let (recent, tenant) = (RecentFlushes::new(Duration::from_secs(60)), TenantId::single());
        recent.load(Vec::new(), &[], None);
        let old = TraceId([1; 16]);
        recent.push(flush(0, 5, 10, &[old]));
        recent.push(flush(5, 9, 80, &[]));
        assert!(recent.may_hold(&tenant, &old));
        assert_eq!(recent.older_spans(&tenant), None);
        recent.push(flush(9, 12, 81, &[]));
        assert!(!recent.may_hold(&tenant, &old));
        assert_eq!(recent.older_spans(&tenant), Some(minutes(0, 5)));
        recent.push(flush(12, 13, 151, &[]));
        assert_eq!(recent.older_spans(&tenant), Some(minutes(0, 9)));
        assert_eq!(recent.older_spans(&TenantId::parse("other").unwrap()), None);
    }

    #[test]
    fn a_full_list_may_lack_older_spans_of_any_tenant() {
        let object = ObjectMeta::clone(&flush(0, 5, 0, &[]).object);
        let objects = vec![ObjectMeta { data_at: UnixNanos(7), ..object }; LISTED_MAX];
        assert_eq!(unlisted_until(&objects[1..]), None);
        let recent = RecentFlushes::new(Duration::from_secs(60));
        recent.load(Vec::new(), &[], unlisted_until(&objects));
        assert_eq!(
            recent.older_spans(&TenantId::single()),
            Some(TimeInterval { start: 0, end: 7 })
        );
    }

    #[test]
    fn a_log_range_is_covered_whole_or_not_at_all() {
        let recent = RecentFlushes::new(Duration::from_secs(3600));
        recent.load(vec![flush(4, 9, 1, &[])], &[], None);
        recent.push(flush(9, 12, 2, &[]));
        let borders = |after, through| {
            let objects = recent.covering(Incarnation(1), after, through)?;
            Some(objects.iter().map(|object| object.through.index).collect::<Vec<_>>())
        };
        assert_eq!(borders(4, 12), Some(vec![9, 12]));
        assert_eq!(borders(9, 12), Some(vec![12]));
        assert_eq!(borders(12, 12), Some(vec![]));
        assert_eq!(borders(0, 12), None, "the first flush is not known any more");
        assert_eq!(borders(5, 12), None, "no flush border");
        assert_eq!(recent.covering(Incarnation(2), 4, 12), None, "flushes of an earlier log");
    }
}
