//! Converts partial results of a metrics query to and from messages.

use std::sync::Arc;

use clew_model::{TimeInterval, TraceId};
use clew_proto::query::v1::{MetricsExemplar, MetricsResponse};
use clew_traceql::series::LabelValue;

use super::PartialMetrics;
use super::counted_spans::CountedSpanIds;
use super::counts::SpanAggregates;
use super::exemplars::ExemplarCandidate;
use super::packed_groups::PackedGroups;
use super::partition::GroupPartition;
use super::plan::MetricsPlan;
use super::series_wire::{
    decode_series, decode_value, encode_series, encode_value, malformed_error,
};
use crate::QueryError;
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
            let (group, series) = decode_series(message, 0, plan.grid().count(), accumulator.fold)?;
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
