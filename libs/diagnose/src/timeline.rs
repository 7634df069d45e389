//! The minutes that a diagnosis compares: those of the baseline, followed by those of the window.
//! Minutes without data are left out.

use std::ops::Range;

use clew_rollup::{DurationHistogram, Minute, SeriesStats};

use crate::DiagnosisQuery;
use crate::change_point::{ChangePointSearch, FaultPeriod, MINUTES_ENOUGH, Proportion};
use crate::component::MinuteCell;
use crate::growth::{DurationSample, to_f64};
use crate::sums::{SeriesTotals, Summand};
use crate::table::{DiagnosisTable, PeriodStats};

/// Up to this many minutes before the window may already belong to the fault.
const EARLY_MAX: u32 = 5;

/// With this many minutes in all, a window has enough normal ones to serve as its own baseline.
const LONG_MINUTES: usize = 20;

/// A baseline with fewer traces may happen to have no large one.
const TRACES_ENOUGH: u64 = 100;

#[derive(Debug, Clone)]
pub(crate) struct DiagnosisTimeline {
    /// Each minute, and its [position in the table](MinuteCell::minute).
    minutes: Vec<(Minute, usize)>,
    /// The reverse: for each minute of the table, its position here.
    positions: Vec<Option<usize>>,
    /// All requests of each minute.
    requests: Vec<SeriesTotals>,
    /// The class of spans whose root is missing.
    orphan_class: Option<u32>,
    is_baseline_given: bool,
    pub(crate) window_start: usize,
    pub(crate) earliest_onset: usize,
}

impl DiagnosisTimeline {
    pub(crate) fn new(table: &DiagnosisTable<'_>, query: &DiagnosisQuery) -> DiagnosisTimeline {
        let start = query.window.start;
        let baseline = query.baseline.clone().unwrap_or(0..start);
        let mut minutes = Vec::from_iter(table.minutes_in(baseline));
        minutes.retain(|(minute, _)| !query.window.contains(minute));
        let window_start = minutes.len();
        let is_early = |((minute, _), back): &(&(Minute, usize), u32)| {
            query.baseline.is_none() && start - minute == *back
        };
        let early = minutes.iter().skip(1).rev().zip(1..=EARLY_MAX).take_while(is_early).count();
        minutes.extend(table.minutes_in(query.window.clone()));
        let mut positions = vec![None; table.minutes.len()];
        minutes.iter().enumerate().for_each(|(at, (_, own))| positions[*own] = Some(at));
        let requests = minutes.iter().map(|(_, at)| table.minutes[*at].1.all_requests()).collect();
        // Its names are empty, so it comes first.
        let orphan_class = table.classes.first().filter(|of| of.service.is_empty()).map(|_| 0);
        DiagnosisTimeline {
            orphan_class,
            minutes,
            positions,
            requests,
            is_baseline_given: query.baseline.is_some(),
            window_start,
            earliest_onset: window_start - early,
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.minutes.len()
    }

    /// Whether there are too few minutes to tell how much they usually differ.
    pub(crate) const fn is_short(&self) -> bool {
        self.window_start < MINUTES_ENOUGH && self.len() < LONG_MINUTES
    }

    pub(crate) const fn search(&self, score_min: f64) -> ChangePointSearch {
        let DiagnosisTimeline { earliest_onset, window_start, .. } = *self;
        ChangePointSearch { earliest_onset, window_start, score_min }
    }

    /// The comparison if there is no fault: the window with the baseline or, if there is hardly
    /// any, the second half of all minutes with the first.
    pub(crate) fn default_period(&self) -> FaultPeriod {
        let has_baseline = self.window_start > 0
            && (self.is_baseline_given || self.is_short() || self.window_start >= MINUTES_ENOUGH);
        let start = if has_baseline { self.window_start } else { self.len() / 2 };
        FaultPeriod::new(start..self.len())
    }

    /// Whether a fault ended some minutes before the window did.
    pub(crate) const fn is_over(&self, period: &FaultPeriod) -> bool {
        period.minutes.end + 2 < self.len()
    }

    pub(crate) fn minutes_of(&self, period: &FaultPeriod) -> Range<Minute> {
        match self.minutes[period.minutes.clone()] {
            [] => 0..0,
            [(only, _)] => only..only + 1,
            [(first, _), .., (last, _)] => first..last + 1,
        }
    }

    pub(crate) fn minutes(&self) -> impl Iterator<Item = Minute> {
        self.minutes.iter().map(|(minute, _)| *minute)
    }

    pub(crate) fn position(&self, cell: &MinuteCell<'_>) -> Option<usize> {
        self.positions[cell.minute as usize]
    }

    pub(crate) fn stats<'a>(
        &self,
        table: &'a DiagnosisTable<'_>,
    ) -> impl Iterator<Item = &'a PeriodStats> {
        self.minutes.iter().map(|(_, at)| &table.minutes[*at].1)
    }

    pub(crate) fn requests(&self) -> &[SeriesTotals] {
        &self.requests
    }

    /// The number of requests during a fault, and at least one.
    pub(crate) fn request_count(&self, period: &FaultPeriod) -> f64 {
        to_f64(split_totals(&self.requests, period)[1].count.max(1))
    }

    /// The totals of some cells in each minute.
    pub(crate) fn totals<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a MinuteCell<'a>>,
    ) -> Vec<SeriesTotals> {
        let mut totals = vec![SeriesTotals::default(); self.len()];
        let mut traces = Vec::from_iter(self.requests.iter().map(|all| all.count.max(1)));
        for cell in cells {
            let Some(at) = self.position(cell) else { continue };
            let more = SeriesTotals::from_stats(cell.stats);
            totals[at] = totals[at].plus(more);
            if Some(cell.class) == self.orphan_class {
                traces[at] = traces[at].plus(more.independent);
            }
        }
        // A trace is counted once in each of its cells.
        totals
            .iter_mut()
            .zip(traces)
            .for_each(|(of, all)| of.independent = of.independent.min(all));
        totals
    }

    /// The stats of some cells in the baseline, and during the fault.
    fn split<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a MinuteCell<'a>>,
        period: &FaultPeriod,
    ) -> [Vec<&'a SeriesStats>; 2] {
        let (mut before, mut now) = (Vec::new(), Vec::new());
        for cell in cells {
            match self.position(cell) {
                Some(at) if at < period.baseline_end => before.push(cell.stats),
                Some(at) if period.minutes.contains(&at) => now.push(cell.stats),
                _ => {}
            }
        }
        [before, now]
    }

    /// The durations of some cells in the baseline, and during the fault.
    pub(crate) fn durations<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a MinuteCell<'a>>,
        period: &FaultPeriod,
    ) -> [DurationHistogram; 2] {
        self.split(cells, period)
            .map(|stats| DurationHistogram::sum(stats.iter().map(|stats| &stats.durations)))
    }

    /// Like [`DiagnosisTimeline::durations`], for statistics.
    pub(crate) fn samples<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a MinuteCell<'a>>,
        period: &FaultPeriod,
    ) -> [DurationSample; 2] {
        let sample = |durations| DurationSample::from_histogram(&durations, u64::MAX);
        self.durations(cells, period).map(sample)
    }

    /// The requests of a class, or all if there is no such class, in the baseline and during the
    /// fault.
    pub(crate) fn class_requests(
        &self,
        table: &DiagnosisTable<'_>,
        class: u32,
        period: &FaultPeriod,
    ) -> [SeriesTotals; 2] {
        let own = split_totals(&self.totals(table.class_requests(class)), period);
        if own[0].count > 0 { own } else { split_totals(&self.requests, period) }
    }
}

/// The sums of the baseline and of the fault, given the totals of each minute.
pub(crate) fn split_totals(totals: &[SeriesTotals], period: &FaultPeriod) -> [SeriesTotals; 2] {
    [&totals[..period.baseline_end], &totals[period.minutes.clone()]]
        .map(|totals| totals.iter().copied().fold(SeriesTotals::default(), SeriesTotals::plus))
}

pub(crate) fn failure_share(totals: &SeriesTotals) -> Proportion {
    Proportion { hits: to_f64(totals.errors), trials: to_f64(totals.count) }
}

/// Whether the baseline is large enough to show that samples are independent, if they are.
pub(crate) fn shows_correlation(totals: &[SeriesTotals], period: &FaultPeriod) -> bool {
    period.baseline_end >= MINUTES_ENOUGH
        && split_totals(totals, period)[0].independent >= TRACES_ENOUGH
}

/// How many times more samples a trace has during the fault than before. They are not independent,
/// and the dispersion of the baseline does not show it.
pub(crate) fn repetition_growth(totals: &[SeriesTotals], period: &FaultPeriod) -> f64 {
    let [before, now] = split_totals(totals, period).map(|totals| totals.per_trace());
    // A few more are chance.
    if now > 1.5 * before { now / before } else { 1.0 }
}

/// Estimates how many traces the hits during a fault belong to, if a trace has no more than
/// `per_trace_max` of them.
pub(crate) fn count_traces(
    counts: &[Proportion],
    totals: &[SeriesTotals],
    period: &FaultPeriod,
    per_trace_max: f64,
) -> f64 {
    let in_minute = |at: usize| {
        let traces = counts[at].hits / totals[at].per_trace().min(per_trace_max);
        traces.ceil().min(to_f64(totals[at].independent))
    };
    period.minutes.clone().map(in_minute).sum()
}
