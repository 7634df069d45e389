//! Pipelines of filters, spanset expressions, groups and aggregates.
//! A pipeline is compiled once, and then runs on one whole trace at a time.
//!
//! The trait [`TraceSpans`] presents a trace as a list of spans in canonical order (start, span ID,
//! kind), so the same code evaluates decoded traces and rows of an index. Every stage maps spansets
//! to spansets, and a trace matches if any remain.

mod aggregate;
mod bounds;
mod compile;
mod condition;
mod decoded;
mod result;
mod run;
mod structural;

use std::sync::Arc;

use clew_traceql::ast::{ArithmeticOp, Pipeline, PipelineStage, Relation, SpansetExpr};
use clew_traceql::eval::{EventLinkCursor, SpanExpression, SpanFilter, SpanValues};
use clew_traceql::plan::Prefilter;
use clew_traceql::value::{CompareOp, Static};
use clew_traceql::{EvalError, FieldExpr, FieldRef};

pub(crate) use self::bounds::TraceSize;
pub(crate) use self::condition::{
    FragmentCondition, TraceCondition, fragment_prefilter, needs_whole_span,
};
pub(crate) use self::decoded::DecodedTraceSpans;
pub(crate) use self::run::union_spans;
use super::structure::{SpanParent, TraceStructure};
use crate::eval::row_filter::RowFilter;

/// Maximum number of spansets per trace.
pub(crate) const SPANSETS_MAX: usize = 10_000;

#[derive(Debug)]
pub(crate) struct CompiledPipeline {
    stages: Vec<CompiledStage>,
    /// All filters, in the order of the text.
    filters: Vec<PipelineFilter>,
    /// All expressions that have a value for each span.
    values: Vec<SpanExpression>,
    /// What a trace must have to match, as far as an index can check it.
    condition: TraceCondition,
    /// What some fragment of a split trace must have.
    pub(crate) fragment: FragmentCondition,
    /// The fields of `values`, unless each of them is just the duration.
    pub(crate) value_fields: Vec<FieldRef>,
    /// Whether the result depends on relations between spans.
    is_structural: bool,
    /// Whether a trace may have several spansets.
    has_groups: bool,
    /// Every resulting span passes one of these filters. `None` if that is unknown.
    result_filters: Option<Vec<usize>>,
}

#[derive(Debug)]
pub(crate) struct PipelineFilter {
    pub(crate) filter: SpanFilter,
    /// The same filter, for an index.
    pub(crate) rows: RowFilter,
    /// What an index can look up of its negations.
    pub(crate) negated_lookups: Option<Prefilter>,
    /// If the filter matches a span, each of these is true for some span of the trace.
    other_span_conditions: Vec<Prefilter>,
}

#[derive(Debug)]
enum CompiledStage {
    Spansets(SpansetPlan),
    Scalar(CompiledScalarFilter),
    /// `alternatives` are the fields of `by(a || b)`, and empty for any other expression.
    By {
        label: Arc<str>,
        value: usize,
        alternatives: Vec<usize>,
    },
    Coalesce,
}

/// An expression over spansets. Numbers are indices into the pipeline's lists.
#[derive(Debug)]
enum SpansetPlan {
    Filter(usize),
    /// All spans of the spanset, if any span of the whole trace passes the filter.
    AnySpan(usize),
    /// The spans of the spanset that the expression does not return.
    Except(Box<SpansetPlan>),
    Both(Box<SpansetPlan>, Box<SpansetPlan>),
    Either(Box<SpansetPlan>, Box<SpansetPlan>),
    Related {
        operator: StructuralOp,
        left: Box<SpansetPlan>,
        right: Box<SpansetPlan>,
    },
    Pipeline(Vec<CompiledStage>),
}

#[derive(Debug, Clone, Copy)]
struct StructuralOp {
    symbol: &'static str,
    relation: Relation,
    form: clew_traceql::ast::StructuralForm,
}

#[derive(Debug)]
struct CompiledScalarFilter {
    op: CompareOp,
    left: ScalarPlan,
    right: ScalarPlan,
}

#[derive(Debug)]
enum ScalarPlan {
    Literal(Static),
    /// An aggregate of the current spanset.
    Aggregate(CompiledAggregate),
    /// An aggregate of the spans that a pipeline finds in the current spanset.
    Pipeline(Vec<CompiledStage>, CompiledAggregate),
    Arithmetic {
        op: ArithmeticOp,
        left: Box<ScalarPlan>,
        right: Box<ScalarPlan>,
    },
}

#[derive(Debug)]
struct CompiledAggregate {
    /// The name in the response.
    label: Arc<str>,
    function: AggregateFunction,
    is_of_duration: bool,
}

#[derive(Debug, Clone, Copy)]
enum AggregateFunction {
    Count,
    Avg(usize),
    Min(usize),
    Max(usize),
    Sum(usize),
}

/// Some spans of a trace, by their positions in ascending order, with the results of groups and
/// aggregates.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Spanset {
    pub(crate) spans: Vec<u32>,
    pub(crate) attributes: Vec<(Arc<str>, Static)>,
}

/// The spans of one whole trace.
pub(crate) trait TraceSpans {
    fn count(&self) -> u32;

    /// The spans that match the filter with this index, in ascending order. Only `spans` are
    /// considered, if given.
    fn matching_spans(&self, filter: usize, spans: Option<&[u32]>) -> Result<Vec<u32>, EvalError>;

    /// Whether any span matches the filter with this index.
    fn has_match(&self, filter: usize) -> Result<bool, EvalError> {
        Ok(!self.matching_spans(filter, None)?.is_empty())
    }

    /// Evaluates the expression with this index on a span.
    fn value(&self, value: usize, span: u32) -> Result<Static, EvalError>;

    fn structure(&self) -> &TraceStructure;

    /// The parent of a span. `None` if looking it up is no cheaper than building the whole
    /// structure.
    fn parent(&self, span: u32) -> Option<SpanParent>;
}

impl PipelineFilter {
    /// If the filter matches a span, each of these is true for some span of the trace.
    pub(crate) fn other_span_conditions(&self) -> &[Prefilter] {
        &self.other_span_conditions
    }
}

impl CompiledPipeline {
    pub(crate) fn filters(&self) -> &[PipelineFilter] {
        &self.filters
    }

    /// What a trace must have to match.
    pub(crate) fn condition(&self) -> &TraceCondition {
        &self.condition
    }

    /// Whether it returns the spans that pass its only filter.
    pub(crate) fn is_single_filter(&self) -> bool {
        matches!(*self.stages, [CompiledStage::Spansets(SpansetPlan::Filter(_))])
    }

    /// Whether a trace may have several spansets.
    pub(crate) const fn has_groups(&self) -> bool {
        self.has_groups
    }

    /// Whether it needs the parents or the durations of spans.
    pub(crate) fn reads_span_columns(&self) -> bool {
        self.is_structural || !self.values.is_empty() && self.value_fields.is_empty()
    }

    /// A prefilter that every resulting span passes, even in a fragment.
    pub(crate) fn result_prefilter(&self) -> Prefilter {
        let of_filter = |at: &usize| fragment_prefilter(self.filters[*at].rows.prefilter());
        self.result_filters
            .as_ref()
            .map_or(Prefilter::All, |filters| Prefilter::or(filters.iter().map(of_filter)))
    }

    /// Evaluates the expression with this index on a span.
    pub(crate) fn value(&self, value: usize, span: &dyn SpanValues) -> Result<Static, EvalError> {
        self.values.get(value).map_or(Ok(Static::Nil), |expression| self.evaluate(expression, span))
    }

    /// The event and the link that made the filters match a span, if they refer to any.
    pub(crate) fn matched_cursor(&self, span: &dyn SpanValues) -> EventLinkCursor {
        let choosing = self.filters.iter().filter(|leaf| leaf.filter.uses_events_or_links());
        // Errors were already reported when the span was evaluated.
        let matched = choosing.filter_map(|leaf| leaf.filter.matching_cursor(span).ok().flatten());
        matched.fold(EventLinkCursor::default(), |first, next| EventLinkCursor {
            event: first.event.or(next.event),
            link: first.link.or(next.link),
        })
    }

    /// The value of an expression for a span that the pipeline selected.
    pub(crate) fn evaluate(
        &self,
        expression: &SpanExpression,
        span: &dyn SpanValues,
    ) -> Result<Static, EvalError> {
        let matched = expression.uses_events_or_links().then(|| self.matched_cursor(span));
        expression.value(span, matched.unwrap_or_default())
    }
}

/// The filter of a query that consists of a single one, apart from `select`.
pub(crate) fn as_single_filter(pipeline: &Pipeline) -> Option<&FieldExpr> {
    let mut stages =
        pipeline.stages.iter().filter(|stage| !matches!(stage, PipelineStage::Select(_)));
    match (stages.next(), stages.next()) {
        (Some(PipelineStage::Spanset(SpansetExpr::Filter(filter))), None) => {
            let of_others =
                filter.fields().iter().any(|field| field.is_parent() || field.is_any_span());
            (!of_others).then_some(filter)
        }
        _ => None,
    }
}
