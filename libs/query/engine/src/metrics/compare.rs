//! `compare()`: how often each value of each attribute occurs on the selected spans, and how often
//! on the others.
//!
//! This covers attributes of spans and resources, names, statuses with their messages, and kinds.
//! Each element of an array counts separately. If an attribute has very many values, only the most
//! frequent ones are kept, and the response says so.

mod attribute;
mod cells;
mod counter;
mod finalize;
mod majority;
mod pending;
mod resources;
mod rows;
pub(super) mod selection;
mod unindexed_texts;
mod value;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_block::BorrowedValue;
use clew_traceql::FieldRef;
use clew_traceql::eval::SpanValues;
use clew_traceql::plan::{AttributeScope, Intrinsic};
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;

pub(super) use self::finalize::{finish, prune};
pub(super) use self::pending::PendingComparisons;
pub(super) use self::rows::compare_rows;
use self::selection::CompareSelection;
use super::accumulator::SeriesAccumulator;
use crate::error::TraceEvalError;
use crate::eval::trace_view::{SpanRef, to_static};

/// Number of values that are kept per attribute until all partial results are merged.
const VALUES_MAX: usize = 500;

/// Longer strings would bloat the response. Their attribute is marked as having more values.
const TEXT_BYTES_MAX: usize = 4_096;

/// The intrinsics that are compared, and their names in the response.
const INTRINSICS: [(Intrinsic, &str); 4] = [
    (Intrinsic::Name, "name"),
    (Intrinsic::Status, "status"),
    (Intrinsic::StatusMessage, "statusMessage"),
    (Intrinsic::Kind, "kind"),
];

/// Number of sides: the baseline (0) and the selection (1).
const SIDES: usize = 2;

/// The group of a value. Nil stands for all spans that have the attribute.
fn value_group(attribute: &Static, value: Static, selected: bool) -> [LabelValue; 3] {
    [LabelValue(attribute.clone()), LabelValue(value), LabelValue(Static::Bool(selected))]
}

/// The group that marks an attribute as having more values than were kept.
fn overflow_group(attribute: &Static) -> [LabelValue; 3] {
    [LabelValue(attribute.clone()), LabelValue(Static::Nil), LabelValue(Static::Nil)]
}

/// Such a group only marks an attribute. Its count belongs to no step.
pub(super) fn is_overflow_group(group: &[LabelValue]) -> bool {
    matches!(group, [_, _, LabelValue(Static::Nil)])
}

/// Whether the group counts all spans of a side, and whether that is the selection. Every span has a kind.
pub(super) fn side_of_all_spans(group: &[LabelValue]) -> Option<bool> {
    match group {
        [
            LabelValue(Static::String(name)),
            LabelValue(Static::Nil),
            LabelValue(Static::Bool(side)),
        ] if **name == *"kind" => Some(*side),
        _ => None,
    }
}

fn attribute_label(scope: AttributeScope, name: &str) -> Static {
    let field = FieldRef::Attribute { parent: false, scope: Some(scope), name: Arc::from(name) };
    Static::String(Arc::from(field.to_string()))
}

fn is_too_long(value: &BorrowedValue<'_>) -> bool {
    matches!(value, BorrowedValue::Text(text) if text.len() > TEXT_BYTES_MAX)
}

/// Whether the value itself is counted, as opposed to only the presence of its attribute.
fn is_countable(value: &BorrowedValue<'_>) -> bool {
    !is_too_long(value) && !matches!(value, BorrowedValue::Other(Static::Nil))
}

/// Whether an intrinsic is set. Every span has all of them, if only as an empty string.
fn is_intrinsic_set(value: &BorrowedValue<'_>) -> bool {
    !matches!(value, BorrowedValue::Text("") | BorrowedValue::Other(Static::Nil))
}

/// Counts the attributes of one decoded span.
pub(super) fn compare_span(
    span: &SpanRef<'_, '_>,
    selected: &CompareSelection,
    step: u32,
    accumulator: &mut SeriesAccumulator,
) -> Result<(), TraceEvalError> {
    let start = span.period().start;
    let inside = selected.window.is_none_or(|(from, to)| (from..=to).contains(&start));
    let is_selected = inside && selected.filter.matches(span)?;
    let mut attributes: BTreeMap<LabelValue, BTreeSet<LabelValue>> = BTreeMap::new();
    for scope in [AttributeScope::Span, AttributeScope::Resource] {
        let mut seen = BTreeSet::new();
        span.each_attribute(scope, &mut |pair| {
            let is_first = seen.insert(pair.key.to_owned());
            // If a resource repeats a key, the first value counts, as everywhere.
            if scope == AttributeScope::Resource && !is_first {
                return;
            }
            let values =
                attributes.entry(LabelValue(attribute_label(scope, pair.key))).or_default();
            match to_static(&pair.value).ok().flatten() {
                Some(Static::Array(elements)) => {
                    values.extend(elements.into_iter().map(LabelValue))
                }
                scalar => values.extend(scalar.map(LabelValue)),
            }
        });
    }
    for (intrinsic, name) in INTRINSICS {
        if let Some(value) =
            span.intrinsic(intrinsic).filter(|value| is_intrinsic_set(&value.into()))
        {
            attributes
                .entry(LabelValue(Static::string(name)))
                .or_default()
                .insert(LabelValue(value));
        }
    }
    for (LabelValue(attribute), values) in attributes {
        if values.iter().any(|value| is_too_long(&(&value.0).into())) {
            accumulator.add_counts(&overflow_group(&attribute), &[(0, 1)])?;
        }
        let countable =
            values.into_iter().map(|value| value.0).filter(|value| is_countable(&value.into()));
        for value in std::iter::once(Static::Nil).chain(countable) {
            accumulator.add(&value_group(&attribute, value, is_selected), step, 0.0, 1)?;
        }
    }
    Ok(())
}
