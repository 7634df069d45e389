//! Compiles function calls.

use std::f64::consts::PI;

use clew_model::time::MINUTE_MILLIS;
use promql_parser::parser::value::ValueType;
use promql_parser::parser::{Call, Expr};

use crate::compile::{PromqlCompiler, label_name, millis, strip_parentheses};
use crate::error::PromqlError;
use crate::grid::EvalGrid;
use crate::histogram::HistogramFunction;
use crate::labels::Labels;
use crate::math::MathFunction;
use crate::metric::all_metrics;
use crate::objective::names_slo_series;
use crate::over_time::RangeFunction;
use crate::plan::{ArithmeticOperator, CounterWindow, PlanNode};
use crate::reduce::Reducer;
use crate::relabel::RelabelRule;
use crate::row::format_value;
use crate::selector::{SeriesSelector, equality_labels};

impl PromqlCompiler {
    pub(crate) fn call(&mut self, call: Call, grid: EvalGrid) -> Result<PlanNode, PromqlError> {
        let name = call.func.name;
        // The parser has checked the types. The series are an instant vector, or a range.
        let (mut series, mut numbers, mut strings) = (None, Vec::new(), Vec::new());
        for argument in call.args.args {
            match strip_parentheses(*argument) {
                Expr::StringLiteral(text) => strings.push(text.val),
                number if number.value_type() == ValueType::Scalar => {
                    numbers.push(self.node(number, grid)?);
                }
                other => series = Some(other),
            }
        }
        match (series, RangeFunction::from_name(name)) {
            (Some(series), Some(function)) => self.range_function(function, series, numbers, grid),
            (Some(series), None) => self.vector_function(name, series, numbers, strings, grid),
            (None, _) => self.scalar_function(name, numbers),
        }
    }

    /// A function that is called without series.
    fn scalar_function(&self, name: &str, numbers: Vec<PlanNode>) -> Result<PlanNode, PromqlError> {
        let seconds = |millis: i64| PlanNode::Number(millis as f64 / 1_000.0);
        let mut numbers = numbers.into_iter();
        Ok(match (name, numbers.next(), numbers.next()) {
            ("time", ..) => PlanNode::Time,
            ("pi", ..) => PlanNode::Number(PI),
            ("start", ..) => seconds(self.grid.first()),
            ("end", ..) => seconds(self.grid.last()),
            ("range", ..) => seconds(self.grid.last().saturating_sub(self.grid.first())),
            ("step", ..) => seconds(self.grid.step()),
            ("vector", Some(number), _) => PlanNode::ToVector(Box::new(number)),
            ("min_of", Some(a), Some(b)) => PlanNode::arithmetic(ArithmeticOperator::Min, a, b),
            ("max_of", Some(a), Some(b)) => PlanNode::arithmetic(ArithmeticOperator::Max, a, b),
            _ => match MathFunction::from_name(name) {
                Some(function @ MathFunction::Calendar(_)) => {
                    let input = Box::new(PlanNode::ToVector(Box::new(PlanNode::Time)));
                    PlanNode::Math { function, parameters: Vec::new(), input }
                }
                // The parser lets `ln(0)` and `exp(NaN)` pass.
                _ => return Err(PromqlError::Syntax(format!("{name}() expects series"))),
            },
        })
    }

    fn vector_function(
        &mut self,
        name: &str,
        series: Expr,
        parameters: Vec<PlanNode>,
        strings: Vec<String>,
        grid: EvalGrid,
    ) -> Result<PlanNode, PromqlError> {
        let (labels, times) = match &series {
            Expr::VectorSelector(selector) => {
                (equality_labels(&selector.matchers), self.selector_times(selector, grid)?)
            }
            Expr::MatrixSelector(matrix) => (equality_labels(&matrix.vs.matchers), grid),
            _ => (Labels::default(), grid),
        };
        match (name, series.value_type()) {
            ("absent_over_time", _) => return self.absent_over_time(labels, series, grid),
            (_, ValueType::Matrix) => {
                return Err(PromqlError::unsupported(format_args!("{name}()")));
            }
            _ => {}
        }
        let input = self.compile_boxed(series, grid)?;
        let read_labels = match name {
            "label_replace" => strings.get(2..3),
            "label_join" => strings.get(2..),
            "sort_by_label" | "sort_by_label_desc" => strings.get(..),
            _ => None,
        };
        self.named_labels.extend(read_labels.into_iter().flatten().cloned());
        let descending = name.ends_with("_desc");
        Ok(match (name, strings.as_slice()) {
            ("scalar", _) => PlanNode::ToScalar(input),
            ("absent", _) => PlanNode::Absent { labels, input },
            ("timestamp", _) => PlanNode::Timestamp { input, times },
            ("sort" | "sort_desc", _) => PlanNode::Sorted { descending, labels: None, input },
            ("sort_by_label" | "sort_by_label_desc", _) => {
                PlanNode::Sorted { descending, labels: Some(strings), input }
            }
            ("label_replace", [target, replacement, source, pattern]) => {
                let (source, replacement) = (source.clone(), replacement.clone());
                let regex = self.regexes.compile(pattern)?;
                let rule = RelabelRule::Replace { source, regex, replacement };
                PlanNode::Relabel { target: label_name(target)?, rule, input }
            }
            ("label_join", [target, separator, sources @ ..]) => {
                let sources = sources.iter().map(|name| label_name(name));
                let (sources, separator) = (sources.collect::<Result<_, _>>()?, separator.clone());
                let rule = RelabelRule::Join { sources, separator };
                PlanNode::Relabel { target: label_name(target)?, rule, input }
            }
            ("histogram_quantile", _) => {
                PlanNode::Histogram { function: HistogramFunction::Quantile, parameters, input }
            }
            ("histogram_fraction", _) => {
                PlanNode::Histogram { function: HistogramFunction::Fraction, parameters, input }
            }
            ("histogram_quantiles", [label]) => {
                let quantiles = parameters.iter().map(quantile).collect::<Result<_, _>>()?;
                let function =
                    HistogramFunction::Quantiles { label: label_name(label)?, quantiles };
                PlanNode::Histogram { function, parameters, input }
            }
            // These ignore all series but native histograms, and there are none.
            ("histogram_avg" | "histogram_count" | "histogram_sum", _)
            | ("histogram_stddev" | "histogram_stdvar", _) => PlanNode::Union(Vec::new()),
            _ => match MathFunction::from_name(name) {
                Some(function) => PlanNode::Math { function, parameters, input },
                None => return Err(PromqlError::unsupported(format_args!("{name}()"))),
            },
        })
    }

    fn absent_over_time(
        &mut self,
        labels: Labels,
        range: Expr,
        grid: EvalGrid,
    ) -> Result<PlanNode, PromqlError> {
        // Unlike `present_over_time`, this keeps the names that tell series apart.
        let last = RangeFunction::Reduce(Reducer::Last);
        let input = Box::new(self.range_function(last, range, Vec::new(), grid)?);
        Ok(PlanNode::Absent { labels, input })
    }

    /// The increase of a counter is computed exactly from rollups. Everything else is computed from
    /// samples.
    fn range_function(
        &mut self,
        function: RangeFunction,
        range: Expr,
        parameters: Vec<PlanNode>,
        grid: EvalGrid,
    ) -> Result<PlanNode, PromqlError> {
        let mut parts = Vec::new();
        let mut sampled = CounterWindow::Total;
        if let Expr::MatrixSelector(matrix) = &range
            && let Some(window) = exact_window(function, millis(matrix.range)?)
        {
            let selector = self.selector(&matrix.vs)?;
            let has_gauges = names_gauges(&selector);
            let times = self.selector_times(&matrix.vs, grid)?;
            let exact = PlanNode::WithoutName(Box::new(self.select(selector, times, window)));
            if !has_gauges {
                return Ok(exact);
            }
            parts.push(exact);
            sampled = CounterWindow::Gauge;
        }
        let (input, samples) = self.range(range, sampled, grid)?;
        let node = PlanNode::OverTime { function, parameters, input: Box::new(input), samples };
        if parts.is_empty() {
            return Ok(node);
        }
        parts.push(node);
        Ok(PlanNode::Union(parts))
    }
}

fn exact_window(function: RangeFunction, range: i64) -> Option<CounterWindow> {
    match function {
        RangeFunction::Rate => Some(CounterWindow::Rate(range)),
        RangeFunction::Increase | RangeFunction::Delta => Some(CounterWindow::Increase(range)),
        // Rollups have a resolution of one minute, so the last minute is the latest change.
        RangeFunction::InstantRate => Some(CounterWindow::Rate(range.min(MINUTE_MILLIS))),
        RangeFunction::InstantDelta => Some(CounterWindow::Increase(range.min(MINUTE_MILLIS))),
        _ => None,
    }
}

fn names_gauges(selector: &SeriesSelector) -> bool {
    names_slo_series(selector)
        || all_metrics().any(|metric| metric.is_gauge() && metric.is_named_by(selector))
}

/// A quantile, with its text as in OpenMetrics.
fn quantile(node: &PlanNode) -> Result<(f64, String), PromqlError> {
    match node {
        PlanNode::Number(value) if value.fract() == 0.0 => Ok((*value, format!("{value:.1}"))),
        PlanNode::Number(value) => Ok((*value, format_value(*value))),
        _ => Err(PromqlError::unsupported("a computed quantile in histogram_quantiles()")),
    }
}
