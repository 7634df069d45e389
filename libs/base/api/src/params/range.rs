//! Time ranges, of which a request gives the start, the end or the length.

use std::time::Duration;

use clew_model::time::{DAY_NANOS, format_rfc3339};
use clew_model::{TimeRange, UnixNanos};
use serde::Serialize;

use super::ParamError;
use super::time::TimeExpr;

/// The length of a range that needs a start, and has neither `start` nor `since`.
pub const DEFAULT_LOOKBACK: Duration = Duration::from_secs(3_600);

/// The parameters `start`, `end` and `since`. Any two of them determine the range.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct TimeRangeParams {
    /// The start of the time range; by default, an hour before its end.
    #[cfg_attr(test, ts(as = "Option<String>"))]
    pub start: Option<TimeExpr>,
    /// The end of the time range; by default, now.
    #[cfg_attr(test, ts(as = "Option<String>"))]
    pub end: Option<TimeExpr>,
    /// The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
    #[serde(serialize_with = "crate::query::serialize_duration")]
    #[cfg_attr(test, schemars(with = "Option<String>"), ts(as = "Option<String>"))]
    pub since: Option<Duration>,
}

impl TimeRangeParams {
    /// The ends that the parameters determine at `now`.
    pub fn bounds(self, now: UnixNanos) -> TimeBounds {
        let (start, end) = self.resolve_given(now);
        match (start, end, self.since) {
            (Some(from), None, Some(length)) => {
                TimeBounds { start, end: Some(from.saturating_add(length)) }
            }
            (None, _, Some(length)) => {
                let end = end.unwrap_or(now);
                TimeBounds { start: Some(end.saturating_sub(length)), end: Some(end) }
            }
            _ => TimeBounds { start, end },
        }
    }

    /// The range at `now`. By default, it ends now and is as long as `lookback`.
    pub fn resolve(self, now: UnixNanos, lookback: Duration) -> TimeRange {
        let TimeBounds { start, end } = self.bounds(now);
        let end = end.unwrap_or(now);
        TimeRange { start: start.unwrap_or(end.saturating_sub(lookback)), end }
    }

    /// A time of day takes its date from the other end.
    fn resolve_given(self, now: UnixNanos) -> (Option<UnixNanos>, Option<UnixNanos>) {
        match (self.start, self.end) {
            (Some(start), Some(end @ TimeExpr::TimeOfDay(_))) => {
                let start = start.resolve(now);
                let next = end.resolve(UnixNanos(start.0.saturating_add(DAY_NANOS - 1)));
                // 23:50 to 00:10 crosses midnight, but 03:00 to 02:40 is more likely a mistake.
                let follows = next.0 / DAY_NANOS == start.0 / DAY_NANOS
                    || next.0.abs_diff(start.0) <= DAY_NANOS / 2;
                (Some(start), Some(if follows { next } else { end.resolve(now) }))
            }
            (Some(start @ TimeExpr::TimeOfDay(_)), Some(end)) => {
                let end = end.resolve(now);
                (Some(start.resolve(end)), Some(end))
            }
            (start, end) => {
                (start.map(|time| time.resolve(now)), end.map(|time| time.resolve(now)))
            }
        }
    }
}

/// A time range that may be open at either end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TimeBounds {
    pub start: Option<UnixNanos>,
    pub end: Option<UnixNanos>,
}

/// Checks that a range has a length.
///
/// # Errors
/// If it has none. The message shows what relative times were taken to mean.
pub fn require_length(range: TimeRange) -> Result<TimeRange, ParamError> {
    if range.start < range.end {
        return Ok(range);
    }
    let [start, end] = [range.start, range.end].map(format_rfc3339);
    Err(ParamError(format!("start ({start}) must be before end ({end})")))
}

#[cfg(test)]
mod tests {
    use clew_model::time::{parse_duration, parse_timestamp};

    use super::*;

    fn in_january(text: &str) -> UnixNanos {
        parse_timestamp(&format!("2026-01-{text}:00Z")).unwrap()
    }

    fn resolve([start, end, since]: [&str; 3]) -> TimeRange {
        let time = |text: &str| (!text.is_empty()).then(|| TimeExpr::parse("time", text).unwrap());
        let since = parse_duration(since).ok();
        let params = TimeRangeParams { start: time(start), end: time(end), since };
        params.resolve(in_january("31T12:00"), DEFAULT_LOOKBACK)
    }

    #[test]
    fn any_two_parameters_determine_the_range() {
        for (given, start, end) in [
            (["", "", ""], "31T11:00", "31T12:00"),
            (["", "", "2d"], "29T12:00", "31T12:00"),
            (["", "now-1h", ""], "31T10:00", "31T11:00"),
            (["", "02:40", "10m"], "31T02:30", "31T02:40"),
            (["02:40", "", "10m"], "31T02:40", "31T02:50"),
            (["now-3h", "", ""], "31T09:00", "31T12:00"),
            (["now-3h", "now-1h", "5m"], "31T09:00", "31T11:00"),
            (["23:50", "00:10", ""], "30T23:50", "31T00:10"),
            (["11:50", "12:10", ""], "31T11:50", "31T12:10"),
            (["2026-01-05 02:40", "20:00", ""], "05T02:40", "05T20:00"),
            (["02:40", "2026-01-05 03:00", ""], "05T02:40", "05T03:00"),
        ] {
            let expected = TimeRange { start: in_january(start), end: in_january(end) };
            assert_eq!(require_length(resolve(given)), Ok(expected), "{given:?}");
        }
    }

    #[test]
    fn swapped_times_of_day_are_refused() {
        let error = require_length(resolve(["03:00", "02:40", ""])).unwrap_err().to_string();
        assert_eq!(error, "start (2026-01-31T03:00:00Z) must be before end (2026-01-31T02:40:00Z)");
    }
}
