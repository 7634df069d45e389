//! Compiles the syntax tree: numbers all filters and expressions, so that an index has to look up
//! each of them only once.

mod any_span;

use std::sync::Arc;

use clew_traceql::ast::{self, SpansetExpr, SpansetOp};
use clew_traceql::eval::{SpanExpression, SpanFilter};
use clew_traceql::plan::{Intrinsic, Prefilter};
use clew_traceql::{FieldExpr, FieldRef};

use super::{
    AggregateFunction, CompiledAggregate, CompiledPipeline, CompiledScalarFilter, CompiledStage,
    FragmentCondition, PipelineFilter, ScalarPlan, SpansetPlan, StructuralOp, TraceCondition,
    condition, result,
};
use crate::eval::row_filter::RowFilter;

const fn is_duration(value: &FieldExpr) -> bool {
    matches!(value, FieldExpr::Field(FieldRef::Intrinsic { intrinsic: Intrinsic::Duration, .. }))
}

impl CompiledPipeline {
    /// Compiles a checked pipeline, with its filters in normal form.
    pub(crate) fn new(written: &ast::Pipeline) -> CompiledPipeline {
        let mut pipeline = CompiledPipeline::compile(&written.normalized());
        pipeline.fragment =
            FragmentCondition::for_pipeline(&pipeline, &CompiledPipeline::compile(written));
        pipeline
    }

    fn compile(pipeline: &ast::Pipeline) -> CompiledPipeline {
        let mut compiler = PipelineCompiler::default();
        let stages = compiler.stages(pipeline);
        let PipelineCompiler { filters, values, is_structural, has_groups } = compiler;
        CompiledPipeline {
            condition: condition::stages_condition(&stages, &filters),
            fragment: FragmentCondition::new(Prefilter::All),
            result_filters: result::stages_filters(&stages),
            value_fields: match values.iter().all(is_duration) {
                true => Vec::new(),
                false => values.iter().flat_map(FieldExpr::fields).collect(),
            },
            values: values.iter().map(SpanExpression::new).collect(),
            stages,
            filters,
            is_structural,
            has_groups,
        }
    }

    /// Whether it can never match.
    pub(crate) fn is_never(&self) -> bool {
        matches!(self.condition, TraceCondition::None)
    }
}

#[derive(Default)]
struct PipelineCompiler {
    filters: Vec<PipelineFilter>,
    values: Vec<FieldExpr>,
    is_structural: bool,
    has_groups: bool,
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
                    self.has_groups = true;
                    let is_field = |term: &FieldExpr| matches!(term, FieldExpr::Field(_));
                    let alternatives = match expr {
                        FieldExpr::Or(terms) if terms.iter().all(is_field) => {
                            terms.iter().map(|term| self.value(term)).collect()
                        }
                        _ => Vec::new(),
                    };
                    CompiledStage::By {
                        label: Arc::from(format!("by({expr})")),
                        value: self.value(expr),
                        alternatives,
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
        let rows = RowFilter::new(expr);
        self.filters.push(PipelineFilter {
            filter: SpanFilter::new(expr),
            negated_lookups: rows.negated_lookups(),
            rows,
            other_span_conditions: condition::parent_conditions(expr),
        });
        self.filters.len() - 1
    }

    fn value(&mut self, expr: &FieldExpr) -> usize {
        self.values.push(expr.clone());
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
        let function = match aggregate {
            ast::Aggregate::Count => AggregateFunction::Count,
            ast::Aggregate::Avg(expr) => AggregateFunction::Avg(self.value(expr)),
            ast::Aggregate::Min(expr) => AggregateFunction::Min(self.value(expr)),
            ast::Aggregate::Max(expr) => AggregateFunction::Max(self.value(expr)),
            ast::Aggregate::Sum(expr) => AggregateFunction::Sum(self.value(expr)),
        };
        // `count()` has no value of its own.
        let has_value = !matches!(function, AggregateFunction::Count);
        let is_of_duration = has_value && self.values.last().is_some_and(is_duration);
        CompiledAggregate { label: Arc::from(label), function, is_of_duration }
    }
}
