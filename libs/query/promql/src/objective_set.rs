//! Counts the requests of the SLOs whose series a query reads.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use clew_model::time::MINUTE_MILLIS;
use clew_rollup::{
    FamilySet, Minute, Rollup, RollupSelection, RollupSeries, SeriesFamily, ServiceSet, SpanClock,
};

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::grid::EvalGrid;
use crate::labels::Labels;
use crate::limits::LimitUsage;
use crate::objective::{
    IndicatorCounts, ServiceLevelIndicator, SloMeasure, SloObjective, names_slo_series, selects,
};
use crate::plan::SeriesSelection;
use crate::row::SeriesRow;
use crate::timeline::{CellIncreases, TimePartition};

/// Work units for matching all series of an SLO against a selector.
const MATCH_WORK: usize = 1_000;

/// Number of SLOs that a warning names.
const NAMED_MAX: usize = 8;

/// Good requests, and all requests.
type SloRequestCounts = (f64, f64);

#[derive(Debug, Default)]
pub(crate) struct ObjectiveSet {
    /// SLOs with the same windows in a selection share a timeline.
    timelines: Vec<TimePartition>,
    objectives: Vec<SelectedObjective>,
    /// The positions of the SLOs that read rollups, by service. `None` stands for any service.
    by_service: HashMap<Option<Arc<str>>, Vec<usize>>,
}

#[derive(Debug)]
struct SelectedObjective {
    objective: SloObjective,
    matches: Vec<SelectionMatch>,
    /// The starts and ends of the periods for which a record adds what rollups do not know.
    recorded: BTreeMap<i64, i64>,
    is_incomplete: bool,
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
                set.push(objective.clone(), matches);
            }
        }
        Ok(set)
    }

    fn push(&mut self, objective: SloObjective, matches: Vec<SelectionMatch>) {
        let selected = SelectedObjective {
            objective,
            matches,
            recorded: BTreeMap::new(),
            is_incomplete: false,
        };
        let services =
            match selected.indicator(&self.timelines).map(ServiceLevelIndicator::services) {
                Some(ServiceSet::Named(names)) => names.into_iter().map(Some).collect(),
                Some(_) => vec![None],
                None => Vec::new(),
            };
        for service in services {
            self.by_service.entry(service).or_default().push(self.objectives.len());
        }
        self.objectives.push(selected);
    }

    /// What the SLOs need of rollups, apart from minutes and steps. `None` if they need none.
    pub(crate) fn selection(&self) -> Option<RollupSelection> {
        let names: Option<Vec<Arc<str>>> = self.by_service.keys().cloned().collect();
        let mut selection = RollupSelection {
            families: FamilySet::from_slice(&[SeriesFamily::Operations]),
            histograms: FamilySet::NONE,
            services: names.map_or(ServiceSet::All, |mut names| {
                names.sort_unstable();
                ServiceSet::Named(names)
            }),
            names: false,
            weights: true,
            clock: SpanClock::End,
            ..RollupSelection::ALL
        };
        let indicators = self.objectives.iter().filter_map(|one| one.indicator(&self.timelines));
        indicators.for_each(|indicator| indicator.add_fields_to(&mut selection));
        (!self.by_service.is_empty()).then_some(selection)
    }

    /// The timelines that need rollups.
    pub(crate) fn rollup_timelines(&self) -> impl Iterator<Item = &TimePartition> {
        let mut is_needed = vec![false; self.timelines.len()];
        for SelectedObjective { objective, matches, .. } in &self.objectives {
            if objective.indicator.is_some() {
                matches.iter().for_each(|found| is_needed[found.timeline] = true);
            }
        }
        let timelines = self.timelines.iter().zip(is_needed);
        let needed = timelines.filter_map(|(timeline, is_needed)| is_needed.then_some(timeline));
        needed.filter(|timeline| !timeline.edges().is_empty())
    }

    /// The SLOs for which requests in a rollup series may count.
    fn matching_objectives(&self, series: &RollupSeries) -> Vec<usize> {
        let mut positions: Vec<usize> = match series {
            RollupSeries::Operation { service, .. } => {
                let keys = [Some(Arc::clone(&service.name)), None];
                keys.iter().filter_map(|key| self.by_service.get(key)).flatten().copied().collect()
            }
            _ => (0..self.objectives.len()).collect(),
        };
        positions.retain(|position| {
            let indicator = self.objectives[*position].indicator(&self.timelines);
            indicator.is_some_and(|indicator| indicator.may_count(series))
        });
        positions
    }

    /// Adds a rollup that was read with the [selection](ObjectiveSet::selection). Records have to
    /// be added first. If memory is not reserved, nothing is counted.
    pub(crate) fn add_rollup(
        &mut self,
        rollup: &Rollup,
        period_of: impl Fn(Minute) -> Range<i64>,
        budget: &mut QueryBudget,
    ) -> Result<(), PromqlError> {
        let all_series = rollup.series();
        let mut bytes = all_series.len() * size_of::<Vec<usize>>();
        let mut targets = Vec::new();
        for series in all_series {
            let positions = self.matching_objectives(series);
            bytes += positions.capacity() * size_of::<usize>();
            budget.ensure(bytes)?;
            budget.check_cancelled()?;
            targets.push(positions);
        }
        for (minute, cells) in rollup.indexed() {
            let (mut sums, mut work) = (BTreeMap::<usize, IndicatorCounts>::new(), 0);
            for (series, stats) in cells {
                work += 1 + targets[series].len();
                for position in &targets[series] {
                    let Some(indicator) = &self.objectives[*position].objective.indicator else {
                        continue;
                    };
                    let counts = indicator.count(&all_series[series], stats);
                    let sum = sums.entry(*position).or_default();
                    sum.good += counts.good;
                    sum.total += counts.total;
                    sum.has_unknown |= counts.has_unknown;
                }
            }
            let period = period_of(minute);
            for (position, IndicatorCounts { good, total, has_unknown }) in sums {
                let selected = &mut self.objectives[position];
                selected.add(&self.timelines, (good, total), &period);
                if has_unknown && !selected.is_recorded(&period) {
                    selected.mark_incomplete(&self.timelines, &period);
                }
            }
            budget.spend(work)?;
        }
        Ok(())
    }

    /// Names the SLOs whose series lack requests.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut incomplete = self.objectives.iter().filter(|selected| selected.is_incomplete);
        let warning = |SelectedObjective { objective, .. }: &SelectedObjective| {
            format!(
                "the SLO {:?} of the service {:?} is incomplete: rollups lack a name or attribute \
                 that it needs, and not all of these requests were counted from spans",
                objective.name, objective.service
            )
        };
        let mut warnings: Vec<String> = incomplete.by_ref().take(NAMED_MAX).map(warning).collect();
        let more = incomplete.count();
        warnings.extend((more > 0).then(|| format!("{more} more SLOs are incomplete")));
        warnings
    }

    pub(crate) fn reads_record(&self, key: u64) -> bool {
        let mut selected = self.objectives.iter().filter(|one| one.objective.key == key);
        selected.any(|selected| selected.has_windows(&self.timelines))
    }

    /// Adds the requests in a period that rollups do not know.
    pub(crate) fn add_recorded(
        &mut self,
        key: u64,
        requests: SloRequestCounts,
        period: Range<i64>,
    ) {
        for selected in self.objectives.iter_mut().filter(|one| one.objective.key == key) {
            selected.add(&self.timelines, requests, &period);
            if selected.objective.indicator.is_some() {
                selected.recorded.insert(period.start, period.end);
            }
        }
    }

    /// Notes that a record lacks requests in a period.
    pub(crate) fn mark_incomplete(&mut self, key: u64, period: &Range<i64>) {
        for selected in self.objectives.iter_mut().filter(|one| one.objective.key == key) {
            selected.mark_incomplete(&self.timelines, period);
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
        for SelectedObjective { objective, matches, .. } in &self.objectives {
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
                        let start = time.saturating_sub(i64::from(minutes) * MINUTE_MILLIS);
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
    fn has_windows(&self, timelines: &[TimePartition]) -> bool {
        self.matches.iter().any(|found| !timelines[found.timeline].edges().is_empty())
    }

    /// The indicator, if the query needs requests from rollups.
    fn indicator(
        &self,
        timelines: &[TimePartition],
    ) -> Option<&(dyn ServiceLevelIndicator + 'static)> {
        self.objective.indicator.as_deref().filter(|_| self.has_windows(timelines))
    }

    fn is_recorded(&self, period: &Range<i64>) -> bool {
        self.recorded.range(..period.end).next_back().is_some_and(|(_, end)| *end > period.start)
    }

    fn mark_incomplete(&mut self, timelines: &[TimePartition], period: &Range<i64>) {
        let is_read =
            |found: &SelectionMatch| !timelines[found.timeline].overlaps(period.clone()).is_empty();
        self.is_incomplete |= self.matches.iter().any(is_read);
    }

    fn add(
        &mut self,
        timelines: &[TimePartition],
        (good, total): SloRequestCounts,
        period: &Range<i64>,
    ) {
        if total > 0.0 || good > 0.0 {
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
        windows.flat_map(|minutes| [0, i64::from(minutes) * MINUTE_MILLIS]).collect();
    lookbacks.sort_unstable();
    lookbacks.dedup();
    lookbacks
}
