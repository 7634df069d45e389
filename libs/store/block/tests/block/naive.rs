//! Evaluates a condition on a span the slow and obvious way.

use std::cmp::Ordering;
use std::ops::Bound;

use clew_model::otlp::view::{
    AnyValueView, ScopeView, SpanView, array_elements, resource_attributes,
};
use clew_model::trace::{SpanRecord, Trace, TraceSummary};
use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, ScopedField, ValuePredicate};
use clew_traceql::value::{SpanKind, SpanStatus, Static};

/// One value of a field: comparable, or only known to exist.
#[derive(Debug, Clone)]
pub(crate) enum FieldValue {
    Comparable(Static),
    Opaque,
}

/// The expected result of a condition on a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Expectation {
    /// Some value passes, whichever of repeated keys counts.
    pub(crate) may_pass: bool,
    /// The value that counts passes for certain.
    pub(crate) passes: bool,
    /// The model does not know this field.
    pub(crate) unknown: bool,
}

pub(crate) fn evaluate(
    record: &SpanRecord,
    trace: &TraceSummary,
    condition: &FieldCondition,
) -> Expectation {
    let Some(groups) = values(record, trace, &condition.field) else {
        return Expectation { may_pass: true, passes: false, unknown: true };
    };
    let pass = |value: &FieldValue| passes_predicate(value, &condition.test);
    // Any event may pass. An index is not exact if one of them has the key twice.
    let counted = if condition.field.is_event() { groups.len() } else { 1 };
    // Blocks keep the first name of each service, which is the one that counts.
    let service = ScopedField::Attribute(AttributeScope::Resource, "service.name".into());
    let candidates = if condition.field == service { 1 } else { groups.len() };
    Expectation {
        may_pass: groups.iter().take(candidates).flatten().any(pass),
        passes: groups.iter().take(counted).any(|group| {
            group.iter().any(|value| {
                pass(value)
                    && !(matches!(condition.test, ValuePredicate::Exists)
                        && matches!(value, FieldValue::Opaque))
            })
        }),
        unknown: false,
    }
}

fn string_values(text: &str) -> Option<Vec<Vec<FieldValue>>> {
    Some(vec![vec![FieldValue::Comparable(Static::String(text.into()))]])
}

/// The values of a field; each group stems from one attribute, and the first group counts.
pub(crate) fn values(
    record: &SpanRecord,
    trace: &TraceSummary,
    field: &ScopedField,
) -> Option<Vec<Vec<FieldValue>>> {
    let span = SpanView::parse(&record.bytes).unwrap();
    let (scope, key) = match field {
        ScopedField::Attribute(scope, key) => (scope, key),
        ScopedField::Intrinsic(intrinsic) => {
            return intrinsic_values(record, &span, trace, *intrinsic);
        }
    };
    let pairs: Vec<_> = match scope {
        AttributeScope::Span => span.attributes().collect(),
        AttributeScope::Resource => resource_attributes(&record.resource.bytes).collect(),
        AttributeScope::Instrumentation => {
            ScopeView::parse(&record.scope.bytes).unwrap().attributes().collect()
        }
        AttributeScope::Event => {
            span.events().flat_map(|event| event.unwrap().attributes()).collect()
        }
        AttributeScope::Link => span.links().flat_map(|link| link.unwrap().attributes()).collect(),
    };
    let pairs = pairs.into_iter().map(Result::unwrap).filter(|pair| *pair.key == **key);
    Some(pairs.map(|pair| attribute(&pair.value)).collect())
}

fn intrinsic_values(
    record: &SpanRecord,
    span: &SpanView<'_>,
    trace: &TraceSummary,
    field: Intrinsic,
) -> Option<Vec<Vec<FieldValue>>> {
    let one = |value| Some(vec![vec![FieldValue::Comparable(value)]]);
    let nanos = |nanos: u64| one(Static::Duration(i64::try_from(nanos).unwrap()));
    match field {
        Intrinsic::Name => string_values(span.name),
        Intrinsic::StatusMessage => string_values(span.status_message),
        Intrinsic::Status => one(Static::Status(match span.status_code {
            1 => SpanStatus::Ok,
            2 => SpanStatus::Error,
            _ => SpanStatus::Unset,
        })),
        Intrinsic::Kind => one(Static::Kind(match span.kind {
            1 => SpanKind::Internal,
            2 => SpanKind::Server,
            3 => SpanKind::Client,
            4 => SpanKind::Producer,
            5 => SpanKind::Consumer,
            _ => SpanKind::Unspecified,
        })),
        Intrinsic::Duration => nanos(span.duration_nanos()),
        Intrinsic::EventName => Some(
            span.events()
                .map(|event| {
                    vec![FieldValue::Comparable(Static::String(event.unwrap().name.into()))]
                })
                .collect(),
        ),
        Intrinsic::InstrumentationName => {
            string_values(ScopeView::parse(&record.scope.bytes).unwrap().name)
        }
        Intrinsic::InstrumentationVersion => {
            string_values(ScopeView::parse(&record.scope.bytes).unwrap().version)
        }
        Intrinsic::TraceDuration => nanos(trace.duration_nanos()),
        Intrinsic::RootName => {
            trace.root_name.as_ref().map_or(Some(Vec::new()), |name| string_values(name))
        }
        Intrinsic::RootService => {
            trace.root_service.as_ref().map_or(Some(Vec::new()), |name| string_values(name))
        }
        Intrinsic::SpanId => string_values(&clew_model::id::to_hex(span.span_id)),
        Intrinsic::TraceId => string_values(&trace.id.to_string()),
        Intrinsic::NestedSetParent if span.parent().is_none() => one(Static::Int(-1)),
        // Anything but negative.
        Intrinsic::NestedSetParent => one(Static::Int(0)),
        _ => None,
    }
}

fn attribute(value: &AnyValueView<'_>) -> Vec<FieldValue> {
    let scalar = |value: &AnyValueView<'_>| match value {
        AnyValueView::String(text) => FieldValue::Comparable(Static::String((*text).into())),
        AnyValueView::Bool(truth) => FieldValue::Comparable(Static::Bool(*truth)),
        AnyValueView::Int(number) => FieldValue::Comparable(Static::Int(*number)),
        AnyValueView::Double(number) => FieldValue::Comparable(Static::Float(*number)),
        _ => FieldValue::Opaque,
    };
    match value {
        AnyValueView::Array(raw) => {
            let mut elements: Vec<_> =
                array_elements(raw).map(|element| scalar(&element.unwrap())).collect();
            if !elements.iter().any(|element| matches!(element, FieldValue::Comparable(_))) {
                elements.push(FieldValue::Opaque);
            }
            elements
        }
        value => vec![scalar(value)],
    }
}

fn number(value: &Static) -> Option<Result<i64, f64>> {
    match value {
        Static::Int(number) | Static::Duration(number) => Some(Ok(*number)),
        Static::Float(number) => Some(Err(*number)),
        _ => None,
    }
}

fn compare_int_float(int: i64, float: f64) -> Option<Ordering> {
    float.partial_cmp(&0.0)?;
    if float.abs() >= 1e19 {
        return 0.0.partial_cmp(&float);
    }
    let whole = float.floor();
    let order = i128::from(int).cmp(&(whole as i128));
    Some(order.then(if float > whole { Ordering::Less } else { Ordering::Equal }))
}

fn compare(a: Result<i64, f64>, b: Result<i64, f64>) -> Option<Ordering> {
    match (a, b) {
        (Ok(a), Ok(b)) => Some(a.cmp(&b)),
        (Err(a), Err(b)) => a.partial_cmp(&b),
        (Ok(a), Err(b)) => compare_int_float(a, b),
        (Err(a), Ok(b)) => compare_int_float(b, a).map(Ordering::reverse),
    }
}

fn within<B>(low: &Bound<B>, high: &Bound<B>, order: impl Fn(&B) -> Option<Ordering>) -> bool {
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

fn passes_predicate(value: &FieldValue, test: &ValuePredicate) -> bool {
    let FieldValue::Comparable(value) = value else {
        return matches!(test, ValuePredicate::Exists);
    };
    match test {
        ValuePredicate::Exists => true,
        ValuePredicate::Equals(expected) => match (number(value), number(expected)) {
            (Some(a), Some(b)) => compare(a, b) == Some(Ordering::Equal),
            _ => value == expected,
        },
        ValuePredicate::NumberRange(low, high) => number(value).is_some_and(|value| {
            !matches!(value, Err(nan) if nan.is_nan())
                && within(low, high, |bound| compare(value, Err(*bound)))
        }),
        ValuePredicate::StringRange(low, high) => match value {
            Static::String(text) => within(low, high, |bound| Some((**text).cmp(&**bound))),
            _ => false,
        },
        ValuePredicate::NotEquals(other) => match (number(value), number(other)) {
            (Some(a), Some(b)) => compare(a, b) != Some(Ordering::Equal),
            _ => value.type_name() == other.type_name() && value != other,
        },
        ValuePredicate::NotMatches(regex) => {
            matches!(value, Static::String(text) if !regex.is_match(text))
        }
        ValuePredicate::Contains(phrase) => {
            matches!(value, Static::String(text) if phrase.find(text).is_some())
        }
        ValuePredicate::Matches(regex) => {
            matches!(value, Static::String(text) if regex.is_match(text))
        }
    }
}

/// The traces of some buffers, merged, ascending by ID.
pub(crate) fn merged(buffers: &[bytes::Bytes]) -> Vec<Trace> {
    let mut fragments: Vec<Trace> =
        buffers.iter().flat_map(|buffer| Trace::decode(buffer).unwrap()).collect();
    fragments.sort_by_key(|trace| trace.id);
    fragments
        .chunk_by(|a, b| a.id == b.id)
        .map(|same| Trace::merge(same.iter().cloned()).unwrap())
        .collect()
}
