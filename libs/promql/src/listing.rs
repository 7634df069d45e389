//! Lists series without their values.

use std::collections::{BTreeSet, HashSet};

use clew_rollup::{Rollup, RollupSelection, RollupSeries};

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::labels::{Labels, NAME};
use crate::loader::CACHED_SERIES_BYTES;
use crate::metric::{MetricDefinition, all_metrics, metrics_for_series, required_families};
use crate::objective::{SloObjective, selects};
use crate::rollup_selection;
use crate::selector::SeriesSelector;

/// Maximum number of rollup series that are remembered, to avoid listing them again.
const SEEN_MAX: usize = 100_000;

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
    listed: ListingKind,
    selectors: Vec<SeriesSelector>,
    /// The metrics to list, each with the positions of the selectors that name it.
    metrics: Vec<(&'static MetricDefinition, Vec<usize>)>,
    seen: HashSet<RollupSeries>,
    series: BTreeSet<Labels>,
    texts: BTreeSet<String>,
    max: usize,
}

impl LabelListing {
    /// Lists up to `max` entries of the series that match any of `selectors`, or of all series if
    /// there are none.
    pub fn new(listed: ListingKind, selectors: Vec<SeriesSelector>, max: usize) -> LabelListing {
        let is_listed = |metric: &MetricDefinition| match &listed {
            // Under an alias, all series would be listed twice.
            ListingKind::Series => !metric.is_alias(),
            ListingKind::Names => true,
            ListingKind::Values(label) => {
                !metric.is_alias() || label == NAME || metric.has_own_label(label)
            }
        };
        let metrics = all_metrics().filter_map(|metric| {
            let named_by = |position: &usize| metric.is_named_by(&selectors[*position]);
            let named_by: Vec<usize> = (0..selectors.len()).filter(named_by).collect();
            let is_selected =
                if selectors.is_empty() { is_listed(metric) } else { !named_by.is_empty() };
            is_selected.then_some((metric, named_by))
        });
        let (metrics, series, texts) = (metrics.collect(), BTreeSet::new(), BTreeSet::new());
        LabelListing { listed, selectors, metrics, seen: HashSet::new(), series, texts, max }
    }

    /// The rollups needed for a list from `start` to `end`, in milliseconds since 1970.
    pub fn required_rollups(&self, start: i64, end: i64, now: i64) -> Vec<RollupSelection> {
        let is_selected = |name: &str| self.metrics.iter().any(|(metric, _)| metric.name == name);
        rollup_selection::rollups_between(&[start, end], now, required_families(is_selected))
    }

    /// Adds the series of a rollup.
    ///
    /// # Errors
    /// [`PromqlError::TooLarge`] if it takes too much work.
    pub fn add(&mut self, rollup: &Rollup, budget: &mut QueryBudget) -> Result<(), PromqlError> {
        for series in rollup.series() {
            if self.is_full() {
                return Ok(());
            }
            if !self.seen.contains(series) {
                for labels in self.select(series, budget)? {
                    self.add_labels(labels, budget)?;
                }
                budget.allocate(CACHED_SERIES_BYTES)?;
                self.seen.insert(series.clone());
            }
        }
        if self.seen.len() >= SEEN_MAX {
            budget.release(std::mem::take(&mut self.seen).len() * CACHED_SERIES_BYTES);
        }
        Ok(())
    }

    /// The listed series that a rollup series contributes to.
    fn select(
        &self,
        series: &RollupSeries,
        budget: &mut QueryBudget,
    ) -> Result<Vec<Labels>, PromqlError> {
        let mut selected = Vec::new();
        for (metric, named_by) in &self.metrics {
            if !metrics_for_series(series).iter().any(|own| own.name == metric.name) {
                continue;
            }
            if self.selectors.is_empty() {
                budget.check_cancelled()?;
                selected.extend(metric.series(series));
            }
            for selector in named_by {
                selected.extend(metric.select(series, &self.selectors[*selector], budget)?);
            }
        }
        Ok(selected.into_iter().map(|(labels, _)| labels).collect())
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
            let is_selected = self.selectors.is_empty()
                || self.selectors.iter().any(|selector| selects(selector, &labels));
            if is_selected {
                self.add_labels(labels, budget)?;
            }
        }
        Ok(())
    }

    fn add_labels(&mut self, labels: Labels, budget: &mut QueryBudget) -> Result<(), PromqlError> {
        let mut add_text = |text: &str| {
            if !text.is_empty() && !self.texts.contains(text) {
                budget.allocate(TEXT_BYTES + 2 * text.len())?;
                self.texts.insert(text.to_owned());
            }
            Ok(())
        };
        match &self.listed {
            ListingKind::Names => labels.iter().try_for_each(|(name, _)| add_text(name)),
            ListingKind::Values(name) => add_text(labels.get(name)),
            ListingKind::Series if self.series.contains(&labels) => Ok(()),
            ListingKind::Series => {
                budget.allocate(labels.bytes())?;
                self.series.insert(labels);
                Ok(())
            }
        }
    }

    /// Whether the limit was reached, so that entries may be missing.
    pub fn is_full(&self) -> bool {
        self.series.len().max(self.texts.len()) >= self.max
    }

    /// The sorted series, if these were requested.
    pub fn into_series(self) -> impl Iterator<Item = Labels> {
        self.series.into_iter()
    }

    /// The sorted names or values, if these were requested.
    pub fn texts(&self) -> impl Iterator<Item = &str> {
        self.texts.iter().map(String::as_str)
    }
}
