//! Converts the minutes of rollups to times.

use clew_model::{TimeRange, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute};

/// The time range from the start of minute `from` to the start of minute `to`.
pub(crate) fn time_range(from: Minute, to: Minute) -> TimeRange {
    let nanos = |minute: Minute| u64::from(minute) * MINUTE_NANOS;
    TimeRange { start: UnixNanos(nanos(from) + 1), end: UnixNanos(nanos(to)) }
}
