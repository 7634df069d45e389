//! Takes rollups one by one, and keeps what the steps of a query need.

use std::collections::HashMap;
use std::ops::Range;

use clew_rollup::{
    FamilySet, Minute, Rollup, RollupSelection, RollupSeries, SeriesFamily, TEXT_BYTES_MAX,
};

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::eval::{self, SeriesSource};
use crate::grid::EvalGrid;
use crate::metric::{MetricQuantity, MinuteQuantities, families_of, has_buckets};
use crate::objective::SloObjective;
use crate::objective_set::ObjectiveSet;
use crate::plan::{ALIVE, CounterWindow, MINUTE, PromqlPlan, SeriesSelection};
use crate::rollup_selection;
use crate::row::{PromqlValue, SeriesRow};
use crate::series_set::{SeriesSet, selected_metrics};
use crate::timeline::{CellOverlaps, TimePartition};

/// Maximum number of series in rollups whose targets stay cached from one rollup to the next.
const KNOWN_MAX: usize = 100_000;

/// Approximate memory of a series of a rollup in a cache, where it keeps its name alive.
pub(crate) const CACHED_SERIES_BYTES: usize = 2 * size_of::<RollupSeries>() + TEXT_BYTES_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PromqlLimits {
    /// Maximum number of series that a query reads. A histogram counts as one.
    pub series_max: usize,
    /// Maximum number of values of all series that a query reads, and of any expression in it.
    pub values_max: usize,
}

/// Every method that takes a budget may fail with [`PromqlError::MemoryNotReserved`], and can then be
/// called again.
#[derive(Debug)]
pub struct SeriesLoader {
    plan: PromqlPlan,
    /// Milliseconds since 1970.
    now: i64,
    usage: LimitUsage,
    /// One for each selection.
    series_sets: Vec<SeriesSet>,
    objectives: ObjectiveSet,
    known: HashMap<RollupSeries, SeriesTargets>,
    known_bytes: usize,
}

/// Where to add a quantity of a rollup's series.
#[derive(Debug, Clone, Copy)]
struct CounterTarget {
    selection: usize,
    counter: usize,
    quantity: MetricQuantity,
}

/// What a series of a rollup contributes to.
#[derive(Debug)]
struct SeriesTargets {
    targets: Vec<CounterTarget>,
    /// The SLOs that it counts for.
    objectives: Vec<usize>,
}

/// How much of its limits a query has used.
#[derive(Debug)]
pub(crate) struct LimitUsage {
    limits: PromqlLimits,
    series: usize,
    values: usize,
}

impl SeriesLoader {
    /// Starts to read the metrics and the series of `objectives` that a plan selects. `now` is in
    /// milliseconds since 1970.
    ///
    /// # Errors
    /// [`PromqlError::TooLarge`] if a limit is exceeded.
    pub fn new(
        plan: &PromqlPlan,
        objectives: &[SloObjective],
        now: i64,
        limits: PromqlLimits,
        budget: &mut QueryBudget,
    ) -> Result<SeriesLoader, PromqlError> {
        budget.attempt(|budget| {
            budget.allocate(plan.bytes)?;
            let mut usage = LimitUsage { limits, series: 0, values: 0 };
            let origin = counter_origin(&plan.selections);
            let series_set = |selection| SeriesSet::new(selection, origin, &mut usage, budget);
            let series_sets = plan.selections.iter().map(series_set).collect::<Result<_, _>>()?;
            let objectives = ObjectiveSet::new(objectives, &plan.selections, &mut usage, budget)?;
            let (plan, known) = (plan.clone(), HashMap::new());
            Ok(SeriesLoader { plan, now, usage, series_sets, objectives, known, known_bytes: 0 })
        })
    }

    /// The rollups to read, by time.
    pub fn wanted(&self) -> Vec<RollupSelection> {
        let timelines = self.series_sets.iter().map(|set| &set.timeline);
        let timelines = timelines.chain(self.objectives.rollup_timelines());
        let edges: Vec<i64> = timelines.flat_map(TimePartition::edges).copied().collect();
        let metrics = || self.series_sets.iter().flat_map(|set| &set.metrics);
        let is_meant = |name: &str| metrics().any(|metric| metric.name == name);
        let has_objectives = self.objectives.rollup_timelines().next().is_some();
        let of_objectives =
            FamilySet::from_slice(if has_objectives { &[SeriesFamily::Operations] } else { &[] });
        let families = FamilySet::from_bits(families_of(is_meant).bits() | of_objectives.bits());
        let needs_histograms = has_buckets(is_meant) || has_objectives;
        let histograms = if needs_histograms { FamilySet::ALL } else { FamilySet::NONE };
        let parts = rollup_selection::between(&edges, self.now, families).into_iter();
        parts.map(|part| RollupSelection { histograms, ..part }).collect()
    }

    /// Adds a rollup with steps of this many minutes. Rollups of several places or tenants are
    /// summed.
    ///
    /// # Errors
    /// [`PromqlError::TooLarge`] if a limit is exceeded.
    pub fn add(
        &mut self,
        rollup: &Rollup,
        step: u32,
        budget: &mut QueryBudget,
    ) -> Result<(), PromqlError> {
        // All memory is allocated before anything is counted, so that nothing counts twice.
        for series in rollup.series() {
            if !self.known.contains_key(series) {
                self.resolve(series, budget)?;
            }
        }
        let all_series = rollup.series();
        let known: Vec<&SeriesTargets> =
            all_series.iter().map(|series| &self.known[series]).collect();
        for (minute, cells) in rollup.indexed() {
            let period = self.period(minute, step);
            let shares_of = |set: &SeriesSet| set.timeline.overlaps(period.clone());
            let shares: Vec<CellOverlaps> = self.series_sets.iter().map(shares_of).collect();
            let mut requests = self.objectives.no_requests();
            let mut work = 0;
            for (position, stats) in cells {
                let mut measured = MinuteQuantities::new(stats);
                for CounterTarget { selection, counter, quantity } in &known[position].targets {
                    let shares = &shares[*selection];
                    work += 1 + shares.len();
                    if !shares.is_empty() {
                        let counter = &mut self.series_sets[*selection].counters[*counter];
                        counter.add(shares, measured.get(*quantity));
                    }
                }
                for objective in &known[position].objectives {
                    work += 1;
                    let (good, total) =
                        self.objectives.count(*objective, &all_series[position], stats);
                    requests[*objective].0 += good as f64;
                    requests[*objective].1 += total as f64;
                }
            }
            self.objectives.add(&requests, period);
            budget.spend(work)?;
        }
        if self.known.len() >= KNOWN_MAX {
            self.known = HashMap::new();
            budget.release(std::mem::take(&mut self.known_bytes));
        }
        Ok(())
    }

    /// Whether the query needs the requests in the record of an SLO.
    pub fn reads_record(&self, key: u64) -> bool {
        self.objectives.reads_record(key)
    }

    /// Adds good requests and all requests in a step of a record.
    pub fn add_recorded(&mut self, key: u64, minute: Minute, step: u32, requests: (u64, u64)) {
        let period = self.period(minute, step);
        self.objectives.add_recorded(key, (requests.0 as f64, requests.1 as f64), period);
    }

    /// The time over which the counts of a step are spread evenly. The current one ends now.
    fn period(&self, minute: Minute, step: u32) -> Range<i64> {
        let start = i64::from(minute) * MINUTE;
        let whole = start + i64::from(step) * MINUTE;
        start..if (start + 1..whole).contains(&self.now) { self.now } else { whole }
    }

    /// Finds out what a series of a rollup contributes to.
    fn resolve(
        &mut self,
        series: &RollupSeries,
        budget: &mut QueryBudget,
    ) -> Result<(), PromqlError> {
        budget.check_cancelled()?;
        let mut targets = Vec::new();
        for (selection, set) in self.series_sets.iter_mut().enumerate() {
            let wanted = &self.plan.selections[selection];
            let found = set.find_counters(wanted, series, &mut self.usage, budget)?;
            let target = |(counter, quantity)| CounterTarget { selection, counter, quantity };
            targets.extend(found.into_iter().map(target));
        }
        let objectives = self.objectives.concerned_with(series);
        let bytes = CACHED_SERIES_BYTES
            + targets.capacity() * size_of::<CounterTarget>()
            + objectives.capacity() * size_of::<usize>();
        budget.allocate(bytes)?;
        self.known_bytes += bytes;
        self.known.insert(series.clone(), SeriesTargets { targets, objectives });
        Ok(())
    }

    /// Evaluates the query on everything that was read.
    ///
    /// # Errors
    /// [`PromqlError::Ambiguous`] if several series have the same labels where these must be unique, and
    /// [`PromqlError::TooLarge`] if a limit is exceeded.
    pub fn finish(&self, budget: &mut QueryBudget) -> Result<PromqlValue, PromqlError> {
        // This is enough for most queries, which saves them from starting again.
        let sets = self.series_sets.iter().zip(&self.plan.selections);
        budget.ensure(sets.map(|(set, selection)| set.row_bytes(selection)).sum())?;
        let values_max = self.usage.limits.values_max;
        budget.attempt(|budget| eval::evaluate(&self.plan, self, values_max, budget))
    }
}

impl SeriesSource for SeriesLoader {
    fn select(
        &self,
        selection: usize,
        budget: &mut QueryBudget,
    ) -> Result<Vec<SeriesRow>, PromqlError> {
        let wanted = &self.plan.selections[selection];
        let mut rows = self.series_sets[selection].rows(wanted, budget)?;
        rows.extend(self.objectives.rows(selection, &wanted.grid, budget)?);
        Ok(rows)
    }
}

/// The time at which all counters of a query are zero. It is the same for every selector, so that
/// their values can be subtracted from each other.
fn counter_origin(selections: &[SeriesSelection]) -> Option<i64> {
    let reads_totals = |selection: &&SeriesSelection| {
        selection.window == CounterWindow::Total
            && selected_metrics(selection).iter().any(|metric| !metric.is_gauge())
    };
    let starts = selections.iter().filter(reads_totals).filter_map(|one| one.grid.times().next());
    starts.min().map(|start| start.saturating_sub(ALIVE))
}

impl LimitUsage {
    /// Accounts for a series with this many values.
    pub(crate) fn add_series(
        &mut self,
        values: usize,
        bytes: usize,
        budget: &mut QueryBudget,
    ) -> Result<(), PromqlError> {
        if self.series >= self.limits.series_max {
            let hint = "select fewer series by their labels";
            return Err(PromqlError::TooLarge {
                what: "series",
                max: self.limits.series_max,
                hint,
            });
        }
        check_values(self.values.saturating_add(values), self.limits.values_max)?;
        budget.allocate(bytes)?;
        (self.series, self.values) = (self.series + 1, self.values + values);
        Ok(())
    }

    /// Builds a [`TimePartition`]. It counts as a series without a name, because it takes memory even
    /// if nothing matches.
    pub(crate) fn add_timeline(
        &mut self,
        grid: &EvalGrid,
        lookbacks: &[i64],
        origin: Option<i64>,
        budget: &mut QueryBudget,
    ) -> Result<TimePartition, PromqlError> {
        self.values += grid.count();
        check_values(self.values, self.limits.values_max)?;
        let bytes = TimePartition::bytes_to_build(grid, lookbacks);
        budget.ensure(bytes)?;
        budget.spend(bytes)?;
        let timeline = TimePartition::new(grid, lookbacks, origin);
        budget.allocate(timeline.bytes())?;
        Ok(timeline)
    }
}

pub(crate) fn check_values(values: usize, max: usize) -> Result<(), PromqlError> {
    let hint = "select fewer series, a longer step or a shorter range";
    if values > max { Err(PromqlError::TooLarge { what: "values", max, hint }) } else { Ok(()) }
}
