//! Splitting a scanned request by destination.

use super::{ScannedRequest, ScannedSpan};
use crate::TraceId;
use crate::otlp::envelope::{CHILDREN, RESOURCES, put_message, put_schema_url};
use crate::wire::{begin_message, end_message, put_bytes_field};

/// Re-encodes the accepted spans of `scan` as one `TracesData` for each of `destination_count`
/// destinations. `pick` names the destination of a trace, counted from 0; larger numbers are
/// clamped to the last one.
///
/// Each destination gets its spans in the order sent, and a resource or scope once for each
/// occurrence in the request that has spans for it. The message of a destination without spans is
/// empty. Fields of `ResourceSpans` and `ScopeSpans` that the schema does not know are dropped.
pub fn regroup(
    scan: &ScannedRequest,
    pick: impl Fn(TraceId) -> usize,
    destination_count: usize,
) -> Vec<Vec<u8>> {
    let Some(last) = destination_count.checked_sub(1) else { return Vec::new() };
    let mut destinations = vec![Vec::new(); destination_count];
    for span in &scan.spans {
        destinations[pick(span.trace_id).min(last)].push(*span);
    }
    destinations.iter().map(|spans| encode(scan, spans)).collect()
}

fn encode(scan: &ScannedRequest, spans: &[ScannedSpan]) -> Vec<u8> {
    let mut out = Vec::new();
    for resource_run in spans.chunk_by(|a, b| a.resource == b.resource) {
        let resource = &scan.resources[resource_run[0].resource as usize];
        let resource_start = begin_message(&mut out, RESOURCES);
        put_message(&mut out, &resource.message);
        for scope_run in resource_run.chunk_by(|a, b| a.scope == b.scope) {
            let scope = &scan.scopes[scope_run[0].scope as usize];
            let scope_start = begin_message(&mut out, CHILDREN);
            put_message(&mut out, &scope.message);
            for span in scope_run {
                put_bytes_field(&mut out, CHILDREN, scan.span_bytes(span));
            }
            put_schema_url(&mut out, &scope.schema_url);
            end_message(&mut out, scope_start);
        }
        put_schema_url(&mut out, &resource.schema_url);
        end_message(&mut out, resource_start);
    }
    out
}
