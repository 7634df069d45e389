//! An export, parsed and compiled once: which traces of a source may match, and which spans and
//! values of a whole trace are written.

mod candidate_rows;

use std::borrow::Cow;
use std::sync::Arc;

use clew_model::trace::SpanRecord;
use clew_model::{Trace, TraceSummary, UnixNanos};
use clew_proto::common::v1::AnyValue;
use clew_proto::query::v1::SearchRequest;
use clew_traceql::Intrinsic;
use clew_traceql::ast::{Pipeline, PipelineStage, QueryBody, SpansetExpr};
use clew_traceql::eval::{EventLinkCursor, SpanValues};
use clew_traceql::value::Static;
use clew_traceql::{FieldRef, ParsedQuery};
use prost::Message as _;

pub use self::candidate_rows::{CandidateRows, PartialTraces};
use crate::eval::pipeline::DecodedTraceSpans;
use crate::eval::trace_view::{SpanRef, TraceView};
use crate::plan::{SearchPlan, TraceMatcher, is_span_level};
use crate::search::trace_match::{attribute, span_refs, to_any_value};
use crate::select::candidates::SelectedTraces;
use crate::source::SpanSource;
use crate::split::split_set::SplitSet;
use crate::{LogPlan, QueryError};

/// Maximum number of selected fields. Each takes memory for every exported span.
const SELECTED_FIELDS_MAX: usize = 256;

/// Cheap to clone.
#[derive(Debug, Clone)]
pub struct ExportPlan {
    search: SearchPlan,
    selected: Arc<[FieldRef]>,
    whole_traces: bool,
    /// Whether the other spans of a trace make no difference to what is exported of a span.
    tests_spans_alone: bool,
}

/// A span of an export.
#[derive(Debug, Clone)]
pub struct ExportedSpan {
    pub span: SpanRecord,
    /// The number of spans that it stands for after sampling.
    pub weight: f64,
    /// Whether it matches the query and starts in the time range.
    pub matched: bool,
    /// The values of [`ExportPlan::selected`], each an encoded `AnyValue`, or empty.
    pub selected: Vec<Vec<u8>>,
}

impl ExportPlan {
    /// Compiles an export of the spans that a search matches or, with `whole_traces`, of all spans
    /// of their traces. The limit of the search is ignored.
    ///
    /// # Errors
    /// [`QueryError`] if the request is not a valid search in TraceQL.
    pub fn new(
        query: &ParsedQuery,
        request: &SearchRequest,
        whole_traces: bool,
    ) -> Result<ExportPlan, QueryError> {
        let QueryBody::Search(pipeline) = &query.tree()?.body else {
            let reason = "an export has spans, but this is a metrics query";
            return Err(QueryError::bad_request("q", reason));
        };
        let mut selected = Vec::new();
        collect_selected(pipeline, &mut selected);
        if selected.len() > SELECTED_FIELDS_MAX {
            let reason = format!("an export can select at most {SELECTED_FIELDS_MAX} fields");
            return Err(QueryError::bad_request("q", reason));
        }
        let search = SearchPlan::new(query, request)?.without_limit();
        let tests_spans_alone = !whole_traces
            && search.tests_spans_alone()
            && query.tree()?.fields().iter().all(is_span_level);
        Ok(ExportPlan { search, selected: selected.into(), whole_traces, tests_spans_alone })
    }

    pub fn query(&self) -> &ParsedQuery {
        self.search.query()
    }

    /// The same export with a split set.
    #[must_use]
    pub fn with_split(&self, split: &SplitSet) -> ExportPlan {
        ExportPlan { search: self.search.with_split(split.ids().iter().copied()), ..self.clone() }
    }

    /// `None` if the choice of spans depends on no log record.
    pub fn log_plan(&self) -> Option<&LogPlan> {
        self.search.log_plan()
    }

    /// The fields in `select()`, except for intrinsics that every export has a column for.
    pub fn selected(&self) -> &[FieldRef] {
        &self.selected
    }

    /// All traces of a source that may match, according to its index.
    ///
    /// # Errors
    /// [`QueryError`] if the source cannot be read.
    pub async fn find_candidates(
        &self,
        source: &dyn SpanSource,
    ) -> Result<SelectedTraces, QueryError> {
        if self.search.is_empty() {
            return Ok(SelectedTraces::default());
        }
        source.select(self.search.selection()).await
    }

    /// The spans to export from a merged trace with the downsampling weight `weight`. If the trace is
    /// [partial](PartialTraces), `summary` describes all of it. Up to `records_max` log records of
    /// `carriers` are added to the spans as events.
    ///
    /// Every span has its own copy of a selected value, even if that belongs to its resource. Their
    /// bytes are taken from `room`, and the result is `None` if that is not enough.
    ///
    /// # Errors
    /// [`QueryError`] if the query cannot be evaluated on the data or the trace is damaged.
    pub fn evaluate(
        &self,
        (trace, summary): (&Trace, Option<&TraceSummary>),
        (carriers, records_max): (Option<&Trace>, usize),
        weight: u64,
        room: &mut u64,
    ) -> Result<Option<Vec<ExportedSpan>>, QueryError> {
        let damaged = |error| QueryError::damaged(&format!("trace {}", trace.id), &error);
        let (mut evaluated, mut shown) = (Cow::Borrowed(trace), Cow::Borrowed(trace));
        if let Some(carriers) = carriers {
            shown.to_mut().attach_logs(carriers, records_max);
            if self.log_plan().is_some() {
                evaluated.to_mut().append_logs(carriers);
            }
        }
        let view = match summary {
            Some(summary) => TraceView::with_summary(&evaluated, summary.clone()),
            None => TraceView::new(&evaluated),
        };
        let view = view.map_err(damaged)?;
        let matches = self.find_matches(&view)?;
        let whole = self.whole_traces && matches.contains(&true);
        let spans = span_refs(&view).zip(&shown.spans).zip(matches);
        let exported = spans.filter(|(_, matched)| whole || *matched);
        let exported = exported.map(|((values, span), matched)| {
            let cursor = self.search.matched_cursor(&values);
            let selected = self.selected.iter().map(|field| {
                let value = field_value(&values, field, cursor).unwrap_or_default().encode_to_vec();
                *room = room.checked_sub(value.len() as u64)?;
                Some(value)
            });
            Some(ExportedSpan {
                span: span.clone(),
                weight: self.search.weight_source().span_weight(&values) * weight as f64,
                matched,
                selected: selected.collect::<Option<_>>()?,
            })
        });
        let exported = exported.collect();
        view.check().map_err(damaged)?;
        Ok(exported)
    }

    /// For each span, whether it matches the query and starts in the time range.
    fn find_matches(&self, view: &TraceView<'_>) -> Result<Vec<bool>, QueryError> {
        let mut matches = vec![false; view.spans().len()];
        if !self.search.admits_duration(view.summary().duration_nanos()) {
            return Ok(matches);
        }
        match self.search.matcher() {
            TraceMatcher::Pipeline(pipeline) => {
                let spansets = pipeline.run(&DecodedTraceSpans::new(pipeline, view))?;
                for at in spansets.iter().flat_map(|spanset| &spanset.spans) {
                    matches[*at as usize] = true;
                }
            }
            TraceMatcher::Tags(_) => return Err(QueryError::bad_request("tags", "use TraceQL")),
        }
        for (matched, span) in matches.iter_mut().zip(span_refs(view)) {
            let start = UnixNanos(span.period().start);
            *matched &= self.search.range().overlaps(start, start);
        }
        Ok(matches)
    }
}

fn collect_selected(pipeline: &Pipeline, selected: &mut Vec<FieldRef>) {
    fn collect_nested(spansets: &SpansetExpr, selected: &mut Vec<FieldRef>) {
        match spansets {
            SpansetExpr::Filter(_) => {}
            SpansetExpr::Pipeline(pipeline) => collect_selected(pipeline, selected),
            SpansetExpr::Binary { left, right, .. } => {
                collect_nested(left, selected);
                collect_nested(right, selected);
            }
        }
    }
    for stage in &pipeline.stages {
        match stage {
            PipelineStage::Spanset(spansets) => collect_nested(spansets, selected),
            PipelineStage::Select(fields) => {
                for field in fields.iter().filter(|field| !has_fixed_column(field)) {
                    if selected.len() <= SELECTED_FIELDS_MAX && !selected.contains(field) {
                        selected.push(field.clone());
                    }
                }
            }
            _ => {}
        }
    }
}

fn has_fixed_column(field: &FieldRef) -> bool {
    use Intrinsic::{Duration, Kind, Name, ParentId, SpanId, Status, StatusMessage, TraceId};
    matches!(
        field,
        FieldRef::Intrinsic {
            intrinsic: Duration
                | Kind
                | Name
                | ParentId
                | SpanId
                | Status
                | StatusMessage
                | TraceId,
            ..
        }
    )
}

/// The value of a field, with durations in nanoseconds. For events and links, it comes from the one
/// that the query matched, or else from the first.
fn field_value(
    span: &SpanRef<'_, '_>,
    field: &FieldRef,
    cursor: EventLinkCursor,
) -> Option<AnyValue> {
    let intrinsic = match field {
        FieldRef::Attribute { parent: true, scope, name } => {
            return attribute(&span.parent()?, *scope, name, EventLinkCursor::default());
        }
        FieldRef::Attribute { scope, name, .. } => return attribute(span, *scope, name, cursor),
        FieldRef::Intrinsic { intrinsic, .. } => *intrinsic,
        FieldRef::AnySpan(name) => return attribute(&span.nearest_with(name)?, None, name, cursor),
        FieldRef::Parent => return None,
        FieldRef::Function(_) | FieldRef::ModelCall(_) => {
            return span.shown_computed(field, cursor);
        }
    };
    let value = span
        .intrinsic(intrinsic)
        .or_else(|| span.event_intrinsic(cursor.event.unwrap_or(0), intrinsic))
        .or_else(|| span.link_intrinsic(cursor.link.unwrap_or(0), intrinsic))?;
    Some(match value {
        Static::Duration(nanos) => to_any_value(&Static::Int(nanos)),
        other => to_any_value(&other),
    })
}
