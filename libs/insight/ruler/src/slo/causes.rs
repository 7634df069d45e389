//! Finds out why SLOs burn, for their alerts. A diagnosis costs far more than an evaluation, so it is
//! repeated less and less often while an alert fires.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use clew_analysis::TenantReader;
use clew_analysis::diagnose::{BadRequestSample, DiagnosisQuery};
use clew_analysis::error_groups::{ErrorsRequest, group_errors};
use clew_analysis::services::DetectedSampler;
use clew_api::diagnose::Symptom;
use clew_model::TenantId;
use clew_rollup::Minute;
use clew_runtime::ServiceError;
use clew_slo::{BudgetState, Slo, WINDOWS};

use super::{SloStatus, TailWeighting};
use crate::ruler::Ruler;

/// The time that all diagnoses of a round may take. An alert without its cause is better than a late one.
const ROUND_DURATION: Duration = Duration::from_secs(15);

/// An SLO is diagnosed again after 30 seconds. The pause doubles, up to 15 minutes.
const REFRESH_MIN: Duration = Duration::from_secs(30);
const REFRESH_MAX: Duration = Duration::from_secs(900);

#[derive(Debug, Default)]
pub(super) struct BurnCause {
    /// The minutes that were examined.
    pub(super) minutes: Range<Minute>,
    pub(super) sample: BadRequestSample,
    pub(super) verdict: Option<String>,
    refresh_after: Duration,
    /// On the monotonic clock.
    refresh_at: Duration,
    is_used: bool,
}

/// The causes of the SLOs that burn.
#[derive(Debug, Default)]
pub(super) struct BurnCauseCache {
    /// By tenant, the key of the SLO, and whether it pages. A page does not inherit the cause of a
    /// ticket that has been open for days.
    causes: BTreeMap<(TenantId, u64, bool), BurnCause>,
    time_left: Duration,
}

impl BurnCauseCache {
    /// Forgets the causes that the last round did not use.
    pub(super) fn start_round(&mut self) {
        self.causes.retain(|_, cause| std::mem::take(&mut cause.is_used));
        self.time_left = ROUND_DURATION;
    }

    pub(super) async fn get(
        &mut self,
        ruler: &Ruler,
        tenant: &TenantId,
        SloStatus { slo, state, weighting, .. }: &SloStatus,
    ) -> &BurnCause {
        let (clock, start) = (&ruler.deps.clock, ruler.deps.clock.monotonic());
        let cause = self.causes.entry((tenant.clone(), slo.key(), state.burning.page)).or_default();
        cause.is_used = true;
        if start < cause.refresh_at {
            return cause;
        }
        let until = ruler.next_minute();
        cause.minutes = until.saturating_sub(burning_minutes(state))..until;
        if self.time_left.is_zero() {
            return cause;
        }
        let reader = ruler.reader(tenant);
        let refresh = ruler.read(tenant, Box::pin(cause.refresh(reader, slo, *weighting)));
        let outcome = clock.timeout(self.time_left, refresh).await;
        let failure = outcome.map_or(Some("out of time".to_owned()), |of| Some(of.err()?.message));
        if let Some(reason) = failure {
            tracing::info!(%tenant, slo = slo.name, reason, "cannot find out why an SLO burns");
        }
        self.time_left = self.time_left.saturating_sub(clock.monotonic().saturating_sub(start));
        cause.refresh_after = (cause.refresh_after * 2).clamp(REFRESH_MIN, REFRESH_MAX);
        cause.refresh_at = clock.monotonic() + cause.refresh_after;
        cause
    }
}

impl BurnCause {
    /// The sample stays if the diagnosis fails or is cancelled.
    async fn refresh(
        &mut self,
        reader: TenantReader<'_>,
        slo: &Slo,
        weighting: TailWeighting,
    ) -> Result<(), ServiceError> {
        self.verdict = None;
        let sampler = match weighting {
            TailWeighting::Estimated => DetectedSampler::find(reader, self.minutes.clone()).await?,
            TailWeighting::Unneeded | TailWeighting::Unknown => None,
        };
        let reader = reader.with_sampler(sampler.as_ref());
        self.sample = BadRequestSample::read(reader, slo, &self.minutes).await?;
        let Some(symptom) = self.sample.symptom else { return Ok(()) };
        let query = DiagnosisQuery::new(self.minutes.clone());
        let diagnosis = self.sample.diagnose(reader, slo, query).await?.value;
        if !diagnosis.causes.is_empty() {
            self.verdict = Some(diagnosis.verdict());
        } else if symptom == Symptom::Errors {
            self.verdict = Box::pin(most_frequent_error(reader, slo, self.minutes.clone())).await?;
        }
        Ok(())
    }
}

/// Failures that have always been there are no change for a diagnosis to find.
async fn most_frequent_error(
    reader: TenantReader<'_>,
    slo: &Slo,
    window: Range<Minute>,
) -> Result<Option<String>, ServiceError> {
    let query = Some(slo.failed_filter());
    let request = ErrorsRequest { window, query, limit: 10, ..ErrorsRequest::default() };
    let groups = group_errors(reader, &request).await?.value.groups;
    let largest =
        groups.iter().max_by(|a, b| a.group.stats.count().total_cmp(&b.group.stats.count()));
    Ok(largest.map(|found| {
        let site = &found.group.site;
        let error_type = found.error().and_then(|error| error.error_type.as_ref());
        let error_type = error_type.map(|name| format!(" ({name})")).unwrap_or_default();
        format!(
            "the most frequent failure begins in {} {}{error_type}",
            site.service.name, site.operation
        )
    }))
}

/// The shortest window from half an hour to six hours in which the budget burns.
fn burning_minutes(state: &BudgetState) -> u32 {
    let mut windows = WINDOWS.iter().zip(&state.rates);
    let found = windows.find(|(_, (_, rate))| *rate > 1.0);
    found.map_or(0, |(window, _)| window.minutes).clamp(30, 360)
}
