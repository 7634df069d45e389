//! OTLP requests in JSON and protobuf. The property tests of `clew-model` include this file, too.

use bytes::Bytes;
use clew_model::otlp::envelope::{CHILDREN, RESOURCES, put_message, put_schema_url};
use clew_model::otlp::plain_json::format_value;
use clew_model::otlp::request::ScannedEnvelope;
use clew_model::otlp::{
    AnyValueView, IdStyle, ScanLimits, ScannedRequest, SpanView, json_to_protobuf, scan,
    unwrap_trace_response, write_resource_spans_json_as,
};
use clew_model::wire::put_bytes_field;
use clew_model::{Trace, TraceId};

/// Any bytes as OTLP/JSON: what is read can be scanned.
pub(crate) fn otlp_json(data: &[u8]) {
    if let Ok(protobuf) = json_to_protobuf(data, &ScanLimits::default()) {
        // Known fields were written with their own types, so the framing holds.
        scan(&Bytes::from(protobuf.clone()), &ScanLimits::default()).unwrap();
        otlp_scan(&protobuf);
    }
}

/// Any bytes as a protobuf request: what the scan accepts, all later stages can read.
pub(crate) fn otlp_scan(data: &[u8]) {
    let body = unwrap_trace_response(Bytes::copy_from_slice(data));
    let _ = Trace::decode(&body);
    let Ok(scanned) = scan(&body, &ScanLimits::default()) else { return };
    for span in &scanned.spans {
        check_span_fields(scanned.span_bytes(span), span.trace_id);
    }
    let traces = accepted_traces(&scanned);
    assert_eq!(traces.iter().map(|trace| trace.spans.len()).sum::<usize>(), scanned.spans.len());
    traces.into_iter().for_each(check_trace_round_trip);
}

/// What a later stage reads of a request: its accepted spans, encoded again and decoded.
pub(crate) fn accepted_traces(scanned: &ScannedRequest) -> Vec<Trace> {
    let wrap = |envelope: &ScannedEnvelope, child: &[u8]| {
        let mut out = Vec::new();
        put_message(&mut out, &envelope.message);
        put_bytes_field(&mut out, CHILDREN, child);
        put_schema_url(&mut out, &envelope.schema_url);
        out
    };
    let mut request = Vec::new();
    for span in &scanned.spans {
        let scope_spans = wrap(&scanned.scopes[span.scope as usize], scanned.span_bytes(span));
        let resource_spans = wrap(&scanned.resources[span.resource as usize], &scope_spans);
        put_bytes_field(&mut request, RESOURCES, &resource_spans);
    }
    Trace::decode(&Bytes::from(request)).unwrap()
}

fn check_span_fields(raw: &[u8], id: TraceId) {
    let span = SpanView::parse(raw).unwrap();
    assert_eq!(span.trace(), Some(id));
    assert!(span.span().is_some());
    let mut attributes: Vec<_> = span.attributes().map(Result::unwrap).collect();
    for event in span.events() {
        attributes.extend(event.unwrap().attributes().map(Result::unwrap));
    }
    for link in span.links() {
        attributes.extend(link.unwrap().attributes().map(Result::unwrap));
    }
    for attribute in attributes {
        let json = format_value(attribute.value).unwrap();
        assert_eq!(json == "null", attribute.value == AnyValueView::Empty);
    }
}

fn check_trace_round_trip(trace: Trace) {
    let mut merged = Trace::merge([trace.clone(), trace]).unwrap();
    let summary = merged.summary();
    assert!(summary.start <= summary.end);
    let encoded = Bytes::from(merged.encode());
    let decoded = Trace::merge(Trace::decode(&encoded).unwrap()).unwrap();
    assert_eq!(decoded, merged);
    merged.unshare_span_ids();
    let mut json = String::from("{\"resourceSpans\":");
    write_resource_spans_json_as(&merged, IdStyle::Hex, &mut json).unwrap();
    json.push('}');
    serde_json::from_str::<serde::de::IgnoredAny>(&json).unwrap();
}
