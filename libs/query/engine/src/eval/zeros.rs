//! Both zeros are one group. An index stores only 0.0, so that is the label wherever the spans are.

use clew_traceql::value::Static;

pub(crate) fn has_negative_zero(value: &Static) -> bool {
    match value {
        Static::Float(number) => number.to_bits() == (-0.0f64).to_bits(),
        Static::Array(elements) => elements.iter().any(has_negative_zero),
        _ => false,
    }
}

pub(crate) fn with_positive_zeros(value: &Static) -> Static {
    match value {
        Static::Float(number) => Static::Float(number + 0.0),
        Static::Array(elements) => {
            Static::Array(elements.iter().map(with_positive_zeros).collect())
        }
        other => other.clone(),
    }
}
