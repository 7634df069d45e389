//! The first stage: finds what has changed. Each detector looks at one kind of series, and returns
//! [candidates](CauseCandidate).

pub(crate) mod backlog;
pub(crate) mod failures;
pub(crate) mod requests;
mod slowdown;
mod tail_counts;
pub(crate) mod traffic;
mod volume;

use std::sync::Arc;

use self::backlog::QueueBacklog;
use crate::diagnosis::{CauseKind, CauseUnit, SlowTail, TrafficLoss};
use crate::input::DiagnosisInput;
use crate::parallel::search_each;
use crate::stats::{FaultPeriod, Proportion, ratio};
use crate::table::{BadOutcome, DiagnosisTable, FaultSite, SeriesTotals};
use crate::thresholds::{STEPS_ENOUGH, TRACES_ENOUGH, TRACES_MIN};

/// Below this factor, the samples per trace have only varied by chance.
const REPETITION_GROWTH_MIN: f64 = 1.5;

/// A significant change for the worse. It may still turn out to follow from another.
#[derive(Debug, Clone, Default)]
pub(crate) struct CauseCandidate {
    pub(crate) kind: CauseKind,
    /// Only matters for [`CauseKind::Error`].
    pub(crate) outcome: BadOutcome,
    pub(crate) site: FaultSite,
    /// The service to blame. It is the site's service until attribution changes it.
    pub(crate) culprit: usize,
    /// The operation that is affected most.
    pub(crate) operation: Arc<str>,
    pub(crate) period: FaultPeriod,
    /// The value before and during the fault.
    pub(crate) each: (f64, f64),
    pub(crate) unit: CauseUnit,
    pub(crate) slow_tail: Option<SlowTail>,
    /// How much the mean of a slowdown grew in the operation and endpoint with the most added time.
    pub(crate) main_delay_ms: f64,
    /// Number of visits, calls or messages that are slower, failed, additional or missing.
    pub(crate) affected: f64,
    /// For a slowdown, the number of those that have nearly all of its time. A slight drift of the
    /// others makes them affected, too.
    pub(crate) delayed: f64,
    /// The number of requests that have these.
    pub(crate) requests: f64,
    /// The time that all of them added.
    pub(crate) added_ms: f64,
    /// The share that this adds to the time of the endpoint that suffers most. For failures, the
    /// share of them that reaches users. For lost traffic, the share that is whole requests.
    pub(crate) impact: f64,
    /// The number of failed requests that would be as bad.
    pub(crate) harm: f64,
    /// Whether it is a delay that only shows in a percentile of an endpoint, or the rejection of
    /// additional requests.
    pub(crate) is_faint: bool,
    /// Whether it is a delay beside a far worse one.
    pub(crate) is_overshadowed: bool,
    /// What the callers of a service saw while it lost traffic.
    pub(crate) loss: TrafficLoss,
    /// The queues in which messages wait, as far as they are known. The fullest comes first.
    pub(crate) queues: Vec<usize>,
    pub(crate) backlog: Option<QueueBacklog>,
    /// The service that has stopped behind these failures.
    pub(crate) stopped: Option<usize>,
    /// The changes that follow from it, and are not reported themselves.
    pub(crate) symptoms: Vec<CauseCandidate>,
}

impl CauseCandidate {
    fn new(kind: CauseKind, unit: CauseUnit, site: FaultSite, period: FaultPeriod) -> Self {
        CauseCandidate { kind, unit, site, culprit: site.service, period, ..Default::default() }
    }

    pub(crate) const fn is_slowdown(&self) -> bool {
        matches!(self.kind, CauseKind::OwnTime | CauseKind::Call)
    }

    /// Whether requests take longer because of it.
    pub(crate) const fn delays_requests(&self) -> bool {
        self.is_slowdown() || matches!(self.kind, CauseKind::MoreCalls | CauseKind::Mix)
    }

    /// The time added to each affected visit or call.
    pub(crate) fn delay_ms(&self) -> f64 {
        ratio(self.added_ms, self.affected)
    }
}

/// Runs all detectors. Of the selected sites, only those are searched for which `is_examined` holds.
pub(crate) fn detect(
    table: &DiagnosisTable<'_>,
    input: &DiagnosisInput,
    is_examined: impl Fn(FaultSite) -> bool,
) -> Vec<CauseCandidate> {
    if table.timeline.window().steps.is_empty() {
        return Vec::new();
    }
    // In a large system, most sites are too rarely used to show anything.
    let sites = &Vec::from_iter(table.selected_sites().filter(|site| {
        is_examined(*site) && table.has_samples(std::iter::once(*site), TRACES_MIN)
    }));
    let has_all_traffic = input.now.is_some();
    let detectors: [&(dyn Fn() -> Vec<CauseCandidate> + Sync); 6] = [
        &|| failures::find_failures(table, sites, input),
        &|| slowdown::find_slowdowns(table, sites),
        &|| volume::find_more_calls(table, sites),
        &|| volume::find_mix_shifts(table),
        &|| if has_all_traffic { traffic::find_drops(table) } else { Vec::new() },
        &|| if has_all_traffic { backlog::find_backlogs(table, input) } else { Vec::new() },
    ];
    search_each(&detectors, table.is_large, |detector| detector())
}

/// Several series of a site may show the same fault. Keeps the best-rated view of each.
fn best_per_period(mut rated: Vec<(f64, CauseCandidate)>) -> Vec<CauseCandidate> {
    rated.sort_by(|a, b| b.0.total_cmp(&a.0));
    let mut best = Vec::<CauseCandidate>::new();
    for (_, candidate) in rated {
        if !best.iter().any(|better| better.period.overlaps(&candidate.period)) {
            best.push(candidate);
        }
    }
    best
}

/// Whether the baseline is large enough to show that samples are independent, if they are.
fn shows_correlation(totals: &[SeriesTotals], period: &FaultPeriod) -> bool {
    let [before, _] = period.sum_steps(totals);
    period.baseline().count() >= STEPS_ENOUGH
        && before.traces >= TRACES_ENOUGH * before.mean_weight()
}

/// How many times more samples a trace has during the fault than before. They are not independent,
/// and the dispersion of the baseline does not show it.
fn repetition_growth(totals: &[SeriesTotals], period: &FaultPeriod) -> f64 {
    let [before, now] = period.sum_steps(totals).map(|totals| totals.per_trace());
    if now > REPETITION_GROWTH_MIN * before { now / before } else { 1.0 }
}

/// Estimates how many traces the hits during a fault belong to, if a trace has no more than
/// `per_trace_max` of them.
fn count_traces(
    counts: &[Proportion],
    totals: &[SeriesTotals],
    period: &FaultPeriod,
    per_trace_max: f64,
) -> f64 {
    let in_step = |at: usize| {
        let traces = counts[at].hits / totals[at].per_trace().min(per_trace_max);
        traces.ceil().min(totals[at].traces)
    };
    period.steps.clone().map(in_step).sum()
}
