//! The parameters of Jaeger's requests. Every error is a 400 that names the parameter.

use std::fmt::Display;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use clew_api::params::{parse_bool, parse_integer};
use clew_coordinator::QueryConfig;
use clew_model::time::{parse_duration, parse_timestamp};
use clew_model::{TraceId, UnixNanos};
use clew_traceql::SpanKind;
use http::request::Parts;
use http::{Method, StatusCode};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;

/// The number of traces that a search returns if it names none, as in Jaeger.
const DEFAULT_LIMIT: u32 = 100;

/// Names and values in their original order. API v3 spells each name in two ways, such as
/// `serviceName` and `service_name`, so look-ups ignore case and underscores.
pub(super) struct JaegerParams(Vec<(String, String)>);

impl JaegerParams {
    /// Reads the URL and, after POST, a body such as `{"query": {"serviceName": "shop"}}`.
    pub(super) async fn read(
        head: &Parts,
        body: Body,
        limits: &QueryConfig,
    ) -> Result<JaegerParams, ApiError> {
        let in_url = QueryParams::from_url(&head.uri)?;
        let mut pairs: Vec<_> =
            in_url.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        if head.method == Method::POST {
            let max = limits.expression_bytes_max;
            let body = to_bytes(body, max.as_usize()).await.map_err(|_| {
                let message = format!("cannot read the body, which may have {max} at most");
                ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, message)
            })?;
            pairs.extend(parse_body(&body)?);
        }
        Ok(JaegerParams(pairs))
    }

    /// The values with this name that are not empty.
    pub(super) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let found = self.0.iter().filter(move |(given, _)| is_same_name(given, name));
        found.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    }

    pub(super) fn get<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        self.all(name).next()
    }

    pub(super) fn require<'a>(&'a self, name: &'a str) -> Result<&'a str, ApiError> {
        self.get(name).ok_or_else(|| required(name))
    }

    /// Parses the first value with this name. `advice` says what is expected.
    pub(super) fn parse<T>(
        &self,
        name: &str,
        advice: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, ApiError> {
        let parse = |text: &str| parse(text.trim()).ok_or_else(|| invalid(name, text, advice));
        self.get(name).map(parse).transpose()
    }

    /// A time in microseconds since 1970.
    pub(super) fn time_in_micros(&self, name: &str) -> Result<Option<UnixNanos>, ApiError> {
        let advice = "use microseconds since 1970";
        self.parse(name, advice, |text| parse_unix_time(text, 1_000))
    }

    /// A time in milliseconds since 1970.
    pub(super) fn time_in_millis(&self, name: &str) -> Result<Option<UnixNanos>, ApiError> {
        let advice = "use milliseconds since 1970";
        self.parse(name, advice, |text| parse_unix_time(text, 1_000_000))
    }

    /// A time as in RFC 3339. Go's clients send the year 1 for "no time".
    pub(super) fn timestamp(&self, name: &str) -> Result<Option<UnixNanos>, ApiError> {
        self.parse(name, "use a time such as 2026-01-31T12:00:00Z", |text| {
            let is_zero = text.starts_with("0001-01-01T");
            if is_zero { Some(UnixNanos(0)) } else { parse_timestamp(text).ok() }
        })
    }

    /// A duration with a unit. As in Jaeger, zero is the same as none.
    pub(super) fn duration(&self, name: &str) -> Result<Option<Duration>, ApiError> {
        let advice = "use a duration such as 500us, 100ms or 1.2s";
        let duration = self.parse(name, advice, |text| parse_duration(text).ok())?;
        Ok(duration.filter(|duration| !duration.is_zero()))
    }

    /// A number of milliseconds, or a duration with a unit. Zero is the same as none.
    pub(super) fn duration_in_millis(&self, name: &str) -> Result<Option<Duration>, ApiError> {
        let duration = self.parse(name, "use milliseconds", |text| {
            text.parse().ok().map(Duration::from_millis).or_else(|| parse_duration(text).ok())
        })?;
        Ok(duration.filter(|duration| !duration.is_zero()))
    }

    /// The maximum number of traces, under the first of `names` that is set.
    pub(super) fn limit(&self, names: &[&str]) -> Result<u32, ApiError> {
        let Some(name) = names.iter().find(|name| self.get(name).is_some()) else {
            return Ok(DEFAULT_LIMIT);
        };
        let limit =
            self.parse(name, "use a number of traces", |text| parse_integer(name, text, 0..).ok())?;
        Ok(limit.filter(|limit| *limit > 0).unwrap_or(DEFAULT_LIMIT))
    }

    /// A boolean in any spelling that Go's parser accepts.
    pub(super) fn flag(&self, name: &str) -> Result<bool, ApiError> {
        let flag = self.parse(name, "use true or false", |text| parse_bool(name, text).ok())?;
        Ok(flag.unwrap_or(false))
    }

    /// Whether the JSON is to be indented.
    pub(super) fn is_pretty(&self) -> bool {
        self.get("prettyPrint").is_some_and(|value| value != "false")
    }

    /// The kinds in all parameters `spanKind`.
    pub(super) fn span_kinds(&self) -> Result<Vec<SpanKind>, ApiError> {
        let advice = "use server, client, producer, consumer, internal or unspecified";
        let parse = |text| parse_span_kind(text).ok_or_else(|| invalid("spanKind", text, advice));
        self.all("spanKind").map(parse).collect()
    }

    /// The tags in all parameters with this name, which are JSON objects, and in those of the form
    /// `name[key]=value`.
    pub(super) fn tags(&self, name: &str) -> Result<Vec<(String, String)>, ApiError> {
        let mut tags = Vec::new();
        for text in self.all(name) {
            let malformed = |why: &dyn Display| {
                ApiError::bad_request(format!(
                    "malformed '{name}' parameter, cannot unmarshal JSON: {why}"
                ))
            };
            let object: Option<Map<String, Value>> =
                serde_json::from_str(text).map_err(|error| malformed(&error))?;
            for (key, value) in object.into_iter().flatten() {
                let value = match value {
                    Value::String(text) => text,
                    Value::Number(_) | Value::Bool(_) => value.to_string(),
                    _ => return Err(malformed(&format!("the value of {key:?} is not a string"))),
                };
                tags.push((key, value));
            }
        }
        tags.extend(self.0.iter().filter_map(|(given, value)| {
            let key = given.strip_prefix(name)?.strip_prefix('[')?.strip_suffix(']')?;
            Some((key.to_owned(), value.clone()))
        }));
        Ok(tags)
    }
}

pub(super) fn required(name: &str) -> ApiError {
    ApiError::bad_request(format!("parameter '{name}' is required"))
}

fn invalid(name: &str, text: &str, advice: &str) -> ApiError {
    let text = text.escape_debug();
    ApiError::bad_request(format!("unable to parse param '{name}': \"{text}\"; {advice}"))
}

/// Parses `server` or `SPAN_KIND_SERVER`, in any case.
pub(super) fn parse_span_kind(text: &str) -> Option<SpanKind> {
    let text = text.trim().to_ascii_lowercase();
    SpanKind::from_word(text.strip_prefix("span_kind_").unwrap_or(&text))
}

/// Parses up to 32 hexadecimal digits, in any case.
pub(super) fn parse_trace_id(text: &str) -> Result<TraceId, ApiError> {
    TraceId::parse_padded(text.trim()).map_err(|error| ApiError::bad_request(error.to_string()))
}

/// The trace ID at the end of a path.
pub(super) fn id_in_path(path: &str) -> Result<TraceId, ApiError> {
    parse_trace_id(&decode_path(path.rsplit('/').next().unwrap_or_default())?)
}

pub(super) fn decode_path(text: &str) -> Result<String, ApiError> {
    let decoded = percent_decode_str(text).decode_utf8();
    Ok(decoded.map_err(|_| ApiError::bad_request("the path is not valid UTF-8"))?.into_owned())
}

/// Times that are too early or too late to be represented become the first or the last time.
fn parse_unix_time(text: &str, unit_nanos: u64) -> Option<UnixNanos> {
    let units = u64::try_from(text.parse::<i64>().ok()?).unwrap_or(0);
    Some(UnixNanos(units.saturating_mul(unit_nanos)))
}

fn is_same_name(left: &str, right: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
    }
    letters(left).eq(letters(right))
}

/// The fields of the object `query`, under the names that they have in a URL.
fn parse_body(body: &[u8]) -> Result<Vec<(String, String)>, ApiError> {
    #[derive(serde::Deserialize)]
    struct FindTracesRequest {
        query: Map<String, Value>,
    }
    if body.is_empty() {
        return Ok(Vec::new());
    }
    let request: FindTracesRequest = serde_json::from_slice(body)
        .map_err(|error| ApiError::bad_request(format!("invalid body: {error}")))?;
    let pair = |(name, value): (String, Value)| match value {
        Value::Null => None,
        Value::String(text) => Some((format!("query.{name}"), text)),
        other => Some((format!("query.{name}"), other.to_string())),
    };
    Ok(request.query.into_iter().filter_map(pair).collect())
}
