//! Evaluation of a filter on one span.
//!
//! A filter is compiled once: constants folded, identifiers padded, tests on the same field joined
//! so that it is looked up once. Rules that are easy to get wrong:
//!
//! - An absent field makes every comparison false, `!=` and `!~` included; only `= nil` holds.
//! - Values whose types do not compare make a comparison false, never an error.
//! - Conditions on event fields inside one filter are about the same event, links alike: the filter
//!   holds if there is an event and a link for which the whole expression holds. A span without
//!   events is evaluated once, with every condition on event fields false.
//! - A phrase is searched in all events and links, whichever one the other conditions are about.
//! - `!` of something that is not boolean is not true.

use crate::ast::FieldExpr;
use crate::error::EvalError;
use crate::plan::{Prefilter, ScopedField};
use crate::value::Static;

mod any_field;
mod arithmetic;
mod choice;
mod compile;
mod highlight;
mod predicate;

pub use self::any_field::FieldMatch;
pub use self::arithmetic::calculate;
use self::choice::{
    EventLinkSearch, check_pair_limit, event_positions, link_positions, plan_event_link_search,
};
pub(crate) use self::compile::{compile_predicate, compile_value};
pub use self::highlight::{HIGHLIGHTS_MAX, Highlighter};
use self::predicate::all_hold;
pub use self::predicate::{EventLinkCursor, SpanValues};
pub(crate) use self::predicate::{FieldSlot, Predicate, ValueExpr, ValueTest};

/// A compiled filter.
#[derive(Debug, Clone)]
pub struct SpanFilter {
    root: Predicate,
    /// Terms of a conjunction that use neither events nor links. They are evaluated first.
    before: Vec<Predicate>,
    choice: EventLinkSearch,
}

impl SpanFilter {
    /// Compiles the expression. One that is not boolean matches nothing.
    pub fn new(expr: &FieldExpr) -> SpanFilter {
        let root = compile::compile_predicate(expr);
        let (before, choice) = plan_event_link_search(&root);
        SpanFilter { root, before, choice }
    }

    /// Whether the filter is constant false.
    pub fn is_never(&self) -> bool {
        matches!(self.root, Predicate::Const(false))
    }

    /// Whether the filter is constant true.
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

    /// Whether the filter refers to events or links.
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
        let value = compile::compile_value(expr);
        let (events, links) =
            (value.references(ScopedField::is_event), value.references(ScopedField::is_link));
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
            check_pair_limit(span)?;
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
