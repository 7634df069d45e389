//! Turns the counts into labelled series, in the form of the Tempo API.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_traceql::ast::MetricsFunction;
use clew_traceql::series::{Exemplar, LabelValue, NAME_LABEL, SeriesLabels, StepSeries};
use clew_traceql::value::Static;

use super::counts::SpanAggregates;
use super::exemplars::{ExemplarCandidate, ExemplarSampler};
use super::group_series::{GroupKey, GroupSeries};
use super::partition::partition_hash;
use super::plan::{MetricsPlan, is_duration};
use super::rollup_selection::is_span_duration;
use super::sketch::{representative_duration, representative_value};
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
        let accumulator = &self.counts.accumulator;
        if self.plan.compare_selection().is_some() {
            // A comparison shows only a few of its groups.
            return Ok(accumulator.len() as u64);
        }
        let series = accumulator.len().saturating_mul(self.plan.series_per_group());
        let values = series.saturating_mul(self.plan.grid().count() as usize);
        let limit = accumulator.bounds.cells;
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
        self.into_series(window, false)
    }

    /// Like [`Self::finish`], with what an operand needs if it [is
    /// counted](clew_traceql::series::MetricsOperand::is_counted).
    pub(super) fn into_series(
        self,
        window: u64,
        is_counted: bool,
    ) -> Result<Vec<StepSeries>, QueryError> {
        let PartialMetrics {
            plan,
            counts: SpanAggregates { mut accumulator, pending, exemplars },
            ..
        } = self;
        if let Some(selected) = plan.compare_selection() {
            pending.add_top_values(selected, &mut accumulator)?;
            return compare::finish(accumulator, selected, plan.grid().count());
        }
        let mut groups: BTreeMap<GroupKey, GroupSeries> = accumulator.into_groups().collect();
        let query = plan.query();
        let counts =
            matches!(query.function, MetricsFunction::Rate | MetricsFunction::CountOverTime);
        if counts && query.by.is_empty() && groups.is_empty() {
            // Counting nothing gives zero, not an empty result.
            groups.insert(Arc::from([]), GroupSeries::default());
        }
        Ok(SeriesFinalizer::new(plan, exemplars, window, is_counted).finish_groups(groups))
    }

    /// The series of a grouped query, in `count` chunks that are computed on demand. A group is in
    /// the same chunk for every query.
    pub(super) fn into_series_chunks(
        self,
        count: usize,
        window: u64,
        is_counted: bool,
    ) -> impl Iterator<Item = Vec<StepSeries>> {
        let PartialMetrics { plan, counts: SpanAggregates { accumulator, exemplars, .. }, .. } =
            self;
        let mut chunks = vec![Vec::new(); count];
        for (group, series) in accumulator.into_groups() {
            chunks[partition_hash(&group) as usize % count].push((group, series));
        }
        let mut finalizer = SeriesFinalizer::new(plan, exemplars, window, is_counted);
        chunks.into_iter().map(move |groups| finalizer.finish_groups(groups))
    }
}

/// Measured values are divided by this before they are shown.
fn unit_divisor(plan: &MetricsPlan) -> f64 {
    if plan.value_field().is_some_and(|measured| is_duration(&measured.field)) {
        NANOS
    } else {
        1.0
    }
}

#[allow(clippy::cast_precision_loss, reason = "series are doubles")]
fn seconds(nanos: u64) -> f64 {
    nanos as f64 / NANOS
}

struct SeriesFinalizer {
    plan: MetricsPlan,
    /// The label of each field that the query groups by.
    names: Vec<Arc<str>>,
    exemplars: BTreeMap<GroupKey, Vec<ExemplarCandidate>>,
    unit: f64,
    window: f64,
    /// Whether groups and steps are left out if they have nothing to count.
    is_counted: bool,
}

impl SeriesFinalizer {
    fn new(plan: MetricsPlan, chosen: ExemplarSampler, window: u64, is_counted: bool) -> Self {
        let mut exemplars: BTreeMap<GroupKey, Vec<ExemplarCandidate>> = BTreeMap::new();
        for exemplar in chosen.into_exemplars().take(plan.exemplars()) {
            let group = plan.query().fallbacks.apply(&exemplar.group);
            exemplars.entry(group.into()).or_default().push(exemplar);
        }
        SeriesFinalizer {
            names: plan.query().by.iter().map(|field| Arc::from(field.to_string())).collect(),
            exemplars,
            unit: unit_divisor(&plan),
            window: seconds(window),
            is_counted: is_counted && plan.group_width() > 0,
            plan,
        }
    }

    fn finish_groups(
        &mut self,
        groups: impl IntoIterator<Item = (GroupKey, GroupSeries)>,
    ) -> Vec<StepSeries> {
        let mut all = Vec::new();
        for (group, group_series) in groups {
            let mut values = group.iter().take(self.names.len());
            if self.is_counted && !self.names.is_empty() && values.all(|value| value.0.is_nil()) {
                continue;
            }
            let exemplars = self.exemplars.remove(&group).unwrap_or_default();
            let mut series = self.series(&group, group_series);
            // If there are several quantiles, the last one shows the exemplars.
            if let Some(last) = series.last_mut() {
                last.exemplars = exemplars.iter().map(|each| self.exemplar(each, last)).collect();
            }
            all.append(&mut series);
        }
        all
    }

    fn series(&self, group: &[LabelValue], group_series: GroupSeries) -> Vec<StepSeries> {
        let mut labels = self.labels(group);
        if let MetricsFunction::QuantileOverTime(field, shares) = &self.plan.query().function {
            let representative = if is_span_duration(field) {
                representative_duration
            } else {
                representative_value
            };
            let mut steps: Vec<_> = group_series.sketch.into_steps().collect();
            let of_share = |share: &f64| {
                let mut labels = labels.clone();
                labels.push((Arc::from(QUANTILE_LABEL), LabelValue(Static::Float(*share))));
                let mut values = self.nan_values();
                for (step, distribution) in &mut steps {
                    if let Some(value) = values.get_mut(*step as usize) {
                        *value = distribution.quantile(*share, representative) / self.unit;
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
        vec![StepSeries { labels, values: self.values(&group_series), exemplars: Vec::new() }]
    }

    /// Functions that only count have no value per span, so the exemplar gets the value of the
    /// series.
    fn exemplar(&self, exemplar: &ExemplarCandidate, series: &StepSeries) -> Exemplar {
        let step = self.plan.grid().step_at(exemplar.start) as usize;
        let of_series = series.values.get(step).copied().unwrap_or(0.0);
        let is_measured = self.plan.value_field().is_some();
        exemplar.to_exemplar(if is_measured { exemplar.value / self.unit } else { of_series })
    }

    fn nan_values(&self) -> Vec<f64> {
        vec![f64::NAN; self.plan.grid().count() as usize]
    }

    #[allow(clippy::cast_precision_loss, reason = "series are doubles")]
    fn values(&self, group_series: &GroupSeries) -> Vec<f64> {
        let function = &self.plan.query().function;
        let (mut values, first) = (self.nan_values(), group_series.first as usize);
        if self.plan.value_field().is_none() || self.plan.has_buckets() {
            let divisor = if *function == MetricsFunction::Rate { self.window } else { 1.0 };
            values.fill(if self.is_counted { f64::NAN } else { 0.0 });
            let slots = values.iter_mut().skip(first).zip(&group_series.counts);
            slots
                .filter(|(_, count)| **count > 0)
                .for_each(|(slot, count)| *slot = *count as f64 / divisor);
            return values;
        }
        let is_mean = matches!(function, MetricsFunction::AvgOverTime(_));
        let steps =
            values.iter_mut().skip(first).zip(&group_series.counts).zip(&group_series.values);
        for ((slot, count), value) in steps.filter(|((_, count), _)| **count > 0) {
            *slot = value / self.unit / if is_mean { *count as f64 } else { 1.0 };
        }
        values
    }

    /// Leaves out absent values. If all are absent, the first one is shown as `nil`.
    fn labels(&self, group: &[LabelValue]) -> SeriesLabels {
        let by = &self.names;
        let named = by.iter().zip(group).filter(|(_, value)| !value.0.is_nil());
        let mut labels: SeriesLabels =
            named.map(|(name, value)| (Arc::clone(name), value.clone())).collect();
        if self.plan.has_buckets()
            && let Some(LabelValue(Static::Float(bucket))) = group.get(by.len())
        {
            labels.push((Arc::from(BUCKET_LABEL), LabelValue(Static::Float(bucket / self.unit))));
        }
        match by.first() {
            Some(first) if labels.is_empty() => {
                vec![(Arc::clone(first), LabelValue(Static::string("nil")))]
            }
            _ => labels,
        }
    }
}
