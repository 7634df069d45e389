//! Finds the span from which another one gets its value of `any.name`.

use std::cell::RefCell;
use std::collections::BTreeMap;

use clew_traceql::SpanValues;

use super::{SpanRef, TraceView, span_values};

impl<'a> SpanRef<'_, 'a> {
    /// This span if it has the attribute, or else its nearest ancestor that does, or else the first
    /// such span of the trace.
    pub(crate) fn nearest_with(&self, name: &str) -> Option<SpanRef<'_, 'a>> {
        self.nearest(&self.view.nearest, name, |span| span.unscoped_attribute(name).is_some())
    }

    /// `known` has the results for earlier names.
    pub(super) fn nearest(
        &self,
        known: &RefCell<BTreeMap<String, Vec<usize>>>,
        name: &str,
        has_value: impl Fn(&SpanRef<'_, 'a>) -> bool,
    ) -> Option<SpanRef<'_, 'a>> {
        let mut known = known.borrow_mut();
        if !known.contains_key(name) {
            known.insert(name.to_owned(), nearest_positions(self.view, has_value));
        }
        span_values(self.view, *known.get(name)?.get(self.at)?)
    }
}

/// Visits each span once, however deep the trace is.
fn nearest_positions<'a>(
    view: &TraceView<'a>,
    has_value: impl Fn(&SpanRef<'_, 'a>) -> bool,
) -> Vec<usize> {
    let own = |at: usize| has_value(&span_values(view, at)?).then_some(at);
    let mut nearest = Vec::from_iter((0..view.spans.len()).map(own));
    let Some(first) = nearest.iter().position(Option::is_some) else { return Vec::new() };
    let mut path = Vec::new();
    for start in 0..nearest.len() {
        let mut next = Some(start);
        while let Some(at) = next.filter(|at| nearest[*at].is_none()) {
            // This also ends the walk if the parents form a cycle.
            nearest[at] = Some(first);
            path.push(at);
            next = view.parent(at);
        }
        let found = next.map_or(Some(first), |at| nearest[at]);
        path.drain(..).for_each(|at| nearest[at] = found);
    }
    nearest.into_iter().flatten().collect()
}
