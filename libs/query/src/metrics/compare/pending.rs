//! The counts of sources that have not been added up yet. A response shows only a few values of
//! each attribute. Their totals tell which ones, so the steps of all others are never added.

use std::cmp::Reverse;
use std::sync::Arc;

use clew_traceql::series::Exact;
use clew_traceql::value::Static;
use hashbrown::HashMap;

use super::attribute::Attribute;
use super::cells::Layout;
use super::counter::CellCounts;
use super::finish::spans;
use super::value::Value;
use super::{SIDES, Selected, group, too_many};
use crate::QueryError;
use crate::metrics::tally::Tally;

/// Memory is reserved in advance for the values of up to this many sources.
const SOURCES_RESERVED: usize = 16;

/// Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(in crate::metrics) struct Pending {
    sources: Vec<Arc<Compared>>,
    bytes: usize,
}

/// The attributes of one source, by name.
#[derive(Debug)]
pub(in crate::metrics) struct Compared {
    layout: Layout,
    attributes: Vec<(Exact, Attribute)>,
}

/// The values of an attribute on one side.
#[derive(Default)]
struct Candidates<'a> {
    by_value: HashMap<Value<'a>, Candidate>,
    /// The counts of all values. Each has the position of the previous one of the same value.
    counts: Vec<(Layout, &'a CellCounts, Option<usize>)>,
}

#[derive(Default)]
struct Candidate {
    /// Includes those that are in the tally already.
    spans: u64,
    /// The position of its last counts.
    last: Option<usize>,
}

impl Candidates<'_> {
    /// Growing would hash all values again, so the first source makes room for those of others.
    fn make_room(&mut self, values: usize, sources: usize) {
        if self.counts.is_empty() {
            self.by_value.reserve(values * sources.min(SOURCES_RESERVED));
            self.counts.reserve(values * sources.min(SOURCES_RESERVED));
        }
    }
}

impl Pending {
    pub(super) fn of_source(layout: Layout, attributes: Vec<(Static, Attribute)>) -> Pending {
        let attributes = Vec::from_iter(attributes.into_iter().map(|(name, of)| (Exact(name), of)));
        let bytes = attributes.iter().map(|(_, attribute)| attribute.bytes()).sum();
        Pending { sources: vec![Arc::new(Compared { layout, attributes })], bytes }
    }

    pub(in crate::metrics) fn absorb(&mut self, other: Pending) {
        self.sources.extend(other.sources);
        self.bytes += other.bytes;
    }

    /// Approximate size in memory.
    pub(in crate::metrics) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(in crate::metrics) fn into_sources(self) -> Vec<Arc<Compared>> {
        self.sources
    }

    /// Adds the totals to the tally, and the values that a response shows. Other values that the
    /// tally has stay incomplete, so they still rank below these.
    pub(in crate::metrics) fn put_shown(
        &self,
        selected: &Selected,
        tally: &mut Tally,
    ) -> Result<(), QueryError> {
        if self.sources.is_empty() {
            return Ok(());
        }
        let known = Vec::from_iter(tally.lines().map(|(of, line)| (Arc::clone(of), spans(line))));
        let mut steps = Vec::new();
        for ((name, side), Candidates { by_value, counts }) in self.candidates(&known) {
            let mut ranked = Vec::from_iter(by_value);
            if ranked.len() > selected.top {
                ranked.select_nth_unstable_by_key(selected.top, |(value, candidate)| {
                    (Reverse(candidate.spans), *value)
                });
                ranked.truncate(selected.top);
                tally.add_counts(&too_many(&name.0), &[(0, 1)])?;
            }
            for (value, Candidate { last, .. }) in ranked {
                let parts = std::iter::successors(last, |at| counts[*at].2).map(|at| counts[at]);
                steps.clear();
                parts.for_each(|(layout, counts, _)| steps.extend(layout.steps(counts, side)));
                tally.add_counts(&group(&name.0, value.to_static(), side == 1), &steps)?;
            }
        }
        self.sources.iter().try_for_each(|source| source.put_totals(tally))
    }

    /// All values by attribute and side. `known` has the groups of the tally, with their spans.
    fn candidates<'a>(
        &'a self,
        known: &'a [(Arc<[Exact]>, u64)],
    ) -> HashMap<(&'a Exact, usize), Candidates<'a>> {
        let mut all: HashMap<_, Candidates<'_>> = HashMap::new();
        for (group, spans) in known {
            if let [name, value, Exact(Static::Bool(is_selected))] = &**group
                && !value.0.is_nil()
            {
                let candidates = all.entry((name, usize::from(*is_selected))).or_default();
                candidates.by_value.entry(Value::of(value)).or_default().spans = *spans;
            }
        }
        for Compared { layout, attributes } in self.sources.iter().map(Arc::as_ref) {
            for (name, attribute) in attributes {
                for side in 0..SIDES {
                    let candidates = all.entry((name, side)).or_default();
                    candidates.make_room(attribute.values(side).len(), self.sources.len());
                    for (value, spans, counts) in attribute.values(side) {
                        let candidate = candidates.by_value.entry(value).or_default();
                        candidate.spans = candidate.spans.saturating_add(spans);
                        let before = candidate.last.replace(candidates.counts.len());
                        candidates.counts.push((*layout, counts, before));
                    }
                }
            }
        }
        all
    }
}

impl Compared {
    /// Adds everything to the tally.
    pub(in crate::metrics) fn put(&self, tally: &mut Tally) -> Result<(), QueryError> {
        for (name, attribute) in &self.attributes {
            for side in 0..SIDES {
                for (value, _, counts) in attribute.values(side) {
                    let group = group(&name.0, value.to_static(), side == 1);
                    tally.add_counts(&group, &Vec::from_iter(self.layout.steps(counts, side)))?;
                }
            }
        }
        self.put_totals(tally)
    }

    /// Adds the number of spans with each attribute, and marks those with too many values.
    fn put_totals(&self, tally: &mut Tally) -> Result<(), QueryError> {
        for (Exact(name), attribute) in &self.attributes {
            if attribute.has_too_many {
                tally.add_counts(&too_many(name), &[(0, 1)])?;
            }
            for side in 0..SIDES {
                let steps = Vec::from_iter(self.layout.steps(&attribute.all, side));
                if !steps.is_empty() {
                    tally.add_counts(&group(name, Static::Nil, side == 1), &steps)?;
                }
            }
        }
        Ok(())
    }
}
