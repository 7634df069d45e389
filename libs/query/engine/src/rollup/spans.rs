//! Computes rollups from decoded traces: those for which an index is not sufficient, and those with
//! spans in several sources.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::Trace;
use clew_model::otlp::weight_from_trace_state;
use clew_model::semconv::peer_attribute_position;
use clew_model::wire::WireError;
use clew_rollup::{
    AttributeColumns, RollupBuilder, RollupField, RollupParent, RollupSpan, SpanTraits,
};
use clew_traceql::{AttributeScope, Static};

use super::failures::read_errors;
use crate::eval::structure;
use crate::eval::trace_view::{SpanRef, TraceView, span_values};

/// Counts a whole, merged trace.
///
/// # Errors
/// [`WireError`] if its bytes are damaged.
pub fn count_trace(trace: &Trace, builder: &mut RollupBuilder) -> Result<(), WireError> {
    count_trace_with_logs(trace, None, builder)
}

/// The same with the carriers of its log records, which may name its failures.
///
/// # Errors
/// [`WireError`] if its bytes are damaged.
pub fn count_trace_with_logs(
    trace: &Trace,
    carriers: Option<&Trace>,
    builder: &mut RollupBuilder,
) -> Result<(), WireError> {
    let view = TraceView::new(trace)?;
    let spans = rollup_spans(trace, &view, builder);
    if builder.needs_error_details(&spans) {
        let (ids, mut errors) = read_errors(trace, &view, builder);
        carriers.into_iter().for_each(|carriers| errors.add_carriers(carriers));
        builder.add_failed_trace(&spans, &ids, &errors);
    } else {
        builder.add_trace(&spans);
    }
    view.check()
}

/// The spans of a trace as rollups see them, in the same order.
pub(super) fn rollup_spans(
    trace: &Trace,
    view: &TraceView<'_>,
    builder: &mut RollupBuilder,
) -> Vec<RollupSpan> {
    let mut spans = Vec::with_capacity(trace.spans.len());
    // Each resource is read once: it may have thousands of attributes.
    let mut resources = BTreeMap::new();
    let (fields, mut attributes) = (builder.fields(), AttributeColumns::new(trace.spans.len()));
    for (at, record) in trace.spans.iter().enumerate() {
        let Some(values) = span_values(view, at) else { continue };
        let resource = *resources
            .entry(Arc::as_ptr(&record.resource))
            .or_insert_with(|| builder.resource(&record.resource.bytes));
        let (span, period) = (values.span(), values.period());
        let mut span = RollupSpan {
            service: resource.service,
            name: builder.operation(span.name),
            kind: known_or_zero(span.kind, KINDS),
            status: known_or_zero(span.status_code, STATUSES),
            start: period.start,
            nanos: period.nanos(),
            bytes: record.bytes.len() as u64,
            parent: to_rollup_parent(view.structure().span_parent(at)),
            peer: None,
            dimensions: None,
            traits: SpanTraits::default(),
        };
        read_attributes(&values, at, &fields, &mut attributes, builder);
        if span.is_call() {
            attributes.set_scope(&record.scope.bytes, [at]);
        }
        builder.complete_span(&mut span, resource, &attributes, at);
        spans.push(span);
    }
    spans
}

/// Number of span kinds and status codes in OTLP.
const KINDS: u8 = 6;
const STATUSES: u8 = 3;

/// Unknown numbers become 0, as in indexes.
fn known_or_zero(number: i32, count: u8) -> u8 {
    u8::try_from(number).ok().filter(|number| *number < count).unwrap_or(0)
}

pub(super) const fn to_rollup_parent(parent: structure::SpanParent) -> RollupParent {
    match parent {
        structure::SpanParent::Root => RollupParent::Root,
        structure::SpanParent::Missing => RollupParent::Missing,
        structure::SpanParent::Span(at) => RollupParent::Span(at),
    }
}

fn read_attributes(
    span: &SpanRef<'_, '_>,
    number: usize,
    fields: &[RollupField],
    attributes: &mut AttributeColumns,
    builder: &mut RollupBuilder,
) {
    let others = &fields[fields.partition_point(RollupField::names_peer)..];
    let mut set = |attribute: Option<&str>, value: &dyn Fn() -> Option<Static>| {
        let peer = attribute.and_then(|name| peer_attribute_position(name.as_bytes()));
        let fields = if peer.is_some() { fields } else { others };
        for field in fields.iter().filter(|field| field.attribute.as_deref() == attribute) {
            if let Some(value) = builder.attribute_value(field, value().as_ref()) {
                attributes.set(field, number, value, builder);
            }
        }
    };
    set(None, &|| weight_from_trace_state(span.span().trace_state).map(Static::Float));
    span.each_attribute(AttributeScope::Span, &mut |pair| {
        set(Some(pair.key), &|| RollupBuilder::scalar(pair.value))
    });
}
