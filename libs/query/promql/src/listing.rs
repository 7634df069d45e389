//! Lists series without their values.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_model::time::MINUTE_MILLIS;
use clew_rollup::{Rollup, RollupSelection, RollupSeries};

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::histogram::BUCKET_LABEL;
use crate::labels::{Labels, NAME};
use crate::metric::{MetricDefinition, all_metrics};
use crate::objective::{SloObjective, selects};
use crate::plan::Grouping;
use crate::pushdown::{self, RequiredLabels};
use crate::rollup_selection::rollups_between;
use crate::schema::{ExposedMetric, LazySeriesLabels, MetricSchema};
use crate::selector::SeriesSelector;

/// Approximate memory of a listed name or value besides its text, here and in the response.
const TEXT_BYTES: usize = 96;

/// What to list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListingKind {
    /// All labels of each series.
    Series,
    /// The names of labels.
    Names,
    /// The values of the label with this name.
    Values(String),
}

/// Collects series, label names or label values from rollups.
///
/// Every method that takes a budget may fail with [`PromqlError::MemoryNotReserved`], and can then
/// be called again.
#[derive(Debug)]
pub struct LabelListing {
    schema: MetricSchema,
    /// Never empty.
    selectors: Vec<SeriesSelector>,
    /// The metrics to list, each with the positions of the selectors that name it.
    metrics: Vec<(ExposedMetric, Vec<usize>)>,
    /// Whether the request has no selectors.
    lists_all: bool,
    /// Number of series of the current rollup that earlier attempts have added.
    added: usize,
    entries: ListedEntries,
}

#[derive(Debug)]
struct ListedEntries {
    kind: ListingKind,
    series: BTreeSet<Labels>,
    texts: BTreeSet<String>,
    max: usize,
}

impl LabelListing {
    /// Lists up to `max` entries of the series that match any of `selectors`, or of all series if
    /// there are none.
    pub fn new(
        listed: ListingKind,
        mut selectors: Vec<SeriesSelector>,
        mut schema: MetricSchema,
        max: usize,
    ) -> LabelListing {
        schema.add_default_dimensions(|label| {
            matches!(&listed, ListingKind::Values(name) if name == label)
                || selectors.iter().flat_map(SeriesSelector::labels).any(|name| name == label)
        });
        let lists_all = selectors.is_empty();
        selectors.extend(lists_all.then(SeriesSelector::any));
        let is_listed = |metric: &MetricDefinition| match &listed {
            // Under an alias, all series would be listed twice.
            ListingKind::Series => !metric.is_alias(),
            ListingKind::Names => true,
            ListingKind::Values(label) => {
                !metric.is_alias() || label == NAME || metric.has_own_label(label)
            }
        };
        let metrics = all_metrics().filter_map(|metric| {
            let is_named = |position: &usize| match lists_all {
                true => is_listed(metric),
                false => metric.is_named_by(&selectors[*position]),
            };
            let named_by: Vec<usize> = (0..selectors.len()).filter(is_named).collect();
            (!named_by.is_empty()).then(|| (ExposedMetric::new(metric, &schema), named_by))
        });
        let (metrics, series, texts) = (metrics.collect(), BTreeSet::new(), BTreeSet::new());
        let entries = ListedEntries { kind: listed, series, texts, max };
        LabelListing { schema, selectors, metrics, lists_all, added: 0, entries }
    }

    /// The rollups needed for a list from `start` to `end`, in milliseconds since 1970.
    pub fn required_rollups(&self, start: i64, end: i64, now: i64) -> Vec<RollupSelection> {
        let grouping = match &self.entries.kind {
            ListingKind::Values(label) => Some(Grouping::By(vec![label.clone()])),
            ListingKind::Series | ListingKind::Names => None,
        };
        let mut details = Vec::new();
        for (metric, named_by) in &self.metrics {
            for selector in named_by.iter().map(|position| &self.selectors[*position]) {
                let demand = RequiredLabels { selector, grouping: grouping.as_ref() };
                details.extend(demand.selection(metric.definition, &self.schema));
            }
        }
        // A list has every series of the minutes that it overlaps.
        let end = end.saturating_add(MINUTE_MILLIS - 1);
        let edges = [start, end].map(|time| time.saturating_sub(time.rem_euclid(MINUTE_MILLIS)));
        let details = pushdown::by_family(details);
        details.iter().flat_map(|detail| rollups_between(&edges, now, detail)).collect()
    }

    /// Adds the series of a rollup.
    ///
    /// # Errors
    /// [`PromqlError::TooLarge`] if it takes too much work.
    pub fn add(&mut self, rollup: &Rollup, budget: &mut QueryBudget) -> Result<(), PromqlError> {
        for series in rollup.series().iter().skip(self.added) {
            if self.is_full() {
                break;
            }
            self.add_series(series, budget)?;
            self.added += 1;
        }
        self.added = 0;
        Ok(())
    }

    fn add_series(
        &mut self,
        series: &RollupSeries,
        budget: &mut QueryBudget,
    ) -> Result<(), PromqlError> {
        budget.check_cancelled()?;
        let mut labels = LazySeriesLabels::new(series, &self.schema);
        for (metric, named_by) in
            self.metrics.iter().filter(|(one, _)| one.definition.includes(series))
        {
            let labels = labels.of(metric.definition);
            for selector in named_by.iter().map(|position| &self.selectors[*position]) {
                budget.spend(if self.lists_all { 1 } else { metric.match_work(selector) })?;
                let samples = metric.matching_samples(labels, selector);
                self.entries.add_samples(metric, labels, &samples, budget)?;
            }
        }
        Ok(())
    }

    /// Adds the series of an SLO.
    ///
    /// # Errors
    /// [`PromqlError::MemoryNotReserved`].
    pub fn add_objective(
        &mut self,
        objective: &SloObjective,
        budget: &mut QueryBudget,
    ) -> Result<(), PromqlError> {
        for (labels, _) in objective.series() {
            let is_selected =
                self.lists_all || self.selectors.iter().any(|selector| selects(selector, &labels));
            if is_selected {
                self.entries.add_labels(labels, budget)?;
            }
        }
        Ok(())
    }

    /// Whether the limit was reached, so that entries may be missing.
    pub fn is_full(&self) -> bool {
        self.entries.series.len().max(self.entries.texts.len()) >= self.entries.max
    }

    /// The sorted series, if these were requested.
    pub fn into_series(self) -> impl Iterator<Item = Labels> {
        self.entries.series.into_iter()
    }

    /// The sorted names or values, if these were requested.
    pub fn texts(&self) -> impl Iterator<Item = &str> {
        self.entries.texts.iter().map(String::as_str)
    }
}

impl ListedEntries {
    /// Adds some samples of a metric. Names and values are found without building their series.
    fn add_samples(
        &mut self,
        metric: &ExposedMetric,
        labels: &Labels,
        samples: &[usize],
        budget: &mut QueryBudget,
    ) -> Result<(), PromqlError> {
        let depends_on_bound = match &self.kind {
            ListingKind::Series => true,
            ListingKind::Names => false,
            ListingKind::Values(label) => label == BUCKET_LABEL,
        };
        for sample in samples.iter().take(if depends_on_bound { usize::MAX } else { 1 }) {
            let own = [(NAME, &metric.name), (BUCKET_LABEL, &metric.samples[*sample].0)];
            match self.kind {
                ListingKind::Series => self.add_labels(labels.extended(own.into_iter()), budget)?,
                _ => self.add_texts(labels.iter().chain(own), budget)?,
            }
        }
        Ok(())
    }

    fn add_labels(&mut self, labels: Labels, budget: &mut QueryBudget) -> Result<(), PromqlError> {
        if self.kind != ListingKind::Series {
            return self.add_texts(labels.iter(), budget);
        }
        if !self.series.contains(&labels) {
            budget.allocate(labels.bytes())?;
            self.series.insert(labels);
        }
        Ok(())
    }

    fn add_texts<'a>(
        &mut self,
        labels: impl Iterator<Item = (&'a str, &'a Arc<str>)>,
        budget: &mut QueryBudget,
    ) -> Result<(), PromqlError> {
        for (name, value) in labels.filter(|(_, value)| !value.is_empty()) {
            let text = match &self.kind {
                ListingKind::Values(label) if label == name => &**value,
                ListingKind::Values(_) => continue,
                ListingKind::Names | ListingKind::Series => name,
            };
            if !self.texts.contains(text) {
                budget.allocate(TEXT_BYTES + 2 * text.len())?;
                self.texts.insert(text.to_owned());
            }
        }
        Ok(())
    }
}
