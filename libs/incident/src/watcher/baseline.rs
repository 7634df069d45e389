//! Chooses the minutes with which a new cause is compared. Compared with an outage, its end would look
//! like a fault, so the time of a fault that is over is no baseline. One that goes on is in both.

use std::ops::Range;

use clew_diagnose::{Cause, DiagnosisQuery};
use clew_model::time::HOUR_MINUTES;
use clew_rollup::Minute;

use super::{WatchStep, environment_query};
use crate::incident::Incident;

/// The window of the diagnosis that confirms a cause. By default, its baseline is the hour before.
const DIAGNOSIS_MINUTES: u32 = 15;

/// The length of a baseline between other faults.
const BASELINE_MINUTES: Range<u32> = 8..45;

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

impl<S> WatchStep<'_, S> {
    /// `incident` is the one that the cause belongs to.
    pub(super) fn confirming_query(
        &self,
        cause: &Cause,
        incident: Option<&Incident>,
    ) -> DiagnosisQuery {
        let (onset, end) = (cause.minutes.start, self.minutes.end + u32::from(self.is_live));
        let query = |start, baseline| environment_query(&cause.environment, start..end, baseline);
        if let Some(Incident { baseline, .. }) = incident {
            return query(onset.max(baseline.end), Some(baseline.clone()));
        }
        let start = end.saturating_sub(DIAGNOSIS_MINUTES);
        let incidents = self.incidents.iter().map(|update| &update.incident);
        let incidents =
            incidents.filter(|of| of.environments().any(|of| *of == *cause.environment));
        // What came before an accepted change is no longer normal.
        let accepted = incidents.clone().filter(|of| of.is_accepted() && of.tracks(cause));
        let since = accepted.map(|of| of.onset + 1);
        if let Some(since) = since.filter(|at| *at < onset && at + HOUR_MINUTES > start).max() {
            return query(onset, Some(since..onset));
        }
        let faults = incidents.filter(|of| !of.is_accepted()).flat_map(|of| &of.faults);
        let over = faults.map(|fault| fault.minutes.clone());
        let over = Vec::from_iter(over.filter(|of| of.start < onset && of.end < self.minutes.end));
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
