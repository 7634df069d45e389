//! The parameters of the routes that compare a window with a baseline.

use std::ops::Range;

use clew_coordinator::QueryConfig;
use clew_model::UnixNanos;
use clew_rollup::{MINUTE_NANOS, Minute};

use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;
use crate::http::time_params::time;
use crate::tempo::metrics_params::range;
use crate::tempo::params::parse_expression;

/// Maximum length of the window and of the baseline in minutes: two days.
const MINUTES_MAX: usize = 2 * 24 * 60;

/// What a request compares, in whole minutes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ComparisonParams {
    /// From `start`, `end` and `since`. By default, the last hour.
    pub(crate) window: Range<Minute>,
    /// From `baseline_start` and `baseline_end`. It does not overlap the window.
    pub(crate) baseline: Option<Range<Minute>>,
    pub(crate) service: Option<String>,
}

impl ComparisonParams {
    pub(crate) fn parse(
        parameters: &QueryParams,
        limits: &QueryConfig,
        now: UnixNanos,
    ) -> Result<ComparisonParams, ApiError> {
        let (start, end) = range(parameters, limits, now)?;
        let window = minutes(("start", start), ("end", end))?;
        let baseline =
            match (time(parameters, "baseline_start")?, time(parameters, "baseline_end")?) {
                (None, None) => None,
                (Some(start), Some(end)) => {
                    Some(minutes(("baseline_start", start), ("baseline_end", end))?)
                }
                _ => {
                    return Err(ApiError::bad_request(
                        "use both baseline_start and baseline_end, or neither",
                    ));
                }
            };
        let baseline = baseline.map(|baseline| exclude_window(baseline, &window)).transpose()?;
        Ok(ComparisonParams {
            window,
            baseline,
            service: parameters.get("service").map(str::to_owned),
        })
    }
}

/// The TraceQL filter in `q`, unless it is blank.
pub(crate) fn parse_filter(
    parameters: &QueryParams,
    limits: &QueryConfig,
) -> Result<Option<String>, ApiError> {
    let query =
        parse_expression(parameters, &["q"], limits)?.filter(|query| !query.trim().is_empty());
    query.as_deref().map(check_filter).transpose()?;
    Ok(query)
}

/// The minutes that a time range overlaps.
fn minutes(start: (&str, u64), end: (&str, u64)) -> Result<Range<Minute>, ApiError> {
    let ((start_name, start), (end_name, end)) = (start, end);
    if end <= start {
        return Err(ApiError::bad_request(format!("{end_name} must be later than {start_name}")));
    }
    let minute = |nanos: u64, name: &str| {
        Minute::try_from(nanos)
            .map_err(|_| ApiError::bad_request(format!("invalid {name}: out of range")))
    };
    let minutes =
        minute(start / MINUTE_NANOS, start_name)?..minute(end.div_ceil(MINUTE_NANOS), end_name)?;
    if minutes.len() > MINUTES_MAX {
        let hours = MINUTES_MAX / 60;
        return Err(ApiError::bad_request(format!(
            "{start_name} and {end_name} are more than {hours} hours apart; choose the time around the \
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
