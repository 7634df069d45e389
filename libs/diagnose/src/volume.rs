//! Detects requests that got slower although no operation did: because services are called more
//! often, or because the mix shifted to expensive requests.

use std::collections::BTreeMap;

use clew_rollup::OVERFLOW_NAME;

use crate::change_point::{
    CORRELATED_DISPERSION, ChangePoint, ChangePointSearch, FaultPeriod, Proportion, dispersion,
    score_needed,
};
use crate::component::{ANY_CLASS, MinuteCell};
use crate::growth::{evidence_score, to_f64, z_score};
use crate::slowdown::{EVIDENCE_MIN, TRACES_MIN};
use crate::table::{DiagnosisTable, ServiceEdge};
use crate::timeline::{DiagnosisTimeline, shows_correlation, split_totals};

/// The probability that chance alone makes any series significant.
const SIGNIFICANCE: f64 = 0.001;

/// Less evidence does not count, because the mix of requests changes all the time.
const MIX_EVIDENCE_MIN: f64 = 4.0;

/// Requests come in sessions, so they are not independent.
const MIX_DISPERSION_MIN: f64 = 2.0;

/// The added time must be at least this share of the previous duration of requests.
const SHARE_MIN: f64 = 0.1;

/// The same for additional calls, within the class of requests that suffers most.
const CALLS_SHARE_MIN: f64 = 0.05;

/// Minimum number of visits or requests in a baseline.
const COUNT_MIN: f64 = 10.0;

/// A visit can make any number of calls. With this many trials for each expected call, the binomial
/// test becomes a Poisson test.
const TRIALS_PER_CALL: f64 = 1e4;

/// Up to this many minutes, additional calls may all belong to one or two large requests.
const BRIEF_MINUTES: usize = 2;

/// The kind of traffic that increased.
#[derive(Debug, Clone)]
pub(crate) enum TrafficKind {
    /// Calls per visit of the caller, most of them to the component with this ordinal.
    Calls(ServiceEdge, u32),
    /// Requests of the class with this number.
    Class(u32),
}

/// An edge or class that got busier.
#[derive(Debug, Clone)]
pub(crate) struct TrafficIncrease {
    pub(crate) what: TrafficKind,
    pub(crate) period: FaultPeriod,
    pub(crate) evidence: f64,
    /// Number of additional calls or requests.
    pub(crate) affected: f64,
    pub(crate) ms_per_request: f64,
    /// The added time relative to the usual duration, in the class of requests that suffers most.
    pub(crate) impact: f64,
    /// Calls per visit, or share of the requests, before and now.
    pub(crate) each: (f64, f64),
}

/// All significant increases in traffic.
pub(crate) fn find_traffic_increases(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
) -> Vec<TrafficIncrease> {
    let mut edges = Vec::from_iter(table.edges().filter(|edge| edge.caller.is_some()));
    let search = timeline.search(score_needed(edges.len() + table.classes.len(), SIGNIFICANCE));
    edges.sort_by_key(|edge| edge.caller);
    let mut found = Vec::new();
    for edges in edges.chunk_by(|a, b| a.caller == b.caller) {
        let visits = edges[0].caller.into_iter().flat_map(|caller| table.visits(caller));
        let visits = ClassCounts::new(table, timeline, visits);
        found.extend(edges.iter().filter_map(|edge| {
            let calls = ClassCounts::new(table, timeline, table.times_in(edge.components.clone()));
            find_more_calls(table, timeline, &search, edge, &pair_classes(&calls, &visits))
        }));
    }
    let classes = table.requests().chunk_by(|a, b| a.class == b.class);
    let classes = classes.filter(|cells| cells[0].class != ANY_CLASS);
    found.extend(classes.filter_map(|cells| find_mix_shift(timeline, &search, cells)));
    found
}

/// The number of samples by class and minute.
struct ClassCounts {
    by_class: BTreeMap<u32, Vec<f64>>,
    /// Whether some lost their class to the limits of a rollup.
    has_overflow: bool,
}

impl ClassCounts {
    fn new<'a>(
        table: &DiagnosisTable<'_>,
        timeline: &DiagnosisTimeline,
        cells: impl IntoIterator<Item = &'a MinuteCell<'a>>,
    ) -> ClassCounts {
        let mut by_class = BTreeMap::<u32, Vec<f64>>::new();
        for cell in cells {
            if let Some(at) = timeline.position(cell) {
                by_class.entry(cell.class).or_insert_with(|| vec![0.0; timeline.len()])[at] +=
                    to_f64(cell.stats.count);
            }
        }
        let is_overflow = |class: &u32| *table.classes[*class as usize].operation == *OVERFLOW_NAME;
        ClassCounts { has_overflow: by_class.keys().any(is_overflow), by_class }
    }

    fn total(&self) -> Vec<f64> {
        let add =
            |sum: Vec<f64>, more: Vec<f64>| sum.iter().zip(more).map(|(a, b)| a + b).collect();
        self.by_class.values().cloned().reduce(add).unwrap_or_default()
    }
}

/// For each class, the calls (as hits) and the caller's visits (as trials) of each minute.
fn pair_classes(calls: &ClassCounts, visits: &ClassCounts) -> Vec<(u32, Vec<Proportion>)> {
    let pair = |calls: &[f64], visits: &[f64]| {
        let pairs = calls.iter().zip(visits);
        Vec::from_iter(pairs.map(|(&hits, &trials)| Proportion { hits, trials }))
    };
    if calls.has_overflow || visits.has_overflow {
        let counts = pair(&calls.total(), &visits.total());
        return Vec::from_iter((!counts.is_empty()).then_some((ANY_CLASS, counts)));
    }
    let classes = calls.by_class.iter();
    classes.filter_map(|(of, calls)| Some((*of, pair(calls, visits.by_class.get(of)?)))).collect()
}

/// Compares calls within the same class of requests, so that a change in the mix of requests does
/// not count as more calls.
fn find_more_calls(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    search: &ChangePointSearch,
    edge: &ServiceEdge,
    classes: &[(u32, Vec<Proportion>)],
) -> Option<TrafficIncrease> {
    let counts_of = |classes: &[(u32, Vec<Proportion>)]| {
        let mut counts = vec![Proportion::default(); timeline.len()];
        for (_, own) in classes {
            let usual = own.iter().copied().fold(Proportion::default(), Proportion::plus).rate();
            for (sum, count) in counts.iter_mut().zip(own).filter(|(_, of)| of.trials > 0.0) {
                let trials = usual * count.trials * TRIALS_PER_CALL;
                *sum = sum.plus(Proportion { trials, ..*count });
            }
        }
        counts
    };
    let whole = counts_of(classes);
    // One visit may make many calls and another none, unless a long baseline shows otherwise.
    let bursts = |period: &FaultPeriod| {
        let seen = dispersion(&whole, period);
        let totals = timeline.totals(table.times_in(edge.components.clone()));
        if seen <= CORRELATED_DISPERSION && shows_correlation(&totals, period) {
            return 1.0;
        }
        split_totals(&totals, period)[1].design_effect().max(seen)
    };
    let parts = classes.chunks(1).filter(|_| classes.len() > 1);
    let parts = parts.filter_map(|class| search.run(&counts_of(class), bursts));
    let found = search.run(&whole, bursts).into_iter().chain(parts);
    let change = found.max_by(|a, b| a.score.total_cmp(&b.score))?;
    measure_calls(table, timeline, edge, classes, change)
}

fn measure_calls(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    edge: &ServiceEdge,
    classes: &[(u32, Vec<Proportion>)],
    change: ChangePoint,
) -> Option<TrafficIncrease> {
    let period = &change.period;
    let [before, now] = split_totals(&table.call_totals(timeline, edge), period);
    // The additional calls may be cheaper than the usual ones.
    let call_ms =
        if before.count > 0 { before.mean_ms().min(now.mean_ms()) } else { now.mean_ms() };
    let (mut calls, mut expected, mut impact) = (Proportion::default(), 0.0, 0.0);
    let mut is_felt = period.minutes.len() > BRIEF_MINUTES;
    for (class, counts) in classes {
        let [before, now] = period.split(counts);
        let more = now.excess_over(before);
        if before.trials < COUNT_MIN || more <= 2.0 * (now.hits - more).sqrt() {
            continue;
        }
        (calls, expected) = (calls.plus(now), expected + now.hits - more);
        let [class_before, class_now] = timeline.class_requests(table, *class, period);
        let class_ms = class_before.mean_ms() * to_f64(class_now.count);
        impact = f64::max(impact, more * call_ms / class_ms.max(f64::MIN_POSITIVE));
        is_felt = is_felt || has_slow_requests(table, timeline, *class, period);
    }
    let more = calls.hits - expected;
    // Assume at least half a call before, so that a first call is not an infinite increase.
    let growth = (calls.hits / expected.max(0.5)).ln();
    let evidence = evidence_score(change.deviations(), growth);
    if !is_felt || more < TRACES_MIN || impact < CALLS_SHARE_MIN || evidence < EVIDENCE_MIN / 2.0 {
        return None;
    }
    let requests = split_totals(timeline.requests(), period).map(|of| to_f64(of.count.max(1)));
    let more_per_request = |component: &u32| {
        let [before, now] = split_totals(&timeline.totals(table.times_at(*component)), period);
        to_f64(now.count) / requests[1] - to_f64(before.count) / requests[0]
    };
    let components = edge.components.clone().map(|at| (at, more_per_request(&at)));
    let (component, _) = components.max_by(|a, b| a.1.total_cmp(&b.1))?;
    Some(TrafficIncrease {
        what: TrafficKind::Calls(edge.clone(), component),
        period: change.period,
        evidence,
        affected: more,
        ms_per_request: more * call_ms / requests[1],
        impact,
        each: (expected / calls.trials, calls.rate()),
    })
}

/// Whether several requests of a class are slower than usual.
fn has_slow_requests(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    class: u32,
    period: &FaultPeriod,
) -> bool {
    let cells = Some(table.class_requests(class)).filter(|cells| !cells.is_empty());
    let [before, now] = timeline.samples(cells.unwrap_or_else(|| table.requests()), period);
    [0.5, 0.9, 0.98].into_iter().any(|quantile| {
        let limit = before.quantile(quantile);
        let [before, now] = [&before, &now].map(|of| (of.share_above(limit), of.count()));
        (now.0 - before.0) * now.1 >= TRACES_MIN - 1.0 && z_score(before, now) >= 3.0
    })
}

/// `cells` are the requests of one class.
fn find_mix_shift(
    timeline: &DiagnosisTimeline,
    search: &ChangePointSearch,
    cells: &[MinuteCell<'_>],
) -> Option<TrafficIncrease> {
    let totals = timeline.totals(cells);
    let counts = Vec::from_iter(
        totals
            .iter()
            .zip(timeline.requests())
            .map(|(own, all)| Proportion { hits: to_f64(own.count), trials: to_f64(all.count) }),
    );
    let change = search.run(&counts, |_| MIX_DISPERSION_MIN)?;
    let period = &change.period;
    let ([before, now], own) = (period.split(&counts), split_totals(&totals, period));
    let usual_ms = split_totals(timeline.requests(), period)[0].mean_ms();
    let class_ms = own[usize::from(own[0].count == 0)].mean_ms();
    let ms_per_request = (now.rate() - before.rate()) * (class_ms - usual_ms);
    let growth = (now.rate() / before.rate().max(0.5 / before.trials)).ln();
    let evidence = evidence_score(change.deviations(), growth);
    // Its share also grows if other requests stay away.
    let minutes = [period.baseline_end, period.minutes.len()].map(|count| to_f64(count as u64));
    let is_more = now.hits / minutes[1] > (growth / 2.0).exp() * before.hits / minutes[0];
    let matters = ms_per_request >= SHARE_MIN * usual_ms && evidence >= MIX_EVIDENCE_MIN;
    (is_more && matters && before.trials >= COUNT_MIN).then(|| TrafficIncrease {
        what: TrafficKind::Class(cells[0].class),
        period: change.period,
        evidence,
        affected: now.excess_over(before),
        ms_per_request,
        impact: ms_per_request / usual_ms.max(f64::MIN_POSITIVE),
        each: (before.rate(), now.rate()),
    })
}
