//! The parser and the formatter of timestamps for flags, files and request parameters.

use std::time::Duration;

use jiff::Timestamp;
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

use super::UnixNanos;
use super::duration::scale_decimal;

/// A text that is not a timestamp between 1970 and 2554.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid time {0:?}: {advice}", advice = TimestampError::ADVICE)]
pub struct TimestampError(pub String);

impl TimestampError {
    /// What to write instead, for messages that name the parameter themselves.
    pub const ADVICE: &str = "use seconds since 1970 or a time such as 2026-01-31T12:00:00Z";
}

/// Parses a time in the form of RFC 3339 or ISO 8601, a date (its midnight in UTC), or a Unix time.
///
/// A Unix time is in seconds if it has a fraction or at most ten digits. As for any time since
/// 2001, 13 digits are milliseconds and 16 are microseconds. Other numbers are nanoseconds, as in
/// Tempo.
///
/// # Errors
/// If the text is none of these, or is out of range.
pub fn parse_timestamp(text: &str) -> Result<UnixNanos, TimestampError> {
    let text = text.trim();
    let nanos = parse_unix_time(text).or_else(|| parse_rfc3339(text));
    let nanos = nanos.and_then(|nanos| u64::try_from(nanos).ok());
    nanos.map(UnixNanos).ok_or_else(|| TimestampError(text.to_owned()))
}

fn parse_unix_time(text: &str) -> Option<u128> {
    let unit = match text.len() {
        _ if text.contains('.') => 1_000_000_000,
        0..=10 => 1_000_000_000,
        13 => 1_000_000,
        16 => 1_000,
        _ => 1,
    };
    scale_decimal(text, unit)
}

fn parse_rfc3339(text: &str) -> Option<u128> {
    // A time without seconds has probably lost them in a spreadsheet.
    let (head, rest) = match text.split_at_checked("2026-01-31T12:00:".len()) {
        Some((head, rest)) if head.ends_with(':') && !rest.contains('[') => (head, rest),
        None if text.len() == "2026-01-31".len() => (text, ""),
        _ => return None,
    };
    // The `+` of an offset becomes a space in a URL whose author did not escape it.
    let space = if rest.contains(['+', '-', 'Z']) { "" } else { "+" };
    let text = format!("{head}{}", rest.replace(' ', space));
    let pieces = Pieces::parse(&text).ok()?;
    let wall_clock = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let time = pieces.to_numeric_offset().unwrap_or(Offset::UTC).to_timestamp(wall_clock).ok()?;
    u128::try_from(time.as_nanosecond()).ok()
}

/// Formats a time as in RFC 3339, in UTC and whole seconds.
pub fn format_rfc3339(at: UnixNanos) -> String {
    format_rfc3339_with(at, Duration::from_secs(1))
}

/// The same, rounded down to `precision`. The fraction has as few groups of three digits as it needs.
pub fn format_rfc3339_with(at: UnixNanos, precision: Duration) -> String {
    let precision = u64::try_from(precision.as_nanos()).unwrap_or(u64::MAX).max(1);
    let nanos = at.0 - at.0 % precision;
    let digits = [(0, 1_000_000_000), (3, 1_000_000), (6, 1_000)]
        .into_iter()
        .find_map(|(digits, unit)| nanos.is_multiple_of(unit).then_some(digits))
        .unwrap_or(9);
    // Every `UnixNanos` is within the range of `Timestamp`.
    format!("{:.digits$}", Timestamp::UNIX_EPOCH + Duration::from_nanos(nanos))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_with_their_precision() {
        let format = |at, nanos| format_rfc3339_with(UnixNanos(at), Duration::from_nanos(nanos));
        assert_eq!(format(u64::MAX, 1), "2554-07-21T23:34:33.709551615Z");
        assert_eq!(format(u64::MAX, 1_000_000), "2554-07-21T23:34:33.709Z");
        assert_eq!(format(999_999, 1_000_000), "1970-01-01T00:00:00Z");
    }

    #[test]
    fn one_time_has_many_spellings() {
        for text in [
            "1709251200",
            "1709251200.000",
            "1709251200000",
            "1709251200000000",
            "1709251200000000000",
            "2024-03-01T00:00:00Z",
            "2024-03-01t00:00:00.000z",
            "2024-03-01T01:00:00+01:00",
            "2024-03-01T01:00:00 01:00",
            "2024-02-29T19:00:00-05:00",
            "2024-03-01T01:00:00+0100",
            "2024-03-01T01:00:00 0100",
            "2024-03-01 01:00:00 +0100",
            "2024-03-01 01:00:00+01",
            "2024-02-29T18:30:00,000-0530",
            "2024-03-01 00:00:00",
            " 2024-03-01 ",
        ] {
            assert_eq!(parse_timestamp(text), Ok(UnixNanos::from_seconds(1_709_251_200)), "{text}");
        }
        for text in ["100.000000001", "100000000001", "1970-01-01T00:01:40.000000001Z"] {
            assert_eq!(parse_timestamp(text), Ok(UnixNanos(100_000_000_001)), "{text}");
        }
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "",
            "now",
            "-1",
            "1e9",
            "1.2.3",
            "18446744073709551616",
            "2023-02-29",
            "01/02/2024",
            "2024-03-01 01:00",
            "2024-03-01T01:00:00[Europe/Berlin]",
            "1969-12-31T23:59:59Z",
            "2555-01-01T00:00:00Z",
        ] {
            assert_eq!(parse_timestamp(text), Err(TimestampError(text.to_owned())));
        }
    }

    #[test]
    fn formatted_times_parse_back() {
        for (seconds, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (1_735_689_599, "2024-12-31T23:59:59Z"),
            (4_107_542_400, "2100-03-01T00:00:00Z"),
        ] {
            assert_eq!(format_rfc3339(UnixNanos::from_seconds(seconds)), text);
            assert_eq!(parse_timestamp(text), Ok(UnixNanos::from_seconds(seconds)));
        }
        assert_eq!(format_rfc3339(UnixNanos(u64::MAX)), "2554-07-21T23:34:33Z");
    }
}
