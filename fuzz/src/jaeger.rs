//! Jaeger's formats: whatever is translated is valid OTLP, and can be translated back.

use bytes::Bytes;
use clew_jaeger::{JaegerError, JaegerTrace};
use clew_model::otlp::writer::OtlpRequest;
use clew_model::otlp::{ScanLimits, scan};
use clew_model::wire::put_bytes_field;

use crate::otlp::accepted_traces;

const BYTES_MAX: usize = 1 << 20;

pub(crate) fn check_thrift(data: &[u8]) {
    check_translation(clew_jaeger::thrift_to_otlp(data, BYTES_MAX));
    check_translation(clew_jaeger::datagram_to_otlp(data, BYTES_MAX));
}

pub(crate) fn check_protobuf(data: &[u8]) {
    check_translation(clew_jaeger::protobuf_to_otlp(data, BYTES_MAX));
}

pub(crate) fn check_json(data: &[u8]) {
    check_translation(clew_jaeger::json_to_otlp(data, BYTES_MAX));
}

fn check_translation(translated: Result<OtlpRequest, JaegerError>) {
    let Ok(OtlpRequest { bytes, .. }) = translated else { return };
    assert!(bytes.len() <= BYTES_MAX);
    let scanned = scan(&Bytes::from(bytes), &ScanLimits::default()).unwrap();
    for trace in accepted_traces(&scanned) {
        let json = serde_json::to_vec(&JaegerTrace::from_otlp(&trace)).unwrap();
        assert!(clew_jaeger::json_to_otlp(&json, usize::MAX).unwrap().rejected.is_empty());
    }
}

pub(crate) fn thrift_seeds() -> Vec<Vec<u8>> {
    let binary: &[u8] = b"\x0c\0\x01\x0b\0\x01\0\0\0\x01s\0\x0f\0\x02\x0c\0\0\0\x01\
        \x0a\0\x01\0\0\0\0\0\0\0\x07\x0a\0\x03\0\0\0\0\0\0\0\x08\
        \x0f\0\x0a\x0c\0\0\0\x01\x0b\0\x01\0\0\0\x05error\x08\0\x02\0\0\0\x02\x02\0\x05\x01\0\0\0";
    let compact: &[u8] = b"\x82\x81\x01\x09emitBatch\x1c\x1c\x18\x01s\0\x19\x1c\
        \x16\x0e\x26\x10\x28\x02op\x19\x1c\x15\x02\x16\x0e\x26\x12\0\x26\x02\x16\x02\
        \x29\x1c\x16\x02\x19\x1c\x18\x05event\x15\0\x18\x01e\0\0\0\0\0";
    let call: &[u8] = b"\x80\x01\0\x04\0\0\0\x09emitBatch\0\0\0\0\x0c\0\x01";
    vec![binary.to_vec(), compact.to_vec(), [call, binary, b"\0"].concat()]
}

pub(crate) fn protobuf_seeds() -> Vec<Vec<u8>> {
    let span = b"\x0a\x01\x07\x12\x01\x08\x1a\x02op\x22\x08\x0a\x01\x07\x12\x01\x09\x18\x01\
        \x32\x02\x08\x01\x3a\x02\x10\x01\x42\x0b\x0a\x05error\x10\x01\x20\x01\
        \x4a\x0c\x12\x0a\x0a\x05event\x1a\x01e\x52\x03\x0a\x01s";
    let (mut batch, mut request) = (Vec::new(), Vec::new());
    put_bytes_field(&mut batch, 1, span);
    put_bytes_field(&mut request, 1, &batch);
    vec![request]
}

pub(crate) fn json_seeds() -> Vec<Vec<u8>> {
    let trace = br#"{"traceID": "7", "processes": {"p1": {"serviceName": "s", "tags": null}},
        "spans": [{"spanID": "8", "operationName": "op", "startTime": 1.5, "duration": 2,
        "references": [{"refType": "FOLLOWS_FROM", "traceID": "7", "spanID": "9"}],
        "tags": [{"key": "span.kind", "value": "server"},
                 {"key": "b", "type": "binary", "value": "AA=="}],
        "logs": [{"timestamp": 2, "fields": [{"key": "event", "value": "e"}]}],
        "processID": "p1"}]}"#;
    vec![trace.to_vec()]
}
