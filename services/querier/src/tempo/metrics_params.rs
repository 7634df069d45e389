//! Parses the parameters of a metrics query.

use clew_api::params::DEFAULT_LOOKBACK;
use clew_coordinator::QueryConfig;
use clew_coordinator::request::metrics::{MetricsParams, MetricsRequest, MetricsSampling};
use clew_model::{TimeRange, UnixNanos};
use clew_proto::tempopb;
use http::HeaderMap;

use super::params::parse_scoped_query;
use crate::http::error::ApiError;
use crate::http::partial::is_from_alert_rule;
use crate::http::query_string::{QueryParams, saturating_nanos};

/// Parses a request for series or, with `instant`, for one value over the whole range.
pub(crate) fn parse_metrics(
    parameters: &QueryParams,
    limits: &QueryConfig,
    now: UnixNanos,
    instant: bool,
) -> Result<MetricsRequest, ApiError> {
    let (start, end) = parse_bounds(parameters, now)?;
    let request = MetricsParams {
        query: parse_scoped_query(parameters, limits)?.unwrap_or_default(),
        start: Some(start),
        end: Some(end),
        step: if instant { None } else { parameters.step()?.map(saturating_nanos) },
        exemplars: if instant { 0 } else { parameters.integer("exemplars", 0..)?.unwrap_or(0) },
        series: parameters.integer("maxSeries", 0..)?.unwrap_or(0),
        instant,
    };
    let mut request = request.check(limits, now)?;
    if parameters.flag("estimate")? {
        request.sampling = MetricsSampling::Estimate;
    }
    Ok(request)
}

/// The request as it is run for this client. An alert rule never gets an estimate, although its query
/// may have been copied from a panel that allows one.
pub(crate) fn for_client(request: MetricsRequest, headers: &HeaderMap) -> MetricsRequest {
    match is_from_alert_rule(headers) {
        true => MetricsRequest { sampling: MetricsSampling::Never, ..request },
        false => request,
    }
}

/// Converts a request from gRPC.
pub(crate) fn parse_grpc_range(
    request: tempopb::QueryRangeRequest,
    limits: &QueryConfig,
    now: UnixNanos,
) -> Result<MetricsRequest, ApiError> {
    let request = MetricsParams {
        query: request.query.into(),
        start: unless_zero(request.start),
        end: unless_zero(request.end),
        step: unless_zero(request.step),
        exemplars: request.exemplars,
        series: request.max_series,
        instant: request.instant.unwrap_or(false),
    };
    Ok(request.check(limits, now)?)
}

/// In a message, zero means "not set".
fn unless_zero(number: u64) -> Option<u64> {
    (number != 0).then_some(number)
}

/// The time range of a query. The default is the last hour.
fn parse_bounds(parameters: &QueryParams, now: UnixNanos) -> Result<(u64, u64), ApiError> {
    let TimeRange { start, end } = parameters.time_range()?.resolve(now, DEFAULT_LOOKBACK);
    Ok((start.0, end.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;
    const MILLI: u64 = 1_000_000;
    const NOW: UnixNanos = UnixNanos::from_seconds(10_000);

    fn parse(query: &str) -> Result<MetricsRequest, ApiError> {
        parse_metrics(&QueryParams::parse(query).unwrap(), &QueryConfig::default(), NOW, false)
    }

    #[test]
    fn steps_end_at_multiples_and_cover_the_range() {
        let request = parse("q={}|rate()&start=1003&end=1062&step=15").unwrap();
        let ends: Vec<u64> =
            (0..request.grid.count()).map(|step| request.grid.step_end(step) / SECOND).collect();
        assert_eq!(ends, [990, 1005, 1020, 1035, 1050, 1065]);
        assert_eq!((request.window, request.exemplars, request.series), (15 * SECOND, 100, 0));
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
            let request = parse(&format!("q={{}}|rate()&{query}")).unwrap();
            assert_eq!(request.grid.count(), count, "{query}");
            if count == 1 {
                assert_eq!(
                    request.window,
                    request.grid.until() - request.grid.after() - 1,
                    "{query}"
                );
            }
        }
    }

    #[test]
    fn an_instant_query_has_one_step_with_both_ends() {
        let parameters = QueryParams::parse("query={}|rate()&start=100&end=160").unwrap();
        let request = parse_metrics(&parameters, &QueryConfig::default(), NOW, true).unwrap();
        assert_eq!((request.grid.count(), request.window, request.exemplars), (1, 60 * SECOND, 0));
        let at = [100 * SECOND - 1, 100 * SECOND, 160 * SECOND, 160 * SECOND + 1];
        assert_eq!(at.map(|time| request.grid.step_at(time) == 0), [false, true, true, false]);
    }

    #[test]
    fn grpc_requests_equal_http_parameters() {
        let limits = QueryConfig::default();
        let request = tempopb::QueryRangeRequest {
            query: "{}|rate()".to_owned(),
            start: 1_003 * SECOND,
            end: 1_062 * SECOND,
            step: 15 * SECOND,
            ..tempopb::QueryRangeRequest::default()
        };
        let found = parse_grpc_range(request.clone(), &limits, NOW);
        assert_eq!(found, parse("q={}|rate()&start=1003&end=1062&step=15"));
        let request = tempopb::QueryRangeRequest { query: request.query, ..Default::default() };
        assert_eq!(parse_grpc_range(request, &limits, NOW), parse("q={}|rate()"));
    }

    #[test]
    fn times_come_in_many_forms() {
        for (text, nanos) in [
            ("now-1m", NOW.0 - 60 * SECOND),
            ("100", 100 * SECOND),
            ("100.5", 100 * SECOND + SECOND / 2),
            ("100000000001", 100_000_000_001),
            ("1970-01-01T00:01:40Z", 100 * SECOND),
        ] {
            let found = parse_bounds(&QueryParams::from_pairs([("start", text.to_owned())]), NOW);
            assert_eq!(found, Ok((nanos, NOW.0)), "{text}");
        }
        let default = parse("q={}|rate()").unwrap();
        assert_eq!(default.grid.until(), NOW.0.next_multiple_of(15 * SECOND));
        assert_eq!(default.grid.step(), 15 * SECOND);
        let since = parse("q={}|rate()&since=60s").unwrap();
        assert_eq!(since.grid.step(), 250 * MILLI);
    }

    #[test]
    fn errors_name_the_parameter_and_valid_values() {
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
            let error = parse(query).unwrap_err();
            assert!(error.message.contains(part), "{query}: {}", error.message);
            assert_eq!(error.status, http::StatusCode::BAD_REQUEST);
        }
    }
}
