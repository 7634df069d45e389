//! What a batch of queries shares, such as one round of alert rules. Taking a snapshot and counting the
//! latest spans cost far more than the rest of a small query, and about as much for one as for all.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use clew_engine::PartialRollup;
use clew_model::{TenantId, TimeRange, UnixNanos};
use clew_rollup::{RollupSelection, ServiceSet};
use clew_runtime::memory_budget::MemoryReservation;
use parking_lot::Mutex;

use crate::snapshot::tenant::TenantSnapshot;

/// Further selections are read by each query, so that a batch holds only so many rollups.
const SELECTIONS_MAX: usize = 32;

/// Windows up to this long are cut from one rollup, which has every minute.
const SHORT_WINDOW_MINUTES: u32 = 30;

/// A snapshot keeps flushed spans in memory, and does not see later deletions.
const SNAPSHOT_AGE_MAX: Duration = Duration::from_secs(5);

tokio::task_local! {
    static CURRENT: Arc<QueryBatch>;
}

pub(crate) type SharedRollup = Arc<(PartialRollup, MemoryReservation)>;

/// One query reads the rollup, and the others wait for it. `None` means that the read has failed.
pub(crate) type RollupSlot = Arc<tokio::sync::OnceCell<Option<SharedRollup>>>;

/// What the queries of one tenant will ask for.
#[derive(Default)]
struct BatchDemand {
    services: BTreeSet<Arc<str>>,
    /// The longest of the short windows.
    minutes: u32,
}

struct SharedSnapshot {
    snapshot: Arc<TenantSnapshot>,
    /// On the monotonic clock.
    taken_at: Duration,
    /// The end of the range of the query that took it. Later spans may not have arrived by then.
    until: UnixNanos,
}

/// A query of the batch may lack spans that have arrived since an earlier one began.
#[derive(Default)]
pub struct QueryBatch {
    demands: HashMap<TenantId, BatchDemand>,
    snapshots: Mutex<HashMap<TenantId, SharedSnapshot>>,
    rollups: Mutex<HashMap<(TenantId, RollupSelection), RollupSlot>>,
}

impl QueryBatch {
    /// For queries that are each about one service, and a window of some minutes.
    pub fn new(queries: impl IntoIterator<Item = (TenantId, Arc<str>, u32)>) -> Arc<QueryBatch> {
        let mut batch = QueryBatch::default();
        for (tenant, service, minutes) in queries {
            let demand = batch.demands.entry(tenant).or_default();
            demand.services.insert(service);
            if minutes <= SHORT_WINDOW_MINUTES {
                demand.minutes = demand.minutes.max(minutes);
            }
        }
        Arc::new(batch)
    }

    /// Runs queries as part of the batch.
    pub async fn scope<F: Future>(self: &Arc<Self>, queries: F) -> F::Output {
        CURRENT.scope(Arc::clone(self), queries).await
    }

    pub(crate) fn current() -> Option<Arc<QueryBatch>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    pub(crate) fn snapshot(
        &self,
        tenant: &TenantId,
        range: TimeRange,
        now: Duration,
    ) -> Option<Arc<TenantSnapshot>> {
        let mut snapshots = self.snapshots.lock();
        snapshots.retain(|_, shared| now <= shared.taken_at + SNAPSHOT_AGE_MAX);
        let shared = snapshots.get(tenant).filter(|shared| range.end <= shared.until)?;
        Some(Arc::clone(&shared.snapshot))
    }

    /// Offers a snapshot of all shards to later queries. After a failure, each tries for itself.
    pub(crate) fn share_snapshot(
        &self,
        snapshot: &Arc<TenantSnapshot>,
        range: TimeRange,
        taken_at: Duration,
    ) {
        if snapshot.missing.is_empty() {
            let shared =
                SharedSnapshot { snapshot: Arc::clone(snapshot), taken_at, until: range.end };
            self.snapshots.lock().insert(snapshot.tenant.clone(), shared);
        }
    }

    /// The selection to read in place of `own`, and a wider one that it can be cut from.
    pub(crate) fn widen(
        &self,
        tenant: &TenantId,
        own: &RollupSelection,
    ) -> (RollupSelection, Option<RollupSelection>) {
        let is_known = |demand: &&BatchDemand| matches!(&own.services, ServiceSet::Named(names) if names.iter().all(|name| demand.services.contains(name)));
        let Some(demand) = self.demands.get(tenant).filter(is_known) else {
            return (own.clone(), None);
        };
        let services = ServiceSet::Named(demand.services.iter().cloned().collect());
        let shared = RollupSelection { services, ..own.clone() };
        // The first minute also has the spans without a time.
        let minutes = own.minutes.end.saturating_sub(demand.minutes).max(1)..own.minutes.end;
        let wider = (minutes.start <= own.minutes.start).then(|| RollupSelection {
            minutes,
            step: 1,
            histograms: own.families,
            names: true,
            ..shared.clone()
        });
        (shared.clone(), wider.filter(|wider| *wider != shared))
    }

    pub(crate) fn rollup_slot(
        &self,
        tenant: &TenantId,
        selection: &RollupSelection,
    ) -> Option<RollupSlot> {
        let (key, mut slots) = ((tenant.clone(), selection.clone()), self.rollups.lock());
        let has_room = slots.len() < SELECTIONS_MAX || slots.contains_key(&key);
        has_room.then(|| Arc::clone(slots.entry(key).or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_windows_of_known_services_are_cut_from_one_rollup() {
        let (tenant, other) = (TenantId::single(), TenantId::parse("other").unwrap());
        let batch = QueryBatch::new(
            [("a", 5), ("b", 15), ("b", 60)]
                .map(|(name, minutes)| (tenant.clone(), name.into(), minutes)),
        );
        let select = |service: &str, minutes| {
            let (services, step) =
                (ServiceSet::Named(vec![service.into()]), RollupSelection::WHOLE_RANGE);
            RollupSelection { services, minutes, step, names: false, ..RollupSelection::ALL }
        };
        let (shared, wider) = batch.widen(&tenant, &select("a", 95..100));
        assert_eq!(
            (&shared.services, shared.minutes),
            (&ServiceSet::Named(vec!["a".into(), "b".into()]), 95..100)
        );
        assert_eq!(wider.as_ref().map(|of| (of.minutes.clone(), of.step)), Some((85..100, 1)));
        assert_eq!(batch.widen(&tenant, &select("b", 85..100)).1, wider);
        assert_eq!(batch.widen(&tenant, &select("b", 40..100)).1, None);
        for (tenant, own) in [(&tenant, select("c", 95..100)), (&other, select("a", 95..100))] {
            assert_eq!(batch.widen(tenant, &own), (own, None));
        }
    }
}
