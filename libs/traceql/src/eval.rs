//! Evaluation of a filter on one span.
//!
//! A filter is compiled once: constants folded, identifiers padded, tests on the same field joined
//! so that it is looked up once. Rules that are easy to get wrong:
//!
//! - An absent field makes every comparison false, `!=` and `!~` included; only `= nil` holds.
//! - Values whose types do not compare make a comparison false, never an error.
//! - Conditions on event fields inside one filter are about the same event, links alike: the
//!   filter holds if there is an event and a link for which the whole expression holds. A span
//!   without events is judged once, with every condition on event fields false.
//! - `!` of something that is not boolean is not true.

use std::sync::Arc;

use regex::Regex;

use crate::ast::{ArithmeticOp, FieldExpr};
use crate::error::EvalError;
use crate::field::FieldRef;
use crate::plan::{AttributeScope, Intrinsic, Prefilter, ScopedField};
use crate::value::{CompareOp, Static, compare_any};

mod arithmetic;
mod choice;
mod compile;

pub use self::choice::{EVENT_LINK_PAIRS_MAX, EventLinkCursor};
use self::choice::{EventLinkSearch, bound_pairs, event_positions, link_positions, plan_choice};

/// What a filter can ask of a span. Absent is `None`; an array attribute is one value, and an empty
/// one counts as absent.
///
/// Identifiers come as lower-case hex digits at full width: 32 for traces, 16 for spans. The
/// parent id of a root is absent.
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
}

/// A compiled filter.
#[derive(Debug, Clone)]
pub struct SpanFilter {
    root: Predicate,
    /// Terms of a conjunction that need neither event nor link, tried before any is chosen.
    before: Vec<Predicate>,
    choice: EventLinkSearch,
}

/// A boolean expression; evaluation is two-valued.
#[derive(Debug, Clone)]
pub(crate) enum Predicate {
    Const(bool),
    All(Vec<Predicate>),
    Any(Vec<Predicate>),
    Not(Box<Predicate>),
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
    /// In one place.
    At(ScopedField),
    /// On the parent span: in one scope, or there and then on its resource.
    OfParent(Option<AttributeScope>, Arc<str>),
    /// Nowhere: the parent span as a whole, which is not a value.
    Nowhere,
}

/// What a look-up found.
enum FieldLookup {
    /// There is no event (or link) that could have the field.
    NoHost,
    Absent,
    Value(Static),
}

impl SpanFilter {
    /// Compiles the expression. What is not boolean matches nothing.
    pub fn new(expr: &FieldExpr) -> SpanFilter {
        let root = compile::node(expr);
        let (before, choice) = plan_choice(&root);
        SpanFilter { root, before, choice }
    }

    /// Whether it is known without looking that no span matches.
    pub fn is_never(&self) -> bool {
        matches!(self.root, Predicate::Const(false))
    }

    /// Whether it is known without looking that every span matches.
    pub fn is_always(&self) -> bool {
        matches!(self.root, Predicate::Const(true))
    }

    /// What an index can check before the filter runs. It never excludes a span that matches.
    pub fn prefilter(&self) -> Prefilter {
        crate::plan::from_predicate(&self.root)
    }

    /// Whether the span matches.
    ///
    /// # Errors
    /// Integer division by zero, arithmetic on an array, or too many pairs of events and links.
    pub fn matches(&self, span: &dyn SpanValues) -> Result<bool, EvalError> {
        Ok(self.matching_cursor(span)?.is_some())
    }

    /// The first event and link for which the filter holds; `None` if the span does not match.
    ///
    /// # Errors
    /// As [`SpanFilter::matches`].
    pub fn matching_cursor(
        &self,
        span: &dyn SpanValues,
    ) -> Result<Option<EventLinkCursor>, EvalError> {
        if !all_hold(&self.before, span, EventLinkCursor::default())? {
            return Ok(None);
        }
        self.choice.first(&self.root, span)
    }

    /// Whether the filter speaks of events or links.
    pub fn uses_events_or_links(&self) -> bool {
        !matches!(self.choice, EventLinkSearch::Neither)
    }
}

/// A compiled expression with a value on every span, for `by` and aggregates.
#[derive(Debug, Clone)]
pub struct SpanExpression {
    value: ValueExpr,
    events: bool,
    links: bool,
}

impl SpanExpression {
    /// Compiles the expression.
    pub fn new(expr: &FieldExpr) -> SpanExpression {
        let value = compile::value(expr);
        let (events, links) =
            (value.needs(ScopedField::is_event), value.needs(ScopedField::is_link));
        SpanExpression { value, events, links }
    }

    /// Whether the value depends on an event or a link.
    pub fn uses_events_or_links(&self) -> bool {
        self.events || self.links
    }

    /// The value on a span; nil if there is none. Fields of events and links are those of the
    /// `matched` ones or, if that gives no value, of the first ones that do.
    ///
    /// # Errors
    /// Integer division by zero, arithmetic on an array, or too many pairs of events and links.
    pub fn value(
        &self,
        span: &dyn SpanValues,
        matched: EventLinkCursor,
    ) -> Result<Static, EvalError> {
        if !self.uses_events_or_links() {
            return self.value.get(span, EventLinkCursor::default());
        }
        if self.events && self.links {
            bound_pairs(span)?;
        }
        for event in preferred_first(matched.event, event_positions(span, self.events)) {
            for link in preferred_first(matched.link, link_positions(span, self.links)) {
                let value = self.value.get(span, EventLinkCursor { event, link })?;
                if !value.is_nil() {
                    return Ok(value);
                }
            }
        }
        Ok(Static::Nil)
    }
}

/// The positions of events or links, with the `preferred` one first.
fn preferred_first(
    preferred: Option<usize>,
    all: impl Iterator<Item = Option<usize>>,
) -> impl Iterator<Item = Option<usize>> {
    preferred.map(Some).into_iter().chain(all)
}

/// `left op right` with numbers, as in a scalar filter. Nil if an operand is not a number or there
/// is no result.
///
/// # Errors
/// Integer division by zero, or arithmetic on an array.
pub fn calculate(op: ArithmeticOp, left: &Static, right: &Static) -> Result<Static, EvalError> {
    arithmetic::apply(op, left, right)
}

fn all_hold(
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
    fn holds(&self, span: &dyn SpanValues, cursor: EventLinkCursor) -> Result<bool, EvalError> {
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
    fn can_fail(&self) -> bool {
        match self {
            Predicate::Const(_) | Predicate::Tests { .. } => false,
            Predicate::All(terms) | Predicate::Any(terms) => terms.iter().any(Predicate::can_fail),
            Predicate::Not(inner) => inner.can_fail(),
            Predicate::Compare { left, right, .. } => left.can_fail() || right.can_fail(),
            Predicate::Match { value, .. } => value.can_fail(),
        }
    }

    /// Whether a field of this sort is mentioned.
    fn needs(&self, sort: fn(&ScopedField) -> bool) -> bool {
        match self {
            Predicate::Const(_) => false,
            Predicate::All(terms) | Predicate::Any(terms) => {
                terms.iter().any(|term| term.needs(sort))
            }
            Predicate::Not(inner) => inner.needs(sort),
            Predicate::Tests { slot, .. } => slot.is(sort),
            Predicate::Compare { left, right, .. } => left.needs(sort) || right.needs(sort),
            Predicate::Match { value, .. } => value.needs(sort),
        }
    }
}

impl ValueExpr {
    fn get(&self, span: &dyn SpanValues, cursor: EventLinkCursor) -> Result<Static, EvalError> {
        match self {
            ValueExpr::Literal(value) => Ok(value.clone()),
            ValueExpr::Field(slot) => Ok(match slot.look_up(span, cursor) {
                FieldLookup::Value(value) => value,
                FieldLookup::NoHost | FieldLookup::Absent => Static::Nil,
            }),
            ValueExpr::Not(inner) => Ok(match inner.get(span, cursor)? {
                Static::Bool(value) => Static::Bool(!value),
                _ => Static::Nil,
            }),
            ValueExpr::Negate(inner) => arithmetic::negate(&inner.get(span, cursor)?),
            ValueExpr::Arithmetic { op, left, right } => {
                let left = left.get(span, cursor)?;
                arithmetic::apply(*op, &left, &right.get(span, cursor)?)
            }
            ValueExpr::Bool(node) => node.holds(span, cursor).map(Static::Bool),
        }
    }

    fn can_fail(&self) -> bool {
        match self {
            ValueExpr::Literal(_) | ValueExpr::Field(_) => false,
            ValueExpr::Not(inner) => inner.can_fail(),
            ValueExpr::Negate(_) | ValueExpr::Arithmetic { .. } => true,
            ValueExpr::Bool(node) => node.can_fail(),
        }
    }

    fn needs(&self, sort: fn(&ScopedField) -> bool) -> bool {
        match self {
            ValueExpr::Literal(_) => false,
            ValueExpr::Field(slot) => slot.is(sort),
            ValueExpr::Not(inner) | ValueExpr::Negate(inner) => inner.needs(sort),
            ValueExpr::Arithmetic { left, right, .. } => left.needs(sort) || right.needs(sort),
            ValueExpr::Bool(node) => node.needs(sort),
        }
    }
}

impl ValueTest {
    fn passes(&self, found: &FieldLookup) -> bool {
        match (self, found) {
            (ValueTest::Absent, found) => matches!(found, FieldLookup::Absent),
            (_, FieldLookup::NoHost | FieldLookup::Absent) => false,
            (ValueTest::Present, FieldLookup::Value(_)) => true,
            (ValueTest::Is(wanted), FieldLookup::Value(value)) => *value == Static::Bool(*wanted),
            (ValueTest::Compare(op, literal), FieldLookup::Value(value)) => {
                compare_any(*op, value, literal)
            }
            (ValueTest::Match { negated, regex }, FieldLookup::Value(value)) => {
                matches_regex(*negated, regex, value)
            }
        }
    }
}

/// Only text matches or fails to match; of an array, any text may match but none may for `!~`.
fn matches_regex(negated: bool, regex: &Regex, value: &Static) -> bool {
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
            let mut any_text = false;
            texts.all(|text| {
                any_text = true;
                !regex.is_match(text)
            }) && any_text
        }
        _ => false,
    }
}

impl FieldSlot {
    pub(crate) fn from_field(field: &FieldRef) -> FieldSlot {
        match field {
            FieldRef::Parent => FieldSlot::Nowhere,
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

    fn is(&self, sort: fn(&ScopedField) -> bool) -> bool {
        matches!(self, FieldSlot::At(field) if sort(field))
    }

    fn look_up(&self, span: &dyn SpanValues, cursor: EventLinkCursor) -> FieldLookup {
        let value = match self {
            FieldSlot::Nowhere => return FieldLookup::NoHost,
            FieldSlot::Unscoped(name) => unless_absent(span.attribute(AttributeScope::Span, name))
                .or_else(|| span.attribute(AttributeScope::Resource, name)),
            FieldSlot::OfParent(Some(scope), name) => span.parent_attribute(*scope, name),
            FieldSlot::OfParent(None, name) => {
                unless_absent(span.parent_attribute(AttributeScope::Span, name))
                    .or_else(|| span.parent_attribute(AttributeScope::Resource, name))
            }
            FieldSlot::At(field) if field.is_event() => match (cursor.event, field) {
                (None, _) => return FieldLookup::NoHost,
                (Some(event), ScopedField::Attribute(_, name)) => span.event_attribute(event, name),
                (Some(event), ScopedField::Intrinsic(i)) => span.event_intrinsic(event, *i),
            },
            FieldSlot::At(field) if field.is_link() => match (cursor.link, field) {
                (None, _) => return FieldLookup::NoHost,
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
