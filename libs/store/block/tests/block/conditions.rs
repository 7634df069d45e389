//! Random conditions over the pools that the spans are made from.

use std::ops::Bound;
use std::sync::Arc;

use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, ScopedField, ValuePredicate};
use clew_traceql::value::{SpanKind, SpanStatus, Static};
use proptest::prelude::*;
use proptest::sample::select;
use regex::Regex;

use crate::spans::{double, int, key, text};

const INTRINSICS: [Intrinsic; 16] = [
    Intrinsic::Duration,
    Intrinsic::Name,
    Intrinsic::Status,
    Intrinsic::StatusMessage,
    Intrinsic::Kind,
    Intrinsic::SpanId,
    Intrinsic::ChildCount,
    Intrinsic::TraceDuration,
    Intrinsic::RootName,
    Intrinsic::RootService,
    Intrinsic::TraceId,
    Intrinsic::EventName,
    Intrinsic::LinkTraceId,
    Intrinsic::InstrumentationName,
    Intrinsic::InstrumentationVersion,
    Intrinsic::NestedSetParent,
];

pub(crate) fn field() -> impl Strategy<Value = ScopedField> {
    let scope = select(vec![
        AttributeScope::Span,
        AttributeScope::Resource,
        AttributeScope::Event,
        AttributeScope::Link,
        AttributeScope::Instrumentation,
    ]);
    prop_oneof![
        (scope, key()).prop_map(|(scope, key)| ScopedField::Attribute(scope, key.into())),
        select(INTRINSICS.to_vec()).prop_map(ScopedField::Intrinsic),
    ]
}

fn bounds<T: std::fmt::Debug + Clone>(
    value: impl Strategy<Value = T> + Clone,
) -> impl Strategy<Value = (Bound<T>, Bound<T>)> {
    let bound = || {
        prop_oneof![
            Just(Bound::Unbounded),
            value.clone().prop_map(Bound::Included),
            value.clone().prop_map(Bound::Excluded),
        ]
    };
    (bound(), bound())
}

fn number() -> impl Strategy<Value = f64> + Clone {
    select(vec![-1.0, -0.5, 0.0, 0.5, 5.0, 499.5, 500.0, 9_007_199_254_740_992.0, 1e300])
}

fn predicate() -> impl Strategy<Value = ValuePredicate> {
    let shared = text().prop_map(Arc::from).boxed();
    let pattern =
        select(vec!["^(?s:a.*)$", "^(?s:.*t)$", "^(?s:)$", "^(?s:GET|500)$", "^(?s:.*)$"]);
    prop_oneof![
        1 => Just(ValuePredicate::Exists),
        3 => text().prop_map(|text| ValuePredicate::Equals(Static::String(text.into()))),
        2 => int().prop_map(|number| ValuePredicate::Equals(Static::Int(number))),
        1 => int().prop_map(|number| ValuePredicate::Equals(Static::Duration(number))),
        2 => double().prop_map(|number| ValuePredicate::Equals(Static::Float(number))),
        1 => any::<bool>().prop_map(|truth| ValuePredicate::Equals(Static::Bool(truth))),
        1 => select(vec![SpanStatus::Unset, SpanStatus::Ok, SpanStatus::Error])
            .prop_map(|status| ValuePredicate::Equals(Static::Status(status))),
        1 => select(vec![SpanKind::Unspecified, SpanKind::Server, SpanKind::Client])
            .prop_map(|kind| ValuePredicate::Equals(Static::Kind(kind))),
        2 => bounds(number()).prop_map(|(low, high)| ValuePredicate::NumberRange(low, high)),
        2 => bounds(shared).prop_map(|(low, high)| ValuePredicate::StringRange(low, high)),
        2 => pattern.prop_map(|pattern| ValuePredicate::Matches(Arc::new(Regex::new(pattern).unwrap()))),
    ]
}

pub(crate) fn condition() -> impl Strategy<Value = FieldCondition> {
    (field(), predicate(), prop::bool::weighted(0.3)).prop_map(|(field, test, negated)| {
        let test = match test {
            ValuePredicate::Equals(value) if negated => ValuePredicate::NotEquals(value),
            ValuePredicate::Matches(regex) if negated => ValuePredicate::NotMatches(regex),
            test => test,
        };
        FieldCondition { field, test }
    })
}
