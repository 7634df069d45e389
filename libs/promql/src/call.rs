//! Compiles calls of functions.

use std::f64::consts::PI;

use promql_parser::parser::value::ValueType;
use promql_parser::parser::{Call, Expr};

use crate::compile::{Compiler, millis, unwrapped};
use crate::error::Error;
use crate::grid::Grid;
use crate::histogram::HistogramFunction;
use crate::labels::Labels;
use crate::math::MathFunction;
use crate::metric::all_metrics;
use crate::objective::names_slo_series;
use crate::over_time::RangeFunction;
use crate::plan::{Arithmetic, MINUTE, Node, Window};
use crate::reduce::Reduce;
use crate::relabel::RelabelRule;
use crate::row::format_value;
use crate::selector::{Selector, certain_labels};

/// The arguments of a call by their types, which the parser has checked.
#[derive(Default)]
struct Arguments {
    /// The argument with the series: an instant vector, or a range.
    series: Option<Expr>,
    numbers: Vec<Node>,
    strings: Vec<String>,
}

impl Compiler {
    pub(crate) fn call(&mut self, call: Call, grid: Grid) -> Result<Node, Error> {
        let name = call.func.name;
        let mut arguments = Arguments::default();
        for argument in call.args.args {
            match unwrapped(*argument) {
                Expr::StringLiteral(text) => arguments.strings.push(text.val),
                number if number.value_type() == ValueType::Scalar => {
                    arguments.numbers.push(self.node(number, grid)?);
                }
                series => arguments.series = Some(series),
            }
        }
        let Arguments { series, numbers, strings } = arguments;
        match (series, RangeFunction::from_name(name)) {
            (Some(series), Some(function)) => self.range_function(function, series, numbers, grid),
            (Some(series), None) => self.vector_function(name, series, numbers, strings, grid),
            (None, _) => self.scalar_function(name, numbers),
        }
    }

    /// A function that is called without series.
    fn scalar_function(&self, name: &str, numbers: Vec<Node>) -> Result<Node, Error> {
        let seconds = |millis: i64| Node::Number(millis as f64 / 1_000.0);
        let mut numbers = numbers.into_iter();
        Ok(match (name, numbers.next(), numbers.next()) {
            ("time", ..) => Node::Time,
            ("pi", ..) => Node::Number(PI),
            ("start", ..) => seconds(self.grid.first()),
            ("end", ..) => seconds(self.grid.last()),
            ("range", ..) => seconds(self.grid.last().saturating_sub(self.grid.first())),
            ("step", ..) => seconds(self.grid.step()),
            ("vector", Some(number), _) => Node::ToVector(Box::new(number)),
            ("min_of", Some(a), Some(b)) => Node::arithmetic(Arithmetic::Min, a, b),
            ("max_of", Some(a), Some(b)) => Node::arithmetic(Arithmetic::Max, a, b),
            _ => match MathFunction::from_name(name) {
                Some(function @ MathFunction::Calendar(_)) => {
                    let of = Box::new(Node::ToVector(Box::new(Node::Time)));
                    Node::Math { function, parameters: Vec::new(), of }
                }
                // The parser lets `ln(0)` and `exp(NaN)` pass.
                _ => return Err(Error::Syntax(format!("{name}() expects series"))),
            },
        })
    }

    fn vector_function(
        &mut self,
        name: &str,
        series: Expr,
        parameters: Vec<Node>,
        strings: Vec<String>,
        grid: Grid,
    ) -> Result<Node, Error> {
        let (labels, times) = match &series {
            Expr::VectorSelector(selector) => {
                let times = self.modified(grid, selector.at.as_ref(), selector.offset.as_ref())?;
                (certain_labels(&selector.matchers), times)
            }
            Expr::MatrixSelector(matrix) => (certain_labels(&matrix.vs.matchers), grid),
            _ => (Labels::default(), grid),
        };
        match (name, series.value_type()) {
            ("absent_over_time", _) => return self.absent_over_time(labels, series, grid),
            (_, ValueType::Matrix) => return Err(Error::unsupported(format_args!("{name}()"))),
            _ => {}
        }
        let of = self.boxed(series, grid)?;
        let descending = name.ends_with("_desc");
        Ok(match (name, strings.as_slice()) {
            ("scalar", _) => Node::ToScalar(of),
            ("absent", _) => Node::Absent { labels, of },
            ("timestamp", _) => Node::Timestamp { of, times },
            ("sort" | "sort_desc", _) => Node::Sorted { descending, labels: None, of },
            ("sort_by_label" | "sort_by_label_desc", _) => {
                Node::Sorted { descending, labels: Some(strings), of }
            }
            ("label_replace", [target, replacement, source, pattern]) => {
                let (source, replacement) = (source.clone(), replacement.clone());
                let regex = self.regexes.compile(pattern)?;
                let rule = RelabelRule::Replace { source, regex, replacement };
                Node::Relabel { target: label_name(target)?, rule, of }
            }
            ("label_join", [target, separator, sources @ ..]) => {
                let sources = sources.iter().map(|name| label_name(name));
                let (sources, separator) = (sources.collect::<Result<_, _>>()?, separator.clone());
                let rule = RelabelRule::Join { sources, separator };
                Node::Relabel { target: label_name(target)?, rule, of }
            }
            ("histogram_quantile", _) => {
                Node::Histogram { function: HistogramFunction::Quantile, parameters, of }
            }
            ("histogram_fraction", _) => {
                Node::Histogram { function: HistogramFunction::Fraction, parameters, of }
            }
            ("histogram_quantiles", [label]) => {
                let quantiles = parameters.iter().map(quantile).collect::<Result<_, _>>()?;
                let function =
                    HistogramFunction::Quantiles { label: label_name(label)?, quantiles };
                Node::Histogram { function, parameters, of }
            }
            // These ignore all series but native histograms, and there are none.
            ("histogram_avg" | "histogram_count" | "histogram_sum", _)
            | ("histogram_stddev" | "histogram_stdvar", _) => Node::Union(Vec::new()),
            _ => match MathFunction::from_name(name) {
                Some(function) => Node::Math { function, parameters, of },
                None => return Err(Error::unsupported(format_args!("{name}()"))),
            },
        })
    }

    fn absent_over_time(&mut self, labels: Labels, range: Expr, grid: Grid) -> Result<Node, Error> {
        // Unlike `present_over_time`, this keeps the names that tell series apart.
        let last = RangeFunction::Reduce(Reduce::Last);
        let of = Box::new(self.range_function(last, range, Vec::new(), grid)?);
        Ok(Node::Absent { labels, of })
    }

    /// The change of a counter is known exactly. Everything else is computed from samples.
    fn range_function(
        &mut self,
        function: RangeFunction,
        range: Expr,
        parameters: Vec<Node>,
        grid: Grid,
    ) -> Result<Node, Error> {
        let mut parts = Vec::new();
        let mut sampled = Window::Total;
        if let Expr::MatrixSelector(matrix) = &range
            && let Some(window) = exact_window(function, millis(matrix.range)?)
        {
            let selector = self.selector(&matrix.vs)?;
            let has_gauges = names_gauges(&selector);
            let times = self.modified(grid, matrix.vs.at.as_ref(), matrix.vs.offset.as_ref())?;
            let exact = Node::WithoutName(Box::new(self.select(selector, times, window)));
            if !has_gauges {
                return Ok(exact);
            }
            parts.push(exact);
            sampled = Window::Gauge;
        }
        let (of, samples) = self.range(range, sampled, grid)?;
        let node = Node::OverTime { function, parameters, of: Box::new(of), samples };
        if parts.is_empty() {
            return Ok(node);
        }
        parts.push(node);
        Ok(Node::Union(parts))
    }
}

fn exact_window(function: RangeFunction, range: i64) -> Option<Window> {
    match function {
        RangeFunction::Rate => Some(Window::Rate(range)),
        RangeFunction::Increase | RangeFunction::Delta => Some(Window::Rise(range)),
        // The last minute is the latest change that rollups know.
        RangeFunction::InstantRate => Some(Window::Rate(range.min(MINUTE))),
        RangeFunction::InstantDelta => Some(Window::Rise(range.min(MINUTE))),
        _ => None,
    }
}

fn names_gauges(selector: &Selector) -> bool {
    names_slo_series(selector)
        || all_metrics().any(|metric| metric.is_gauge() && metric.is_named_by(selector))
}

pub(crate) fn label_name(name: &str) -> Result<String, Error> {
    match name {
        "" => Err(Error::InvalidArgument("the name of a label must not be empty".to_owned())),
        _ => Ok(name.to_owned()),
    }
}

/// A quantile, with its text as in OpenMetrics.
fn quantile(node: &Node) -> Result<(f64, String), Error> {
    match node {
        Node::Number(value) if value.fract() == 0.0 => Ok((*value, format!("{value:.1}"))),
        Node::Number(value) => Ok((*value, format_value(*value))),
        _ => Err(Error::unsupported("a computed quantile in histogram_quantiles()")),
    }
}
