//! Estimates how much memory traces and responses need: structures, strings, and the overhead of
//! the allocator.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_model::Trace;
use clew_model::trace::SpanRecord;
use clew_proto::common::v1::any_value::Value;
use clew_proto::common::v1::{AnyValue, KeyValue};
use clew_proto::query::v1::{FoundTrace, SearchResponse};
use clew_proto::tempopb::{ServiceStatsEntry, Span, SpanSet, TraceSearchMetadata};
use prost::Message;

use crate::plan::SearchPlan;
use crate::search::highlight::HIGHLIGHT_BYTES;

/// Average overhead of an allocation.
const ALLOCATION: usize = 16;

/// The fixed part of an entry in a search response.
const FOUND_TRACE: usize =
    size_of::<FoundTrace>() + size_of::<TraceSearchMetadata>() + 2 * ALLOCATION;

/// A service of a trace, without the bytes of its name.
const SERVICE: usize = size_of::<ServiceStatsEntry>() + 2 * ALLOCATION;

/// The assumed number of services in a trace, until its entry is built and measured.
const SERVICES_EXPECTED: usize = 6;

/// A shown attribute whose value is not known yet.
const ATTRIBUTE: usize = size_of::<KeyValue>() + 3 * ALLOCATION + 16;

/// Approximate size of a span that is decoded for evaluation.
const DECODED_SPAN: u64 = 1_000;

/// Approximate size of this many decoded spans.
pub(crate) fn decoded_bytes(spans: u64) -> u64 {
    spans.saturating_mul(DECODED_SPAN)
}

/// Size of the traces in a search response.
pub fn response_bytes(response: &SearchResponse) -> u64 {
    let ids = (response.split_candidates.len() + size_of_val(&*response.split_extents)) as u64;
    response.traces.iter().map(found_trace_bytes).sum::<u64>().saturating_add(ids)
}

pub fn traces_bytes(traces: &[Trace]) -> u64 {
    let spans = traces.iter().flat_map(|trace| &trace.spans);
    spans.map(|span| (span.bytes.len() + size_of::<SpanRecord>()) as u64).sum()
}

/// Size of the resources and scopes when each trace is encoded by itself. In a source, all traces
/// share them.
pub fn envelope_bytes(traces: &[Trace]) -> u64 {
    let mut bytes = 0;
    for trace in traces {
        let (mut resources, mut scopes) = (BTreeSet::new(), BTreeSet::new());
        for SpanRecord { resource, scope, .. } in &trace.spans {
            if scopes.insert((Arc::as_ptr(resource), Arc::as_ptr(scope))) {
                bytes += scope.bytes.len() + scope.schema_url.len();
                if resources.insert(Arc::as_ptr(resource)) {
                    bytes += resource.bytes.len() + resource.schema_url.len();
                }
            }
        }
    }
    bytes as u64
}

/// Size of an entry in a search response.
pub(crate) fn found_trace_bytes(found: &FoundTrace) -> u64 {
    u64::from(if found.memory_bytes > 0 { found.memory_bytes } else { measure_found_trace(found) })
}

/// Visits everything that an entry has allocated. That is only cheap while it is in the CPU's cache,
/// so the result is kept in the entry.
pub(crate) fn measure_found_trace(found: &FoundTrace) -> u32 {
    let mut bytes = FOUND_TRACE;
    if let Some(metadata) = &found.metadata {
        let texts = [&metadata.trace_id, &metadata.root_service_name, &metadata.root_trace_name];
        bytes += texts.into_iter().map(|text| string_bytes(text)).sum::<usize>();
        // Names are not shared if the entry came from another node.
        bytes += metadata.service_stats.iter().map(|of| SERVICE + of.name.len()).sum::<usize>();
        bytes += metadata.span_sets.iter().map(spanset_bytes).sum::<usize>();
    }
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

/// Expected size of the entry for a trace with this many spans.
pub(crate) fn estimate_result_bytes(plan: &SearchPlan, spans: u32) -> u64 {
    let fixed = FOUND_TRACE + size_of::<SpanSet>() + SERVICES_EXPECTED * SERVICE + 7 * ALLOCATION;
    let shown = plan.spans_per_spanset().min(spans as usize);
    let span = size_of::<Span>()
        + 4 * ALLOCATION
        + plan.shown().len() * ATTRIBUTE
        + plan.highlighter().matches_max() * HIGHLIGHT_BYTES;
    (fixed + shown.saturating_mul(span)) as u64
}

fn spanset_bytes(set: &SpanSet) -> usize {
    let span = |span: &Span| {
        size_of::<Span>()
            + string_bytes(&span.span_id)
            + string_bytes(&span.name)
            + attributes_bytes(&span.attributes)
    };
    size_of::<SpanSet>()
        + set.spans.iter().map(span).sum::<usize>()
        + attributes_bytes(&set.attributes)
}

pub(crate) fn attributes_bytes(pairs: &[KeyValue]) -> usize {
    let value = |value: &AnyValue| match &value.value {
        Some(Value::StringValue(value)) => string_bytes(value),
        Some(Value::ArrayValue(_) | Value::KvlistValue(_) | Value::BytesValue(_)) => {
            2 * value.encoded_len()
        }
        _ => 0,
    };
    let pair = |pair: &KeyValue| {
        size_of::<KeyValue>() + string_bytes(&pair.key) + pair.value.as_ref().map_or(0, value)
    };
    pairs.iter().map(pair).sum()
}

fn string_bytes(text: &str) -> usize {
    if text.is_empty() { 0 } else { text.len() + ALLOCATION }
}
