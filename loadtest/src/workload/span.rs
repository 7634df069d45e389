//! A span as the generator thinks of it, before it becomes bytes.

use std::borrow::Cow;

use clew_model::{SpanId, TraceId};

/// The value of an attribute.
#[derive(Debug, Clone, PartialEq)]
pub enum GeneratedValue<'w> {
    Text(Cow<'w, str>),
    /// A 64-bit integer.
    Int(i64),
    Double(f64),
    /// True or false.
    Bool(bool),
    /// A list of texts.
    Texts(&'static [&'static str]),
}

impl From<String> for GeneratedValue<'_> {
    fn from(text: String) -> Self {
        GeneratedValue::Text(Cow::Owned(text))
    }
}

impl<'w> From<&'w str> for GeneratedValue<'w> {
    fn from(text: &'w str) -> Self {
        GeneratedValue::Text(Cow::Borrowed(text))
    }
}

impl From<i64> for GeneratedValue<'_> {
    fn from(number: i64) -> Self {
        GeneratedValue::Int(number)
    }
}

impl From<bool> for GeneratedValue<'_> {
    fn from(truth: bool) -> Self {
        GeneratedValue::Bool(truth)
    }
}

/// A key and its value.
pub type GeneratedAttribute<'w> = (&'static str, GeneratedValue<'w>);

/// Something that happened during a span.
#[derive(Debug, Clone, PartialEq)]
pub struct GeneratedEvent<'w> {
    /// When, in nanoseconds since the epoch.
    pub time: u64,
    pub name: &'static str,
    pub attributes: Vec<GeneratedAttribute<'w>>,
}

/// A pointer to a span of another trace, or of the same one.
#[derive(Debug, Clone, PartialEq)]
pub struct GeneratedLink<'w> {
    /// The trace pointed to.
    pub trace_id: TraceId,
    /// The span pointed to.
    pub span_id: SpanId,
    pub attributes: Vec<GeneratedAttribute<'w>>,
}

/// One span. Names borrow from the world it was made in.
#[derive(Debug, Clone, PartialEq)]
pub struct GeneratedSpan<'w> {
    /// Its identifier, unique in the trace.
    pub span_id: SpanId,
    /// The span that caused it; none for the root.
    pub parent: Option<SpanId>,
    pub name: Cow<'w, str>,
    /// Kind, as OTLP numbers it.
    pub kind: i32,
    /// Start, in nanoseconds since the epoch.
    pub start: u64,
    /// End, in nanoseconds since the epoch.
    pub end: u64,
    pub attributes: Vec<GeneratedAttribute<'w>>,
    pub events: Vec<GeneratedEvent<'w>>,
    pub links: Vec<GeneratedLink<'w>>,
    /// Status code, as OTLP numbers it.
    pub status: i32,
    /// Status message; empty when there is none.
    pub status_message: Cow<'w, str>,
    /// Which of the world's resources reported it.
    pub resource: usize,
    /// Which of the world's instrumentation scopes made it.
    pub scope: usize,
}

impl<'w> GeneratedSpan<'w> {
    /// The value of an attribute of the span itself.
    pub fn attribute(&self, key: &str) -> Option<&GeneratedValue<'w>> {
        find(&self.attributes, key)
    }
}

/// The value under `key`.
pub fn find<'a, 'w>(
    attributes: &'a [GeneratedAttribute<'w>],
    key: &str,
) -> Option<&'a GeneratedValue<'w>> {
    attributes.iter().find(|(name, _)| *name == key).map(|(_, value)| value)
}

/// A whole trace.
#[derive(Debug, Clone, PartialEq)]
pub struct GeneratedTrace<'w> {
    /// Its identifier.
    pub id: TraceId,
    /// Its spans, the root first and parents before their children.
    pub spans: Vec<GeneratedSpan<'w>>,
}

impl GeneratedTrace<'_> {
    /// The earliest start of a span, in nanoseconds since the epoch.
    pub fn start(&self) -> u64 {
        self.spans.iter().map(|span| span.start).min().unwrap_or(0)
    }

    /// The latest end of a span, in nanoseconds since the epoch.
    pub fn end(&self) -> u64 {
        self.spans.iter().map(|span| span.end).max().unwrap_or(0)
    }
}
