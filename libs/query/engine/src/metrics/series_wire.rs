//! Converts a group and its series to and from a message.

use std::sync::Arc;

use clew_proto::query::v1::metrics_value::{Array, Value};
use clew_proto::query::v1::{MetricsDistribution, MetricsSeries, MetricsValue};
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;

use super::group_series::{FoldOp, GroupSeries};
use super::sample_buffer::SampleBuffer;
use super::sketch::{BUCKET_MAX, Distribution, QuantileSketch};
use crate::QueryError;
use crate::eval::trace_view::{kind_from_code, status_from_code};

pub(super) fn encode_series(group: &[LabelValue], series: GroupSeries) -> MetricsSeries {
    let GroupSeries { first, counts, values, sketch } = series;
    MetricsSeries {
        group: group.iter().map(|value| encode_value(&value.0)).collect(),
        first_step: first,
        counts,
        values,
        distributions: sketch.into_steps().map(encode_distribution).collect(),
    }
}

/// A group and its series, moved by `step_offset`. Fails unless that suits `steps` and `fold`.
pub(super) fn decode_series(
    message: MetricsSeries,
    step_offset: u32,
    steps: u32,
    fold: FoldOp,
) -> Result<(Vec<LabelValue>, GroupSeries), QueryError> {
    let MetricsSeries { group, first_step, counts, values, distributions } = message;
    let mut sketch = QuantileSketch::default();
    for message in distributions {
        let (step, distribution) = decode_distribution(message).ok_or_else(malformed_error)?;
        let step = Some(step.wrapping_add(step_offset)).filter(|step| *step < steps);
        sketch.add(step.ok_or_else(malformed_error)?, distribution);
    }
    let first = if counts.is_empty() { 0 } else { first_step.wrapping_add(step_offset) };
    let fits = u64::from(first) + counts.len() as u64 <= u64::from(steps)
        && values.len() == if fold.has_values() { counts.len() } else { 0 };
    let group = group.into_iter().map(|value| LabelValue(decode_value(value, 0))).collect();
    fits.then_some((group, GroupSeries { first, counts, values, sketch }))
        .ok_or_else(malformed_error)
}

pub(super) fn malformed_error() -> QueryError {
    QueryError::bad_request("the response of a leaf", "its series do not match the request")
}

fn encode_distribution((step, distribution): (u32, Distribution)) -> MetricsDistribution {
    let (buckets, counts) = distribution.counts.into_iter().unzip();
    MetricsDistribution { step, buckets, counts, loose: distribution.samples.into_bytes().into() }
}

/// `None` if the message is malformed.
fn decode_distribution(message: MetricsDistribution) -> Option<(u32, Distribution)> {
    let MetricsDistribution { step, buckets, counts, loose } = message;
    let loose = SampleBuffer::from_bytes(loose.into())?;
    let fits = buckets.len() == counts.len() && buckets.iter().all(|bucket| *bucket <= BUCKET_MAX);
    fits.then(|| (step, Distribution::new(buckets.into_iter().zip(counts).collect(), loose)))
}

pub(super) fn encode_value(value: &Static) -> MetricsValue {
    let value = match value {
        Static::Nil => None,
        Static::Int(value) => Some(Value::Int(*value)),
        Static::Float(value) => Some(Value::Float(*value)),
        Static::String(value) => Some(Value::Text(value.to_string())),
        Static::Bool(value) => Some(Value::Truth(*value)),
        Static::Duration(value) => Some(Value::Duration(*value)),
        Static::Status(status) => Some(Value::Status(*status as u32)),
        Static::Kind(kind) => Some(Value::Kind(*kind as u32)),
        Static::Array(elements) => {
            Some(Value::Array(Array { elements: elements.iter().map(encode_value).collect() }))
        }
    };
    MetricsValue { value }
}

/// An array cannot contain other arrays.
pub(super) fn decode_value(message: MetricsValue, depth: u32) -> Static {
    match message.value {
        None => Static::Nil,
        Some(Value::Int(value)) => Static::Int(value),
        Some(Value::Float(value)) => Static::Float(value),
        Some(Value::Text(value)) => Static::String(Arc::from(value)),
        Some(Value::Truth(value)) => Static::Bool(value),
        Some(Value::Duration(value)) => Static::Duration(value),
        Some(Value::Status(number)) => Static::Status(status_from_code(number.cast_signed())),
        Some(Value::Kind(number)) => Static::Kind(kind_from_code(number.cast_signed())),
        Some(Value::Array(_)) if depth > 0 => Static::Nil,
        Some(Value::Array(Array { elements })) => Static::Array(
            elements.into_iter().map(|value| decode_value(value, depth + 1)).collect(),
        ),
    }
}
