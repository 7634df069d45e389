//! The parameters of the routes that compare a window with a baseline.

use std::ops::Range;
use std::time::Duration;

use clew_api::ComparisonQuery;
use clew_api::params::{DEFAULT_LOOKBACK, TimeBounds, TimeRangeParams};
use clew_coordinator::QueryConfig;
use clew_coordinator::request::metrics::{check_length, check_range};
use clew_model::{TimeRange, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute};

use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;

/// Maximum length of the window and of the baseline, before they are rounded to minutes.
const LENGTH_MAX: Duration = Duration::from_secs(31 * 86_400);

/// What a request compares, in whole minutes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ComparedPeriods {
    /// From `start`, `end` and `since`. By default, the last hour.
    pub(crate) window: Range<Minute>,
    /// From `baseline_start` and `baseline_end`. It does not overlap the window.
    pub(crate) baseline: Option<Range<Minute>>,
}

pub(crate) fn parse_comparison(parameters: &QueryParams) -> Result<ComparisonQuery, ApiError> {
    Ok(ComparisonQuery {
        range: parameters.time_range()?,
        baseline_start: parameters.time("baseline_start")?,
        baseline_end: parameters.time("baseline_end")?,
    })
}

impl ComparedPeriods {
    pub(crate) fn resolve(
        query: ComparisonQuery,
        limits: &QueryConfig,
        now: UnixNanos,
    ) -> Result<ComparedPeriods, ApiError> {
        ComparedPeriods::resolve_up_to(LENGTH_MAX, query, limits, now)
    }

    /// For a route that takes longer steps in a longer range, and so allows another length.
    pub(crate) fn resolve_up_to(
        length_max: Duration,
        query: ComparisonQuery,
        limits: &QueryConfig,
        now: UnixNanos,
    ) -> Result<ComparedPeriods, ApiError> {
        let TimeRange { start, end } = query.range.resolve(now, DEFAULT_LOOKBACK);
        check_range(start.0, end.0, limits)?;
        let window = minutes(("start", start.0), ("end", end.0), length_max)?;
        let baseline =
            TimeRangeParams { start: query.baseline_start, end: query.baseline_end, since: None };
        let baseline = match baseline.bounds(now) {
            TimeBounds { start: None, end: None } => None,
            TimeBounds { start: Some(start), end: Some(end) } => {
                Some(minutes(("baseline_start", start.0), ("baseline_end", end.0), length_max)?)
            }
            _ => {
                return Err(ApiError::bad_request(
                    "use both baseline_start and baseline_end, or neither",
                ));
            }
        };
        let baseline = baseline.map(|baseline| exclude_window(baseline, &window)).transpose()?;
        Ok(ComparedPeriods { window, baseline })
    }
}

/// The TraceQL filter in `q`, unless it is blank.
pub(crate) fn validate_filter(
    query: Option<String>,
    limits: &QueryConfig,
) -> Result<Option<String>, ApiError> {
    check_length(query.as_deref().unwrap_or_default(), limits)?;
    let query = query.filter(|query| !query.trim().is_empty());
    query.as_deref().map(check_filter).transpose()?;
    Ok(query)
}

/// The minutes that a time range overlaps.
pub(crate) fn overlapped_minutes(
    start: (&str, u64),
    end: (&str, u64),
) -> Result<Range<Minute>, ApiError> {
    let ((start_name, start), (end_name, end)) = (start, end);
    if end <= start {
        return Err(ApiError::bad_request(format!("{end_name} must be later than {start_name}")));
    }
    let minute = |nanos: u64, name: &str| {
        Minute::try_from(nanos)
            .map_err(|_| ApiError::bad_request(format!("invalid {name}: out of range")))
    };
    Ok(minute(start / MINUTE_NANOS, start_name)?..minute(end.div_ceil(MINUTE_NANOS), end_name)?)
}

/// The minutes of a window or a baseline.
fn minutes(
    start: (&str, u64),
    end: (&str, u64),
    length_max: Duration,
) -> Result<Range<Minute>, ApiError> {
    let minutes = overlapped_minutes(start, end)?;
    let ((start_name, start), (end_name, end)) = (start, end);
    if Duration::from_nanos(end - start) > length_max {
        let days = length_max.as_secs() / 86_400;
        return Err(ApiError::bad_request(format!(
            "{start_name} and {end_name} are more than {days} days apart; choose the time around the \
             change"
        )));
    }
    Ok(minutes)
}

/// Removes the minutes of the window from the baseline.
fn exclude_window(
    baseline: Range<Minute>,
    window: &Range<Minute>,
) -> Result<Range<Minute>, ApiError> {
    let apart = if baseline.start < window.start {
        baseline.start..baseline.end.min(window.start)
    } else {
        baseline.start.max(window.end)..baseline.end
    };
    if apart.is_empty() {
        return Err(ApiError::bad_request(
            "the baseline is between start and end: choose a time before the fault",
        ));
    }
    Ok(apart)
}

fn check_filter(query: &str) -> Result<(), ApiError> {
    let parsed = clew_traceql::parse(query)
        .map_err(|error| ApiError::bad_request(format!("invalid q: {error}")))?;
    match parsed.body {
        clew_traceql::ast::QueryBody::Metrics(_) => Err(ApiError::bad_request(
            "invalid q: expected a filter for traces, not a metrics query",
        )),
        _ => Ok(()),
    }
}
