//! Encodes responses and errors as in the Prometheus API.

use axum::response::Response;
use clew_coordinator::MissingSources;
use clew_promql::{EvalGrid, Labels, PromqlValue, SeriesRow, format_value};
use clew_runtime::memory_budget::{self, MemoryReservation};
use http::StatusCode;
use serde::{Serialize, Serializer};
use serde_json::json;

use crate::http::error::ApiError;
use crate::http::response::with_partial_header;
use crate::state::QuerierState;

/// Approximate size of a value with its time as JSON.
const VALUE_BYTES: u64 = 40;

pub(super) struct PrometheusResponse {
    pub(super) data: ResponseData,
    pub(super) missing: MissingSources,
    pub(super) warnings: Vec<String>,
    /// The memory reserved for the data.
    pub(super) reservation: MemoryReservation,
}

/// The field `data` of a response.
pub(super) enum ResponseData {
    Value { value: PromqlValue, grid: EvalGrid },
    Series(Vec<Labels>),
    Json(serde_json::Value),
}

impl PrometheusResponse {
    /// A response that is always complete.
    pub(super) fn complete(data: serde_json::Value) -> PrometheusResponse {
        PrometheusResponse {
            data: ResponseData::Json(data),
            missing: MissingSources::default(),
            warnings: Vec::new(),
            reservation: memory_budget::new_reservation(),
        }
    }

    pub(super) async fn response(self, api: &QuerierState) -> Result<Response, ApiError> {
        let PrometheusResponse { data, missing, mut warnings, reservation } = self;
        warnings
            .extend(missing.causes().map(|why| format!("{why}, so this is a partial response")));
        let bytes = data.bytes();
        let body = SuccessJson { status: "success", data, warnings };
        let response =
            api.encode_json(bytes, move |out| Ok(serde_json::to_writer(out, &body)?)).await?;
        drop(reservation);
        Ok(with_partial_header(response, &missing))
    }
}

impl ResponseData {
    /// Approximate size as JSON.
    fn bytes(&self) -> u64 {
        match self {
            ResponseData::Value { value: PromqlValue::Scalar(values), .. } => {
                values.len() as u64 * VALUE_BYTES
            }
            ResponseData::Value {
                value: PromqlValue::Vector(rows) | PromqlValue::Matrix(rows, _),
                ..
            } => {
                let values = |row: &SeriesRow| row.values.iter().flatten().count() as u64;
                rows.iter().map(|row| values(row) * VALUE_BYTES + row.labels.bytes() as u64).sum()
            }
            ResponseData::Series(series) => series.iter().map(|labels| labels.bytes() as u64).sum(),
            ResponseData::Value { value: PromqlValue::String(_), .. } | ResponseData::Json(_) => 0,
        }
    }
}

#[derive(Serialize)]
struct SuccessJson {
    status: &'static str,
    data: ResponseData,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// An error, with a status that tells the client how to react.
pub(super) fn error_response(error: ApiError) -> Response {
    let kind = match error.status {
        StatusCode::UNPROCESSABLE_ENTITY => "execution",
        StatusCode::GATEWAY_TIMEOUT => "timeout",
        StatusCode::SERVICE_UNAVAILABLE => "unavailable",
        StatusCode::TOO_MANY_REQUESTS => "too_many_requests",
        status if status.is_client_error() => "bad_data",
        _ => "internal",
    };
    let body = json!({"status": "error", "errorType": kind, "error": error.message});
    // Prometheus uses this status for all queries that take too long.
    let status = match error.status {
        StatusCode::GATEWAY_TIMEOUT => StatusCode::SERVICE_UNAVAILABLE,
        status => status,
    };
    ApiError { status, ..error }.into_json_response(&body)
}

/// A time in milliseconds, which is written in seconds.
struct TimestampJson(i64);

impl Serialize for TimestampJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 % 1_000 {
            0 => serializer.serialize_i64(self.0 / 1_000),
            _ => serializer.serialize_f64(self.0 as f64 / 1_000.0),
        }
    }
}

/// A value as text. Very large and very small ones have an exponent, as in `1e+21` and `1e-07`.
fn format_sample(value: f64) -> String {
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
pub(super) struct LabelsJson<'a>(pub(super) &'a Labels);

impl Serialize for LabelsJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, &**value)))
    }
}

/// The existing values of a series, with their times.
struct SamplesJson<'a>(&'a EvalGrid, &'a [Option<f64>]);

impl Serialize for SamplesJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let sample = |(time, value): (i64, &Option<f64>)| {
            Some((TimestampJson(time), format_sample((*value)?)))
        };
        serializer.collect_seq(self.0.times().zip(self.1).filter_map(sample))
    }
}

#[derive(Serialize)]
struct MatrixSeriesJson<'a> {
    metric: LabelsJson<'a>,
    values: SamplesJson<'a>,
}

#[derive(Serialize)]
struct VectorSampleJson<'a> {
    metric: LabelsJson<'a>,
    value: (TimestampJson, String),
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QueryDataJson<T> {
    result_type: &'static str,
    result: T,
}

impl Serialize for ResponseData {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            ResponseData::Json(value) => value.serialize(serializer),
            ResponseData::Series(series) => serializer.collect_seq(series.iter().map(LabelsJson)),
            ResponseData::Value { value: PromqlValue::Scalar(values), grid }
                if grid.is_instant() =>
            {
                let value = values.first().copied().unwrap_or(f64::NAN);
                let result = (TimestampJson(grid.first()), format_sample(value));
                QueryDataJson { result_type: "scalar", result }.serialize(serializer)
            }
            ResponseData::Value { value: PromqlValue::String(text), grid } => {
                let result = (TimestampJson(grid.first()), text);
                QueryDataJson { result_type: "string", result }.serialize(serializer)
            }
            ResponseData::Value { value: PromqlValue::Vector(rows), grid } if grid.is_instant() => {
                let first_value = |row: &'_ SeriesRow| row.values.first().copied().flatten();
                let result = rows.iter().filter_map(|row| {
                    let value = (TimestampJson(grid.first()), format_sample(first_value(row)?));
                    Some(VectorSampleJson { metric: LabelsJson(&row.labels), value })
                });
                let result: Vec<_> = result.collect();
                QueryDataJson { result_type: "vector", result }.serialize(serializer)
            }
            ResponseData::Value { value: PromqlValue::Scalar(values), grid } => {
                let values: Vec<Option<f64>> = values.iter().copied().map(Some).collect();
                let metric = Labels::default();
                let only = MatrixSeriesJson {
                    metric: LabelsJson(&metric),
                    values: SamplesJson(grid, &values),
                };
                QueryDataJson { result_type: "matrix", result: [only] }.serialize(serializer)
            }
            ResponseData::Value { value: PromqlValue::Vector(rows), grid }
            | ResponseData::Value { value: PromqlValue::Matrix(rows, grid), .. } => {
                let result = rows.iter().map(|row| MatrixSeriesJson {
                    metric: LabelsJson(&row.labels),
                    values: SamplesJson(grid, &row.values),
                });
                let result: Vec<_> = result.collect();
                QueryDataJson { result_type: "matrix", result }.serialize(serializer)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_written_as_prometheus_does() {
        let labels = Labels::new([("a".into(), "\"b\"".into())]);
        let rows =
            || vec![SeriesRow { labels: labels.clone(), values: vec![Some(f64::INFINITY), None] }];
        let written =
            |value, grid| serde_json::to_value(ResponseData::Value { value, grid }).unwrap();
        let texts = [1e21, -1.5e-7, 1e-6, 0.0, 1e300].map(format_sample);
        assert_eq!(texts, ["1e+21", "-1.5e-07", "0.000001", "0", "1e+300"]);
        assert_eq!(
            written(PromqlValue::Vector(rows()), EvalGrid::instant(1_500)),
            json!({"resultType": "vector", "result": [{"metric": {"a": "\"b\""}, "value": [1.5, "+Inf"]}]})
        );
        let grid = EvalGrid::range(1_000, 2_000, 1_000).unwrap();
        assert_eq!(
            written(PromqlValue::Vector(rows()), grid),
            json!({"resultType": "matrix", "result": [{"metric": {"a": "\"b\""}, "values": [[1, "+Inf"]]}]})
        );
        assert_eq!(
            written(PromqlValue::Scalar(vec![f64::NAN, 0.1]), grid),
            json!({"resultType": "matrix", "result": [{"metric": {}, "values": [[1, "NaN"], [2, "0.1"]]}]})
        );
        assert_eq!(
            written(PromqlValue::Scalar(vec![2.0]), EvalGrid::instant(5_000)),
            json!({"resultType": "scalar", "result": [5, "2"]})
        );
    }
}
