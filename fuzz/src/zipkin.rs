//! Zipkin's JSON and protobuf.

use clew_model::otlp::writer::OtlpRequest;
use clew_zipkin::{ZipkinError, json_to_otlp, protobuf_to_otlp};

use crate::seeds::from_texts;

const BYTES_MAX: usize = 1 << 16;

pub(crate) fn check_json(data: &[u8]) {
    check_translation(json_to_otlp(data, BYTES_MAX));
}

pub(crate) fn check_protobuf(data: &[u8]) {
    check_translation(protobuf_to_otlp(data, BYTES_MAX));
}

fn check_translation(translated: Result<OtlpRequest, ZipkinError>) {
    let Ok(request) = translated else { return };
    assert!(request.bytes.len() <= BYTES_MAX);
    crate::otlp::otlp_scan(&request.bytes);
}

pub(crate) fn json_seeds() -> Vec<Vec<u8>> {
    from_texts(&[
        r#"[{"traceId":"a1","id":"2","parentId":"1","kind":"SERVER","name":"get","shared":true,
        "timestamp":1700000000000000,"duration":1.5,"tags":{"error":"","peer.service":7},
        "localEndpoint":{"serviceName":"shop","ipv4":"10.0.0.1","ipv6":"::1","port":80},
        "annotations":[{"timestamp":"1","value":"\"retry\":{\"n\":1}"}]}]"#,
    ])
}

pub(crate) fn protobuf_seeds() -> Vec<Vec<u8>> {
    let span =
        b"\x0a\x0812345678\x1a\x0812345678\x20\x02\x2a\x01n\x38\x05\x42\x09\x0a\x01s\x12\x04abcd\
                 \x52\x03\x12\x01a\x5a\x06\x0a\x01k\x12\x01v\x68\x01";
    let mut list = Vec::new();
    clew_model::wire::put_bytes_field(&mut list, 1, span);
    vec![list]
}
