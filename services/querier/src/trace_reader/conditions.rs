//! Builds conditions of TraceQL as syntax trees. The printer quotes names and values, so that a
//! client's text never becomes part of the query's syntax.

use clew_model::semconv::SERVICE_NAME;
use clew_traceql::{AttributeScope, CompareOp, FieldExpr, FieldRef, Intrinsic, Static};
use serde_json::Value;

pub(crate) fn compare_intrinsic(field: Intrinsic, op: CompareOp, value: Static) -> FieldExpr {
    FieldExpr::compare(FieldRef::intrinsic(field), op, value)
}

pub(crate) fn service_field() -> FieldRef {
    FieldRef::attribute(Some(AttributeScope::Resource), SERVICE_NAME)
}

/// The spans of a service. The empty name stands for those whose resource has none.
pub(crate) fn is_service(name: &str) -> FieldExpr {
    let compared = |op| FieldExpr::compare(service_field(), op, Static::string(name));
    match name {
        // TraceQL refuses to compare this attribute with nil, but `!=` is false where it is missing.
        "" => FieldExpr::Not(Box::new(compared(CompareOp::Ne))),
        _ => compared(CompareOp::Eq),
    }
}

/// Whether an attribute is this text, or the number, boolean or array that the text spells.
pub(crate) fn equals_text(field: FieldRef, text: &str) -> FieldExpr {
    let equals = |value| FieldExpr::compare(field.clone(), CompareOp::Eq, value);
    let scalars = [Some(Static::string(text)), parse_scalar(text)].into_iter().flatten();
    // TraceQL can only ask whether an array has an element.
    let has_elements = parse_array(text).map(|all| FieldExpr::and(all.into_iter().map(equals)));
    FieldExpr::or(scalars.map(equals).chain(has_elements))
}

/// The first elements of an array of scalars in JSON, as tags show it.
fn parse_array(text: &str) -> Option<Vec<Static>> {
    const ELEMENTS_MAX: usize = 16;
    let elements: Vec<Value> = serde_json::from_str(text).ok()?;
    let scalar = |element: &Value| match element {
        Value::String(text) => Some(Static::string(text)),
        other => parse_scalar(&other.to_string()),
    };
    let scalars: Vec<Static> =
        elements.iter().take(ELEMENTS_MAX).map(scalar).collect::<Option<_>>()?;
    (!scalars.is_empty()).then_some(scalars)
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

    #[test]
    fn an_array_is_found_by_the_text_that_shows_it() {
        let filter = equals_text(FieldRef::attribute(None, "a"), r#"["r-77",5]"#);
        assert_eq!(filter.to_string(), r#".a = "[\"r-77\",5]" || (.a = "r-77" && .a = 5)"#);
    }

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
