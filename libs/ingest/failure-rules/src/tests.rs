//! Rules on encoded requests, whole and damaged.

use clew_model::otlp::view::status::{ERROR, OK, UNSET};
use clew_model::otlp::writer::{SpanWriter, encode_request, encode_resource};
use clew_model::otlp::{AnyValueView, ScanLimits, SpanView, scan};
use serde_json::json;

use super::*;

fn rules(all: &[(&str, &str, &str)]) -> FailureRuleSet {
    let document = |(name, filter, status): &(&str, &str, &str)| {
        (name.to_string(), json!({"filter": filter, "status": status}).to_string())
    };
    FailureRuleSet::from_documents(&Vec::from_iter(all.iter().map(document)))
}

fn span(code: i64, status: i32, message: &str) -> Vec<u8> {
    SpanWriter::new([1; 16], [2; 8])
        .name("POST /book")
        .kind(2)
        .times(1_000, 5_000)
        .status(status, message)
        .attribute("code", AnyValueView::Int(code))
        .attribute("tags", &["a", "b"][..])
        .event(2_000, "exception", [("exception.type", "Sold")])
        .finish()
}

fn request(service: &str, spans: &[Vec<u8>]) -> Vec<u8> {
    encode_request(&encode_resource([("service.name", service)]), spans)
}

fn apply(rules: &FailureRuleSet, request: &[u8]) -> Vec<u8> {
    let Some(matches) = rules.find_matches(request) else { return request.to_vec() };
    let bytes_max = matches.bytes_max();
    let rewritten = matches.rewrite();
    assert!(rewritten.len() <= bytes_max);
    rewritten
}

/// The status of each span, its message, and the values of the attributes that a rule has added.
fn outcomes(request: Vec<u8>) -> Vec<String> {
    let scanned = scan(&request.into(), &ScanLimits::default()).unwrap();
    let describe = |span| {
        let view = SpanView::parse(scanned.span_bytes(span)).unwrap();
        let added = Vec::from_iter(view.attributes().skip(2).map(|pair| pair.unwrap().value));
        format!("{} {:?} {added:?}", view.status_code, view.status_message)
    };
    scanned.spans.iter().map(describe).collect()
}

#[test]
fn the_first_matching_rule_sets_the_status_and_keeps_what_was_sent() {
    let rules = rules(&[
        ("conflict", r#"{ resource.service.name = "booking" && span.code = 409 }"#, "error"),
        ("harmless", "{ .code >= 404 && .code < 500 }", "ok"),
    ]);
    let spans = [span(409, UNSET, ""), span(200, OK, ""), span(404, ERROR, "gone")];
    let sent = [request("booking", &spans), request("shop", &spans[..2])].concat();
    let stored = apply(&rules, &sent);
    assert_eq!(apply(&rules, &stored), stored, "an import changes nothing");
    let expected = [
        r#"2 "failure rule conflict" [String("conflict"), String("unset")]"#,
        r#"1 "" []"#,
        r#"1 "gone" [String("harmless"), String("error")]"#,
        r#"1 "" [String("harmless"), String("unset")]"#,
        r#"1 "" []"#,
    ];
    assert_eq!(outcomes(stored), expected);
}

#[test]
fn a_filter_reads_the_fields_of_one_span() {
    let sent = request("booking", &[span(409, ERROR, "sold out")]);
    for (filter, expected) in [
        (r#"{ name =~ "POST.*" && kind = server && duration = 4us }"#, true),
        (r#"{ status = error && statusMessage = "sold out" }"#, true),
        (r#"{ event:name = "exception" && event.exception.type = "Sold" }"#, true),
        (r#"{ span.tags = "b" && .service.name = "booking" && span.other = nil }"#, true),
        ("{ span.* = 409 }", true),
        (r#"{ json(span.tags, "[1]") = "b" && pattern(name) = "POST /book" }"#, true),
        (r#"{ json(span.tags, "[0]") = "b" }"#, false),
        ("{ kind = client || resource.code = 409 || event.code = 409 }", false),
        ("{ span.code / (span.code - 409) = 1 }", false),
    ] {
        let rules = rules(&[("a", filter, "ok")]);
        assert_eq!((rules.0.len(), rules.find_matches(&sent).is_some()), (1, expected), "{filter}");
    }
}

#[test]
fn a_filter_that_needs_more_than_the_span_is_refused() {
    for (filter, expected) in [
        ("{ }", "every span"),
        ("{ .a } >> { .b }", "single filter"),
        (r#"{ rootName = "a" }"#, "cannot read rootName"),
        ("{ parent.span.a = 1 }", "cannot read parent"),
        ("{ any.a = 1 }", "cannot read any.a"),
        ("{ genai:tokens > 1 }", "cannot read genai:tokens"),
        ("{ link.a = 1 }", "cannot read link.a"),
    ] {
        let definition = serde_json::from_value(json!({"filter": filter, "status": "ok"})).unwrap();
        let error = FailureRule::new("a", &definition).unwrap_err();
        assert!(error.contains(expected), "{filter}: {error}");
    }
}

#[test]
fn damage_neither_spreads_nor_disappears() {
    let rules = rules(&[(&"n".repeat(256), "{ span.code != 200 }", "error")]);
    let sent = request("booking", &[span(409, UNSET, ""), Vec::new(), span(404, OK, "a")]);
    let accepted = |request: Vec<u8>| {
        scan(&request.into(), &ScanLimits::default()).ok().map(|scanned| scanned.spans.len())
    };
    for (at, byte) in (0..sent.len()).flat_map(|at| [0, 1, 0x12, 0x7f, 0xff].map(|byte| (at, byte)))
    {
        let mut damaged = sent.clone();
        damaged[at] = byte;
        assert_eq!(accepted(apply(&rules, &damaged)), accepted(damaged), "{byte} at {at}");
    }
}
