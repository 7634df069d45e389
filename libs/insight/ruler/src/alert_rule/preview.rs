//! Shows when an alert rule would have fired in the last day.

use std::ops::Range;

use clew_api::PartialNotice;
use clew_api::alert_rules::{AlertRulePreview, FiringPeriod};
use clew_coordinator::PartialResult;
use clew_diagnose::encode::time;
use clew_model::TenantId;
use clew_model::time::DAY_MINUTES;
use clew_runtime::ServiceError;
use clew_traceql::series::StepSeries;

use super::definition::AlertRule;
use super::evaluation::{RuleWindows, series_labels};
use crate::ruler::Ruler;

const PERIODS_MAX: usize = 100;

impl Ruler {
    /// One query for the whole day has to do, so the windows do not overlap.
    ///
    /// # Errors
    /// [`ServiceError`] if the query exceeds a limit, or if nothing can be read.
    pub async fn preview_alert_rule(
        &self,
        tenant: &TenantId,
        rule: &AlertRule,
    ) -> Result<PartialResult<AlertRulePreview>, ServiceError> {
        let (minutes, end) = (rule.window, self.evaluated_minute());
        let windows = RuleWindows { minutes, count: DAY_MINUTES / minutes, end };
        let PartialResult { value: found, mut missing } =
            self.query_windows(tenant, &rule.query, windows, 0).await?;
        found.coverage.report_estimates(&mut missing);
        let end_of = |step: u32| end.saturating_sub((windows.count - 1 - step) * minutes);
        let mut periods = Vec::new();
        for series in &found.series {
            let runs = firing_steps(&series.values, rule.pending / minutes);
            periods.extend(runs.into_iter().map(|steps| (steps, series)));
        }
        periods.sort_by_key(|(steps, _)| std::cmp::Reverse(steps.start));
        let describe = |(steps, series): &(Range<u32>, &StepSeries)| FiringPeriod {
            labels: series_labels(series),
            start: time(end_of(steps.start)),
            end: (steps.end < windows.count).then(|| time(end_of(steps.end))),
        };
        let value = AlertRulePreview {
            periods: periods.iter().take(PERIODS_MAX).map(describe).collect(),
            periods_total: periods.len(),
            partial: PartialNotice::new(missing.message()),
        };
        Ok(PartialResult { value, missing })
    }
}

/// The runs of steps with a value, each without its first `pending` steps.
fn firing_steps(values: &[f64], pending: u32) -> Vec<Range<u32>> {
    let mut runs: Vec<Range<u32>> = Vec::new();
    for (step, _) in (0..).zip(values).filter(|(_, value)| value.is_finite()) {
        match runs.last_mut().filter(|run| run.end == step) {
            Some(run) => run.end += 1,
            None => runs.push(step..step + 1),
        }
    }
    runs.into_iter().map(|run| run.start + pending..run.end).filter(|run| !run.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_runs_stay_pending() {
        let values = [1.0, f64::NAN, 2.0, 0.0, 3.0, f64::NAN, 1.0, 1.0];
        assert_eq!(firing_steps(&values, 0), [0..1, 2..5, 6..8]);
        assert_eq!(firing_steps(&values, 1), [3..5, 7..8]);
    }
}
