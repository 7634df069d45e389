//! The series from rollups that one selection matches.

use std::collections::BTreeMap;

use clew_rollup::Series;

use crate::budget::QueryBudget;
use crate::error::Error;
use crate::labels::Labels;
use crate::metric::{Metric, Quantity, all_metrics, metrics_of};
use crate::plan::{ALIVE, Selection, Window};
use crate::reading::Usage;
use crate::row::Row;
use crate::timeline::{Counter, Timeline};

#[derive(Debug)]
pub(crate) struct SeriesSet {
    /// The metrics whose names the selection matches.
    pub(crate) metrics: Vec<&'static Metric>,
    /// Empty if there are no such metrics.
    pub(crate) timeline: Timeline,
    /// The position of each series in `counters`, and whether it only tells that it is active.
    series: BTreeMap<Labels, (usize, bool)>,
    pub(crate) counters: Vec<Counter>,
}

/// The metrics that a selection reads.
pub(crate) fn selected_metrics(selection: &Selection) -> Vec<&'static Metric> {
    let is_read = |metric: &&Metric| {
        selection.window.reads(metric.is_gauge()) && metric.is_named_by(&selection.selector)
    };
    all_metrics().filter(is_read).collect()
}

impl Window {
    /// How long before the time of a value lie the end of the window, its start, and the time since
    /// when the series must have been active.
    fn lookbacks(self) -> [i64; 3] {
        match self {
            Window::Total | Window::Gauge => [0, ALIVE, ALIVE],
            Window::Rise(range) | Window::Rate(range) => [0, range, range.max(ALIVE)],
        }
    }
}

impl SeriesSet {
    /// Counters start at `origin`.
    pub(crate) fn new(
        selection: &Selection,
        origin: Option<i64>,
        usage: &mut Usage,
        budget: &mut QueryBudget,
    ) -> Result<SeriesSet, Error> {
        let (metrics, mut timeline) = (selected_metrics(selection), Timeline::default());
        if !metrics.is_empty() {
            let origin = origin.filter(|_| selection.window == Window::Total);
            let lookbacks = selection.window.lookbacks();
            timeline = usage.add_timeline(&selection.grid, &lookbacks, origin, budget)?;
        }
        Ok(SeriesSet { metrics, timeline, series: BTreeMap::new(), counters: Vec::new() })
    }

    /// The counters that a series of a rollup adds to, and what it adds. New ones are created.
    pub(crate) fn find_counters(
        &mut self,
        selection: &Selection,
        series: &Series,
        usage: &mut Usage,
        budget: &mut QueryBudget,
    ) -> Result<Vec<(usize, Quantity)>, Error> {
        let mut found = Vec::new();
        for metric in metrics_of(series) {
            if !self.metrics.iter().any(|selected| selected.name == metric.name) {
                continue;
            }
            let matching = metric.select(series, &selection.selector, budget)?;
            let new = || matching.iter().filter(|(labels, _)| !self.series.contains_key(labels));
            if let count @ 1.. = new().count() {
                let label_bytes: usize = new().map(|(labels, _)| labels.bytes()).sum();
                let bytes = label_bytes + count * Counter::bytes(&self.timeline);
                usage.add_series(count * self.timeline.edges().len(), bytes, budget)?;
            }
            for (labels, quantity) in matching {
                let (position, _) = *self.series.entry(labels).or_insert_with(|| {
                    self.counters.push(Counter::new(&self.timeline));
                    (self.counters.len() - 1, metric.is_gauge())
                });
                found.push((position, quantity));
            }
        }
        Ok(found)
    }

    /// The most memory that [`SeriesSet::rows`] needs.
    pub(crate) fn row_bytes(&self, selection: &Selection) -> usize {
        let steps = selection.grid.count();
        let positions = if self.series.is_empty() { 0 } else { steps * size_of::<[usize; 3]>() };
        positions + self.series.keys().map(|labels| Row::bytes_for(labels, steps)).sum::<usize>()
    }

    /// The series with their values at the times of the selection.
    pub(crate) fn rows(
        &self,
        selection: &Selection,
        budget: &mut QueryBudget,
    ) -> Result<Vec<Row>, Error> {
        if self.series.is_empty() {
            return Ok(Vec::new());
        }
        budget.allocate(self.row_bytes(selection))?;
        let Selection { grid, window, .. } = selection;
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
                    Window::Total | Window::Gauge => totals[*until],
                    Window::Rise(_) => increase,
                    Window::Rate(range) => increase * 1_000.0 / *range as f64,
                })
            };
            let values: Vec<Option<f64>> = positions.iter().map(value).collect();
            if values.iter().any(Option::is_some) {
                rows.push(Row { labels: labels.clone(), values });
            }
        }
        Ok(rows)
    }
}
