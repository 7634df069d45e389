//! Detects services that get far fewer requests than usual, or have vanished.
//!
//! A service's count per minute must fall abruptly, by more than its own history and the number of
//! services allow by chance. [`attribution`] then keeps only the topmost service.

mod attribution;

use std::ops::Range;

use clew_rollup::Minute;

use crate::DiagnosisQuery;
use crate::counts::{length, median, poisson_deviance};
use crate::diagnosis::Cause;
use crate::growth::to_f64;
use crate::series_index::SeriesIndex;

/// Maximum number of services in a result.
const CAUSES_MAX: usize = 3;

/// Traffic has dropped if at most this share of it is left.
const REMAINING_MAX: f64 = 0.6;

/// The usual rate comes from at least and at most this many minutes right before a drop. A slow
/// decline, as in the evening, is then no drop.
const BASELINE_MINUTES: (usize, usize) = (8, 15);

/// The accepted probability that any service in a diagnosis seems to drop by chance.
const FALSE_POSITIVE_RATE: f64 = 1e-3;

/// A minute with less than this share of the usual visits to all services counts as silent.
const SILENT_SHARE: f64 = 0.05;

/// Traffic has stopped after this many silent minutes, in which this many visits were expected.
const SILENCE_MIN: (u32, f64) = (3, 30.0);

/// A minute in which the system as a whole had traffic.
#[derive(Debug, Clone, Copy)]
struct ActiveMinute {
    minute: Minute,
    /// The part of the minute that data covers. Next to a silent minute, it may be less than 1.
    exposure: f64,
    is_complete: bool,
}

/// The minutes in which a missing service can be told from missing data.
pub(crate) struct SystemActivity {
    minutes: Vec<ActiveMinute>,
    /// The median number of visits in a minute with data.
    usual: f64,
}

impl SystemActivity {
    pub(crate) fn new(index: &SeriesIndex<'_>) -> SystemActivity {
        let extent = index.extent();
        let mut visits = vec![0.0; index.minutes.len()];
        for service in index.services.values() {
            for (minute, stats) in index.cells(&service.visits, &extent) {
                visits[index.minutes.partition_point(|of| *of < minute)] += to_f64(stats.count);
            }
        }
        // If traffic stopped early, most minutes have only stragglers.
        let mean = visits.iter().sum::<f64>() / length(&visits).max(1.0);
        let usual = median(visits.iter().copied().filter(|count| *count >= SILENT_SHARE * mean));
        let mut active = Vec::from_iter(index.minutes.iter().copied().zip(visits));
        active.retain(|(_, count)| *count > SILENT_SHARE * usual);
        let minutes = active.iter().enumerate().map(|(at, &(minute, count))| {
            let previous = at.checked_sub(1).map(|at| active[at]).filter(|of| of.0 + 1 == minute);
            let next = active.get(at + 1).filter(|of| of.0 - 1 == minute);
            let is_complete = previous.is_some() && next.is_some();
            let full = previous.or(next.copied()).map_or(usual, |(_, count)| count).max(usual);
            let exposure = if is_complete { 1.0 } else { (count / full).min(1.0) };
            ActiveMinute { minute, exposure, is_complete }
        });
        SystemActivity { minutes: minutes.collect(), usual }
    }

    /// The silent minutes before `end`, if all traffic has stopped.
    pub(crate) fn silence_before(&self, end: Minute) -> Option<Range<Minute>> {
        let earlier = &self.minutes[..self.minutes.partition_point(|of| of.minute < end)];
        let silent = earlier.last()?.minute + 1..end;
        let minutes = silent.end - silent.start;
        let pauses = earlier.windows(2).map(|pair| pair[1].minute - pair[0].minute - 1);
        let is_unusual = minutes >= SILENCE_MIN.0 && minutes > 2 * pauses.max()?;
        (is_unusual && f64::from(minutes) * self.usual >= SILENCE_MIN.1).then_some(silent)
    }
}

/// Minutes in which a service got fewer requests.
#[derive(Debug, Clone)]
struct TrafficDrop {
    minutes: Range<Minute>,
    /// The minutes that the usual rate comes from.
    baseline: Range<Minute>,
    /// The covered time of the baseline and of the drop, in minutes.
    exposure: (f64, f64),
    complete_minutes: usize,
    /// Whether it lasts until the end of the data, where spans may merely be late.
    is_ongoing: bool,
    /// Requests per minute, before and during the drop.
    rates: (f64, f64),
    deviance: f64,
}

/// The number of traces that visit one service in each active minute.
struct TrafficHistory<'a> {
    minutes: &'a [ActiveMinute],
    counts: Vec<f64>,
}

impl<'a> TrafficHistory<'a> {
    fn new(index: &SeriesIndex<'_>, visits: &[usize], minutes: &'a [ActiveMinute]) -> Self {
        let mut counts = vec![0.0; minutes.len()];
        for (minute, stats) in index.cells(visits, &index.extent()) {
            if let Ok(at) = minutes.binary_search_by_key(&minute, |of| of.minute) {
                // If a loop of calls is fixed, the service is still used as often.
                counts[at] += to_f64(stats.count.saturating_sub(stats.repeated));
            }
        }
        TrafficHistory { minutes, counts }
    }

    fn exposure(&self, part: &Range<usize>) -> f64 {
        self.minutes[part.clone()].iter().map(|minute| minute.exposure).sum()
    }

    fn rate(&self, part: &Range<usize>) -> f64 {
        self.counts[part.clone()].iter().sum::<f64>() / self.exposure(part).max(f64::MIN_POSITIVE)
    }

    /// How many times as much the counts vary as those of independent requests would.
    fn dispersion(&self, part: &Range<usize>) -> f64 {
        let rate = self.rate(part);
        let square = |at: usize| (self.counts[at] - rate * self.minutes[at].exposure).powi(2);
        // An estimate from few minutes may well be too low.
        let variance =
            part.clone().map(square).sum::<f64>() / (length(&self.counts[part.clone()]) - 4.0);
        (variance / rate).max(1.0)
    }

    fn positions(&self, minutes: &Range<Minute>) -> Range<usize> {
        let position = |end| self.minutes.partition_point(|of| of.minute < end);
        position(minutes.start)..position(minutes.end)
    }

    fn to_minutes(&self, part: &Range<usize>) -> Range<Minute> {
        self.minutes[part.start].minute..self.minutes[part.end - 1].minute + 1
    }

    /// The clearest drop that reaches into the window.
    fn find_drop(&self, query: &DiagnosisQuery) -> Option<TrafficDrop> {
        let window = self.positions(&query.window);
        let fixed = query.baseline.as_ref().map(|baseline| self.positions(baseline));
        let (mut onset, mut found) = (if fixed.is_some() { window.start } else { 0 }, Vec::new());
        while onset < window.end {
            let history = fixed.clone().unwrap_or(0..onset);
            let baseline = history.end.saturating_sub(BASELINE_MINUTES.1).max(history.start);
            let baseline = baseline..history.end;
            let end = self.find_end(onset..window.end, self.rate(&baseline));
            let drop = (baseline.len() >= BASELINE_MINUTES.0 && end > onset.max(window.start))
                .then(|| self.test_drop(onset..end, &baseline, &history))
                .flatten();
            // A slow decline has a candidate in every minute, and is skipped as a whole.
            let is_long = end - onset > BASELINE_MINUTES.1 && baseline.len() >= BASELINE_MINUTES.0;
            onset = if drop.is_some() || is_long { end } else { onset + 1 };
            found.extend(drop);
        }
        found.into_iter().max_by(|a, b| a.deviance.total_cmp(&b.deviance))
    }

    /// The end of the run at the start of `part` that falls furthest short of the `usual` rate.
    fn find_end(&self, part: Range<usize>, usual: f64) -> usize {
        let (mut shortfall, mut best) = (0.0, (0.0, part.start));
        for at in part {
            let ActiveMinute { exposure, .. } = self.minutes[at];
            shortfall += REMAINING_MAX * usual * exposure - self.counts[at];
            if shortfall <= 0.0 {
                break;
            }
            if shortfall >= best.0 {
                best = (shortfall, at + 1);
            }
        }
        best.1
    }

    fn test_drop(
        &self,
        part: Range<usize>,
        baseline: &Range<usize>,
        history: &Range<usize>,
    ) -> Option<TrafficDrop> {
        let recent = self.rate(baseline);
        // The end of a peak, or of a job, is a return to the usual rate.
        let usual = recent.min(median(self.counts[history.clone()].iter().copied()));
        // The first minute may be partly normal.
        let settled = part.start + usize::from(part.len() > 2)..part.end;
        let (now, exposure) = (self.rate(&part), self.exposure(&part));
        // A service that is this quiet at other times works in bursts, like a cron job.
        let span = part.len().min(history.len() / 4).max(1);
        let starts = history.start..history.end + 1 - span;
        let starts = starts.chain(part.end + 1..self.counts.len().saturating_sub(span));
        let mut others = starts.map(|start| self.rate(&(start..start + span)));
        if now >= REMAINING_MAX * usual || others.any(|rate| rate <= 0.75 * now + 0.25 * usual) {
            return None;
        }
        // A longer history tells the variance better, unless the rate has changed in it.
        let longer = history.end.saturating_sub(4 * BASELINE_MINUTES.1).max(history.start);
        let dispersion = self.dispersion(baseline).min(self.dispersion(&(longer..history.end)));
        // The usual rate is an estimate, too.
        let dispersion = dispersion * (1.0 + exposure / self.exposure(baseline));
        Some(TrafficDrop {
            minutes: self.to_minutes(&part),
            baseline: self.to_minutes(baseline),
            exposure: (self.exposure(baseline), exposure),
            complete_minutes: self.minutes[part.clone()].iter().filter(|of| of.is_complete).count(),
            is_ongoing: part.end == self.minutes.len(),
            rates: (usual, self.rate(&settled)),
            deviance: poisson_deviance(now * exposure, usual * exposure) / dispersion,
        })
    }
}

/// The topmost services whose traffic dropped, the largest loss first. `others` are the causes that
/// were found so far.
pub(crate) fn find_traffic_drops(
    index: &SeriesIndex<'_>,
    activity: &SystemActivity,
    query: &DiagnosisQuery,
    others: &[Cause],
) -> Vec<Cause> {
    let within = query.service.as_deref().map(|service| index.downstream_of(service));
    let services = Vec::from_iter(index.services.iter().filter(|(name, series)| {
        !series.visits.is_empty() && within.as_ref().is_none_or(|within| within.contains(*name))
    }));
    let tests = length(&services) * length(&activity.minutes);
    let needed = 2.0 * (tests.max(1.0) / FALSE_POSITIVE_RATE).ln();
    let mut found = Vec::new();
    for (name, series) in services {
        let drop = TrafficHistory::new(index, &series.visits, &activity.minutes).find_drop(query);
        let Some(drop) = drop.filter(|drop| drop.deviance >= needed) else { continue };
        let is_selected = query.service.as_deref() == Some(name);
        let cause = attribution::attribute_drop(index, name, &drop, is_selected, others);
        found.extend(cause.map(|cause| ((drop.rates.0 - drop.rates.1) * drop.exposure.1, cause)));
    }
    found.sort_by(|a, b| b.0.total_cmp(&a.0));
    let all: f64 = found.iter().map(|(lost, _)| lost).sum();
    let causes = found.into_iter().take(CAUSES_MAX);
    causes.map(|(lost, cause)| Cause { share: lost / all, ..cause }).collect()
}
