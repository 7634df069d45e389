//! Metrics of decoded traces: those that an index cannot judge, and those with parts in several
//! places.

use std::sync::Arc;

use clew_model::Trace;
use clew_traceql::series::Exact;
use clew_traceql::value::Static;

use super::bucket::bucket_of;
use super::columns::number;
use super::compare::compare_span;
use super::counts::Counts;
use super::error::MeasureError;
use super::examples::Example;
use super::plan::MetricsPlan;
use crate::pipeline::{Decoded, united};
use crate::view::{TraceView, span_values};

/// Counts the spans of a whole, merged trace, which stands for `weight` traces.
pub(super) fn measure_trace(
    trace: &Trace,
    weight: u64,
    plan: &MetricsPlan,
    counts: &mut Counts,
) -> Result<(), MeasureError> {
    let view = TraceView::new(trace)?;
    let pipeline = plan.pipeline();
    let spans = united(&pipeline.run(&Decoded { pipeline, view: &view })?);
    let mut group = Vec::new();
    for at in spans {
        let Some(span) = span_values(&view, at as usize) else { continue };
        let step = plan.grid().step_of(span.period().start);
        if step == clew_block::NO_STEP {
            continue;
        }
        if let Some(selected) = plan.selected() {
            compare_span(&span, selected, step, &mut counts.tally)?;
            continue;
        }
        let value = match plan.measured() {
            None => 0.0,
            Some(measured) => match number(&pipeline.evaluate(&measured.value, &span)?) {
                Some(value) => value,
                None => continue,
            },
        };
        group.clear();
        for by in plan.by() {
            group.push(Exact(pipeline.evaluate(&by.value, &span)?));
        }
        if plan.has_buckets() {
            group.push(Exact(Static::Float(bucket_of(value))));
        }
        let weight = plan.weight_of(&span, weight);
        counts.tally.add(&group, step, value, weight).map_err(MeasureError::Query)?;
        if plan.exemplars() > 0 {
            let example = Example {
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
            counts.examples.offer(plan, &example);
        }
    }
    Ok(view.check()?)
}
