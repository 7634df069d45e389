//! Finds out which filters the resulting spans of a pipeline have passed.

use clew_traceql::ast::StructuralForm;

use super::{CompiledStage, SpansetPlan};

/// The filters of which every resulting span passes at least one. `None` if that is unknown.
pub(super) fn stages_filters(stages: &[CompiledStage]) -> Option<Vec<usize>> {
    let mut result = None;
    for stage in stages {
        match stage {
            // No stage adds spans, so the filters of an earlier one hold too.
            CompiledStage::Spansets(spansets) => result = spansets_filters(spansets).or(result),
            CompiledStage::Scalar(_) | CompiledStage::By { .. } | CompiledStage::Coalesce => {}
        }
    }
    result
}

fn spansets_filters(spansets: &SpansetPlan) -> Option<Vec<usize>> {
    let of_both = |left, right| Some([spansets_filters(left)?, spansets_filters(right)?].concat());
    match spansets {
        SpansetPlan::Filter(filter) => Some(vec![*filter]),
        SpansetPlan::AnySpan(_) | SpansetPlan::Except(_) => None,
        SpansetPlan::Both(left, right) | SpansetPlan::Either(left, right) => of_both(left, right),
        SpansetPlan::Related { operator, left, right } => match operator.form {
            StructuralForm::Union => of_both(left, right),
            StructuralForm::Plain | StructuralForm::Negated => spansets_filters(right),
        },
        SpansetPlan::Pipeline(stages) => stages_filters(stages),
    }
}
