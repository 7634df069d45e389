//! Wall-clock time, and parsers for human-readable durations and timestamps.

mod duration;
mod timestamp;

pub use self::duration::{DurationError, parse_duration};
pub use self::timestamp::{TimestampError, format_rfc3339, format_rfc3339_with, parse_timestamp};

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

/// A time range in nanoseconds since the epoch. Senders may omit times: a start of zero means
/// unknown, as in [`TimeInterval::default`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TimeInterval {
    /// Its first nanosecond; 0 if it is not known.
    pub start: u64,
    /// Its last nanosecond, never before the start.
    pub end: u64,
}

impl TimeInterval {
    /// Normalises the times of a span. A missing start becomes the end, and an end before the start
    /// becomes the start.
    pub const fn from_span_times(start: u64, end: u64) -> TimeInterval {
        match start {
            0 => TimeInterval { start: end, end },
            _ => TimeInterval { start, end: if end < start { start } else { end } },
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
