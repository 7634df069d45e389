//! A search, parsed and compiled once: what to look up in indexes, how to evaluate a decoded trace,
//! and what to show.

mod id_search;
mod legacy;
mod value_selectors;

use std::sync::Arc;

use clew_model::{TimeRange, TraceId};
use clew_proto::query::v1::SearchRequest;
use clew_traceql::ast::{self, PipelineStage, Query, QueryBody};
use clew_traceql::eval::{EventLinkCursor, Highlighter, SpanValues};
use clew_traceql::plan::{Intrinsic, Prefilter, ScopedField, ValuePredicate};
use clew_traceql::{CompareOp, FieldExpr, FieldRef, ParsedQuery, Static, referenced_fields};

pub use self::id_search::{IndexedSearch, may_look_for_id};
pub(crate) use self::legacy::TagMatcher;
pub use self::value_selectors::ValueSelector;

use crate::eval::pipeline::{
    CompiledPipeline, PipelineFilter, TraceSize, as_single_filter, fragment_prefilter,
};
use crate::eval::sample_weights::SampleWeightSource;
use crate::metrics::is_local_filter;
use crate::projection::Projection;
use crate::search::order::{SearchPage, SortField};
use crate::search::value_budget::ValueBudget;
use crate::select::candidates::TraceSelection;
use crate::split::split_set::SplitSet;
use crate::{LogPlan, QueryError};

/// Decides whether a whole, merged trace matches.
pub(crate) enum TraceMatcher {
    /// A TraceQL query.
    Pipeline(Arc<CompiledPipeline>),
    /// Legacy tags: each rule must match some span. Without rules, every trace matches.
    Tags(Vec<TagMatcher>),
}

/// A field that is shown for matched spans.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ProjectedField {
    pub(crate) field: FieldRef,
    /// Whether the query compares the field with nil, in which case its absence is shown too.
    pub(crate) absence: bool,
}

#[derive(Clone)]
pub struct SearchPlan(Arc<SearchPlanInner>);

#[derive(Clone)]
struct SearchPlanInner {
    query: ParsedQuery,
    matcher: Arc<TraceMatcher>,
    shown: Arc<[ProjectedField]>,
    highlighter: Arc<Highlighter>,
    selection: Arc<TraceSelection>,
    max_duration: u64,
    limit: usize,
    spans_per_spanset: usize,
    weight_source: SampleWeightSource,
    value_budget: Arc<ValueBudget>,
    empty: bool,
    is_local: bool,
}

impl SearchPlan {
    /// Parses and compiles a request from another process.
    ///
    /// # Errors
    /// [`QueryError`] if the request is invalid or not supported.
    pub fn from_request(request: &SearchRequest) -> Result<SearchPlan, QueryError> {
        SearchPlan::new(&request.query.as_str().into(), request)
    }

    /// A plan for testing single traces against a query.
    ///
    /// # Errors
    /// [`QueryError`] if the query is not a valid search.
    pub fn for_single_traces(query: &Query) -> Result<SearchPlan, QueryError> {
        let request = SearchRequest { limit: 1, spans_per_spanset: 1, ..SearchRequest::default() };
        SearchPlan::new(&query.clone().into(), &request)
    }

    /// Compiles a request, including the split set. `query` stands for its text.
    ///
    /// # Errors
    /// [`QueryError`] if the request is invalid or not supported.
    pub fn new(query: &ParsedQuery, request: &SearchRequest) -> Result<SearchPlan, QueryError> {
        let split = SplitSet::decode(&request.split_ids)?;
        let limit = usize::try_from(request.limit).unwrap_or(usize::MAX);
        if limit == 0 {
            return Err(QueryError::bad_request("limit", "must be greater than zero"));
        }
        let range = TimeRange::from_request(request.start_unix_nanos, request.end_unix_nanos);
        if range.start > range.end {
            return Err(QueryError::bad_request("time range", "end is before start"));
        }
        let (min, max) = (request.min_duration_nanos, request.max_duration_nanos);
        if max != 0 && max < min {
            return Err(QueryError::bad_request("maxDuration", "is less than minDuration"));
        }
        let page = request.page.as_ref().map(SearchPage::from_message).transpose()?;
        let compiled = CompiledSearch::new(query, request)?;
        let sorts_spans = page.is_some_and(|page| page.order.sorts_spans());
        if sorts_spans
            && (matches!(compiled.matcher, TraceMatcher::Tags(_)) || request.spans_per_spanset == 0)
        {
            return Err(QueryError::bad_request(
                "sort",
                "span_duration needs a query in q that shows spans",
            ));
        }
        let weight_source = SampleWeightSource::with_attribute(&request.weight_attribute);
        let projection =
            compiled.fields.and_then(|fields| Projection::new(&fields, &weight_source));
        let selection = TraceSelection {
            range,
            min_duration: min,
            split,
            // Results from an index show the earliest spans.
            builds_results: compiled.selection.builds_results && !sorts_spans,
            projection,
            // Only the whole trace shows whether it exceeds the maximum duration, so candidates
            // must not be limited.
            limit: if max == 0 && !sorts_spans { limit } else { usize::MAX },
            page: page.unwrap_or_default(),
            ..compiled.selection
        };
        Ok(SearchPlan(Arc::new(SearchPlanInner {
            query: query.clone(),
            empty: selection.conditions.iter().any(|c| matches!(c, Prefilter::None))
                || selection.pipeline.as_ref().is_some_and(|pipeline| pipeline.is_never()),
            is_local: compiled.is_local
                && (min, max) == (0, 0)
                && selection.page.order.field == SortField::Start,
            matcher: Arc::new(compiled.matcher),
            shown: compiled.shown.into(),
            highlighter: Arc::new(compiled.highlighter),
            selection: Arc::new(selection),
            max_duration: if max == 0 { u64::MAX } else { max },
            limit,
            spans_per_spanset: usize::try_from(request.spans_per_spanset).unwrap_or(usize::MAX),
            weight_source,
            value_budget: Arc::new(ValueBudget::new(u64::MAX)),
        })))
    }

    /// The same search with another split set, which is known only after the cut.
    #[must_use]
    pub fn with_split(&self, ids: impl IntoIterator<Item = TraceId>) -> SearchPlan {
        let mut selection = TraceSelection::clone(&self.0.selection);
        selection.split = ids.into_iter().collect();
        self.with_selection(selection)
    }

    fn with_selection(&self, selection: TraceSelection) -> SearchPlan {
        SearchPlan(Arc::new(SearchPlanInner {
            selection: Arc::new(selection),
            ..(*self.0).clone()
        }))
    }

    pub(crate) fn with_value_budget(&self, budget: ValueBudget) -> SearchPlan {
        SearchPlan(Arc::new(SearchPlanInner {
            value_budget: Arc::new(budget),
            ..(*self.0).clone()
        }))
    }

    pub(crate) fn value_budget(&self) -> &ValueBudget {
        &self.0.value_budget
    }

    /// The same search, but sources return all matching traces and not only the first.
    pub(crate) fn without_limit(&self) -> SearchPlan {
        let mut selection = TraceSelection::clone(&self.0.selection);
        selection.limit = usize::MAX;
        self.with_selection(selection)
    }

    pub fn query(&self) -> &ParsedQuery {
        &self.0.query
    }

    /// Whether nothing can match, so that no source has to be read.
    pub fn is_empty(&self) -> bool {
        self.0.empty
    }

    /// Whether a single span shows that its trace matches, and only the start of the trace ranks it.
    pub fn is_local(&self) -> bool {
        self.0.is_local
    }

    /// Maximum number of traces to return.
    pub fn limit(&self) -> usize {
        self.0.limit
    }

    /// The order of the results, and where they start.
    pub fn page(&self) -> SearchPage {
        self.0.selection.page
    }

    pub fn range(&self) -> TimeRange {
        self.0.selection.range
    }

    /// `None` if the result depends on no log record.
    pub fn log_plan(&self) -> Option<&LogPlan> {
        self.0.selection.logs.as_deref()
    }

    pub fn split(&self) -> &SplitSet {
        &self.0.selection.split
    }

    pub(crate) fn selection(&self) -> &Arc<TraceSelection> {
        &self.0.selection
    }

    /// A predicate on the field that holds for every span matched by an index, if there is one.
    pub(crate) fn predicate_for(&self, field: &ScopedField) -> Option<&ValuePredicate> {
        fn find_test<'a>(
            condition: &'a Prefilter,
            field: &ScopedField,
        ) -> Option<&'a ValuePredicate> {
            match condition {
                Prefilter::Condition(condition) if condition.field == *field => {
                    Some(&condition.test)
                }
                Prefilter::And(parts) => parts.iter().find_map(|part| find_test(part, field)),
                _ => None,
            }
        }
        find_test(self.single_filter()?.rows.prefilter(), field)
    }

    fn single_filter(&self) -> Option<&PipelineFilter> {
        let pipeline = self.0.selection.pipeline.as_ref()?;
        pipeline.filters().first().filter(|_| pipeline.is_single_filter())
    }

    /// The fields that a trace needs in order to be evaluated. `None` for all.
    pub fn projection(&self) -> Option<&Arc<Projection>> {
        self.0.selection.projection.as_ref()
    }

    pub(crate) fn weight_source(&self) -> &SampleWeightSource {
        &self.0.weight_source
    }

    pub(crate) fn matcher(&self) -> &TraceMatcher {
        &self.0.matcher
    }

    /// The event and the link that made a filter match a span, if it refers to any.
    pub(crate) fn matched_cursor(&self, span: &dyn SpanValues) -> EventLinkCursor {
        match self.matcher() {
            TraceMatcher::Pipeline(pipeline) => pipeline.matched_cursor(span),
            TraceMatcher::Tags(_) => EventLinkCursor::default(),
        }
    }

    /// Whether the query is a single filter that looks at no relation between spans.
    pub(crate) fn tests_spans_alone(&self) -> bool {
        self.single_filter().is_some()
            && self.shown().iter().all(|shown| is_span_level(&shown.field))
    }

    pub(crate) fn shown(&self) -> &[ProjectedField] {
        &self.0.shown
    }

    pub(crate) fn highlighter(&self) -> &Highlighter {
        &self.0.highlighter
    }

    pub(crate) fn spans_per_spanset(&self) -> usize {
        self.0.spans_per_spanset
    }

    /// Whether a whole trace with this many spans can match.
    pub(crate) fn admits_spans(&self, spans: u32) -> bool {
        let size = TraceSize { spans: spans.into(), nanos: u64::MAX };
        self.0.selection.pipeline.as_ref().is_none_or(|pipeline| pipeline.admits_size(size))
    }

    /// Whether a whole trace with this duration in nanoseconds can match.
    pub(crate) fn admits_duration(&self, nanos: u64) -> bool {
        (self.0.selection.min_duration..=self.0.max_duration).contains(&nanos)
    }
}

impl std::fmt::Debug for SearchPlan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SearchPlan")
            .field("selection", &self.0.selection)
            .field("limit", &self.0.limit)
            .finish_non_exhaustive()
    }
}

struct CompiledSearch {
    matcher: TraceMatcher,
    /// Selects all matches, at any time.
    selection: TraceSelection,
    /// The fields that are evaluated or shown. `None` for all.
    fields: Option<Vec<FieldRef>>,
    shown: Vec<ProjectedField>,
    highlighter: Highlighter,
    /// Whether a single span shows that its trace matches.
    is_local: bool,
}

impl CompiledSearch {
    fn new(query: &ParsedQuery, request: &SearchRequest) -> Result<CompiledSearch, QueryError> {
        if !request.tags.is_empty() && !query.is_blank() {
            return Err(QueryError::bad_request("search", "use either tags or a query, not both"));
        }
        if query.is_blank() {
            let rules = request.tags.iter().map(|(key, value)| TagMatcher::new(key, value));
            let rules = rules.collect::<Result<Vec<_>, _>>()?;
            let conditions: Vec<_> = rules.iter().map(TagMatcher::prefilter).collect();
            // Every rule must match in some fragment, so any of them finds all split traces. But
            // all leaves must use the same one, and it must not depend on the whole trace.
            let fragment =
                conditions.iter().map(fragment_prefilter).find(|c| !matches!(c, Prefilter::All));
            let fragments =
                TraceSelection::fragments(SplitSet::default(), fragment.unwrap_or(Prefilter::All));
            return Ok(CompiledSearch {
                is_local: rules.is_empty(),
                matcher: TraceMatcher::Tags(rules),
                selection: TraceSelection { conditions, ..fragments },
                fields: None,
                shown: Vec::new(),
                highlighter: Highlighter::default(),
            });
        }
        let query = query.tree()?;
        let QueryBody::Search(pipeline) = &query.body else {
            let message =
                "this is a metrics query, which returns time series: use /api/metrics/query_range";
            return Err(QueryError::bad_request("q", message));
        };
        let shown = shown_fields(query, pipeline);
        let highlighter = Highlighter::new(pipeline.filters());
        let is_local = as_single_filter(pipeline).is_some_and(is_local_filter);
        let pipeline = Arc::new(CompiledPipeline::new(pipeline));
        let selection = TraceSelection {
            builds_results: !pipeline.has_groups()
                && shown.iter().all(|shown| is_span_level(&shown.field)),
            logs: LogPlan::new(query),
            ..TraceSelection::for_pipeline(Arc::clone(&pipeline), TimeRange::ALL)
        };
        let (matcher, fields) = (TraceMatcher::Pipeline(pipeline), Some(query.fields()));
        Ok(CompiledSearch { matcher, selection, fields, shown, highlighter, is_local })
    }
}

/// Whether the shown value depends only on the span itself.
pub(crate) fn is_span_level(field: &FieldRef) -> bool {
    match field {
        FieldRef::Attribute { parent, .. } => !parent,
        FieldRef::Intrinsic { intrinsic, .. } => !matches!(
            intrinsic,
            Intrinsic::ChildCount
                | Intrinsic::NestedSetLeft
                | Intrinsic::NestedSetRight
                | Intrinsic::NestedSetParent
        ),
        FieldRef::Function(_) => is_span_level(field.innermost()),
        FieldRef::AnySpan(_) | FieldRef::Parent | FieldRef::ModelCall(_) => false,
    }
}

fn shown_fields(query: &Query, pipeline: &ast::Pipeline) -> Vec<ProjectedField> {
    let mut absent = Vec::new();
    for filter in pipeline.filters() {
        nil_compared_fields(filter, &mut absent);
    }
    let is_selected = |field: &FieldRef| {
        pipeline
            .stages
            .iter()
            .any(|stage| matches!(stage, PipelineStage::Select(all) if all.contains(field)))
    };
    // To show a value of another span, the whole trace has to be decoded.
    let fields = referenced_fields(query)
        .into_iter()
        .filter(|field| !field.is_any_span() || is_selected(field));
    fields.map(|field| ProjectedField { absence: absent.contains(&&field), field }).collect()
}

/// The fields that the filter compares with nil for equality.
fn nil_compared_fields<'a>(filter: &'a FieldExpr, absent: &mut Vec<&'a FieldRef>) {
    match filter {
        FieldExpr::And(parts) | FieldExpr::Or(parts) => {
            parts.iter().for_each(|part| nil_compared_fields(part, absent));
        }
        FieldExpr::Compare { op: CompareOp::Eq, left, right } => {
            match (left.as_ref(), right.as_ref()) {
                (FieldExpr::Field(field), FieldExpr::Literal(Static::Nil))
                | (FieldExpr::Literal(Static::Nil), FieldExpr::Field(field)) => absent.push(field),
                _ => {}
            }
        }
        _ => {}
    }
}
