//! The time series of a metrics query, and its second stages: comparisons, `topk`, `bottomk`,
//! `count` and arithmetic.

mod reduction;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

pub use self::reduction::{MetricsOperand, SeriesReducer};
use crate::ast::{ArithmeticOp, MetricsExpr, MetricsQuery};
use crate::value::Static;

/// The label of a series that is not grouped: the name of its function.
pub const NAME_LABEL: &str = "__name__";

/// A label value. Values of different types are never equal, and NaN equals itself.
#[derive(Debug, Clone)]
pub struct LabelValue(pub Static);

/// Names with their values, in the order in which they are shown.
pub type SeriesLabels = Vec<(Arc<str>, LabelValue)>;

/// A time series with one value per step. Missing values are NaN.
#[derive(Debug, Clone, PartialEq)]
pub struct StepSeries {
    pub labels: SeriesLabels,
    pub values: Vec<f64>,
    /// Sample spans that contributed to the series.
    pub exemplars: Vec<Exemplar>,
}

/// A sample span of a series.
#[derive(Debug, Clone, PartialEq)]
pub struct Exemplar {
    /// Labels that identify the span, including `trace:id`.
    pub labels: SeriesLabels,
    pub value: f64,
    /// When it started, in nanoseconds since the epoch.
    pub start: u64,
}

impl LabelValue {
    /// The value as text; strings without quotes.
    pub fn text(&self) -> Arc<str> {
        match &self.0 {
            Static::String(text) => Arc::clone(text),
            other => Arc::from(other.to_string()),
        }
    }

    const fn rank(&self) -> u8 {
        match self.0 {
            Static::Nil => 0,
            Static::Bool(_) => 1,
            Static::Int(_) => 2,
            Static::Float(_) => 3,
            Static::Duration(_) => 4,
            Static::String(_) => 5,
            Static::Status(_) => 6,
            Static::Kind(_) => 7,
            Static::Array(_) => 8,
        }
    }
}

/// The bits of a double, with both zeros and all NaNs normalised.
fn canonical_bits(value: f64) -> u64 {
    if value.is_nan() { f64::NAN.to_bits() } else { (value + 0.0).to_bits() }
}

impl PartialEq for LabelValue {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for LabelValue {}

impl PartialOrd for LabelValue {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for LabelValue {
    fn cmp(&self, other: &Self) -> Ordering {
        match (&self.0, &other.0) {
            (Static::Bool(left), Static::Bool(right)) => left.cmp(right),
            (Static::Int(left), Static::Int(right))
            | (Static::Duration(left), Static::Duration(right)) => left.cmp(right),
            (Static::Float(left), Static::Float(right)) => f64::from_bits(canonical_bits(*left))
                .total_cmp(&f64::from_bits(canonical_bits(*right))),
            (Static::String(left), Static::String(right)) => left.cmp(right),
            (Static::Status(left), Static::Status(right)) => left.cmp(right),
            (Static::Kind(left), Static::Kind(right)) => left.cmp(right),
            (Static::Array(left), Static::Array(right)) => {
                left.iter().cloned().map(LabelValue).cmp(right.iter().cloned().map(LabelValue))
            }
            _ => self.rank().cmp(&other.rank()),
        }
    }
}

impl Hash for LabelValue {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.rank().hash(state);
        match &self.0 {
            Static::Nil => {}
            Static::Bool(value) => value.hash(state),
            Static::Int(value) | Static::Duration(value) => value.hash(state),
            Static::Float(value) => canonical_bits(*value).hash(state),
            Static::String(value) => value.hash(state),
            Static::Status(value) => value.hash(state),
            Static::Kind(value) => value.hash(state),
            Static::Array(values) => {
                values.iter().for_each(|value| LabelValue(value.clone()).hash(state));
            }
        }
    }
}

/// An operand of arithmetic: series, or a scalar that matches any labels.
enum SeriesOperand {
    Series(Vec<StepSeries>),
    Number(f64),
}

/// The series that an expression is evaluated on, in the order of the text.
struct ExprInputs {
    results: std::vec::IntoIter<Vec<StepSeries>>,
    /// Whether a reduction has one result, rather than one for each of its queries.
    is_reduced: bool,
    steps: usize,
}

impl ExprInputs {
    fn for_queries(results: Vec<Vec<StepSeries>>, steps: usize) -> ExprInputs {
        ExprInputs { results: results.into_iter(), is_reduced: false, steps }
    }

    fn take_next(&mut self) -> SeriesOperand {
        SeriesOperand::Series(self.results.next().unwrap_or_default())
    }
}

impl MetricsExpr {
    /// The queries in it, in the order of the text.
    pub fn queries(&self) -> Vec<&MetricsQuery> {
        match self {
            MetricsExpr::Query(query) => vec![query],
            MetricsExpr::Number(_) => Vec::new(),
            MetricsExpr::Arithmetic { left, right, .. } => {
                let mut queries = left.queries();
                queries.append(&mut right.queries());
                queries
            }
            MetricsExpr::Rank { input, .. }
            | MetricsExpr::Threshold { input, .. }
            | MetricsExpr::Count { input } => input.queries(),
        }
    }

    /// Evaluates the expression on the results of its [queries](MetricsExpr::queries), given in the
    /// same order. Series without values are dropped. The rest are sorted by number of labels, then
    /// by labels.
    pub fn combine(&self, results: Vec<Vec<StepSeries>>) -> Vec<StepSeries> {
        let steps = results.iter().flatten().map(|series| series.values.len()).max().unwrap_or(0);
        self.evaluate(ExprInputs::for_queries(results, steps))
    }

    /// Like [`MetricsExpr::combine`], on the results of its [operands](MetricsExpr::operands).
    pub fn combine_operands(&self, results: Vec<Vec<StepSeries>>, steps: usize) -> Vec<StepSeries> {
        self.evaluate(ExprInputs { results: results.into_iter(), is_reduced: true, steps })
    }

    fn evaluate(&self, mut inputs: ExprInputs) -> Vec<StepSeries> {
        let mut series = match self.operand(&mut inputs) {
            SeriesOperand::Series(series) => series,
            // The parser rejects a query that is only a number.
            SeriesOperand::Number(_) => Vec::new(),
        };
        series.retain(|series| series.values.iter().any(|value| value.is_finite()));
        series.sort_by(|a, b| compare_labels(&a.labels, &b.labels));
        series
    }

    fn operand(&self, results: &mut ExprInputs) -> SeriesOperand {
        match self {
            _ if results.is_reduced && self.is_reduction() => results.take_next(),
            MetricsExpr::Query(_) => results.take_next(),
            MetricsExpr::Count { input } => {
                let steps = results.steps;
                let count = |series: &mut Vec<_>| *series = vec![count_values(series, steps)];
                map_series(input.operand(results), count)
            }
            MetricsExpr::Number(value) => SeriesOperand::Number(literal_to_f64(value)),
            MetricsExpr::Arithmetic { op, left, right } => {
                let left = left.operand(results);
                apply_arithmetic(*op, left, right.operand(results))
            }
            MetricsExpr::Rank { input, top, limit } => {
                let limit = usize::try_from(*limit).unwrap_or(usize::MAX);
                map_series(input.operand(results), |series| rank(series, *top, limit))
            }
            MetricsExpr::Threshold { input, op, value } => {
                let bound = literal_to_f64(value);
                let passes = |value: f64| {
                    value.partial_cmp(&bound).is_some_and(|order| op.holds(Some(order)))
                };
                map_values(
                    input.operand(results),
                    |value| if passes(value) { value } else { f64::NAN },
                )
            }
        }
    }
}

/// Fewer labels first, then by their names and values.
fn compare_labels(left: &SeriesLabels, right: &SeriesLabels) -> Ordering {
    left.len().cmp(&right.len()).then_with(|| left.cmp(right))
}

fn map_series(operand: SeriesOperand, change: impl FnOnce(&mut Vec<StepSeries>)) -> SeriesOperand {
    match operand {
        SeriesOperand::Series(mut series) => {
            change(&mut series);
            SeriesOperand::Series(series)
        }
        number @ SeriesOperand::Number(_) => number,
    }
}

/// The number of a literal; durations count in seconds, as series do.
#[allow(clippy::cast_precision_loss, reason = "series are doubles")]
pub(crate) fn literal_to_f64(value: &Static) -> f64 {
    match value {
        Static::Int(value) => *value as f64,
        Static::Float(value) => *value,
        Static::Duration(value) => *value as f64 / 1e9,
        _ => f64::NAN,
    }
}

/// Keeps the largest or smallest values of each step. Ties go to the series whose labels sort
/// first.
fn rank(series: &mut [StepSeries], top: bool, limit: usize) {
    series.sort_by(|a, b| compare_labels(&a.labels, &b.labels));
    let steps = series.iter().map(|series| series.values.len()).max().unwrap_or(0);
    for step in 0..steps {
        let value = |at: usize| series[at].values.get(step).copied().unwrap_or(f64::NAN);
        let mut ranked: Vec<usize> = (0..series.len()).filter(|at| !value(*at).is_nan()).collect();
        // The sort keeps the order of equal values.
        ranked.sort_by(|a, b| {
            let order = value(*a).total_cmp(&value(*b));
            if top { order.reverse() } else { order }
        });
        for at in ranked.into_iter().skip(limit) {
            series[at].values[step] = f64::NAN;
        }
    }
}

/// How many of the series have a value in each step.
fn count_values(series: &[StepSeries], steps: usize) -> StepSeries {
    let mut values = vec![0.0; steps];
    for series in series {
        for (count, value) in values.iter_mut().zip(&series.values) {
            *count += f64::from(u8::from(!value.is_nan()));
        }
    }
    let labels = vec![(Arc::from(NAME_LABEL), LabelValue(Static::string("count")))];
    StepSeries { labels, values, exemplars: Vec::new() }
}

pub(crate) fn calculate(op: ArithmeticOp, left: f64, right: f64) -> f64 {
    match op {
        ArithmeticOp::Add => left + right,
        ArithmeticOp::Sub => left - right,
        ArithmeticOp::Mul => left * right,
        ArithmeticOp::Div if right == 0.0 => f64::NAN,
        ArithmeticOp::Div => left / right,
        ArithmeticOp::Rem | ArithmeticOp::Pow => f64::NAN,
    }
}

fn apply_arithmetic(op: ArithmeticOp, left: SeriesOperand, right: SeriesOperand) -> SeriesOperand {
    use SeriesOperand::{Number, Series};
    match (left, right) {
        (Series(left), Series(right)) => Series(join(op, left, right)),
        (Number(left), Number(right)) => Number(calculate(op, left, right)),
        (series, Number(number)) => map_values(series, |value| calculate(op, value, number)),
        (Number(number), series) => map_values(series, |value| calculate(op, number, value)),
    }
}

fn map_values(operand: SeriesOperand, change: impl Fn(f64) -> f64) -> SeriesOperand {
    map_series(operand, |series| {
        let values = series.iter_mut().flat_map(|series| &mut series.values);
        values.for_each(|value| *value = change(*value));
    })
}

/// The labels by which series are matched: all except the name, sorted.
fn matching_labels(series: &StepSeries) -> SeriesLabels {
    let mut labels: SeriesLabels = series.labels.clone();
    labels.retain(|(name, _)| &**name != NAME_LABEL);
    labels.sort();
    labels
}

/// Applies the operator to series with equal labels. A series without labels matches all series of
/// the other side.
fn join(op: ArithmeticOp, left: Vec<StepSeries>, right: Vec<StepSeries>) -> Vec<StepSeries> {
    let by_key = |side: Vec<StepSeries>| -> BTreeMap<SeriesLabels, StepSeries> {
        side.into_iter().map(|series| (matching_labels(&series), series)).collect()
    };
    let (left, right) = (by_key(left), by_key(right));
    let alone = SeriesLabels::new();
    let all = if right.contains_key(&alone) { &left } else { &right };
    let find = |side: &BTreeMap<SeriesLabels, StepSeries>,
                key: &SeriesLabels|
     -> Option<StepSeries> { side.get(key).or_else(|| side.get(&alone)).cloned() };
    let joined = all.keys().filter_map(|key| {
        let (left, right) = (find(&left, key)?, find(&right, key)?);
        let values = left.values.iter().zip(&right.values);
        let values = values.map(|(left, right)| calculate(op, *left, *right)).collect();
        let labels = joined_labels(op, &left.labels, &right.labels);
        let exemplars = [left.exemplars, right.exemplars].concat();
        Some(StepSeries { labels, values, exemplars })
    });
    joined.collect()
}

fn joined_labels(op: ArithmeticOp, left: &SeriesLabels, right: &SeriesLabels) -> SeriesLabels {
    let name = |labels: &SeriesLabels| {
        let (_, value) = labels.iter().find(|(name, _)| &**name == NAME_LABEL)?;
        Some(value.text())
    };
    let unnamed = |labels: &SeriesLabels| -> SeriesLabels {
        labels.iter().filter(|(name, _)| &**name != NAME_LABEL).cloned().collect()
    };
    let (left_labels, right_labels) = (unnamed(left), unnamed(right));
    let mut labels =
        if left_labels.len() >= right_labels.len() { left_labels } else { right_labels };
    if let (Some(left), Some(right)) = (name(left), name(right)) {
        let both = format!("({left} {} {right})", op.as_str());
        labels.insert(0, (Arc::from(NAME_LABEL), LabelValue(Static::string(&both))));
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ast::QueryBody;

    fn series(label: Option<&str>, values: &[f64]) -> StepSeries {
        let labels = match label {
            Some(value) => vec![(Arc::from("a"), LabelValue(Static::string(value)))],
            None => vec![(Arc::from(NAME_LABEL), LabelValue(Static::string("rate")))],
        };
        StepSeries { labels, values: values.to_vec(), exemplars: Vec::new() }
    }

    /// The series as text, values that are missing as a dash.
    fn combine_to_text(query: &str, results: Vec<Vec<StepSeries>>) -> Vec<String> {
        let QueryBody::Metrics(expr) = crate::parse(query).unwrap().body else { panic!("{query}") };
        assert_eq!(expr.queries().len(), results.len());
        let value = |value: &f64| if value.is_nan() { "-".to_owned() } else { value.to_string() };
        let text = |series: StepSeries| {
            let values: Vec<String> = series.values.iter().map(value).collect();
            let labels = series.labels.iter().map(|(_, value)| value.text().to_string());
            format!("{}: {}", labels.collect::<Vec<_>>().join(" "), values.join(" "))
        };
        expr.combine(results).into_iter().map(text).collect()
    }

    #[test]
    fn ranks_are_per_step_and_ties_go_by_labels() {
        let all = || vec![series(Some("y"), &[1., 5.]), series(Some("x"), &[1., 2.])];
        assert_eq!(
            combine_to_text("{} | rate() by (.a) | topk(1)", vec![all()]),
            ["x: 1 -", "y: - 5"]
        );
        assert_eq!(combine_to_text("{} | rate() by (.a) | bottomk(1)", vec![all()]), ["x: 1 2"]);
    }

    #[test]
    fn comparisons_leave_out_values_and_series() {
        let all = || vec![series(Some("x"), &[1., 0.2]), series(Some("y"), &[0.1, f64::NAN])];
        assert_eq!(combine_to_text("{} | rate() by (.a) > 200ms", vec![all()]), ["x: 1 -"]);
        assert_eq!(
            combine_to_text("{} | rate() by (.a) != 1", vec![all()]),
            ["x: - 0.2", "y: 0.1 -"]
        );
        assert_eq!(combine_to_text("{} | rate() by (.a) > 1 / 2", vec![all()]), ["x: 1 -"]);
        assert_eq!(combine_to_text("({} | rate() by (.a)) > 2 * 50ms", vec![all()]), ["x: 1 0.2"]);
    }

    #[test]
    fn series_are_matched_by_labels_and_one_without_goes_with_all() {
        let grouped = || vec![series(Some("x"), &[1., 6.]), series(Some("y"), &[3., 4.])];
        let query = "({} | rate() by (.a)) / ({} | rate())";
        let all = vec![series(None, &[2., 0.])];
        assert_eq!(combine_to_text(query, vec![grouped(), all.clone()]), ["x: 0.5 -", "y: 1.5 -"]);
        let other = "({} | rate()) - ({} | rate() by (.a))";
        assert_eq!(combine_to_text(other, vec![all.clone(), grouped()]), ["x: 1 -6", "y: -1 -4"]);
        let query = "({} | rate() by (.a)) + ({} | rate() by (.a))";
        let one = vec![series(Some("y"), &[1., 1.])];
        assert_eq!(combine_to_text(query, vec![grouped(), one]), ["y: 4 5"]);
        let query = "(({} | rate()) + ({} | rate())) * 100";
        assert_eq!(combine_to_text(query, vec![all.clone(), all]), ["(rate + rate): 400 0"]);
    }
}
