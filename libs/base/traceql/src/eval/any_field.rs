//! Evaluates phrases and wildcards, which look at many fields of a span at once.

use std::ops::Range;
use std::sync::Arc;

use super::predicate::{EventLinkCursor, FieldSlot, SpanValues};
use crate::field::{AttributeScope, FieldRef, Intrinsic, WILDCARD};
use crate::phrase::Phrase;
use crate::value::Static;

/// The part of a field's value that a phrase or a wildcard matched.
#[derive(Debug, Clone, PartialEq)]
pub struct FieldMatch {
    /// The field, spelled with its scope.
    pub field: FieldRef,
    /// The value or array element, as text.
    pub text: Arc<str>,
    /// The bytes of `text` that matched.
    pub range: Range<usize>,
}

/// The first occurrence of a phrase in a span: in its name, its status message, its attributes, its
/// events, its links, its resource or its instrumentation scope, in this order.
pub(super) fn find_phrase(phrase: &Phrase, span: &dyn SpanValues) -> Option<FieldMatch> {
    if !span.may_contain(phrase) {
        return None;
    }
    let locate = |value: &Static| match value {
        Static::String(text) => phrase.find(text),
        _ => None,
    };
    let in_intrinsic = |intrinsic, value: Option<Static>| {
        let Some(Static::String(text)) = value else { return None };
        let range = phrase.find(&text)?;
        Some(FieldMatch { field: FieldRef::Intrinsic { intrinsic, short: false }, text, range })
    };
    let in_scope = |scope, index| {
        find_attribute(span, scope, index, &locate)
            .or_else(|| find_nested(phrase, span, scope, index))
    };
    let in_event = |event| {
        in_intrinsic(Intrinsic::EventName, span.event_intrinsic(event, Intrinsic::EventName))
            .or_else(|| in_scope(AttributeScope::Event, event))
    };
    [Intrinsic::Name, Intrinsic::StatusMessage]
        .into_iter()
        .find_map(|intrinsic| in_intrinsic(intrinsic, span.intrinsic(intrinsic)))
        .or_else(|| in_scope(AttributeScope::Span, 0))
        .or_else(|| (0..span.event_count()).find_map(in_event))
        .or_else(|| (0..span.link_count()).find_map(|link| in_scope(AttributeScope::Link, link)))
        .or_else(|| in_scope(AttributeScope::Resource, 0))
        .or_else(|| in_scope(AttributeScope::Instrumentation, 0))
}

fn find_nested(
    phrase: &Phrase,
    span: &dyn SpanValues,
    scope: AttributeScope,
    index: usize,
) -> Option<FieldMatch> {
    let mut first = None;
    span.visit_nested_texts(scope, index, &mut |name, text| {
        if first.is_none()
            && let Some(range) = phrase.find(text)
        {
            let field = FieldRef::attribute(Some(scope), name);
            first = Some(FieldMatch { field, text: text.into(), range });
        }
    });
    first
}

/// The first value or array element among the attributes of a scope for which `locate` returns a
/// range. The range of a value that is not a string is all of its text.
pub(super) fn find_attribute(
    span: &dyn SpanValues,
    scope: AttributeScope,
    index: usize,
    locate: &dyn Fn(&Static) -> Option<Range<usize>>,
) -> Option<FieldMatch> {
    let mut first = None;
    span.visit_attributes(scope, index, &mut |name, value| {
        if first.is_some() {
            return;
        }
        first = scalars(&value).iter().find_map(|scalar| {
            let range = locate(scalar)?;
            let (text, range) = match scalar {
                Static::String(text) => (Arc::clone(text), range),
                other => {
                    let text = other.to_string();
                    (Arc::from(text.as_str()), 0..text.len())
                }
            };
            Some(FieldMatch { field: FieldRef::attribute(Some(scope), name), text, range })
        });
    });
    first
}

/// The value of the attribute that is really named `*`, if there is one.
pub(super) fn shadowing_attribute(
    scope: Option<AttributeScope>,
    span: &dyn SpanValues,
    cursor: EventLinkCursor,
) -> Option<Static> {
    FieldSlot::from_field(&FieldRef::attribute(scope, WILDCARD)).value(span, cursor)
}

/// The value of a wildcard: the attribute named `*` or else an array of the values of all
/// attributes, so that every operator has the meaning that it has for arrays.
pub(super) fn wildcard_value(
    scope: Option<AttributeScope>,
    span: &dyn SpanValues,
    cursor: EventLinkCursor,
) -> Static {
    shadowing_attribute(scope, span, cursor).unwrap_or_else(|| {
        let mut values = Vec::new();
        for (scope, index) in wildcard_targets(scope, cursor) {
            span.visit_attributes(scope, index, &mut |_, value| {
                values.extend_from_slice(scalars(&value));
            });
        }
        Static::Array(values)
    })
}

/// The scopes that a wildcard covers, each with the index of its event or link.
pub(super) fn wildcard_targets(
    scope: Option<AttributeScope>,
    cursor: EventLinkCursor,
) -> impl Iterator<Item = (AttributeScope, usize)> {
    AttributeScope::expand(scope).filter_map(move |scope| match scope {
        AttributeScope::Event => Some((scope, cursor.event?)),
        AttributeScope::Link => Some((scope, cursor.link?)),
        _ => Some((scope, 0)),
    })
}

fn scalars(value: &Static) -> &[Static] {
    match value {
        Static::Array(elements) => elements,
        scalar => std::slice::from_ref(scalar),
    }
}
