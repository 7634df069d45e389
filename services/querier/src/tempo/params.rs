//! Parses and validates the parameters of requests by the rules of the Tempo API. Every error is a
//! 400 that names the parameter.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_api::params::{ParamError, TimeBounds, TimeExpr, TimeRangeParams};
use clew_coordinator::request::metrics::check_length;
use clew_coordinator::request::{SearchRequest, TagNamesQuery, TagScope, TagValuesQuery};
use clew_coordinator::{QueryConfig, TenantLimit};
use clew_engine::{SpanPruner, may_look_for_id};
use clew_model::time::SECOND_NANOS;
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_proto::tempopb;
use clew_runtime::units::HumanDuration;
use clew_traceql::ParsedQuery;

use super::logfmt;
use super::paging::{PageParams, is_page_parameter};
use super::tag_path::TagInPath;
use crate::http::error::ApiError;
use crate::http::query_string::{QueryParams, saturating_nanos};
use crate::scope::{restrict_query, restrict_tag_filter};

/// Parameters of a search that are never interpreted as tags.
const RESERVED: [&str; 10] = [
    "q",
    "explain",
    "tags",
    "minDuration",
    "maxDuration",
    "limit",
    "spss",
    "start",
    "end",
    "since",
];

const MILLI: u64 = 1_000_000;
const TAGS_AND_QUERY: &str = "invalid request: can't specify tags and q in the same query";

/// Parses the trace ID in a path.
pub(crate) fn parse_trace_id(segment: &str) -> Result<TraceId, ApiError> {
    TraceId::parse_padded(segment).map_err(|error| ApiError::bad_request(error.to_string()))
}

/// Validates the time range of a look-up by ID. It is not used, because the trace may have spans
/// outside of it.
pub(crate) fn check_trace_range(parameters: &QueryParams, now: UnixNanos) -> Result<(), ApiError> {
    resolve_trace_range(parse_ends(parameters)?, now).map(drop)
}

pub(crate) fn resolve_trace_range(
    ends: TimeRangeParams,
    now: UnixNanos,
) -> Result<Option<TimeRange>, ApiError> {
    let TimeBounds { start, end } = ends.bounds(now);
    match (start.map(|start| start.0), end.map(|end| end.0)) {
        (None, None) => Ok(None),
        (Some(start), Some(end)) if end <= start => Err(reversed_range(start, end)),
        (start, end) => Ok(Some(TimeRange {
            start: UnixNanos(start.unwrap_or(0)),
            end: inclusive_end(end.unwrap_or(u64::from(u32::MAX) * SECOND_NANOS)),
        })),
    }
}

/// Which spans of a trace to keep, or `None` if there is no filter.
pub(crate) fn parse_prune(
    parameters: &QueryParams,
    limits: &QueryConfig,
) -> Result<Option<SpanPruner>, ApiError> {
    let Some(query) = parse_expression(parameters, &["q"], limits)? else { return Ok(None) };
    if query.trim().is_empty() {
        return Ok(None);
    }
    // Without the hierarchy, the number of ancestors is not even parsed.
    let up = match parameters.flag("keep_hierarchy")? {
        true => parse_depth(parameters, "ancestor_depth", None)?,
        false => Some(0),
    };
    let down = parse_depth(parameters, "match_depth", Some(0))?;
    let pruner = SpanPruner::new(&query, up, down);
    pruner.map(Some).map_err(|error| ApiError::bad_request(error.to_string()))
}

/// A number of generations, where -1 means all.
fn parse_depth(
    parameters: &QueryParams,
    name: &str,
    default: Option<u32>,
) -> Result<Option<u32>, ApiError> {
    match parameters.integer(name, -1i64..)? {
        None => Ok(default),
        Some(-1) => Ok(None),
        Some(hops) => Ok(Some(u32::try_from(hops).unwrap_or(u32::MAX))),
    }
}

pub(crate) fn parse_search(
    parameters: &QueryParams,
    limits: &QueryConfig,
    now: UnixNanos,
) -> Result<SearchRequest, ApiError> {
    let query = parse_scoped_query(parameters, limits)?;
    let tags = search_tags(parameters, query.is_some())?;
    let is_tag = |name: &str| parameters.get("tags").is_none() && tags.contains_key(name);
    let page = PageParams::parse(parameters, is_tag)?;
    let range = parse_search_range(parameters)?;
    let mut request = SearchRequest {
        tags,
        query: query.unwrap_or_default(),
        min_duration_nanos: parameters.duration("minDuration")?.map_or(0, saturating_nanos),
        max_duration_nanos: parameters.duration("maxDuration")?.map_or(0, saturating_nanos),
        range: resolve_range(range, page.first_page_time(range.end, now))?,
        limit: match parameters.integer::<i64>("limit", ..)? {
            None => limits.default_limit,
            Some(limit) if limit <= 0 => {
                return Err(ApiError::bad_request("invalid limit: must be a positive number"));
            }
            Some(limit) => u32::try_from(limit).unwrap_or(u32::MAX),
        },
        spans_per_spanset: match parameters.integer::<i64>("spss", ..)? {
            // Tempo's command line sends zero for "not set".
            None | Some(0) => limits.default_spans_per_spanset,
            Some(spss) => u32::try_from(spss).map_err(|_| {
                ApiError::bad_request("invalid spss: must be a non-negative number")
            })?,
        },
        ..SearchRequest::default()
    };
    request.page = page.resolve(&request)?;
    request.searched_after = page.searched_after();
    check_search(&request, limits)?;
    Ok(request)
}

pub(crate) fn check_search(request: &SearchRequest, limits: &QueryConfig) -> Result<(), ApiError> {
    let SearchRequest { min_duration_nanos, max_duration_nanos, limit, spans_per_spanset, .. } =
        *request;
    if max_duration_nanos != 0 && max_duration_nanos < min_duration_nanos {
        return Err(ApiError::bad_request("invalid maxDuration: must be greater than minDuration"));
    }
    if limits.limit_max != 0 && limit > limits.limit_max {
        let max = limits.limit_max;
        return Err(ApiError::bad_request(format!("limit {limit} exceeds max limit {max}")));
    }
    if limits.spans_per_spanset_max != 0 && spans_per_spanset > limits.spans_per_spanset_max {
        let max = limits.spans_per_spanset_max;
        return Err(ApiError::bad_request(format!(
            "spss {spans_per_spanset} exceeds max spss {max}"
        )));
    }
    check_range(request.range, limits.search_range_max).or_else(|too_long| {
        // Nobody knows how old an ID is. Value indexes make the cost of most such searches nearly
        // independent of their range, and the timeout limits the others.
        match may_look_for_id(&request.query) {
            true => check_range(
                request.range,
                limits.tenant_search_range_max.unwrap_or(HumanDuration::seconds(0)),
            ),
            false => Err(too_long),
        }
    })
}

pub(super) fn check_range(
    range: Option<TimeRange>,
    longest: HumanDuration,
) -> Result<(), ApiError> {
    let Some(range) = range else { return Ok(()) };
    let (start, end) = (range.start.as_seconds(), range.end.as_seconds());
    if !longest.0.is_zero() && end.saturating_sub(start) > longest.0.as_secs() {
        let (limit, length) = (TenantLimit::SearchRange, HumanDuration::seconds(end - start));
        let message = format!(
            "range specified by start and end exceeds {longest} ({limit}). received start={start} \
             end={end}, which is {length}"
        );
        return Err(ApiError::bad_request(message).with_limit(limit));
    }
    Ok(())
}

fn search_tags(
    parameters: &QueryParams,
    has_query: bool,
) -> Result<BTreeMap<String, String>, ApiError> {
    if let Some(text) = parameters.get("tags") {
        if has_query {
            return Err(ApiError::bad_request(TAGS_AND_QUERY));
        }
        return logfmt::parse(text)
            .map_err(|error| ApiError::bad_request(format!("invalid tags: {error}")));
    }
    // Clients from before `tags` and `q` send every tag as a separate parameter.
    if has_query || ["start", "end"].iter().any(|name| parameters.get(name).is_some()) {
        return Ok(BTreeMap::new());
    }
    let mut tags = BTreeMap::new();
    for (name, value) in parameters.iter() {
        let is_reserved = RESERVED.contains(&name) || is_page_parameter(name, value);
        if !is_reserved && name != "query" && !name.is_empty() && !value.is_empty() {
            tags.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }
    Ok(tags)
}

/// Converts a search from gRPC.
pub(crate) fn parse_grpc_search(
    request: tempopb::SearchRequest,
    limits: &QueryConfig,
) -> Result<SearchRequest, ApiError> {
    if !request.tags.is_empty() && !request.query.is_empty() {
        return Err(ApiError::bad_request(TAGS_AND_QUERY));
    }
    check_length(&request.query, limits)?;
    let request = SearchRequest {
        query: request.query.into(),
        tags: request.tags,
        min_duration_nanos: u64::from(request.min_duration_ms) * MILLI,
        max_duration_nanos: u64::from(request.max_duration_ms) * MILLI,
        range: range_in_seconds(request.start, request.end)?,
        limit: unless_zero(request.limit, limits.default_limit),
        spans_per_spanset: unless_zero(
            request.spans_per_span_set,
            limits.default_spans_per_spanset,
        ),
        ..SearchRequest::default()
    };
    check_search(&request, limits)?;
    Ok(request)
}

/// Converts a request for names from gRPC.
pub(crate) fn parse_grpc_tag_names(
    request: tempopb::SearchTagsRequest,
    limits: &QueryConfig,
) -> Result<TagNamesQuery, ApiError> {
    check_length(&request.query, limits)?;
    Ok(TagNamesQuery {
        scope: parse_scope(&request.scope)?,
        query: request.query,
        range: range_in_seconds(request.start, request.end)?,
        limit: request.max_tags_per_scope,
        may_sample: false,
    })
}

/// Converts a request for values from gRPC.
pub(crate) fn parse_grpc_tag_values(
    request: tempopb::SearchTagValuesRequest,
    limits: &QueryConfig,
) -> Result<TagValuesQuery, ApiError> {
    check_length(&request.query, limits)?;
    Ok(TagValuesQuery {
        tag: request.tag_name,
        decoded_again: None,
        query: request.query,
        range: range_in_seconds(request.start, request.end)?,
        limit: request.max_tag_values,
    })
}

/// In a message, zero means "not set".
const fn unless_zero(number: u32, default: u32) -> u32 {
    if number == 0 { default } else { number }
}

fn parse_scope(name: &str) -> Result<TagScope, ApiError> {
    TagScope::parse(name)
        .ok_or_else(|| ApiError::bad_request(format!("invalid scope: {}", name.escape_debug())))
}

pub(crate) fn parse_tag_names(
    parameters: &QueryParams,
    limits: &QueryConfig,
    now: UnixNanos,
) -> Result<TagNamesQuery, ApiError> {
    Ok(TagNamesQuery {
        scope: parse_scope(parameters.get("scope").unwrap_or_default())?,
        query: parse_tag_filter(parameters, limits)?,
        range: resolve_range(parse_search_range(parameters)?, now)?,
        limit: parse_lenient_limit(parameters),
        may_sample: parameters.flag("sample")?,
    })
}

pub(crate) fn parse_tag_values(
    parameters: &QueryParams,
    TagInPath { tag, decoded_again }: TagInPath,
    limits: &QueryConfig,
    now: UnixNanos,
) -> Result<TagValuesQuery, ApiError> {
    Ok(TagValuesQuery {
        tag,
        decoded_again,
        query: parse_tag_filter(parameters, limits)?,
        range: resolve_range(parse_search_range(parameters)?, now)?,
        limit: parse_lenient_limit(parameters),
    })
}

/// The TraceQL of a search or a metrics query, limited to `environment` and `namespace`.
pub(crate) fn parse_scoped_query(
    parameters: &QueryParams,
    limits: &QueryConfig,
) -> Result<Option<ParsedQuery>, ApiError> {
    let query = parse_expression(parameters, &["q", "query"], limits)?;
    query.map(|query| restrict_query(query.into(), &parameters.scope())).transpose()
}

fn parse_tag_filter(parameters: &QueryParams, limits: &QueryConfig) -> Result<String, ApiError> {
    let query = parse_expression(parameters, &["q"], limits)?;
    restrict_tag_filter(query.unwrap_or_default(), &parameters.scope())
}

/// The first of these parameters that is set, as TraceQL.
pub(crate) fn parse_expression(
    parameters: &QueryParams,
    names: &[&str],
    limits: &QueryConfig,
) -> Result<Option<String>, ApiError> {
    let Some(text) = names.iter().find_map(|name| parameters.get(name)) else { return Ok(None) };
    check_length(text, limits)?;
    Ok(Some(text.to_owned()))
}

/// `start` and `end`. Like Tempo, this refuses times whose seconds do not fit into 32 bits.
pub(crate) fn parse_ends(parameters: &QueryParams) -> Result<TimeRangeParams, ApiError> {
    let parse = |name: &str, text: &str| match TimeExpr::parse_plausible(name, text)? {
        TimeExpr::At(time) if u32::try_from(time.as_seconds()).is_err() => {
            Err(ParamError::invalid(name, text, TimeExpr::ADVICE))
        }
        time => Ok(time),
    };
    let (start, end) =
        (parameters.parse_with("start", parse)?, parameters.parse_with("end", parse)?);
    Ok(TimeRangeParams { start, end, since: None })
}

/// The time range of a search. As in Tempo, 0 means "not set".
pub(crate) fn parse_search_range(parameters: &QueryParams) -> Result<TimeRangeParams, ApiError> {
    const NOW: TimeExpr = TimeExpr::Ago(Duration::ZERO);
    let since = parameters.duration("since")?;
    // Clients rely on `since` to override a range that they also send.
    let is_overridden = since.is_some() && parameters.get("start").is_some();
    let given = if is_overridden { TimeRangeParams::default() } else { parse_ends(parameters)? };
    let [start, end] = [given.start, given.end]
        .map(|time| time.filter(|time| *time != TimeExpr::At(UnixNanos(0))));
    // Tempo refuses an absolute start without an end.
    let ends_now = since.is_some() || start.is_some_and(TimeExpr::is_relative);
    Ok(TimeRangeParams { start, end: end.or(ends_now.then_some(NOW)), since })
}

/// `None` stands for all data.
fn resolve_range(given: TimeRangeParams, now: UnixNanos) -> Result<Option<TimeRange>, ApiError> {
    let range = closed_range(given.bounds(now))?;
    let is_relative = matches!(given.end, Some(TimeExpr::Ago(_)));
    Ok(if is_relative { range } else { range.map(with_last_second) })
}

fn range_in_seconds(start: u32, end: u32) -> Result<Option<TimeRange>, ApiError> {
    let [start, end] =
        [start, end].map(|time| (time != 0).then(|| UnixNanos::from_seconds(time.into())));
    Ok(closed_range(TimeBounds { start, end })?.map(with_last_second))
}

/// Either both ends are set or none.
fn closed_range(bounds: TimeBounds) -> Result<Option<TimeRange>, ApiError> {
    match (bounds.start, bounds.end) {
        (None, None) => Ok(None),
        (Some(start), Some(end)) if end < start => Err(reversed_range(start.0, end.0)),
        (Some(start), Some(end)) => Ok(Some(TimeRange { start, end })),
        _ => Err(ApiError::bad_request(
            "please provide non-zero values for http parameters start and end",
        )),
    }
}

fn with_last_second(range: TimeRange) -> TimeRange {
    TimeRange { end: inclusive_end(range.end.0), ..range }
}

fn reversed_range(start: u64, end: u64) -> ApiError {
    let (start, end) = (start / SECOND_NANOS, end / SECOND_NANOS);
    ApiError::bad_request(format!(
        "http parameter start must be before end. received start={start} end={end}"
    ))
}

/// A range that ends at a whole second includes that second.
fn inclusive_end(end: u64) -> UnixNanos {
    let rest_of_second = if end.is_multiple_of(SECOND_NANOS) { SECOND_NANOS - 1 } else { 0 };
    UnixNanos(end.saturating_add(rest_of_second))
}

/// Numbers in tag requests are parsed leniently: invalid text means no limit.
fn parse_lenient_limit(parameters: &QueryParams) -> u32 {
    parameters.integer("limit", 0..).ok().flatten().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixNanos = UnixNanos::from_seconds(1_000_000);

    fn parse(query: &str) -> Result<SearchRequest, ApiError> {
        parse_search(&QueryParams::parse(query).unwrap(), &QueryConfig::default(), NOW)
    }

    #[test]
    fn searches_are_read() {
        let found = parse("q=%7B%7D&limit=7&spss=0&start=10&end=20&minDuration=1ms").unwrap();
        assert_eq!(found.query.text(), "{}");
        assert_eq!((found.limit, found.spans_per_spanset), (7, 3));
        assert_eq!(found.min_duration_nanos, 1_000_000);
        let range = found.range.unwrap();
        assert_eq!((range.start.0, range.end.0), (10 * SECOND_NANOS, 21 * SECOND_NANOS - 1));
        let found = parse("").unwrap();
        assert_eq!((found.limit, found.spans_per_spanset, found.range), (20, 3, None));
        assert!(found.query.text().is_empty() && found.tags.is_empty());
        assert_eq!(parse("start=0&end=0").unwrap().range, None);
        assert!(parse("start=1&end=604801").is_ok());
        let in_seconds = parse("q={}&start=1735689600&end=1735693200&minDuration=90s");
        assert_eq!(
            parse("q={}&start=2025-01-01T00:00:00Z&end=1735693200000&minDuration=1.5+minutes"),
            in_seconds
        );
        let range = parse("start=1.5&end=2.25").unwrap().range.unwrap();
        assert_eq!((range.start.0, range.end.0), (1_500 * MILLI, 2_250 * MILLI));
        let since = parse("since=1h").unwrap().range.unwrap();
        assert_eq!((since.start.as_seconds(), since.end), (1_000_000 - 3_600, NOW));
        assert_eq!(parse("start=now-1h").unwrap().range, Some(since));
        assert_eq!(parse("since=10s&end=20"), parse("start=10&end=20"));
    }

    #[test]
    fn grpc_requests_equal_http_parameters() {
        let limits = QueryConfig::default();
        let request = tempopb::SearchRequest {
            query: "{}".to_owned(),
            limit: 7,
            start: 10,
            end: 20,
            min_duration_ms: 1,
            ..tempopb::SearchRequest::default()
        };
        let found = parse_grpc_search(request.clone(), &limits);
        assert_eq!(found, parse("q={}&limit=7&start=10&end=20&minDuration=1ms"));
        assert_eq!(parse_grpc_search(tempopb::SearchRequest::default(), &limits), parse(""));
        for (request, part) in [
            (tempopb::SearchRequest { end: 5, ..request.clone() }, "start=10 end=5"),
            (tempopb::SearchRequest { limit: u32::MAX, ..request.clone() }, "exceeds max limit"),
            (tempopb::SearchRequest { query: "a".repeat((128 << 10) + 1), ..request }, "too long"),
        ] {
            let error = parse_grpc_search(request, &limits).unwrap_err();
            assert!(error.message.contains(part), "{}", error.message);
        }
    }

    #[test]
    fn tags_come_in_two_forms() {
        let tags = |query: &str| parse(query).unwrap().tags.into_iter().collect::<Vec<_>>();
        let pair = |k: &str, v: &str| (k.to_owned(), v.to_owned());
        assert_eq!(tags("tags=a%3Db+c%3D%22d+e%22"), [pair("a", "b"), pair("c", "d e")]);
        assert_eq!(
            tags("service.name=api&limit=5&x=&minDuration=1s&y=1"),
            [pair("service.name", "api"), pair("y", "1")]
        );
        assert_eq!(tags("service.name=api&start=1&end=2"), []);
        assert_eq!(tags("service.name=api&q={}"), []);
    }

    #[test]
    fn every_broken_rule_of_a_search_is_a_400_that_names_it() {
        for (query, part) in [
            ("q={}&tags=a%3Db", "tags and q"),
            ("tags=a%3D1+a%3D2", "a has been set twice"),
            ("tags=%3D", "invalid tags"),
            ("minDuration=abc", "invalid minDuration"),
            ("minDuration=-1s", "invalid minDuration"),
            ("maxDuration=5", "invalid maxDuration"),
            ("minDuration=2s&maxDuration=1s", "invalid maxDuration"),
            ("limit=0", "invalid limit"),
            ("limit=-1", "invalid limit"),
            ("limit=many", "invalid limit"),
            ("limit=1.5", "invalid limit"),
            ("limit=262145", "limit 262145 exceeds max limit 262144"),
            ("limit=99999999999999999999", "invalid limit"),
            ("limit=9999999999", "exceeds max limit"),
            ("spss=-1", "invalid spss"),
            ("spss=x", "invalid spss"),
            ("spss=101", "spss 101 exceeds max spss 100"),
            ("start=1", "start and end"),
            ("end=1", "start and end"),
            ("start=2&end=1", "start=2 end=1"),
            ("start=-1&end=1", "invalid start"),
            ("start=17356896000&end=1735693200", "invalid start"),
            ("start=1&end=2025-13-01T00:00:00Z", "invalid end"),
            ("start=2025-01-01T00:00:00Z&end=3", "start=1735689600 end=3"),
            ("start=1&end=604802", "exceeds 7d"),
            ("since=8d", "exceeds 7d"),
            ("since=soon", "invalid since"),
        ] {
            let error = parse(query).expect_err(query);
            assert_eq!(error.status, 400, "{query}");
            assert!(error.message.contains(part), "{query}: {}", error.message);
        }
        let long = format!("q={}", "a".repeat((128 << 10) + 1));
        assert!(parse(&long).unwrap_err().message.contains("too long"));
    }

    #[test]
    fn a_filter_on_a_trace_is_read_with_its_hops() {
        let parse = |query: &str| {
            parse_prune(&QueryParams::parse(query).unwrap(), &QueryConfig::default())
                .map(|p| p.is_some())
        };
        assert_eq!(parse(""), Ok(false));
        assert_eq!(parse("q=+&keep_hierarchy=perhaps"), Ok(false));
        assert_eq!(parse("q={.a}&keep_hierarchy=T&ancestor_depth=-1&match_depth=2"), Ok(true));
        // This is only parsed if the hierarchy is kept.
        assert_eq!(parse("q={.a}&ancestor_depth=-7"), Ok(true));
        for (query, part) in [
            ("q={.a}&keep_hierarchy=perhaps", "invalid keep_hierarchy"),
            ("q={.a}&keep_hierarchy=true&ancestor_depth=-2", "invalid ancestor_depth"),
            ("q={.a}&match_depth=-2", "invalid match_depth"),
            ("q={.a}&match_depth=x", "invalid match_depth"),
            ("q={.a=}", "parse error at line 1"),
            ("q={}|count()>1", "invalid q"),
            ("q={rootName=`a`}", "invalid q"),
        ] {
            let error = parse(query).expect_err(query);
            assert_eq!(error.status, 400, "{query}");
            assert!(error.message.contains(part), "{query}: {}", error.message);
        }
    }

    #[test]
    fn tag_requests_are_read() {
        let limits = QueryConfig::default();
        let parse =
            |query: &str| parse_tag_names(&QueryParams::parse(query).unwrap(), &limits, NOW);
        let found = parse("scope=span&limit=x&q=%7B&start=1&end=2").unwrap();
        assert_eq!((found.scope, found.limit, found.query.as_str()), (TagScope::Span, 0, "{"));
        assert_eq!(parse("scope=none").unwrap().scope, TagScope::All);
        for (query, part) in [
            ("scope=spam", "invalid scope: spam"),
            ("start=1", "start and end"),
            ("start=3&end=2", "start=3 end=2"),
            ("start=x&end=2", "invalid start"),
        ] {
            let error = parse(query).expect_err(query);
            assert!(error.message.contains(part), "{query}: {}", error.message);
        }
        let tag = TagInPath { tag: ".a".to_owned(), decoded_again: None };
        let values = parse_tag_values(&QueryParams::parse("limit=5").unwrap(), tag, &limits, NOW);
        assert_eq!(values.unwrap().limit, 5);
    }

    #[test]
    fn a_trace_range_may_be_open_but_not_empty() {
        let ends = |query: &str| parse_ends(&QueryParams::parse(query).unwrap());
        let parse = |query: &str| ends(query).and_then(|ends| resolve_trace_range(ends, NOW));
        assert_eq!(parse("").unwrap(), None);
        assert_eq!(parse("start=5").unwrap().unwrap().start.as_seconds(), 5);
        assert_eq!(parse("end=5").unwrap().unwrap().start.as_seconds(), 0);
        assert!(parse("start=5&end=5").is_err());
        assert!(parse("start=5&end=4").is_err());
        assert!(parse("start=a").is_err());
        assert!(parse_trace_id("xyz").unwrap_err().message.contains("position 1"));
        assert!(parse_trace_id(&"1".repeat(33)).is_err());
        assert!(parse_trace_id("ABC").is_ok());
    }
}
