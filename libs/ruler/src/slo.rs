//! Service level objectives. They come from files or the API, and are computed from rollups or
//! [records] when requested. One querier at a time monitors them and sends alerts to Alertmanager.

pub(crate) mod alert_rules;
mod alert_states;
mod alerts;
mod files;
mod notifier;
mod recorder;
mod records;
mod registry;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use crate::Ruler;
use clew_catalog::DeletionId;
use clew_coordinator::{MissingSources, RecountBounds};
use clew_model::TenantId;
use clew_promql::{Indicator, SloObjective, SloSource};
use clew_rollup::{
    FamilySet, Minute, Rollup, RollupSelection, RollupSeries, SeriesFamily, SeriesStats,
};
use clew_runtime::ServiceError;
use clew_slo::{BudgetState, MinuteRange, RecordedHistory, RollupBySeries, Slo, SloHistory};
use parking_lot::Mutex;

pub(crate) use self::alerts::watch;
pub(crate) use self::recorder::record;
use self::registry::LoadedSlos;

/// If data was missing, everything is read again after this time.
const MISSING_AGAIN: Duration = Duration::from_secs(600);

/// The state of SLOs in this querier.
#[derive(Debug, Default)]
pub(crate) struct SloState {
    known: Mutex<LoadedSlos>,
    counted: Mutex<HashMap<TenantId, CachedSloHistories>>,
}

/// The cached history of a tenant's SLOs.
#[derive(Debug, Default, Clone)]
struct CachedSloHistories {
    histories: Vec<(Slo, SloHistory)>,
    /// Places that could not be read.
    missing: MissingSources,
    /// Since when there are any, on the monotonic clock.
    missing_since: Duration,
    /// The latest deletion that was under way when they were counted.
    deletion: Option<DeletionId>,
}

/// An SLO and its current state.
#[derive(Debug, Clone)]
pub struct SloStatus {
    pub slo: Slo,
    pub state: BudgetState,
    /// When the first request was counted.
    pub since: Option<Minute>,
    /// `None` if rollups answer it.
    pub record: Option<RecordedHistory>,
}

/// All SLOs of some tenants.
pub struct SloStatuses {
    pub slos: Vec<SloStatus>,
    pub missing: MissingSources,
    /// Why some SLOs cannot be read.
    pub errors: Vec<String>,
    /// What was skipped, or not read as it is written.
    pub warnings: Vec<String>,
}

impl Ruler {
    /// The current state of the SLOs of `tenants`.
    ///
    /// # Errors
    /// [`ServiceError`] if nothing can be read.
    pub async fn slo_statuses(&self, tenants: &[TenantId]) -> Result<SloStatuses, ServiceError> {
        let LoadedSlos { slos, errors, warnings, .. } = self.known_slos().await;
        let mut standings = SloStatuses {
            slos: Vec::new(),
            missing: MissingSources::default(),
            errors: self.messages_for(tenants, &errors),
            warnings: self.messages_for(tenants, &warnings),
        };
        for tenant in tenants {
            let own: Vec<Slo> =
                slos.iter().filter(|slo| self.slo_belongs_to(slo, tenant)).cloned().collect();
            if !own.is_empty() {
                let missing = &mut standings.missing;
                standings.slos.extend(self.tenant_slo_statuses(tenant, own, missing).await?);
            }
        }
        Ok(standings)
    }

    async fn tenant_slo_statuses(
        &self,
        tenant: &TenantId,
        slos: Vec<Slo>,
        missing: &mut MissingSources,
    ) -> Result<Vec<SloStatus>, ServiceError> {
        let extent = self.coordinator.extent(tenant).await?;
        let of_rollups = slos.iter().filter(|slo| !slo.needs_spans()).cloned().collect();
        let mut histories =
            self.update_histories(tenant, of_rollups, extent, missing).await?.into_iter();
        let records = Box::pin(self.records(tenant, &slos, extent, missing)).await;
        let standing = |slo: Slo| {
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
        Ok(slos.into_iter().filter_map(standing).collect())
    }

    /// The SLOs of a tenant, for its metrics. Several tenants together have none.
    pub(crate) async fn slo_objectives(&self, tenants: &[TenantId]) -> Vec<SloObjective> {
        let [tenant] = tenants else { return Vec::new() };
        let known = self.known_slos().await;
        let own = known.slos.iter().filter(|slo| self.slo_belongs_to(slo, tenant));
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
        let known = self.known_slos().await;
        known.slos.iter().filter(|slo| self.slo_belongs_to(slo, tenant)).cloned().collect()
    }

    async fn tenants_with_slos(&self) -> Vec<TenantId> {
        if !self.config.multitenancy_enabled {
            return vec![TenantId::single()];
        }
        let known = self.known_slos().await;
        let named: BTreeSet<&str> =
            known.slos.iter().filter_map(|slo| slo.tenant.as_deref()).collect();
        named.into_iter().filter_map(|name| TenantId::parse(name).ok()).collect()
    }

    /// Where histories end. They include the current minute, so that a fault is noticed as soon as
    /// possible.
    fn next_minute(&self) -> Minute {
        Minute::try_from(self.deps.clock.now_unix().as_seconds() / 60 + 1).unwrap_or(Minute::MAX)
    }

    /// Without multitenancy, all SLOs belong to the only tenant.
    fn slo_belongs_to(&self, slo: &Slo, tenant: &TenantId) -> bool {
        !self.config.multitenancy_enabled || slo.tenant.as_deref() == Some(tenant.as_str())
    }

    /// Updates the histories of SLOs that rollups answer, and returns them in the same order.
    async fn update_histories(
        &self,
        tenant: &TenantId,
        slos: Vec<Slo>,
        extent: RecountBounds,
        missing: &mut MissingSources,
    ) -> Result<Vec<SloHistory>, ServiceError> {
        let (until, now) = (self.next_minute(), self.deps.clock.monotonic());
        let mut counted = self.slos.take(tenant, slos, extent, now);
        let mut parts: BTreeMap<MinuteRange, Vec<usize>> = BTreeMap::new();
        for (at, (slo, history)) in counted.histories.iter_mut().enumerate() {
            for part in history.advance(slo, until) {
                parts.entry(part).or_default().push(at);
            }
        }
        for (part, of) in parts {
            let families = FamilySet::from_slice(&[SeriesFamily::Operations]);
            let wanted = RollupSelection {
                minutes: part.start..part.end,
                step: part.step,
                families,
                histograms: FamilySet::ALL,
            };
            let answer = self.coordinator.rollups(std::slice::from_ref(tenant), &wanted).await?;
            counted.missing.merge(answer.missing);
            let (rollup, reservation) = (answer.value.rollup, answer.value.reservation);
            let mut histories = counted.histories;
            let count = move || {
                count(&mut histories, &part, &of, &rollup);
                histories
            };
            counted.histories = self.coordinator.compute(count).await?;
            drop(reservation);
        }
        self.slos.counted.lock().insert(tenant.clone(), counted.clone());
        missing.merge(counted.missing);
        Ok(counted.histories.into_iter().map(|(_, history)| history).collect())
    }
}

/// Counts a rollup for some of the SLOs.
fn count(histories: &mut [(Slo, SloHistory)], part: &MinuteRange, of: &[usize], rollup: &Rollup) {
    let rollup = RollupBySeries::from_rollup(rollup);
    for at in of {
        if let Some((slo, history)) = histories.get_mut(*at) {
            history.count(slo, part, &rollup);
        }
    }
}

impl SloState {
    /// The cached history of a tenant's SLOs. New and changed ones start without any.
    fn take(
        &self,
        tenant: &TenantId,
        slos: Vec<Slo>,
        extent: RecountBounds,
        now: Duration,
    ) -> CachedSloHistories {
        let mut known = self.counted.lock().get(tenant).cloned().unwrap_or_default();
        if extent.is_small || extent.deletion > known.deletion {
            known = CachedSloHistories::default();
        }
        if known.missing.is_empty() {
            known.missing_since = now;
        } else if now.saturating_sub(known.missing_since) >= MISSING_AGAIN {
            known = CachedSloHistories { missing_since: now, ..CachedSloHistories::default() };
        }
        let with_history = |slo: Slo| {
            let found = known.histories.iter().find(|(known, _)| *known == slo);
            let history = found.map(|(_, history)| history.clone()).unwrap_or_default();
            (slo, history)
        };
        let histories = slos.into_iter().map(with_history).collect();
        CachedSloHistories { histories, deletion: extent.deletion, ..known }
    }
}

/// Counts the requests of an SLO.
#[derive(Debug)]
struct SloIndicator(Slo);

impl Indicator for SloIndicator {
    fn concerns(&self, series: &RollupSeries) -> bool {
        self.0.concerns(series)
    }

    fn count(&self, series: &RollupSeries, stats: &SeriesStats) -> (u64, u64) {
        let outcome = self.0.count(series, stats);
        (outcome.good, outcome.total)
    }
}
