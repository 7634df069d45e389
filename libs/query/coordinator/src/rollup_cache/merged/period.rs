//! The periods for which rollups are merged.

use std::ops::Range;

use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_model::{TimeRange, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute, RollupSelection, SHORT_STEP_MINUTES};

/// A large hour is also merged in four parts.
pub(crate) const QUARTER_MINUTES: u32 = 15;

/// The lengths of periods, the longest first.
pub(crate) const PERIOD_LENGTHS: [u32; 3] = [DAY_MINUTES, HOUR_MINUTES, QUARTER_MINUTES];

/// A quarter of an hour, an hour or a day in UTC. Shorter periods sort first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RollupPeriod {
    /// One of [`PERIOD_LENGTHS`].
    pub(crate) length: u32,
    pub(crate) start: Minute,
}

impl RollupPeriod {
    pub(crate) const fn containing(minute: Minute, length: u32) -> RollupPeriod {
        RollupPeriod { length, start: minute - minute % length }
    }

    pub(crate) const fn minutes(self) -> Range<Minute> {
        self.start..self.start.saturating_add(self.length)
    }

    /// The steps in which its merged rollup is stored. One that would be too large for memory leaves the
    /// shorter steps to its [parts](Self::parts).
    pub(crate) const fn steps(self, is_large: bool) -> &'static [u32] {
        match (self.length, is_large) {
            (QUARTER_MINUTES, _) => &[1, SHORT_STEP_MINUTES, QUARTER_MINUTES],
            (HOUR_MINUTES, false) => &[1, SHORT_STEP_MINUTES, HOUR_MINUTES],
            (HOUR_MINUTES, true) => &[HOUR_MINUTES],
            (_, false) => &[HOUR_MINUTES, DAY_MINUTES],
            (_, true) => &[DAY_MINUTES],
        }
    }

    /// The hours of a day, or the quarters of an hour.
    pub(crate) fn parts(self) -> impl Iterator<Item = RollupPeriod> {
        let length = if self.length == DAY_MINUTES { HOUR_MINUTES } else { QUARTER_MINUTES };
        self.minutes().step_by(length as usize).map(move |start| RollupPeriod { length, start })
    }

    /// The part of some minutes that its merged rollup can answer, if it has steps of this length.
    pub(crate) fn slice(
        self,
        selection: &RollupSelection,
        minutes: &Range<Minute>,
        resolution: u32,
    ) -> Option<Range<Minute>> {
        let start = self.start.max(minutes.start).checked_next_multiple_of(resolution)?;
        let end = self.minutes().end.min(minutes.end);
        let minutes = start..end - end % resolution;
        let fits = RollupSelection { minutes: minutes.clone(), ..selection.clone() }
            .fits_step(resolution.into());
        (fits && !minutes.is_empty()).then_some(minutes)
    }
}

pub(crate) fn time_range(minutes: &Range<Minute>) -> TimeRange {
    let time = |minute: Minute| UnixNanos(u64::from(minute).saturating_mul(MINUTE_NANOS));
    TimeRange { start: time(minutes.start), end: time(minutes.end) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_answers_the_whole_steps_that_a_selection_has_of_it() {
        let day = RollupPeriod { length: DAY_MINUTES, start: 0 };
        let slice = |minutes, step, resolution| {
            day.slice(&RollupSelection { step, ..RollupSelection::ALL }, &minutes, resolution)
        };
        assert_eq!(slice(50..1510, RollupSelection::WHOLE_RANGE, 60), Some(60..1440));
        assert_eq!(slice(50..1510, RollupSelection::WHOLE_RANGE, 1440), None);
        assert_eq!(slice(0..130, 60, 60), Some(0..120));
        assert_eq!(slice(0..120, 5, 60), None);
        assert_eq!(slice(7..130, 5, 1), Some(7..130));
        assert_eq!(slice(1790..1870, 1, 1), None);
    }
}
