//! `GET /api/slo-preview`: how an SLO that is not saved yet would have done lately.

use std::ops::Range;

use clew_api::PartialNotice;
use clew_api::slos::{SloPreview, SloPreviewQuery};
use clew_block::StepGrid;
use clew_coordinator::{MissingSources, PartialResult, SpanCountQuery};
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_model::{TenantId, TimeRange, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute, RollupSelection, to_minute};
use clew_slo::{RollupIndicator, Slo, StepCounts};

use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::state::QuerierState;

/// The step and the length of a preview from rollups, in minutes.
const FROM_ROLLUPS: (u32, u32) = (HOUR_MINUTES, 7 * DAY_MINUTES);

/// The same if spans have to be read, which costs far more.
const FROM_SPANS: (u32, u32) = (5, HOUR_MINUTES);

impl QueryHandler for SloPreviewQuery {
    const ROUTE: &str = "slo_preview";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        let text = |name| parameters.text(name);
        Ok(SloPreviewQuery {
            service: text("service"),
            namespace: text("namespace"),
            environment: text("environment"),
            operation: text("operation"),
            filter: text("filter"),
            good: text("good"),
            bad: text("bad"),
            faster_than: text("faster_than"),
            target: text("target").unwrap_or_default(),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<SloPreview> {
        let [tenant] = tenants else {
            return Err(ApiError::bad_request("an SLO must belong to a single tenant"));
        };
        let (slo, _) = clew_slo::read_one("preview", &serde_json::json!(self))
            .map_err(|error| ApiError::bad_request(error.to_string()))?;
        let indicator = slo.indicator();
        let has_rollups = indicator.is_supported(&api.coordinator.rollup_options());
        let (step, length) = if has_rollups { FROM_ROLLUPS } else { FROM_SPANS };
        let end = (to_minute(api.deps.clock.now_unix().0) + 1).next_multiple_of(step);
        let steps = PreviewSteps { api, tenant, minutes: end.saturating_sub(length)..end, step };
        let PartialResult { value: (good, total), missing } = match has_rollups {
            true => Box::pin(steps.count_rollups(indicator)).await?,
            false => Box::pin(steps.count_spans(&slo)).await?,
        };
        let value = SloPreview {
            target: slo.target,
            start: u64::from(steps.minutes.start) * 60,
            step_seconds: step * 60,
            good,
            total,
            partial: PartialNotice::new(missing.message()),
        };
        Ok(PartialResult { value, missing })
    }
}

/// The good requests and all requests in each step.
type RequestSeries = (Vec<f64>, Vec<f64>);

struct PreviewSteps<'a> {
    api: &'a QuerierState,
    tenant: &'a TenantId,
    minutes: Range<Minute>,
    step: u32,
}

impl PreviewSteps<'_> {
    fn count(&self) -> u32 {
        (self.minutes.end - self.minutes.start) / self.step
    }

    async fn count_rollups(&self, indicator: RollupIndicator) -> QueryOutcome<RequestSeries> {
        let (coordinator, tenants) = (&self.api.coordinator, std::slice::from_ref(self.tenant));
        let (minutes, step, services) = (self.minutes.clone(), self.step, indicator.services());
        let mut pending =
            vec![RollupSelection { minutes, step, services, ..indicator.selection() }];
        let mut counts = vec![StepCounts::default(); self.count() as usize];
        let mut missing = MissingSources::default();
        while let Some((_, read)) = coordinator.next_rollups(tenants, &mut pending).await? {
            missing.merge(read.missing);
            let (rollups, indicator, start) = (read.value, indicator.clone(), self.minutes.start);
            let add = move || {
                // The closure owns the reservation of the rollup, too.
                let rollups = &rollups;
                for (minute, cells) in rollups.rollup.minutes() {
                    let at = (minute.saturating_sub(start) / step) as usize;
                    let Some(sum) = counts.get_mut(at) else { continue };
                    for (series, stats) in cells.filter(|(series, _)| indicator.may_count(series)) {
                        sum.add(indicator.count(series, stats));
                    }
                }
                counts
            };
            counts = coordinator.compute(add).await?;
        }
        let unknown: u64 = counts.iter().map(|step| step.unknown).sum();
        if unknown > 0 {
            let why = "rollups lack their name or attribute; a saved SLO counts them from spans";
            missing.add("overflow", format!("{unknown} requests"), why);
        }
        let value = counts.iter().map(|step| (step.good, step.total)).unzip();
        Ok(PartialResult { value, missing })
    }

    async fn count_spans(&self, slo: &Slo) -> QueryOutcome<RequestSeries> {
        let (coordinator, tenants) = (&self.api.coordinator, std::slice::from_ref(self.tenant));
        let [start, end, step] = [self.minutes.start, self.minutes.end, self.step]
            .map(|it| u64::from(it) * MINUTE_NANOS);
        let grid = StepGrid::new(start.saturating_sub(1), step, self.count())
            .ok_or_else(|| ApiError::bad_request("the time range is invalid"))?;
        let queries = slo.filters().map(|filter| SpanCountQuery { filter, as_stored: false });
        let PartialResult { value, mut missing } =
            coordinator.count_spans(self.tenant, &queries, grid).await?;
        let range = TimeRange { start: UnixNanos(start), end: UnixNanos(end) };
        let coverage = coordinator.span_coverage(tenants, range, &mut missing).await?;
        coverage.report_estimates(&mut missing);
        let [good, total] = <[Vec<f64>; 2]>::try_from(value).unwrap_or_default();
        Ok(PartialResult { value: (good, total), missing })
    }
}
