//! Selects the spans for a tag request: those in its time range that match its query.
//!
//! If the query is a single filter, the time range applies to each span. With other queries, it
//! applies to the whole trace, and without a query to whole sources. So it does not matter how a
//! trace is split.
//!
//! Parsing is lenient, because editors send queries that the user is still typing. A single filter
//! is evaluated span by span, wherever the spans are stored. Everything else is evaluated on whole
//! traces, so traces that may have spans in several sources are left to the root. The same applies
//! if the requested field is a property of the whole trace, such as the name of its root.

use std::sync::Arc;

use clew_model::{TimeInterval, TimeRange, UnixNanos};
use clew_traceql::ast::{self, MetricsExpr, PipelineStage, QueryBody, SpansetExpr, SpansetOp};
use clew_traceql::eval::SpanFilter;
use clew_traceql::plan::{AttributeScope, Intrinsic};
use clew_traceql::{EvalError, FieldExpr, FieldRef, parse, parse_unfinished, tag_filter};

use crate::eval::pipeline::{CompiledPipeline, DecodedTraceSpans, as_single_filter};
use crate::eval::trace_view::{TraceView, span_values};
use crate::logs::LogPlan;
use crate::select::candidates::TraceSelection;
use crate::split::split_set::SplitSet;
use crate::tags::TagField;

/// Which spans to select.
pub(super) struct TagRestriction {
    pub(super) range: TimeRange,
    pub(super) filter: Option<TagFilter>,
}

/// The query of a tag request.
pub(super) struct TagFilter {
    pub(super) selector: TagSpanSelector,
    pub(super) selection: Arc<TraceSelection>,
    /// Whether each source can list its matching spans on its own.
    pub(super) indexed: bool,
}

/// How to select the spans of a trace.
#[derive(Clone)]
pub(super) enum TagSpanSelector {
    /// Each span is evaluated on its own, including whether it is in the time range.
    Filter(Arc<SpanFilter>, TimeRange),
    Pipeline(Arc<CompiledPipeline>),
}

/// As much of a query as can be parsed.
enum TagQuery {
    Everything,
    Spans(FieldExpr),
    Traces(ast::Pipeline),
}

impl TagQuery {
    /// `whole` is set if the requested field is a property of the whole trace.
    fn parse(query: &str, whole: bool) -> TagQuery {
        let of_filter = |filter: Option<FieldExpr>| match filter {
            None => TagQuery::Everything,
            Some(filter) if whole => TagQuery::Traces(ast::Pipeline::filter(filter)),
            Some(filter) => TagQuery::Spans(filter),
        };
        let read = parse(query).or_else(|_| parse_unfinished(query));
        let pipeline = match read.map(|query| query.body) {
            Ok(QueryBody::Search(pipeline)) => pipeline,
            Ok(QueryBody::Metrics(MetricsExpr::Query(query))) => query.pipeline,
            Ok(QueryBody::Metrics(_)) | Err(_) => return TagQuery::Everything,
        };
        if pipeline.normalized().stages.iter().all(matches_all_spans) {
            return TagQuery::Everything;
        }
        match as_single_filter(&pipeline) {
            Some(filter) if !filter.fields().iter().any(FieldRef::is_trace_level) => {
                of_filter(tag_filter(query))
            }
            _ => TagQuery::Traces(pipeline),
        }
    }

    /// `field` is the one whose values are requested, and `scope` otherwise that of the names.
    fn log_plan(&self, field: Option<&TagField>, scope: &str) -> Option<Arc<LogPlan>> {
        let mut stages = match self {
            TagQuery::Everything => return None,
            TagQuery::Spans(filter) => ast::Pipeline::filter(filter.clone()).stages,
            TagQuery::Traces(pipeline) => pipeline.stages.clone(),
        };
        // Every record has a name.
        let names = ["", AttributeScope::Event.as_str()]
            .contains(&scope)
            .then(|| FieldRef::intrinsic(Intrinsic::EventName));
        let listed = field.map(|field| field.0.clone()).or(names).filter(FieldRef::is_event);
        stages.extend(listed.map(|field| PipelineStage::Select(vec![field])));
        LogPlan::new(&ast::Query::new(QueryBody::Search(ast::Pipeline { stages })))
    }
}

/// Whether the query of a tag request leaves out any spans.
pub fn tag_query_has_filter(query: &str) -> bool {
    !matches!(TagQuery::parse(query, false), TagQuery::Everything)
}

/// Whether every span passes a stage, whatever its trace.
fn matches_all_spans(stage: &PipelineStage) -> bool {
    fn is_match_all(spansets: &SpansetExpr) -> bool {
        match spansets {
            SpansetExpr::Filter(filter) => *filter == FieldExpr::TRUE,
            SpansetExpr::Binary { op: SpansetOp::And | SpansetOp::Or, left, right } => {
                is_match_all(left) && is_match_all(right)
            }
            SpansetExpr::Binary { .. } => false,
            SpansetExpr::Pipeline(pipeline) => pipeline.stages.iter().all(matches_all_spans),
        }
    }
    match stage {
        PipelineStage::Spanset(spansets) => is_match_all(spansets),
        PipelineStage::Select(_) => true,
        PipelineStage::By(_) | PipelineStage::Coalesce | PipelineStage::Scalar(_) => false,
    }
}

/// Whether the query of a tag request is evaluated on whole traces, so that those with spans in
/// several sources have to be fetched. `field` is the one whose values are requested, if any.
pub fn tag_query_needs_traces(query: &str, field: Option<&TagField>) -> bool {
    matches!(TagQuery::parse(query, is_trace_level(field)), TagQuery::Traces(_))
}

/// The log records that a request for the values of `field`, or for the names in `scope`, depends
/// on. `None` also if its query selects all spans.
pub fn tag_query_log_plan(
    query: &str,
    field: Option<&TagField>,
    scope: &str,
) -> Option<Arc<LogPlan>> {
    TagQuery::parse(query, is_trace_level(field)).log_plan(field, scope)
}

fn is_trace_level(field: Option<&TagField>) -> bool {
    field.is_some_and(|field| field.0.is_trace_level())
}

impl TagRestriction {
    /// Text that cannot be parsed does not restrict anything.
    pub(super) fn new(
        query: &str,
        field: Option<&TagField>,
        scope: &str,
        (start, end): (u64, u64),
        split: SplitSet,
    ) -> TagRestriction {
        let range = TimeRange::from_request(start, end);
        let query = TagQuery::parse(query, is_trace_level(field));
        let logs = query.log_plan(field, scope);
        let selection = |pipeline: &Arc<CompiledPipeline>, split| {
            let of_pipeline = TraceSelection::for_pipeline(Arc::clone(pipeline), range);
            Arc::new(TraceSelection { split, logs: logs.clone(), ..of_pipeline })
        };
        let filter = match query {
            TagQuery::Everything => None,
            TagQuery::Spans(filter) => {
                let pipeline =
                    Arc::new(CompiledPipeline::new(&ast::Pipeline::filter(filter.clone())));
                // A single filter only needs the rest of a trace for its log records.
                let split = if logs.is_some() { split } else { SplitSet::default() };
                Some(TagFilter {
                    indexed: split.is_empty(),
                    selector: TagSpanSelector::Filter(Arc::new(SpanFilter::new(&filter)), range),
                    selection: selection(&pipeline, split),
                })
            }
            TagQuery::Traces(pipeline) => {
                let pipeline = Arc::new(CompiledPipeline::new(&pipeline));

                Some(TagFilter {
                    indexed: false,
                    selector: TagSpanSelector::Pipeline(Arc::clone(&pipeline)),
                    selection: selection(&pipeline, split),
                })
            }
        };
        TagRestriction { range, filter }
    }
}

impl TagSpanSelector {
    /// The positions of the selected spans.
    pub(super) fn spans(&self, view: &TraceView<'_>) -> Result<Vec<usize>, EvalError> {
        let mut found = Vec::new();
        match self {
            TagSpanSelector::Filter(filter, range) => {
                for at in 0..view.spans().len() {
                    let Some(values) = span_values(view, at) else { continue };
                    let TimeInterval { start, end } = values.period();
                    let inside = range.overlaps(UnixNanos(start), UnixNanos(end));
                    if inside && filter.matches(&values)? {
                        found.push(at);
                    }
                }
            }
            TagSpanSelector::Pipeline(pipeline) => {
                let sets = pipeline.run(&DecodedTraceSpans::new(pipeline, view))?;
                found.extend(sets.into_iter().flat_map(|set| set.spans).map(|at| at as usize));
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_across_spans_need_whole_traces() {
        for query in [
            "{} >> {}",
            "{ .a } | count() > 1",
            "{ rootName = `a` }",
            "{ .a } && { .b }",
            "{ parent.a = 1 }",
            "{ nestedSetParent < 0 }",
            "{ .a } >> { .b } | rate()",
            "{ .a } && { .b = ",
            "{ .a } >> {",
        ] {
            assert!(tag_query_needs_traces(query, None), "{query}");
        }
        for query in [
            "",
            "{}",
            "{ .a = 1 }",
            "{ .a = 1 && .b = }",
            "{ .a } | select(.b)",
            "{ .a",
            "{ .a } | rate()",
            "nonsense",
            "({} | rate()) / 2",
            "{} && {}",
            "{ .a = } && {",
        ] {
            assert!(!tag_query_needs_traces(query, None), "{query}");
        }
    }

    #[test]
    fn trace_level_fields_need_whole_traces_if_filtered() {
        let root_name = TagField::parse("rootName").unwrap();
        for (query, needs) in [("{ .a = 1 }", true), ("{ .a = 1 && .b = }", true), ("{}", false)] {
            assert_eq!(tag_query_needs_traces(query, Some(&root_name)), needs, "{query}");
        }
        let name = TagField::parse("name").unwrap();
        assert!(!tag_query_needs_traces("{ .a = 1 }", Some(&name)));
    }
}
