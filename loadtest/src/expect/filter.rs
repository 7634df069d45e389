//! Filters with known results: each prints itself as TraceQL, and evaluates a generated span on its
//! own, without the code of any server.

use std::fmt;

use regex::Regex;

use clew_workload::{GeneratedSpan, GeneratedTrace, GeneratedValue, ServiceTopology, find};

/// The field that a comparison reads.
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

/// A comparison operator with its operand.
#[derive(Debug, Clone)]
pub enum OracleComparison {
    /// Equal to a string.
    Is(String),
    /// Present and not equal to a string.
    IsNot(String),
    /// Equal to a status or kind.
    IsKeyword(&'static str),
    /// Equal to an integer.
    IsInt(i64),
    /// Equal to a boolean.
    IsBool(bool),
    /// At least an integer.
    AtLeast(i64),
    /// Greater than a float.
    Above(f64),
    /// Longer than this many milliseconds.
    Longer(u64),
    /// Shorter than this many milliseconds.
    Shorter(u64),
    /// Matches an anchored regular expression.
    Matches(OraclePattern),
    /// Present, and does not match an anchored regular expression.
    MatchesNot(OraclePattern),
    Absent,
}

/// A regular expression that must match the whole string.
#[derive(Debug, Clone)]
pub struct OraclePattern {
    text: &'static str,
    regex: Option<Regex>,
}

impl OraclePattern {
    /// The pattern `text`, anchored at both ends.
    pub fn new(text: &'static str) -> OraclePattern {
        // The patterns are constants in `classes`, and tested. An invalid one matches nothing.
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
    Test(OracleField, OracleComparison),
    /// A conjunction.
    All(Vec<OracleFilter>),
    /// A disjunction.
    Any(Vec<OracleFilter>),
}

/// A span with its trace and topology.
#[derive(Clone, Copy)]
pub struct SpanInContext<'a> {
    pub topology: &'a ServiceTopology,
    pub trace: &'a GeneratedTrace<'a>,
    /// The duration of its trace, in nanoseconds.
    pub trace_duration: u64,
    pub span: &'a GeneratedSpan<'a>,
}

impl OracleField {
    pub fn compare(self, comparison: OracleComparison) -> OracleFilter {
        OracleFilter::Test(self, comparison)
    }

    pub fn is(self, text: &str) -> OracleFilter {
        self.compare(OracleComparison::Is(text.to_owned()))
    }

    pub fn is_keyword(self, word: &'static str) -> OracleFilter {
        self.compare(OracleComparison::IsKeyword(word))
    }

    pub fn matches(self, pattern: &'static str) -> OracleFilter {
        self.compare(OracleComparison::Matches(OraclePattern::new(pattern)))
    }
}

impl OracleFilter {
    /// Whether the span matches.
    pub fn matches(&self, subject: SpanInContext<'_>) -> bool {
        match self {
            OracleFilter::Everything => true,
            OracleFilter::Test(field, test) => evaluate(*field, test, subject),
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

fn evaluate(field: OracleField, test: &OracleComparison, subject: SpanInContext<'_>) -> bool {
    let span = subject.span;
    let resource = &subject.topology.resources[span.resource].attributes;
    let value = |value: Option<&GeneratedValue<'_>>| {
        value.map_or_else(|| test.matches_absent(), |v| test.matches_value(v))
    };
    let mut events = span.events.iter();
    let mut links = span.links.iter();
    match field {
        OracleField::Span(key) => value(span.attribute(key)),
        OracleField::Resource(key) => value(find(resource, key)),
        OracleField::Any(key) => value(span.attribute(key).or_else(|| find(resource, key))),
        OracleField::Event(key) => {
            events.any(|event| find(&event.attributes, key).is_some_and(|v| test.matches_value(v)))
        }
        OracleField::Link(key) => {
            links.any(|link| find(&link.attributes, key).is_some_and(|v| test.matches_value(v)))
        }
        OracleField::EventName => events.any(|event| test.matches_text(event.name)),
        OracleField::LinkTraceId => links.any(|link| test.matches_text(&link.trace_id.to_string())),
        OracleField::InstrumentationName => test.matches_text(ServiceTopology::scope(span.scope).0),
        OracleField::Name => test.matches_text(&span.name),
        OracleField::Kind => test.matches_keyword(kind_keyword(span.kind)),
        OracleField::Status => test.matches_keyword(status_keyword(span.status)),
        OracleField::StatusMessage => test.matches_text(&span.status_message),
        OracleField::Duration => test.matches_duration(span.end.saturating_sub(span.start)),
        OracleField::RootService => {
            test.matches_text(subject.topology.service_name(root_resource(subject.trace)))
        }
        OracleField::TraceDuration => test.matches_duration(subject.trace_duration),
    }
}

/// The resource of the root span.
fn root_resource(trace: &GeneratedTrace<'_>) -> usize {
    trace.spans.first().map_or(0, |span| span.resource)
}

/// The TraceQL keyword for a span kind.
pub(crate) fn kind_keyword(kind: i32) -> &'static str {
    match kind {
        1 => "internal",
        2 => "server",
        3 => "client",
        4 => "producer",
        5 => "consumer",
        _ => "unspecified",
    }
}

/// The TraceQL keyword for a status code.
pub(crate) fn status_keyword(status: i32) -> &'static str {
    match status {
        1 => "ok",
        2 => "error",
        _ => "unset",
    }
}

impl OracleComparison {
    fn matches_absent(&self) -> bool {
        matches!(self, OracleComparison::Absent)
    }

    fn matches_value(&self, value: &GeneratedValue<'_>) -> bool {
        match (self, value) {
            (OracleComparison::Absent, _) => false,
            (_, GeneratedValue::Text(text)) => self.matches_text(text),
            (
                OracleComparison::IsNot(_) | OracleComparison::MatchesNot(_),
                GeneratedValue::Texts(texts),
            ) => texts.iter().all(|text| self.matches_text(text)),
            (_, GeneratedValue::Texts(texts)) => texts.iter().any(|text| self.matches_text(text)),
            (OracleComparison::IsInt(operand), GeneratedValue::Int(number)) => number == operand,
            (OracleComparison::AtLeast(least), GeneratedValue::Int(number)) => number >= least,
            (OracleComparison::Above(bound), GeneratedValue::Double(number)) => number > bound,
            (OracleComparison::IsBool(operand), GeneratedValue::Bool(flag)) => flag == operand,
            _ => false,
        }
    }

    fn matches_text(&self, text: &str) -> bool {
        match self {
            OracleComparison::Is(operand) => text == operand,
            OracleComparison::IsNot(unwanted) => text != unwanted,
            OracleComparison::Matches(pattern) => pattern.matches(text),
            OracleComparison::MatchesNot(pattern) => !pattern.matches(text),
            _ => false,
        }
    }

    fn matches_keyword(&self, word: &str) -> bool {
        matches!(self, OracleComparison::IsKeyword(operand) if *operand == word)
    }

    fn matches_duration(&self, nanos: u64) -> bool {
        match self {
            OracleComparison::Longer(millis) => nanos > millis * 1_000_000,
            OracleComparison::Shorter(millis) => nanos < millis * 1_000_000,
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
        for (index, filter) in filters.iter().enumerate() {
            if index > 0 {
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

impl fmt::Display for OracleComparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OracleComparison::Is(text) => write!(f, "= {}", quote_traceql(text)),
            OracleComparison::IsNot(text) => write!(f, "!= {}", quote_traceql(text)),
            OracleComparison::IsKeyword(word) => write!(f, "= {word}"),
            OracleComparison::IsInt(number) => write!(f, "= {number}"),
            OracleComparison::IsBool(flag) => write!(f, "= {flag}"),
            OracleComparison::AtLeast(number) => write!(f, ">= {number}"),
            OracleComparison::Above(number) => write!(f, "> {number}"),
            OracleComparison::Longer(millis) => write!(f, "> {millis}ms"),
            OracleComparison::Shorter(millis) => write!(f, "< {millis}ms"),
            OracleComparison::Matches(pattern) => write!(f, "=~ {}", quote_traceql(pattern.text)),
            OracleComparison::MatchesNot(pattern) => {
                write!(f, "!~ {}", quote_traceql(pattern.text))
            }
            OracleComparison::Absent => f.write_str("= nil"),
        }
    }
}

/// `text` as a string literal of TraceQL.
pub(crate) fn quote_traceql(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_print_as_traceql() {
        let filter = OracleFilter::All(vec![
            OracleField::Span("a.b").is("x\"y\\"),
            OracleFilter::Any(vec![
                OracleField::Duration.compare(OracleComparison::Longer(5)),
                OracleField::Status.is_keyword("error"),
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
            OracleComparison::IsNot("x".to_owned()),
            OracleComparison::MatchesNot(OraclePattern::new("x")),
            OracleComparison::Is("x".to_owned()),
        ] {
            assert!(!test.matches_absent());
        }
        assert!(OracleComparison::Absent.matches_absent());
    }

    #[test]
    fn patterns_match_whole_texts() {
        assert!(OraclePattern::new("a.*|b").matches("ab\nc"));
        assert!(!OraclePattern::new("a|b").matches("ab"));
    }

    #[test]
    fn arrays_equal_if_any_element_does_and_differ_if_all_do() {
        let list = GeneratedValue::Texts(&["de", "en"]);
        assert!(OracleComparison::Is("de".to_owned()).matches_value(&list));
        assert!(!OracleComparison::IsNot("de".to_owned()).matches_value(&list));
        assert!(OracleComparison::IsNot("fr".to_owned()).matches_value(&list));
    }
}
