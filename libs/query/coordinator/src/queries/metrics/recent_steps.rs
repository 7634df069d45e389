//! With `max_age`, [head sums](crate::snapshot::tenant::TenantSnapshot::head_sums) lack the latest
//! spans. A chart or an alert would take the low values of the last steps for an outage, so these
//! steps get no value.

use std::time::Duration;

use clew_block::StepGrid;
use clew_model::TenantId;
use clew_model::time::{MINUTE_NANOS, SECOND_NANOS};
use clew_runtime::ServiceError;
use clew_traceql::series::StepSeries;

use super::MetricsOutput;
use crate::coordinator::QueryCoordinator;
use crate::freshness::ReadFreshness;
use crate::partial::missing::PartialResult;
use crate::progress::SeriesProgress;
use crate::request::metrics::{MetricsRequest, MetricsSampling};

/// The spans of a step keep arriving for about this long after its end, because SDKs and collectors
/// export in batches.
const EXPORT_DELAY_NANOS: u64 = 10 * SECOND_NANOS;

/// Leaving out a longer step would hide far more than `max_age` allows.
const OMITTED_STEP_NANOS_MAX: u64 = 5 * MINUTE_NANOS;

impl QueryCoordinator {
    /// Like [`QueryCoordinator::metrics`], for series that are shown as they are. Steps for which the
    /// age of the data is too high have no value, unless the request allows an estimate.
    ///
    /// # Errors
    /// As [`QueryCoordinator::metrics`].
    pub async fn metrics_in_complete_steps(
        &self,
        tenants: &[TenantId],
        request: &MetricsRequest,
        progress: &SeriesProgress,
    ) -> Result<PartialResult<MetricsOutput>, ServiceError> {
        let (grid, clock) = (request.grid, &self.context.clock);
        let freshness = ReadFreshness::current(clock);
        let (now, elapsed) = (clock.now_unix().0, clock.monotonic());
        let complete_steps_at = |complete_at: Duration| {
            let age = elapsed.saturating_sub(complete_at).as_nanos();
            complete_steps(grid, now.saturating_sub(u64::try_from(age).unwrap_or(u64::MAX)))
        };
        let may_estimate = request.sampling == MetricsSampling::Estimate;
        let oldest = freshness.began_at().saturating_sub(freshness.max_age().unwrap_or_default());
        if !may_estimate && !may_keep_only(grid, complete_steps_at(oldest)) {
            freshness.require_current();
        }
        let mut result = Box::pin(self.metrics(tenants, request, progress)).await?;
        let complete = complete_steps_at(freshness.complete_at());
        if freshness.complete_at() < freshness.began_at() && complete < grid.count() {
            match may_estimate {
                true => result.value.is_estimate = true,
                false => keep_steps(&mut result.value.series, grid, complete),
            }
        }
        Box::pin(self.mark_capped_counts(tenants, request, &mut result.missing)).await;
        Ok(result)
    }
}

/// The number of steps whose spans have arrived by this time, in nanoseconds since 1970.
fn complete_steps(grid: StepGrid, time: u64) -> u32 {
    let steps = time.saturating_sub(EXPORT_DELAY_NANOS).saturating_sub(grid.after()) / grid.step();
    u32::try_from(steps).unwrap_or(u32::MAX).min(grid.count())
}

/// Whether the first `steps` are enough for a response.
fn may_keep_only(grid: StepGrid, steps: u32) -> bool {
    steps == grid.count() || (steps > 0 && grid.step() <= OMITTED_STEP_NANOS_MAX)
}

/// Removes the values and exemplars after the first `steps`, and the series that have no others.
fn keep_steps(all: &mut Vec<StepSeries>, grid: StepGrid, steps: u32) {
    all.retain_mut(|series| {
        series.values.iter_mut().skip(steps as usize).for_each(|value| *value = f64::NAN);
        series.exemplars.retain(|exemplar| grid.step_at(exemplar.start) < steps);
        series.values.iter().any(|value| !value.is_nan())
    });
}

#[cfg(test)]
mod tests {
    use clew_traceql::series::Exemplar;

    use super::*;

    /// Steps from the second 600 on.
    fn grid(step_seconds: u64, count: u32) -> StepGrid {
        StepGrid::new(600 * SECOND_NANOS, step_seconds * SECOND_NANOS, count).unwrap()
    }

    #[test]
    fn a_step_is_complete_once_its_spans_have_been_exported() {
        let complete = |second: u64| complete_steps(grid(60, 3), second * SECOND_NANOS);
        assert_eq!([0, 660, 669, 670, 789, 790, 9_000].map(complete), [0, 0, 0, 1, 2, 3, 3]);
    }

    #[test]
    fn long_steps_and_single_values_are_never_left_out() {
        assert!(may_keep_only(grid(60, 3), 1));
        assert!(may_keep_only(grid(3_600, 3), 3));
        assert!(!may_keep_only(grid(3_600, 3), 2));
        assert!(!may_keep_only(grid(60, 1), 0));
    }

    #[test]
    fn incomplete_steps_lose_their_values_and_exemplars() {
        let exemplar =
            |second: u64| Exemplar { labels: Vec::new(), value: 1.0, start: second * SECOND_NANOS };
        let series = |values: [f64; 3], exemplars| StepSeries {
            labels: Vec::new(),
            values: values.to_vec(),
            exemplars,
        };
        let mut all = vec![
            series([f64::NAN, f64::NAN, 4.0], Vec::new()),
            series([7.0, 0.0, 2.0], vec![exemplar(720), exemplar(721)]),
        ];
        keep_steps(&mut all, grid(60, 3), 2);
        assert_eq!(all.len(), 1);
        assert_eq!(all[0].values[..2], [7.0, 0.0]);
        assert!(all[0].values[2].is_nan());
        assert_eq!(all[0].exemplars, [exemplar(720)]);
    }
}
