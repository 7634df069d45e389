//! Request parameters that are times or durations. All routes read them alike, as nanoseconds.

use clew_model::time::{DurationError, TimestampError, parse_duration, parse_timestamp};

use super::error::ApiError;
use super::query_string::QueryParams;

/// A point in time, counted from 1970.
pub(crate) fn time(parameters: &QueryParams, name: &str) -> Result<Option<u64>, ApiError> {
    let Some(text) = parameters.get(name) else { return Ok(None) };
    let time = parse_timestamp(text).map_err(|_| invalid(name, text, TimestampError::ADVICE))?;
    Ok(Some(time.0))
}

/// Like [`time`], but refuses a number that has too many digits for seconds and too few for
/// nanoseconds of this century. Such a typo would make a deletion begin in 1970. Like Tempo, it
/// also refuses times whose seconds do not fit into 32 bits.
pub(crate) fn plausible_time(
    parameters: &QueryParams,
    name: &str,
) -> Result<Option<u64>, ApiError> {
    const YEAR_2001: u64 = 1_000_000_000_000_000_000;
    const YEAR_2106: u64 = (1 << 32) * 1_000_000_000;
    let is_long_number = |text: &str| text.len() > 10 && text.bytes().all(|b| b.is_ascii_digit());
    match (parameters.get(name).map(str::trim), time(parameters, name)?) {
        (Some(text), Some(nanos))
            if nanos >= YEAR_2106 || is_long_number(text) && nanos < YEAR_2001 =>
        {
            Err(invalid(name, text, TimestampError::ADVICE))
        }
        (_, time) => Ok(time),
    }
}

pub(crate) fn duration(parameters: &QueryParams, name: &str) -> Result<Option<u64>, ApiError> {
    let Some(text) = parameters.get(name) else { return Ok(None) };
    let nanos = parse_duration(text).ok().and_then(|found| u64::try_from(found.as_nanos()).ok());
    nanos.map(Some).ok_or_else(|| invalid(name, text, "use a duration such as 1.5s or 1h30m"))
}

/// The step of a range query, which Grafana sends as a duration or as a number of seconds.
pub(crate) fn step(parameters: &QueryParams) -> Result<Option<u64>, ApiError> {
    let Some(text) = parameters.get("step") else { return Ok(None) };
    let step = match parse_duration(text) {
        Err(DurationError::MissingUnit(seconds)) => parse_duration(&format!("{seconds}s")),
        parsed => parsed,
    };
    let nanos = step.ok().and_then(|step| u64::try_from(step.as_nanos()).ok());
    let advice = "use seconds or a duration greater than 0, such as 15s";
    nanos.filter(|nanos| *nanos > 0).map(Some).ok_or_else(|| invalid("step", text, advice))
}

fn invalid(name: &str, text: &str, advice: &str) -> ApiError {
    ApiError::bad_request(format!("invalid {name}: \"{}\"; {advice}", text.escape_debug()))
}
