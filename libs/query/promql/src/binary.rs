//! Binary operators.

use std::collections::HashMap;

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::labels::Labels;
use crate::math;
use crate::plan::{
    ArithmeticOperator, BinaryOperator, ComparisonOperator, GroupModifier, Grouping, SetOperator,
    VectorMatching,
};
use crate::row::{PromqlValue, RowBuilder, SeriesRow, drop_metric_names, merge_duplicate_series};

/// For each set of labels and each time, the index of the only series with these labels.
type UniqueSeriesIndex = HashMap<Labels, Vec<Option<u32>>>;

/// For each set of labels and each time, whether there is a series with these labels.
type SeriesPresence = HashMap<Labels, Vec<bool>>;

/// Applies an operator to two values. `None` if a filter removes the value; otherwise a filter
/// returns `kept`.
fn apply(operator: BinaryOperator, left: f64, right: f64, kept: f64) -> Option<f64> {
    match operator {
        BinaryOperator::Arithmetic(arithmetic) => Some(arithmetic.apply(left, right)),
        BinaryOperator::Bool(comparison) => Some(f64::from(comparison.holds(left, right))),
        BinaryOperator::Filter(comparison) => comparison.holds(left, right).then_some(kept),
        // Set operators work on whole series, not on their values.
        BinaryOperator::Set(_) => None,
    }
}

impl ArithmeticOperator {
    fn apply(self, left: f64, right: f64) -> f64 {
        match self {
            ArithmeticOperator::Add => left + right,
            ArithmeticOperator::Subtract => left - right,
            ArithmeticOperator::Multiply => left * right,
            ArithmeticOperator::Divide => left / right,
            ArithmeticOperator::Remainder => left % right,
            ArithmeticOperator::Power => left.powf(right),
            ArithmeticOperator::Atan2 => left.atan2(right),
            ArithmeticOperator::Min => math::min(left, right),
            ArithmeticOperator::Max => math::max(left, right),
        }
    }
}

impl ComparisonOperator {
    #[allow(clippy::float_cmp, reason = "users compare as exactly as they ask")]
    fn holds(self, left: f64, right: f64) -> bool {
        match self {
            ComparisonOperator::Equal => left == right,
            ComparisonOperator::NotEqual => left != right,
            ComparisonOperator::Greater => left > right,
            ComparisonOperator::Less => left < right,
            ComparisonOperator::GreaterOrEqual => left >= right,
            ComparisonOperator::LessOrEqual => left <= right,
        }
    }
}

/// Evaluates `left operator right`.
pub(crate) fn binary(
    operator: BinaryOperator,
    left: PromqlValue,
    right: PromqlValue,
    matching: &VectorMatching,
    results: RowBuilder,
    budget: &mut QueryBudget,
) -> Result<PromqlValue, PromqlError> {
    let rows = match (left, right) {
        (PromqlValue::Scalar(left), PromqlValue::Scalar(right)) => {
            let both = left.into_iter().zip(right);
            let value = |(left, right)| apply(operator, left, right, left).unwrap_or(f64::NAN);
            return Ok(PromqlValue::Scalar(both.map(value).collect()));
        }
        (PromqlValue::Vector(rows), PromqlValue::Scalar(numbers)) => {
            map_values(rows, |at, value| apply(operator, value, numbers[at], value))
        }
        (PromqlValue::Scalar(numbers), PromqlValue::Vector(rows)) => {
            map_values(rows, |at, value| apply(operator, numbers[at], value, value))
        }
        (PromqlValue::Vector(left), PromqlValue::Vector(right)) => {
            return Ok(PromqlValue::Vector(match operator {
                BinaryOperator::Set(operator) => {
                    apply_set_operator(operator, left, right, matching, budget)?
                }
                _ => join_vectors(operator, left, right, matching, results, budget)?,
            }));
        }
        _ => return Err(PromqlError::Syntax("expected numbers or instant vectors".to_owned())),
    };
    let rows =
        if matches!(operator, BinaryOperator::Filter(_)) { rows } else { drop_metric_names(rows)? };
    Ok(PromqlValue::Vector(rows))
}

fn map_values(rows: Vec<SeriesRow>, change: impl Fn(usize, f64) -> Option<f64>) -> Vec<SeriesRow> {
    rows.into_iter().map(|row| row.filter_map(&change)).filter(SeriesRow::has_values).collect()
}

impl VectorMatching {
    fn presence(
        &self,
        rows: &[SeriesRow],
        budget: &mut QueryBudget,
    ) -> Result<SeriesPresence, PromqlError> {
        budget.allocate(table_bytes::<bool>(rows))?;
        let mut keys = SeriesPresence::new();
        for row in rows {
            let present = keys.entry(self.key.labels(&row.labels));
            let present = present.or_insert_with(|| vec![false; row.values.len()]);
            present
                .iter_mut()
                .zip(&row.values)
                .for_each(|(present, value)| *present |= value.is_some());
        }
        Ok(keys)
    }

    /// For each key and time, the index of the only one of `rows` that has a value. As in
    /// Prometheus, duplicates are allowed at times when `others` has no value at all.
    fn unique_series_index(
        &self,
        rows: &[SeriesRow],
        others: &[SeriesRow],
        budget: &mut QueryBudget,
    ) -> Result<UniqueSeriesIndex, PromqlError> {
        budget.allocate(table_bytes::<Option<u32>>(rows))?;
        let mut is_needed = vec![false; others.first().map_or(0, |row| row.values.len())];
        for row in others {
            is_needed.iter_mut().zip(&row.values).for_each(|(any, value)| *any |= value.is_some());
        }
        let mut keys = UniqueSeriesIndex::new();
        for (index, row) in (0..).zip(rows) {
            let only = keys.entry(self.key.labels(&row.labels));
            let only = only.or_insert_with(|| vec![None; row.values.len()]);
            for ((only, value), is_needed) in only.iter_mut().zip(&row.values).zip(&is_needed) {
                if *is_needed && value.is_some() && only.replace(index).is_some() {
                    return Err(ambiguous_match_error(&row.labels));
                }
            }
        }
        Ok(keys)
    }

    /// Series with the value `fill` wherever `others` has a key that `rows` lacks.
    fn fill_series(
        &self,
        rows: &[SeriesRow],
        others: &[SeriesRow],
        fill: Option<f64>,
        budget: &mut QueryBudget,
    ) -> Result<Vec<SeriesRow>, PromqlError> {
        let Some(fill) = fill else { return Ok(Vec::new()) };
        let (present, mut missing) = (self.presence(rows, budget)?, Vec::new());
        for (labels, needed) in self.presence(others, budget)? {
            budget.allocate(SeriesRow::bytes_for(&labels, needed.len()))?;
            let present = present.get(&labels);
            let is_missing = |at: usize| needed[at] && present.is_none_or(|present| !present[at]);
            let values = (0..needed.len()).map(|at| is_missing(at).then_some(fill)).collect();
            missing.push(SeriesRow { labels, values });
        }
        missing.sort_unstable_by(|a, b| a.labels.cmp(&b.labels));
        Ok(missing)
    }
}

/// An upper bound on the memory of a table with a `T` for each key of `rows` and each time.
fn table_bytes<T>(rows: &[SeriesRow]) -> usize {
    let bytes =
        |row: &SeriesRow| SeriesRow::bytes_for(&row.labels, 0) + row.values.len() * size_of::<T>();
    rows.iter().map(bytes).sum()
}

fn ambiguous_match_error(labels: &Labels) -> PromqlError {
    PromqlError::Ambiguous(format!(
        "several series match on one side, including {labels}: match by more labels, or use group_left or \
         group_right"
    ))
}

fn apply_set_operator(
    operator: SetOperator,
    mut left: Vec<SeriesRow>,
    right: Vec<SeriesRow>,
    matching: &VectorMatching,
    budget: &mut QueryBudget,
) -> Result<Vec<SeriesRow>, PromqlError> {
    if operator == SetOperator::Or {
        let more = filter_by_presence(right, &matching.presence(&left, budget)?, false, matching);
        left.extend(more);
        return merge_duplicate_series(left);
    }
    let others = matching.presence(&right, budget)?;
    Ok(filter_by_presence(left, &others, operator == SetOperator::And, matching))
}

/// Keeps the values of `rows` at times when `others` has the same key or, without `with_others`,
/// when it does not.
fn filter_by_presence(
    rows: Vec<SeriesRow>,
    others: &SeriesPresence,
    with_others: bool,
    matching: &VectorMatching,
) -> Vec<SeriesRow> {
    let rows = rows.into_iter().map(|row| {
        let others = others.get(&matching.key.labels(&row.labels));
        let is_kept = |at: usize| others.is_some_and(|present| present[at]) == with_others;
        row.filter_map(|at, value| is_kept(at).then_some(value))
    });
    rows.filter(SeriesRow::has_values).collect()
}

/// Arithmetic and comparisons between matching series.
fn join_vectors(
    operator: BinaryOperator,
    mut left: Vec<SeriesRow>,
    mut right: Vec<SeriesRow>,
    matching: &VectorMatching,
    mut results: RowBuilder,
    budget: &mut QueryBudget,
) -> Result<Vec<SeriesRow>, PromqlError> {
    let missing_left = matching.fill_series(&left, &right, matching.fill_left, budget)?;
    right.extend(matching.fill_series(&right, &left, matching.fill_right, budget)?);
    left.extend(missing_left);
    let many_left = matching.group.as_ref().is_none_or(|group| group.left);
    let (many, one) = if many_left { (left, right) } else { (right, left) };
    let ones = matching.unique_series_index(&one, &many, budget)?;
    budget.allocate(table_bytes::<bool>(&one))?;
    let mut matched = SeriesPresence::new();
    for row in many {
        let key = matching.key.labels(&row.labels);
        let Some(ones) = ones.get(&key) else { continue };
        let matched = matched.entry(key).or_insert_with(|| vec![false; row.values.len()]);
        // Reuse the labels for as long as the same series match.
        let mut last_match = None;
        for (at, value) in row.values.iter().enumerate() {
            let (Some(value), Some(other)) = (*value, ones[at]) else { continue };
            let SeriesRow { labels: other_labels, values: other_values } = &one[other as usize];
            let Some(counterpart) = other_values[at] else { continue };
            let (left, right) = if many_left { (value, counterpart) } else { (counterpart, value) };
            let Some(result) = apply(operator, left, right, left) else { continue };
            if std::mem::replace(&mut matched[at], true) && matching.group.is_none() {
                return Err(ambiguous_match_error(&row.labels));
            }
            let labels = || result_labels(operator, matching, &row.labels, other_labels);
            let index = match last_match {
                Some((known, index)) if known == other => index,
                _ => {
                    budget.spend(row.labels.bytes())?;
                    results.row(labels(), budget)?
                }
            };
            last_match = Some((other, index));
            if results.value_mut(index, at).replace(result).is_some() {
                return Err(PromqlError::Ambiguous(format!(
                    "several results have the labels {}: match by more labels",
                    labels()
                )));
            }
        }
        budget.release(row.bytes());
    }
    Ok(results.finish())
}

fn result_labels(
    operator: BinaryOperator,
    matching: &VectorMatching,
    many: &Labels,
    one: &Labels,
) -> Labels {
    let labels = match operator {
        BinaryOperator::Filter(_) => many.clone(),
        _ => many.without_name(),
    };
    match &matching.group {
        None => match &matching.key {
            Grouping::By(_) => matching.key.labels(&labels),
            // Unlike an aggregation, a filter keeps the name.
            Grouping::Without(ignored) => {
                labels.filter_names(|name| ignored.iter().all(|it| it != name))
            }
        },
        Some(GroupModifier { labels: added, .. }) => added
            .iter()
            .fold(labels, |labels, name| labels.with(name.clone().into(), one.get(name).into())),
    }
}
