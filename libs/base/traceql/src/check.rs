//! Type checks of a query. Each rule looks at one node whose children have already passed. The
//! parser adds the position to the message.

use clew_model::semconv::SERVICE_NAME;

use crate::ast::{
    ArithmeticOp, FieldExpr, MetricsExpr, MetricsFunction, MetricsQuery, ScalarExpr, ScalarFilter,
};
use crate::field::{FieldRef, ValueType};
use crate::plan::AttributeScope;
use crate::value::{CompareOp, Static};

/// The maximum number of fields a metrics query may group by.
pub const GROUP_FIELDS_MAX: usize = 5;
/// The same for functions whose series carry one more label of their own.
pub const GROUP_FIELDS_BUCKETED_MAX: usize = 4;
/// The maximum number of values per attribute `compare` may return.
pub const COMPARE_TOP_MAX: i64 = 1000;

type TypeCheckResult = Result<(), String>;

/// The static type of an expression.
pub(crate) fn value_type(expr: &FieldExpr) -> ValueType {
    match expr {
        FieldExpr::Literal(value) => match value {
            Static::Nil => ValueType::Nil,
            Static::Int(_) | Static::Float(_) | Static::Duration(_) => ValueType::Number,
            Static::String(_) => ValueType::String,
            Static::Bool(_) => ValueType::Bool,
            Static::Status(_) => ValueType::Status,
            Static::Kind(_) => ValueType::Kind,
            Static::Array(_) => ValueType::Any,
        },
        FieldExpr::Field(field) => field.value_type(),
        FieldExpr::Wildcard(_) => ValueType::Any,
        FieldExpr::Negate(_) | FieldExpr::Arithmetic { .. } => ValueType::Number,
        FieldExpr::Not(_)
        | FieldExpr::Phrase(_)
        | FieldExpr::Compare { .. }
        | FieldExpr::Match { .. }
        | FieldExpr::And(_)
        | FieldExpr::Or(_) => ValueType::Bool,
    }
}

fn expect_type(what: &str, expected: ValueType, expr: &FieldExpr) -> TypeCheckResult {
    let found = value_type(expr);
    if found == expected || found == ValueType::Any {
        return Ok(());
    }
    Err(format!("{what} must be a {}, found {}", expected.as_str(), found.as_str()))
}

/// The parent span as a whole is not a value.
pub(crate) fn check_field(field: &FieldRef) -> TypeCheckResult {
    match field {
        FieldRef::Parent => Err("`parent` alone is not supported; use an attribute of the parent \
                                 (parent.name), span:parentID, or nestedSetParent < 0 for a root"
            .to_owned()),
        _ => Ok(()),
    }
}

/// The first argument of `json` or `pattern`.
pub(crate) fn check_function_argument(name: &str, field: &FieldRef) -> TypeCheckResult {
    expect_type(
        &format!("the field in {name}()"),
        ValueType::String,
        &FieldExpr::Field(field.clone()),
    )
}

/// `{ expr }`
pub(crate) fn check_filter(expr: &FieldExpr) -> TypeCheckResult {
    expect_type("a filter", ValueType::Bool, expr)
}

/// A side of `&&` or `||`.
pub(crate) fn check_term(expr: &FieldExpr) -> TypeCheckResult {
    expect_type("an operand of `&&` and `||`", ValueType::Bool, expr)
}

/// `!expr`
pub(crate) fn check_not(expr: &FieldExpr) -> TypeCheckResult {
    expect_type("the operand of `!`", ValueType::Bool, expr)
}

/// `-expr`
pub(crate) fn check_negate(expr: &FieldExpr) -> TypeCheckResult {
    expect_type("the operand of `-`", ValueType::Number, expr)
}

/// `left op right` with numbers.
pub(crate) fn check_arithmetic(
    op: ArithmeticOp,
    left: &FieldExpr,
    right: &FieldExpr,
) -> TypeCheckResult {
    let what = format!("an operand of `{}`", op.as_str());
    expect_type(&what, ValueType::Number, left)?;
    expect_type(&what, ValueType::Number, right)
}

/// `expr =~ "..."`
pub(crate) fn check_matching(expr: &FieldExpr) -> TypeCheckResult {
    expect_type("the value for a regular expression", ValueType::String, expr)
}

/// `left op right`
pub(crate) fn check_comparison(
    op: CompareOp,
    left: &FieldExpr,
    right: &FieldExpr,
) -> TypeCheckResult {
    let (left_type, right_type) = (value_type(left), value_type(right));
    if left_type == ValueType::Nil || right_type == ValueType::Nil {
        return check_nil_comparison(op, left, right);
    }
    let known = left_type != ValueType::Any && right_type != ValueType::Any;
    if known && left_type != right_type {
        return Err(format!(
            "{} and {} cannot be compared",
            left_type.as_str(),
            right_type.as_str()
        ));
    }
    let unordered = |value| matches!(value, ValueType::Status | ValueType::Kind | ValueType::Bool);
    if op.is_ordering() && (unordered(left_type) || unordered(right_type)) {
        let kind = if unordered(left_type) { left_type } else { right_type };
        return Err(format!("a {} can only be compared with `=` and `!=`", kind.as_str()));
    }
    Ok(())
}

fn check_nil_comparison(op: CompareOp, left: &FieldExpr, right: &FieldExpr) -> TypeCheckResult {
    if op.is_ordering() {
        return Err("nil can only be compared with `=` and `!=`".to_owned());
    }
    for side in [left, right] {
        match side {
            FieldExpr::Literal(Static::Nil) => {}
            FieldExpr::Field(field) if op == CompareOp::Eq && always_present(field) => {
                return Err(format!("`{field}` is never nil"));
            }
            FieldExpr::Field(_) => {}
            _ => return Err("only a field can be compared with nil".to_owned()),
        }
    }
    Ok(())
}

pub(crate) fn always_present(field: &FieldRef) -> bool {
    match field {
        FieldRef::Intrinsic { .. } => true,
        FieldRef::Attribute { parent: false, scope: Some(AttributeScope::Resource), name } => {
            &**name == SERVICE_NAME
        }
        _ => false,
    }
}

/// `by(expr)`
pub(crate) fn check_group(expr: &FieldExpr) -> TypeCheckResult {
    if !expr.fields().is_empty() {
        return Ok(());
    }
    Err(format!("by() needs a field of the span, found {expr}"))
}

/// `avg(expr)` and the other aggregates.
pub(crate) fn check_aggregate(expr: &FieldExpr) -> TypeCheckResult {
    expect_type("the operand of an aggregate", ValueType::Number, expr)?;
    if !expr.fields().is_empty() {
        return Ok(());
    }
    Err(format!("an aggregate needs a field of the span, found {expr}"))
}

/// `count() > 2`
pub(crate) fn check_scalar_filter(filter: &ScalarFilter) -> TypeCheckResult {
    if uses_aggregate(&filter.left) || uses_aggregate(&filter.right) {
        return Ok(());
    }
    Err("a scalar filter needs an aggregate, such as count()".to_owned())
}

/// Whether the value can differ between spansets.
fn uses_aggregate(scalar: &ScalarExpr) -> bool {
    match scalar {
        ScalarExpr::Literal(_) => false,
        ScalarExpr::Aggregate(_) | ScalarExpr::Pipeline(..) => true,
        ScalarExpr::Arithmetic { left, right, .. } => uses_aggregate(left) || uses_aggregate(right),
    }
}

/// One metrics function with its arguments.
pub(crate) fn check_metrics_function(function: &MetricsFunction) -> TypeCheckResult {
    if let Some(field) = function.field() {
        let found = field.value_type();
        if !matches!(found, ValueType::Number | ValueType::Any) {
            let name = function.name();
            return Err(format!("{name} needs a number, found {}: {field}", found.as_str()));
        }
    }
    match function {
        MetricsFunction::QuantileOverTime(_, quantiles) => {
            match quantiles.iter().find(|quantile| !(0.0..=1.0).contains(*quantile)) {
                Some(quantile) => Err(format!("a quantile must be between 0 and 1: {quantile}")),
                None => Ok(()),
            }
        }
        MetricsFunction::Compare { top: Some(top), .. } if !(1..=COMPARE_TOP_MAX).contains(top) => {
            Err(format!("the topN of compare() must be between 1 and {COMPARE_TOP_MAX}: {top}"))
        }
        MetricsFunction::Compare { window: Some((start, end)), .. } if start > end => {
            Err(format!("the start of compare() is after its end: {start}, {end}"))
        }
        _ => Ok(()),
    }
}

/// A function with its groups.
pub(crate) fn check_metrics_query(query: &MetricsQuery) -> TypeCheckResult {
    let max = match query.function {
        MetricsFunction::Compare { .. } if !query.by.is_empty() => {
            return Err("compare() cannot be grouped".to_owned());
        }
        MetricsFunction::QuantileOverTime(..) | MetricsFunction::HistogramOverTime(_) => {
            GROUP_FIELDS_BUCKETED_MAX
        }
        _ => GROUP_FIELDS_MAX,
    };
    if query.by.len() > max {
        return Err(format!(
            "{} can group by at most {max} fields, found {}",
            query.function.name(),
            query.by.len()
        ));
    }
    Ok(())
}

/// `input | topk(limit)`
pub(crate) fn check_rank(input: &MetricsExpr, limit: i64) -> TypeCheckResult {
    if limit <= 0 {
        return Err(format!("topk and bottomk need a limit above 0: {limit}"));
    }
    reject_compare(input, "topk and bottomk cannot be used with compare()")
}

/// `input | count()`
pub(crate) fn check_count(input: &MetricsExpr) -> TypeCheckResult {
    reject_compare(input, "count() cannot be used with compare()")
}

/// `input > value`
pub(crate) fn check_threshold(input: &MetricsExpr) -> TypeCheckResult {
    reject_compare(input, "comparisons cannot be used with compare()")
}

/// `left / right`
pub(crate) fn check_metrics_arithmetic(left: &MetricsExpr, right: &MetricsExpr) -> TypeCheckResult {
    let message = "arithmetic cannot be used with compare()";
    reject_compare(left, message)?;
    reject_compare(right, message)
}

/// Looks at the innermost input only: operands of arithmetic were checked when it was built.
fn reject_compare(expr: &MetricsExpr, message: &str) -> TypeCheckResult {
    match expr {
        MetricsExpr::Query(query) if matches!(query.function, MetricsFunction::Compare { .. }) => {
            Err(message.to_owned())
        }
        _ => Ok(()),
    }
}
