//! Requests that consist of the parameters of a URL.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::params::{TimeExpr, TimeRangeParams, format_duration, format_time};

/// The parameters of a `GET` route that needs the permission `read`, and responds with JSON.
///
/// The first paragraph of the type's doc comment is the route's summary in OpenAPI.
pub trait ApiQuery: Serialize {
    const PATH: &str;
    type Response: Serialize + DeserializeOwned;
}

/// The fields of a request that are set, as names and values. A list repeats its name.
pub fn to_parameters(request: &impl Serialize) -> Vec<(String, String)> {
    let Ok(Value::Object(fields)) = serde_json::to_value(request) else { return Vec::new() };
    let mut parameters = Vec::new();
    for (name, value) in &fields {
        for value in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            match value {
                Value::Null => {}
                Value::String(text) => parameters.push((name.clone(), text.clone())),
                other => parameters.push((name.clone(), other.to_string())),
            }
        }
    }
    parameters
}

/// A time range, and the baseline to compare it with.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ComparisonQuery {
    #[serde(flatten)]
    pub range: TimeRangeParams,
    /// The start of a normal time to compare with; by default, at least the hour before the range.
    #[cfg_attr(test, ts(as = "Option<String>"))]
    pub baseline_start: Option<TimeExpr>,
    /// Its end. Required with `baseline_start`.
    #[cfg_attr(test, ts(as = "Option<String>"))]
    pub baseline_end: Option<TimeExpr>,
}

impl Serialize for TimeExpr {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&match *self {
            TimeExpr::At(time) => format_time(time),
            TimeExpr::Ago(age) => format!("now-{}", format_duration(age)),
            TimeExpr::TimeOfDay(nanos) => {
                let time = Duration::from_nanos(nanos);
                let (minutes, second) = (time.as_secs() / 60, time.as_secs() % 60);
                let (hour, minute) = (minutes / 60, minutes % 60);
                format!("{hour:02}:{minute:02}:{second:02}.{:09}", time.subsec_nanos())
            }
        })
    }
}

pub(crate) fn serialize_duration<S: Serializer>(
    duration: &Option<Duration>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    duration.map(format_duration).serialize(serializer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_they_were_sent() {
        for text in ["2026-01-31T02:40:00.5Z", "now", "now-90m", "02:40:07"] {
            let start = TimeExpr::parse("start", text).unwrap();
            let range = TimeRangeParams { start: Some(start), end: None, since: None };
            let sent = to_parameters(&ComparisonQuery { range, ..ComparisonQuery::default() });
            let [(name, value)] = &sent[..] else { panic!("{sent:?}") };
            assert_eq!((name.as_str(), TimeExpr::parse(name, value)), ("start", Ok(start)));
        }
    }
}
