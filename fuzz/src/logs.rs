//! OTLP logs, in JSON and protobuf.

use clew_logs::{TranslationOptions, translate, translated_len_max};
use clew_model::logs::Severity;
use clew_model::logs::placeholder_trace;
use clew_model::otlp::{RejectReason, ScanLimits, Signal, scan, transcode_json};
use clew_model::{Trace, UnixNanos};

pub(crate) fn check(data: &[u8]) {
    let request = from_json(data).unwrap_or_else(|| data.to_vec());
    let bytes_max = translated_len_max(&request);
    let options = TranslationOptions {
        severity_min: Severity::LOWEST,
        keeps_sampled_flag: true,
        received: UnixNanos(1),
        bytes_max,
    };
    let Ok(translated) = translate(&request, options) else { return };
    let Some(mut translated) = translated else { panic!("the bound is too low") };
    translated.keys.assign_ids(&mut translated.carriers);
    crate::otlp::otlp_scan(&translated.carriers);
    for carriers in Trace::decode(&translated.carriers.clone().into()).unwrap_or_default() {
        let mut trace = placeholder_trace(&carriers).unwrap_or_else(|| carriers.clone());
        let before = trace.summary();
        // The second time, the span has the same events already.
        for records_max in [2, usize::MAX] {
            trace.attach_logs(&carriers, records_max);
        }
        assert_eq!(trace.summary(), before);
    }
    if let Ok(scanned) = scan(&translated.carriers.into(), &ScanLimits::default()) {
        assert_eq!(scanned.rejected.count_for(RejectReason::InvalidSpanId), 0);
    }
}

fn from_json(json: &[u8]) -> Option<Vec<u8>> {
    transcode_json(Signal::Logs, json, &ScanLimits::default()).ok().map(|(protobuf, _)| protobuf)
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let json = br#"{"resourceLogs":[{"scopeLogs":[{"scope":{"name":"shop"},"logRecords":[{},
        {"traceId":"0102030405060708090a0b0c0d0e0f10","spanId":"0102030405060708",
        "severityText":"warning","body":{"stringValue":"declined"},"attributes":[{"key":"level"},
        {"key":"exception.type"},{"key":"log.record.uid","value":{"stringValue":"1"}}]}]}]}]}"#;
    from_json(json).into_iter().chain([json.to_vec()]).collect()
}
