//! Scalar expressions on a spanset: aggregates and arithmetic.

use std::sync::Arc;

use clew_traceql::EvalError;
use clew_traceql::ast::ArithmeticOp;
use clew_traceql::eval::calculate;
use clew_traceql::value::{CompareOp, Static, compare};

use super::{AggregateFunction, CompiledAggregate, Spanset, TraceSpans};

/// The inputs from which the scalars of one comparison were computed.
#[derive(Default)]
pub(super) struct ScalarInputs {
    /// Aggregates with their values.
    pub(super) attributes: Vec<(Arc<str>, Static)>,
    /// Whether an aggregate used the current spanset itself.
    pub(super) whole: bool,
    /// The spansets that nested pipelines returned.
    pub(super) found: Vec<Spanset>,
}

/// Computes an aggregate of some spans, and records it.
pub(super) fn aggregate(
    of: &CompiledAggregate,
    spans: &[u32],
    trace: &dyn TraceSpans,
    inputs: &mut ScalarInputs,
) -> Result<Static, EvalError> {
    let value = match of.function {
        AggregateFunction::Count => Static::Int(i64::try_from(spans.len()).unwrap_or(i64::MAX)),
        AggregateFunction::Min(value) => min_or_max(CompareOp::Lt, value, spans, trace)?,
        AggregateFunction::Max(value) => min_or_max(CompareOp::Gt, value, spans, trace)?,
        AggregateFunction::Sum(value) => sum(value, spans, trace)?.0,
        AggregateFunction::Avg(value) => average(sum(value, spans, trace)?),
    };
    inputs.attributes.push((Arc::clone(&of.label), value.clone()));
    Ok(value)
}

fn is_number(value: &Static) -> bool {
    match value {
        Static::Int(_) | Static::Duration(_) => true,
        Static::Float(value) => !value.is_nan(),
        _ => false,
    }
}

/// The smallest or largest value. The first one wins a tie.
fn min_or_max(
    better: CompareOp,
    value: usize,
    spans: &[u32],
    trace: &dyn TraceSpans,
) -> Result<Static, EvalError> {
    let mut best = Static::Nil;
    for span in spans {
        let value = trace.value(value, *span)?;
        let wins = best.is_nil() || compare(better, &value, &best) == Some(true);
        if is_number(&value) && wins {
            best = value;
        }
    }
    Ok(best)
}

/// The sum, and the number of values in it. Integers and floats add up, because JavaScript sends
/// whole numbers as integers.
fn sum(value: usize, spans: &[u32], trace: &dyn TraceSpans) -> Result<(Static, usize), EvalError> {
    let mut sum = Static::Nil;
    let mut count = 0;
    for span in spans {
        let value = trace.value(value, *span)?;
        if is_number(&value) {
            sum = if count == 0 { value } else { calculate(ArithmeticOp::Add, &sum, &value)? };
            count += 1;
        }
    }
    Ok((sum, count))
}

/// The average of durations is a duration. All others are floats.
fn average((sum, count): (Static, usize)) -> Static {
    let count = i64::try_from(count).unwrap_or(i64::MAX).max(1);
    match sum {
        Static::Duration(sum) => Static::Duration(sum / count),
        Static::Int(sum) => Static::Float(float(sum) / float(count)),
        Static::Float(sum) => Static::Float(sum / float(count)),
        _ => Static::Nil,
    }
}

#[allow(clippy::cast_precision_loss, reason = "an average is rounded by nature")]
fn float(value: i64) -> f64 {
    value as f64
}
