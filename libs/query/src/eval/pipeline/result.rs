//! Finds out which filters the resulting spans of a pipeline have passed.

use clew_traceql::ast::StructuralForm;

use super::{CompiledScalarFilter, CompiledStage, ResultFilters, ScalarPlan, SpansetPlan};

impl ResultFilters {
    pub(super) fn from_stages(stages: &[CompiledStage]) -> ResultFilters {
        stages_filters(stages).unwrap_or_default()
    }
}

/// `None` if it is unknown, or if no stage removes spans.
fn stages_filters(stages: &[CompiledStage]) -> Option<ResultFilters> {
    let mut result: Option<ResultFilters> = None;
    let mut is_first = true;
    for stage in stages {
        match stage {
            CompiledStage::Spansets(spansets) => {
                // Earlier stages may already have removed spans.
                result = spansets_filters(spansets)
                    .map(|next| ResultFilters { all: next.all && is_first, ..next });
                is_first = false;
            }
            CompiledStage::Scalar(CompiledScalarFilter { left, right, .. }) => {
                if finds_spans(left) || finds_spans(right) {
                    return None;
                }
            }
            CompiledStage::By { .. } | CompiledStage::Coalesce => {}
        }
    }
    result
}

fn spansets_filters(spansets: &SpansetPlan) -> Option<ResultFilters> {
    match spansets {
        SpansetPlan::Filter(filter) => Some(ResultFilters { filters: vec![*filter], all: true }),
        SpansetPlan::AnySpan(_) | SpansetPlan::Except(_) => None,
        SpansetPlan::Both(left, right) | SpansetPlan::Either(left, right) => {
            let (left, right) = (spansets_filters(left)?, spansets_filters(right)?);
            let filters = [left.filters, right.filters].concat();
            Some(ResultFilters { filters, all: left.all && right.all })
        }
        SpansetPlan::Related { operator, left, right } => {
            let mut filters = spansets_filters(right)?.filters;
            if operator.form == StructuralForm::Union {
                filters.append(&mut spansets_filters(left)?.filters);
            }
            Some(ResultFilters { filters, all: false })
        }
        SpansetPlan::Pipeline(stages) => {
            let inner = stages_filters(stages)?;
            // One side of an expression may find nothing while the whole still matches.
            Some(ResultFilters { all: false, ..inner })
        }
    }
}

/// Whether the comparison of this scalar changes which spans are kept.
fn finds_spans(scalar: &ScalarPlan) -> bool {
    match scalar {
        ScalarPlan::Literal(_) | ScalarPlan::Aggregate(_) => false,
        ScalarPlan::Pipeline(..) => true,
        ScalarPlan::Arithmetic { left, right, .. } => finds_spans(left) || finds_spans(right),
    }
}
