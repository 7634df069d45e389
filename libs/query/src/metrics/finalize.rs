//! Turns the counts into labelled series, in the form of the Tempo API.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_traceql::ast::MetricsFunction;
use clew_traceql::series::{Exemplar, LabelValue, NAME_LABEL, SeriesLabels, StepSeries};
use clew_traceql::value::Static;

use super::accumulator::{GroupKey, GroupSeries};
use super::counts::SpanAggregates;
use super::exemplars::ExemplarCandidate;
use super::plan::{MetricsPlan, is_time};
use super::{PartialMetrics, compare};
use crate::QueryError;

/// The label that distinguishes the series of a histogram.
const BUCKET_LABEL: &str = "__bucket";
/// The label that distinguishes the series of several quantiles.
const QUANTILE_LABEL: &str = "p";

const NANOS: f64 = 1e9;

impl PartialMetrics {
    /// Number of values that the series will have.
    ///
    /// # Errors
    /// [`QueryError`] if that exceeds the limit of a query.
    pub fn values(&self) -> Result<u64, QueryError> {
        let tally = &self.counts.tally;
        if self.plan.compare_selection().is_some() {
            // A comparison shows only a few of its groups.
            return Ok(tally.len() as u64);
        }
        let for_each = match &self.plan.query().function {
            MetricsFunction::QuantileOverTime(_, shares) => shares.len(),
            _ => 1,
        };
        let series = tally.len().saturating_mul(for_each);
        let values = series.saturating_mul(self.plan.grid().count() as usize);
        let limit = tally.bounds().cells;
        // A single series is always allowed: the number of steps has its own limit.
        if series > 1 && values > limit {
            return Err(QueryError::TooManySamples { limit: limit as u64 });
        }
        Ok(values as u64)
    }

    /// The finished series. Rates are per second, for steps of `window` nanoseconds.
    ///
    /// # Errors
    /// [`QueryError`] if there are too many values.
    pub fn finish(self, window: u64) -> Result<Vec<StepSeries>, QueryError> {
        let PartialMetrics {
            plan,
            counts: SpanAggregates { mut tally, pending, examples: chosen },
            ..
        } = self;
        let plan = &plan;
        if let Some(selected) = plan.compare_selection() {
            pending.put_shown(selected, &mut tally)?;
            return Ok(compare::finish(tally, selected, plan.grid().count()));
        }
        let mut examples: BTreeMap<GroupKey, Vec<ExemplarCandidate>> = BTreeMap::new();
        for example in chosen.into_each().take(plan.exemplars()) {
            examples.entry(Arc::clone(&example.group)).or_default().push(example);
        }
        let mut lines: BTreeMap<GroupKey, GroupSeries> = tally.into_lines().collect();
        let query = plan.query();
        let counts =
            matches!(query.function, MetricsFunction::Rate | MetricsFunction::CountOverTime);
        if counts && query.by.is_empty() && lines.is_empty() {
            // Counting nothing gives zero, not an empty result.
            lines.insert(Arc::from([]), GroupSeries::default());
        }
        let finish = SeriesFinalizer { plan, unit: unit_divisor(plan), window: seconds(window) };
        let series = |(group, line): (GroupKey, GroupSeries)| {
            let examples = examples.remove(&group).unwrap_or_default();
            let mut series = finish.series(&group, line);
            // If there are several quantiles, the last one shows the examples.
            if let Some(last) = series.last_mut() {
                let shown = examples.iter().map(|each| finish.exemplar(each, last)).collect();
                last.exemplars = shown;
            }
            series
        };
        Ok(lines.into_iter().flat_map(series).collect())
    }
}

/// Measured values are divided by this before they are shown.
fn unit_divisor(plan: &MetricsPlan) -> f64 {
    if plan.value_field().is_some_and(|measured| is_time(&measured.field)) { NANOS } else { 1.0 }
}

#[allow(clippy::cast_precision_loss, reason = "series are doubles")]
fn seconds(nanos: u64) -> f64 {
    nanos as f64 / NANOS
}

struct SeriesFinalizer<'a> {
    plan: &'a MetricsPlan,
    unit: f64,
    window: f64,
}

impl SeriesFinalizer<'_> {
    fn series(&self, group: &[LabelValue], line: GroupSeries) -> Vec<StepSeries> {
        let mut labels = self.labels(group);
        if let MetricsFunction::QuantileOverTime(_, shares) = &self.plan.query().function {
            let mut steps: Vec<_> = line.sketch.into_steps().collect();
            let of_share = |share: &f64| {
                let mut labels = labels.clone();
                labels.push((Arc::from(QUANTILE_LABEL), LabelValue(Static::Float(*share))));
                let mut values = self.no_values();
                for (step, distribution) in &mut steps {
                    if let Some(value) = values.get_mut(*step as usize) {
                        *value = distribution.quantile(*share) / self.unit;
                    }
                }
                StepSeries { labels, values, exemplars: Vec::new() }
            };
            return shares.iter().map(of_share).collect();
        }
        if labels.is_empty() {
            let name = self.plan.query().function.name();
            labels.push((Arc::from(NAME_LABEL), LabelValue(Static::string(name))));
        }
        vec![StepSeries { labels, values: self.values(&line), exemplars: Vec::new() }]
    }

    /// Functions that only count have no value per span, so the example gets the value of the
    /// series.
    fn exemplar(&self, example: &ExemplarCandidate, series: &StepSeries) -> Exemplar {
        let step = self.plan.grid().step_at(example.start) as usize;
        let of_series = series.values.get(step).copied().unwrap_or(0.0);
        let is_measured = self.plan.value_field().is_some();
        example.to_exemplar(if is_measured { example.value / self.unit } else { of_series })
    }

    fn no_values(&self) -> Vec<f64> {
        vec![f64::NAN; self.plan.grid().count() as usize]
    }

    #[allow(clippy::cast_precision_loss, reason = "series are doubles")]
    fn values(&self, line: &GroupSeries) -> Vec<f64> {
        let function = &self.plan.query().function;
        let (mut values, first) = (self.no_values(), line.first as usize);
        let divisor = match function {
            MetricsFunction::Rate => Some(self.window),
            MetricsFunction::CountOverTime
            | MetricsFunction::HistogramOverTime(_)
            | MetricsFunction::Compare { .. } => Some(1.0),
            MetricsFunction::MinOverTime(_)
            | MetricsFunction::MaxOverTime(_)
            | MetricsFunction::AvgOverTime(_)
            | MetricsFunction::SumOverTime(_)
            | MetricsFunction::QuantileOverTime(..) => None,
        };
        if let Some(divisor) = divisor {
            values.fill(0.0);
            let places = values.iter_mut().skip(first).zip(&line.counts);
            places.for_each(|(place, count)| *place = *count as f64 / divisor);
            return values;
        }
        let is_mean = matches!(function, MetricsFunction::AvgOverTime(_));
        let steps = values.iter_mut().skip(first).zip(&line.counts).zip(&line.values);
        for ((place, count), value) in steps.filter(|((_, count), _)| **count > 0) {
            *place = value / self.unit / if is_mean { *count as f64 } else { 1.0 };
        }
        values
    }

    /// Leaves out absent values. If all are absent, the first one is shown as `nil`.
    fn labels(&self, group: &[LabelValue]) -> SeriesLabels {
        let by = &self.plan.query().by;
        let named = by.iter().zip(group).filter(|(_, value)| !value.0.is_nil());
        let mut labels: SeriesLabels =
            named.map(|(field, value)| (Arc::from(field.to_string()), value.clone())).collect();
        if self.plan.has_buckets()
            && let Some(LabelValue(Static::Float(bucket))) = group.get(by.len())
        {
            labels.push((Arc::from(BUCKET_LABEL), LabelValue(Static::Float(bucket / self.unit))));
        }
        match by.first() {
            Some(first) if labels.is_empty() => {
                vec![(Arc::from(first.to_string()), LabelValue(Static::string("nil")))]
            }
            _ => labels,
        }
    }
}
