//! Arithmetic on values.
//!
//! Integers stay integers and saturate; a duration with an integer stays a duration, except that
//! dividing one always gives a float (a ratio of durations would be lost in an integer). What has
//! no number for a result, such as a float divided by zero, is nil and so matches nothing.

use crate::ast::ArithmeticOp;
use crate::error::EvalError;
use crate::value::Static;

/// `left op right` with numbers. Nil if an operand is not a number or there is no result.
///
/// # Errors
/// Integer division by zero, or arithmetic on an array.
pub fn calculate(op: ArithmeticOp, left: &Static, right: &Static) -> Result<Static, EvalError> {
    match (left, right) {
        (Static::Array(_), _) | (_, Static::Array(_)) => Err(EvalError::ArrayArithmetic),
        (Static::Int(left), Static::Int(right)) => apply_to_integers(op, *left, *right),
        (Static::Duration(left), Static::Int(right))
        | (Static::Int(left), Static::Duration(right)) => Ok(apply_to_durations(op, *left, *right)),
        (Static::Duration(left), Static::Duration(right)) => Ok(match op {
            // A square of nanoseconds would not fit.
            ArithmeticOp::Mul => apply_to_floats(op, int_to_float(*left), int_to_float(*right)),
            _ => apply_to_durations(op, *left, *right),
        }),
        _ => Ok(match (as_float(left), as_float(right)) {
            (Some(left), Some(right)) => apply_to_floats(op, left, right),
            _ => Static::Nil,
        }),
    }
}

/// `-value`; nil if it is not a number.
pub(crate) fn negate(value: &Static) -> Result<Static, EvalError> {
    match value {
        Static::Int(value) => Ok(Static::Int(value.saturating_neg())),
        Static::Duration(value) => Ok(Static::Duration(value.saturating_neg())),
        Static::Float(value) => Ok(Static::Float(-value)),
        Static::Array(_) => Err(EvalError::ArrayArithmetic),
        _ => Ok(Static::Nil),
    }
}

fn apply_to_integers(op: ArithmeticOp, left: i64, right: i64) -> Result<Static, EvalError> {
    if right == 0 && matches!(op, ArithmeticOp::Div | ArithmeticOp::Rem) {
        return Err(EvalError::DivisionByZero);
    }
    Ok(match op {
        ArithmeticOp::Add => Static::Int(left.saturating_add(right)),
        ArithmeticOp::Sub => Static::Int(left.saturating_sub(right)),
        ArithmeticOp::Mul => Static::Int(left.saturating_mul(right)),
        ArithmeticOp::Div => Static::Int(left.saturating_div(right)),
        ArithmeticOp::Rem => Static::Int(left.wrapping_rem(right)),
        ArithmeticOp::Pow => power(left, right),
    })
}

/// 2^3 is 8. A negative exponent gives a float.
fn power(base: i64, exponent: i64) -> Static {
    if exponent < 0 {
        return apply_to_floats(ArithmeticOp::Pow, int_to_float(base), int_to_float(exponent));
    }
    match u32::try_from(exponent) {
        Ok(exponent) => Static::Int(base.saturating_pow(exponent)),
        // Only the bases 0, 1 and -1 do not saturate, so any large exponent of the same parity
        // gives the same result.
        Err(_) => Static::Int(base.saturating_pow(if exponent % 2 == 0 { 64 } else { 65 })),
    }
}

fn apply_to_durations(op: ArithmeticOp, left: i64, right: i64) -> Static {
    match op {
        ArithmeticOp::Add => Static::Duration(left.saturating_add(right)),
        ArithmeticOp::Sub => Static::Duration(left.saturating_sub(right)),
        ArithmeticOp::Mul => Static::Duration(left.saturating_mul(right)),
        ArithmeticOp::Rem if right != 0 => Static::Duration(left.wrapping_rem(right)),
        ArithmeticOp::Rem => Static::Nil,
        ArithmeticOp::Div | ArithmeticOp::Pow => {
            apply_to_floats(op, int_to_float(left), int_to_float(right))
        }
    }
}

fn apply_to_floats(op: ArithmeticOp, left: f64, right: f64) -> Static {
    let result = match op {
        ArithmeticOp::Add => left + right,
        ArithmeticOp::Sub => left - right,
        ArithmeticOp::Mul => left * right,
        ArithmeticOp::Div | ArithmeticOp::Rem if right == 0.0 => return Static::Nil,
        ArithmeticOp::Div => left / right,
        ArithmeticOp::Rem => left % right,
        ArithmeticOp::Pow if left == 0.0 && right < 0.0 => return Static::Nil,
        ArithmeticOp::Pow => left.powf(right),
    };
    if result.is_nan() { Static::Nil } else { Static::Float(result) }
}

fn as_float(value: &Static) -> Option<f64> {
    match value {
        Static::Int(value) | Static::Duration(value) => Some(int_to_float(*value)),
        Static::Float(value) => Some(*value),
        _ => None,
    }
}

#[allow(clippy::cast_precision_loss, reason = "float arithmetic is inexact by nature")]
fn int_to_float(value: i64) -> f64 {
    value as f64
}

#[cfg(test)]
mod tests {
    use super::ArithmeticOp::{Add, Div, Mul, Pow, Rem};
    use super::Static::{Duration, Float, Int, Nil};
    use super::*;

    fn int(op: ArithmeticOp, left: i64, right: i64) -> Static {
        calculate(op, &Int(left), &Int(right)).unwrap()
    }

    #[test]
    fn integers_stay_exact_and_saturate() {
        assert_eq!(int(Pow, 2, 3), Int(8));
        assert_eq!(int(Pow, 2, -1), Float(0.5));
        assert_eq!(int(Pow, 0, 0), Int(1));
        assert_eq!(int(Pow, 0, -1), Nil);
        assert_eq!(int(Pow, 3, 1000), Int(i64::MAX));
        assert_eq!(int(Pow, -3, i64::MAX), Int(i64::MIN));
        assert_eq!(int(Pow, -1, i64::MAX), Int(-1));
        assert_eq!(int(Pow, -1, i64::MAX - 1), Int(1));
        assert_eq!(int(Add, i64::MAX, 1), Int(i64::MAX));
        assert_eq!(int(Div, 7, 2), Int(3));
        assert_eq!(int(Div, i64::MIN, -1), Int(i64::MAX));
        assert_eq!(int(Rem, i64::MIN, -1), Int(0));
    }

    #[test]
    fn division_by_zero() {
        for op in [Div, Rem] {
            assert_eq!(calculate(op, &Int(1), &Int(0)), Err(EvalError::DivisionByZero));
            for zero in [Float(0.0), Int(0), Duration(0)] {
                assert_eq!(calculate(op, &Float(1.0), &zero), Ok(Nil));
            }
            assert_eq!(calculate(op, &Duration(1), &Int(0)), Ok(Nil));
        }
    }

    #[test]
    fn durations_keep_their_unit_except_in_ratios() {
        let second = Duration(1_000_000_000);
        let calculate = |op, left: &Static, right: &Static| calculate(op, left, right).unwrap();
        assert_eq!(calculate(Mul, &second, &Int(2)), Duration(2_000_000_000));
        assert_eq!(calculate(Div, &Duration(500_000_000), &second), Float(0.5));
        assert_eq!(calculate(Add, &second, &Float(0.5)), Float(1_000_000_000.5));
    }

    #[test]
    fn non_numbers_give_nil_and_arrays_are_errors() {
        assert_eq!(calculate(Add, &Static::string("1"), &Int(1)), Ok(Nil));
        assert_eq!(calculate(Add, &Nil, &Int(1)), Ok(Nil));
        assert_eq!(calculate(Add, &Static::Array(vec![]), &Nil), Err(EvalError::ArrayArithmetic));
        assert_eq!(negate(&Int(i64::MIN)), Ok(Int(i64::MAX)));
        assert_eq!(negate(&Static::Bool(true)), Ok(Nil));
    }
}
