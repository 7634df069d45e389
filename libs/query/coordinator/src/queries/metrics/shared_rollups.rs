//! Lets a batch of metrics queries read each rollup once, if they differ only in their services. A read
//! costs hardly more for many services than for one, because a head counts its latest traces for all.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use clew_engine::RollupPlan;
use clew_model::TenantId;
use clew_rollup::{RollupSelection, ServiceSet};
use parking_lot::Mutex;

use crate::error::{ReadError, ReadResult};
use crate::partial::missing::MissingSources;
use crate::rollup_cache::{ReservedSum, RollupReader};

/// Further selections are read by each query, so that a batch holds only so many rollups.
const SELECTIONS_MAX: usize = 32;

tokio::task_local! {
    static CURRENT: Arc<SharedRollups>;
}

type ReservedRollup = Arc<ReservedSum>;

/// Locked while it is read, so that other queries wait for it.
type RollupSlot = Arc<tokio::sync::Mutex<Option<ReservedRollup>>>;

/// The rollups that the queries of a batch have read. A later query may lack spans that have arrived since.
pub struct SharedRollups {
    services: HashMap<TenantId, BTreeSet<Arc<str>>>,
    slots: Mutex<HashMap<(TenantId, RollupSelection), RollupSlot>>,
}

impl SharedRollups {
    /// For queries about these services.
    pub fn new(services: impl IntoIterator<Item = (TenantId, Arc<str>)>) -> Arc<SharedRollups> {
        let mut by_tenant = HashMap::<_, BTreeSet<_>>::new();
        for (tenant, service) in services {
            by_tenant.entry(tenant).or_default().insert(service);
        }
        Arc::new(SharedRollups { services: by_tenant, slots: Mutex::default() })
    }

    /// Runs queries as part of the batch.
    pub async fn scope<F: Future>(self: &Arc<Self>, queries: F) -> F::Output {
        CURRENT.scope(Arc::clone(self), queries).await
    }

    /// The selection to read in place of one, and where its rollup is kept.
    fn slot(
        &self,
        tenant: &TenantId,
        own: &RollupSelection,
    ) -> Option<(RollupSelection, RollupSlot)> {
        let (ServiceSet::Named(names), all) = (&own.services, self.services.get(tenant)?) else {
            return None;
        };
        let services = ServiceSet::Named(all.iter().cloned().collect());
        let key = (tenant.clone(), RollupSelection { services, ..own.clone() });
        let mut slots = self.slots.lock();
        let has_room = slots.len() < SELECTIONS_MAX || slots.contains_key(&key);
        (has_room && names.iter().all(|name| all.contains(name)))
            .then(|| (key.1.clone(), Arc::clone(slots.entry(key).or_default())))
    }
}

impl RollupReader<'_> {
    /// Like [`RollupReader::read`], but within a batch the rollup may have further services.
    pub(super) async fn read_shared(
        self,
        plan: &RollupPlan,
        missing: &mut MissingSources,
    ) -> ReadResult<ReservedRollup> {
        let found = CURRENT.try_with(|all| all.slot(&self.scope.snapshot.tenant, plan.selection()));
        if let Ok(Some((selection, slot))) = found {
            let mut slot = slot.lock().await;
            if let Some(rollup) = &*slot {
                return Ok(Arc::clone(rollup));
            }
            match Box::pin(self.read(&plan.with_selection(selection), missing)).await {
                // The query alone may be within the limits.
                Err(ReadError::Failed(_)) => {}
                result => {
                    let rollup = Arc::new(result?);
                    // Every query has to report what it lacks.
                    *slot = missing.is_empty().then(|| Arc::clone(&rollup));
                    return Ok(rollup);
                }
            }
        }
        Ok(Arc::new(Box::pin(self.read(plan, missing)).await?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_selections_that_differ_in_known_services_share_a_rollup() {
        let (tenant, other) = (TenantId::single(), TenantId::parse("other").unwrap());
        let shared = SharedRollups::new(["a", "b"].map(|name| (tenant.clone(), name.into())));
        let slot = |tenant, service: &str, minutes| {
            let services = ServiceSet::Named(vec![service.into()]);
            shared.slot(tenant, &RollupSelection { services, minutes, ..RollupSelection::ALL })
        };
        let (selection, first) = slot(&tenant, "a", 1..6).unwrap();
        assert_eq!(selection.services, ServiceSet::Named(vec!["a".into(), "b".into()]));
        assert!(Arc::ptr_eq(&first, &slot(&tenant, "b", 1..6).unwrap().1));
        assert!(!Arc::ptr_eq(&first, &slot(&tenant, "b", 2..6).unwrap().1));
        assert!(slot(&tenant, "c", 1..6).is_none() && slot(&other, "a", 1..6).is_none());
    }
}
