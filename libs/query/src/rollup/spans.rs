//! Computes rollups from decoded traces: those for which an index is not sufficient, and those with
//! spans in several places.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::Trace;
use clew_model::otlp::AnyValueView;
use clew_model::wire::WireError;
use clew_rollup::{PEER_ATTRIBUTES, RollupBuilder, RollupParent, RollupSpan, UninstrumentedPeer};
use clew_traceql::plan::AttributeScope;

use crate::eval::structure;
use crate::eval::trace_view::{SpanRef, TraceView, span_values};

/// Counts a whole, merged trace.
///
/// # Errors
/// [`WireError`] if its bytes are damaged.
pub fn count_trace(trace: &Trace, counter: &mut RollupBuilder) -> Result<(), WireError> {
    let view = TraceView::new(trace)?;
    let mut spans = Vec::with_capacity(trace.spans.len());
    // Each resource is read once: it may have thousands of attributes.
    let mut services = BTreeMap::new();
    for (at, record) in trace.spans.iter().enumerate() {
        let Some(values) = span_values(&view, at) else { continue };
        let service = *services
            .entry(Arc::as_ptr(&record.resource))
            .or_insert_with(|| counter.service_of_resource(&record.resource.bytes));
        let (span, period) = (values.span(), values.period());
        let mut span = RollupSpan {
            service,
            name: counter.operation(span.name),
            kind: known_or_zero(span.kind, KINDS),
            status: known_or_zero(span.status_code, STATUSES),
            start: period.start,
            nanos: period.nanos(),
            bytes: record.bytes.len() as u64,
            parent: to_rollup_parent(view.structure().span_parent(at)),
            peer: None,
        };
        if span.is_call() {
            span.peer = uninstrumented_peer(&values, counter);
        }
        spans.push(span);
    }
    counter.add_trace(&spans);
    view.check()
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

fn uninstrumented_peer(
    span: &SpanRef<'_, '_>,
    counter: &mut RollupBuilder,
) -> Option<UninstrumentedPeer> {
    let mut best: Option<(usize, String)> = None;
    span.each_attribute(AttributeScope::Span, &mut |pair| {
        let rank = PEER_ATTRIBUTES.iter().position(|(key, _)| *key == pair.key);
        if let (Some(rank), AnyValueView::String(name)) = (rank, pair.value)
            && !name.is_empty()
            && best.as_ref().is_none_or(|(first, least)| (rank, name) < (*first, least.as_str()))
        {
            best = Some((rank, name.to_owned()));
        }
    });
    best.map(|(rank, name)| UninstrumentedPeer {
        connection: PEER_ATTRIBUTES[rank].1,
        name: counter.intern_text(&name),
    })
}
