//! The IDs of traces and spans, in the forms in which they are pasted.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use clew_model::{SpanId, TraceId};

use crate::lexer::{Term, trim_punctuation};
use crate::parser::{Node, NodeKind};

/// Shorter hexadecimal text is more likely a number or a code than an ID.
const DIGITS_MIN: usize = 14;

/// The headers that carry a trace from one service to the next.
const HEADERS: [&str; 5] =
    ["traceparent", "uber-trace-id", "b3", "x-b3-traceid", "x-amzn-trace-id"];

/// A trace that a text names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceMention {
    pub trace: TraceId,
    pub span: Option<SpanId>,
    /// False if it may just as well be another ID, such as that of a request.
    pub is_certain: bool,
}

impl TraceMention {
    /// Reads a text that is known to name a trace: an ID of any length, or a header with or without its name.
    pub fn parse(text: &str) -> Option<TraceMention> {
        let text = trim_punctuation(text.trim());
        let named = text.split_once([':', '=']).filter(|(key, _)| names_trace(key.trim()));
        let value = named.map_or(text, |(_, value)| trim_punctuation(value.trim()));
        let plain = || {
            let trace = hex_id(value).or_else(|| base64_id(value))?;
            Some(TraceMention { trace, span: None, is_certain: true })
        };
        from_header(value).or_else(plain)
    }
}

fn has_name(key: &str, name: &str) -> bool {
    let letters = key.bytes().filter(|byte| !b"_.-".contains(byte));
    key.starts_with(char::is_alphabetic)
        && letters.map(|byte| byte.to_ascii_lowercase()).eq(name.bytes())
}

/// `traceId`, `TraceID`, `trace.id` and the like. `upstream.trace_id` is an attribute like any other.
fn is_trace_key(key: &str) -> bool {
    has_name(key, "traceid")
}

pub(crate) fn is_span_key(key: &str) -> bool {
    has_name(key, "spanid")
}

pub(crate) fn names_trace(key: &str) -> bool {
    is_trace_key(key) || HEADERS.iter().any(|header| key.eq_ignore_ascii_case(header))
}

/// Logs also have IDs with `0x`, or in the form of a UUID.
fn hex_id(text: &str) -> Option<TraceId> {
    let id = TraceId::parse_padded(&text.trim_start_matches("0x").replace('-', "")).ok()?;
    TraceId::from_wire(&id.0)
}

pub(crate) fn span_id(text: &str) -> Option<SpanId> {
    let id = hex_id(text)?.0;
    let (high, low) = id.split_at(8);
    SpanId::from_wire(low).filter(|_| high == [0; 8])
}

/// As protobuf's JSON has it.
fn base64_id(text: &str) -> Option<TraceId> {
    TraceId::from_wire(&STANDARD.decode(text).or_else(|_| URL_SAFE.decode(text)).ok()?)
}

/// The value of a header of W3C Trace Context, B3, Jaeger or X-Ray.
pub(crate) fn from_header(text: &str) -> Option<TraceMention> {
    let lower = text.to_ascii_lowercase().replace("%3a", ":");
    let value = lower.split(';').find_map(|part| part.strip_prefix("root=")).unwrap_or(&lower);
    let separator = if value.contains(':') { ':' } else { '-' };
    let parts = Vec::from_iter(value.split(separator));
    if !parts.iter().all(|part| part.bytes().all(|byte| byte.is_ascii_hexdigit())) {
        return None;
    }
    let lengths = Vec::from_iter(parts.iter().map(|part| part.len()));
    let (trace, span) = match (separator, &lengths[..]) {
        ('-', [2, 32, 16] | [2, 32, 16, 2]) => (hex_id(parts[1]), span_id(parts[2])),
        ('-', [16 | 32, 16] | [16 | 32, 16, 1] | [16 | 32, 16, 1, 16])
        | (':', [DIGITS_MIN..=32, 1..=16, 1..=16, 1..=2]) => (hex_id(parts[0]), span_id(parts[1])),
        ('-', [1, 8, 24]) if parts[0] == "1" => (hex_id(&parts[1..].concat()), None),
        _ => return None,
    };
    Some(TraceMention { trace: trace?, span, is_certain: true })
}

/// A text that is nothing but an ID.
fn from_whole_text(text: &str) -> Option<TraceMention> {
    let text = trim_punctuation(text.trim());
    // So many digits without a letter are a number of 64 bits, as Datadog writes them.
    let number = text.parse::<u64>().ok().filter(|_| (17..=20).contains(&text.len()));
    let trace = match number {
        Some(number) => TraceId::from_wire(&u128::from(number).to_be_bytes()),
        None => hex_id(text).filter(|_| text.len() >= DIGITS_MIN).or_else(|| base64_id(text)),
    };
    let plain = trace.map(|trace| TraceMention { trace, span: None, is_certain: false });
    from_header(text).or(plain.filter(|_| !text.starts_with('-')))
}

/// The trace that a search names: by itself, as a condition, or in a link or a line of a log. An ID that
/// is excluded, one of several, or the value of another attribute names none.
pub(crate) fn mentioned_trace(text: &str, clauses: &[Node<'_>]) -> Option<TraceMention> {
    let (mut words, mut unnamed) = (Vec::new(), None);
    for clause in clauses {
        let NodeKind::Term(term) = clause.kind else { continue };
        if let Term::Comparison(comparison) = term {
            if let Some(("=", value)) = comparison.test.single() {
                words.extend([comparison.key, value.text.as_str()]);
            }
            continue;
        }
        let is_in_word = |c: char| c.is_alphanumeric() || "_.-".contains(c);
        for word in
            text[clause.range.clone()].split(|c| !is_in_word(c)).filter(|word| !word.is_empty())
        {
            words.push(word);
            let plain = hex_id(word).filter(|_| word.len() == 32);
            let plain = plain.map(|trace| TraceMention { trace, span: None, is_certain: false });
            unnamed = unnamed.or_else(|| from_header(word)).or(plain);
        }
    }
    let values_of = |is_key: fn(&str) -> bool| {
        words
            .windows(2)
            .filter(move |pair| is_key(pair[0]) && pair[1].len() >= DIGITS_MIN)
            .map(|pair| pair[1])
    };
    // Links have `/trace/ID`, `/traces/ID` and `?span=ID`.
    let named = values_of(|key| names_trace(key) || ["trace", "traces"].contains(&key))
        .find_map(TraceMention::parse);
    let span = values_of(|key| is_span_key(key) || key == "span").find_map(span_id);
    let found = from_whole_text(text).or(named).or(unnamed)?;
    Some(TraceMention { span: found.span.or(span), ..found })
}

/// The span whose ID is all of a search, with or without its key.
pub(crate) fn mentioned_span(clauses: &[Node<'_>]) -> Option<SpanId> {
    let [Node { kind: NodeKind::Term(term), .. }] = clauses else { return None };
    let text: &str = match term {
        Term::Word(word) => word,
        Term::Phrase(phrase) => phrase,
        Term::Comparison(comparison) => match comparison.test.single() {
            Some(("=", value)) if is_span_key(comparison.key) => &value.text,
            _ => return None,
        },
    };
    span_id(text).filter(|_| text.len() >= DIGITS_MIN && !text.contains('-'))
}
