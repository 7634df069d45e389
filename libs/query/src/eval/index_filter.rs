//! Recognizes filters that an index can decide alone, so that searches and tag value lookups need
//! not decode spans.

use clew_traceql::plan::{AttributeScope, Intrinsic, Prefilter};
use clew_traceql::value::CompareOp;
use clew_traceql::{FieldExpr, FieldRef};

/// Whether a row passes `condition` if and only if its span matches `filter`, provided that every
/// lookup is exact.
pub(crate) fn is_exact_prefilter(condition: &Prefilter, filter: &FieldExpr) -> bool {
    // The planner may drop conditions if there are too many, in which case the counts differ.
    count_tests(filter).is_some_and(|tests| tests > 0 && tests == count_lookups(condition))
}

/// Number of tests in the filter, or `None` if an index cannot decide one of them.
fn count_tests(filter: &FieldExpr) -> Option<usize> {
    match filter {
        FieldExpr::And(parts) | FieldExpr::Or(parts) => {
            parts.iter().map(count_tests).sum::<Option<usize>>()
        }
        FieldExpr::Phrase(_) => Some(1),
        FieldExpr::Compare { op, left, right } => match (left.as_ref(), right.as_ref()) {
            (FieldExpr::Wildcard(scope), FieldExpr::Literal(_))
            | (FieldExpr::Literal(_), FieldExpr::Wildcard(scope))
                if *op != CompareOp::Ne =>
            {
                count_wildcard_lookups(*scope)
            }
            (FieldExpr::Field(field), FieldExpr::Literal(literal))
            | (FieldExpr::Literal(literal), FieldExpr::Field(field)) => {
                // An index can look up that an attribute exists, but not that it is absent.
                let looked_up = !literal.is_nil() || *op == CompareOp::Ne;
                if looked_up { count_field_lookups(field) } else { None }
            }
            _ => None,
        },
        FieldExpr::Match { negated, value, .. } => match value.as_ref() {
            FieldExpr::Field(field) => count_field_lookups(field),
            FieldExpr::Wildcard(scope) if !negated => count_wildcard_lookups(*scope),
            _ => None,
        },
        _ => None,
    }
}

/// Number of lookups that decide a test on the field, or `None` if none do.
fn count_field_lookups(field: &FieldRef) -> Option<usize> {
    match field {
        FieldRef::Attribute { parent: false, scope: Some(scope), .. } => {
            (*scope != AttributeScope::Link).then_some(1)
        }
        // The attribute of the span or, if it has none, that of its resource.
        FieldRef::Attribute { parent: false, scope: None, .. } => Some(2),
        FieldRef::Intrinsic { intrinsic, .. } => matches!(
            intrinsic,
            Intrinsic::Name
                | Intrinsic::Status
                | Intrinsic::Kind
                | Intrinsic::EventName
                | Intrinsic::Duration
                // Only whether a span is a root. Other numbers are never looked up exactly.
                | Intrinsic::NestedSetParent
        )
        .then_some(1),
        FieldRef::Attribute { .. } | FieldRef::AnySpan(_) | FieldRef::Parent => None,
    }
}

/// The same for a wildcard, which is one lookup even if it has no scope.
fn count_wildcard_lookups(scope: Option<AttributeScope>) -> Option<usize> {
    (!matches!(scope, Some(AttributeScope::Event | AttributeScope::Link))).then_some(1)
}

fn count_lookups(condition: &Prefilter) -> usize {
    match condition {
        Prefilter::All | Prefilter::None => 0,
        Prefilter::Condition(_) | Prefilter::AnyField(_) => 1,
        Prefilter::And(parts) | Prefilter::Or(parts) => parts.iter().map(count_lookups).sum(),
    }
}
