//! Evaluates a plan once its series have been read.

use crate::aggregate::{aggregate, count_values, ranked};
use crate::binary::binary;
use crate::budget::QueryBudget;
use crate::error::Error;
use crate::grid::Grid;
use crate::histogram::Histograms;
use crate::labels::Labels;
use crate::plan::{Node, Plan, Root};
use crate::reading::check_values;
use crate::row::{Parameters, Row, RowBuilder, Value, distinct, nameless};
use crate::sort::{sort_by_labels, sort_by_value};

/// Provides the series that a plan selects.
pub(crate) trait SeriesSource {
    fn select(&self, selection: usize, budget: &mut QueryBudget) -> Result<Vec<Row>, Error>;
}

pub(crate) fn evaluate(
    plan: &Plan,
    source: &dyn SeriesSource,
    values_max: usize,
    budget: &mut QueryBudget,
) -> Result<Value, Error> {
    let mut evaluation = Evaluation { source, values_max, budget };
    let finish = |mut rows: Vec<Row>, is_over_time: bool| {
        rows.retain(Row::is_there);
        if is_over_time {
            rows.sort_unstable_by(|a, b| a.labels.cmp(&b.labels));
        }
        rows
    };
    Ok(match &plan.root {
        Root::String(text) => Value::String(text.clone()),
        Root::Range(node, grid) => Value::Matrix(finish(evaluation.rows(node, grid)?, true), *grid),
        Root::Instant(node) => match evaluation.value(node, &plan.grid)? {
            Value::Vector(rows) => Value::Vector(finish(rows, !plan.grid.is_instant())),
            scalar => scalar,
        },
    })
}

struct Evaluation<'a> {
    source: &'a dyn SeriesSource,
    values_max: usize,
    budget: &'a mut QueryBudget,
}

impl Evaluation<'_> {
    /// Evaluates an expression. Of the memory that this takes, only the result stays allocated.
    fn value(&mut self, node: &Node, grid: &Grid) -> Result<Value, Error> {
        let before = self.budget.used_bytes();
        // Enough for a result that is a number or a single series.
        self.budget.allocate(grid.count() * size_of::<Option<f64>>())?;
        let value = self.compute(node, grid)?;
        let bytes = value.bytes();
        self.budget.release_to(before);
        self.budget.allocate(bytes)?;
        // This covers the one pass that the expression above makes over the result.
        self.budget.spend(bytes / 4)?;
        Ok(value)
    }

    fn compute(&mut self, node: &Node, grid: &Grid) -> Result<Value, Error> {
        let rows = match node {
            Node::Number(number) => return Ok(Value::Scalar(vec![*number; grid.count()])),
            Node::Time => return Ok(Value::Scalar(grid.seconds())),
            Node::ToScalar(of) => return Ok(Value::Scalar(only(&self.rows(of, grid)?, grid))),
            Node::Binary { operator, left, right, matching } => {
                let (left, right) = (self.value(left, grid)?, self.value(right, grid)?);
                let results = RowBuilder::new(grid.count(), self.values_max);
                return binary(*operator, left, right, matching, results, self.budget);
            }
            Node::Selected(selection) => self.source.select(*selection, self.budget),
            Node::WithoutName(of) => nameless(self.rows(of, grid)?),
            Node::Union(nodes) => {
                let mut rows = Vec::new();
                for node in nodes {
                    rows.extend(self.rows(node, grid)?);
                }
                distinct(rows)
            }
            Node::ToVector(of) => {
                let values = self.numbers(of, grid)?.into_iter().map(Some).collect();
                Ok(vec![Row { labels: Labels::default(), values }])
            }
            Node::Timestamp { of, times } => {
                let (rows, seconds) = (self.rows(of, grid)?, times.seconds());
                let timestamps = |row: Row| row.filter_map(|at, _| Some(seconds[at]));
                nameless(rows.into_iter().map(timestamps).collect())
            }
            Node::Math { function, parameters, of } => {
                let (parameters, rows) = (self.parameters(parameters, grid)?, self.rows(of, grid)?);
                let apply = |at: usize, value: f64| function.apply(value, parameters.at(at));
                nameless(rows.into_iter().map(|row| row.filter_map(apply)).collect())
            }
            Node::OverTime { function, parameters, of, samples } => {
                let parameters = self.parameters(parameters, grid)?;
                let rows = self.rows(of, &samples.grid)?;
                check_values(rows.len() * grid.count(), self.values_max)?;
                let rows = function.evaluate(&parameters, rows, samples, grid, self.budget)?;
                if function.keeps_name() { Ok(rows) } else { nameless(rows) }
            }
            Node::Aggregate { reduce, parameter, of, grouping } => {
                let (parameters, rows) = (self.numbers(parameter, grid)?, self.rows(of, grid)?);
                aggregate(*reduce, &parameters, rows, grouping, self.budget)
            }
            Node::Ranked { ranking, parameter, of, grouping } => {
                let (parameters, rows) = (self.numbers(parameter, grid)?, self.rows(of, grid)?);
                ranked(*ranking, &parameters, rows, grouping, self.budget)
            }
            Node::CountValues { label, of, grouping } => {
                let results = RowBuilder::new(grid.count(), self.values_max);
                count_values(label, &self.rows(of, grid)?, grouping, results, self.budget)
            }
            Node::Sorted { descending, labels, of } => {
                let mut rows = self.rows(of, grid)?;
                match labels {
                    Some(labels) => sort_by_labels(*descending, labels, &mut rows),
                    None => sort_by_value(*descending, &mut rows),
                }
                Ok(rows)
            }
            Node::Histogram { function, parameters, of } => {
                let (parameters, rows) = (self.parameters(parameters, grid)?, self.rows(of, grid)?);
                let histograms = Histograms::new(rows, self.budget)?;
                histograms.evaluate(function, &parameters, grid, self.values_max, self.budget)
            }
            Node::Relabel { target, rule, of } => {
                rule.apply(target, self.rows(of, grid)?, self.budget)
            }
            Node::Absent { labels, of } => {
                let rows = self.rows(of, grid)?;
                let is_absent = |at: usize| rows.iter().all(|row| row.values[at].is_none());
                let values = (0..grid.count()).map(|at| is_absent(at).then_some(1.0));
                Ok(vec![Row { labels: labels.clone(), values: values.collect() }])
            }
        };
        rows.map(Value::Vector)
    }

    fn rows(&mut self, node: &Node, grid: &Grid) -> Result<Vec<Row>, Error> {
        match self.value(node, grid)? {
            Value::Vector(rows) => Ok(rows),
            _ => Err(Error::Syntax("expected series, but found a number".to_owned())),
        }
    }

    fn numbers(&mut self, node: &Node, grid: &Grid) -> Result<Vec<f64>, Error> {
        match self.value(node, grid)? {
            Value::Scalar(numbers) => Ok(numbers),
            _ => Err(Error::Syntax("expected a number, but found series".to_owned())),
        }
    }

    fn parameters(&mut self, nodes: &[Node], grid: &Grid) -> Result<Parameters, Error> {
        let numbers = nodes.iter().map(|node| self.numbers(node, grid));
        numbers.collect::<Result<_, _>>().map(Parameters)
    }
}

/// The value of the only series at each time, or NaN if there are none or several.
fn only(rows: &[Row], grid: &Grid) -> Vec<f64> {
    let at = |at: usize| {
        let mut there = rows.iter().filter_map(|row| row.values[at]);
        match (there.next(), there.next()) {
            (Some(value), None) => value,
            _ => f64::NAN,
        }
    };
    (0..grid.count()).map(at).collect()
}
