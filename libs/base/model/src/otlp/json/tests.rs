//! Examples of OTLP/JSON, as the specification and real senders write it.

use super::*;
use crate::otlp::request::{RejectReason, scan};
use crate::otlp::view::{AnyValueView, SpanView, array_elements, list_entries};

const ID: &str = r#""traceId":"5B8EFFF798038103D269B633813FC60C","spanId":"eee19b7ec3c1b174""#;

fn convert(body: &str) -> Result<Vec<u8>, ModelError> {
    json_to_protobuf(body.as_bytes(), &ScanLimits::default())
}

/// The only span of a request whose span has `fields` beside its IDs.
fn span(fields: &str) -> Vec<u8> {
    let body =
        format!(r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{{{ID},{fields}}}]}}]}}]}}"#);
    let scanned = scan(&convert(&body).unwrap().into(), &ScanLimits::default()).unwrap();
    assert_eq!(scanned.rejected.message(), "");
    scanned.span_bytes(&scanned.spans[0]).to_vec()
}

fn error_message(fields: &str) -> String {
    let body =
        format!("{{\"resourceSpans\":[{{\"scopeSpans\":[\n{{\"spans\":[{{{fields}}}]}}]}}]}}");
    match convert(&body) {
        Err(ModelError::Json { message, line: 2, .. }) => message,
        other => panic!("{other:?}"),
    }
}

fn first_value(fields: &str) -> String {
    let bytes = span(&format!(r#""attributes":[{{"key":"k","value":{fields}}}]"#));
    let view = SpanView::parse(&bytes).unwrap();
    let pair = view.attributes().next().unwrap().unwrap();
    assert_eq!(pair.key, "k");
    format!("{:?}", pair.value)
}

#[test]
fn every_scalar_type_is_transcoded() {
    let bytes = span(
        r#""parent_span_id":"EEE19B7EC3C1B173","name":"I am a span","kind":"SPAN_KIND_SERVER",
        "startTimeUnixNano":"1544712660000000000","end_time_unix_nano":1544712661000000000,
        "flags":257,"status":{"code":"2","message":"no"},"traceState":null,"unknown":[{"a":[1]}]"#,
    );
    let view = SpanView::parse(&bytes).unwrap();
    assert_eq!(view.trace().unwrap().to_string(), "5b8efff798038103d269b633813fc60c");
    assert_eq!(view.parent().unwrap().to_string(), "eee19b7ec3c1b173");
    assert_eq!((view.name, view.kind, view.status_code), ("I am a span", 2, 2));
    assert_eq!(view.start_unix_nanos, 1_544_712_660_000_000_000);
    assert_eq!(view.end_unix_nanos, 1_544_712_661_000_000_000);
    assert_eq!(view.status_message, "no");
}

#[test]
fn other_spellings_are_understood() {
    let body = r#"{"batches":[{"instrumentationLibrarySpans":[{"instrumentationLibrary":{"name":"lib"},
        "spans":[{"TraceID":"W47/95gDgQPSabYzgT/GDA==","spanId":"7uGbfsPBsXQ=","Name":"a",
        "parent_span_id":"7uGbfsPBsXM","kind":"server","status":{"code":"ERROR"}}]}]}]}"#;
    let scanned = scan(&convert(body).unwrap().into(), &ScanLimits::default()).unwrap();
    assert_eq!((scanned.spans.len(), scanned.rejected.message()), (1, String::new()));
    assert_eq!(&scanned.scopes[0].message[..], b"\x0a\x03lib");
    let view = SpanView::parse(scanned.span_bytes(&scanned.spans[0])).unwrap();
    assert_eq!(view.trace().unwrap().to_string(), "5b8efff798038103d269b633813fc60c");
    assert_eq!(view.span().unwrap().to_string(), "eee19b7ec3c1b174");
    assert_eq!(view.parent().unwrap().to_string(), "eee19b7ec3c1b173");
    assert_eq!((view.name, view.kind, view.status_code), ("a", 2, 2));
    // Hex digits that are too few for an ID are not read as base64.
    let short = body.replace("7uGbfsPBsXQ=", "eee19b7ec3c");
    let scanned = scan(&convert(&short).unwrap().into(), &ScanLimits::default()).unwrap();
    assert_eq!(scanned.rejected.count_for(RejectReason::InvalidSpanId), 1);
}

#[test]
fn attribute_values() {
    assert_eq!(first_value(r#"{"stringValue":""}"#), r#"String("")"#);
    assert_eq!(first_value(r#"{"boolValue":false}"#), "Bool(false)");
    assert_eq!(first_value(r#"{"intValue":"-5"}"#), "Int(-5)");
    assert_eq!(first_value(r#"{"intValue":0}"#), "Int(0)");
    assert_eq!(first_value(r#"{"intValue":1e3}"#), "Int(1000)");
    assert_eq!(first_value(r#"{"doubleValue":2}"#), "Double(2.0)");
    assert_eq!(first_value(r#"{"doubleValue":"-Infinity"}"#), "Double(-inf)");
    assert_eq!(first_value(r#"{"doubleValue":"1e-3"}"#), "Double(0.001)");
    assert_eq!(first_value(r#"{"bytesValue":"AP-_"}"#), "Bytes([0, 255, 191])");
    assert_eq!(first_value(r#"{"bytesValue":"AP8="}"#), "Bytes([0, 255])");
    assert_eq!(first_value("{}"), "Empty");
    assert_eq!(first_value("null"), "Empty");
    assert_eq!(first_value(r#"{"intValue":null}"#), "Empty");
}

#[test]
fn nested_values() {
    let bytes = span(
        r#""attributes":[{"key":"k","value":{"arrayValue":{"values":[{"intValue":1},null,
        {"kvlistValue":{"values":[{"key":"a","value":{"boolValue":true}}]}}]}}}]"#,
    );
    let view = SpanView::parse(&bytes).unwrap();
    let AnyValueView::Array(raw) = view.attributes().next().unwrap().unwrap().value else {
        panic!("no array");
    };
    let elements: Vec<_> = array_elements(raw).map(Result::unwrap).collect();
    assert_eq!(elements[..2], [AnyValueView::Int(1), AnyValueView::Empty]);
    let AnyValueView::KeyValueList(raw) = elements[2] else { panic!("no list") };
    let entry = list_entries(raw).next().unwrap().unwrap();
    assert_eq!((entry.key, entry.value), ("a", AnyValueView::Bool(true)));
}

#[test]
fn bad_ids_reject_one_span_only() {
    let body = format!(
        r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[
            {{{ID}}},{{"traceId":"xyz","spanId":"eee19b7ec3c1b174"}},
            {{"traceId":"5b8efff798038103d269b633813fc60c","spanId":"eee19b7ec3c1b17"}},
            {{"traceId":"5b8efff798038103d269b633813fc60c"}}]}}]}}]}}"#
    );
    let scan = scan(&convert(&body).unwrap().into(), &ScanLimits::default()).unwrap();
    assert_eq!(scan.spans.len(), 1);
    let rejected: Vec<_> = scan.rejected.iter().map(|(reason, n, _)| (reason, n)).collect();
    assert_eq!(rejected, [(RejectReason::InvalidTraceId, 1), (RejectReason::InvalidSpanId, 2)]);
}

#[test]
fn a_string_cut_inside_a_character_is_repaired() {
    let bytes = span(r#""name":"caf\u00e9 \ud83d""#);
    assert_eq!(SpanView::parse(&bytes).unwrap().name, "café \u{fffd}");
    let bytes = span(r#""name":"\ud83d\ude00""#);
    assert_eq!(SpanView::parse(&bytes).unwrap().name, "😀");
}

#[test]
fn errors_name_the_field_and_the_line() {
    assert_eq!(
        error_message(r#""startTimeUnixNano":-1"#),
        "invalid value: integer `-1`, expected an unsigned 64-bit integer (startTimeUnixNano)"
    );
    assert!(error_message(r#""name":5"#).ends_with("expected a string (name)"));
    assert!(error_message(r#""kind":"SPAN_KIND_SPAGHETTI""#).contains("(kind)"));
    assert!(error_message(r#""droppedLinksCount":4294967296"#).contains("(droppedLinksCount)"));
    assert!(error_message(r#""attributes":{}"#).ends_with("expected an array (attributes)"));
    assert!(error_message(r#""status":"ok""#).ends_with("expected an object (Status)"));
    assert!(error_message(r#""attributes":[{"value":{"intValue":1.5}}]"#).contains("(intValue)"));
    assert!(
        error_message(r#""attributes":[{"value":{"intValue":"9223372036854775808"}}]"#)
            .contains("int")
    );
    assert!(error_message(r#""attributes":[{"value":{"boolValue":1}}]"#).contains("true or false"));
    assert!(
        error_message(r#""attributes":[{"value":{"doubleValue":"inf"}}]"#).contains("a number")
    );
    assert!(
        error_message(r#""attributes":[{"value":{"bytesValue":"?"}}]"#).starts_with("bytesValue: ")
    );
    let long = error_message(&format!(r#""kind":"{}""#, "é".repeat(4000)));
    assert!(long.len() <= MESSAGE_BYTES_MAX + 3);
}

#[test]
fn bodies_that_are_not_requests_are_refused() {
    for body in ["", "null", "[]", "1", "{", "{} x", "{}\n{", "{}\n[]", "{\"resourceSpans\":1}"] {
        assert!(matches!(convert(body), Err(ModelError::Json { .. })), "{body}");
    }
    for body in
        ["{}", " {\"resourceSpans\":null} ", "{\"resourceSpans\":[]}", "{\"x\":{}}", "\u{feff}{}"]
    {
        assert_eq!(convert(body), Ok(Vec::new()), "{body}");
    }
    let limits = ScanLimits { request_bytes_max: 1, ..ScanLimits::default() };
    assert!(matches!(json_to_protobuf(b"{}", &limits), Err(ModelError::TooLarge { .. })));
}

#[test]
fn deep_nesting_is_an_error() {
    let deep = format!("{{\"resourceSpans\":{}", "[".repeat(200_000));
    assert!(matches!(convert(&deep), Err(ModelError::Json { .. })));
    let value = "{\"arrayValue\":{\"values\":[".repeat(100_000);
    let deep =
        format!(r#"{{"resourceSpans":[{{"resource":{{"attributes":[{{"key":"k","value":{value}"#);
    assert!(matches!(convert(&deep), Err(ModelError::Json { .. })));
}

#[test]
fn utf16_needs_its_byte_order_mark() {
    let convert = |text: &str| {
        let body = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        json_to_protobuf(&body, &ScanLimits::default())
    };
    assert!(convert("\u{feff}{}").unwrap().is_empty());
    assert!(convert("{}").unwrap_err().to_string().contains("UTF-16 with a byte order mark"));
}
