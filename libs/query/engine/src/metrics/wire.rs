//! Converts partial results of a metrics query to and from messages.

use std::sync::Arc;

use clew_model::{TimeInterval, TraceId};
use clew_proto::query::v1::metrics_value::{Array, Value};
use clew_proto::query::v1::{
    MetricsDistribution, MetricsExemplar, MetricsResponse, MetricsSeries, MetricsValue,
};
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;

use super::PartialMetrics;
use super::accumulator::{GroupSeries, SeriesAccumulator};
use super::counted_spans::CountedSpanIds;
use super::counts::SpanAggregates;
use super::exemplars::ExemplarCandidate;
use super::packed_groups::PackedGroups;
use super::partition::GroupPartition;
use super::plan::MetricsPlan;
use super::sample_buffer::SampleBuffer;
use super::sketch::{BUCKET_MAX, Distribution, QuantileSketch};
use crate::QueryError;
use crate::eval::trace_view::{kind_from_code, status_from_code};
use crate::split::split_set::{decode_ids, encode_ids};

impl PartialMetrics {
    /// The response of a leaf.
    ///
    /// # Errors
    /// [`QueryError`] if there are too many values.
    pub fn encode(mut self) -> Result<MetricsResponse, QueryError> {
        self.counts.add_pending(&self.plan)?;
        let PartialMetrics {
            counts: SpanAggregates { mut accumulator, exemplars, .. },
            split,
            counted_spans,
            inspected,
            thinned,
            ..
        } = self;
        let is_exact = !accumulator.is_estimate;
        let (first, partition_end, packed) = accumulator.take_for_message()?;
        let series = first.into_groups().map(|(group, series)| encode_series(&group, series));
        Ok(MetricsResponse {
            series: series.collect(),
            split_candidates: encode_ids(&split).into(),
            split_spans: counted_spans.encode(),
            inspected: Some(inspected),
            partition_end,
            thinned_start_unix_nanos: thinned.start,
            thinned_end_unix_nanos: thinned.end,
            is_exact,
            chunks: packed.into_chunks(),
            chunks_end: accumulator.partition().map_or(0, GroupPartition::end),
            exemplars: exemplars.into_exemplars().map(encode_exemplar).collect(),
        })
    }

    /// Decodes the response of a leaf to the request of `plan`.
    ///
    /// # Errors
    /// [`QueryError`] if the response is malformed or exceeds a limit.
    pub fn decode(
        plan: &MetricsPlan,
        response: MetricsResponse,
    ) -> Result<PartialMetrics, QueryError> {
        let MetricsResponse {
            series,
            split_candidates,
            split_spans,
            inspected,
            exemplars,
            partition_end,
            thinned_start_unix_nanos,
            thinned_end_unix_nanos,
            is_exact,
            chunks,
            chunks_end,
        } = response;
        let partition_end = partition_end.max(chunks_end);
        let mut measured = PartialMetrics::empty(plan);
        if plan.decoded_one_in() > 1 && !is_exact {
            measured.counts.accumulator.is_estimate = true;
        }
        measured.counts.accumulator.truncate(partition_end);
        if measured.counts.accumulator.partition().map_or(0, GroupPartition::end) != partition_end {
            return Err(malformed_error());
        }
        measured.split = decode_ids(&split_candidates)?;
        measured.counted_spans = CountedSpanIds::decode(split_spans)?;
        measured.thinned = TimeInterval::new(thinned_start_unix_nanos, thinned_end_unix_nanos);
        measured.inspected = inspected.unwrap_or_default();
        let (accumulator, width) = (&mut measured.counts.accumulator, plan.group_width());
        for message in series {
            let (group, series) = decode_series(message, 0, accumulator)?;
            if group.len() != width {
                return Err(malformed_error());
            }
            accumulator.add_series(&group, series)?;
        }
        accumulator.add_packed(PackedGroups::new(chunks))?;
        for exemplar in exemplars {
            let exemplar =
                decode_exemplar(exemplar).filter(|exemplar| exemplar.group.len() == width);
            measured.counts.exemplars.offer(plan, &exemplar.ok_or_else(malformed_error)?);
        }
        Ok(measured)
    }
}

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

/// A group and its series, moved by `step_offset`. Fails unless that suits the accumulator.
pub(super) fn decode_series(
    message: MetricsSeries,
    step_offset: u32,
    accumulator: &SeriesAccumulator,
) -> Result<(Vec<LabelValue>, GroupSeries), QueryError> {
    let MetricsSeries { group, first_step, counts, values, distributions } = message;
    let (steps, mut sketch) = (accumulator.bounds.steps, QuantileSketch::default());
    for message in distributions {
        let (step, distribution) = decode_distribution(message).ok_or_else(malformed_error)?;
        let step = Some(step.wrapping_add(step_offset)).filter(|step| *step < steps);
        sketch.add(step.ok_or_else(malformed_error)?, distribution);
    }
    let first = if counts.is_empty() { 0 } else { first_step.wrapping_add(step_offset) };
    let fits = u64::from(first) + counts.len() as u64 <= u64::from(steps)
        && values.len() == if accumulator.fold.has_values() { counts.len() } else { 0 };
    let group = group.into_iter().map(|value| LabelValue(decode_value(value, 0))).collect();
    fits.then_some((group, GroupSeries { first, counts, values, sketch }))
        .ok_or_else(malformed_error)
}

fn encode_exemplar(exemplar: ExemplarCandidate) -> MetricsExemplar {
    let ExemplarCandidate { trace, span, start, duration, status, value, group, service } =
        exemplar;
    MetricsExemplar {
        trace_id: trace.0.to_vec().into(),
        span_id: span.to_vec().into(),
        start_unix_nanos: start,
        duration_nanos: duration,
        status: status.cast_unsigned(),
        value,
        group: group.iter().map(|value| encode_value(&value.0)).collect(),
        service: service.to_string(),
    }
}

fn decode_exemplar(message: MetricsExemplar) -> Option<ExemplarCandidate> {
    Some(ExemplarCandidate {
        trace: TraceId::from_wire(&message.trace_id)?,
        span: message.span_id.as_ref().try_into().ok()?,
        start: message.start_unix_nanos,
        duration: message.duration_nanos,
        status: message.status.cast_signed(),
        value: message.value,
        group: message.group.into_iter().map(|value| LabelValue(decode_value(value, 0))).collect(),
        service: Arc::from(message.service),
    })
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

fn encode_value(value: &Static) -> MetricsValue {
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
fn decode_value(message: MetricsValue, depth: u32) -> Static {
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
