//! Estimates of a metrics query: from a sample, or from rollups where these are close to the spans but
//! not the same.
//!
//! The rollups' buckets of durations stand in for those of a histogram, and their requests for root spans.
//! They also count the spans that sampling has removed, whatever the query asks for.

use std::collections::BTreeMap;

use clew_model::semconv::ENVIRONMENT_ATTRIBUTES;
use clew_rollup::{
    Dimensions, FamilySet, NamePrecision, Rollup, RollupFilter, RollupOptions, RollupSelection,
    RollupSeries, SeriesDetail, SeriesFamily,
};
use clew_traceql::series::LabelValue;
use clew_traceql::{AttributeScope, FieldExpr, FieldRef, Static};

use super::PartialMetrics;
use super::compare::side_of_all_spans;
use super::from_rollup::{aggregate_cells, group_series};
use super::plan::MetricsPlan;
use super::rollup_selection::select_rollup;
use crate::error::QueryError;
use crate::eval::pipeline::as_single_filter;

const ROOT_SPANS: &str = "nestedSetParent < 0";

impl PartialMetrics {
    /// Whether it comes from a sample that has left something out, or from a [`RollupEstimator`].
    pub const fn is_estimate(&self) -> bool {
        self.counts.accumulator.is_estimate
    }

    /// How many spans it has counted, which shows whether a sample was large enough.
    ///
    /// # Errors
    /// As [`PartialMetrics::merge`].
    pub fn matched_spans(&mut self) -> Result<MatchedSpans, QueryError> {
        self.counts.add_pending(&self.plan)?;
        let is_comparison = self.plan.compare_selection().is_some();
        let mut by_step = vec![0u64; self.plan.grid().count() as usize];
        let (mut by_group, mut selected) = (BTreeMap::<&[LabelValue], u64>::new(), 0);
        for (group, series) in self.counts.accumulator.groups() {
            let side = side_of_all_spans(group);
            if is_comparison && side.is_none() {
                continue;
            }
            let mut total = 0u64;
            for (step, spans) in series.spans_by_step() {
                total = total.saturating_add(spans);
                if let Some(sum) = by_step.get_mut(step as usize) {
                    *sum = sum.saturating_add(spans);
                }
            }
            if !is_comparison {
                // The buckets of a histogram are no groups of their own.
                let width = group.len().saturating_sub(self.plan.has_buckets().into());
                let sum = by_group.entry(&group[..width]).or_default();
                *sum = sum.saturating_add(total);
            } else if side == Some(true) {
                selected = total;
            }
        }
        Ok(MatchedSpans {
            by_step,
            of_smallest_group: by_group.into_values().min(),
            selected: is_comparison.then_some(selected),
        })
    }
}

/// The numbers of spans in a result.
#[derive(Debug)]
pub struct MatchedSpans {
    pub by_step: Vec<u64>,
    /// In all steps together, unless it is a comparison.
    pub of_smallest_group: Option<u64>,
    /// The selection of a comparison.
    pub selected: Option<u64>,
}

/// What to read for an estimate, and how to count it.
pub struct RollupEstimator {
    plan: MetricsPlan,
    filter: RollupFilter,
    selection: RollupSelection,
}

impl RollupEstimator {
    /// `None` if rollups with these options know too little.
    pub fn new(plan: &MetricsPlan, options: &RollupOptions) -> Option<RollupEstimator> {
        let query = plan.query();
        let terms = as_single_filter(&query.pipeline)?.conjuncts();
        let (roots, others): (Vec<_>, Vec<_>) =
            terms.iter().cloned().partition(|term| term.to_string() == ROOT_SPANS);
        let condition = FieldExpr::and(others);
        let filter = RollupFilter::new(&condition);
        let mut selection = select_rollup(&filter, query, *plan.grid(), options)?;
        selection.weights = true;
        if !roots.is_empty() {
            let is_of_resource = |field: &FieldRef| {
                matches!(field, FieldRef::Attribute { scope: Some(AttributeScope::Resource), .. })
            };
            if !condition.fields().iter().chain(&query.by).all(is_of_resource) {
                return None;
            }
            let requests = FamilySet::NONE.with(SeriesFamily::Requests);
            if selection.histograms != FamilySet::NONE {
                selection.histograms = requests;
            }
            (selection.families, selection.environments) = (requests, true);
        }
        (!plan.is_empty() && !options.is_legacy()).then(|| RollupEstimator {
            plan: plan.clone(),
            filter,
            selection,
        })
    }

    pub const fn selection(&self) -> &RollupSelection {
        &self.selection
    }

    /// Counts the selected part of a rollup. `None` if it has lost a detail that the query needs.
    ///
    /// # Errors
    /// [`QueryError`] if there are too many series or values.
    pub fn estimate(&self, rollup: &Rollup) -> Result<Option<PartialMetrics>, QueryError> {
        let series = Vec::from_iter(rollup.series().iter().map(as_operation));
        let Some(groups) = group_series(&series, &self.filter, &self.plan, true) else {
            return Ok(None);
        };
        let mut partial = PartialMetrics::empty(&self.plan);
        (partial.counts, _) = aggregate_cells(rollup, &groups, &self.plan)?;
        partial.counts.accumulator.is_estimate = true;
        Ok(Some(partial))
    }
}

/// The root spans of some requests, of which only the service is known.
fn as_operation(series: &RollupSeries) -> RollupSeries {
    let RollupSeries::Request { class, dimensions } = series else { return series.clone() };
    let environment = Some(&class.service.environment).filter(|name| !name.is_empty());
    let values =
        [environment.map_or(Static::Nil, |name| Static::String(name.clone())), Static::Nil];
    let values = ENVIRONMENT_ATTRIBUTES.into_iter().zip(values);
    let dimensions = Dimensions::new(
        values.map(|(name, value)| (AttributeScope::Resource, name, value)),
        dimensions.weight().unwrap_or(1.0),
    );
    RollupSeries::Operation {
        service: class.service.clone(),
        name: class.operation.clone(),
        kind: 0,
        status: 0,
        detail: SeriesDetail {
            dimensions,
            precision: NamePrecision::Overflow,
            ..Default::default()
        },
    }
}
