//! Sampling weights from senders: how many spans one sampled span represents.
//!
//! Senders with [consistent probability
//! sampling](https://opentelemetry.io/docs/specs/otel/trace/tracestate-probability-sampling/) write
//! a threshold into the trace state: `ot=th:c` says that one in four was kept.

use super::AnyValueView;
use crate::semconv::ResourceAttributes;

/// The maximum weight, so that one span cannot dominate all others.
pub const SENDER_WEIGHT_MAX: f64 = 1_000_000.0;

/// The hexadecimal digits of a full threshold.
const DIGITS: usize = 14;

/// The number of possible thresholds.
const THRESHOLDS: u64 = 1 << (4 * DIGITS);

/// The sampling weight in a trace state. `None` if it has none, or the weight is 1.
pub fn weight_from_trace_state(state: &str) -> Option<f64> {
    let members = state.split(',').filter_map(|member| member.trim().strip_prefix("ot="));
    let threshold = members.flat_map(|member| member.split(';')).find_map(|pair| {
        let digits = pair.trim().strip_prefix("th:")?;
        let fits = (1..=DIGITS).contains(&digits.len()) && !digits.starts_with('+');
        let number = u64::from_str_radix(digits, 16).ok().filter(|_| fits)?;
        Some(number << (4 * (DIGITS - digits.len())))
    })?;
    #[allow(clippy::cast_precision_loss, reason = "an estimate")]
    let weight = THRESHOLDS as f64 / (THRESHOLDS - threshold) as f64;
    sender_weight(weight)
}

/// A trace state from which [`weight_from_trace_state`] reads exactly `weight`. `None` if no
/// threshold has that weight.
pub fn trace_state_for_weight(weight: f64) -> Option<String> {
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the result is checked"
    )]
    let kept = (THRESHOLDS as f64 / weight).round() as u64;
    let state = format!("ot=th:{:0DIGITS$x}", THRESHOLDS.checked_sub(kept)?);
    (weight_from_trace_state(&state) == Some(weight)).then_some(state)
}

/// Caps a weight from a sender. `None` unless it is above 1.
pub fn sender_weight(weight: f64) -> Option<f64> {
    (weight > 1.0).then(|| weight.min(SENDER_WEIGHT_MAX))
}

/// The weight that the number in an attribute stands for. One below 1 is the probability of being
/// kept, as with Tempo's `span_multiplier_key`.
pub fn weight_from_attribute(number: f64) -> Option<f64> {
    sender_weight(if number > 0.0 && number < 1.0 { number.recip() } else { number })
}

/// The weight in an attribute of a resource. `None` unless it has a number there.
pub fn resource_weight(resource: &ResourceAttributes<'_>, attribute: &str) -> Option<f64> {
    let number = match resource.get(attribute)? {
        AnyValueView::Int(number) => number as f64,
        AnyValueView::Double(number) if number.is_finite() => number,
        _ => return None,
    };
    Some(weight_from_attribute(number).unwrap_or(1.0))
}

/// The whole number that is nearest to a sum of weights.
#[allow(clippy::cast_possible_truncation, reason = "it saturates, and NaN becomes 0")]
pub fn round_count(count: f64) -> u64 {
    count.round() as u64
}

/// Rounds a weight stochastically, so that sums are unbiased. `salt` should differ between spans.
pub fn round_weight(weight: f64, salt: u64) -> u64 {
    let is_whole = (weight - weight.round()).abs() < 1e-6;
    #[allow(clippy::cast_precision_loss, reason = "a chance")]
    let chance = crate::hash::splitmix64(salt) as f64 / 18_446_744_073_709_551_616.0;
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "it is at least 1, and what is too large becomes the highest number"
    )]
    let whole = if is_whole { weight.round() } else { (weight + chance).floor() }.max(1.0) as u64;
    whole
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_threshold_of_a_trace_state_is_a_weight() {
        for (state, expected) in [
            ("ot=th:c", Some(4.0)),
            ("ot=th:8", Some(2.0)),
            ("ot=rv:6e6d1a75832a2f;th:8", Some(2.0)),
            ("vendor=a:b , ot=th:e6666666666666", Some(10.0)),
            ("ot=th:ffffffffffffff", Some(SENDER_WEIGHT_MAX)),
            ("ot=th:0", None),
            ("", None),
            ("ot=", None),
            ("ot=th:", None),
            ("ot=th:+8", None),
            ("ot=th:xyz", None),
            ("ot=th:c00000000000000", None),
            ("ot=p:8;r:62", None),
            ("other=th:8", None),
        ] {
            let weight = weight_from_trace_state(state);
            let is_near = match (weight, expected) {
                (Some(weight), Some(expected)) => (weight - expected).abs() < 1e-6,
                (weight, expected) => weight == expected,
            };
            assert!(is_near, "{state}: {weight:?}");
        }
        for weight in [f64::NAN, f64::NEG_INFINITY, -3.0, 0.0, 1.0] {
            assert_eq!(sender_weight(weight), None);
        }
        assert_eq!(sender_weight(f64::INFINITY), Some(SENDER_WEIGHT_MAX));
    }

    #[test]
    fn a_weight_has_a_trace_state_unless_no_threshold_gives_it() {
        for state in ["ot=th:8", "ot=th:c", "ot=th:e6666666666666", "ot=th:fd70a3d70a3d71"] {
            let weight = weight_from_trace_state(state).unwrap();
            let written = trace_state_for_weight(weight).unwrap();
            assert_eq!(weight_from_trace_state(&written), Some(weight), "{state}");
        }
        for weight in [f64::NAN, -2.0, 0.0, 0.5, 1.0, 2.0 * SENDER_WEIGHT_MAX] {
            assert_eq!(trace_state_for_weight(weight), None, "{weight}");
        }
    }

    #[test]
    fn an_attribute_has_a_weight_or_a_probability() {
        let weights = [4.0, 0.25, 0.1, 1e-300, 1.0, 0.0, -0.5, f64::NAN].map(weight_from_attribute);
        let (four, most) = (Some(4.0), Some(SENDER_WEIGHT_MAX));
        assert_eq!(weights, [four, four, Some(10.0), most, None, None, None, None]);
    }

    #[test]
    fn whole_weights_are_right_on_average() {
        let sum: u64 = (0..10_000).map(|salt| round_weight(2.25, salt)).sum();
        assert!(sum.abs_diff(22_500) < 200, "{sum}");
        assert!((0..100).all(|salt| round_weight(4.0, salt) == 4 && round_weight(0.0, salt) == 1));
    }
}
