//! Converts partial results of a metrics query to and from messages.

use std::sync::Arc;

use clew_model::TraceId;
use clew_proto::query::v1::metrics_value::{Array, Value};
use clew_proto::query::v1::{
    MetricsDistribution, MetricsExemplar, MetricsResponse, MetricsSeries, MetricsValue,
};
use clew_traceql::series::Exact;
use clew_traceql::value::Static;

use super::Measured;
use super::counts::Counts;
use super::examples::Example;
use super::loose::Loose;
use super::plan::MetricsPlan;
use super::sketch::{BUCKET_MAX, Distribution};
use super::tally::{Fold, Line};
use super::told::Told;
use crate::QueryError;
use crate::ids::{decode_ids, encode_ids};
use crate::view::{kind_of, status_of};

impl Measured {
    /// The response of a leaf.
    ///
    /// # Errors
    /// [`QueryError`] if there are too many values.
    pub fn encode(mut self) -> Result<MetricsResponse, QueryError> {
        self.counts.add_pending(&self.plan)?;
        let Measured { counts: Counts { tally, examples, .. }, split, told, inspected, .. } = self;
        let series = tally.into_lines().map(|(group, line)| {
            let Line { first, counts, values, sketch } = line;
            MetricsSeries {
                group: group.iter().map(|value| message_of(&value.0)).collect(),
                first_step: first,
                counts,
                values,
                distributions: sketch.into_steps().map(message_of_distribution).collect(),
            }
        });
        Ok(MetricsResponse {
            series: series.collect(),
            split_candidates: encode_ids(&split).into(),
            split_spans: told.encode(),
            inspected: Some(inspected),
            exemplars: examples.into_each().map(message_of_example).collect(),
        })
    }

    /// Decodes the response of a leaf to the request of `plan`.
    ///
    /// # Errors
    /// [`QueryError`] if the response is malformed or exceeds a limit.
    pub fn decode(plan: &MetricsPlan, response: MetricsResponse) -> Result<Measured, QueryError> {
        let MetricsResponse { series, split_candidates, split_spans, inspected, exemplars } =
            response;
        let mut measured = Measured::none(plan);
        measured.split = decode_ids(&split_candidates)?;
        measured.told = Told::decode(split_spans)?;
        measured.inspected = inspected.unwrap_or_default();
        let steps = u64::from(plan.grid().count());
        let has_values = matches!(measured.counts.tally.fold(), Fold::Min | Fold::Max | Fold::Sum);
        let width = plan.group_width();
        for series in series {
            let MetricsSeries { group, first_step, counts, values, distributions } = series;
            let distributions: Option<Vec<_>> =
                distributions.into_iter().map(distribution_of).collect();
            let distributions = distributions.ok_or_else(unreadable)?;
            let fits = u64::from(first_step).saturating_add(counts.len() as u64) <= steps
                && values.len() == if has_values { counts.len() } else { 0 }
                && distributions.iter().all(|(step, _)| u64::from(*step) < steps)
                && group.len() == width;
            if !fits {
                return Err(unreadable());
            }
            let group: Vec<Exact> =
                group.into_iter().map(|value| Exact(value_of(value, 0))).collect();
            measured.counts.tally.add_steps(&group, first_step, &counts, &values)?;
            measured.counts.tally.add_distributions(&group, distributions)?;
        }
        for exemplar in exemplars {
            let example = example_of(exemplar).filter(|example| example.group.len() == width);
            measured.counts.examples.offer(plan, &example.ok_or_else(unreadable)?);
        }
        Ok(measured)
    }
}

fn message_of_example(example: Example) -> MetricsExemplar {
    let Example { trace, span, start, duration, status, value, group, service } = example;
    MetricsExemplar {
        trace_id: trace.0.to_vec().into(),
        span_id: span.to_vec().into(),
        start_unix_nanos: start,
        duration_nanos: duration,
        status: status.cast_unsigned(),
        value,
        group: group.iter().map(|value| message_of(&value.0)).collect(),
        service: service.to_string(),
    }
}

fn example_of(message: MetricsExemplar) -> Option<Example> {
    Some(Example {
        trace: TraceId::from_wire(&message.trace_id)?,
        span: message.span_id.as_ref().try_into().ok()?,
        start: message.start_unix_nanos,
        duration: message.duration_nanos,
        status: message.status.cast_signed(),
        value: message.value,
        group: message.group.into_iter().map(|value| Exact(value_of(value, 0))).collect(),
        service: Arc::from(message.service),
    })
}

fn unreadable() -> QueryError {
    QueryError::bad("the response of a leaf", "its series do not match the request")
}

fn message_of_distribution((step, distribution): (u32, Distribution)) -> MetricsDistribution {
    let (buckets, counts) = distribution.counts.into_iter().unzip();
    MetricsDistribution { step, buckets, counts, loose: distribution.loose.into_bytes().into() }
}

/// `None` if the message is malformed.
fn distribution_of(message: MetricsDistribution) -> Option<(u32, Distribution)> {
    let MetricsDistribution { step, buckets, counts, loose } = message;
    let loose = Loose::from_bytes(loose.into())?;
    let fits = buckets.len() == counts.len() && buckets.iter().all(|bucket| *bucket <= BUCKET_MAX);
    fits.then(|| (step, Distribution::new(buckets.into_iter().zip(counts).collect(), loose)))
}

fn message_of(value: &Static) -> MetricsValue {
    let value = match value {
        Static::Nil => None,
        Static::Int(value) => Some(Value::Int(*value)),
        Static::Float(value) => Some(Value::Float(*value)),
        Static::String(value) => Some(Value::Text(value.to_string())),
        Static::Bool(value) => Some(Value::Truth(*value)),
        Static::Duration(value) => Some(Value::Duration(*value)),
        Static::Status(value) => {
            let is_it = |number: &u32| status_of(number.cast_signed()) == *value;
            Some(Value::Status((0..3).find(is_it).unwrap_or(0)))
        }
        Static::Kind(value) => {
            let is_it = |number: &u32| kind_of(number.cast_signed()) == *value;
            Some(Value::Kind((0..6).find(is_it).unwrap_or(0)))
        }
        Static::Array(elements) => {
            Some(Value::Array(Array { elements: elements.iter().map(message_of).collect() }))
        }
    };
    MetricsValue { value }
}

/// An array cannot contain other arrays.
fn value_of(message: MetricsValue, depth: u32) -> Static {
    match message.value {
        None => Static::Nil,
        Some(Value::Int(value)) => Static::Int(value),
        Some(Value::Float(value)) => Static::Float(value),
        Some(Value::Text(value)) => Static::String(Arc::from(value)),
        Some(Value::Truth(value)) => Static::Bool(value),
        Some(Value::Duration(value)) => Static::Duration(value),
        Some(Value::Status(number)) => Static::Status(status_of(number.cast_signed())),
        Some(Value::Kind(number)) => Static::Kind(kind_of(number.cast_signed())),
        Some(Value::Array(_)) if depth > 0 => Static::Nil,
        Some(Value::Array(Array { elements })) => {
            Static::Array(elements.into_iter().map(|value| value_of(value, depth + 1)).collect())
        }
    }
}
