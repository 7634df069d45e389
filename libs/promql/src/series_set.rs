//! The series from rollups that one selection matches.

use std::collections::BTreeMap;

use clew_rollup::RollupSeries;

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::labels::Labels;
use crate::limits::LimitUsage;
use crate::metric::{MetricDefinition, MetricQuantity, all_metrics, metrics_for_series};
use crate::plan::{CounterWindow, LOOKBACK_DELTA, SeriesSelection};
use crate::row::SeriesRow;
use crate::timeline::{CellIncreases, TimePartition};

#[derive(Debug)]
pub(crate) struct SeriesSet {
    /// The metrics whose names the selection matches.
    pub(crate) metrics: Vec<&'static MetricDefinition>,
    /// Empty if there are no such metrics.
    pub(crate) timeline: TimePartition,
    /// The position of each series in `counters`, and whether it is a gauge that only shows
    /// activity.
    series: BTreeMap<Labels, (usize, bool)>,
    pub(crate) counters: Vec<CellIncreases>,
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
        origin: Option<i64>,
        usage: &mut LimitUsage,
        budget: &mut QueryBudget,
    ) -> Result<SeriesSet, PromqlError> {
        let (metrics, mut timeline) = (selected_metrics(selection), TimePartition::default());
        if !metrics.is_empty() {
            let origin = origin.filter(|_| selection.window == CounterWindow::Total);
            let lookbacks = selection.window.lookbacks();
            timeline = usage.add_timeline(&selection.grid, &lookbacks, origin, budget)?;
        }
        Ok(SeriesSet { metrics, timeline, series: BTreeMap::new(), counters: Vec::new() })
    }

    /// The counters that a rollup series adds to, and what it adds. New ones are created.
    pub(crate) fn find_counters(
        &mut self,
        selection: &SeriesSelection,
        series: &RollupSeries,
        usage: &mut LimitUsage,
        budget: &mut QueryBudget,
    ) -> Result<Vec<(usize, MetricQuantity)>, PromqlError> {
        let mut found = Vec::new();
        for metric in metrics_for_series(series) {
            if !self.metrics.iter().any(|selected| selected.name == metric.name) {
                continue;
            }
            let matching = metric.select(series, &selection.selector, budget)?;
            let new = || matching.iter().filter(|(labels, _)| !self.series.contains_key(labels));
            if let count @ 1.. = new().count() {
                let label_bytes: usize = new().map(|(labels, _)| labels.bytes()).sum();
                let bytes = label_bytes + count * CellIncreases::bytes(&self.timeline);
                usage.add_series(count * self.timeline.edges().len(), bytes, budget)?;
            }
            for (labels, quantity) in matching {
                let (position, _) = *self.series.entry(labels).or_insert_with(|| {
                    self.counters.push(CellIncreases::new(&self.timeline));
                    (self.counters.len() - 1, metric.is_gauge())
                });
                found.push((position, quantity));
            }
        }
        Ok(found)
    }

    /// An upper bound on the memory that [`SeriesSet::rows`] needs.
    pub(crate) fn row_bytes(&self, selection: &SeriesSelection) -> usize {
        let steps = selection.grid.count();
        let positions = if self.series.is_empty() { 0 } else { steps * size_of::<[usize; 3]>() };
        positions
            + self.series.keys().map(|labels| SeriesRow::bytes_for(labels, steps)).sum::<usize>()
    }

    /// The series with their values at the times of the selection.
    pub(crate) fn rows(
        &self,
        selection: &SeriesSelection,
        budget: &mut QueryBudget,
    ) -> Result<Vec<SeriesRow>, PromqlError> {
        if self.series.is_empty() {
            return Ok(Vec::new());
        }
        budget.allocate(self.row_bytes(selection))?;
        let SeriesSelection { grid, window, .. } = selection;
        let positions_at = |time: i64| {
            window.lookbacks().map(|lookback| self.timeline.position(time.saturating_sub(lookback)))
        };
        let positions: Vec<[usize; 3]> = grid.times().map(positions_at).collect();
        let mut rows = Vec::with_capacity(self.series.len());
        for (labels, (counter, is_gauge)) in &self.series {
            budget.spend(2 * self.timeline.edges().len())?;
            let counter = &self.counters[*counter];
            let (totals, last_active) = (counter.totals(), counter.last_active());
            let value = |[until, from, since]: &[usize; 3]| {
                let increase = totals[*until] - totals[*from];
                (last_active[*until] > *since).then_some(match window {
                    _ if *is_gauge => 1.0,
                    CounterWindow::Total | CounterWindow::Gauge => totals[*until],
                    CounterWindow::Increase(_) => increase,
                    CounterWindow::Rate(range) => increase * 1_000.0 / *range as f64,
                })
            };
            let values: Vec<Option<f64>> = positions.iter().map(value).collect();
            if values.iter().any(Option::is_some) {
                rows.push(SeriesRow { labels: labels.clone(), values });
            }
        }
        Ok(rows)
    }
}
