//! Metrics of decoded traces: split traces, and those that an index cannot evaluate.

use std::sync::Arc;

use clew_model::Trace;
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;

use super::bucket::histogram_bucket;
use super::compare::compare_span;
use super::counts::SpanAggregates;
use super::exemplars::ExemplarCandidate;
use super::plan::MetricsPlan;
use crate::columns::as_f64;
use crate::error::TraceEvalError;
use crate::eval::pipeline::{DecodedTraceSpans, union_spans};
use crate::eval::trace_view::{TraceView, span_values};

/// Counts the spans of a whole, merged trace that has the given downsampling `weight`.
pub(super) fn aggregate_trace(
    trace: &Trace,
    weight: u64,
    plan: &MetricsPlan,
    counts: &mut SpanAggregates,
) -> Result<(), TraceEvalError> {
    let view = TraceView::new(trace)?;
    let pipeline = plan.pipeline();
    let spans = union_spans(&pipeline.run(&DecodedTraceSpans::new(pipeline, &view))?);
    let mut group = Vec::new();
    for at in spans {
        let Some(span) = span_values(&view, at as usize) else { continue };
        let offset = if plan.is_by_end() { span.span().duration_nanos() } else { 0 };
        let step = plan.grid().step_at(span.period().start.saturating_add(offset));
        if step == clew_block::NO_STEP {
            continue;
        }
        if let Some(selected) = plan.compare_selection() {
            compare_span(&span, selected, step, &mut counts.accumulator)?;
            continue;
        }
        let value = match plan.value_field() {
            None => 0.0,
            Some(measured) => match as_f64(&pipeline.evaluate(&measured.value, &span)?) {
                Some(value) => value,
                None => continue,
            },
        };
        group.clear();
        for by in plan.by() {
            group.push(LabelValue(pipeline.evaluate(&by.value, &span)?));
        }
        if plan.has_buckets() {
            group.push(LabelValue(Static::Float(histogram_bucket(value))));
        }
        let weight = plan.span_weight(&span, weight);
        counts.accumulator.add(&group, step, value, weight)?;
        if plan.exemplars() > 0 {
            let exemplar = ExemplarCandidate {
                trace: trace.id,
                span: span.span().span().map_or([0; 8], |id| id.0),
                start: span.period().start,
                duration: span.span().duration_nanos(),
                status: span.span().status_code,
                value,
                group: Arc::from(group.as_slice()),
                service: trace.spans[at as usize]
                    .resource
                    .service_name()
                    .unwrap_or_default()
                    .into(),
            };
            counts.exemplars.offer(plan, &exemplar);
        }
    }
    Ok(view.check()?)
}
