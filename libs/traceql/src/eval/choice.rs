//! Which event and which link of a span a filter is about.

use super::{Predicate, SpanValues, all_hold};
use crate::error::EvalError;
use crate::plan::ScopedField;

/// The most pairs of an event and a link that are tried on one span.
pub const EVENT_LINK_PAIRS_MAX: usize = 1 << 20;

/// The event and link under consideration, by their places on the span.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EventLinkCursor {
    /// None if no event is meant, or the span has none.
    pub event: Option<usize>,
    /// None if no link is meant, or the span has none.
    pub link: Option<usize>,
}

/// How to look for the event and link of a filter.
#[derive(Debug, Clone)]
pub(super) enum EventLinkSearch {
    /// Neither is mentioned: the whole filter decides.
    Neither,
    /// An event for these terms and, independently, a link for those.
    Apart(Vec<Predicate>, Vec<Predicate>),
    Together {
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
            EventLinkSearch::Apart(on_event, on_link) => {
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
            EventLinkSearch::Together { terms, events, links } => {
                if *events && *links {
                    bound_pairs(span)?;
                }
                let pairs = event_positions(span, *events).flat_map(|event| {
                    link_positions(span, *links).map(move |link| EventLinkCursor { event, link })
                });
                first(pairs, terms, span)
            }
        }
    }
}

/// The first of the places at which all terms hold.
fn first(
    places: impl Iterator<Item = EventLinkCursor>,
    terms: &[Predicate],
    span: &dyn SpanValues,
) -> Result<Option<EventLinkCursor>, EvalError> {
    for place in places {
        if all_hold(terms, span, place)? {
            return Ok(Some(place));
        }
    }
    Ok(None)
}

pub(super) fn event_positions(
    span: &dyn SpanValues,
    needed: bool,
) -> impl Iterator<Item = Option<usize>> + use<> {
    each_or_none(if needed { span.event_count() } else { 0 })
}

pub(super) fn link_positions(
    span: &dyn SpanValues,
    needed: bool,
) -> impl Iterator<Item = Option<usize>> + use<> {
    each_or_none(if needed { span.link_count() } else { 0 })
}

/// Each index; with none, once none.
fn each_or_none(count: usize) -> impl Iterator<Item = Option<usize>> {
    (count == 0).then_some(None).into_iter().chain((0..count).map(Some))
}

pub(super) fn bound_pairs(span: &dyn SpanValues) -> Result<(), EvalError> {
    let (events, links) = (span.event_count(), span.link_count());
    if events.saturating_mul(links) > EVENT_LINK_PAIRS_MAX {
        return Err(EvalError::TooManyPairs { events, links });
    }
    Ok(())
}

/// Terms that cannot fail may run in any order without an error appearing or vanishing; only those
/// are moved.
pub(super) fn plan_choice(root: &Predicate) -> (Vec<Predicate>, EventLinkSearch) {
    let (events, links) = (root.needs(ScopedField::is_event), root.needs(ScopedField::is_link));
    if !events && !links {
        return (Vec::new(), EventLinkSearch::Neither);
    }
    let terms = match root {
        Predicate::All(terms) => terms.as_slice(),
        other => std::slice::from_ref(other),
    };
    let free = |term: &&Predicate| {
        !term.can_fail() && !term.needs(ScopedField::is_event) && !term.needs(ScopedField::is_link)
    };
    let before = terms.iter().filter(free).cloned().collect();
    let bound: Vec<Predicate> = terms.iter().filter(|term| !free(term)).cloned().collect();
    let apart = bound.iter().all(|term| {
        !(term.can_fail() || term.needs(ScopedField::is_event) && term.needs(ScopedField::is_link))
    });
    if apart {
        let (events, links) = bound.into_iter().partition(|term| term.needs(ScopedField::is_event));
        return (before, EventLinkSearch::Apart(events, links));
    }
    (before, EventLinkSearch::Together { terms: bound, events, links })
}
