//! Valid spans and queries, in the forms that the targets take.

use clew_block::{DefinitionSet, TypeTable};
use clew_model::otlp::{ScanLimits, json_to_protobuf};
use clew_proto::shard::v1::{Batch, LogEntry};
use prost::Message;
use serde_json::{Value, json};

/// A request with every kind of field and value. Some values repeat and others are unique, since
/// blocks store them differently.
fn request(spans: u64) -> Value {
    let pair = |key: &str, value: Value| json!({ "key": key, "value": value });
    let text = |key: &str, text: &str| pair(key, json!({ "stringValue": text }));
    let span = |at: u64| {
        let start = 1_700_000_000_000_000_000 + at * 9_000_000_000;
        let trace_id = format!("{:032x}", at / 3 + 1);
        let list = json!({ "values": [{ "boolValue": true }, { "bytesValue": "AP8=" }] });
        json!({
            "traceId": trace_id,
            "spanId": format!("{:016x}", at + 1),
            "parentSpanId": format!("{:016x}", if at.is_multiple_of(3) { 0 } else { at }),
            "traceState": "ot=th:c",
            "name": format!("GET /{}", at % 2),
            "kind": at % 6,
            "startTimeUnixNano": start.to_string(),
            "endTimeUnixNano": start + at * at * 1_000,
            "status": { "code": at % 3, "message": "no" },
            "attributes": [
                text("url", &format!("postgres://shop:{:x}@db", at * 0x9e37_79b9)),
                pair("code", json!({ "intValue": 200 + at % 2 })),
                pair("size", json!({ "intValue": at * 7_919 })),
                pair("ratio", json!({ "doubleValue": format!("0.{at}") })),
                pair("list", json!({ "arrayValue": list })),
                pair("map", json!({ "kvlistValue": { "values": [text("a", "b")] } })),
            ],
            "events": [{ "name": "exception", "attributes": [text("message", "no")] }],
            "links": [{ "traceId": trace_id, "spanId": "00000000000000ff" }],
        })
    };
    let resource = |service: &str, first: u64| {
        let spans: Vec<Value> = (first..spans).step_by(2).map(span).collect();
        json!({
            "resource": { "attributes": [text("service.name", service)] },
            "scopeSpans": [{ "scope": { "name": "lib", "version": "1" }, "spans": spans }],
            "schemaUrl": "https://opentelemetry.io/schemas/1.26.0",
        })
    };
    json!({ "resourceSpans": [resource("shop", 0), resource("db", 1)] })
}

/// That request in protobuf.
pub(crate) fn encoded_request(spans: u64) -> Vec<u8> {
    json_to_protobuf(request(spans).to_string().as_bytes(), &ScanLimits::default()).unwrap()
}

pub(crate) fn from_texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

pub(crate) fn otlp_json() -> Vec<Vec<u8>> {
    let bodies = [request(2), json!({ "trace": request(1) }), json!({ "data": [], "result": 1 })];
    bodies.map(|body| body.to_string().into_bytes()).into()
}

pub(crate) fn otlp_protobuf() -> Vec<Vec<u8>> {
    vec![encoded_request(1), encoded_request(4)]
}

pub(crate) fn log_entries() -> Vec<Vec<u8>> {
    let entry = |request: Vec<u8>| {
        // At its lowest level, zstd stores the bytes as they are, so the fuzzer can change them.
        let level = *zstd::compression_level_range().start();
        let batch = Batch {
            tenant: "a".to_owned(),
            raw_bytes: request.len() as u64,
            traces: zstd::bulk::compress(&request, level).unwrap().into(),
            ..Batch::default()
        };
        let typed = TypeTable::new(1, 1).encode_otlp(&request, &DefinitionSet::default()).unwrap();
        let typed = typed.compress().unwrap().into();
        let typed = Batch { tenant: batch.tenant.clone(), typed, ..Batch::default() };
        LogEntry {
            batches: vec![typed, batch.clone(), Batch { logs: true, ..batch }],
            ..LogEntry::default()
        }
        .encode_to_vec()
    };
    otlp_protobuf().into_iter().map(entry).collect()
}

pub(crate) fn traceql() -> Vec<Vec<u8>> {
    let accepted = include_str!("../../libs/base/traceql/tests/language/accepted.traceql");
    from_texts(&Vec::from_iter(accepted.lines().filter(|line| !line.starts_with('#'))))
}
