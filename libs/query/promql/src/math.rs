//! Functions of one value at a time: arithmetic, trigonometry and the calendar.

use std::f64::consts::PI;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

#[derive(Debug, Clone, Copy)]
pub(crate) enum MathFunction {
    Unary(fn(f64) -> f64),
    /// A part of the date in UTC. The value is in seconds since 1970.
    Calendar(fn(DateTime) -> f64),
    /// Rounds to the nearest multiple of the parameter.
    Round,
    Clamp,
    ClampMin,
    ClampMax,
}

impl MathFunction {
    pub(crate) fn from_name(name: &str) -> Option<MathFunction> {
        use MathFunction::{Calendar, Unary};
        Some(match name {
            "abs" => Unary(f64::abs),
            "ceil" => Unary(f64::ceil),
            "floor" => Unary(f64::floor),
            "sgn" => Unary(|value| if value == 0.0 { value } else { value.signum() }),
            "sqrt" => Unary(f64::sqrt),
            "exp" => Unary(f64::exp),
            "ln" => Unary(f64::ln),
            "log2" => Unary(f64::log2),
            "log10" => Unary(f64::log10),
            "sin" => Unary(f64::sin),
            "cos" => Unary(f64::cos),
            "tan" => Unary(f64::tan),
            "asin" => Unary(f64::asin),
            "acos" => Unary(f64::acos),
            "atan" => Unary(f64::atan),
            "sinh" => Unary(f64::sinh),
            "cosh" => Unary(f64::cosh),
            "tanh" => Unary(f64::tanh),
            "asinh" => Unary(f64::asinh),
            "acosh" => Unary(f64::acosh),
            "atanh" => Unary(f64::atanh),
            "rad" => Unary(|degrees| degrees * PI / 180.0),
            "deg" => Unary(|radians| radians * 180.0 / PI),
            "minute" => Calendar(|date| date.minute().into()),
            "hour" => Calendar(|date| date.hour().into()),
            "day_of_week" => Calendar(|date| date.weekday().to_sunday_zero_offset().into()),
            "day_of_month" => Calendar(|date| date.day().into()),
            "day_of_year" => Calendar(|date| date.day_of_year().into()),
            "days_in_month" => Calendar(|date| date.days_in_month().into()),
            "month" => Calendar(|date| date.month().into()),
            "year" => Calendar(|date| date.year().into()),
            "round" => MathFunction::Round,
            "clamp" => MathFunction::Clamp,
            "clamp_min" => MathFunction::ClampMin,
            "clamp_max" => MathFunction::ClampMax,
            _ => return None,
        })
    }

    /// `None` removes the value from the result.
    pub(crate) fn apply(self, value: f64, parameters: [Option<f64>; 2]) -> Option<f64> {
        let [first, second] = parameters;
        Some(match self {
            MathFunction::Unary(function) => function(value),
            MathFunction::Calendar(part) => to_datetime(value).map_or(f64::NAN, part),
            MathFunction::Round => {
                // Dividing by the inverse gives 0.3 rather than 0.30000000000000004.
                let inverse = 1.0 / first.unwrap_or(1.0);
                (value * inverse + 0.5).floor() / inverse
            }
            MathFunction::Clamp if second? < first? => return None,
            MathFunction::Clamp => max(first?, min(second?, value)),
            MathFunction::ClampMin => max(first?, value),
            MathFunction::ClampMax => min(first?, value),
        })
    }
}

#[allow(clippy::cast_possible_truncation, reason = "it saturates, and then there is no date")]
fn to_datetime(seconds: f64) -> Option<DateTime> {
    let time = Timestamp::from_second(seconds as i64).ok().filter(|_| !seconds.is_nan())?;
    Some(Offset::UTC.to_datetime(time))
}

/// As in Go, this is NaN if either value is, unless the other is `-Inf`.
pub(crate) fn min(a: f64, b: f64) -> f64 {
    match a.min(b) {
        f64::NEG_INFINITY => f64::NEG_INFINITY,
        _ if a.is_nan() || b.is_nan() => f64::NAN,
        least => least,
    }
}

/// As in Go, this is NaN if either value is, unless the other is `+Inf`.
pub(crate) fn max(a: f64, b: f64) -> f64 {
    -min(-a, -b)
}
