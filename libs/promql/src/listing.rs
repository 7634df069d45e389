//! Lists series without their values.

use std::collections::{BTreeSet, HashSet};

use clew_rollup::{Rollup, Series, Wanted};

use crate::labels::Labels;
use crate::metric::{families_of, labels_of, metrics_of};
use crate::objective::Objective;
use crate::selector::Selector;
use crate::wanted;

/// What to list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Listed {
    /// All labels of each series.
    Series,
    /// The names of labels.
    Names,
    /// The values of the label with this name.
    Values(String),
}

#[derive(Debug)]
pub struct Listing {
    listed: Listed,
    selectors: Vec<Selector>,
    seen: HashSet<Series>,
    series: BTreeSet<Labels>,
    texts: BTreeSet<String>,
    max: usize,
}

impl Listing {
    /// Lists up to `max` entries of the series that match any of `selectors`, or of all series if
    /// there are none.
    pub fn new(listed: Listed, selectors: Vec<Selector>, max: usize) -> Listing {
        let (series, texts) = (BTreeSet::new(), BTreeSet::new());
        Listing { listed, selectors, seen: HashSet::new(), series, texts, max }
    }

    /// The rollups needed for a list from `start` to `end`, in milliseconds since 1970.
    pub fn wanted(&self, start: i64, end: i64, now: i64) -> Vec<Wanted> {
        let is_meant = |name: &str| {
            self.selectors.is_empty() || self.selectors.iter().any(|selector| selector.names(name))
        };
        wanted::between(&[start, end], now, families_of(is_meant))
    }

    /// Adds the series of a rollup.
    pub fn add(&mut self, rollup: &Rollup) {
        for series in rollup.series() {
            if self.is_full() {
                return;
            }
            if !self.seen.contains(series) {
                self.seen.insert(series.clone());
                self.add_series(series);
            }
        }
    }

    fn add_series(&mut self, series: &Series) {
        let labels = labels_of(series);
        for metric in metrics_of(series) {
            metric.series(&labels).into_iter().for_each(|(labels, _)| self.add_labels(labels));
        }
    }

    /// Adds the series of an SLO.
    pub fn add_objective(&mut self, objective: &Objective) {
        objective.series().for_each(|labels| self.add_labels(labels));
    }

    fn add_labels(&mut self, labels: Labels) {
        let is_meant = self.selectors.is_empty()
            || self.selectors.iter().any(|selector| selector.matches(&labels));
        if !is_meant {
            return;
        }
        match &self.listed {
            Listed::Series => {
                self.series.insert(labels);
            }
            Listed::Names => self.texts.extend(labels.iter().map(|(name, _)| name.to_owned())),
            Listed::Values(name) => match labels.get(name) {
                "" => {}
                value => {
                    self.texts.insert(value.to_owned());
                }
            },
        }
    }

    /// Whether the limit was reached, so that entries may be missing.
    pub fn is_full(&self) -> bool {
        self.series.len().max(self.texts.len()) >= self.max
    }

    /// The sorted series, if these were requested.
    pub fn series(&self) -> impl Iterator<Item = &Labels> {
        self.series.iter()
    }

    /// The sorted names or values, if these were requested.
    pub fn texts(&self) -> impl Iterator<Item = &str> {
        self.texts.iter().map(String::as_str)
    }
}
