//! Converts the minutes of rollups to times.

use std::ops::Range;

use clew_model::{TimeRange, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute};

pub(crate) fn to_nanos(minutes: u32) -> u64 {
    u64::from(minutes).saturating_mul(MINUTE_NANOS)
}

pub(crate) fn start_of(minute: Minute) -> UnixNanos {
    UnixNanos(to_nanos(minute))
}

/// The times that rollups count in these minutes.
pub(crate) fn time_range(minutes: &Range<Minute>) -> TimeRange {
    // In a request, an end of zero means no limit.
    let end = UnixNanos(to_nanos(minutes.end).max(1));
    TimeRange { start: UnixNanos(to_nanos(minutes.start).saturating_add(1)), end }
}

#[cfg(test)]
mod tests {
    use clew_rollup::to_minute;

    use super::*;

    #[test]
    fn a_time_range_has_exactly_the_times_of_its_minutes() {
        let TimeRange { start, end } = time_range(&(5..8));
        assert_eq!([start.0 - 1, start.0, end.0, end.0 + 1].map(to_minute), [4, 5, 7, 8]);
    }
}
