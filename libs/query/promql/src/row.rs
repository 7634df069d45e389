//! The result of an expression.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::grid::EvalGrid;
use crate::labels::Labels;
use crate::limits::check_values;

/// A series, with its value at each time if it has one.
#[derive(Debug, Clone, PartialEq)]
pub struct SeriesRow {
    pub labels: Labels,
    /// One entry for each time.
    pub values: Vec<Option<f64>>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum PromqlValue {
    /// A number for each time.
    Scalar(Vec<f64>),
    /// Series with distinct labels. Each has a value at some time.
    Vector(Vec<SeriesRow>),
    /// The result of an instant query such as `a[5m]`, with the times of its samples.
    Matrix(Vec<SeriesRow>, EvalGrid),
    /// The result of an instant query that is a string.
    String(String),
}

impl PromqlValue {
    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        match self {
            PromqlValue::Scalar(numbers) => size_of_val(numbers.as_slice()),
            PromqlValue::Vector(rows) | PromqlValue::Matrix(rows, _) => {
                rows.iter().map(SeriesRow::bytes).sum()
            }
            PromqlValue::String(text) => text.len(),
        }
    }
}

impl SeriesRow {
    /// Changes or removes values in place. `change` gets the index of the time.
    pub(crate) fn filter_map(mut self, change: impl Fn(usize, f64) -> Option<f64>) -> SeriesRow {
        for (at, value) in self.values.iter_mut().enumerate() {
            *value = value.and_then(|value| change(at, value));
        }
        self
    }

    /// Whether the series has any value.
    pub(crate) fn has_values(&self) -> bool {
        self.values.iter().any(Option::is_some)
    }

    pub(crate) fn bytes(&self) -> usize {
        SeriesRow::bytes_for(&self.labels, self.values.len())
    }

    /// Approximate memory of a row with this many times.
    pub(crate) fn bytes_for(labels: &Labels, times: usize) -> usize {
        2 * size_of::<SeriesRow>() + labels.bytes() + times * size_of::<Option<f64>>()
    }
}

/// A value as text, without an exponent.
pub fn format_value(value: f64) -> String {
    match value {
        f64::INFINITY => "+Inf".to_owned(),
        f64::NEG_INFINITY => "-Inf".to_owned(),
        _ => value.to_string(),
    }
}

/// The arguments of a function that are numbers, each with a value for every time.
pub(crate) struct ScalarArguments(pub(crate) Vec<Vec<f64>>);

impl ScalarArguments {
    /// The first two arguments at the time with the index `at`.
    pub(crate) fn at(&self, at: usize) -> [Option<f64>; 2] {
        [0, 1].map(|position| self.0.get(position).map(|values| values[at]))
    }
}

/// Builds series value by value, when their number is not known in advance.
pub(crate) struct RowBuilder {
    times: usize,
    values_max: usize,
    rows: Vec<SeriesRow>,
    positions: HashMap<Labels, usize>,
}

impl RowBuilder {
    pub(crate) fn new(times: usize, values_max: usize) -> RowBuilder {
        RowBuilder { times, values_max, rows: Vec::new(), positions: HashMap::new() }
    }

    /// The position of the series with these labels, which is created if it is new.
    pub(crate) fn row(
        &mut self,
        labels: Labels,
        budget: &mut QueryBudget,
    ) -> Result<usize, PromqlError> {
        match self.positions.entry(labels) {
            Entry::Occupied(entry) => Ok(*entry.get()),
            Entry::Vacant(entry) => {
                check_values((self.rows.len() + 1) * self.times, self.values_max)?;
                budget.allocate(
                    SeriesRow::bytes_for(entry.key(), self.times) + entry.key().bytes(),
                )?;
                self.rows.push(SeriesRow {
                    labels: entry.key().clone(),
                    values: vec![None; self.times],
                });
                Ok(*entry.insert(self.rows.len() - 1))
            }
        }
    }

    pub(crate) fn value_mut(&mut self, row: usize, at: usize) -> &mut Option<f64> {
        &mut self.rows[row].values[at]
    }

    pub(crate) fn finish(self) -> Vec<SeriesRow> {
        self.rows
    }
}

/// Removes the metric's name from rows whose values have changed their meaning.
pub(crate) fn drop_metric_names(mut rows: Vec<SeriesRow>) -> Result<Vec<SeriesRow>, PromqlError> {
    rows.iter_mut().for_each(|row| row.labels = row.labels.without_name());
    merge_duplicate_series(rows)
}

/// Removes empty rows, and merges those with the same labels. These must not have values at the
/// same time.
pub(crate) fn merge_duplicate_series(
    mut rows: Vec<SeriesRow>,
) -> Result<Vec<SeriesRow>, PromqlError> {
    let mut positions = HashMap::with_capacity(rows.len());
    let labels = rows.iter().map(|row| &row.labels).enumerate();
    let firsts: Vec<usize> =
        labels.map(|(position, labels)| *positions.entry(labels).or_insert(position)).collect();
    for (position, first) in firsts.into_iter().enumerate().filter(|(own, first)| own != first) {
        let values = std::mem::take(&mut rows[position].values);
        let SeriesRow { labels, values: merged } = &mut rows[first];
        for (known, value) in merged.iter_mut().zip(values) {
            if value.is_some_and(|value| known.replace(value).is_some()) {
                return Err(PromqlError::Ambiguous(format!(
                    "several series have the labels {labels}: select one metric by its name, and \
                     keep the labels that tell its series apart"
                )));
            }
        }
    }
    rows.retain(SeriesRow::has_values);
    Ok(rows)
}
