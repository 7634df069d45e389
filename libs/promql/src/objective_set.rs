//! Counts the requests of the SLOs whose series a query reads.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_rollup::{RollupSeries, SeriesStats};

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::grid::EvalGrid;
use crate::labels::Labels;
use crate::limits::LimitUsage;
use crate::objective::{SloMeasure, SloObjective, SloSource, names_slo_series, selects};
use crate::plan::{MINUTE, SeriesSelection};
use crate::row::SeriesRow;
use crate::timeline::{CellIncreases, TimePartition};

/// Work units for matching all series of an SLO against a selector.
const MATCH_WORK: usize = 1_000;

/// Good requests, and all requests.
type SloRequestCounts = (f64, f64);

#[derive(Debug, Default)]
pub(crate) struct ObjectiveSet {
    /// SLOs with the same windows in a selection share a timeline.
    timelines: Vec<TimePartition>,
    objectives: Vec<SelectedObjective>,
}

#[derive(Debug)]
struct SelectedObjective {
    objective: SloObjective,
    matches: Vec<SelectionMatch>,
}

/// The series of an SLO that one selection matches.
#[derive(Debug)]
struct SelectionMatch {
    selection: usize,
    series: Vec<(Labels, SloMeasure)>,
    timeline: usize,
    good: CellIncreases,
    total: CellIncreases,
}

impl ObjectiveSet {
    pub(crate) fn new(
        objectives: &[SloObjective],
        selections: &[SeriesSelection],
        usage: &mut LimitUsage,
        budget: &mut QueryBudget,
    ) -> Result<ObjectiveSet, PromqlError> {
        let mut set = ObjectiveSet::default();
        let is_relevant = |(_, selection): &(usize, &SeriesSelection)| {
            selection.window.reads(true) && names_slo_series(&selection.selector)
        };
        let selections: Vec<_> = selections.iter().enumerate().filter(is_relevant).collect();
        if selections.is_empty() {
            return Ok(set);
        }
        let mut timelines: BTreeMap<(usize, Vec<i64>), usize> = BTreeMap::new();
        for objective in objectives {
            let (all_series, mut matches) = (objective.series(), Vec::new());
            for (selection, SeriesSelection { selector, grid, .. }) in selections.iter().copied() {
                budget.spend(MATCH_WORK)?;
                let series = all_series.iter().filter(|(labels, _)| selects(selector, labels));
                let series: Vec<(Labels, SloMeasure)> = series.cloned().collect();
                if series.is_empty() {
                    continue;
                }
                let key = (selection, lookbacks(objective, &series));
                let timeline = *timelines.get(&key).unwrap_or(&set.timelines.len());
                if timeline == set.timelines.len() {
                    set.timelines.push(usage.add_timeline(grid, &key.1, None, budget)?);
                    timelines.insert(key, timeline);
                }
                let shared = &set.timelines[timeline];
                let values = 2 * shared.edges().len() + series.len() * grid.count();
                let label_bytes: usize = series.iter().map(|(labels, _)| labels.bytes()).sum();
                usage.add_series(values, label_bytes + 2 * CellIncreases::bytes(shared), budget)?;
                let (good, total) = (CellIncreases::new(shared), CellIncreases::new(shared));
                matches.push(SelectionMatch { selection, series, timeline, good, total });
            }
            if !matches.is_empty() {
                set.objectives.push(SelectedObjective { objective: objective.clone(), matches });
            }
        }
        Ok(set)
    }

    /// The timelines that need rollups.
    pub(crate) fn rollup_timelines(&self) -> impl Iterator<Item = &TimePartition> {
        let mut is_needed = vec![false; self.timelines.len()];
        for SelectedObjective { objective, matches } in &self.objectives {
            if matches!(objective.source, SloSource::Rollups(_)) {
                matches.iter().for_each(|found| is_needed[found.timeline] = true);
            }
        }
        let timelines = self.timelines.iter().zip(is_needed);
        let needed = timelines.filter_map(|(timeline, is_needed)| is_needed.then_some(timeline));
        needed.filter(|timeline| !timeline.edges().is_empty())
    }

    /// The SLOs for which requests in a rollup series may count.
    pub(crate) fn matching_objectives(&self, series: &RollupSeries) -> Vec<usize> {
        let is_concerned = |position: &usize| match &self.objectives[*position].objective.source {
            SloSource::Rollups(indicator) => indicator.may_count(series),
            SloSource::Record(_) => false,
        };
        (0..self.objectives.len()).filter(is_concerned).collect()
    }

    /// The good requests and all requests of an SLO in the stats of a series.
    pub(crate) fn count(
        &self,
        objective: usize,
        series: &RollupSeries,
        stats: &SeriesStats,
    ) -> (u64, u64) {
        match &self.objectives[objective].objective.source {
            SloSource::Rollups(indicator) => indicator.count(series, stats),
            SloSource::Record(_) => (0, 0),
        }
    }

    /// Zero requests for each SLO.
    pub(crate) fn zero_counts(&self) -> Vec<SloRequestCounts> {
        vec![(0.0, 0.0); self.objectives.len()]
    }

    /// Adds the requests of each SLO in a period.
    pub(crate) fn add(&mut self, requests: &[SloRequestCounts], period: Range<i64>) {
        for (selected, requests) in self.objectives.iter_mut().zip(requests) {
            selected.add(&self.timelines, *requests, &period);
        }
    }

    pub(crate) fn reads_record(&self, key: u64) -> bool {
        let has_windows =
            |found: &SelectionMatch| !self.timelines[found.timeline].edges().is_empty();
        let recorded = self.objectives.iter().filter(|selected| selected.has_record(key));
        recorded.flat_map(|selected| &selected.matches).any(has_windows)
    }

    pub(crate) fn add_recorded(
        &mut self,
        key: u64,
        requests: SloRequestCounts,
        period: Range<i64>,
    ) {
        for selected in self.objectives.iter_mut().filter(|selected| selected.has_record(key)) {
            selected.add(&self.timelines, requests, &period);
        }
    }

    /// The series that a selection matches, with their values at the times of its grid.
    pub(crate) fn rows(
        &self,
        selection: usize,
        grid: &EvalGrid,
        budget: &mut QueryBudget,
    ) -> Result<Vec<SeriesRow>, PromqlError> {
        let mut rows = Vec::new();
        for SelectedObjective { objective, matches } in &self.objectives {
            let Some(found) = matches.iter().find(|found| found.selection == selection) else {
                continue;
            };
            let timeline = &self.timelines[found.timeline];
            let (good, total) = (found.good.totals(), found.total.totals());
            for (labels, measure) in &found.series {
                budget.allocate(SeriesRow::bytes_for(labels, grid.count()))?;
                budget.spend(30 * grid.count() * objective.windows(*measure).len())?;
                let value_at = |time: i64| {
                    objective.value(*measure, |minutes| {
                        let start = time.saturating_sub(i64::from(minutes) * MINUTE);
                        let (from, until) = (timeline.position(start), timeline.position(time));
                        (good[until] - good[from], total[until] - total[from])
                    })
                };
                let values = grid.times().map(value_at).collect();
                rows.extend(
                    Some(SeriesRow { labels: labels.clone(), values })
                        .filter(SeriesRow::has_values),
                );
            }
        }
        Ok(rows)
    }
}

impl SelectedObjective {
    fn has_record(&self, key: u64) -> bool {
        matches!(self.objective.source, SloSource::Record(own) if own == key)
    }

    fn add(
        &mut self,
        timelines: &[TimePartition],
        (good, total): SloRequestCounts,
        period: &Range<i64>,
    ) {
        if total > 0.0 {
            for found in &mut self.matches {
                let shares = timelines[found.timeline].overlaps(period.clone());
                found.good.add(&shares, good);
                found.total.add(&shares, total);
            }
        }
    }
}

/// The distances from the evaluation time to the start and end of the windows of these series.
fn lookbacks(objective: &SloObjective, series: &[(Labels, SloMeasure)]) -> Vec<i64> {
    let windows = series.iter().flat_map(|(_, measure)| objective.windows(*measure));
    let mut lookbacks: Vec<i64> =
        windows.flat_map(|minutes| [0, i64::from(minutes) * MINUTE]).collect();
    lookbacks.sort_unstable();
    lookbacks.dedup();
    lookbacks
}
