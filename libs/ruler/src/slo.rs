//! Service level objectives. They come from files or the API, and are computed from rollups or
//! [records] when requested. One querier at a time monitors them and sends alerts to Alertmanager.

pub(crate) mod alert_rules;
mod alert_states;
pub(crate) mod alerts;
mod files;
mod notifier;
pub(crate) mod recorder;
mod records;
mod registry;
pub(crate) mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use clew_coordinator::queries::promql::SloProvider;
use clew_coordinator::{MissingSources, RecountBounds};
use clew_model::TenantId;
use clew_promql::{Indicator, SeriesLoader, SloObjective, SloSource};
use clew_rollup::{
    FamilySet, Minute, Rollup, RollupSelection, RollupSeries, SeriesFamily, SeriesStats,
};
use clew_runtime::ServiceError;
use clew_slo::{BudgetState, MinuteRange, RecordedHistory, RollupBySeries, Slo, SloHistory};

use self::state::LoadedSlos;
use crate::ruler::Ruler;

/// An SLO and its current state.
#[derive(Debug, Clone)]
pub struct SloStatus {
    pub slo: Slo,
    pub state: BudgetState,
    /// When the first request was counted.
    pub since: Option<Minute>,
    /// `None` if the SLO is computed from rollups.
    pub record: Option<RecordedHistory>,
}

/// All SLOs of some tenants.
pub struct SloStatuses {
    pub slos: Vec<SloStatus>,
    pub missing: MissingSources,
    /// Why some SLOs cannot be read.
    pub errors: Vec<String>,
    /// Definitions that were skipped, or interpreted differently than written.
    pub warnings: Vec<String>,
}

impl Ruler {
    /// The current state of the SLOs of `tenants`.
    ///
    /// # Errors
    /// [`ServiceError`] if nothing can be read.
    pub async fn slo_statuses(&self, tenants: &[TenantId]) -> Result<SloStatuses, ServiceError> {
        let LoadedSlos { slos, errors, warnings, .. } = self.load_slos().await;
        let mut statuses = SloStatuses {
            slos: Vec::new(),
            missing: MissingSources::default(),
            errors: self.messages_for(tenants, &errors),
            warnings: self.messages_for(tenants, &warnings),
        };
        for tenant in tenants {
            let own: Vec<Slo> =
                slos.iter().filter(|slo| self.slo_belongs_to(slo, tenant)).cloned().collect();
            if !own.is_empty() {
                let missing = &mut statuses.missing;
                statuses.slos.extend(self.tenant_slo_statuses(tenant, own, missing).await?);
            }
        }
        Ok(statuses)
    }

    async fn tenant_slo_statuses(
        &self,
        tenant: &TenantId,
        slos: Vec<Slo>,
        missing: &mut MissingSources,
    ) -> Result<Vec<SloStatus>, ServiceError> {
        let bounds = self.coordinator.recount_bounds(tenant).await?;
        let rollup_slos = slos.iter().filter(|slo| !slo.needs_spans()).cloned().collect();
        let mut histories =
            self.update_histories(tenant, rollup_slos, bounds, missing).await?.into_iter();
        let records = Box::pin(self.records(tenant, &slos, bounds, missing)).await;
        let status = |slo: Slo| {
            let record = records.get(&slo.key()).cloned();
            let history = record
                .as_ref()
                .map(RecordedHistory::history)
                .cloned()
                .or_else(|| histories.next())?;
            Some(SloStatus {
                state: BudgetState::from_history(&slo, &history),
                since: history.since(),
                slo,
                record,
            })
        };
        Ok(slos.into_iter().filter_map(status).collect())
    }

    /// The SLOs of a tenant, for its metrics. Several tenants together have none.
    pub(crate) async fn slo_objectives(&self, tenants: &[TenantId]) -> Vec<SloObjective> {
        let [tenant] = tenants else { return Vec::new() };
        let loaded = self.load_slos().await;
        let own = loaded.slos.iter().filter(|slo| self.slo_belongs_to(slo, tenant));
        let objective = |slo: &Slo| SloObjective {
            service: slo.service.clone(),
            name: slo.name.clone(),
            target: slo.target,
            minutes: slo.minutes(),
            alert_rules: alert_rules::alert_rules(slo),
            source: match slo.needs_spans() {
                true => SloSource::Record(slo.key()),
                false => SloSource::Rollups(Arc::new(SloIndicator(slo.clone()))),
            },
        };
        own.map(objective).collect()
    }

    async fn tenant_slos(&self, tenant: &TenantId) -> Vec<Slo> {
        let loaded = self.load_slos().await;
        loaded.slos.iter().filter(|slo| self.slo_belongs_to(slo, tenant)).cloned().collect()
    }

    async fn tenants_with_slos(&self) -> Vec<TenantId> {
        if !self.config.multitenancy_enabled {
            return vec![TenantId::single()];
        }
        let loaded = self.load_slos().await;
        let named: BTreeSet<&str> =
            loaded.slos.iter().filter_map(|slo| slo.tenant.as_deref()).collect();
        named.into_iter().filter_map(|name| TenantId::parse(name).ok()).collect()
    }

    /// The minute at which histories end. They include the current minute, so that an incident is
    /// noticed as soon as possible.
    fn next_minute(&self) -> Minute {
        Minute::try_from(self.deps.clock.now_unix().as_seconds() / 60 + 1).unwrap_or(Minute::MAX)
    }

    /// Without multitenancy, all SLOs belong to the only tenant.
    fn slo_belongs_to(&self, slo: &Slo, tenant: &TenantId) -> bool {
        !self.config.multitenancy_enabled || slo.tenant.as_deref() == Some(tenant.as_str())
    }

    /// Updates the histories of SLOs that are computed from rollups, and returns them in the same
    /// order.
    async fn update_histories(
        &self,
        tenant: &TenantId,
        slos: Vec<Slo>,
        bounds: RecountBounds,
        missing: &mut MissingSources,
    ) -> Result<Vec<SloHistory>, ServiceError> {
        let (until, now) = (self.next_minute(), self.deps.clock.monotonic());
        let mut cached = self.slos.cached_histories(tenant, slos, bounds, now);
        let mut parts: BTreeMap<MinuteRange, Vec<usize>> = BTreeMap::new();
        for (at, (slo, history)) in cached.histories.iter_mut().enumerate() {
            for part in history.advance(slo, until) {
                parts.entry(part).or_default().push(at);
            }
        }
        for (part, positions) in parts {
            let families = FamilySet::from_slice(&[SeriesFamily::Operations]);
            let selection = RollupSelection {
                minutes: part.start..part.end,
                step: part.step,
                families,
                histograms: FamilySet::ALL,
            };
            let response =
                self.coordinator.rollups(std::slice::from_ref(tenant), &selection).await?;
            cached.missing.merge(response.missing);
            let (rollup, reservation) = (response.value.rollup, response.value.reservation);
            let mut histories = cached.histories;
            let count = move || {
                count(&mut histories, &part, &positions, &rollup);
                histories
            };
            cached.histories = self.coordinator.compute(count).await?;
            drop(reservation);
        }
        self.slos.histories.lock().insert(tenant.clone(), cached.clone());
        missing.merge(cached.missing);
        Ok(cached.histories.into_iter().map(|(_, history)| history).collect())
    }
}

/// Adds a rollup to the histories at `positions`.
fn count(
    histories: &mut [(Slo, SloHistory)],
    part: &MinuteRange,
    positions: &[usize],
    rollup: &Rollup,
) {
    let rollup = RollupBySeries::from_rollup(rollup);
    for at in positions {
        if let Some((slo, history)) = histories.get_mut(*at) {
            history.count(slo, part, &rollup);
        }
    }
}

/// Counts the requests of an SLO.
#[derive(Debug)]
struct SloIndicator(Slo);

impl Indicator for SloIndicator {
    fn may_count(&self, series: &RollupSeries) -> bool {
        self.0.may_count(series)
    }

    fn count(&self, series: &RollupSeries, stats: &SeriesStats) -> (u64, u64) {
        let counts = self.0.count(series, stats);
        (counts.good, counts.total)
    }
}

#[async_trait]
impl SloProvider for Ruler {
    async fn objectives(&self, tenants: &[TenantId]) -> Vec<SloObjective> {
        self.slo_objectives(tenants).await
    }

    async fn add_records(
        &self,
        tenants: &[TenantId],
        loader: SeriesLoader,
        missing: &mut MissingSources,
    ) -> Result<SeriesLoader, ServiceError> {
        self.load_records(tenants, loader, missing).await
    }
}
