//! Compiled predicates and value expressions, and their evaluation on one span.

use std::sync::Arc;

use regex::Regex;

use super::any_field::{find_phrase, wildcard_value};
use super::arithmetic;
use crate::ast::ArithmeticOp;
use crate::error::EvalError;
use crate::field::{AttributeScope, FieldRef, Intrinsic, ModelCallField, ScopedField, WILDCARD};
use crate::phrase::Phrase;
use crate::value::{CompareOp, Static, compare_any};

/// Gives a filter access to the fields of a span. Absent is `None`; an array attribute is one
/// value, and an empty one counts as absent.
///
/// Identifiers come as lower-case hex digits at full width: 32 for traces, 16 for spans. The parent
/// ID of a root is absent.
pub trait SpanValues {
    /// An attribute of the span, its resource or its instrumentation scope.
    fn attribute(&self, scope: AttributeScope, name: &str) -> Option<Static>;
    /// An intrinsic that is not of an event or link.
    fn intrinsic(&self, intrinsic: Intrinsic) -> Option<Static>;
    /// How many events the span has.
    fn event_count(&self) -> usize;
    /// An attribute of the event at an index below [`Self::event_count`].
    fn event_attribute(&self, event: usize, name: &str) -> Option<Static>;
    /// `event:name` or `event:timeSinceStart` of an event.
    fn event_intrinsic(&self, event: usize, intrinsic: Intrinsic) -> Option<Static>;
    /// How many links the span has.
    fn link_count(&self) -> usize;
    /// An attribute of the link at an index below [`Self::link_count`].
    fn link_attribute(&self, link: usize, name: &str) -> Option<Static>;
    /// `link:traceID` or `link:spanID` of a link.
    fn link_intrinsic(&self, link: usize, intrinsic: Intrinsic) -> Option<Static>;
    /// An attribute of the parent span, or of its resource; absent if there is no parent.
    fn parent_attribute(&self, scope: AttributeScope, name: &str) -> Option<Static>;
    /// The value of `any.name`: that of the span, or else of its nearest ancestor that has one, or
    /// else the first in the trace. The default is for a span that is known without its trace.
    fn nearest_attribute(&self, name: &str) -> Option<Static> {
        self.unscoped_attribute(name)
    }
    /// The value of a field that [is computed](FieldRef::is_computed).
    fn computed(&self, _field: &FieldRef, _cursor: EventLinkCursor) -> Option<Static> {
        None
    }
    /// The attribute of the span or, if that counts as absent, of its resource.
    fn unscoped_attribute(&self, name: &str) -> Option<Static> {
        unless_absent(self.attribute(AttributeScope::Span, name))
            .or_else(|| unless_absent(self.attribute(AttributeScope::Resource, name)))
    }
    /// Visits the names and values of all attributes of a scope, including repeated names. `index`
    /// selects the event or the link, and means nothing in other scopes.
    fn visit_attributes(
        &self,
        scope: AttributeScope,
        index: usize,
        visit: &mut dyn FnMut(&str, Static),
    );
    /// Visits the texts in maps and inner arrays of the same attributes, each with the name of its
    /// attribute.
    fn visit_nested_texts(
        &self,
        _scope: AttributeScope,
        _index: usize,
        _visit: &mut dyn FnMut(&str, &str),
    ) {
    }
    /// False if it is cheap to tell that no text of the span contains the phrase.
    fn may_contain(&self, _phrase: &Phrase) -> bool {
        true
    }
}

/// The indexes of the event and link that a filter is evaluated on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EventLinkCursor {
    /// `None` if the filter does not refer to events, or the span has none.
    pub event: Option<usize>,
    /// `None` if the filter does not refer to links, or the span has none.
    pub link: Option<usize>,
}

/// A boolean expression; evaluation is two-valued.
#[derive(Debug, Clone)]
pub(crate) enum Predicate {
    Const(bool),
    All(Vec<Predicate>),
    Any(Vec<Predicate>),
    Not(Box<Predicate>),
    Phrase(Phrase),
    /// All or any of the tests on the value of one field.
    Tests {
        slot: FieldSlot,
        all: bool,
        tests: Vec<ValueTest>,
    },
    Compare {
        op: CompareOp,
        left: ValueExpr,
        right: ValueExpr,
    },
    Match {
        negated: bool,
        value: ValueExpr,
        regex: Arc<Regex>,
    },
}

#[derive(Debug, Clone)]
pub(crate) enum ValueTest {
    Is(bool),
    Present,
    Absent,
    Compare(CompareOp, Static),
    Match { negated: bool, regex: Arc<Regex> },
}

/// An expression with a value of any type.
#[derive(Debug, Clone)]
pub(crate) enum ValueExpr {
    Literal(Static),
    Field(FieldSlot),
    Not(Box<ValueExpr>),
    Negate(Box<ValueExpr>),
    Arithmetic { op: ArithmeticOp, left: Box<ValueExpr>, right: Box<ValueExpr> },
    Bool(Box<Predicate>),
}

/// Where a field's value is looked up.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum FieldSlot {
    /// On the span, then on the resource.
    Unscoped(Arc<str>),
    /// In one scope.
    At(ScopedField),
    /// In all attributes of a scope, or else of the span and its resource.
    Wildcard(Option<AttributeScope>),
    /// On the parent span: in the given scope, or else on the span and then on its resource.
    OfParent(Option<AttributeScope>, Arc<str>),
    /// On the nearest span of the trace that has it.
    Nearest(Arc<str>),
    /// A function of the value in another slot.
    Function(FieldRef, Box<FieldSlot>),
    /// In the call to a model for which the span stands.
    ModelCall(ModelCallField),
    /// Nowhere: the parent span as a whole, which is not a value.
    Nowhere,
}

/// The result of looking up a field.
enum FieldLookup {
    /// There is no event (or link) that could have the field.
    NoEventOrLink,
    Absent,
    Value(Static),
}

pub(super) fn all_hold(
    terms: &[Predicate],
    span: &dyn SpanValues,
    cursor: EventLinkCursor,
) -> Result<bool, EvalError> {
    for term in terms {
        if !term.holds(span, cursor)? {
            return Ok(false);
        }
    }
    Ok(true)
}

impl Predicate {
    pub(super) fn holds(
        &self,
        span: &dyn SpanValues,
        cursor: EventLinkCursor,
    ) -> Result<bool, EvalError> {
        match self {
            Predicate::Const(value) => Ok(*value),
            Predicate::All(terms) => all_hold(terms, span, cursor),
            Predicate::Any(terms) => {
                for term in terms {
                    if term.holds(span, cursor)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            Predicate::Not(inner) => Ok(!inner.holds(span, cursor)?),
            Predicate::Phrase(phrase) => Ok(find_phrase(phrase, span).is_some()),
            Predicate::Tests { slot, all, tests } => {
                let found = slot.look_up(span, cursor);
                Ok(if *all {
                    tests.iter().all(|test| test.passes(&found))
                } else {
                    tests.iter().any(|test| test.passes(&found))
                })
            }
            Predicate::Compare { op, left, right } => {
                Ok(compare_any(*op, &left.get(span, cursor)?, &right.get(span, cursor)?))
            }
            Predicate::Match { negated, value, regex } => {
                Ok(matches_regex(*negated, regex, &value.get(span, cursor)?))
            }
        }
    }

    /// Whether evaluation can end in an error.
    pub(crate) fn can_fail(&self) -> bool {
        match self {
            Predicate::Const(_) | Predicate::Phrase(_) | Predicate::Tests { .. } => false,
            Predicate::All(terms) | Predicate::Any(terms) => terms.iter().any(Predicate::can_fail),
            Predicate::Not(inner) => inner.can_fail(),
            Predicate::Compare { left, right, .. } => left.can_fail() || right.can_fail(),
            Predicate::Match { value, .. } => value.can_fail(),
        }
    }

    /// Whether the predicate refers to a field for which `is_of_kind` is true.
    pub(super) fn references(&self, is_of_kind: fn(&ScopedField) -> bool) -> bool {
        match self {
            Predicate::Const(_) | Predicate::Phrase(_) => false,
            Predicate::All(terms) | Predicate::Any(terms) => {
                terms.iter().any(|term| term.references(is_of_kind))
            }
            Predicate::Not(inner) => inner.references(is_of_kind),
            Predicate::Tests { slot, .. } => slot.matches_kind(is_of_kind),
            Predicate::Compare { left, right, .. } => {
                left.references(is_of_kind) || right.references(is_of_kind)
            }
            Predicate::Match { value, .. } => value.references(is_of_kind),
        }
    }
}

impl ValueExpr {
    pub(super) fn get(
        &self,
        span: &dyn SpanValues,
        cursor: EventLinkCursor,
    ) -> Result<Static, EvalError> {
        match self {
            ValueExpr::Literal(value) => Ok(value.clone()),
            ValueExpr::Field(slot) => Ok(slot.value(span, cursor).unwrap_or(Static::Nil)),
            ValueExpr::Not(inner) => Ok(match inner.get(span, cursor)? {
                Static::Bool(value) => Static::Bool(!value),
                _ => Static::Nil,
            }),
            ValueExpr::Negate(inner) => arithmetic::negate(&inner.get(span, cursor)?),
            ValueExpr::Arithmetic { op, left, right } => {
                let left = left.get(span, cursor)?;
                arithmetic::calculate(*op, &left, &right.get(span, cursor)?)
            }
            ValueExpr::Bool(node) => node.holds(span, cursor).map(Static::Bool),
        }
    }

    pub(super) fn can_fail(&self) -> bool {
        match self {
            ValueExpr::Literal(_) | ValueExpr::Field(_) => false,
            ValueExpr::Not(inner) => inner.can_fail(),
            ValueExpr::Negate(_) | ValueExpr::Arithmetic { .. } => true,
            ValueExpr::Bool(node) => node.can_fail(),
        }
    }

    pub(super) fn references(&self, is_of_kind: fn(&ScopedField) -> bool) -> bool {
        match self {
            ValueExpr::Literal(_) => false,
            ValueExpr::Field(slot) => slot.matches_kind(is_of_kind),
            ValueExpr::Not(inner) | ValueExpr::Negate(inner) => inner.references(is_of_kind),
            ValueExpr::Arithmetic { left, right, .. } => {
                left.references(is_of_kind) || right.references(is_of_kind)
            }
            ValueExpr::Bool(node) => node.references(is_of_kind),
        }
    }
}

impl ValueTest {
    fn passes(&self, found: &FieldLookup) -> bool {
        match found {
            FieldLookup::NoEventOrLink => false,
            FieldLookup::Absent => matches!(self, ValueTest::Absent),
            FieldLookup::Value(value) => self.accepts(value),
        }
    }

    /// Whether a field with this value passes.
    pub(super) fn accepts(&self, value: &Static) -> bool {
        match self {
            ValueTest::Absent => false,
            ValueTest::Present => true,
            ValueTest::Is(expected) => *value == Static::Bool(*expected),
            ValueTest::Compare(op, literal) => compare_any(*op, value, literal),
            ValueTest::Match { negated, regex } => matches_regex(*negated, regex, value),
        }
    }
}

/// Only strings can satisfy `=~` or `!~`. In an array, `=~` needs some string to match, and `!~`
/// needs none to.
pub(super) fn matches_regex(negated: bool, regex: &Regex, value: &Static) -> bool {
    match value {
        Static::String(text) => regex.is_match(text) != negated,
        Static::Array(elements) => {
            let mut texts = elements.iter().filter_map(|element| match element {
                Static::String(text) => Some(text),
                _ => None,
            });
            if !negated {
                return texts.any(|text| regex.is_match(text));
            }
            let mut texts = texts.peekable();
            texts.peek().is_some() && !texts.any(|text| regex.is_match(text))
        }
        _ => false,
    }
}

impl FieldSlot {
    pub(crate) fn from_field(field: &FieldRef) -> FieldSlot {
        match field {
            FieldRef::Parent => FieldSlot::Nowhere,
            FieldRef::Function(_) => {
                FieldSlot::Function(field.clone(), Box::new(Self::from_field(field.innermost())))
            }
            FieldRef::ModelCall(field) => FieldSlot::ModelCall(*field),
            FieldRef::AnySpan(name) => FieldSlot::Nearest(Arc::clone(name)),
            FieldRef::Attribute { parent: true, scope, name } => {
                FieldSlot::OfParent(*scope, Arc::clone(name))
            }
            FieldRef::Attribute { scope: None, name, .. } => FieldSlot::Unscoped(Arc::clone(name)),
            FieldRef::Attribute { scope: Some(scope), name, .. } => {
                FieldSlot::At(ScopedField::Attribute(*scope, Arc::clone(name)))
            }
            FieldRef::Intrinsic { intrinsic, .. } => {
                FieldSlot::At(ScopedField::Intrinsic(*intrinsic))
            }
        }
    }

    fn matches_kind(&self, is_of_kind: fn(&ScopedField) -> bool) -> bool {
        match self {
            FieldSlot::At(field) => is_of_kind(field),
            FieldSlot::Function(_, argument) => argument.matches_kind(is_of_kind),
            FieldSlot::Wildcard(Some(scope)) => {
                is_of_kind(&ScopedField::Attribute(*scope, Arc::from(WILDCARD)))
            }
            _ => false,
        }
    }

    pub(super) fn value(&self, span: &dyn SpanValues, cursor: EventLinkCursor) -> Option<Static> {
        match self.look_up(span, cursor) {
            FieldLookup::Value(value) => Some(value),
            FieldLookup::NoEventOrLink | FieldLookup::Absent => None,
        }
    }

    fn look_up(&self, span: &dyn SpanValues, cursor: EventLinkCursor) -> FieldLookup {
        let value = match self {
            FieldSlot::Nowhere => return FieldLookup::NoEventOrLink,
            FieldSlot::Function(..)
                if cursor.event.is_none() && self.matches_kind(ScopedField::is_event)
                    || cursor.link.is_none() && self.matches_kind(ScopedField::is_link) =>
            {
                return FieldLookup::NoEventOrLink;
            }
            FieldSlot::Function(field, _) => span.computed(field, cursor),
            FieldSlot::ModelCall(field) => span.computed(&FieldRef::ModelCall(*field), cursor),
            FieldSlot::Unscoped(name) => span.unscoped_attribute(name),
            FieldSlot::Nearest(name) => span.nearest_attribute(name),
            FieldSlot::Wildcard(scope) => Some(wildcard_value(*scope, span, cursor)),
            FieldSlot::OfParent(Some(scope), name) => span.parent_attribute(*scope, name),
            FieldSlot::OfParent(None, name) => {
                unless_absent(span.parent_attribute(AttributeScope::Span, name))
                    .or_else(|| span.parent_attribute(AttributeScope::Resource, name))
            }
            FieldSlot::At(field) if field.is_event() => match (cursor.event, field) {
                (None, _) => return FieldLookup::NoEventOrLink,
                (Some(event), ScopedField::Attribute(_, name)) => span.event_attribute(event, name),
                (Some(event), ScopedField::Intrinsic(i)) => span.event_intrinsic(event, *i),
            },
            FieldSlot::At(field) if field.is_link() => match (cursor.link, field) {
                (None, _) => return FieldLookup::NoEventOrLink,
                (Some(link), ScopedField::Attribute(_, name)) => span.link_attribute(link, name),
                (Some(link), ScopedField::Intrinsic(i)) => span.link_intrinsic(link, *i),
            },
            FieldSlot::At(ScopedField::Attribute(scope, name)) => span.attribute(*scope, name),
            FieldSlot::At(ScopedField::Intrinsic(intrinsic)) => span.intrinsic(*intrinsic),
        };
        unless_absent(value).map_or(FieldLookup::Absent, FieldLookup::Value)
    }
}

/// The value unless it counts as absent. An empty array does: indexes do not see it, and no element
/// could pass a test.
fn unless_absent(value: Option<Static>) -> Option<Static> {
    value.filter(|value| match value {
        Static::Nil => false,
        Static::Array(elements) => !elements.is_empty(),
        _ => true,
    })
}
