//! The periods for which rollups are merged.

use std::ops::Range;

use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_model::{TimeRange, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute, RollupSelection};

/// An hour or a day in UTC. Hours sort before days.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RollupPeriod {
    /// [`HOUR_MINUTES`] or [`DAY_MINUTES`].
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

    /// The steps in which its merged rollup is stored.
    pub(crate) const fn steps(self) -> [u32; 2] {
        if self.length == HOUR_MINUTES { [1, HOUR_MINUTES] } else { [HOUR_MINUTES, DAY_MINUTES] }
    }
}

pub(crate) fn time_range(minutes: &Range<Minute>) -> TimeRange {
    let time = |minute: Minute| UnixNanos(u64::from(minute).saturating_mul(MINUTE_NANOS));
    TimeRange { start: time(minutes.start), end: time(minutes.end) }
}

/// Some minutes that can be read from the merged rollup of a period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PeriodSlice {
    pub(crate) period: RollupPeriod,
    pub(crate) minutes: Range<Minute>,
}

/// Covers as much of a selection as possible with `periods`, in ascending order and without
/// overlaps. Days are preferred, but only have whole hours.
pub(crate) fn cover(selection: &RollupSelection, periods: &[RollupPeriod]) -> Vec<PeriodSlice> {
    let slice = |period: &RollupPeriod| {
        let (minutes, [step, _]) = (period.minutes(), period.steps());
        let start = minutes.start.max(selection.minutes.start).checked_next_multiple_of(step)?;
        let end = minutes.end.min(selection.minutes.end);
        let minutes = start..end - end % step;
        let fits = RollupSelection { minutes: minutes.clone(), ..selection.clone() }
            .fits_step(step.into());
        (fits && !minutes.is_empty()).then_some(PeriodSlice { period: *period, minutes })
    };
    let (days, hours): (Vec<_>, Vec<_>) =
        periods.iter().filter_map(slice).partition(|slice| slice.period.length == DAY_MINUTES);
    let is_in_day =
        |hour: &PeriodSlice| days.iter().any(|day| day.minutes.contains(&hour.period.start));
    let mut slices: Vec<_> = hours.into_iter().filter(|hour| !is_in_day(hour)).collect();
    slices.extend(days);
    slices.sort_by_key(|slice| slice.minutes.start);
    slices
}

#[cfg(test)]
mod tests {
    use super::*;

    fn covered(minutes: Range<Minute>, step: u32) -> Vec<(u32, Range<Minute>)> {
        let hours =
            (0..48).filter(|hour| *hour != 30).map(|hour| (HOUR_MINUTES, hour * HOUR_MINUTES));
        let periods: Vec<_> = hours
            .chain([(DAY_MINUTES, 0)])
            .map(|(length, start)| RollupPeriod { length, start })
            .collect();
        let slices = cover(&RollupSelection { minutes, step, ..RollupSelection::ALL }, &periods);
        slices.into_iter().map(|slice| (slice.period.length, slice.minutes)).collect()
    }

    #[test]
    fn days_cover_whole_hours_and_hours_cover_the_ends() {
        assert_eq!(
            covered(50..1510, RollupSelection::WHOLE_RANGE),
            [
                (HOUR_MINUTES, 50..60),
                (DAY_MINUTES, 60..1440),
                (HOUR_MINUTES, 1440..1500),
                (HOUR_MINUTES, 1500..1510)
            ]
        );
        assert_eq!(
            covered(0..130, HOUR_MINUTES),
            [(DAY_MINUTES, 0..120), (HOUR_MINUTES, 120..130)]
        );
    }

    #[test]
    fn steps_below_an_hour_are_not_read_from_days() {
        assert_eq!(covered(0..120, 5), [(HOUR_MINUTES, 0..60), (HOUR_MINUTES, 60..120)]);
    }

    #[test]
    fn an_hour_without_a_merged_rollup_is_left_out() {
        assert_eq!(
            covered(1790..1870, 1),
            [(HOUR_MINUTES, 1790..1800), (HOUR_MINUTES, 1860..1870)]
        );
    }
}
