//! Plans index lookups for a filter. The resulting prefilter always selects a superset of the
//! matching spans.

use crate::ast::FieldExpr;
use crate::eval::SpanFilter;

mod build;
mod conditions;

pub(crate) use self::build::from_predicate;
pub use self::conditions::{
    AnyFieldCondition, CONDITIONS_MAX, FieldCondition, Prefilter, ValuePredicate,
};
pub use crate::field::{AttributeScope, Intrinsic, ScopedField};

/// The prefilter of a filter: index conditions that hold for every matching span.
pub fn prefilter(filter: &FieldExpr) -> Prefilter {
    SpanFilter::new(filter).prefilter()
}
