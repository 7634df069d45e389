//! Decides which causes in the sums are worth a closer look. Detection runs 1,440 times a day, so a cause
//! must be more than significant.

use std::ops::Range;

use clew_api::incidents::FaultState;
use clew_diagnose::{Cause, CauseKind, CauseUnit, Symptom, TrafficLoss};
use clew_rollup::{Minute, RollupSeries};

use super::WatchStep;
use crate::fault::{TrackedFault, count_bad_minutes};
use crate::grouping::is_widespread;
use crate::harm::{CLEARLY_WORSE, has_grown, is_harmful};
use crate::history::FigureChange;
use crate::source::WatchSource;
use crate::sums::RECENT_MINUTES;

/// A restart may show in two minutes.
pub(super) const BAD_MINUTES_MIN: usize = 3;

/// If a cause hits this share of all requests, the minute that has just begun counts as well.
const URGENT_SHARE: f64 = 0.05;

/// Fewer requests are not worth waking anybody.
const REQUESTS_MIN: f64 = 10.0;

/// A cause with less than this share of all requests needs more. Among a thousand services, a
/// restart and two stray failures coincide every day.
const MARGINAL_SHARE: f64 = 0.001;
const MARGINAL_REQUESTS_MIN: f64 = 30.0;

/// If it is also a harmless delay, it needs more still: among thousands of calls with a long tail, a
/// few dozen slow ones coincide every hour.
const MARGINAL_DELAY_REQUESTS_MIN: f64 = 100.0;

/// The first minute of a system is no baseline, so a cause needs this many.
const FIRST_MINUTES_MIN: u32 = 2;

/// A baseline of twice this length is enough to judge any lag.
const USUAL_LAG_MINUTES_MAX: f64 = 7.0;

/// More calls must add about 10 ms to the requests of an endpoint.
const MORE_CALLS_HARM_MIN: f64 = 0.005;

/// A cause that may become a fault.
#[derive(Debug, Clone)]
pub(super) struct FaultCandidate {
    pub(super) cause: Cause,
    /// Set if the recent minutes alone do not show it: it has crept up, or is a routine that lasts too long.
    pub(super) baseline: Option<Range<Minute>>,
    /// Its figure, if that was measured already.
    pub(super) change: Option<FigureChange>,
}

/// A cause that did not hold up. It is only examined again if it goes on.
#[derive(Debug)]
pub(super) struct DismissedFault {
    fault: TrackedFault,
    /// Bad minutes from here on are news.
    until: Minute,
}

impl DismissedFault {
    pub(super) const fn still_holds(&self, changed: &Range<Minute>) -> bool {
        self.fault.minutes.start < changed.start && changed.end < self.until + RECENT_MINUTES
    }

    fn covers(&self, cause: &Cause) -> bool {
        self.fault.is_same(cause)
            && count_bad_minutes(cause, self.until) == 0
            && !has_grown(self.fault.harm, cause.extent.harm, CLEARLY_WORSE)
    }
}

fn requests_needed(cause: &Cause) -> f64 {
    if cause.extent.request_share >= MARGINAL_SHARE {
        REQUESTS_MIN
    } else if cause.unit == CauseUnit::Ms && !is_harmful(cause) {
        MARGINAL_DELAY_REQUESTS_MIN
    } else {
        MARGINAL_REQUESTS_MIN
    }
}

/// If messages have always waited for minutes, the first minutes of a tenant do not show it yet.
pub(super) fn is_baseline_too_short(cause: &Cause) -> bool {
    let is_lag = (cause.kind, cause.unit) == (CauseKind::Queue, CauseUnit::Ms);
    let lag_minutes = (cause.each.1 / 60_000.0).min(USUAL_LAG_MINUTES_MAX);
    is_lag && (cause.normal_minutes.len() as f64) < 2.0 * lag_minutes
}

/// Nobody is told of a broken exporter, of a harmless delay beside a far worse one, or of calls that only
/// replace others.
pub(super) fn is_negligible(cause: &Cause) -> bool {
    cause.loss == TrafficLoss::SpansMissing
        || cause.is_overshadowed && !is_harmful(cause)
        || cause.kind == CauseKind::MoreCalls && cause.possible_harm().delays < MORE_CALLS_HARM_MIN
}

impl<S: WatchSource> WatchStep<'_, S> {
    /// The position of the incident that a cause belongs to, which is one of `all`.
    pub(super) fn incident_of(&self, cause: &Cause, all: &[Cause]) -> Option<usize> {
        let is_widespread = is_widespread(cause, all);
        let incidents = self.incidents.iter().map(|update| &update.incident).enumerate();
        let including =
            incidents.filter(|(_, incident)| incident.includes(cause, all, is_widespread));
        let best = including.max_by_key(|(_, incident)| {
            (incident.continued_fault(cause).is_some(), incident.is_open(), incident.onset)
        });
        best.map(|(at, _)| at)
    }

    /// The bad minutes that no fault which has ended accounts for. Where Clew itself lacks spans, missing
    /// traffic says nothing.
    pub(super) fn count_new_minutes(&self, cause: &Cause, incident: Option<usize>) -> usize {
        let same = self.faults().filter(|of| of.is_same(cause) && of.state != FaultState::Accepted);
        let ends = same
            .map(|fault| fault.end)
            .chain([incident.and_then(|at| self.incidents[at].incident.end)]);
        let first = ends.flatten().max().unwrap_or(0);
        let is_reliable = |minute: &Minute| {
            cause.unit != CauseUnit::PerMinute || !self.watcher.sums.incomplete.contains(minute)
        };
        cause.extent.bad_minutes.iter().filter(|at| **at >= first && is_reliable(at)).count()
    }

    /// The first minute of a cause's environment, if that is among the recent ones.
    pub(super) fn first_minute(&self, cause: &Cause) -> Option<Minute> {
        let sums = &self.watcher.sums;
        let first = sums.rollup.minutes().find_map(|(minute, mut cells)| {
            let is_own = |series: &RollupSeries| {
                matches!(series, RollupSeries::Own { service, .. } if service.environment == cause.environment)
            };
            cells.any(|(series, _)| is_own(series)).then_some(minute)
        })?;
        (first > sums.minutes.start).then_some(first)
    }

    /// Whether it is open already, or is compared with the time before an accepted change and no worse.
    fn is_known(&self, FaultCandidate { cause, baseline, .. }: &FaultCandidate) -> bool {
        self.faults().filter(|fault| fault.is_same(cause)).any(|fault| match fault.end {
            None => true,
            Some(end) if fault.state == FaultState::Accepted => {
                let spans_change = match baseline {
                    Some(baseline) => baseline.start < fault.minutes.start,
                    None => cause.minutes.start < end,
                };
                spans_change && !has_grown(fault.harm, cause.extent.harm, CLEARLY_WORSE)
            }
            Some(_) => false,
        })
    }

    fn has_baseline(&self, cause: &Cause) -> bool {
        let has_whole_history = cause.normal_minutes.start > self.watcher.sums.minutes.start;
        self.first_minute(cause)
            .is_none_or(|first| first + FIRST_MINUTES_MIN <= cause.minutes.start)
            && !(has_whole_history && is_baseline_too_short(cause))
    }

    /// When requests stop failing, they make their usual calls again. That looks like a rise in calls.
    fn is_recovery(&self, cause: &Cause) -> bool {
        cause.kind == CauseKind::MoreCalls
            && self.faults().any(|fault| {
                fault.symptom == Symptom::Errors
                    && *fault.environment == *cause.environment
                    && fault.minutes.start < cause.minutes.start
                    && fault.minutes.end.abs_diff(cause.minutes.start) <= 1
            })
    }

    pub(super) fn is_news(&self, candidate: &FaultCandidate, all: &[Cause]) -> bool {
        let cause = &candidate.cause;
        if cause.is_faint
            || is_negligible(cause)
            || self.is_recovery(cause)
            || self.is_known(candidate)
        {
            return false;
        }
        let is_urgent = self.is_live
            && cause.extent.request_share >= URGENT_SHARE
            && count_bad_minutes(cause, self.minutes.end - 1) > 0;
        let new_minutes = self.count_new_minutes(cause, self.incident_of(cause, all));
        new_minutes + usize::from(is_urgent) >= BAD_MINUTES_MIN
            && cause.extent.requests >= requests_needed(cause)
            && (candidate.baseline.is_some() || self.has_baseline(cause))
            && !self.watcher.dismissed.iter().any(|dismissed| dismissed.covers(cause))
    }

    /// The longer it has not held up, the longer it is left alone.
    pub(super) fn dismiss(&mut self, cause: &Cause) {
        let until = self.minutes.end + self.minutes.end.saturating_sub(cause.minutes.start) / 4;
        self.watcher.dismissed.push(DismissedFault { fault: TrackedFault::of(cause), until });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_harmless_delay_in_a_tiny_part_of_a_system_needs_a_hundred_requests() {
        let needed = |kind, unit, each, request_share| {
            let mut cause = Cause::new(kind, "orders-db".into());
            (cause.unit, cause.each, cause.extent.request_share) = (unit, each, request_share);
            requests_needed(&cause)
        };
        assert_eq!(needed(CauseKind::Call, CauseUnit::Ms, (5.0, 45.0), 0.000_1), 100.0);
        assert_eq!(needed(CauseKind::Call, CauseUnit::Ms, (5.0, 45.0), 0.01), 10.0);
        assert_eq!(needed(CauseKind::Call, CauseUnit::Ms, (5.0, 900.0), 0.000_1), 30.0);
        assert_eq!(needed(CauseKind::Error, CauseUnit::Rate, (0.0, 0.005), 0.000_1), 30.0);
    }
}
