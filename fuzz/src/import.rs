//! Files for `clew import`.

use std::ops::ControlFlow;

use clew_import::{ImportLimits, TimeShift, read_trace_file};
use clew_model::otlp::request::VALUE_DEPTH_MAX;
use clew_model::otlp::{ScanLimits, Signal, scan};

use crate::seeds;

/// Every batch is a valid request with the spans that it counts, and a file without spans says why.
pub(crate) fn check(mut data: &[u8]) {
    let limits = ImportLimits {
        record_bytes_max: 1 << 12,
        decompressed_bytes_max: 1 << 20,
        allows_parquet: false,
    };
    let scan_limits = ScanLimits { depth_max: VALUE_DEPTH_MAX, ..ScanLimits::default() };
    let mut spans = 0;
    let report = read_trace_file(&mut data, limits, TimeShift(-1_000), &|| false, &mut |batch| {
        spans += batch.span_count();
        for half in batch.split() {
            if half.signal() == Signal::Logs {
                crate::logs::check(&half.encode());
                continue;
            }
            let scanned = scan(&half.encode().into(), &scan_limits).unwrap();
            assert_eq!(scanned.spans.len(), half.span_count());
        }
        ControlFlow::Continue(())
    });
    assert!(spans > 0 || !report.skipped.is_empty());
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        r#"[[{"traceId":"00000000000000a1","id":"00000000000000b2","name":"get","timestamp":1.5,"tags":{"a":"b"}}]]"#,
        r#"{"data":[{"traceID":"a1","spans":[{"traceID":"a1","spanID":"b2","operationName":"get","startTime":1,
            "duration":2,"processID":"p1"}],"processes":{"p1":{"serviceName":"shop"}}}],"errors":null}"#,
        r#"{"results":{"A":{"frames":[{"schema":{"fields":[{"name":"traceID"},{"name":"spanID"},
            {"name":"operationName"},{"name":"startTime"},{"name":"duration"},{"name":"logs"}]},
            "data":{"values":[["a1"],["b2"],["get"],[1.5],[2],[[{"timestamp":2,"fields":[]}]]]}}]}}}"#,
        r#"[main] INFO - {"resource":{},"scopeSpans":[{"spans":[{"traceId":"a1","spanId":"b2"}]}]} text"#,
        r#"{"name":"get","context":{"trace_id":"0xa1","span_id":"0xb2","trace_state":"['{key=a, value=1}']"},
            "kind":"SpanKind.SERVER","start_time":"2026-01-01T00:00:00.5Z","status":{"status_code":"OK"},
            "attributes":{"a":[NaN]},"events":[{"name":"e"}],"links":[],"resource":{"attributes":{}}}"#,
        r#"{"any":{"resourceSpans":[]}} {"trace_id":"a1","span_id":"b2","name":"get","start":"2026-01-01T00:00:00Z",
            "duration_nanos":2,"attributes":{"a":[1]},"events":[{"time_unix_nano":1}],"links":[{"span_id":"c"}]}"#,
        r#"{"meta":[{"name":"TraceId"},{"name":"SpanId"},{"name":"SpanName"},{"name":"Timestamp"},{"name":"Duration"}],
            "data":[["a1","b2","get","2026-01-01 00:00:00.5","2"]]}"#,
        "Timestamp\tTraceId\tSpanId\tSpanName\tDuration\tEvents.Name\tEvents.Attributes\n1\ta1\tb2\tg\\t\t2\t['e']\t[{'a':'\\''}]",
        "sep=;\r\ntraceID;spanID;operationName;startTime;duration;tags\r\na1;b2;get;1.5;2;\"[{\"\"key\"\":1}]\"",
    ];
    let mut seeds: Vec<Vec<u8>> = texts.map(Vec::from).into();
    let marked = format!("\u{feff}{}", texts[0]);
    seeds.push(marked.encode_utf16().flat_map(u16::to_le_bytes).collect());
    for request in
        seeds::otlp_json().into_iter().chain(seeds::otlp_protobuf()).chain(crate::logs::seeds())
    {
        for message in [zstd::bulk::compress(&request, 1).unwrap(), request] {
            let length = u32::try_from(message.len()).unwrap().to_be_bytes();
            seeds.extend([[&length[..], &message].concat(), message]);
        }
    }
    seeds
}
