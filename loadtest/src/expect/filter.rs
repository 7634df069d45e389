//! Filters with known results: each prints itself as TraceQL, and evaluates a generated span on its
//! own, without the code of any server.

use std::fmt;

use clew_model::TraceId;
use regex::Regex;

use crate::workload::{GeneratedSpan, GeneratedTrace, GeneratedValue, ServiceTopology, find};

/// What is looked at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OracleField {
    /// An attribute of the span.
    Span(&'static str),
    /// An attribute of the resource.
    Resource(&'static str),
    /// An attribute of the span, else of the resource.
    Any(&'static str),
    /// An attribute of any event.
    Event(&'static str),
    /// An attribute of any link.
    Link(&'static str),
    EventName,
    /// The name of the instrumentation scope.
    InstrumentationName,
    /// The span's name.
    Name,
    /// The span's kind.
    Kind,
    /// The span's status.
    Status,
    /// The span's status message.
    StatusMessage,
    /// The span's duration, compared in nanoseconds.
    Duration,
    /// The service of the root span.
    RootService,
    /// From the first start to the last end, compared in nanoseconds.
    TraceDuration,
    /// The trace a link points to.
    LinkTraceId,
}

/// What it is compared with.
#[derive(Debug, Clone)]
pub enum OracleTest {
    /// Equal to a text.
    Is(String),
    /// Present and not equal to a text.
    IsNot(String),
    /// Equal to a status or kind.
    IsWord(&'static str),
    /// Equal to an integer.
    IsInt(i64),
    /// Equal to a truth value.
    IsBool(bool),
    /// At least an integer.
    AtLeast(i64),
    /// Greater than a fraction.
    Above(f64),
    /// Longer than so many milliseconds.
    Longer(u64),
    /// Shorter than so many milliseconds.
    Shorter(u64),
    /// Matches as a whole.
    Matches(OraclePattern),
    /// Present, and does not match as a whole.
    MatchesNot(OraclePattern),
    Absent,
}

/// A regular expression that must match a whole text.
#[derive(Debug, Clone)]
pub struct OraclePattern {
    text: &'static str,
    regex: Option<Regex>,
}

impl OraclePattern {
    /// The pattern `text`, anchored at both ends.
    pub fn new(text: &'static str) -> OraclePattern {
        // The patterns are written in `classes` and tested; one that is wrong matches nothing.
        OraclePattern { text, regex: Regex::new(&format!("(?s)^(?:{text})$")).ok() }
    }

    fn matches(&self, text: &str) -> bool {
        self.regex.as_ref().is_some_and(|regex| regex.is_match(text))
    }
}

/// A filter on spans.
#[derive(Debug, Clone)]
pub enum OracleFilter {
    /// Every span.
    Everything,
    /// One comparison.
    Test(OracleField, OracleTest),
    /// All of them.
    All(Vec<OracleFilter>),
    /// One of them.
    Any(Vec<OracleFilter>),
}

/// A span with what it belongs to.
#[derive(Clone, Copy)]
pub struct SpanInContext<'a> {
    /// The world it was made in.
    pub world: &'a ServiceTopology,
    pub trace: &'a GeneratedTrace<'a>,
    /// The duration of its trace, in nanoseconds.
    pub trace_duration: u64,
    pub span: &'a GeneratedSpan<'a>,
}

impl OracleFilter {
    /// One comparison.
    pub fn on(field: OracleField, test: OracleTest) -> OracleFilter {
        OracleFilter::Test(field, test)
    }

    /// Whether the span matches.
    pub fn matches(&self, subject: SpanInContext<'_>) -> bool {
        match self {
            OracleFilter::Everything => true,
            OracleFilter::Test(field, test) => holds(*field, test, subject),
            OracleFilter::All(filters) => filters.iter().all(|filter| filter.matches(subject)),
            OracleFilter::Any(filters) => filters.iter().any(|filter| filter.matches(subject)),
        }
    }

    /// The TraceQL query.
    pub fn to_traceql(&self) -> String {
        match self {
            OracleFilter::Everything => "{ }".to_owned(),
            filter => format!("{{ {filter} }}"),
        }
    }
}

fn holds(field: OracleField, test: &OracleTest, subject: SpanInContext<'_>) -> bool {
    let span = subject.span;
    let resource = &subject.world.resources[span.resource].attributes;
    let value =
        |value: Option<&GeneratedValue<'_>>| value.map_or_else(|| test.absent(), |v| test.value(v));
    let mut events = span.events.iter();
    let mut links = span.links.iter();
    match field {
        OracleField::Span(key) => value(span.attribute(key)),
        OracleField::Resource(key) => value(find(resource, key)),
        OracleField::Any(key) => value(span.attribute(key).or_else(|| find(resource, key))),
        OracleField::Event(key) => {
            events.any(|event| find(&event.attributes, key).is_some_and(|v| test.value(v)))
        }
        OracleField::Link(key) => {
            links.any(|link| find(&link.attributes, key).is_some_and(|v| test.value(v)))
        }
        OracleField::EventName => events.any(|event| test.text(event.name)),
        OracleField::LinkTraceId => links.any(|link| test.text(&link.trace_id.to_string())),
        OracleField::InstrumentationName => test.text(ServiceTopology::scope(span.scope).0),
        OracleField::Name => test.text(&span.name),
        OracleField::Kind => test.word(kind_word(span.kind)),
        OracleField::Status => test.word(status_word(span.status)),
        OracleField::StatusMessage => test.text(&span.status_message),
        OracleField::Duration => test.nanos(span.end.saturating_sub(span.start)),
        OracleField::RootService => test.text(subject.world.service_name(root(subject.trace))),
        OracleField::TraceDuration => test.nanos(subject.trace_duration),
    }
}

/// The resource of the root span.
fn root(trace: &GeneratedTrace<'_>) -> usize {
    trace.spans.first().map_or(0, |span| span.resource)
}

/// How TraceQL calls a span kind.
pub(crate) fn kind_word(kind: i32) -> &'static str {
    match kind {
        1 => "internal",
        2 => "server",
        3 => "client",
        4 => "producer",
        5 => "consumer",
        _ => "unspecified",
    }
}

/// How TraceQL calls a status code.
pub(crate) fn status_word(status: i32) -> &'static str {
    match status {
        1 => "ok",
        2 => "error",
        _ => "unset",
    }
}

impl OracleTest {
    fn absent(&self) -> bool {
        matches!(self, OracleTest::Absent)
    }

    fn value(&self, value: &GeneratedValue<'_>) -> bool {
        match (self, value) {
            (OracleTest::Absent, _) => false,
            (_, GeneratedValue::Text(text)) => self.text(text),
            (OracleTest::IsNot(_) | OracleTest::MatchesNot(_), GeneratedValue::Texts(texts)) => {
                texts.iter().all(|text| self.text(text))
            }
            (_, GeneratedValue::Texts(texts)) => texts.iter().any(|text| self.text(text)),
            (OracleTest::IsInt(wanted), GeneratedValue::Int(number)) => number == wanted,
            (OracleTest::AtLeast(least), GeneratedValue::Int(number)) => number >= least,
            (OracleTest::Above(bound), GeneratedValue::Double(number)) => number > bound,
            (OracleTest::IsBool(wanted), GeneratedValue::Bool(truth)) => truth == wanted,
            _ => false,
        }
    }

    fn text(&self, text: &str) -> bool {
        match self {
            OracleTest::Is(wanted) => text == wanted,
            OracleTest::IsNot(unwanted) => text != unwanted,
            OracleTest::Matches(pattern) => pattern.matches(text),
            OracleTest::MatchesNot(pattern) => !pattern.matches(text),
            _ => false,
        }
    }

    fn word(&self, word: &str) -> bool {
        matches!(self, OracleTest::IsWord(wanted) if *wanted == word)
    }

    fn nanos(&self, nanos: u64) -> bool {
        match self {
            OracleTest::Longer(millis) => nanos > millis * 1_000_000,
            OracleTest::Shorter(millis) => nanos < millis * 1_000_000,
            _ => false,
        }
    }
}

impl fmt::Display for OracleFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (filters, between) = match self {
            OracleFilter::Everything => return Ok(()),
            OracleFilter::Test(field, test) => return write!(f, "{field} {test}"),
            OracleFilter::All(filters) => (filters, " && "),
            OracleFilter::Any(filters) => (filters, " || "),
        };
        for (at, filter) in filters.iter().enumerate() {
            if at > 0 {
                f.write_str(between)?;
            }
            match filter {
                OracleFilter::Test(..) => write!(f, "{filter}")?,
                _ => write!(f, "({filter})")?,
            }
        }
        Ok(())
    }
}

impl fmt::Display for OracleField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OracleField::Span(key) => write!(f, "span.{key}"),
            OracleField::Resource(key) => write!(f, "resource.{key}"),
            OracleField::Any(key) => write!(f, ".{key}"),
            OracleField::Event(key) => write!(f, "event.{key}"),
            OracleField::Link(key) => write!(f, "link.{key}"),
            OracleField::EventName => f.write_str("event:name"),
            OracleField::InstrumentationName => f.write_str("instrumentation:name"),
            OracleField::Name => f.write_str("name"),
            OracleField::Kind => f.write_str("kind"),
            OracleField::Status => f.write_str("status"),
            OracleField::StatusMessage => f.write_str("statusMessage"),
            OracleField::Duration => f.write_str("duration"),
            OracleField::RootService => f.write_str("rootServiceName"),
            OracleField::TraceDuration => f.write_str("traceDuration"),
            OracleField::LinkTraceId => f.write_str("link:traceID"),
        }
    }
}

impl fmt::Display for OracleTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OracleTest::Is(text) => write!(f, "= {}", quoted(text)),
            OracleTest::IsNot(text) => write!(f, "!= {}", quoted(text)),
            OracleTest::IsWord(word) => write!(f, "= {word}"),
            OracleTest::IsInt(number) => write!(f, "= {number}"),
            OracleTest::IsBool(truth) => write!(f, "= {truth}"),
            OracleTest::AtLeast(number) => write!(f, ">= {number}"),
            OracleTest::Above(number) => write!(f, "> {number}"),
            OracleTest::Longer(millis) => write!(f, "> {millis}ms"),
            OracleTest::Shorter(millis) => write!(f, "< {millis}ms"),
            OracleTest::Matches(pattern) => write!(f, "=~ {}", quoted(pattern.text)),
            OracleTest::MatchesNot(pattern) => write!(f, "!~ {}", quoted(pattern.text)),
            OracleTest::Absent => f.write_str("= nil"),
        }
    }
}

/// `text` as a TraceQL string.
fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => {
                out.push('\\');
                out.push(c);
            }
            '\n' => out.push_str("\\n"),
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

/// The text that finds `trace` as the target of a link.
pub(super) fn link_to(trace: TraceId) -> OracleFilter {
    OracleFilter::on(OracleField::LinkTraceId, OracleTest::Is(trace.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_print_as_traceql() {
        let filter = OracleFilter::All(vec![
            OracleFilter::on(OracleField::Span("a.b"), OracleTest::Is("x\"y\\".to_owned())),
            OracleFilter::Any(vec![
                OracleFilter::on(OracleField::Duration, OracleTest::Longer(5)),
                OracleFilter::on(OracleField::Status, OracleTest::IsWord("error")),
            ]),
        ]);
        assert_eq!(
            filter.to_traceql(),
            r#"{ span.a.b = "x\"y\\" && (duration > 5ms || status = error) }"#
        );
        assert_eq!(OracleFilter::Everything.to_traceql(), "{ }");
    }

    #[test]
    fn absent_makes_every_comparison_false() {
        for test in [
            OracleTest::IsNot("x".to_owned()),
            OracleTest::MatchesNot(OraclePattern::new("x")),
            OracleTest::Is("x".to_owned()),
        ] {
            assert!(!test.absent());
        }
        assert!(OracleTest::Absent.absent());
    }

    #[test]
    fn patterns_match_whole_texts() {
        assert!(OraclePattern::new("a.*|b").matches("ab\nc"));
        assert!(!OraclePattern::new("a|b").matches("ab"));
    }

    #[test]
    fn lists_match_by_any_and_differ_by_all() {
        let list = GeneratedValue::Texts(&["de", "en"]);
        assert!(OracleTest::Is("de".to_owned()).value(&list));
        assert!(!OracleTest::IsNot("de".to_owned()).value(&list));
        assert!(OracleTest::IsNot("fr".to_owned()).value(&list));
    }
}
