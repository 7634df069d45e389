//! Decides whether a whole trace matches a search, and creates its entry in the response.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::{SpanId, Trace, TraceId, TraceSummary, id};
use clew_proto::common::v1::any_value::Value;
use clew_proto::common::v1::{AnyValue, KeyValue};
use clew_proto::query::v1::{FoundTrace, SearchResponse};
use clew_proto::tempopb::{ServiceStats, ServiceStatsEntry, Span, SpanSet, TraceSearchMetadata};
use clew_traceql::FieldRef;
use clew_traceql::eval::{EventLinkCursor, SpanValues};
use clew_traceql::plan::{AttributeScope, Intrinsic};
use clew_traceql::value::Static;

use super::highlight::add_highlights;
use crate::error::TraceEvalError;
use crate::eval::pipeline::{DecodedTraceSpans, Spanset};
use crate::eval::trace_view::{SpanRef, TraceView, any_value_message, span_values};
use crate::memory_size::measure_found_trace;
use crate::plan::{ProjectedField, SearchPlan, TraceMatcher};

/// The Tempo API shows this as the service of a trace whose root has not arrived.
const NO_ROOT: &str = "<root span not yet received>";

/// The spans of a trace that may match a filter.
pub(crate) struct CandidateSpans {
    /// The trace without its other spans.
    pub(crate) spans: Trace,
    /// Describes the whole trace.
    pub(crate) summary: TraceSummary,
    /// The sample weight of the whole trace, from its sender and from downsampling.
    pub(crate) weight: u64,
}

/// Evaluates a search on a whole, merged trace.
pub(crate) fn evaluate_trace(
    trace: &Trace,
    plan: &SearchPlan,
) -> Result<Option<FoundTrace>, TraceEvalError> {
    let view = TraceView::new(trace)?;
    evaluate_view(&view, plan, || plan.weight_source().trace_weight(&view))
}

/// Evaluates a search that [tests spans alone](SearchPlan::tests_spans_alone).
pub(crate) fn evaluate_candidate_spans(
    CandidateSpans { spans, summary, weight }: CandidateSpans,
    plan: &SearchPlan,
) -> Result<Option<FoundTrace>, TraceEvalError> {
    evaluate_view(&TraceView::with_summary(&spans, summary)?, plan, || weight)
}

/// The entry of a trace that matches. Only then is its sample `weight` computed.
fn evaluate_view(
    view: &TraceView<'_>,
    plan: &SearchPlan,
    weight: impl FnOnce() -> u64,
) -> Result<Option<FoundTrace>, TraceEvalError> {
    let summary = view.summary();
    if view.spans().is_empty()
        || !plan.range().overlaps(summary.start, summary.end)
        || !plan.admits_duration(summary.duration_nanos())
    {
        return Ok(None);
    }
    let span_sets = match plan.matcher() {
        TraceMatcher::Pipeline(pipeline) => {
            let found = pipeline.run(&DecodedTraceSpans::new(pipeline, view))?;
            let sets = Vec::from_iter(found.into_iter().map(|set| shown_spanset(set, view, plan)));
            (!sets.is_empty()).then_some(sets)
        }
        TraceMatcher::Tags(rules) => {
            rules.iter().all(|rule| span_refs(view).any(|span| rule.matches(&span))).then(Vec::new)
        }
    };
    view.check()?;
    let Some(span_sets) = span_sets else { return Ok(None) };
    let mut found = found_trace(summary.clone(), span_sets);
    multiply_weight(&mut found, weight());
    Ok(Some(found))
}

/// The message for a spanset.
fn shown_spanset(mut set: Spanset, view: &TraceView<'_>, plan: &SearchPlan) -> SpanSet {
    let order = plan.page().order;
    if order.sorts_spans() {
        set.spans.sort_by_key(|at| order.key(view.spans()[*at as usize].duration_nanos()));
    }
    let shown = set.spans.iter().take(plan.spans_per_spanset());
    let shown = shown.filter_map(|span| span_values(view, *span as usize));
    SpanSet {
        spans: shown.map(|span| shown_span(&span, plan)).collect(),
        matched: u32::try_from(set.spans.len()).unwrap_or(u32::MAX),
        attributes: spanset_attributes(&set.attributes),
    }
}

/// The results of groups and aggregates for a spanset.
pub(crate) fn spanset_attributes(attributes: &[(Arc<str>, Static)]) -> Vec<KeyValue> {
    let attribute = |(key, value): &(Arc<str>, Static)| KeyValue {
        key: key.to_string(),
        value: Some(to_any_value(value)),
    };
    attributes.iter().map(attribute).collect()
}

/// Sets the spanset attributes that an index computed, unless the evaluation already did.
pub(crate) fn add_attributes(found: &mut FoundTrace, attributes: Option<Vec<KeyValue>>) {
    let set = found.metadata.as_mut().and_then(|metadata| metadata.span_sets.first_mut());
    if let (Some(set), Some(attributes)) = (set, attributes)
        && set.attributes.is_empty()
    {
        set.attributes = attributes;
        found.memory_bytes = measure_found_trace(found);
    }
}

/// Creates the entry of a trace with the spans that matched. Spans without a time are shown at the
/// start of the trace.
pub(crate) fn found_trace(summary: TraceSummary, mut span_sets: Vec<SpanSet>) -> FoundTrace {
    for span in span_sets.iter_mut().flat_map(|set| &mut set.spans) {
        if span.start_time_unix_nano == 0 {
            span.start_time_unix_nano = summary.start.0;
        }
    }
    let mut found = FoundTrace {
        trace_id: summary.id.0.to_vec().into(),
        start_unix_nanos: summary.start.0,
        duration_nanos: summary.duration_nanos(),
        span_count: summary.span_count,
        metadata: Some(Box::new(metadata(summary, span_sets))),
        memory_bytes: 0,
    };
    found.memory_bytes = measure_found_trace(&found);
    found
}

/// Multiplies the sample weight of a result.
pub(crate) fn multiply_weight(found: &mut FoundTrace, weight: u64) {
    if let Some(metadata) = found.metadata.as_mut().filter(|_| weight > 1) {
        metadata.weight = metadata.weight.max(1).saturating_mul(weight);
    }
}

/// Applies downsampling weights to results that were evaluated from fetched spans.
pub fn multiply_weights(response: &mut SearchResponse, weights: &BTreeMap<TraceId, u64>) {
    for found in &mut response.traces {
        let id = TraceId::from_wire(&found.trace_id);
        if let Some(weight) = id.and_then(|id| weights.get(&id)) {
            multiply_weight(found, *weight);
        }
    }
}

pub(crate) fn span_refs<'v, 'a>(
    view: &'v TraceView<'a>,
) -> impl Iterator<Item = SpanRef<'v, 'a>> + use<'v, 'a> {
    (0..view.spans().len()).filter_map(|at| span_values(view, at))
}

fn metadata(summary: TraceSummary, span_sets: Vec<SpanSet>) -> TraceSearchMetadata {
    let duration_ms = u32::try_from(summary.duration_nanos() / 1_000_000).unwrap_or(u32::MAX);
    let service_stats = summary.services.into_iter().map(|service| ServiceStatsEntry {
        name: service.name,
        stats: ServiceStats { span_count: service.spans, error_count: service.errors },
    });
    TraceSearchMetadata {
        trace_id: summary.id.to_short_hex(),
        root_service_name: summary.root_service.as_deref().unwrap_or(NO_ROOT).to_owned(),
        root_trace_name: summary.root_name.as_deref().unwrap_or_default().to_owned(),
        start_time_unix_nano: summary.start.0,
        duration_ms,
        // The Tempo API also repeats the first spanset here. The API layer adds it.
        span_set: None,
        span_sets,
        service_stats: service_stats.collect(),
        weight: 0,
    }
}

/// The message for a span.
pub(crate) fn shown_span(values: &SpanRef<'_, '_>, plan: &SearchPlan) -> Span {
    if plan.value_budget().is_exceeded() {
        return Span::default();
    }
    let (span, fields) = (values.span(), plan.shown());
    let cursor = plan.matched_cursor(values);
    let named = fields.iter().any(|field| as_intrinsic(&field.field) == Some(Intrinsic::Name));
    let mut attributes: Vec<KeyValue> =
        fields.iter().filter_map(|field| shown_attribute(values, field, cursor)).collect();
    add_highlights(&mut attributes, plan.highlighter().find_matches(values, cursor));
    plan.value_budget().spend(&attributes);
    Span {
        span_id: span.span().map_or_else(|| id::to_hex(span.span_id), |id: SpanId| id.to_string()),
        name: if named { span.name.to_owned() } else { String::new() },
        start_time_unix_nano: span.period().start,
        duration_nanos: span.duration_nanos(),
        attributes,
    }
}

pub(crate) fn as_intrinsic(field: &FieldRef) -> Option<Intrinsic> {
    match field {
        FieldRef::Intrinsic { intrinsic, .. } => Some(*intrinsic),
        _ => None,
    }
}

/// The value, under the field's name without its scope. `None` if the response has it elsewhere, or
/// if the span has no such value and the query does not ask for its absence.
fn shown_attribute(
    values: &SpanRef<'_, '_>,
    shown: &ProjectedField,
    cursor: EventLinkCursor,
) -> Option<KeyValue> {
    let value = match &shown.field {
        FieldRef::Parent => return None,
        FieldRef::Function(_) | FieldRef::ModelCall(_) => {
            values.shown_computed(&shown.field, cursor)
        }
        FieldRef::AnySpan(name) => attribute(&values.nearest_with(name)?, None, name, cursor),
        FieldRef::Attribute { parent: true, scope, name } => {
            attribute(&values.parent()?, *scope, name, cursor)
        }
        FieldRef::Attribute { scope, name, .. } => attribute(values, *scope, name, cursor),
        FieldRef::Intrinsic { intrinsic, .. } => shown_intrinsic(values, *intrinsic, cursor),
    };
    shown_value(shown, value)
}

/// The value, under the field's name without its scope. Absence is shown if the query asks for it.
pub(crate) fn shown_value(shown: &ProjectedField, value: Option<AnyValue>) -> Option<KeyValue> {
    let absent = || AnyValue { value: Some(Value::StringValue(Static::Nil.to_string())) };
    let value = value.or_else(|| shown.absence.then(absent))?;
    let key = match &shown.field {
        // Distinguishes it from the span's own attribute of the same name.
        FieldRef::Attribute { parent: true, name, .. } => format!("parent.{name}"),
        FieldRef::AnySpan(name) => format!("any.{name}"),
        field => field.key().to_owned(),
    };
    Some(KeyValue { key, value: Some(value) })
}

/// An attribute. Without a scope, it is the span's or, if that counts as absent, the resource's.
pub(crate) fn attribute(
    values: &SpanRef<'_, '_>,
    scope: Option<AttributeScope>,
    name: &str,
    cursor: EventLinkCursor,
) -> Option<AnyValue> {
    let of = |scope| {
        let pair = values.raw_attribute(scope, name, cursor)?;
        any_value_message(&pair.value).ok().filter(|message| message.value.is_some())
    };
    if let Some(scope) = scope {
        return of(scope);
    }
    match values.attribute(AttributeScope::Span, name) {
        None => of(AttributeScope::Resource),
        Some(value) if is_empty(&value) => {
            of(AttributeScope::Resource).or_else(|| of(AttributeScope::Span))
        }
        Some(_) => of(AttributeScope::Span),
    }
}

fn is_empty(value: &Static) -> bool {
    matches!(value, Static::Array(elements) if elements.is_empty())
}

fn shown_intrinsic(
    values: &SpanRef<'_, '_>,
    intrinsic: Intrinsic,
    cursor: EventLinkCursor,
) -> Option<AnyValue> {
    let value = match intrinsic {
        Intrinsic::Name
        | Intrinsic::Duration
        | Intrinsic::SpanId
        | Intrinsic::TraceId
        | Intrinsic::TraceDuration
        | Intrinsic::RootName
        | Intrinsic::RootService => return None,
        Intrinsic::EventName | Intrinsic::EventTimeSinceStart => {
            values.event_intrinsic(cursor.event.unwrap_or(0), intrinsic)?
        }
        Intrinsic::LinkTraceId | Intrinsic::LinkSpanId => {
            values.link_intrinsic(cursor.link.unwrap_or(0), intrinsic)?
        }
        of_span => values.intrinsic(of_span)?,
    };
    Some(to_any_value(&value))
}

/// The value as a message. Keywords and durations become text.
pub fn to_any_value(value: &Static) -> AnyValue {
    let value = match value {
        Static::Int(number) => Value::IntValue(*number),
        Static::Float(number) => Value::DoubleValue(*number),
        Static::Bool(truth) => Value::BoolValue(*truth),
        Static::String(text) => Value::StringValue(String::from(&**text)),
        other => Value::StringValue(other.to_string()),
    };
    AnyValue { value: Some(value) }
}
