//! From a compiled filter to its prefilter.
//!
//! The invariant: every span that the filter matches passes the prefilter. So anything that an
//! index cannot decide is widened, never narrowed. Negations are pushed inwards until they meet a
//! condition whose opposite an index can look up. That is almost never the case: a missing field
//! makes every comparison false, and so every negated comparison true.

use std::ops::Bound;
use std::sync::Arc;

use clew_model::semconv::genai::usage_attributes;

use super::{
    AnyFieldCondition, AttributeScope, CONDITIONS_MAX, Prefilter, ScopedField, ValuePredicate,
};
use crate::eval::{FieldSlot, Predicate, ValueExpr, ValueTest};
use crate::value::{CompareOp, Static};

/// The prefilter of a compiled filter.
pub(crate) fn from_predicate(root: &Predicate) -> Prefilter {
    may_hold(root).bounded(CONDITIONS_MAX)
}

/// Spans for which the node may be true.
fn may_hold(node: &Predicate) -> Prefilter {
    match node {
        Predicate::Const(true) => Prefilter::All,
        Predicate::Const(false) => Prefilter::None,
        Predicate::All(terms) => Prefilter::and(terms.iter().map(may_hold)),
        Predicate::Any(terms) => Prefilter::or(terms.iter().map(may_hold)),
        Predicate::Not(inner) => may_fail(inner),
        Predicate::Phrase(phrase) => Prefilter::AnyField(AnyFieldCondition::Phrase(phrase.clone())),
        Predicate::Tests { slot, all: true, tests } => {
            Prefilter::and(tests.iter().map(|test| test_holds(slot, test)))
        }
        Predicate::Tests { slot, all: false, tests } => {
            Prefilter::or(tests.iter().map(|test| test_holds(slot, test)))
        }
        Predicate::Compare { left, right, .. } => {
            Prefilter::and([require_fields(left), require_fields(right)])
        }
        Predicate::Match { value, .. } => require_fields(value),
    }
}

/// Spans for which the node may be false.
fn may_fail(node: &Predicate) -> Prefilter {
    match node {
        Predicate::Const(true) => Prefilter::None,
        Predicate::Const(false) => Prefilter::All,
        Predicate::All(terms) => Prefilter::or(terms.iter().map(may_fail)),
        Predicate::Any(terms) => Prefilter::and(terms.iter().map(may_fail)),
        Predicate::Not(inner) => may_hold(inner),
        Predicate::Tests { slot, tests, .. } => match tests.as_slice() {
            [ValueTest::Absent] if !is_multivalued(slot) => require_field(slot),
            _ => Prefilter::All,
        },
        Predicate::Phrase(_) | Predicate::Compare { .. } | Predicate::Match { .. } => {
            Prefilter::All
        }
    }
}

/// Whether the field does not have exactly one slot per span, as for events, links and the parent.
fn is_multivalued(slot: &FieldSlot) -> bool {
    match slot {
        FieldSlot::At(field) => field.is_event() || field.is_link(),
        FieldSlot::Unscoped(_) | FieldSlot::Nearest(_) | FieldSlot::ModelCall(_) => false,
        FieldSlot::Function(_, argument) => is_multivalued(argument),
        FieldSlot::Wildcard(_) | FieldSlot::OfParent(..) | FieldSlot::Nowhere => true,
    }
}

/// Spans that have all fields which the expression needs.
fn require_fields(value: &ValueExpr) -> Prefilter {
    match value {
        ValueExpr::Literal(Static::Nil) => Prefilter::None,
        ValueExpr::Literal(_) | ValueExpr::Bool(_) => Prefilter::All,
        ValueExpr::Field(slot) => require_field(slot),
        ValueExpr::Not(inner) | ValueExpr::Negate(inner) => require_fields(inner),
        ValueExpr::Arithmetic { left, right, .. } => {
            Prefilter::and([require_fields(left), require_fields(right)])
        }
    }
}

fn require_field(slot: &FieldSlot) -> Prefilter {
    test_on_slot(slot, &ValuePredicate::Exists)
}

/// The test wherever the field can be: an unscoped attribute may be on the span or the resource.
fn test_on_slot(slot: &FieldSlot, test: &ValuePredicate) -> Prefilter {
    match slot {
        FieldSlot::Nowhere => Prefilter::None,
        // For an index, a map may exist.
        FieldSlot::Function(_, argument) => match &**argument {
            // An empty name has no term.
            FieldSlot::At(ScopedField::Intrinsic(_)) => Prefilter::All,
            argument => require_field(argument),
        },
        FieldSlot::ModelCall(_) => Prefilter::or(usage_attributes().map(|name| {
            let field = ScopedField::Attribute(AttributeScope::Span, name.into());
            Prefilter::condition(field, ValuePredicate::Exists)
        })),
        // Indexes know the attributes of a span, not those of others.
        FieldSlot::OfParent(..) | FieldSlot::Nearest(_) => Prefilter::All,
        FieldSlot::Wildcard(scope) => match test {
            // Nearly every span has some attribute that passes.
            ValuePredicate::Exists
            | ValuePredicate::NotEquals(_)
            | ValuePredicate::NotMatches(_) => Prefilter::All,
            _ => Prefilter::AnyField(AnyFieldCondition::Wildcard(*scope, test.clone())),
        },
        FieldSlot::At(field) => Prefilter::condition(field.clone(), test.clone()),
        FieldSlot::Unscoped(name) => {
            Prefilter::or([AttributeScope::Span, AttributeScope::Resource].map(|scope| {
                Prefilter::condition(ScopedField::Attribute(scope, Arc::clone(name)), test.clone())
            }))
        }
    }
}

fn test_holds(slot: &FieldSlot, test: &ValueTest) -> Prefilter {
    let test = match test {
        ValueTest::Absent if *slot == FieldSlot::Nowhere => return Prefilter::None,
        ValueTest::Absent => return Prefilter::All,
        ValueTest::Is(value) => ValuePredicate::Equals(Static::Bool(*value)),
        ValueTest::Match { negated: false, regex } => ValuePredicate::Matches(Arc::clone(regex)),
        ValueTest::Match { negated: true, regex } => ValuePredicate::NotMatches(Arc::clone(regex)),
        ValueTest::Present => ValuePredicate::Exists,
        ValueTest::Compare(CompareOp::Ne, literal) => ValuePredicate::NotEquals(literal.clone()),
        ValueTest::Compare(CompareOp::Eq, literal) => ValuePredicate::Equals(literal.clone()),
        ValueTest::Compare(op, literal) => range_predicate(*op, literal),
    };
    test_on_slot(slot, &test)
}

fn range_predicate(op: CompareOp, literal: &Static) -> ValuePredicate {
    match literal {
        Static::Int(value) | Static::Duration(value) => int_range(op, *value),
        Static::Float(value) => float_range(op, *value),
        Static::String(text) => {
            let (low, high) = bounds(op, Arc::clone(text));
            ValuePredicate::StringRange(low, high)
        }
        _ => ValuePredicate::Exists,
    }
}

fn bounds<T>(op: CompareOp, value: T) -> (Bound<T>, Bound<T>) {
    match op {
        CompareOp::Lt => (Bound::Unbounded, Bound::Excluded(value)),
        CompareOp::Le => (Bound::Unbounded, Bound::Included(value)),
        CompareOp::Gt => (Bound::Excluded(value), Bound::Unbounded),
        CompareOp::Ge => (Bound::Included(value), Bound::Unbounded),
        CompareOp::Eq | CompareOp::Ne => (Bound::Unbounded, Bound::Unbounded),
    }
}

/// Integers below this convert to doubles and back without loss.
const EXACT: f64 = 9_007_199_254_740_992.0;

fn int_range(op: CompareOp, value: i64) -> ValuePredicate {
    // Rounding preserves order, so a value above an integer is never below that integer's nearest
    // double, even if the value is rounded too.
    #[allow(clippy::cast_precision_loss, reason = "inclusive bounds make up for the rounding")]
    float_range(op, value as f64)
}

fn float_range(op: CompareOp, value: f64) -> ValuePredicate {
    let (mut low, mut high) = bounds(op, value);
    // A literal like 2^53 is exact, but an index that rounds integers maps their neighbours to it.
    if value.abs() >= EXACT {
        for bound in [&mut low, &mut high] {
            if let Bound::Excluded(value) = *bound {
                *bound = Bound::Included(value);
            }
        }
    }
    ValuePredicate::NumberRange(low, high)
}
