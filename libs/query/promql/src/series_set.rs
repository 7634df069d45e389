//! The series from rollups that one selection matches. If the query only needs their sums, they are
//! added up as they are loaded.

use std::collections::HashMap;
use std::sync::Arc;

use clew_rollup::{FamilySet, RollupSelection};

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::histogram::BUCKET_LABEL;
use crate::labels::{Labels, NAME};
use crate::limits::LimitUsage;
use crate::metric::{MetricDefinition, all_metrics};
use crate::plan::{CounterWindow, Grouping, LOOKBACK_DELTA, SeriesSelection};
use crate::pushdown::{self, RequiredLabels};
use crate::reduce::Reducer;
use crate::row::SeriesRow;
use crate::schema::{ExposedMetric, MetricSchema, MinuteQuantities};
use crate::selector::SeriesSelector;
use crate::timeline::{CellIncreases, TimePartition};

#[derive(Debug)]
pub(crate) struct SeriesSet {
    /// The metrics whose names the selection matches.
    pub(crate) metrics: Vec<ExposedMetric>,
    /// Empty if there are no such metrics.
    pub(crate) timeline: TimePartition,
    /// The labels by which series are added up, if they are.
    grouping: Option<Grouping>,
    /// Whether only the presence of series matters.
    ignores_values: bool,
    positions: HashMap<CounterKey, usize>,
    counters: Vec<SeriesCounters>,
    /// The memory of the rows of all counters.
    row_bytes: usize,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct CounterKey {
    metric: usize,
    /// Without the metric's name and the bound.
    labels: Labels,
    samples: Arc<[usize]>,
}

/// The counter of a series, or those of the buckets of a histogram.
#[derive(Debug)]
struct SeriesCounters {
    metric: usize,
    /// Positions in the samples of the metric.
    samples: Arc<[usize]>,
    /// One for each sample, or one for all if buckets are added up.
    increases: Vec<CellIncreases>,
}

/// The metrics that a selection reads.
pub(crate) fn selected_metrics(selection: &SeriesSelection) -> Vec<&'static MetricDefinition> {
    let is_read = |metric: &&MetricDefinition| {
        selection.window.reads(metric.is_gauge()) && metric.is_named_by(&selection.selector)
    };
    all_metrics().filter(is_read).collect()
}

impl CounterWindow {
    /// The distances from the evaluation time back to the end of the window, to its start, and to
    /// the earliest activity that keeps the series present.
    fn lookbacks(self) -> [i64; 3] {
        match self {
            CounterWindow::Total | CounterWindow::Gauge => [0, LOOKBACK_DELTA, LOOKBACK_DELTA],
            CounterWindow::Increase(range) | CounterWindow::Rate(range) => {
                [0, range, range.max(LOOKBACK_DELTA)]
            }
        }
    }
}

impl SeriesSet {
    /// Counters start at `origin`.
    pub(crate) fn new(
        selection: &SeriesSelection,
        schema: &MetricSchema,
        origin: Option<i64>,
        usage: &mut LimitUsage,
        budget: &mut QueryBudget,
    ) -> Result<SeriesSet, PromqlError> {
        let (metrics, mut timeline) = (selected_metrics(selection), TimePartition::default());
        let origin = origin.filter(|_| selection.window == CounterWindow::Total);
        if !metrics.is_empty() {
            let lookbacks = selection.window.lookbacks();
            timeline = usage.add_timeline(&selection.grid, &lookbacks, origin, budget)?;
        }
        // A series that has ended takes its total out of a sum, so it needs a counter of its own.
        let last_start = selection.grid.last().saturating_sub(LOOKBACK_DELTA);
        let may_lose_totals = origin.is_some_and(|origin| origin < last_start);
        let ignores_values = matches!(selection.aggregation, Some((Reducer::Presence, _)));
        let aggregation = selection.aggregation.as_ref();
        let aggregation = aggregation.filter(|_| ignores_values || !may_lose_totals);
        Ok(SeriesSet {
            metrics: metrics.into_iter().map(|one| ExposedMetric::new(one, schema)).collect(),
            timeline,
            grouping: aggregation.map(|(_, grouping)| grouping.clone()),
            ignores_values,
            positions: HashMap::new(),
            counters: Vec::new(),
            row_bytes: 0,
        })
    }

    pub(crate) const fn demand<'a>(&'a self, selector: &'a SeriesSelector) -> RequiredLabels<'a> {
        RequiredLabels { selector, grouping: self.grouping.as_ref() }
    }

    /// What to read of each family.
    pub(crate) fn rollup_selections(
        &self,
        selector: &SeriesSelector,
        schema: &MetricSchema,
    ) -> Vec<RollupSelection> {
        pushdown::by_family(self.metrics.iter().filter_map(|metric| {
            let selection = self.demand(selector).selection(metric.definition, schema)?;
            let needs_histograms = metric.definition.has_buckets() && !self.ignores_values;
            let histograms = if needs_histograms { selection.families } else { FamilySet::NONE };
            Some(RollupSelection { histograms, ..selection })
        }))
    }

    fn keeps(&self, label: &str) -> bool {
        self.grouping.as_ref().is_none_or(|grouping| grouping.keeps(label))
    }

    /// The position of the counters to which a series with these labels adds for one of the metrics,
    /// or `None` if it does not match. New counters are created.
    pub(crate) fn find_counters(
        &mut self,
        selection: &SeriesSelection,
        metric: usize,
        labels: &Labels,
        usage: &mut LimitUsage,
        budget: &mut QueryBudget,
    ) -> Result<Option<usize>, PromqlError> {
        let exposed = &self.metrics[metric];
        budget.spend(exposed.match_work(&selection.selector))?;
        let samples = exposed.matching_samples(labels, &selection.selector);
        if samples.is_empty() {
            return Ok(None);
        }
        let labels = labels.filter_names(|label| self.keeps(label));
        let key = CounterKey { metric, labels, samples: samples.into() };
        if let Some(position) = self.positions.get(&key) {
            return Ok(Some(*position));
        }
        let count = if self.keeps(BUCKET_LABEL) { key.samples.len() } else { 1 };
        // The map and the list may be half empty.
        let bytes = 2 * (size_of::<(CounterKey, usize)>() + size_of::<SeriesCounters>())
            + key.labels.bytes()
            + size_of_val(&*key.samples)
            + count * CellIncreases::bytes(&self.timeline);
        usage.add_series(count * self.timeline.edges().len(), bytes, budget)?;
        let first_row = self.row_labels(&key, selection, key.samples[0]);
        self.row_bytes += count * SeriesRow::bytes_for(&first_row, selection.grid.count());
        let increases = (0..count).map(|_| CellIncreases::new(&self.timeline)).collect();
        self.counters.push(SeriesCounters { metric, samples: Arc::clone(&key.samples), increases });
        self.positions.insert(key, self.counters.len() - 1);
        Ok(Some(self.counters.len() - 1))
    }

    /// Adds quantities to the counters at a position, and returns the units of work.
    pub(crate) fn add(
        &mut self,
        position: usize,
        shares: &[(usize, f64)],
        measured: &mut MinuteQuantities<'_>,
    ) -> usize {
        if shares.is_empty() {
            return 1;
        }
        let SeriesCounters { metric, samples, increases } = &mut self.counters[position];
        let last = increases.len() - 1;
        for (at, sample) in samples.iter().enumerate() {
            let (_, quantity) = self.metrics[*metric].samples[*sample];
            increases[at.min(last)].add(shares, measured.get(quantity));
        }
        samples.len() * (1 + shares.len())
    }

    fn row_labels(&self, key: &CounterKey, selection: &SeriesSelection, sample: usize) -> Labels {
        let metric = &self.metrics[key.metric];
        // Below an aggregation, no other part of the plan removes the name from a rate.
        let has_name = selection.aggregation.is_none() || selection.window == CounterWindow::Total;
        let name = has_name.then_some((NAME, &metric.name));
        let added = name.into_iter().chain([(BUCKET_LABEL, &metric.samples[sample].0)]);
        key.labels.extended(added.filter(|(label, _)| self.keeps(label)))
    }

    /// The memory that [`SeriesSet::rows`] needs.
    pub(crate) fn row_bytes(&self, selection: &SeriesSelection) -> usize {
        let steps = if self.counters.is_empty() { 0 } else { selection.grid.count() };
        self.row_bytes + steps * size_of::<[usize; 3]>()
    }

    /// The series with their values at the times of the selection, sorted by their labels.
    pub(crate) fn rows(
        &self,
        selection: &SeriesSelection,
        budget: &mut QueryBudget,
    ) -> Result<Vec<SeriesRow>, PromqlError> {
        if self.counters.is_empty() {
            return Ok(Vec::new());
        }
        budget.allocate(self.row_bytes(selection))?;
        let SeriesSelection { grid, window, .. } = selection;
        let positions_at = |time: i64| {
            window.lookbacks().map(|lookback| self.timeline.position(time.saturating_sub(lookback)))
        };
        let positions: Vec<[usize; 3]> = grid.times().map(positions_at).collect();
        let mut rows = Vec::with_capacity(self.counters.len());
        for (key, position) in &self.positions {
            let is_gauge = self.metrics[key.metric].definition.is_gauge();
            for (sample, counter) in key.samples.iter().zip(&self.counters[*position].increases) {
                budget.spend(2 * self.timeline.edges().len())?;
                let (totals, last_active) = (counter.totals(), counter.last_active());
                let value = |[until, from, since]: &[usize; 3]| {
                    let increase = totals[*until] - totals[*from];
                    (last_active[*until] > *since).then_some(match window {
                        _ if is_gauge => 1.0,
                        CounterWindow::Total | CounterWindow::Gauge => totals[*until],
                        CounterWindow::Increase(_) => increase,
                        CounterWindow::Rate(range) => increase * 1_000.0 / *range as f64,
                    })
                };
                let values: Vec<Option<f64>> = positions.iter().map(value).collect();
                if values.iter().any(Option::is_some) {
                    let labels = self.row_labels(key, selection, *sample);
                    rows.push(SeriesRow { labels, values });
                }
            }
        }
        rows.sort_unstable_by(|a, b| a.labels.cmp(&b.labels));
        Ok(rows)
    }
}
