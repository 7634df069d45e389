//! Finds out when a fault began and ended if there are only a few minutes. A single component says
//! little then, so all share one period: that with the strongest evidence against any service.

use crate::change_point::FaultPeriod;
use crate::table::{DiagnosisTable, PeriodStats};
use crate::timeline::DiagnosisTimeline;

/// Another start or end must have this many times the evidence of the given one, plus this margin.
/// With enough attempts, chance always finds one that is slightly better.
const IMPROVEMENT_MIN: (f64, f64) = (1.25, 1.0);

/// Two periods to compare.
#[derive(Debug, Clone, Default)]
pub(crate) struct PeriodSplit {
    pub(crate) period: FaultPeriod,
    pub(crate) before: PeriodStats,
    pub(crate) now: PeriodStats,
    evidence: f64,
}

/// Finds the split for which `evaluate` returns the strongest evidence of a regression. Returns the
/// caller's split unless another one is clearly better.
pub(crate) fn find_split(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    evaluate: impl Fn(&PeriodStats, &PeriodStats) -> f64,
) -> PeriodSplit {
    let minutes = Vec::from_iter(timeline.stats(table));
    let split = |period: FaultPeriod| {
        let before = PeriodStats::sum(minutes[..period.baseline_end].iter().copied());
        let now = PeriodStats::sum(minutes[period.minutes.clone()].iter().copied());
        PeriodSplit { evidence: evaluate(&before, &now), period, before, now }
    };
    let improve = |given: PeriodSplit, others: &mut dyn Iterator<Item = FaultPeriod>| {
        let needed = IMPROVEMENT_MIN.0 * given.evidence + IMPROVEMENT_MIN.1;
        let better = others.map(split).filter(|other| other.evidence > needed);
        better.max_by(|a, b| a.evidence.total_cmp(&b.evidence)).unwrap_or(given)
    };
    let (start, end) = (timeline.window_start, timeline.len());
    let best = split(FaultPeriod::new(start..end));
    // The fault may have begun before the window. Minutes in between belong to neither period.
    let earlier = timeline.earliest_onset..start;
    let best =
        improve(best, &mut earlier.map(|at| FaultPeriod { baseline_end: at, minutes: start..end }));
    let best = improve(best, &mut (start + 1..end).map(|at| FaultPeriod::new(at..end)));
    let FaultPeriod { baseline_end, minutes: found } = best.period.clone();
    let ends = found.start + 2..end;
    improve(best, &mut ends.map(|at| FaultPeriod { baseline_end, minutes: found.start..at }))
}
