//! Encodes responses and errors as in the Prometheus API.

use axum::response::{IntoResponse, Response};
use clew_node::reads::{self, Hold};
use clew_promql::{Grid, Labels, Row, Value, format_value};
use http::StatusCode;
use serde::ser::SerializeSeq;
use serde::{Serialize, Serializer};

use super::super::reply::{json, json_of, marked};
use super::super::{Api, ApiError};
use crate::root::Missing;

/// Approximate size of a value with its time as JSON.
const VALUE_BYTES: u64 = 40;

pub(super) struct Said {
    pub(super) data: Data,
    pub(super) missing: Missing,
    pub(super) warnings: Vec<String>,
    /// The memory reserved for the data.
    pub(super) hold: Hold,
}

/// The field `data` of a response.
pub(super) enum Data {
    Value { value: Value, grid: Grid },
    Series(Vec<Labels>),
    Json(serde_json::Value),
}

impl Said {
    /// A response that is always complete.
    pub(super) fn complete(data: serde_json::Value) -> Said {
        let (missing, hold) = (Missing::default(), reads::hold());
        Said { data: Data::Json(data), missing, warnings: Vec::new(), hold }
    }

    pub(super) async fn response(self, api: &Api) -> Result<Response, ApiError> {
        let Said { data, missing, mut warnings, hold } = self;
        warnings.extend(missing.message().map(|message| format!("partial response: {message}")));
        let bytes = data.bytes();
        let write = move || serde_json::to_vec(&Success { status: "success", data, warnings });
        let response = json(api.written(bytes, write).await?);
        drop(hold);
        Ok(marked(response, &missing))
    }
}

impl Data {
    /// Approximate size as JSON.
    fn bytes(&self) -> u64 {
        match self {
            Data::Value { value: Value::Scalar(values), .. } => values.len() as u64 * VALUE_BYTES,
            Data::Value { value: Value::Vector(rows) | Value::Matrix(rows, _), .. } => {
                let values = |row: &Row| row.values.iter().flatten().count() as u64;
                rows.iter().map(|row| values(row) * VALUE_BYTES + row.labels.bytes() as u64).sum()
            }
            Data::Series(series) => series.iter().map(|labels| labels.bytes() as u64).sum(),
            Data::Value { value: Value::String(_), .. } | Data::Json(_) => 0,
        }
    }
}

#[derive(Serialize)]
struct Success {
    status: &'static str,
    data: Data,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// An error, with a status that tells the client how to react.
pub(super) fn failure(fault: ApiError) -> Response {
    let kind = match fault.status {
        StatusCode::UNPROCESSABLE_ENTITY => "execution",
        StatusCode::GATEWAY_TIMEOUT => "timeout",
        StatusCode::SERVICE_UNAVAILABLE => "unavailable",
        StatusCode::TOO_MANY_REQUESTS => "too_many_requests",
        status if status.is_client_error() => "bad_data",
        _ => "internal",
    };
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Failure<'a> {
        status: &'static str,
        error_type: &'static str,
        error: &'a str,
    }
    let body = json_of(&Failure { status: "error", error_type: kind, error: &fault.message });
    // Prometheus uses this status for all queries that take too long.
    let status = match fault.status {
        StatusCode::GATEWAY_TIMEOUT => StatusCode::SERVICE_UNAVAILABLE,
        status => status,
    };
    let mut response = fault.into_response();
    if let Ok(body) = body {
        let (parts, body) = body.into_parts();
        response.headers_mut().extend(parts.headers);
        *response.body_mut() = body;
    }
    *response.status_mut() = status;
    response
}

/// A time in milliseconds, which is written in seconds.
struct Seconds(i64);

impl Serialize for Seconds {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 % 1_000 {
            0 => serializer.serialize_i64(self.0 / 1_000),
            _ => serializer.serialize_f64(self.0 as f64 / 1_000.0),
        }
    }
}

/// A value as text. Very large and very small ones have an exponent, as in `1e+21` and `1e-07`.
fn shown(value: f64) -> String {
    if !value.is_normal() && !value.is_subnormal() || (1e-6..1e21).contains(&value.abs()) {
        return format_value(value);
    }
    let text = format!("{value:e}");
    match text.split_once('e').map(|(digits, exponent)| (digits, exponent.parse::<i32>())) {
        Some((digits, Ok(exponent))) => format!("{digits}e{exponent:+03}"),
        _ => text,
    }
}

/// Labels as an object.
pub(super) struct Object<'a>(pub(super) &'a Labels);

impl Serialize for Object<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, &**value)))
    }
}

/// The existing values of a series, with their times.
struct Values<'a>(&'a Grid, &'a [Option<f64>]);

impl Serialize for Values<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(None)?;
        for (time, value) in self.0.times().zip(self.1) {
            if let Some(value) = value {
                list.serialize_element(&(Seconds(time), shown(*value)))?;
            }
        }
        list.end()
    }
}

#[derive(Serialize)]
struct OfMatrix<'a> {
    metric: Object<'a>,
    values: Values<'a>,
}

#[derive(Serialize)]
struct OfVector<'a> {
    metric: Object<'a>,
    value: (Seconds, String),
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Evaluated<T> {
    result_type: &'static str,
    result: T,
}

impl Serialize for Data {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Data::Json(value) => value.serialize(serializer),
            Data::Series(series) => serializer.collect_seq(series.iter().map(Object)),
            Data::Value { value: Value::Scalar(values), grid } if grid.is_instant() => {
                let value = values.first().copied().unwrap_or(f64::NAN);
                let result = (Seconds(grid.first()), shown(value));
                Evaluated { result_type: "scalar", result }.serialize(serializer)
            }
            Data::Value { value: Value::String(text), grid } => {
                let result = (Seconds(grid.first()), text);
                Evaluated { result_type: "string", result }.serialize(serializer)
            }
            Data::Value { value: Value::Vector(rows), grid } if grid.is_instant() => {
                let of_row = |row: &'_ Row| row.values.first().copied().flatten();
                let result = rows.iter().filter_map(|row| {
                    let value = (Seconds(grid.first()), shown(of_row(row)?));
                    Some(OfVector { metric: Object(&row.labels), value })
                });
                let result: Vec<_> = result.collect();
                Evaluated { result_type: "vector", result }.serialize(serializer)
            }
            Data::Value { value: Value::Scalar(values), grid } => {
                let values: Vec<Option<f64>> = values.iter().copied().map(Some).collect();
                let metric = Labels::default();
                let only = OfMatrix { metric: Object(&metric), values: Values(grid, &values) };
                Evaluated { result_type: "matrix", result: [only] }.serialize(serializer)
            }
            Data::Value { value: Value::Vector(rows), grid }
            | Data::Value { value: Value::Matrix(rows, grid), .. } => {
                let result = rows.iter().map(|row| OfMatrix {
                    metric: Object(&row.labels),
                    values: Values(grid, &row.values),
                });
                let result: Vec<_> = result.collect();
                Evaluated { result_type: "matrix", result }.serialize(serializer)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_written_as_prometheus_does() {
        let labels = Labels::new([("a".into(), "\"b\"".into())]);
        let rows = || vec![Row { labels: labels.clone(), values: vec![Some(f64::INFINITY), None] }];
        let written = |value, grid| serde_json::to_value(Data::Value { value, grid }).unwrap();
        let texts = [1e21, -1.5e-7, 1e-6, 0.0, 1e300].map(shown);
        assert_eq!(texts, ["1e+21", "-1.5e-07", "0.000001", "0", "1e+300"]);
        assert_eq!(
            written(Value::Vector(rows()), Grid::instant(1_500)),
            json!({"resultType": "vector", "result": [{"metric": {"a": "\"b\""}, "value": [1.5, "+Inf"]}]})
        );
        let grid = Grid::range(1_000, 2_000, 1_000).unwrap();
        assert_eq!(
            written(Value::Vector(rows()), grid),
            json!({"resultType": "matrix", "result": [{"metric": {"a": "\"b\""}, "values": [[1, "+Inf"]]}]})
        );
        assert_eq!(
            written(Value::Scalar(vec![f64::NAN, 0.1]), grid),
            json!({"resultType": "matrix", "result": [{"metric": {}, "values": [[1, "NaN"], [2, "0.1"]]}]})
        );
        assert_eq!(
            written(Value::Scalar(vec![2.0]), Grid::instant(5_000)),
            json!({"resultType": "scalar", "result": [5, "2"]})
        );
    }
}
