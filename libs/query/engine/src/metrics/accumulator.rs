//! Aggregates by group and step. Partial results can be merged in any order, with the same result.

mod spill;

use std::hash::BuildHasher;
use std::sync::{Arc, LazyLock};

use clew_traceql::ast::GroupFallbacks;
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;
use hashbrown::{DefaultHashBuilder, HashTable};

use super::group_series::{FoldOp, GroupKey, GroupSeries};
use super::packed_groups::PackedGroups;
use super::partition::GroupPartition;
use super::sketch::{Distribution, SketchBucket};
use crate::QueryError;
use crate::eval::zeros::{has_negative_zero, with_positive_zeros};

/// Limits on the size of a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SeriesLimits {
    pub(super) series: usize,
    pub(super) cells: usize,
    pub(super) steps: u32,
}

#[derive(Debug, Clone)]
pub(crate) struct SeriesAccumulator {
    pub(super) fold: FoldOp,
    pub(super) bounds: SeriesLimits,
    /// If set, other groups are ignored, and groups [spill] rather than exceeding a limit.
    partition: Option<GroupPartition>,
    fallbacks: GroupFallbacks,
    /// The series, each with its group and the hash of that.
    groups: Vec<(u64, GroupKey, GroupSeries)>,
    /// Hashes, and positions in `groups`.
    positions: HashTable<(u64, usize)>,
    cells: usize,
    /// Size of the groups' values in memory.
    names: usize,
    /// What has spilled from `groups`.
    packed: PackedGroups,
    /// The size of `packed` when it last had each group once.
    merged_bytes: usize,
    /// Whether some counts stand for spans that were not read.
    pub(super) is_estimate: bool,
}

/// Maximum size of a cell in memory.
const CELL_BYTES: usize = size_of::<(SketchBucket, u64)>();

/// Size of a group's values in memory.
pub(super) fn group_bytes(group: &[LabelValue]) -> usize {
    let more = |value: &LabelValue| match &value.0 {
        Static::String(text) => text.len(),
        Static::Array(elements) => size_of_val::<[Static]>(elements),
        _ => 0,
    };
    group.iter().map(|value| size_of::<LabelValue>() + more(value)).sum()
}

impl SeriesAccumulator {
    pub(super) fn new(
        fold: FoldOp,
        bounds: SeriesLimits,
        partition: Option<GroupPartition>,
        fallbacks: GroupFallbacks,
    ) -> SeriesAccumulator {
        SeriesAccumulator {
            fold,
            bounds,
            partition,
            fallbacks,
            groups: Vec::new(),
            positions: HashTable::new(),
            cells: 0,
            names: 0,
            packed: PackedGroups::default(),
            merged_bytes: 0,
            is_estimate: false,
        }
    }

    /// The groups for which the series are complete, if not all.
    pub(super) const fn partition(&self) -> Option<GroupPartition> {
        self.partition
    }

    /// Lowers the end of the partition, if there is one, and drops the groups beyond it.
    pub(super) fn truncate(&mut self, end: u64) {
        let Some(partition) = self.partition.and_then(|partition| partition.truncate(end)) else {
            return;
        };
        self.partition = Some(partition);
        self.packed = self.packed.take_below(end);
        self.groups.retain(|(_, group, _)| partition.contains(group));
        self.positions.clear();
        (self.cells, self.names) = (0, 0);
        for (at, (hash, group, series)) in self.groups.iter().enumerate() {
            self.positions.insert_unique(*hash, (*hash, at), |(hash, _)| *hash);
            self.cells += series.cells();
            self.names += group_bytes(group);
        }
    }

    /// Maximum size of a table with a cell for every group and step.
    pub(super) fn dense_cells_max(&self) -> usize {
        let fitting = self.partition.map(|partition| partition.bytes_max() / CELL_BYTES);
        self.bounds.cells.min(fitting.unwrap_or(usize::MAX))
    }

    /// The same without any groups.
    pub(super) fn empty_clone(&self) -> SeriesAccumulator {
        let empty = SeriesAccumulator::new(self.fold, self.bounds, self.partition, self.fallbacks);
        SeriesAccumulator { is_estimate: self.is_estimate, ..empty }
    }

    /// Reserves capacity for this many more groups.
    pub(super) fn reserve(&mut self, groups: usize) {
        self.groups.reserve(groups);
        self.positions.reserve(groups, |(hash, _)| *hash);
    }

    /// Updates the series of a group, which is added if necessary, and checks the limits.
    fn update_group(
        &mut self,
        group: &[LabelValue],
        change: impl FnOnce(&mut GroupSeries),
    ) -> Result<(), QueryError> {
        let coalesced = (!self.fallbacks.is_empty()).then(|| self.fallbacks.apply(group));
        let group = coalesced.as_deref().unwrap_or(group);
        self.update_hashed_group(hash_group(group), group, || Arc::from(group), change)
    }

    fn update_hashed_group(
        &mut self,
        hash: u64,
        group: &[LabelValue],
        owned: impl FnOnce() -> GroupKey,
        change: impl FnOnce(&mut GroupSeries),
    ) -> Result<(), QueryError> {
        let is_it =
            |(existing, at): &(u64, usize)| *existing == hash && *self.groups[*at].1 == *group;
        let at = match self.positions.find(hash, is_it) {
            Some((_, at)) => *at,
            None if self.partition.is_some_and(|partition| !partition.contains(group)) => {
                return Ok(());
            }
            None if self.partition.is_none() && self.groups.len() >= self.bounds.series => {
                return Err(QueryError::TooManySeries { limit: self.bounds.series as u64 });
            }
            None => self.push(hash, owned(), GroupSeries::default()),
        };
        let series = &mut self.groups[at].2;
        let before = series.cells();
        change(series);
        self.cells = (self.cells + series.cells()).saturating_sub(before);
        self.spill_if_full()?;
        if self.cells > self.bounds.cells { self.compact_sketches() } else { Ok(()) }
    }

    /// Fails unless compaction frees a tenth of the limit. With less, it would soon be needed
    /// again.
    fn compact_sketches(&mut self) -> Result<(), QueryError> {
        self.groups.iter_mut().for_each(|(.., series)| series.sketch.shrink());
        self.cells = self.groups.iter().map(|(.., series)| series.cells()).sum();
        if self.cells > self.bounds.cells - self.bounds.cells / 10 {
            return Err(QueryError::TooManySamples { limit: self.bounds.cells as u64 });
        }
        Ok(())
    }

    /// Counts one span with a sample weight.
    pub(super) fn add(
        &mut self,
        group: &[LabelValue],
        step: u32,
        value: f64,
        weight: u64,
    ) -> Result<(), QueryError> {
        self.add_spans(group, [(step, value, weight)])
    }

    /// Counts spans of one group, each with its step, value and sample weight.
    pub(super) fn add_spans(
        &mut self,
        group: &[LabelValue],
        spans: impl IntoIterator<Item = (u32, f64, u64)>,
    ) -> Result<(), QueryError> {
        let fold = self.fold;
        self.update_group(group, |series| {
            for (step, value, weight) in spans {
                if fold == FoldOp::Sketch {
                    let mut one = Distribution::default();
                    one.add(value, weight);
                    series.sketch.add(step, one);
                } else {
                    series.add(step, weight, fold.repeat(value, weight), fold);
                }
            }
        })
    }

    pub(super) fn add_counts(
        &mut self,
        group: &[LabelValue],
        counts: &[(u32, u64)],
    ) -> Result<(), QueryError> {
        let steps = || counts.iter().map(|(step, _)| *step);
        self.update_group(group, |series| {
            // Allocate a new series once, instead of growing it with every step.
            if let (true, Some(first), Some(last)) =
                (series.counts.is_empty(), steps().min(), steps().max())
            {
                (series.first, series.counts) = (first, vec![0; (last - first) as usize + 1]);
            }
            counts.iter().for_each(|(step, count)| series.count(*step, *count));
        })
    }

    /// Adds counts and values for the steps from `first` on. Steps without a span are skipped.
    pub(super) fn add_steps(
        &mut self,
        group: &[LabelValue],
        first: u32,
        counts: &[u64],
        values: &[f64],
    ) -> Result<(), QueryError> {
        let fold = self.fold;
        let seen = |count: &u64| *count > 0;
        let (Some(from), Some(to)) = (counts.iter().position(seen), counts.iter().rposition(seen))
        else {
            return Ok(());
        };
        self.update_group(group, |series| {
            series.add_steps(first, from..to + 1, counts, values, fold);
        })
    }

    /// Adds a series, unless it has no spans.
    pub(super) fn add_series(
        &mut self,
        group: &[LabelValue],
        more: GroupSeries,
    ) -> Result<(), QueryError> {
        if more.spans_by_step().all(|(_, spans)| spans == 0) {
            return Ok(());
        }
        let fold = self.fold;
        self.update_group(group, |series| series.merge(more, fold))
    }

    /// Adds the distributions of some steps.
    pub(super) fn add_distributions(
        &mut self,
        group: &[LabelValue],
        steps: impl IntoIterator<Item = (u32, Distribution)>,
    ) -> Result<(), QueryError> {
        let mut steps = steps.into_iter().peekable();
        if steps.peek().is_none() {
            return Ok(());
        }
        self.update_group(group, |series| {
            steps.for_each(|(step, more)| series.sketch.add(step, more))
        })
    }

    pub(super) fn merge(&mut self, mut other: SeriesAccumulator) -> Result<(), QueryError> {
        if let (Some(own), Some(theirs)) = (self.partition, other.partition) {
            self.truncate(theirs.end());
            other.truncate(own.end());
        }
        self.is_estimate |= other.is_estimate;
        self.add_packed(other.packed)?;
        if self.groups.is_empty() && self.packed.is_empty() {
            (self.groups, self.positions) = (other.groups, other.positions);
            (self.cells, self.names) = (other.cells, other.names);
            return self.spill_if_full();
        }
        let fold = self.fold;
        for (hash, group, more) in other.groups {
            self.update_hashed_group(
                hash,
                &group,
                || Arc::clone(&group),
                |series| series.merge(more, fold),
            )?;
        }
        Ok(())
    }

    /// Moves all values by `offset` steps, which wraps around.
    pub(super) fn shift(&mut self, offset: u32, has_steps: impl Fn(&[LabelValue]) -> bool) {
        for (.., series) in self.groups.iter_mut().filter(|(_, group, _)| has_steps(group)) {
            series.shift(offset);
        }
        self.packed.shift(offset);
    }

    /// Lets every span count as often as the `factor` of its step says, which makes this an estimate.
    pub(super) fn scale(&mut self, factor: impl Fn(u32) -> f64) -> Result<(), QueryError> {
        self.is_estimate = true;
        // Counts are rounded, so the parts of a group have to be added first.
        self.merge_chunks(|part| part.scale_table(&factor))?;
        self.scale_table(&factor);
        Ok(())
    }

    fn scale_table(&mut self, factor: impl Fn(u32) -> f64) {
        for (.., series) in &mut self.groups {
            series.scale(&factor, self.fold);
        }
        self.cells = self.groups.iter().map(|(.., series)| series.cells()).sum();
    }

    /// Approximate size in memory.
    pub(super) fn bytes(&self) -> usize {
        self.table_bytes() + self.packed.bytes()
    }

    fn table_bytes(&self) -> usize {
        let groups = self.groups.len() * size_of::<(GroupKey, GroupSeries)>();
        groups + self.cells * CELL_BYTES + self.names
    }

    /// Number of groups, without those that have spilled.
    pub(super) fn len(&self) -> usize {
        self.groups.len()
    }

    /// Reinserts a series that was taken out, unless its group exists.
    pub(super) fn restore_group(&mut self, group: GroupKey, series: GroupSeries) {
        let hash = hash_group(&group);
        if self.positions.find(hash, |(_, at)| self.groups[*at].1 == group).is_none() {
            self.push(hash, group, series);
        }
    }

    /// Adds a new group, and returns its position.
    fn push(&mut self, hash: u64, mut group: GroupKey, series: GroupSeries) -> usize {
        if group.iter().any(|value| has_negative_zero(&value.0)) {
            group = group.iter().map(|value| LabelValue(with_positive_zeros(&value.0))).collect();
        }
        self.cells += series.cells();
        self.names += group_bytes(&group);
        self.positions.insert_unique(hash, (hash, self.groups.len()), |(hash, _)| *hash);
        self.groups.push((hash, group, series));
        self.groups.len() - 1
    }

    /// The groups, without those that have spilled.
    pub(super) fn groups(&self) -> impl Iterator<Item = (&GroupKey, &GroupSeries)> {
        self.groups.iter().map(|(_, group, series)| (group, series))
    }

    /// The groups. Those that have spilled must have been [taken](Self::take_below).
    pub(super) fn into_groups(self) -> impl Iterator<Item = (GroupKey, GroupSeries)> {
        self.groups.into_iter().map(|(_, group, series)| (group, series))
    }
}

/// All accumulators of a process share the hasher, so that merging them needs no rehashing.
fn hash_group(group: &[LabelValue]) -> u64 {
    static HASHER: LazyLock<DefaultHashBuilder> = LazyLock::new(DefaultHashBuilder::default);
    HASHER.hash_one(group)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accumulator(fold: FoldOp) -> SeriesAccumulator {
        let limits = SeriesLimits { series: 10, cells: 1_000, steps: 4 };
        SeriesAccumulator::new(fold, limits, None, GroupFallbacks::default())
    }

    #[test]
    fn each_step_is_scaled_by_its_own_factor() {
        for (fold, values) in [(FoldOp::Sum, [30.0, 0.0, 80.0]), (FoldOp::Max, [20.0, 0.0, 32.0])] {
            let mut sample = accumulator(fold);
            sample.add_steps(&[], 1, &[2, 0, 4], &[20.0, 0.0, 32.0]).unwrap();
            sample.scale(|step| [9.0, 1.5, 9.0, 2.5][step as usize]).unwrap();
            let (_, series) = sample.groups().next().unwrap();
            assert_eq!(series.counts, [3, 0, 10]);
            assert_eq!(series.values, values);
        }
    }

    #[test]
    fn a_sum_with_an_estimate_is_an_estimate() {
        let (mut exact, mut estimate) = (accumulator(FoldOp::Count), accumulator(FoldOp::Count));
        exact.add(&[], 0, 0.0, 1).unwrap();
        // A sample may well have no matching span.
        estimate.scale(|_| 2.0).unwrap();
        assert!(!exact.is_estimate && estimate.empty_clone().is_estimate);
        for (mut sum, part) in [(exact.clone(), estimate.clone()), (estimate, exact)] {
            sum.merge(part).unwrap();
            assert!(sum.is_estimate);
        }
    }
}
