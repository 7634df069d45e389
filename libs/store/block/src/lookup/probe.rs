//! Translates a value predicate into the ranges of terms that can match it.

pub(super) mod negation;

use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use clew_traceql::plan::ValuePredicate;
use clew_traceql::value::Static;
use regex::Regex;

use crate::term::{
    LONG_STRING_BYTES, STRING_BYTES_MAX, code, encode_float, encode_int, long_string,
};
use crate::text::TextPattern;

/// All integers up to this magnitude are exact as doubles.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

/// Twice the maximum rounding error of an integer beyond [`EXACT_MAX`] as a double.
const ROUNDING: i64 = 2048;

/// What has to be looked up for a test.
#[derive(Debug, Clone)]
pub(crate) enum ProbePlan {
    /// The index does not support the test.
    Unknown,
    /// The key has any value.
    Exists,
    /// Some term of the key is admitted by one of these.
    Probes(Vec<TermProbe>),
}

/// A range of terms of one type.
#[derive(Debug, Clone)]
pub(crate) struct TermProbe {
    pub(crate) code: u8,
    /// The terms' values.
    pub(crate) values: ProbeValues,
    /// A pattern that the term must also match.
    pub(crate) pattern: Option<TextPattern>,
    /// An expression that the term must not match. Unlike a pattern, it cannot use the text index.
    pub(crate) excluded: Option<Arc<Regex>>,
    /// Whether every admitted value passes the test.
    pub(crate) exact: bool,
}

/// The values of a probe, as term bytes.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ProbeValues {
    One(Vec<u8>),
    Between(Bound<Vec<u8>>, Bound<Vec<u8>>),
}

impl TermProbe {
    pub(crate) const fn new(code: u8, values: ProbeValues, exact: bool) -> TermProbe {
        TermProbe { code, values, pattern: None, excluded: None, exact }
    }

    /// Whether a term of the probe's key is admitted.
    pub(crate) fn admits(&self, code: u8, value: &[u8]) -> bool {
        code == self.code && self.values.contains_value(value) && self.matches(value)
    }

    /// Whether a value within the range matches `pattern` and does not match `excluded`.
    pub(crate) fn matches(&self, value: &[u8]) -> bool {
        let text = || std::str::from_utf8(value);
        self.pattern.as_ref().is_none_or(|pattern| text().is_ok_and(|text| pattern.is_match(text)))
            && self
                .excluded
                .as_ref()
                .is_none_or(|regex| text().is_ok_and(|text| !regex.is_match(text)))
    }
}

impl ProbeValues {
    pub(crate) const ALL: ProbeValues = ProbeValues::Between(Bound::Unbounded, Bound::Unbounded);

    /// The numbers from `low` to `high`, inclusive.
    fn words(low: [u8; 8], high: [u8; 8]) -> ProbeValues {
        ProbeValues::Between(Bound::Included(low.to_vec()), Bound::Included(high.to_vec()))
    }

    /// Whether it is `> ""` or wider, the normal form of patterns such as `.+`.
    pub(crate) fn has_every_nonempty_text(&self) -> bool {
        match self {
            ProbeValues::Between(Bound::Included(low) | Bound::Excluded(low), Bound::Unbounded) => {
                low.is_empty()
            }
            _ => *self == ProbeValues::ALL,
        }
    }

    pub(crate) fn contains_value(&self, value: &[u8]) -> bool {
        match self {
            ProbeValues::One(one) => one == value,
            ProbeValues::Between(low, high) => {
                let [low, high] = [low, high].map(|bound| bound.as_ref().map(Vec::as_slice));
                RangeBounds::<[u8]>::contains(&(low, high), value)
            }
        }
    }
}

/// Collects probes for scalars, and adds a copy of each for array elements.
#[derive(Default)]
struct ProbeCollector(Vec<TermProbe>);

impl ProbeCollector {
    fn add(&mut self, code: u8, values: ProbeValues, exact: bool) {
        self.push(TermProbe::new(code, values, exact));
    }

    fn push(&mut self, probe: TermProbe) {
        let element = TermProbe { code: probe.code | code::ARRAY, ..probe.clone() };
        self.0.push(probe);
        self.0.push(element);
    }
}

/// The plan for `test` on values of attributes, names and messages.
pub(crate) fn plan_probes(test: &ValuePredicate) -> ProbePlan {
    let mut probes = ProbeCollector::default();
    match test {
        ValuePredicate::Exists => return ProbePlan::Exists,
        ValuePredicate::Equals(Static::String(text)) => {
            probe_equal_text(&mut probes, text.as_bytes())
        }
        ValuePredicate::Equals(Static::Bool(truth)) => {
            probes.add(code::BOOL, ProbeValues::One(vec![u8::from(*truth)]), true);
        }
        ValuePredicate::Equals(Static::Int(number) | Static::Duration(number)) => {
            probe_equal_int(&mut probes, *number);
        }
        ValuePredicate::Equals(Static::Float(number)) => probe_equal_float(&mut probes, *number),
        // No attribute holds a status or a kind.
        ValuePredicate::Equals(Static::Status(_) | Static::Kind(_)) => {}
        ValuePredicate::Equals(Static::Nil | Static::Array(_)) => return ProbePlan::Unknown,
        ValuePredicate::NumberRange(low, high) => {
            if bound_numbers(*low, *high).any(f64::is_nan) {
                return ProbePlan::Unknown;
            }
            probe_int_range(&mut probes, *low, *high);
            probe_float_range(&mut probes, *low, *high);
        }
        ValuePredicate::StringRange(low, high) => {
            probe_text_range(&mut probes, &text_bound(low), &text_bound(high));
        }
        ValuePredicate::Matches(_) | ValuePredicate::Contains(_) => {
            let pattern = TextPattern::from_predicate(test);
            probes.push(TermProbe {
                pattern,
                ..TermProbe::new(code::STRING, ProbeValues::ALL, true)
            });
            probes.add(code::LONG_STRING, ProbeValues::ALL, false);
        }
        ValuePredicate::NotEquals(literal) => return negation::plan_not_equals(literal),
        ValuePredicate::NotMatches(regex) => return negation::plan_not_matches(regex),
    }
    ProbePlan::Probes(probes.0)
}

/// A probe for one value of one type, not for arrays.
pub(crate) fn scalar_probe(code: u8, value: &[u8]) -> TermProbe {
    TermProbe::new(code, ProbeValues::One(value.to_vec()), true)
}

fn probe_equal_text(probes: &mut ProbeCollector, text: &[u8]) {
    if text.len() <= STRING_BYTES_MAX {
        probes.add(code::STRING, ProbeValues::One(text.to_vec()), true);
    } else {
        probes.add(code::LONG_STRING, ProbeValues::One(long_string(text).to_vec()), false);
    }
}

#[allow(clippy::cast_precision_loss, reason = "the loss is what is accounted for")]
fn probe_equal_int(probes: &mut ProbeCollector, number: i64) {
    let double = number as f64;
    if double.abs() < EXACT_MAX {
        probes.add(code::INT, ProbeValues::One(encode_int(number).to_vec()), true);
        probes.add(code::FLOAT, ProbeValues::One(encode_float(double).to_vec()), true);
    } else {
        probe_near_int(probes, number);
        let range =
            ProbeValues::words(encode_float(double.next_down()), encode_float(double.next_up()));
        probes.add(code::FLOAT, range, false);
    }
}

#[allow(clippy::cast_possible_truncation, reason = "saturates, which widens the range")]
fn probe_equal_float(probes: &mut ProbeCollector, number: f64) {
    if number.is_nan() {
        return;
    }
    probes.add(code::FLOAT, ProbeValues::One(encode_float(number).to_vec()), true);
    if number.abs() >= EXACT_MAX {
        probe_near_int(probes, number as i64);
    } else if number.fract() == 0.0 {
        probes.add(code::INT, ProbeValues::One(encode_int(number as i64).to_vec()), true);
    }
}

fn probe_near_int(probes: &mut ProbeCollector, number: i64) {
    let low = encode_int(number.saturating_sub(ROUNDING));
    let high = encode_int(number.saturating_add(ROUNDING));
    probes.add(code::INT, ProbeValues::words(low, high), false);
}

/// The numbers of those bounds that have one.
fn bound_numbers(low: Bound<f64>, high: Bound<f64>) -> impl Iterator<Item = f64> {
    [low, high].into_iter().filter_map(|bound| match bound {
        Bound::Unbounded => None,
        Bound::Included(number) | Bound::Excluded(number) => Some(number),
    })
}

/// The smallest and the largest integer that can lie within the bounds, and whether all between
/// them do. `None`: no integer does.
#[allow(clippy::cast_possible_truncation, reason = "saturates, which widens the range")]
pub(crate) fn int_bounds(low: Bound<f64>, high: Bound<f64>) -> Option<(i64, i64, bool)> {
    let (smallest, low_exact) = match low {
        Bound::Unbounded => (i64::MIN, true),
        Bound::Included(low) if low.abs() < EXACT_MAX => (low.ceil() as i64, true),
        Bound::Excluded(low) if low.abs() < EXACT_MAX => (low.floor() as i64 + 1, true),
        Bound::Included(low) | Bound::Excluded(low) => {
            ((low as i64).saturating_sub(ROUNDING), false)
        }
    };
    let (largest, high_exact) = match high {
        Bound::Unbounded => (i64::MAX, true),
        Bound::Included(high) if high.abs() < EXACT_MAX => (high.floor() as i64, true),
        Bound::Excluded(high) if high.abs() < EXACT_MAX => (high.ceil() as i64 - 1, true),
        Bound::Included(high) | Bound::Excluded(high) => {
            ((high as i64).saturating_add(ROUNDING), false)
        }
    };
    (smallest <= largest).then_some((smallest, largest, low_exact && high_exact))
}

fn probe_int_range(probes: &mut ProbeCollector, low: Bound<f64>, high: Bound<f64>) {
    if let Some((smallest, largest, exact)) = int_bounds(low, high) {
        probes.add(code::INT, ProbeValues::words(encode_int(smallest), encode_int(largest)), exact);
    }
}

fn probe_float_range(probes: &mut ProbeCollector, low: Bound<f64>, high: Bound<f64>) {
    let encode = |bound: Bound<f64>, open: f64| match bound {
        Bound::Unbounded => Bound::Included(encode_float(open).to_vec()),
        bound => bound.map(|number| encode_float(number).to_vec()),
    };
    let range = ProbeValues::Between(encode(low, f64::NEG_INFINITY), encode(high, f64::INFINITY));
    // A bound beyond the exact range may be a rounded literal, or an exclusive bound made
    // inclusive.
    let exact = bound_numbers(low, high).all(|number| number.abs() < EXACT_MAX);
    probes.add(code::FLOAT, range, exact);
}

fn text_bound(bound: &Bound<Arc<str>>) -> Bound<Vec<u8>> {
    bound.as_ref().map(|text| text.as_bytes().to_vec())
}

fn probe_text_range(probes: &mut ProbeCollector, low: &Bound<Vec<u8>>, high: &Bound<Vec<u8>>) {
    let range = ProbeValues::Between(low.clone(), high.clone());
    let has_long_texts = range.has_every_nonempty_text();
    probes.add(code::STRING, range, true);
    // Long strings are compared by prefix, so a bound is truncated and becomes inclusive.
    let cut = |text: &Vec<u8>| text[..text.len().min(STRING_BYTES_MAX)].to_vec();
    let low = match low {
        Bound::Unbounded => Bound::Unbounded,
        Bound::Included(text) | Bound::Excluded(text) => Bound::Included(cut(text)),
    };
    let high = match high {
        Bound::Unbounded => Bound::Unbounded,
        Bound::Included(text) | Bound::Excluded(text) => {
            let mut text = cut(text);
            if text.len() == STRING_BYTES_MAX {
                text.resize(LONG_STRING_BYTES, 0xff);
            }
            Bound::Included(text)
        }
    };
    probes.add(code::LONG_STRING, ProbeValues::Between(low, high), has_long_texts);
}

#[cfg(test)]
mod tests {
    use std::cmp::Ordering;

    use clew_model::otlp::AnyValueView;
    use clew_traceql::plan::Prefilter;
    use clew_traceql::value::{CompareOp, compare as compare_values};
    use proptest::prelude::*;

    use super::*;
    use crate::term::{value_terms, with_bytes};

    /// `None` if no probe admits `value`, otherwise whether the match is exact.
    fn probe_result(test: &ValuePredicate, value: &AnyValueView<'_>) -> Option<bool> {
        let ProbePlan::Probes(probes) = plan_probes(test) else { return Some(false) };
        let mut found = None;
        value_terms(value, &mut |code, bytes| {
            with_bytes(&bytes, |bytes| {
                for probe in &probes {
                    if probe.admits(code, bytes) {
                        found = Some(found.unwrap_or(true) && probe.exact);
                    }
                }
            });
        })
        .unwrap();
        found
    }

    fn check_probes(
        test: &ValuePredicate,
        value: &AnyValueView<'_>,
        passes: bool,
    ) -> Result<(), TestCaseError> {
        match probe_result(test, value) {
            None => prop_assert!(!passes, "{test:?} lost {value:?}"),
            Some(true) => prop_assert!(passes, "{test:?} wrongly admits {value:?}"),
            Some(false) => {}
        }
        Ok(())
    }

    #[allow(clippy::cast_possible_truncation, reason = "it is small and whole")]
    fn compare(int: i64, float: f64) -> Option<Ordering> {
        // i128 holds every i64 and the whole part of any double this is called with.
        if float.abs() > 1e30 {
            return 0.0.partial_cmp(&float);
        }
        float.partial_cmp(&0.0)?;
        let whole = float.floor();
        let order = i128::from(int).cmp(&(whole as i128));
        Some(order.then(if float > whole { Ordering::Less } else { Ordering::Equal }))
    }

    fn bound() -> impl Strategy<Value = Bound<f64>> {
        let number = prop_oneof![
            any::<f64>(),
            (-10i32..10).prop_map(f64::from),
            (-10i32..10).prop_map(|n| f64::from(n) / 2.0),
            (-3i64..3).prop_map(|n| EXACT_MAX + n as f64),
        ];
        prop_oneof![
            Just(Bound::Unbounded),
            number.clone().prop_map(Bound::Included),
            number.prop_map(Bound::Excluded)
        ]
    }

    fn int() -> impl Strategy<Value = i64> {
        prop_oneof![any::<i64>(), -12i64..12, (1i64 << 53) - 3..(1i64 << 53) + 3]
    }

    /// Integers and doubles near the limits of double precision.
    #[allow(clippy::cast_possible_truncation, reason = "saturates, which is as good a place")]
    fn number() -> impl Strategy<Value = Static> {
        let anchors = vec![0.0, EXACT_MAX, EXACT_MAX * 2.0, 1e18, 2f64.powi(63), 1e300];
        let anchor = (prop::sample::select(anchors), any::<bool>())
            .prop_map(|(anchor, negative)| if negative { -anchor } else { anchor });
        (anchor, -3i64..=3, any::<bool>()).prop_map(|(anchor, off, whole)| {
            if whole {
                Static::Int((anchor as i64).saturating_add(off))
            } else {
                let step = if off < 0 { f64::next_down } else { f64::next_up };
                Static::Float((0..off.abs()).fold(anchor, |number, _| step(number)))
            }
        })
    }

    fn is_within(
        low: Bound<f64>,
        high: Bound<f64>,
        order: impl Fn(f64) -> Option<Ordering>,
    ) -> bool {
        let above = match low {
            Bound::Unbounded => true,
            Bound::Included(low) => order(low).is_some_and(Ordering::is_ge),
            Bound::Excluded(low) => order(low).is_some_and(Ordering::is_gt),
        };
        above
            && match high {
                Bound::Unbounded => true,
                Bound::Included(high) => order(high).is_some_and(Ordering::is_le),
                Bound::Excluded(high) => order(high).is_some_and(Ordering::is_lt),
            }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn number_ranges_lose_nothing(low in bound(), high in bound(), int in int(), float: f64) {
            let test = ValuePredicate::NumberRange(low, high);
            let passes = is_within(low, high, |bound| compare(int, bound));
            check_probes(&test, &AnyValueView::Int(int), passes)?;
            // An evaluator may as well compare as doubles.
            let rounded = is_within(low, high, |bound| (int as f64).partial_cmp(&bound));
            prop_assert!(!rounded || probe_result(&test, &AnyValueView::Int(int)).is_some());
            if !float.is_nan() {
                let passes = is_within(low, high, |bound| float.partial_cmp(&bound));
                check_probes(&test, &AnyValueView::Double(float), passes)?;
            }
        }

        #[test]
        fn exact_matches_pass_the_comparison(
            op in prop::sample::select(CompareOp::ALL.to_vec()),
            literal in number(),
            value in number(),
        ) {
            let filter = clew_traceql::tag_filter(&format!("{{ span.a {op} {literal} }}")).unwrap();
            let Prefilter::Condition(condition) = clew_traceql::plan::prefilter(&filter) else {
                return Err(TestCaseError::fail("no condition"));
            };
            let view = match value {
                Static::Int(int) => AnyValueView::Int(int),
                Static::Float(float) => AnyValueView::Double(float),
                _ => return Err(TestCaseError::fail("no number")),
            };
            let passes = compare_values(op, &value, &literal) == Some(true);
            check_probes(&condition.test, &view, passes)?;
        }

        #[test]
        fn numbers_equal_across_types(int in int(), other in int(), float: f64) {
            let equals = ValuePredicate::Equals(Static::Int(int));
            check_probes(&equals, &AnyValueView::Int(other), int == other)?;
            check_probes(&equals, &AnyValueView::Int(int), true)?;
            let near = other as f64;
            check_probes(&equals, &AnyValueView::Double(near), compare(int, near) == Some(Ordering::Equal))?;
            let equals = ValuePredicate::Equals(Static::Float(near));
            check_probes(&equals, &AnyValueView::Int(int), compare(int, near) == Some(Ordering::Equal))?;
            check_probes(&equals, &AnyValueView::Double(float), near == float)?;
        }

        #[test]
        fn text_ranges_lose_nothing(
            low in "[ab]{0,3}", high in "[ab]{0,3}", value in "[ab]{0,3}",
            prefix_length in prop_oneof![Just(0usize), 254usize..260], inclusive: bool,
        ) {
            let with_prefix = |text: &str| "a".repeat(prefix_length) + text;
            let (low, high, value) = (with_prefix(&low), with_prefix(&high), with_prefix(&value));
            let (test, passes) = if inclusive {
                let test = ValuePredicate::StringRange(
                    Bound::Included(low.as_str().into()), Bound::Included(high.as_str().into()));
                (test, value >= low && value <= high)
            } else {
                let test = ValuePredicate::StringRange(
                    Bound::Excluded(low.as_str().into()), Bound::Excluded(high.as_str().into()));
                (test, value > low && value < high)
            };
            check_probes(&test, &AnyValueView::String(&value), passes)?;
            let equals = ValuePredicate::Equals(Static::String(low.as_str().into()));
            check_probes(&equals, &AnyValueView::String(&value), low == value)?;
            let differs = ValuePredicate::NotEquals(Static::string(&low));
            check_probes(&differs, &AnyValueView::String(&value), low != value)?;
        }
    }

    #[test]
    fn negations_admit_other_values_of_the_same_type() {
        let not_a = ValuePredicate::NotMatches(Arc::new(Regex::new("^(?s:a.*)$").unwrap()));
        let not_zero = ValuePredicate::NotEquals(Static::Int(0));
        for (test, value, expected) in [
            (&not_a, AnyValueView::String("abc"), None),
            (&not_a, AnyValueView::String(""), Some(true)),
            (&not_a, AnyValueView::String(&"a".repeat(300)), Some(false)),
            (&not_a, AnyValueView::Int(1), None),
            (&not_zero, AnyValueView::Int(i64::MIN), Some(true)),
            (&not_zero, AnyValueView::Double(-0.0), None),
            (&not_zero, AnyValueView::Double(f64::INFINITY), Some(true)),
            (&not_zero, AnyValueView::Double(f64::NAN), Some(false)),
            (&not_zero, AnyValueView::String("1"), None),
        ] {
            assert_eq!(probe_result(test, &value), expected, "{test:?} {value:?}");
        }
    }

    #[test]
    fn patterns_are_tried_on_short_text_and_assumed_on_long() {
        let test = ValuePredicate::Matches(Arc::new(regex::Regex::new("^(?s:a.*)$").unwrap()));
        assert_eq!(probe_result(&test, &AnyValueView::String("abc")), Some(true));
        assert_eq!(probe_result(&test, &AnyValueView::String("bc")), None);
        assert_eq!(probe_result(&test, &AnyValueView::String(&"b".repeat(300))), Some(false));
        assert_eq!(probe_result(&test, &AnyValueView::Int(1)), None);
    }
}
