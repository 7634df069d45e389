//! Which trace or span a pasted text names.

use super::translated;

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const SPAN: &str = "00f067aa0ba902b7";
const LOW_HALF: &str = "0000000000000000a3ce929d0e0e4736";

fn fill(text: &str) -> String {
    text.replace("TRACE", TRACE).replace("SPAN", SPAN)
}

#[test]
fn a_trace_is_found_in_every_form_in_which_it_is_pasted() {
    for (text, trace, has_span, is_certain) in [
        ("TRACE", TRACE, false, false),
        (r#" "4BF92F3577B34DA6A3CE929D0E0E4736", "#, TRACE, false, false),
        ("0xTRACE", TRACE, false, false),
        ("4bf92f35-77b3-4da6-a3ce-929d0e0e4736", TRACE, false, false),
        ("S/kvNXezTaajzpKdDg5HNg==", TRACE, false, false),
        ("a3ce929d0e0e4736", LOW_HALF, false, false),
        ("11803532876627986230", LOW_HALF, false, false),
        ("INFO [shop,TRACE,SPAN] paid", TRACE, false, false),
        ("00-TRACE-SPAN-01", TRACE, true, true),
        ("traceparent: 00-TRACE-SPAN-01", TRACE, true, true),
        ("TRACE:SPAN:0:1", TRACE, true, true),
        ("TRACE%3ASPAN%3A0%3A1", TRACE, true, true),
        ("TRACE-SPAN-1", TRACE, true, true),
        ("1-4bf92f35-77b34da6a3ce929d0e0e4736", TRACE, false, true),
        ("Root=1-4bf92f35-77b34da6a3ce929d0e0e4736;Sampled=1", TRACE, false, true),
        ("https://jaeger.example/trace/TRACE?uiFind=x", TRACE, false, true),
        ("http://localhost:3200/#/trace/TRACE?span=SPAN", TRACE, true, true),
        ("TraceId:TRACE", TRACE, false, true),
        (r#"level=info msg="paid" trace_id=TRACE span_id=SPAN"#, TRACE, true, true),
        (r#"{"msg": "paid", "traceID": "TRACE"}"#, TRACE, false, true),
    ] {
        let found = translated(&fill(text)).trace.unwrap_or_else(|| panic!("{text}"));
        assert_eq!(
            (found.trace.to_string(), found.span.map(|span| span.to_string()), found.is_certain),
            (trace.to_owned(), has_span.then(|| SPAN.to_owned()), is_certain),
            "{text}"
        );
    }
}

#[test]
fn other_texts_are_left_to_the_search() {
    for text in [
        "",
        "cafe",
        "1000000001",
        "00000000000000000000000000000000",
        r#"{ trace:id = "TRACE" }"#,
        "upstream.trace_id=TRACE",
        "request.id=TRACE",
        "-trace_id=TRACE",
        "trace_id!=TRACE",
        "trace_id=TRACE OR service=cart",
        "trace_id=TRACE | count_over_time()",
    ] {
        assert_eq!(translated(&fill(text)).trace, None, "{text}");
    }
}

#[test]
fn a_span_is_named_with_or_without_its_key() {
    for (text, is_named) in [
        ("SPAN", true),
        ("spanId=SPAN", true),
        ("SpanId:SPAN", true),
        ("-span_id=SPAN", false),
        ("parent.span_id=SPAN", false),
    ] {
        let found = translated(&fill(text)).span.map(|span| span.to_string());
        assert_eq!(found.as_deref(), is_named.then_some(SPAN), "{text}");
    }
}
