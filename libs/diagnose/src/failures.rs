//! Finds where failures start: visits that failed although none of their calls did, and calls that
//! failed although the called service did not. They count even if a caller retries or ignores them.

use std::ops::Range;

use clew_rollup::OVERFLOW_NAME;

use crate::change_point::{ChangePoint, ChangePointSearch, FaultPeriod, Proportion, score_needed};
use crate::failure_suspect::FailureSuspect;
use crate::growth::{evidence_score, to_f64};
use crate::slowdown::{EVIDENCE_MIN, TRACES_MIN};
use crate::sums::SeriesTotals;
use crate::table::{DiagnosisTable, ServiceEdge};
use crate::timeline::{
    DiagnosisTimeline, count_traces, failure_share, repetition_growth, split_totals,
};

/// The probability that chance alone makes any series significant.
const SIGNIFICANCE: f64 = 0.01;

/// From this score on, it is worth looking at the exceptions of an edge.
const SUSPECT_SCORE_MIN: f64 = 2.0;

const SUSPECTS_MAX: usize = 3;

/// Below this failure rate, even a doubling goes unnoticed.
const NOTICEABLE_RATE: f64 = 0.001;

/// A service, or the calls to it from one caller, fail more often than before.
#[derive(Debug, Clone)]
pub(crate) struct FailureIncrease {
    pub(crate) edge: ServiceEdge,
    /// The component with most of the additional failures.
    pub(crate) component: u32,
    pub(crate) period: FaultPeriod,
    pub(crate) evidence: f64,
    /// Number of additional failures.
    pub(crate) affected: f64,
    pub(crate) per_request: f64,
    /// The failure rate of the component before and now.
    pub(crate) rates: (f64, f64),
}

/// The failures of an edge, or of one of its components, in each minute.
struct FailureSeries {
    totals: Vec<SeriesTotals>,
    counts: Vec<Proportion>,
}

impl FailureSeries {
    /// `None` if there are too few failures for any change to be significant.
    fn new(
        table: &DiagnosisTable<'_>,
        timeline: &DiagnosisTimeline,
        edge: &ServiceEdge,
        components: Range<u32>,
    ) -> Option<FailureSeries> {
        let is_visit = table.endpoints[components.start as usize].2;
        let totals = timeline.totals(table.times_in(components));
        let mut counts = Vec::from_iter(totals.iter().map(failure_share));
        if counts[timeline.earliest_onset..].iter().map(|of| of.hits).sum::<f64>() < TRACES_MIN {
            return None;
        }
        if edge.caller.is_none() && is_visit {
            // What was not called yet did not fail either.
            let first = counts.iter().position(|count| count.trials > 0.0)?;
            let (earlier, later) = counts.split_at_mut(first);
            let usual = later.iter().map(|of| of.trials).sum::<f64>() / to_f64(later.len() as u64);
            earlier.iter_mut().for_each(|count| count.trials = usual);
        } else {
            // Calls that reach no server are a component of their own, in which all fail. What
            // changes is how many of the caller's visits have one.
            let caller = edge.caller.unwrap_or(edge.service);
            for (count, visits) in counts.iter_mut().zip(timeline.totals(table.visits(caller))) {
                if count.hits >= count.trials {
                    count.trials = count.trials.max(to_f64(visits.count));
                }
            }
        }
        Some(FailureSeries { totals, counts })
    }

    /// The evidence, if the change is large enough and affects enough requests.
    fn evidence(&self, change: &ChangePoint) -> Option<f64> {
        let period = &change.period;
        let [before, now] = period.split(&self.counts).map(Proportion::rate);
        let growth = ((now + NOTICEABLE_RATE) / (before + NOTICEABLE_RATE)).ln();
        let evidence = evidence_score(change.deviations(), growth);
        let traces = count_traces(&self.counts, &self.totals, period, f64::INFINITY);
        (evidence >= EVIDENCE_MIN && traces >= TRACES_MIN).then_some(evidence)
    }
}

/// All edges that fail more often, and those for which that is only probable.
pub(crate) fn find_failures(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
) -> (Vec<FailureIncrease>, Vec<FailureSuspect>) {
    let series_of = |edge: &ServiceEdge| {
        let Some(whole) = FailureSeries::new(table, timeline, edge, edge.components.clone()) else {
            return Vec::new();
        };
        let is_named = |at: &u32| *table.components[*at as usize].operation != *OVERFLOW_NAME;
        let parts = edge.components.clone().filter(|at| edge.components.len() > 1 && is_named(at));
        let parts = parts.filter_map(|at| FailureSeries::new(table, timeline, edge, at..at + 1));
        std::iter::once(whole).chain(parts).collect()
    };
    // Series that cannot become significant need no correction (Tarone).
    let (edges, counts): (Vec<_>, Vec<_>) = table
        .edges()
        .map(|edge| (series_of(&edge).len(), edge))
        .filter_map(|(count, edge)| (count > 0).then_some((edge, count)))
        .unzip();
    let search = timeline.search(score_needed(counts.iter().sum(), SIGNIFICANCE));
    let find = |edge: &ServiceEdge, search: &ChangePointSearch| {
        let found = series_of(edge).into_iter().filter_map(|series| {
            let change = search.run(&series.counts, |of| repetition_growth(&series.totals, of))?;
            Some((series.evidence(&change)?, change))
        });
        let (evidence, change) = found.max_by(|a, b| a.1.score.total_cmp(&b.1.score))?;
        measure(table, timeline, edge.clone(), change.period, evidence)
    };
    let found = Vec::from_iter(edges.iter().filter_map(|edge| find(edge, &search)));
    if !found.is_empty() {
        return (found, Vec::new());
    }
    let lenient = timeline.search(SUSPECT_SCORE_MIN);
    let mut probable = Vec::from_iter(edges.iter().filter_map(|edge| find(edge, &lenient)));
    probable.sort_by(|a, b| b.evidence.total_cmp(&a.evidence));
    let suspect = |failing: &FailureIncrease| {
        let series =
            FailureSeries::new(table, timeline, &failing.edge, failing.edge.components.clone())?;
        FailureSuspect::new(table, timeline, failing, series.counts, search)
    };
    (found, probable.iter().filter_map(suspect).take(SUSPECTS_MAX).collect())
}

fn measure(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    edge: ServiceEdge,
    period: FaultPeriod,
    evidence: f64,
) -> Option<FailureIncrease> {
    let compare = |component: u32| {
        let totals = timeline.totals(table.times_at(component));
        let [mut before, now] = split_totals(&totals, &period).map(|of| failure_share(&of));
        if before.hits >= before.trials {
            // These always fail, so it is their number that grew.
            let usual = before.hits / to_f64(period.baseline_end as u64);
            before = Proportion { hits: usual * to_f64(period.minutes.len() as u64), ..now };
        }
        (component, now.excess_over(before), (before.rate(), now.rate()))
    };
    let all = Vec::from_iter(edge.components.clone().map(compare));
    let affected: f64 = all.iter().map(|(_, excess, _)| excess.max(0.0)).sum();
    let (component, _, rates) = all.into_iter().max_by(|a, b| a.1.total_cmp(&b.1))?;
    let per_request = affected / timeline.request_count(&period);
    (affected > 0.0).then_some(FailureIncrease {
        edge,
        component,
        period,
        evidence,
        affected,
        per_request,
        rates,
    })
}
