//! Turns the counts of a comparison into series.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_traceql::series::{LabelValue, SeriesLabels, StepSeries};
use clew_traceql::value::Static;
use hashbrown::HashMap;

use super::VALUES_MAX;
use super::selection::CompareSelection;
use crate::QueryError;
use crate::metrics::accumulator::SeriesAccumulator;
use crate::metrics::group_series::{GroupKey, GroupSeries};

const TYPE_LABEL: &str = "__meta_type";
const ERROR_LABEL: &str = "__meta_error";
const TOO_MANY: &str = "__too_many_values__";

/// A comparison with more groups than this is pruned while partial results are merged.
const GROUPS_MAX: usize = 100_000;

/// Series by attribute and side (selected or not).
type CompareSeriesMap = BTreeMap<(LabelValue, LabelValue), Vec<(GroupKey, GroupSeries)>>;

pub(super) fn span_count(group_series: &GroupSeries) -> u64 {
    group_series.counts.iter().sum()
}

/// Separates the series of values from totals and overflow markers, which are returned second.
fn partition_values(
    groups: impl Iterator<Item = (GroupKey, GroupSeries)>,
) -> (CompareSeriesMap, Vec<(GroupKey, GroupSeries)>) {
    let (mut values, mut others) = (HashMap::<_, Vec<_>>::new(), Vec::new());
    for (group, group_series) in groups {
        match &*group {
            [attribute, value, side] if !value.0.is_nil() => {
                let key = (attribute.clone(), side.clone());
                values.entry(key).or_default().push((group, group_series));
            }
            _ => others.push((group, group_series)),
        }
    }
    (values.into_iter().collect(), others)
}

/// Keeps the most frequent values; ties go to the smaller value. Returns whether any were dropped.
fn keep_top(values: &mut Vec<(GroupKey, GroupSeries)>, count: usize) -> bool {
    let mut ranked: Vec<_> = values
        .drain(..)
        .map(|(group, group_series)| (span_count(&group_series), group, group_series))
        .collect();
    let order = |a: &(u64, GroupKey, GroupSeries), b: &(u64, GroupKey, GroupSeries)| {
        (Reverse(a.0), &a.1[1]).cmp(&(Reverse(b.0), &b.1[1]))
    };
    let left_out = ranked.len() > count;
    if left_out {
        ranked.select_nth_unstable_by(count, order);
        ranked.truncate(count);
    }
    ranked.sort_unstable_by(order);
    values.extend(ranked.into_iter().map(|(_, group, group_series)| (group, group_series)));
    left_out
}

/// Drops rare values if there are too many groups.
pub(crate) fn prune(accumulator: SeriesAccumulator) -> SeriesAccumulator {
    if accumulator.len() <= GROUPS_MAX {
        return accumulator;
    }
    let mut pruned = accumulator.empty_clone();
    let (values, mut kept) = partition_values(accumulator.into_groups());
    for ((attribute, _), mut values) in values {
        if keep_top(&mut values, VALUES_MAX) {
            let group = super::overflow_group(&attribute.0);
            let group_series = GroupSeries { counts: vec![1], ..GroupSeries::default() };
            kept.push((Arc::from(group), group_series));
        }
        kept.append(&mut values);
    }
    kept.into_iter().for_each(|(group, group_series)| pruned.restore_group(group, group_series));
    pruned
}

/// The most values of each attribute and side that fit into the limit on series, beside the totals and
/// a mark for each attribute that lacks some.
fn fitting_top(
    values: &CompareSeriesMap,
    others: &[(GroupKey, GroupSeries)],
    selected: &CompareSelection,
) -> Option<usize> {
    let (marks, totals): (Vec<_>, Vec<_>) =
        others.iter().map(|(group, _)| group).partition(|group| super::is_overflow_group(group));
    let series = |top: usize| {
        let cut = values.iter().filter(|(_, values)| values.len() > top).map(|((name, _), _)| name);
        let marked = BTreeSet::from_iter(cut.chain(marks.iter().map(|group| &group[0])));
        totals.len() + marked.len() + values.values().map(|of| of.len().min(top)).sum::<usize>()
    };
    let longest = values.values().map(Vec::len).max().unwrap_or(0);
    let tops = Vec::from_iter(1..=selected.top.min(longest).max(1));
    let fitting = tops.partition_point(|top| series(*top) <= selected.series_max);
    (fitting > 0).then(|| fitting.min(selected.top))
}

pub(crate) fn finish(
    accumulator: SeriesAccumulator,
    selected: &CompareSelection,
    steps: u32,
) -> Result<Vec<StepSeries>, QueryError> {
    let (values, others) = partition_values(accumulator.into_groups());
    let top = fitting_top(&values, &others, selected)
        .ok_or(QueryError::TooManySeries { limit: selected.series_max as u64 })?;
    let mut too_many: BTreeSet<LabelValue> = BTreeSet::new();
    let mut series = Vec::new();
    let mut show =
        |kind: &str, attribute: &LabelValue, value: &LabelValue, group_series: &GroupSeries| {
            let label = |name: &str, value: &LabelValue| (Arc::from(name), value.clone());
            let name = attribute.text();
            let kind = LabelValue(Static::string(kind));
            let labels: SeriesLabels = vec![label(TYPE_LABEL, &kind), label(&name, value)];
            series.push(StepSeries {
                labels,
                values: step_counts(group_series, steps),
                exemplars: Vec::new(),
            });
        };
    for ((attribute, side), mut values) in values {
        if keep_top(&mut values, top) {
            too_many.insert(attribute.clone());
        }
        let kind = if side.0 == Static::Bool(true) { "selection" } else { "baseline" };
        for (group, group_series) in values {
            show(kind, &attribute, &group[1], &group_series);
        }
    }
    for (group, group_series) in others {
        let [attribute, value, side] = &*group else { continue };
        match side.0 {
            Static::Bool(true) => show("selection_total", attribute, value, &group_series),
            Static::Bool(false) => show("baseline_total", attribute, value, &group_series),
            _ => {
                too_many.insert(attribute.clone());
            }
        }
    }
    for attribute in too_many {
        let error = (Arc::from(ERROR_LABEL), LabelValue(Static::string(TOO_MANY)));
        let labels = vec![error, (attribute.text(), LabelValue(Static::Nil))];
        let values = vec![0.0; steps as usize];
        series.push(StepSeries { labels, values, exemplars: Vec::new() });
    }
    Ok(series)
}

#[allow(clippy::cast_precision_loss, reason = "series are doubles")]
fn step_counts(group_series: &GroupSeries, steps: u32) -> Vec<f64> {
    let mut values = vec![0.0; steps as usize];
    let slots = values.iter_mut().skip(group_series.first as usize);
    slots.zip(&group_series.counts).for_each(|(slot, count)| *slot = *count as f64);
    values
}
