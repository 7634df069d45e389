//! Builds conditions of TraceQL as syntax trees. The printer quotes names and values, so that a
//! client's text never becomes part of the query's syntax.

use clew_model::semconv::SERVICE_NAME;
use clew_traceql::{AttributeScope, CompareOp, FieldExpr, FieldRef, Intrinsic, Static};

pub(crate) fn compare(field: FieldRef, op: CompareOp, value: Static) -> FieldExpr {
    let (left, right) = (FieldExpr::Field(field), FieldExpr::Literal(value));
    FieldExpr::Compare { op, left: Box::new(left), right: Box::new(right) }
}

pub(crate) fn intrinsic(intrinsic: Intrinsic) -> FieldRef {
    FieldRef::intrinsic(intrinsic)
}

pub(crate) fn service_field() -> FieldRef {
    FieldRef::attribute(Some(AttributeScope::Resource), SERVICE_NAME)
}

/// The spans of a service. The empty name stands for those whose resource has none.
pub(crate) fn is_service(name: &str) -> FieldExpr {
    let compared = |op| compare(service_field(), op, Static::string(name));
    match name {
        // TraceQL refuses to compare this attribute with nil, but `!=` is false where it is missing.
        "" => FieldExpr::Not(Box::new(compared(CompareOp::Ne))),
        _ => compared(CompareOp::Eq),
    }
}

/// Whether an attribute is this text, or the number or boolean that the text spells.
pub(crate) fn equals_text(field: FieldRef, text: &str) -> FieldExpr {
    let values = [Some(Static::string(text)), parse_scalar(text)].into_iter().flatten();
    let fields = std::iter::repeat(field);
    FieldExpr::or(values.zip(fields).map(|(value, field)| compare(field, CompareOp::Eq, value)))
}

/// IDs such as `007` or `1e5` are not taken for numbers.
fn parse_scalar(text: &str) -> Option<Static> {
    if let Ok(flag) = text.to_ascii_lowercase().parse() {
        return Some(Static::Bool(flag));
    }
    if let Ok(number) = text.parse::<i64>() {
        return (number.to_string() == text).then_some(Static::Int(number));
    }
    let is_float = text.contains('.') || text.contains("e-") || text.contains("e+");
    text.parse().ok().filter(|number: &f64| is_float && number.is_finite()).map(Static::Float)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_text_stays_a_name_or_a_value(
            name in "(?s).{1,8}|[*\"\\\\.:{}|& a1\n]{1,6}",
            text in "(?s).{0,8}|-?[0-9]{1,20}(\\.[0-9]{1,3})?(e[-+][0-9]{1,3})?",
        ) {
            let filter = equals_text(FieldRef::attribute(Some(AttributeScope::Span), &name), &text);
            let parsed = clew_traceql::parse(&format!("{{ {filter} }}")).unwrap();
            prop_assert_eq!(parsed.as_filter(), Some(&filter));
        }
    }
}
