//! Per-source counts that have not been merged yet. A response shows only the top values of each
//! attribute. The totals determine these, so the per-step counts of all others are never merged.

use std::cmp::Reverse;
use std::sync::Arc;

use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;
use hashbrown::HashMap;

use super::attribute::AttributeCounts;
use super::cells::CompareCellLayout;
use super::counter::CellCounts;
use super::finalize::span_count;
use super::selection::CompareSelection;
use super::value::CompareValue;
use super::{SIDES, overflow_group, value_group};
use crate::QueryError;
use crate::metrics::accumulator::SeriesAccumulator;

/// Memory is reserved in advance for the values of up to this many sources.
const SOURCES_RESERVED: usize = 16;

/// Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct PendingComparisons {
    sources: Vec<SourceComparison>,
    bytes: usize,
}

/// The attributes of one source, by name.
#[derive(Debug, Clone)]
pub(crate) struct SourceComparison {
    layout: CompareCellLayout,
    attributes: Arc<[(LabelValue, AttributeCounts)]>,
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
    /// Includes spans that are already in the accumulator.
    spans: u64,
    /// The position of its last counts.
    last: Option<usize>,
}

impl ValueCandidates<'_> {
    /// Growing would rehash all values, so the first source reserves capacity for the others.
    fn reserve(&mut self, values: usize, sources: usize) {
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
            Arc::<[_]>::from_iter(attributes.into_iter().map(|(name, of)| (LabelValue(name), of)));
        let bytes = attributes.iter().map(|(_, attribute)| attribute.bytes()).sum();
        PendingComparisons { sources: vec![SourceComparison { layout, attributes }], bytes }
    }

    pub(crate) fn merge(&mut self, other: PendingComparisons) {
        self.sources.extend(other.sources);
        self.bytes += other.bytes;
    }

    /// Approximate size in memory.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Moves the counts by `offset` steps, which wraps around for earlier ones.
    pub(crate) fn shift(&mut self, offset: u32) {
        for SourceComparison { layout, .. } in &mut self.sources {
            layout.first = layout.first.wrapping_add(offset);
        }
    }

    pub(crate) fn into_sources(self) -> Vec<SourceComparison> {
        self.sources
    }

    /// Adds the totals and the top values to the accumulator. Its other values stay incomplete, so
    /// they still rank below these.
    pub(crate) fn add_top_values(
        &self,
        selected: &CompareSelection,
        accumulator: &mut SeriesAccumulator,
    ) -> Result<(), QueryError> {
        if self.sources.is_empty() {
            return Ok(());
        }
        let group_totals = Vec::from_iter(
            accumulator.groups().map(|(of, line)| (Arc::clone(of), span_count(line))),
        );
        let mut steps = Vec::new();
        for ((name, side), ValueCandidates { by_value, counts }) in self.candidates(&group_totals) {
            let mut ranked = Vec::from_iter(by_value);
            if ranked.len() > selected.top {
                ranked.select_nth_unstable_by_key(selected.top, |(value, candidate)| {
                    (Reverse(candidate.spans), *value)
                });
                ranked.truncate(selected.top);
                accumulator.add_counts(&overflow_group(&name.0), &[(0, 1)])?;
            }
            for (value, ValueCandidate { last, .. }) in ranked {
                let parts = std::iter::successors(last, |at| counts[*at].2).map(|at| counts[at]);
                steps.clear();
                parts.for_each(|(layout, counts, _)| steps.extend(layout.steps(counts, side)));
                accumulator
                    .add_counts(&value_group(&name.0, value.to_static(), side == 1), &steps)?;
            }
        }
        self.sources.iter().try_for_each(|source| source.add_totals(accumulator))
    }

    /// All values by attribute and side. `group_totals` has the groups of the accumulator, with
    /// their spans.
    fn candidates<'a>(
        &'a self,
        group_totals: &'a [(Arc<[LabelValue]>, u64)],
    ) -> HashMap<(&'a LabelValue, usize), ValueCandidates<'a>> {
        let mut all: HashMap<_, ValueCandidates<'_>> = HashMap::new();
        for (group, spans) in group_totals {
            if let [name, value, LabelValue(Static::Bool(is_selected))] = &**group
                && !value.0.is_nil()
            {
                let candidates = all.entry((name, usize::from(*is_selected))).or_default();
                candidates.by_value.entry(CompareValue::from_label(value)).or_default().spans =
                    *spans;
            }
        }
        for SourceComparison { layout, attributes } in &self.sources {
            for (name, attribute) in attributes.iter() {
                for side in 0..SIDES {
                    let candidates = all.entry((name, side)).or_default();
                    candidates.reserve(attribute.values(side).len(), self.sources.len());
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
    /// Adds everything to the accumulator.
    pub(crate) fn add_to(&self, accumulator: &mut SeriesAccumulator) -> Result<(), QueryError> {
        for (name, attribute) in self.attributes.iter() {
            for side in 0..SIDES {
                for (value, _, counts) in attribute.values(side) {
                    let group = value_group(&name.0, value.to_static(), side == 1);
                    accumulator
                        .add_counts(&group, &Vec::from_iter(self.layout.steps(counts, side)))?;
                }
            }
        }
        self.add_totals(accumulator)
    }

    /// Adds the number of spans with each attribute, and marks those with too many values.
    fn add_totals(&self, accumulator: &mut SeriesAccumulator) -> Result<(), QueryError> {
        for (LabelValue(name), attribute) in self.attributes.iter() {
            if attribute.has_too_many {
                accumulator.add_counts(&overflow_group(name), &[(0, 1)])?;
            }
            for side in 0..SIDES {
                let steps = Vec::from_iter(self.layout.steps(&attribute.all, side));
                if !steps.is_empty() {
                    accumulator.add_counts(&value_group(name, Static::Nil, side == 1), &steps)?;
                }
            }
        }
        Ok(())
    }
}
