//! Parses metrics functions and their second stages.

use super::pipeline::{PipelineNode, operand_mismatch_error};
use super::{ParseResult, Parser, Precedence, TreeWithHeight};
use crate::ast::{
    ArithmeticOp, GroupFallbacks, MetricsExpr, MetricsFunction, MetricsQuery, Pipeline, ScalarExpr,
};
use crate::check;
use crate::error::ErrorAtOffset;
use crate::series;
use crate::value::{CompareOp, Static};

const THRESHOLD_ERROR: &str = "a metrics query can only be compared with a number or a duration";

const MEASURE_HINT: &str = "this function takes one field. Calculate with its results instead, as in \
    `({} | sum_over_time(.a)) + ({} | sum_over_time(.b))`";

const GROUP_HINT: &str = "series are grouped by fields, as in `by (.a, .b)`. Put a condition into the \
    filter, as in `{ .a = \"x\" } | rate()`, or use `compare({ .a = \"x\" })`";

impl Parser {
    /// A metrics function, if the next word names one.
    pub(super) fn parse_metrics_function(&mut self) -> ParseResult<Option<MetricsFunction>> {
        let offset = self.offset();
        let function = match self.peek_word() {
            Some("rate") => self.parse_without_field(MetricsFunction::Rate)?,
            Some("count_over_time") => self.parse_without_field(MetricsFunction::CountOverTime)?,
            Some("min_over_time") => self.parse_with_field(MetricsFunction::MinOverTime)?,
            Some("max_over_time") => self.parse_with_field(MetricsFunction::MaxOverTime)?,
            Some("avg_over_time") => self.parse_with_field(MetricsFunction::AvgOverTime)?,
            Some("sum_over_time") => self.parse_with_field(MetricsFunction::SumOverTime)?,
            Some("histogram_over_time") => {
                self.parse_with_field(MetricsFunction::HistogramOverTime)?
            }
            Some("quantile_over_time") => self.parse_quantiles()?,
            Some("compare") => self.parse_compare_function()?,
            _ => return Ok(None),
        };
        self.check(offset, || check::check_metrics_function(&function))?;
        Ok(Some(function))
    }

    fn parse_without_field(&mut self, function: MetricsFunction) -> ParseResult<MetricsFunction> {
        self.advance();
        self.expect_no_arguments()?;
        Ok(function)
    }

    fn parse_with_field(
        &mut self,
        function: fn(crate::field::FieldRef) -> MetricsFunction,
    ) -> ParseResult<MetricsFunction> {
        self.advance();
        self.expect("(")?;
        let field = self.parse_field_ref()?;
        self.close_arguments(MEASURE_HINT)?;
        Ok(function(field))
    }

    fn parse_quantiles(&mut self) -> ParseResult<MetricsFunction> {
        self.advance();
        self.expect("(")?;
        let field = self.parse_field_ref()?;
        let mut quantiles = Vec::new();
        while self.eat(",") {
            let offset = self.offset();
            quantiles.push(match self.parse_literal()? {
                Static::Float(value) => value,
                #[allow(clippy::cast_precision_loss, reason = "only 0 and 1 are in range")]
                Static::Int(value) => value as f64,
                _ => {
                    return Err(ErrorAtOffset::new(
                        offset,
                        "a quantile must be a number from 0 to 1",
                    ));
                }
            });
        }
        if quantiles.is_empty() {
            self.close_arguments(MEASURE_HINT)?;
            return Err(self.error_here("quantile_over_time needs at least one quantile"));
        }
        self.expect(")")?;
        Ok(MetricsFunction::QuantileOverTime(field, quantiles))
    }

    fn parse_compare_function(&mut self) -> ParseResult<MetricsFunction> {
        self.advance();
        self.expect("(")?;
        let selection = self.parse_braced_filter()?;
        let mut arguments = Vec::new();
        while self.eat(",") {
            arguments.push(self.parse_integer()?);
        }
        let (top, window) = match *arguments.as_slice() {
            [] => (None, None),
            [top] => (Some(top), None),
            [top, start, end] => (Some(top), Some((start, end))),
            _ => {
                let message = "compare() takes a filter, and optionally topN, start and end";
                return Err(self.error_here(message));
            }
        };
        self.expect(")")?;
        Ok(MetricsFunction::Compare { selection, top, window })
    }

    fn parse_integer(&mut self) -> ParseResult<i64> {
        let offset = self.offset();
        match self.parse_literal()? {
            Static::Int(value) => Ok(value),
            _ => Err(ErrorAtOffset::new(offset, "expected an integer")),
        }
    }

    /// After a function: its `by(...)`.
    pub(super) fn parse_metrics_query(
        &mut self,
        offset: usize,
        pipeline: Pipeline,
        function: MetricsFunction,
    ) -> ParseResult<MetricsExpr> {
        let (mut by, mut fallbacks) = (Vec::new(), GroupFallbacks::default());
        if self.eat_word("by") {
            self.expect("(")?;
            loop {
                by.push(self.parse_field_ref()?);
                if self.eat("||") {
                    fallbacks = fallbacks.with(by.len());
                } else if !self.eat(",") {
                    break;
                }
            }
            self.close_arguments(GROUP_HINT)?;
        }
        let query = MetricsQuery { pipeline, function, by, fallbacks };
        self.check(offset, || check::check_metrics_query(&query))?;
        Ok(MetricsExpr::Query(Box::new(query)))
    }

    /// After time series: any number of `| topk(n)`, `| bottomk(n)`, `| count()` and comparisons.
    pub(super) fn parse_second_stages(
        &mut self,
        node: TreeWithHeight<PipelineNode>,
    ) -> ParseResult<TreeWithHeight<PipelineNode>> {
        let TreeWithHeight { tree: PipelineNode::Metrics(mut metrics), mut height } = node else {
            return Ok(node);
        };
        loop {
            let offset = self.offset();
            metrics = if self.eat("|") {
                self.parse_second_stage(metrics)?
            } else if let Some(op) = self.compare_op() {
                self.advance();
                let bound = self.parse_binary_expr(Precedence::Sum)?;
                let PipelineNode::Scalar(bound) = bound.tree else {
                    return Err(ErrorAtOffset::new(offset, THRESHOLD_ERROR));
                };
                threshold(self, offset, metrics, op, &bound)?
            } else {
                return Ok(TreeWithHeight { tree: PipelineNode::Metrics(metrics), height });
            };
            let grown = self.check_height(offset, metrics, height)?;
            (metrics, height) = (grown.tree, grown.height);
        }
    }

    fn compare_op(&self) -> Option<CompareOp> {
        let symbol = self.peek_symbol()?;
        CompareOp::ALL.into_iter().find(|op| op.as_str() == symbol)
    }

    fn parse_second_stage(&mut self, input: MetricsExpr) -> ParseResult<MetricsExpr> {
        let offset = self.offset();
        let top = match self.peek_word() {
            Some("topk") => true,
            Some("bottomk") => false,
            Some("count") => {
                self.advance();
                self.expect_no_arguments()?;
                self.check(offset, || check::check_count(&input))?;
                return Ok(MetricsExpr::Count { input: Box::new(input) });
            }
            _ => return Err(self.unexpected("topk, bottomk or count")),
        };
        self.advance();
        self.expect("(")?;
        let limit = self.parse_integer()?;
        self.expect(")")?;
        self.check(offset, || check::check_rank(&input, limit))?;
        Ok(MetricsExpr::Rank { input: Box::new(input), top, limit })
    }

    /// An operator of which at least one side is time series.
    pub(super) fn combine_metrics(
        &self,
        offset: usize,
        symbol: &str,
        left: PipelineNode,
        right: PipelineNode,
    ) -> ParseResult<PipelineNode> {
        let compare_op = CompareOp::ALL.into_iter().find(|op| op.as_str() == symbol);
        if let Some(op) = compare_op {
            return match (left, right) {
                (PipelineNode::Metrics(input), PipelineNode::Scalar(bound)) => {
                    Ok(PipelineNode::Metrics(threshold(self, offset, input, op, &bound)?))
                }
                _ => Err(ErrorAtOffset::new(
                    offset,
                    "a metrics query can only be compared with a number on its right",
                )),
            };
        }
        let arithmetic_op = ArithmeticOp::ALL.into_iter().find(|op| op.as_str() == symbol);
        let Some(op) = arithmetic_op.filter(|op| is_metrics_op(*op)) else {
            return Err(operand_mismatch_error(offset, symbol, "metrics queries", "numbers"));
        };
        let left = Box::new(metrics_operand(offset, left)?);
        let right = Box::new(metrics_operand(offset, right)?);
        self.check(offset, || check::check_metrics_arithmetic(&left, &right))?;
        Ok(PipelineNode::Metrics(MetricsExpr::Arithmetic { op, left, right }))
    }
}

const fn is_metrics_op(op: ArithmeticOp) -> bool {
    matches!(op, ArithmeticOp::Add | ArithmeticOp::Sub | ArithmeticOp::Mul | ArithmeticOp::Div)
}

fn threshold(
    parser: &Parser,
    offset: usize,
    input: MetricsExpr,
    op: CompareOp,
    bound: &ScalarExpr,
) -> ParseResult<MetricsExpr> {
    let value = match bound {
        ScalarExpr::Literal(value) => Some(value.clone()),
        bound => fold_constant(bound).map(Static::Float),
    };
    let value = value.ok_or_else(|| ErrorAtOffset::new(offset, THRESHOLD_ERROR))?;
    parser.check(offset, || check::check_threshold(&input))?;
    Ok(MetricsExpr::Threshold { input: Box::new(input), op, value })
}

/// Folds a constant expression with the arithmetic of series: durations are seconds, and division
/// does not truncate.
fn fold_constant(constant: &ScalarExpr) -> Option<f64> {
    let value = match constant {
        ScalarExpr::Literal(value) => series::literal_to_f64(value),
        ScalarExpr::Arithmetic { op, left, right } if is_metrics_op(*op) => {
            series::calculate(*op, fold_constant(left)?, fold_constant(right)?)
        }
        _ => return None,
    };
    value.is_finite().then_some(value)
}

fn metrics_operand(offset: usize, node: PipelineNode) -> ParseResult<MetricsExpr> {
    match node {
        PipelineNode::Metrics(metrics) => Ok(metrics),
        PipelineNode::Scalar(scalar) => constant(offset, scalar),
        _ => Err(ErrorAtOffset::new(offset, "expected a metrics query in parentheses or a number")),
    }
}

fn constant(offset: usize, scalar: ScalarExpr) -> ParseResult<MetricsExpr> {
    match scalar {
        ScalarExpr::Literal(value @ (Static::Int(_) | Static::Float(_))) => {
            Ok(MetricsExpr::Number(value))
        }
        ScalarExpr::Arithmetic { op, left, right } if is_metrics_op(op) => {
            let left = Box::new(constant(offset, *left)?);
            let right = Box::new(constant(offset, *right)?);
            Ok(MetricsExpr::Arithmetic { op, left, right })
        }
        ScalarExpr::Literal(_) => {
            Err(ErrorAtOffset::new(offset, "durations cannot be combined with metrics queries"))
        }
        _ => Err(ErrorAtOffset::new(offset, "expected a metrics query in parentheses or a number")),
    }
}
