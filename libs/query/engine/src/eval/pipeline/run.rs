//! Runs a pipeline on one trace.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use clew_traceql::EvalError;
use clew_traceql::ast::GroupFallbacks;
use clew_traceql::eval::calculate;
use clew_traceql::series::LabelValue;
use clew_traceql::value::{Static, compare_any};

use super::aggregate::{ScalarInputs, aggregate};
use super::structural::apply_structural_op;
use super::{
    CompiledPipeline, CompiledScalarFilter, CompiledStage, SPANSETS_MAX, ScalarPlan, Spanset,
    SpansetPlan, TraceSpans,
};
use crate::eval::zeros::with_positive_zeros;

impl CompiledPipeline {
    /// The resulting spansets. Empty if the trace does not match.
    ///
    /// # Errors
    /// [`EvalError`] if the query cannot be evaluated on the data.
    pub(crate) fn run(&self, trace: &dyn TraceSpans) -> Result<Vec<Spanset>, EvalError> {
        if trace.count() == 0 {
            return Ok(Vec::new());
        }
        // Most queries begin with a filter, so there is no need to list all spans first.
        match self.stages.split_first() {
            Some((CompiledStage::Spansets(first), rest)) => {
                run_stages(rest, apply(first, None, trace)?, trace)
            }
            _ => run_stages(&self.stages, vec![all_spans(trace)], trace),
        }
    }
}

fn all_spans(trace: &dyn TraceSpans) -> Spanset {
    Spanset { spans: (0..trace.count()).collect(), attributes: Vec::new() }
}

pub(super) fn run_stages(
    stages: &[CompiledStage],
    mut sets: Vec<Spanset>,
    trace: &dyn TraceSpans,
) -> Result<Vec<Spanset>, EvalError> {
    for stage in stages {
        if sets.is_empty() {
            break;
        }
        sets = match stage {
            CompiledStage::Spansets(spansets) => {
                let mut left = Vec::with_capacity(sets.len());
                for set in sets {
                    left.append(&mut apply(spansets, Some(set), trace)?);
                }
                left
            }
            CompiledStage::Scalar(filter) => {
                let mut left = Vec::with_capacity(sets.len());
                for set in sets {
                    left.extend(compare(filter, set, trace)?);
                }
                left
            }
            CompiledStage::By { label, value, alternatives } => {
                group_by(label, *value, alternatives, &sets, trace)?
            }
            CompiledStage::Coalesce => {
                vec![Spanset { spans: union_spans(&sets), attributes: Vec::new() }]
            }
        };
        if sets.len() > SPANSETS_MAX {
            return Err(EvalError::TooManySpansets { limit: SPANSETS_MAX });
        }
    }
    Ok(sets)
}

/// Applies an expression to one spanset, or to all spans. The results keep the attributes of that
/// spanset.
fn apply(
    spansets: &SpansetPlan,
    within: Option<Spanset>,
    trace: &dyn TraceSpans,
) -> Result<Vec<Spanset>, EvalError> {
    let (left, right) = match spansets {
        SpansetPlan::Filter(filter) => {
            let spans =
                trace.matching_spans(*filter, within.as_ref().map(|set| set.spans.as_slice()))?;
            let attributes = within.map(|set| set.attributes).unwrap_or_default();
            return Ok(non_empty(Spanset { spans, attributes }));
        }
        SpansetPlan::AnySpan(filter) => {
            let kept =
                trace.has_match(*filter)?.then(|| within.unwrap_or_else(|| all_spans(trace)));
            return Ok(Vec::from_iter(kept));
        }
        SpansetPlan::Except(inner) => {
            let removed = union_spans(&apply(inner, within.clone(), trace)?);
            let mut rest = within.unwrap_or_else(|| all_spans(trace));
            rest.spans.retain(|span| removed.binary_search(span).is_err());
            return Ok(non_empty(rest));
        }
        SpansetPlan::Pipeline(inner) => {
            let within = within.unwrap_or_else(|| all_spans(trace));
            return run_stages(inner, vec![within], trace);
        }
        SpansetPlan::Both(left, right)
        | SpansetPlan::Either(left, right)
        | SpansetPlan::Related { left, right, .. } => (left, right),
    };
    let mut left = apply(left, within.clone(), trace)?;
    if left.is_empty() && matches!(spansets, SpansetPlan::Both(..)) {
        return Ok(Vec::new());
    }
    let mut right = apply(right, within.clone(), trace)?;
    let spans = match spansets {
        SpansetPlan::Related { operator, .. } => {
            if left.len() > 1 || right.len() > 1 {
                return Err(EvalError::SeveralSpansets { operator: operator.symbol });
            }
            let spans = |sets: &mut Vec<Spanset>| sets.pop().map_or(Vec::new(), |set| set.spans);
            let (left, right) = (spans(&mut left), spans(&mut right));
            apply_structural_op(*operator, &left, right, trace)
        }
        SpansetPlan::Both(..) if right.is_empty() => Vec::new(),
        _ => {
            left.append(&mut right);
            union_spans(&left)
        }
    };
    let attributes = within.map(|set| set.attributes).unwrap_or_default();
    Ok(non_empty(Spanset { spans, attributes }))
}

fn non_empty(set: Spanset) -> Vec<Spanset> {
    if set.spans.is_empty() { Vec::new() } else { vec![set] }
}

/// The distinct spans of all spansets.
pub(crate) fn union_spans(sets: &[Spanset]) -> Vec<u32> {
    match sets {
        [set] => set.spans.clone(),
        _ => {
            let mut spans: Vec<u32> = sets.iter().flat_map(|set| &set.spans).copied().collect();
            spans.sort_unstable();
            spans.dedup();
            spans
        }
    }
}

/// If the comparison is true, returns the spanset or, if the scalars use pipelines, the spans that
/// these found.
fn compare(
    filter: &CompiledScalarFilter,
    mut set: Spanset,
    trace: &dyn TraceSpans,
) -> Result<Option<Spanset>, EvalError> {
    let mut inputs = ScalarInputs::default();
    let left = evaluate_scalar(&filter.left, &set, trace, &mut inputs)?;
    let right = evaluate_scalar(&filter.right, &set, trace, &mut inputs)?;
    if !compare_any(filter.op, &left, &right) {
        return Ok(None);
    }
    if !inputs.whole {
        set.spans = union_spans(&inputs.found);
    }
    for (label, value) in inputs.attributes {
        match set.attributes.iter_mut().find(|(existing, _)| *existing == label) {
            Some((_, existing)) => *existing = value,
            None => set.attributes.push((label, value)),
        }
    }
    Ok((!set.spans.is_empty()).then_some(set))
}

/// The value of a scalar expression, or nil if there is none.
fn evaluate_scalar(
    of: &ScalarPlan,
    set: &Spanset,
    trace: &dyn TraceSpans,
    inputs: &mut ScalarInputs,
) -> Result<Static, EvalError> {
    match of {
        ScalarPlan::Literal(value) => Ok(value.clone()),
        ScalarPlan::Aggregate(of) => {
            inputs.whole = true;
            aggregate(of, &set.spans, trace, inputs)
        }
        ScalarPlan::Pipeline(inner, of) => {
            let mut found = run_stages(inner, vec![set.clone()], trace)?;
            let value = aggregate(of, &union_spans(&found), trace, inputs)?;
            inputs.found.append(&mut found);
            Ok(value)
        }
        ScalarPlan::Arithmetic { op, left, right } => {
            let left = evaluate_scalar(left, set, trace, inputs)?;
            calculate(*op, &left, &evaluate_scalar(right, set, trace, inputs)?)
        }
    }
}

/// Splits every spanset by a value. Groups are ordered by their first spans.
fn group_by(
    label: &Arc<str>,
    value: usize,
    alternatives: &[usize],
    sets: &[Spanset],
    trace: &dyn TraceSpans,
) -> Result<Vec<Spanset>, EvalError> {
    let value_of = |span| {
        for alternative in alternatives {
            match trace.value(*alternative, span)? {
                Static::Nil => {}
                // Between flags, `||` keeps its usual meaning.
                Static::Bool(_) => return trace.value(value, span),
                found => return Ok(GroupFallbacks::common_value(found)),
            }
        }
        if alternatives.is_empty() { trace.value(value, span) } else { Ok(Static::Nil) }
    };
    let mut groups: Vec<Spanset> = Vec::new();
    for set in sets {
        let mut group_positions: HashMap<LabelValue, usize> = HashMap::new();
        for span in &set.spans {
            let value = with_positive_zeros(&value_of(*span)?);
            let position = match group_positions.entry(LabelValue(value.clone())) {
                Entry::Occupied(existing) => *existing.get(),
                Entry::Vacant(new) => {
                    if groups.len() >= SPANSETS_MAX {
                        return Err(EvalError::TooManySpansets { limit: SPANSETS_MAX });
                    }
                    let mut attributes = set.attributes.clone();
                    attributes.push((Arc::clone(label), value));
                    groups.push(Spanset { spans: Vec::new(), attributes });
                    *new.insert(groups.len() - 1)
                }
            };
            groups[position].spans.push(*span);
        }
    }
    Ok(groups)
}
