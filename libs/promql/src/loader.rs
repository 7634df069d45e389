//! Loads rollups one by one, and keeps only the values that the steps of a query need.

use std::collections::HashMap;
use std::ops::Range;

use clew_rollup::{
    FamilySet, Minute, Rollup, RollupSelection, RollupSeries, SeriesFamily, TEXT_BYTES_MAX,
};

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::eval::{self, SeriesSource};
use crate::limits::{LimitUsage, PromqlLimits};
use crate::metric::{MetricQuantity, MinuteQuantities, has_buckets, required_families};
use crate::objective::SloObjective;
use crate::objective_set::ObjectiveSet;
use crate::plan::{CounterWindow, LOOKBACK_DELTA, MINUTE, PromqlPlan, SeriesSelection};
use crate::rollup_selection;
use crate::row::{PromqlValue, SeriesRow};
use crate::series_set::{SeriesSet, selected_metrics};
use crate::timeline::{CellOverlaps, TimePartition};

/// Maximum number of rollup series whose targets stay cached from one rollup to the next.
const CACHED_SERIES_MAX: usize = 100_000;

/// Approximate memory of a cached rollup series, including the name that it keeps alive.
pub(crate) const CACHED_SERIES_BYTES: usize = 2 * size_of::<RollupSeries>() + TEXT_BYTES_MAX;

/// Loads the series that a plan selects, and then evaluates it.
///
/// Every method that takes a budget may fail with [`PromqlError::MemoryNotReserved`], and can then
/// be called again.
#[derive(Debug)]
pub struct SeriesLoader {
    plan: PromqlPlan,
    /// Milliseconds since 1970.
    now: i64,
    usage: LimitUsage,
    /// One for each selection.
    series_sets: Vec<SeriesSet>,
    objectives: ObjectiveSet,
    targets_cache: HashMap<RollupSeries, SeriesTargets>,
    targets_bytes: usize,
}

/// The counter to which one quantity of a rollup series is added.
#[derive(Debug, Clone, Copy)]
struct CounterTarget {
    selection: usize,
    counter: usize,
    quantity: MetricQuantity,
}

/// What a rollup series contributes to.
#[derive(Debug)]
struct SeriesTargets {
    targets: Vec<CounterTarget>,
    /// The SLOs that it counts for.
    objectives: Vec<usize>,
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
            let (plan, targets_cache) = (plan.clone(), HashMap::new());
            Ok(SeriesLoader {
                plan,
                now,
                usage,
                series_sets,
                objectives,
                targets_cache,
                targets_bytes: 0,
            })
        })
    }

    /// The rollups to read, by time.
    pub fn required_rollups(&self) -> Vec<RollupSelection> {
        let timelines = self.series_sets.iter().map(|set| &set.timeline);
        let timelines = timelines.chain(self.objectives.rollup_timelines());
        let edges: Vec<i64> = timelines.flat_map(TimePartition::edges).copied().collect();
        let metrics = || self.series_sets.iter().flat_map(|set| &set.metrics);
        let is_selected = |name: &str| metrics().any(|metric| metric.name == name);
        let has_objectives = self.objectives.rollup_timelines().next().is_some();
        let objective_families =
            FamilySet::from_slice(if has_objectives { &[SeriesFamily::Operations] } else { &[] });
        let families =
            FamilySet::from_bits(required_families(is_selected).bits() | objective_families.bits());
        let needs_histograms = has_buckets(is_selected) || has_objectives;
        let histograms = if needs_histograms { FamilySet::ALL } else { FamilySet::NONE };
        let parts = rollup_selection::rollups_between(&edges, self.now, families).into_iter();
        parts.map(|part| RollupSelection { histograms, ..part }).collect()
    }

    /// Adds a rollup with steps of this many minutes. Rollups of several sources or tenants are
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
            if !self.targets_cache.contains_key(series) {
                self.resolve(series, budget)?;
            }
        }
        let all_series = rollup.series();
        let targets_cache: Vec<&SeriesTargets> =
            all_series.iter().map(|series| &self.targets_cache[series]).collect();
        for (minute, cells) in rollup.indexed() {
            let period = self.period(minute, step);
            let overlaps = |set: &SeriesSet| set.timeline.overlaps(period.clone());
            let shares: Vec<CellOverlaps> = self.series_sets.iter().map(overlaps).collect();
            let mut requests = self.objectives.zero_counts();
            let mut work = 0;
            for (position, stats) in cells {
                let mut measured = MinuteQuantities::new(stats);
                for CounterTarget { selection, counter, quantity } in
                    &targets_cache[position].targets
                {
                    let shares = &shares[*selection];
                    work += 1 + shares.len();
                    if !shares.is_empty() {
                        let counter = &mut self.series_sets[*selection].counters[*counter];
                        counter.add(shares, measured.get(*quantity));
                    }
                }
                for objective in &targets_cache[position].objectives {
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
        if self.targets_cache.len() >= CACHED_SERIES_MAX {
            self.targets_cache = HashMap::new();
            budget.release(std::mem::take(&mut self.targets_bytes));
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

    /// Finds out what a rollup series contributes to.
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
        let objectives = self.objectives.matching_objectives(series);
        let bytes = CACHED_SERIES_BYTES
            + targets.capacity() * size_of::<CounterTarget>()
            + objectives.capacity() * size_of::<usize>();
        budget.allocate(bytes)?;
        self.targets_bytes += bytes;
        self.targets_cache.insert(series.clone(), SeriesTargets { targets, objectives });
        Ok(())
    }

    /// Evaluates the query on everything that was read.
    ///
    /// # Errors
    /// [`PromqlError::Ambiguous`] if several series have the same labels where these must be
    /// unique, and [`PromqlError::TooLarge`] if a limit is exceeded.
    pub fn finish(&self, budget: &mut QueryBudget) -> Result<PromqlValue, PromqlError> {
        // This is enough for most queries, so they need no second attempt.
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
    starts.min().map(|start| start.saturating_sub(LOOKBACK_DELTA))
}
