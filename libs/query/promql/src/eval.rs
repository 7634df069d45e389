//! Evaluates a plan once its series have been read.

use crate::aggregate::{aggregate, count_values, select_ranked};
use crate::binary::binary;
use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::grid::EvalGrid;
use crate::histogram::HistogramGroups;
use crate::labels::Labels;
use crate::limits::check_values;
use crate::loader::SeriesLoader;
use crate::plan::{PlanNode, PlanRoot, PromqlPlan};
use crate::row::{
    PromqlValue, RowBuilder, ScalarArguments, SeriesRow, drop_metric_names, merge_duplicate_series,
};
use crate::sort::{sort_by_labels, sort_by_value};

pub(crate) fn evaluate(
    plan: &PromqlPlan,
    source: &SeriesLoader,
    values_max: usize,
    budget: &mut QueryBudget,
) -> Result<PromqlValue, PromqlError> {
    let mut evaluation = Evaluator { source, values_max, budget };
    let finish = |mut rows: Vec<SeriesRow>, is_over_time: bool| {
        rows.retain(SeriesRow::has_values);
        if is_over_time {
            rows.sort_unstable_by(|a, b| a.labels.cmp(&b.labels));
        }
        rows
    };
    Ok(match &plan.root {
        PlanRoot::String(text) => PromqlValue::String(text.clone()),
        PlanRoot::Range(node, grid) => {
            PromqlValue::Matrix(finish(evaluation.rows(node, grid)?, true), *grid)
        }
        PlanRoot::Instant(node) => match evaluation.value(node, &plan.grid)? {
            PromqlValue::Vector(rows) => PromqlValue::Vector(finish(rows, !plan.grid.is_instant())),
            scalar => scalar,
        },
    })
}

struct Evaluator<'a> {
    source: &'a SeriesLoader,
    values_max: usize,
    budget: &'a mut QueryBudget,
}

impl Evaluator<'_> {
    /// Evaluates an expression. Of the memory that this takes, only the result stays allocated.
    fn value(&mut self, node: &PlanNode, grid: &EvalGrid) -> Result<PromqlValue, PromqlError> {
        let before = self.budget.used_bytes();
        // Enough for a result that is a number or a single series.
        self.budget.allocate(grid.count() * size_of::<Option<f64>>())?;
        let value = self.compute(node, grid)?;
        let bytes = value.bytes();
        self.budget.release_to(before);
        self.budget.allocate(bytes)?;
        // This pays for the parent expression's one pass over the result.
        self.budget.spend(bytes / 4)?;
        Ok(value)
    }

    fn compute(&mut self, node: &PlanNode, grid: &EvalGrid) -> Result<PromqlValue, PromqlError> {
        let rows = match node {
            PlanNode::Number(number) => {
                return Ok(PromqlValue::Scalar(vec![*number; grid.count()]));
            }
            PlanNode::Time => return Ok(PromqlValue::Scalar(grid.seconds())),
            PlanNode::ToScalar(input) => {
                return Ok(PromqlValue::Scalar(to_scalar(&self.rows(input, grid)?, grid)));
            }
            PlanNode::Binary { operator, left, right, matching } => {
                let (left, right) = (self.value(left, grid)?, self.value(right, grid)?);
                let results = RowBuilder::new(grid.count(), self.values_max);
                return binary(*operator, left, right, matching, results, self.budget);
            }
            PlanNode::Selected(selection) => self.source.select(*selection, self.budget),
            PlanNode::WithoutName(input) => drop_metric_names(self.rows(input, grid)?),
            PlanNode::Union(nodes) => {
                let mut rows = Vec::new();
                for node in nodes {
                    rows.extend(self.rows(node, grid)?);
                }
                merge_duplicate_series(rows)
            }
            PlanNode::ToVector(input) => {
                let values = self.numbers(input, grid)?.into_iter().map(Some).collect();
                Ok(vec![SeriesRow { labels: Labels::default(), values }])
            }
            PlanNode::Timestamp { input, times } => {
                let (rows, seconds) = (self.rows(input, grid)?, times.seconds());
                let timestamps = |row: SeriesRow| row.filter_map(|at, _| Some(seconds[at]));
                drop_metric_names(rows.into_iter().map(timestamps).collect())
            }
            PlanNode::Math { function, parameters, input } => {
                let (parameters, rows) =
                    (self.parameters(parameters, grid)?, self.rows(input, grid)?);
                let apply = |at: usize, value: f64| function.apply(value, parameters.at(at));
                drop_metric_names(rows.into_iter().map(|row| row.filter_map(apply)).collect())
            }
            PlanNode::OverTime { function, parameters, input, samples } => {
                let parameters = self.parameters(parameters, grid)?;
                let rows = self.rows(input, &samples.grid)?;
                check_values(rows.len() * grid.count(), self.values_max)?;
                let rows = function.evaluate(&parameters, rows, samples, grid, self.budget)?;
                if function.keeps_name() { Ok(rows) } else { drop_metric_names(rows) }
            }
            PlanNode::Aggregate { reduce, parameter, input, grouping } => {
                let (parameters, rows) = (self.numbers(parameter, grid)?, self.rows(input, grid)?);
                aggregate(*reduce, &parameters, rows, grouping, self.budget)
            }
            PlanNode::Ranked { ranking, parameter, input, grouping } => {
                let (parameters, rows) = (self.numbers(parameter, grid)?, self.rows(input, grid)?);
                select_ranked(*ranking, &parameters, rows, grouping, self.budget)
            }
            PlanNode::CountValues { label, input, grouping } => {
                let results = RowBuilder::new(grid.count(), self.values_max);
                count_values(label, &self.rows(input, grid)?, grouping, results, self.budget)
            }
            PlanNode::Sorted { descending, labels, input } => {
                let mut rows = self.rows(input, grid)?;
                match labels {
                    Some(labels) => sort_by_labels(*descending, labels, &mut rows),
                    None => sort_by_value(*descending, &mut rows),
                }
                Ok(rows)
            }
            PlanNode::Histogram { function, parameters, input } => {
                let (parameters, rows) =
                    (self.parameters(parameters, grid)?, self.rows(input, grid)?);
                let histograms = HistogramGroups::new(rows, self.budget)?;
                histograms.evaluate(function, &parameters, grid, self.values_max, self.budget)
            }
            PlanNode::Relabel { target, rule, input } => {
                rule.apply(target, self.rows(input, grid)?, self.budget)
            }
            PlanNode::Absent { labels, input } => {
                let rows = self.rows(input, grid)?;
                let is_absent = |at: usize| rows.iter().all(|row| row.values[at].is_none());
                let values = (0..grid.count()).map(|at| is_absent(at).then_some(1.0));
                Ok(vec![SeriesRow { labels: labels.clone(), values: values.collect() }])
            }
        };
        rows.map(PromqlValue::Vector)
    }

    fn rows(&mut self, node: &PlanNode, grid: &EvalGrid) -> Result<Vec<SeriesRow>, PromqlError> {
        match self.value(node, grid)? {
            PromqlValue::Vector(rows) => Ok(rows),
            _ => Err(PromqlError::Syntax("expected series, but found a number".to_owned())),
        }
    }

    fn numbers(&mut self, node: &PlanNode, grid: &EvalGrid) -> Result<Vec<f64>, PromqlError> {
        match self.value(node, grid)? {
            PromqlValue::Scalar(numbers) => Ok(numbers),
            _ => Err(PromqlError::Syntax("expected a number, but found series".to_owned())),
        }
    }

    fn parameters(
        &mut self,
        nodes: &[PlanNode],
        grid: &EvalGrid,
    ) -> Result<ScalarArguments, PromqlError> {
        let numbers = nodes.iter().map(|node| self.numbers(node, grid));
        numbers.collect::<Result<_, _>>().map(ScalarArguments)
    }
}

/// The value of the only series at each time, or NaN if there are none or several.
fn to_scalar(rows: &[SeriesRow], grid: &EvalGrid) -> Vec<f64> {
    let at = |at: usize| {
        let mut there = rows.iter().filter_map(|row| row.values[at]);
        match (there.next(), there.next()) {
            (Some(value), None) => value,
            _ => f64::NAN,
        }
    };
    (0..grid.count()).map(at).collect()
}
