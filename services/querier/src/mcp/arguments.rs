//! The arguments of a tool call. Models spell names and values in many ways, and all that have one
//! meaning are understood.

use std::collections::BTreeMap;

use clew_api::ScopeQuery;
use clew_api::params::{DEFAULT_LOOKBACK, TimeExpr, TimeRangeParams, format_time};
use clew_model::time::{SECOND_NANOS, format_rfc3339, parse_duration};
use clew_model::{SpanId, TimeRange, TraceId, UnixNanos};
use serde_json::{Map, Value, json};

use super::definition::{ParameterType, ToolDefinition};
use super::tokens::shorten_text;
use crate::http::error::ApiError;

/// Names that the HTTP API or other servers use, in lower case and without separators.
const ALIASES: [(&str, &str); 10] = [
    ("q", "query"),
    ("traceql", "query"),
    ("since", "start"),
    ("from", "start"),
    ("to", "end"),
    ("until", "end"),
    ("servicename", "service"),
    ("env", "environment"),
    ("servicenamespace", "namespace"),
    ("tag", "attribute"),
];

/// Smaller numbers are durations without a unit, and larger ones typos.
const PLAUSIBLE_SECONDS: std::ops::Range<u64> = 100_000_000..1 << 32;

/// A time range, widened to Unix seconds for reports and links.
#[derive(Debug, Clone, Copy)]
pub(super) struct TimeWindow {
    pub(super) start: u64,
    pub(super) end: u64,
    /// Queries use this range, because rounding could push it over a limit.
    pub(super) exact: TimeRange,
}

impl TimeWindow {
    /// The whole minutes that the window overlaps.
    pub(super) const fn whole_minutes(self) -> TimeWindow {
        let (start, end) = (self.start / 60 * 60, self.end.div_ceil(60) * 60);
        let exact =
            TimeRange { start: UnixNanos::from_seconds(start), end: UnixNanos::from_seconds(end) };
        TimeWindow { start, end, exact }
    }

    pub(super) fn range(self) -> TimeRangeParams {
        let TimeRange { start, end } = self.exact;
        TimeRangeParams {
            start: Some(TimeExpr::At(start)),
            end: Some(TimeExpr::At(end)),
            since: None,
        }
    }

    pub(super) fn parameters(self) -> Vec<(&'static str, String)> {
        vec![("start", format_time(self.exact.start)), ("end", format_time(self.exact.end))]
    }

    pub(super) fn to_json(self) -> Value {
        json!({ "start": format_seconds(self.start), "end": format_seconds(self.end) })
    }
}

pub(super) fn format_seconds(seconds: u64) -> String {
    format_rfc3339(UnixNanos::from_seconds(seconds))
}

/// The arguments that are set, as texts, by the names of the tool's parameters.
pub(super) struct ToolArguments {
    values: BTreeMap<&'static str, String>,
    now: UnixNanos,
}

impl ToolArguments {
    pub(super) fn parse(
        tool: &ToolDefinition,
        given: Map<String, Value>,
        now: UnixNanos,
    ) -> Result<ToolArguments, ApiError> {
        let fold = |name: &str| name.replace(['_', '-', '.'], "").to_ascii_lowercase();
        let mut values = BTreeMap::new();
        for (name, value) in given {
            let text = match value {
                // Some clients send every parameter, whether it is set or not.
                Value::Null => continue,
                Value::String(text) if text.trim().is_empty() => continue,
                Value::String(text) => text,
                Value::Number(_) | Value::Bool(_) => value.to_string(),
                _ => return Err(invalid(&name, &value.to_string(), "use a single value")),
            };
            let folded = fold(&name);
            let meant = ALIASES.iter().find(|(alias, _)| *alias == folded);
            let meant = meant.map_or(folded.as_str(), |(_, name)| name);
            let Some(parameter) = tool.all_parameters().find(|it| fold(it.name) == meant) else {
                let known = Vec::from_iter(tool.all_parameters().map(|it| it.name)).join(", ");
                let (tool, name) = (tool.name, shorten_text(&name, 50));
                let message = format!("{tool} has no argument {name:?}; it takes {known}");
                return Err(ApiError::bad_request(message));
            };
            if values.insert(parameter.name, parameter.kind.check(parameter.name, text)?).is_some()
            {
                return Err(ApiError::bad_request(format!("give {} only once", parameter.name)));
            }
        }
        match tool.all_parameters().find(|it| it.is_required && !values.contains_key(it.name)) {
            Some(it) => {
                Err(ApiError::bad_request(format!("{} is required. {}", it.name, it.description)))
            }
            None => Ok(ToolArguments { values, now }),
        }
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn count(&self, name: &str) -> Option<usize> {
        self.text(name)?.parse().ok()
    }

    pub(super) fn is_true(&self, name: &str) -> bool {
        self.text(name) == Some("true")
    }

    pub(super) fn offset(&self) -> usize {
        self.count("offset").unwrap_or(0)
    }

    pub(super) fn scope(&self) -> ScopeQuery {
        let [environment, namespace] =
            ["environment", "namespace"].map(|name| self.text(name).map(str::to_owned));
        ScopeQuery { environment, namespace }
    }

    pub(super) fn set_query(&mut self, query: String) {
        if let Some(given) = self.values.get_mut("query") {
            *given = query;
        }
    }

    pub(super) fn service(&self) -> Option<String> {
        self.text("service").map(str::to_owned)
    }

    pub(super) fn query(&self) -> Option<String> {
        self.text("query").map(str::to_owned)
    }

    pub(super) fn duration_nanos(&self, name: &str) -> Result<Option<u64>, ApiError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let nanos = parse_duration(text).ok().and_then(|it| u64::try_from(it.as_nanos()).ok());
        nanos.map(Some).ok_or_else(|| invalid(name, text, "use a unit, as in 500ms, 2s or 5m"))
    }

    /// From `start` to `end`. By default, the last hour.
    pub(super) fn window(&self) -> Result<TimeWindow, ApiError> {
        let range =
            TimeRangeParams { start: self.time("start")?, end: self.time("end")?, since: None };
        let range = range.resolve(self.now, DEFAULT_LOOKBACK);
        let (start, end) = (range.start.as_seconds(), range.end.0.div_ceil(SECOND_NANOS));
        if range.start >= range.end {
            let [start, end, now] = [start, end, self.now.as_seconds()].map(format_seconds);
            return Err(ApiError::bad_request(format!(
                "start ({start}) must be before end ({end}). A duration such as 15m counts back \
                 from now, which is {now}"
            )));
        }
        Ok(TimeWindow { start, end, exact: range })
    }

    pub(super) fn time(&self, name: &str) -> Result<Option<TimeExpr>, ApiError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        // Models also write `Last 15 Minutes`.
        let time = TimeExpr::parse(name, text)
            .or_else(|_| TimeExpr::parse(name, &text.to_ascii_lowercase()));
        let time = time
            .ok()
            .filter(|time| PLAUSIBLE_SECONDS.contains(&time.resolve(self.now).as_seconds()));
        time.map(Some).ok_or_else(|| {
            let now = format_rfc3339(self.now);
            let advice = format!(
                "use a duration before now such as 15m or 2h, RFC 3339 such as {now} (now), or \
                 Unix time"
            );
            invalid(name, text, &advice)
        })
    }

    pub(super) fn trace_id(&self, name: &str) -> Result<TraceId, ApiError> {
        let text = self.text(name).unwrap_or_default();
        let advice = "use up to 32 hex digits, as diagnose and search_traces return them";
        TraceId::parse_padded(&hex_digits(text)).map_err(|_| invalid(name, text, advice))
    }

    pub(super) fn span_id(&self) -> Result<Option<SpanId>, ApiError> {
        let Some(text) = self.text("span_id") else { return Ok(None) };
        let advice = "use up to 16 hex digits, as trace_outline returns them";
        let id = u64::from_str_radix(&hex_digits(text), 16);
        id.map(|id| Some(SpanId(id.to_be_bytes()))).map_err(|_| invalid("span_id", text, advice))
    }
}

impl ParameterType {
    /// The usual spelling of a value of this type.
    fn check(self, name: &str, text: String) -> Result<String, ApiError> {
        let word = text.trim().to_ascii_lowercase();
        match self {
            ParameterType::Text => Ok(text),
            ParameterType::Count => match word.trim_end_matches(".0").parse::<u32>() {
                Ok(count) => Ok(count.to_string()),
                Err(_) => Err(invalid(name, &text, "use a whole number that is not negative")),
            },
            ParameterType::Flag => match word.as_str() {
                "true" | "yes" | "1" => Ok("true".to_owned()),
                "false" | "no" | "0" => Ok("false".to_owned()),
                _ => Err(invalid(name, &text, "use true or false")),
            },
            ParameterType::Choice(choices) if choices.contains(&word.as_str()) => Ok(word),
            ParameterType::Choice(choices) => {
                Err(invalid(name, &text, &format!("use one of {}", choices.join(", "))))
            }
        }
    }
}

/// Logs also have IDs with `0x`, or in the form of a UUID.
fn hex_digits(text: &str) -> String {
    text.trim().trim_start_matches("0x").replace('-', "")
}

pub(super) fn invalid(name: &str, text: &str, advice: &str) -> ApiError {
    let (name, text) = (shorten_text(name, 50), shorten_text(text, 100));
    ApiError::bad_request(format!("invalid {name}: {text:?}; {advice}"))
}
