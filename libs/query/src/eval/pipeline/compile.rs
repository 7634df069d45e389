//! Compiles the syntax tree: numbers all filters and expressions, so that an index has to look up
//! each of them only once.

mod any_span;

use std::sync::Arc;

use clew_traceql::ast::{self, SpansetExpr, SpansetOp};
use clew_traceql::eval::{SpanExpression, SpanFilter};
use clew_traceql::plan::Intrinsic;
use clew_traceql::{FieldExpr, FieldRef};

use super::{
    AggregateFunction, CompiledAggregate, CompiledPipeline, CompiledScalarFilter, CompiledStage,
    PipelineFilter, ResultFilters, ScalarPlan, SpansetPlan, StructuralOp, TraceCondition,
    condition,
};
use crate::eval::index_filter::is_exact_prefilter;

impl CompiledPipeline {
    /// Compiles a checked pipeline.
    pub(crate) fn new(pipeline: &ast::Pipeline) -> CompiledPipeline {
        let mut compiler = PipelineCompiler { indexed: true, ..PipelineCompiler::default() };
        let stages = compiler.stages(pipeline);
        let PipelineCompiler { filters, values, indexed, is_structural } = compiler;
        let condition = condition::stages_condition(&stages, &filters);
        let result = ResultFilters::from_stages(&stages);
        CompiledPipeline { stages, filters, values, condition, indexed, is_structural, result }
    }

    /// Whether it can never match.
    pub(crate) fn is_never(&self) -> bool {
        matches!(self.condition, TraceCondition::None)
    }
}

#[derive(Default)]
struct PipelineCompiler {
    filters: Vec<PipelineFilter>,
    values: Vec<SpanExpression>,
    indexed: bool,
    is_structural: bool,
}

impl PipelineCompiler {
    fn stages(&mut self, pipeline: &ast::Pipeline) -> Vec<CompiledStage> {
        let mut stages = Vec::with_capacity(pipeline.stages.len());
        for stage in &pipeline.stages {
            stages.push(match stage {
                ast::PipelineStage::Spanset(spanset) => {
                    CompiledStage::Spansets(self.spansets(spanset))
                }
                ast::PipelineStage::Scalar(filter) => CompiledStage::Scalar(CompiledScalarFilter {
                    op: filter.op,
                    left: self.scalar(&filter.left),
                    right: self.scalar(&filter.right),
                }),
                ast::PipelineStage::By(expr) => {
                    // An index can only describe traces with one spanset.
                    self.indexed = false;
                    CompiledStage::By {
                        label: Arc::from(format!("by({expr})")),
                        value: self.value(expr),
                    }
                }
                ast::PipelineStage::Coalesce => CompiledStage::Coalesce,
                // `select` only affects what is shown.
                ast::PipelineStage::Select(_) => continue,
            });
        }
        stages
    }

    fn spansets(&mut self, spansets: &SpansetExpr) -> SpansetPlan {
        match spansets {
            SpansetExpr::Filter(filter) if filter.reads_any_span() => self.across_spans(filter),
            SpansetExpr::Filter(filter) => SpansetPlan::Filter(self.filter(filter)),
            SpansetExpr::Pipeline(pipeline) => SpansetPlan::Pipeline(self.stages(pipeline)),
            SpansetExpr::Binary { op, left, right } => {
                let (left, right) = (Box::new(self.spansets(left)), Box::new(self.spansets(right)));
                match *op {
                    SpansetOp::And => SpansetPlan::Both(left, right),
                    SpansetOp::Or => SpansetPlan::Either(left, right),
                    SpansetOp::Structural(relation, form) => {
                        self.is_structural = true;
                        let operator = StructuralOp { symbol: op.as_str(), relation, form };
                        SpansetPlan::Related { operator, left, right }
                    }
                }
            }
        }
    }

    fn filter(&mut self, expr: &FieldExpr) -> usize {
        let filter = SpanFilter::new(expr);
        let prefilter = filter.prefilter();
        self.indexed &=
            filter.is_always() || filter.is_never() || is_exact_prefilter(&prefilter, expr);
        let other_span_conditions = condition::parent_conditions(expr);
        self.filters.push(PipelineFilter { filter, prefilter, other_span_conditions });
        self.filters.len() - 1
    }

    fn value(&mut self, expr: &FieldExpr) -> usize {
        self.values.push(SpanExpression::new(expr));
        self.values.len() - 1
    }

    fn scalar(&mut self, scalar: &ast::ScalarExpr) -> ScalarPlan {
        match scalar {
            ast::ScalarExpr::Literal(value) => ScalarPlan::Literal(value.clone()),
            ast::ScalarExpr::Aggregate(aggregate) => {
                ScalarPlan::Aggregate(self.aggregate(aggregate, aggregate.to_string()))
            }
            ast::ScalarExpr::Pipeline(pipeline, aggregate) => {
                let stages = self.stages(pipeline);
                ScalarPlan::Pipeline(stages, self.aggregate(aggregate, scalar.to_string()))
            }
            ast::ScalarExpr::Arithmetic { op, left, right } => {
                let (left, right) = (Box::new(self.scalar(left)), Box::new(self.scalar(right)));
                ScalarPlan::Arithmetic { op: *op, left, right }
            }
        }
    }

    fn aggregate(&mut self, aggregate: &ast::Aggregate, label: String) -> CompiledAggregate {
        let (wrap, expr): (fn(usize) -> AggregateFunction, _) = match aggregate {
            ast::Aggregate::Count => {
                return CompiledAggregate {
                    label: Arc::from(label),
                    function: AggregateFunction::Count,
                };
            }
            ast::Aggregate::Avg(expr) => (AggregateFunction::Avg, expr),
            ast::Aggregate::Min(expr) => (AggregateFunction::Min, expr),
            ast::Aggregate::Max(expr) => (AggregateFunction::Max, expr),
            ast::Aggregate::Sum(expr) => (AggregateFunction::Sum, expr),
        };
        let duration = matches!(
            expr,
            FieldExpr::Field(FieldRef::Intrinsic { intrinsic: Intrinsic::Duration, .. })
        );
        self.indexed &= duration;
        CompiledAggregate { label: Arc::from(label), function: wrap(self.value(expr)) }
    }
}
