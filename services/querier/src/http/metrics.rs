//! Parses the parameters of a metrics query.

use std::time::Duration;

use clew_block::Grid;
use clew_model::UnixNanos;
use clew_node::config::HumanDuration;
use clew_proto::tempopb;
use clew_traceql::Static;
use clew_traceql::ast::{Body, Query};

use super::error::ApiError;
use super::params::{check_length, expression};
use super::query_string::Parameters;
use super::time_params::{self, time};
use crate::ask::MetricsAsk;
use crate::config::QueryConfig;
use crate::limits::Limit;

const SECOND: u64 = 1_000_000_000;
const MILLI: u64 = 1_000_000;

/// The default time range of a query.
const SINCE: u64 = 3_600 * SECOND;

/// Maximum number of steps between `start` and `end`.
const STEPS_MAX: u64 = 10_000;

/// Approximate number of steps by default.
const STEPS_WANTED: u64 = 240;

/// A default step is a multiple of the longest of these units that is not longer than the step.
const STEP_UNITS: [u64; 6] =
    [3_600 * SECOND, 300 * SECOND, 60 * SECOND, 15 * SECOND, 5 * SECOND, SECOND];

/// A default step of less than a second is a multiple of this.
const SHORT_STEP_UNIT: u64 = 50 * MILLI;

/// Maximum and default number of exemplars in a response.
const EXEMPLARS_MAX: u32 = 100;

/// A metrics query that has not been checked yet.
#[derive(Debug, Default)]
pub(super) struct MetricsRequest {
    pub(super) query: String,
    /// In nanoseconds since 1970, like `end`. The default is an hour before `end`.
    pub(super) start: Option<u64>,
    /// The default is now.
    pub(super) end: Option<u64>,
    /// In nanoseconds.
    pub(super) step: Option<u64>,
    /// 0 for the default.
    pub(super) exemplars: u32,
    /// Maximum number of series in the response, or 0 for all.
    pub(super) series: u32,
    /// Whether to return one value over the whole range.
    pub(super) instant: bool,
}

impl MetricsRequest {
    fn parse(
        parameters: &Parameters,
        limits: &QueryConfig,
        now: UnixNanos,
        instant: bool,
    ) -> Result<MetricsRequest, ApiError> {
        let (start, end) = ends(parameters, now)?;
        Ok(MetricsRequest {
            query: expression(parameters, &["q", "query"], limits)?.unwrap_or_default(),
            start: Some(start),
            end: Some(end),
            step: if instant { None } else { time_params::step(parameters)? },
            exemplars: if instant { 0 } else { number(parameters, "exemplars")? },
            series: number(parameters, "maxSeries")?,
            instant,
        })
    }

    pub(super) fn check(
        self,
        limits: &QueryConfig,
        now: UnixNanos,
    ) -> Result<MetricsAsk, ApiError> {
        let query = parse_query(&self.query, limits)?;
        let end = self.end.unwrap_or(now.0);
        let start = self.start.unwrap_or(end.saturating_sub(SINCE));
        check_range(start, end, limits)?;
        let range = end - start;
        let step = match self.step {
            _ if self.instant => range,
            None => default_step(range),
            Some(step) => {
                check_step(step, range)?;
                step
            }
        };
        let step = if covers(step, range) { range } else { step };
        let grid = match step == range {
            // A single step from `start` to `end`, including both.
            true => Grid::new(start.saturating_sub(1), end - start.saturating_sub(1), 1),
            false => steps(start, end, step),
        };
        let grid = grid.ok_or_else(|| ApiError::bad("invalid end: out of range"))?;
        let exemplars = match (self.instant, query.hint("exemplars")) {
            (true, _) | (_, Some(Static::Bool(false))) => 0,
            (false, Some(Static::Int(count))) => u32::try_from(*count).unwrap_or(0),
            _ if self.exemplars == 0 => EXEMPLARS_MAX,
            _ => self.exemplars,
        };
        let as_stored = query.hint("extrapolate") == Some(&Static::Bool(false));
        let Body::Metrics(expr) = query.body else {
            return Err(ApiError::bad(
                "invalid q: expected a metrics query, with a function such as rate()",
            ));
        };
        Ok(MetricsAsk {
            expr,
            grid,
            window: step,
            exemplars: exemplars.min(EXEMPLARS_MAX),
            series: self.series,
            series_max: limits.series_max,
            as_stored,
        })
    }
}

/// Parses a request for series or, with `instant`, for one value over the whole range.
pub(crate) fn metrics(
    parameters: &Parameters,
    limits: &QueryConfig,
    now: UnixNanos,
    instant: bool,
) -> Result<MetricsAsk, ApiError> {
    MetricsRequest::parse(parameters, limits, now, instant)?.check(limits, now)
}

/// Converts a request for series from gRPC.
pub(crate) fn from_range(
    request: tempopb::QueryRangeRequest,
    limits: &QueryConfig,
    now: UnixNanos,
) -> Result<MetricsAsk, ApiError> {
    let request = MetricsRequest {
        query: request.query,
        start: unless_zero(request.start),
        end: unless_zero(request.end),
        step: unless_zero(request.step),
        exemplars: request.exemplars,
        series: request.max_series,
        instant: request.instant.unwrap_or(false),
    };
    request.check(limits, now)
}

/// Converts a request for values from gRPC.
pub(crate) fn from_instant(
    request: tempopb::QueryInstantRequest,
    limits: &QueryConfig,
    now: UnixNanos,
) -> Result<MetricsAsk, ApiError> {
    let request = MetricsRequest {
        query: request.query,
        start: unless_zero(request.start),
        end: unless_zero(request.end),
        instant: true,
        ..MetricsRequest::default()
    };
    request.check(limits, now)
}

/// In a message, zero means "not set".
fn unless_zero(number: u64) -> Option<u64> {
    (number != 0).then_some(number)
}

fn parse_query(text: &str, limits: &QueryConfig) -> Result<Query, ApiError> {
    check_length(text, limits)?;
    if text.trim().is_empty() {
        return Err(ApiError::bad("invalid q: expected a metrics query such as {} | rate()"));
    }
    clew_traceql::parse(text)
        .map_err(|error| ApiError::bad(format!("invalid TraceQL query: {error}")))
}

/// The time range of a query. The default is the last hour.
pub(super) fn range(
    parameters: &Parameters,
    limits: &QueryConfig,
    now: UnixNanos,
) -> Result<(u64, u64), ApiError> {
    let (start, end) = ends(parameters, now)?;
    check_range(start, end, limits)?;
    Ok((start, end))
}

fn ends(parameters: &Parameters, now: UnixNanos) -> Result<(u64, u64), ApiError> {
    let end = time(parameters, "end")?.unwrap_or(now.0);
    let start = match time(parameters, "start")? {
        Some(start) => start,
        None => end.saturating_sub(time_params::duration(parameters, "since")?.unwrap_or(SINCE)),
    };
    Ok((start, end))
}

fn check_range(start: u64, end: u64, limits: &QueryConfig) -> Result<(), ApiError> {
    if end <= start {
        return Err(ApiError::bad(format!(
            "end must be greater than start. received start={start} end={end} (nanoseconds)"
        )));
    }
    let longest = limits.metrics_range_max;
    if !longest.0.is_zero() && u128::from(end - start) > longest.0.as_nanos() {
        let (limit, asked) =
            (Limit::MetricsRange, HumanDuration(Duration::from_nanos(end - start)));
        let message = format!(
            "range specified by start and end exceeds {longest} ({limit}): it is {asked}; ask for a \
             shorter one"
        );
        return Err(ApiError::bad(message).of_limit(limit));
    }
    Ok(())
}

fn number(parameters: &Parameters, name: &str) -> Result<u32, ApiError> {
    let Some(text) = parameters.get(name) else { return Ok(0) };
    text.parse().map_err(|_| {
        ApiError::bad(format!(
            "invalid {name}: \"{}\"; use a number that is not negative",
            text.escape_debug()
        ))
    })
}

fn check_step(step: u64, range: u64) -> Result<(), ApiError> {
    if range / step > STEPS_MAX {
        let least = range.div_ceil(STEPS_MAX).div_ceil(MILLI);
        return Err(ApiError::bad(format!(
            "invalid step: there are more than {STEPS_MAX} steps between start and end; use at least \
             {least}ms"
        )));
    }
    Ok(())
}

/// Whether a step is meant to be the whole range. Grafana sends it in whole seconds, while the
/// range may be in milliseconds.
const fn covers(step: u64, range: u64) -> bool {
    let rest = range.saturating_sub(step);
    rest < SECOND && rest < step / 10
}

fn default_step(range: u64) -> u64 {
    let wanted = range / STEPS_WANTED;
    let unit = STEP_UNITS.into_iter().find(|unit| *unit <= wanted).unwrap_or(SHORT_STEP_UNIT);
    (wanted / unit * unit).max(SHORT_STEP_UNIT)
}

/// Steps end at multiples of their length, so that a response does not depend on when exactly the
/// query ran. The first one ends at or before `start`, the last one at or after `end`.
fn steps(start: u64, end: u64, step: u64) -> Option<Grid> {
    let first = start - start % step;
    let last = end.checked_next_multiple_of(step)?;
    let after = first.saturating_sub(step);
    Grid::new(after, step, u32::try_from((last - after) / step).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixNanos = UnixNanos::from_seconds(10_000);

    fn ask(query: &str) -> Result<MetricsAsk, ApiError> {
        metrics(&Parameters::parse(query).unwrap(), &QueryConfig::default(), NOW, false)
    }

    #[test]
    fn steps_end_at_multiples_and_cover_the_range() {
        let ask = ask("q={}|rate()&start=1003&end=1062&step=15").unwrap();
        let ends: Vec<u64> =
            (0..ask.grid.count()).map(|step| ask.grid.end_of(step) / SECOND).collect();
        assert_eq!(ends, [990, 1005, 1020, 1035, 1050, 1065]);
        assert_eq!((ask.window, ask.exemplars, ask.series), (15 * SECOND, 100, 0));
    }

    #[test]
    fn a_step_as_long_as_the_range_is_the_range() {
        for (query, count) in [
            ("start=100&end=160&step=60", 1),
            ("start=100.2&end=160.9&step=60s", 1),
            ("start=100.9&end=160.2&step=60", 1),
            ("start=100&end=160&step=1h", 1),
            ("start=100&end=162&step=60", 3),
            ("start=100&end=101.5&step=1", 3),
        ] {
            let ask = ask(&format!("q={{}}|rate()&{query}")).unwrap();
            assert_eq!(ask.grid.count(), count, "{query}");
            if count == 1 {
                assert_eq!(ask.window, ask.grid.until() - ask.grid.after() - 1, "{query}");
            }
        }
    }

    #[test]
    fn an_instant_query_has_one_step_with_both_ends() {
        let parameters = Parameters::parse("query={}|rate()&start=100&end=160").unwrap();
        let ask = metrics(&parameters, &QueryConfig::default(), NOW, true).unwrap();
        assert_eq!((ask.grid.count(), ask.window, ask.exemplars), (1, 60 * SECOND, 0));
        let at = [100 * SECOND - 1, 100 * SECOND, 160 * SECOND, 160 * SECOND + 1];
        assert_eq!(at.map(|time| ask.grid.step_of(time) == 0), [false, true, true, false]);
    }

    #[test]
    fn messages_mean_the_same_as_parameters() {
        let limits = QueryConfig::default();
        let request = tempopb::QueryRangeRequest {
            query: "{}|rate()".to_owned(),
            start: 1_003 * SECOND,
            end: 1_062 * SECOND,
            step: 15 * SECOND,
            ..tempopb::QueryRangeRequest::default()
        };
        let found = from_range(request.clone(), &limits, NOW);
        assert_eq!(found, ask("q={}|rate()&start=1003&end=1062&step=15"));
        let request = tempopb::QueryRangeRequest { query: request.query, ..Default::default() };
        assert_eq!(from_range(request, &limits, NOW), ask("q={}|rate()"));
    }

    #[test]
    fn times_come_in_many_forms() {
        for (text, nanos) in [
            ("100", 100 * SECOND),
            ("100.5", 100 * SECOND + SECOND / 2),
            ("100000000001", 100_000_000_001),
            ("1970-01-01T00:01:40Z", 100 * SECOND),
        ] {
            let found = time(&Parameters::of([("t", text.to_owned())]), "t").unwrap();
            assert_eq!(found, Some(nanos), "{text}");
        }
        let default = ask("q={}|rate()").unwrap();
        assert_eq!(default.grid.until(), NOW.0.next_multiple_of(15 * SECOND));
        assert_eq!(default.grid.step(), 15 * SECOND);
        let since = ask("q={}|rate()&since=60s").unwrap();
        assert_eq!(since.grid.step(), 250 * MILLI);
    }

    #[test]
    fn default_steps_are_round() {
        for (range, step) in
            [(30, 0.1), (300, 1.0), (3_600, 15.0), (86_400, 360.0), (604_800, 2_700.0)]
        {
            let expected = if step < 60.0 { step } else { (step / 60.0f64).floor() * 60.0 };
            let found = default_step(range * SECOND) as f64 / 1e9;
            assert!(found <= expected + 1e-9 && found * 300.0 >= range as f64, "{range}: {found}");
        }
    }

    #[test]
    fn what_is_wrong_is_named_with_what_would_be_right() {
        for (query, part) in [
            ("", "expected a metrics query"),
            ("q={}", "with a function such as rate()"),
            ("q={}|rate(", "parse error"),
            ("q={}|rate()&start=5&end=5", "end must be greater than start"),
            ("q={}|rate()&start=x", "invalid start"),
            ("q={}|rate()&step=0", "invalid step"),
            ("q={}|rate()&step=-5s", "invalid step"),
            ("q={}|rate()&start=1&end=100000&step=1", "use at least 10000ms"),
            ("q={}|rate()&exemplars=many", "invalid exemplars"),
            ("q={}|rate()&end=18446744073709551615&start=1", "out of range"),
        ] {
            let fault = ask(query).unwrap_err();
            assert!(fault.message.contains(part), "{query}: {}", fault.message);
            assert_eq!(fault.status, http::StatusCode::BAD_REQUEST);
        }
    }
}
