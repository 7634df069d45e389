//! Loads rollups one by one, and keeps only the values that the steps of a query need.

use std::ops::Range;

use clew_model::time::MINUTE_MILLIS;
use clew_rollup::{Minute, Rollup, RollupSelection, RollupSeries, ServiceSet};

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::eval;
use crate::limits::{LimitUsage, PromqlLimits};
use crate::lost_detail::LostDetail;
use crate::objective::SloObjective;
use crate::objective_set::ObjectiveSet;
use crate::plan::{CounterWindow, LOOKBACK_DELTA, PromqlPlan, SeriesSelection};
use crate::pushdown;
use crate::queue_wait::QueueWaitSample;
use crate::rollup_selection::rollups_between;
use crate::row::{PromqlValue, SeriesRow};
use crate::schema::{LazySeriesLabels, MinuteQuantities};
use crate::series_set::{SeriesSet, selected_metrics};
use crate::timeline::{CellOverlaps, TimePartition};

/// A rollup that a query needs. Its selection may be [halved](crate::halve_selection).
#[derive(Debug, Clone)]
pub struct RollupRead {
    pub selection: RollupSelection,
    purpose: ReadPurpose,
}

#[derive(Debug, Clone)]
enum ReadPurpose {
    /// The series of the selections at these positions in the plan.
    Series(Vec<usize>),
    Objectives,
}

impl RollupRead {
    /// The same read for a part of its selection.
    #[must_use]
    pub fn with_selection(&self, selection: RollupSelection) -> RollupRead {
        RollupRead { selection, purpose: self.purpose.clone() }
    }
}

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
    queue_waits: QueueWaitSample,
    lost_detail: LostDetail,
    /// The targets of the first series of the rollup that is being added. They are kept while more
    /// memory is reserved, so that the next attempt continues with the others.
    resolved: Vec<Vec<CounterTarget>>,
    resolved_bytes: usize,
}

/// The counters to which a rollup series adds.
#[derive(Debug, Clone, Copy)]
struct CounterTarget {
    selection: usize,
    counters: usize,
    /// Whether it adds sampled waits instead of its own durations.
    is_estimate: bool,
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
            let series_set =
                |selection| SeriesSet::new(selection, &plan.schema, origin, &mut usage, budget);
            let series_sets = plan.selections.iter().map(series_set).collect::<Result<_, _>>()?;
            let objectives = ObjectiveSet::new(objectives, &plan.selections, &mut usage, budget)?;
            Ok(SeriesLoader {
                plan: plan.clone(),
                now,
                usage,
                series_sets,
                objectives,
                queue_waits: QueueWaitSample::default(),
                lost_detail: LostDetail::default(),
                resolved: Vec::new(),
                resolved_bytes: 0,
            })
        })
    }

    /// The rollups to read. Selections that need the same detail share them.
    pub fn required_reads(&self) -> Vec<RollupRead> {
        let mut shared: Vec<(RollupSelection, Vec<usize>)> = Vec::new();
        for (position, set) in self.series_sets.iter().enumerate() {
            let selector = &self.plan.selections[position].selector;
            for detail in set.rollup_selections(selector, &self.plan.schema) {
                match shared.iter_mut().find(|(known, _)| pushdown::can_share_read(known, &detail))
                {
                    Some((known, positions)) => {
                        pushdown::widen(known, detail);
                        positions.push(position);
                    }
                    None => shared.push((detail, vec![position])),
                }
            }
        }
        let mut reads = Vec::new();
        let mut add_reads = |detail, timelines: Vec<&TimePartition>, purpose: ReadPurpose| {
            let edges: Vec<i64> =
                timelines.into_iter().flat_map(TimePartition::edges).copied().collect();
            let parts = rollups_between(&edges, self.now, &detail).into_iter();
            reads.extend(parts.map(|selection| RollupRead { selection, purpose: purpose.clone() }));
        };
        for (detail, positions) in shared {
            let timelines = positions.iter().map(|at| &self.series_sets[*at].timeline).collect();
            add_reads(detail, timelines, ReadPurpose::Series(positions));
        }
        if let Some(detail) = self.objectives.selection() {
            add_reads(
                detail,
                self.objectives.rollup_timelines().collect(),
                ReadPurpose::Objectives,
            );
        }
        reads
    }

    /// The services and times (in milliseconds since 1970) whose queue waits must be
    /// [sampled](SeriesLoader::set_queue_waits). `None` unless the query names that metric.
    pub fn required_queue_waits(&self) -> Option<(ServiceSet, Range<i64>)> {
        let selections = self.series_sets.iter().zip(&self.plan.selections);
        let required =
            selections.filter_map(|(set, SeriesSelection { selector, grid, window, .. })| {
                set.metrics.iter().find(|metric| metric.definition.is_queue_wait())?;
                let range = match window {
                    CounterWindow::Increase(range) | CounterWindow::Rate(range) => *range,
                    CounterWindow::Total | CounterWindow::Gauge => LOOKBACK_DELTA,
                };
                let consumers =
                    selector.values("server").map_or(ServiceSet::All, ServiceSet::Named);
                let time = grid.first().saturating_sub(range)..grid.last();
                selector.mentions("messaging_system").then_some((consumers, time))
            });
        required.reduce(|(a, first), (b, second)| {
            (a.union(b), first.start.min(second.start)..first.end.max(second.end))
        })
    }

    /// Sets the sample for the rollups that are added from now on.
    pub fn set_queue_waits(&mut self, sample: QueueWaitSample) {
        self.queue_waits = sample;
    }

    /// Adds the rollup of one of the [reads](SeriesLoader::required_reads). Rollups of several
    /// sources or tenants are summed.
    ///
    /// # Errors
    /// [`PromqlError::TooLarge`] if a limit is exceeded.
    pub fn add(
        &mut self,
        rollup: &Rollup,
        read: &RollupRead,
        budget: &mut QueryBudget,
    ) -> Result<(), PromqlError> {
        let (now, RollupSelection { minutes, step, .. }) = (self.now, &read.selection);
        let period_of = |minute: Minute| match *step {
            RollupSelection::WHOLE_RANGE => period(minutes.start, minutes.end - minutes.start, now),
            step => period(minute, step, now),
        };
        let ReadPurpose::Series(selections) = &read.purpose else {
            return self.objectives.add_rollup(rollup, period_of, budget);
        };
        // All memory is allocated before anything is counted, so that nothing counts twice.
        let all_series = rollup.series();
        for series in all_series.iter().skip(self.resolved.len()) {
            let targets = self.resolve(series, selections, rollup.is_without_ids(), budget)?;
            let bytes = 2 * size_of_val(&targets) + targets.capacity() * size_of::<CounterTarget>();
            budget.allocate(bytes)?;
            self.resolved_bytes += bytes;
            self.resolved.push(targets);
        }
        let (resolved, schema) = (std::mem::take(&mut self.resolved), &self.plan.schema);
        let weights = Vec::from_iter(all_series.iter().map(RollupSeries::multiplier));
        let mut shares = vec![CellOverlaps::new(); self.series_sets.len()];
        for (minute, cells) in rollup.indexed() {
            for at in selections {
                shares[*at] = self.series_sets[*at].timeline.overlaps(period_of(minute));
            }
            let mut work = 0;
            for (position, stats) in cells {
                let (series, weight) = (&all_series[position], weights[position]);
                let mut measured = MinuteQuantities::new(series, stats, weight, schema);
                for CounterTarget { selection, counters, is_estimate } in &resolved[position] {
                    let (set, shares) = (&mut self.series_sets[*selection], &shares[*selection]);
                    let waits =
                        is_estimate.then(|| self.queue_waits.waits(series, &period_of(minute)));
                    work += match &waits.flatten() {
                        Some(waits) => {
                            let count = stats.count as f64 * weight;
                            let mut estimated = MinuteQuantities::estimate(waits, count, schema);
                            set.add(*counters, shares, &mut estimated)
                        }
                        None => set.add(*counters, shares, &mut measured),
                    };
                }
            }
            budget.spend(work)?;
        }
        budget.release(std::mem::take(&mut self.resolved_bytes));
        Ok(())
    }

    /// Why the result is not exact, if that is so.
    pub fn warnings(&self) -> Vec<String> {
        let of_series = self.lost_detail.warnings().chain(self.queue_waits.warning());
        of_series.chain(self.objectives.warnings()).collect()
    }

    /// Whether the query needs the requests in the record of an SLO.
    pub fn reads_record(&self, key: u64) -> bool {
        self.objectives.reads_record(key)
    }

    /// Adds good requests and all requests in a step of a record.
    pub fn add_recorded(&mut self, key: u64, minute: Minute, step: u32, requests: (u64, u64)) {
        let period = period(minute, step, self.now);
        self.objectives.add_recorded(key, (requests.0 as f64, requests.1 as f64), period);
    }

    /// Notes that a step of a record lacks requests.
    pub fn mark_incomplete(&mut self, key: u64, minute: Minute, step: u32) {
        self.objectives.mark_incomplete(key, &period(minute, step, self.now));
    }

    /// Finds the counters that a rollup series adds to, in each of `selections`.
    fn resolve(
        &mut self,
        series: &RollupSeries,
        selections: &[usize],
        is_without_ids: bool,
        budget: &mut QueryBudget,
    ) -> Result<Vec<CounterTarget>, PromqlError> {
        budget.check_cancelled()?;
        let (mut labels, mut targets) =
            (LazySeriesLabels::new(series, &self.plan.schema), Vec::new());
        for selection in selections.iter().copied() {
            let (set, wanted) =
                (&mut self.series_sets[selection], &self.plan.selections[selection]);
            for position in 0..set.metrics.len() {
                let metric = set.metrics[position].definition;
                let demand = set.demand(&wanted.selector);
                self.lost_detail.check(&mut labels, metric, demand, is_without_ids);
                let is_estimate = metric.is_queue_wait() && self.queue_waits.covers(series);
                if is_estimate || metric.includes(series) {
                    let labels = labels.of(metric);
                    let found =
                        set.find_counters(wanted, position, labels, &mut self.usage, budget)?;
                    targets.extend(found.map(|counters| CounterTarget {
                        selection,
                        counters,
                        is_estimate,
                    }));
                }
            }
        }
        Ok(targets)
    }

    /// Evaluates the query on everything that was read.
    ///
    /// # Errors
    /// [`PromqlError::Ambiguous`] if several series have the same labels where these must be
    /// unique, and [`PromqlError::TooLarge`] if a limit is exceeded.
    pub fn finish(&self, budget: &mut QueryBudget) -> Result<PromqlValue, PromqlError> {
        // This is enough for most queries, so they need no second attempt.
        let sets = self.series_sets.iter().zip(&self.plan.selections);
        let bytes = |(set, selection): (&SeriesSet, &SeriesSelection)| {
            set.row_bytes(selection) * if selection.aggregation.is_some() { 2 } else { 1 }
        };
        budget.ensure(sets.map(bytes).sum())?;
        let values_max = self.usage.limits.values_max;
        budget.attempt(|budget| eval::evaluate(&self.plan, self, values_max, budget))
    }

    /// The series of one of the selections of the plan.
    pub(crate) fn select(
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

/// The time over which the counts of `length` minutes are spread evenly. The current ones end now.
fn period(first: Minute, length: u32, now: i64) -> Range<i64> {
    let start = i64::from(first) * MINUTE_MILLIS;
    let whole = start + i64::from(length) * MINUTE_MILLIS;
    start..if (start + 1..whole).contains(&now) { now } else { whole }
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
