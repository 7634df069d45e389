//! What only shows with small limits or unusual readers. The formats are tested end to end.

use std::io::Write as _;

use clew_model::otlp::{ScanLimits, SpanView, scan};
use clew_model::wire::put_bytes_field;

use super::*;

const LIMITS: ImportLimits = ImportLimits {
    record_bytes_max: 4 << 10,
    decompressed_bytes_max: 1 << 20,
    allows_parquet: false,
};

const START: &str =
    r#"{"resourceSpans":[{"resource":{"droppedAttributesCount":1},"scopeSpans":[{"spans":["#;
const END: &str = "]}]}]}";

fn span(name: &str) -> String {
    format!(r#"{{"traceId":"{:032x}","spanId":"{:016x}","name":"{name}"}}"#, 1, 2)
}

fn request(names: &[&str]) -> String {
    let spans: Vec<String> = names.iter().map(|name| span(name)).collect();
    format!("{START}{}{END}", spans.join(","))
}

/// The names of the spans, and the reasons of what was skipped.
fn read(input: &mut dyn Read) -> (Vec<String>, Vec<String>) {
    let mut names = Vec::new();
    let report = read_trace_file(input, LIMITS, TimeShift::default(), &|| false, &mut |batch| {
        let scanned = scan(&batch.encode().into(), &ScanLimits::default()).unwrap();
        let views = scanned.spans.iter().map(|s| SpanView::parse(scanned.span_bytes(s)).unwrap());
        names.extend(views.map(|view| view.name.to_owned()));
        ControlFlow::Continue(())
    });
    (names, report.skipped.iter().map(|problem| problem.reason.clone()).collect())
}

fn assert_reads(mut input: &[u8], names: &[&str], reasons: &[&str]) {
    let (found, skipped) = read(&mut input);
    assert_eq!(found, names);
    assert_eq!(skipped, reasons);
}

/// Repeats its bytes for ever, one per call.
struct EndlessReader(Vec<u8>, usize);

impl Read for EndlessReader {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        buffer[0] = self.0[self.1 % self.0.len()];
        self.1 += 1;
        Ok(1)
    }
}

#[test]
fn spans_are_delivered_before_their_document_ends() {
    let mut spans = EndlessReader((span(&"x".repeat(2_000)) + ",").into_bytes(), 0);
    let mut input = START.as_bytes().chain(&mut spans);
    let mut sizes = Vec::new();
    let report =
        read_trace_file(&mut input, LIMITS, TimeShift::default(), &|| false, &mut |batch| {
            sizes.push(batch.encode().len());
            ControlFlow::Break(())
        });
    assert!(matches!(sizes[..], [800_000..1_048_576]), "{sizes:?}");
    assert!(report.skipped.is_empty() && spans.1 < 1 << 20);
}

#[test]
fn a_span_that_is_too_large_is_skipped_alone() {
    let text = request(&["a", &"x".repeat(5_000), "b"]);
    assert_reads(text.as_bytes(), &["a", "b"], &["too_large"]);
}

#[test]
fn a_line_that_is_cut_off_anywhere_does_not_affect_the_next() {
    let (first, second) = (request(&["a \\\" } b"]), request(&["next"]));
    for cut in r#"{"resourceSpans":["#.len()..first.len() {
        let (names, reasons) = read(&mut format!("{}\n{second}\n", &first[..cut]).as_bytes());
        assert_eq!(names.last().map(String::as_str), Some("next"), "{}", &first[..cut]);
        assert_eq!(reasons, ["malformed"], "{}", &first[..cut]);
    }
}

#[test]
fn an_array_may_have_a_request_per_line() {
    let text = format!("[\n{},\n{}\n]", request(&["a"]), request(&["b"]));
    assert_reads(text.as_bytes(), &["a", "b"], &[]);
}

#[test]
fn a_file_that_is_cut_off_anywhere_says_so() {
    let text = request(&["a", "b"]);
    for cut in 1..text.len() {
        assert_eq!(read(&mut &text.as_bytes()[..cut]).1, ["truncated"], "{}", &text[..cut]);
    }
}

#[test]
fn surrogate_pairs_may_span_chunks() {
    let name = "🚀".repeat(900);
    for indent in ["", " "] {
        let text = format!("\u{feff}{indent}{}", request(&[name.as_str(); 10]));
        let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        assert_reads(&bytes, &[name.as_str(); 10], &[]);
    }
}

#[test]
fn text_in_another_encoding_is_refused_and_never_guessed() {
    let lines = [request(&["a"]), request(&["grün"]), request(&["b"])].join("\n");
    let latin1 = |text: &str| Vec::from_iter(text.chars().map(|c| u8::try_from(c).unwrap()));
    assert_reads(&latin1(&lines), &["a", "b"], &["not_utf8"]);
    let table = "traceID,spanID,operationName,startTime,duration\n\
                 a1,b1,grün,1700000000000,2\na1,b2,b,1700000000000,2\n";
    assert_reads(&latin1(table), &["b"], &["not_utf8"]);
    let marked = format!("\u{feff}{lines}");
    let files: [Vec<u8>; 4] = [
        lines.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        lines.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        marked.chars().flat_map(|c| u32::from(c).to_le_bytes()).collect(),
        marked.chars().flat_map(|c| u32::from(c).to_be_bytes()).collect(),
    ];
    for file in files {
        assert_reads(&file, &[], &["unknown_format"]);
    }
}

#[test]
fn protobuf_that_starts_like_json_is_recognised() {
    // The tag is a line feed, and the length of the first resource can be any character.
    for length in 0..130 {
        let name = "n".repeat(length);
        let mut message = Vec::new();
        for (number, bytes) in [(1, &[1; 16][..]), (2, &[2; 8]), (5, name.as_bytes())] {
            put_bytes_field(&mut message, number, bytes);
        }
        for number in [2, 2, 1] {
            let inner = std::mem::take(&mut message);
            put_bytes_field(&mut message, number, &inner);
        }
        assert_reads(&message, &[&name], &[]);
    }
}

#[test]
fn decompression_and_nesting_are_limited() {
    let gzip = |bytes: &[u8]| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    };
    let padded = request(&["a"]) + &" ".repeat(2 << 20) + &request(&["b"]);
    assert_reads(&gzip(padded.as_bytes()), &["a"], &["unreadable"]);
    let nested = (0..9).fold(request(&["a"]).into_bytes(), |bytes, _| gzip(&bytes));
    assert_reads(&nested, &[], &["unknown_format"]);
    assert_reads("[".repeat(100_000).as_bytes(), &[], &["malformed"]);
}

#[test]
fn a_cancelled_import_stops_although_it_finds_no_spans() {
    let (mut input, checks) = (EndlessReader(b"{}\n".to_vec(), 0), std::cell::Cell::new(0));
    let is_cancelled = || checks.replace(checks.get() + 1) >= 10_000;
    let (shift, mut send) = (TimeShift::default(), |_| ControlFlow::Continue(()));
    read_trace_file(&mut (&mut input).take(1 << 20), LIMITS, shift, &is_cancelled, &mut send);
    assert_eq!(input.1, 10_000);
}

#[test]
fn large_processes_are_not_sent_with_every_span_or_scope() {
    let spans = (1..=1_000).map(|id| {
        let tags = format!(r#"[{{"key":"otel.scope.name","value":"{id}"}}]"#);
        format!(r#"{{"spanID":"{id}","processID":"p{}","tags":{tags}}}"#, id % 2)
    });
    let spans = Vec::from_iter(spans).join(",");
    let [a, b] = ["a", "b"].map(|name| format!(r#"{{"serviceName":"{}"}}"#, name.repeat(1 << 20)));
    let text = format!(r#"{{"traceID":"1","spans":[{spans}],"processes":{{"p0":{a},"p1":{b}}}}}"#);
    let (limits, mut spans, mut bytes) =
        (ImportLimits { record_bytes_max: 8 << 20, ..LIMITS }, 0, 0);
    read_trace_file(&mut text.as_bytes(), limits, TimeShift::default(), &|| false, &mut |batch| {
        (spans, bytes) = (spans + batch.span_count(), bytes + batch.encode().len());
        ControlFlow::Continue(())
    });
    assert!(spans == 1_000 && bytes < 2 * text.len(), "{spans} spans in {bytes} bytes");
}

#[test]
fn a_log_line_that_is_cut_off_anywhere_does_not_affect_the_next() {
    let [first, second] = ["a", "next"]
        .map(|name| format!(r#"{{"resource":{{}},"scopeSpans":[{{"spans":[{}]}}]}}"#, span(name)));
    for prefix in ["", "INFO: ", "[main] INFO {user=1} - "] {
        for cut in r#"{"resource":"#.len()..first.len() {
            let text = format!("{prefix}{}\n{prefix}{second}\nbye\n", &first[..cut]);
            let (names, reasons) = read(&mut text.as_bytes());
            assert_eq!(names.last().map(String::as_str), Some("next"), "{text}");
            assert_eq!(reasons, ["malformed"], "{text}");
        }
        let rotated = format!("{}\n{prefix}{second}", &first[40..]);
        assert_reads(rotated.as_bytes(), &["next"], &["malformed"]);
    }
}
