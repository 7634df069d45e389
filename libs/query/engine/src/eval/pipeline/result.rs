//! Finds out which filters the resulting spans of a pipeline have passed.

use clew_traceql::ast::StructuralForm;

use super::{CompiledStage, SpansetPlan};

/// The filters of which every resulting span passes at least one. `None` if that is unknown.
pub(super) fn stages_filters(stages: &[CompiledStage]) -> Option<Vec<usize>> {
    // No stage adds spans, so the filters of an earlier one hold too.
    stages.iter().rev().find_map(|stage| match stage {
        CompiledStage::Spansets(spansets) => spansets_filters(spansets),
        CompiledStage::Scalar(_) | CompiledStage::By { .. } | CompiledStage::Coalesce => None,
    })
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
