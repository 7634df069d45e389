//! Examples of what the scan accepts and rejects.

use super::*;
use crate::wire::{
    bytes_field, put_bytes_field, put_fixed64_field, put_len_header, put_varint_field,
};

const TRACE: [u8; 16] = [7; 16];

fn span_with_ids(trace_id: &[u8], span_id: &[u8]) -> Vec<u8> {
    [bytes_field(1, trace_id), bytes_field(2, span_id)].concat()
}

fn valid_span(n: u8) -> Vec<u8> {
    span_with_ids(&TRACE, &[n; 8])
}

/// A valid span with more fields.
fn span(rest: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = valid_span(1);
    rest(&mut out);
    out
}

fn wrap_in_request(resource: Option<&[u8]>, scope: Option<&[u8]>, spans: &[Vec<u8>]) -> Bytes {
    let mut scope_spans: Vec<u8> = spans.iter().flat_map(|span| bytes_field(2, span)).collect();
    if let Some(scope) = scope {
        put_bytes_field(&mut scope_spans, 1, scope);
    }
    let mut resource_spans = bytes_field(2, &scope_spans);
    if let Some(resource) = resource {
        put_bytes_field(&mut resource_spans, 1, resource);
    }
    bytes_field(1, &resource_spans).into()
}

fn scan_valid(body: impl Into<Bytes>) -> ScannedRequest {
    scan(&body.into(), &ScanLimits::default()).unwrap()
}

fn reasons(body: &Bytes) -> Vec<(RejectReason, u64)> {
    scan_valid(body.clone()).rejected.iter().map(|(reason, spans, _)| (reason, spans)).collect()
}

fn rejection_reason(bad: Vec<u8>) -> RejectReason {
    let scan = scan_valid(wrap_in_request(None, None, &[valid_span(1), bad, valid_span(2)]));
    assert_eq!(scan.spans.len(), 2, "its neighbours stay");
    let all: Vec<_> = scan.rejected.iter().collect();
    assert_eq!(all.len(), 1);
    all[0].0
}

/// An attribute whose value is `depth` arrays inside each other, around an empty value.
fn nested_attribute(depth: usize) -> Vec<u8> {
    // lengths[i]: content length of the value at distance i from the innermost.
    let mut lengths = vec![0usize];
    for i in 1..depth {
        let array = crate::wire::bytes_field_len(1, lengths[i - 1]);
        lengths.push(crate::wire::bytes_field_len(5, array));
    }
    let mut out = Vec::new();
    put_bytes_field(&mut out, 1, b"k");
    put_len_header(&mut out, 2, lengths[depth - 1]);
    for i in (1..depth).rev() {
        put_len_header(&mut out, 5, crate::wire::bytes_field_len(1, lengths[i - 1]));
        put_len_header(&mut out, 1, lengths[i - 1]);
    }
    out
}

#[test]
fn ids_are_checked() {
    assert_eq!(rejection_reason(span_with_ids(&[7; 15], &[1; 8])), RejectReason::InvalidTraceId);
    assert_eq!(rejection_reason(span_with_ids(&[0; 16], &[1; 8])), RejectReason::InvalidTraceId);
    assert_eq!(rejection_reason(span_with_ids(&[], &[1; 8])), RejectReason::InvalidTraceId);
    assert_eq!(rejection_reason(span_with_ids(&TRACE, &[1; 7])), RejectReason::InvalidSpanId);
    assert_eq!(rejection_reason(span_with_ids(&TRACE, &[0; 8])), RejectReason::InvalidSpanId);
    let parent = span(|out| put_bytes_field(out, 4, &[1; 3]));
    assert_eq!(rejection_reason(parent), RejectReason::InvalidSpanId);
    let linked = span(|out| put_bytes_field(out, 13, &bytes_field(1, &[1; 4])));
    assert_eq!(rejection_reason(linked), RejectReason::InvalidLink);
}

#[test]
fn strings_are_checked_all_the_way_down() {
    let event = bytes_field(3, &bytes_field(2, &bytes_field(1, b"\xff")));
    assert_eq!(
        rejection_reason(span(|out| put_bytes_field(out, 11, &event))),
        RejectReason::NotUtf8
    );
    // Bytes values need not be text.
    let pair = bytes_field(2, &bytes_field(7, b"\xff"));
    let body = wrap_in_request(None, None, &[span(|out| put_bytes_field(out, 9, &pair))]);
    assert_eq!(reasons(&body), []);
}

#[test]
fn wrong_types_and_broken_framing_reject_one_span() {
    let wrong = span(|out| put_varint_field(out, 7, 1));
    assert_eq!(rejection_reason(wrong), RejectReason::Malformed);
    let wrong = span(|out| put_fixed64_field(out, 9, 1));
    assert_eq!(rejection_reason(wrong), RejectReason::Malformed);
    assert_eq!(rejection_reason(vec![0x0a]), RejectReason::Malformed);
}

#[test]
fn nesting_depth_is_limited() {
    let with = |depth| span(|out| put_bytes_field(out, 9, &nested_attribute(depth)));
    assert_eq!(reasons(&wrap_in_request(None, None, &[with(32)])), []);
    assert_eq!(reasons(&wrap_in_request(None, None, &[with(33)])), [(RejectReason::TooDeep, 1)]);
    assert_eq!(rejection_reason(with(200_000)), RejectReason::TooDeep);
    let limits = ScanLimits { depth_max: u32::MAX, ..ScanLimits::default() };
    let scan = scan(&wrap_in_request(None, None, &[with(64), with(65)]), &limits).unwrap();
    assert_eq!((scan.spans.len(), scan.rejected.total()), (1, 1));
}

#[test]
fn parts_and_bytes_are_bounded() {
    let limits = ScanLimits {
        attributes_max: 2,
        events_max: 1,
        links_max: 0,
        span_bytes_max: 100,
        ..ScanLimits::default()
    };
    let with = |field, count| span(|out| (0..count).for_each(|_| put_bytes_field(out, field, b"")));
    let large = span(|out| put_bytes_field(out, 5, &[b'a'; 80]));
    let spans = [with(9, 2), with(9, 3), with(11, 1), with(11, 2), with(13, 0), with(13, 1), large];
    let scanned = scan(&wrap_in_request(None, None, &spans), &limits).unwrap();
    assert_eq!(scanned.spans.len(), 3);
    let rejected: Vec<_> = scanned.rejected.iter().map(|(r, n, _)| (r, n)).collect();
    assert_eq!(rejected, [(RejectReason::TooMany, 3), (RejectReason::TooLarge, 1)]);

    let body = wrap_in_request(None, None, &[valid_span(1)]);
    let limits = ScanLimits { request_bytes_max: body.len() - 1, ..ScanLimits::default() };
    assert!(matches!(scan(&body, &limits), Err(ModelError::TooLarge { .. })));
}

#[test]
fn a_bad_resource_or_scope_rejects_its_spans() {
    let bad = bytes_field(1, &bytes_field(1, b"\xff"));
    let spans = [valid_span(1), valid_span(2)];
    assert_eq!(reasons(&wrap_in_request(Some(&bad), None, &spans)), [(RejectReason::NotUtf8, 2)]);
    assert_eq!(
        reasons(&wrap_in_request(None, Some(b"\x0a\x01\xff"), &spans)),
        [(RejectReason::NotUtf8, 2)]
    );
    assert_eq!(
        reasons(&wrap_in_request(None, Some(b"\x0a"), &spans)),
        [(RejectReason::Malformed, 2)]
    );
    assert_eq!(reasons(&wrap_in_request(Some(b"\x10\x07"), Some(b""), &spans)), []);
}

#[test]
fn broken_framing_around_spans_is_an_error() {
    for body in [&b"\x0a\x05"[..], b"\x08\x01", b"\x0a\x01\x12", b"\x0a\x03\x12\x01\x12", b"hello"]
    {
        let result = scan(&Bytes::copy_from_slice(body), &ScanLimits::default());
        assert!(matches!(result, Err(ModelError::Request(_))), "{body:?}");
    }
}

#[test]
fn unknown_fields_are_ignored() {
    let mut body = wrap_in_request(None, None, &[valid_span(1)]).to_vec();
    put_bytes_field(&mut body, 1, &bytes_field(1001, b"\xff\xff"));
    put_varint_field(&mut body, 77, 1);
    let scan = scan_valid(body);
    assert_eq!((scan.spans.len(), scan.rejected.total()), (1, 0));
    assert_eq!(scan.resources.len(), 1, "a resource without spans is not filed");
}

#[test]
fn spans_of_instrumentation_libraries_are_found_where_there_are_no_scopes() {
    let library_spans = [bytes_field(1, b"\x0a\x03lib"), bytes_field(2, &valid_span(1))].concat();
    let mut resource_spans = bytes_field(1000, &library_spans);
    let old = scan_valid(bytes_field(1, &resource_spans));
    assert_eq!((old.spans.len(), &old.scopes[0].message[..]), (1, &b"\x0a\x03lib"[..]));
    assert_eq!(old.span_bytes(&old.spans[0]), valid_span(1));
    // Both fields with the same spans.
    put_bytes_field(&mut resource_spans, 2, &library_spans);
    let both = scan_valid(bytes_field(1, &resource_spans));
    assert_eq!((both.spans.len(), both.rejected.total()), (1, 0));
}

#[test]
fn invalid_utf8_is_repaired_in_every_string() {
    // Keys and values of attributes, the name of an event, the trace state of a link, a status
    // message, a span's name.
    let text = |bytes: &[u8]| {
        let pair = [bytes_field(1, bytes), bytes_field(2, &bytes_field(1, bytes))].concat();
        let list = bytes_field(2, &bytes_field(6, &bytes_field(1, &pair)));
        let span = span(|out| {
            put_bytes_field(out, 5, bytes);
            put_bytes_field(out, 9, &pair);
            put_bytes_field(out, 9, &list);
            put_bytes_field(out, 11, &[bytes_field(2, bytes), bytes_field(3, &pair)].concat());
            put_bytes_field(out, 13, &[bytes_field(3, bytes), bytes_field(4, &pair)].concat());
            put_bytes_field(out, 15, &bytes_field(2, bytes));
        });
        let scope = [bytes_field(1, bytes), bytes_field(3, &pair)].concat();
        wrap_in_request(Some(&bytes_field(1, &pair)), Some(&scope), &[span])
    };
    let bad = text(b"caf\xc3");
    assert_eq!(reasons(&bad), [(RejectReason::NotUtf8, 1)]);
    assert_eq!(repair_utf8(&bad), text("caf\u{fffd}".as_bytes()));
    // Long enough that the repair makes the length varint grow.
    let long = |end: &[u8]| text(&[&[b'a'; 125], end].concat());
    assert_eq!(repair_utf8(&long(b"\xff")), long("\u{fffd}".as_bytes()));
}

#[test]
fn spans_keep_their_resource_and_scope() {
    let spans = [valid_span(1), valid_span(2)];
    let scanned = scan_valid(wrap_in_request(Some(b"\x10\x07"), Some(b"\x0a\x01n"), &spans));
    assert_eq!(scanned.spans.len(), 2);
    assert_eq!(&scanned.resources[0].message[..], b"\x10\x07");
    assert_eq!(&scanned.scopes[0].message[..], b"\x0a\x01n");
    assert_eq!(scanned.span_bytes(&scanned.spans[1]), valid_span(2));
}
