//! One trace goes through every encoding, and must come back as it was. The crate `thrift` is the
//! independent encoder for both of its protocols.

use ::thrift::protocol::{
    TBinaryOutputProtocol, TCompactOutputProtocol, TFieldIdentifier, TListIdentifier,
    TMessageIdentifier, TMessageType, TOutputProtocol, TStructIdentifier, TType,
};
use bytes::Bytes;
use clew_model::Trace;
use clew_model::otlp::view::{kind, status};
use clew_model::otlp::writer::OtlpRequest;
use clew_model::otlp::{RejectReason, SpanView};
use clew_model::wire::{put_bytes_field, put_fixed64_field, put_varint_field};
use serde_json::{Value, json};

use super::*;

const BYTES_MAX: usize = 1 << 20;
const TRACE_LOW: u64 = 0xfedc_ba98_7654_3210;

/// A field of a message, in a form that Thrift and protobuf can both encode.
#[derive(Clone)]
enum WireField {
    Bool(bool),
    I32(i32),
    I64(i64),
    Double(f64),
    Bytes(Vec<u8>),
    Struct(Fields),
    List(Vec<Fields>),
}
use WireField::{Bool, Double, I32, I64, List, Struct};

type Fields = Vec<(i16, WireField)>;

fn text(text: &str) -> WireField {
    WireField::Bytes(text.into())
}

fn write_thrift(out: &mut dyn TOutputProtocol, fields: &Fields) {
    out.write_struct_begin(&TStructIdentifier::new("")).unwrap();
    for (id, field) in fields {
        let field_type = match field {
            Bool(_) => TType::Bool,
            I32(_) => TType::I32,
            I64(_) => TType::I64,
            Double(_) => TType::Double,
            WireField::Bytes(_) => TType::String,
            Struct(_) => TType::Struct,
            List(_) => TType::List,
        };
        out.write_field_begin(&TFieldIdentifier::new("", field_type, *id)).unwrap();
        match field {
            Bool(value) => out.write_bool(*value).unwrap(),
            I32(value) => out.write_i32(*value).unwrap(),
            I64(value) => out.write_i64(*value).unwrap(),
            Double(value) => out.write_double(*value).unwrap(),
            WireField::Bytes(value) => out.write_bytes(value).unwrap(),
            Struct(fields) => write_thrift(out, fields),
            List(all) => {
                let length = all.len().try_into().unwrap();
                out.write_list_begin(&TListIdentifier::new(TType::Struct, length)).unwrap();
                all.iter().for_each(|fields| write_thrift(out, fields));
                out.write_list_end().unwrap();
            }
        }
        out.write_field_end().unwrap();
    }
    out.write_field_stop().unwrap();
    out.write_struct_end().unwrap();
}

fn encode_thrift(batch: &Fields) -> Vec<u8> {
    let mut out = Vec::new();
    write_thrift(&mut TBinaryOutputProtocol::new(&mut out, true), batch);
    out
}

/// The call in the compact protocol, and in the binary one with and without a version.
fn encode_calls(method: &str, batch: &Fields) -> [Vec<u8>; 3] {
    let write = |out: &mut dyn TOutputProtocol| {
        out.write_message_begin(&TMessageIdentifier::new(method, TMessageType::OneWay, 300))
            .unwrap();
        write_thrift(out, &vec![(1, Struct(batch.clone()))]);
    };
    let mut calls: [Vec<u8>; 3] = Default::default();
    write(&mut TCompactOutputProtocol::new(&mut calls[0]));
    write(&mut TBinaryOutputProtocol::new(&mut calls[1], true));
    write(&mut TBinaryOutputProtocol::new(&mut calls[2], false));
    calls
}

fn encode_protobuf(fields: &Fields) -> Vec<u8> {
    let mut out = Vec::new();
    for (id, field) in fields {
        let number = id.unsigned_abs().into();
        match field {
            Bool(value) => put_varint_field(&mut out, number, (*value).into()),
            I32(value) => put_varint_field(&mut out, number, i64::from(*value).cast_unsigned()),
            I64(value) => put_varint_field(&mut out, number, value.cast_unsigned()),
            Double(value) => put_fixed64_field(&mut out, number, value.to_bits()),
            WireField::Bytes(value) => put_bytes_field(&mut out, number, value),
            Struct(fields) => put_bytes_field(&mut out, number, &encode_protobuf(fields)),
            List(all) => {
                all.iter().for_each(|one| put_bytes_field(&mut out, number, &encode_protobuf(one)));
            }
        }
    }
    out
}

fn tag(key: &str, value_type: &str, value: impl Into<Value>) -> Value {
    json!({ "key": key, "type": value_type, "value": value.into() })
}

fn sample_trace() -> Value {
    let id = format!("{TRACE_LOW:x}");
    let reference = |ref_type: &str, trace: &str, span: u64| {
        let span = format!("{span:016x}");
        json!({ "refType": ref_type, "traceID": trace, "spanID": span })
    };
    let log =
        |fields: &[Value]| json!({ "timestamp": 1_700_000_000_000_007_u64, "fields": fields });
    let string = |key, value: &str| tag(key, "string", value);
    let span = |span: u64, references: &[Value], tags: &[Value], logs: &[Value]| {
        json!({
            "traceID": id, "spanID": format!("{span:016x}"), "flags": 1, "operationName": "größe",
            "references": references, "startTime": 1_700_000_000_000_000 + span,
            "duration": 1_500_001, "tags": tags, "logs": logs, "processID": "p1", "warnings": null,
        })
    };
    let tags = [
        tag("cached", "bool", false),
        tag("count", "int64", -7),
        tag("large", "int64", i64::MIN.to_string()),
        tag("ratio", "float64", 2.0),
        tag("payload", "binary", "AP8="),
        string("empty", ""),
        string("otel.library.name", "old"),
        string("span.kind", "server"),
        string("otel.status_code", "ERROR"),
        string("otel.status_description", "declined"),
        string("otel.scope.name", "checkout"),
        string("otel.scope.version", "1.2"),
        string("w3c.tracestate", "a=b"),
        tag("error", "bool", true),
        tag("otel.dropped_events_count", "int64", 3),
    ];
    let logs = [
        log(&[string("event", "retry"), string("message", "again")]),
        log(&[string("level", "info"), string("message", "only")]),
        log(&[string("event", "same"), string("message", "same")]),
        log(&[tag("event", "int64", 1)]),
        log(&[]),
    ];
    let plain = [
        tag("error", "bool", false),
        string("span.kind", "odd"),
        tag("http.status_code", "int64", 500),
    ];
    let other = "80000000000000000000000000000001";
    let several = [
        reference("CHILD_OF", &id, 1),
        reference("CHILD_OF", &id, 2),
        reference("FOLLOWS_FROM", other, 9),
    ];
    let both = [reference("CHILD_OF", &id, 1), reference("FOLLOWS_FROM", &id, 1)];
    let process_tags = [string("hostname", "h"), string("service.name", "other")];
    json!({
        "traceID": id,
        "spans": [
            span(1, &[reference("CHILD_OF", other, 9)], &tags, &logs),
            span(2, &[reference("FOLLOWS_FROM", &id, 1)], &plain, &[]),
            span(3, &several, &[string("otel.status_code", "OK")], &[]),
            span(4, &both, &[], &[]),
        ],
        "processes": { "p1": { "serviceName": "shop", "tags": process_tags } },
        "warnings": null,
    })
}

fn build_list(list: &Value, build: impl Fn(&Value) -> Fields) -> WireField {
    List(list.as_array().unwrap().iter().map(build).collect())
}

fn build_tags(tags: &Value, is_thrift: bool) -> WireField {
    build_list(tags, |tag| {
        let value = &tag["value"];
        let integer = || value.as_i64().unwrap_or_else(|| value.as_str().unwrap().parse().unwrap());
        // The number of the type and of its field, in Thrift and in protobuf.
        let (thrift, protobuf, value) = match tag["type"].as_str().unwrap() {
            "string" => ((0, 3), (0, 3), text(value.as_str().unwrap())),
            "float64" => ((1, 4), (3, 6), Double(value.as_f64().unwrap())),
            "bool" => ((2, 5), (1, 4), Bool(value.as_bool().unwrap())),
            "int64" => ((3, 6), (2, 5), I64(integer())),
            _ => ((4, 7), (4, 7), WireField::Bytes(vec![0, 255])),
        };
        let (value_type, id) = if is_thrift { thrift } else { protobuf };
        vec![(1, text(tag["key"].as_str().unwrap())), (2, I32(value_type)), (id, value)]
    })
}

fn build_process(trace: &Value, is_thrift: bool) -> WireField {
    Struct(vec![(1, text("shop")), (2, build_tags(&trace["processes"]["p1"]["tags"], is_thrift))])
}

fn build_thrift_batch(trace: &Value) -> Fields {
    let half = |id: &Value, shift: u32| {
        let id = u128::from_str_radix(id.as_str().unwrap(), 16).unwrap();
        I64(u64::try_from((id >> shift) & u128::from(u64::MAX)).unwrap().cast_signed())
    };
    let reference = |one: &Value| {
        vec![
            (1, I32((one["refType"] != "CHILD_OF").into())),
            (2, half(&one["traceID"], 0)),
            (3, half(&one["traceID"], 64)),
            (4, half(&one["spanID"], 0)),
        ]
    };
    let micros = |time: &Value| I64(time.as_i64().unwrap());
    let log =
        |log: &Value| vec![(1, micros(&log["timestamp"])), (2, build_tags(&log["fields"], true))];
    let spans = build_list(&trace["spans"], |span| {
        vec![
            (1, half(&span["traceID"], 0)),
            (2, half(&span["traceID"], 64)),
            (3, half(&span["spanID"], 0)),
            (5, text("größe")),
            (6, build_list(&span["references"], reference)),
            (7, I32(1)),
            (8, micros(&span["startTime"])),
            (9, micros(&span["duration"])),
            (10, build_tags(&span["tags"], true)),
            (11, build_list(&span["logs"], log)),
        ]
    });
    let unknown = List(vec![vec![(1, Bool(true)), (2, Double(1.0))]; 20]);
    vec![(1, build_process(trace, true)), (2, spans), (99, unknown)]
}

fn build_protobuf_spans(trace: &Value, process: Option<&WireField>) -> WireField {
    let id = |id: &Value| WireField::Bytes(clew_model::id::from_hex(id.as_str().unwrap()).unwrap());
    let time = |micros: &Value| {
        let micros = micros.as_i64().unwrap();
        Struct(vec![(1, I64(micros / 1_000_000)), (2, I64(micros % 1_000_000 * 1_000))])
    };
    let reference = |one: &Value| {
        let ref_type = I32((one["refType"] != "CHILD_OF").into());
        vec![(1, id(&one["traceID"])), (2, id(&one["spanID"])), (3, ref_type)]
    };
    let log =
        |log: &Value| vec![(1, time(&log["timestamp"])), (2, build_tags(&log["fields"], false))];
    build_list(&trace["spans"], |span| {
        let mut fields = vec![
            (1, id(&span["traceID"])),
            (2, id(&span["spanID"])),
            (3, text("größe")),
            (4, build_list(&span["references"], reference)),
            (5, I32(1)),
            (6, time(&span["startTime"])),
            (7, time(&span["duration"])),
            (8, build_tags(&span["tags"], false)),
            (9, build_list(&span["logs"], log)),
        ];
        fields.extend(process.map(|process| (10, process.clone())));
        fields
    })
}

fn decode_trace(request: OtlpRequest) -> Trace {
    Trace::merge(Trace::decode(&Bytes::from(request.bytes)).unwrap()).unwrap()
}

fn translate_json(trace: &Value) -> OtlpRequest {
    json_to_otlp(trace.to_string().as_bytes(), BYTES_MAX).unwrap()
}

#[test]
fn a_trace_comes_back_as_it_came_in_every_encoding() {
    let trace = sample_trace();
    let batch = build_thrift_batch(&trace);
    let spans_first = batch.iter().rev().cloned().collect();
    let mut requests = vec![translate_json(&trace)];
    for batch in [batch, spans_first] {
        requests.push(thrift_to_otlp(&encode_thrift(&batch), BYTES_MAX).unwrap());
        let calls = encode_calls("emitBatch", &batch);
        requests.extend(calls.map(|call| datagram_to_otlp(&call, BYTES_MAX).unwrap()));
    }
    let process = build_process(&trace, false);
    for batch in [
        vec![(1, build_protobuf_spans(&trace, Some(&process))), (2, Struct(vec![(1, text("x"))]))],
        vec![(1, build_protobuf_spans(&trace, None)), (2, process.clone())],
    ] {
        let request = encode_protobuf(&vec![(1, Struct(batch))]);
        requests.push(protobuf_to_otlp(&request, BYTES_MAX).unwrap());
    }
    for (at, request) in requests.into_iter().enumerate() {
        let back = JaegerTrace::from_otlp(&decode_trace(request));
        assert_eq!(serde_json::to_value(back).unwrap(), trace, "encoding {at}");
    }
}

#[test]
fn tags_and_references_become_fields() {
    let trace = decode_trace(translate_json(&sample_trace()));
    let spans: Vec<_> =
        trace.spans.iter().map(|span| SpanView::parse(&span.bytes).unwrap()).collect();
    let fields = spans.iter().map(|span| {
        (span.kind, span.status_code, span.parent().map(|id| id.0[7]), span.links().count())
    });
    let expected = [
        (kind::SERVER, status::ERROR, None, 1),
        (kind::UNSPECIFIED, status::UNSET, Some(1), 1),
        (kind::UNSPECIFIED, status::OK, Some(1), 2),
        (kind::UNSPECIFIED, status::UNSET, Some(1), 2),
    ];
    assert_eq!(fields.collect::<Vec<_>>(), expected);
    assert_eq!((spans[0].status_message, spans[0].trace_state), ("declined", "a=b"));
    assert_eq!(spans[0].attributes().count(), 7);
    let names: Vec<_> = spans[0].events().map(|event| event.unwrap().name).collect();
    assert_eq!(names, ["retry", "only", "same", "", ""]);
}

#[test]
fn a_download_from_grafana_is_read_and_invalid_spans_are_rejected_alone() {
    let request = translate_json(&json!({ "traceID": "a", "processes": null, "spans": [
        { "spanID": "b", "startTime": 1_605_873_894_680_409.0 + 0.25, "duration": 1_502.999_999_9,
          "references": null, "logs": null, "tags": [{ "key": "error", "value": "true" }] },
        { "spanID": "c", "traceID": "xyz" },
        { "spanID": "11112222333344445" },
        { "spanID": "d", "startTime": -1 },
        { "spanID": "e", "startTime": 1e300 },
        { "spanID": "f", "references": [{ "spanID": "xyz" }] },
    ]}));
    let rejected: Vec<_> =
        request.rejected.iter().map(|(reason, spans, _)| (reason, spans)).collect();
    use RejectReason::{InvalidLink, InvalidSpanId, InvalidTraceId, Malformed};
    assert_eq!(
        rejected,
        [(InvalidTraceId, 1), (InvalidSpanId, 1), (InvalidLink, 1), (Malformed, 2)]
    );
    let trace = decode_trace(request);
    let span = SpanView::parse(&trace.spans[0].bytes).unwrap();
    assert_eq!(
        (span.start_unix_nanos, span.duration_nanos()),
        (1_605_873_894_680_409_250, 1_503_000)
    );
    assert_eq!(span.status_code, status::ERROR);
}

#[test]
fn hostile_messages_are_refused_with_the_cause() {
    let batch = build_thrift_batch(&sample_trace());
    let nested = (0..30).fold(Vec::new(), |inner, _| vec![(9, Struct(inner))]);
    let many_logs =
        vec![batch[0].clone(), (2, List(vec![vec![(11, List(vec![Vec::new(); 70_000]))]]))];
    for (body, cause) in [
        (b"\x0f\0\x02\x0c\x7f\xff\xff\xff".to_vec(), "exceeds the message"),
        (b"\x0b\0\x09\xff\xff\xff\xff".to_vec(), "exceeds the message"),
        (b"\0".to_vec(), "no process"),
        (b"{}".to_vec(), "unknown Thrift type"),
        (encode_thrift(&nested), "nested too deeply"),
        (encode_thrift(&many_logs), "more than 65536"),
        (encode_thrift(&batch).repeat(2), "after the batch"),
    ] {
        let error = thrift_to_otlp(&body, BYTES_MAX).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
    let too_large = thrift_to_otlp(&encode_thrift(&batch), 200);
    assert_eq!(too_large, Err(JaegerError::TooLarge { bytes_max: 200 }));
    for call in encode_calls("emitBatch", &batch) {
        assert!((0..call.len()).all(|end| datagram_to_otlp(&call[..end], BYTES_MAX).is_err()));
    }
    for call in encode_calls("emitZipkinBatch", &batch) {
        assert!(datagram_to_otlp(&call, BYTES_MAX).is_err());
    }
}
