//! Searches the events and links of a span for those that satisfy a filter.

use super::predicate::{EventLinkCursor, Predicate, SpanValues, all_hold};
use crate::error::EvalError;
use crate::plan::ScopedField;

/// The maximum number of pairs of an event and a link that are tried on one span.
const EVENT_LINK_PAIRS_MAX: usize = 1 << 20;

/// How to look for the event and link of a filter.
#[derive(Debug, Clone)]
pub(super) enum EventLinkSearch {
    /// Neither is mentioned: the whole filter decides.
    Neither,
    /// Event terms and link terms, which can be searched independently.
    Independent(Vec<Predicate>, Vec<Predicate>),
    Joint {
        terms: Vec<Predicate>,
        events: bool,
        links: bool,
    },
}

impl EventLinkSearch {
    /// The first event and link for which the filter `root` holds, if the rest of it does.
    pub(super) fn first(
        &self,
        root: &Predicate,
        span: &dyn SpanValues,
    ) -> Result<Option<EventLinkCursor>, EvalError> {
        match self {
            EventLinkSearch::Neither => {
                let none = EventLinkCursor::default();
                Ok(root.holds(span, none)?.then_some(none))
            }
            EventLinkSearch::Independent(on_event, on_link) => {
                let events = event_positions(span, !on_event.is_empty());
                let events = events.map(|event| EventLinkCursor { event, link: None });
                let Some(EventLinkCursor { event, .. }) = first(events, on_event, span)? else {
                    return Ok(None);
                };
                let links = link_positions(span, !on_link.is_empty());
                let links = links.map(|link| EventLinkCursor { event: None, link });
                let found = first(links, on_link, span)?;
                Ok(found.map(|EventLinkCursor { link, .. }| EventLinkCursor { event, link }))
            }
            EventLinkSearch::Joint { terms, events, links } => {
                if *events && *links {
                    check_pair_limit(span)?;
                }
                let pairs = event_positions(span, *events).flat_map(|event| {
                    link_positions(span, *links).map(move |link| EventLinkCursor { event, link })
                });
                first(pairs, terms, span)
            }
        }
    }
}

/// The first position at which all terms hold.
fn first(
    positions: impl Iterator<Item = EventLinkCursor>,
    terms: &[Predicate],
    span: &dyn SpanValues,
) -> Result<Option<EventLinkCursor>, EvalError> {
    for position in positions {
        if all_hold(terms, span, position)? {
            return Ok(Some(position));
        }
    }
    Ok(None)
}

pub(super) fn event_positions(
    span: &dyn SpanValues,
    needed: bool,
) -> impl Iterator<Item = Option<usize>> + use<> {
    indexes_or_none(if needed { span.event_count() } else { 0 })
}

pub(super) fn link_positions(
    span: &dyn SpanValues,
    needed: bool,
) -> impl Iterator<Item = Option<usize>> + use<> {
    indexes_or_none(if needed { span.link_count() } else { 0 })
}

/// Yields each index, or a single `None` if `count` is zero.
fn indexes_or_none(count: usize) -> impl Iterator<Item = Option<usize>> {
    (count == 0).then_some(None).into_iter().chain((0..count).map(Some))
}

pub(super) fn check_pair_limit(span: &dyn SpanValues) -> Result<(), EvalError> {
    let (events, links) = (span.event_count(), span.link_count());
    if events.saturating_mul(links) > EVENT_LINK_PAIRS_MAX {
        return Err(EvalError::TooManyPairs { events, links });
    }
    Ok(())
}

/// Splits a filter into terms that are evaluated once, and a search over events and links. Only
/// terms that cannot fail are reordered, so that no error appears or vanishes.
pub(super) fn plan_event_link_search(root: &Predicate) -> (Vec<Predicate>, EventLinkSearch) {
    let (events, links) =
        (root.references(ScopedField::is_event), root.references(ScopedField::is_link));
    if !events && !links {
        return (Vec::new(), EventLinkSearch::Neither);
    }
    let terms = match root {
        Predicate::All(terms) => terms.as_slice(),
        other => std::slice::from_ref(other),
    };
    let free = |term: &&Predicate| {
        !term.can_fail()
            && !term.references(ScopedField::is_event)
            && !term.references(ScopedField::is_link)
    };
    let before = terms.iter().filter(free).cloned().collect();
    let bound: Vec<Predicate> = terms.iter().filter(|term| !free(term)).cloned().collect();
    let apart = bound.iter().all(|term| {
        !(term.can_fail()
            || term.references(ScopedField::is_event) && term.references(ScopedField::is_link))
    });
    if apart {
        let (events, links) =
            bound.into_iter().partition(|term| term.references(ScopedField::is_event));
        return (before, EventLinkSearch::Independent(events, links));
    }
    (before, EventLinkSearch::Joint { terms: bound, events, links })
}
