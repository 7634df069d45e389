//! The prefilter never hides what the presets would find.

use clew_model::TenantId;
use clew_model::otlp::Signal;
use clew_model::otlp::writer::{NO_ATTRIBUTES, SpanList, SpanWriter, put_resource_spans};
use clew_model::translated::zipkin;
use proptest::prelude::*;
use regex_syntax::hir::{Class, Hir, HirKind};

use super::*;
use crate::presets::SECRET_NAMES;
use crate::{PendingRedaction, RedactedRequest, RedactionRuleSet};

static RULES: LazyLock<RedactionRuleSet> =
    LazyLock::new(|| RedactionRuleSet::parse_with_secret_masks::<&str>(&[], "").unwrap());

static EXPRESSIONS: LazyLock<Vec<Hir>> = LazyLock::new(|| {
    let patterns = TOKENS.iter().chain(URL_PASSWORDS);
    patterns.map(|pattern| regex_syntax::parse(pattern.expression).unwrap()).collect()
});

/// Completes the expressions that only match the start of a secret.
const ENDINGS: [&str; 5] = ["", " and more", "a1b2c3", "\"a1b2c3\"", "shop:a1b2c3@db"];

/// Appends a text that the expression matches, apart from its assertions.
fn write_match(hir: &Hir, choose: &mut dyn FnMut(usize) -> usize, out: &mut String) {
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => {}
        HirKind::Literal(literal) => out.push_str(str::from_utf8(&literal.0).unwrap()),
        HirKind::Class(Class::Bytes(class)) => {
            let bytes = Vec::from_iter(class.iter().flat_map(|range| range.start()..=range.end()));
            out.push(char::from(bytes[choose(bytes.len())]));
        }
        HirKind::Class(Class::Unicode(class)) => {
            let all = class.iter().flat_map(|range| range.start()..=range.end());
            let characters = Vec::from_iter(all.take(200));
            out.push(characters[choose(characters.len())]);
        }
        HirKind::Repetition(repetition) => {
            let min = repetition.min as usize;
            // Some repetitions go beyond what the prefilter checks.
            let unbounded = min + [0, 2, 20, 2 * TRIGGER_BYTES_MAX][choose(4)];
            let max = repetition.max.map_or(unbounded, |max| max as usize);
            for _ in 0..min + choose(max - min + 1) {
                write_match(&repetition.sub, choose, out);
            }
        }
        HirKind::Capture(capture) => write_match(&capture.sub, choose, out),
        HirKind::Concat(parts) => parts.iter().for_each(|part| write_match(part, choose, out)),
        HirKind::Alternation(parts) => {
            let part = &parts[choose(parts.len())];
            write_match(part, choose, out);
        }
    }
}

fn encode(schema_url: &str, write: impl FnOnce(&mut SpanWriter)) -> Vec<u8> {
    let mut spans = SpanList::default();
    spans.push([1; 16], [2; 8], write);
    let mut request = Vec::new();
    put_resource_spans(&mut request, &[], [(Vec::new(), spans)], schema_url);
    request
}

/// Redacts a request with the prefilter, and checks that the result is the same without it.
fn redact_both_ways(body: &[u8]) -> RedactedRequest {
    let rules = RULES.for_tenant(&TenantId::parse("a").unwrap()).unwrap();
    let unfiltered = PendingRedaction { rules, body, triggers: TriggerMap::default() };
    let redacted = rules.apply(body, Signal::Traces);
    let text = String::from_utf8_lossy(body);
    assert_eq!(redacted, unfiltered.apply(Signal::Traces), "{text:?}");
    redacted
}

#[test]
fn keywords_suit_the_searcher() {
    let keywords = all_keywords();
    // With more, `aho-corasick` falls back to an automaton that is many times slower.
    assert!(keywords.iter().filter(|keyword| keyword.len() >= FINGERPRINT_BYTES).count() <= 64);
    assert!(keywords.iter().all(|keyword| *keyword == keyword.to_ascii_lowercase()));
}

#[test]
fn every_secret_name_is_found_in_every_spelling() {
    for (name, _) in SECRET_NAMES {
        let spellings = ["_", "-", ".", ""].map(|separator| name.replace('_', separator));
        for name in spellings.into_iter().chain([name.to_ascii_uppercase()]) {
            let body = encode("", |span| {
                span.attribute(&name, "sid=a1");
            });
            assert_eq!(redact_both_ways(&body).counts.masked, 1, "{name}");
        }
    }
}

#[test]
fn a_quote_after_a_name_is_only_a_trigger_in_json_or_as_a_tag() {
    assert!(TriggerMap::scan(br#"SELECT "u"."password", "u"."secret" FROM "u""#).is_empty());
    assert!(!TriggerMap::scan(br#"{"auth.token" : 1}"#).is_empty());
    // Protobuf allows the key to come last, so that the next attribute of a link follows it.
    assert!(!TriggerMap::scan(b"\x0a\x08password\x22\x05\x12\x00\x0a\x01a").is_empty());
}

#[test]
fn a_header_with_an_escaped_name_is_found_in_an_annotation() {
    let body = encode(zipkin::SCHEMA_URL, |span| {
        span.event(1, r#"{"authoriz\u0061tion":"a1"}"#, NO_ATTRIBUTES);
    });
    assert_eq!(redact_both_ways(&body).counts.dropped, 1);
}

#[test]
fn a_trigger_is_found_at_every_position_around_the_end_of_a_chunk() {
    for start in CHUNK_BYTES - 20..CHUNK_BYTES + 20 {
        let body = [vec![0; start], b"PassPhrase=a".to_vec(), vec![0; 200]].concat();
        let triggers = TriggerMap::scan(&body);
        assert!(triggers.may_be_in(&body[start..=start]), "{start}");
        assert!(!triggers.may_be_in(&body[..start - CELL_BYTES]), "{start}");
        assert!(!triggers.may_be_in(&body[start + CELL_BYTES..]), "{start}");
    }
}

proptest! {
    /// The texts come from the expressions themselves, so a new secret without a trigger fails here.
    #[test]
    fn the_prefilter_changes_no_result(choices in prop::collection::vec(any::<u16>(), 199)) {
        let mut choices = choices.into_iter().cycle();
        let mut choose = |count: usize| usize::from(choices.next().unwrap()) % count;
        for expression in EXPRESSIONS.iter() {
            let mut text = String::new();
            write_match(expression, &mut choose, &mut text);
            text.push_str(ENDINGS[choose(ENDINGS.len())]);
            redact_both_ways(&encode("", |span| {
                span.attribute("x", text.as_str());
            }));
        }
    }
}
