//! Service level objectives. They come from files or the API, and are computed from rollups or
//! [records] when requested. One querier at a time monitors them and sends alerts to Alertmanager.

pub(crate) mod alert_rules;
pub(crate) mod alerts;
mod causes;
mod deletions;
mod files;
mod histories;
pub(crate) mod recorder;
mod records;
mod registry;
pub(crate) mod state;

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use clew_analysis::services::DetectedSampler;
use clew_coordinator::MissingSources;
use clew_coordinator::queries::promql::SloProvider;
use clew_model::{ErrorKind, TenantId};
use clew_promql::{IndicatorCounts, SeriesLoader, ServiceLevelIndicator, SloObjective};
use clew_rollup::{Minute, RollupSelection, RollupSeries, SeriesStats, ServiceSet};
use clew_runtime::ServiceError;
use clew_slo::{
    BudgetState, RecordedHistory, RollupIndicator, Slo, SloHistory, StepCounts, WINDOWS,
};

use self::state::LoadedSlos;
use crate::ruler::Ruler;

/// Whether the counts of an SLO make up for a tail sampler that records no weights.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TailWeighting {
    /// There is no such sampler, or the SLO looks fine even without the weights.
    Unneeded,
    Estimated,
    /// A search has failed, so the SLO may look far worse than it is.
    Unknown,
}

/// An SLO and its current state.
#[derive(Debug, Clone)]
pub struct SloStatus {
    pub slo: Slo,
    pub state: BudgetState,
    /// When the first request was counted.
    pub since: Option<Minute>,
    /// `None` if the SLO is computed from rollups.
    pub record: Option<RecordedHistory>,
    /// The number of spans in its windows of which it is not known how they count.
    pub unknown_spans: u64,
    /// The longest duration that counts as fast, in nanoseconds, if it is not the written one.
    pub effective_threshold: Option<u64>,
    /// Since when its requests have stopped. `None` if some spans could not be read.
    pub absent_since: Option<Minute>,
    /// The same, but also once that no longer alerts.
    pub silent_since: Option<Minute>,
    pub(crate) history: SloHistory,
    pub(crate) weighting: TailWeighting,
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
        let histories = self.update_histories(tenant, &slos, bounds, missing).await?;
        let records = Box::pin(self.records(tenant, &slos, &histories, bounds, missing)).await;
        let options = self.coordinator.rollup_options();
        let status = |slo: Slo| {
            let (rollups, record) = (histories.get(&slo.key()), records.get(&slo.key()));
            let history = match (rollups, record) {
                (Some(rollups), Some(record)) => record.complete(rollups),
                (rollups, record) => rollups.or(record.map(RecordedHistory::history))?.clone(),
            };
            let alerting = clew_slo::TICKET.iter().map(|(long, ..)| WINDOWS[*long].minutes);
            Some(SloStatus {
                state: BudgetState::from_history(&slo, &history),
                since: history.since(),
                record: record.filter(|_| rollups.is_none()).cloned(),
                unknown_spans: history.sum(alerting.fold(slo.minutes(), u32::max)).unknown,
                effective_threshold: rollups
                    .and_then(|_| slo.indicator().effective_threshold(&options)),
                absent_since: history.absent_since().filter(|_| missing.is_empty()),
                silent_since: history.silent_since().filter(|_| missing.is_empty()),
                weighting: TailWeighting::Unneeded,
                history,
                slo,
            })
        };
        let mut statuses = Vec::from_iter(slos.into_iter().filter_map(status));
        if let Err(error) = Box::pin(self.undo_tail_sampling(tenant, &mut statuses)).await {
            DetectedSampler::mark_unknown(&error, missing);
        }
        Ok(statuses)
    }

    /// Weights the SLOs that look bad, if a tail sampler has dropped their good requests without
    /// saying so. That takes searches, and can only make an SLO look better.
    async fn undo_tail_sampling(
        &self,
        tenant: &TenantId,
        statuses: &mut [SloStatus],
    ) -> Result<(), ServiceError> {
        let looks_bad = |of: &&mut SloStatus| {
            of.state.burning.page || of.state.burning.ticket || of.state.budget_left < 0.5
        };
        let mut statuses = Vec::from_iter(statuses.iter_mut().filter(looks_bad));
        if statuses.is_empty() {
            return Ok(());
        }
        for status in &mut statuses {
            status.weighting = TailWeighting::Unknown;
        }
        let reader = self.reader(tenant);
        let end = self.next_minute();
        let minutes = end - 1..end;
        let Some(sampler) = DetectedSampler::find(reader, minutes).await? else {
            for status in statuses {
                status.weighting = TailWeighting::Unneeded;
            }
            return Ok(());
        };
        statuses.sort_by_key(|of| (!of.state.burning.page, !of.state.burning.ticket));
        let deadline = self.deps.clock.monotonic() + self.coordinator.query_timeout() / 3;
        let mut result = Ok(());
        for status in statuses {
            let left = deadline.saturating_sub(self.deps.clock.monotonic());
            let weigh = Box::pin(sampler.weigh_history(reader, &status.slo, &status.history));
            let too_slow =
                || ServiceError::new(ErrorKind::Unavailable, "timeout", "the search took too long");
            let weighed = self.deps.clock.timeout(left, weigh).await.ok_or_else(too_slow)?;
            match weighed {
                Ok(history) => {
                    status.state = BudgetState::from_history(&status.slo, &history);
                    (status.history, status.weighting) = (history, TailWeighting::Estimated);
                }
                // One filter that exceeds a limit must not hold back the alerts of the others.
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// The filters of an SLO for rollups, unless these lack a field that it needs.
    fn rollup_indicator(&self, slo: &Slo) -> Option<RollupIndicator> {
        let options = self.coordinator.rollup_options();
        Some(slo.indicator()).filter(|indicator| indicator.is_supported(&options))
    }

    /// Whether an SLO may need a record.
    fn may_need_spans(&self, slo: &Slo) -> bool {
        self.rollup_indicator(slo).is_none_or(|indicator| indicator.needs_detail())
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
            indicator: self.rollup_indicator(slo).map(|found| Arc::new(SloIndicator(found)) as _),
            key: slo.key(),
        };
        own.map(objective).collect()
    }

    pub async fn tenant_slos(&self, tenant: &TenantId) -> Vec<Slo> {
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
    pub(crate) fn next_minute(&self) -> Minute {
        Minute::try_from(self.deps.clock.now_unix().as_seconds() / 60 + 1).unwrap_or(Minute::MAX)
    }

    /// Without multitenancy, all SLOs belong to the only tenant.
    fn slo_belongs_to(&self, slo: &Slo, tenant: &TenantId) -> bool {
        !self.config.multitenancy_enabled || slo.tenant.as_deref() == Some(tenant.as_str())
    }
}

/// Counts the requests of an SLO for PromQL.
#[derive(Debug)]
struct SloIndicator(RollupIndicator);

impl ServiceLevelIndicator for SloIndicator {
    fn services(&self) -> ServiceSet {
        self.0.services()
    }

    fn add_fields_to(&self, selection: &mut RollupSelection) {
        self.0.add_fields_to(selection);
    }

    fn may_count(&self, series: &RollupSeries) -> bool {
        self.0.may_count(series)
    }

    fn count(&self, series: &RollupSeries, stats: &SeriesStats) -> IndicatorCounts {
        let StepCounts { good, total, unknown, .. } = self.0.count(series, stats);
        IndicatorCounts { good, total, has_unknown: unknown > 0 }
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
