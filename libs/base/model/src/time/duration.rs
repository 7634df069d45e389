//! The parser of durations for settings, flags, files and request parameters.
//!
//! It understands Go's form (`1h15m30.9s`), Prometheus's (`1y2w`) and words (`30 days`), and is
//! exact to the nanosecond.

use std::time::Duration;

const SECOND: u128 = 1_000_000_000;
const DAY: u128 = 86_400 * SECOND;

/// Further digits of a fraction are less than a nanosecond, even of a year.
const FRACTION_DIGITS_MAX: usize = 18;

/// Why a text is not a duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    /// A number alone, which could be in any unit.
    #[error("invalid duration {0:?}: add a unit, such as {0}s")]
    MissingUnit(String),
    /// Anything else.
    #[error("invalid duration {0:?}: use a number and a unit, such as 30s, 1h30m or 14d")]
    Malformed(String),
}

/// Parses a duration such as `1m30s`, `2.5h` or `2 hours 30 minutes`. Only `0` needs no unit. A day
/// has 24 hours, and a year 365 days.
///
/// # Errors
/// If the text is not a duration, or is negative.
pub fn parse_duration(text: &str) -> Result<Duration, DurationError> {
    let text = text.trim();
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    if unsigned == "0" {
        return Ok(Duration::ZERO);
    }
    if scale_decimal(unsigned, 1).is_some() {
        return Err(DurationError::MissingUnit(text.to_owned()));
    }
    let duration = sum_parts(unsigned).and_then(|nanos| {
        let seconds = u64::try_from(nanos / SECOND).ok()?;
        Some(Duration::new(seconds, u32::try_from(nanos % SECOND).ok()?))
    });
    duration.ok_or_else(|| DurationError::Malformed(text.to_owned()))
}

/// Adds up numbers with units, in nanoseconds.
fn sum_parts(mut rest: &str) -> Option<u128> {
    let mut total = None;
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && c != '.')?);
        let after = after.trim_start();
        let letters = after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len());
        let (unit, after) = after.split_at(letters);
        total = Some(scale_decimal(number, unit_nanos(unit)?)?.checked_add(total.unwrap_or(0))?);
        rest = after.trim_start();
    }
    total
}

fn unit_nanos(unit: &str) -> Option<u128> {
    // `M` could be a month.
    if unit == "M" {
        return None;
    }
    Some(match unit.to_lowercase().as_str() {
        "ns" | "nanosecond" | "nanoseconds" => 1,
        // U+00B5, the micro sign, and U+03BC, the Greek letter, look the same.
        "us" | "\u{b5}s" | "\u{3bc}s" | "microsecond" | "microseconds" => 1_000,
        "ms" | "msec" | "millisecond" | "milliseconds" => 1_000_000,
        "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
        "m" | "min" | "mins" | "minute" | "minutes" => 60 * SECOND,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3_600 * SECOND,
        "d" | "day" | "days" => DAY,
        "w" | "week" | "weeks" => 7 * DAY,
        "y" | "year" | "years" => 365 * DAY,
        _ => return None,
    })
}

/// Multiplies a decimal number such as `2`, `2.5`, `2.` or `.5` by `unit`, and rounds down.
pub(super) fn scale_decimal(number: &str, unit: u128) -> Option<u128> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let mut digits = whole.bytes().chain(fraction.bytes()).peekable();
    if digits.peek().is_none() || !digits.all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let whole: u128 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let (numerator, denominator) = (fraction.bytes().take(FRACTION_DIGITS_MAX))
        .fold((0, 1), |(n, d): (u128, u128), digit| (n * 10 + u128::from(digit - b'0'), d * 10));
    whole.checked_mul(unit)?.checked_add(numerator * unit / denominator)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_exact_in_every_spelling() {
        for (text, nanos) in [
            ("0", 0),
            ("0s", 0),
            ("1ns", 1),
            ("0.1ns", 0),
            ("+3us", 3_000),
            ("2\u{b5}s", 2_000),
            ("2\u{3bc}s", 2_000),
            ("499.5ms", 499_500_000),
            ("0.3s", 300_000_000),
            (".5s", SECOND / 2),
            ("1.s", SECOND),
            ("90S", 90 * SECOND),
            ("1m30s", 90 * SECOND),
            ("1h15m30.918273645s", 4_530_918_273_645),
            ("1h 30m", 5_400 * SECOND),
            (" 1 hour 30 minutes ", 5_400 * SECOND),
            ("2.5h", 9_000 * SECOND),
            ("1d12h", DAY * 3 / 2),
            ("30 days", 30 * DAY),
            ("2 Weeks", 14 * DAY),
            ("1y2w", 379 * DAY),
            ("1000y", 365_000 * DAY),
            ("0.99999999999999999999999999999999999999999s", SECOND - 1),
        ] {
            assert_eq!(parse_duration(text).map(|found| found.as_nanos()), Ok(nanos), "{text}");
        }
    }

    #[test]
    fn errors_say_what_to_write() {
        let error = |text| parse_duration(text).unwrap_err().to_string();
        assert_eq!(error("60"), "invalid duration \"60\": add a unit, such as 60s");
        let huge = format!("{}y", "9".repeat(30));
        for text in [
            "", "+", "s", ".s", "soon", "inf", "-1s", "1s-", "1M", "1 month", "1h30", "1..5s",
            "1.2.3s", "1e400d", &huge,
        ] {
            assert!(error(text).contains("use a number and a unit, such as 30s"), "{text}");
        }
    }
}
