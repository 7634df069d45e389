//! Wall-clock time, and parsers for human-readable durations and timestamps.

mod duration;
mod timestamp;

pub use self::duration::{DurationError, parse_duration};
pub use self::timestamp::{TimestampError, format_rfc3339, format_rfc3339_with, parse_timestamp};

pub const SECOND_NANOS: u64 = 1_000_000_000;
pub const MINUTE_NANOS: u64 = MINUTE_SECONDS * SECOND_NANOS;
pub const HOUR_NANOS: u64 = HOUR_SECONDS * SECOND_NANOS;
pub const DAY_NANOS: u64 = 24 * HOUR_NANOS;
pub const MINUTE_MILLIS: i64 = 60_000;
pub const MINUTE_SECONDS: u64 = 60;
pub const HOUR_SECONDS: u64 = 60 * MINUTE_SECONDS;
pub const HOUR_MINUTES: u32 = 60;
pub const DAY_MINUTES: u32 = 24 * HOUR_MINUTES;

/// Nanoseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct UnixNanos(pub u64);

impl UnixNanos {
    /// The time `seconds` after the epoch, saturating.
    pub const fn from_seconds(seconds: u64) -> UnixNanos {
        UnixNanos(seconds.saturating_mul(1_000_000_000))
    }

    /// Whole seconds since the epoch.
    pub const fn as_seconds(self) -> u64 {
        self.0 / 1_000_000_000
    }

    /// The time `duration` earlier, or the epoch.
    #[must_use]
    pub fn saturating_sub(self, duration: std::time::Duration) -> UnixNanos {
        UnixNanos(self.0.saturating_sub(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)))
    }

    /// The time `duration` later, or the last that can be represented.
    #[must_use]
    pub fn saturating_add(self, duration: std::time::Duration) -> UnixNanos {
        UnixNanos(self.0.saturating_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)))
    }

    /// The time since `earlier`, or zero if that is later.
    pub const fn since(self, earlier: UnixNanos) -> std::time::Duration {
        std::time::Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

/// The time that a request is about, including both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeRange {
    pub start: UnixNanos,
    pub end: UnixNanos,
}

impl TimeRange {
    pub const ALL: TimeRange = TimeRange { start: UnixNanos(0), end: UnixNanos(u64::MAX) };

    /// The range of a message, where an end of zero means no limit.
    pub const fn from_request(start: u64, end: u64) -> TimeRange {
        let end = if end == 0 { u64::MAX } else { end };
        TimeRange { start: UnixNanos(start), end: UnixNanos(end) }
    }

    /// The shortest range that contains both.
    #[must_use]
    pub fn covering(self, other: TimeRange) -> TimeRange {
        TimeRange { start: self.start.min(other.start), end: self.end.max(other.end) }
    }

    /// Zero if the range ends before it starts.
    pub const fn length(self) -> std::time::Duration {
        self.end.since(self.start)
    }

    /// Whether the period from `start` to `end` overlaps the range.
    pub fn overlaps(&self, start: UnixNanos, end: UnixNanos) -> bool {
        start <= self.end && self.start <= end
    }

    /// Extends the range by `margin` nanoseconds at both ends.
    #[must_use]
    pub const fn widened(&self, margin: u64) -> TimeRange {
        TimeRange {
            start: UnixNanos(self.start.0.saturating_sub(margin)),
            end: UnixNanos(self.end.0.saturating_add(margin)),
        }
    }
}

/// The time that some spans cover, in nanoseconds since the epoch. Senders may omit times: a start of zero means
/// unknown, as in [`TimeInterval::default`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TimeInterval {
    /// Its first nanosecond; 0 if it is not known.
    pub start: u64,
    /// Its last nanosecond, never before the start.
    pub end: u64,
}

impl TimeInterval {
    /// A missing start becomes the end, and an end before the start becomes the start.
    pub const fn new(start: u64, end: u64) -> TimeInterval {
        match start {
            0 => TimeInterval { start: end, end },
            _ => TimeInterval { start, end: if end < start { start } else { end } },
        }
    }

    /// The same for the times of a span, of which an impossible one counts as missing: a time that is
    /// negative as a signed number, like Go's zero time, or one that makes the span last for decades.
    #[inline]
    pub const fn from_span_times(start: u64, end: u64) -> TimeInterval {
        const DURATION_MAX: u64 = 10 * 365 * 24 * HOUR_NANOS;
        const YEAR_2000: u64 = 946_684_800 * SECOND_NANOS;
        let start = if start.cast_signed() < 0 { 0 } else { start };
        let end = if end.cast_signed() < 0 { 0 } else { end };
        match end.saturating_sub(start) {
            ..=DURATION_MAX => TimeInterval::new(start, end),
            // Such as seconds that were sent as nanoseconds.
            _ if start < YEAR_2000 => TimeInterval::new(0, end),
            _ => TimeInterval::new(start, 0),
        }
    }

    /// Whether the interval has a start time.
    #[inline]
    pub const fn is_known(self) -> bool {
        self.start != 0
    }

    /// The length in nanoseconds.
    #[inline]
    pub const fn nanos(self) -> u64 {
        self.end - self.start
    }

    /// The shortest interval that contains both. Unknown intervals are ignored.
    #[must_use]
    pub fn covering(self, other: TimeInterval) -> TimeInterval {
        match (self.is_known(), other.is_known()) {
            (false, _) => other,
            (_, false) => self,
            _ => TimeInterval { start: self.start.min(other.start), end: self.end.max(other.end) },
        }
    }

    /// Returns this interval if it is known, and otherwise an empty one at the start of `whole`.
    #[must_use]
    pub const fn within(self, whole: TimeInterval) -> TimeInterval {
        if self.is_known() { self } else { TimeInterval { start: whole.start, end: whole.start } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_impossible_time_counts_as_missing() {
        let (now, go_zero) = (1_800_000_000 * SECOND_NANOS, 11_651_379_494_838_206_464);
        for (start, end) in [(now, go_zero), (go_zero, now), (now, 3 * now), (1_800_000_000, now)] {
            assert_eq!(TimeInterval::from_span_times(start, end), TimeInterval::new(now, now));
        }
        assert!(!TimeInterval::from_span_times(go_zero, go_zero).is_known());
        let year = 365 * 24 * HOUR_NANOS;
        assert_eq!(TimeInterval::from_span_times(now, now + year).nanos(), year);
    }

    #[test]
    fn unknown_times_are_ignored() {
        let all = [(0, 0), (20, 90), (0, 100), (30, 10), (0, 0)]
            .map(|(s, e)| TimeInterval::from_span_times(s, e));
        let whole = all.into_iter().fold(TimeInterval::default(), TimeInterval::covering);
        assert_eq!(whole, TimeInterval { start: 20, end: 100 });
        let within = all.map(|period| (period.within(whole).start, period.within(whole).nanos()));
        assert_eq!(within, [(20, 0), (20, 70), (100, 0), (30, 0), (20, 0)]);
        assert!(!TimeInterval::default().covering(TimeInterval::default()).is_known());
    }
}
