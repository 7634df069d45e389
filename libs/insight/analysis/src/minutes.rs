//! Converts the minutes of rollups to times.

use clew_model::{TimeRange, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute};

pub(crate) fn to_nanos(minutes: u32) -> u64 {
    u64::from(minutes).saturating_mul(MINUTE_NANOS)
}

pub(crate) fn start_of(minute: Minute) -> UnixNanos {
    UnixNanos(to_nanos(minute))
}

/// The time range from the start of minute `from` to the start of minute `to`.
pub(crate) fn time_range(from: Minute, to: Minute) -> TimeRange {
    TimeRange { start: UnixNanos(to_nanos(from).saturating_add(1)), end: start_of(to) }
}
