//! Finds the services and calls that got slower, each with its own onset.
//!
//! A fault may slow down all requests a little, or a few of them a lot. So the [search](crate::change_point)
//! runs on the share of samples that are among the slowest half, the slowest quarter, and so on.
//! Samples are ranked within their operation and request class, so that another mix of requests
//! changes nothing.

use clew_rollup::{DurationHistogram, OVERFLOW_NAME};

use crate::blame::ComponentGrowth;
use crate::change_point::{
    CORRELATED_DISPERSION, ChangePoint, ChangePointSearch, FaultPeriod, Proportion, dispersion,
    score_needed,
};
use crate::component::{ANY_CLASS, MinuteCell};
use crate::growth::{evidence_score, log_growth, to_f64};
use crate::sums::SeriesTotals;
use crate::table::{DiagnosisTable, ServiceEdge};
use crate::timeline::{
    DiagnosisTimeline, count_traces, repetition_growth, shows_correlation, split_totals,
};

/// The probability that chance alone makes any series significant. Each is searched at several
/// levels.
const SIGNIFICANCE: f64 = 0.001;

/// Classes with fewer samples of an operation are pooled.
const STRATUM_SAMPLES_MIN: u64 = 60;

/// Minimum number of affected traces.
pub(crate) const TRACES_MIN: f64 = 5.0;

/// With less evidence, no service is blamed.
pub(crate) const EVIDENCE_MIN: f64 = 2.0;

/// The natural logarithm of the growth below which a stratum is not affected.
const LOG_GROWTH_MIN: f64 = 0.2;

/// The added time must be at least this share of an affected request.
const SHARE_MIN: f64 = 0.02;

/// The level of the slowest eighth. It has enough samples to show bursts.
const DISPERSION_LEVEL: usize = 3;

/// A slight drift may be more significant than the fault. So this many change points of an edge are
/// measured.
const ATTEMPTS_MAX: usize = 12;

/// The time in a service, or in transit to it from one caller, has grown.
#[derive(Debug, Clone)]
pub(crate) struct EdgeSlowdown {
    pub(crate) edge: ServiceEdge,
    pub(crate) period: FaultPeriod,
    pub(crate) evidence: f64,
    /// Number of visits or calls that are slower.
    pub(crate) affected: f64,
    pub(crate) ms_per_request: f64,
    /// The added time relative to the usual duration, in the class of requests that suffers most.
    pub(crate) impact: f64,
    pub(crate) components: Vec<ComponentGrowth>,
}

/// Samples that are expected to take equally long.
struct LatencyStratum<'a> {
    component: u32,
    class: u32,
    cells: Vec<&'a MinuteCell<'a>>,
}

/// For each level and minute, the samples that are among the slowest 2^-level.
#[derive(Default)]
struct TailCounts(Vec<Vec<Proportion>>);

impl TailCounts {
    fn new(timeline: &DiagnosisTimeline, stratum: &LatencyStratum<'_>) -> TailCounts {
        let histograms = || stratum.cells.iter().map(|cell| &cell.stats.durations);
        let (first, last) = DurationHistogram::bucket_extent(histograms()).unwrap_or_default();
        let mut levels = vec![0u64; usize::from(last - first) + 1];
        for durations in histograms() {
            durations.for_each(|bucket, count| {
                let sum = &mut levels[usize::from(bucket - first)];
                *sum = sum.saturating_add(count);
            });
        }
        let total = levels.iter().fold(0u64, |sum, count| sum.saturating_add(*count));
        let (mut above, mut highest) = (0u64, 0);
        for entry in levels.iter_mut().rev().filter(|count| **count > 0) {
            // Equal durations share their middle rank.
            let level = (total / above.saturating_add(entry.div_ceil(2))).max(1).ilog2() as usize;
            (above, highest) = (above.saturating_add(*entry), highest.max(level));
            *entry = level as u64;
        }
        let mut counts = vec![vec![Proportion::default(); timeline.len()]; highest + 1];
        for cell in &stratum.cells {
            let Some(at) = timeline.position(cell) else { continue };
            cell.stats.durations.for_each(|bucket, count| {
                let level = usize::try_from(levels[usize::from(bucket - first)]).unwrap_or(0);
                counts[level][at].hits += to_f64(count);
            });
        }
        for at in 0..timeline.len() {
            (0..highest)
                .rev()
                .for_each(|level| counts[level][at].hits += counts[level + 1][at].hits);
            let trials = counts[0][at].hits;
            counts.iter_mut().for_each(|level| level[at].trials = trials);
        }
        TailCounts(counts)
    }

    fn merge(&mut self, other: &TailCounts) {
        let without_hits = |count: &Proportion| Proportion { hits: 0.0, ..*count };
        while self.0.len() < other.0.len() {
            self.0.push(match self.0.first() {
                Some(all) => all.iter().map(without_hits).collect(),
                None => vec![Proportion::default(); other.0[0].len()],
            });
        }
        for (level, sums) in self.0.iter_mut().enumerate() {
            for (at, sum) in sums.iter_mut().enumerate() {
                let more = other.0.get(level).map(|counts| counts[at]);
                *sum = sum.plus(more.unwrap_or_else(|| without_hits(&other.0[0][at])));
            }
        }
    }

    fn dispersion(&self, level: usize, period: &FaultPeriod) -> f64 {
        self.0.get(level).map_or(1.0, |counts| dispersion(counts, period))
    }

    /// The change points that affect enough traces, each with its level.
    fn search(
        &self,
        search: &ChangePointSearch,
        totals: &[SeriesTotals],
        edge: &TailCounts,
    ) -> Vec<(usize, ChangePoint)> {
        let bursts = |period: &FaultPeriod| {
            let common = self.dispersion(DISPERSION_LEVEL, period);
            // If the samples of a trace are slow together, they are worth no more than one. The
            // whole edge shows that best, and its slowest half cannot be filled by one large trace.
            let is_correlated = common.max(edge.dispersion(1, period)) > CORRELATED_DISPERSION
                || !shows_correlation(totals, period);
            let effect = split_totals(totals, period)[1].design_effect();
            let together = if is_correlated { effect } else { 1.0 };
            common.max(together).max(repetition_growth(totals, period))
        };
        let has_enough = |(_, counts): &(usize, &Vec<Proportion>)| {
            counts.iter().map(|count| count.hits).sum::<f64>() >= TRACES_MIN
        };
        let find = |(level, counts): (usize, &Vec<Proportion>)| {
            let change = search.run(counts, bursts)?;
            // Without bursts in the baseline, the calls of a fan-out are slow one at a time.
            let together = 2.0 * bursts(&change.period);
            let traces = count_traces(counts, totals, &change.period, together);
            (traces >= TRACES_MIN).then_some((level, change))
        };
        self.0.iter().enumerate().skip(1).take_while(has_enough).filter_map(find).collect()
    }
}

/// All edges that got slower.
pub(crate) fn find_slowdowns(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
) -> Vec<EdgeSlowdown> {
    let edges = Vec::from_iter(table.edges());
    let search = timeline.search(score_needed(table.components.len() + edges.len(), SIGNIFICANCE));
    edges.into_iter().filter_map(|edge| find_slowdown(table, timeline, &search, edge)).collect()
}

fn stratify<'a>(
    table: &'a DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    edge: &ServiceEdge,
) -> Vec<LatencyStratum<'a>> {
    let used = |cells: &'a [MinuteCell<'a>]| {
        Vec::from_iter(cells.iter().filter(|cell| timeline.position(cell).is_some()))
    };
    let count = |cells: &[&MinuteCell<'_>]| {
        cells.iter().fold(0u64, |sum, cell| sum.saturating_add(cell.stats.count))
    };
    let mut strata = Vec::new();
    for component in edge.components.clone() {
        let mut rest = Vec::<&MinuteCell<'_>>::new();
        for cells in table.times_at(component).chunk_by(|a, b| a.class == b.class) {
            let (class, cells) = (cells[0].class, used(cells));
            if count(&cells) >= STRATUM_SAMPLES_MIN {
                strata.push(LatencyStratum { component, class, cells });
            } else {
                rest.extend(cells);
            }
        }
        if let Some(first) = rest.first() {
            let is_one_class = rest.iter().all(|cell| cell.class == first.class);
            let class = if is_one_class { first.class } else { ANY_CLASS };
            strata.push(LatencyStratum { component, class, cells: rest });
        }
    }
    // Which series exceed the limits of a rollup differs from minute to minute. Only their sum with
    // the others is comparable.
    let is_overflow = |stratum: &LatencyStratum<'_>| {
        *table.components[stratum.component as usize].operation == *OVERFLOW_NAME
    };
    let largest =
        strata.iter().max_by_key(|stratum| (!is_overflow(stratum), count(&stratum.cells)));
    match largest.filter(|_| strata.iter().any(is_overflow)) {
        Some(&LatencyStratum { component, class, .. }) => {
            let cells = strata.into_iter().flat_map(|stratum| stratum.cells).collect();
            vec![LatencyStratum { component, class, cells }]
        }
        None => strata,
    }
}

/// Searches the whole edge, which finds a few slow samples that are spread over its strata, and each
/// stratum, so that a fault in a rare one is not diluted.
fn find_slowdown(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    search: &ChangePointSearch,
    edge: ServiceEdge,
) -> Option<EdgeSlowdown> {
    let strata = stratify(table, timeline, &edge);
    let totals = |strata: &[LatencyStratum<'_>]| {
        timeline.totals(strata.iter().flat_map(|stratum| stratum.cells.iter().copied()))
    };
    // The counts of a stratum are computed again when needed: those of all may not fit into memory.
    let mut whole = TailCounts::default();
    strata.iter().for_each(|stratum| whole.merge(&TailCounts::new(timeline, stratum)));
    let mut found = whole.search(search, &totals(&strata), &whole);
    for stratum in strata.chunks(1).filter(|_| strata.len() > 1) {
        let counts = TailCounts::new(timeline, &stratum[0]);
        found.extend(counts.search(search, &totals(stratum), &whole));
    }
    found.sort_by(|a, b| b.1.score.total_cmp(&a.1.score));
    let mut attempts = found.into_iter().take(ATTEMPTS_MAX);
    attempts.find_map(|(level, change)| measure(table, timeline, &edge, &strata, level, change))
}

/// Measures a significant change. `None` if it is too small to matter.
fn measure(
    table: &DiagnosisTable<'_>,
    timeline: &DiagnosisTimeline,
    edge: &ServiceEdge,
    strata: &[LatencyStratum<'_>],
    level: usize,
    change: ChangePoint,
) -> Option<EdgeSlowdown> {
    let period = &change.period;
    let requests = timeline.request_count(period);
    let (mut components, mut affected, mut growth_sum, mut impact) = (Vec::new(), 0.0, 0.0, 0.0);
    let mut surplus = 0.0;
    for stratum in strata {
        let counts = TailCounts::new(timeline, stratum);
        let Some([before, now]) = counts.0.get(level).map(|counts| period.split(counts)) else {
            continue;
        };
        let slower = now.excess_over(before) / (1.0 - before.rate()).max(f64::MIN_POSITIVE);
        if before.trials < TRACES_MIN {
            continue;
        }
        surplus += slower;
        if slower <= 0.0 {
            continue;
        }
        // The typical affected sample, against the same quantile before.
        let quantile = 1.0 - slower / now.trials / 2.0;
        let cells = || stratum.cells.iter().copied();
        let [from, to] = timeline.samples(cells(), period).map(|sample| sample.quantile(quantile));
        let totals = split_totals(&timeline.totals(cells()), period);
        let [class_before, class_now] = timeline.class_requests(table, stratum.class, period);
        // The share of slow samples also rises if quick ones stay away.
        let scale = to_f64(class_now.count) / to_f64(class_before.count.max(1));
        let is_remainder = now.trials < 0.75 * scale * before.trials
            && now.hits - scale * before.hits < slower / 4.0;
        let growth = log_growth(from, to);
        if is_remainder
            || growth < LOG_GROWTH_MIN
            || (to - from) * totals[1].per_trace() < SHARE_MIN * class_before.mean_ms()
        {
            continue;
        }
        let each = (totals[0].mean_ms(), totals[1].mean_ms());
        let added_ms = (each.1 - each.0).max(0.0) * now.trials;
        let class_ms = class_before.mean_ms() * to_f64(class_now.count);
        impact = f64::max(impact, added_ms / class_ms.max(f64::MIN_POSITIVE));
        (affected, growth_sum) = (affected + slower, growth_sum + slower * growth);
        components.push(ComponentGrowth::new(stratum.component, added_ms / requests, each));
    }
    if affected < f64::max(TRACES_MIN - 1.0, surplus / 4.0) {
        return None;
    }
    let evidence = evidence_score(change.deviations(), growth_sum / affected);
    components.iter_mut().for_each(|grown| grown.evidence = evidence);
    (evidence >= EVIDENCE_MIN).then(|| EdgeSlowdown {
        edge: edge.clone(),
        period: change.period,
        evidence,
        affected,
        ms_per_request: components.iter().map(|grown| grown.ms_per_request).sum(),
        impact,
        components,
    })
}
