//! Chooses the minutes with which a new cause is compared. Compared with an outage, its end would look
//! like a fault, so the time of a fault that is over is no baseline. One that goes on is in both.

use std::ops::Range;

use clew_api::incidents::FaultState;
use clew_diagnose::{DiagnosisQuery, Symptom};
use clew_model::time::HOUR_MINUTES;
use clew_rollup::Minute;

use super::candidate::FaultCandidate;
use super::{WatchStep, environment_query};
use crate::fault::TrackedFault;
use crate::source::WatchSource;

/// The window of the diagnosis that confirms a cause. By default, its baseline is the hour before. A later
/// diagnosis begins at most this long before the first fault.
pub(super) const DIAGNOSIS_MINUTES: u32 = 15;

/// The length of a baseline between other faults.
const BASELINE_MINUTES: Range<u32> = 8..45;

/// An open fault without a bad minute for this long is probably over.
const QUIET_MINUTES: u32 = 2;

/// The time right before a longer fault is no baseline, because it may have crept up.
const SKIPPED_MINUTES_MAX: usize = 180;

/// The latest minutes before `end` that are long enough for a baseline, and have none of the `faults`.
fn latest_gap(mut faults: Vec<Range<Minute>>, mut end: Minute) -> Range<Minute> {
    faults.sort_by_key(|fault| fault.end);
    while let Some(fault) = faults.pop() {
        // A fault may touch the minutes next to those in which it shows.
        let start = fault.end + 1;
        if start + BASELINE_MINUTES.start <= end {
            return start.max(end.saturating_sub(BASELINE_MINUTES.end))..end;
        }
        end = end.min(fault.start.saturating_sub(1));
    }
    end.saturating_sub(BASELINE_MINUTES.end)..end
}

impl<S: WatchSource> WatchStep<'_, S> {
    /// The query does not depend on the incident that a new fault may join.
    pub(super) fn confirming_query(&self, candidate: &FaultCandidate) -> DiagnosisQuery {
        let cause = &candidate.cause;
        let (onset, end) = (cause.minutes.start, self.minutes.end + u32::from(self.is_live));
        let query = |start, baseline| environment_query(&cause.environment, start..end, baseline);
        if let Some(baseline) = &candidate.baseline {
            let start = end.saturating_sub(HOUR_MINUTES).max(baseline.end);
            return query(start, Some(baseline.clone()));
        }
        if let Some(TrackedFault { baseline, .. }) =
            self.faults().find(|of| of.is_continued_by(cause))
        {
            return query(onset.max(baseline.end), Some(baseline.clone()));
        }
        let start = end.saturating_sub(DIAGNOSIS_MINUTES);
        let faults = self.faults().filter(|fault| *fault.environment == *cause.environment);
        // What came before an accepted change is no longer normal.
        let accepted =
            faults.clone().filter(|of| of.state == FaultState::Accepted && of.is_same(cause));
        let since = accepted.map(|of| of.minutes.start + 1);
        if let Some(since) = since.filter(|at| *at < onset && at + HOUR_MINUTES > start).max() {
            return query(onset, Some(since..onset));
        }
        let is_over = |fault: &&TrackedFault| match fault.state {
            FaultState::Open => fault.minutes.end + QUIET_MINUTES <= self.minutes.end,
            FaultState::Ended => true,
            FaultState::Accepted | FaultState::Retracted => false,
        };
        let over = faults.filter(|fault| is_over(fault) && fault.minutes.start < onset);
        let (long, short): (Vec<_>, Vec<_>) =
            over.partition(|of| of.minutes.len() > SKIPPED_MINUTES_MAX);
        // Requests that have stopped failing take longer again, and make more calls.
        let has_just_failed = |of: &&TrackedFault| {
            of.symptom == Symptom::Errors && onset < of.minutes.end + BASELINE_MINUTES.start
        };
        if let Some(failures) = long.into_iter().find(has_just_failed) {
            return query(onset, Some(failures.baseline.clone()));
        }
        let over = Vec::from_iter(short.iter().map(|fault| fault.minutes.clone()));
        if over.iter().all(|fault| fault.end + HOUR_MINUTES <= start) {
            return query(start, None);
        }
        query(onset, Some(latest_gap(over, onset.saturating_sub(1))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_baseline_lies_between_faults() {
        assert_eq!(latest_gap(vec![20..30, 60..70], 100), 71..100);
        assert_eq!(latest_gap(vec![20..30, 60..95], 100), 31..59);
        assert_eq!(latest_gap(vec![90..95, 50..85, 60..70], 100), 4..49);
    }
}
