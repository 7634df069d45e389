//! Limits and refusals. The end-to-end tests cover the way through the store and back.

use serde_json::json;

use super::*;
use crate::span::PARTS_MAX;

#[test]
fn an_invalid_span_is_rejected_alone() {
    let annotations = vec![json!({}); PARTS_MAX + 1];
    let good = json!({"traceId": "A1", "id": "1", "parentId": "", "tags": null, "duration": 1.5});
    let expected = json_to_otlp(good.to_string().as_bytes(), usize::MAX).unwrap();
    assert!(!expected.bytes.is_empty());
    for bad in [
        json!({"traceId": "0", "id": "1"}),
        json!({"traceId": "xyz", "id": "1"}),
        json!({"traceId": "1", "id": "10000000000000000"}),
        json!({"traceId": "1", "id": "1", "parentId": "+2"}),
        json!({"traceId": "1", "id": "1", "annotations": annotations}),
    ] {
        let found = json_to_otlp(json!([bad, good]).to_string().as_bytes(), usize::MAX).unwrap();
        assert_eq!((found.rejected.total(), &found.bytes), (1, &expected.bytes));
    }
}

#[test]
fn other_content_is_refused() {
    let deep = "[".repeat(10_000);
    let v1 = r#"[{"traceId":"1","id":"1","binaryAnnotations":[]}]"#;
    for text in ["", "[1]", "[] x", r#"{"resourceSpans":[]}"#, v1, &deep] {
        assert!(matches!(json_to_otlp(text.as_bytes(), 1 << 20), Err(ZipkinError::Malformed(_))));
    }
    for bytes in [&b"[]"[..], b"\x0a\x05a", b"\x10\x01"] {
        assert!(matches!(protobuf_to_otlp(bytes, 1 << 20), Err(ZipkinError::Malformed(_))));
    }
}

#[test]
fn the_result_never_exceeds_the_limit() {
    let span = |n: u32| json!({"traceId": "1", "id": "1", "localEndpoint": {"serviceName": n.to_string()}});
    let list = json!([span(1), span(2), span(2)]).to_string();
    for bytes_max in 0..1_000 {
        match json_to_otlp(list.as_bytes(), bytes_max) {
            Ok(request) => assert!(request.bytes.len() <= bytes_max),
            Err(error) => assert!(error == ZipkinError::TooLarge && bytes_max < 999),
        }
    }
}
