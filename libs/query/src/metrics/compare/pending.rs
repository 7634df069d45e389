//! The counts of sources that have not been added up yet. A response shows only a few values of
//! each attribute. Their totals tell which ones, so the steps of all others are never added.

use std::cmp::Reverse;
use std::sync::Arc;

use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;
use hashbrown::HashMap;

use super::attribute::AttributeCounts;
use super::cells::CompareCellLayout;
use super::counter::CellCounts;
use super::finalize::span_count;
use super::value::CompareValue;
use super::{CompareSelection, SIDES, overflow_group, value_group};
use crate::QueryError;
use crate::metrics::accumulator::SeriesAccumulator;

/// Memory is reserved in advance for the values of up to this many sources.
const SOURCES_RESERVED: usize = 16;

/// Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(in crate::metrics) struct PendingComparisons {
    sources: Vec<Arc<SourceComparison>>,
    bytes: usize,
}

/// The attributes of one source, by name.
#[derive(Debug)]
pub(in crate::metrics) struct SourceComparison {
    layout: CompareCellLayout,
    attributes: Vec<(LabelValue, AttributeCounts)>,
}

/// The values of an attribute on one side.
#[derive(Default)]
struct ValueCandidates<'a> {
    by_value: HashMap<CompareValue<'a>, ValueCandidate>,
    /// The counts of all values. Each has the position of the previous one of the same value.
    counts: Vec<(CompareCellLayout, &'a CellCounts, Option<usize>)>,
}

#[derive(Default)]
struct ValueCandidate {
    /// Includes those that are in the tally already.
    spans: u64,
    /// The position of its last counts.
    last: Option<usize>,
}

impl ValueCandidates<'_> {
    /// Growing would hash all values again, so the first source makes room for those of others.
    fn make_room(&mut self, values: usize, sources: usize) {
        if self.counts.is_empty() {
            self.by_value.reserve(values * sources.min(SOURCES_RESERVED));
            self.counts.reserve(values * sources.min(SOURCES_RESERVED));
        }
    }
}

impl PendingComparisons {
    pub(super) fn from_source(
        layout: CompareCellLayout,
        attributes: Vec<(Static, AttributeCounts)>,
    ) -> PendingComparisons {
        let attributes =
            Vec::from_iter(attributes.into_iter().map(|(name, of)| (LabelValue(name), of)));
        let bytes = attributes.iter().map(|(_, attribute)| attribute.bytes()).sum();
        PendingComparisons {
            sources: vec![Arc::new(SourceComparison { layout, attributes })],
            bytes,
        }
    }

    pub(in crate::metrics) fn merge(&mut self, other: PendingComparisons) {
        self.sources.extend(other.sources);
        self.bytes += other.bytes;
    }

    /// Approximate size in memory.
    pub(in crate::metrics) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(in crate::metrics) fn into_sources(self) -> Vec<Arc<SourceComparison>> {
        self.sources
    }

    /// Adds the totals to the tally, and the values that a response shows. Other values that the
    /// tally has stay incomplete, so they still rank below these.
    pub(in crate::metrics) fn put_shown(
        &self,
        selected: &CompareSelection,
        tally: &mut SeriesAccumulator,
    ) -> Result<(), QueryError> {
        if self.sources.is_empty() {
            return Ok(());
        }
        let known =
            Vec::from_iter(tally.lines().map(|(of, line)| (Arc::clone(of), span_count(line))));
        let mut steps = Vec::new();
        for ((name, side), ValueCandidates { by_value, counts }) in self.candidates(&known) {
            let mut ranked = Vec::from_iter(by_value);
            if ranked.len() > selected.top {
                ranked.select_nth_unstable_by_key(selected.top, |(value, candidate)| {
                    (Reverse(candidate.spans), *value)
                });
                ranked.truncate(selected.top);
                tally.add_counts(&overflow_group(&name.0), &[(0, 1)])?;
            }
            for (value, ValueCandidate { last, .. }) in ranked {
                let parts = std::iter::successors(last, |at| counts[*at].2).map(|at| counts[at]);
                steps.clear();
                parts.for_each(|(layout, counts, _)| steps.extend(layout.steps(counts, side)));
                tally.add_counts(&value_group(&name.0, value.to_static(), side == 1), &steps)?;
            }
        }
        self.sources.iter().try_for_each(|source| source.put_totals(tally))
    }

    /// All values by attribute and side. `known` has the groups of the tally, with their spans.
    fn candidates<'a>(
        &'a self,
        known: &'a [(Arc<[LabelValue]>, u64)],
    ) -> HashMap<(&'a LabelValue, usize), ValueCandidates<'a>> {
        let mut all: HashMap<_, ValueCandidates<'_>> = HashMap::new();
        for (group, spans) in known {
            if let [name, value, LabelValue(Static::Bool(is_selected))] = &**group
                && !value.0.is_nil()
            {
                let candidates = all.entry((name, usize::from(*is_selected))).or_default();
                candidates.by_value.entry(CompareValue::from_label(value)).or_default().spans =
                    *spans;
            }
        }
        for SourceComparison { layout, attributes } in self.sources.iter().map(Arc::as_ref) {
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

impl SourceComparison {
    /// Adds everything to the tally.
    pub(in crate::metrics) fn add_to(
        &self,
        tally: &mut SeriesAccumulator,
    ) -> Result<(), QueryError> {
        for (name, attribute) in &self.attributes {
            for side in 0..SIDES {
                for (value, _, counts) in attribute.values(side) {
                    let group = value_group(&name.0, value.to_static(), side == 1);
                    tally.add_counts(&group, &Vec::from_iter(self.layout.steps(counts, side)))?;
                }
            }
        }
        self.put_totals(tally)
    }

    /// Adds the number of spans with each attribute, and marks those with too many values.
    fn put_totals(&self, tally: &mut SeriesAccumulator) -> Result<(), QueryError> {
        for (LabelValue(name), attribute) in &self.attributes {
            if attribute.has_too_many {
                tally.add_counts(&overflow_group(name), &[(0, 1)])?;
            }
            for side in 0..SIDES {
                let steps = Vec::from_iter(self.layout.steps(&attribute.all, side));
                if !steps.is_empty() {
                    tally.add_counts(&value_group(name, Static::Nil, side == 1), &steps)?;
                }
            }
        }
        Ok(())
    }
}
