//! Detects services that get far fewer requests than usual, or have vanished. The count must fall
//! abruptly, by more than the service's own history and the number of services allow by chance.

use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{Minute, OVERFLOW_NAME};

use super::CauseCandidate;
use crate::diagnosis::{CauseKind, CauseUnit, TrafficLoss};
use crate::parallel::{SITES_PER_TASK, search_all};
use crate::stats::{FaultPeriod, largest, length, median, poisson_deviance, ratio, score_needed};
use crate::table::{DiagnosisTable, EntryEndpoint, FaultSite, SeriesTotals, sample_weight};
use crate::thresholds::{
    ENDPOINT_IDLE_MINUTES_MIN, ENDPOINT_REMAINING_MAX, INDIRECT_HARM, MOVED_REQUESTS_SHARE,
    REMAINING_MAX, SIGNIFICANCE, SILENCE_MIN, SILENT_SHARE, TRAFFIC_BASELINE_STEPS,
};

/// A drop is a usual pause if another time came within this share of its depth.
const USUAL_PAUSE_SHARE: f64 = 0.25;

/// A step in which the system as a whole had traffic.
#[derive(Debug, Clone)]
struct ActiveStep {
    step: usize,
    minutes: Range<Minute>,
    /// The minutes that data covers. Next to a silent step, that may be only a part.
    exposure: f64,
    is_complete: bool,
}

/// The steps in which a missing service can be told from missing data.
pub(crate) struct SystemActivity {
    steps: Vec<ActiveStep>,
    /// The median number of visits per minute.
    usual: f64,
}

impl SystemActivity {
    pub(crate) fn new(table: &DiagnosisTable<'_>) -> SystemActivity {
        let timeline = &table.timeline;
        let visits = timeline
            .by_step((0..table.services.len()).flat_map(|at| table.cells(FaultSite::visits(at))));
        let rate = |step: usize| visits[step].count / timeline.count_minutes([step]);
        let mut active = Vec::from_iter(timeline.baseline_start..timeline.len());
        let rates = || active.iter().copied().map(rate);
        // If traffic stopped early, most steps have only stragglers.
        let mean = ratio(rates().sum(), length(&active));
        let usual = median(rates().filter(|rate| *rate >= SILENT_SHARE * mean));
        active.retain(|step| rate(*step) > SILENT_SHARE * usual);
        let steps = active.iter().enumerate().map(|(at, &step)| {
            let minutes = timeline.steps[step].clone();
            let previous =
                active[..at].last().filter(|of| timeline.steps[**of].end == minutes.start);
            let next = active.get(at + 1).filter(|of| timeline.steps[**of].start == minutes.end);
            let is_complete = previous.is_some() && next.is_some();
            let full = previous.or(next).map_or(usual, |step| rate(*step)).max(usual);
            let covered = if is_complete { 1.0 } else { (rate(step) / full).min(1.0) };
            ActiveStep { step, exposure: covered * minutes.len() as f64, minutes, is_complete }
        });
        SystemActivity { steps: steps.collect(), usual }
    }

    /// The silent minutes before `end`, if all traffic has stopped.
    pub(crate) fn silence_before(&self, end: Minute) -> Option<Range<Minute>> {
        let earlier =
            Vec::from_iter(self.steps.iter().map(|of| &of.minutes).filter(|of| of.start < end));
        let start = earlier.last()?.end;
        let minutes = end.saturating_sub(start);
        let pauses = earlier.windows(2).map(|pair| pair[1].start.saturating_sub(pair[0].end));
        let is_unusual = minutes >= SILENCE_MIN.0 && minutes > pauses.max()?.saturating_mul(2);
        (is_unusual && f64::from(minutes) * self.usual >= SILENCE_MIN.1).then_some(start..end)
    }

    /// How many times as long as its baseline a fault is.
    pub(crate) fn scale(&self, period: &FaultPeriod) -> f64 {
        let [before, now] = [0, 1].map(|side| {
            self.steps
                .iter()
                .filter(|of| period.side(of.step) == Some(side))
                .map(|of| of.exposure)
                .sum()
        });
        ratio(now, before)
    }

    /// The last drop in some totals that has at least this score.
    fn last_drop(
        &self,
        table: &DiagnosisTable<'_>,
        totals: &[SeriesTotals],
        score_min: f64,
    ) -> Option<TrafficDrop> {
        let counts = self.steps.iter().map(|of| totals[of.step].traces).collect();
        let weight = sample_weight(totals);
        let drops = TrafficHistory { steps: &self.steps, counts, weight }.find_drops(table);
        drops.into_iter().rfind(|drop| drop.score >= score_min)
    }

    pub(crate) fn complete_minutes(&self, period: &FaultPeriod) -> f64 {
        let steps =
            self.steps.iter().filter(|of| of.is_complete && period.steps.contains(&of.step));
        steps.map(|of| of.exposure).sum()
    }
}

/// Steps in which a service got fewer requests.
struct TrafficDrop {
    period: FaultPeriod,
    /// Requests per minute, before and during the drop.
    rates: (f64, f64),
    missing: f64,
    score: f64,
}

impl TrafficDrop {
    fn into_candidate(self, site: FaultSite, operation: &Arc<str>) -> CauseCandidate {
        CauseCandidate {
            operation: Arc::clone(operation),
            each: self.rates,
            affected: self.missing,
            requests: self.missing,
            harm: INDIRECT_HARM * self.missing,
            ..CauseCandidate::new(CauseKind::Traffic, CauseUnit::PerMinute, site, self.period)
        }
    }
}

/// The number of traces that visit one service in each active step. If a loop of calls is fixed,
/// that stays the same.
struct TrafficHistory<'a> {
    steps: &'a [ActiveStep],
    counts: Vec<f64>,
    weight: f64,
}

impl TrafficHistory<'_> {
    fn exposure(&self, part: &Range<usize>) -> f64 {
        self.steps[part.clone()].iter().map(|step| step.exposure).sum()
    }

    fn rate(&self, part: &Range<usize>) -> f64 {
        ratio(self.counts[part.clone()].iter().sum(), self.exposure(part))
    }

    /// How many times as much the counts vary as those of independent requests would.
    fn dispersion(&self, part: &Range<usize>) -> f64 {
        let rate = self.rate(part);
        let squares = part.clone().map(|at| {
            let expected = rate * self.steps[at].exposure;
            ratio((self.counts[at] - expected).powi(2), expected)
        });
        // An estimate from few steps may well be too low, so the first ones give no freedom.
        let freedom = part.len() + 1 - TRAFFIC_BASELINE_STEPS.0;
        (squares.sum::<f64>() / freedom as f64).max(self.weight)
    }

    /// The drops that reach into the window.
    fn find_drops(&self, table: &DiagnosisTable<'_>) -> Vec<TrafficDrop> {
        let window_start = self.steps.partition_point(|of| of.step < table.timeline.window_start);
        let (fewest, most) = TRAFFIC_BASELINE_STEPS;
        let mut onset =
            if table.query.baseline.is_some() { window_start.max(fewest) } else { fewest };
        let mut found = Vec::new();
        while onset < self.steps.len() {
            let baseline = onset.saturating_sub(most)..onset;
            let end = self.find_end(onset, self.rate(&baseline));
            let drop = (end > onset.max(window_start))
                .then(|| self.test_drop(onset..end, &baseline))
                .flatten();
            // A slow decline has a candidate in every step, and is skipped as a whole.
            onset = if drop.is_some() || end - onset > most { end } else { onset + 1 };
            found.extend(drop);
        }
        found
    }

    /// The end of the run from `onset` that falls furthest short of the `usual` rate.
    fn find_end(&self, onset: usize, usual: f64) -> usize {
        let (mut shortfall, mut best) = (0.0, (0.0, onset));
        for at in onset..self.steps.len() {
            shortfall += REMAINING_MAX * usual * self.steps[at].exposure - self.counts[at];
            if shortfall <= 0.0 {
                break;
            }
            if shortfall >= best.0 {
                best = (shortfall, at + 1);
            }
        }
        best.1
    }

    fn test_drop(&self, part: Range<usize>, baseline: &Range<usize>) -> Option<TrafficDrop> {
        // Data that comes in pieces has no usual rate.
        if self.steps[baseline.clone()].iter().filter(|of| of.is_complete).count() + 1
            < TRAFFIC_BASELINE_STEPS.0
        {
            return None;
        }
        let history = 0..part.start;
        // The end of a peak, or of a job, is a return to the usual rate.
        let usual =
            self.rate(baseline).min(median(history.clone().map(|at| self.rate(&(at..at + 1)))));
        let (now, exposure) = (self.rate(&part), self.exposure(&part));
        // A service that is this quiet at other times works in bursts, like a cron job.
        let span = part.len().min(history.len() / 4).max(1);
        let starts =
            (0..=history.end - span).chain(part.end + 1..self.counts.len().saturating_sub(span));
        let mut others = starts.map(|start| self.rate(&(start..start + span)));
        if now >= REMAINING_MAX * usual
            || others.any(|rate| rate - now <= USUAL_PAUSE_SHARE * (usual - now))
        {
            return None;
        }
        // A longer history tells the variance better, unless the rate has changed in it.
        let dispersion = self.dispersion(baseline).min(self.dispersion(&history));
        // The usual rate is an estimate, too.
        let dispersion = dispersion * (1.0 + exposure / self.exposure(baseline));
        // The first step may be partly normal.
        let settled = part.start + usize::from(part.len() > 2)..part.end;
        let steps = self.steps[part.start].step..self.steps[part.end - 1].step + 1;
        Some(TrafficDrop {
            period: FaultPeriod::new(self.steps[baseline.start].step, steps),
            rates: (usual, self.rate(&settled)),
            missing: (usual - now) * exposure,
            score: poisson_deviance(now * exposure, usual * exposure) / 2.0 / dispersion,
        })
    }
}

pub(super) fn find_drops(table: &DiagnosisTable<'_>) -> Vec<CauseCandidate> {
    let activity = SystemActivity::new(table);
    let sites = Vec::from_iter(table.selected_sites().filter(|site| !site.is_call));
    let needed = score_needed(sites.len() * activity.steps.len(), SIGNIFICANCE);
    let find = |site: FaultSite| {
        let drop = activity.last_drop(table, &table.timeline.by_step(table.cells(site)), needed)?;
        let scale = activity.scale(&drop.period);
        let (operation, _) = largest(table.operations(site), |(_, cells)| {
            let [before, now] = drop.period.totals(*cells);
            scale * before.count - now.count
        })?;
        Some(drop.into_candidate(site, operation))
    };
    sites.into_iter().filter_map(find).collect()
}

/// The endpoints that have lost their users, although their service has other work. `known` has the
/// drops of whole services.
pub(crate) fn find_idle_endpoints(
    table: &DiagnosisTable<'_>,
    known: &[CauseCandidate],
) -> Vec<CauseCandidate> {
    let activity = SystemActivity::new(table);
    let needed = score_needed(table.classes.len() * activity.steps.len(), SIGNIFICANCE);
    let find = |endpoint: &EntryEndpoint<'_>| {
        let drop =
            activity.last_drop(table, &table.timeline.by_step(&endpoint.requests), needed)?;
        let is_known = |of: &CauseCandidate| {
            of.kind == CauseKind::Traffic
                && of.culprit == endpoint.service
                && of.period.overlaps(&drop.period)
        };
        // A release may rename an endpoint, and one that fails early may have no route.
        let has_taken_over = |other: &EntryEndpoint<'_>| {
            let [before, now] = drop.period.totals(&other.requests);
            let usual = activity.scale(&drop.period) * before.count;
            now.count - usual >= MOVED_REQUESTS_SHARE * drop.missing.max(usual)
        };
        let is_idle = drop.rates.1 <= ENDPOINT_REMAINING_MAX * drop.rates.0
            && activity.complete_minutes(&drop.period) >= ENDPOINT_IDLE_MINUTES_MIN
            && !known.iter().any(is_known)
            && !table.classes.iter().any(has_taken_over);
        is_idle.then(|| CauseCandidate {
            loss: TrafficLoss::IdleEndpoint,
            impact: 1.0,
            ..drop.into_candidate(FaultSite::visits(endpoint.service), &endpoint.operation)
        })
    };
    let named = table.classes.iter().filter(|of| !matches!(&*of.operation, "" | OVERFLOW_NAME));
    let entries = Vec::from_iter(named.filter(|of| table.is_entry(of.service)));
    search_all(&entries, SITES_PER_TASK, |endpoint| Vec::from_iter(find(endpoint)))
}
