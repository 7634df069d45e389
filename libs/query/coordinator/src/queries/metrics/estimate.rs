//! The parameter `estimate`: a range with many spans is estimated from rollups if these know enough,
//! and otherwise from a [sample](super::sampling).

use clew_block::StepGrid;
use clew_engine::{PartialMetrics, RollupEstimator, RollupPlan};
use clew_model::TenantId;
use clew_rollup::MINUTE_NANOS;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::is_too_large;

use super::scan::MetricsScan;
use crate::coordinator::QueryCoordinator;
use crate::cost::StepCost;
use crate::error::{ReadError, ReadResult};
use crate::partial::missing::MissingSources;
use crate::request::metrics::{MetricsRequest, MetricsSampling};
use crate::rollup_cache::RollupReader;

/// The range of an instant query is widened to whole minutes, which rollups need, if it has this many.
const WIDENED_MINUTES_MIN: u64 = 10;

impl QueryCoordinator {
    /// The request as it is run: exact if its range has few spans, and otherwise as an estimate.
    pub(super) async fn plan_estimate(
        &self,
        tenants: &[TenantId],
        request: &MetricsRequest,
    ) -> Result<MetricsRequest, ServiceError> {
        if !self.has_many_spans(tenants, request.range()).await? {
            return Ok(MetricsRequest { sampling: MetricsSampling::Never, ..request.clone() });
        }
        let mut request = MetricsRequest { exemplars: 0, ..request.clone() };
        let grid = request.grid;
        if grid.count() == 1 && grid.step() >= WIDENED_MINUTES_MIN * MINUTE_NANOS {
            let after = (grid.after() + 1) / MINUTE_NANOS * MINUTE_NANOS;
            let length = (grid.until() - after).div_ceil(MINUTE_NANOS).saturating_mul(MINUTE_NANOS);
            if let Some(grid) = StepGrid::new(after, length, 1) {
                (request.grid, request.window) = (grid, length);
            }
        }
        Ok(request)
    }
}

impl MetricsScan<'_> {
    /// `None` if rollups know too little.
    pub(super) async fn estimate_from_rollups(
        &self,
        reader @ RollupReader { scope, .. }: RollupReader<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<Option<PartialMetrics>> {
        let (context, options) = (scope.context, scope.context.rollup_options());
        let Some(estimator) = RollupEstimator::new(&self.plan, &options) else { return Ok(None) };
        let plan = RollupPlan::new(estimator.selection().clone()).with_options(options);
        if plan.range() != scope.range {
            return Ok(None);
        }
        let (read, nanos) = context.timed(reader.read(&plan, missing)).await;
        let (rollups, _reservation) = match read {
            Err(ReadError::Failed(error)) if is_too_large(&error) => return Ok(None),
            read => read?,
        };
        let inspected = rollups.inspected;
        scope.record(StepCost { nanos, inspected, ..StepCost::new("estimate from rollups", 0) });
        let mut partial = context.compute(move || estimator.estimate(&rollups.rollup)).await??;
        partial.iter_mut().for_each(|partial| partial.inspected = inspected);
        Ok(partial)
    }
}
