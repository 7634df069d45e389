//! Reductions: second stages that turn any number of groups into few series. `topk`, `bottomk`,
//! `count` and comparisons do not need all groups at once, only all values of each group. So they
//! can be fed one set of groups after the other, and keep only what may be part of the result.

use std::cmp::Ordering;

use super::{ExprInputs, SeriesOperand, StepSeries, compare_labels, count_values, rank};
use crate::ast::{MetricsExpr, MetricsFunction};
use crate::field::FieldRef;

/// Candidates are ranked again when they have doubled, plus this many.
const CANDIDATES_MIN: usize = 64;

/// A part of an expression whose series are computed on their own: a query or a reduction.
#[derive(Debug, Clone, Copy)]
pub struct MetricsOperand<'a> {
    pub expr: &'a MetricsExpr,
    /// Whether `count()` is applied to its queries. They must then leave out the group without
    /// labels, and have no values for the steps in which a group has no spans.
    pub is_counted: bool,
}

impl MetricsExpr {
    /// Its queries and outermost reductions, in the order of the text.
    pub fn operands(&self) -> Vec<MetricsOperand<'_>> {
        let mut operands = Vec::new();
        self.collect_operands(false, &mut operands);
        operands
    }

    fn collect_operands<'a>(&'a self, is_counted: bool, found: &mut Vec<MetricsOperand<'a>>) {
        let is_counted = is_counted || matches!(self, MetricsExpr::Count { .. });
        match self {
            _ if self.is_reduction() => found.push(MetricsOperand { expr: self, is_counted }),
            MetricsExpr::Query(_) => found.push(MetricsOperand { expr: self, is_counted }),
            MetricsExpr::Number(_) => {}
            MetricsExpr::Arithmetic { left, right, .. } => {
                left.collect_operands(is_counted, found);
                right.collect_operands(is_counted, found);
            }
            MetricsExpr::Rank { input, .. }
            | MetricsExpr::Threshold { input, .. }
            | MetricsExpr::Count { input } => input.collect_operands(is_counted, found),
        }
    }

    /// Whether a [`SeriesReducer`] can evaluate it.
    pub fn is_reduction(&self) -> bool {
        match self {
            MetricsExpr::Rank { input, .. }
            | MetricsExpr::Threshold { input, .. }
            | MetricsExpr::Count { input } => input.grouping().is_some_and(|by| !by.is_empty()),
            _ => false,
        }
    }

    /// The fields of its groups, if no series depends on other groups than its own. Empty if it has
    /// a single value, which goes with every group.
    fn grouping(&self) -> Option<&[FieldRef]> {
        use MetricsFunction::{Compare, HistogramOverTime, QuantileOverTime};
        match self {
            MetricsExpr::Number(_) => Some(&[]),
            MetricsExpr::Query(query) => {
                let adds_labels = matches!(
                    query.function,
                    Compare { .. } | HistogramOverTime(_) | QuantileOverTime(..)
                );
                (!query.by.is_empty() || !adds_labels).then_some(&query.by)
            }
            MetricsExpr::Threshold { input, .. } => input.grouping(),
            MetricsExpr::Arithmetic { left, right, .. } => {
                match (left.grouping()?, right.grouping()?) {
                    ([], by) | (by, []) => Some(by),
                    (left, right) => (left == right).then_some(left),
                }
            }
            MetricsExpr::Rank { .. } | MetricsExpr::Count { .. } => None,
        }
    }
}

/// Evaluates a [reduction](MetricsExpr::is_reduction) on disjoint sets of groups. The result is the
/// same as for all groups at once, in whatever order they come.
#[derive(Debug)]
pub struct SeriesReducer {
    /// What is evaluated for each set of groups.
    input: MetricsExpr,
    steps: usize,
    state: ReducerState,
}

#[derive(Debug)]
enum ReducerState {
    Rank(RankCandidates),
    Count(StepSeries),
    /// The series that have passed a comparison.
    Threshold(Vec<StepSeries>),
}

impl SeriesReducer {
    /// `None` if the expression is not a reduction.
    pub fn new(expr: &MetricsExpr, steps: usize) -> Option<SeriesReducer> {
        let (input, state) = match expr {
            _ if !expr.is_reduction() => return None,
            MetricsExpr::Rank { input, top, limit } => {
                let limit = usize::try_from(*limit).unwrap_or(usize::MAX);
                (&**input, ReducerState::Rank(RankCandidates::new(*top, limit, steps)))
            }
            MetricsExpr::Count { input } => {
                (&**input, ReducerState::Count(count_values(&[], steps)))
            }
            _ => (expr, ReducerState::Threshold(Vec::new())),
        };
        Some(SeriesReducer { input: input.clone(), steps, state })
    }

    /// Adds groups, given as the results of the reduction's [queries](MetricsExpr::queries). The
    /// results of queries without groups have to be repeated each time.
    pub fn add(&mut self, results: Vec<Vec<StepSeries>>) {
        let mut inputs = ExprInputs::for_queries(results, self.steps);
        let SeriesOperand::Series(series) = self.input.operand(&mut inputs) else { return };
        match &mut self.state {
            ReducerState::Rank(ranked) => series.into_iter().for_each(|one| ranked.offer(one)),
            ReducerState::Count(total) => {
                let more = count_values(&series, self.steps).values;
                total.values.iter_mut().zip(more).for_each(|(total, more)| *total += more);
            }
            ReducerState::Threshold(kept) => kept.extend(series.into_iter().filter(has_value)),
        }
    }

    /// The series that it holds.
    pub fn candidates(&self) -> &[StepSeries] {
        match &self.state {
            ReducerState::Rank(ranked) => &ranked.series,
            ReducerState::Count(total) => std::slice::from_ref(total),
            ReducerState::Threshold(kept) => kept,
        }
    }

    /// A lower bound on the number of series that the result would have now.
    pub fn current_len(&self) -> usize {
        match &self.state {
            ReducerState::Rank(ranked) => ranked.winners,
            _ => self.candidates().len(),
        }
    }

    /// A lower bound on the number of series in the result, whatever groups are still added.
    pub fn final_len_min(&self) -> usize {
        match &self.state {
            // A series drops out only if a step has as many as the limit.
            ReducerState::Rank(ranked) => ranked.series.len().min(ranked.limit),
            _ => self.candidates().len(),
        }
    }

    pub fn finish(self) -> Vec<StepSeries> {
        match self.state {
            ReducerState::Rank(mut ranked) => {
                ranked.prune();
                ranked.series
            }
            ReducerState::Count(total) => vec![total],
            ReducerState::Threshold(kept) => kept,
        }
    }
}

fn has_value(series: &StepSeries) -> bool {
    series.values.iter().any(|value| !value.is_nan())
}

/// The series that may be among the largest or smallest of some step.
#[derive(Debug)]
struct RankCandidates {
    top: bool,
    limit: usize,
    /// The winners of the last ranking, and then later candidates.
    series: Vec<StepSeries>,
    winners: usize,
    /// For each step that has `limit` winners, the value and the position of the last of them.
    cutoffs: Vec<Option<(f64, usize)>>,
}

impl RankCandidates {
    fn new(top: bool, limit: usize, steps: usize) -> RankCandidates {
        RankCandidates { top, limit, series: Vec::new(), winners: 0, cutoffs: vec![None; steps] }
    }

    /// `Less` if `value` ranks before `other`.
    fn compare_values(&self, value: f64, other: f64) -> Ordering {
        if self.top { other.total_cmp(&value) } else { value.total_cmp(&other) }
    }

    fn offer(&mut self, mut series: StepSeries) {
        // Many steps tie with the same winner, as when their counts are zero.
        let mut last_tie: Option<(usize, Ordering)> = None;
        let mut is_candidate = false;
        for (value, cutoff) in series.values.iter_mut().zip(&self.cutoffs) {
            if value.is_nan() {
                continue;
            }
            let order = cutoff.map_or(Ordering::Less, |(cutoff, at)| {
                self.compare_values(*value, cutoff).then_with(|| {
                    let known = last_tie.filter(|(tied, _)| *tied == at).map(|(_, order)| order);
                    let compare = || compare_labels(&series.labels, &self.series[at].labels);
                    last_tie.insert((at, known.unwrap_or_else(compare))).1
                })
            });
            match order {
                Ordering::Less => is_candidate = true,
                _ => *value = f64::NAN,
            }
        }
        if is_candidate {
            self.series.push(series);
            if self.series.len() >= 2 * self.winners + CANDIDATES_MIN {
                self.prune();
            }
        }
    }

    /// Keeps only the winners, ordered by labels.
    fn prune(&mut self) {
        rank(&mut self.series, self.top, self.limit);
        self.series.retain(has_value);
        self.winners = self.series.len();
        self.cutoffs = (0..self.cutoffs.len()).map(|step| self.cutoff(step)).collect();
    }

    fn cutoff(&self, step: usize) -> Option<(f64, usize)> {
        let value = |(at, series): (usize, &StepSeries)| {
            series.values.get(step).filter(|value| !value.is_nan()).map(|value| (*value, at))
        };
        let winners: Vec<(f64, usize)> = self.series.iter().enumerate().filter_map(value).collect();
        let is_full = winners.len() >= self.limit;
        // Among equal values, `max_by` returns the last, which has the highest labels.
        winners.into_iter().max_by(|a, b| self.compare_values(a.0, b.0)).filter(|_| is_full)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;

    use super::*;
    use crate::ast::QueryBody;
    use crate::series::LabelValue;
    use crate::value::Static;

    fn parse(query: &str) -> MetricsExpr {
        let QueryBody::Metrics(expr) = crate::parse(query).unwrap().body else { panic!("{query}") };
        expr
    }

    #[test]
    fn stages_are_reductions_if_groups_are_independent() {
        let (by_a, by_b) = ("({} | rate() by (.a))", "({} | rate() by (.b))");
        for (query, reductions) in [
            (format!("{by_a} | topk(3) | count()"), vec![true]),
            (format!("{by_a} > 1"), vec![true]),
            (format!("({by_a} / {by_a} * 100) | topk(3)"), vec![true]),
            (format!("({by_a} / ({{}} | rate())) | topk(3)"), vec![true]),
            (format!("({by_a} | count()) / ({by_b} | count())"), vec![true, true]),
            (format!("({by_a} / {by_b}) | topk(3)"), vec![false, false]),
            (format!("{by_a} * 2"), vec![false]),
            ("{} | rate() | topk(3)".to_owned(), vec![false]),
        ] {
            let expr = parse(&query);
            let found = expr.operands().into_iter().map(|operand| operand.expr.is_reduction());
            assert_eq!(Vec::from_iter(found), reductions, "{query}");
        }
    }

    proptest! {
        #[test]
        fn sets_of_groups_give_the_same_result_as_all_at_once(
            values in prop::collection::vec(prop::collection::vec(-1i32..6, 3), 0..400),
            size in 1usize..200,
            stage in prop::sample::select(vec![
                "| topk(1)", "| topk(7)", "| bottomk(5)", "| topk(1000)", "| count()", "> 4",
                "< 3 | topk(4)", "> 2 | count()", "| topk(9) | bottomk(2)",
            ]),
        ) {
            let series = |(at, values): (i64, &Vec<i32>)| StepSeries {
                labels: vec![(Arc::from(".a"), LabelValue(Static::Int(at * 173 % 401)))],
                values: values.iter().map(|v| if *v < 0 { f64::NAN } else { (*v).into() }).collect(),
                exemplars: Vec::new(),
            };
            let all: Vec<StepSeries> = (0..).zip(&values).map(series).collect();
            let expr = parse(&format!("{{}} | rate() by (.a) {stage}"));
            let mut reducer = SeriesReducer::new(expr.operands()[0].expr, 3).unwrap();
            all.chunks(size).for_each(|groups| reducer.add(vec![groups.to_vec()]));
            let reduced = expr.combine_operands(vec![reducer.finish()], 3);
            let at_once = expr.evaluate(ExprInputs::for_queries(vec![all], 3));
            // NaN equals itself only as text.
            prop_assert_eq!(format!("{reduced:?}"), format!("{at_once:?}"));
        }
    }
}
