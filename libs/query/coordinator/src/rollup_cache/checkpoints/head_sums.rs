//! Head sums: the runs of a checkpoint, and further runs for everything that it lacks. A request that
//! accepts some age reads these, and no head.
//!
//! They are only kept up to date while requests ask for them, and only in the families that these
//! need. The querier that writes checkpoints keeps their list in memory, and the others ask it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_engine::RollupPlan;
use clew_model::{TenantId, TimeRange, inject_bug};
use clew_proto::query::v1::{HeadSums, HeadSumsRequest, HeadSumsResponse};
use clew_rollup::{FamilySet, SeriesFamily};
use parking_lot::Mutex;

use crate::fanout::block_placer::BlockClient;
use crate::fanout::context::QueryContext;
use crate::fanout::scope::QueryScope;
use crate::freshness::{DatedSums, MAX_AGE_LIMIT, ReadFreshness};
use crate::rollup_cache::plan::replace_heads;
use crate::routing::PeerQuerier;
use crate::snapshot::selection::ShardSelection;
use crate::snapshot::tenant::TenantSnapshot;
use crate::timeout::with_timeout;

/// A request with a lower `max_age` uses head sums that are fresh enough, but does not cause any.
pub(crate) const DEMANDED_AGE_MIN: Duration = Duration::from_secs(15);

/// Head sums are kept up to date for this long after a request, so that a refresh finds them.
const DEMAND_DURATION: Duration = Duration::from_secs(90);

/// What requests have asked of one family.
#[derive(Debug, Clone, Copy)]
struct HeadSumsRequirement {
    max_age: Duration,
    until: Duration,
}

#[derive(Default)]
struct TenantHeadSums {
    demands: BTreeMap<SeriesFamily, HeadSumsRequirement>,
    latest: Option<DatedSums>,
}

/// Where the head sums are listed.
#[derive(Default)]
pub(crate) struct HeadSumsDirectory {
    /// The querier that writes checkpoints. `None` if this process does.
    pub(in crate::rollup_cache) writer: Mutex<Option<PeerQuerier>>,
    /// The tenants for which this querier writes checkpoints.
    tenants: Mutex<BTreeMap<String, TenantHeadSums>>,
}

pub(super) fn has_families(sums: &HeadSums, families: FamilySet) -> bool {
    families.bits() & !sums.families == 0
}

fn to_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl HeadSumsDirectory {
    /// Records the demand, and returns the latest sums.
    pub(crate) fn respond(&self, request: &HeadSumsRequest, now: Duration) -> HeadSumsResponse {
        let mut tenants = self.tenants.lock();
        let Some(tenant) = tenants.get_mut(&request.tenant) else { return Default::default() };
        let max_age = Duration::from_millis(request.max_age_millis).min(MAX_AGE_LIMIT);
        let wanted = HeadSumsRequirement { max_age, until: now + DEMAND_DURATION };
        for family in FamilySet::from_bits(request.families).iter() {
            let is_stricter =
                |known: &HeadSumsRequirement| known.max_age < max_age && known.until > now;
            if max_age >= DEMANDED_AGE_MIN && !tenant.demands.get(&family).is_some_and(is_stricter)
            {
                tenant.demands.insert(family, wanted);
            }
        }
        let latest = tenant.latest.as_ref();
        HeadSumsResponse {
            sums: latest.map(|(sums, _)| HeadSums::clone(sums)),
            age_millis: latest.map_or(0, |(_, at)| to_millis(now.saturating_sub(*at)) + 1),
        }
    }

    /// Forgets all other tenants.
    pub(super) fn set_tenants<'a>(&self, wanted: impl Iterator<Item = &'a TenantId>) {
        let mut tenants = self.tenants.lock();
        let mut known = std::mem::take(&mut *tenants);
        let entry = |id: &TenantId| {
            known
                .remove_entry(id.as_str())
                .unwrap_or_else(|| (id.to_string(), TenantHeadSums::default()))
        };
        *tenants = wanted.map(entry).collect();
    }

    pub(super) fn latest(&self, tenant: &TenantId) -> Option<DatedSums> {
        self.tenants.lock().get(tenant.as_str())?.latest.clone()
    }

    pub(super) fn publish(&self, tenant: &TenantId, sums: Option<DatedSums>) {
        if let Some(tenant) = self.tenants.lock().get_mut(tenant.as_str()) {
            tenant.latest = sums;
        }
    }

    /// The families that requests need, and the lowest age that they accept.
    pub(super) fn demand(&self, tenant: &TenantId, now: Duration) -> Option<(FamilySet, Duration)> {
        let mut tenants = self.tenants.lock();
        let demands = &mut tenants.get_mut(tenant.as_str())?.demands;
        demands.retain(|_, demand| demand.until > now);
        let families = demands.keys().copied().fold(FamilySet::NONE, FamilySet::with);
        Some((families, demands.values().map(|demand| demand.max_age).min()?))
    }

    /// A snapshot with head sums in place of heads, if there are any that will do for all `plans`. Also
    /// returns the time up to which it is complete.
    pub(crate) async fn snapshot(
        &self,
        context: &QueryContext,
        tenant: &TenantId,
        plans: &[RollupPlan],
        freshness: &ReadFreshness,
    ) -> Option<(TenantSnapshot, Duration)> {
        let max_age = freshness.max_age().filter(|age| !age.is_zero())?;
        let mut snapshot = context.snapshots.take(tenant, ShardSelection::BlocksOnly).await.ok()?;
        context.checkpoint_start(&snapshot)?;
        let families = plans.iter().flat_map(|plan| plan.selection().families.iter());
        let families = families.fold(FamilySet::NONE, FamilySet::with);
        let found = match freshness.sums(tenant) {
            Some(known) if has_families(&known.0, families) => Some(known),
            _ => self.fetch(context, tenant, families, max_age).await,
        };
        let scope = QueryScope::new(context, &snapshot, TimeRange::ALL, false);
        let is_usable = |(sums, complete_at): &DatedSums| {
            let age = freshness.began_at().saturating_sub(*complete_at);
            inject_bug!("bug::head_sums_of_any_age", let age = Duration::ZERO);
            let has_deletion = snapshot.view.first_deletion(tenant, sums.revision).is_some();
            inject_bug!("bug::head_sums_of_deleted", let has_deletion = false);
            !has_deletion
                && sums.fingerprint == scope.fingerprint(&context.rollup_options())
                && plans.iter().all(|of| replace_heads((sums, age), max_age, of, context.horizon()))
        };
        let Some((sums, complete_at)) = found.filter(is_usable) else {
            context.metrics.head_sum_misses.inc_by(u64::from(max_age >= DEMANDED_AGE_MIN));
            return None;
        };
        freshness.set_sums(tenant, (Arc::clone(&sums), complete_at));
        freshness.record(complete_at);
        snapshot.head_sums = Some(sums);
        Some((snapshot, complete_at))
    }

    async fn fetch(
        &self,
        context: &QueryContext,
        tenant: &TenantId,
        families: FamilySet,
        max_age: Duration,
    ) -> Option<DatedSums> {
        let (asked_at, writer) = (context.clock.monotonic(), self.writer.lock().clone());
        let request = HeadSumsRequest {
            tenant: tenant.to_string(),
            families: families.bits(),
            max_age_millis: to_millis(max_age),
        };
        let response = match &writer {
            None => self.respond(&request, asked_at),
            Some(writer) => {
                let call = |mut client: BlockClient| async move { client.head_sums(request).await };
                let call = Box::pin(context.call_peer(writer, call));
                let response = with_timeout(&context.clock, context.config.hedge_after.0, call);
                response.await?.ok()??.into_inner()
            }
        };
        let complete_at = asked_at.checked_sub(Duration::from_millis(response.age_millis))?;
        Some((Arc::new(response.sums?), complete_at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_are_wanted_as_long_and_as_fresh_as_requests_need_them() {
        let (directory, tenant) = (HeadSumsDirectory::default(), TenantId::single());
        directory.set_tenants([&tenant].into_iter());
        let [calls, failures] = [SeriesFamily::Calls, SeriesFamily::Failures]
            .map(|family| FamilySet::NONE.with(family));
        let seconds = Duration::from_secs;
        let ask = |families: FamilySet, max_age: u64, now| {
            let (tenant, families) = (tenant.to_string(), families.bits());
            let request = HeadSumsRequest { tenant, families, max_age_millis: max_age * 1_000 };
            directory.respond(&request, seconds(now))
        };
        ask(calls, 5, 0);
        assert_eq!(directory.demand(&tenant, seconds(1)), None);
        ask(calls, 20, 0);
        ask(calls, 60, 10);
        ask(failures, 30, 50);
        let both = calls.with(SeriesFamily::Failures);
        assert_eq!(directory.demand(&tenant, seconds(60)), Some((both, seconds(20))));
        assert_eq!(directory.demand(&tenant, seconds(100)), Some((failures, seconds(30))));
        assert_eq!(directory.demand(&tenant, seconds(140)), None);
    }
}
