//! The parameters of Zipkin's search, as TraceQL.

use std::time::Duration;

use clew_model::{TimeRange, UnixNanos};
use clew_traceql::conditions::escape_regex;
use clew_traceql::{CompareOp, FieldExpr, FieldRef, Intrinsic, SpanStatus, Static};
use clew_zipkin::keys;

use super::remote_service_fields;
use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;
use crate::trace_reader::TraceReader;
use crate::trace_reader::conditions::{compare_intrinsic, equals_text, is_service};

const LIMIT_DEFAULT: u64 = 10;
const LOOKBACK_DEFAULT: Duration = Duration::from_secs(24 * 3_600);

/// The most terms of an `annotationQuery`.
const TERMS_MAX: usize = 20;

/// A search without its service and its range.
pub(super) struct ZipkinSearch {
    /// In TraceQL. As in Zipkin, each may hold for another span of the service.
    conditions: Vec<String>,
    pub(super) limit: u32,
}

impl ZipkinSearch {
    pub(super) fn parse(params: &QueryParams) -> Result<ZipkinSearch, ApiError> {
        let mut conditions = Vec::new();
        if let Some(name) = params.get("spanName").filter(|name| !name.eq_ignore_ascii_case("all"))
        {
            conditions.push(equals_in_any_case(&FieldRef::intrinsic(Intrinsic::Name), name));
        }
        if let Some(name) = params.get("remoteServiceName") {
            let either = remote_service_fields().map(|field| equals_in_any_case(&field, name));
            conditions.push(either.join(" || "));
        }
        let terms = params.get("annotationQuery").unwrap_or_default().split(" and ");
        let terms: Vec<FieldExpr> = terms.filter_map(parse_term).take(TERMS_MAX + 1).collect();
        if terms.len() > TERMS_MAX {
            let message = format!("annotationQuery has more than {TERMS_MAX} terms");
            return Err(ApiError::bad_request(message));
        }
        conditions.extend(terms.iter().chain(&parse_durations(params)?).map(ToString::to_string));
        let limit = params.integer("limit", 1u64..)?.unwrap_or(LIMIT_DEFAULT);
        Ok(ZipkinSearch { conditions, limit: u32::try_from(limit).unwrap_or(u32::MAX) })
    }

    /// The query for spans of one of `services`, or of any service if there are none.
    pub(super) fn to_traceql(&self, services: &[String]) -> String {
        let service = FieldExpr::or(services.iter().map(|name| is_service(name)));
        let to_spanset = |condition: &String| match services {
            [] => format!("{{ {condition} }}"),
            _ => format!("{{ ({service}) && ({condition}) }}"),
        };
        match (self.conditions.as_slice(), services) {
            ([], []) => "{}".to_owned(),
            ([], _) => format!("{{ {service} }}"),
            (conditions, _) => conditions.iter().map(to_spanset).collect::<Vec<_>>().join(" && "),
        }
    }
}

/// The `lookback` milliseconds before `endTs`.
pub(super) fn parse_range(
    reader: &TraceReader<'_>,
    params: &QueryParams,
) -> Result<TimeRange, ApiError> {
    let to_nanos = |millis: u64| millis.saturating_mul(1_000_000);
    let now = reader.api.deps.clock.now_unix();
    let end = params.integer("endTs", 1u64..)?.map_or(now, |millis| UnixNanos(to_nanos(millis)));
    Ok(match params.integer("lookback", 1u64..)? {
        Some(millis) => TimeRange { start: end.saturating_sub(Duration::from_millis(millis)), end },
        None => reader.default_range(end, LOOKBACK_DEFAULT),
    })
}

/// `key=value` is a tag. A word alone is an annotation, or the key of a tag.
fn parse_term(term: &str) -> Option<FieldExpr> {
    let (key, value) = term.split_once('=').unwrap_or((term, ""));
    let (key, value) = (key.trim(), value.trim());
    if key.is_empty() {
        return None;
    }
    let has_status =
        |status| compare_intrinsic(Intrinsic::Status, CompareOp::Eq, Static::Status(status));
    let is = |field, text: &str| compare_intrinsic(field, CompareOp::Eq, Static::string(text));
    let has_text = |field| match value {
        "" => compare_intrinsic(field, CompareOp::Ne, Static::string("")),
        _ => is(field, value),
    };
    let attribute = FieldRef::attribute(None, key);
    let mut ways = match value {
        "" => vec![
            FieldExpr::compare(attribute, CompareOp::Ne, Static::Nil),
            is(Intrinsic::EventName, key),
        ],
        _ => vec![equals_text(attribute, value)],
    };
    // These tags are not stored as attributes.
    ways.extend(match (key, value) {
        (keys::ERROR, "") | (keys::STATUS_CODE, "ERROR") => Some(has_status(SpanStatus::Error)),
        (keys::ERROR, _) => Some(FieldExpr::and([
            has_status(SpanStatus::Error),
            is(Intrinsic::StatusMessage, value),
        ])),
        (keys::STATUS_CODE, "OK") => Some(has_status(SpanStatus::Ok)),
        (keys::SCOPE_NAME, _) => Some(has_text(Intrinsic::InstrumentationName)),
        (keys::SCOPE_VERSION, _) => Some(has_text(Intrinsic::InstrumentationVersion)),
        _ => None,
    });
    Some(FieldExpr::or(ways))
}

fn parse_durations(params: &QueryParams) -> Result<Option<FieldExpr>, ApiError> {
    let bound = |op, micros: u64| {
        let nanos = i64::try_from(micros.saturating_mul(1_000)).unwrap_or(i64::MAX);
        compare_intrinsic(Intrinsic::Duration, op, Static::Duration(nanos))
    };
    match (params.integer("minDuration", 1u64..)?, params.integer("maxDuration", 1u64..)?) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(ApiError::bad_request("maxDuration is only valid with minDuration")),
        (Some(min), Some(max)) if max < min => {
            Err(ApiError::bad_request("maxDuration is less than minDuration"))
        }
        (Some(min), max) => {
            // Durations are shown in whole microseconds, rounded down.
            let below = max.map(|max| bound(CompareOp::Lt, max.saturating_add(1)));
            Ok(Some(FieldExpr::and([bound(CompareOp::Ge, min)].into_iter().chain(below))))
        }
    }
}

/// Zipkin stores names in lower case, so its users ask for that.
fn equals_in_any_case(field: &FieldRef, text: &str) -> String {
    let pattern = format!("(?i){}", escape_regex(text));
    format!("{field} =~ {}", FieldExpr::Literal(Static::string(&pattern)))
}
