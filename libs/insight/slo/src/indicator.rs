//! Counts the requests of an SLO in rollups.

#[cfg(test)]
mod tests;

use clew_model::log_buckets::{integer_bounds, integer_bucket};
use clew_model::semconv::SERVICE_NAME;
use clew_rollup::{
    FamilySet, RollupFilter, RollupOptions, RollupSelection, RollupSeries, SeriesFamily,
    SeriesStats, ServiceSet, SpanClock, effective_threshold,
};
use clew_traceql::{AttributeScope, FieldExpr, FieldRef};

use crate::counts::StepCounts;
use crate::selection::RequestFilter;

/// The filters of an SLO, for rollups.
#[derive(Debug, Clone)]
pub struct RollupIndicator {
    total: RollupFilter,
    good: RollupFilter,
    thresholds: Vec<u64>,
}

impl RollupIndicator {
    pub(crate) fn new(total: &RequestFilter, good: &RequestFilter) -> RollupIndicator {
        RollupIndicator {
            total: RollupFilter::new(&total.expr),
            good: RollupFilter::new(&FieldExpr::And(vec![total.expr.clone(), good.expr.clone()])),
            thresholds: [good.thresholds(), total.thresholds()].concat(),
        }
    }

    /// Whether rollups with these options have all of its fields. Otherwise, it needs spans.
    pub fn is_supported(&self, options: &RollupOptions) -> bool {
        self.good.is_supported(options)
    }

    /// The services whose spans may count.
    pub fn services(&self) -> ServiceSet {
        self.total.services()
    }

    /// A filter for all spans of these [services](RollupIndicator::services).
    pub fn services_filter(&self) -> FieldExpr {
        let ServiceSet::Named(names) = self.services() else { return FieldExpr::TRUE };
        let field = FieldRef::attribute(Some(AttributeScope::Resource), SERVICE_NAME);
        FieldExpr::or(names.iter().map(|name| FieldExpr::equals(field.clone(), name)))
    }

    /// Adds the details that its filters need to a selection.
    pub fn add_fields_to(&self, selection: &mut RollupSelection) {
        self.good.add_fields_to(selection);
    }

    /// What it needs of the rollups of each service.
    pub fn selection(&self) -> RollupSelection {
        let mut selection = RollupSelection {
            families: FamilySet::from_slice(&[SeriesFamily::Operations]),
            histograms: FamilySet::NONE,
            names: false,
            weights: true,
            clock: SpanClock::End,
            ..RollupSelection::ALL
        };
        self.add_fields_to(&mut selection);
        selection
    }

    /// Whether it needs names or dimensions, which a rollup may have lost.
    pub fn needs_detail(&self) -> bool {
        let RollupSelection { names, dimensions, .. } = self.selection();
        names || dimensions.is_none_or(|dimensions| !dimensions.is_empty())
    }

    /// Whether requests in a rollup series may count.
    pub fn may_count(&self, series: &RollupSeries) -> bool {
        self.total.matches(series) != Some(false)
    }

    /// Counts the requests in the stats of a series. A request of which the rollup cannot tell
    /// whether it is good does not count at all, so it never counts as bad.
    pub fn count(&self, series: &RollupSeries, stats: &SeriesStats) -> StepCounts {
        let (total, good) = (self.total.count(series, stats), self.good.count(series, stats));
        let known = total.matching.saturating_sub(good.unknown).max(good.matching);
        let weight = match series {
            RollupSeries::Operation { detail, .. } => detail.dimensions.weight(),
            _ => None,
        };
        let unweighted = if weight.is_none() { known } else { 0 };
        StepCounts {
            good: good.matching as f64 * weight.unwrap_or(1.0),
            total: known as f64 * weight.unwrap_or(1.0),
            spans: stats.count,
            unknown: total.unknown.max(good.unknown).saturating_add(unweighted),
        }
    }

    /// The longest duration that counts as fast in rollups with these options, in nanoseconds, if
    /// that is not the one in the filters.
    pub fn effective_threshold(&self, options: &RollupOptions) -> Option<u64> {
        self.thresholds.iter().find_map(|written| {
            let effective = match options.is_legacy() {
                true => integer_bounds(integer_bucket(*written)).1,
                false => effective_threshold(*written),
            };
            (effective != *written).then_some(effective)
        })
    }
}
