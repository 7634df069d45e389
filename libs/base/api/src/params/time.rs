//! Points in time and durations.

use std::time::Duration;

use clew_model::UnixNanos;
use clew_model::time::{self, DAY_NANOS, DurationError, SECOND_NANOS, parse_timestamp};

use super::ParamError;

/// A point in time as a user wrote it, which may depend on the current time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeExpr {
    /// Unix time, RFC 3339 or a date.
    At(UnixNanos),
    /// `now`, `now-15m`, `15m`, `-15m`, `15 minutes ago` or `last 15 minutes`.
    Ago(Duration),
    /// `02:40`, `02:40:30` or `04:40+02:00`, in nanoseconds after midnight in UTC.
    TimeOfDay(u64),
}

impl TimeExpr {
    /// What to write instead of a text that is not a time.
    pub const ADVICE: &str = "use seconds since 1970 or a time such as 2026-01-31T12:00:00Z, \
                              02:40 (UTC) or now-1h";

    /// Parses the value of the parameter `name`. A time without an offset is in UTC.
    ///
    /// # Errors
    /// If the text is not a time between 1970 and 2554.
    pub fn parse(name: &str, text: &str) -> Result<TimeExpr, ParamError> {
        let plain = text.trim();
        (parse_absolute(plain).map(TimeExpr::At))
            .or_else(|| parse_time_of_day(plain).map(TimeExpr::TimeOfDay))
            .or_else(|| parse_age(plain).map(TimeExpr::Ago))
            .ok_or_else(|| ParamError::invalid(name, text, TimeExpr::ADVICE))
    }

    /// Like [`TimeExpr::parse`], but refuses a number that has too many digits for seconds and too
    /// few for nanoseconds of this century. Such a typo would make a deletion begin in 1970.
    ///
    /// # Errors
    /// If the text is such a number, or is not a time.
    pub fn parse_plausible(name: &str, text: &str) -> Result<TimeExpr, ParamError> {
        const YEAR_2001: UnixNanos = UnixNanos::from_seconds(1_000_000_000);
        let digits = text.trim();
        let is_long_number = digits.len() > 10 && digits.bytes().all(|byte| byte.is_ascii_digit());
        match TimeExpr::parse(name, text)? {
            TimeExpr::At(time) if is_long_number && time < YEAR_2001 => {
                Err(ParamError::invalid(name, text, TimeExpr::ADVICE))
            }
            time => Ok(time),
        }
    }

    /// The time that this stands for at `now`. A time of day is its last occurrence.
    pub fn resolve(self, now: UnixNanos) -> UnixNanos {
        match self {
            TimeExpr::At(time) => time,
            TimeExpr::Ago(age) => now.saturating_sub(age),
            TimeExpr::TimeOfDay(nanos) => {
                UnixNanos(now.0.saturating_sub(
                    (now.0 % DAY_NANOS + DAY_NANOS - nanos % DAY_NANOS) % DAY_NANOS,
                ))
            }
        }
    }

    /// Whether it depends on the current time.
    pub const fn is_relative(self) -> bool {
        !matches!(self, TimeExpr::At(_))
    }
}

/// Also reads the forms that reports print: without seconds, and with `UTC`.
fn parse_absolute(text: &str) -> Option<UnixNanos> {
    let text = text.strip_suffix("UTC").unwrap_or(text);
    parse_timestamp(text).ok().or_else(|| {
        let (to_minutes, offset) = text.split_at_checked("2026-01-31T12:00".len())?;
        parse_timestamp(&format!("{to_minutes}:00{offset}")).ok()
    })
}

fn parse_time_of_day(text: &str) -> Option<u64> {
    let (hour, rest) = text.split_once(':').filter(|(hour, _)| !hour.is_empty())?;
    // Any day will do that no offset moves to before 1970.
    parse_absolute(&format!("2000-01-01T{hour:0>2}:{rest}")).map(|time| time.0 % DAY_NANOS)
}

fn parse_age(text: &str) -> Option<Duration> {
    if text.eq_ignore_ascii_case("now") {
        return Some(Duration::ZERO);
    }
    // The unit keeps its case: Grafana's `now-1M` is a month, and must not become a minute.
    let strip = |prefix: &str| {
        let (head, rest) = text.split_at_checked(prefix.len())?;
        head.eq_ignore_ascii_case(prefix).then_some(rest)
    };
    let age = ["now-", "now -", "-", "last ", "past "].into_iter().find_map(strip).unwrap_or(text);
    let age = age.strip_suffix("ago").unwrap_or(age).trim();
    time::parse_duration(age).ok().filter(|_| !age.starts_with('+')).filter(fits_in_nanos)
}

fn fits_in_nanos(duration: &Duration) -> bool {
    u64::try_from(duration.as_nanos()).is_ok()
}

/// Parses a duration with a unit.
///
/// # Errors
/// If the text is not a duration, or its nanoseconds do not fit into 64 bits.
pub fn parse_duration(name: &str, text: &str) -> Result<Duration, ParamError> {
    let duration = time::parse_duration(text).ok().filter(fits_in_nanos);
    duration.ok_or_else(|| ParamError::invalid(name, text, "use a duration such as 1.5s or 1h30m"))
}

/// Parses the step of a range query, which Grafana sends as a duration or as a number of seconds.
///
/// # Errors
/// If the text is neither, or is zero.
pub fn parse_step(name: &str, text: &str) -> Result<Duration, ParamError> {
    let step = match time::parse_duration(text) {
        Err(DurationError::MissingUnit(seconds)) => time::parse_duration(&format!("{seconds}s")),
        parsed => parsed,
    };
    step.ok().filter(|step| !step.is_zero() && fits_in_nanos(step)).ok_or_else(|| {
        ParamError::invalid(name, text, "use seconds or a duration greater than 0, such as 15s")
    })
}

/// A time as a parameter that every release reads exactly: in Unix seconds.
pub fn format_time(time: UnixNanos) -> String {
    match time.0 % SECOND_NANOS {
        0 => time.as_seconds().to_string(),
        nanos => format!("{}.{nanos:09}", time.as_seconds()),
    }
}

/// A duration as a parameter.
pub fn format_duration(duration: Duration) -> String {
    format!("{}ns", duration.as_nanos())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(text: &str) -> String {
        let now = parse_timestamp("2026-01-31T03:40:00Z").unwrap();
        time::format_rfc3339(TimeExpr::parse("start", text).unwrap().resolve(now))
    }

    #[test]
    fn one_time_has_many_spellings() {
        for text in [
            "1769827200",
            "1769827200000",
            "2026-01-31T02:40:00Z",
            "2026-01-31 02:40",
            "2026-01-31 02:40 UTC",
            "2026-01-31T03:40+01:00",
            "02:40",
            "2:40",
            "02:40:00",
            "02:40Z",
            "02:40 UTC",
            "04:40+02:00",
            "21:40-05:00",
            "now-1h",
            "Now - 60m",
            "1h",
            "-1h",
            "1 hour ago",
            "last 60 minutes",
        ] {
            assert_eq!(resolve(text), "2026-01-31T02:40:00Z", "{text}");
        }
    }

    #[test]
    fn a_time_of_day_is_never_in_the_future() {
        assert_eq!(resolve("03:40"), resolve("now"));
        assert_eq!(resolve("03:41"), "2026-01-30T03:41:00Z");
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "", "soon", "-1", "now-", "now-5", "now-1M", "+1h", "24:00", "2:4", ":40", "999y",
            "ü:üü",
        ] {
            let error = TimeExpr::parse("end", text).expect_err(text).to_string();
            assert!(error.starts_with("invalid end"), "{error}");
        }
    }

    #[test]
    fn a_digit_too_many_is_implausible() {
        assert!(TimeExpr::parse("start", "17356896000").is_ok());
        assert!(TimeExpr::parse_plausible("start", "17356896000").is_err());
        assert!(TimeExpr::parse_plausible("start", "1735689600000").is_ok());
    }
}
