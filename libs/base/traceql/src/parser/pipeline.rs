//! Pipelines, spansets and scalars. One grammar reads them all, since only the closing parenthesis
//! reveals whether `(` opened a spanset, a pipeline, a scalar or time series.

use super::{ParseMode, ParseResult, Parser, Precedence, TreeWithHeight};
use crate::ast::{
    Aggregate, ArithmeticOp, FieldExpr, MetricsExpr, Pipeline, PipelineStage, ScalarExpr,
    ScalarFilter, SpansetExpr, SpansetOp,
};
use crate::check;
use crate::error::ErrorAtOffset;
use crate::lexer::Token;
use crate::value::CompareOp;

/// The result of parsing a part of a pipeline.
pub(super) enum PipelineNode {
    Spanset(SpansetExpr),
    /// Several stages, or one that is not a spanset.
    Search(Pipeline),
    /// A number or an aggregate.
    Scalar(ScalarExpr),
    /// A comparison of scalars.
    ScalarFilter(ScalarFilter),
    /// Time series.
    Metrics(MetricsExpr),
}

type PipelineNodeWithHeight = TreeWithHeight<PipelineNode>;

impl SpansetExpr {
    pub(super) fn into_pipeline(self) -> Pipeline {
        match self {
            SpansetExpr::Pipeline(pipeline) => *pipeline,
            other => Pipeline { stages: vec![PipelineStage::Spanset(other)] },
        }
    }
}

pub(super) fn scalar_stage(filter: ScalarFilter) -> Pipeline {
    Pipeline { stages: vec![PipelineStage::Scalar(filter)] }
}

impl PipelineNode {
    const fn describe(&self) -> &'static str {
        match self {
            PipelineNode::Spanset(_) => "a spanset",
            PipelineNode::Search(_) => "a pipeline",
            PipelineNode::Scalar(_) => "a scalar",
            PipelineNode::ScalarFilter(_) => "a scalar filter",
            PipelineNode::Metrics(_) => "a metrics query",
        }
    }
}

impl Parser {
    /// Stages joined by `|`.
    pub(super) fn parse_pipeline(&mut self) -> ParseResult<PipelineNodeWithHeight> {
        let mut stages = Vec::new();
        let mut height = 0;
        loop {
            let offset = self.offset();
            if let Some(function) = self.parse_metrics_function()? {
                if stages.is_empty() {
                    let message = "a metrics function needs spans: write `{} | ...` before it";
                    return Err(ErrorAtOffset::new(offset, message));
                }
                let query = self.parse_metrics_query(offset, Pipeline { stages }, function)?;
                let node = self.check_height(offset, PipelineNode::Metrics(query), height)?;
                return self.parse_second_stages(node);
            }
            let stage = self.parse_stage()?;
            height = height.max(stage.height);
            match stage.tree {
                PipelineNode::Spanset(SpansetExpr::Pipeline(inner)) if stages.is_empty() => {
                    // `({a} | {b}) | ...` is the pipeline itself.
                    stages = inner.stages;
                }
                PipelineNode::Spanset(spanset) => stages.push(PipelineStage::Spanset(spanset)),
                PipelineNode::Search(inner) => {
                    let first = stages.is_empty();
                    self.check_coalesce(offset, first, &inner)?;
                    stages.extend(inner.stages);
                }
                PipelineNode::ScalarFilter(filter) => stages.push(PipelineStage::Scalar(filter)),
                PipelineNode::Metrics(metrics) if stages.is_empty() => {
                    let node = TreeWithHeight { tree: PipelineNode::Metrics(metrics), height };
                    return self.parse_second_stages(node);
                }
                PipelineNode::Metrics(_) => {
                    return Err(ErrorAtOffset::new(
                        offset,
                        "a metrics query cannot follow a pipeline",
                    ));
                }
                PipelineNode::Scalar(scalar) => {
                    return self.scalar_end(offset, stages, scalar, height);
                }
            }
            if !self.eat("|") {
                return Ok(TreeWithHeight { tree: pipeline_node(stages), height: height + 1 });
            }
        }
    }

    fn check_coalesce(&self, offset: usize, first: bool, stages: &Pipeline) -> ParseResult<()> {
        let leads = first && matches!(stages.stages.first(), Some(PipelineStage::Coalesce));
        self.check(offset, || {
            if leads { Err("coalesce() cannot be the first stage".to_owned()) } else { Ok(()) }
        })
    }

    /// Ends a pipeline with a scalar. Its comparison follows the closing parenthesis.
    fn scalar_end(
        &mut self,
        offset: usize,
        stages: Vec<PipelineStage>,
        scalar: ScalarExpr,
        height: usize,
    ) -> ParseResult<PipelineNodeWithHeight> {
        if stages.is_empty() {
            return Ok(TreeWithHeight { tree: PipelineNode::Scalar(scalar), height });
        }
        match scalar {
            ScalarExpr::Aggregate(aggregate) if self.depth > 0 => {
                let pipeline = Box::new(Pipeline { stages });
                let tree = PipelineNode::Scalar(ScalarExpr::Pipeline(pipeline, aggregate));
                self.check_height(offset, tree, height)
            }
            _ => {
                let message = "an aggregate or number is not a stage; compare it, as in `count() > \
                               2`";
                Err(ErrorAtOffset::new(offset, message))
            }
        }
    }

    /// One stage that is not a metrics function.
    fn parse_stage(&mut self) -> ParseResult<PipelineNodeWithHeight> {
        let offset = self.offset();
        let stage = match self.peek_word() {
            Some("by") => {
                self.advance();
                let expr = self.parse_argument(
                    "in a search, write one stage for each field, as in `by(.a) | by(.b)`",
                )?;
                self.check(offset, || check::check_group(&expr))?;
                PipelineStage::By(expr)
            }
            Some("coalesce") => {
                self.advance();
                self.expect_no_arguments()?;
                PipelineStage::Coalesce
            }
            Some("select") => {
                self.advance();
                PipelineStage::Select(self.parse_field_list()?)
            }
            _ => return self.parse_binary_expr(Precedence::Logic),
        };
        let tree = PipelineNode::Search(Pipeline { stages: vec![stage] });
        Ok(TreeWithHeight { tree, height: 1 })
    }

    /// Spansets, scalars and series with the operators between them.
    pub(super) fn parse_binary_expr(
        &mut self,
        min_precedence: Precedence,
    ) -> ParseResult<PipelineNodeWithHeight> {
        let mut left = self.parse_operand()?;
        while let Some(symbol) = self.peek_symbol() {
            let Some(level) =
                Precedence::from_operator(symbol).filter(|level| *level >= min_precedence)
            else {
                break;
            };
            if level == Precedence::Logic {
                left = self.parse_chain(symbol, left)?;
                continue;
            }
            let offset = self.offset();
            self.advance();
            let next = if level == Precedence::Power { level } else { level.tighter() };
            let right = self.nested(|parser| parser.parse_binary_expr(next))?;
            let height = left.height.max(right.height);
            let tree = self.combine(offset, symbol, left.tree, right.tree)?;
            left = self.check_height(offset, tree, height)?;
        }
        Ok(left)
    }

    /// The operands that follow `first` with the same logical operator.
    fn parse_chain(
        &mut self,
        symbol: &str,
        first: PipelineNodeWithHeight,
    ) -> ParseResult<PipelineNodeWithHeight> {
        let mut rest = Vec::new();
        loop {
            let offset = self.offset();
            if !self.eat(symbol) {
                return self.balance_chain(symbol, first, rest);
            }
            let operand = self.nested(|parser| parser.parse_binary_expr(Precedence::Compare))?;
            rest.push((offset, operand));
        }
    }

    /// `&&` and `||` are associative, so a chain can be a balanced tree, in which nothing has to
    /// recurse deeply. Each operand in `rest` comes with the offset of the operator before it.
    fn balance_chain(
        &self,
        symbol: &str,
        first: PipelineNodeWithHeight,
        mut rest: Vec<(usize, PipelineNodeWithHeight)>,
    ) -> ParseResult<PipelineNodeWithHeight> {
        let half = rest.len() / 2;
        let mut second_half = rest.split_off(half).into_iter();
        let Some((offset, middle)) = second_half.next() else { return Ok(first) };
        let left = self.balance_chain(symbol, first, rest)?;
        let right = self.balance_chain(symbol, middle, second_half.collect())?;
        let height = left.height.max(right.height);
        let tree = self.combine(offset, symbol, left.tree, right.tree)?;
        self.check_height(offset, tree, height)
    }

    fn combine(
        &self,
        offset: usize,
        symbol: &str,
        left: PipelineNode,
        right: PipelineNode,
    ) -> ParseResult<PipelineNode> {
        let compare_op = CompareOp::ALL.into_iter().find(|op| op.as_str() == symbol);
        let arithmetic_op = ArithmeticOp::ALL.into_iter().find(|op| op.as_str() == symbol);
        match (left, right, SpansetOp::from_text(symbol)) {
            (PipelineNode::Spanset(left), PipelineNode::Spanset(right), Some(op)) => {
                let (left, right) = (Box::new(left), Box::new(right));
                Ok(PipelineNode::Spanset(SpansetExpr::Binary { op, left, right }))
            }
            (PipelineNode::Scalar(left), PipelineNode::Scalar(right), _) => {
                match (compare_op, arithmetic_op) {
                    (Some(op), _) => {
                        let filter = ScalarFilter { op, left, right };
                        self.check(offset, || check::check_scalar_filter(&filter))?;
                        Ok(PipelineNode::ScalarFilter(filter))
                    }
                    (None, Some(op)) => {
                        let (left, right) = (Box::new(left), Box::new(right));
                        Ok(PipelineNode::Scalar(ScalarExpr::Arithmetic { op, left, right }))
                    }
                    (None, None) => {
                        Err(operand_mismatch_error(offset, symbol, "a scalar", "a scalar"))
                    }
                }
            }
            (
                left @ (PipelineNode::Metrics(_) | PipelineNode::Scalar(_)),
                right @ PipelineNode::Metrics(_),
                _,
            )
            | (left @ PipelineNode::Metrics(_), right @ PipelineNode::Scalar(_), _) => {
                self.combine_metrics(offset, symbol, left, right)
            }
            (left, right, _) => {
                Err(operand_mismatch_error(offset, symbol, left.describe(), right.describe()))
            }
        }
    }

    fn parse_operand(&mut self) -> ParseResult<PipelineNodeWithHeight> {
        let tree = match self.peek() {
            Token::Symbol("(") => return self.parse_parenthesized(),
            // The filter's own depth is bounded where it is read.
            Token::Symbol("{") => {
                PipelineNode::Spanset(SpansetExpr::Filter(self.parse_braced_filter()?))
            }
            Token::Int(_) | Token::Float(_) | Token::Duration(_) | Token::Symbol("-") => {
                PipelineNode::Scalar(ScalarExpr::Literal(self.parse_literal()?))
            }
            _ => PipelineNode::Scalar(ScalarExpr::Aggregate(self.parse_aggregate()?)),
        };
        Ok(TreeWithHeight { tree, height: 1 })
    }

    fn parse_parenthesized(&mut self) -> ParseResult<PipelineNodeWithHeight> {
        self.expect("(")?;
        let inner = self.nested(Parser::parse_pipeline)?;
        if self.mode != ParseMode::Lenient || *self.peek() != Token::End {
            self.expect(")")?;
        }
        let TreeWithHeight { tree, height } = inner;
        let tree = match tree {
            PipelineNode::Search(pipeline) => {
                PipelineNode::Spanset(SpansetExpr::Pipeline(Box::new(pipeline)))
            }
            PipelineNode::ScalarFilter(filter) => {
                PipelineNode::Spanset(SpansetExpr::Pipeline(Box::new(scalar_stage(filter))))
            }
            other => other,
        };
        Ok(TreeWithHeight { tree, height })
    }

    fn parse_aggregate(&mut self) -> ParseResult<Aggregate> {
        let wrap: fn(FieldExpr) -> Aggregate = match self.peek_word() {
            Some("count") => {
                self.advance();
                self.expect_no_arguments()?;
                return Ok(Aggregate::Count);
            }
            Some("avg") => Aggregate::Avg,
            Some("min") => Aggregate::Min,
            Some("max") => Aggregate::Max,
            Some("sum") => Aggregate::Sum,
            _ => return Err(self.unexpected("`{`, `(`, a number or a function")),
        };
        let offset = self.offset();
        self.advance();
        let expr =
            self.parse_argument("an aggregate takes one expression, as in `max(.a + .b)`")?;
        self.check(offset, || check::check_aggregate(&expr))?;
        Ok(wrap(expr))
    }
}

/// A single spanset or scalar filter stays as it is. Anything else becomes a pipeline.
fn pipeline_node(stages: Vec<PipelineStage>) -> PipelineNode {
    match <[_; 1]>::try_from(stages) {
        Ok([PipelineStage::Spanset(spanset)]) => PipelineNode::Spanset(spanset),
        Ok([PipelineStage::Scalar(filter)]) => PipelineNode::ScalarFilter(filter),
        Ok([stage]) => PipelineNode::Search(Pipeline { stages: vec![stage] }),
        Err(stages) => PipelineNode::Search(Pipeline { stages }),
    }
}

pub(super) fn operand_mismatch_error(
    offset: usize,
    symbol: &str,
    left: &str,
    right: &str,
) -> ErrorAtOffset {
    ErrorAtOffset::new(
        offset,
        format!("operator `{symbol}` cannot be used with {left} and {right}"),
    )
}
