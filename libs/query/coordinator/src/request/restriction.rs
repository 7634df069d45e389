//! Limits a query to some spans.

use clew_traceql::ast::{MetricsExpr, Pipeline, PipelineStage, QueryBody, SpansetExpr};
use clew_traceql::{FieldExpr, Query};

/// Limits the spans that a query matches to those that meet a condition. The spans that they are
/// related to, as `a` in `{ a } >> { b }`, need not meet it.
pub fn restrict(query: &mut Query, condition: &FieldExpr) {
    match &mut query.body {
        QueryBody::Search(pipeline) => restrict_pipeline(pipeline, condition),
        QueryBody::Metrics(expr) => restrict_metrics(expr, condition),
    }
}

/// The condition applies before the first stage that groups or aggregates. It joins a filter if it can,
/// because indexes and rollups answer a single filter best.
fn restrict_pipeline(Pipeline { stages }: &mut Pipeline, condition: &FieldExpr) {
    let selecting =
        stages.iter().take_while(|stage| matches!(stage, PipelineStage::Spanset(_))).count();
    match stages[..selecting].last_mut() {
        Some(PipelineStage::Spanset(SpansetExpr::Filter(filter))) => {
            let terms = [filter.clone(), condition.clone()];
            *filter = FieldExpr::and(terms.into_iter().filter(|term| *term != FieldExpr::TRUE));
        }
        _ => {
            stages.insert(selecting, PipelineStage::Spanset(SpansetExpr::Filter(condition.clone())))
        }
    }
}

fn restrict_metrics(expr: &mut MetricsExpr, condition: &FieldExpr) {
    match expr {
        MetricsExpr::Query(query) => restrict_pipeline(&mut query.pipeline, condition),
        MetricsExpr::Number(_) => {}
        MetricsExpr::Arithmetic { left, right, .. } => {
            restrict_metrics(left, condition);
            restrict_metrics(right, condition);
        }
        MetricsExpr::Rank { input, .. }
        | MetricsExpr::Threshold { input, .. }
        | MetricsExpr::Count { input } => {
            restrict_metrics(input, condition);
        }
    }
}
