//! Aggregations: combine the series of a group into one, or select some of them.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::labels::Labels;
use crate::plan::{Grouping, RankingOperator};
use crate::reduce::Reducer;
use crate::row::{RowBuilder, SeriesRow, format_value};
use crate::sort::{compare_values, sort_by_value};

/// Work units for each value that is sorted.
const SORT_WORK: usize = 10;

/// Work units for each value that is formatted as a label.
const FORMAT_WORK: usize = 200;

impl Grouping {
    fn groups(
        &self,
        rows: Vec<SeriesRow>,
        budget: &mut QueryBudget,
    ) -> Result<BTreeMap<Labels, Vec<SeriesRow>>, PromqlError> {
        budget.allocate(rows.iter().map(|row| SeriesRow::bytes_for(&row.labels, 0)).sum())?;
        let mut groups: BTreeMap<Labels, Vec<SeriesRow>> = BTreeMap::new();
        for row in rows {
            groups.entry(self.labels(&row.labels)).or_default().push(row);
        }
        Ok(groups)
    }
}

/// Returns one series per group. `parameters` has one entry for each time.
pub(crate) fn aggregate(
    reduce: Reducer,
    parameters: &[f64],
    rows: Vec<SeriesRow>,
    grouping: &Grouping,
    budget: &mut QueryBudget,
) -> Result<Vec<SeriesRow>, PromqlError> {
    budget.spend(rows.len() * parameters.len() * reduce.work())?;
    let mut here = Vec::new();
    let groups = grouping.groups(rows, budget)?.into_iter().map(|(labels, mut rows)| {
        // The result reuses the buffer of the first series.
        for (at, parameter) in parameters.iter().enumerate() {
            here.clear();
            here.extend(rows.iter().filter_map(|row| row.values[at]));
            rows[0].values[at] = (!here.is_empty()).then(|| reduce.apply(&mut here, *parameter));
        }
        SeriesRow { labels, values: rows.swap_remove(0).values }
    });
    Ok(groups.collect())
}

/// Keeps some series of each group at each time. If there is only one time, the highest or lowest
/// ones are sorted by value.
pub(crate) fn select_ranked(
    ranking: RankingOperator,
    parameters: &[f64],
    rows: Vec<SeriesRow>,
    grouping: &Grouping,
    budget: &mut QueryBudget,
) -> Result<Vec<SeriesRow>, PromqlError> {
    budget.spend(rows.len() * parameters.len() * SORT_WORK)?;
    let descending = match ranking {
        RankingOperator::Top => Some(true),
        RankingOperator::Bottom => Some(false),
        RankingOperator::Limit => None,
        RankingOperator::LimitRatio => return Ok(sample_by_ratio(parameters, rows)),
    };
    let mut kept = Vec::new();
    for mut rows in grouping.groups(rows, budget)?.into_values() {
        for (at, count) in parameters.iter().enumerate() {
            let present = |(position, row): (usize, &SeriesRow)| Some((position, row.values[at]?));
            let mut order: Vec<(usize, f64)> =
                rows.iter().enumerate().filter_map(present).collect();
            if let Some(descending) = descending {
                order.sort_by(|(_, a), (_, b)| compare_values(descending, *a, *b));
            }
            // A count that is NaN or less than 1 selects nothing.
            #[allow(clippy::cast_possible_truncation, reason = "it saturates")]
            for (position, _) in order.into_iter().skip(*count as usize) {
                rows[position].values[at] = None;
            }
        }
        if let (Some(descending), [_]) = (descending, parameters) {
            sort_by_value(descending, &mut rows);
        }
        kept.extend(rows.into_iter().filter(SeriesRow::has_values));
    }
    Ok(kept)
}

/// Keeps about this share of the series, always the same ones. A negative ratio `r` keeps those
/// that `1 + r` does not.
fn sample_by_ratio(ratios: &[f64], rows: Vec<SeriesRow>) -> Vec<SeriesRow> {
    let rows = rows.into_iter().map(|row| {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&row.labels);
        let point = (hash >> 11) as f64 / (1u64 << 53) as f64;
        let is_kept = |ratio: f64| if ratio >= 0.0 { point < ratio } else { point >= 1.0 + ratio };
        row.filter_map(|at, value| is_kept(ratios[at]).then_some(value))
    });
    rows.filter(SeriesRow::has_values).collect()
}

/// Counts the series of each group that have the same value, which becomes the label `label`.
pub(crate) fn count_values(
    label: &str,
    rows: &[SeriesRow],
    grouping: &Grouping,
    mut results: RowBuilder,
    budget: &mut QueryBudget,
) -> Result<Vec<SeriesRow>, PromqlError> {
    let is_left_out =
        matches!(grouping, Grouping::Without(names) if names.iter().any(|name| name == label));
    for row in rows {
        let group = grouping.labels(&row.labels);
        for (at, value) in row.values.iter().enumerate() {
            let Some(value) = value else { continue };
            budget.spend(FORMAT_WORK + group.bytes())?;
            let text = if is_left_out { String::new() } else { format_value(*value) };
            let position = results.row(group.with(label.to_owned().into(), text.into()), budget)?;
            *results.value_mut(position, at).get_or_insert(0.0) += 1.0;
        }
    }
    Ok(results.finish())
}
