//! Laws of scanning a request.

use bytes::Bytes;
use clew_model::otlp::view::{AnyValueView, KeyValueView, array_elements, list_entries};
use clew_model::otlp::{RejectReason, ScanLimits, ScannedRequest, SpanView, scan};
use clew_model::wire::put_bytes_field;
use proptest::prelude::*;

use crate::generate::{KeyValue, Resource, TestValue, protobuf, protobuf_with, request, span};

fn scan_bytes(bytes: Vec<u8>) -> ScannedRequest {
    scan(&Bytes::from(bytes), &ScanLimits::default()).unwrap()
}

fn span_count(request: &[Resource]) -> usize {
    request.iter().flat_map(|r| &r.scopes).map(|s| s.spans.len()).sum()
}

fn read_pair(pair: KeyValueView<'_>) -> KeyValue {
    KeyValue { key: pair.key.to_owned(), value: read_value(pair.value) }
}

fn read_value(value: AnyValueView<'_>) -> TestValue {
    match value {
        AnyValueView::Empty => TestValue::Empty,
        AnyValueView::String(text) => TestValue::Text(text.to_owned()),
        AnyValueView::Bool(value) => TestValue::Bool(value),
        AnyValueView::Int(value) => TestValue::Int(value),
        AnyValueView::Double(value) => TestValue::Double(value),
        AnyValueView::Bytes(bytes) => TestValue::Bytes(bytes.to_vec()),
        AnyValueView::Array(raw) => {
            TestValue::Array(array_elements(raw).flatten().map(read_value).collect())
        }
        AnyValueView::KeyValueList(raw) => {
            TestValue::List(list_entries(raw).flatten().map(read_pair).collect())
        }
    }
}

proptest! {
    #[test]
    fn a_good_request_is_accepted_whole(request in request()) {
        let scan = scan_bytes(protobuf(&request));
        prop_assert_eq!(scan.rejected.message(), "");
        let sent = request.iter().flat_map(|r| &r.scopes).flat_map(|s| &s.spans);
        let sent: Vec<Vec<u8>> = sent.map(|span| span.protobuf()).collect();
        let found: Vec<Vec<u8>> =
            scan.spans.iter().map(|span| scan.span_bytes(span).to_vec()).collect();
        prop_assert_eq!(found, sent);
        for span in &scan.spans {
            let view = SpanView::parse(scan.span_bytes(span)).unwrap();
            prop_assert_eq!(view.trace(), Some(span.trace_id));
        }
    }

    #[test]
    fn attribute_values_are_read_as_they_were_sent(span in span()) {
        let bytes = span.protobuf();
        let view = SpanView::parse(&bytes).unwrap();
        let found: Vec<_> = view.attributes().map(|pair| read_pair(pair.unwrap())).collect();
        // As text, because NaN does not equal itself.
        prop_assert_eq!(format!("{found:?}"), format!("{:?}", span.attributes));
    }

    #[test]
    fn bad_spans_are_counted_and_their_neighbours_stay(request in request()) {
        let mut no_trace_id = Vec::new();
        put_bytes_field(&mut no_trace_id, 2, &[1; 8]);
        let mut no_span_id = Vec::new();
        put_bytes_field(&mut no_span_id, 1, &[1; 16]);
        let mut not_text = no_span_id.clone();
        put_bytes_field(&mut not_text, 2, &[1; 8]);
        put_bytes_field(&mut not_text, 5, b"\xc0");
        let extra = [no_trace_id, no_span_id, not_text, vec![0x08]];
        let scan = scan_bytes(protobuf_with(&request, &extra));
        prop_assert_eq!(scan.spans.len(), span_count(&request));
        let scopes = request.iter().map(|r| r.scopes.len() as u64).sum::<u64>();
        let counts: Vec<_> = scan.rejected.iter().map(|(reason, n, _)| (reason, n)).collect();
        let reasons = [
            RejectReason::InvalidTraceId,
            RejectReason::InvalidSpanId,
            RejectReason::NotUtf8,
            RejectReason::Malformed,
        ];
        let expected: Vec<_> = if scopes == 0 {
            Vec::new()
        } else {
            reasons.into_iter().map(|reason| (reason, scopes)).collect()
        };
        prop_assert_eq!(counts, expected);
        prop_assert_eq!(scan.rejected.total(), scopes * 4);
    }
}
