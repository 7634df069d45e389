//! Takes rollups one by one, and keeps what the steps of a query need.

use std::collections::HashMap;

use clew_rollup::{Families, Family, Minute, Rollup, Series, Wanted};

use crate::error::Error;
use crate::eval;
use crate::grid::Grid;
use crate::labels::Labels;
use crate::metric::{Measured, Quantity, families_of, has_buckets, labels_of, metrics_of};
use crate::objective::{Objective, Watched};
use crate::plan::{MINUTE, Plan, Selection, Window};
use crate::row::{Row, Value, nameless};
use crate::wanted;

/// Maximum number of series in rollups whose targets are cached.
const KNOWN_MAX: usize = 100_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of series that a query reads. A histogram counts as one.
    pub series_max: usize,
    /// Maximum number of values of all series. Each takes up to 32 bytes.
    pub values_max: usize,
}

#[derive(Debug)]
pub struct Reading {
    plan: Plan,
    limits: Limits,
    /// Milliseconds since 1970.
    now: i64,
    selected: Vec<Selected>,
    /// The SLOs whose series the query reads.
    watched: Vec<Watched>,
    known: HashMap<Series, Known>,
    series: usize,
    values: usize,
}

/// Where to add a quantity of a rollup's series.
#[derive(Debug, Clone, Copy)]
struct Target {
    selection: usize,
    row: usize,
    quantity: Quantity,
}

/// What a series of a rollup contributes to.
#[derive(Debug)]
struct Known {
    targets: Vec<Target>,
    /// The SLOs that it counts for.
    watched: Vec<usize>,
}

/// The counters of a selection, all divided at the same times.
#[derive(Debug)]
pub(crate) struct Selected {
    /// Distinct times in milliseconds, in ascending order. There is a cell between any two of them.
    edges: Vec<i64>,
    rows: HashMap<Labels, usize>,
    counters: Vec<Counter>,
}

/// The increase of a counter in each cell.
#[derive(Debug, Clone)]
struct Counter {
    rises: Vec<f64>,
    /// Whether anything was counted, even if it was zero.
    alive: Vec<bool>,
}

impl Reading {
    /// `now` is in milliseconds since 1970.
    pub fn new(plan: Plan, now: i64, limits: Limits) -> Reading {
        let selected = plan.selections.iter().map(Selected::of).collect();
        let (watched, known) = (Vec::new(), HashMap::new());
        Reading { plan, limits, now, selected, watched, known, series: 0, values: 0 }
    }

    /// Adds the series of SLOs.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if a limit is exceeded.
    pub fn with_objectives(
        mut self,
        objectives: impl IntoIterator<Item = Objective>,
    ) -> Result<Reading, Error> {
        for objective in objectives {
            let Some(watched) = Watched::new(objective, &self.plan.selections) else { continue };
            for counted in &watched.counted {
                self.series += 1;
                self.values += 2 * counted.selected.edges.len();
            }
            self.limits.check(self.series, self.values)?;
            self.watched.push(watched);
        }
        Ok(self)
    }

    pub const fn plan(&self) -> &Plan {
        &self.plan
    }

    /// The rollups to read, by time.
    pub fn wanted(&self) -> Vec<Wanted> {
        let watched = self.watched.iter().filter(|watched| watched.indicator().is_some());
        let watched = watched.flat_map(|watched| &watched.counted);
        let watched = watched.map(|counted| &counted.selected);
        let of_watched = match watched.clone().next() {
            Some(_) => Families::of(&[Family::Operations]),
            None => Families::of(&[]),
        };
        let mut edges: Vec<i64> = self
            .selected
            .iter()
            .chain(watched)
            .flat_map(|selected| &selected.edges)
            .copied()
            .collect();
        edges.sort_unstable();
        edges.dedup();
        let selectors = || self.plan.selectors();
        let is_meant = |name: &str| selectors().any(|selector| selector.names(name));
        let families = Families::from_bits(families_of(is_meant).bits() | of_watched.bits());
        let needs_histograms = has_buckets(is_meant) || !self.watched.is_empty();
        let histograms = if needs_histograms { Families::ALL } else { Families::NONE };
        let parts = wanted::between(&edges, self.now, families).into_iter();
        parts.map(|part| Wanted { histograms, ..part }).collect()
    }

    /// Adds a rollup with steps of this many minutes. Rollups of several places or tenants are
    /// summed.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if a limit is exceeded.
    pub fn add(&mut self, rollup: &Rollup, step: u32) -> Result<(), Error> {
        for (minute, all) in rollup.minutes() {
            let shares = self.shares(minute, step);
            let is_metric_read = shares.iter().any(|shares| !shares.is_empty());
            if !is_metric_read && self.watched.is_empty() {
                continue;
            }
            for (series, figures) in all {
                if !self.known.contains_key(series) {
                    let targets = self.targets(series)?;
                    let concerned = |at: &usize| {
                        self.watched[*at].indicator().is_some_and(|it| it.concerns(series))
                    };
                    let watched = (0..self.watched.len()).filter(concerned).collect();
                    if self.known.len() >= KNOWN_MAX {
                        self.known.clear();
                    }
                    self.known.insert(series.clone(), Known { targets, watched });
                }
                let Some(known) = self.known.get(series) else { continue };
                let mut measured = Measured::new(figures);
                for target in &known.targets {
                    let value = measured.get(target.quantity);
                    let counter = &mut self.selected[target.selection].counters[target.row];
                    counter.rise(&shares[target.selection], value);
                }
                let (from, until) = self.times(minute, step);
                for at in &known.watched {
                    let requests =
                        self.watched[*at].indicator().map(|it| it.count(series, figures));
                    self.watched[*at].add(requests.unwrap_or_default(), from, until);
                }
            }
        }
        Ok(())
    }

    /// Whether the query needs the requests in the record of an SLO.
    pub fn reads_record(&self, key: u64) -> bool {
        self.watched.iter().any(|watched| watched.reads_record(key))
    }

    /// Adds good requests and all requests in a step of a record.
    pub fn add_recorded(&mut self, key: u64, minute: Minute, step: u32, requests: (u64, u64)) {
        let (from, until) = self.times(minute, step);
        for watched in self.watched.iter_mut().filter(|watched| watched.reads_record(key)) {
            watched.add(requests, from, until);
        }
    }

    /// For each selection, the cells that a minute overlaps, and the share of the minute in each.
    /// Whatever is counted in a minute is spread evenly over it or, for the current minute, over
    /// the part that has passed.
    fn shares(&self, minute: Minute, step: u32) -> Vec<Vec<(usize, f64)>> {
        let (start, end) = self.times(minute, step);
        self.selected.iter().map(|selected| selected.shares(start, end)).collect()
    }

    /// The start and end of a minute. The current one ends now.
    fn times(&self, minute: Minute, step: u32) -> (i64, i64) {
        let start = i64::from(minute) * MINUTE;
        let whole = start + i64::from(step) * MINUTE;
        let end = if (start + 1..whole).contains(&self.now) { self.now } else { whole };
        (start, end)
    }

    /// What a series of a rollup contributes to.
    fn targets(&mut self, series: &Series) -> Result<Vec<Target>, Error> {
        let mut targets = Vec::new();
        let mut labels = None;
        for (selection, wanted) in self.plan.selections.iter().enumerate() {
            for metric in metrics_of(series) {
                if !wanted.selector.names(metric.name) {
                    continue;
                }
                let labels = labels.get_or_insert_with(|| labels_of(series));
                let known = self.values;
                for (labels, quantity) in metric.series(labels) {
                    if !wanted.selector.matches(&labels) {
                        continue;
                    }
                    let selected = &mut self.selected[selection];
                    let (row, is_new) = selected.row(labels);
                    if is_new {
                        self.values += selected.edges.len();
                    }
                    targets.push(Target { selection, row, quantity });
                }
                self.series += usize::from(self.values > known);
                self.limits.check(self.series, self.values)?;
            }
        }
        Ok(targets)
    }

    /// Approximate size in bytes, now and during evaluation.
    pub const fn bytes(&self) -> u64 {
        const PER_SERIES: u64 = 4_096;
        const PER_VALUE: u64 = 32;
        self.series as u64 * PER_SERIES + self.values as u64 * PER_VALUE
    }

    /// Evaluates the query on everything that was read.
    ///
    /// # Errors
    /// [`Error::Ambiguous`] if several series have the same labels where these must be unique.
    pub fn finish(self) -> Result<Value, Error> {
        let Reading { plan, selected, watched, .. } = self;
        let read = selected.into_iter().zip(&plan.selections);
        let read = read.map(|(selected, selection)| selected.finish(selection));
        let mut read: Vec<Vec<Row>> = read.collect::<Result<_, _>>()?;
        for (selection, row) in watched.into_iter().flat_map(Watched::finish) {
            read[selection].push(row);
        }
        eval::evaluate(&plan, read)
    }
}

impl Limits {
    fn check(&self, series: usize, values: usize) -> Result<(), Error> {
        let hint = "select fewer series by their labels";
        if series > self.series_max {
            return Err(Error::TooLarge { what: "series", max: self.series_max, hint });
        }
        if values > self.values_max {
            let hint = "select fewer series, a longer step or a shorter range";
            return Err(Error::TooLarge { what: "values", max: self.values_max, hint });
        }
        Ok(())
    }
}

impl Selected {
    fn of(selection: &Selection) -> Selected {
        Selected::new(&selection.grid, selection.window)
    }

    fn new(grid: &Grid, window: Window) -> Selected {
        let mut edges: Vec<i64> = grid.times().flat_map(|time| window.edges(time)).collect();
        edges.sort_unstable();
        edges.dedup();
        Selected { edges, rows: HashMap::new(), counters: Vec::new() }
    }

    /// Two counters without labels.
    pub(crate) fn pair(grid: &Grid, window: Window) -> Selected {
        let mut pair = Selected::new(grid, window);
        let counter = pair.counter();
        pair.counters = vec![counter.clone(), counter];
        pair
    }

    /// Adds what happened between two times to a [pair](Selected::pair).
    pub(crate) fn add_pair(&mut self, (first, second): (f64, f64), start: i64, end: i64) {
        let shares = self.shares(start, end);
        if let [one, other] = self.counters.as_mut_slice() {
            one.rise(&shares, first);
            other.rise(&shares, second);
        }
    }

    /// The values of a [pair](Selected::pair).
    pub(crate) fn pair_of_values(mut self, grid: &Grid, window: Window) -> [Vec<Option<f64>>; 2] {
        let places = self.places(grid, window);
        let mut values = || {
            let counter = self.counters.pop().unwrap_or_else(Counter::empty);
            counter.values(&places, window)
        };
        let second = values();
        [values(), second]
    }

    /// A counter that has not increased.
    fn counter(&self) -> Counter {
        let cells = self.edges.len().saturating_sub(1);
        Counter { rises: vec![0.0; cells], alive: vec![false; cells] }
    }

    /// The indices of [`Window::edges`] for each time.
    fn places(&self, grid: &Grid, window: Window) -> Vec<[usize; 3]> {
        let index = |time: i64| self.edges.partition_point(|edge| *edge < time);
        grid.times().map(|time| window.edges(time).map(index)).collect()
    }

    fn row(&mut self, labels: Labels) -> (usize, bool) {
        let next = self.counters.len();
        let row = *self.rows.entry(labels).or_insert(next);
        if row == next {
            let counter = self.counter();
            self.counters.push(counter);
        }
        (row, row == next)
    }

    /// The cells that the period from `start` to `end` overlaps, with the share of it in each.
    fn shares(&self, start: i64, end: i64) -> Vec<(usize, f64)> {
        let mut next = self.edges.partition_point(|edge| *edge <= start).max(1);
        let mut shares = Vec::new();
        while next < self.edges.len() && self.edges[next - 1] < end {
            let inside = self.edges[next].min(end) - self.edges[next - 1].max(start);
            shares.push((next - 1, inside as f64 / (end - start) as f64));
            next += 1;
        }
        shares
    }

    fn finish(self, selection: &Selection) -> Result<Vec<Row>, Error> {
        let places = self.places(&selection.grid, selection.window);
        let Selected { rows, mut counters, .. } = self;
        let mut rows: Vec<(Labels, usize)> = rows.into_iter().collect();
        rows.sort_unstable();
        let rows = rows.into_iter().map(|(labels, row)| {
            let counter = std::mem::replace(&mut counters[row], Counter::empty());
            Row { labels, values: counter.values(&places, selection.window) }
        });
        let rows = rows.filter(Row::is_there).collect();
        match selection.window {
            Window::Total => Ok(rows),
            Window::Rise(_) | Window::Rate(_) => nameless(rows),
        }
    }
}

impl Window {
    /// The edges needed for a value at `time`: the end of the window, its start, and the time since
    /// when the series must have been active.
    fn edges(self, time: i64) -> [i64; 3] {
        let alive = time.saturating_sub(self.reach());
        let from = match self {
            Window::Total => alive,
            Window::Rise(range) | Window::Rate(range) => time.saturating_sub(range),
        };
        [time, from, alive]
    }
}

impl Counter {
    /// Divides `value` among cells by their shares.
    fn rise(&mut self, shares: &[(usize, f64)], value: f64) {
        for (cell, share) in shares {
            self.rises[*cell] += value * share;
            self.alive[*cell] = true;
        }
    }

    const fn empty() -> Counter {
        Counter { rises: Vec::new(), alive: Vec::new() }
    }

    /// The value at each time. `places` has the indices of [`Window::edges`].
    fn values(self, places: &[[usize; 3]], window: Window) -> Vec<Option<f64>> {
        // The sum up to each edge, and the number of cells up to the last one with a count.
        let (mut sums, mut alive) = (vec![0.0], vec![0]);
        let (mut sum, mut last) = (0.0, 0);
        for (cell, (rise, counted)) in self.rises.iter().zip(self.alive).enumerate() {
            sum += rise;
            if counted {
                last = cell + 1;
            }
            sums.push(sum);
            alive.push(last);
        }
        let value = |[until, from, since]: &[usize; 3]| {
            let value = match window {
                Window::Total => sums[*until],
                Window::Rise(_) => sums[*until] - sums[*from],
                Window::Rate(range) => (sums[*until] - sums[*from]) * 1_000.0 / range as f64,
            };
            (alive[*until] > *since).then_some(value)
        };
        places.iter().map(value).collect()
    }
}
